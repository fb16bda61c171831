//! What the tasks of an endpoint have in common.

use super::handshake::Me;
use super::inbound::Inbound;
use super::stats::Stats;
use crate::lock::locked;
use quinn::ClientConfig;
use std::sync::{Arc, Mutex};

/// See the module's first lines.
pub(super) struct Common {
    pub(super) me: Me,
    pub(super) quinn: quinn::Endpoint,
    pub(super) dialing: Mutex<ClientConfig>,
    pub(super) ipv4_only: bool,
    pub(super) inbound: Arc<dyn Inbound>,
    pub(super) stats: Arc<Stats>,
}

impl Common {
    /// How to begin a connection to a peer.
    pub(super) fn dialing(&self) -> ClientConfig {
        locked(&self.dialing).clone()
    }
}
