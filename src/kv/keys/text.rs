//! A string, whole or in parts: what is read or written of a long one costs the parts that it lies in.
//!
//! A part that is empty stands for one of zeros, so a bitmap takes room where it has bits.

use super::collection::Collection;
use crate::effort::Cost;
use crate::kv::answer::{DamagedRow, Fault};
use crate::kv::tree::Nodes;
use bytes::Bytes;
use std::ops::Range;

/// A text of more bytes is kept in parts …
pub(in crate::kv) const WHOLE_BYTES_MAX: usize = 64 * 1024;
/// … of so many, the last one excepted.
const PART_BYTES: usize = 16 * 1024;
static ZEROS: [u8; PART_BYTES] = [0; PART_BYTES];
/// The first feature level that makes empty parts.
pub(in crate::kv) const SPARSE_LEVEL: u32 = 26;

/// A string, to be read.
#[derive(Clone, Copy)]
pub(in crate::kv) enum Text<'a> {
    Whole(&'a Bytes),
    Parts(&'a Collection, &'a dyn Nodes),
}

impl Text<'_> {
    pub(in crate::kv) fn len(self) -> usize {
        match self {
            Self::Whole(text) => text.len(),
            Self::Parts(text, _) => length_of(text),
        }
    }

    /// Shows the bytes of a range within it piece by piece, each with its place, until `each`
    /// answers `false`.
    pub(in crate::kv) fn pieces(
        self,
        range: Range<usize>,
        each: &mut dyn FnMut(usize, &[u8]) -> bool,
    ) -> Result<(), Fault> {
        let (text, nodes) = match self {
            Self::Whole(text) => {
                each(range.start, &text[range]);
                return Ok(());
            }
            Self::Parts(text, nodes) => (text, nodes),
        };
        let mut end = range.start / PART_BYTES * PART_BYTES;
        text.reader(nodes).walk((range.start / PART_BYTES) as u64, false, &mut |part| {
            let (start, mut part) = (end, part.value);
            if part.is_empty() {
                part = &ZEROS[..length_of(text).saturating_sub(start).min(PART_BYTES)];
                nodes.effort().spend(Cost::Bytes(part.len()));
            }
            end += part.len();
            let (from, to) = (range.start.clamp(start, end), range.end.clamp(start, end));
            each(from, &part[from - start..to - start]) && end < range.end
        })
    }

    /// The bytes of a range within it.
    pub(in crate::kv) fn read(self, range: Range<usize>) -> Result<Bytes, Fault> {
        if let Self::Whole(text) = self {
            return Ok(text.slice(range));
        }
        let mut found = Vec::with_capacity(range.len());
        self.pieces(range.clone(), &mut |_, piece| {
            found.extend_from_slice(piece);
            true
        })?;
        if found.len() == range.len() { Ok(found.into()) } else { Err(DamagedRow("texts").into()) }
    }

    pub(in crate::kv) fn whole(self) -> Result<Bytes, Fault> {
        self.read(0..self.len())
    }

    /// Some bytes from any place on: behind its end they are zero.
    pub(in crate::kv) fn padded<const N: usize>(self, from: usize) -> Result<[u8; N], Fault> {
        let mut bytes = [0; N];
        if from < self.len() {
            let there = self.read(from..self.len().min(from + N))?;
            bytes[..there.len()].copy_from_slice(&there);
        }
        Ok(bytes)
    }
}

/// The bytes of a text in parts.
pub(in crate::kv) fn length_of(text: &Collection) -> usize {
    usize::try_from(text.history().added).unwrap_or(usize::MAX)
}

/// Puts bytes at a place, with zeros between the end and there.
pub(in crate::kv) fn overwrite(
    text: &mut Collection,
    nodes: &dyn Nodes,
    offset: usize,
    value: &[u8],
) -> Result<(), Fault> {
    let (length, end) = (length_of(text), offset + value.len());
    let is_sparse = nodes.level() >= SPARSE_LEVEL;
    for at in offset.min(length) / PART_BYTES..end.div_ceil(PART_BYTES) {
        let start = at * PART_BYTES;
        let (from, to) = (offset.max(start), end.min(start + PART_BYTES));
        let mut part = match length.saturating_sub(start).min(PART_BYTES) {
            0 if is_sparse && from >= to => {
                nodes.effort().spend(Cost::Bytes(PART_BYTES));
                text.writer(nodes).insert(at as u64, &[])?;
                continue;
            }
            0 => Vec::new(),
            there => Text::Parts(text, nodes).read(start..start + there)?.into(),
        };
        let is_new = part.is_empty();
        part.resize(part.len().max(to - start), 0);
        if from < to {
            part[from - start..to - start].copy_from_slice(&value[from - offset..to - offset]);
        }
        if is_sparse && ZEROS.starts_with(&part) {
            nodes.effort().spend(Cost::Bytes(part.len()));
            part.clear();
        }
        let mut parts = text.writer(nodes);
        if is_new {
            parts.insert(at as u64, &part)?;
        } else {
            parts.replace(at as u64, &part)?;
        }
    }
    let mut history = text.history();
    history.added = length.max(end) as u64;
    text.set_history(history);
    Ok(())
}
