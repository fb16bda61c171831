//! Brings what an apply thread has done to the node's actors, routers and state thread.

use crate::actors::apply::{ApplySink, Failure, Holdings, OnView, Publication, Source, Stats};
use crate::actors::group::event::{Applied, Call, ConfirmedRead, Event, ReplyTo};
use crate::actors::group::message::GroupMessage;
use crate::actors::metrics::ApplyMetrics;
use crate::actors::readings::Readings;
use crate::actors::shared::Shared;
use crate::actors::tallies::Counter;
use crate::actors::threads::Fatal;
use crate::actors::{bulletins, comparing, migrator, notices, saving};
use crate::ids::{Generation, GroupId, Index};
use crate::kv::{Interest, Moment, Notices};
use crate::net::message::{Answer, UnitId, Wanted};
use crate::shard::Table;
use crate::store::state::{Command, StateHandle, SubmitError};
use crate::time::MonoMillis;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::watch;

/// Where an apply thread's results go.
pub(super) struct NodeSink {
    shared: Arc<Shared>,
    state: StateHandle,
    /// What the state thread had no room for yet, in order.
    waiting: VecDeque<Command>,
    tables: watch::Sender<Option<Arc<Table>>>,
    readings: Readings,
    metrics: ApplyMetrics,
    /// What its overlay adds to the metric of all.
    overlay_bytes: usize,
    /// When the work began of which notices come next.
    began: Instant,
    /// Where it waits for other nodes.
    runtime: tokio::runtime::Handle,
    fatal: Fatal,
}

impl NodeSink {
    /// Results go to the actors and routers of `shared`, writes to `state`, new tables to `tables`.
    #[must_use]
    pub(super) fn new(
        shared: Arc<Shared>,
        state: StateHandle,
        tables: watch::Sender<Option<Arc<Table>>>,
        fatal: Fatal,
    ) -> Self {
        let (waiting, metrics) = (VecDeque::new(), ApplyMetrics::new());
        let (askers, nodes, groups) = (shared.clone(), shared.clone(), shared.clone());
        let life = move |asker| {
            let (ReplyTo::Node(node), health) = (asker, nodes.health()) else { return None };
            health.boot(node).filter(|_| !health.is_lost(node))
        };
        let tell = move |to, answer| askers.deliver(to, vec![answer]);
        // If its mailbox is full, the client's next try tells it.
        let alarm = move |group| _ = groups.try_send(group, Event::StateUnreadable);
        let readings = Readings::new(Arc::new(tell), Box::new(life), Arc::new(alarm));
        Self {
            shared,
            state,
            waiting,
            tables,
            readings,
            metrics,
            overlay_bytes: 0,
            began: Instant::now(),
            runtime: tokio::runtime::Handle::current(),
            fatal,
        }
    }
}

impl ApplySink for NodeSink {
    fn moment(&mut self, source: Source, index: Index, moment: Moment) -> Option<OnView> {
        match moment {
            // A request that was sent twice has become two entries: all replicas go by the first.
            Moment::Compare(name) if self.shared.comparisons.has_begun(source.group, name) => None,
            Moment::Compare(name) => Some(comparing::compare(&self.shared, source, index, name)),
            Moment::Save(name, node) => {
                (node == self.shared.node).then(|| saving::save(&self.shared, source, name))
            }
        }
    }

    fn interest(&mut self) -> Interest {
        self.began = Instant::now();
        notices::interest(&self.shared)
    }

    fn notices(&mut self, group: GroupId, index: Index, notices: Notices) {
        if notices.expired + notices.expired_fields > 0 {
            Counter::ExpiryNanos.add_time(self.began.elapsed());
        }
        notices::spread(&self.shared, group, index, notices);
    }

    fn publish(&mut self, group: GroupId, ahead: i64, publication: Publication) {
        self.runtime.spawn(bulletins::tell(&self.shared, group, ahead, publication));
    }

    fn clock(&mut self) -> MonoMillis {
        self.shared.mono()
    }

    fn answers(&mut self, answers: Vec<(ReplyTo, Answer)>) {
        self.shared.deliver_all(answers);
    }

    fn called(&mut self, group: GroupId, calls: Vec<Call>) {
        if let Some(replica) = self.shared.replica(group) {
            replica.addr.do_send(Event::Called(calls).into());
        }
    }

    fn overdue(&mut self, group: GroupId, reads: Vec<ConfirmedRead>) {
        match self.shared.replica(group) {
            Some(replica) => replica.addr.do_send(Event::Overdue(reads).into()),
            None => self.answers(reads.iter().map(ConfirmedRead::not_read).collect()),
        }
    }

    fn applied(&mut self, group: GroupId, applied: Applied, stats: Stats) {
        if let Some(replica) = self.shared.replica(group) {
            replica.board.set_stats(stats);
            replica.addr.do_send(Event::Applied(applied).into());
        }
    }

    fn holdings(&mut self, group: GroupId, holdings: Holdings) -> bool {
        let replica = self.shared.replica(group);
        if let Some(replica) = &replica {
            if replica.board.leads() {
                let config = self.shared.routing().map_or(0, |routing| routing.table().version.0);
                migrator::tell(group, &replica.board.holdings(), &holdings, config);
            }
            replica.board.set_holdings(holdings);
            self.shared.moving.holdings_changes.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        }
        replica.is_some()
    }

    fn table(&mut self, table: &Arc<Table>) {
        self.shared.comparisons.set_table(table);
        self.tables.send_if_modified(|newest| {
            let newer = newest.as_ref().is_none_or(|newest| newest.stamp() < table.stamp());
            if newer {
                *newest = Some(table.clone());
            }
            newer
        });
    }

    fn persisted(&mut self, groups: Vec<(GroupId, Index)>) {
        for (group, index) in groups {
            if let Some(replica) = self.shared.replica(group) {
                replica.addr.do_send(Event::StatePersisted(index).into());
            }
        }
    }

    fn failed(&mut self, group: GroupId, generation: Generation, why: Failure) {
        if let Some(replica) = self.shared.replica(group) {
            replica.addr.do_send(GroupMessage::StateFailed(generation, why));
        }
    }

    fn fatal(&mut self, why: String) {
        let _ = self.fatal.send(why);
    }

    fn submit(&mut self, command: Command) {
        if matches!(command, Command::Write(_)) {
            self.metrics.batches.increment(1);
        }
        self.waiting.push_back(command);
        self.pump();
    }

    fn pump(&mut self) {
        while let Some(command) = self.waiting.pop_front() {
            match self.state.submit(command) {
                Ok(()) => {}
                Err(SubmitError::Full(command)) => {
                    self.waiting.push_front(command);
                    return;
                }
                Err(SubmitError::Closed(_)) => {
                    let _ = self.fatal.send("the state thread has stopped".into());
                    return;
                }
            }
        }
    }

    fn keeps_any(&self) -> bool {
        !self.waiting.is_empty()
    }

    fn piece(
        &mut self,
        asker: (ReplyTo, UnitId),
        source: Source,
        wanted: Wanted,
    ) -> Option<OnView> {
        self.readings.ask(asker, source, wanted)
    }

    fn leases_ended(&mut self, group: GroupId, units: usize) {
        self.metrics.leases_late.increment(units as u64);
        if let Some(replica) = self.shared.replica(group).filter(|_| units > 0) {
            replica.addr.do_send(Event::LeaseLate.into());
        }
    }

    fn slowed(&mut self, millis: u64) {
        self.metrics.slowed.increment(millis * 1_000);
    }

    fn worked(&mut self, entries: u64, commands: u64, overlay_bytes: usize) {
        self.shared.work.fetch_add(entries, std::sync::atomic::Ordering::Relaxed);
        self.metrics.entries.increment(entries);
        self.metrics.commands.increment(commands);
        let before = std::mem::replace(&mut self.overlay_bytes, overlay_bytes);
        let as_f64 = |bytes: usize| crate::actors::metrics::as_f64(bytes as u64);
        self.metrics.overlay.increment(as_f64(overlay_bytes) - as_f64(before));
    }
}
