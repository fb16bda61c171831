//! The router itself: units in flight, where they were sent, and when they are sent again.
//!
//! A unit is taken here, leaves in `sending`, and goes on in `answers`, or in `sweeps` if none comes.

mod answers;
mod outlook;
mod patience;
mod redirects;
mod rests;
mod room;
mod roundabout;
mod sending;
mod sweeps;
#[cfg(test)]
mod tests;

use super::gather::Sink;
use super::sessions::Sessions;
use super::target::Target;
use super::ticket::{Settled, Ticket, ticket};
use crate::actors::board::Board;
use crate::actors::metrics::RouterMetrics;
use crate::actors::shared::Shared;
use crate::actors::supervision::guarded;
use crate::chance::mixed;
use crate::ids::{GroupId, NodeId};
use crate::limits;
use crate::net::message::{Answer, Outcome, Refusal, Unit, UnitId, Work};
use crate::shard::Routing;
use crate::time::MonoMillis;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

/// The pause before a refused unit is sent again, milliseconds; it doubles up to the second figure.
const RETRY_MILLIS: (u64, u64) = (5, 160);
/// A large unit takes its time: so many of its bytes are waited for a millisecond longer, before it is sent
/// again and before it is given up. To send it again too early makes everything slower still.
const BYTES_PER_MILLI: usize = 1_000;
const _: () = assert!(crate::kv::parse::COMMAND_BYTES_MAX + 4096 < limits::UNIT_BYTES_MAX);
/// So much longer a page of a move is waited for, which may be large. Copies would fill the link, and its migrator asks again
/// by itself.
const PAGE_MILLIS: u64 = 30_000;
/// The pause before a unit is sent again whose bucket is between two groups, milliseconds.
const MOVING_MILLIS: u64 = 5;

/// The router that named this unit.
#[must_use]
pub fn worker_of(unit: UnitId) -> u16 {
    u16::try_from(unit.0 >> UnitId::WORKER_SHIFT).expect("sixteen bits are left")
}

/// How far a unit may travel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// To wherever the leader is, and again until the deadline (the plain port).
    Anywhere,
    /// To this node's own replica. While that knows no leader it waits, or takes a detour; once another node
    /// leads, its client is told to go there (the cluster port).
    Here,
    /// The same, but it follows the lead and its buckets itself: its client is not to be sent away.
    Onward,
}

/// See the module's first lines. Cloning gives another handle on the same router.
#[derive(Clone, Debug)]
pub struct Router(Rc<RefCell<Inner>>, Addresses);

/// Where clients find the nodes' cluster ports; nodes that are missing are where the table says.
pub type Addresses = Arc<BTreeMap<NodeId, String>>;

#[derive(Debug)]
struct Inner {
    shared: Arc<Shared>,
    worker: u16,
    sessions: Sessions,
    flights: BTreeMap<UnitId, Box<Flight>>,
    /// Those that wait for long where they were sent: see `rests`.
    resting: BTreeMap<UnitId, Box<Flight>>,
    is_looking: bool,
    /// The last unit that was to go before the newer writes to a group: see `room`.
    firsts: BTreeMap<GroupId, UnitId>,
    /// Since when groups have carried out nothing, though a unit was held up.
    unheard: BTreeMap<GroupId, MonoMillis>,
    patience: patience::Patience,
    last_unit: u64,
    outgoing: BTreeMap<Destination, Vec<Unit>>,
    flush_scheduled: bool,
    sweeping: bool,
    /// When the flights were looked through last, or began to be.
    swept_at: MonoMillis,
    /// What `Peers::held_up` said then.
    held_up: BTreeMap<NodeId, u64>,
    moving: Moving,
    /// Copies of what is shared, as of `revision`.
    revision: u64,
    routing: Option<Arc<Routing>>,
    nodes: Vec<NodeId>,
    boards: BTreeMap<GroupId, Arc<Board>>,
    counters: RouterMetrics,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Destination {
    Here(GroupId),
    Peer(NodeId),
    /// By way of this node, since the leader is out of reach.
    Through(NodeId),
}

#[derive(Debug)]
struct Flight {
    target: Target,
    work: Work,
    mode: Mode,
    sink: Sink,
    bytes: usize,
    is_read: bool,
    /// Who may answer it, if it is a read.
    observer: Observer,
    /// The group under whose session its writes were numbered.
    numbered: Option<GroupId>,
    deadline: MonoMillis,
    /// By how much that was put off, milliseconds.
    put_off: u64,
    /// For so long slow frames have kept back the answer to its last sending, milliseconds. It may take as much more.
    held_up: u64,
    place: Place,
    /// Where it was sent last.
    asked: Option<NodeId>,
    /// Sendings that have not been answered: any of them may have been, or may still be, carried out.
    open: u32,
    pause_millis: u64,
    /// Times that it was sent on because its bucket had moved.
    redirects: u32,
    /// The newest reason why it was not carried out.
    refusal: Option<Refusal>,
}

/// What an observer here has to do with a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Observer {
    /// It may be asked, if there is one.
    MayAnswer,
    /// It was asked.
    Asked,
    /// It could not answer: the leader is asked.
    GaveUp,
}

impl Flight {
    fn reads_keys(&self) -> bool {
        self.is_read && matches!(self.work, Work::Keys(_))
    }

    /// It waits for its bucket to be somewhere.
    fn awaits_bucket(&self) -> bool {
        self.redirects > 0 && matches!(self.place, Place::Waiting(_))
    }

    /// Whether its answer is to come over the connection to this peer.
    fn was_sent_to(&self, peer: NodeId) -> bool {
        matches!(self.place, Place::Sent(Destination::Peer(to) | Destination::Through(to), _) if to == peer)
    }

    /// Whether it was taken so long ago.
    fn has_waited(&self, millis: u64, now: MonoMillis) -> bool {
        let timeout = timeout_millis() + extra_millis(&self.work, self.bytes);
        now.0.saturating_add(timeout) >= self.deadline.0.saturating_add(millis)
    }

    /// The observer that was asked does not answer: wherever the read came in, the leader does.
    fn give_up_observer(&mut self) {
        if self.observer == Observer::Asked {
            (self.observer, self.mode) = (Observer::GaveUp, Mode::Anywhere);
        }
    }
}

/// Units that wait for their bucket to be somewhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Moving {
    /// There may be none.
    None,
    /// There are some since a moment ago.
    Wanted,
    /// They are sent again every few milliseconds.
    LookedAfter,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    /// To be sent when this time has come.
    Waiting(MonoMillis),
    /// Sent.
    Sent(Destination, MonoMillis),
}

impl Router {
    /// A router for one worker thread.
    #[must_use]
    pub fn new(shared: Arc<Shared>, worker: u16, client: u64) -> Self {
        let inner = Inner {
            shared,
            worker,
            sessions: Sessions::new(client),
            flights: BTreeMap::new(),
            resting: BTreeMap::new(),
            is_looking: false,
            firsts: BTreeMap::new(),
            unheard: BTreeMap::new(),
            patience: patience::Patience::default(),
            last_unit: UnitId::before_first(worker, mixed(client)),
            outgoing: BTreeMap::new(),
            flush_scheduled: false,
            sweeping: false,
            swept_at: MonoMillis(0),
            held_up: BTreeMap::new(),
            moving: Moving::None,
            revision: 0,
            routing: None,
            nodes: Vec::new(),
            boards: BTreeMap::new(),
            counters: RouterMetrics::new(),
        };
        Self(Rc::new(RefCell::new(inner)), Addresses::default())
    }

    /// The same router, for clients that find the nodes at these addresses.
    #[must_use]
    pub fn published_at(&self, addresses: Addresses) -> Self {
        Self(self.0.clone(), addresses)
    }

    /// Where this router's clients find the nodes, as far as that is not where the table says.
    #[must_use]
    pub fn addresses(&self) -> &Addresses {
        &self.1
    }

    /// What all threads share.
    #[must_use]
    pub fn shared(&self) -> Arc<Shared> {
        self.0.borrow().shared.clone()
    }

    /// Sends units on their way. They leave at the end of this turn of the event loop.
    pub fn submit(
        &self,
        units: impl IntoIterator<Item = (Target, Work), IntoIter: ExactSizeIterator>,
        mode: Mode,
    ) -> Ticket {
        self.submit_as(|id| id, units, mode)
    }

    /// The same under the names that `name` makes of new ones.
    pub(in crate::actors) fn submit_as(
        &self,
        mut name: impl FnMut(UnitId) -> UnitId,
        units: impl IntoIterator<Item = (Target, Work), IntoIter: ExactSizeIterator>,
        mode: Mode,
    ) -> Ticket {
        let units = units.into_iter();
        let (ticket, promises) = ticket(units.len());
        let mut inner = self.fresh();
        let now = inner.shared.mono();
        for ((target, mut work), promise) in units.zip(promises) {
            inner.renew(&mut work);
            let id = name(inner.name());
            inner.admit(id, target, work, mode, Sink::Asker(promise), now);
        }
        drop(inner);
        self.schedule_flush();
        ticket
    }

    /// Answers have come in. A panic over one of them does not keep the others from their askers.
    pub fn answered(&self, answers: Vec<Answer>) {
        let now = self.0.borrow().shared.mono();
        for answer in answers {
            self.guarded("an answer", |inner| inner.answered(answer, now));
        }
        self.schedule_moving();
        self.schedule_flush();
    }

    /// The connection to a peer is gone, and with it what was on its way.
    pub fn disconnected(&self, peer: NodeId) {
        self.guarded("a lost connection", |inner| inner.disconnected(peer, inner.shared.mono()));
        self.schedule_sweep();
    }

    /// Runs one piece of work; `false` when it panicked. Whatever is left half done then concerns one
    /// unit, or units that the sweep looks after: nothing is called "not done" that may have been sent.
    fn guarded(&self, what: &str, work: impl FnOnce(&mut Inner)) -> bool {
        match guarded(|| work(&mut self.0.borrow_mut())) {
            Ok(()) => true,
            Err(panicked) => {
                tracing::error!("the router panicked over {what}: {}", panicked.0);
                false
            }
        }
    }

    fn schedule_flush(&self) {
        let mut inner = self.0.borrow_mut();
        if inner.flush_scheduled || inner.outgoing.is_empty() {
            drop(inner);
            self.schedule_sweep();
            return;
        }
        inner.flush_scheduled = true;
        drop(inner);
        let router = self.clone();
        tokio::task::spawn_local(async move {
            // Behind everything that is ready now: that is the batch.
            tokio::task::yield_now().await;
            router.guarded("what is to be sent", Inner::flush);
            router.schedule_sweep();
        });
    }
}

impl Inner {
    /// Makes of its commands those that all nodes know by now.
    fn renew(&self, work: &mut Work) {
        if let Work::Keys(asks) = work {
            let level = self.level();
            asks.iter_mut().for_each(|ask| ask.command.renew(level));
        }
    }

    fn disconnected(&mut self, peer: NodeId, now: MonoMillis) {
        self.rouse(|flight| flight.was_sent_to(peer));
        for flight in self.flights.values_mut().filter(|flight| flight.was_sent_to(peer)) {
            flight.place = Place::Waiting(now);
        }
    }

    /// The node where a unit was sent does not lead its group, or cannot be asked.
    fn asked_in_vain(&self, id: UnitId, named: Option<NodeId>) {
        let Some(flight) = self.flights.get(&id) else { return };
        let asked = match flight.place {
            Place::Sent(Destination::Peer(peer), _) => peer,
            Place::Sent(Destination::Here(_), _) => self.shared.node,
            Place::Waiting(_) | Place::Sent(Destination::Through(_), _) => return,
        };
        if let Some(group) = self.group(flight.target) {
            self.shared.asked_in_vain(group, asked, named);
        }
    }

    /// Sends a unit on its way, unless it is refused at once.
    fn admit(
        &mut self,
        id: UnitId,
        target: Target,
        work: Work,
        mode: Mode,
        sink: Sink,
        now: MonoMillis,
    ) {
        let bytes = work.bytes();
        let refusal = if bytes > limits::UNIT_BYTES_MAX {
            Some(Refusal::TooLarge)
        } else if self.shared.take_request_bytes(bytes) {
            None
        } else {
            Some(Refusal::Busy)
        };
        if let Some(refusal) = refusal {
            return sink.settle(Settled::from(Outcome::NotDone(refusal)));
        }
        let rest = rest_millis(&work);
        let deadline = MonoMillis(now.0 + timeout_millis() + extra_millis(&work, bytes) + rest);
        let flight = Flight {
            target,
            is_read: work.is_read(),
            // Who waits is told in turn, and that the leader alone knows.
            observer: if rest > 0 { Observer::GaveUp } else { Observer::MayAnswer },
            work,
            mode,
            sink,
            bytes,
            numbered: None,
            deadline,
            put_off: 0,
            held_up: 0,
            place: Place::Waiting(now),
            asked: None,
            open: 0,
            pause_millis: RETRY_MILLIS.0,
            redirects: 0,
            refusal: None,
        };
        self.flights.insert(id, Box::new(flight));
        self.send(id, now);
    }

    fn insert(&mut self, flight: Flight) -> UnitId {
        let id = self.name();
        self.flights.insert(id, Box::new(flight));
        id
    }

    fn name(&mut self) -> UnitId {
        self.last_unit += 1;
        UnitId(self.last_unit)
    }

    fn settle(&mut self, id: UnitId, outcome: Outcome) {
        let Some(flight) = self.flights.remove(&id) else { return };
        self.shared.give_request_bytes(flight.bytes);
        if let Some(group) = flight.numbered {
            if let Outcome::Done(replies) = &outcome {
                self.sessions.answered(group, &flight.work, replies);
            }
            self.sessions.settle(group, &flight.work);
        }
        let group = self.group(flight.target);
        if let (Outcome::Done(_), Work::Keys(_), Some(group)) = (&outcome, &flight.work, group) {
            self.unheard.remove(&group);
        }
        let hint = match (&outcome, group) {
            (Outcome::Done(_), _) => None,
            (_, Some(group)) => Some(format!("group {group}")),
            (_, None) => Some("no group owns this bucket yet".into()),
        };
        let keeper = match (&flight.work, flight.place) {
            (Work::Piece(_), Place::Sent(Destination::Here(_) | Destination::Peer(_), _)) => {
                group.zip(flight.asked).map(|(group, node)| Target::Replica(group, node))
            }
            _ => None,
        };
        flight.sink.settle(Settled { outcome, hint, keeper });
    }
}

fn timeout_millis() -> u64 {
    u64::try_from(limits::REQUEST_TIMEOUT.as_millis()).expect("a time-out is short")
}

/// How much longer a unit of so many bytes may take.
fn extra_millis(work: &Work, bytes: usize) -> u64 {
    if matches!(work, Work::Look(_)) { PAGE_MILLIS } else { (bytes / BYTES_PER_MILLI) as u64 }
}

/// "Not done" is said only when no sending of it is left that could still be carried out.
fn not_done(flight: &Flight, refusal: Refusal) -> Outcome {
    if flight.open > 0 && !flight.is_read { Outcome::Unknown } else { Outcome::NotDone(refusal) }
}

/// How long a unit may rest where it was sent.
fn rest_millis(work: &Work) -> u64 {
    match work {
        Work::Await(wait) => wait.millis,
        _ => 0,
    }
}
