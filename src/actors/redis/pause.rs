//! CLIENT PAUSE: until when the commands of this node's clients wait.

use crate::time::MonoMillis;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Ends by the node's monotonic clock; 0 if there never was a pause, or it is over.
#[derive(Debug, Default)]
pub(super) struct Pause {
    writes: AtomicU64,
    reads: AtomicU64,
}

impl Pause {
    /// A longer pause that is under way stays.
    pub(super) fn begin(&self, now: MonoMillis, millis: u64, all: bool) {
        let end = now.0.saturating_add(millis);
        self.writes.fetch_max(end, Relaxed);
        if all {
            self.reads.fetch_max(end, Relaxed);
        }
    }

    pub(super) fn end(&self) {
        self.writes.store(0, Relaxed);
        self.reads.store(0, Relaxed);
    }

    /// Whether it is worth looking at the clock.
    pub(super) fn may_hold(&self) -> bool {
        self.writes.load(Relaxed) > 0
    }

    /// How much longer such a command waits, if it does.
    pub(super) fn left(&self, is_write: bool, now: MonoMillis) -> Option<Duration> {
        _ = self.writes.fetch_update(Relaxed, Relaxed, |end| (end <= now.0).then_some(0));
        let end = if is_write { &self.writes } else { &self.reads }.load(Relaxed);
        (now.0 < end).then(|| Duration::from_millis(end - now.0))
    }
}
