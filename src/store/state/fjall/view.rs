//! The store's rows at one moment.

use super::failure::unreadable;
use crate::store::state::edition::Edition;
use crate::store::state::key;
use crate::store::state::packed::unpack;
use crate::store::state::slowness::Slowness;
use crate::store::state::store::{StateError, StateView};
use bytes::Bytes;
use lsm_tree::{InternalValue, SeqNo};
use std::sync::Arc;
use std::time::Instant;

/// The rows of an edition below a number.
pub(super) struct FjallView {
    edition: Arc<Edition>,
    bound: SeqNo,
    /// Its own: it may read what nobody else has read for long.
    slowness: Slowness,
}

impl FjallView {
    pub(super) fn of(edition: Arc<Edition>, bound: SeqNo) -> Self {
        Self { edition, bound, slowness: Slowness::default() }
    }
}

impl StateView for FjallView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        let begun = Instant::now();
        let row = self.edition.find(key, key::hash(key), self.bound);
        self.slowness.count(begun.elapsed());
        given(key, row.map_err(unreadable)?)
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
            let InternalValue { key, value } = row.map_err(unreadable)?;
            let unpacked = unpack(&key.user_key, &value)?;
            if !each(&key.user_key, unpacked.as_deref().unwrap_or(&value)) {
                break;
            }
        }
        Ok(())
    }
}

/// The value of a stored row as it was given.
pub(super) fn given(key: &[u8], row: Option<InternalValue>) -> Result<Option<Bytes>, StateError> {
    let Some(row) = row.filter(|row| !row.is_tombstone()) else { return Ok(None) };
    Ok(unpack(key, &row.value)?.or_else(|| Some(Bytes::copy_from_slice(&row.value))))
}
