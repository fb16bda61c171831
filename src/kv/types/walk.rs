//! One of several collections that are gone through together: some of it is in memory at a time, however large it is.

use crate::kv::answer::{Fault, check_time};
use crate::kv::flow::BRIEF_BYTES_MAX;
use crate::kv::keys::{Collection, Ground, Keys, Value};
use crate::kv::reply::ReplyError;
use crate::kv::tree::{Cursor, Element};
use bytes::Bytes;

/// The first feature level at which what one command goes through, or makes, is limited.
const BOUNDED_LEVEL: u32 = 5;
/// The first at which SDIFF, ZDIFF, ZINTERCARD and SORT read no more than they need. Their replies are the same
/// before it, but scripts count the nodes that are read.
pub(super) const THRIFTY_LEVEL: u32 = 10;
/// The same for intersections, and for unions of sorted sets: they go through sets side by side.
pub(super) const MERGING_LEVEL: u32 = 11;
/// The first at which SORT and pops count each element, however short, and ranges that are stored or removed are not
/// in memory at any size.
pub(super) const COUNTED_LEVEL: u32 = 13;
/// The first at which `ZADD NX INCR`, a weight of 0 in ZINTER, and SSCAN of a small set are as in Redis 7.2.
pub(super) const CORNERS_LEVEL: u32 = 22;
/// The first at which the result of combining sets has to fit into memory, and the sets may have so many bytes.
pub(super) const RESULT_LEVEL: u32 = 24;
const COMBINED_BYTES_MAX: u64 = 512 * 1024 * 1024;
/// A set that is more than so many times as large as another is asked for the members of that. To ask for one
/// takes about as long as to pass over so many.
pub(super) const WALKED_TIMES: u64 = 8;
/// Of an intersection so many sets are gone through at most: each has a node in memory, and few members are left
/// to ask the others for.
pub(super) const WALKED_MAX: usize = 8;

/// See the module's first lines.
pub(super) struct Walk<'a> {
    name: &'a Bytes,
    is_of_index: bool,
    cursor: Cursor,
}

impl<'a> Walk<'a> {
    pub(super) fn new(name: &'a Bytes) -> Self {
        Self { name, is_of_index: false, cursor: Cursor::default() }
    }

    /// Through the tree from members to scores, of a sorted set that has one.
    pub(super) fn of_index(name: &'a Bytes) -> Self {
        Self { is_of_index: true, ..Self::new(name) }
    }

    /// See [`Cursor::coming`].
    pub(super) fn coming(&self) -> (u64, impl Iterator<Item = &[u8]>) {
        self.cursor.coming()
    }

    /// The next element, as `show` keeps it.
    pub(super) fn next<T>(
        &mut self,
        keys: &mut dyn Keys,
        show: impl Fn(&Element<'_>) -> T,
    ) -> Result<Option<T>, Fault> {
        loop {
            if let Some(element) = self.cursor.next() {
                return Ok(Some(show(&element)));
            }
            let (entry, ground) = keys.open(self.name)?;
            check_time(ground.effort())?;
            let Some(Value::Collection(held)) = entry.value() else { return Ok(None) };
            let index = held.index_reader(ground).filter(|_| self.is_of_index);
            if !self.cursor.turn(index.unwrap_or_else(|| held.reader(ground)))? {
                return Ok(None);
            }
        }
    }
}

/// A set that is asked for each member of a [`Walk`]. Those of one leaf wait for the disk together.
pub(super) struct Asked<'a> {
    pub(super) name: &'a Bytes,
    /// The leaf whose members were foreseen last.
    leaf: u64,
}

impl<'a> Asked<'a> {
    pub(super) fn new(name: &'a Bytes) -> Self {
        Self { name, leaf: 0 }
    }

    /// These members are [coming](Walk::coming).
    pub(super) fn foresee<'k>(
        &mut self,
        held: &Collection,
        ground: &dyn Ground,
        (leaf, members): (u64, impl Iterator<Item = &'k [u8]>),
    ) {
        if self.leaf != leaf && ground.waits_for_disk() {
            self.leaf = leaf;
            // The tree that goes by hashes.
            held.index_reader(ground).unwrap_or_else(|| held.reader(ground)).foresee(members);
        }
    }
}

/// Bytes that a command may keep in memory at a time: as many as a reply may have.
pub(super) fn kept_max(ground: &dyn Ground) -> usize {
    if ground.level() >= BOUNDED_LEVEL { ground.room() } else { usize::MAX }
}

/// What an element counts besides its bytes: as in a reply.
pub(super) fn element_bytes(ground: &dyn Ground) -> usize {
    if ground.level() >= COUNTED_LEVEL { 16 } else { 0 }
}

/// Refuses to go through so many bytes while others wait. Who reads beside them takes as long as it takes.
pub(super) fn check_walk(ground: &dyn Ground, bytes: u64) -> Result<(), Fault> {
    if ground.outlet().is_none() && bytes > kept_max(ground) as u64 {
        return Err(ReplyError::reply_too_large().into());
    }
    Ok(())
}

/// The same for sets that are combined, of which little is kept. Who has asked for a brief reply can go on beside the
/// group, and is sent there early.
pub(super) fn check_combined(ground: &dyn Ground, bytes: u64) -> Result<(), Fault> {
    let may_be_long = ground.level() >= RESULT_LEVEL && ground.room() > BRIEF_BYTES_MAX as usize;
    if may_be_long && bytes <= COMBINED_BYTES_MAX { Ok(()) } else { check_walk(ground, bytes) }
}

/// Whether a set that is taken from another is gone through, by the bytes of both. Else it is asked for each member
/// of the other. Either way it costs no more than it holds, however many such sets there are. Beside the group, where
/// no effort counts, larger ones are gone through too: that is quicker.
pub(super) fn is_walked(ground: &dyn Ground, bytes: u64, from: u64) -> bool {
    let times = if ground.outlet().is_some() { WALKED_TIMES } else { 1 };
    ground.level() >= THRIFTY_LEVEL && bytes <= from.saturating_mul(times)
}
