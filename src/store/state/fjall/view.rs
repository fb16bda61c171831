//! The store's rows at one moment.

use super::failure::{noted, unreadable};
use crate::store::state::edition::Edition;
use crate::store::state::key;
use crate::store::state::packed::unpack;
use crate::store::state::slowness::Slowness;
use crate::store::state::store::{StateError, StateView};
use bytes::Bytes;
use lsm_tree::{InternalValue, SeqNo};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

/// The rows of an edition below a number.
pub(super) struct FjallView {
    edition: Arc<Edition>,
    bound: SeqNo,
    /// Its own: it may read what nobody else has read for long.
    slowness: Slowness,
    /// The store's.
    unreadable: Arc<AtomicBool>,
}

impl FjallView {
    pub(super) fn of(edition: Arc<Edition>, bound: SeqNo, unreadable: Arc<AtomicBool>) -> Self {
        Self { edition, bound, slowness: Slowness::default(), unreadable }
    }
}

impl StateView for FjallView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        let begun = Instant::now();
        let row = self.edition.find(key, key::hash(key), self.bound);
        self.slowness.count(begun.elapsed());
        noted(given(key, row), &self.unreadable)
    }

    fn waits_for_disk(&self) -> bool {
        self.slowness.is_high()
    }

    fn announce(&self, key: &[u8]) {
        self.edition.runs.announce(key, key::hash(key));
    }

    fn range(
        &self,
        from: &[u8],
        to: &[u8],
        each: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StateError> {
        for row in self.edition.range(from, to, self.bound) {
            let InternalValue { key, value } = noted(row.map_err(unreadable), &self.unreadable)?;
            let unpacked = noted(unpack(&key.user_key, &value), &self.unreadable)?;
            if !each(&key.user_key, unpacked.as_deref().unwrap_or(&value)) {
                break;
            }
        }
        Ok(())
    }
}

/// The value of a stored row as it was given.
pub(super) fn given(
    key: &[u8],
    row: lsm_tree::Result<Option<InternalValue>>,
) -> Result<Option<Bytes>, StateError> {
    let row = row.map_err(unreadable)?;
    let Some(row) = row.filter(|row| !row.is_tombstone()) else { return Ok(None) };
    Ok(unpack(key, &row.value)?.or_else(|| Some(Bytes::copy_from_slice(&row.value))))
}
