//! The node's plain threads (log, state, apply) as the actors see them: handles to send work by, and the
//! callbacks that bring completions back.

use crate::actors::apply::{
    ApplyCommand, ApplyInboxes, ApplySink, Failure, Holdings, OnView, Publication, Source, Stats,
};
use crate::actors::bulletins;
use crate::actors::comparing;
use crate::actors::group::event::{Applied, Call, ConfirmedRead, Event, ReplyTo};
use crate::actors::group::message::GroupMessage;
use crate::actors::metrics::{ApplyMetrics, LogMetrics};
use crate::actors::migrator;
use crate::actors::notices;
use crate::actors::readings::Readings;
use crate::actors::saving;
use crate::actors::shared::Shared;
use crate::actors::tallies::Counter;
use crate::age::Reach;
use crate::ids::{ClusterId, Generation, GroupId, Incarnation, Index, ReadyNumber};
use crate::kv::{Interest, Moment, Notices};
use crate::net::message::{Answer, UnitId, Wanted};
use crate::raft::{Entry, HardState, Membership, SnapshotMeta};
use crate::shard::Table;
use crate::store::disk::RealDisk;
use crate::store::state::{
    BatchNumber, Command, OverlayId, StateError, StateEvents, StateHandle, SubmitError,
};
use crate::store::wal::{
    self, BatchStats, Done, Log, LogError, LogEvents, LogOp, LogReader, LogWrite, RecoveredGroup,
    Standing,
};
use crate::time::MonoMillis;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::{mpsc, oneshot, watch};

/// What ends the process: the text says why.
pub(super) type Fatal = mpsc::UnboundedSender<String>;

/// The way to the log thread.
#[derive(Clone)]
pub struct LogHandle(wal::LogHandle<RealDisk>);

impl LogHandle {
    /// Wraps the thread's own handle.
    #[must_use]
    pub fn new(handle: wal::LogHandle<RealDisk>) -> Self {
        Self(handle)
    }

    /// Writes in order, behind what was submitted before. After a failure of the log nothing is
    /// written any more, nobody is told of it, and the process is ending.
    pub fn submit(&self, write: LogWrite) {
        let _ = self.0.submit(write);
    }

    /// For reading old entries back.
    #[must_use]
    pub fn reader(&self) -> LogReader<RealDisk> {
        self.0.reader()
    }

    /// What the log holds of a group whose state has applied everything up to `applied`, with everything
    /// submitted before.
    ///
    /// # Errors
    /// When it cannot be read, or the thread has stopped.
    pub async fn recover(
        &self,
        group: GroupId,
        applied: Index,
    ) -> Result<Option<RecoveredGroup>, String> {
        self.call(move |log| log.recover_group(group, applied).map_err(|error| error.to_string()))
            .await?
    }

    /// What the log knew of a group's life here, and the disk by which the replica is known if that is not
    /// the node's. If that was nothing, it is born with these founders, synced. In one step: a disk that is found
    /// old in between would have a founder that nobody doubts.
    ///
    /// # Errors
    /// When it cannot be written, or the thread has stopped.
    pub async fn find_or_found(
        &self,
        group: GroupId,
        generation: Generation,
        founders: Membership,
    ) -> Result<(Standing, Option<Incarnation>), String> {
        self.call(move |log| {
            let (standing, identity) = log.standing(group);
            if standing == Standing::Unknown {
                let born = LogWrite { op: Some(LogOp::Born(founders)), ..empty(group, generation) };
                log.write(&[born]).map_err(|error| error.to_string())?;
            }
            Ok((standing, identity))
        })
        .await?
    }

    /// Records a replica that is born without members where another has died, and the disk by which it is known;
    /// synced.
    ///
    /// # Errors
    /// When it cannot be written, or the thread has stopped.
    pub async fn born_again(
        &self,
        group: GroupId,
        generation: Generation,
        identity: Incarnation,
    ) -> Result<(), String> {
        let ops = [LogOp::Born(Membership::default()), LogOp::Identity(identity)];
        self.write(ops.map(|op| LogWrite { op: Some(op), ..empty(group, generation) }).into()).await
    }

    /// Records that the replica is no more, synced.
    ///
    /// # Errors
    /// When it cannot be written, or the thread has stopped.
    pub async fn died(&self, group: GroupId, generation: Generation) -> Result<(), String> {
        self.operate(group, generation, LogOp::Dead).await
    }

    /// Every group that should be here is. If something was lost once, and nobody knew whose, that is over as
    /// soon as nobody is left who may have lost it: answers whether it is. Of groups that the log does not know,
    /// only `suspects` may have lived here.
    ///
    /// # Errors
    /// When it cannot be written, or the thread has stopped.
    pub async fn mend(&self, suspects: BTreeSet<GroupId>) -> Result<bool, String> {
        let mend = |log: &mut Log<RealDisk>| {
            log.suspect_only(suspects);
            log.mend().map_err(|error| error.to_string())
        };
        self.call(mend).await?
    }

    /// From here on every replica here counts as damaged, because the disk is older than it once
    /// was: it had come that far. Tells from where the log goes on. If it cannot be written, the
    /// log fails, and says so.
    pub fn distrust(&self, past: Reach, done: impl FnOnce(Reach) + Send + 'static) {
        let distrust = move |log: &mut Log<RealDisk>| {
            if log.distrust(past).is_ok() {
                done(log.synced());
            }
        };
        let _ = self.0.call(Box::new(distrust));
    }

    /// Records that a group's state is an installed snapshot, synced.
    ///
    /// # Errors
    /// When it cannot be written, or the thread has stopped.
    pub async fn mark_installed(
        &self,
        group: GroupId,
        generation: Generation,
        meta: SnapshotMeta,
    ) -> Result<(), String> {
        self.operate(group, generation, LogOp::SnapshotInstalled(meta)).await
    }

    /// Makes a replica its group's only voter, synced; all that it has is committed then.
    ///
    /// # Errors
    /// When it cannot be written, or the thread has stopped.
    pub async fn decree(
        &self,
        group: GroupId,
        generation: Generation,
        entry: Entry,
        hard_state: HardState,
    ) -> Result<(), String> {
        let (entries, hard_state) = (vec![entry], Some(hard_state));
        self.write(vec![LogWrite { entries, hard_state, ..empty(group, generation) }]).await
    }

    /// Has the log thread ask the disk for a sync. If that fails, the log fails, and says so.
    pub fn probe(&self) {
        let _ = self.0.call(Box::new(|log| drop(log.probe())));
    }

    /// The node belongs to this cluster from now on; the log carries it, synced.
    ///
    /// # Errors
    /// When it cannot be written, or the thread has stopped.
    pub async fn set_cluster(&self, cluster: ClusterId) -> Result<(), String> {
        self.call(move |log| log.set_cluster(cluster).map_err(|error| error.to_string())).await?
    }

    /// Records a turn in a group's life, synced.
    ///
    /// # Errors
    /// When it cannot be written, or the thread has stopped.
    pub async fn operate(
        &self,
        group: GroupId,
        generation: Generation,
        op: LogOp,
    ) -> Result<(), String> {
        self.write(vec![LogWrite { op: Some(op), ..empty(group, generation) }]).await
    }

    async fn write(&self, batch: Vec<LogWrite>) -> Result<(), String> {
        self.call(move |log| log.write(&batch).map(|_| ()).map_err(|error| error.to_string()))
            .await?
    }

    async fn call<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Log<RealDisk>) -> T + Send + 'static,
    ) -> Result<T, String> {
        let (send, receive) = oneshot::channel();
        let work = Box::new(move |log: &mut Log<RealDisk>| {
            let _ = send.send(work(log));
        });
        self.0.call(work).map_err(|_| "the log thread has stopped".to_owned())?;
        receive.await.map_err(|_| "the log thread has stopped".to_owned())
    }
}

/// A write of nothing, to be synced.
fn empty(group: GroupId, generation: Generation) -> LogWrite {
    LogWrite {
        group,
        generation,
        number: ReadyNumber(0),
        entries: Vec::new(),
        hard_state: None,
        op: None,
        must_sync: true,
    }
}

/// What the log thread tells.
pub(super) struct NodeLogEvents {
    shared: Arc<Shared>,
    metrics: LogMetrics,
    fatal: Fatal,
}

impl NodeLogEvents {
    /// Completions go to the actors of `shared`.
    #[must_use]
    pub(super) fn new(shared: Arc<Shared>, fatal: Fatal) -> Self {
        Self { shared, metrics: LogMetrics::new(), fatal }
    }
}

impl LogEvents for NodeLogEvents {
    fn done(&mut self, done: Vec<Done>) {
        // Of several completions of one group the newest says it all.
        let mut newest: BTreeMap<GroupId, (Generation, ReadyNumber)> = BTreeMap::new();
        for one in done.iter().filter(|one| one.number != ReadyNumber(0)) {
            newest.insert(one.group, (one.generation, one.number));
        }
        for (group, (generation, number)) in newest {
            if let Some(replica) = self.shared.replica(group) {
                replica.addr.do_send(Event::Persisted(generation, number).into());
            }
        }
    }

    fn begins(&mut self) {
        self.shared.disk.pulse.begin(self.shared.mono());
    }

    fn ends(&mut self) {
        self.shared.disk.pulse.end(self.shared.mono());
    }

    fn wrote(&mut self, stats: &BatchStats) {
        self.shared.ages().synced(stats.synced);
        self.metrics.write.record(stats.write_time.as_secs_f64());
        self.metrics.records.record(crate::actors::metrics::as_f64(stats.records as u64));
        self.metrics.bytes.increment(stats.bytes as u64);
        if let Some(sync) = stats.sync_time {
            self.metrics.sync.record(sync.as_secs_f64());
            self.metrics.syncs.increment(1);
        }
    }

    fn fatal(&mut self, error: LogError) {
        let _ = self.fatal.send(format!("the write-ahead log failed: {error}"));
    }
}

/// What the state thread tells: all of it goes to the apply threads.
pub(super) struct NodeStateEvents {
    inboxes: ApplyInboxes,
    fatal: Fatal,
}

impl NodeStateEvents {
    /// Completions go to these inboxes.
    #[must_use]
    pub(super) fn new(inboxes: ApplyInboxes, fatal: Fatal) -> Self {
        Self { inboxes, fatal }
    }
}

impl StateEvents for NodeStateEvents {
    fn written(&mut self, overlay: OverlayId, up_to: BatchNumber) {
        self.inboxes.with(overlay).push(ApplyCommand::Written(up_to));
    }

    fn persisted(&mut self, overlay: OverlayId, token: u64, applied: &[(GroupId, Index)]) {
        self.inboxes.with(overlay).push(ApplyCommand::Persisted(token, applied.to_vec()));
    }

    fn fenced(&mut self, _: u64) {}

    fn fatal(&mut self, error: StateError) {
        let _ = self.fatal.send(format!("the state store failed: {error}"));
    }
}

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
        let (askers, nodes) = (shared.clone(), shared.clone());
        let life = move |asker| {
            let (ReplyTo::Node(node), health) = (asker, nodes.health()) else { return None };
            health.boot(node).filter(|_| !health.is_lost(node))
        };
        let tell = move |to, answer| askers.deliver(to, vec![answer]);
        let readings = Readings::new(Arc::new(tell), Box::new(life));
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

    fn worked(&mut self, entries: u64, commands: u64, overlay_bytes: usize) {
        self.shared.work.fetch_add(entries, std::sync::atomic::Ordering::Relaxed);
        self.metrics.entries.increment(entries);
        self.metrics.commands.increment(commands);
        let before = std::mem::replace(&mut self.overlay_bytes, overlay_bytes);
        let as_f64 = |bytes: usize| crate::actors::metrics::as_f64(bytes as u64);
        self.metrics.overlay.increment(as_f64(overlay_bytes) - as_f64(before));
    }
}
