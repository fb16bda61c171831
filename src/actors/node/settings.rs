//! What a node is told when it starts, checked.

use crate::ids::NodeId;
use crate::net::socket::UnixSocket;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// See the module's first lines. Addresses to listen on are numeric; those told to others are
/// `host:port` as others reach them.
#[derive(Clone, Debug)]
pub struct NodeSettings {
    /// Which node.
    pub node: NodeId,
    /// Its data directory.
    pub data_dir: PathBuf,
    /// Its certificates.
    pub certs_dir: PathBuf,
    /// Where to listen: QUIC (UDP), Redis plain, Redis cluster, HTTP.
    pub listen: [SocketAddr; 4],
    /// The same, as others reach them.
    pub announce: [String; 4],
    /// The founders' QUIC addresses, this node's among them. None of a node that joins a cluster.
    pub cluster: BTreeMap<NodeId, String>,
    /// Where the plain Redis port listens too, and says that it is a Sentinel.
    pub redis_sentinel: Option<SocketAddr>,
    /// The Unix socket of the plain Redis port.
    pub redis_socket: Option<UnixSocket>,
    /// A port for Redis Cluster clients who know the nodes by other addresses.
    pub published: Option<Published>,
    /// Nodes of a running cluster, by their QUIC addresses, that are to take this node in if it belongs to none.
    pub join: Vec<String>,
    /// It never votes, and finds work as an observer or a secretary.
    pub helper: bool,
    /// SIGTERM means that the machine is gone for good after this time.
    pub notice: Option<Duration>,
    /// The password of the Redis ports.
    pub password: Option<String>,
    /// TLS on the Redis ports.
    pub redis_tls: Option<RedisTls>,
    /// The dashboard on the HTTP port may change the cluster.
    pub http_changes: bool,
    /// The dashboard for other machines.
    pub dashboard: Option<DashboardPort>,
    /// Worker threads.
    pub workers: u16,
    /// Where the node stands; nodes of one zone may fail together.
    pub zone: Option<String>,
    /// What this node may take of the machine's memory, bytes; `None`: what its container allows, or all.
    pub memory: Option<u64>,
    /// What all snapshots that this node sends may take together, bytes per second.
    pub snapshot_bytes_per_second: u64,
    /// Serve reads on leases.
    pub lease_reads: bool,
    /// See [`crate::raft::Raft::set_thrift`].
    pub thrift_millis: u64,
    /// For so long a worker that has had commands looks for more before it sleeps.
    pub busy_poll_micros: u64,
    /// Commands that break things on purpose are taken.
    pub debug_commands: bool,
}

/// See [`NodeSettings::published`].
#[derive(Clone, Debug)]
pub struct Published {
    /// Where to listen.
    pub listen: SocketAddr,
    /// Where its clients find the cluster ports, `host:port` by node.
    pub addresses: BTreeMap<NodeId, String>,
}

/// See [`NodeSettings::dashboard`].
#[derive(Clone, Debug)]
pub struct DashboardPort {
    /// Where to listen.
    pub listen: SocketAddr,
    /// Its certificate.
    pub tls: RedisTls,
    /// Of the user `admin`.
    pub password: Option<String>,
    /// Of the user `viewer`.
    pub viewer_password: Option<String>,
}

/// What the process logs; it may be changed while the node runs.
pub trait LogFilter: Send + Sync {
    /// The filter in force.
    fn get(&self) -> String;
    /// Puts another in force.
    ///
    /// # Errors
    /// When it is no filter; in words.
    fn set(&self, filter: &str) -> Result<(), String>;
}

/// Files for TLS on the Redis ports, or on the dashboard's.
#[derive(Clone, Debug)]
pub struct RedisTls {
    /// The certificate chain, PEM.
    pub certificate: PathBuf,
    /// Its key, PEM.
    pub key: PathBuf,
    /// If given, clients must show a certificate of this CA.
    pub client_ca: Option<PathBuf>,
}
