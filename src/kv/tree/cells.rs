//! How a node of a tree looks, and how it is cut.
//!
//! ```text
//! leaf   0 │ element …    element: length │ key │ length │ value
//! inner  1 │ child …      child:   number │ elements below it │ length │ key
//! ```
//! Numbers and lengths are varints. An inner key is the shortest that tells a child's elements from
//! those before them; that of the first child does not count. Elements of a list have no keys.

use crate::effort::Cost;
use std::ops::Deref;

/// The first byte of a leaf.
pub(super) const LEAF: u8 = 0;
/// The first byte of an inner node.
pub(super) const INNER: u8 = 1;
/// Where the cells begin.
pub(super) const BEGIN: usize = 1;

/// An element of a leaf, or a child of an inner node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cell<'a> {
    /// Its place in the node.
    pub(super) start: usize,
    pub(super) end: usize,
    pub(super) key: &'a [u8],
    /// Of a leaf.
    pub(super) value: &'a [u8],
    /// Of an inner node: the child.
    pub(super) number: u64,
    /// How many elements it stands for.
    pub(super) count: u64,
}

/// Reads a varint, and goes on behind it.
#[inline(always)]
pub(in crate::kv) fn number(bytes: &[u8], at: &mut usize) -> Option<u64> {
    let first = u64::from(*bytes.get(*at)?);
    *at += 1;
    if first < 0x80 {
        return Some(first);
    }
    let second = u64::from(*bytes.get(*at)?);
    *at += 1;
    let mut value = first & 0x7f | (second & 0x7f) << 7;
    let (mut byte, mut shift) = (second, 14);
    while byte >= 0x80 {
        byte = u64::from(*bytes.get(*at)?);
        *at += 1;
        value |= (byte & 0x7f).checked_shl(shift)?;
        shift += 7;
    }
    Some(value)
}

/// Bytes of a varint.
#[inline]
pub(super) fn length_of(number: u64) -> usize {
    (number | 1).ilog2() as usize / 7 + 1
}

/// A number as it is written.
pub(super) struct Varint {
    bytes: [u8; 10],
    length: usize,
}

impl Varint {
    #[inline]
    pub(super) fn of(mut value: u64) -> Self {
        let (mut bytes, mut last) = ([0; 10], 0);
        while value >= 0x80 {
            bytes[last] = (value & 0x7f) as u8 | 0x80;
            (value, last) = (value >> 7, last + 1);
        }
        bytes[last] = value as u8;
        Self { bytes, length: last + 1 }
    }
}

impl Deref for Varint {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}

/// Appends a varint.
pub(in crate::kv) fn put_number(value: u64, out: &mut Vec<u8>) {
    match u8::try_from(value) {
        Ok(byte @ ..0x80) => out.push(byte),
        _ => out.extend_from_slice(&Varint::of(value)),
    }
}

/// Reads a length and so many bytes.
#[inline(always)]
pub(in crate::kv) fn text<'a>(bytes: &'a [u8], at: &mut usize) -> Option<&'a [u8]> {
    let length = usize::try_from(number(bytes, at)?).ok()?;
    let text = bytes.get(*at..at.checked_add(length)?)?;
    *at += length;
    Some(text)
}

/// Appends a length and these bytes.
pub(in crate::kv) fn put_text(text: &[u8], out: &mut Vec<u8>) {
    put_number(text.len() as u64, out);
    out.extend_from_slice(text);
}

/// Writes a length and these bytes where there is just room for both.
#[inline]
pub(super) fn fill(room: &mut [u8], text: &[u8]) {
    let (length, rest) = room.split_at_mut(room.len() - text.len());
    match length {
        [only] => *only = text.len() as u8,
        _ => length.copy_from_slice(&Varint::of(text.len() as u64)),
    }
    rest.copy_from_slice(text);
}

/// Appends a child.
pub(super) fn put_child(number: u64, count: u64, key: &[u8], out: &mut Vec<u8>) {
    put_number(number, out);
    put_number(count, out);
    put_text(key, out);
}

/// The cell that begins there; `None` at the end.
#[inline(always)]
pub(super) fn cell(page: &[u8], start: usize) -> Option<Cell<'_>> {
    let mut end = start;
    if page.first() == Some(&LEAF) {
        let key = text(page, &mut end)?;
        let value = text(page, &mut end)?;
        return Some(Cell { start, end, key, value, number: 0, count: 1 });
    }
    let (child, count) = (number(page, &mut end)?, number(page, &mut end)?);
    let key = text(page, &mut end)?;
    Some(Cell { start, end, key, value: &[], number: child, count })
}

/// All cells from there on.
pub(super) fn cells(page: &[u8], from: usize) -> impl Iterator<Item = Cell<'_>> {
    let mut at = from;
    std::iter::from_fn(move || {
        let cell = cell(page, at)?;
        at = cell.end;
        Some(cell)
    })
}

/// Bytes of a text with its length.
#[inline]
pub(super) fn text_bytes(text: &[u8]) -> usize {
    length_of(text.len() as u64) + text.len()
}

/// Whether it has more than one cell.
#[inline]
pub(super) fn has_several(page: &[u8]) -> bool {
    cell(page, BEGIN).is_some_and(|first| first.end < page.len())
}

/// What it takes to find a place in it.
pub(super) fn search_cost(page: &[u8]) -> Cost {
    Cost::Search(if has_several(page) { page.len() } else { 0 })
}

/// Where a node that is too large is cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cut {
    /// In the middle.
    Halves,
    /// Behind the first cell: it is the newest of a queue.
    First,
    /// Before the last one.
    Last,
}

/// A part of a node that was cut.
#[derive(Debug)]
pub(super) struct Piece {
    pub(super) bytes: Vec<u8>,
    /// Elements.
    pub(super) count: u64,
    /// What tells it from the piece before it; nothing of the first.
    pub(super) key: Vec<u8>,
}

/// Whether it makes two halves of at least so many cells.
pub(super) fn has_halves(page: &[u8], least: usize) -> bool {
    cells(page, BEGIN).nth(2 * least - 1).is_some()
}

/// Cuts a node into pieces that are no larger than so many bytes, or have no halves of `least` cells.
pub(super) fn pieces(page: &[u8], cut: Cut, most: usize, least: usize) -> Vec<Piece> {
    let ends: Vec<usize> = cells(page, BEGIN).map(|cell| cell.end).collect();
    let mut borders = vec![BEGIN];
    match (cut, ends.as_slice()) {
        (Cut::First, [first, .., last]) => {
            borders.push(*first);
            halve(&ends[1..], *first, most, least, &mut borders);
            debug_assert_eq!(borders.last(), Some(last));
        }
        (Cut::Last, [rest @ .., last]) if !rest.is_empty() => {
            halve(rest, BEGIN, most, least, &mut borders);
            borders.push(*last);
        }
        _ => halve(&ends, BEGIN, most, least, &mut borders),
    }
    let piece = |range: &[usize]| {
        let (from, to) = (range[0], range[1]);
        let mut bytes = Vec::with_capacity(to - from + 1);
        bytes.push(page[0]);
        bytes.extend_from_slice(&page[from..to]);
        let count = cells(&bytes, BEGIN).map(|cell| cell.count).sum();
        let first = cell(&bytes, BEGIN).map_or(&[][..], |cell| cell.key);
        let key = match (from, page[0]) {
            (BEGIN, _) => Vec::new(),
            (_, LEAF) => {
                let before = cells(page, BEGIN).find(|cell| cell.end == from);
                shortest(before.map_or(&[], |cell| cell.key), first).to_vec()
            }
            _ => first.to_vec(),
        };
        Piece { bytes, count, key }
    };
    borders.windows(2).map(piece).collect()
}

/// Appends the ends of the parts into which these cells are halved until none is too large.
fn halve(ends: &[usize], from: usize, most: usize, least: usize, borders: &mut Vec<usize>) {
    let Some(&last) = ends.last() else { return };
    if last - from < most || ends.len() < 2 * least {
        borders.push(last);
        return;
    }
    let middle = from + (last - from) / 2;
    let left = ends.partition_point(|end| *end <= middle).clamp(least, ends.len() - least);
    halve(&ends[..left], from, most, least, borders);
    halve(&ends[left..], ends[left - 1], most, least, borders);
}

/// The shortest start of a key that is greater than the one before it.
pub(super) fn shortest<'a>(before: &[u8], key: &'a [u8]) -> &'a [u8] {
    let same = before.iter().zip(key).take_while(|(one, other)| one == other).count();
    &key[..key.len().min(same + 1)]
}
