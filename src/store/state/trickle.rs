//! Brings tables to the disk while they are written. lsm-tree syncs a table once, when it is whole, and the log's
//! syncs then wait behind tens of megabytes.
//!
//! Nothing is promised here, and no error is looked at: since Linux 4.13 a failed write is told to each descriptor
//! that was open then (`fsync(2)`), so the table's writer still hears of it.

use ::fjall::{AbstractTree, Keyspace};
use lsm_tree::TableId;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::ops::Range;
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

/// Between two looks, while tables may be written.
const POLL: Duration = Duration::from_millis(5);
/// A table is synced when it has grown by so many bytes.
const UNSYNCED_BYTES_MAX: u64 = 1024 * 1024;
/// Those that are being written are looked for among so many of the newest: a slow one may be missed.
const NEWEST: TableId = 6;

/// Works for as long as anybody tells it whether tables may be written.
pub(super) fn run(rows: &Keyspace, told: &Receiver<bool>) {
    let folder = rows.tree.tree_config().path.join("tables");
    let (mut synced, mut is_busy) = (Synced::default(), false);
    loop {
        match told.recv_timeout(if is_busy { POLL } else { Duration::MAX }) {
            Ok(now) => is_busy = now,
            Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => {
                let next = rows.tree.next_table_id();
                for table in synced.grown(&folder, next.saturating_sub(NEWEST)..next) {
                    let _ = table.sync_data();
                }
            }
        }
    }
}

/// How long tables were at their last sync.
#[derive(Default)]
struct Synced(BTreeMap<TableId, u64>);

impl Synced {
    /// Those of these tables that are to be synced now.
    fn grown(&mut self, folder: &Path, ids: Range<TableId>) -> impl Iterator<Item = File> {
        self.0.retain(|id, _| ids.contains(id));
        ids.filter_map(|id| {
            let (path, synced) = (folder.join(id.to_string()), self.0.entry(id).or_default());
            let length = fs::metadata(&path).ok()?.len();
            *synced = Some(length).filter(|length| *length >= *synced + UNSYNCED_BYTES_MAX)?;
            File::open(path).ok()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_is_synced_whenever_it_has_grown_enough() {
        let (folder, mut synced) = (tempfile::tempdir().unwrap(), Synced::default());
        let table = File::create(folder.path().join("7")).unwrap();
        let syncs = [1, 2, 3, 4, 4].map(|halves| {
            table.set_len(halves * UNSYNCED_BYTES_MAX / 2).unwrap();
            synced.grown(folder.path(), 5..9).count()
        });
        assert_eq!(syncs, [0, 1, 0, 1, 0]);
    }
}
