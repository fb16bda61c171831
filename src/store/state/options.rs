//! The sizes of a store on a disk, and what it is told by others.

use super::store::Forgotten;
use crate::limits;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// With so many tables in level 0 lsm-tree's leveled strategy merges it, however small they are.
pub(super) const LEVEL0_TABLES: usize = 4;
/// The block cache is one of so many parts of the cache: it serves ranges, and tables without a guide.
const CACHE_PARTS: u64 = 5;

/// How a [`FjallStore`](super::FjallStore) is opened.
#[derive(Clone)]
pub struct FjallOptions {
    /// The guides to tables and the block cache together, bytes.
    pub cache_bytes: u64,
    /// A memtable, bytes; up to `MEMTABLES_MAX` times this may be in memory, and one batch.
    pub memtable_bytes: u64,
    /// How large tables become, bytes on disk: a compaction has the one in memory that it writes.
    pub table_bytes: u64,
    /// Large rows are packed, which earlier versions cannot read.
    pub packs: Arc<AtomicBool>,
    /// The store sets it when a read fails, whoever has asked.
    pub unreadable: Arc<AtomicBool>,
    /// Runs in level 0 at which writes wait for compaction, which has a row of each in memory.
    pub level0_runs_max: usize,
    /// Tables that are kept open.
    pub open_tables_max: usize,
    /// A store that would cost more than to write so many bytes is not rewritten whole to give back
    /// space, but a few tables at a time, because ordinary compaction has to wait in the meantime.
    pub reclaim_whole_bytes_max: u64,
    /// Which rows may be dropped.
    pub forgotten: Forgotten,
}

impl FjallOptions {
    pub(super) fn block_cache_bytes(&self) -> u64 {
        self.cache_bytes / CACHE_PARTS
    }

    pub(super) fn guide_bytes(&self) -> u64 {
        self.cache_bytes - self.block_cache_bytes()
    }
}

impl Default for FjallOptions {
    fn default() -> Self {
        Self {
            cache_bytes: limits::BLOCK_CACHE_BYTES,
            memtable_bytes: limits::MEMTABLE_BYTES,
            table_bytes: limits::TABLE_BYTES,
            packs: Arc::new(true.into()),
            unreadable: Arc::default(),
            level0_runs_max: limits::LEVEL0_RUNS_MAX,
            open_tables_max: limits::OPEN_TABLES_MAX,
            // At some 150 MB/s this takes less time than level 0 takes to fill at full write speed.
            reclaim_whole_bytes_max: 512 * 1024 * 1024,
            forgotten: Arc::new(|_| false),
        }
    }
}
