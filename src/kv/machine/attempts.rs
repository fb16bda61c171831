//! A script that fails at a limit which Redis does not have leaves nothing behind. Scripts take a queue apart and put
//! it together again without a thought for the time between.
//!
//! Collections are changed in place, together with those of the commands before, so there is no way back to where a
//! script began. There is one to where its entry began: that is applied again, and in place of the script stands its
//! error. It counts as [ended](super::runaways), so there are three attempts at most.
//!
//! Must always hold: a void attempt leaves nothing but bells that have rung, and sessions that were begun, acknowledged
//! or have expired, the same on all replicas.

use super::desk::Desk;
use super::due::Due;
use super::fault::{Answer, ApplyError, OpenError};
use super::libraries::Functions;
use super::runaways::RUNAWAYS_MAX;
use super::shares::Written;
use super::state::Machine;
use crate::effort::Cost;
use crate::kv::entry::EntryReader;
use crate::kv::exceeded;
use crate::kv::reply::{Reply, ReplyError};
use crate::rows::Rows;
use crate::time::UnixMillis;
use std::collections::BTreeMap;

/// The number of a reply of the entry, and of a script within its command.
type Place = (usize, usize);

/// Of the present entry.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    /// Of the next script.
    place: Place,
    /// The scripts that have failed so after a write: their errors, and their effort.
    failed: BTreeMap<Place, (Reply, u64)>,
    /// The present attempt has found one of them.
    is_void: bool,
}

/// Of the beginning of an entry, what neither rows, buckets nor sessions remember.
struct Outset {
    time: UnixMillis,
    due: Due,
    /// The version of the libraries.
    functions: u64,
}

impl Attempts {
    /// The command with the entry's `number`th reply begins.
    pub(super) fn begin_command(&mut self, number: usize) {
        self.place = (number, 0);
    }

    pub(super) fn is_void(&self) -> bool {
        self.is_void
    }
}

impl Machine {
    /// Applies the records of an entry with scripts, as often as that takes.
    pub(super) fn apply_in_attempts(
        &mut self,
        rows: &mut impl Rows,
        reader: &EntryReader<'_>,
    ) -> Result<Vec<Reply>, ApplyError> {
        self.flush_ledgers(rows);
        let functions = self.functions.libraries.version;
        let outset = Outset { time: self.meta.time, due: self.due.known(), functions };
        self.set_revertible(rows, true);
        let mut attempt = || loop {
            let replies = self.apply_records(rows, reader.clone())?;
            if !self.attempts.as_mut().is_some_and(|it| std::mem::take(&mut it.is_void)) {
                return Ok(replies);
            }
            self.revert(rows, &outset)?;
        };
        let replies = attempt();
        self.set_revertible(rows, false);
        replies
    }

    fn set_revertible(&mut self, rows: &mut impl Rows, yes: bool) {
        rows.set_revertible(yes);
        self.buckets.set_revertible(yes);
        self.trees.set_revertible(yes);
        self.sessions.set_revertible(yes);
        self.attempts = yes.then(Attempts::default);
    }

    /// Reads little: a program that names keys of another group gets here with each of its scripts.
    fn revert(&mut self, rows: &mut impl Rows, outset: &Outset) -> Result<(), OpenError> {
        rows.revert();
        self.meta.time = outset.time;
        self.buckets.revert();
        self.sessions.revert();
        self.due.revert(&outset.due);
        self.moves.revert(self.layout, rows)?;
        self.watches.revert(self.layout, rows)?;
        self.scripts.revert(self.layout, rows)?;
        self.databases.revert(self.layout, rows)?;
        self.trees.revert(self.layout, rows)?;
        if self.functions.libraries.version != outset.functions {
            self.functions = Functions::open(self.layout, rows)?;
        }
        (self.desk, self.written, self.moment) = (Desk::default(), Written::default(), None);
        self.said.clear();
        self.notes.take();
        Ok(())
    }

    /// The answer of the next script: by `run`, which tells whether it has to be taken back, unless an earlier attempt
    /// has found that.
    pub(super) fn attempt_script(
        &mut self,
        run: impl FnOnce(&mut Self) -> (Answer, bool),
    ) -> Answer {
        let Some(attempts) = &mut self.attempts else { return run(self).0 };
        let place = attempts.place;
        attempts.place.1 += 1;
        if let Some((error, effort)) = attempts.failed.get(&place).cloned() {
            self.script_ended(Cost::Units(effort), true);
            return Ok(error);
        }
        // Behind a script that is taken back, the next of its transaction would be judged by what that has written.
        // And they are not all counted if their client has given one up.
        if attempts.is_void || attempts.failed.range(..place).count() >= RUNAWAYS_MAX as usize {
            return Err(ReplyError::not_done(exceeded::RUNAWAYS).into());
        }
        let spent = self.runaways.spent.get();
        let (answer, is_void) = run(self);
        if is_void && let (Ok(error), Some(attempts)) = (&answer, &mut self.attempts) {
            let effort = (self.runaways.spent.get() - spent).saturating_add(self.effort.take());
            attempts.failed.insert(place, (error.clone(), effort));
            attempts.is_void = true;
        }
        answer
    }
}
