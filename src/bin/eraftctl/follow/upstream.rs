//! A connection to a Redis, on a thread of its own.

use super::address::Address;
use crate::answer::Trouble;
use bytes::{Buf, BytesMut};
use eraft::kv::Reply;
use eraft::net::resp::{Incoming, ReplyDecoder, encode_request};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

/// Redis' own limit of a string, and room for others beside it.
const REPLY_BYTES_MAX: usize = 1024 * 1024 * 1024;
const CHUNK_BYTES: usize = 256 * 1024;
/// Redis says something at least every ten seconds.
pub(super) const SILENCE: Duration = Duration::from_secs(60);
/// For each of its addresses. Linux by itself tries for over two minutes (`tcp_syn_retries` in tcp(7)).
const CONNECTING: Duration = Duration::from_secs(10);

fn dial(address: &Address) -> io::Result<TcpStream> {
    let mut outcome = Err(io::Error::other("its name has no address"));
    for one in (&*address.host, address.port).to_socket_addrs()? {
        outcome = outcome.or_else(|_| TcpStream::connect_timeout(&one, CONNECTING));
    }
    outcome
}

/// See the module's first lines.
pub(super) struct Upstream {
    stream: TcpStream,
    /// What has come and is not taken yet.
    buffer: BytesMut,
    name: String,
    /// When something came last.
    heard: Instant,
}

impl Upstream {
    pub(super) fn connect(address: &Address) -> Result<Self, Trouble> {
        let name = address.to_string();
        let connected = dial(address).and_then(|stream| {
            stream.set_nodelay(true)?;
            stream.set_read_timeout(Some(SILENCE))?;
            Ok(stream)
        });
        let stream = connected
            .map_err(|error| Trouble::new(format!("cannot reach {name}: {error}; does it run?")))?;
        let mut upstream = Self { stream, buffer: BytesMut::new(), name, heard: Instant::now() };
        match (&*address.user, &*address.password) {
            ([], []) => {}
            ([], password) => _ = upstream.ask(&[b"AUTH", password])?,
            // A user with `nopass` takes any password, also an empty one.
            (user, password) => _ = upstream.ask(&[b"AUTH", user, password])?,
        }
        Ok(upstream)
    }

    /// One on which keys can be read: a replica in a Redis Cluster sends others to its master.
    pub(super) fn for_keys(address: &Address) -> Result<Self, Trouble> {
        let mut upstream = Self::connect(address)?;
        if upstream.is_shard()? {
            // A master does without it, so its user need not have the right.
            upstream.send(&[b"READONLY"])?;
            upstream.receive()?;
        }
        Ok(upstream)
    }

    /// Whether it is a node of a Redis Cluster.
    pub(super) fn is_shard(&mut self) -> Result<bool, Trouble> {
        let Reply::Bulk(info) = self.ask(&[b"INFO", b"cluster"])? else { return Ok(false) };
        Ok(String::from_utf8_lossy(&info).contains("cluster_enabled:1"))
    }

    pub(super) fn trouble(&self, why: impl std::fmt::Display) -> Trouble {
        Trouble::new(format!("{}: {why}", self.name))
    }

    fn lost(&self, error: &io::Error) -> Trouble {
        match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => {
                self.trouble(format_args!("it has said nothing for {} s", SILENCE.as_secs()))
            }
            _ => self.trouble(error),
        }
    }

    pub(super) fn send(&mut self, words: &[&[u8]]) -> Result<(), Trouble> {
        self.send_all([words])
    }

    pub(super) fn send_all<'a>(
        &mut self,
        requests: impl IntoIterator<Item = impl AsRef<[&'a [u8]]>>,
    ) -> Result<(), Trouble> {
        let mut request = BytesMut::new();
        requests.into_iter().for_each(|words| encode_request(words.as_ref(), &mut request));
        self.stream.write_all(&request).map_err(|error| self.lost(&error))
    }

    pub(super) fn receive(&mut self) -> Result<Reply, Trouble> {
        let mut decoder = ReplyDecoder::new(REPLY_BYTES_MAX);
        loop {
            match decoder.decode(&mut self.buffer) {
                Ok(Some(Incoming::Reply(reply))) => return Ok(reply),
                Ok(Some(Incoming::Push(_))) => {}
                Ok(None) => self.fill()?,
                Err(error) => return Err(self.trouble(error)),
            }
        }
    }

    /// One question and its answer, which is no error.
    pub(super) fn ask(&mut self, words: &[&[u8]]) -> Result<Reply, Trouble> {
        self.send(words)?;
        match self.receive()? {
            Reply::Error(error) => Err(self.trouble(error)),
            reply => Ok(reply),
        }
    }

    fn fill(&mut self) -> Result<(), Trouble> {
        let mut chunk = vec![0; CHUNK_BYTES];
        loop {
            match self.stream.read(&mut chunk) {
                Ok(0) => return Err(self.trouble("it has closed the connection: see its log")),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(self.lost(&error)),
                Ok(count) => {
                    self.buffer.extend_from_slice(&chunk[..count]);
                    self.heard = Instant::now();
                    return Ok(());
                }
            }
        }
    }

    /// A line that stands before what no command asked for. Empty ones say that it is still being made.
    pub(super) fn line(&mut self) -> Result<String, Trouble> {
        loop {
            let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') else {
                self.fill()?;
                continue;
            };
            let line = self.buffer.split_to(end);
            self.buffer.advance(1);
            let line = line.strip_suffix(b"\r").unwrap_or(&line);
            if !line.is_empty() {
                return Ok(String::from_utf8_lossy(line).into_owned());
            }
        }
    }

    /// Up to so many bytes of what comes now.
    pub(super) fn some(&mut self, most: u64) -> Result<BytesMut, Trouble> {
        if self.buffer.is_empty() {
            self.fill()?;
        }
        let most = usize::try_from(most).unwrap_or(usize::MAX);
        Ok(self.buffer.split_to(most.min(self.buffer.len())))
    }

    /// The same, if it comes within this time.
    pub(super) fn soon(&mut self, within: Duration) -> Result<Option<BytesMut>, Trouble> {
        if self.buffer.is_empty() {
            let mut first = [0];
            let wait = |stream: &TcpStream, time| stream.set_read_timeout(Some(time));
            wait(&self.stream, within).map_err(|error| self.lost(&error))?;
            let seen = self.stream.peek(&mut first);
            wait(&self.stream, SILENCE).map_err(|error| self.lost(&error))?;
            if let Err(error) = seen {
                return match error.kind() {
                    ErrorKind::Interrupted => Ok(None),
                    ErrorKind::WouldBlock | ErrorKind::TimedOut
                        if self.heard.elapsed() < SILENCE =>
                    {
                        Ok(None)
                    }
                    _ => Err(self.lost(&error)),
                };
            }
        }
        self.some(u64::MAX).map(Some)
    }
}
