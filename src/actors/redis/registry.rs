//! The connections of a node, for CLIENT LIST, CLIENT KILL and the limit on their number; and what they share.

use super::ahead::AheadRoom;
use super::awaited::Awaited;
use super::census::Newest;
use super::denials::Denials;
use super::entry::Entry;
use super::following::Following;
use super::held::Room;
use super::kind::PortKind;
use super::latency::Spikes;
use super::pause::Pause;
use super::roll::Roll;
use super::scans::Scans;
use super::sizes::Sizes;
use super::slowlog::SlowLog;
use super::texts::Texts;
use crate::actors::process;
use crate::budgets::Budgets;
use crate::kv::Words;
use crate::kv::parse::KillFilter;
use crate::limits::{LARGE_REQUEST_BYTES_MAX, PIPELINES_BYTES_MAX};
use crate::lock::locked;
use crate::net::socket::End;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, Once};
use std::time::Duration;

/// So many ids of clients in a row are one node's, of so many nodes.
const IDS_EACH: u64 = 10_000_000_000;
const ID_NODES: u64 = 100_000;

/// See the module's first lines.
#[derive(Debug)]
pub(crate) struct Registry {
    /// How many there may be.
    pub connections_max: usize,
    /// Where they keep large requests.
    pub room: Arc<Room>,
    /// Where they keep large answers.
    pub answers: Arc<Room>,
    /// Where they keep large transactions.
    pub queued: Arc<Room>,
    /// Where they keep pipelines that take several reads.
    pub(super) pipelines: Arc<Room>,
    /// Where they keep what is read ahead.
    pub(super) ahead: AheadRoom,
    /// How large values are that clients get here, about.
    pub sizes: Sizes,
    connections: Mutex<Connections>,
    pub(super) texts: Texts,
    pub(super) scans: Scans,
    last_id: AtomicU64,
    pub(super) slowlog: SlowLog,
    pub(super) spikes: Spikes,
    pub(super) denials: Denials,
    pub(super) pause: Pause,
    pub(super) following: Following,
    pub(super) roll: Roll,
    /// Held by who changes users or settings.
    pub(super) changing: tokio::sync::Mutex<()>,
    /// Held by who makes a long list of keys.
    pub(super) listing: tokio::sync::Mutex<()>,
    /// The first port that is served starts them.
    pub(super) chores: Once,
    /// Connections that wait for something to take, for INFO.
    pub blocked: AtomicUsize,
    /// Those of them that do not wait for ever.
    pub(super) impatient: AtomicUsize,
    /// Resident bytes before the first connection came.
    pub(super) startup_bytes: u64,
    awaited: Mutex<Awaited>,
    /// The keys that each of the two ports speaks for, for INFO.
    census: [Newest; 2],
}

#[derive(Debug, Default)]
struct Connections {
    all: BTreeMap<u64, Arc<Entry>>,
    /// Those that have not shown that they are clients, the oldest first.
    strangers: BTreeSet<u64>,
}

impl Connections {
    /// Ends the oldest stranger if `goes` says so.
    fn end_stranger(&mut self, goes: impl FnOnce(&Entry) -> bool) -> bool {
        let oldest = self.strangers.first().and_then(|id| self.all.get(id));
        let Some(entry) = oldest.filter(|entry| goes(entry)).cloned() else { return false };
        self.remove(entry.id);
        entry.kill();
        true
    }

    fn remove(&mut self, id: u64) {
        self.strangers.remove(&id);
        self.all.remove(&id);
    }
}

/// A connection waits for as long as this is there.
pub(super) struct Blocked<'a> {
    entry: &'a Entry,
    registry: &'a Registry,
    keys: Vec<Bytes>,
    gives_up: bool,
    is_impatient: bool,
}

impl Blocked<'_> {
    /// It tries to take something, and cannot be unblocked meanwhile; `false` if it has been already.
    pub(super) fn pause(&self) -> bool {
        self.entry.set_blocked(false)
    }

    /// There was nothing.
    pub(super) fn resume(&self) {
        self.entry.set_blocked(true);
    }
}

impl Drop for Blocked<'_> {
    fn drop(&mut self) {
        self.entry.set_blocked(false);
        self.registry.blocked.fetch_sub(1, Relaxed);
        self.registry.impatient.fetch_sub(self.is_impatient.into(), Relaxed);
        self.registry.awaited().leave(&self.keys, self.gives_up);
    }
}

impl Registry {
    /// Of a node that may have so many connections.
    pub(crate) fn new(connections_max: usize, budgets: &Budgets) -> Self {
        Self {
            connections_max,
            room: Arc::new(Room::with_aside(LARGE_REQUEST_BYTES_MAX)),
            answers: Arc::new(Room::with_aside(budgets.answers)),
            queued: Arc::new(Room::new(budgets.seldom)),
            pipelines: Arc::new(Room::new(PIPELINES_BYTES_MAX)),
            ahead: AheadRoom::new(budgets.seldom),
            sizes: Sizes::default(),
            texts: Texts::default(),
            scans: Scans::default(),
            connections: Mutex::default(),
            last_id: AtomicU64::new(0),
            slowlog: SlowLog::default(),
            spikes: Spikes::default(),
            denials: Denials::default(),
            pause: Pause::default(),
            following: Following::default(),
            roll: Roll::default(),
            changing: tokio::sync::Mutex::default(),
            listing: tokio::sync::Mutex::default(),
            chores: Once::new(),
            blocked: AtomicUsize::new(0),
            impatient: AtomicUsize::new(0),
            startup_bytes: process::resident_bytes(),
            awaited: Mutex::default(),
            census: Default::default(),
        }
    }

    /// Gives its clients ids that those of other nodes do not have: behind a balancer CLIENT KILL, UNBLOCK and TRACKING
    /// REDIRECT would else meet a stranger. The first 9 × 10^10 stay below 2^53, which JavaScript can tell apart.
    pub(crate) fn of_node(self, node: crate::ids::NodeId) -> Self {
        let first = u64::from(node.0.saturating_sub(1)) % ID_NODES * IDS_EACH;
        Self { last_id: AtomicU64::new(first), ..self }
    }

    /// The newest census of this port's keys.
    pub(super) fn census(&self, kind: PortKind) -> &Newest {
        &self.census[usize::from(kind.is_cluster())]
    }

    /// A new connection. When there are too many it gets the place of the oldest that has not shown for so long
    /// that it is a client; `None` if there is none.
    pub(crate) fn open(
        &self,
        client_and_local: (End, End),
        patience: Duration,
    ) -> Option<Arc<Entry>> {
        let mut connections = self.connections();
        let is_full = connections.all.len() >= self.connections_max;
        if is_full && !connections.end_stranger(|entry| entry.since.elapsed() >= patience) {
            return None;
        }
        let id = self.last_id.fetch_add(1, Relaxed) + 1;
        if id.is_multiple_of(IDS_EACH) {
            self.last_id.fetch_add((ID_NODES - 1) * IDS_EACH, Relaxed);
        }
        let entry = Arc::new(Entry::new(id, client_and_local));
        connections.all.insert(id, entry.clone());
        connections.strangers.insert(id);
        Some(entry)
    }

    /// It has shown that it is a client: it has given the password, or, where there is none, a command. From
    /// now on it may be silent for as long as it likes.
    pub(crate) fn knows(&self, entry: &Entry) {
        if !entry.known.load(Relaxed) {
            entry.known.store(true, Relaxed);
            self.connections().strangers.remove(&entry.id);
        }
    }

    /// Ends those that have not shown for so long that they are clients.
    pub(crate) fn end_strangers(&self, patience: Duration) {
        let mut connections = self.connections();
        while connections.end_stranger(|entry| entry.since.elapsed() >= patience) {}
    }

    fn connections(&self) -> MutexGuard<'_, Connections> {
        locked(&self.connections)
    }

    fn awaited(&self) -> MutexGuard<'_, Awaited> {
        locked(&self.awaited)
    }

    /// At how many keys somebody waits for something to take; and at how many by a command that ends when the key
    /// goes.
    pub(super) fn awaited_keys(&self) -> (usize, usize) {
        self.awaited().counts()
    }

    /// The connection has ended.
    pub(crate) fn close(&self, id: u64) {
        self.connections().remove(id);
    }

    /// How many there are.
    pub(crate) fn count(&self) -> usize {
        self.connections().all.len()
    }

    /// All of them, the oldest first.
    pub(super) fn entries(&self) -> Vec<Arc<Entry>> {
        self.connections().all.values().cloned().collect()
    }

    /// Lets each look at what has changed for all.
    pub(super) fn stir_all(&self) {
        self.entries().iter().for_each(|entry| entry.ear.stir());
    }

    /// The [buffers](Entry::buffers) of each. Many clients send INFO as they connect, so no entry is cloned for it.
    pub(super) fn buffers(&self) -> Vec<[usize; 2]> {
        self.connections().all.values().map(|entry| entry.buffers()).collect()
    }

    /// The one of this number.
    pub(super) fn entry(&self, id: u64) -> Option<Arc<Entry>> {
        self.connections().all.get(&id).cloned()
    }

    /// A line for each connection that `wanted` picks.
    pub(crate) fn list(&self, wanted: impl Fn(&Entry) -> bool) -> String {
        self.entries().iter().filter(|entry| wanted(entry)).map(|entry| entry.line()).collect()
    }

    /// A connection begins to wait for something to take.
    pub(super) fn block<'a>(&'a self, entry: &'a Entry, words: &Words) -> Blocked<'a> {
        entry.block();
        self.blocked.fetch_add(1, Relaxed);
        let is_impatient = words.patience().is_some_and(|millis| millis > 0);
        self.impatient.fetch_add(is_impatient.into(), Relaxed);
        let (keys, gives_up) = (Vec::from_iter(words.sources().cloned()), words.gives_up());
        self.awaited().join(&keys, gives_up);
        Blocked { entry, registry: self, keys, gives_up, is_impatient }
    }

    /// Lets a connection that waits wait no more; whether there is one.
    pub(crate) fn unblock(&self, id: u64, with_error: bool) -> bool {
        self.connections().all.get(&id).is_some_and(|entry| entry.unblock(with_error))
    }

    /// Closes the connections that fit; how many.
    pub(crate) fn kill(&self, own: u64, filter: &KillFilter) -> usize {
        let is = |wanted: &Option<bytes::Bytes>, address: &End| {
            wanted.as_ref().is_none_or(|wanted| address.to_string().as_bytes() == &wanted[..])
        };
        let connections = self.connections();
        let fitting = connections.all.values().filter(|entry| {
            filter.kind.is_none_or(|kind| kind == entry.kind())
                && filter.user.as_ref().is_none_or(|user| *user == entry.about().user)
                && filter.id.is_none_or(|id| id == entry.id)
                && is(&filter.address, &entry.address)
                && is(&filter.local_address, &entry.local)
                && !(filter.skip_me && entry.id == own)
        });
        fitting.map(|entry| entry.kill()).count()
    }
}

#[cfg(test)]
mod tests {
    use super::super::entry::any_ends;
    use super::*;

    #[test]
    fn a_node_that_has_used_up_its_ids_goes_on_behind_those_of_all_others() {
        let registry = Registry::new(3, &Budgets::default()).of_node(crate::ids::NodeId(2));
        registry.last_id.fetch_add(IDS_EACH - 1, Relaxed);
        let ids = [(); 2].map(|()| registry.open(any_ends(), Duration::ZERO).unwrap().id);
        assert_eq!(ids, [20_000_000_000, 1_000_010_000_000_001]);
    }

    #[test]
    fn strangers_make_room_and_clients_do_not() {
        let registry = Registry::new(3, &Budgets::default());
        let open = || registry.open(any_ends(), Duration::ZERO);
        let [one, two, three] = [(); 3].map(|()| open().unwrap());
        registry.knows(&one);
        assert!(registry.open(any_ends(), Duration::from_secs(60)).is_none(), "all are new");
        let four = open().unwrap();
        assert_eq!([&one, &two, &three].map(|entry| entry.is_killed()), [false, true, false]);
        // What has gone is gone once.
        registry.close(two.id);
        assert_eq!(registry.count(), 3);
        registry.end_strangers(Duration::from_secs(60));
        assert!(!three.is_killed());
        registry.knows(&four);
        registry.end_strangers(Duration::ZERO);
        assert!(three.is_killed() && !four.is_killed());
        registry.knows(&open().unwrap());
        assert!(open().is_none(), "all are clients");
    }
}
