//! Rows: how a state machine sees its storage, and how the keys of all groups share one ordered space.
//!
//! ```text
//! group u32 BE │ generation u32 BE │ space u8 │ ...
//!                                     0 meta   │ name                      the machine's own rows
//!                                     1 data   │ bucket u16 BE │ epoch u32 BE │ hash 48 bit BE │ key
//!                                     2 marks  │ move u64 BE │ ...              what changed during a move
//!                                     3 parts  │ bucket u16 BE │ epoch u32 BE │ 1 │ tree u64 BE │ node u64 BE
//! ```
//!
//! A *generation* is one life of a replica's whole state: installing a snapshot fills a new one and then
//! switches. Generation 0 holds only the group's control row that says which generation is live. An
//! *epoch* is one life of a bucket's rows. A prefix is never used twice, so forgetting one is a single
//! fact, and a compaction filter may drop its rows whenever it likes.

use crate::ids::{Bucket, Epoch, GroupId};
use bytes::Bytes;
use smallvec::SmallVec;
use std::ops::Deref;
use std::sync::Arc;

/// Values of up to so many bytes are copied, larger ones shared. The nodes of collections are below it.
pub const COPIED_BYTES_MAX: usize = 4608;

/// What a state machine may do with its rows. Reads see all earlier writes of the same machine.
pub trait Rows {
    /// The value of `key`, if it has one.
    fn get(&self, key: &[u8]) -> Option<Bytes>;

    /// What `look` makes of that value, which is not copied for it. It must not come back to the rows.
    fn look<T>(&self, key: &[u8], look: impl FnOnce(Glance<'_>) -> T) -> Option<T> {
        self.get(key).map(|value| look(Glance::Shared(&value)))
    }

    /// Calls `each` with the rows of `from..to` in order until it answers `false`.
    fn range(&self, from: &[u8], to: &[u8], each: &mut dyn FnMut(&[u8], &[u8]) -> bool);

    /// These rows may be asked for soon. Waits for no disk, nor do the next two.
    fn foresee(&self, _keys: impl Iterator<Item: AsRef<[u8]>>) {}

    /// These nodes of trees are gone through soon.
    fn warm_nodes<'a>(&self, _keys: impl Iterator<Item = &'a PartKey>) {}

    /// These are written next, whatever they held.
    fn foresee_writes(&self, _keys: impl Iterator<Item = PartKey>) {}

    /// Whether rows that are not [at hand](Rows::is_at_hand) have come from the disk of late.
    fn waits_for_disk(&self) -> bool {
        false
    }

    /// Whether this row, or that there is none, is known without a wait.
    fn is_at_hand(&self, _key: &[u8]) -> bool {
        true
    }

    /// Looks at what was [shelved](Rows::shelve) of a row, unless it has changed since, or has made room. `look`
    /// must not come back to the rows.
    fn shelved<T>(
        &self,
        _key: &PartKey,
        _look: impl FnOnce(&(Bytes, Signposts)) -> T,
    ) -> Option<T> {
        None
    }

    /// May keep the present value of a row ready that is an inner node of a tree.
    fn shelve(&self, _key: &PartKey, _node: impl FnOnce() -> Option<(Bytes, Signposts)>) {}

    /// Writes a row.
    fn put(&mut self, key: Vec<u8>, value: Bytes);

    /// The same for a value that its owner keeps, of [`COPIED_BYTES_MAX`] at most.
    fn put_copy(&mut self, key: &[u8], value: &[u8]) {
        self.put(key.to_vec(), Bytes::copy_from_slice(value));
    }

    /// Removes a row; removing nothing is fine.
    fn delete(&mut self, key: Vec<u8>);

    /// Whether what is written from now on may have to be [reverted](Rows::revert).
    fn set_revertible(&mut self, _yes: bool) {}

    /// All rows are as they were when they became revertible, which they stay.
    fn revert(&mut self) {
        unreachable!("no entry with scripts is applied to these rows")
    }
}

/// What makes an inner node of a tree quick to search: see `kv/tree/signposts.rs`.
pub type Signposts = Arc<[u64]>;

/// The key of a row in the space of parts.
pub type PartKey = [u8; 32];

/// The key of a row or of an element, while a command is at it. Most take no memory of their own.
pub type ShortKey = SmallVec<[u8; KEY_ROOM_BYTES]>;

/// The key that these two parts make.
#[inline(always)]
#[must_use]
pub fn joined(head: &[u8], rest: &[u8]) -> ShortKey {
    let (mut key, length) = ([0; KEY_ROOM_BYTES], head.len() + rest.len());
    if length > KEY_ROOM_BYTES {
        return [head, rest].concat().into();
    }
    key[..head.len()].copy_from_slice(head);
    key[head.len()..length].copy_from_slice(rest);
    ShortKey::from_buf_and_len(key, length)
}

/// A value while it is looked at.
#[derive(Clone, Copy, Debug)]
pub enum Glance<'a> {
    /// Who keeps it has to copy it.
    Lent(&'a [u8]),
    /// It may be kept as it is.
    Shared(&'a Bytes),
}

impl Glance<'_> {
    /// Its bytes from there on, to be kept.
    #[must_use]
    pub fn keep_from(self, at: usize) -> Bytes {
        match self {
            Self::Lent(bytes) => Bytes::copy_from_slice(&bytes[at..]),
            Self::Shared(bytes) => bytes.slice(at..),
        }
    }
}

impl Deref for Glance<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Lent(bytes) => bytes,
            Self::Shared(bytes) => bytes,
        }
    }
}

/// One life of a replica's whole state on this node; 0 is the group's control row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RowGeneration(pub u32);

/// Most keys fit.
const KEY_ROOM_BYTES: usize = 64;
const META: u8 = 0;
const DATA: u8 = 1;
const MARKS: u8 = 2;
const PARTS: u8 = 3;
/// What nodes begin with in the space of parts: other kinds of rows may come to stand there.
const NODES: u8 = 1;

/// The start of every key of one generation of one group.
#[must_use]
pub fn generation_prefix(group: GroupId, generation: RowGeneration) -> Vec<u8> {
    let mut key = Vec::with_capacity(KEY_ROOM_BYTES);
    key.extend_from_slice(&group.0.to_be_bytes());
    key.extend_from_slice(&generation.0.to_be_bytes());
    key
}

/// The key of a meta row.
#[must_use]
pub fn meta_key(group: GroupId, generation: RowGeneration, name: &[u8]) -> Vec<u8> {
    let mut key = generation_prefix(group, generation);
    key.push(META);
    key.extend_from_slice(name);
    key
}

/// The start of every data row of one life of a bucket.
#[must_use]
pub fn bucket_prefix(
    group: GroupId,
    generation: RowGeneration,
    bucket: Bucket,
    epoch: Epoch,
) -> Vec<u8> {
    let mut key = Vec::with_capacity(KEY_ROOM_BYTES);
    key.extend_from_slice(&of_bucket(DATA, group, generation, bucket, epoch));
    key
}

/// The key of one of these rows.
#[inline]
#[must_use]
pub fn data_row(
    group: GroupId,
    generation: RowGeneration,
    bucket: Bucket,
    epoch: Epoch,
    (hash, key): (u64, &[u8]),
) -> ShortKey {
    let mut head = [0; 21];
    head[..15].copy_from_slice(&of_bucket(DATA, group, generation, bucket, epoch));
    head[15..].copy_from_slice(&hash.to_be_bytes()[2..]);
    joined(&head, key)
}

/// The start of every row that is a part of a collection, in one life of a bucket.
#[must_use]
pub fn parts_prefix(
    group: GroupId,
    generation: RowGeneration,
    bucket: Bucket,
    epoch: Epoch,
) -> Vec<u8> {
    [&of_bucket(PARTS, group, generation, bucket, epoch)[..], &[NODES]].concat()
}

/// The key of one of these rows.
#[inline]
#[must_use]
pub fn part_key(
    group: GroupId,
    generation: RowGeneration,
    bucket: Bucket,
    epoch: Epoch,
    (tree, node): (u64, u64),
) -> PartKey {
    let mut key = PartKey::default();
    key[..15].copy_from_slice(&of_bucket(PARTS, group, generation, bucket, epoch));
    key[15] = NODES;
    key[16..24].copy_from_slice(&tree.to_be_bytes());
    part_beside(&key, node)
}

/// The key of another node of the same tree.
#[inline]
#[must_use]
pub fn part_beside(part: &PartKey, node: u64) -> PartKey {
    let mut key = *part;
    key[24..].copy_from_slice(&node.to_be_bytes());
    key
}

#[inline]
fn of_bucket(
    space: u8,
    group: GroupId,
    generation: RowGeneration,
    bucket: Bucket,
    epoch: Epoch,
) -> [u8; 15] {
    let mut key = [0; 15];
    key[..4].copy_from_slice(&group.0.to_be_bytes());
    key[4..8].copy_from_slice(&generation.0.to_be_bytes());
    key[8] = space;
    key[9..11].copy_from_slice(&bucket.0.to_be_bytes());
    key[11..].copy_from_slice(&epoch.0.to_be_bytes());
    key
}

/// The start of every row that marks a change during the move of this number.
#[must_use]
pub fn marks_prefix(group: GroupId, generation: RowGeneration, number: u64) -> Vec<u8> {
    let mut key = generation_prefix(group, generation);
    key.push(MARKS);
    key.extend_from_slice(&number.to_be_bytes());
    key
}

/// Where a key belongs, read back from its first bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowHome {
    /// The group.
    pub group: GroupId,
    /// The generation of its state.
    pub generation: RowGeneration,
    /// For a data row and a part of a collection, the bucket and its epoch.
    pub bucket: Option<(Bucket, Epoch)>,
    /// For a mark, the number of the move.
    pub marks: Option<u64>,
}

/// Reads a key's prefix; `None` if it is no key of ours.
#[must_use]
pub fn home(key: &[u8]) -> Option<RowHome> {
    let group = GroupId(u32::from_be_bytes(key.get(0..4)?.try_into().ok()?));
    let generation = RowGeneration(u32::from_be_bytes(key.get(4..8)?.try_into().ok()?));
    let mut home = RowHome { group, generation, bucket: None, marks: None };
    match *key.get(8)? {
        META => {}
        DATA | PARTS => {
            let bucket = Bucket(u16::from_be_bytes(key.get(9..11)?.try_into().ok()?));
            let epoch = Epoch(u32::from_be_bytes(key.get(11..15)?.try_into().ok()?));
            home.bucket = Some((bucket, epoch));
        }
        MARKS => home.marks = Some(u64::from_be_bytes(key.get(9..17)?.try_into().ok()?)),
        _ => return None,
    }
    Some(home)
}

/// The smallest key greater than every key that starts with `prefix`.
///
/// # Panics
/// When the prefix is all `0xff`, which no prefix of ours is.
#[must_use]
pub fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return end;
        }
    }
    panic!("a prefix of 0xff bytes has no end");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_says_where_it_lives() {
        let (group, generation) = (GroupId(7), RowGeneration(3));
        let data = bucket_prefix(group, generation, Bucket(16_383), Epoch(9));
        let nowhere = RowHome { group, generation, bucket: None, marks: None };
        let bucket = Some((Bucket(16_383), Epoch(9)));
        assert_eq!(home(&data), Some(RowHome { bucket, ..nowhere }));
        let meta = meta_key(group, generation, b"applied");
        assert_eq!(home(&meta), Some(nowhere));
        let mark = marks_prefix(group, generation, 77);
        assert_eq!(home(&mark), Some(RowHome { marks: Some(77), ..nowhere }));
        assert!(data < mark && mark < prefix_end(&generation_prefix(group, generation)));
        let part = parts_prefix(group, generation, Bucket(16_383), Epoch(9));
        assert_eq!(home(&part), home(&data));
        assert!(mark < part && part < prefix_end(&generation_prefix(group, generation)));
        assert_eq!(home(&mark[..16]), None);
        assert!(meta < data && data < prefix_end(&generation_prefix(group, generation)));
        assert_eq!(home(&data[..14]), None);
    }
}
