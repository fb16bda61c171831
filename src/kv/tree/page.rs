//! A node in memory, and how its bytes are changed. How they look says `cells`; `stored` reads and writes it.
//!
//! Must hold: its signposts, if it has any, are those of its present bytes.

use super::cells::{BEGIN, Cell, LEAF, Varint, fill, length_of, text_bytes};
use super::{search, signposts};
use crate::rows::Signposts;
use bytes::Bytes;
use std::borrow::Cow;
use std::ops::{Deref, Range};

/// A node that grows gets room for one more of so many parts of itself.
const GROWTH_PARTS: usize = 16;
/// If it grows at an end, as those of queues do, for so many more of what it gets, up to so many bytes.
const QUEUED_TIMES: usize = 6;
const QUEUED_BYTES_MAX: usize = 1024;
/// A guess at how many searches without signposts take as long as to make them.
const SEARCHES_FOR_SIGNPOSTS: u8 = 6;

/// See the module's first lines.
#[derive(Clone, Debug)]
pub(in crate::kv) struct Page {
    body: Body,
    /// It differs from its row.
    is_changed: bool,
    signposts: Option<Signposts>,
    /// By key, since it was read, or signposts were tried.
    searches: u8,
}

#[derive(Clone, Debug)]
enum Body {
    Shared(Bytes),
    Own(Vec<u8>),
}

/// A node that is looked at.
pub(super) type Seen<'a> = Cow<'a, Page>;

impl Body {
    #[inline]
    fn bytes(&self) -> &[u8] {
        match self {
            Self::Shared(bytes) => bytes,
            Self::Own(bytes) => bytes,
        }
    }
}

impl Deref for Page {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        self.body.bytes()
    }
}

impl From<Bytes> for Page {
    fn from(bytes: Bytes) -> Self {
        Self::shared(bytes, None)
    }
}

impl Page {
    pub(super) fn shared(bytes: Bytes, signposts: Option<Signposts>) -> Self {
        Self { body: Body::Shared(bytes), is_changed: false, signposts, searches: 0 }
    }

    /// With room for a little more.
    #[inline]
    pub(super) fn copied(stored: &[u8]) -> Self {
        let mut bytes = Vec::with_capacity(stored.len() + stored.len() / GROWTH_PARTS);
        bytes.extend_from_slice(stored);
        Self { is_changed: false, ..Self::changed(bytes) }
    }

    pub(super) fn changed(bytes: Vec<u8>) -> Self {
        Self { body: Body::Own(bytes), is_changed: true, signposts: None, searches: 0 }
    }

    pub(super) fn empty_leaf() -> Self {
        Self::changed(vec![LEAF])
    }

    pub(super) fn into_bytes(self) -> Bytes {
        match self.body {
            Body::Shared(bytes) => bytes,
            Body::Own(bytes) => bytes.into(),
        }
    }

    /// The bytes, to be changed. They are not copied if they are nobody else's.
    #[inline]
    fn edit(&mut self) -> &mut Vec<u8> {
        self.is_changed = true;
        if let Body::Shared(bytes) = &mut self.body {
            self.body = Body::Own(std::mem::take(bytes).into());
        }
        match &mut self.body {
            Body::Own(bytes) => bytes,
            Body::Shared(_) => unreachable!("just made its own"),
        }
    }

    /// Makes them, if it has none and can have some.
    pub(super) fn signposts(&mut self) -> Option<&Signposts> {
        if self.signposts.is_none() {
            self.signposts = signposts::of(self);
        }
        self.signposts.as_ref()
    }

    /// The child in which a key is, or would be.
    #[inline]
    pub(super) fn child_of(&self, key: &[u8]) -> Option<Cell<'_>> {
        match &self.signposts {
            Some(known) => signposts::child_of(self, known, key),
            None => search::child_of(self, key),
        }
    }

    /// The same on the way to a change. A root stays on the desk for the next ones, and is on no shelf.
    #[inline]
    pub(super) fn child_for_change(&mut self, key: &[u8]) -> Option<Cell<'_>> {
        self.searches += 1;
        // Again and again: a stream's newest node has a single child at first, and can have none then.
        if self.searches == SEARCHES_FOR_SIGNPOSTS {
            self.searches = 0;
            self.signposts();
        }
        self.child_of(key)
    }

    /// The child before the one that begins there.
    pub(super) fn child_before(&self, start: usize) -> Option<Cell<'_>> {
        match &self.signposts {
            Some(known) => signposts::child_before(self, known, start),
            None => search::child_before(self, start),
        }
    }

    /// Puts others in the place of these bytes.
    pub(super) fn replace(&mut self, place: Range<usize>, bytes: &[u8]) {
        self.make_room(place.clone(), bytes.len()).copy_from_slice(bytes);
        if let Some(before) = &self.signposts {
            self.signposts = signposts::mended(before, self, place, bytes.len());
        }
    }

    /// So many bytes in the place of these, to be written.
    fn make_room(&mut self, place: Range<usize>, written: usize) -> &mut [u8] {
        let bytes = self.edit();
        let before = bytes.len();
        let after = before + written - place.len();
        if after > bytes.capacity() {
            let is_queue = place.end == before || place.start == BEGIN;
            let queued = if is_queue { (written * QUEUED_TIMES).min(QUEUED_BYTES_MAX) } else { 0 };
            bytes.reserve_exact(after - before + queued.max(before / GROWTH_PARTS));
        }
        if after != before {
            bytes.resize(after.max(before), 0);
            bytes.copy_within(place.end..before, place.start + written);
            bytes.truncate(after);
            // Caches count a node by its length.
            if bytes.capacity() > 2 * (after + QUEUED_BYTES_MAX) {
                bytes.shrink_to_fit();
            }
        }
        &mut bytes[place.start..][..written]
    }

    /// Puts an element in the place of these bytes.
    pub(super) fn put_element(&mut self, place: Range<usize>, key: &[u8], value: &[u8]) {
        let room = self.make_room(place, text_bytes(key) + text_bytes(value));
        let (first, second) = room.split_at_mut(text_bytes(key));
        fill(first, key);
        fill(second, value);
    }

    /// Says how many elements are below the child that has this number and begins there.
    #[inline]
    pub(super) fn recount(&mut self, start: usize, number: u64, before: u64, count: u64) {
        let at = start + length_of(number);
        // Mostly only the lowest bits differ, which come first.
        match u8::try_from(before ^ count) {
            Ok(bits @ ..0x80) => self.edit()[at] ^= bits,
            _ => self.replace(at..at + length_of(before), &Varint::of(count)),
        }
    }

    pub(super) fn is_changed(&self) -> bool {
        self.is_changed
    }

    pub(super) fn look(&self) -> Seen<'_> {
        Seen::Borrowed(self)
    }

    /// These bytes of it. Small ones are copied: they would keep all of the node in memory.
    pub(super) fn part(&self, part: &[u8]) -> Bytes {
        match &self.body {
            Body::Shared(all) if part.len() * 2 > all.len() => all.slice_ref(part),
            _ => Bytes::copy_from_slice(part),
        }
    }
}
