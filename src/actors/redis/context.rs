//! What the connections of a port share.

use super::kind::PortKind;
use super::registry::Registry;
use crate::actors::metrics::PortMetrics;
use crate::chance;
use crate::net::tls::RedisAcceptor;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tokio::sync::watch;

/// What both ports of a node have in common.
#[derive(Clone)]
pub(crate) struct PortSettings {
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
    random: AtomicU64,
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
            random: AtomicU64::new(random),
        }
    }

    pub(super) fn shutdown(&self) {
        self.settings.shutdown.send_replace(true);
    }

    /// A number that nobody can foresee well enough to matter (which random key to give).
    pub(super) fn random(&self) -> u64 {
        chance::mixed(self.random.fetch_add(chance::STEP, Relaxed))
    }
}
