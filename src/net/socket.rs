//! Where Redis clients connect: a TCP address, or a Unix socket for those of this machine.
//!
//! Must hold: a file is replaced only if it is a socket at which nobody listens.

use nix::libc;
use socket2::{Domain, SockAddr, SockRef, Socket, TcpKeepalive, Type};
use std::fs::{self, Permissions};
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio_util::either::Either;

/// A client that is silent for so long is asked whether it is still there, as Redis does it
/// (`tcp-keepalive 300`): a machine that is gone says no farewell, and its connection would stay
/// for ever.
const KEEP_ALIVE: Duration = Duration::from_secs(300);
/// Connections that wait to be accepted.
const BACKLOG: i32 = 4096;

/// Where a Unix socket is to be.
#[derive(Clone, Debug)]
pub struct UnixSocket {
    /// Its file.
    pub path: PathBuf,
    /// Who may write to a file of this mode may connect (unix(7)).
    pub mode: u32,
}

impl UnixSocket {
    /// Whether one can listen there now.
    ///
    /// # Errors
    /// Why not.
    pub fn try_out(&self) -> io::Result<()> {
        Listener::unix(self).map(drop)
    }
}

/// A connection, on the thread that serves it.
pub(crate) type Stream = Either<TcpStream, UnixStream>;

/// One end of a connection. Shown as Redis does in CLIENT LIST.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Tcp(SocketAddr),
    /// Clients of a Unix socket have no name, so both ends go by its path.
    Unix(Arc<Path>),
}

impl From<SocketAddr> for End {
    /// An IPv4 address as such, also where one socket listens for both kinds.
    fn from(address: SocketAddr) -> Self {
        Self::Tcp(SocketAddr::new(address.ip().to_canonical(), address.port()))
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Unix(path) => write!(f, "{}:0", path.display()),
        }
    }
}

/// A socket that listens.
#[derive(Debug)]
pub(crate) struct Listener {
    file: Option<Arc<SocketFile>>,
    socket: Socket,
    local: End,
}

/// Removed when the last thread stops listening, before its socket is closed: after that it may be a successor's.
#[derive(Debug)]
struct SocketFile(PathBuf);

impl Drop for SocketFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

impl Listener {
    pub(crate) fn tcp(address: SocketAddr) -> io::Result<Self> {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM.nonblocking(), None)?;
        socket.set_reuse_address(true)?;
        // What is accepted inherits both. A small answer must not wait for the next one.
        let asked = TcpKeepalive::new().with_time(KEEP_ALIVE);
        socket.set_tcp_keepalive(&asked.with_interval(KEEP_ALIVE / 3).with_retries(3))?;
        socket.set_tcp_nodelay(true)?;
        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
        Ok(Self { socket, local: address.into(), file: None })
    }

    pub(crate) fn unix(UnixSocket { path, mode }: &UnixSocket) -> io::Result<Self> {
        let address = SockAddr::unix(path)
            .map_err(|_| io::Error::other("the path of a socket has 107 bytes at most"))?;
        let new = || Socket::new(Domain::UNIX, Type::STREAM.nonblocking(), None);
        if let Ok(found) = fs::symlink_metadata(path) {
            if !found.file_type().is_socket() {
                return Err(io::Error::other("something is there that is no socket"));
            }
            // So it is after a crash. Who listens takes the connection, or answers EAGAIN if it has too many.
            match new()?.connect(&address).map_err(|error| error.kind()) {
                Err(io::ErrorKind::ConnectionRefused) => fs::remove_file(path)?,
                Ok(()) | Err(io::ErrorKind::WouldBlock) => {
                    return Err(io::Error::other("another program listens there"));
                }
                Err(kind) => return Err(kind.into()),
            }
        }
        let socket = new()?;
        socket.bind(&address)?;
        let file = Some(Arc::new(SocketFile(path.to_owned())));
        // Nobody can connect before `listen`.
        fs::set_permissions(path, Permissions::from_mode(*mode))?;
        socket.listen(BACKLOG)?;
        Ok(Self { socket, local: End::Unix(path.as_path().into()), file })
    }

    /// Another handle, for another thread.
    pub(crate) fn try_clone(&self) -> io::Result<Self> {
        let (local, file) = (self.local.clone(), self.file.clone());
        Ok(Self { socket: self.socket.try_clone()?, local, file })
    }

    /// Lets this thread's runtime wait for clients.
    pub(crate) fn accepting(self) -> io::Result<Accepting> {
        let socket = match self.local {
            End::Tcp(_) => Either::Left(TcpListener::from_std(self.socket.into())?),
            End::Unix(_) => Either::Right(UnixListener::from_std(self.socket.into())?),
        };
        Ok(Accepting { socket, local: self.local, _file: self.file })
    }
}

/// See [`Listener::accepting`].
pub(crate) struct Accepting {
    _file: Option<Arc<SocketFile>>,
    socket: Either<TcpListener, UnixListener>,
    local: End,
}

impl Accepting {
    pub(crate) fn local(&self) -> &End {
        &self.local
    }

    /// The next connection, and its client. None is lost if this is given up.
    pub(crate) async fn next(&self) -> io::Result<(Stream, End)> {
        Ok(match &self.socket {
            Either::Left(tcp) => {
                let (stream, client) = tcp.accept().await?;
                (Either::Left(stream), client.into())
            }
            Either::Right(unix) => (Either::Right(unix.accept().await?.0), self.local.clone()),
        })
    }
}

/// A connection that belongs to no thread.
pub(crate) struct Loose(Either<std::net::TcpStream, std::os::unix::net::UnixStream>);

impl Loose {
    pub(crate) fn new(stream: Stream) -> io::Result<Self> {
        Ok(Self(match stream {
            Either::Left(tcp) => Either::Left(tcp.into_std()?),
            Either::Right(unix) => Either::Right(unix.into_std()?),
        }))
    }

    /// Makes it this thread's.
    pub(crate) fn into_stream(self) -> io::Result<Stream> {
        match self.0 {
            Either::Left(tcp) => TcpStream::from_std(tcp).map(Either::Left),
            Either::Right(unix) => UnixStream::from_std(unix).map(Either::Right),
        }
    }
}

/// What the kernel has seen of a connection before it was accepted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Past {
    /// How long ago it began, milliseconds.
    pub(crate) age: u64,
    /// How long it has lasted, if its client has closed already.
    pub(crate) length: Option<u64>,
}

impl Past {
    /// Of one to which nothing was written yet. Linux counts the time since it has last sent data from the end of the
    /// handshake (`tcp_create_openreq_child`), and a client's FIN is its last ACK. `None` where that tells nothing:
    /// a handshake that was repeated may have ended long after it did for the client.
    #[expect(unsafe_code, reason = "no safe wrapper has TCP_INFO")]
    pub(crate) fn of(stream: &Stream) -> Option<Self> {
        const CLOSE_WAIT: u8 = 8;
        let Either::Left(tcp) = stream else { return None };
        let mut length = size_of::<libc::tcp_info>() as libc::socklen_t;
        // SAFETY: the struct is plain numbers, and the call writes no more than `length` bytes to it.
        let info = unsafe {
            let mut info: libc::tcp_info = std::mem::zeroed();
            let (socket, place) = (tcp.as_raw_fd(), (&raw mut info).cast());
            let done =
                libc::getsockopt(socket, libc::IPPROTO_TCP, libc::TCP_INFO, place, &raw mut length);
            (done == 0 && info.tcpi_total_retrans == 0).then_some(info)?
        };
        let age = u64::from(info.tcpi_last_data_sent);
        let length = age.saturating_sub(info.tcpi_last_ack_recv.into());
        Some(Self { age, length: (info.tcpi_state == CLOSE_WAIT).then_some(length) })
    }
}

/// Closes a new connection with a few words. The runtime does not know yet that it takes bytes, so the system is asked.
/// What has come already is read, or closing would throw the words away with it.
pub(crate) fn turn_away(stream: Stream, words: &[u8]) {
    let socket = match &stream {
        Either::Left(tcp) => SockRef::from(tcp),
        Either::Right(unix) => SockRef::from(unix),
    };
    let _ = socket.send(words);
    let _ = io::Read::read(&mut &*socket, &mut [0; 4096]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_socket_at_which_nobody_listens_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("redis.sock");
        let bind = |path: &Path| Listener::unix(&UnixSocket { path: path.into(), mode: 0o660 });
        let refused = |path: &Path| bind(path).unwrap_err().to_string();
        fs::write(&path, "mine").unwrap();
        assert!(refused(&path).contains("no socket"));
        assert_eq!(fs::read(&path).unwrap(), b"mine");
        fs::remove_file(&path).unwrap();
        assert!(refused(&folder.path().join("x".repeat(108))).contains("107 bytes"));

        // Bound, and as silent as one whose process is gone.
        let left = Socket::new(Domain::UNIX, Type::STREAM, None).unwrap();
        left.bind(&SockAddr::unix(&path).unwrap()).unwrap();
        let first = bind(&path).unwrap();
        assert!(refused(&path).contains("another program"));
        let second = first.try_clone().unwrap();
        drop(first);
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o660);
        drop(second);
        assert!(!path.exists());
    }

    #[tokio::test]
    async fn clients_over_tcp_inherit_the_options() {
        let listener = Listener::tcp("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = listener.socket.local_addr().unwrap().as_socket().unwrap();
        let client = std::net::TcpStream::connect(address).unwrap();
        let accepted = listener.accepting().unwrap().next().await.unwrap();
        let (Either::Left(stream), from) = accepted else { panic!("it is TCP") };
        assert_eq!(from.to_string(), client.local_addr().unwrap().to_string());
        assert!(stream.nodelay().unwrap() && SockRef::from(&stream).keepalive().unwrap());
    }
}
