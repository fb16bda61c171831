//! How long one entry may hold up its group. It is applied again after each start, so one without an
//! end would stop the group for good. The same limits hold for a unit of reads.
//!
//! A script that had to be ended has taken seconds, and an entry has room for a thousand: so behind
//! a few of them its other scripts are not begun. And whatever its commands are, none is begun once
//! they have taken too much [effort](crate::effort) together. Whose effort counts together is
//! decided in [`shares`](super::shares).
//!
//! Part of the replicated state machine. Must always hold: the counts begin anew with each entry,
//! whatever was read before.

use super::state::Machine;
use crate::kv::command::Command;
use crate::kv::exceeded;
use crate::kv::reply::ReplyError;
use std::cell::Cell;

/// One alone costs nobody else an error.
pub(super) const RUNAWAYS_MAX: u32 = 2;
/// From this feature level on they are counted.
const RUNAWAYS_LEVEL: u32 = 12;
/// From this one on the units of other clients behind them go into another entry.
const LATE_LEVEL: u32 = 21;
/// About half a minute: three times as long as a client waits. A command that is begun may take as much by itself,
/// so that it never fails halfway because of others.
const EFFORT_MAX: u64 = 3_000_000_000;
/// From this feature level on.
const EFFORT_LEVEL: u32 = 15;
/// What a step of [`Machine::work`] takes, such as a twentieth of a row that KEYS looks at.
const UNITS_PER_STEP: u64 = 6;

/// Of the present entry, or unit of reads.
#[derive(Debug, Default)]
pub(super) struct Runaways {
    /// Scripts that were ended.
    ended: Cell<u32>,
    /// Since a transaction has cleared this, a script has failed at a limit that Redis does not have.
    pub(super) script_met_limit: Cell<bool>,
    /// Steps of work of the present command that count for the entry, but not for a script.
    pub(super) steps: Cell<u64>,
    /// Effort of the commands that are over.
    pub(super) spent: Cell<u64>,
    /// So much of it does not count against the present commands.
    pub(super) spent_before: Cell<u64>,
}

impl Runaways {
    pub(super) fn begin(&self) {
        self.ended.set(0);
        self.spent.set(0);
        self.spent_before.set(0);
    }

    /// What follows may take as long as if nothing had come before it.
    pub(super) fn allow_anew(&self) {
        self.spent_before.set(self.spent.get());
    }

    /// Whether the entry has taken too long for another unit.
    pub(super) fn is_late(&self, level: u32) -> bool {
        self.spent.get() >= EFFORT_MAX / 4
            || self.ended.get() >= RUNAWAYS_MAX && level >= LATE_LEVEL
    }

    pub(super) fn ended(&self) -> u32 {
        self.ended.get()
    }

    pub(super) fn count(&self) {
        self.ended.update(|count| count + 1);
    }

    fn spend(&self, units: u64) {
        self.spent.update(|spent| spent.saturating_add(units));
    }

    /// Refuses a script, or a whole transaction that has one, before it has done anything.
    pub(super) fn admit(&self, command: &Command, level: u32) -> Result<(), ReplyError> {
        if self.ended.get() >= RUNAWAYS_MAX && level >= RUNAWAYS_LEVEL && command.has_script() {
            return Err(ReplyError::not_done(exceeded::RUNAWAYS));
        }
        Ok(())
    }
}

impl Machine {
    /// A command begins, unless those before it have taken too long.
    pub(super) fn begin_command(&self) -> Result<(), ReplyError> {
        let most = (self.budget.level() >= EFFORT_LEVEL).then_some(EFFORT_MAX);
        let spent = self.runaways.spent.get() - self.runaways.spent_before.get();
        if most.is_some_and(|most| spent > most) {
            return Err(ReplyError::not_done(exceeded::BATCH_TIME));
        }
        // What was read since the last one differs between replicas.
        self.effort.take();
        self.work.take();
        self.runaways.steps.take();
        self.effort.limit(most);
        Ok(())
    }

    pub(super) fn end_command(&self) {
        self.take_work();
        self.runaways.spend(self.effort.take());
        self.effort.limit(None);
    }

    /// The steps of work since this was asked last. They count for the entry, too.
    pub(super) fn take_work(&self) -> u64 {
        let steps = self.work.take();
        let all = steps.saturating_add(self.runaways.steps.take());
        self.runaways.spend(all.saturating_mul(UNITS_PER_STEP));
        steps
    }
}
