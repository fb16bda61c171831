//! A batch: rows that become durable together, with the applied index of each group they belong to.
//!
//! It stands apart because the overlay fills it, the state thread carries it and the store writes it.
//! Keys and small values lie one behind the other in a single buffer, and are sorted by who reads them
//! first: mostly the state thread, for which nobody waits.
//!
//! Its keys always fit the store: never empty, never longer than [`ROW_KEY_BYTES_MAX`]. (A key outside
//! that range would panic inside fjall.)

use super::key::head_of;
use super::warm::{WARMED_ROWS, warm};
use crate::ids::{GroupId, Index};
use crate::rows::{COPIED_BYTES_MAX, Glance};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

/// The longest row key, bytes: what fjall's journal can express.
const ROW_KEY_BYTES_MAX: usize = u16::MAX as usize;
/// What a row is charged with besides its key and value, bytes: its place in a table.
pub const ROW_OVERHEAD_BYTES: usize = 96;

/// Which of a node's overlays: each apply thread has one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OverlayId(pub u16);

/// The number of a frozen batch of one overlay: 1, 2, 3, …
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BatchNumber(pub u64);

/// A batch that nobody changes any more, on its way to the store.
#[derive(Clone, Debug)]
pub struct FrozenBatch {
    /// Where it comes from.
    pub overlay: OverlayId,
    /// Its place in the order of its overlay.
    pub number: BatchNumber,
    /// The rows.
    pub batch: Arc<Batch>,
}

/// What is said of a row.
#[derive(Clone, Copy, Debug)]
pub(super) enum Value<'a> {
    Removed,
    Small(&'a [u8]),
    Large(&'a Bytes),
}

impl<'a> Value<'a> {
    pub(super) fn of(value: Option<&'a Bytes>) -> Self {
        match value {
            None => Self::Removed,
            Some(value) if value.len() <= COPIED_BYTES_MAX => Self::Small(value),
            Some(value) => Self::Large(value),
        }
    }

    pub(super) fn bytes(self) -> Option<&'a [u8]> {
        match self {
            Self::Removed => None,
            Self::Small(value) => Some(value),
            Self::Large(value) => Some(value),
        }
    }

    pub(super) fn glance(self) -> Option<Glance<'a>> {
        match self {
            Self::Removed => None,
            Self::Small(value) => Some(Glance::Lent(value)),
            Self::Large(value) => Some(Glance::Shared(value)),
        }
    }

    pub(super) fn kept(self) -> Option<Bytes> {
        self.glance().map(|value| value.keep_from(0))
    }
}

/// Rows to be written as one, and up to where each group has been applied with them.
///
/// The applied indices are bookkeeping, so that a later `persist` can say what it covered; the rows
/// that *hold* the applied indices are rows like any other.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    buffer: Vec<u8>,
    large: Vec<Bytes>,
    /// As they came.
    rows: Vec<Row>,
    /// The last word on each key, in the order of the keys.
    sorted: OnceLock<Vec<Row>>,
    applied: BTreeMap<GroupId, Index>,
    bytes: usize,
}

#[derive(Clone, Copy, Debug)]
struct Row {
    /// Where in the buffer its key begins.
    at: usize,
    key_bytes: u16,
    value: Place,
}

/// Where a value is.
#[derive(Clone, Copy, Debug)]
enum Place {
    Nowhere,
    /// So many bytes behind the key.
    Behind(u32),
    /// This one of the large.
    Large(u32),
}

impl Batch {
    /// An empty batch.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Makes room for so many more rows, and bytes of keys and small values.
    pub(super) fn reserve(&mut self, rows: usize, bytes: usize) {
        self.rows.reserve_exact(rows);
        self.buffer.reserve_exact(bytes);
    }

    /// Writes a row. The last word on a key counts.
    ///
    /// # Panics
    /// When the key is empty or longer than 65,535 bytes, which `limits` rules out.
    pub fn put(&mut self, key: Vec<u8>, value: Bytes) {
        self.push(&key, Value::of(Some(&value)));
    }

    /// Removes a row.
    ///
    /// # Panics
    /// As for [`Batch::put`].
    pub fn delete(&mut self, key: Vec<u8>) {
        self.push(&key, Value::Removed);
    }

    /// Notes that with this batch `group` is applied up to `index`.
    pub fn set_applied(&mut self, group: GroupId, index: Index) {
        self.applied.insert(group, index);
    }

    /// Up to where each group is applied with this batch.
    #[must_use]
    pub fn applied(&self) -> &BTreeMap<GroupId, Index> {
        &self.applied
    }

    /// Keys, values and [`ROW_OVERHEAD_BYTES`] for each row.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// How many rows were put or removed.
    #[must_use]
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Whether it changes nothing and says nothing about any group.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty() && self.applied.is_empty()
    }

    pub(super) fn push(&mut self, key: &[u8], value: Value<'_>) {
        let (at, key_bytes) = (self.buffer.len(), checked_length(key));
        self.bytes += key.len() + value.bytes().map_or(0, <[u8]>::len) + ROW_OVERHEAD_BYTES;
        self.buffer.extend_from_slice(key);
        let value = match value {
            Value::Removed => Place::Nowhere,
            Value::Small(value) => {
                self.buffer.extend_from_slice(value);
                Place::Behind(value.len() as u32)
            }
            Value::Large(value) => {
                self.large.push(value.clone());
                Place::Large(self.large.len() as u32 - 1)
            }
        };
        self.rows.push(Row { at, key_bytes, value });
        self.sorted.take();
    }

    /// The rows from this key on, in key order.
    pub(super) fn from<'a>(
        &'a self,
        key: &[u8],
    ) -> impl Iterator<Item = (&'a [u8], Value<'a>)> + use<'a> {
        let sorted = self.sorted.get_or_init(|| self.sort());
        let first = sorted.partition_point(|row| self.key(row) < key);
        let chunks = sorted[first..].chunks(WARMED_ROWS).enumerate();
        chunks.flat_map(move |(number, rows)| {
            // Who has not gone through the first ones may want a single one.
            if number > 0 {
                rows.iter().for_each(|row| warm(self.bytes_of(row)));
            }
            rows.iter().map(|row| (self.key(row), self.value(row)))
        })
    }

    /// What this batch says about `key`, if anything.
    pub(super) fn get(&self, key: &[u8]) -> Option<Value<'_>> {
        self.from(key).next().filter(|(found, _)| *found == key).map(|(_, value)| value)
    }

    fn sort(&self) -> Vec<Row> {
        let mut rows: Vec<_> = self.rows.iter().map(|row| (head_of(self.key(row)), row)).collect();
        // Of equal keys the newest comes first, and stays.
        rows.sort_unstable_by(|(head, row), (other_head, other)| {
            let by_key = || self.key(row).cmp(self.key(other)).then(other.at.cmp(&row.at));
            head.cmp(other_head).then_with(by_key)
        });
        rows.dedup_by(|one, other| one.0 == other.0 && self.key(one.1) == self.key(other.1));
        rows.iter().map(|(_, row)| **row).collect()
    }

    /// What a row has in the buffer.
    fn bytes_of(&self, row: &Row) -> &[u8] {
        let behind = if let Place::Behind(bytes) = row.value { bytes as usize } else { 0 };
        &self.buffer[row.at..][..usize::from(row.key_bytes) + behind]
    }

    fn key(&self, row: &Row) -> &[u8] {
        &self.buffer[row.at..][..usize::from(row.key_bytes)]
    }

    fn value(&self, row: &Row) -> Value<'_> {
        let behind = row.at + usize::from(row.key_bytes);
        match row.value {
            Place::Nowhere => Value::Removed,
            Place::Behind(bytes) => Value::Small(&self.buffer[behind..][..bytes as usize]),
            Place::Large(number) => Value::Large(&self.large[number as usize]),
        }
    }
}

/// Whether the store can hold it.
pub(super) fn is_key(key: &[u8]) -> bool {
    (1..=ROW_KEY_BYTES_MAX).contains(&key.len())
}

/// The length of a key, which the store must be able to hold.
pub(super) fn checked_length(key: &[u8]) -> u16 {
    assert!(is_key(key), "a row key of {} bytes is outside of what the store can hold", key.len());
    key.len() as u16
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_word_on_a_key_counts_also_after_a_look() {
        let mut batch = Batch::new();
        let large = Bytes::from(vec![7; COPIED_BYTES_MAX + 1]);
        for value in [Some(Bytes::from_static(b"value")), None, Some(large), Some(Bytes::new())] {
            batch.push(b"key", Value::of(value.as_ref()));
            batch.delete(b"other".to_vec());
            assert_eq!(batch.get(b"key").map(Value::kept), Some(value));
            assert_eq!(batch.from(b"").count(), 2);
        }
        assert!(batch.get(b"ke").is_none());
    }

    #[test]
    #[should_panic(expected = "outside of what the store can hold")]
    fn an_empty_key_never_gets_in() {
        Batch::new().put(Vec::new(), Bytes::new());
    }

    #[test]
    #[should_panic(expected = "outside of what the store can hold")]
    fn an_over_long_key_never_gets_in() {
        Batch::new().delete(vec![1; ROW_KEY_BYTES_MAX + 1]);
    }
}
