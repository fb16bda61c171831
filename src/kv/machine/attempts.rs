//! A script or transaction that fails at a limit which Redis does not have leaves nothing behind. They take a queue
//! apart and put it together again without a thought for the time between.
//!
//! Collections are changed in place, together with those of the commands before, so there is no way back to where it
//! began. There is one to where its entry began: that is applied again, and in its place stands its error. This time
//! each of them has an [outset](super::outset) of its own, which takes longer. So there are two attempts at most, however
//! many fail. Below [`DISCARDING_LEVEL`] each takes an attempt and counts as [ended](super::runaways), so there are three.
//!
//! Must always hold: a void attempt leaves nothing but bells that have rung, and sessions that were begun, acknowledged
//! or have expired, the same on all replicas.

use super::fault::{Answer, ApplyError, DamagedRow, Fault};
use super::runaways::RUNAWAYS_MAX;
use super::shares::Written;
use super::state::Machine;
use crate::effort::Cost;
use crate::kv::entry::{DISCARDING_LEVEL, EntryReader};
use crate::kv::exceeded;
use crate::kv::reply::{Reply, ReplyError};
use crate::rows::Rows;
use std::collections::BTreeMap;

/// The number of a reply of the entry, and of a script within its command.
type Place = (usize, usize);

/// The reply of a script or transaction, and whether what it has written has to be taken back.
pub(super) type Tried = Result<(Reply, bool), Fault>;

/// Of the present entry.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    /// Of the next script or transaction.
    place: Place,
    /// Those that have made an attempt void.
    failed: BTreeMap<Place, Failure>,
    /// A transaction runs, which is taken back in place of its scripts.
    is_within: bool,
    /// Something has to be taken back.
    is_void: bool,
}

#[derive(Clone, Debug)]
struct Failure {
    error: Reply,
    effort: u64,
    /// It counts as ended.
    ran_away: bool,
}

impl Attempts {
    /// The command with the entry's `number`th reply begins.
    pub(super) fn begin_command(&mut self, number: usize) {
        self.place = (number, 0);
    }
}

impl Machine {
    /// Applies the records of an entry with scripts or transactions, as often as that takes.
    pub(super) fn apply_in_attempts(
        &mut self,
        rows: &mut impl Rows,
        reader: &EntryReader<'_>,
    ) -> Result<Vec<Reply>, ApplyError> {
        let outset = self.set_out(rows);
        self.sessions.set_revertible(true);
        self.attempts = Some(Attempts::default());
        let mut attempt = || loop {
            let replies = self.apply_records(rows, reader.clone())?;
            if !self.attempts.as_mut().is_some_and(|it| std::mem::take(&mut it.is_void)) {
                return Ok(replies);
            }
            self.go_back(rows, &outset)?;
            self.sessions.revert();
            self.written = Written::default();
            self.said.clear();
        };
        let replies = attempt();
        self.set_revertible(rows, false);
        self.sessions.set_revertible(false);
        self.attempts = None;
        replies
    }

    pub(super) fn is_void(&self) -> bool {
        self.attempts.as_ref().is_some_and(|attempts| attempts.is_void)
    }

    /// The answer of the next script or transaction: by `run`, unless an earlier attempt has found that it fails.
    pub(super) fn attempt<R: Rows>(
        &mut self,
        rows: &mut R,
        run: impl FnOnce(&mut Self, &mut R) -> Tried,
    ) -> Answer {
        let Some(attempts) = self.attempts.as_mut().filter(|it| !it.is_within) else {
            let (reply, is_void) = run(self, rows)?;
            self.attempts.iter_mut().for_each(|attempts| attempts.is_void |= is_void);
            return Ok(reply);
        };
        let (place, is_discarding) = (attempts.place, self.budget.level() >= DISCARDING_LEVEL);
        attempts.place.1 += 1;
        if let Some(Failure { error, effort, ran_away }) = attempts.failed.get(&place).cloned() {
            self.script_ended(Cost::Units(effort), ran_away);
            return Ok(error);
        }
        if is_discarding && !attempts.failed.is_empty() {
            return self.run_from_own_outset(rows, run);
        }
        // Behind a script that is taken back, the next of its transaction would be judged by what that has written.
        // And they are not all counted if their client has given one up.
        if attempts.is_void || attempts.failed.range(..place).count() >= RUNAWAYS_MAX as usize {
            return Err(ReplyError::not_done(exceeded::RUNAWAYS).into());
        }
        let (spent, ended) = (self.runaways.spent.get(), self.runaways.ended());
        let (reply, is_void) = self.run_outermost(rows, run)?;
        if is_void && let Some(attempts) = &mut self.attempts {
            let effort = (self.runaways.spent.get() - spent).saturating_add(self.effort.take());
            let ran_away = !is_discarding || self.runaways.ended() > ended;
            attempts.failed.insert(place, Failure { error: reply.clone(), effort, ran_away });
            attempts.is_void = true;
        }
        Ok(reply)
    }

    fn run_from_own_outset<R: Rows>(
        &mut self,
        rows: &mut R,
        run: impl FnOnce(&mut Self, &mut R) -> Tried,
    ) -> Answer {
        self.clear_desk(rows);
        let (outset, budget) = (self.set_out(rows), self.budget);
        let (reply, is_void) = self.run_outermost(rows, run)?;
        if is_void {
            self.go_back(rows, &outset).map_err(|_| DamagedRow("what is taken back"))?;
            // What it has written was work all the same.
            self.budget = budget.with_rows_of(self.budget);
        }
        Ok(reply)
    }

    fn run_outermost<R: Rows>(
        &mut self,
        rows: &mut R,
        run: impl FnOnce(&mut Self, &mut R) -> Tried,
    ) -> Tried {
        self.attempts.iter_mut().for_each(|attempts| attempts.is_within = true);
        let tried = run(self, rows);
        let Some(attempts) = &mut self.attempts else { return tried };
        attempts.is_within = false;
        let has_void_part = std::mem::take(&mut attempts.is_void);
        tried.map(|(reply, is_void)| (reply, is_void || has_void_part))
    }
}
