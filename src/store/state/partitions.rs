//! Below level 0 the filter and the index of a table are written in partitions of 4 KiB.
//!
//! By fjall's defaults, which earlier versions had, each is one block of up to megabytes down to the third level. A
//! look-up without a guide then reads all of it again unless it is in the block cache, which takes nothing larger than
//! a shard, and has four of those for each processor (quick_cache 0.6, `CacheShard::insert`).
//!
//! The price: lsm-tree keeps the last key of each partition in memory, and from 4 KiB on a key fills one alone.
//!
//! fjall 3.1.14 keeps the settings with which a keyspace was made and offers no way to change them. So they are
//! changed where it keeps them (`meta_keyspace.rs`). Any version of ours reads tables and settings of both kinds.

use ::fjall::Keyspace;
use lsm_tree::config::PartitioningPolicy;
use lsm_tree::{AbstractTree, Config, SequenceNumberCounter};
use std::path::Path;

/// Of level 0, whose filters and indexes are always in memory, and of all others.
const IN_PARTITIONS: [bool; 2] = [false, true];
/// In the order of their keys.
const SETTINGS: [&str; 2] = ["filter_block_partitioning_policy", "index_block_partitioning_policy"];

pub(super) fn policy() -> PartitioningPolicy {
    PartitioningPolicy::new(IN_PARTITIONS)
}

/// Whether new tables of this keyspace are written so.
pub(super) fn are_set(rows: &Keyspace) -> bool {
    let config = &rows.config;
    config.filter_block_partitioning_policy == policy()
        && config.index_block_partitioning_policy == policy()
}

/// Whether all its tables below level 0 were written so.
pub(super) fn are_in_all(rows: &Keyspace) -> bool {
    let version = rows.tree.current_version();
    let runs = version.iter_levels().skip(1).flat_map(|level| level.iter());
    runs.flat_map(|run| run.iter()).all(|table| table.regions.index.is_some())
}

/// Sets them for a keyspace of a database that is closed: both or none, and synced.
pub(super) fn set(dir: &Path, keyspace: u64) -> lsm_tree::Result<()> {
    let (next, visible) = (SequenceNumberCounter::default(), SequenceNumberCounter::default());
    let settings = Config::new(dir.join("keyspaces/0"), next.clone(), visible).open()?;
    next.set(settings.get_highest_seqno().map_or(0, |highest| highest + 1));
    let value = [&[IN_PARTITIONS.len() as u8][..], &IN_PARTITIONS.map(u8::from)].concat();
    let mut table = settings.ingestion()?;
    for name in SETTINGS {
        table.write([b"c", &keyspace.to_be_bytes()[..], name.as_bytes()].concat(), &value[..])?;
    }
    table.finish()
}
