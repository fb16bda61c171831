//! Replies of any size: they are fetched piece by piece where they are read (`actors/readings`), and each leaves
//! before the next one comes. So neither node has all of it in memory.

use super::super::cluster;
use super::Connection;
use crate::actors::redis::output::Output;
use crate::actors::router::{Mode, Router, Settled, Target, Ticket};
use crate::ids::Bucket;
use crate::kv::flow::{Head, Shape};
use crate::kv::{Redirect, Reply, ReplyError, Words};
use crate::net::message::{Outcome, Piece, Refusal, Wanted, Work};
use crate::net::resp::RespVersion;
use crate::shard::bucket_of;
use bytes::Bytes;
use std::io;
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite};

/// Of a large MGET so many values are asked for at a time, and about so many bytes.
const VALUES_MAX: usize = 1_024;
const VALUES_BYTES: usize = 1024 * 1024;
/// How long a bucket that moves is waited for.
const MOVING_FOR: Duration = Duration::from_secs(10);
/// Between two looks whether it is there, or a piece is.
const LOOK: Duration = Duration::from_millis(20);
/// Times that a reply is begun, while leads change before its first piece has come.
const BEGINNINGS_MAX: u32 = 5;

/// A reply that is being fetched. Dropped, no more of it is read.
struct Fetched {
    router: Router,
    mode: Mode,
    reply: u64,
    bucket: Bucket,
    /// The replica that reads it, once that is known.
    keeper: Option<Target>,
    /// Of the reader that gave the first piece.
    mark: Option<Reply>,
    words: Words,
}

impl Fetched {
    /// The first piece is the leader's to give, the others are with whoever gave it.
    fn ask(&self, number: Option<u32>) -> Ticket {
        let keeper = self.keeper.filter(|_| number != Some(0));
        let wanted = Wanted { reply: self.reply, words: self.words.clone(), number };
        let target = keeper.unwrap_or(Target::Bucket(self.bucket));
        self.router.submit([(target, Work::Piece(wanted))], self.mode)
    }

    /// No more of it is wanted. Nobody waits for the answer; lost, the reader ends by itself after a
    /// while.
    fn end(&self) {
        drop(self.ask(None));
    }

    /// What became of asking for a piece. One name never stands for two views: if the lead leaves
    /// a replica that may have begun to read, the reply begins anew under another.
    async fn settled(&mut self, number: u32) -> Option<Settled> {
        for _ in 0..BEGINNINGS_MAX {
            let settled = self.ask(Some(number)).await.pop()?;
            let has_moved = self.keeper.is_some_and(|keeper| settled.keeper != Some(keeper));
            match settled.outcome {
                Outcome::Unknown if number > 0 => return None,
                Outcome::Unknown => {}
                Outcome::Done(_) if number == 0 && has_moved => {}
                Outcome::Done(_) if number == 0 => {
                    self.keeper = settled.keeper;
                    return Some(settled);
                }
                _ => return Some(settled),
            }
            self.end();
            self.keeper = settled.keeper;
            self.end();
            (self.keeper, self.reply) = (None, self.reply.wrapping_add(1));
        }
        None
    }

    /// A piece, or what went wrong.
    async fn piece(&mut self, number: u32) -> Result<Piece, ReplyError> {
        let Some(settled) = self.settled(number).await else { return Ok(Piece::Gone) };
        if let Outcome::NotDone(Refusal::NotLeader(Some(leader))) = settled.outcome
            && self.mode == Mode::Here
        {
            return Err(cluster::led_by(&self.router, self.bucket, leader));
        }
        piece_of(settled.into_replies(1), number, &mut self.mark)
    }
}

/// The piece of this number in an answer, unless another reader gave the first. That can be when
/// they are asked for by way of a third node, which passes them on to whoever leads just then.
fn piece_of(
    mut replies: Vec<Reply>,
    number: u32,
    first: &mut Option<Reply>,
) -> Result<Piece, ReplyError> {
    let piece = match replies.pop() {
        Some(Reply::Error(error)) => return Err(error),
        reply => reply.and_then(|reply| reply.decode().ok()),
    };
    let piece = piece.ok_or_else(|| ReplyError::not_done("the reply was not understood"))?;
    // Earlier releases tell none.
    let mark = replies.pop();
    if number == 0 {
        *first = mark;
    } else if matches!(piece, Piece::Part { .. }) && mark != *first {
        return Ok(Piece::Gone);
    }
    Ok(piece)
}

impl Drop for Fetched {
    fn drop(&mut self) {
        self.end();
    }
}

impl Connection {
    /// Brings a reply of any size to the client.
    pub(super) async fn tell_at_length<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        words: &Words,
        version: RespVersion,
        output: &mut Output<'_, S>,
    ) -> io::Result<()> {
        let bucket = words.keys().next().map_or(Bucket(0), |key| bucket_of(key));
        let is_forwarded = self.forwards_reads(bucket) || self.stays_here(bucket);
        let mode = if is_forwarded { Mode::Anywhere } else { self.caller.mode() };
        let began = Instant::now();
        loop {
            let mut fetched = Fetched {
                router: self.caller.router.clone(),
                mode,
                reply: self.caller.port.random(),
                bucket,
                keeper: None,
                mark: None,
                words: words.clone(),
            };
            let Some(redirect) = bring(&mut fetched, version, output).await? else { return Ok(()) };
            // Its bucket is on its way to another group.
            if mode == Mode::Here || began.elapsed() >= MOVING_FOR {
                let error =
                    cluster::moved(&self.caller.router, redirect, &mut cluster::Waits::default())
                        .await;
                return output.reply(error.into(), version).await;
            }
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Brings the values of an MGET some at a time, since together they are too large for an answer.
    pub(super) async fn tell_values<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        mut keys: &[Bytes],
        database: u8,
        version: RespVersion,
        output: &mut Output<'_, S>,
    ) -> io::Result<()> {
        let head = Head { shape: Shape::Array, elements: keys.len() as u64 };
        output.part(Some(head), Vec::new(), version).await?;
        let mut count = 1;
        while !keys.is_empty() {
            let (some, rest) = keys.split_at(count.min(keys.len()));
            let arguments = [&[Bytes::from_static(b"MGET")][..], some].concat();
            let reply = self.repeat(&arguments, database, output).await?;
            match reply.expect("MGET is a matter of keys") {
                reply if reply.is_too_large() && count > 1 => count = 1,
                Reply::Array(values) => {
                    let largest = values.iter().map(Reply::bytes).max().unwrap_or(0);
                    count = (VALUES_BYTES / largest.max(1)).clamp(1, VALUES_MAX.min(2 * count));
                    keys = rest;
                    output.part(None, values, version).await?;
                }
                Reply::Error(trouble) => return Err(broken_off(&trouble)),
                _ => return Err(broken_off(&ReplyError::err("malformed values"))),
            }
        }
        Ok(())
    }
}

/// The client has the beginning of a reply, which nothing can take back: it is let go.
fn broken_off(trouble: &ReplyError) -> io::Error {
    tracing::info!("a long reply broke off, and its client is let go: {trouble}");
    io::ErrorKind::ConnectionAborted.into()
}

/// Writes all pieces, one after the other; or tells that the bucket is elsewhere, and nothing was written.
async fn bring<S: AsyncRead + AsyncWrite + Unpin>(
    fetched: &mut Fetched,
    version: RespVersion,
    output: &mut Output<'_, S>,
) -> io::Result<Option<Redirect>> {
    let mut number = 0;
    loop {
        let trouble = match fetched.piece(number).await {
            Ok(Piece::Later) => {
                output.pause(LOOK).await?;
                continue;
            }
            Ok(Piece::Whole(Reply::Redirect(redirect))) => return Ok(Some(redirect)),
            Ok(Piece::Whole(reply)) => {
                output.reply(reply, version).await?;
                return Ok(None);
            }
            Ok(Piece::Part { head, elements, is_last }) => {
                output.part(head, elements, version).await?;
                if is_last {
                    return Ok(None);
                }
                number += 1;
                continue;
            }
            Ok(Piece::Gone) => {
                ReplyError::not_done("the replica that read the reply does not go on")
            }
            Err(error) => error,
        };
        if number == 0 {
            output.reply(trouble.into(), version).await?;
            return Ok(None);
        }
        return Err(broken_off(&trouble));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_of_two_readers_are_not_put_together() {
        let part = Piece::Part { head: None, elements: vec![Reply::Ok], is_last: false };
        let answer = |mark: Option<i64>, piece: &Piece| {
            Vec::from_iter(mark.map(Reply::Integer).into_iter().chain([Reply::encoded(piece)]))
        };
        for mark in [Some(1), None] {
            let mut first = None;
            for (number, mark, given, taken) in [
                (0, mark, &part, &part),
                (1, None, &Piece::Later, &Piece::Later),
                (1, mark, &part, &part),
                (2, Some(2), &part, &Piece::Gone),
            ] {
                assert_eq!(piece_of(answer(mark, given), number, &mut first).as_ref(), Ok(taken));
            }
        }
    }
}
