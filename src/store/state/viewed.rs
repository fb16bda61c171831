//! The rows of a view, for a state machine that only reads. One that cannot be read seems to be missing, and is
//! remembered.
//!
//! What was read lately is kept: a command that looks up element after element comes by the same nodes for each.

use super::batch::{BatchNumber, Value, is_key};
use super::cache::RowCache;
use super::shelf::Shelf;
use super::store::StateView;
use crate::rows::{Glance, PartKey, Rows, Signposts};
use bytes::Bytes;
use std::cell::{Cell, RefCell};

/// Bytes of the rows that are kept, and as many of inner nodes: those of a million members.
const KEPT_BYTES: usize = 2 * 1024 * 1024;
/// A larger value is not kept: it would push out too many others.
const VALUE_BYTES_MAX: usize = KEPT_BYTES / 8;
/// No row has a change that is still to be stored.
const STORED: BatchNumber = BatchNumber(0);

/// See the module's first lines.
pub(crate) struct Viewed {
    view: Box<dyn StateView>,
    cache: RefCell<RowCache>,
    shelf: RefCell<Shelf>,
    has_failed: Cell<bool>,
}

impl Viewed {
    pub(crate) fn new(view: Box<dyn StateView>) -> Self {
        let (cache, shelf) = Default::default();
        Self { view, cache, shelf, has_failed: Cell::new(false) }
    }

    /// Whether any row could not be read.
    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed.get()
    }

    fn fail(&self, error: impl std::fmt::Display) {
        if !self.has_failed.replace(true) {
            tracing::error!("a long read fails: {error}");
        }
    }
}

impl Rows for Viewed {
    fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.look(key, |value| value.keep_from(0))
    }

    fn look<T>(&self, key: &[u8], look: impl FnOnce(Glance<'_>) -> T) -> Option<T> {
        let mut cache = self.cache.borrow_mut();
        if let Some(id) = cache.find(key) {
            return cache.row(id).value().glance().map(look);
        }
        let value = self.view.get(key).map_err(|error| self.fail(error)).ok()?;
        if is_key(key) && value.as_ref().map_or(0, Bytes::len) <= VALUE_BYTES_MAX {
            cache.shrink(KEPT_BYTES, STORED);
            cache.add(key, Value::of(value.as_ref()), STORED);
        }
        value.as_ref().map(Glance::Shared).map(look)
    }

    fn range(&self, from: &[u8], to: &[u8], each: &mut dyn FnMut(&[u8], &[u8]) -> bool) {
        if let Err(error) = self.view.range(from, to, each) {
            self.fail(error);
        }
    }

    fn foresee(&self, keys: impl Iterator<Item: AsRef<[u8]>>) {
        if self.waits_for_disk() {
            keys.filter(|key| !self.is_at_hand(key.as_ref()))
                .for_each(|key| self.view.announce(key.as_ref()));
        }
    }

    fn waits_for_disk(&self) -> bool {
        self.view.waits_for_disk()
    }

    fn is_at_hand(&self, key: &[u8]) -> bool {
        self.cache.borrow_mut().find(key).is_some()
    }

    fn shelved<T>(&self, key: &PartKey, look: impl FnOnce(&(Bytes, Signposts)) -> T) -> Option<T> {
        self.shelf.borrow().get(key).map(look)
    }

    fn shelve(&self, key: &PartKey, node: impl FnOnce() -> Option<(Bytes, Signposts)>) {
        if let Some(node) = node() {
            let mut shelf = self.shelf.borrow_mut();
            shelf.shrink(KEPT_BYTES);
            shelf.put(key, node);
        }
    }

    fn put(&mut self, _: Vec<u8>, _: Bytes) {
        unreachable!("a view is only read");
    }

    fn delete(&mut self, _: Vec<u8>) {
        unreachable!("a view is only read");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::state::{Batch, Flaky, StateStore};
    use std::sync::Arc;
    use std::sync::atomic::Ordering::Relaxed;

    const ROW_BYTES: usize = 1_024;

    /// With so many rows, named by their numbers.
    fn viewed(rows: usize) -> (Arc<Flaky>, Viewed) {
        let (store, mut batch) = (Arc::new(Flaky::default()), Batch::new());
        (0..rows).for_each(|at| batch.put(at.to_be_bytes().into(), value(at)));
        store.write(&[batch.into()]).expect("a store in memory");
        (store.clone(), Viewed::new(store.as_view()))
    }

    fn value(at: usize) -> Bytes {
        vec![at as u8; ROW_BYTES].into()
    }

    #[test]
    fn what_is_read_again_and_again_is_read_once_in_bounded_memory() {
        let count = 4 * KEPT_BYTES / ROW_BYTES;
        let (store, rows) = viewed(count);
        for at in 0..count {
            assert_eq!(rows.get(&at.to_be_bytes()), Some(value(at)));
            assert_eq!((rows.get(&0_usize.to_be_bytes()), rows.get(b"no")), (Some(value(0)), None));
            assert!(rows.cache.borrow().bytes() < KEPT_BYTES + 2 * ROW_BYTES);
        }
        assert_eq!(store.asked.lock().unwrap().len(), count + 1);
    }

    #[test]
    fn a_row_that_could_not_be_read_is_not_kept_as_missing() {
        let ((store, rows), key) = (viewed(1), 0_usize.to_be_bytes());
        store.broken.store(true, Relaxed);
        assert!(rows.get(&key).is_none() && rows.has_failed());
        store.broken.store(false, Relaxed);
        assert_eq!(rows.get(&key), Some(value(0)));
    }
}
