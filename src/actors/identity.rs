//! Who is who: which disk a peer speaks for, and what that makes of it.
//!
//! A node is known to the cluster by the disk that the config table names, and a replica to its group by the
//! disk that the group's own membership names. The two differ only for replicas that were born anew on a disk
//! that had one before. A disk that took the place of another bars that one for ever: such pairs of node and
//! disk stand in [`Table::barred`].

use crate::actors::doubles::Process;
use crate::ids::{Incarnation, NodeId};
use crate::shard::Table;
use crate::time::MonoMillis;
use std::collections::BTreeMap;
use std::sync::RwLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// What somebody who says to be a node of the cluster is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kinship {
    /// There is no table to tell by.
    Unknown,
    /// The node, with its disk.
    Peer,
    /// A node that the table does not name, or a disk that is not the one that it names: it may ask, and
    /// nothing that it says counts.
    Stranger,
    /// A disk that was replaced, or a node that was removed, for ever.
    Barred,
}

impl Kinship {
    /// What the table says.
    #[must_use]
    pub fn of(table: &Table, node: NodeId, disk: Incarnation) -> Self {
        if table.barred.contains(&(node, disk)) || table.past_nodes.contains(node.0) {
            return Self::Barred;
        }
        match table.nodes.get(&node) {
            Some(info) if info.incarnation == disk => Self::Peer,
            _ => Self::Stranger,
        }
    }

    /// Whether Raft's messages are taken from it.
    #[must_use]
    pub fn counts(self) -> bool {
        matches!(self, Self::Unknown | Self::Peer)
    }
}

/// The processes of connected peers, and since when they are.
#[derive(Debug, Default)]
pub struct Links {
    processes: RwLock<BTreeMap<NodeId, (Process, MonoMillis)>>,
    openings: AtomicU64,
}

impl Links {
    /// A connection stands.
    pub fn opened(&self, peer: NodeId, process: Process, now: MonoMillis) {
        self.processes.write().expect("no panic while held").insert(peer, (process, now));
        self.openings.fetch_add(1, Relaxed);
    }

    /// How many there have been.
    pub fn openings(&self) -> u64 {
        self.openings.load(Relaxed)
    }

    /// It is gone.
    pub fn closed(&self, peer: NodeId) {
        self.processes.write().expect("no panic while held").remove(&peer);
    }

    /// That of a connected peer.
    pub fn process(&self, peer: NodeId) -> Option<Process> {
        self.processes.read().expect("no panic while held").get(&peer).map(|(process, _)| *process)
    }

    /// Its disk.
    pub fn disk(&self, peer: NodeId) -> Option<Incarnation> {
        self.process(peer).map(|process| process.disk)
    }

    /// When its connection was made.
    pub(super) fn opened_at(&self, peer: NodeId) -> Option<MonoMillis> {
        self.processes.read().expect("no panic while held").get(&peer).map(|(_, at)| *at)
    }

    /// The disks of all.
    pub fn all(&self) -> BTreeMap<NodeId, Incarnation> {
        let all = self.processes.read().expect("no panic while held");
        all.iter().map(|(peer, (process, _))| (*peer, process.disk)).collect()
    }
}
