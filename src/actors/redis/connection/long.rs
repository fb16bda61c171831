//! Replies of any size: they are fetched piece by piece where they are read (`actors/readings`), and each leaves
//! before the next one comes. So neither node has all of it in memory.

use super::super::cluster;
use super::Connection;
use crate::actors::redis::output::Output;
use crate::actors::router::{Mode, Router, Target, Ticket};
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

/// How long a bucket that moves is waited for.
const MOVING_FOR: Duration = Duration::from_secs(10);
/// Between two looks whether it is there, or a piece is.
const LOOK: Duration = Duration::from_millis(20);

/// A reply that is being fetched. Dropped, no more of it is read.
struct Fetched {
    router: Router,
    mode: Mode,
    reply: u64,
    bucket: Bucket,
    words: Words,
}

impl Fetched {
    fn ask(&self, number: Option<u32>) -> Ticket {
        let wanted = Wanted { reply: self.reply, words: self.words.clone(), number };
        self.router.submit([(Target::Bucket(self.bucket), Work::Piece(wanted))], self.mode)
    }

    /// A piece, or what went wrong.
    async fn piece(&self, number: u32) -> Result<Piece, ReplyError> {
        let Some(settled) = self.ask(Some(number)).await.pop() else {
            return Err(ReplyError::not_done("the reply was lost"));
        };
        if let Outcome::NotDone(Refusal::NotLeader(Some(leader))) = settled.outcome
            && self.mode == Mode::Here
        {
            return Err(cluster::led_by(&self.router, self.bucket, leader));
        }
        match settled.into_replies(1).pop() {
            Some(Reply::Error(error)) => Err(error),
            reply => reply
                .and_then(|reply| reply.decode().ok())
                .ok_or_else(|| ReplyError::not_done("the reply was not understood")),
        }
    }
}

impl Drop for Fetched {
    fn drop(&mut self) {
        // Nobody waits for the answer. Lost: the reader ends by itself after a while.
        drop(self.ask(None));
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
        let began = Instant::now();
        loop {
            let fetched = Fetched {
                router: self.caller.router.clone(),
                mode: self.caller.mode(),
                reply: self.caller.port.random(),
                bucket,
                words: words.clone(),
            };
            let Some(redirect) = bring(&fetched, version, output).await? else { return Ok(()) };
            // Its bucket is on its way to another group.
            if self.caller.mode() == Mode::Here || began.elapsed() >= MOVING_FOR {
                let error = cluster::moved(&self.caller.router, redirect).await;
                return output.reply(error.into(), version).await;
            }
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Brings the values of an MGET one by one, since together they are too large for an answer.
    pub(super) async fn tell_values<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        keys: &[Bytes],
        version: RespVersion,
        output: &mut Output<'_, S>,
    ) -> io::Result<()> {
        let head = Head { shape: Shape::Array, elements: keys.len() as u64 };
        output.part(Some(head), Vec::new(), version).await?;
        for key in keys {
            let arguments = [Bytes::from_static(b"GET"), key.clone()];
            let value = match self.repeat(&arguments, output).await? {
                Reply::Error(error) if error == ReplyError::wrong_type() => Reply::Nil,
                Reply::Error(trouble) => return Err(broken_off(&trouble)),
                value => value,
            };
            output.part(None, vec![value], version).await?;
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
    fetched: &Fetched,
    version: RespVersion,
    output: &mut Output<'_, S>,
) -> io::Result<Option<Redirect>> {
    let mut number = 0;
    loop {
        let trouble = match fetched.piece(number).await {
            Ok(Piece::Later) => {
                tokio::time::sleep(LOOK).await;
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
                ReplyError::not_done("the lead has changed while the reply was read")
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
