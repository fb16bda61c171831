//! The group driver: one replica's Raft core, the units that wait for it, and the rules that join them
//! with the disk, the peers and the state machine. A plain struct: it is told what happened, with the
//! time, and says what it wants done. The actor around it has nothing to decide.
//!
//! A unit becomes an entry in `units`, which is written and applied by `readys`; `care` looks after lead and members,
//! `expiry` after keys that are due, `offers` after snapshots; `standing` answers questions.
//!
//! What must always hold:
//! - a message that promises something leaves only after the sync that covers it;
//! - only entries that this replica itself has synced are handed to the state machine, in order, once;
//! - a unit is one entry or none, so it is done as a whole or not at all;
//! - whatever is told "not done" can never be done later.

mod care;
mod expiry;
mod offers;
mod readys;
mod standing;
mod units;

use super::backlog::Backlog;
use super::caretaker::Caretaker;
use super::clock::StampClock;
use super::event::{Applied, ApplyItem, Effects, Event, Fullness, Lead, Leaver, Now, ReplyTo};
use super::freshness::Freshness;
use super::line::Line;
use super::log_span::LogSpan;
use super::memberships::Memberships;
use super::neighbours::Neighbours;
use super::passing::Passing;
use super::payload::PayloadKind;
use super::proposals::Proposals;
use super::reads::Reads;
use super::receivers::Receivers;
use super::tidying::Tidying;
use super::window::Window;
use crate::controls::{Control, active};
use crate::ids::{Generation, GroupId, Incarnation, Index, NodeId, ReadyNumber, Term};
use crate::limits;
use crate::net::message::{Refusal, Unit};
use crate::raft::{Message, MessageBody, Raft, ReadContext, Ready, StepError};
use crate::time::{MonoMillis, UnixMillis};
use std::collections::{BTreeMap, VecDeque};

/// How long the leader waits for a tick entry that expires keys before it proposes another.
const DUE_RETRY_MILLIS: u64 = 1_000;
/// When a lease has ended before its reads were answered, reads ask a quorum for so long: the next one would end too.
const LEASE_PAUSE_MILLIS: u64 = limits::REQUEST_TIMEOUT.as_millis() as u64;
/// So much log a replica keeps even if nobody is known to need it, bytes: a follower that is away for
/// some seconds finds what it has missed, and so does everybody if this replica leads next.
const LOG_FLOOR_BYTES: u64 = limits::LOG_KEPT_BYTES_MAX / 4;
/// With so many units under way, many share each message: thrift saves nothing then, and the quicker of two busy
/// followers is worth having.
const CROWD_UNITS: usize = 64;

/// See the module's first lines.
#[derive(Debug)]
pub struct Driver {
    group: GroupId,
    node: NodeId,
    generation: Generation,
    kind: PayloadKind,
    raft: Raft,
    /// The last one, which was carried out: its lists are used again.
    ready: Ready,
    lead: Lead,
    clock: StampClock,
    /// Units that wait for those of other clients, before they are queued.
    line: Line,
    /// Units that wait to be put into an entry.
    queued: VecDeque<(ReplyTo, Unit)>,
    proposals: Proposals,
    window: Window,
    reads: Reads,
    /// Readys whose writes are not yet synced: what to send when they are.
    unsynced: VecDeque<Unsynced>,
    /// The newest entry handed to the apply thread.
    handed_over: Index,
    /// An entry that its log lacked, though its leader said that it had acknowledged it.
    missed: Index,
    backlog: Backlog,
    /// Until then no read goes by lease.
    leases_from: MonoMillis,
    next_due: Option<UnixMillis>,
    /// The entry that was applied last has left keys whose time has come.
    is_sweep_cut: bool,
    tidying: Tidying,
    /// The last entry of the leaders before this one.
    inherited: Index,
    /// When the last entry with a time was proposed: each expires what is due.
    stamped_at: Option<MonoMillis>,
    /// The entry that will expire what is due, and when it was proposed.
    due_entry: Option<(Index, MonoMillis)>,
    /// Questions of peers that wait for it, each with its index from the end of their turn on.
    questions: Vec<(Message, Option<Index>)>,
    /// How far the group's time is ahead of the voters' clocks, as the apply thread was told.
    ahead: i64,
    /// Under which name writes wait for other groups, and until when at most.
    held: Option<(u64, MonoMillis)>,
    disk: Fullness,
    /// The cluster's feature level.
    level: u32,
    /// See [`Driver::set_value_limit`].
    value_limit: Option<u32>,
    stopping: bool,
    /// Whether the lead is on its way to another replica.
    passing: Passing,
    /// The term in which this replica was last told by its leader to take over, and by whom.
    given: Option<(Term, NodeId)>,
    /// Ticks that it has led while it was behind with the entries of the leaders before.
    burdened_ticks: u32,
    /// The leader that said last that it is so, and when.
    burdened_peer: Option<(NodeId, MonoMillis)>,
    /// When it last gave up the lead because its state could not be read.
    unreadable_at: Option<MonoMillis>,
    neighbours: Neighbours,
    /// Up to when the core has counted time.
    ticked_at: Option<MonoMillis>,
    log: LogSpan,
    log_floor: u64,
    /// See [`Driver::set_thrift`].
    thrift_millis: u64,
    log_worth: u64,
    receivers: Receivers,
    /// Up to where the state was last said to be synced.
    state_on_disk: Index,
    memberships: Memberships,
    caretaker: Caretaker,
    /// When the caretaker is asked again, and whether it has something to do.
    care_at: MonoMillis,
    caring: bool,
    /// Who asked to be let go, by the read that will confirm that it may.
    leaving: BTreeMap<ReadContext, Leaver>,
    last_leaving: u64,
    freshness: Freshness,
}

#[derive(Debug)]
struct Unsynced {
    number: ReadyNumber,
    writes: bool,
    messages: Vec<Message>,
}

impl Driver {
    /// A driver over a core that was just restored, whose state machine stands at `applied`, and whose log has
    /// pieces of these `sizes`: last index and bytes.
    #[must_use]
    pub fn new(
        group: GroupId,
        node: NodeId,
        generation: Generation,
        kind: PayloadKind,
        raft: Raft,
        applied: Applied,
        sizes: &[(Index, u64)],
    ) -> Self {
        let status = raft.status();
        Self {
            group,
            node,
            generation,
            kind,
            lead: Lead { group, role: status.role, leader: status.leader, term: status.term },
            memberships: Memberships::new(applied.index.max(status.base), status.membership),
            raft,
            ready: Ready::default(),
            clock: StampClock::new(applied.time),
            line: Line::default(),
            queued: VecDeque::new(),
            proposals: Proposals::default(),
            reads: Reads::default(),
            unsynced: VecDeque::new(),
            handed_over: applied.index,
            missed: Index(0),
            backlog: Backlog::default(),
            leases_from: MonoMillis(0),
            next_due: applied.next_due,
            is_sweep_cut: false,
            tidying: Tidying::new(applied.has_litter),
            inherited: Index(0),
            stamped_at: None,
            window: Window::default(),
            due_entry: None,
            questions: Vec::new(),
            ahead: 0,
            held: None,
            disk: Fullness::Roomy,
            level: 0,
            value_limit: None,
            stopping: false,
            passing: Passing::No,
            given: None,
            burdened_ticks: 0,
            burdened_peer: None,
            unreadable_at: None,
            neighbours: Neighbours::new(group, node),
            ticked_at: None,
            log: LogSpan::of(sizes),
            log_floor: LOG_FLOOR_BYTES,
            thrift_millis: 0,
            log_worth: 0,
            receivers: Receivers::default(),
            state_on_disk: Index(0),
            caretaker: Caretaker::default(),
            care_at: MonoMillis(0),
            caring: false,
            leaving: BTreeMap::new(),
            last_leaving: 0,
            freshness: Freshness::default(),
        }
    }

    /// Keeps at least so many bytes of log, whoever needs them; 64 MiB unless this is called. With 0
    /// the log goes as soon as nobody known to be there needs it.
    pub fn set_log_floor(&mut self, bytes: u64) {
        self.log_floor = bytes;
    }

    /// Keeps up to so many bytes of log for a follower that is heard, if that is more than
    /// `LOG_KEPT_BYTES_MAX`. What is written while it takes a snapshot must be there afterwards, or it
    /// needs the next one, for ever.
    pub fn set_log_worth(&mut self, bytes: u64) {
        self.log_worth = bytes;
    }

    /// The pause of [`Raft::set_thrift`] while few units are under way; 0 unless this is called.
    pub fn set_thrift(&mut self, millis: u64) {
        self.thrift_millis = millis;
    }

    /// The cluster's feature level, by which entries are written.
    pub fn set_level(&mut self, level: u32) {
        self.level = level;
    }

    /// Bytes of the largest value, if another limit was set than the group began with.
    pub fn set_value_limit(&mut self, bytes: Option<u32>) {
        self.value_limit = bytes;
    }

    /// Takes an event in, and says what is to be done.
    pub fn handle(&mut self, event: Event, now: Now, out: &mut Effects) {
        self.raft.set_clock(now.mono.0);
        self.catch_up(now.mono);
        let mut witnessed = None;
        match event {
            Event::Tick => {
                self.tick(now, out);
                self.shorten_log(now.mono, out);
            }
            Event::Peer(disk, messages) => self.step(disk, messages, now, out),
            // The turn sees to it.
            Event::Alarm => {}
            Event::LeaseLate => self.leases_from = MonoMillis(now.mono.0 + LEASE_PAUSE_MILLIS),
            Event::Units(from, units) => self.take(from, units, now, out),
            Event::Witnessed(from, witness, units) => {
                witnessed = self.witnessed(from, witness);
                self.take(ReplyTo::Node(from), units, now, out);
            }
            Event::Overdue(reads) => self.reads.gather_again(reads),
            Event::Called(calls) => calls.into_iter().for_each(|call| self.line.expect(call)),
            Event::Persisted(generation, number) if generation == self.generation => {
                self.persisted(number, out);
            }
            Event::Applied(applied) if applied.generation == self.generation => {
                self.applied(applied, now.mono);
            }
            Event::Fetched { generation, peer, entries } if generation == self.generation => {
                self.raft.fetched(peer, entries);
            }
            Event::Persisted(..) | Event::Applied(_) | Event::Fetched { .. } => {}
            Event::Unreadable(peer) => {
                self.raft.fetched(peer, Vec::new());
                self.raft.send_snapshot(peer);
            }
            Event::StatePersisted(index) => self.state_persisted(index, now.mono, out),
            Event::SnapshotSent { peer, installed } => self.raft.report_snapshot(peer, installed),
            Event::StateUnreadable => self.let_another_read(now.mono),
            Event::SnapshotInstalled(meta, applied) => {
                self.snapshot_installed(meta, applied, now.mono, out);
            }
            Event::SnapshotOffered(offer) => self.snapshot_offered(offer, out),
            // While it sleeps nothing is on its way that could be lost.
            Event::Unreachable(_) if self.raft.is_quiet() => {}
            Event::Unreachable(peer) => self.raft.report_unreachable(peer),
            Event::Transfer(to) => self.transfer(to, now.mono),
            Event::Burdened(leader) => self.burdened_peer = Some((leader, now.mono)),
            Event::Change { token, change } => {
                out.changes.push((token, self.raft.propose_change(&change)));
            }
            Event::Wish(wish) => {
                self.caretaker.wishes(wish);
                self.care_at = now.mono;
            }
            Event::Arrived { node, disk } => self.arrived(node, disk, now.mono),
            Event::Leaving { node, disk, forgotten, request } => {
                if forgotten {
                    self.caretaker.forgotten(node, disk, now.mono);
                    self.care_at = now.mono;
                }
                if active(Control::FarewellUnasked) && !self.raft.membership().holds(node, disk) {
                    out.farewells.push(Leaver { node, disk, request });
                }
                self.let_go(Leaver { node, disk, request });
            }
            Event::Disk(fullness) => self.disk = fullness,
            Event::Level(level) => self.set_level(level),
            Event::Measure => self.freshness.ask(&mut self.raft),
            Event::Helpers { observers, secretaries } => {
                self.raft.set_observers(&observers);
                self.raft.set_secretaries(&secretaries);
            }
            Event::Stop => {
                (self.stopping, self.passing) = (true, Passing::No);
                self.raft.step_down();
            }
            Event::Health { health, spread_ticks } => {
                self.neighbours.learn(&mut self.raft, health, spread_ticks);
            }
            Event::LeadEnded { leader, term } => {
                self.neighbours.lead_ended(&mut self.raft, leader, term);
            }
        }
        self.care(now);
        self.turn(now, witnessed, out);
        self.neighbours.keep_watch(&mut self.raft);
    }

    /// A core that sleeps is not ticked, but it promised things for so many ticks.
    fn catch_up(&mut self, now: MonoMillis) {
        let tick = u64::try_from(limits::TICK.as_millis()).expect("a tick is short");
        let missed = self.ticked_at.map_or(0, |at| now.since(at)) / tick;
        if self.raft.is_quiet() && missed > 0 {
            for _ in 0..missed.min(u64::from(limits::ELECTION_TICKS)) {
                self.raft.tick();
            }
            self.ticked_at = Some(now);
        }
    }

    fn tick(&mut self, now: Now, out: &mut Effects) {
        if !self.raft.is_quiet() {
            self.raft.tick();
            self.neighbours.ticked(&mut self.raft);
            self.ticked_at = Some(now.mono);
        }
        self.look_at_backlog(now.mono, out);
        if self.raft.is_observer() && self.reads.have_waited(self.handed_over, now.mono) {
            self.reads.abandon(Refusal::NotLeader(self.lead.leader), &mut out.answers);
        }
        // An entry whose lead was lost may never come: do not wait for it for ever.
        if self.due_entry.is_some_and(|(_, at)| now.mono.since(at) > DUE_RETRY_MILLIS) {
            self.due_entry = None;
        }
    }

    fn step(&mut self, disk: Incarnation, messages: Vec<Message>, now: Now, out: &mut Effects) {
        for message in messages {
            let is_stranger = !self.raft.membership().means(message.from, Some(disk));
            if is_stranger && message.counts_for_sender() {
                // Under that name the group knows another disk: this one has promised nothing.
                out.rejected += 1;
                continue;
            }
            if self.is_early(&message, now) {
                self.questions.push((message, None));
                continue;
            }
            let told = (message.body == MessageBody::TimeoutNow).then_some(message.from);
            if self.backlog.is_behind() && told.is_some_and(|leader| self.neighbours.is_fit(leader))
            {
                // Declined: its leader is fit to lead on.
                continue;
            }
            self.neighbours.admit(&mut self.raft, self.kind, self.level, &message);
            match self.raft.step(message) {
                // It stands for election, in a term of its own.
                Ok(()) if told.is_some() && self.raft.leader().is_none() => {
                    self.given = told.map(|leader| (self.raft.term(), leader));
                    self.passing = Passing::Between { since: now.mono };
                }
                Ok(()) => {}
                Err(
                    error @ (StepError::LogForgotten { .. }
                    | StepError::ConflictsWithCommitted { .. }),
                ) => {
                    if let StepError::LogForgotten(index) = error {
                        self.missed = index;
                    }
                    out.alarms.push(error);
                }
                Err(_) => out.rejected += 1,
            }
        }
        if !self.neighbours.own_disk_is_slow() {
            self.raft.answer_by_lease(now.mono.0);
        }
    }

    /// Ends a turn: units into entries, reads to the core, and the core's wishes carried out. `witnessed`: the
    /// reads that have come with it need no round, and may be answered from this index on.
    fn turn(&mut self, now: Now, mut witnessed: Option<Index>, out: &mut Effects) {
        self.line.pass_over(now.mono, &mut self.queued);
        let is_crowded = self.units_under_way() >= CROWD_UNITS;
        self.raft.set_thrift(if is_crowded { 0 } else { self.thrift_millis });
        let mut ready = std::mem::take(&mut self.ready);
        loop {
            self.pass_on(now.mono);
            self.expire_due(now);
            self.pass_questions(now, out);
            self.propose_queued(now, out);
            self.ask_reads(now, witnessed.take(), out);
            if !self.raft.has_ready() {
                break;
            }
            self.raft.ready_into(&mut ready);
            self.carry_out(&mut ready, now.mono, out);
        }
        self.ready = ready;
        self.raft.release_entries();
        let reads = self.reads.take_ready(self.handed_over);
        if !reads.is_empty() {
            let clock = self.time(now).unwrap_or_default();
            out.apply.push(ApplyItem::Reads { reads, clock, until: None });
        }
    }
}
