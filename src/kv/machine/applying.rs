//! How an entry is applied: its records in their order, each request once.

use super::budget::Budget;
use super::fault::{ApplyError, Fault};
use super::foresight::FORESEEN_COMMANDS;
use super::queue::Queue;
use super::shares::Written;
use super::state::Machine;
use super::sweep::DUE_PER_TICK;
use super::trees::{PER_ENTRY, PER_TICK};
use crate::controls::{Control, active};
use crate::ids::Index;
use crate::kv::command::Command;
use crate::kv::entry::{EntryReader, Record};
use crate::kv::pubsub::{SAID_LEVEL, Said};
use crate::kv::reply::{Reply, ReplyError};
use crate::kv::session::{SessionRef, Verdict};
use crate::rows::Rows;

/// From this feature level on the reply to a read under a session is kept, too.
const KEPT_READS_LEVEL: u32 = 12;
/// From this one on a reply is kept for so long at least, milliseconds. While the group's time is ahead of the clocks a
/// request may come at the end of its life, and its retry with a new one (`actors::node::execute`).
const KEPT_LEVEL: u32 = 22;
const KEPT_MILLIS: u64 = 30_000;

impl Machine {
    /// Applies the next entry: one reply per command and per step of a move, none for a tick. An empty payload only moves the
    /// index on.
    ///
    /// # Errors
    /// When it is not the next entry or cannot be read, or the state cannot. Then the machine must be
    /// dropped and what it wrote in this call undone.
    pub fn apply(
        &mut self,
        rows: &mut impl Rows,
        index: Index,
        payload: &[u8],
    ) -> Result<Vec<Reply>, ApplyError> {
        let applied = self.meta.applied;
        if index != applied.next() {
            return Err(ApplyError::OutOfOrder { index, applied });
        }
        self.said.clear();
        let replies = match (!payload.is_empty()).then(|| EntryReader::new(payload)).transpose()? {
            None => Vec::new(),
            Some(reader) if reader.is_revertible() => self.apply_in_attempts(rows, &reader)?,
            Some(reader) => self.apply_records(rows, reader)?,
        };
        self.keep_up(rows)?;
        self.meta.applied = index;
        (self.budget, self.written) = (Budget::default(), Written::default());
        Ok(replies)
    }

    /// Applies them all, unless the attempt becomes void.
    pub(super) fn apply_records(
        &mut self,
        rows: &mut impl Rows,
        mut reader: EntryReader<'_>,
    ) -> Result<Vec<Reply>, ApplyError> {
        self.meta.time = self.meta.time.max(reader.time());
        self.budget = Budget::of_level(reader.level());
        self.runaways.begin();
        self.sessions.begin_unit();
        self.queue = Queue::default();
        self.watches.begin(self.meta.time, reader.level());
        self.sweep_first(rows)?;
        self.tidy(rows, PER_ENTRY)?;
        self.sessions.expire(self.meta.time);
        let (mut records, mut replies) = (Vec::new(), Vec::new());
        loop {
            records.extend(reader.by_ref().take(FORESEEN_COMMANDS));
            if records.is_empty() {
                break;
            }
            self.foresee(rows, records.iter().flatten().filter_map(Record::command));
            for record in records.drain(..) {
                self.attempts.iter_mut().for_each(|it| it.begin_command(replies.len()));
                replies.extend(self.apply_record(rows, record?, replies.len())?);
                if self.is_void() {
                    return Ok(replies);
                }
            }
        }
        self.clear_desk(rows);
        self.sweep_last(rows)?;
        Ok(replies)
    }

    /// Its reply, if it has one, is the entry's `number`th.
    fn apply_record(
        &mut self,
        rows: &mut impl Rows,
        record: Record,
        number: usize,
    ) -> Result<Option<Reply>, ApplyError> {
        Ok(match record {
            Record::Command(command, session) => {
                let reply = self.apply_once(rows, &command, session, number)?;
                if let Reply::Redirect(why) = reply {
                    self.queue.note(&command, why, self.budget.level());
                }
                self.advance_unit(&command, &reply);
                Some(reply)
            }
            Record::NoRoom => {
                self.budget.has_no_room = true;
                None
            }
            Record::ValueLimit(bytes) => {
                self.budget.value_limit = Some(bytes);
                None
            }
            Record::Unit => {
                self.begin_unit();
                None
            }
            Record::Tick => {
                self.due.earned += DUE_PER_TICK;
                self.tidy(rows, PER_TICK).map(|()| None)?
            }
            Record::Move(record) => {
                self.clear_desk(rows);
                Some(Reply::encoded(&self.apply_move(rows, *record)?))
            }
        })
    }

    /// Carries a command out, unless it is the retry of one that was.
    fn apply_once(
        &mut self,
        rows: &mut impl Rows,
        command: &Command,
        session: Option<SessionRef>,
        number: usize,
    ) -> Result<Reply, ApplyError> {
        // Not recorded: the whole unit comes again, under the same numbers.
        if self.budget.is_crowded {
            return Ok(ReplyError::crowded_out().into());
        }
        let level = self.budget.level();
        let keeps_reads = level >= KEPT_READS_LEVEL;
        let request = session.filter(|_| command.is_write() || keeps_reads);
        let request = request.filter(|_| !active(Control::NoSessions));
        let is_forgotten = active(Control::PopAgain) && matches!(command, Command::Words(_));
        let request = request.filter(|_| !is_forgotten);
        if let Some(request) = request {
            match self.sessions.judge(request, self.meta.time, &self.meta.session_limits, level) {
                Verdict::Apply => {}
                Verdict::Again(reply) => {
                    self.budget.replied(&reply);
                    return Ok(if command.has_script() { reply.into_no_verdict() } else { reply });
                }
                Verdict::Refuse(error) => {
                    // Elsewhere it may be taken.
                    let bucket = command.bucket();
                    let elsewhere = bucket.and_then(|bucket| self.buckets.served(bucket).err());
                    return Ok(elsewhere.map_or_else(|| error.into(), Reply::Redirect));
                }
            }
        }
        let is_taken = self.budget.stage.takes(command);
        if is_taken && let Err(redirect) = self.queue.admit(command, &self.buckets) {
            return Ok(Reply::Redirect(redirect));
        }
        // What only a leader knows is none of a script's business.
        let ahead = self.ahead;
        self.ahead = if command.has_script() { 0 } else { ahead };
        let answer =
            if is_taken { self.run_sent(rows, command) } else { self.postpone_command(command) };
        self.ahead = ahead;
        let was_begun = answer.is_ok();
        let reply = match answer {
            Ok(reply) => reply,
            Err(Fault::Refused(error)) => error.into(),
            // Not recorded: the same request is going to be sent elsewhere, and may come back here with
            // its bucket.
            Err(Fault::Elsewhere(redirect)) => return Ok(Reply::Redirect(redirect)),
            Err(Fault::Damaged(row)) => return Err(row.into()),
        };
        // Those of a transaction were counted one by one.
        let is_counted = level >= 4 && matches!(command, Command::Together { .. });
        if command.is_write() && !is_counted {
            self.budget.replied(&reply);
        }
        let reply = self.without_said(command, reply, number);
        // Errors are recorded too: a client that was told "not done" must not be proved wrong by a
        // second copy of its request that is still on its way.
        if let Some(mut request) = request {
            if level >= KEPT_LEVEL {
                request.expires.0 = request.expires.0.max(self.meta.time.0 + KEPT_MILLIS);
            }
            let bucket = command.bucket();
            if self.is_last_read(command, &reply) {
                self.sessions.record(request, bucket, &Reply::Postponed { command: None }, level);
            } else if command.is_write() {
                self.sessions.record(request, bucket, &reply, level);
            } else {
                self.sessions.record_read(
                    request,
                    bucket,
                    &reply,
                    &self.meta.session_limits,
                    level,
                );
            }
            if let Some(bucket) = bucket {
                self.mark_session(rows, bucket, request.client);
            }
        }
        // Behind the record, which has to be the same in every build.
        Ok(if was_begun { reply.into_no_verdict() } else { reply })
    }

    /// Takes out of a reply what was published, so that a retry gets none of it.
    fn without_said(&mut self, command: &Command, reply: Reply, number: usize) -> Reply {
        if self.budget.level() < SAID_LEVEL {
            return reply;
        }
        let mut take = |reply: Reply, place| {
            let mut news = Vec::new();
            let reply = reply.without_news(&mut news);
            self.said.extend(news.into_iter().map(|news| Said { news, reply: number, place }));
            reply
        };
        match (command, reply) {
            (Command::Together { commands, .. }, Reply::Array(replies)) => {
                let place = |at| matches!(commands[at], Command::Publish(_)).then_some(at);
                let replies = replies.into_iter().enumerate();
                Reply::Array(replies.map(|(at, reply)| take(reply, place(at))).collect())
            }
            (_, reply @ (Reply::Published(..) | Reply::Array(_))) => take(reply, None),
            (_, reply) => reply,
        }
    }
}
