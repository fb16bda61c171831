//! Finds a key or a place within one node. Cells have no fixed length, so they are gone through one by one.

use super::cells::{BEGIN, Cell, cell, cells, text};
use std::cmp::Ordering;

/// Where something is looked for, or done.
#[derive(Clone, Copy, Debug)]
pub(super) enum Seek<'a> {
    /// At the first element that is not before this key.
    Key(&'a [u8]),
    /// At the element with so many before it.
    Rank(u64),
}

/// A key that others are compared with, mostly by their first bytes.
#[derive(Clone, Copy)]
struct Sought<'a> {
    key: &'a [u8],
    start: u64,
}

impl<'a> Sought<'a> {
    fn of(key: &'a [u8]) -> Self {
        Self { key, start: start_of(key) }
    }

    /// How another key stands to it.
    #[inline]
    fn compare(self, other: &[u8]) -> Ordering {
        start_of(other).cmp(&self.start).then_with(|| other.cmp(self.key))
    }
}

/// The first bytes of a key as a number; where two differ, the keys differ likewise.
#[inline]
pub(super) fn start_of(key: &[u8]) -> u64 {
    match key.first_chunk() {
        Some(first) => u64::from_be_bytes(*first),
        None => key.iter().rev().fold(0, |start, byte| start >> 8 | u64::from(*byte) << 56),
    }
}

/// Which of the first 8 bytes of a child are its three varints.
#[derive(Clone, Copy)]
struct Shape {
    /// The highest bit of each of these bytes …
    mask: u64,
    /// … and those of them that are set.
    bits: u64,
    /// Where the length of the key stands, which has one byte.
    length_at: usize,
}

impl Shape {
    /// No child has it.
    const NONE: Self = Self { mask: 0, bits: 1, length_at: 0 };

    /// Kept out of the loop: as a branch, it lets the processor go on to the next child without waiting.
    #[cold]
    #[inline(never)]
    fn of(bytes: u64) -> Option<Self> {
        const HIGHEST: u64 = 0x8080_8080_8080_8080;
        // A varint ends with its first byte below 128.
        let ends = !bytes & HIGHEST;
        let from_second = ends & ends.wrapping_sub(1);
        let length_at = from_second.trailing_zeros() as usize / 8 + 1;
        let mask = HIGHEST >> (8 * 7_usize.checked_sub(length_at)?);
        (ends >> (8 * length_at) & 0x80 != 0).then_some(Self {
            mask,
            bits: bytes & mask,
            length_at,
        })
    }
}

/// The child in which a key is, or would be.
pub(super) fn child_of<'a>(page: &'a [u8], key: &[u8]) -> Option<Cell<'a>> {
    /// The bits of a start that belong to a key of each length.
    const OWN: [u64; 128] = {
        let (mut own, mut length) = ([u64::MAX; 128], 0);
        while length < 8 {
            own[length] = !(u64::MAX >> (8 * length));
            length += 1;
        }
        own
    };
    let sought = Sought::of(key);
    // The first one's key does not count.
    let (mut found, mut next, mut shape) = (BEGIN, cell(page, BEGIN)?.end, Shape::NONE);
    loop {
        // Numbers are passed over unread.
        while let Some(bytes) = page.get(next..).and_then(<[u8]>::first_chunk::<16>) {
            let first = u64::from_le_bytes(*bytes.first_chunk()?);
            if first & shape.mask != shape.bits {
                let Some(other) = Shape::of(first) else { break };
                shape = other;
            }
            let at = shape.length_at % 8;
            let length = usize::from(bytes[at] % 128);
            if u64::from_be_bytes(*bytes[at + 1..].first_chunk()?) & OWN[length] >= sought.start {
                break;
            }
            (found, next) = (next, next + at + 1 + length);
        }
        match cell(page, next) {
            Some(cell) if sought.compare(cell.key).is_le() => (found, next) = (next, cell.end),
            _ => return cell(page, found),
        }
    }
}

/// The same, and how many elements are before it.
pub(super) fn counted_child_of<'a>(page: &'a [u8], key: &[u8]) -> Option<(Cell<'a>, u64)> {
    let (sought, mut found, mut before) = (Sought::of(key), cell(page, BEGIN)?, 0);
    while let Some(next) = cell(page, found.end).filter(|next| sought.compare(next.key).is_le()) {
        (found, before) = (next, before + found.count);
    }
    Some((found, before))
}

/// Whether the children have no keys, as in a list. In other trees only the first may have none.
pub(super) fn is_keyless(page: &[u8]) -> bool {
    cells(page, BEGIN).nth(1).is_some_and(|second| second.key.is_empty())
}

/// The child that ends there, of those without keys: two varints, and the length of the key.
fn keyless_before(page: &[u8], end: usize) -> Option<Cell<'_>> {
    let varint_before = |end: usize| {
        Some(page.get(..end.checked_sub(1)?)?.iter().rposition(|byte| *byte < 128)? + 1)
    };
    cell(page, varint_before(varint_before(end - 1)?)?)
}

/// The child before the one that begins there.
pub(super) fn child_before(page: &[u8], start: usize) -> Option<Cell<'_>> {
    if is_keyless(page) {
        return keyless_before(page, start);
    }
    cells(page, BEGIN).find(|cell| cell.end == start)
}

/// The child in which a place among so many is, and which place it is there.
pub(super) fn child_at(page: &[u8], rank: u64, count: u64) -> Option<(Cell<'_>, u64)> {
    // Queues are used at both ends, and a node of a list has hundreds of children.
    if rank > count / 2 && is_keyless(page) {
        let (mut end, mut before) = (page.len(), count);
        loop {
            let cell = keyless_before(page, end)?;
            (end, before) = (cell.start, before.checked_sub(cell.count)?);
            if rank >= before {
                return Some((cell, rank - before));
            }
        }
    }
    let mut before = 0;
    cells(page, BEGIN).find_map(|cell| {
        let found = (cell, rank - before);
        before += cell.count;
        (rank < before || cell.end == page.len()).then_some(found)
    })
}

/// Where in a leaf of so many elements a place is, how many are before it, and whether the element there has
/// the key.
pub(super) fn place(page: &[u8], seek: Seek<'_>, count: u64) -> (usize, u64, bool) {
    let (mut at, mut before) = (BEGIN, 0);
    match seek {
        Seek::Rank(rank) if rank >= count => return (page.len(), count, false),
        Seek::Rank(rank) => {
            while let Some(cell) = cell(page, at) {
                if before == rank {
                    return (at, before, true);
                }
                (at, before) = (cell.end, before + 1);
            }
        }
        Seek::Key(key) => {
            let (sought, mut end) = (Sought::of(key), at);
            while let Some(other) = text(page, &mut end)
                && text(page, &mut end).is_some()
            {
                match sought.compare(other) {
                    Ordering::Less => (at, before) = (end, before + 1),
                    order => return (at, before, order.is_eq()),
                }
            }
        }
    }
    (at, before, false)
}

#[cfg(test)]
mod tests {
    use super::super::cells::{INNER, put_child};
    use super::*;
    use proptest::prelude::*;

    /// Few kinds of bytes, so that keys begin alike.
    fn key() -> impl Strategy<Value = Vec<u8>> {
        let bytes =
            |most| prop::collection::vec(prop::sample::select(&[0_u8, 1, 255][..]), 0..most);
        prop_oneof![5 => bytes(12), 1 => bytes(200)]
    }

    proptest! {
        #[test]
        fn the_child_of_a_key_is_the_last_that_is_not_behind_it(
            children in prop::collection::btree_map(key(), (0_u32..64, 40_u32..64), 1..40),
            others in prop::collection::vec(key(), 9),
        ) {
            let mut page = vec![INNER];
            for (key, (number, count)) in &children {
                put_child(u64::MAX >> (number / 2 + number % 2 * 32), u64::MAX >> count, key, &mut page);
            }
            let all: Vec<_> = cells(&page, BEGIN).collect();
            for key in children.keys().chain(&others) {
                let at = all.iter().rposition(|cell| cell.key <= key.as_slice()).unwrap_or(0);
                let before: u64 = all[..at].iter().map(|cell| cell.count).sum();
                let (counted, passed) = counted_child_of(&page, key).unwrap();
                prop_assert_eq!((counted.start, passed), (all[at].start, before));
                prop_assert_eq!(child_of(&page, key).unwrap().start, counted.start);
            }
        }

        #[test]
        fn the_children_of_a_list_are_found_from_either_end(
            children in prop::collection::vec((0_u32..64, 40_u32..64), 1..40),
        ) {
            let mut page = vec![INNER];
            for (number, count) in &children {
                put_child(1 << number, u64::MAX >> count, &[], &mut page);
            }
            let all: Vec<_> = cells(&page, BEGIN).collect();
            let (count, mut before) = (all.iter().map(|cell| cell.count).sum(), 0);
            for cell in &all {
                let behind = u64::from(cell.end == page.len());
                for place in [0, cell.count - 1 + behind] {
                    let (found, there) = child_at(&page, before + place, count).unwrap();
                    prop_assert_eq!((found.start, there), (cell.start, place));
                }
                let end = child_before(&page, cell.start).map(|other| other.end);
                prop_assert_eq!(end, (before > 0).then_some(cell.start));
                before += cell.count;
            }
        }
    }
}
