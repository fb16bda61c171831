//! Commands on all keys. Within a transaction or a script, one group must have them all.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// What concerns the keys of all groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClusterWide {
    /// DBSIZE.
    DbSize,
    /// SCAN.
    Scan {
        /// Where to go on; 0 is the start.
        cursor: u64,
        /// About how many keys to look at, from 1 to [`super::scan::PAGE_KEYS_MAX`].
        count: u32,
        /// Only keys that match this glob.
        pattern: Option<Bytes>,
        /// Only keys of this type.
        kind: Option<Bytes>,
    },
    /// KEYS.
    Keys {
        /// Only keys that match this glob.
        pattern: Bytes,
    },
    /// FLUSHALL.
    FlushAll,
    /// FLUSHDB.
    FlushDatabase,
    /// RANDOMKEY.
    RandomKey,
    /// SWAPDB, which always needs one group to have all keys. From feature level 8 on.
    Swap(u8, u8),
}
