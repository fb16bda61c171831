//! The node's threads for log and state as the actors see them: handles to send work by, and the
//! callbacks that bring completions back.

use crate::actors::apply::{ApplyCommand, ApplyInboxes};
use crate::actors::batching;
use crate::actors::group::event::Event;
use crate::actors::metrics::LogMetrics;
use crate::actors::shared::Shared;
use crate::age::Reach;
use crate::ids::{ClusterId, Generation, GroupId, Incarnation, Index, ReadyNumber};
use crate::raft::{Entry, HardState, Membership, SnapshotMeta};
use crate::store::disk::RealDisk;
use crate::store::state::{BatchNumber, OverlayId, StateError, StateEvents};
use crate::store::wal::{
    self, BatchStats, Done, Log, LogError, LogEvents, LogOp, LogReader, LogWrite, RecoveredGroup,
    Standing,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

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
        entries: Vec<Entry>,
        hard_state: HardState,
    ) -> Result<(), String> {
        let hard_state = Some(hard_state);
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
        batching::heed_crowd();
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
        let _ = self.fatal.send(error.to_string());
    }
}
