//! A connection's way out: replies gather here and leave in large writes. It has the stream, so what the client
//! sends is read here too, and meanwhile kept [ahead](super::ahead).
//!
//! What must always hold: no more than [`GATHERED_BYTES`] and one reply wait for the client, who may be
//! slow, and a client that neither takes nor sends anything for [`PATIENCE`] is let go.

use super::ahead::Ahead;
use super::entry::Entry;
use super::registry::Registry;
use crate::actors::tallies::Counter;
use crate::kv::Reply;
use crate::kv::flow::Head;
use crate::net::resp::{RespVersion, Unfinished, begin_push, encode, encode_push};
use bytes::{Buf, BytesMut};
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::sleep;

/// So many bytes are gathered before they are written in the middle of a pipeline.
const GATHERED_BYTES: usize = 1024 * 1024;
/// The same for messages, of which thousands of listeners may each have a copy.
const PUSHED_BYTES: usize = 24 * 1024;
/// A buffer that grew beyond this is given back, bytes.
const KEPT_BYTES: usize = 256 * 1024;
/// How long a client may take nothing of what it asked for.
const PATIENCE: Duration = Duration::from_secs(60);
/// How long a client that was told why it has to go may still send.
const LINGER: Duration = Duration::from_millis(500);
/// When a client has taken nothing for so long, it may be sending still: then that is read.
const STUCK: Duration = Duration::from_millis(20);
/// How long one may take nothing that has most of the room for that, and needs more: others wait for it.
const OVERFULL: Duration = Duration::from_secs(2);
/// A client may close its side right behind a command, and still read the reply. Once the command has
/// been held up for so long, or the client silent, a closed side means that it has gone.
pub(super) const HALF_CLOSED: Duration = Duration::from_millis(100);
/// So much of what a client sends behind a command that waits is read, bytes.
const WAITING_BYTES_MAX: usize = 1024 * 1024;

/// See the module's first lines.
pub(super) struct Output<'a, S> {
    stream: &'a mut S,
    entry: Arc<Entry>,
    gathered: BytesMut,
    /// The present long reply.
    long: Unfinished,
    ahead: Ahead,
    /// The requests that are being answered have taken room.
    pub(super) holds_requests: bool,
    /// Their answers have.
    pub(super) holds_answers: bool,
    registry: Arc<Registry>,
    patience: Duration,
    /// [`Output::given_up`] has resolved.
    has_given_up: bool,
}

impl<'a, S: AsyncRead + AsyncWrite + Unpin> Output<'a, S> {
    /// The way out of this connection.
    pub(super) fn new(stream: &'a mut S, entry: Arc<Entry>, registry: Arc<Registry>) -> Self {
        Self {
            stream,
            entry,
            gathered: BytesMut::new(),
            long: Unfinished::default(),
            ahead: Ahead::new(registry.ahead.clone()),
            holds_requests: false,
            holds_answers: false,
            registry,
            patience: PATIENCE,
            has_given_up: false,
        }
    }

    /// Appends a reply; writes when enough has gathered.
    ///
    /// # Errors
    /// When the client is gone, killed, or takes nothing.
    pub(super) async fn reply(&mut self, reply: Reply, version: RespVersion) -> io::Result<()> {
        encode(&reply, version, &mut self.gathered);
        drop(reply);
        if self.gathered.len() > GATHERED_BYTES { self.write().await } else { Ok(()) }
    }

    /// Appends a part of a reply that comes in parts, and writes it. The first one comes with a head.
    ///
    /// # Errors
    /// When the client is gone, killed, or takes nothing.
    pub(super) async fn part(
        &mut self,
        head: Option<Head>,
        elements: Vec<Reply>,
        version: RespVersion,
    ) -> io::Result<()> {
        for part in head.map(Reply::Begins).into_iter().chain(elements) {
            self.long.encode(&part, version, &mut self.gathered);
        }
        self.write().await
    }

    /// Appends a message that no request asked for.
    ///
    /// # Errors
    /// When the client is gone, killed, or takes nothing.
    pub(super) async fn push(&mut self, items: &[Reply], version: RespVersion) -> io::Result<()> {
        match items.split_last() {
            Some((Reply::Bulk(payload), first)) if payload.len() > PUSHED_BYTES => {
                begin_push(first, payload.len(), version, &mut self.gathered);
                for piece in payload.chunks(PUSHED_BYTES) {
                    self.gathered.extend_from_slice(piece);
                    self.write().await?;
                }
                self.gathered.extend_from_slice(b"\r\n");
            }
            _ => encode_push(items, version, &mut self.gathered),
        }
        if self.gathered.len() > PUSHED_BYTES { self.write().await } else { Ok(()) }
    }

    /// Appends a line that is no reply.
    pub(super) fn line(&mut self, line: &[u8]) {
        self.gathered.extend_from_slice(line);
    }

    /// Writes what has gathered.
    ///
    /// # Errors
    /// When the client is gone, killed, or takes nothing.
    pub(super) async fn write(&mut self) -> io::Result<()> {
        if self.gathered.is_empty() {
            return Ok(());
        }
        // Before it is written: to advance the buffer lowers its capacity, but frees nothing.
        let has_grown = self.gathered.capacity() > KEPT_BYTES;
        Counter::BuffersGrown.add_some(has_grown.into());
        while !self.gathered.is_empty() {
            self.entry.owes(self.gathered.len());
            let written = self.step().await?;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            if written == self.gathered.len() {
                // The next replies take the same place, which the processor may still have at hand.
                self.gathered.clear();
            } else {
                self.gathered.advance(written);
            }
            self.entry.stir();
            Counter::BytesOut.add(written);
            Counter::Writes.add(1);
        }
        self.entry.owes(0);
        self.step().await?;
        if has_grown {
            Counter::BuffersShrunk.add(1);
            self.gathered = BytesMut::new();
        }
        Ok(())
    }

    /// One [`put`] of what has gathered.
    async fn step(&mut self) -> io::Result<usize> {
        tokio::select! {
            // First what is nearly always ready at once: whoever kills its own connection still hears so.
            biased;
            written = put(self.stream, &self.gathered) => return written,
            () = async { sleep(STUCK).await } => {}
        }
        Box::pin(self.step_when_stuck()).await
    }

    /// The same, while the client's requests are read ahead.
    async fn step_when_stuck(&mut self) -> io::Result<usize> {
        let (holds_requests, holds_answers) = (self.holds_requests, self.holds_answers);
        let Self { stream, entry, gathered, ahead, registry, patience, .. } = self;
        let (mut from, mut to) = tokio::io::split(stream);
        let mut crowded = pin!(async {
            tokio::select! {
                () = registry.answers.crowded(), if holds_answers => {}
                () = registry.room.crowded(), if holds_requests => {}
                else => std::future::pending().await,
            }
        });
        let mut may_send = true;
        let why = loop {
            let patience =
                if ahead.needs_room() && ahead.has_most() { OVERFULL } else { *patience };
            tokio::select! {
                biased;
                written = put(&mut to, gathered) => return written,
                () = entry.killed() => return Err(io::ErrorKind::ConnectionAborted.into()),
                () = &mut crowded => break "others wait for its room",
                read = ahead.read(&mut from), if may_send => may_send = read?,
                () = sleep(patience) => break match ahead.needs_room() {
                    true => "its pipeline is longer than there is room for: send it in parts, or \
                             give the node more memory",
                    false => "it has been silent for too long",
                },
            }
        };
        let (client, sent_bytes) = (&entry.address, ahead.bytes());
        tracing::warn!(%client, sent_bytes, "a client that takes no replies is let go: {why}");
        Err(io::ErrorKind::TimedOut.into())
    }

    /// Reads what the client sends; 0 when nothing will come any more.
    ///
    /// # Errors
    /// When the client is gone.
    pub(super) async fn read(&mut self, buffer: &mut BytesMut) -> io::Result<usize> {
        let read = match self.ahead.take() {
            None => self.stream.read_buf(buffer).await,
            Some(piece) => {
                buffer.extend_from_slice(&piece);
                Ok(piece.len())
            }
        };
        self.entry.stir();
        Counter::Reads.add(1);
        read.inspect(|bytes| Counter::BytesIn.add(*bytes))
    }

    /// Reads what has arrived by now; whether there was any. That the client has gone, the next read tells again.
    pub(super) async fn read_at_once(&mut self, buffer: &mut BytesMut) -> bool {
        tokio::select! {
            biased;
            read = self.read(buffer) => read.is_ok_and(|bytes| bytes > 0),
            () = std::future::ready(()) => false,
        }
    }

    /// Resolves when the client has closed its side, or is killed.
    pub(super) async fn gone(&mut self) {
        loop {
            let is_there = tokio::select! {
                biased;
                () = self.entry.killed() => false,
                read = self.ahead.read(self.stream), if self.ahead.bytes() < WAITING_BYTES_MAX => {
                    read.unwrap_or(false)
                }
            };
            if !is_there {
                return;
            }
        }
    }

    /// Whether that has been heard by now.
    pub(super) async fn has_gone(&mut self) -> bool {
        tokio::select! {
            biased;
            () = self.gone() => true,
            () = std::future::ready(()) => false,
        }
    }

    /// Resolves when a client that was waiting for a reply goes: its time is out, and it may send the same again by
    /// another connection. Who closed its side right behind its commands may still be reading.
    pub(super) async fn given_up(&mut self) {
        if !self.has_gone().await {
            self.gone().await;
            self.has_given_up = self.ahead.is_silent_for(HALF_CLOSED);
        }
        if !self.has_given_up {
            std::future::pending().await
        }
    }

    /// The same for a wait that has only just begun.
    pub(super) async fn given_up_later(&mut self) {
        sleep(HALF_CLOSED).await;
        self.given_up().await;
    }

    /// Nothing is done behind what may have been recalled.
    ///
    /// # Errors
    /// When the client has given up.
    pub(super) async fn end_if_given_up(&mut self) -> io::Result<()> {
        if self.has_given_up {
            self.write().await?;
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        Ok(())
    }

    /// Writes what has gathered, and lets some time pass while a command cannot go on.
    ///
    /// # Errors
    /// When the client is gone or killed.
    pub(super) async fn pause(&mut self, time: Duration) -> io::Result<()> {
        self.write().await?;
        match tokio::time::timeout(time, self.gone()).await {
            Ok(()) => Err(io::ErrorKind::ConnectionAborted.into()),
            Err(_) => Ok(()),
        }
    }

    /// Closes our side. When the client may still be sending, what comes is read for a moment, or the
    /// system would throw our last words away with it.
    ///
    /// # Errors
    /// When the client is gone, killed, or takes nothing.
    pub(super) async fn finish(&mut self, linger: bool) -> io::Result<()> {
        tokio::time::timeout(self.patience, self.stream.shutdown()).await??;
        if linger {
            // Not an array, for which every connection would have room all the time.
            let mut sink = vec![0; 4096];
            let drain =
                async { while self.stream.read(&mut sink).await.is_ok_and(|read| read > 0) {} };
            let _ = tokio::time::timeout(LINGER, drain).await;
        }
        Ok(())
    }
}

/// Writes some of these bytes; without any, what TLS has kept back of the last ones.
async fn put(to: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<usize> {
    // Not `write_buf`: its `writev` takes the long way through the kernel's files.
    if bytes.is_empty() { to.flush().await.map(|()| 0) } else { to.write(bytes).await }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::actors::redis::held::{Held, tests::room};
    use crate::budgets::Budgets;
    use bytes::Bytes;

    const AHEAD_BYTES: usize = 4 * GATHERED_BYTES;

    fn registry() -> Arc<Registry> {
        Arc::new(Registry::new(2, &Budgets { seldom: AHEAD_BYTES, ..Budgets::default() }))
    }

    fn entry(registry: &Registry) -> Arc<Entry> {
        registry.open(super::super::entry::any_ends(), std::time::Duration::ZERO).unwrap()
    }

    fn large() -> Reply {
        Reply::Bulk(Bytes::from(vec![b'x'; GATHERED_BYTES]))
    }

    #[tokio::test]
    async fn many_replies_leave_before_all_are_there() {
        let registry = registry();
        let (mut ours, mut theirs) = tokio::io::duplex(64 * 1024);
        let reader = tokio::spawn(async move {
            let mut all = Vec::new();
            theirs.read_to_end(&mut all).await.unwrap();
            all.len()
        });
        let mut output = Output::new(&mut ours, entry(&registry), registry.clone());
        for _ in 0..5 {
            output.reply(large(), RespVersion::Resp2).await.unwrap();
            assert!(output.gathered.is_empty());
            assert!(!output.gathered.try_reclaim(KEPT_BYTES), "its memory is given back");
        }
        output.reply(Reply::Ok, RespVersion::Resp2).await.unwrap();
        assert_eq!(output.gathered.len(), 5);
        output.write().await.unwrap();
        output.finish(false).await.unwrap();
        drop(ours);
        assert_eq!(reader.await.unwrap(), 5 * (GATHERED_BYTES + "$1048576\r\n\r\n".len()) + 5);
    }

    #[tokio::test]
    async fn a_large_message_is_never_copied_whole() {
        let registry = registry();
        let (mut ours, mut theirs) = tokio::io::duplex(2 * GATHERED_BYTES);
        let mut output = Output::new(&mut ours, entry(&registry), registry.clone());
        let items = [Reply::text("message"), large()];
        output.push(&items, RespVersion::Resp3).await.unwrap();
        assert!((1..=4 * PUSHED_BYTES).contains(&output.gathered.capacity()));
        output.write().await.unwrap();
        drop(ours);
        let (mut came, mut whole) = (Vec::new(), BytesMut::new());
        theirs.read_to_end(&mut came).await.unwrap();
        encode_push(&items, RespVersion::Resp3, &mut whole);
        assert!(came == whole);
    }

    #[tokio::test]
    async fn a_client_that_takes_nothing_is_let_go() {
        let registry = registry();
        let (mut ours, _theirs) = tokio::io::duplex(1024);
        let mut output = Output::new(&mut ours, entry(&registry), registry.clone());
        output.patience = Duration::from_millis(20);
        let error = output.reply(large(), RespVersion::Resp2).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn only_who_holds_room_has_to_go_when_others_wait_for_it() {
        let mut registry = Registry::new(2, &Budgets::default());
        (registry.room, registry.answers) = (room(0), room(0));
        let registry = Arc::new(registry);
        for (is_answer, holds) in [(false, false), (false, true), (true, false), (true, true)] {
            let crowded = if is_answer { &registry.answers } else { &registry.room };
            let [mut first, mut second] = [(); 2].map(|()| Held::new(crowded.clone()));
            first.hold(GATHERED_BYTES).await;
            let (mut ours, _theirs) = tokio::io::duplex(1024);
            let mut output = Output::new(&mut ours, entry(&registry), registry.clone());
            (output.holds_requests, output.holds_answers) =
                (is_answer != holds, is_answer == holds);
            let has_gone = tokio::select! {
                biased;
                () = second.hold(GATHERED_BYTES) => unreachable!("there is no room"),
                sent = output.reply(large(), RespVersion::Resp2) => sent.is_err(),
                () = sleep(if holds { PATIENCE / 2 } else { 10 * STUCK }) => false,
            };
            assert_eq!(has_gone, holds);
        }
    }

    #[tokio::test]
    async fn a_pipeline_is_read_while_its_replies_are_stuck_as_far_as_there_is_room() {
        let registry = registry();
        // The first gives its room back.
        for (bytes, fits) in [(2 * AHEAD_BYTES, false), (AHEAD_BYTES, true)] {
            let (mut ours, theirs) = tokio::io::duplex(1024);
            let sent = Vec::from_iter((0..bytes).map(|at| (at % 251) as u8));
            let (mut from, mut to) = tokio::io::split(theirs);
            let pipeline = sent.clone();
            tokio::spawn(async move {
                to.write_all(&pipeline).await?;
                tokio::io::copy(&mut from, &mut tokio::io::sink()).await
            });
            // As TLS does, it keeps the end of a reply back.
            let mut ours = tokio::io::BufStream::with_capacity(1, 4096, &mut ours);
            let mut output = Output::new(&mut ours, entry(&registry), registry.clone());
            output.line(&[b'x'; 2048]);
            assert_eq!(output.write().await.is_ok(), fits);
            assert!(output.ahead.bytes() < AHEAD_BYTES + GATHERED_BYTES);
            let mut buffer = BytesMut::new();
            while fits && buffer.len() < bytes {
                output.read(&mut buffer).await.unwrap();
            }
            assert!(!fits || buffer == sent);
        }
    }

    #[tokio::test]
    async fn a_pause_keeps_what_comes_and_hears_that_the_client_has_gone() {
        let registry = registry();
        let (mut ours, mut theirs) = tokio::io::duplex(1024);
        let mut output = Output::new(&mut ours, entry(&registry), registry.clone());
        theirs.write_all(b"NG").await.unwrap();
        output.pause(Duration::from_millis(1)).await.unwrap();
        let mut buffer = BytesMut::from("PI");
        assert_eq!((output.read(&mut buffer).await.unwrap(), &buffer[..]), (2, &b"PING"[..]));
        drop(theirs);
        let error = output.pause(PATIENCE).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionAborted);
    }

    #[tokio::test]
    async fn only_a_client_that_closes_after_a_silence_has_given_up() {
        let registry = registry();
        for is_silent in [false, true] {
            let (mut ours, mut theirs) = tokio::io::duplex(1024);
            let mut output = Output::new(&mut ours, entry(&registry), registry.clone());
            let client = async move {
                theirs.write_all(b"PING\r\n").await.unwrap();
                if is_silent {
                    tokio::task::yield_now().await;
                    sleep(HALF_CLOSED).await;
                }
                drop(theirs);
                tokio::task::yield_now().await;
            };
            let has_given_up = tokio::select! {
                biased;
                () = output.given_up() => true,
                () = client => false,
            };
            assert_eq!(has_given_up, is_silent);
        }
    }

    #[tokio::test]
    async fn a_client_that_takes_nothing_can_be_killed() {
        let registry = registry();
        let (mut ours, _theirs) = tokio::io::duplex(1024);
        let entry = entry(&registry);
        let mut output = Output::new(&mut ours, entry.clone(), registry.clone());
        let all = crate::kv::parse::KillFilter::default();
        let (error, killed) = tokio::join!(output.reply(large(), RespVersion::Resp2), async {
            tokio::task::yield_now().await;
            registry.kill(0, &all)
        });
        assert_eq!(error.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
        assert_eq!(killed, 1);
    }
}
