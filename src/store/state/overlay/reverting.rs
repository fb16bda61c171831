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

/// By their places in the cache, which they keep while they are active.
#[derive(Default)]
pub(super) struct Journal(HashMap<RowId, Before, FixedState>);

enum Before {
    Stored,
    Unwritten(Option<Bytes>),
}

impl Journal {
    /// A row is written; with its value, if the store lacks that.
    pub(super) fn note(&mut self, id: RowId, unwritten: Option<Value<'_>>) {
        let before = || unwritten.map_or(Before::Stored, |value| Before::Unwritten(value.kept()));
        self.0.entry(id).or_insert_with(before);
    }
}

impl Overlay {
    pub(super) fn play_back(&mut self) {
        let Some(Journal(rows)) = self.journal.take() else { return };
        self.forget_active(|id, _| matches!(rows.get(&id), Some(Before::Stored)));
        for (id, before) in rows {
            if let Before::Unwritten(value) = before {
                let key = self.cache.get_mut().row(id).key().to_vec();
                self.set(&key, Value::of(value.as_ref()));
            }
        }
        self.journal = Some(Journal::default());
    }
}
