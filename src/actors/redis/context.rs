//! What the connections of a port share.

use super::kind::PortKind;
use super::registry::Registry;
use crate::actors::metrics::PortMetrics;
use crate::chance;
use crate::net::seldom::Seldom;
use crate::net::socket::{End, UnixSocket};
use crate::net::tls::RedisAcceptor;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use tokio::sync::watch;

/// What a port is told at its start.
#[derive(Clone)]
pub(crate) struct PortSettings {
    /// Where it listens.
    pub address: SocketAddr,
    /// Where else.
    pub socket: Option<UnixSocket>,
    /// Where it listens as a Sentinel.
    pub sentinel: Option<SocketAddr>,
    /// That of the default user, until the cluster is given one.
    pub password: Option<String>,
    /// TLS, if wanted.
    pub tls: Option<RedisAcceptor>,
    /// Stops the node (SHUTDOWN).
    pub shutdown: watch::Sender<bool>,
}

/// What the connections of a port share.
pub(super) struct PortContext {
    pub(super) kind: PortKind,
    pub(super) settings: PortSettings,
    pub(super) registry: Arc<Registry>,
    pub(super) metrics: PortMetrics,
    /// Another one in each life of the process.
    pub(super) run_id: u64,
    /// Somebody has asked it as a Sentinel.
    pub(super) is_sentinel: AtomicBool,
    random: AtomicU64,
    refusals: Seldom,
}

impl PortContext {
    /// Of a port that `random` makes different from others.
    pub(super) fn new(
        kind: PortKind,
        settings: PortSettings,
        registry: Arc<Registry>,
        random: u64,
    ) -> Self {
        let metrics = PortMetrics::new(kind.name());
        Self {
            kind,
            settings,
            registry,
            metrics,
            run_id: chance::mixed(!random),
            is_sentinel: AtomicBool::new(false),
            random: AtomicU64::new(random),
            refusals: Seldom::default(),
        }
    }

    pub(super) fn shutdown(&self) {
        self.settings.shutdown.send_replace(true);
    }

    /// Says in the log why TLS has refused somebody, who mostly sees no more than a closed connection. Probes that
    /// connect and go are not worth a line.
    pub(super) fn handshake_failed(&self, client: &End, error: io::Error) -> io::Error {
        // What tokio-rustls makes of all errors of rustls.
        if error.kind() == io::ErrorKind::InvalidData
            && let Some(unsaid) = self.refusals.again()
        {
            // OpenSSL 3 marks what `req -x509` makes so, and takes it. webpki has only this name for it.
            let advice = match error.to_string().contains("CaUsedAsEndEntity") {
                true => "; issue the client's certificate with `-addext basicConstraints=CA:FALSE`",
                false => "",
            };
            tracing::warn!(%client, unsaid, "a TLS handshake on a Redis port failed: {error}{advice}");
        }
        error
    }

    /// A number that nobody can foresee well enough to matter (which random key to give).
    pub(super) fn random(&self) -> u64 {
        chance::mixed(self.random.fetch_add(chance::STEP, Relaxed))
    }
}
