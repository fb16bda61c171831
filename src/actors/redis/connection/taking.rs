//! Which of a client's commands are taken at one time.
//!
//! They wait for one commit together, and the next ones wait for them. One read of the socket has few, so a pipeline is
//! read on for as long as more of it is there. That waits neither for the client nor for room.

use super::{Connection, Inlet};
use crate::actors::redis::output::Output;
use crate::actors::redis::turn::Few;
use crate::limits;
use crate::net::resp::{Decoder, ProtocolError, READ_BYTES, Request};
use bytes::{Bytes, BytesMut};
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite};

/// So many commands are worth a commit. More would keep the other clients of their group waiting for longer.
const COMMANDS_ENOUGH: usize = 256;
/// A read that has brought less was not cut short by its buffer.
const FULL_READ_BYTES: usize = READ_BYTES / 4;
/// A pipeline begins with so many bytes, and goes on with so many times more after each turn that was so quick.
const FIRST_BYTES: usize = 64 * 1024;
const GROWTH: usize = 4;
const QUICK: Duration = Duration::from_millis(500);

/// What has arrived.
#[derive(Default)]
pub(super) struct Taken {
    pub(super) requests: Few<Request>,
    pub(super) trouble: Option<ProtocolError>,
    /// Nothing whole is left in the buffer.
    pub(super) starved: bool,
    /// What they take in memory.
    bytes: usize,
}

/// The last commands that were taken, if they were many bytes: how many, and when.
#[derive(Default)]
pub(super) struct Stride(Option<(usize, Instant)>);

impl Stride {
    /// Up to so many bytes the next ones are read on. They share a time-out, and only those before them tell what
    /// they cost.
    fn reach(&self, now: Instant) -> usize {
        match self.0 {
            Some((bytes, at)) if now - at < QUICK => {
                (bytes * GROWTH).clamp(FIRST_BYTES, limits::PIPELINE_BYTES_MAX)
            }
            _ => FIRST_BYTES,
        }
    }
}

impl Connection {
    /// The commands that have arrived, up to one turn's worth.
    pub(super) async fn take<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        decoder: &mut Decoder,
        inlet: &mut Inlet,
        output: &mut Output<'_, S>,
    ) -> Taken {
        let mut taken = Taken::default();
        self.cut_out(decoder, &mut inlet.buffer, &mut taken);
        let mut bytes = taken.bytes + decoder.wanted_bytes();
        if taken.requests.is_empty() || bytes < FULL_READ_BYTES || !self.may_read_on() {
            return taken;
        }
        let now = Instant::now();
        while taken.starved
            && taken.requests.len() < COMMANDS_ENOUGH
            && bytes < inlet.stride.reach(now)
            && inlet.pipeline.try_hold(bytes + READ_BYTES)
            && output.read_at_once(&mut inlet.buffer).await
        {
            self.cut_out(decoder, &mut inlet.buffer, &mut taken);
            bytes = taken.bytes + decoder.wanted_bytes();
        }
        inlet.stride = Stride(Some((taken.bytes, now)));
        taken
    }

    /// A large turn would meet limits: that of its replies, of the keys that NOLOOP spares, and of scripts on a full disk.
    fn may_read_on(&self) -> bool {
        !self.had_large_reply && !self.has_no_loop() && self.shared.health().have_all_room()
    }

    /// Adds those that are whole in the buffer.
    fn cut_out(&self, decoder: &mut Decoder, buffer: &mut BytesMut, taken: &mut Taken) {
        taken.starved = false;
        while taken.requests.len() < limits::PIPELINE_COMMANDS_MAX
            && taken.bytes < limits::PIPELINE_BYTES_MAX
        {
            match decoder.decode(buffer) {
                Ok(Some(request)) => {
                    let bytes = |word: &Bytes| word.len() + size_of::<Bytes>();
                    taken.bytes += request.arguments.iter().map(bytes).sum::<usize>();
                    taken.requests.push(request);
                    // What authentication changes is judged before more is taken.
                    if !self.caller.login.is_in() {
                        break;
                    }
                }
                Ok(None) => {
                    taken.starved = true;
                    break;
                }
                Err(trouble) => {
                    taken.trouble = Some(trouble);
                    break;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn turns_grow_while_they_are_quick() {
        let now = Instant::now();
        let after = |bytes, time| Stride(Some((bytes, now))).reach(now + time);
        assert_eq!(after(100_000, QUICK / 2), 400_000);
        assert_eq!(after(900_000, QUICK / 2), limits::PIPELINE_BYTES_MAX);
        assert_eq!([after(900_000, QUICK), after(5_000, QUICK / 2)], [FIRST_BYTES; 2]);
    }
}
