//! A replica on this node, as the rest of the node sees it.

use crate::actors::apply::{Holdings, Stats};
use crate::actors::group::event::Lead;
use crate::actors::group::message::GroupMessage;
use crate::ids::{Era, Incarnation, NodeId};
use crate::net::message::Witness;
use crate::raft::Role;
use actix::Recipient;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use tokio::sync::Notify;

/// See the module's first lines.
#[derive(Clone, Debug)]
pub struct Replica {
    /// Its actor; the address stays valid through restarts.
    pub addr: Recipient<GroupMessage>,
    /// What it publishes.
    pub board: Arc<Board>,
}

/// What a replica publishes. Written by its actor.
#[derive(Debug, Default)]
pub struct Board {
    leader: AtomicU64,
    term: AtomicU64,
    leads: AtomicBool,
    /// Who led before and wanted this replica to lead; 0 for nobody.
    given_by: AtomicU64,
    /// It is an observer that may be asked to read.
    observes: AtomicBool,
    /// It is a copy for reading, and never belongs to its group.
    pub observer: AtomicBool,
    /// The replica was given up after too many panics, or must stay silent.
    pub failed: AtomicBool,
    /// It was given up before it had read how it stands in its group.
    pub is_unread: AtomicBool,
    /// It must stay silent: its disk has forgotten what it promised.
    pub forgotten: AtomicBool,
    /// When its leader last lacked what is committed here, milliseconds; 0 for never.
    pub contradicted: AtomicU64,
    /// It belongs to its group, as far as it knows.
    pub belongs: AtomicBool,
    /// It votes, and has had everything that its group had when it asked.
    pub fresh: AtomicBool,
    /// It is seconds behind with its entries.
    pub lags: AtomicBool,
    /// Its group refuses what grows the data, if it leads.
    pub lacks_room: AtomicBool,
    /// It was offered a snapshot, and has not applied as much yet.
    pub awaits_snapshot: AtomicBool,
    /// The disk by which it is known to its group; 0 until that is read from the log.
    disk: AtomicU64,
    /// Names the request to be let go that its replica would make now.
    request: AtomicU64,
    /// The group was recovered without this replica.
    pub left_behind: AtomicBool,
    /// The group's era, once it is known.
    era: RwLock<Era>,
    /// What it says of reads that are passed on to its leader.
    witness: RwLock<Option<Witness>>,
    /// Restarts of its actor.
    pub restarts: AtomicU64,
    /// Counts of its state. Written by the apply thread.
    stats: RwLock<Stats>,
    /// What it owns and what moves. Written by the apply thread.
    holdings: RwLock<Arc<Holdings>>,
    /// Somebody waits for them to change.
    held: Notify,
}

impl Board {
    /// For a replica whose requests to be let go are named from this number on: a random one, so that a late
    /// answer to one who was here before counts for nothing.
    #[must_use]
    pub fn new(request: u64) -> Self {
        Self { request: AtomicU64::new(request), ..Self::default() }
    }

    /// Names the request to be let go that the replica would make now.
    pub fn request(&self) -> u64 {
        self.request.load(Ordering::Relaxed)
    }

    /// The replica writes to its log: it may be of use to its group again, so a request that was made before
    /// is void.
    pub fn void_request(&self) {
        self.request.fetch_add(1, Ordering::Relaxed);
    }

    /// Publishes what the group owns and what moves, as this replica has applied it.
    pub fn set_holdings(&self, holdings: Holdings) {
        let mut known = self.holdings.write().unwrap_or_else(PoisonError::into_inner);
        *known = Arc::new(holdings);
        drop(known);
        self.held.notify_one();
    }

    /// What the group owns and what moves, as this replica has applied it.
    pub fn holdings(&self) -> Arc<Holdings> {
        self.holdings.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Resolves when they have changed. For one waiter.
    pub async fn holdings_changed(&self) {
        self.held.notified().await;
    }

    /// Publishes who leads.
    pub fn publish(&self, lead: Lead) {
        self.term.store(lead.term.0, Ordering::Relaxed);
        self.leads.store(lead.role == Role::Leader, Ordering::Relaxed);
        // 0 stands for "nobody": nodes are numbered from 1.
        self.leader.store(lead.leader.map_or(0, |node| u64::from(node.0)), Ordering::Release);
    }

    /// Publishes the disk by which the replica is known to its group.
    pub fn set_disk(&self, disk: Incarnation) {
        self.disk.store(disk.0, Ordering::Release);
    }

    /// The disk by which the replica is known to its group, once that is known here.
    pub fn disk(&self) -> Option<Incarnation> {
        let disk = self.disk.load(Ordering::Acquire);
        (disk != 0).then_some(Incarnation(disk))
    }

    /// Who leads, as far as the replica knows.
    pub fn leader(&self) -> Option<NodeId> {
        let leader = self.leader.load(Ordering::Acquire);
        u32::try_from(leader).ok().filter(|id| *id != 0).map(NodeId)
    }

    /// Publishes who gave the lead to this replica.
    pub fn set_given_by(&self, leader: Option<NodeId>) {
        self.given_by.store(leader.map_or(0, |node| u64::from(node.0)), Ordering::Relaxed);
    }

    /// Who led before and gave the lead to this replica, if it leads.
    pub fn given_by(&self) -> Option<NodeId> {
        let leader = u32::try_from(self.given_by.load(Ordering::Relaxed)).ok()?;
        Some(NodeId(leader)).filter(|_| leader != 0 && self.leads())
    }

    /// Whether this replica leads.
    pub fn leads(&self) -> bool {
        self.leads.load(Ordering::Relaxed)
    }

    /// Whether it is an observer that may be asked to read.
    pub fn observes(&self) -> bool {
        self.observes.load(Ordering::Relaxed)
    }

    /// Publishes whether it is an observer that may be asked to read.
    pub fn set_observes(&self, observes: bool) {
        self.observes.store(observes, Ordering::Relaxed);
    }

    /// Publishes the group's era.
    pub fn set_era(&self, era: Era) {
        *self.era.write().expect("no panic while held") = era;
    }

    /// The group's era, as this replica knows it.
    pub fn era(&self) -> Era {
        *self.era.read().expect("no panic while held")
    }

    /// Publishes what it says of reads. A later term has to stand here before any message of that term leaves.
    pub fn set_witness(&self, witness: Option<Witness>) {
        // Routers read it on other threads, and it hardly ever changes.
        if self.witness() != witness {
            *self.witness.write().expect("no panic while held") = witness;
        }
    }

    /// What it says of the reads that have come by now.
    pub fn witness(&self) -> Option<Witness> {
        *self.witness.read().expect("no panic while held")
    }

    /// Publishes counts of the state.
    pub fn set_stats(&self, stats: Stats) {
        *self.stats.write().expect("no panic while held") = stats;
    }

    /// Counts of the state.
    pub fn stats(&self) -> Stats {
        *self.stats.read().expect("no panic while held")
    }

    /// The newest term it has seen.
    pub fn term(&self) -> u64 {
        self.term.load(Ordering::Relaxed)
    }
}
