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
//! and while [`Overlay::must_wait`], wait for `written` and do nothing else. While the store is behind, keep to
//! [`Overlay::rate`].

mod reverting;
mod tidying;

use super::batch::{BatchNumber, FrozenBatch, OverlayId, Value, is_key};
use super::cache::{RowCache, RowId};
use super::changed::Changed;
use super::freezing::Freezing;
use super::layers::merged;
use super::room::{OverlayRoom, Share};
use super::shelf::Shelf;
use super::store::{FILLING_MAX, StateError, StateStore};
use crate::ids::{GroupId, Index};
use crate::limits;
use crate::rows::{Glance, PartKey, Rows, Signposts};
use bytes::Bytes;
use reverting::Journal;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, OnceLock};

/// Frozen batches on their way at any time: one being written with one waiting keeps the state thread busy.
pub const FROZEN_BATCHES_MAX: usize = 3;
/// A larger value that is read is not kept: it would push out too many others.
const READ_BYTES_MAX: usize = 128 * 1024;
/// Fewer bytes of rows cost the store little.
const LITTLE_BYTES: usize = 1024 * 1024;
/// Rows are hot if there was one change of an active row for each so many of them.
const ROWS_PER_REWRITE: usize = 16;
/// The shelf may take one of so many parts of the cache's room.
const PARTS_OF_SHELF: usize = 8;
/// After so many rows in a row that were in the cache, nothing waits for the disk. The store cannot tell: it is not
/// asked any more.
const HITS_WITHOUT_DISK: u64 = 4096;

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

    /// Whether apply has to pause until the state thread has written something. False while there is
    /// something to freeze: waiting then could be for ever.
    #[must_use]
    pub fn must_wait(&self) -> bool {
        self.is_full() && !self.can_freeze()
    }

    /// Whether everything is in the store.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        !self.has_active() && self.frozen.is_empty()
    }

    /// The store behind it.
    #[must_use]
    pub fn store(&self) -> &Arc<dyn StateStore> {
        &self.store
    }

    /// The first read that failed since this was last asked. [`Rows`] cannot say so; whatever was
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

    /// Takes into the cache what the store has at hand of these rows, and warms those that were there.
    fn fetch(&self, keys: &[impl AsRef<[u8]>], warm: fn(&RowCache, &[RowId])) {
        let mut cache = self.cache.borrow_mut();
        let (ids, mut missing) = cache.likely(keys);
        missing.retain(|key| is_key(key));
        if missing.is_empty() {
            return warm(&cache, &ids);
        }
        self.store.foresee(&missing, &mut |key, value| {
            self.hits.set(0);
            cache.add_ahead(key, value.map_or(Value::Removed, Value::Small));
        });
        warm(&cache, &ids);
        drop(cache);
        self.shrink();
    }

    fn set(&mut self, key: &[u8], value: Value<'_>) {
        self.shelf.get_mut().remove(key);
        let (cache, batch) = (self.cache.get_mut(), BatchNumber(self.last_frozen.0 + 1));
        let (known, before) = (cache.find_again(key), cache.bytes());
        let id = known.unwrap_or_else(|| cache.add(key, value, batch));
        let row = cache.row(id);
        // A freeze must not hear of a row that a revert may take out: it finds that among the later ones.
        let may_leave = self.journal.is_on() && {
            let is_unwritten = known.is_some() && row.batch.0 + self.frozen.len() as u64 >= batch.0;
            self.journal.note(id, is_unwritten.then(|| row.value()))
        };
        if known.is_some() && row.batch == batch {
            self.active.bytes -= row.bytes();
            self.active.rewrites += usize::from(matches!(value, Value::Small(_)));
            self.active.freezing.iter_mut().filter(|_| !may_leave).for_each(|it| it.changed(id));
        } else {
            self.active.rows.get_mut().push(id, key);
        }
        if known.is_some() {
            cache.write(id, key, value, batch);
        }
        self.active.bytes += cache.row(id).bytes();
        if cache.bytes() > before {
            self.shrink();
        }
    }

    /// The rows of `from..to` that the store does not have yet, removals too. They are copies, so that who
    /// looks at one may read others.
    fn unwritten(&self, from: &[u8], to: &[u8]) -> impl Iterator<Item = (Vec<u8>, Option<Bytes>)> {
        let first_active = move |from: &[u8]| -> Option<RowId> {
            self.active.rows.borrow_mut().first(&self.cache.borrow(), from, to)
        };
        let frozen = merged(self.frozen.iter().rev().map(|one| one.sent.batch.as_ref()), from);
        let mut frozen = frozen.take_while(move |(key, _)| *key < to).peekable();
        let mut active = first_active(from);
        std::iter::from_fn(move || {
            let cache = self.cache.borrow();
            let row = active.map(|id| cache.row(id));
            let before = frozen.next_if(|(key, _)| row.is_none_or(|row| *key < row.key()));
            let (key, value) = before.or_else(|| {
                let row = row?;
                frozen.next_if(|(key, _)| *key == row.key());
                active = first_active(&[row.key(), &[0]].concat());
                Some((row.key(), row.value()))
            })?;
            Some((key.to_vec(), value.kept()))
        })
    }
}

impl Rows for Overlay {
    fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.look(key, |value| value.keep_from(0))
    }

    fn look<T>(&self, key: &[u8], look: impl FnOnce(Glance<'_>) -> T) -> Option<T> {
        let known = self.cache.borrow_mut().find(key);
        if let Some(id) = known {
            self.hits.update(|hits| hits + 1);
            return self.cache.borrow().row(id).value().glance().map(look);
        }
        self.hits.set(0);
        let value = self.store.get(key).map_err(|error| self.error.set(error)).ok()?;
        if is_key(key) && value.as_ref().map_or(0, Bytes::len) <= READ_BYTES_MAX {
            self.cache.borrow_mut().add(key, Value::of(value.as_ref()), BatchNumber(0));
            self.shrink();
        }
        value.as_ref().map(Glance::Shared).map(look)
    }

    fn range(&self, from: &[u8], to: &[u8], each: &mut dyn FnMut(&[u8], &[u8]) -> bool) {
        let mut newer = self.unwritten(from, to).peekable();
        let mut go_on = true;
        let mut show = |key: &[u8], value: Option<&[u8]>| {
            go_on = go_on && value.is_none_or(|value| each(key, value));
            go_on
        };
        let read = self.store.range(from, to, &mut |key, value| {
            // Our rows before this one, and in its place.
            while let Some((ours, value)) = newer.next_if(|(ours, _)| ours.as_slice() <= key) {
                let go_on = show(&ours, value.as_deref());
                if !go_on || ours == key {
                    return go_on;
                }
            }
            show(key, Some(value))
        });
        match read {
            Ok(()) => _ = newer.all(|(key, value)| show(&key, value.as_deref())),
            Err(error) => _ = self.error.set(error),
        }
    }

    fn foresee(&self, keys: impl Iterator<Item: AsRef<[u8]>>) {
        self.fetch(&Vec::from_iter(keys), RowCache::warm_rows);
    }

    fn warm_nodes<'a>(&self, keys: impl Iterator<Item = &'a PartKey>) {
        self.fetch(&Vec::from_iter(keys), RowCache::warm_nodes);
    }

    fn foresee_writes(&self, keys: impl Iterator<Item = PartKey>) {
        let cache = self.cache.borrow();
        cache.warm_rows(&cache.likely(&Vec::from_iter(keys)).0);
    }

    fn waits_for_disk(&self) -> bool {
        self.hits.get() < HITS_WITHOUT_DISK && self.store.waits_for_disk()
    }

    fn is_at_hand(&self, key: &[u8]) -> bool {
        self.cache.borrow_mut().find(key).is_some()
    }

    #[inline]
    fn shelved<T>(&self, key: &PartKey, look: impl FnOnce(&(Bytes, Signposts)) -> T) -> Option<T> {
        self.shelf.borrow().get(key).map(look)
    }

    fn shelve(&self, key: &PartKey, node: impl FnOnce() -> Option<(Bytes, Signposts)>) {
        if let Some(node) = node() {
            self.shelf.borrow_mut().put(key, node);
            self.shrink();
        }
    }

    fn put(&mut self, key: Vec<u8>, value: Bytes) {
        self.set(&key, Value::of(Some(&value)));
    }

    fn put_copy(&mut self, key: &[u8], value: &[u8]) {
        self.set(key, Value::Small(value));
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.removals += 1;
        self.set(&key, Value::Removed);
    }

    fn set_revertible(&mut self, yes: bool) {
        self.journal.reset(yes.then(|| self.active.rows.get_mut().all().len()));
    }

    fn revert(&mut self) {
        self.play_back();
    }
}

#[cfg(test)]
mod tests;
