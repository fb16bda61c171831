//! The row that keeps what is remembered of moves.

use super::fault::{DamagedRow, OpenError};
use super::layout::Layout;
use crate::codec;
use crate::kv::migration::Moves;
use crate::rows::Rows;
use bytes::Bytes;

const NAME: &[u8] = b"moves";

/// Moves away from a group, and to it, at a time. Part of the replicated state machine.
pub(super) const MOVES_MAX: usize = 64;

/// What is remembered of moves, and whether it is written down.
#[derive(Debug)]
pub(super) struct MoveLedger {
    moves: Moves,
    dirty: bool,
    revision: u64,
}

impl MoveLedger {
    /// Of a newborn group. Its row is still to be written.
    pub(super) fn new() -> Self {
        Self { moves: Moves::default(), dirty: true, revision: 0 }
    }

    pub(super) fn open(layout: Layout, rows: &impl Rows) -> Result<Self, OpenError> {
        let row = rows.get(&layout.meta(NAME, &[])).ok_or(DamagedRow("moves"))?;
        let moves = codec::decode(&row).map_err(|error| OpenError::Row { row: "moves", error })?;
        Ok(Self { moves, dirty: false, revision: 0 })
    }

    /// It is as it was when it was written last.
    pub(super) fn revert(&mut self, layout: Layout, rows: &impl Rows) -> Result<(), OpenError> {
        if self.dirty {
            *self = Self { revision: self.revision + 1, ..Self::open(layout, rows)? };
        }
        Ok(())
    }

    /// Writes the row if it changed.
    pub(super) fn flush(&mut self, layout: Layout, rows: &mut impl Rows) {
        if std::mem::take(&mut self.dirty) {
            rows.put(layout.meta(NAME, &[]), Bytes::from(codec::encode(&self.moves)));
        }
    }

    pub(super) fn get(&self) -> &Moves {
        &self.moves
    }

    pub(super) fn revision(&self) -> u64 {
        self.revision
    }

    pub(super) fn change(&mut self) -> &mut Moves {
        self.dirty = true;
        self.revision += 1;
        &mut self.moves
    }
}
