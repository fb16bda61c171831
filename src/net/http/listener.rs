//! Connections that are bounded in number and in time.

use crate::net::places::{Place, Places, Spares};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::{Instant, Sleep};

/// Connections at a time.
pub const HTTP_CONNECTIONS_MAX: usize = 64;
/// The life of a connection: request, answer and close. A stream has as long from write to write.
pub const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Connections that the system holds for us until they are accepted. When there are more, it drops them, and
/// they try again a second later.
const BACKLOG: u32 = 4096;
/// The pause after a failed accept, which most often means that descriptors have run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A listener whose connections share a bounded number of places.
pub(super) struct Bounded {
    listener: TcpListener,
    places: Arc<Places>,
    pub(super) life: Duration,
    pub(super) address: SocketAddr,
}

impl Bounded {
    pub(super) fn bind(address: SocketAddr) -> io::Result<Self> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        let listener = socket.listen(BACKLOG)?;
        let places = Places::new(HTTP_CONNECTIONS_MAX, Spares::Nobody);
        Ok(Self { address: listener.local_addr()?, listener, places, life: CONNECTION_TIMEOUT })
    }

    pub(super) async fn accept(&mut self) -> Mortal {
        loop {
            match self.listener.accept().await {
                Ok((stream, from)) => {
                    let place = self.places.take().expect("nobody is spared");
                    let end = Box::pin(tokio::time::sleep(self.life));
                    let (from, streams) = (from.ip().to_canonical(), Arc::default());
                    return Mortal { stream, end, place, from, streams };
                }
                Err(error) => {
                    tracing::debug!(%error, "accepting an HTTP connection failed");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }
}

/// A connection that fails at the end of its time, whatever its peer does or leaves undone, or when its
/// place is needed.
pub(super) struct Mortal {
    stream: TcpStream,
    end: Pin<Box<Sleep>>,
    place: Place,
    pub(super) from: IpAddr,
    /// Its answer is a stream.
    pub(super) streams: Arc<AtomicBool>,
}

impl Mortal {
    fn check(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        let is_over = self.end.as_mut().poll(context).is_ready();
        if is_over || self.place.poll_lost(context).is_ready() {
            return Err(io::ErrorKind::TimedOut.into());
        }
        Ok(())
    }

    /// It has asked, and gets its answer: it goes after those that say nothing.
    fn answer(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        self.place.set_busy(true);
        self.check(context)
    }

    /// A stream lives on for as long as it is read.
    fn wrote(&mut self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        if written.is_ready() && self.streams.load(Relaxed) {
            self.end.as_mut().reset(Instant::now() + CONNECTION_TIMEOUT);
        }
        written
    }
}

impl AsyncRead for Mortal {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check(context)?;
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Mortal {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.answer(context)?;
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.wrote(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.answer(context)?;
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, parts);
        self.wrote(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check(context)?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
