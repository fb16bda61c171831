//! The handles that the parts of a node keep. They are made once: a look-up by name costs ten times an increment.

use super::table::*;
use super::{GONE, as_f64};
use crate::ids::{GroupId, NodeId};
use metrics::{Counter, Gauge, Histogram, counter, gauge, histogram};
use std::collections::BTreeMap;

/// What a leader says of a peer, or of itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerFigures {
    /// Entries that it is not known to have on disk.
    pub lag: Option<u64>,
    /// The group would lose its majority without it.
    pub needed: Option<bool>,
}

/// One replica's handles.
#[derive(Clone)]
#[expect(missing_docs, reason = "each is explained in TABLE")]
pub struct GroupMetrics {
    group: String,
    /// Of everybody who was ever told of: its lag, and whether it is needed.
    peers: BTreeMap<NodeId, [Gauge; 2]>,
    pub term: Gauge,
    pub leads: Gauge,
    pub commit: Gauge,
    pub applied: Gauge,
    pub last: Gauge,
    pub lead_changes: Counter,
    pub proposals: Counter,
    pub proposed_units: Counter,
    pub messages_out: Counter,
    pub messages_rejected: Counter,
    /// Units of reads that needed no round of heartbeats.
    pub witnessed: Counter,
    pub messages_of_other_eras: Counter,
    pub append_bytes: Counter,
    pub observers: Gauge,
    pub secretaries: Gauge,
    pub relayed_peers: Gauge,
    pub snapshots_sent: Counter,
    pub snapshots_failed: Counter,
    pub snapshots_installed: Counter,
    pub snapshots_resumed: Counter,
    pub snapshot_bytes_out: Counter,
    pub snapshot_bytes_in: Counter,
    pub restarts: Counter,
    pub keys: Gauge,
    pub bytes: Gauge,
    pub sessions: Gauge,
    pub compared: Gauge,
    pub compared_digest: Gauge,
}

impl GroupMetrics {
    /// The handles of one group, of whose replica nothing is known yet.
    #[must_use]
    pub fn new(group: GroupId) -> Self {
        let name = group.0.to_string();
        let g = |metric| gauge!(metric, "group" => name.clone());
        let c = |metric| counter!(metric, "group" => name.clone());
        let mut metrics = Self {
            term: g(TERM),
            leads: g(LEADS),
            commit: g(COMMIT),
            applied: g(APPLIED),
            last: g(LAST),
            lead_changes: c(ELECTIONS),
            proposals: c(PROPOSALS),
            proposed_units: c(PROPOSED_UNITS),
            messages_out: c(RAFT_OUT),
            messages_rejected: c(RAFT_REJECTED),
            witnessed: c(WITNESSED),
            messages_of_other_eras: c(RAFT_OTHER_ERAS),
            append_bytes: c(APPEND_BYTES),
            observers: g(OBSERVERS),
            secretaries: g(SECRETARIES),
            relayed_peers: g(RELAYED_PEERS),
            snapshots_sent: c(SNAPSHOTS_SENT),
            snapshots_failed: c(SNAPSHOTS_FAILED),
            snapshots_installed: c(SNAPSHOTS_INSTALLED),
            snapshots_resumed: c(SNAPSHOTS_RESUMED),
            snapshot_bytes_out: c(SNAPSHOT_BYTES_OUT),
            snapshot_bytes_in: c(SNAPSHOT_BYTES_IN),
            restarts: c(RESTARTS),
            keys: g(KEYS),
            bytes: g(DATA_BYTES),
            sessions: g(SESSIONS),
            compared: g(COMPARED),
            compared_digest: g(COMPARED_DIGEST),
            group: name,
            peers: BTreeMap::new(),
        };
        metrics.gone();
        metrics
    }

    /// Tells of these; of others nothing is told any more.
    pub fn set_peers(&mut self, figures: &BTreeMap<NodeId, PeerFigures>) {
        for peer in figures.keys() {
            let (group, name) = (&self.group, peer.0.to_string());
            let gauge = |metric| gauge!(metric, "group" => group.clone(), "peer" => name.clone());
            self.peers.entry(*peer).or_insert_with(|| [LAG, NEEDED].map(gauge));
        }
        for (peer, [lag, needed]) in &self.peers {
            let told = figures.get(peer);
            lag.set(told.and_then(|one| one.lag).map_or(GONE, as_f64));
            let is_needed = told.and_then(|one| one.needed);
            needed.set(is_needed.map_or(GONE, |is_needed| f64::from(u8::from(is_needed))));
        }
    }

    /// The replica is not there (any more): its last figures would mislead.
    pub fn gone(&mut self) {
        self.set_peers(&BTreeMap::new());
        for gauge in [
            &self.term,
            &self.leads,
            &self.commit,
            &self.applied,
            &self.last,
            &self.observers,
            &self.secretaries,
            &self.relayed_peers,
            &self.keys,
            &self.bytes,
            &self.sessions,
            &self.compared,
            &self.compared_digest,
        ] {
            gauge.set(GONE);
        }
    }
}

/// The log thread's handles.
#[expect(missing_docs, reason = "each is explained in TABLE")]
pub struct LogMetrics {
    pub sync: Histogram,
    pub write: Histogram,
    pub records: Histogram,
    pub bytes: Counter,
    pub syncs: Counter,
}

impl LogMetrics {
    /// The handles.
    #[must_use]
    pub fn new() -> Self {
        Self {
            sync: histogram!(WAL_SYNC),
            write: histogram!(WAL_WRITE),
            records: histogram!(WAL_RECORDS),
            bytes: counter!(WAL_BYTES),
            syncs: counter!(WAL_SYNCS),
        }
    }
}

impl Default for LogMetrics {
    fn default() -> Self {
        Self::new()
    }
}

/// The apply thread's handles.
#[expect(missing_docs, reason = "each is explained in TABLE")]
pub struct ApplyMetrics {
    pub entries: Counter,
    pub commands: Counter,
    pub slowed: Counter,
    pub overlay: Gauge,
    pub batches: Counter,
    pub leases_late: Counter,
}

impl ApplyMetrics {
    /// The handles.
    #[must_use]
    pub fn new() -> Self {
        Self {
            entries: counter!(APPLY_ENTRIES),
            commands: counter!(APPLY_COMMANDS),
            slowed: counter!(APPLY_SLOWED),
            overlay: gauge!(OVERLAY_BYTES),
            batches: counter!(STATE_WRITES),
            leases_late: counter!(LEASES_LATE),
        }
    }
}

impl Default for ApplyMetrics {
    fn default() -> Self {
        Self::new()
    }
}

/// The warden's handles.
#[expect(missing_docs, reason = "each is explained in TABLE")]
pub struct LivenessMetrics {
    pub sent: Counter,
    pub awake: Gauge,
    pub slow: Gauge,
    pub leases: Gauge,
    pub leased: Counter,
}

impl LivenessMetrics {
    /// The handles.
    #[must_use]
    pub fn new() -> Self {
        Self {
            sent: counter!(PULSES),
            awake: gauge!(AWAKE),
            slow: gauge!(DISK_SLOW),
            leases: gauge!(LEASES),
            leased: counter!(LEASED),
        }
    }
}

impl Default for LivenessMetrics {
    fn default() -> Self {
        Self::new()
    }
}

/// A router's handles.
pub struct RouterMetrics {
    forwarded: Counter,
    retried: Counter,
    redirected: Counter,
}

impl std::fmt::Debug for RouterMetrics {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("RouterMetrics")
    }
}

impl RouterMetrics {
    /// The handles.
    #[must_use]
    pub fn new() -> Self {
        Self {
            forwarded: counter!(FORWARDED),
            retried: counter!(RETRIED),
            redirected: counter!(REDIRECTED),
        }
    }

    /// Units were forwarded.
    pub fn forwarded(&self, units: usize) {
        self.forwarded.increment(units as u64);
    }

    /// A unit was sent on, because its bucket had moved.
    pub fn redirected(&self) {
        self.redirected.increment(1);
    }

    /// A unit was sent again.
    pub fn retried(&self) {
        self.retried.increment(1);
    }
}

impl Default for RouterMetrics {
    fn default() -> Self {
        Self::new()
    }
}

/// One Redis port's handles.
#[derive(Clone)]
#[expect(missing_docs, reason = "each is explained in TABLE")]
pub struct PortMetrics {
    pub open: Gauge,
    pub accepted: Counter,
    pub rejected: Counter,
    pub protocol_errors: Counter,
}

impl PortMetrics {
    /// The handles of the port named `plain` or `cluster`.
    #[must_use]
    pub fn new(port: &'static str) -> Self {
        Self {
            open: gauge!(CONNECTIONS, "port" => port),
            accepted: counter!(CONNECTED, "port" => port),
            rejected: counter!(REJECTED, "port" => port),
            protocol_errors: counter!(PROTOCOL_ERRORS, "port" => port),
        }
    }
}
