//! How large a table may become.

use crate::limits::BUCKETS;

/// Nodes of one cluster.
pub const NODES_MAX: usize = 1024;
/// Data groups of one cluster.
pub const GROUPS_MAX: usize = 4096;
/// Pauses at the same time.
pub const PAUSES_MAX: usize = 4096;
/// The longest name of a zone, bytes.
pub const ZONE_BYTES_MAX: usize = 64;

const _: () = assert!(GROUPS_MAX <= BUCKETS as usize, "every data group gets a bucket");
