//! How rows are read and changed through the overlay.

use super::Overlay;
use crate::rows::{Glance, PartKey, Rows, Signposts};
use crate::store::state::batch::{BatchNumber, Value, is_key};
use crate::store::state::cache::{RowCache, RowId};
use crate::store::state::layers::merged;
use bytes::Bytes;

/// A larger value that is read is not kept: it would push out too many others.
const READ_BYTES_MAX: usize = 128 * 1024;
/// After so many rows in a row that were in the cache, nothing waits for the disk. The store cannot tell: it is not
/// asked any more.
pub(super) const HITS_WITHOUT_DISK: u64 = 4096;

impl Overlay {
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

    pub(super) fn set(&mut self, key: &[u8], value: Value<'_>) {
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
