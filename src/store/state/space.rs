//! Who may take the last free bytes of the disk.
//!
//! fjall takes no more writes for good after one that found the disk full, in its journal or in a
//! flush (3.1.14, `PoisonDart`). So neither is begun unless it fits, and its bytes are promised to
//! it: compaction, which may fail and begin again, gives way.

use crate::limits;
use crate::store::home::free_bytes;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Free bytes below which nothing is written; half of it is left beside a larger write.
const FREE_BYTES_MIN: u64 = 8 * 1024 * 1024;
/// What compaction always leaves free: for the log's next segment, and for small writes.
pub(super) const KEPT_BYTES: u64 = limits::SEGMENT_HURRY_BYTES + FREE_BYTES_MIN;
/// What it leaves at most to writers that it does not know: a batch and a segment for each of two
/// more nodes on the same disk.
const OTHERS_BYTES_MAX: u64 = 2 * (limits::STATE_BATCH_BYTES as u64 + limits::SEGMENT_HURRY_BYTES);

/// The free bytes of a disk, and how many of them are promised.
#[derive(Clone, Default)]
pub(super) struct Space {
    dir: PathBuf,
    promised: Arc<AtomicU64>,
}

impl Space {
    /// Of the disk under this folder.
    pub(super) fn under(dir: &Path) -> Self {
        Self { dir: dir.to_path_buf(), promised: Arc::default() }
    }

    pub(super) fn free(&self) -> u64 {
        free_bytes(&self.dir)
    }

    /// Whether so many bytes may be written.
    pub(super) fn fits(&self, bytes: u64) -> bool {
        self.free() >= FREE_BYTES_MIN.max(bytes + FREE_BYTES_MIN / 2)
    }

    /// So many bytes are being written, all in all.
    pub(super) fn promise(&self, bytes: u64) {
        self.promised.store(bytes, Relaxed);
    }

    /// A compaction begins on this thread.
    pub(super) fn begin(&self) -> Begun {
        Begun(written_here().map(|written| self.free().saturating_add(written)))
    }

    /// What it may still write.
    pub(super) fn room(&self, begun: Begun) -> u64 {
        let expected = begun.0.zip(written_here()).map(|(all, own)| all.saturating_sub(own));
        room(self.free(), expected.unwrap_or(0), self.promised.load(Relaxed))
    }
}

/// What was free when a compaction began, and what its thread had written, together.
#[derive(Clone, Copy)]
pub(super) struct Begun(Option<u64>);

/// Bytes that this thread has written, if the kernel counts them (`wchar` in proc_pid_io(5)). A
/// compaction's filter cannot: it sees neither tombstones nor indexes.
fn written_here() -> Option<u64> {
    let counts = std::fs::read_to_string("/proc/thread-self/io").ok()?;
    counts.lines().find_map(|line| line.strip_prefix("wchar: "))?.parse().ok()
}

/// `expected` would be free if nobody else had written. Whoever has may go on: as much again is left
/// to them.
fn room(free: u64, expected: u64, promised: u64) -> u64 {
    let others = expected.saturating_sub(free).min(OTHERS_BYTES_MAX);
    free.saturating_sub(KEPT_BYTES + promised + others)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compaction_leaves_more_where_others_write() {
        let mib = |free: u64, expected: u64, promised: u64| {
            room(free << 20, expected << 20, promised << 20) >> 20
        };
        assert_eq!(mib(100, 100, 0), 84, "alone it takes nearly all");
        assert_eq!(mib(100, 50, 0), 84, "others have made room");
        assert_eq!(mib(100, 100, 20), 64, "a flush is under way");
        assert_eq!(mib(100, 110, 0), 74);
        assert_eq!(mib(100, 5_000, 0), 36);
        assert_eq!(mib(60, 200, 0), 0);
    }
}
