//! From a command to the function that carries it out. Every command is named once here.

use super::fault::{Answer, Fault};
use super::state::{Machine, Moment};
use super::whole::count_reply;
use crate::controls::{Control, active};
use crate::database::DATABASES;
use crate::kv::command::{Command, GetExpiry};
use crate::kv::parse::chosen;
use crate::kv::reply::{Reply, ReplyError};
use crate::kv::spec::flag;
use crate::kv::{ClusterWide, ScriptCommand, Words, decimal, exceeded, number};
use crate::rows::Rows;
use crate::time::UnixMillis;

/// FLUSHDB forgets all keys at once, if there are no more.
pub const FLUSHED_MAX: u64 = 100_000;
/// Below this feature level it does so only within a transaction or a script.
const FLUSHED_LEVEL: u32 = 14;
/// Else it forgets so many at a time, if it cannot forget whole buckets.
const FORGOTTEN_MAX: usize = 10_000;

impl Machine {
    /// Carries out a command of an entry, or of a transaction, if there is room and time for it.
    pub(super) fn run_admitted(&mut self, rows: &mut impl Rows, command: &Command) -> Answer {
        self.budget.admit(command)?;
        self.begin_command()?;
        let answer = self.run(rows, command);
        self.end_command();
        answer
    }

    /// Carries out any command.
    pub(super) fn run(&mut self, rows: &mut impl Rows, command: &Command) -> Answer {
        if let Command::Words(words) = command {
            return self.run_on_desk(rows, words);
        }
        if !active(Control::RowsBesideDesk) {
            self.clear_desk_for(rows, command);
        }
        match command {
            Command::Together { watched, commands } => {
                self.runaways.admit(command, self.budget.level())?;
                self.run_together(rows, watched, commands)
            }
            Command::Watch { keys } => self.watch(rows, keys),
            Command::Publish(news) => {
                Ok(Reply::Published(vec![news.clone()], Box::new(Reply::Integer(0))))
            }
            Command::Eval(_) | Command::Call { .. } | Command::Heard { .. }
                if command.is_write() =>
            {
                self.eval(rows, command, None)
            }
            Command::Limited { rights, command } if command.is_write() => {
                self.eval(rows, command, Some(rights))
            }
            Command::Traced(script) if script.is_write() => {
                self.begin_trace(script);
                let answer = self.run(rows, script);
                self.end_trace(answer)
            }
            Command::Script(ScriptCommand::Function(asked)) if !asked.is_write() => {
                let answer = self.tell_functions(asked);
                self.budget.answered(answer)
            }
            Command::Script(command) => self.change_scripts(rows, command),
            Command::Whole { what: ClusterWide::FlushAll, .. } => {
                self.check_whole()?;
                self.forget_all_keys(rows).map(|_| Reply::Ok)
            }
            Command::Whole { what: ClusterWide::FlushDatabase, database, .. } => {
                self.check_whole()?;
                let sizes = self.db_sizes();
                // A native client may name any.
                let here = sizes[usize::from(chosen(i32::from(*database))?)];
                if here < sizes.iter().sum() && here > FLUSHED_MAX {
                    let text = format!(
                        "{}{FLUSHED_MAX} keys: send FLUSHDB by itself, outside of transactions and \
                         scripts",
                        exceeded::FLUSH
                    );
                    return Err(ReplyError::err(text).into());
                }
                // Nothing comes between: all of it goes with this entry.
                self.forget_database(rows, *database, usize::MAX).map(|_| Reply::Ok)
            }
            Command::Whole { what: ClusterWide::Swap(one, other), .. }
                if *one.max(other) < DATABASES =>
            {
                self.swap_databases(rows, [*one, *other])
            }
            Command::FlushDatabase { database } if *database < DATABASES => {
                let is_at_once = self.budget.level() >= FLUSHED_LEVEL
                    && self.db_sizes()[usize::from(*database)] <= FLUSHED_MAX;
                self.forget_database(
                    rows,
                    *database,
                    if is_at_once { usize::MAX } else { FORGOTTEN_MAX },
                )
            }
            Command::Move { from, to } => match self.rename(rows, from, to, true) {
                Err(Fault::Refused(_)) => Ok(Reply::flag(false)),
                answer => answer,
            },
            Command::Set { key, value, condition, expiry, get } => {
                self.set(rows, key, value, *condition, *expiry, *get)
            }
            Command::SetNx { key, value } => self.set_nx(rows, key, value),
            Command::GetDel { key } => self.get_del(rows, key),
            Command::GetEx { key, expiry } if *expiry != GetExpiry::Keep => {
                self.get_ex(rows, key, *expiry)
            }
            Command::Append { key, value } => self.append(rows, key, value),
            Command::SetRange { key, offset, value } => self.set_range(rows, key, *offset, value),
            Command::MSet { pairs } => self.mset(rows, pairs),
            Command::MSetNx { pairs } => self.mset_nx(rows, pairs),
            Command::IncrBy { key, by } => self.incr_by(rows, key, *by),
            Command::IncrByFloat { key, by } => self.incr_by_sum(rows, key, by, number::sum),
            Command::IncrByDecimal { key, by } => self.incr_by_sum(rows, key, by, decimal::sum),
            Command::Del { keys } => self.del(rows, keys),
            Command::Rename { from, to, if_absent } => self.rename(rows, from, to, *if_absent),
            Command::Copy { from, to, replace } => self.copy(rows, from, to, *replace),
            Command::Expire { key, deadline, condition } => {
                self.expire(rows, key, *deadline, *condition)
            }
            Command::Persist { key } => self.persist(rows, key),
            Command::Flush => self.forget_all_keys(rows),
            Command::Compare { name } => {
                self.moment = Some(Moment::Compare(*name));
                Ok(Reply::Ok)
            }
            Command::Save { name, node } => {
                self.moment = Some(Moment::Save(*name, *node));
                let owned: Vec<_> = self.owned_runs().into_iter().map(|(run, _)| run).collect();
                Ok(Reply::encoded(&(owned, self.ahead)))
            }
            reads => {
                let answer = self.answer(rows, reads, self.meta.time);
                self.budget.answered(answer)
            }
        }
    }

    fn run_on_desk(&mut self, rows: &mut impl Rows, words: &Words) -> Answer {
        let mut desk = std::mem::take(&mut self.desk);
        let answer = self.run_words(rows, &mut desk, words, self.meta.time, &self.budget, None);
        desk.tell(&self.notes);
        desk.bytes += words.bytes();
        self.desk = desk;
        if self.desk.is_full(self.budget.level()) {
            self.clear_desk(rows);
        }
        if !words.is_write() {
            return self.budget.answered(answer);
        }
        // What a command on several keys stores may be large, and is counted when the desk is cleared. One that
        // needs no room (no `DENYOOM`) stores little.
        let may_stay =
            || !words.spec().is(flag::DENYOOM) && self.desk.may_last(self.budget.level());
        if words.has_several_keys() && !may_stay() {
            self.clear_desk(rows);
        }
        answer
    }

    /// Answers a read that is no part of an entry, if there is time for it.
    pub(super) fn answer_in_time(
        &self,
        rows: &impl Rows,
        command: &Command,
        now: UnixMillis,
    ) -> Answer {
        self.begin_command()?;
        let answer = self.answer(rows, command, now.max(self.meta.time));
        self.end_command();
        answer
    }

    /// Answers a command that is no write, at this time (see [`Machine::read`]).
    pub(super) fn answer(&self, rows: &impl Rows, command: &Command, now: UnixMillis) -> Answer {
        match command {
            Command::Get { key } | Command::GetEx { key, expiry: GetExpiry::Keep } => {
                self.get(rows, key)
            }
            Command::MGet { keys } => self.mget(rows, keys),
            Command::Strlen { key } => self.strlen(rows, key),
            Command::GetRange { key, start, end } => self.get_range(rows, key, *start, *end),
            Command::Exists { keys } | Command::Touch { keys } => self.exists(rows, keys),
            Command::Type { key } => self.type_of(rows, key),
            Command::Describe { key, what } => self.describe(rows, key, *what, now),
            Command::Ttl { key, unit } => self.ttl(rows, key, *unit, now),
            Command::Scan(page) => self.scan(rows, page),
            Command::RandomKey { random } => self.random_key(rows, 0, *random),
            Command::RandomKeyOf { database, random } => self.random_key(rows, *database, *random),
            Command::DbSize => self.db_size(0),
            Command::DbSizes => {
                let sizes = self.db_sizes().into_iter().map(count_reply);
                Ok(Reply::Array(sizes.collect()))
            }
            Command::ServedSizes => {
                let served = Vec::from_iter(self.owned_runs().into_iter().map(|(range, _)| range));
                Ok(Reply::encoded(&(served, self.db_sizes())))
            }
            Command::At(_) => Ok(Reply::Ok),
            Command::CountKeys { bucket } => self.count_keys(*bucket),
            Command::KeysInBucket { bucket, count } => self.keys_in_bucket(rows, *bucket, *count),
            Command::Words(words) if !words.is_write() => {
                self.read_words(rows, words, now, &self.budget.for_read())
            }
            Command::Within { words, bytes } if !words.is_write() => {
                self.read_words(rows, words, now, &self.budget.for_replies(*bytes as usize))
            }
            Command::Eval(_) | Command::Call { .. } if !command.is_write() => {
                self.eval_read_only(rows, command, None, now)
            }
            Command::Limited { rights, command } if !command.is_write() => match &**command {
                Command::Whole { what, .. } => {
                    Ok(rights.screen(what, self.answer(rows, command, now)?))
                }
                _ => self.eval_read_only(rows, command, Some(rights), now),
            },
            Command::Traced(script) if !script.is_write() => {
                self.begin_trace(script);
                self.end_trace(self.answer(rows, script, now))
            }
            Command::Script(ScriptCommand::Function(command)) => self.tell_functions(command),
            Command::Script(ScriptCommand::Exists(names)) => self.know_scripts(names),
            Command::Whole { what, database, random } if !command.is_write() => {
                self.whole(rows, what, *database, *random)
            }
            Command::Together { watched, commands } if !command.is_write() => {
                self.runaways.admit(command, self.budget.level())?;
                if !self.are_unchanged(rows, watched)? {
                    return Ok(Reply::NilArray);
                }
                let replies = self.read_each(rows, commands, now);
                let elsewhere = replies.iter().find_map(|reply| match reply {
                    Reply::Redirect(redirect) => Some(*redirect),
                    _ => None,
                });
                elsewhere.map_or(Ok(Reply::Array(replies)), |redirect| Err(redirect.into()))
            }
            Command::Set { .. }
            | Command::SetNx { .. }
            | Command::GetDel { .. }
            | Command::GetEx { .. }
            | Command::Append { .. }
            | Command::SetRange { .. }
            | Command::MSet { .. }
            | Command::MSetNx { .. }
            | Command::IncrBy { .. }
            | Command::IncrByFloat { .. }
            | Command::IncrByDecimal { .. }
            | Command::Del { .. }
            | Command::Rename { .. }
            | Command::Copy { .. }
            | Command::Expire { .. }
            | Command::Persist { .. }
            | Command::Flush
            | Command::Words(_)
            | Command::Within { .. }
            | Command::Eval(_)
            | Command::Call { .. }
            | Command::Limited { .. }
            | Command::Heard { .. }
            | Command::Traced(_)
            | Command::Script(_)
            | Command::Whole { .. }
            | Command::Move { .. }
            | Command::FlushDatabase { .. }
            | Command::Watch { .. }
            | Command::Compare { .. }
            | Command::Save { .. }
            | Command::Publish(_)
            | Command::Together { .. } => {
                Err(Fault::Refused(ReplyError::not_done("a write was sent as a read")))
            }
        }
    }
}
