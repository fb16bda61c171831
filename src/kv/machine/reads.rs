//! How commands are answered that change nothing, and need no entry.

use super::budget::Budget;
use super::fault::{Answer, Fault};
use super::foresight::FORESEEN_COMMANDS;
use super::layout::due_of;
use super::lots::Lots;
use super::queue::keep_order;
use super::state::Machine;
use crate::kv::command::Command;
use crate::kv::reply::{Reply, ReplyError};
use crate::rows::Rows;
use crate::time::UnixMillis;
use bytes::Bytes;

impl Machine {
    /// Whether a key that the commands name, or one of its fields, may expire between replicated time and then.
    pub(crate) fn is_any_due<'a>(
        &self,
        rows: &impl Rows,
        mut commands: impl ExactSizeIterator<Item = &'a Command> + Clone,
        then: UnixMillis,
    ) -> bool {
        let mut is_due = |key: &Bytes| {
            let Ok((_, _, row)) = self.row_of(key) else { return false };
            let due = rows.look(&row, |value| due_of(&value, self.meta.time));
            due.flatten().is_some_and(|due| due <= then)
        };
        while then > self.meta.time && commands.len() > 0 {
            self.foresee_keys(rows, commands.clone().take(FORESEEN_COMMANDS));
            if commands.by_ref().take(FORESEEN_COMMANDS).any(|it| it.any_key(&mut is_due)) {
                return true;
            }
        }
        false
    }

    /// Answers a command that is no write. `now` is the time by which the rest of a key's life is told;
    /// whether a key is there is judged by replicated time alone.
    #[must_use]
    pub fn read(&self, rows: &impl Rows, command: &Command, now: UnixMillis) -> Reply {
        self.runaways.begin();
        reply_of(self.answer_in_time(rows, command, now))
    }

    /// Answers the commands of one unit, none of which is a write; see [`Machine::read`]. If the replies
    /// together would be too large, some of them are errors.
    #[must_use]
    pub fn read_all<'a>(
        &self,
        rows: &impl Rows,
        commands: impl IntoIterator<Item = &'a Command, IntoIter: ExactSizeIterator + Clone>,
        now: UnixMillis,
    ) -> Vec<Reply> {
        self.runaways.begin();
        self.lots.replace(Some(Lots::default()));
        let commands = commands.into_iter();
        let mut replies = self.read_each(rows, commands.clone(), now);
        self.lots.take();
        if replies.iter().any(|reply| matches!(reply, Reply::Redirect(_))) {
            keep_order(commands, &mut replies, &self.buckets);
        }
        replies
    }

    /// The same for reads that are part of an entry, or of a unit.
    pub(super) fn read_each<'a>(
        &self,
        rows: &impl Rows,
        commands: impl IntoIterator<Item = &'a Command, IntoIter: ExactSizeIterator + Clone>,
        now: UnixMillis,
    ) -> Vec<Reply> {
        let mut budget = Budget::default();
        let mut read = |command| {
            let answer = budget
                .admit(command)
                .map_err(Fault::from)
                .and_then(|()| self.answer_in_time(rows, command, now));
            reply_of(budget.answered(answer))
        };
        let mut left = commands.into_iter();
        let mut replies = Vec::with_capacity(left.len());
        while left.len() > 0 {
            match left.len() {
                // A read that is alone in its unit had its nodes foreseen with those of other clients.
                1 => self.foresee_keys(rows, left.clone()),
                _ => self.foresee(rows, left.clone().take(FORESEEN_COMMANDS)),
            }
            replies.extend(left.by_ref().take(FORESEEN_COMMANDS).map(&mut read));
        }
        replies
    }
}

/// What the asker of a read is told.
pub(super) fn reply_of(answer: Answer) -> Reply {
    match answer {
        Ok(reply) => reply,
        Err(Fault::Refused(error)) => error.into(),
        Err(Fault::Elsewhere(redirect)) => Reply::Redirect(redirect),
        Err(Fault::Damaged(row)) => ReplyError::not_done(row).into(),
    }
}
