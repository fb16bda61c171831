//! How the rows of a data group look, and nothing else.
//!
//! ```text
//! data   bucket prefix (see `rows`) │ hash 48 bit BE │ key  →  flags u8 │ [deadline u64 LE] │ value
//! parts  parts prefix │ tree u64 BE │ node u64 BE           →  a node of a collection (see `kv::tree`)
//!                     │ 0 │ tree u64 BE                     →  nothing: its nodes are to be removed
//! meta   "applied"                                          →  how far, since when, under which limits
//!        "buckets" │ chunk u8                               →  128 buckets: owned, epoch, counts
//!        "session" │ client u64 BE                          →  one client's replies
//!        "due" │ deadline u64 BE │ bucket … key as in data  →  nothing: the index of deadlines
//!        "moves"                                            →  what is remembered of moves
//!        "watch" │ data row, as in generation 1             →  since when it is watched, and changed last
//!        "trees"                                            →  the last tree; buckets with some to be removed
//!        "told"                                             →  u64 LE: what TIME told a script last
//!        "functions"                                        →  all libraries of functions
//! marks  see `marks`
//! ```
//!
//! Bit 0 of the flags: there is a deadline. Bit 1: the value is a collection (see `kv::keys`).
//! A due row is only a hint: it counts if the data row it names is there, in the bucket's living epoch,
//! with the same deadline. A key has one, for itself or for its first field to expire.

use super::fault::DamagedRow;
use crate::ids::{Bucket, Epoch, GroupId};
use crate::kv::keys::{Collection, Head};
use crate::rows::{
    Glance, PartKey, RowGeneration, ShortKey, bucket_prefix, data_row, generation_prefix, meta_key,
    part_key, parts_prefix, prefix_end,
};
use crate::time::UnixMillis;
use bytes::{BufMut, Bytes};

/// Where the rows of one machine are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Layout {
    pub(super) group: GroupId,
    pub(super) generation: RowGeneration,
}

/// Bytes of group and generation, with which every key begins.
pub(super) const PREFIX_BYTES: usize = 8;
/// Bytes before the bucket in a data row's key: these and the space.
const BEFORE_BUCKET: usize = PREFIX_BYTES + 1;
/// Bytes before the hash.
const BEFORE_HASH: usize = BEFORE_BUCKET + 6;
/// Bytes before the user's key.
const BEFORE_KEY: usize = BEFORE_HASH + HASH_BYTES;
const HASH_BYTES: usize = 6;
const DUE: &[u8] = b"due";
/// Bytes before the deadline in a due row's key.
const BEFORE_DEADLINE: usize = BEFORE_BUCKET + DUE.len();
const HAS_DEADLINE: u8 = 1;
const IS_COLLECTION: u8 = 2;

impl Layout {
    /// The key of a row, by what stands behind group and generation.
    pub(super) fn row(self, rest: &[u8]) -> Vec<u8> {
        let mut row = generation_prefix(self.group, self.generation);
        row.extend_from_slice(rest);
        row
    }

    /// The key of a data row.
    #[inline]
    pub(super) fn data(self, bucket: Bucket, epoch: Epoch, hash: u64, key: &[u8]) -> ShortKey {
        data_row(self.group, self.generation, bucket, epoch, (hash, key))
    }

    /// The first place at which a key of this hash may stand.
    pub(super) fn place(self, bucket: Bucket, epoch: Epoch, hash: u64) -> Vec<u8> {
        self.data(bucket, epoch, hash, &[]).into_vec()
    }

    /// Behind all keys of a bucket.
    pub(super) fn bucket_end(self, bucket: Bucket, epoch: Epoch) -> Vec<u8> {
        prefix_end(&bucket_prefix(self.group, self.generation, bucket, epoch))
    }

    /// The key of a part of a collection. Tree 0: the node is a tree that is to be removed.
    #[inline]
    pub(super) fn part(self, bucket: Bucket, epoch: Epoch, tree: u64, node: u64) -> PartKey {
        part_key(self.group, self.generation, bucket, epoch, (tree, node))
    }

    /// Behind all parts of collections of a bucket.
    pub(super) fn parts_end(self, bucket: Bucket, epoch: Epoch) -> Vec<u8> {
        prefix_end(&parts_prefix(self.group, self.generation, bucket, epoch))
    }

    /// The key of a meta row.
    pub(super) fn meta(self, name: &[u8], rest: &[u8]) -> Vec<u8> {
        let mut row = meta_key(self.group, self.generation, name);
        row.extend_from_slice(rest);
        row
    }

    /// The keys of all meta rows whose names begin so.
    pub(super) fn meta_range(self, name: &[u8]) -> (Vec<u8>, Vec<u8>) {
        let from = self.meta(name, &[]);
        let to = prefix_end(&from);
        (from, to)
    }

    /// The key of the due row that belongs to this data row.
    pub(super) fn due(self, deadline: UnixMillis, data_row: &[u8]) -> Vec<u8> {
        let place = &data_row[BEFORE_BUCKET..];
        let mut row = self.due_from(deadline.0);
        row.extend_from_slice(place);
        row
    }

    /// Where the due rows begin.
    pub(super) fn all_due(self) -> Vec<u8> {
        self.meta(DUE, &[])
    }

    /// Where the due rows of this deadline begin.
    pub(super) fn due_from(self, millis: u64) -> Vec<u8> {
        self.meta(DUE, &millis.to_be_bytes())
    }
}

/// The deadline of a due row.
pub(super) fn due_deadline(row: &[u8]) -> Result<UnixMillis, DamagedRow> {
    let bytes = row.get(BEFORE_DEADLINE..).and_then(|rest| rest.first_chunk());
    bytes.map(|bytes| UnixMillis(u64::from_be_bytes(*bytes))).ok_or(DamagedRow("deadlines"))
}

/// Takes the epoch out of a data row's key: bucket, hash, key.
pub(super) fn place_of(data_row: &[u8]) -> (&[u8], &[u8]) {
    (&data_row[BEFORE_BUCKET..BEFORE_BUCKET + 2], &data_row[BEFORE_HASH..])
}

/// The bucket, the epoch, the hash and the key that a due row names.
pub(super) fn due_place(row: &[u8]) -> Result<(Bucket, Epoch, u64, &[u8]), DamagedRow> {
    let mut rest = row.get(BEFORE_DEADLINE + 8..).ok_or(DamagedRow("deadlines"))?;
    let mut number = |length: usize| {
        let (bytes, behind) = rest.split_at_checked(length).ok_or(DamagedRow("deadlines"))?;
        rest = behind;
        Ok(bytes.iter().fold(0_u64, |value, byte| (value << 8) | u64::from(*byte)))
    };
    let bucket = Bucket(number(2)? as u16);
    let epoch = Epoch(number(4)? as u32);
    let hash = number(HASH_BYTES)?;
    Ok((bucket, epoch, hash, rest))
}

/// The bucket and the epoch of a data row, by what stands behind group and generation.
pub(super) fn data_home(rest: &[u8]) -> Option<(Bucket, Epoch)> {
    let (bucket, rest) = rest.get(BEFORE_BUCKET - PREFIX_BYTES..)?.split_first_chunk()?;
    Some((Bucket(u16::from_be_bytes(*bucket)), Epoch(u32::from_be_bytes(*rest.first_chunk()?))))
}

/// The hash in a data row's key.
pub(super) fn data_hash(row: &[u8]) -> Result<u64, DamagedRow> {
    let bytes = row.get(BEFORE_HASH..BEFORE_KEY).ok_or(DamagedRow("keys"))?;
    Ok(bytes.iter().fold(0, |hash, byte| (hash << 8) | u64::from(*byte)))
}

/// The user's key in a data row's key.
pub(super) fn data_key(row: &[u8]) -> Result<&[u8], DamagedRow> {
    row.get(BEFORE_KEY..).ok_or(DamagedRow("keys"))
}

/// The tree and the node that a part's key names.
pub(super) fn part_place(row: &[u8]) -> Result<(u64, u64), DamagedRow> {
    let numbers = row.get(BEFORE_HASH + 1..).map(<[u8]>::as_chunks::<8>);
    match numbers {
        Some(([tree, node], [])) => Ok((u64::from_be_bytes(*tree), u64::from_be_bytes(*node))),
        _ => Err(DamagedRow("collections")),
    }
}

/// A data row's value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Held {
    pub(super) deadline: Option<UnixMillis>,
    /// The value is one, as it is stored.
    pub(super) is_collection: bool,
    pub(super) value: Bytes,
}

/// The earlier of two deadlines; `None` is never.
pub(super) fn earlier(one: Option<UnixMillis>, other: Option<UnixMillis>) -> Option<UnixMillis> {
    one.into_iter().chain(other).min()
}

/// Bytes of a data row besides key and value.
pub(super) fn row_overhead(deadline: Option<UnixMillis>) -> usize {
    BEFORE_KEY + value_header(deadline)
}

fn value_header(deadline: Option<UnixMillis>) -> usize {
    if deadline.is_some() { 9 } else { 1 }
}

/// Begins a data row's value; the caller appends the user's value of this length, or a collection.
pub(super) fn begin_value(
    deadline: Option<UnixMillis>,
    is_collection: bool,
    length: usize,
) -> Vec<u8> {
    let mut row = Vec::with_capacity(value_header(deadline) + length);
    let flags = if is_collection { IS_COLLECTION } else { 0 };
    match deadline {
        None => row.push(flags),
        Some(deadline) => {
            row.push(flags | HAS_DEADLINE);
            row.put_u64_le(deadline.0);
        }
    }
    row
}

pub(super) fn is_collection(row: &[u8]) -> bool {
    row.first().is_some_and(|flags| flags & IS_COLLECTION != 0)
}

/// Of a data row's value that is a collection.
fn head_of(row: &[u8]) -> Option<Head> {
    let before = deadline_of(row).map_or(0, |(_, before)| before);
    if is_collection(row) { Head::read(&row[before..]) } else { None }
}

/// Whether a data row's value has rows besides this one.
pub(super) fn has_tree(row: &[u8]) -> bool {
    head_of(row).is_some_and(|head| head.id > 0)
}

/// What TYPE answers of a data row's value.
pub(super) fn type_name(row: &[u8]) -> &'static str {
    head_of(row).map_or("string", |head| head.kind.name())
}

/// [`Held::due`] of a data row's value, without a copy of it; `None` also if it does not count at this time.
pub(super) fn due_of(row: &[u8], time: UnixMillis) -> Option<UnixMillis> {
    let (deadline, _) = deadline_of(row).ok()?;
    let due = earlier(deadline, head_of(row).and_then(|head| head.first_expiry));
    due.filter(|_| deadline.is_none_or(|deadline| deadline > time))
}

/// Reads the deadline of a data row's value, and how many bytes it and the flags take.
pub(super) fn deadline_of(row: &[u8]) -> Result<(Option<UnixMillis>, usize), DamagedRow> {
    match row {
        [0 | IS_COLLECTION, ..] => Ok((None, 1)),
        [flags, rest @ ..] if flags & !IS_COLLECTION == HAS_DEADLINE => {
            let bytes = rest.first_chunk().ok_or(DamagedRow("keys"))?;
            Ok((Some(UnixMillis(u64::from_le_bytes(*bytes))), 9))
        }
        _ => Err(DamagedRow("keys")),
    }
}

impl Held {
    /// Reads a data row's value.
    pub(super) fn read(row: Glance<'_>) -> Result<Self, DamagedRow> {
        let (deadline, before) = deadline_of(&row)?;
        Ok(Self { deadline, is_collection: is_collection(&row), value: row.keep_from(before) })
    }

    /// Bytes of the value, of a collection with its nodes.
    pub(super) fn bytes(&self) -> Result<u64, DamagedRow> {
        let nodes = match self.is_collection {
            true => Head::read(&self.value).ok_or(DamagedRow("collections"))?.bytes,
            false => 0,
        };
        Ok(self.value.len() as u64 + nodes)
    }

    /// The collection that it is, if it is one.
    pub(super) fn collection(&self) -> Result<Option<Collection>, DamagedRow> {
        if !self.is_collection {
            return Ok(None);
        }
        Collection::read(&self.value).map(Some).ok_or(DamagedRow("collections"))
    }

    /// When the sweep has to look at it: it expires then, or one of its fields.
    pub(super) fn due(&self) -> Option<UnixMillis> {
        let head = if self.is_collection { Head::read(&self.value) } else { None };
        earlier(self.deadline, head.and_then(|head| head.first_expiry))
    }

    /// Whether it counts at this time.
    pub(super) fn is_live(&self, time: UnixMillis) -> bool {
        self.deadline.is_none_or(|deadline| deadline > time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_read_as_they_were_written() {
        let layout = Layout { group: GroupId(3), generation: RowGeneration(2) };
        let (bucket, epoch, hash) = (Bucket(0x1234), Epoch(7), 0x0102_0304_0506);
        let data = layout.data(bucket, epoch, hash, b"key").into_vec();
        assert_eq!((data_hash(&data), data_key(&data)), (Ok(hash), Ok(&b"key"[..])));
        assert!(
            data < layout.bucket_end(bucket, epoch) && data > layout.place(bucket, epoch, hash)
        );
        let due = layout.due(UnixMillis(99), &data);
        assert_eq!(due_deadline(&due), Ok(UnixMillis(99)));
        assert_eq!(due_place(&due), Ok((bucket, epoch, hash, &b"key"[..])));
        assert!(layout.due_from(99) < due && due < layout.due_from(100));
        let part = layout.part(bucket, epoch, 5, u64::MAX);
        assert_eq!(part_place(&part), Ok((5, u64::MAX)));
        assert!(part.to_vec() < layout.parts_end(bucket, epoch) && part_place(&data).is_err());
        assert!(due_place(&due[..30]).is_err() && data_key(&data[..20]).is_err());
    }

    #[test]
    fn a_value_keeps_its_deadline_apart() {
        for deadline in [None, Some(UnixMillis(0)), Some(UnixMillis(u64::MAX))] {
            for is_collection in [false, true] {
                let mut row = begin_value(deadline, is_collection, 5);
                let capacity = row.capacity();
                row.extend_from_slice(b"value");
                assert_eq!(row.capacity(), capacity, "one allocation");
                let held = Held::read(Glance::Lent(&row)).unwrap();
                let value = Bytes::from_static(b"value");
                assert_eq!(held, Held { deadline, is_collection, value });
            }
        }
        for row in [&b""[..], b"\x04v", b"\x01short", b"\x03short"] {
            assert!(Held::read(Glance::Lent(row)).is_err());
        }
    }
}
