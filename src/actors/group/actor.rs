//! The group actor: a shell around the driver. It carries events in and effects out, survives panics by
//! building the driver anew from the store, and decides nothing.
//!
//! A driver is made in `building`, begins and ends in `lives`; what it decides is carried out in `effects`; its time
//! is in `timing`.
//!
//! Mailbox: `limits::GROUP_MAILBOX` messages, each a batch. When it is full, a peer's batch is dropped
//! and counted (Raft sends again), a client's batch is answered "busy, not done" by whoever tried to send it;
//! completions of this node's own threads are always accepted, since their number is bounded by
//! the work handed out.

mod effects;
mod figures;
mod lives;
mod timing;

use super::building::{Core, GroupSeed};
use super::era::Line;
use super::event::{Effects, Event, Lead, ReplyTo};
use super::message::GroupMessage;
use crate::actors::apply::Failure;
use crate::actors::metrics::GroupMetrics;
use crate::actors::outbox::Outbox;
use crate::actors::supervision::{Restarts, guarded};
use crate::ids::{Era, Generation, Incarnation, Index, NodeId};
use crate::limits;
use crate::net::message::{Answer, Outcome, Refusal, Witness};
use crate::net::seldom::Seldom;
use crate::raft::{self, Role};
use crate::rows::RowGeneration;
use crate::time::{MonoMillis, UnixMillis};
use actix::prelude::*;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// See the module's first lines.
pub struct GroupActor {
    pub(super) seed: GroupSeed,
    outbox: Outbox,
    pub(super) metrics: GroupMetrics,
    pub(super) generation: Generation,
    pub(super) core: Option<Core>,
    restarts: Restarts,
    pause: Option<Duration>,
    effects: Effects,
    /// The newest life of rows that a snapshot was ever written to: it may be on its way to the
    /// store still when the driver is built anew.
    pub(super) newest_rows: RowGeneration,
    /// The disk by which the replica is known, as the last build has found it, also one that failed.
    found_disk: Rc<Cell<Option<Incarnation>>>,
    last_tick: Option<MonoMillis>,
    /// The Raft clock, while the replica is awake.
    ticking: Option<SpawnHandle>,
    /// The earliest time for which a timer is set, to send what the driver keeps back.
    thrift_alarm: Option<MonoMillis>,
    /// Ticks until the metrics are published again.
    metrics_in: u32,
    /// Work was handed to the apply thread since the last tick that did not wake it.
    apply_unhurried: bool,
    /// The median of the voters' clocks, and when it was taken.
    median: Option<(MonoMillis, Option<UnixMillis>)>,
    /// It is being destroyed, or is.
    gone: bool,
    /// The group's era.
    pub(super) line: Line,
    /// An era that was told before this replica knew its own.
    pub(super) heard_era: Option<Era>,
    /// Its leader lacked what is committed here.
    contradictions: Seldom,
    /// A snapshot came while the disk was nearly full.
    pub(super) snapshots_without_room: Seldom,
    /// How far the snapshot reaches that was offered last.
    pub(super) offered: Index,
    /// When peers of an earlier era were last told so.
    pub(super) told_era: BTreeMap<NodeId, MonoMillis>,
}

impl GroupActor {
    /// A replica that will be built when the actor starts.
    #[must_use]
    pub fn new(seed: GroupSeed, outbox: Outbox) -> Self {
        let metrics = GroupMetrics::new(seed.group);
        Self {
            seed,
            outbox,
            metrics,
            generation: Generation(0),
            core: None,
            restarts: Restarts::default(),
            pause: None,
            effects: Effects::default(),
            newest_rows: RowGeneration(0),
            found_disk: Rc::default(),
            last_tick: None,
            ticking: None,
            thrift_alarm: None,
            metrics_in: 0,
            apply_unhurried: false,
            median: None,
            gone: false,
            line: Line::Unknown,
            heard_era: None,
            contradictions: Seldom::default(),
            snapshots_without_room: Seldom::default(),
            offered: Index(0),
            told_era: BTreeMap::new(),
        }
    }

    /// Starts the actor, supervised, on an arbiter.
    #[must_use]
    pub fn start_on(arbiter: &ArbiterHandle, seed: GroupSeed) -> Addr<Self> {
        Supervisor::start_in_arbiter(arbiter, move |_| {
            let outbox = Outbox::of_this_thread(&seed.shared);
            Self::new(seed, outbox)
        })
    }

    pub(super) fn run(&mut self, event: Event, context: &mut Context<Self>) {
        let now = self.now();
        let Some(core) = &mut self.core else {
            self.refuse(event);
            return;
        };
        if matches!(event, Event::StatePersisted(_)) {
            // A log that is larger than the state is worth less than a snapshot.
            let room = self.seed.shared.disk.room.load(Relaxed);
            core.driver.set_log_worth(self.seed.board.stats().bytes.min(room / 2));
        }
        core.driver.set_value_limit(self.seed.shared.policies.value_limit());
        let is_health = matches!(event, Event::Health { .. });
        let effects = &mut self.effects;
        let handled = guarded(|| core.driver.handle(event, now, effects));
        match handled.and_then(|()| guarded(|| self.carry_out(context))) {
            Ok(()) => {
                if let Some(Core { driver, disk, .. }) = self.core.as_mut() {
                    let (board, era, disk) = (&self.seed.board, self.line.era(), *disk);
                    // In time: the outbox sends only when this turn is over.
                    board.set_witness(driver.witness().map(|term| Witness { era, disk, term }));
                    board.set_observes(driver.can_observe());
                    board.lags.store(driver.lags(), Relaxed);
                    board.lacks_room.store(driver.lacks_room(), Relaxed);
                    board.awaits_snapshot.store(driver.lacks(self.offered), Relaxed);
                    if let Some(is_fresh) = driver.is_fresh() {
                        board.fresh.store(is_fresh, Relaxed);
                    }
                } else {
                    self.seed.board.set_observes(false);
                }
                self.keep_time(context);
                self.set_thrift_alarm(now.mono, context);
                // A leader sleeps on when a follower dies, and no tick would tell of it.
                if is_health && self.seed.board.leads() {
                    self.publish_metrics();
                }
            }
            Err(panicked) => self.died(&format!("it panicked: {}", panicked.0), context),
        }
    }

    /// Tells who leads; the peers are told if it is this replica no more.
    pub(super) fn publish(&self, lead: Lead) {
        let (board, shared) = (&self.seed.board, &self.seed.shared);
        if board.leads() && lead.role != Role::Leader {
            let term = crate::ids::Term(board.term());
            shared.watch().lead_ended(self.seed.group, term, shared.mono());
        }
        board.publish(lead);
        shared.life.lead_changes.fetch_add(1, Relaxed);
    }

    /// While there is no driver, clients are told so, and peers are left to send again.
    fn refuse(&self, event: Event) {
        match event {
            Event::Units(to, units) => {
                let answer = |unit: crate::net::message::Unit| Answer {
                    unit: unit.id,
                    outcome: Outcome::NotDone(Refusal::NoReplica),
                };
                self.seed.shared.deliver(to, units.into_iter().map(answer).collect());
            }
            Event::Witnessed(from, _, units) => {
                self.refuse(Event::Units(ReplyTo::Node(from), units));
            }
            Event::Overdue(reads) => {
                self.seed.shared.deliver_all(reads.iter().map(|read| read.not_read()).collect());
            }
            Event::Peer(_, messages) => self.overhear(&messages),
            _ => {}
        }
    }

    /// A replica that takes no part still sees who leads, so that requests find there from here.
    fn overhear(&self, messages: &[raft::Message]) {
        use raft::MessageBody::{Append, Heartbeat};
        let board = &self.seed.board;
        for message in messages {
            let leads = matches!(message.body, Append { .. } | Heartbeat { .. });
            let news = message.term.0 > board.term() || board.leader().is_none();
            if leads && news && message.term.0 >= board.term() {
                let (group, term) = (self.seed.group, message.term);
                let leader = Some(message.from);
                self.publish(Lead { group, role: Role::Follower, leader, term });
            }
        }
    }

    pub(super) fn set_line(&mut self, line: Line) {
        self.line = line;
        self.seed.board.set_era(line.era());
    }

    fn take(&mut self, message: GroupMessage, context: &mut Context<Self>) {
        match message {
            GroupMessage::Event(Event::Witnessed(from, witness, units))
                if self.line != Line::In(witness.era) =>
            {
                self.run(Event::Units(ReplyTo::Node(from), units), context);
            }
            GroupMessage::Event(event) => self.run(event, context),
            GroupMessage::Peer { from, era, disk, messages } => {
                if self.is_of_era(from, era, context) {
                    self.run(Event::Peer(disk, messages), context);
                }
            }
            GroupMessage::LeftBehind(era, leader) => self.left_behind(era, leader, context),
            GroupMessage::Stand(reply) => self.stand(reply),
            GroupMessage::Recover(token, era, reply) => self.recover(&token, era, reply, context),
            GroupMessage::Snapshot(from, frame) => self.snapshot_frame(from, frame, context),
            GroupMessage::Installed(generation, arrival, installed)
                if generation == self.generation =>
            {
                self.installed(arrival, installed, context);
            }
            GroupMessage::View(needed, generation, view, turn) if generation == self.generation => {
                self.transfer(needed, view, turn, context);
            }
            GroupMessage::Stored(generation, rows, sequence) if generation == self.generation => {
                self.stored(rows, sequence, context);
            }
            GroupMessage::StateFailed(generation, why)
                if generation == self.generation && self.core.is_some() =>
            {
                let words = format!("its state failed: {why}");
                match why {
                    Failure::Unreadable(_) => {
                        self.leave_service(context);
                        self.give_up(&words);
                    }
                    Failure::Other(_) => self.died(&words, context),
                }
            }
            GroupMessage::Unreadable(generation, peer, error)
                if generation == self.generation && self.core.is_some() =>
            {
                self.cannot_read(peer, &error, context);
            }
            GroupMessage::Installed(..)
            | GroupMessage::Unreadable(..)
            | GroupMessage::View(..)
            | GroupMessage::Stored(..)
            | GroupMessage::StateFailed(..) => {}
            GroupMessage::Status(reply) => {
                let _ = reply.send(self.status());
            }
            GroupMessage::Farewell(disk, request) => self.destroy(disk, request, context),
            GroupMessage::OldDisk if !self.seed.board.failed.load(Relaxed) => {
                self.retire(None, context);
                self.rebuild(context);
            }
            // It takes no part anyway.
            GroupMessage::OldDisk => {}
            GroupMessage::Panic => panic!("asked to, by a debug command"),
        }
    }
}

impl Actor for GroupActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        context.set_mailbox_capacity(limits::GROUP_MAILBOX);
        if self.gone {
            // Somebody still holds its address.
            return;
        }
        match self.pause.take() {
            None => self.rebuild(context),
            Some(pause) => {
                context.run_later(pause, Self::rebuild);
            }
        }
    }
}

impl Supervised for GroupActor {
    fn restarting(&mut self, _: &mut Self::Context) {
        // `started` runs next, and rebuilds. The context, and every timer in it, is a new one.
        self.core = None;
        self.thrift_alarm = None;
        if self.ticking.take().is_some() {
            self.seed.shared.life.awake.fetch_sub(1, Relaxed);
        }
    }
}

impl Handler<GroupMessage> for GroupActor {
    type Result = ();

    fn handle(&mut self, message: GroupMessage, context: &mut Self::Context) {
        let handled = guarded(|| self.take(message, context));
        if let Err(panicked) = handled {
            self.died(&format!("it panicked: {}", panicked.0), context);
        }
    }
}
