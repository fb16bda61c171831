//! How much one entry may write and one answer may carry: small commands can ask for a great deal (a COPY
//! of a large value, an APPEND of one byte to it), a thousand to an entry.
//!
//! Where an entry marks its units, each has these limits to itself: see [`shares`](super::shares).
//!
//! These numbers are part of the replicated state machine: a replica that counted otherwise would
//! refuse other commands. To change one, a new version of the entries' payload is needed.

use super::fault::Answer;
use super::postponing::Stage;
use crate::kv::command::Command;
use crate::kv::exceeded;
use crate::kv::reply::{Reply, ReplyError};
use crate::limits;
use crate::shard::LEVEL_NEWEST;

/// Bytes of rows that one entry may write; its next command that writes a value is refused.
pub(super) const ROW_BYTES_MAX: usize = 128 * 1024 * 1024;
/// Bytes of replies to one unit of reads, and to one entry; what would go beyond is refused. One largest
/// value and some small ones fit, and all of it fits one frame between nodes.
pub(super) const REPLY_BYTES_MAX: usize = 65 * 1024 * 1024;
/// Reads within entries of earlier feature levels go by this one.
const READ_LEVEL_MIN: u32 = 7;
/// From this one on a script that has begun is not answered as if it had not.
const BEGUN_LEVEL: u32 = 12;
/// From this one on no write is begun behind so many bytes of replies.
const ANSWERED_LEVEL: u32 = 13;
const ANSWERED_BYTES_MAX: usize = 4 * REPLY_BYTES_MAX;
/// From this one on no script that may write is begun with less room for its reply: it would take jobs, and could not
/// tell them.
const SCRIPT_ROOM_LEVEL: u32 = 23;
const SCRIPT_ROOM_MIN: usize = 16 * 1024 * 1024;

const _: () = {
    assert!(limits::VALUE_BYTES_MAX < REPLY_BYTES_MAX);
    assert!(REPLY_BYTES_MAX < limits::FRAME_BYTES_MAX);
};

/// What the present entry, or unit of reads, has cost so far.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    /// The feature level by which commands are carried out.
    level: u32,
    pub(super) rows: usize,
    /// So many of those bytes do not count against the present commands.
    pub(super) rows_before: usize,
    replies: usize,
    /// Bytes of the replies to the entry's earlier units.
    replies_before: usize,
    /// The present unit has to wait for another entry.
    pub(super) is_crowded: bool,
    /// A reply was refused: what follows it must not get through beside it.
    pub(super) full: bool,
    pub(super) stage: Stage,
    /// The disk was nearly full when the entry was made.
    pub(super) has_no_room: bool,
    /// Bytes of the largest value, if the entry names them.
    pub(super) value_limit: Option<u32>,
}

impl Default for Budget {
    /// That of reads, which are no part of the replicated state.
    fn default() -> Self {
        Self::of_level(LEVEL_NEWEST)
    }
}

impl Budget {
    pub(super) fn of_level(level: u32) -> Self {
        Self {
            level,
            rows: 0,
            rows_before: 0,
            replies: 0,
            replies_before: 0,
            is_crowded: false,
            full: false,
            stage: Stage::Open,
            has_no_room: false,
            value_limit: None,
        }
    }

    pub(super) fn level(&self) -> u32 {
        self.level
    }

    /// That of one read. Within an entry its reply may be kept for a retry, so all replicas give the same.
    pub(super) fn for_read(&self) -> Self {
        Self::of_level(self.level.max(READ_LEVEL_MIN))
    }

    /// The same with room for replies of so many bytes.
    pub(super) fn for_replies(&self, bytes: usize) -> Self {
        Self { replies: REPLY_BYTES_MAX.saturating_sub(bytes), ..self.for_read() }
    }

    /// A row was written.
    pub(super) fn wrote(&mut self, bytes: usize) {
        self.rows = self.rows.saturating_add(bytes);
    }

    /// Another unit begins, with all room for its replies. It is refused if the entry has written or
    /// answered much by now, or `is_late`.
    pub(super) fn begin_unit(&mut self, is_late: bool) {
        self.replies_before += std::mem::take(&mut self.replies);
        (self.full, self.stage) = (false, Stage::Open);
        self.is_crowded |= is_late
            || self.rows_before >= ROW_BYTES_MAX / 4
            || self.replies_before >= ANSWERED_BYTES_MAX / 4;
    }

    /// Bytes of rows that the present commands have written.
    pub(super) fn own_rows(&self) -> usize {
        self.rows.saturating_sub(self.rows_before)
    }

    /// Whether that is as many as they may.
    pub(super) fn has_written_all(&self) -> bool {
        self.own_rows() >= ROW_BYTES_MAX
    }

    /// Refuses a command before it has done anything.
    pub(super) fn admit(&self, command: &Command) -> Result<(), ReplyError> {
        let removes = match command {
            Command::Del { .. } | Command::GetDel { .. } | Command::Flush => true,
            Command::Words(_) => !command.grows(),
            _ => false,
        };
        if self.has_written_all() && command.is_write() && !removes {
            return Err(ReplyError::not_done(exceeded::BATCH_WRITES));
        }
        let is_tight = self.full || self.room() < SCRIPT_ROOM_MIN;
        let answers_too_much = self.replies >= ANSWERED_BYTES_MAX && self.level >= ANSWERED_LEVEL
            || is_tight && self.level >= SCRIPT_ROOM_LEVEL && command.has_script();
        if answers_too_much && command.is_write() {
            return Err(ReplyError::not_done(exceeded::BATCH_REPLIES));
        }
        if self.full && !command.is_write() {
            return Err(ReplyError::reply_too_large());
        }
        Ok(())
    }

    /// The same for a command of a script, whose error it becomes. Clients of a Redis Cluster send
    /// again what is answered with TRYAGAIN, and the script may have written.
    pub(super) fn admit_in_script(&self, command: &Command) -> Result<(), ReplyError> {
        self.admit(command).map_err(|error| {
            if self.level < BEGUN_LEVEL || !command.is_write() {
                return error;
            }
            ReplyError::err(format!("{}. {}", exceeded::SCRIPT_WRITES, exceeded::STAYS))
        })
    }

    /// Refuses a command that would answer this value, before it has changed anything.
    pub(super) fn check_reply(&self, value_bytes: usize) -> Result<(), ReplyError> {
        let total = self.replies.saturating_add(value_bytes);
        if total > REPLY_BYTES_MAX { Err(ReplyError::reply_too_large()) } else { Ok(()) }
    }

    /// Bytes that the next reply may have.
    pub(super) fn room(&self) -> usize {
        REPLY_BYTES_MAX.saturating_sub(self.replies)
    }

    /// Counts the answer of a read, or refuses it.
    pub(super) fn answered(&mut self, answer: Answer) -> Answer {
        let answer = answer?;
        if let Err(error) = self.check_reply(answer.bytes()) {
            self.full = true;
            return Err(error.into());
        }
        self.replied(&answer);
        Ok(answer)
    }

    /// This one, but for the rows that were written since.
    pub(super) fn with_rows_of(self, later: Self) -> Self {
        Self { rows: later.rows, ..self }
    }

    /// Counts a reply.
    pub(super) fn replied(&mut self, reply: &Reply) {
        self.replies = self.replies.saturating_add(reply.bytes());
    }
}
