//! What the parts of a node may take of its memory, computed once from the one limit.
//!
//! A part that is full makes those wait who bring more, down to the sockets of clients. What is larger than its
//! part (one large value) goes alone, so nothing waits for ever.

use crate::limits;

const MIB: u64 = 1024 * 1024;
/// With less a node may be killed by large values.
pub const MEMORY_MIN: u64 = 512 * MIB;
/// From so much on every part has its full size, and only the caches grow further.
const MEMORY_FULL: u64 = 1600 * MIB;
/// The row cache has it earlier: a row that is missing there costs several times as much.
const ROW_CACHE_FULL: u64 = 896 * MIB;
/// So has the overlay: a row that is changed again while it is there is stored once.
const OVERLAY_FULL: u64 = 1024 * MIB;

/// Of what there is beyond [`MEMORY_FULL`] the caches take one of so many parts. The kernel's cache of files has
/// use for the rest.
const PARTS_FOR_ROWS: u64 = 2;
const PARTS_FOR_BLOCKS: u64 = 8;
/// Of all memory, [`Budgets::seldom`] is one of so many parts.
const PARTS_SELDOM: u64 = 8;
/// The row cache takes no more of it: an apply thread stands still while a part of its index grows.
const ROW_CACHE_MORE_MAX: u64 = 64 * 1024 * MIB;
/// It is no larger where other programs may need the memory, or the node itself does.
pub(crate) const ROW_CACHE_MODEST: usize = 256 * MIB as usize;

/// See the module's first lines. Bytes, where nothing else is said.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budgets {
    /// All of it.
    pub memory: u64,
    /// Rows applied and not yet written to the state store; over it apply pauses.
    pub overlay: usize,
    /// Rows kept ready in front of the state store.
    pub row_cache: usize,
    /// The state store's indexes, filters and blocks.
    pub block_cache: u64,
    /// A memtable of the state store.
    pub memtable: u64,
    /// A table of it on disk; it is in memory while it is written.
    pub table: u64,
    /// Runs in its first level that may wait to be merged, each with a row in memory.
    pub level0_runs: usize,
    /// Proposed and not yet committed entries of one group.
    pub uncommitted: usize,
    /// Appends in flight to one peer of one group.
    pub inflight: usize,
    /// Entries of one group's log kept in memory.
    pub log_tail: usize,
    /// Committed entries that one group hands over to be applied at a time.
    pub apply: usize,
    /// What one group takes in at a time of buckets that move to it.
    pub moves: usize,
    /// Large answers to clients, from when they are asked for until they are taken.
    pub answers: usize,
    /// Each of these: pipelines whose clients take no replies yet, messages that listeners have not taken,
    /// invalidations likewise, large transactions before their EXEC. Seldom used, so no room is kept
    /// free for them.
    pub seldom: usize,
    /// What one peer may have sent and not seen read, and likewise what was sent to it.
    pub window: usize,
    /// How many clients may be connected: each takes some memory even while it is idle.
    pub clients: usize,
}

impl Budgets {
    /// Shares out so many bytes. Less than [`MEMORY_MIN`] counts as that.
    #[must_use]
    pub fn of(memory: u64) -> Self {
        // From its least at the minimum a part grows evenly up to its full size.
        let grown = |least: u64, full: u64, full_from: u64| {
            let more = memory.clamp(MEMORY_MIN, full_from) - MEMORY_MIN;
            least + (full - least) * (more / MIB) / ((full_from - MEMORY_MIN) / MIB)
        };
        let part = |least: u64, full: u64| grown(least, full, MEMORY_FULL);
        let number = |least: u64, full: usize| {
            usize::try_from(part(least, full as u64)).expect("no more than the full size")
        };
        let bytes = |least: u64, full: usize| number(least * MIB, full);
        let rows = |full: usize, full_from: u64| {
            let bytes = grown(16 * MIB, full as u64, full_from);
            usize::try_from(bytes).expect("no more than the full size")
        };
        let more = memory.saturating_sub(MEMORY_FULL);
        Self {
            memory,
            overlay: rows(limits::OVERLAY_BYTES_MAX, OVERLAY_FULL),
            row_cache: rows(limits::ROW_CACHE_BYTES, ROW_CACHE_FULL)
                + (more / PARTS_FOR_ROWS).min(ROW_CACHE_MORE_MAX) as usize,
            block_cache: part(16 * MIB, limits::BLOCK_CACHE_BYTES) + more / PARTS_FOR_BLOCKS,
            memtable: part(12 * MIB, limits::MEMTABLE_BYTES),
            table: part(8 * MIB, limits::TABLE_BYTES),
            level0_runs: number(6, limits::LEVEL0_RUNS_MAX),
            uncommitted: bytes(8, limits::UNCOMMITTED_BYTES_MAX),
            inflight: bytes(4, limits::INFLIGHT_BYTES_MAX),
            log_tail: bytes(4, limits::LOG_TAIL_BYTES_MAX),
            apply: bytes(4, limits::APPLY_BYTES_MAX),
            moves: bytes(16, limits::MOVES_BYTES_MAX),
            answers: bytes(16, limits::ANSWER_BYTES_MAX),
            seldom: (memory.max(MEMORY_MIN) / PARTS_SELDOM).min(limits::SELDOM_BYTES_MAX) as usize,
            window: bytes(8, limits::WINDOW_BYTES_MAX),
            clients: number(2_500, limits::CONNECTIONS_MAX),
        }
    }

    /// The same for the memory of a machine or container, of which nobody has said that it is the node's own.
    #[must_use]
    pub fn of_shared(memory: u64) -> Self {
        let own = Self::of(memory);
        Self { row_cache: own.row_cache.min(ROW_CACHE_MODEST), ..own }
    }
}

impl Default for Budgets {
    /// All parts have their full size.
    fn default() -> Self {
        Self::of(MEMORY_FULL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a node of a cluster of three may have in memory at most, if each part is full.
    fn sum(budgets: &Budgets) -> u64 {
        let Budgets { overlay, row_cache, uncommitted, inflight, log_tail, apply, moves, .. } =
            *budgets;
        // A request is in its connection, in the frame that forwards it or in an entry, and being applied.
        let requests = 3 * (limits::LARGE_REQUEST_BYTES_MAX + limits::ASIDE_BYTES);
        // An answer is in memory as it came and as it leaves, and where it was read for another node's clients.
        let answers = 4 * (budgets.answers + limits::ASIDE_BYTES);
        // Of two groups, one led here: its entries, their frames for two peers, and the log's buffer.
        let groups = 2 * (log_tail + 2 * apply) + 2 * uncommitted + 2 * inflight;
        let memory = requests + answers + overlay + row_cache + groups + moves + 4 * budgets.window;
        // Rows that are not packed by us pack to a third, usually.
        let store = budgets.block_cache + 4 * budgets.memtable + 3 * budgets.table;
        let clients = budgets.clients as u64 * 32 * 1024;
        memory as u64 + store + clients
    }

    #[test]
    fn the_parts_are_less_than_the_whole() {
        for mib in [512, 600, 896, 1_024, 1_536, 1_600, 2_048, 3_000, 4_096, 100_000] {
            let budgets = Budgets::of(mib * MIB);
            let sum = sum(&budgets) / MIB;
            assert!(sum < mib, "{sum} MiB of {mib}: {budgets:?}");
        }
    }

    #[test]
    fn with_much_memory_every_part_has_its_full_size() {
        let full = Budgets::of(MEMORY_FULL);
        assert_eq!(full.uncommitted, limits::UNCOMMITTED_BYTES_MAX);
        assert_eq!(full.memtable, limits::MEMTABLE_BYTES);
        assert_eq!(full.clients, limits::CONNECTIONS_MAX);
        assert_eq!(Budgets::of(ROW_CACHE_FULL).row_cache, limits::ROW_CACHE_BYTES);
        let memory = MEMORY_FULL + 8_000 * MIB;
        let (row_cache, block_cache) = (4_064 * MIB as usize, full.block_cache + 1_000 * MIB);
        let seldom = 1_024 * MIB as usize;
        assert_eq!(Budgets::of(memory), Budgets { memory, row_cache, block_cache, seldom, ..full });
        assert_eq!(Budgets::of_shared(memory).row_cache, 256 * MIB as usize);
    }

    #[test]
    fn with_too_little_they_do_not_shrink_further() {
        let least = Budgets::of(MEMORY_MIN);
        assert_eq!(Budgets { memory: 0, ..least }, Budgets { memory: 0, ..Budgets::of(0) });
        assert!(least.uncommitted >= limits::VALUE_BYTES_MAX_DEFAULT);
    }
}
