//! A list of the children of an inner node, in which one is found without reading the node. It is never stored.
//!
//! A signpost is a number: the first six bytes of a child's key, and where in the node that child begins. The first
//! child's key does not count.

use super::cells::{BEGIN, Cell, INNER, cell, cells, has_several};
use super::search::{is_keyless, start_of};
use crate::rows::Signposts;
use std::ops::Range;

/// The bits that say where a child begins.
const PLACE: u64 = 0xffff;

/// So many are a cache line.
const STRIDE: usize = 8;

fn signpost(cell: Cell<'_>) -> u64 {
    start_of(cell.key) & !PLACE | cell.start as u64
}

fn place(signpost: u64) -> usize {
    (signpost & PLACE) as usize
}

/// Those of a node, if it can have some.
pub(super) fn of(page: &[u8]) -> Option<Signposts> {
    let has_keys = || has_several(page) && !is_keyless(page);
    let can = page.first() == Some(&INNER) && page.len() <= PLACE as usize && has_keys();
    can.then(|| cells(page, BEGIN).map(signpost).collect())
}

/// Those of a node in which so many bytes have taken the place of others.
pub(super) fn mended(
    before: &[u64],
    page: &[u8],
    gone: Range<usize>,
    written: usize,
) -> Option<Signposts> {
    let first = before.partition_point(|it| place(*it) <= gone.start).checked_sub(1)?;
    let behind = before.partition_point(|it| place(*it) < gone.end);
    let new = cells(page, place(before[first])).take_while(|it| it.start < gone.start + written);
    let new = Vec::from_iter(new.map(signpost));
    let moved = before[behind..].iter().map(|it| it - gone.len() as u64 + written as u64);
    let all = before[..first].iter().copied().chain(new).chain(moved);
    (page.len() <= PLACE as usize).then(|| all.collect())
}

/// The child in which a key is, or would be.
#[inline]
pub(super) fn child_of<'a>(page: &'a [u8], signposts: &[u64], key: &[u8]) -> Option<Cell<'a>> {
    let (start, keyed) = (start_of(key) | PLACE, signposts.get(1..)?);
    let mut passed = count_up_to(keyed, start);
    let is_passed =
        |it: &u64| it | PLACE < start || cell(page, place(*it)).is_some_and(|cell| cell.key <= key);
    // Several keys begin as it does.
    if !keyed[..passed].last().is_none_or(is_passed) {
        passed = keyed[..passed].partition_point(is_passed);
    }
    cell(page, place(signposts[passed]))
}

/// How many are no greater. Halving would wait for memory seven times in a row, this twice.
#[inline]
fn count_up_to(sorted: &[u64], most: u64) -> usize {
    let (strides, _) = sorted.as_chunks::<STRIDE>();
    let passed = STRIDE * strides.iter().filter(|stride| stride[STRIDE - 1] <= most).count();
    passed + sorted[passed..].iter().take(STRIDE - 1).filter(|it| **it <= most).count()
}

/// The child before the one that begins there.
pub(super) fn child_before<'a>(
    page: &'a [u8],
    signposts: &[u64],
    start: usize,
) -> Option<Cell<'a>> {
    let before = signposts.partition_point(|it| place(*it) < start).checked_sub(1)?;
    cell(page, place(signposts[before]))
}

#[cfg(test)]
mod tests {
    use super::super::cells::put_child;
    use super::super::search;
    use super::*;
    use proptest::prelude::*;
    use proptest::sample::{Index, select};

    /// Few kinds of bytes, so that many begin alike.
    fn key() -> impl Strategy<Value = Vec<u8>> {
        (0..8_usize, prop::collection::vec(select(&[0_u8, 1, 255][..]), 1..6))
            .prop_map(|(same, rest)| [vec![1; same], rest].concat())
    }

    fn node<'a>(keys: impl IntoIterator<Item = &'a Vec<u8>>) -> Vec<u8> {
        let mut page = vec![INNER];
        keys.into_iter().zip(0..).for_each(|(key, at)| put_child(1 << at, 127, key, &mut page));
        page
    }

    proptest! {
        #[test]
        fn they_lead_to_the_child_that_is_found_without_them(
            first in key(),
            keys in prop::collection::btree_set(key(), 1..60),
            others in prop::collection::vec(key(), 20),
        ) {
            let page = node([&first].into_iter().chain(&keys));
            let (signposts, start) = (of(&page).unwrap(), |it: Option<Cell<'_>>| Some(it?.start));
            for key in keys.iter().chain(&others) {
                let found = start(search::child_of(&page, key));
                prop_assert_eq!(start(child_of(&page, &signposts, key)), found);
                let before = start(search::child_before(&page, found.unwrap()));
                prop_assert_eq!(start(child_before(&page, &signposts, found.unwrap())), before);
            }
        }

        #[test]
        fn mended_ones_are_as_new(
            keys in prop::collection::vec(key(), 4..60),
            new in prop::collection::vec(key(), 0..3),
            (from, children) in (any::<Index>(), 0..3_usize),
        ) {
            let mut page = node(&keys);
            let (before, all) = (of(&page).unwrap(), Vec::from_iter(cells(&page, BEGIN)));
            let rest = &all[from.index(all.len())..];
            let count = rest[0].end - rest[0].key.len() - 2;
            let (gone, written) = match rest.iter().take(children).next_back() {
                Some(last) => (rest[0].start..last.end, node(&new).split_off(BEGIN)),
                // A count that gets another byte.
                None => (count..count + 1, vec![0x80, 1]),
            };
            page.splice(gone.clone(), written.clone());
            prop_assert_eq!(mended(&before, &page, gone, written.len()), of(&page));
        }
    }
}
