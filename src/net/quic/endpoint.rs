//! The node's UDP port: dials peers, accepts whoever has a certificate, and keeps one task per peer.
//!
//! Lives on the runtime it was bound on (a current-thread one, usually). Nothing here blocks.

use super::common::Common;
use super::handshake::{GreetError, Greeted, Me, answer, close};
use super::inbound::Inbound;
use super::options::{
    Allows, CLIENT_CONNECTIONS_MAX, HANDSHAKE_TIMEOUT, HANDSHAKES_MAX, HANDSHAKES_UNPROVED_MAX,
    Options, STAFF_CONNECTIONS_MAX,
};
use super::peer::{ACCEPTED_MAX, PeerHandle, PeerTask};
use super::requests;
use super::secret::NodeSecret;
use super::socket;
use super::stats::Stats;
use crate::ids::{BootId, ClusterId, Incarnation, NodeId};
use crate::lock::locked;
use crate::net::places::{Place, Places, Spares};
use crate::net::seldom::Seldom;
use crate::net::tls::{self, Identity, Role};
use crate::net::wire::{CloseCode, CloseReason, Purpose};
use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn::{ClientConfig, Incoming, ServerConfig, TokioRuntime, VarInt};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

/// First packets that wait to be looked at.
const INCOMING_MAX: usize = 4096;
/// What came behind each of them, bytes.
const INCOMING_BYTES_MAX: u64 = 16 * 1024;

/// Why there is no endpoint.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// The address cannot be had: in use, not ours, or not allowed.
    #[error("cannot listen for QUIC on {address} (UDP): {source}")]
    Socket {
        /// What was asked for.
        address: SocketAddr,
        /// What the system said.
        source: io::Error,
    },
    /// The certificates cannot be used.
    #[error("cannot use the certificates: {0}")]
    Tls(String),
    /// The identity is not a node's.
    #[error("a node needs a node's certificate, and this one is for: {0}")]
    NotANode(Role),
}

/// Who this node is, beside its certificate.
#[derive(Clone, Copy, Debug)]
pub struct Node {
    /// Its cluster, once it is born.
    pub cluster: Option<ClusterId>,
    /// The life of its disk.
    pub incarnation: Incarnation,
    /// The life of its process.
    pub boot: BootId,
    /// Kept on its disk.
    pub secret: NodeSecret,
}

/// What all tasks of an endpoint share.
struct Shared {
    common: Arc<Common>,
    runtime: tokio::runtime::Handle,
    peers: Mutex<BTreeMap<NodeId, Entry>>,
    options: Options,
    handshakes: Arc<Places>,
    /// Of those who ask: clients, admins, nodes.
    requesters: [Arc<Places>; 3],
    /// What is said of incoming connections that came to nothing: by the reason, and of those without one.
    refusals: [Seldom; CloseCode::ALL.len()],
    failures: Seldom,
}

struct Entry {
    handle: PeerHandle,
    accepted: mpsc::Sender<Greeted>,
    stop: watch::Sender<Option<CloseReason>>,
}

/// A node's endpoint. Dropping it closes everything without waiting.
pub struct Endpoint {
    shared: Arc<Shared>,
}

impl Endpoint {
    /// Binds `address` (port 0 takes a free one) and begins to accept. Must be called on a tokio
    /// runtime, where all its tasks will run.
    ///
    /// # Errors
    /// When the address cannot be had or the certificates cannot be used.
    pub fn bind(
        address: SocketAddr,
        identity: &Identity,
        node: Node,
        options: Options,
        inbound: Arc<dyn Inbound>,
    ) -> Result<Self, BindError> {
        let Role::Node(_) = identity.role() else {
            return Err(BindError::NotANode(identity.role()));
        };
        let (server, dialing) = configs(identity, &options)?;

        let socket_error = |source| BindError::Socket { address, source };
        let socket = socket::bind(address).map_err(socket_error)?;
        let quinn = quinn::Endpoint::new(
            node.secret.endpoint_config(),
            Some(server),
            socket,
            Arc::new(TokioRuntime),
        )
        .map_err(socket_error)?;
        let common = Common {
            me: Me::new(identity.role(), node.incarnation, node.boot, node.cluster),
            quinn,
            dialing: Mutex::new(dialing),
            ipv4_only: address.is_ipv4(),
            inbound,
            stats: Arc::new(Stats::default()),
        };
        let shared = Arc::new(Shared {
            common: Arc::new(common),
            runtime: tokio::runtime::Handle::current(),
            peers: Mutex::new(BTreeMap::new()),
            options,
            handshakes: Places::new(HANDSHAKES_MAX, Spares::Nobody),
            requesters: [CLIENT_CONNECTIONS_MAX, STAFF_CONNECTIONS_MAX, STAFF_CONNECTIONS_MAX]
                .map(|most| Places::new(most, Spares::TheBusy)),
            refusals: Default::default(),
            failures: Seldom::default(),
        });
        tokio::spawn(accept(shared.clone()));
        Ok(Self { shared })
    }

    /// The address that was bound.
    ///
    /// # Errors
    /// When the system does not say.
    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.shared.common.quinn.local_addr()
    }

    /// What was counted so far.
    #[must_use]
    pub fn stats(&self) -> Arc<Stats> {
        self.shared.common.stats.clone()
    }

    /// New connections begin with these certificates; those that stand go on.
    ///
    /// # Errors
    /// When they cannot be used; then all stays as it is.
    pub fn renew(&self, identity: &Identity) -> Result<(), BindError> {
        let (server, dialing) = configs(identity, &self.shared.options)?;
        self.shared.common.quinn.set_server_config(Some(server));
        *locked(&self.shared.common.dialing) = dialing;
        Ok(())
    }

    /// From now on the node belongs to this cluster. Connected peers are told; those of another
    /// cluster, now or when they tell theirs, are cut off.
    pub fn set_cluster(&self, cluster: ClusterId) {
        self.shared.common.me.set_cluster(cluster);
    }

    /// From now on other nodes have to speak this protocol or a newer one: connections in an older one are
    /// closed. Admins and clients are served as before.
    pub fn require_protocol(&self, protocol: u16) {
        self.shared.common.me.require(protocol);
    }

    /// Keeps a connection to a node from now on; `address` is `host:port`, or several with commas
    /// between them, of which any may be right. For a peer that is known already this is the way to
    /// tell its new address.
    ///
    /// # Panics
    /// When `id` is this node itself.
    pub fn peer(&self, id: NodeId, address: impl Into<String>) -> PeerHandle {
        assert!(Role::Node(id) != self.shared.common.me.role, "a node is not its own peer");
        let address = address.into();
        let mut peers = self.shared.peers();
        if let Some(entry) = peers.get(&id) {
            entry.handle.whereabouts().rename(address);
            return entry.handle.clone();
        }
        let handle = PeerHandle::new(id, address, self.shared.common.stats.clone());
        let (accepted, accepting) = mpsc::channel(ACCEPTED_MAX);
        let (stop, stopping) = watch::channel(None);
        let task = PeerTask {
            common: self.shared.common.clone(),
            handle: handle.clone(),
            accepted: accepting,
            stop: stopping,
        };
        peers.insert(id, Entry { handle: handle.clone(), accepted, stop });
        self.shared.runtime.spawn(task.run());
        handle
    }

    /// Forgets a peer: its connection is closed, and it is refused from now on.
    pub fn remove_peer(&self, id: NodeId) {
        if let Some(entry) = self.shared.peers().remove(&id) {
            entry.stop.send_replace(Some(CloseReason::new(
                CloseCode::Removed,
                "this node was removed from the other's peers",
            )));
        }
    }

    /// Closes all connections, and waits, `bound` at most, until the others have been told.
    pub async fn close(self, bound: Duration) {
        self.shared.stop();
        // Peers that did not answer are of no concern any more.
        let _ = timeout(bound, self.shared.common.quinn.wait_idle()).await;
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        self.shared.stop();
    }
}

/// How connections are accepted, and how they are begun.
fn configs(
    identity: &Identity,
    options: &Options,
) -> Result<(ServerConfig, ClientConfig), BindError> {
    let tls_error = |error: &dyn std::fmt::Display| BindError::Tls(error.to_string());
    let server = tls::server_config(identity).map_err(|error| tls_error(&error))?;
    let server = QuicServerConfig::try_from(server).map_err(|error| tls_error(&error))?;
    let mut server = ServerConfig::with_crypto(Arc::new(server));
    server.transport_config(options.transport(Allows::Hello));
    server.max_incoming(INCOMING_MAX).incoming_buffer_size(INCOMING_BYTES_MAX);
    let client = tls::node_config(identity).map_err(|error| tls_error(&error))?;
    let client = QuicClientConfig::try_from(client).map_err(|error| tls_error(&error))?;
    let mut dialing = ClientConfig::new(Arc::new(client));
    dialing.transport_config(options.transport(Allows::Lanes));
    Ok((server, dialing))
}

impl Shared {
    fn peers(&self) -> MutexGuard<'_, BTreeMap<NodeId, Entry>> {
        locked(&self.peers)
    }

    fn places_for(&self, role: Role) -> &Arc<Places> {
        &self.requesters[match role {
            Role::Client => 0,
            Role::Admin => 1,
            Role::Node(_) => 2,
        }]
    }

    fn refused(&self, address: SocketAddr, refusal: &CloseReason) {
        self.common.stats.refused(refusal.code).one();
        if let Some(unsaid) = self.refusals[refusal.code.index()].again() {
            tracing::warn!(%address, %refusal, unsaid, "refused a connection");
        }
    }

    fn failed(&self, address: SocketAddr, reason: &str) {
        self.common.stats.handshakes_failed.one();
        if let Some(unsaid) = self.failures.again() {
            tracing::info!(%address, reason, unsaid, "an incoming connection failed");
        }
    }

    fn stop(&self) {
        let stopping = CloseReason::new(CloseCode::Closing, "the node stops");
        for entry in std::mem::take(&mut *self.peers()).into_values() {
            entry.stop.send_replace(Some(stopping.clone()));
        }
        self.common.quinn.close(VarInt::from_u32(stopping.code.number()), stopping.wire_text());
    }
}

async fn accept(shared: Arc<Shared>) {
    while let Some(incoming) = shared.common.quinn.accept().await {
        let is_proved = incoming.remote_address_validated() || !incoming.may_retry();
        if !is_proved && shared.handshakes.count() >= HANDSHAKES_UNPROVED_MAX {
            // It fails only for those that have proved it.
            let _ = incoming.retry();
        } else if let Some(place) = shared.handshakes.take() {
            tokio::spawn(welcome(shared.clone(), incoming, place));
        }
        // Whoever is half way goes on first: of a crowd that comes at once, none loses its place for that.
        tokio::task::yield_now().await;
    }
}

/// Takes an incoming connection through TLS and hello to its place.
async fn welcome(shared: Arc<Shared>, incoming: Incoming, mut place: Place) {
    let address = incoming.remote_address();
    let greeting = async {
        let connection = incoming.await?;
        let told = connection.clone();
        let greeted = answer(connection, &shared.common.me, &*shared.common.inbound).await;
        if let Err(GreetError::Refused(refusal)) = &greeted {
            close(&told, refusal);
        }
        greeted
    };
    let greeted = tokio::select! {
        greeted = timeout(HANDSHAKE_TIMEOUT, greeting) => greeted,
        () = place.lost() => return shared.failed(address, "others came while it said nothing"),
    };
    let greeted = match greeted {
        Ok(Ok(greeted)) => greeted,
        Ok(Err(GreetError::Refused(refusal))) => return shared.refused(address, &refusal),
        Ok(Err(error)) => return shared.failed(address, &error.to_string()),
        Err(_) => return shared.failed(address, "it did not say hello in time"),
    };
    drop(place);
    shared.options.trust(&greeted.connection);
    let connection = greeted.connection.clone();
    let refusal = match greeted.hello.purpose {
        Purpose::Peer => hand_over(&shared, greeted),
        Purpose::Requests => match shared.places_for(greeted.hello.from).take() {
            Some(place) => {
                shared.common.stats.clients_connected.one();
                requests::serve(shared.common.clone(), greeted, place).await;
                shared.common.stats.clients_disconnected.one();
                Ok(())
            }
            None => Err(CloseReason::new(CloseCode::Busy, "too many clients")),
        },
    };
    if let Err(refusal) = refusal {
        shared.refused(address, &refusal);
        close(&connection, &refusal);
    }
}

/// Gives a connection to the task of its peer.
fn hand_over(shared: &Shared, greeted: Greeted) -> Result<(), CloseReason> {
    let Role::Node(id) = greeted.hello.from else { unreachable!("checked with the hello") };
    let unknown = || {
        let text = format!("node {} is no peer of this node", id.0);
        CloseReason::new(CloseCode::UnknownNode, text)
    };
    let entry = shared.peers().get(&id).map(|entry| (entry.handle.clone(), entry.accepted.clone()));
    let Some((handle, accepted)) = entry else {
        shared.common.inbound.dialled(&greeted.hello, greeted.connection.remote_address());
        return Err(unknown());
    };
    if matches!(shared.common.me.role, Role::Node(me) if me < id) {
        // It has knocked.
        handle.whereabouts().see(&greeted);
        let text = "the lower id dials, and that is this node";
        close(&greeted.connection, &CloseReason::new(CloseCode::Closing, text));
        // It may take over from the process that is connected, as by a dial. Full: it knocks again.
        if handle.is_connected() {
            let _ = accepted.try_send(greeted);
        }
        return Ok(());
    }
    accepted.try_send(greeted).map_err(|error| match error {
        mpsc::error::TrySendError::Closed(_) => unknown(),
        mpsc::error::TrySendError::Full(_) => {
            CloseReason::new(CloseCode::Busy, "too many connections of one peer")
        }
    })
}
