//! The row cache: what was read or written lately, each row once, in a buffer of its own that is written
//! over in place.
//!
//! What a command costs is mostly waiting for memory that the processor has not seen for a while. A row
//! here is three such waits (index, row, buffer), and to write it again takes and frees nothing.
//!
//! Must hold: what it says of a key is the newest there is, and a row stays until the store has it. Others
//! go when a hand that circles over all finds them unused since it last came by (CLOCK).

use super::batch::{BatchNumber, ROW_OVERHEAD_BYTES, Value, checked_length};
use super::index::RowIndex;
use super::places::Places;
use super::warm::{WARMED_ROWS, warm, warm_nodes};
use bytes::Bytes;
use foldhash::fast::RandomState;
use smallvec::SmallVec;
use std::hash::{BuildHasher, Hasher};
use std::hint::black_box;

/// Where a row is, for as long as it stays.
pub(super) type RowId = u32;

/// The hand spares no more used rows for each that goes: there may be millions, and all used.
const SPARED_MAX: usize = 256;

/// See the module.
#[derive(Default)]
pub(super) struct RowCache {
    index: RowIndex,
    hasher: RandomState,
    rows: Places<Row>,
    hand: RowId,
    /// Where a row was found last. Another may be there by now.
    last: RowId,
    bytes: usize,
}

/// A key, and its value or that it has none.
#[derive(Default)]
pub(super) struct Row {
    /// The key, and behind it a small value. Empty: there is no row here.
    buffer: Vec<u8>,
    large: Option<Box<Bytes>>,
    /// The one that brings its last change to the store.
    pub(super) batch: BatchNumber,
    hash: u32,
    key_bytes: u16,
    is_removed: bool,
    usage: Usage,
}

/// How often a row was asked for since it came, or the hand came by.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Usage {
    /// It was fetched ahead, so its first use says nothing of later ones.
    Awaited,
    #[default]
    Unused,
    Used,
}

impl Row {
    pub(super) fn key(&self) -> &[u8] {
        &self.buffer[..usize::from(self.key_bytes)]
    }

    pub(super) fn value(&self) -> Value<'_> {
        match &self.large {
            Some(value) => Value::Large(value),
            None if self.is_removed => Value::Removed,
            None => Value::Small(&self.buffer[usize::from(self.key_bytes)..]),
        }
    }

    /// Bytes of its key and a small value.
    pub(super) fn small_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// The memory that it takes, about.
    pub(super) fn bytes(&self) -> usize {
        let large = self.large.as_ref().map_or(0, |value| value.len());
        self.buffer.capacity() + large + ROW_OVERHEAD_BYTES
    }

    /// Whether a store has it that has the batches up to this one.
    fn may_go(&self, written: BatchNumber) -> bool {
        self.batch <= written && !self.buffer.is_empty()
    }

    fn write(&mut self, key: &[u8], value: Value<'_>) {
        let small = if let Value::Small(small) = value { small } else { &[] };
        let (needed, room) = (key.len() + small.len(), self.buffer.capacity());
        if (room / 2..=room).contains(&needed) {
            self.buffer.truncate(key.len());
        } else {
            // What grows by a little, as a node does, will do so again.
            let more = if (room..room + room / 8).contains(&needed) { needed / 8 } else { 0 };
            self.buffer = Vec::with_capacity(needed + more);
            self.buffer.extend_from_slice(key);
        }
        self.buffer.extend_from_slice(small);
        self.is_removed = matches!(value, Value::Removed);
        self.large =
            if let Value::Large(large) = value { Some(large.clone().into()) } else { None };
    }
}

impl RowCache {
    /// The row of a key, which counts as a use.
    pub(super) fn find(&mut self, key: &[u8]) -> Option<RowId> {
        let id = self.index.find(self.hash(key), |id| self.row(id).key() == key)?;
        let usage = &mut self.rows[id].usage;
        *usage = if *usage == Usage::Awaited { Usage::Unused } else { Usage::Used };
        self.last = id;
        Some(id)
    }

    /// The same for a key that was probably the last: most rows are read, and then written.
    #[inline]
    pub(super) fn find_again(&mut self, key: &[u8]) -> Option<RowId> {
        let is_it = |row: &Row| row.usage == Usage::Used && row.key() == key;
        if self.rows.get(self.last).is_some_and(is_it) { Some(self.last) } else { self.find(key) }
    }

    /// The memory that all rows take, about.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The rows that have the hashes of these keys, and the keys that have none. Each of a row's three waits has a short
    /// loop of its own, here and in what warms it, in which the processor goes on to the next keys meanwhile.
    pub(super) fn likely<'a>(&self, keys: &'a [impl AsRef<[u8]>]) -> (Vec<RowId>, Vec<&'a [u8]>) {
        let hashes = Vec::from_iter(keys.iter().map(|key| self.hash(key.as_ref())));
        let (mut ids, mut missing) = (Vec::with_capacity(keys.len()), Vec::new());
        for (hash, key) in hashes.into_iter().zip(keys) {
            match self.index.find(hash, |_| true) {
                Some(id) => ids.push(id),
                None => missing.push(key.as_ref()),
            }
        }
        (ids, missing)
    }

    /// Brings them into the processor's caches.
    pub(super) fn warm_rows(&self, ids: &[RowId]) {
        self.buffers(ids).into_iter().for_each(warm);
    }

    /// The same up to the end of a node of a tree.
    pub(super) fn warm_nodes(&self, ids: &[RowId]) {
        warm_nodes(&self.buffers(ids));
    }

    fn buffers(&self, ids: &[RowId]) -> Vec<&[u8]> {
        let rows = ids.iter().map(|id| self.row(*id));
        // Every other row lies across two cache lines, and a look-up needs both of its ends.
        rows.inspect(|row| _ = black_box(row.key_bytes)).map(|row| &row.buffer[..]).collect()
    }

    #[inline]
    pub(super) fn row(&self, id: RowId) -> &Row {
        &self.rows[id]
    }

    /// That of whichever row is there by now.
    pub(super) fn batch_at(&self, id: RowId) -> Option<BatchNumber> {
        self.rows.get(id).map(|row| row.batch)
    }

    /// Adds a key that has no row.
    pub(super) fn add(&mut self, key: &[u8], value: Value<'_>, batch: BatchNumber) -> RowId {
        let (hash, key_bytes) = (self.hash(key), checked_length(key));
        let mut row = Row { batch, hash, key_bytes, ..Row::default() };
        row.write(key, value);
        self.bytes += row.bytes();
        let id = self.rows.add(row);
        self.index.add(hash, id);
        id
    }

    /// Adds what the store has of a key that is asked for soon, unless it has a row.
    pub(super) fn add_ahead(&mut self, key: &[u8], value: Value<'_>) {
        if self.index.find(self.hash(key), |id| self.row(id).key() == key).is_none() {
            let id = self.add(key, value, BatchNumber(0));
            self.rows[id].usage = Usage::Awaited;
        }
    }

    /// Gives the row of this key another value.
    pub(super) fn write(&mut self, id: RowId, key: &[u8], value: Value<'_>, batch: BatchNumber) {
        let row = &mut self.rows[id];
        self.bytes -= row.bytes();
        row.write(key, value);
        row.batch = batch;
        self.bytes += row.bytes();
    }

    /// Nothing certain is known of its key any more.
    pub(super) fn forget(&mut self, id: RowId) {
        let row = self.rows.remove(id);
        self.index.remove(row.hash, id);
        self.bytes -= row.bytes();
    }

    /// Lets rows go until there are so many bytes, or none is left of the batches up to `written`.
    pub(super) fn shrink(&mut self, bytes_max: usize, written: BatchNumber) {
        let (mut rounds, mut spared) = (0, 0);
        // After one whole round none counts as used.
        while self.bytes > bytes_max && rounds <= 2 {
            let Some(id) = self.rows.first_from(self.hand) else {
                (self.hand, rounds) = (0, rounds + 1);
                continue;
            };
            self.hand = id + 1;
            if id.is_multiple_of(WARMED_ROWS as RowId) {
                self.warm_going(id, written);
            }
            let row = &mut self.rows[id];
            if std::mem::take(&mut row.usage) != Usage::Unused && spared < SPARED_MAX {
                spared += 1;
            } else if row.may_go(written) {
                self.forget(id);
                spared = 0;
            }
        }
    }

    /// Rows that go have not been seen for long. For those that the hand comes to next, the processor waits together.
    fn warm_going(&self, from: RowId, written: BatchNumber) {
        let next = (from..).take(WARMED_ROWS).filter_map(|id| self.rows.get(id));
        let going: SmallVec<[&Row; WARMED_ROWS]> =
            next.filter(|row| row.usage == Usage::Unused && row.may_go(written)).collect();
        going.iter().for_each(|row| warm(&row.buffer));
        going.iter().for_each(|row| _ = black_box(self.index.find(row.hash, |_| true)));
    }

    /// Looks at so many places from this one on, and lets the dead rows of the batches up to `written` go. Where to go
    /// on, unless those were the last.
    pub(super) fn sweep(
        &mut self,
        mut from: RowId,
        places: usize,
        written: BatchNumber,
        is_dead: impl Fn(&[u8]) -> bool,
    ) -> Option<RowId> {
        for _ in 0..places {
            let id = self.rows.first_from(from)?;
            if self.rows[id].may_go(written) && is_dead(self.rows[id].key()) {
                self.forget(id);
            }
            from = id + 1;
        }
        self.rows.first_from(from)
    }

    fn hash(&self, key: &[u8]) -> u32 {
        // Not `hash_one`, which adds the length once more.
        let mut hasher = self.hasher.build_hasher();
        hasher.write(key);
        hasher.finish() as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITTEN: BatchNumber = BatchNumber(1);

    #[test]
    fn a_row_takes_values_of_any_size_and_about_their_memory() {
        let mut cache = RowCache::default();
        let id = cache.add(b"key", Value::Removed, WRITTEN);
        for length in [Some(100), Some(101), Some(60), Some(9_000), Some(0), Some(4_000), None] {
            let value = length.map(|length| Bytes::from(vec![length as u8; length]));
            cache.write(id, b"key", Value::of(value.as_ref()), WRITTEN);
            assert_eq!((cache.find(b"key"), cache.row(id).value().kept()), (Some(id), value));
            let needed = 3 + length.unwrap_or(0);
            assert!((needed..=2 * needed).contains(&(cache.bytes - ROW_OVERHEAD_BYTES)));
        }
        cache.forget(id);
        assert_eq!((cache.find(b"key"), cache.bytes), (None, 0));
    }

    #[test]
    fn when_most_rows_have_gone_their_places_go_too() {
        let mut cache = RowCache::default();
        let keys: Vec<_> = (0..100_000_u32).map(u32::to_be_bytes).collect();
        let ids = Vec::from_iter(keys.iter().map(|key| cache.add(key, Value::Small(key), WRITTEN)));
        ids.into_iter().skip(1_000).for_each(|id| cache.forget(id));
        assert!(cache.rows.first_from(2_000).is_none() && cache.index.capacity() < 20_000);
        for (number, key) in keys.iter().enumerate() {
            let value = cache.find(key).and_then(|id| cache.row(id).value().kept());
            assert_eq!(value.as_deref(), (number < 1_000).then_some(&key[..]));
        }
    }

    #[test]
    fn what_is_used_or_not_written_stays_and_the_rest_goes() {
        let (mut cache, value) = (RowCache::default(), Value::Small(&[1; 100]));
        cache.add(b"hot", value, WRITTEN);
        cache.add(b"on its way", value, BatchNumber(2));
        for n in 0..10_000u32 {
            let places = cache.add(&n.to_be_bytes(), value, WRITTEN) + 1;
            assert!(places < 20_000 / 200 + 2, "{places} are more than fit");
            cache.shrink(20_000, WRITTEN);
            assert!(cache.find(b"hot").is_some(), "after {n} others");
        }
        assert_eq!(cache.find(&0u32.to_be_bytes()), None);
        assert!(cache.bytes <= 20_000 && cache.rows.first_from(2_000).is_none());
        cache.shrink(0, WRITTEN);
        assert!(cache.find(b"hot").is_none() && cache.find(b"on its way").is_some());
    }
}
