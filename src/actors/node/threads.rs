//! The threads that work beside the actors, and may wait for the disk: log, apply, state.

use super::sink::NodeSink;
use super::storage::Storage;
use crate::actors::apply::{Applier, ApplyCommand, ApplyInboxes, ApplyThread, Live};
use crate::actors::shared::Shared;
use crate::actors::threads::{LogHandle, NodeLogEvents, NodeStateEvents};
use crate::rows::RowGeneration;
use crate::shard::Table;
use crate::store::disk::RealDisk;
use crate::store::state::{Overlay, OverlayRoom, StateThread};
use crate::store::wal::LogThread;
use std::error::Error;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};

/// So many threads apply entries of data groups, also where there are few processors: a long script of one
/// group then does not hold up all others.
const APPLY_THREADS_MIN: u16 = 2;

/// See the module's first line.
pub(super) struct Threads {
    pub(super) apply: ApplyInboxes,
    pub(super) log: LogHandle,
    pub(super) state: StateThread,
    pub(super) live: Arc<Live>,
    pub(super) room: Arc<OverlayRoom>,
    /// What the config group here has applied last.
    pub(super) tables: watch::Receiver<Option<Arc<Table>>>,
    apply_threads: Vec<ApplyThread>,
    log_thread: LogThread<RealDisk>,
}

impl Threads {
    /// A thread that cannot go on says why to `fatal`.
    pub(super) fn start(
        shared: &Arc<Shared>,
        storage: Storage,
        workers: u16,
        fatal: &mpsc::UnboundedSender<String>,
    ) -> Result<Self, Box<dyn Error>> {
        let Storage { log, dead, state: store, live, .. } = storage;
        let (applied, tables) = watch::channel(None);
        let apply = ApplyInboxes::new(workers.max(APPLY_THREADS_MIN));
        let events = NodeStateEvents::new(apply.clone(), fatal.clone());
        let state = StateThread::spawn(store.clone(), Box::new(events))?;
        let room = Arc::new(OverlayRoom::new(shared.budgets.overlay, shared.budgets.row_cache));
        let mut apply_threads = Vec::new();
        for (id, inbox) in apply.all() {
            let sink =
                NodeSink::new(shared.clone(), state.handle(), applied.clone(), fatal.clone());
            let overlay = Overlay::one_of(id, store.clone(), room.clone());
            let applier = Applier::new(overlay, live.clone(), sink);
            apply_threads.push(ApplyThread::spawn(applier, inbox.clone())?);
        }
        for group in dead {
            // The rows of what died here go, also if the process ended before they did.
            let (newest_rows, reply) = (RowGeneration(0), Box::new(drop));
            apply.of(group).push(ApplyCommand::Reset { group, newest_rows, reply });
        }
        let events = NodeLogEvents::new(shared.clone(), fatal.clone());
        let log_thread = LogThread::spawn(log, Box::new(events))?;
        let log = LogHandle::new(log_thread.handle());
        Ok(Self { apply, log, state, live, room, tables, apply_threads, log_thread })
    }

    /// Blocks until they have finished what they were given.
    pub(super) fn stop(self) {
        self.apply_threads.into_iter().for_each(ApplyThread::stop);
        self.log_thread.stop();
        self.state.stop();
    }
}
