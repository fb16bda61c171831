//! The connections of a node, for CLIENT LIST, CLIENT KILL and the limit on their number; and what they share.

use super::about::About;
use super::ahead::AheadRoom;
use super::awaited::Awaited;
use super::census::Newest;
use super::denials::Denials;
use super::following::Following;
use super::held::Room;
use super::kind::PortKind;
use super::latency::Spikes;
use super::pause::Pause;
use super::sizes::Sizes;
use super::slowlog::SlowLog;
use super::texts::Texts;
use crate::actors::ear::Ear;
use crate::actors::process;
use crate::budgets::Budgets;
use crate::kv::Words;
use crate::kv::parse::{KillFilter, Resolved};
use crate::limits::{LARGE_REQUEST_BYTES_MAX, PIPELINES_BYTES_MAX};
use crate::net::resp::RespVersion;
use bytes::Bytes;
use nix::time::{ClockId, clock_gettime};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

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
    last_id: AtomicU64,
    pub(super) slowlog: SlowLog,
    pub(super) spikes: Spikes,
    pub(super) denials: Denials,
    pub(super) pause: Pause,
    pub(super) following: Following,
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

/// One connection, as others see it.
#[derive(Debug)]
pub(crate) struct Entry {
    /// Its number.
    pub id: u64,
    /// The client's address.
    pub address: SocketAddr,
    /// Ours.
    pub local: SocketAddr,
    /// What it gets without asking.
    pub ear: Arc<Ear>,
    since: Instant,
    /// When something last came in or was taken, by [`coarse_millis`].
    stirred: AtomicU64,
    /// Bytes of requests that are not whole yet.
    held: AtomicUsize,
    /// Bytes of replies that the client has not taken yet.
    owed: AtomicUsize,
    about: Mutex<About>,
    known: AtomicBool,
    killed: AtomicBool,
    kill: Notify,
    /// It waits for something to take.
    is_blocked: AtomicBool,
    unblock: Notify,
    /// It was told to wait no more …
    is_told: AtomicBool,
    /// … and is told so with an error.
    with_error: AtomicBool,
}

/// How a client was told to wait no more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unblocked {
    /// As if its time were up.
    InTime,
    /// With an error.
    WithError,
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
        self.entry.is_blocked.swap(false, Relaxed)
    }

    /// There was nothing.
    pub(super) fn resume(&self) {
        self.entry.is_blocked.store(true, Relaxed);
    }
}

impl Drop for Blocked<'_> {
    fn drop(&mut self) {
        self.entry.is_blocked.store(false, Relaxed);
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
            room: Arc::new(Room::new(LARGE_REQUEST_BYTES_MAX)),
            answers: Arc::new(Room::new(budgets.answers)),
            queued: Arc::new(Room::new(budgets.seldom)),
            pipelines: Arc::new(Room::new(PIPELINES_BYTES_MAX)),
            ahead: AheadRoom::new(budgets.seldom),
            sizes: Sizes::default(),
            texts: Texts::default(),
            connections: Mutex::default(),
            last_id: AtomicU64::new(0),
            slowlog: SlowLog::default(),
            spikes: Spikes::default(),
            denials: Denials::default(),
            pause: Pause::default(),
            following: Following::default(),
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
    /// REDIRECT would else meet a stranger. They stay below 2^53, which JavaScript can tell apart.
    pub(crate) fn of_node(self, node: crate::ids::NodeId) -> Self {
        const IDS_EACH: u64 = 10_000_000_000;
        let first = u64::from(node.0.saturating_sub(1) % 100_000) * IDS_EACH;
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
        address: SocketAddr,
        local: SocketAddr,
        patience: Duration,
    ) -> Option<Arc<Entry>> {
        let mut connections = self.connections();
        let is_full = connections.all.len() >= self.connections_max;
        if is_full && !connections.end_stranger(|entry| entry.since.elapsed() >= patience) {
            return None;
        }
        let id = self.last_id.fetch_add(1, Relaxed) + 1;
        let entry = Arc::new(Entry {
            id,
            address: canonical(address),
            local: canonical(local),
            ear: Ear::new(id),
            since: Instant::now(),
            stirred: AtomicU64::new(coarse_millis()),
            held: AtomicUsize::new(0),
            owed: AtomicUsize::new(0),
            about: Mutex::default(),
            known: AtomicBool::new(false),
            killed: AtomicBool::new(false),
            kill: Notify::new(),
            is_blocked: AtomicBool::new(false),
            unblock: Notify::new(),
            is_told: AtomicBool::new(false),
            with_error: AtomicBool::new(false),
        });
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
        self.connections.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn awaited(&self) -> MutexGuard<'_, Awaited> {
        self.awaited.lock().unwrap_or_else(PoisonError::into_inner)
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

    /// Lets a connection that waits wait no more; whether there is one.
    pub(crate) fn unblock(&self, id: u64, with_error: bool) -> bool {
        let connections = self.connections();
        // Once for each time that it waits.
        let entry = connections.all.get(&id).filter(|entry| entry.is_blocked.swap(false, Relaxed));
        if let Some(entry) = entry {
            entry.with_error.store(with_error, Relaxed);
            entry.is_told.store(true, Relaxed);
            entry.unblock.notify_one();
        }
        entry.is_some()
    }

    /// Closes the connections that fit; how many.
    pub(crate) fn kill(&self, own: u64, filter: &KillFilter) -> usize {
        let is = |wanted: &Option<bytes::Bytes>, address: SocketAddr| {
            wanted.as_ref().is_none_or(|wanted| address.to_string().as_bytes() == &wanted[..])
        };
        let connections = self.connections();
        let fitting = connections.all.values().filter(|entry| {
            filter.kind.is_none_or(|kind| kind == entry.about().kind())
                && filter.user.as_ref().is_none_or(|user| *user == entry.about().user)
                && filter.id.is_none_or(|id| id == entry.id)
                && is(&filter.address, entry.address)
                && is(&filter.local_address, entry.local)
                && !(filter.skip_me && entry.id == own)
        });
        fitting.map(|entry| entry.kill()).count()
    }
}

impl Entry {
    /// Its line in CLIENT LIST.
    pub(crate) fn line(&self) -> String {
        let about = self.about();
        let ([held, owed], [sub, psub, ssub]) = (self.buffers(), about.topics);
        let multi = about.queued.map_or(-1, usize::cast_signed);
        format!(
            "id={} addr={} laddr={} fd=0 name={} age={} idle={} flags={} db={} \
             sub={sub} psub={psub} ssub={ssub} multi={multi} \
             qbuf={held} qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem={owed} tot-mem={} \
             events={} cmd={} user={} redir={} resp={} lib-name={} lib-ver={}\n",
            self.id,
            self.address,
            self.local,
            about.name,
            self.since.elapsed().as_secs(),
            self.idle().as_secs(),
            about.flags(self.is_blocked.load(Relaxed)),
            about.database,
            held + owed,
            if owed > 0 { "rw" } else { "r" },
            about.last_command.map_or_else(|| "NULL".to_owned(), Resolved::full_name),
            about.user,
            about.redirect(),
            if about.version == RespVersion::Resp3 { 3 } else { 2 },
            about.library,
            about.library_version,
        )
    }

    /// Since something last came in or was taken.
    pub(super) fn idle(&self) -> Duration {
        Duration::from_millis(coarse_millis().saturating_sub(self.stirred.load(Relaxed)))
    }

    /// Something came in, or was taken.
    pub(crate) fn stir(&self) {
        self.stirred.store(coarse_millis(), Relaxed);
    }

    /// So many bytes are here of requests that are not whole yet.
    pub(crate) fn holds(&self, bytes: usize) {
        self.held.store(bytes, Relaxed);
    }

    /// So many bytes of replies wait for the client.
    pub(crate) fn owes(&self, bytes: usize) {
        self.owed.store(bytes, Relaxed);
    }

    /// Bytes of requests that are not whole yet, and of replies that are not taken yet.
    pub(super) fn buffers(&self) -> [usize; 2] {
        [self.held.load(Relaxed), self.owed.load(Relaxed)]
    }

    pub(super) fn about(&self) -> About {
        self.about.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn change(&self, change: impl FnOnce(&mut About)) {
        change(&mut self.about.lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// Its name; empty for none.
    pub(crate) fn name(&self) -> String {
        self.about().name
    }

    /// Names it.
    pub(crate) fn set_name(&self, name: &[u8]) {
        self.change(|about| about.name = String::from_utf8_lossy(name).into_owned());
    }

    /// Names the client's library.
    pub(crate) fn set_library(&self, name: &[u8]) {
        self.change(|about| about.library = String::from_utf8_lossy(name).into_owned());
    }

    /// And its version.
    pub(crate) fn set_library_version(&self, version: &[u8]) {
        self.change(|about| about.library_version = String::from_utf8_lossy(version).into_owned());
    }

    /// What it asked for last, if there is such a command, and in which protocol.
    pub(crate) fn set_last(&self, command: Option<Resolved>, version: RespVersion) {
        self.change(|about| (about.last_command, about.version) = (command, version));
    }

    /// It has selected this database.
    pub(super) fn set_database(&self, database: u8) {
        self.change(|about| about.database = database);
    }

    /// It begins to wait for something to take.
    pub(super) fn blocked<'a>(&'a self, registry: &'a Registry, words: &Words) -> Blocked<'a> {
        self.is_told.store(false, Relaxed);
        self.is_blocked.store(true, Relaxed);
        registry.blocked.fetch_add(1, Relaxed);
        let is_impatient = words.patience().is_some_and(|millis| millis > 0);
        registry.impatient.fetch_add(is_impatient.into(), Relaxed);
        let (keys, gives_up) = (Vec::from_iter(words.sources().cloned()), words.gives_up());
        registry.awaited().join(&keys, gives_up);
        Blocked { entry: self, registry, keys, gives_up, is_impatient }
    }

    /// Resolves when it shall wait no more.
    pub(super) async fn unblocked(&self) -> Unblocked {
        // What came too late for the last time does not count.
        while !self.is_told.swap(false, Relaxed) {
            self.unblock.notified().await;
        }
        if self.with_error.load(Relaxed) { Unblocked::WithError } else { Unblocked::InTime }
    }

    fn kill(&self) {
        self.killed.store(true, Relaxed);
        self.kill.notify_one();
        // Between two commands it listens to that alone.
        self.ear.stir();
    }

    /// Whether it was killed.
    pub(crate) fn is_killed(&self) -> bool {
        self.killed.load(Relaxed)
    }

    /// Resolves when it is killed.
    pub(crate) async fn killed(&self) {
        while !self.is_killed() {
            self.kill.notified().await;
        }
    }
}

/// The time as of the kernel's last tick, 10 ms ago at most, which is quicker to tell than the exact
/// one (`clock_gettime(2)`, `time(7)`).
fn coarse_millis() -> u64 {
    let time = clock_gettime(ClockId::CLOCK_MONOTONIC_COARSE).expect("Linux has it since 2.6.32");
    Duration::from(time).as_millis() as u64
}

/// An IPv4 address as such, also where one socket listens for both kinds.
fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_tells_what_a_connection_does() {
        let registry = Registry::new(1, &Budgets::default());
        let address = |text: &str| text.parse().unwrap();
        let entry = registry
            .open(address("[::ffff:10.0.0.7]:41"), address("[::1]:6379"), Duration::ZERO)
            .unwrap();
        let line = entry.line();
        assert!(line.starts_with("id=1 addr=10.0.0.7:41 laddr=[::1]:6379 "), "{line}");
        assert!(line.contains(" idle=0 ") && line.contains(" cmd=NULL "), "{line}");
        let command = crate::kv::parse::resolve(&["config", "get", "a"].map(Into::into)).unwrap();
        entry.set_last(Some(command), RespVersion::Resp3);
        entry.holds(5);
        entry.owes(7);
        let line = entry.line();
        assert!(
            line.contains(" qbuf=5 ") && line.contains(" omem=7 tot-mem=12 events=rw "),
            "{line}"
        );
        assert!(line.contains(" cmd=config|get ") && line.contains(" resp=3 "), "{line}");
    }

    #[test]
    fn strangers_make_room_and_clients_do_not() {
        let registry = Registry::new(3, &Budgets::default());
        let [client, port] = ["127.0.0.1:1", "127.0.0.1:2"].map(|text| text.parse().unwrap());
        let open = || registry.open(client, port, Duration::ZERO);
        let [one, two, three] = [(); 3].map(|()| open().unwrap());
        registry.knows(&one);
        assert!(registry.open(client, port, Duration::from_secs(60)).is_none(), "all are new");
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
