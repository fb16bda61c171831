//! The row cache: what was read or written lately, each row once, in a buffer of its own that is written
//! over in place.
//!
//! What a command costs is mostly waiting for memory that the processor has not seen for a while. A row
//! here is three such waits (index, row, buffer), and to write it again takes and frees nothing.
//!
//! Must hold: what it says of a key is the newest there is, and a row stays until the store has it. Others
//! go when a hand that circles over all finds them unused since it last came by (CLOCK).

use super::batch::{BatchNumber, ROW_OVERHEAD_BYTES, Value, checked_length};
use super::warm::warm;
use bytes::Bytes;
use foldhash::fast::RandomState;
use hashbrown::HashTable;
use std::hash::BuildHasher;

/// Where a row is, for as long as it stays, or until [`RowCache::close_gaps`].
pub(super) type RowId = u32;

/// See the module.
#[derive(Default)]
pub(super) struct RowCache {
    /// With half of each hash, so that it grows without a look at any row.
    index: HashTable<(RowId, u32)>,
    hasher: RandomState,
    rows: Vec<Row>,
    free: Vec<RowId>,
    hand: usize,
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
    is_used: bool,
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
    /// The row of a key, which counts as used from now on.
    pub(super) fn find(&mut self, key: &[u8]) -> Option<RowId> {
        let hash = self.hash(key);
        let is_it = |&(id, other): &(RowId, u32)| other == hash && self.row(id).key() == key;
        let (id, _) = *self.index.find(spread(hash), is_it)?;
        self.rows[id as usize].is_used = true;
        Some(id)
    }

    /// Brings what it has of these keys into the processor's caches. Each of the three waits has a short loop of
    /// its own, in which the processor goes on to the next keys meanwhile.
    pub(super) fn warm(&self, keys: impl Iterator<Item = Vec<u8>>) {
        let hashes: Vec<_> = keys.map(|key| self.hash(&key)).collect();
        let found = |hash: u32| Some(self.index.find(spread(hash), |(_, other)| *other == hash)?.0);
        let ids: Vec<_> = hashes.into_iter().filter_map(found).collect();
        self.warm_rows(&ids);
    }

    /// The same for rows that are known.
    pub(super) fn warm_rows(&self, ids: &[RowId]) {
        let rows: Vec<_> = ids.iter().map(|id| self.row(*id).buffer.as_slice()).collect();
        rows.into_iter().for_each(warm);
    }

    pub(super) fn row(&self, id: RowId) -> &Row {
        &self.rows[id as usize]
    }

    /// Adds a key that has no row.
    pub(super) fn add(&mut self, key: &[u8], value: Value<'_>, batch: BatchNumber) -> RowId {
        let (hash, key_bytes) = (self.hash(key), checked_length(key));
        let mut row = Row { batch, hash, key_bytes, ..Row::default() };
        row.write(key, value);
        self.bytes += row.bytes();
        let id = self.free.pop().unwrap_or_else(|| {
            self.rows.push(Row::default());
            (self.rows.len() - 1) as RowId
        });
        self.rows[id as usize] = row;
        self.index.insert_unique(spread(hash), (id, hash), |(_, hash)| spread(*hash));
        id
    }

    /// Gives the row of this key another value.
    pub(super) fn write(&mut self, id: RowId, key: &[u8], value: Value<'_>, batch: BatchNumber) {
        let row = &mut self.rows[id as usize];
        self.bytes -= row.bytes();
        row.write(key, value);
        row.batch = batch;
        self.bytes += row.bytes();
    }

    /// Nothing certain is known of its key any more.
    pub(super) fn forget(&mut self, id: RowId) {
        let row = std::mem::take(&mut self.rows[id as usize]);
        let entry = self.index.find_entry(spread(row.hash), |(other, _)| *other == id);
        entry.expect("each row is in the index").remove();
        self.bytes -= row.bytes();
        self.free.push(id);
    }

    /// Lets rows go until there are so many bytes, or none is left of the batches up to `written`.
    pub(super) fn shrink(&mut self, bytes_max: usize, written: BatchNumber) {
        // After one round none counts as used.
        for _ in 0..2 * self.rows.len() {
            if self.bytes <= bytes_max {
                return;
            }
            self.hand = if self.hand + 1 < self.rows.len() { self.hand + 1 } else { 0 };
            let row = &mut self.rows[self.hand];
            let is_used = std::mem::take(&mut row.is_used);
            if !is_used && row.batch <= written && !row.buffer.is_empty() {
                self.forget(self.hand as RowId);
            }
        }
    }

    /// Gives back the memory for the places of rows that have gone, if those are most. The others move.
    pub(super) fn close_gaps(&mut self) {
        if self.free.len() * 4 <= self.rows.len() * 3 {
            return;
        }
        self.rows.retain(|row| !row.buffer.is_empty());
        self.rows.shrink_to_fit();
        (self.index, self.free) = (HashTable::with_capacity(self.rows.len()), Vec::new());
        for (id, Row { hash, .. }) in (0..).zip(&self.rows) {
            self.index.insert_unique(spread(*hash), (id, *hash), |(_, hash)| spread(*hash));
        }
    }

    fn hash(&self, key: &[u8]) -> u32 {
        self.hasher.hash_one(key) as u32
    }
}

/// The table takes a place from the lowest bits of a hash and a tag from the highest.
fn spread(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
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
        let keys: Vec<_> = (0..1_000_u32).map(u32::to_be_bytes).collect();
        let ids = Vec::from_iter(keys.iter().map(|key| cache.add(key, Value::Small(key), WRITTEN)));
        ids.into_iter().filter(|id| id % 10 > 0).for_each(|id| cache.forget(id));
        cache.close_gaps();
        assert!(cache.rows.capacity() < 200 && cache.index.capacity() < 200);
        for (number, key) in keys.iter().enumerate() {
            let value = cache.find(key).and_then(|id| cache.row(id).value().kept());
            assert_eq!(value.as_deref(), (number % 10 == 0).then_some(&key[..]));
        }
    }

    #[test]
    fn what_is_used_or_not_written_stays_and_the_rest_goes() {
        let (mut cache, value) = (RowCache::default(), Value::Small(&[1; 100]));
        cache.add(b"hot", value, WRITTEN);
        cache.add(b"on its way", value, BatchNumber(2));
        for n in 0..10_000u32 {
            cache.add(&n.to_be_bytes(), value, WRITTEN);
            cache.shrink(20_000, WRITTEN);
            assert!(cache.find(b"hot").is_some(), "after {n} others");
        }
        assert_eq!(cache.find(&0u32.to_be_bytes()), None);
        assert!(cache.rows.len() < 20_000 / 200 + 2, "{} are more than fit", cache.rows.len());
        cache.shrink(0, WRITTEN);
        assert!(cache.find(b"hot").is_none() && cache.find(b"on its way").is_some());
    }
}
