//! A connection's way out: replies gather here and leave in large writes.
//!
//! What must always hold: no more than [`GATHERED_BYTES`] and one reply wait for the client, who may be
//! slow, and a client that takes nothing for [`PATIENCE`] is let go.

use super::held::{FREE_BYTES, Room};
use super::registry::Entry;
use crate::actors::tallies::Counter;
use crate::kv::Reply;
use crate::kv::flow::Head;
use crate::net::resp::{RespVersion, Unfinished, encode, encode_push};
use bytes::{Buf, BytesMut};
use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// So many bytes are gathered before they are written in the middle of a pipeline.
const GATHERED_BYTES: usize = 1024 * 1024;
/// A buffer that grew beyond this is given back, bytes.
const KEPT_BYTES: usize = 256 * 1024;
/// How long a client may take nothing of what it asked for.
const PATIENCE: Duration = Duration::from_secs(60);
/// How long a client that was told why it has to go may still send.
const LINGER: Duration = Duration::from_millis(500);
/// So much of what a client sends while it waits for a long reply is read, bytes.
const AHEAD_BYTES_MAX: usize = 1024 * 1024;

/// See the module's first lines.
pub(super) struct Output<'a, S> {
    stream: &'a mut S,
    entry: Arc<Entry>,
    gathered: BytesMut,
    /// The present long reply.
    long: Unfinished,
    /// What the client has sent while it waited for that.
    ahead: BytesMut,
    /// Where large answers are kept until the client has taken them.
    room: Arc<Room>,
    patience: Duration,
}

impl<'a, S: AsyncRead + AsyncWrite + Unpin> Output<'a, S> {
    /// The way out of this connection.
    pub(super) fn new(stream: &'a mut S, entry: Arc<Entry>, room: Arc<Room>) -> Self {
        Self {
            stream,
            entry,
            gathered: BytesMut::new(),
            long: Unfinished::default(),
            ahead: BytesMut::new(),
            room,
            patience: PATIENCE,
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
        encode_push(items, version, &mut self.gathered);
        if self.gathered.len() > GATHERED_BYTES { self.write().await } else { Ok(()) }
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
        let Self { stream, entry, gathered, patience, room, .. } = self;
        Counter::BuffersGrown.add_some((gathered.capacity() > KEPT_BYTES).into());
        while !gathered.is_empty() {
            entry.owes(gathered.len());
            let is_large = gathered.len() > FREE_BYTES;
            let written = tokio::select! {
                biased;
                // Not `write_buf`: its `writev` takes the long way through the kernel's files.
                written = patiently(*patience, entry, stream.write(gathered)) => written?,
                () = room.crowded(), if is_large => {
                    let why = "it takes nothing of a large reply, and others wait for its room";
                    return Err(io::Error::new(io::ErrorKind::TimedOut, why));
                }
            };
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            if written == gathered.len() {
                // The next replies take the same place, which the processor may still have at hand.
                gathered.clear();
            } else {
                gathered.advance(written);
            }
            entry.stir();
            Counter::BytesOut.add(written);
            Counter::Writes.add(1);
        }
        entry.owes(0);
        // TLS may keep the end of it back.
        patiently(*patience, entry, stream.flush()).await?;
        if gathered.capacity() > KEPT_BYTES {
            Counter::BuffersShrunk.add(1);
            *gathered = BytesMut::new();
        }
        Ok(())
    }

    /// Reads what the client sends; 0 when nothing will come any more.
    ///
    /// # Errors
    /// When the client is gone.
    pub(super) async fn read(&mut self, buffer: &mut BytesMut) -> io::Result<usize> {
        let read = if self.ahead.is_empty() {
            self.stream.read_buf(buffer).await
        } else {
            buffer.extend_from_slice(&self.ahead);
            Ok(std::mem::take(&mut self.ahead).len())
        };
        self.entry.stir();
        Counter::Reads.add(1);
        read.inspect(|bytes| Counter::BytesIn.add(*bytes))
    }

    /// Writes what has gathered, and lets some time pass while a long reply is not ready.
    ///
    /// # Errors
    /// When the client is gone or killed. Only who reads hears that it has gone.
    pub(super) async fn pause(&mut self, time: Duration) -> io::Result<()> {
        self.write().await?;
        let mut over = std::pin::pin!(tokio::time::sleep(time));
        loop {
            let has_room = self.ahead.len() < AHEAD_BYTES_MAX;
            let is_there = tokio::select! {
                biased;
                read = self.stream.read_buf(&mut self.ahead), if has_room => read? > 0,
                () = self.entry.killed() => false,
                () = &mut over => return Ok(()),
            };
            if !is_there {
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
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

/// Waits for one step of a write.
async fn patiently<T>(
    patience: Duration,
    entry: &Entry,
    step: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    tokio::select! {
        // First what is nearly always ready at once: whoever kills its own connection still hears so.
        biased;
        done = step => done,
        () = async { tokio::time::sleep(patience).await } => {
            Err(io::Error::new(io::ErrorKind::TimedOut, "it takes no replies"))
        }
        () = entry.killed() => Err(io::Error::new(io::ErrorKind::ConnectionAborted, "it was killed")),
    }
}

#[cfg(test)]
mod tests {
    use super::super::registry::Registry;
    use super::*;
    use bytes::Bytes;

    fn entry(registry: &Registry) -> Arc<Entry> {
        let address = "127.0.0.1:1".parse().unwrap();
        registry.open(address, address, std::time::Duration::ZERO).unwrap()
    }

    fn large() -> Reply {
        Reply::Bulk(Bytes::from(vec![b'x'; GATHERED_BYTES]))
    }

    #[tokio::test]
    async fn many_replies_leave_before_all_are_there() {
        let registry = Registry::new(1, 0, 0);
        let (mut ours, mut theirs) = tokio::io::duplex(64 * 1024);
        let reader = tokio::spawn(async move {
            let mut all = Vec::new();
            theirs.read_to_end(&mut all).await.unwrap();
            all.len()
        });
        let mut output = Output::new(&mut ours, entry(&registry), registry.answers.clone());
        for _ in 0..5 {
            output.reply(large(), RespVersion::Resp2).await.unwrap();
            assert!(output.gathered.is_empty());
        }
        output.reply(Reply::Ok, RespVersion::Resp2).await.unwrap();
        assert_eq!(output.gathered.len(), 5);
        output.write().await.unwrap();
        output.finish(false).await.unwrap();
        drop(ours);
        assert_eq!(reader.await.unwrap(), 5 * (GATHERED_BYTES + "$1048576\r\n\r\n".len()) + 5);
    }

    #[tokio::test]
    async fn a_client_that_takes_nothing_is_let_go() {
        let registry = Registry::new(1, 0, 0);
        let (mut ours, _theirs) = tokio::io::duplex(1024);
        let mut output = Output::new(&mut ours, entry(&registry), registry.answers.clone());
        output.patience = Duration::from_millis(20);
        let error = output.reply(large(), RespVersion::Resp2).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn a_pause_keeps_what_comes_and_hears_that_the_client_has_gone() {
        let registry = Registry::new(1, 0, 0);
        let (mut ours, mut theirs) = tokio::io::duplex(1024);
        let mut output = Output::new(&mut ours, entry(&registry), registry.answers.clone());
        theirs.write_all(b"NG").await.unwrap();
        output.pause(Duration::from_millis(1)).await.unwrap();
        let mut buffer = BytesMut::from("PI");
        assert_eq!((output.read(&mut buffer).await.unwrap(), &buffer[..]), (2, &b"PING"[..]));
        drop(theirs);
        let error = output.pause(PATIENCE).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionAborted);
    }

    #[tokio::test]
    async fn a_client_that_takes_nothing_can_be_killed() {
        let registry = Registry::new(1, 0, 0);
        let (mut ours, _theirs) = tokio::io::duplex(1024);
        let entry = entry(&registry);
        let mut output = Output::new(&mut ours, entry.clone(), registry.answers.clone());
        let all = crate::kv::parse::KillFilter::default();
        let (error, killed) = tokio::join!(output.reply(large(), RespVersion::Resp2), async {
            tokio::task::yield_now().await;
            registry.kill(0, &all)
        });
        assert_eq!(error.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
        assert_eq!(killed, 1);
    }
}
