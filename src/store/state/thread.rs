//! The state thread: the only one that writes to the store.
//!
//! Commands come through a [`StateHandle`], answers go out through [`StateEvents`], in order. After a
//! failure of the store it says so once and ends; from then on every handle answers `Closed`. What an
//! unsynced batch may lose at a crash is replayed from the log, so nothing here waits for a sync but
//! `Persist`.

use super::batch::{BatchNumber, FrozenBatch, OverlayId};
use super::queue::{Command, Queue, SubmitError, Work};
use super::store::{StateError, StateStore};
use crate::ids::{GroupId, Index};
use crate::store::heap::{self, LONG_REST};
use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// How long without a command until the store gets a chance to tidy up.
const IDLE: Duration = Duration::from_secs(1);
/// A write is spread over half of the time in which its rows came, and so long at most. Replicas write at the same
/// moment, and clients would wait for whoever took the processor for all of it at once.
const SPREAD_MAX: Duration = Duration::from_millis(1_500);

/// Where the state thread's answers go. Called on that thread: must not block.
pub trait StateEvents: Send + 'static {
    /// The store has all batches of this overlay up to this one.
    fn written(&mut self, overlay: OverlayId, up_to: BatchNumber);

    /// The sync asked for by `Persist { overlay, token }` is done. `applied` lists the groups, of all
    /// overlays, whose persisted applied index has changed since the last time.
    fn persisted(&mut self, overlay: OverlayId, token: u64, applied: &[(GroupId, Index)]);

    /// Everything before `Fence { token }` is done.
    fn fenced(&mut self, token: u64);

    /// The store has failed. The last call there is; the process should end.
    fn fatal(&mut self, error: StateError);
}

/// The way to the state thread. Cheap to clone.
#[derive(Clone)]
pub struct StateHandle(Arc<Queue>);

impl StateHandle {
    /// Hands a command over. Never waits.
    ///
    /// # Errors
    /// When the lane is full or the thread has ended; the command is in the error.
    pub fn submit(&self, command: Command) -> Result<(), SubmitError> {
        self.0.submit(command)
    }

    /// Commands that wait.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.0.len()
    }
}

/// The running thread. Dropping it stops it as [`StateThread::stop`] does.
pub struct StateThread {
    store: Arc<dyn StateStore>,
    queue: Arc<Queue>,
    thread: Option<JoinHandle<()>>,
}

impl StateThread {
    /// Starts it.
    ///
    /// # Errors
    /// When the operating system has no thread to give.
    pub fn spawn(store: Arc<dyn StateStore>, events: Box<dyn StateEvents>) -> io::Result<Self> {
        let queue = Arc::<Queue>::default();
        let (its, unpersisted) = (Arc::clone(&store), BTreeMap::new());
        let began = Instant::now();
        let worker = Worker { store: its, events, queue: Arc::clone(&queue), unpersisted, began };
        let thread =
            std::thread::Builder::new().name("state".to_string()).spawn(move || worker.run())?;
        Ok(Self { store, queue, thread: Some(thread) })
    }

    /// A handle to send commands by.
    #[must_use]
    pub fn handle(&self) -> StateHandle {
        StateHandle(Arc::clone(&self.queue))
    }

    /// Takes no more commands, does those that wait, syncs, and returns when the thread has ended.
    pub fn stop(self) {}
}

impl Drop for StateThread {
    fn drop(&mut self) {
        self.queue.close();
        self.store.close();
        if let Some(thread) = self.thread.take() {
            // It catches its own panics.
            let _ = thread.join();
        }
    }
}

struct Worker {
    store: Arc<dyn StateStore>,
    events: Box<dyn StateEvents>,
    queue: Arc<Queue>,
    /// Applied indices of batches written since the last sync. Bounded by the groups of the node.
    unpersisted: BTreeMap<GroupId, Index>,
    /// When the last write of applied rows began.
    began: Instant,
}

impl Worker {
    fn run(mut self) {
        let outcome = catch_unwind(AssertUnwindSafe(|| self.work()))
            .unwrap_or_else(|_| Err(StateError::Fatal("the state thread panicked".to_string())));
        if let Err(error) = outcome {
            self.queue.abandon();
            self.events.fatal(error);
        }
    }

    fn work(&mut self) -> Result<(), StateError> {
        loop {
            match self.queue.next(IDLE) {
                Work::Writes(writes) => self.write(&writes)?,
                Work::One(command) => self.handle(command)?,
                Work::Idle => {
                    self.store.maintain()?;
                    // Again and again: that returns what other threads have freed since, too.
                    if self.began.elapsed() >= LONG_REST {
                        heap::give_back();
                    }
                }
                Work::Stop => return self.store.persist(),
            }
        }
    }

    fn write(&mut self, writes: &[FrozenBatch]) -> Result<(), StateError> {
        let batches: Vec<_> = writes.iter().map(|frozen| Arc::clone(&frozen.batch)).collect();
        let before = std::mem::replace(&mut self.began, Instant::now());
        let (began, queue) = (self.began, &self.queue);
        let spread = SPREAD_MAX.min((began - before) / 2);
        self.store
            .write_slowly(&batches, &|done| queue.rest_until(began + spread.mul_f64(done)))?;
        for batch in &batches {
            self.unpersisted.extend(batch.applied());
        }
        // Those of one overlay come in order.
        let newest: BTreeMap<_, _> = writes.iter().map(|one| (one.overlay, one.number)).collect();
        for (overlay, up_to) in newest {
            self.events.written(overlay, up_to);
        }
        self.store.maintain()
    }

    fn handle(&mut self, command: Command) -> Result<(), StateError> {
        match command {
            Command::Write(frozen) => self.write(&[frozen])?,
            Command::Bulk { batch, done } => {
                self.store.write(std::slice::from_ref(&batch))?;
                self.unpersisted.extend(batch.applied());
                done();
                self.store.maintain()?;
            }
            Command::Persist { overlay, token } => {
                self.store.persist()?;
                let applied: Vec<_> = std::mem::take(&mut self.unpersisted).into_iter().collect();
                self.events.persisted(overlay, token, &applied);
            }
            Command::View { reply } => reply(self.store.view()),
            Command::Fence { token } => self.events.fenced(token),
            Command::Reclaim => self.store.reclaim()?,
        }
        Ok(())
    }
}
