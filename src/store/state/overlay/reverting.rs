//! What rows were before the present entry has written them, so that it can begin anew.
//!
//! Only those are copied that the store lacks. Nothing is frozen within an entry, so it keeps the others as they were:
//! these just leave the cache, for an entry may have deleted more than fits into memory.

use super::Overlay;
use crate::store::state::batch::Value;
use crate::store::state::cache::RowId;
use bytes::Bytes;
use foldhash::fast::FixedState;
use std::collections::HashMap;
use std::ops::Range;

/// Room for so many rows, and bytes, is kept for the next entry.
const SPARE_ROWS: usize = 2_048;
const SPARE_BYTES: usize = 256 * 1024;

/// See the module's first lines.
#[derive(Default)]
pub(super) struct Journal {
    pub(super) is_on: bool,
    /// By their places in the cache, which they keep while they are active.
    rows: HashMap<RowId, Before, FixedState>,
    /// The small values.
    bytes: Vec<u8>,
}

enum Before {
    Stored,
    Removed,
    Small(Range<usize>),
    Large(Bytes),
}

impl Journal {
    /// Forgets all, and goes on or not.
    pub(super) fn reset(&mut self, is_on: bool) {
        self.is_on = is_on;
        self.rows.clear();
        self.rows.shrink_to(SPARE_ROWS);
        self.bytes.clear();
        self.bytes.shrink_to(SPARE_BYTES);
    }

    /// A row is written; with its value, if the store lacks that.
    pub(super) fn note(&mut self, id: RowId, unwritten: Option<Value<'_>>) {
        self.rows.entry(id).or_insert_with(|| match unwritten {
            None => Before::Stored,
            Some(Value::Removed) => Before::Removed,
            Some(Value::Large(value)) => Before::Large(value.clone()),
            Some(Value::Small(value)) => {
                self.bytes.extend_from_slice(value);
                Before::Small(self.bytes.len() - value.len()..self.bytes.len())
            }
        });
    }
}

impl Overlay {
    pub(super) fn play_back(&mut self) {
        let Journal { is_on, rows, bytes } = std::mem::take(&mut self.journal);
        self.forget_active(|id, _| matches!(rows.get(&id), Some(Before::Stored)));
        for (id, before) in &rows {
            let value = match before {
                Before::Stored => continue,
                Before::Removed => Value::Removed,
                Before::Small(place) => Value::Small(&bytes[place.clone()]),
                Before::Large(value) => Value::Large(value),
            };
            let key = self.cache.get_mut().row(*id).key().to_vec();
            self.set(&key, value);
        }
        self.journal.is_on = is_on;
    }
}
