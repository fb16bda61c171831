//! Who gets what of an entry's [limits](super::budget): no reply is refused, and no transaction
//! or script ends halfway, for what others happen to send at the same time.
//!
//! Each unit of an entry has the whole limits. To keep the entry bounded, units behind a quarter of
//! them, or behind two scripts that were ended, are refused whole, and their routers send them
//! again. Within a unit each transaction and script that is begun has the limits of rows and of
//! effort for itself.
//!
//! Part of the replicated state machine. Must always hold: nothing of it outlives an entry.

use super::fault::Answer;
use super::state::Machine;
use crate::kv::command::Command;
use crate::kv::entry::UNIT_LEVEL;
use crate::rows::Rows;
use std::collections::BTreeMap;

/// Behind so many bytes an entry's rows are remembered. Few entries get there, so the others pay nothing.
const REMEMBERED_BYTES: usize = 16 * 1024 * 1024;

/// The most bytes that each row had. One that is written again takes the place of its old value in memory.
#[derive(Debug, Default)]
pub(super) struct Written(BTreeMap<Vec<u8>, usize>);

impl Machine {
    pub(super) fn begin_unit(&mut self) {
        self.allow_anew();
        self.sessions.begin_unit();
        self.queue.begin_unit();
        self.budget.begin_unit(self.runaways.is_late(self.budget.level()));
    }

    /// Carries out a command that is no part of another.
    pub(super) fn run_sent(&mut self, rows: &mut impl Rows, command: &Command) -> Answer {
        let is_program = matches!(command, Command::Together { .. }) || command.has_script();
        if !is_program || self.budget.level() < UNIT_LEVEL {
            return self.run_admitted(rows, command);
        }
        self.budget.admit(command)?;
        self.begin_command()?;
        let before = (self.budget.rows_before, self.runaways.spent_before.get());
        self.allow_anew();
        let answer = self.run(rows, command);
        self.end_command();
        self.budget.rows_before = before.0;
        self.runaways.spent_before.set(before.1);
        answer
    }

    /// Counts a row with a value of so many bytes.
    pub(super) fn wrote(&mut self, row: &[u8], value_bytes: usize) {
        let mut bytes = row.len() + value_bytes;
        if self.budget.rows >= REMEMBERED_BYTES && self.budget.level() >= UNIT_LEVEL {
            let most = self.written.0.entry(row.to_vec()).or_default();
            bytes = bytes.saturating_sub(*most);
            *most += bytes;
        }
        self.budget.wrote(bytes);
    }

    fn allow_anew(&mut self) {
        // What lies on the desk is written, and counted, later.
        self.budget.rows_before = self.budget.rows + self.desk.bytes + self.desk.node_bytes;
        self.runaways.allow_anew();
    }
}
