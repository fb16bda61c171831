//! What the overlays of a node may hold together. Those in use share it evenly, so that a node with one
//! busy group uses all of it, and one with many no more.

use crate::budgets::ROW_CACHE_MODEST;
use crate::limits;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// See the module's first lines.
#[derive(Debug)]
pub struct OverlayRoom {
    whole: Share,
    /// What the caches may have at present.
    cache_bytes: AtomicUsize,
    in_use: AtomicUsize,
}

/// What one overlay may hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Share {
    /// Bytes of rows that are not written yet.
    pub(super) bytes: usize,
    /// Bytes of rows kept in front of all layers.
    pub(super) cache_bytes: usize,
}

impl OverlayRoom {
    /// So many bytes of rows that are not written yet, and of rows kept ready.
    #[must_use]
    pub fn new(bytes: usize, cache_bytes: usize) -> Self {
        Self {
            whole: Share { bytes, cache_bytes },
            cache_bytes: cache_bytes.into(),
            in_use: AtomicUsize::new(0),
        }
    }

    /// To be told each second how many bytes the process has, and may have. Large caches give way while that is over
    /// three quarters: what the allocator loses between rows of changing sizes is counted nowhere, nor are bursts of
    /// large replies. Whether they have to shrink.
    pub fn heed(&self, resident: u64, limit: u64) -> bool {
        let (before, whole) = (self.cache_bytes.load(Relaxed), self.whole.cache_bytes);
        let after =
            if resident > limit / 4 * 3 { before - before / 16 } else { before + whole / 256 };
        let after = after.max(ROW_CACHE_MODEST).min(whole);
        self.cache_bytes.store(after, Relaxed);
        after < before
    }

    /// One overlay more is in use, or one less.
    pub(super) fn count(&self, more: bool) {
        match more {
            true => self.in_use.fetch_add(1, Relaxed),
            false => self.in_use.fetch_sub(1, Relaxed),
        };
    }

    /// The share of one that is in use, or that would be the next.
    pub(super) fn share(&self, is_in_use: bool) -> Share {
        let sharing = (self.in_use.load(Relaxed) + usize::from(!is_in_use)).max(1);
        // Those that are not in use are not counted, and still remember the keys that they do not have.
        let most = if is_in_use { usize::MAX } else { ROW_CACHE_MODEST };
        let cache_bytes = self.cache_bytes.load(Relaxed).min(most);
        Share { bytes: self.whole.bytes / sharing, cache_bytes: cache_bytes / sharing }
    }
}

impl Default for OverlayRoom {
    fn default() -> Self {
        Self::new(limits::OVERLAY_BYTES_MAX, limits::ROW_CACHE_BYTES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_caches_give_way_while_memory_is_short() {
        let [small, large] = [1 << 20, 1 << 30].map(|bytes| OverlayRoom::new(0, bytes));
        let after = |room: &OverlayRoom, resident| {
            let shrunk = (0..300).filter(|_| room.heed(resident, 100)).count();
            (shrunk, room.share(true).cache_bytes)
        };
        assert_eq!(after(&small, 99), (0, 1 << 20));
        assert_eq!(after(&large, 76), (22, ROW_CACHE_MODEST));
        assert_eq!(after(&large, 75), (0, 1 << 30));
        assert_eq!(large.share(false).cache_bytes, ROW_CACHE_MODEST);
    }
}
