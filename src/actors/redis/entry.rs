//! What others see of a connection, and how they end it or its wait.

use super::about::About;
use crate::actors::ear::Ear;
use crate::kv::parse::{ClientType, Resolved};
use crate::lock::locked;
use crate::net::resp::RespVersion;
use crate::net::socket::End;
use nix::time::{ClockId, clock_gettime};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// One connection, as others see it.
#[derive(Debug)]
pub(crate) struct Entry {
    /// Its number.
    pub id: u64,
    /// The client's address.
    pub address: End,
    /// Ours.
    pub local: End,
    /// What it gets without asking.
    pub ear: Arc<Ear>,
    pub(super) since: Instant,
    /// When something last came in or was taken, by [`coarse_millis`].
    stirred: AtomicU64,
    /// Bytes of requests that are not whole yet.
    held: AtomicUsize,
    /// Bytes of replies that the client has not taken yet.
    owed: AtomicUsize,
    about: Mutex<About>,
    /// It has shown that it is a client.
    pub(super) known: AtomicBool,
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

impl Entry {
    pub(super) fn new(id: u64, (address, local): (End, End)) -> Self {
        Self {
            id,
            address,
            local,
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
        }
    }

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
            about.flags(self.is_blocked.load(Relaxed), matches!(self.local, End::Unix(_))),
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
        locked(&self.about).clone()
    }

    pub(super) fn kind(&self) -> ClientType {
        locked(&self.about).kind()
    }

    /// Whether it listens, or waits for something to take.
    pub(super) fn is_passive(&self) -> bool {
        self.is_blocked.load(Relaxed) || self.kind() == ClientType::PubSub
    }

    pub(super) fn change(&self, change: impl FnOnce(&mut About)) {
        change(&mut locked(&self.about));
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
    pub(super) fn block(&self) {
        self.is_told.store(false, Relaxed);
        self.set_blocked(true);
    }

    /// Whether it was.
    pub(super) fn set_blocked(&self, is_blocked: bool) -> bool {
        self.is_blocked.swap(is_blocked, Relaxed)
    }

    /// Tells it to wait no more, once for each time that it waits; whether it did.
    pub(super) fn unblock(&self, with_error: bool) -> bool {
        let was_blocked = self.set_blocked(false);
        if was_blocked {
            self.with_error.store(with_error, Relaxed);
            self.is_told.store(true, Relaxed);
            self.unblock.notify_one();
        }
        was_blocked
    }

    /// Resolves when it shall wait no more.
    pub(super) async fn unblocked(&self) -> Unblocked {
        // What came too late for the last time does not count.
        while !self.is_told.swap(false, Relaxed) {
            self.unblock.notified().await;
        }
        if self.with_error.load(Relaxed) { Unblocked::WithError } else { Unblocked::InTime }
    }

    pub(super) fn kill(&self) {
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

#[cfg(test)]
pub(super) fn any_ends() -> (End, End) {
    let end = |port| End::Tcp(([127, 0, 0, 1], port).into());
    (end(1), end(2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_tells_what_a_connection_does() {
        let address = |text: &str| End::from(text.parse::<std::net::SocketAddr>().unwrap());
        let entry = Entry::new(1, (address("[::ffff:10.0.0.7]:41"), address("[::1]:6379")));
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
}
