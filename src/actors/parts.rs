//! What `Shared` is made of. Each field has one writer, named beside it.

use crate::actors::detours::Detours;
use crate::actors::doors::Doors;
use crate::actors::doubles::Refusals;
use crate::actors::group::event::Fullness;
use crate::actors::guesses::Guesses;
use crate::actors::hints::Hints;
use crate::actors::liveness::{Alarms, Health, LogPulse, Watch};
use crate::actors::migrator::MoveReports;
use crate::actors::naps::Naps;
use crate::actors::ways::Ways;
use crate::age::Ages;
use crate::ids::GroupId;
use crate::lock::locked;
use crate::net::message::Answer;
use crate::time::MonoMillis;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{
    AtomicBool, AtomicI64, AtomicU32, AtomicU64, AtomicUsize, Ordering::Relaxed,
};
use std::sync::{Arc, Mutex, OnceLock, RwLock};
use tokio::sync::Notify;
use tokio::sync::mpsc::UnboundedSender;

/// Who lives, leads and sleeps.
#[derive(Debug, Default)]
pub struct Life {
    /// Which nodes live. Written by the endpoint's thread and the warden.
    pub(super) watch: Mutex<Watch>,
    /// How the nodes are. Written by the warden.
    pub(super) health: RwLock<Arc<Health>>,
    /// When this process has stood still. Written by the warden.
    pub(super) naps: Naps,
    /// When groups that sleep want to be looked at. Written by their actors.
    pub alarms: Alarms,
    /// Replicas that are awake. Written by their actors.
    pub awake: AtomicU64,
    /// Raised whenever a replica here learns of a new leader, or loses one, or comes to belong to its group,
    /// or not. Written by their actors.
    pub lead_changes: AtomicU64,
    /// The cluster was born in this life of the process, and is about to use all that its nodes know. Written by
    /// the poller.
    pub newborn: AtomicBool,
    /// Since the last connection was made, a peer has said that this node was removed. Written by the endpoint's
    /// thread.
    pub(super) dismissed: AtomicBool,
    /// The last peer that has said that this node is barred for ever, unless it has connected since; else 0. Written by
    /// the same.
    pub(super) barred_by: AtomicU32,
    /// Peers have said that another process of this node runs. Written by whoever was refused.
    pub(super) doubled: Mutex<Refusals>,
    /// Seconds that the wall clock is said to be ahead, for tests. Written by the admin's side.
    pub shift: AtomicI64,
    /// See [`Life::dialler`]. Written by the endpoint's thread.
    dialler: Mutex<Option<SocketAddr>>,
}

impl Life {
    /// From where a node of a cluster has last dialled this one, which did not know it. So the table of that cluster
    /// names this node.
    pub(super) fn dialler(&self) -> Option<SocketAddr> {
        *locked(&self.dialler)
    }

    pub(super) fn set_dialler(&self, address: SocketAddr) {
        *locked(&self.dialler) = Some(address);
    }
}

/// What is known of this node's disk.
#[derive(Debug, Default)]
pub struct DiskNews {
    /// It is nearly full. Written by the GC worker.
    pub low: AtomicBool,
    /// It is too full even for scripts. Written by the GC worker.
    pub scant: AtomicBool,
    /// Bytes that it takes until then. Written by the GC worker.
    pub room: AtomicU64,
    /// Large rows are packed on it: every node can read them. Written by the poller.
    pub packs: Arc<AtomicBool>,
    /// A row could not be read from it since the start. Written by the state store.
    pub unreadable: Arc<AtomicBool>,
    /// Something is lost on it, and nobody knows whose. Written at start, when it is found to be old, and when
    /// every replica has begun anew.
    pub unsure: AtomicBool,
    /// How far disks have come. Written by the log thread and the endpoint's.
    pub(super) ages: Mutex<Ages>,
    /// A process was heard of that nobody here knew: that has to be kept.
    pub boots: Notify,
    /// Bytes of the log's files. Written by the warden.
    pub log_bytes: AtomicU64,
    /// What the log thread is doing. Written by it.
    pub pulse: LogPulse,
}

impl DiskNews {
    pub(super) fn fullness(&self) -> Fullness {
        match (self.low.load(Relaxed), self.scant.load(Relaxed)) {
            (false, _) => Fullness::Roomy,
            (true, false) => Fullness::Low,
            (true, true) => Fullness::Scant,
        }
    }
}

/// What clients ask, and how they are answered.
#[derive(Debug, Default)]
pub struct Requests {
    /// Bytes taken and not answered; see `limits::REQUEST_BYTES_IN_FLIGHT_MAX`.
    pub bytes: AtomicUsize,
    /// The routers' inboxes, by worker. Written once, at start. Bounded by what the routers have sent.
    pub(super) workers: RwLock<Vec<UnboundedSender<Vec<Answer>>>>,
    /// Answers to forwarded units that had no room on their way; the forwarder asks again.
    pub answers_lost: AtomicU64,
    /// Reads are served on leases, where there are any. Written once, at start.
    pub on_leases: AtomicBool,
    /// Units of reads that were. Written by the groups' actors.
    pub served_on_leases: AtomicU64,
    /// See [`crate::raft::Raft::set_thrift`]. Written once, at start.
    pub thrift_millis: AtomicU64,
    /// On a helper node alone: units of reads of its own clients since it last looked, by group.
    pub(super) reads: OnceLock<Mutex<BTreeMap<GroupId, u64>>>,
}

impl Requests {
    /// A unit was sent that an observer of this group could answer.
    pub(super) fn count_read(&self, group: GroupId) {
        if let Some(Ok(mut reads)) = self.reads.get().map(Mutex::lock) {
            *reads.entry(group).or_default() += 1;
        }
    }
}

/// Where leaders and buckets are that are not here.
#[derive(Debug, Default)]
pub(crate) struct Finding {
    /// Who leads the groups that have no member here.
    pub(crate) guesses: Guesses,
    /// Through whom leaders are reached that are out of reach from here.
    pub(crate) ways: Ways,
    /// Units that pass through this node, because their leaders are out of reach for others.
    pub(crate) detours: Detours,
    /// Which buckets have moved on since the table was made.
    pub(crate) hints: Hints,
}

/// Moves of buckets.
#[derive(Debug, Default)]
pub(crate) struct Moving {
    /// How far those are that are driven from here.
    pub(crate) reports: MoveReports,
    /// Raised whenever what a group here owns has changed, or what moves. Written by the apply thread.
    pub(crate) holdings_changes: AtomicU64,
}

/// The end of the node.
#[derive(Debug, Default)]
pub struct Closing {
    /// It is near: the node takes no more leads.
    pub stopping: AtomicBool,
    /// Since when it serves nobody so as to be removed. The process goes on.
    pub(crate) for_removal: OnceLock<MonoMillis>,
    /// How its Redis ports close then.
    pub(crate) doors: Doors,
}
