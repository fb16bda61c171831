//! What rows were before the present entry has written them, so that it can begin anew.
//!
//! Only those are copied that the store lacks. Nothing is frozen within an entry, so it keeps the others as they were:
//! these just leave the cache, for an entry may have deleted more than fits into memory.
//!
//! Must hold: it costs what the entry has written, and a freeze that has begun goes on. Every entry may be reverted.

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
    /// While it is on: so many rows were active before.
    since: Option<usize>,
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
    pub(super) fn is_on(&self) -> bool {
        self.since.is_some()
    }

    /// Forgets all, and goes on behind so many active rows, or not at all.
    pub(super) fn reset(&mut self, since: Option<usize>) {
        self.since = since;
        self.rows.clear();
        self.rows.shrink_to(SPARE_ROWS);
        self.bytes.clear();
        self.bytes.shrink_to(SPARE_BYTES);
    }

    /// A row is written; with its value, if the store lacks that. Whether it would leave the cache.
    pub(super) fn note(&mut self, id: RowId, unwritten: Option<Value<'_>>) -> bool {
        let before = self.rows.entry(id).or_insert_with(|| match unwritten {
            None => Before::Stored,
            Some(Value::Removed) => Before::Removed,
            Some(Value::Large(value)) => Before::Large(value.clone()),
            Some(Value::Small(value)) => {
                self.bytes.extend_from_slice(value);
                Before::Small(self.bytes.len() - value.len()..self.bytes.len())
            }
        });
        matches!(before, Before::Stored)
    }
}

impl Overlay {
    pub(super) fn play_back(&mut self) {
        let Journal { since, rows, bytes } = std::mem::take(&mut self.journal);
        let Some(since) = since else { return };
        let is_stored = |id: &RowId| matches!(rows.get(id), Some(Before::Stored));
        self.active.rows.get_mut().remove_late(self.cache.get_mut(), since, is_stored);
        for (&id, before) in &rows {
            let key = self.cache.get_mut().row(id).key().to_vec();
            match before {
                Before::Stored => {
                    self.active.bytes -= self.cache.get_mut().row(id).bytes();
                    self.cache.get_mut().forget(id);
                    self.shelf.get_mut().remove(&key);
                }
                Before::Removed => self.set(&key, Value::Removed),
                Before::Small(place) => self.set(&key, Value::Small(&bytes[place.clone()])),
                Before::Large(value) => self.set(&key, Value::Large(value)),
            }
        }
        self.journal.since = Some(since);
    }
}
