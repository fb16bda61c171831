//! The overlay: what has been applied and is not in the store yet, with the store behind it.
//!
//! An apply thread owns it and sees through it what all applied entries have written, however far
//! behind the state thread is. A row is changed in the row cache, however often; a freeze copies what
//! was changed into a batch, a large one in steps (`freezing.rs`):
//!
//! ```text
//! row cache, with the active rows ──freeze──► frozen batches (on their way) ──written──► store
//! ```
//!
//! A row stays in the cache until the store has it, so it is never invisible in between. How much may
//! stay is limited. So the apply thread's turn is: apply; freeze and submit if [`Overlay::can_freeze`];
//! and while [`Overlay::is_full`], wait for `written` and do nothing else. While the store is behind, keep to
//! [`Overlay::rate`].

mod reverting;
mod rows;
mod tidying;

use super::batch::{BatchNumber, FrozenBatch, OverlayId};
use super::cache::{RowCache, RowId};
use super::changed::Changed;
use super::freezing::Freezing;
use super::room::{OverlayRoom, Share};
use super::shelf::Shelf;
use super::store::{FILLING_MAX, StateError, StateStore};
use crate::ids::{GroupId, Index};
use crate::limits;
use reverting::Journal;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, OnceLock};

/// Frozen batches on their way at any time: one being written with one waiting keeps the state thread busy.
pub const FROZEN_BATCHES_MAX: usize = 3;
/// Fewer bytes of rows cost the store little.
const LITTLE_BYTES: usize = 1024 * 1024;
/// Rows are hot if there was one change of an active row for each so many of them.
const ROWS_PER_REWRITE: usize = 16;
/// The shelf may take one of so many parts of the cache's room.
const PARTS_OF_SHELF: usize = 8;

/// Rows applied and not yet written. See the module.
pub struct Overlay {
    id: OverlayId,
    store: Arc<dyn StateStore>,
    cache: RefCell<RowCache>,
    shelf: RefCell<Shelf>,
    /// Rows that were found in the cache since one was not.
    hits: Cell<u64>,
    active: Active,
    journal: Journal,
    /// Oldest first.
    frozen: VecDeque<Frozen>,
    frozen_bytes: usize,
    /// Of all batches so far.
    ever_frozen_bytes: u64,
    last_frozen: BatchNumber,
    /// Rows that these written batches have removed, and that are still to leave the cache.
    removed: Vec<(BatchNumber, RowId)>,
    /// Removals since some of them left.
    removals: usize,
    /// Of the rows that have died since the last sweep began.
    dead_bytes: u64,
    /// Where that goes on.
    unswept: Option<RowId>,
    /// What the cache still has of a share that was larger.
    borrowed_bytes: usize,
    /// The first read of the store that failed.
    error: OnceLock<StateError>,
    room: Arc<OverlayRoom>,
    is_in_use: bool,
    share: Share,
}

/// What the next frozen batch will have.
#[derive(Default)]
struct Active {
    rows: RefCell<Changed>,
    applied: BTreeMap<GroupId, Index>,
    bytes: usize,
    /// Changes of rows that were active already.
    rewrites: usize,
    freezing: Option<Freezing>,
}

/// A batch on its way to the store.
struct Frozen {
    sent: FrozenBatch,
    /// What its rows take in the cache.
    bytes: usize,
    /// Those that it removes.
    removed: Vec<RowId>,
}

impl Overlay {
    /// An empty overlay on `store`, the only one there.
    #[must_use]
    pub fn new(store: Arc<dyn StateStore>) -> Self {
        Self::one_of(OverlayId(0), store, Arc::default())
    }

    /// One of several, which share `room`.
    #[must_use]
    pub fn one_of(id: OverlayId, store: Arc<dyn StateStore>, room: Arc<OverlayRoom>) -> Self {
        let share = room.share(false);
        Self {
            id,
            store,
            active: Active::default(),
            journal: Journal::default(),
            frozen: VecDeque::new(),
            frozen_bytes: 0,
            ever_frozen_bytes: 0,
            last_frozen: BatchNumber(0),
            removed: Vec::new(),
            removals: 0,
            dead_bytes: 0,
            unswept: None,
            borrowed_bytes: 0,
            cache: RefCell::default(),
            shelf: RefCell::default(),
            hits: Cell::new(0),
            error: OnceLock::new(),
            room,
            is_in_use: false,
            share,
        }
    }

    /// Which of the node's overlays it is.
    #[must_use]
    pub fn id(&self) -> OverlayId {
        self.id
    }

    /// Takes its share of the room anew, which changes as overlays come into use. To be called now and then.
    pub fn share_room(&mut self, is_in_use: bool) {
        if self.is_in_use != is_in_use {
            self.is_in_use = is_in_use;
            self.room.count(is_in_use);
        }
        let had = (self.share.cache_bytes + self.borrowed_bytes)
            .min(self.cache.get_mut().bytes() + self.shelf.get_mut().bytes());
        self.share = self.room.share(is_in_use);
        self.borrowed_bytes = had.saturating_sub(self.share.cache_bytes);
        self.shrink();
    }

    /// With the rows so far, `group` is applied up to `index`.
    pub fn set_applied(&mut self, group: GroupId, index: Index) {
        self.active.applied.insert(group, index);
    }

    /// Whether there is something to freeze and room for it on the way to the store.
    #[must_use]
    pub fn can_freeze(&self) -> bool {
        self.has_active() && self.has_room()
    }

    /// Whether there is anything to freeze.
    #[must_use]
    pub fn has_active(&self) -> bool {
        self.active.bytes > 0 || !self.active.applied.is_empty()
    }

    /// Whether there is room for another frozen batch on the way to the store.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.frozen.len() < FROZEN_BATCHES_MAX
    }

    /// Throws away the changes of keys with this prefix, and what was said of `group`.
    pub fn discard(&mut self, prefix: &[u8], group: GroupId) {
        self.active.applied.remove(&group);
        self.undo(prefix);
    }

    /// The same for the rows alone, which may yet come to the store by another way: so all that it has of them leaves
    /// the cache. That goes through all rows at once.
    pub fn take_back(&mut self, prefix: &[u8]) {
        self.undo(prefix);
        let written = self.last_written();
        self.cache.get_mut().sweep(0, usize::MAX, written, |key| key.starts_with(prefix));
    }

    /// The rows with this prefix are as they were at the last freeze.
    fn undo(&mut self, prefix: &[u8]) {
        let cache = self.cache.get_mut();
        self.active.freezing = None;
        self.journal.reset(None);
        self.shelf.take();
        for &id in self.active.rows.take().all() {
            let row = cache.row(id);
            if !row.key().starts_with(prefix) {
                self.active.rows.get_mut().push(id, row.key());
                continue;
            }
            self.active.bytes -= row.bytes();
            let key = row.key().to_vec();
            cache.forget(id);
            let mut frozen = self.frozen.iter().rev();
            let before = frozen.find_map(|one| Some((one.sent.batch.get(&key)?, one.sent.number)));
            if let Some((value, batch)) = before {
                cache.add(&key, value, batch);
            }
        }
    }

    /// Does about so many bytes of the next freeze ahead of it; whether more of that is left.
    pub fn freeze_ahead(&mut self, bytes: usize) -> bool {
        if !self.has_room() || self.active.bytes <= bytes && !self.is_freezing() {
            return false;
        }
        let (cache, rows) = (self.cache.get_mut(), self.active.rows.get_mut().all());
        let freezing = self.active.freezing.get_or_insert_with(|| Freezing::ahead(cache, rows));
        freezing.step(cache, rows, bytes)
    }

    /// Whether that has begun. The freeze should follow soon.
    #[must_use]
    pub fn is_freezing(&self) -> bool {
        self.active.freezing.is_some()
    }

    /// Takes the active rows for the state thread; `None` if [`Overlay::can_freeze`] is false. Hand the
    /// batches on in the order of their numbers. Not in the middle of an entry.
    pub fn freeze(&mut self) -> Option<FrozenBatch> {
        if !self.can_freeze() {
            return None;
        }
        self.last_frozen.0 += 1;
        let Active { rows, applied, bytes, freezing, .. } = std::mem::take(&mut self.active);
        let (mut batch, removed) =
            freezing.unwrap_or_default().finish(self.cache.get_mut(), rows.into_inner().all());
        applied.into_iter().for_each(|(group, index)| batch.set_applied(group, index));
        let frozen =
            FrozenBatch { overlay: self.id, number: self.last_frozen, batch: batch.into() };
        self.frozen_bytes += bytes;
        self.ever_frozen_bytes += bytes as u64;
        self.frozen.push_back(Frozen { sent: frozen.clone(), bytes, removed });
        Some(frozen)
    }

    /// The store has all batches up to this one.
    pub fn written(&mut self, up_to: BatchNumber) {
        let written = self.frozen.iter().take_while(|one| one.sent.number <= up_to).count();
        for Frozen { sent, bytes, removed } in self.frozen.drain(..written) {
            self.frozen_bytes -= bytes;
            self.removed.extend(removed.into_iter().map(|id| (sent.number, id)));
        }
        self.shrink();
    }

    /// Bytes of all rows not yet written.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.active.bytes + self.frozen_bytes
    }

    /// Bytes of all rows so far that the store has got or will get.
    #[must_use]
    pub fn made_bytes(&self) -> u64 {
        self.ever_frozen_bytes + self.active.bytes as u64
    }

    /// By how many they may grow in a millisecond, if the store is behind.
    #[must_use]
    pub fn rate(&self) -> Option<u64> {
        let (time, all) = (self.store.filling_time(), self.share.bytes as u64);
        let twice_free = all.saturating_sub(self.bytes() as u64).saturating_mul(2);
        // Nobody knows when the store takes rows again. By the square, what is free shrinks only as one over the time.
        let room =
            if time >= FILLING_MAX && twice_free < all { twice_free.pow(2) / all } else { all };
        room.checked_div(time.as_millis() as u64).map(|rate| rate.max(1))
    }

    /// Whether the rows that are not frozen yet are worth a batch of their own.
    #[must_use]
    pub fn has_much(&self) -> bool {
        self.active.bytes >= self.share.bytes / 2
            || self.active.bytes >= limits::STATE_BATCH_BYTES && !self.is_hot()
    }

    /// Whether so much is active that it pays to wait for more: the store takes large batches at less cost.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        self.active.bytes >= LITTLE_BYTES
    }

    /// Whether rows are changed again and again: the longer they wait, the less the store has to write.
    fn is_hot(&self) -> bool {
        self.active.rewrites * ROWS_PER_REWRITE >= self.active.rows.borrow().all().len()
    }

    /// Whether it holds as much as it may.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.bytes() >= self.share.bytes
    }

    /// Whether everything is in the store.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        !self.has_active() && self.frozen.is_empty()
    }

    /// The first read that failed since this was last asked. [`crate::rows::Rows`] cannot say so; whatever was
    /// applied since may rest on rows that seemed to be missing, so discard it and stop.
    pub fn take_error(&mut self) -> Option<StateError> {
        self.error.take()
    }

    fn last_written(&self) -> BatchNumber {
        BatchNumber(self.last_frozen.0 - self.frozen.len() as u64)
    }

    /// Keeps the cache to its share, of which rows that have to stay leave a quarter to others.
    fn shrink(&self) {
        let most = self.share.cache_bytes.max(self.bytes() + self.share.cache_bytes / 4);
        let mut shelf = self.shelf.borrow_mut();
        shelf.shrink(self.share.cache_bytes / PARTS_OF_SHELF);
        self.cache
            .borrow_mut()
            .shrink(most + self.borrowed_bytes - shelf.bytes(), self.last_written());
    }
}

#[cfg(test)]
mod tests;
