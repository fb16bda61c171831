//! The end of a turn: its replies go to the client, and its commands are counted.

use super::{Batch, Connection, Pending};
use crate::actors::redis::denials::Context;
use crate::actors::redis::held::FREE_BYTES;
use crate::actors::redis::output::Output;
use crate::actors::redis::sentinel;
use crate::actors::redis::sizes::Brought;
use crate::actors::redis::slowlog::{self, Slow};
use crate::actors::redis::turn::Turn;
use crate::actors::redis::values::value_bytes;
use crate::actors::tallies::{self, Answered};
use crate::kv::acl::Denial;
use crate::kv::parse::Resolved;
use crate::kv::spec::{Name, flag};
use crate::kv::{End, Reply, ReplyError, exceeded};
use crate::limits::FRAME_BYTES_MAX;
use crate::net::seldom::Seldom;
use bytes::Bytes;
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite};

/// Replies to a pipeline leave together, unless its turns take longer: clients that hear nothing send it again.
const SILENT_MAX: Duration = Duration::from_millis(100);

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
        while !batch.pending.is_empty() {
            self.answer_some(batch, output).await?;
            output.end_if_given_up().await?;
        }
        batch.turn = Turn::new(&self.value_size, 1);
        batch.long.clear();
        Ok(())
    }

    /// Brings the client the replies up to the first command that a group has postponed: nearly always all.
    async fn answer_some<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        batch: &mut Batch,
        output: &mut Output<'_, S>,
    ) -> std::io::Result<()> {
        let (asked, first) = (batch.turn.asks_for_values(), batch.turn.next_place());
        let recent = &self.caller.port.registry.sizes.recent;
        let asking = batch.pending.iter().filter(|pending| !pending.is_queued);
        let known = asking.map(|pending| recent.bytes(pending.words())).sum();
        self.make_room(&mut batch.turn, known, output).await?;
        let mut replies = self.finish(&mut batch.turn, output.given_up()).await;
        output.holds_answers |= self.answers.is_holding();
        for round in batch.rounds.drain(..) {
            replies.push(Reply::Integer(round.count().await));
        }
        let began = std::mem::replace(&mut batch.start, Instant::now());
        let (took, count) = (batch.start - began, replies.len());
        if !batch.is_repeated {
            self.note_slow(&batch.pending[..count], took);
            self.track_again(batch, count);
        }
        let mut answered = Answered::after(took, self.caller.login.policy.tuning.tracks_latency);
        let mut all = Brought::default();
        let is_alone = first == 0 && batch.pending.len() == 1;
        // The reads behind one that is repeated must not see less than it.
        let (mut is_behind, mut stale) = (false, None);
        for (place, (mut reply, mut pending)) in
            (first..).zip(replies.into_iter().zip(batch.pending.drain(..count)))
        {
            if pending.is(Name::Exec) {
                reply = std::mem::take(&mut pending.within.form).answer(reply, Vec::new());
            } else if let Reply::Array(parts) = &mut reply
                && (pending.is(Name::Publish) || pending.is(Name::SPublish))
            {
                // It has gone as the end of a transaction.
                reply = parts.pop().unwrap_or(Reply::Nil);
            }
            let is_stale = is_behind && !reply.is_too_large() && batch.turn.may_repeat(place);
            is_behind |= reply.is_too_large();
            if is_stale
                && pending.is_shown
                && (pending.only_reads() || self.long_read(&pending).is_some())
            {
                all.add(brought(&pending, &reply));
                Box::pin(self.add_stale(&mut stale, pending, reply, output)).await?;
                continue;
            }
            if let Some(mut stale) = stale.take() {
                Box::pin(self.flush(&mut stale, output)).await?;
            }
            let (arguments, database) = (&pending.request.arguments, pending.database);
            let long = if reply.is_too_large() { &batch.long[..] } else { &[] };
            let found = long.binary_search_by_key(&place, |(at, _)| *at).ok();
            let mut words = found.map(|at| long[at].1.clone());
            if words.is_none() && reply.is_too_large() && batch.turn.may_repeat(place) {
                if pending.is(Name::MGet) && pending.is_shown {
                    all.add(brought(&pending, &reply));
                    Box::pin(self.tell_values(&arguments[1..], database, pending.version, output))
                        .await?;
                    self.count(&pending, &mut answered, End::Done);
                    continue;
                }
                if pending.only_reads() && !is_alone {
                    reply =
                        Box::pin(self.repeat(arguments, database, output)).await?.unwrap_or(reply);
                }
                words = self.long_read(&pending).filter(|_| reply.is_too_large());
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
            self.count(&pending, &mut answered, end);
            self.count_within(&pending, &mut answered, &reply);
            if let Some(words) = words {
                if pending.is_shown {
                    Box::pin(self.tell_at_length(&words, pending.version, output)).await?;
                }
                continue;
            }
            self.count_errors(&pending, &reply);
            if let Reply::Error(error) = &reply {
                // After CLIENT REPLY OFF only a broken connection tells that a command may be lost.
                let is_unheard =
                    !pending.is_shown && (error.is_unanswered() || error.code == "TRYAGAIN");
                if is_unheard || sentinel::sends_away(&self.caller, error) {
                    self.send_away();
                }
            }
            let own = brought(&pending, &reply);
            all.add(own);
            if !pending.is_queued {
                self.caller.port.registry.sizes.recent.seen(pending.words(), own.value);
            }
            if pending.is_shown {
                output.reply(reply, pending.version).await?;
            }
        }
        drop(answered);
        if let Some(mut stale) = stale {
            Box::pin(self.flush(&mut stale, output)).await?;
        }
        self.settle_uses();
        self.had_large_reply = all.value > FREE_BYTES || first > 0;
        if asked {
            let sizes = &self.caller.port.registry.sizes;
            sizes.seen(all);
            self.value_size.seen(all.value, sizes.likely().value);
        }
        if self.answers.is_holding() || batch.start - batch.arrived > SILENT_MAX {
            output.write().await?;
            if !batch.is_repeated {
                self.answers.answered();
                output.holds_answers = false;
            }
        }
        Ok(())
    }

    /// The connection ends behind the replies of this turn, which the client has to get: it would send again what is
    /// not answered.
    pub(super) fn send_away(&mut self) {
        (self.closing, self.lingers) = (true, true);
    }

    /// The connection ends in place of the reply to a command that is not done.
    pub(super) async fn break_off<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        output: &mut Output<'_, S>,
    ) -> std::io::Error {
        self.take_leave(output)
            .await
            .err()
            .unwrap_or_else(|| std::io::ErrorKind::ConnectionAborted.into())
    }

    /// Writes what was answered before; the connection ends in place of this error.
    pub(super) async fn hang_up<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        error: &ReplyError,
        output: &mut Output<'_, S>,
    ) -> std::io::Error {
        tallies::refused(&error.code);
        tracing::debug!(client = %self.caller.entry.address, "a client is let go: {error}");
        output.write().await.err().unwrap_or_else(|| std::io::ErrorKind::ConnectionAborted.into())
    }

    /// What was queued counts when it is carried out.
    fn count(&mut self, pending: &Pending, answered: &mut Answered, end: End) {
        if !pending.is_queued || end != End::Done {
            self.count_one(
                pending.database,
                pending.found,
                &pending.request.arguments,
                answered,
                end,
            );
        }
    }

    fn count_within(&mut self, pending: &Pending, answered: &mut Answered, reply: &Reply) {
        let Reply::Array(replies) = reply else { return };
        for (it, reply) in pending.within.queued.iter().zip(replies) {
            let end = if matches!(reply, Reply::Error(_)) { End::Failed } else { End::Done };
            self.count_one(it.database, Some(it.found), &it.words, answered, end);
        }
    }

    fn count_one(
        &mut self,
        database: u8,
        found: Option<Resolved>,
        words: &[Bytes],
        answered: &mut Answered,
        end: End,
    ) {
        answered.add(found, end);
        if let Some(found) = found.filter(|_| end != End::Rejected) {
            self.touch(database, found, words);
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
            if error.text.starts_with(exceeded::SCRIPT)
                || error.discards() && error.text.contains(exceeded::SCRIPT)
            {
                // Workers tend to try again in silence, and each try holds up the group.
                static ENDED: Seldom = Seldom::new();
                if let Some(more) = ENDED.again() {
                    let (client, error) = (self.caller.entry.id, format!("{:.300}", error.text));
                    tracing::warn!(more, client, error, "a script was ended at a limit");
                }
            }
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
        let micros = took.as_micros() as u64 / turn.len().max(1) as u64;
        let is_slow = u64::try_from(tuning.slow_micros).is_ok_and(|least| micros >= least);
        let is_spike = (1..=micros / 1_000).contains(&tuning.spike_millis);
        if !is_slow && !is_spike {
            return;
        }
        let at = self.shared.wall().0 / 1_000;
        for pending in turn.iter().filter(|pending| !pending.is_rejected) {
            let Some(found) = pending.found else { continue };
            if is_spike {
                registry.spikes.add(event_of(found), at, micros / 1_000);
            }
            if is_slow {
                let words = slowlog::shortened(found, &pending.request.arguments);
                let entry = &self.caller.entry;
                let (client, client_name) = (entry.address.clone(), entry.name());
                registry
                    .slowlog
                    .add(Slow { at, micros, words, client, client_name }, tuning.slow_kept);
            }
        }
    }
}

fn brought(pending: &Pending, reply: &Reply) -> Brought {
    let value = value_bytes(reply, pending.is(Name::MGet));
    if pending.found.is_none_or(|found| found.spec().group != "string") {
        return Brought { value, ..Brought::default() };
    }
    // Its parts have come, as far as they fit an answer.
    let strings = if reply.is_too_large() { FRAME_BYTES_MAX } else { value_bytes(reply, false) };
    Brought { value, string: value, strings }
}

fn event_of(found: Resolved) -> &'static str {
    if found.spec().is(flag::FAST) { "fast-command" } else { "command" }
}
