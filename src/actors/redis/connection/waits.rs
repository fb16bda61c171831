//! Commands that wait until there is something to take: BLPOP and its kin.
//!
//! Each is an ordinary command that is sent again when there may be something. So nothing is popped for a client
//! that is gone, unless it goes in that very moment, and then it has got no answer.

use super::{Batch, Connection, Inlet};
use crate::actors::redis::entry::Unblocked;
use crate::actors::redis::output::{HALF_CLOSED, Output};
use crate::actors::redis::registry::Blocked;
use crate::actors::router::Mode;
use crate::kv::parse::resolve;
use crate::kv::{Command, Reply, ReplyError, Words};
use crate::net::message::{Outcome, UnitId};
use crate::time::UnixMillis;
use bytes::Bytes;
use std::io;
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite};

/// Before it is asked again after an error.
const PAUSE: Duration = Duration::from_millis(100);
/// The leader ends a wait in time. For want of one it is ended here, so much later.
const OVERDUE: Duration = Duration::from_millis(100);
/// A clock that is so near to what most nodes take for the time is right, milliseconds.
const CLOCK_NOISE_MILLIS: u64 = 250;

impl Connection {
    /// Carries out a command that waits, within its time.
    pub(super) async fn wait<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        batch: &mut Batch,
        mut words: Words,
        asked: &[Bytes],
        inlet: &mut Inlet,
        output: &mut Output<'_, S>,
    ) -> io::Result<Reply> {
        let (began, since) = (Instant::now(), self.arrival());
        if let Some(trouble) = self.begin_now(batch, &mut words, output).await? {
            return self.unless_unanswered(trouble.into(), output).await;
        }
        let patience = words.patience().filter(|millis| *millis > 0).unwrap_or(u64::MAX);
        let (entry, port) = (self.caller.entry.clone(), self.caller.port.clone());
        // It counts as blocked until it has taken something.
        let (mut may_find, mut blocked, mut name) = (true, None, None);
        loop {
            if may_find && blocked.as_ref().is_none_or(Blocked::pause) {
                self.flush(batch, output).await?;
                // This sends nothing yet, but may wait for a slot that moves.
                let mut alone = Batch::new(batch.start, &self.value_size, 1);
                self.data(&mut alone, Command::Words(words.clone()), output).await?;
                let is_late = blocked.is_some() || batch.arrived.elapsed() > HALF_CLOSED;
                if entry.is_killed() || is_late && output.has_gone().await {
                    output.write().await?;
                    return Err(io::ErrorKind::ConnectionAborted.into());
                }
                let reply = self.attempt(alone, name.take(), output).await;
                if reply.is_too_large() {
                    // With the ids that stand for `$`.
                    let long = Command::Words(words).as_long_read(self.caller.router.level());
                    batch.long.extend(long.map(|words| (batch.pending.len(), words)));
                    batch.turn.seal();
                    return Ok(reply);
                }
                if !matches!(reply, Reply::Nil | Reply::NilArray) {
                    return self.unless_unanswered(reply, output).await;
                }
                blocked.iter().for_each(Blocked::resume);
            }
            let left = patience.saturating_sub(began.elapsed().as_millis() as u64);
            if left == 0 {
                return Ok(Reply::NilArray);
            }
            // Those before it are not kept waiting, nor are others for their room.
            output.write().await?;
            inlet.answered(output);
            inlet.queued.answered();
            inlet.pipeline.answered();
            blocked.get_or_insert_with(|| port.registry.block(&entry, &words));
            let command = Command::Words(words.clone());
            let mode = match command.bucket() {
                Some(bucket) if !command.is_write() && self.forwards_reads(bucket) => {
                    Mode::Anywhere
                }
                Some(bucket) if self.stays_here(bucket) => Mode::Onward,
                _ => self.caller.mode(),
            };
            let mut rest = std::pin::pin!(self.caller.router.wait_for(command, since, left, mode));
            name = Some(rest.sequel());
            let overdue = tokio::time::sleep(Duration::from_millis(left) + OVERDUE);
            let mut overdue = std::pin::pin!(overdue);
            let settled = loop {
                tokio::select! {
                    biased;
                    () = &mut overdue => return Ok(Reply::NilArray),
                    () = output.gone() => return Err(io::ErrorKind::ConnectionAborted.into()),
                    how = entry.unblocked() => return Ok(match how {
                        Unblocked::InTime => Reply::NilArray,
                        Unblocked::WithError => {
                            ReplyError::new("UNBLOCKED", "client unblocked via CLIENT UNBLOCK").into()
                        }
                    }),
                    // Behind that: a wait that is refused at once, again and again, must not hide it.
                    settled = &mut rest => break settled,
                    () = inlet.guest.told_to_go() => {
                        // Who waits for ever does not expect nil, and would not get it from Redis.
                        if patience == u64::MAX {
                            return Err(self.break_off(output).await);
                        }
                        self.send_away();
                        return Ok(Reply::NilArray);
                    }
                    // Last: messages may come without a pause.
                    () = entry.ear.stirred() => {
                        self.follow_policy();
                        if self.closing {
                            return Err(io::ErrorKind::ConnectionAborted.into());
                        }
                        self.bring_news(output).await?;
                        output.write().await?;
                    }
                }
            };
            self.follow_policy();
            match resolve(asked).and_then(|found| self.permit(found, asked).map(|()| found)) {
                // What ends the wait has also ended the tracking of its keys.
                Ok(found) => self.track(found, asked),
                Err(error) => return Ok(error.into()),
            }
            may_find = match settled.outcome {
                // It was kept for as long as may be, and goes on waiting without an entry in the log.
                Outcome::Done(replies) => replies != [Reply::Nil],
                _ => {
                    // The command itself finds out what is wrong, and says so.
                    tokio::time::sleep(PAUSE).await;
                    true
                }
            };
        }
    }

    /// A group that does not answer ends the connection, as a Redis would that is away. Workers connect again then,
    /// but some take an error for the end (Celery, unless `broker_channel_error_retry` is set).
    async fn unless_unanswered<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        reply: Reply,
        output: &mut Output<'_, S>,
    ) -> io::Result<Reply> {
        let Reply::Error(error) = &reply else { return Ok(reply) };
        if self.caller.is_on_cluster_port() || !error.is_unanswered() {
            return Ok(reply);
        }
        Err(self.hang_up(error, output).await)
    }

    /// Carries the command out once. The router may hold it for a whole election, so it is recalled
    /// when its client goes, or is killed.
    async fn attempt<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        mut alone: Batch,
        name: Option<UnitId>,
        output: &mut Output<'_, S>,
    ) -> Reply {
        let recall = alone.turn.attempt(name);
        let mut replies = std::pin::pin!(self.finish(&mut alone.turn, std::future::pending()));
        let replies = tokio::select! {
            biased;
            replies = &mut replies => replies,
            () = output.gone() => {
                recall.pull();
                replies.await
            }
        };
        replies.into_iter().next().unwrap_or(Reply::Nil)
    }

    /// The time by which those who wait are ordered. What is known of other clocks is late by the way that it came,
    /// differently at each node, so the own clock is better unless it is wrong.
    fn arrival(&self) -> UnixMillis {
        let (own, common) = (self.shared.wall(), self.caller.router.clock());
        if own.0.abs_diff(common.0) <= CLOCK_NOISE_MILLIS { own } else { common }
    }

    /// `XREAD … $` wants what comes from now on. It is sent more than once, so it has to say from where on that is.
    async fn begin_now<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        batch: &mut Batch,
        words: &mut Words,
        output: &mut Output<'_, S>,
    ) -> io::Result<Option<ReplyError>> {
        let questions = Vec::from_iter(words.awaited().map(|key| {
            let question = Words::new(vec!["XINFO".into(), "STREAM".into(), key]);
            Command::Words(question.expect("it is a command"))
        }));
        let mut answers = Vec::new().into_iter();
        if questions.len() > 1 {
            let all = Command::Together { watched: Vec::new(), commands: questions.clone() };
            if let Reply::Array(all) = self.ask(batch, all, output).await? {
                answers = all.into_iter();
            }
        }
        let mut ids = Vec::new();
        for question in questions {
            // An answer has the first and the last entry, which may be large.
            let answer = match answers.next().filter(|answer| !answer.is_too_large()) {
                Some(answer) => answer,
                None => self.ask(batch, question, output).await?,
            };
            let known = match answer {
                Reply::Map(facts) => facts,
                // There is none yet.
                Reply::Error(error) if error.text == "no such key" => Vec::new(),
                Reply::Error(error) => return Ok(Some(error)),
                _ => Vec::new(),
            };
            let last =
                known.into_iter().find(|(name, _)| *name == Reply::text("last-generated-id"));
            ids.push(match last {
                Some((_, Reply::Bulk(id))) => id,
                _ => Bytes::from_static(b"0"),
            });
        }
        words.await_behind(ids.into_iter());
        Ok(None)
    }
}
