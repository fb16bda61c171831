//! The end of a turn: its replies go to the client, and its commands are counted.

use super::{Batch, Connection, Pending};
use crate::actors::redis::denials::Context;
use crate::actors::redis::output::Output;
use crate::actors::redis::slowlog::{self, Slow};
use crate::actors::redis::turn::{Turn, value_bytes};
use crate::actors::tallies;
use crate::kv::acl::Denial;
use crate::kv::parse::{Parsed, Resolved, parse, resolve};
use crate::kv::spec::{Name, flag};
use crate::kv::{Command, End, Reply, ReplyError, Words};
use bytes::Bytes;
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite};

impl Connection {
    /// Sends off what the turn has gathered, brings the client the replies, and begins another turn.
    pub(super) async fn flush<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        batch: &mut Batch,
        output: &mut Output<'_, S>,
    ) -> std::io::Result<()> {
        if batch.pending.is_empty() {
            return Ok(());
        }
        let asked = batch.turn.asks_for_values();
        let mut replies = self.finish(&mut batch.turn).await;
        for round in batch.rounds.drain(..) {
            replies.push(Reply::Integer(round.count().await));
        }
        let began = std::mem::replace(&mut batch.start, Instant::now());
        let took = batch.start - began;
        self.note_slow(&batch.pending, took);
        let mut largest = 0;
        let mut long = std::mem::take(&mut batch.long).into_iter().peekable();
        // A read that is repeated must not see the writes behind it.
        let is_any_too_large = replies.iter().any(Reply::is_too_large);
        let changes = |pending: &Pending| {
            !pending.leaves_reads_alone() && self.long_read(&pending.request.arguments).is_none()
        };
        let last_write =
            is_any_too_large.then(|| batch.pending.iter().rposition(changes)).flatten();
        let is_alone = batch.pending.len() == 1;
        // Nor may the reads behind it see less than it has.
        let mut is_behind = false;
        for (place, (mut reply, pending)) in
            replies.into_iter().zip(batch.pending.drain(..)).enumerate()
        {
            let is_stale = is_behind && !reply.is_too_large() && last_write < Some(place);
            is_behind |= reply.is_too_large();
            if is_stale && pending.is_shown && !pending.is_queued && !pending.is_rejected {
                reply = Box::pin(self.read_again(&pending, output)).await?.unwrap_or(reply);
            }
            let words = long.next_if(|(at, _)| *at == place).map(|(_, words)| words);
            let mut words = words.filter(|_| reply.is_too_large());
            if words.is_none() && reply.is_too_large() && last_write <= Some(place) {
                let arguments = &pending.request.arguments;
                if pending.is(Name::MGet) && pending.is_shown {
                    Box::pin(self.tell_values(&arguments[1..], pending.version, output)).await?;
                    self.count(&pending, took, End::Done);
                    continue;
                }
                if pending.only_reads() && !is_alone {
                    reply = Box::pin(self.repeat(arguments, output)).await?;
                }
                words = self.long_read(arguments).filter(|_| reply.is_too_large());
            }
            if pending.has(Name::Object) {
                Box::pin(self.tell_uses(&pending, &mut reply)).await;
            }
            let end = match reply {
                _ if pending.is_rejected => End::Rejected,
                Reply::Error(ref error) if pending.was_denied(error) => End::Rejected,
                Reply::Error(_) if words.is_none() => End::Failed,
                _ => End::Done,
            };
            self.count(&pending, took, end);
            self.count_within(&pending, took, &reply);
            if let Some(words) = words {
                if pending.is_shown {
                    Box::pin(self.tell_at_length(&words, pending.version, output)).await?;
                }
                continue;
            }
            self.count_errors(&pending, &reply);
            largest = largest.max(value_bytes(&reply, pending.is(Name::MGet)));
            if pending.is_shown {
                output.reply(reply, pending.version).await?;
            }
        }
        if asked {
            self.value_size.seen(largest);
            self.caller.port.registry.sizes.seen(largest);
        }
        if self.answers.is_holding() {
            output.write().await?;
            self.answers.answered();
        }
        batch.turn = Turn::new(&self.value_size, 1);
        Ok(())
    }

    /// Asks anew, and alone, for what did not fit one answer with others.
    pub(super) async fn repeat<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        arguments: &[Bytes],
        output: &mut Output<'_, S>,
    ) -> std::io::Result<Reply> {
        match self.command_of(arguments) {
            Some(command) => self.alone(Instant::now(), command, output).await,
            None => Ok(ReplyError::reply_too_large().into()),
        }
    }

    /// By which words the reply to a command can be told at any size.
    fn long_read(&self, arguments: &[Bytes]) -> Option<Words> {
        self.command_of(arguments)?.as_long_read(self.caller.router.level())
    }

    /// A newer reply to a command, if it reads keys.
    async fn read_again<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        pending: &Pending,
        output: &mut Output<'_, S>,
    ) -> std::io::Result<Option<Reply>> {
        let arguments = &pending.request.arguments;
        if !pending.only_reads() && self.long_read(arguments).is_none() {
            return Ok(None);
        }
        let mut alone = Batch::new(Instant::now(), &self.value_size, 1);
        match self.parsed(arguments) {
            Ok(Parsed::Data(command)) => self.data(&mut alone, command, output).await?,
            Ok(Parsed::Split(split)) => self.split(&mut alone, split, output).await?,
            _ => return Ok(None),
        }
        Ok(self.finish(&mut alone.turn).await.pop())
    }

    fn parsed(&self, arguments: &[Bytes]) -> Result<Parsed, ReplyError> {
        self.place(parse(resolve(arguments)?, arguments)?)
    }

    fn command_of(&self, arguments: &[Bytes]) -> Option<Command> {
        match self.parsed(arguments) {
            Ok(Parsed::Data(command)) => Some(command),
            _ => None,
        }
    }

    /// What was queued counts when it is carried out.
    fn count(&self, pending: &Pending, took: Duration, end: End) {
        if !pending.is_queued || end != End::Done {
            self.count_one(pending.found, &pending.request.arguments, took, end);
        }
    }

    fn count_within(&self, pending: &Pending, took: Duration, reply: &Reply) {
        let Reply::Array(replies) = reply else { return };
        for ((found, words), reply) in pending.within.iter().zip(replies) {
            let end = if matches!(reply, Reply::Error(_)) { End::Failed } else { End::Done };
            self.count_one(Some(*found), words, took, end);
        }
    }

    fn count_one(&self, found: Option<Resolved>, words: &[Bytes], took: Duration, end: End) {
        tallies::count(found, took, end, self.caller.login.policy.tuning.tracks_latency);
        if let Some(found) = found.filter(|_| end != End::Rejected) {
            self.touch(found, words);
        }
    }

    fn count_errors(&self, pending: &Pending, reply: &Reply) {
        let replies = match reply {
            Reply::Array(replies) if pending.is(Name::Exec) => replies,
            reply => std::slice::from_ref(reply),
        };
        for reply in replies {
            let Reply::Error(error) = reply else { continue };
            tallies::refused(&error.code);
            if let Some(denial) = self.caller.login.limits().and_then(|_| Denial::of_script(error))
            {
                self.log_denial(&denial, Context::Lua);
            }
            if let Some(found) = pending.found.filter(|_| !pending.is_rejected) {
                self.track_failure(found, &pending.request.arguments);
            }
        }
    }

    /// For SLOWLOG and LATENCY. Commands that went together share their time, or all of a long pipeline were slow.
    fn note_slow(&self, turn: &[Pending], took: Duration) {
        let (tuning, registry) = (&self.caller.login.policy.tuning, &self.caller.port.registry);
        let micros = took.as_micros() as u64 / turn.len() as u64;
        let is_slow = u64::try_from(tuning.slow_micros).is_ok_and(|least| micros >= least);
        let is_spike = (1..=micros / 1_000).contains(&tuning.spike_millis);
        if !is_slow && !is_spike {
            return;
        }
        let (at, client) = (self.shared.wall().0 / 1_000, self.caller.entry.address);
        for pending in turn.iter().filter(|pending| !pending.is_rejected) {
            let Some(found) = pending.found else { continue };
            if is_spike {
                registry.spikes.add(event_of(found), at, micros / 1_000);
            }
            if is_slow {
                let words = slowlog::shortened(found, &pending.request.arguments);
                let client_name = self.caller.entry.name();
                registry
                    .slowlog
                    .add(Slow { at, micros, words, client, client_name }, tuning.slow_kept);
            }
        }
    }
}

fn event_of(found: Resolved) -> &'static str {
    if found.spec().is(flag::FAST) { "fast-command" } else { "command" }
}
