//! A script that is ended leaves nothing behind. Redis never ends one that has written, so scripts take a queue apart
//! and put it together again without a thought for the time between.
//!
//! Collections are changed in place, together with those of the commands before, so there is no way back to where a
//! script began. There is one to where its entry began: that is applied again, and in place of the script stands its
//! error. Behind two such scripts [no other is begun](super::runaways), so there are three attempts at most.
//!
//! Must always hold: all that an entry changes is either reverted, or read anew from the reverted rows, as at a start.

use super::desk::Desk;
use super::fault::{Answer, ApplyError};
use super::shares::Written;
use super::state::Machine;
use crate::effort::Cost;
use crate::kv::entry::EntryReader;
use crate::kv::reply::Reply;
use crate::rows::Rows;
use std::collections::BTreeMap;

/// The number of a reply of the entry, and of a script within its command.
type Place = (usize, usize);

/// Of the present entry.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    /// Of the next script.
    place: Place,
    /// The scripts that were ended after a write: their errors, and their effort.
    ended: BTreeMap<Place, (Reply, u64)>,
    /// The present attempt has found one of them.
    is_void: bool,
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
        let time = self.meta.time;
        self.set_revertible(rows, true);
        let mut attempt = || loop {
            let replies = self.apply_records(rows, reader.clone())?;
            if !self.attempts.as_mut().is_some_and(|it| std::mem::take(&mut it.is_void)) {
                return Ok(replies);
            }
            self.meta.time = time;
            self.revert(rows)?;
        };
        let replies = attempt();
        self.set_revertible(rows, false);
        replies
    }

    fn set_revertible(&mut self, rows: &mut impl Rows, yes: bool) {
        rows.set_revertible(yes);
        self.buckets.set_revertible(yes);
        self.sessions.set_revertible(yes);
        self.attempts = yes.then(Attempts::default);
    }

    /// Bells that have rung stay so: who is woken in vain waits on.
    fn revert(&mut self, rows: &mut impl Rows) -> Result<(), ApplyError> {
        rows.revert();
        self.buckets.revert();
        self.sessions.revert();
        let revision = self.moves.revision();
        self.open_ledgers(rows)?;
        self.moves.succeed(revision);
        (self.desk, self.written, self.moment) = (Desk::default(), Written::default(), None);
        self.said.clear();
        self.notes.take();
        Ok(())
    }

    /// The answer of the next script: by `run`, which tells whether it was ended after a write, unless an earlier attempt
    /// has found that.
    pub(super) fn attempt_script(
        &mut self,
        run: impl FnOnce(&mut Self) -> (Answer, bool),
    ) -> Answer {
        let Some(attempts) = &mut self.attempts else { return run(self).0 };
        let place = attempts.place;
        attempts.place.1 += 1;
        if let Some((error, effort)) = attempts.ended.get(&place).cloned() {
            self.script_ended(Cost::Units(effort), true);
            return Ok(error);
        }
        let spent = self.runaways.spent.get();
        let (answer, is_void) = run(self);
        if is_void && let (Ok(error), Some(attempts)) = (&answer, &mut self.attempts) {
            let effort = (self.runaways.spent.get() - spent).saturating_add(self.effort.take());
            attempts.ended.insert(place, (error.clone(), effort));
            attempts.is_void = true;
        }
        answer
    }
}
