//! A Redis port: binds, accepts, and runs a task per connection, on every worker thread. Which of them takes the
//! next one says [`rota`](super::rota).

use super::caller::Caller;
use super::chores;
use super::connection::Connection;
use super::context::{PortContext, PortSettings};
use super::entry::Entry;
use super::kind::PortKind;
use super::login::Login;
use super::registry::Registry;
use super::rota::Rota;
use crate::actors::router::{Addresses, Router};
use crate::actors::tallies::Counter;
use crate::net::resp::RespVersion;
use crate::net::socket::{End, Listener, Loose, Past, Stream, turn_away};
use crate::net::tls::RedisAcceptor;
use crate::net::turnstile;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};

/// The pause after a failed accept, which most often means that descriptors have run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How long a TLS handshake may take: long enough when thousands of clients come back at once.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a connection without a word keeps its place when others want it: applications open theirs
/// before they need them.
const SILENCE: Duration = Duration::from_secs(10);

/// A bound port.
pub(crate) struct Port {
    listener: Listener,
    /// Where its clients find the other nodes.
    addresses: Addresses,
    context: Arc<PortContext>,
    rota: Arc<Rota<Handed>>,
}

/// A new connection on its way to another worker.
type Handed = (io::Result<Loose>, Open);

impl Port {
    pub(crate) fn new(
        listener: Listener,
        kind: PortKind,
        settings: PortSettings,
        registry: Arc<Registry>,
    ) -> io::Result<Self> {
        let random = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
        let context = Arc::new(PortContext::new(kind, settings, registry, random));
        let rota = Arc::new(Rota::new());
        Ok(Self { listener, addresses: Addresses::default(), context, rota })
    }

    /// The same port, at one more place.
    pub(crate) fn also_at(&self, listener: Listener) -> Self {
        let (addresses, context) = (self.addresses.clone(), self.context.clone());
        Self { listener, addresses, context, rota: Arc::new(Rota::new()) }
    }

    /// The same port, for clients that find the nodes at these addresses.
    pub(crate) fn published_at(self, addresses: Addresses) -> Self {
        Self { addresses, ..self }
    }

    /// Another handle on the same port, for another worker thread.
    ///
    /// # Errors
    /// When the system has no descriptor left.
    pub(crate) fn share(&self) -> io::Result<Self> {
        Ok(Self { rota: self.rota.clone(), ..self.also_at(self.listener.try_clone()?) })
    }

    /// Accepts connections on this worker thread, until the node stops.
    ///
    /// # Errors
    /// When the listener cannot be used on this thread.
    pub(crate) async fn serve(self, router: Router) -> io::Result<()> {
        self.context.registry.chores.call_once(|| {
            tokio::task::spawn_local(chores::run(self.context.clone(), router.clone()));
        });
        let router = router.published_at(self.addresses);
        let listener = self.listener.accepting()?;
        let (mut failing, (own, mut handed)) = (false, self.rota.join());
        let mut guest = router.shared().closing.doors.listen();
        loop {
            let accepted = tokio::select! {
                // Whoever has connected already is let in.
                biased;
                Some(one) = handed.recv() => {
                    take_over(one, &router);
                    continue;
                }
                accepted = listener.next() => accepted,
                () = guest.told_to_go() => break,
            };
            let (stream, client) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    // Once, not with each pause.
                    if !std::mem::replace(&mut failing, true) {
                        tracing::warn!("cannot accept clients, who wait until it goes on: {error}");
                    }
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            failing = false;
            let ends = (client, listener.local().clone());
            let Some(entry) = self.context.registry.open(ends, SILENCE) else {
                self.context.metrics.rejected.increment(1);
                Counter::RejectedConnections.add(1);
                // As Redis does it: with its words, and without any to those who expect TLS.
                if tls(&self.context, listener.local()).is_none() {
                    turn_away(stream, b"-ERR max number of clients reached\r\n");
                }
                continue;
            };
            let open = Open::new(self.context.clone(), entry);
            match self.rota.next_but(own) {
                None => converse(stream, open, &router),
                Some(other) => {
                    // A worker that has ended takes none.
                    if let Err(back) = other.send((Loose::new(stream), open)) {
                        take_over(back.0, &router);
                    }
                }
            }
        }
        handed.close();
        while let Some(one) = handed.recv().await {
            take_over(one, &router);
        }
        Ok(())
    }
}

/// As in Redis, a Unix socket has none.
fn tls<'a>(context: &'a PortContext, local: &End) -> Option<&'a RedisAcceptor> {
    context.settings.tls.as_ref().filter(|_| matches!(local, End::Tcp(_)))
}

fn take_over((stream, open): Handed, router: &Router) {
    match stream.and_then(Loose::into_stream) {
        Ok(stream) => converse(stream, open, router),
        Err(error) => tracing::warn!(client = %open.entry.address, "cannot be served: {error}"),
    }
}

/// Serves a connection on this thread.
fn converse(stream: Stream, open: Open, router: &Router) {
    let router = router.clone();
    tokio::task::spawn_local(turnstile::in_turn(Box::pin(async move {
        let (context, address) = (&open.context, &open.entry.address);
        let login =
            Login::new(router.shared().policies.current(), context.settings.password.clone());
        let (port, entry, version) = (context.clone(), open.entry.clone(), RespVersion::Resp2);
        let caller = Caller { port, router, entry, login, database: 0, version };
        let mut connection = Connection::new(caller, Past::of(&stream));
        let ended = match tls(context, &open.entry.local) {
            None => run(&mut connection, stream).await,
            Some(tls) => match in_time(HANDSHAKE_TIMEOUT, &open.entry, tls.accept(stream)).await {
                Ok(stream) => run(&mut connection, stream).await,
                Err(error) => Err(context.handshake_failed(address, error)),
            },
        };
        if let Err(error) = ended {
            tracing::debug!(%address, "client connection ended: {error}");
        }
        drop(open);
    })));
}

/// Waits for a handshake, for some time, and as long as its place is not needed.
async fn in_time<T>(
    patience: Duration,
    entry: &Entry,
    handshake: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    tokio::select! {
        done = tokio::time::timeout(patience, handshake) => done?,
        () = entry.killed() => Err(io::ErrorKind::ConnectionAborted.into()),
    }
}

async fn run<S: AsyncRead + AsyncWrite + Unpin>(
    connection: &mut Connection,
    mut stream: S,
) -> io::Result<()> {
    let ended = connection.serve(&mut stream).await;
    // Without `close_notify` OpenSSL 3 tells its program of an error. It is sent if that needs no waiting.
    let _ = Pin::new(&mut stream).poll_shutdown(&mut Context::from_waker(Waker::noop()));
    ended
}

/// Counts a connection for as long as it lives, however it ends.
struct Open {
    context: Arc<PortContext>,
    entry: Arc<Entry>,
}

impl Open {
    fn new(context: Arc<PortContext>, entry: Arc<Entry>) -> Self {
        context.metrics.accepted.increment(1);
        Counter::Connections.add(1);
        context.metrics.open.increment(1.0);
        Self { context, entry }
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.context.metrics.open.decrement(1.0);
        self.context.registry.close(self.entry.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_handshake_ends_with_its_time_or_its_place() {
        let registry = Registry::new(1, &Default::default());
        let open = || registry.open(super::super::entry::any_ends(), Duration::ZERO);
        let entry = open().unwrap();
        let endless = || std::future::pending::<io::Result<()>>();
        let late = in_time(Duration::from_millis(10), &entry, endless()).await.unwrap_err();
        assert_eq!(late.kind(), io::ErrorKind::TimedOut);
        let (ended, newer) =
            tokio::join!(in_time(HANDSHAKE_TIMEOUT, &entry, endless()), async { open() });
        assert_eq!(ended.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
        assert!(newer.is_some());
    }
}
