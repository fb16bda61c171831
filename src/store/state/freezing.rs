//! A batch in the making. To copy the active rows at once would hold up all commands for as long, so most are copied
//! ahead, a few at a time. What changes meanwhile is copied again at the end, and the last word on a key counts.

use super::batch::Batch;
use super::cache::{RowCache, RowId};
use super::warm::WARMED_ROWS;

/// See the module's first lines. The rows that were active when it began stay so.
#[derive(Default)]
pub(super) struct Freezing {
    batch: Batch,
    /// Rows that were removed when they were copied.
    removed: Vec<RowId>,
    /// So many of the active rows are copied …
    copied: usize,
    /// … and so many there were at first: who went after the later ones as well might never end.
    planned: usize,
    /// Active rows that have changed since.
    again: Vec<RowId>,
}

impl Freezing {
    /// Of these active rows.
    pub(super) fn ahead(cache: &RowCache, active: &[RowId]) -> Self {
        let mut freezing = Self { planned: active.len(), ..Self::default() };
        // With room for what comes meanwhile: to grow, all of it would have to be moved.
        let with_room = |needed: usize| needed + needed / 4;
        freezing.batch.reserve(with_room(active.len()), with_room(small_bytes(cache, active)));
        freezing
    }

    /// Copies about so many bytes; whether more are to be copied ahead.
    pub(super) fn step(&mut self, cache: &RowCache, active: &[RowId], bytes: usize) -> bool {
        let enough = self.batch.bytes() + bytes;
        while self.copied < self.planned && self.batch.bytes() < enough {
            self.copy(cache, &active[..self.planned], self.copied);
            self.copied += 1;
        }
        self.copied < self.planned
    }

    /// A row that was active already has changed, and will stay active.
    pub(super) fn changed(&mut self, id: RowId) {
        self.again.push(id);
    }

    /// The batch, and rows that it may remove.
    pub(super) fn finish(mut self, cache: &RowCache, active: &[RowId]) -> (Batch, Vec<RowId>) {
        let mut rest = std::mem::take(&mut self.again);
        rest.extend(&active[self.copied..]);
        rest.sort_unstable();
        rest.dedup();
        self.batch.reserve(rest.len(), small_bytes(cache, &rest));
        (0..rest.len()).for_each(|at| self.copy(cache, &rest, at));
        (self.batch, self.removed)
    }

    /// Copies one of these rows, which are copied in their order.
    fn copy(&mut self, cache: &RowCache, rows: &[RowId], at: usize) {
        if at.is_multiple_of(WARMED_ROWS) {
            cache.warm_rows(&rows[at..rows.len().min(at + WARMED_ROWS)]);
        }
        let (id, row) = (rows[at], cache.row(rows[at]));
        self.batch.push(row.key(), row.value());
        self.removed.extend(row.value().bytes().is_none().then_some(id));
    }
}

fn small_bytes(cache: &RowCache, rows: &[RowId]) -> usize {
    rows.iter().map(|id| cache.row(*id).small_bytes()).sum()
}
