//! Rows that are asked for soon are looked up together. What the kernel has at hand is read now; for the rest it asks
//! the disk, which serves many reads at once.
//!
//! Must hold: what is told is what a look-up would find. In any doubt, and at any error, nothing is.

use crate::rows::COPIED_BYTES_MAX;
use crate::store::state::files::Unread;
use crate::store::state::guide::Sought;
use crate::store::state::guided::{GuidedRuns, Whereabouts};
use crate::store::state::packed::is_packed;
use crate::store::state::slowness::Slowness;
use crate::store::state::store::Known;
use lsm_tree::SeqNo;

/// A block is closed behind the row with which it has 4 KiB. So a larger one than this has a large row.
const BLOCK_BYTES_MAX: u32 = 9 * 1024;
/// More bytes of rows might not stay in a small cache until they are asked for.
const TOLD_BYTES_MAX: usize = 256 * 1024;

/// Those of these keys that a memtable may have are in doubt.
pub(super) fn fetch(
    runs: &GuidedRuns,
    sought: Vec<Sought<'_>>,
    slowness: &Slowness,
    known: Known<'_>,
) {
    let Whereabouts { nowhere, in_blocks } = runs.locate(sought);
    let (files, mut buffer, mut told) = (runs.files(), Vec::new(), 0);
    for (Sought { key, is_in_doubt, .. }, table, place) in in_blocks {
        let is_wanted = !is_in_doubt && place.size() <= BLOCK_BYTES_MAX && told < TOLD_BYTES_MAX;
        // Where most blocks are on the disk, a try is one more call for each.
        let is_tried = is_wanted && !slowness.is_high();
        match is_tried.then(|| files.read_at_hand(table, place, &mut buffer)) {
            Some(Ok(block)) => {
                slowness.note(false);
                // Its filter may have erred, or the row stands in the next block.
                let Some(row) = block.point_read(key, SeqNo::MAX) else { continue };
                if row.value.len() <= COPIED_BYTES_MAX && !is_packed(key, &row.value) {
                    told += key.len() + row.value.len();
                    known(key, (!row.is_tombstone()).then_some(&row.value));
                }
            }
            Some(Err(Unread::OnDisk)) => {
                slowness.note(true);
                files.announce(table, place);
            }
            _ if slowness.is_high() => files.announce(table, place),
            _ => {}
        }
    }
    for key in nowhere {
        if told < TOLD_BYTES_MAX {
            told += key.len();
            slowness.note(false);
            known(key, None);
        }
    }
}
