//! The guide to a table: its filter and the ends of its blocks, kept in memory in a form that is quick to search.
//!
//! lsm-tree 3.1.14 takes filter, index and rows through one cache. Rows are ordered by a hash, so a block of them is
//! seldom asked for twice, and only pushes the other two out. With a guide a look-up reads one block and caches none.
//!
//! A guide says what its table says, or that it cannot tell: it knows the [heads](head_of) of keys alone.

use super::bloom::Bloom;
use super::files::Files;
use super::key::{Head, hash, head_of, is_before};
use lsm_tree::table::block::BlockType;
use lsm_tree::table::block::decoder::ParsedItem;
use lsm_tree::table::{BlockHandle, BlockOffset, DataBlock, IndexBlock};
use lsm_tree::{CompressionType, InternalValue, SeqNo, Table};
use std::hint::{black_box, select_unpredictable};
use std::ops::Range;

/// See the module's first lines.
pub(super) struct Guide {
    /// One for the whole table, or one for each part of it.
    filters: Vec<Bloom>,
    /// Of the last key of each part.
    filter_ends: Vec<Head>,
    /// Of the last key of each block.
    ends: Vec<Head>,
    /// Where each block begins in the file, and where the last one ends.
    starts: Vec<u32>,
}

/// A key that is looked for together with others.
#[derive(Clone, Copy)]
pub(super) struct Sought<'a> {
    pub(super) key: &'a [u8],
    pub(super) head: Head,
    pub(super) hash: u64,
    /// It may be in a memtable, or has passed a table that could not be asked.
    pub(super) is_in_doubt: bool,
}

impl<'a> Sought<'a> {
    pub(super) fn new(key: &'a [u8]) -> Self {
        Self { key, head: head_of(key), hash: hash(key), is_in_doubt: false }
    }
}

impl Guide {
    /// About the memory that the guide to this table takes.
    pub(super) fn bytes(table: &Table) -> u64 {
        let of_block = (size_of::<Head>() + size_of::<u32>()) as u64;
        table.metadata.data_block_count * of_block + u64::from(table.filter_size())
    }

    /// Reads all of a table's index and filter.
    pub(super) fn read(table: &Table, files: &Files) -> lsm_tree::Result<Self> {
        let (regions, blocks) = (&table.regions, table.metadata.data_block_count as usize);
        let index = |place| read_index(table, files, place);
        let filter = |place| {
            let block = files.read(table, place, BlockType::Filter, CompressionType::None)?;
            Bloom::of(block.data).ok_or(lsm_tree::Error::InvalidHeader("BloomFilter"))
        };
        let (filter_ends, places) = match regions.filter_tli {
            Some(parts) => index(parts)?.into_iter().unzip(),
            None => (Vec::new(), Vec::from_iter(regions.filter)),
        };
        let filters = places.into_iter().map(filter).collect::<Result<_, _>>()?;
        let parts = match regions.index {
            Some(_) => index(regions.tli)?.into_iter().map(|(_, place)| place).collect(),
            None => vec![regions.tli],
        };
        let (mut ends, mut starts) = (Vec::with_capacity(blocks), Vec::with_capacity(blocks + 1));
        let mut next = 0_u32;
        for part in parts {
            for (end, place) in index(part)? {
                ends.push(end);
                starts.push(next);
                let follows = *place.offset() == u64::from(next);
                let after = next.checked_add(place.size()).filter(|_| follows);
                next = after.ok_or(lsm_tree::Error::InvalidHeader("blocks one after the other"))?;
            }
        }
        starts.push(next);
        Ok(Self { filters, filter_ends, ends, starts })
    }

    /// What the table says of a key that has this [hash](super::key::hash).
    pub(super) fn find(
        &self,
        table: &Table,
        files: &Files,
        key: &[u8],
        hash: u64,
    ) -> lsm_tree::Result<Option<InternalValue>> {
        let head = head_of(key);
        let Some(at) = self.block(&head, hash) else { return Ok(None) };
        if self.ends.get(at + 1) != Some(&head) {
            let packing = table.metadata.data_block_compression;
            let block = files.read(table, self.place(at), BlockType::Data, packing)?;
            let row = DataBlock::new(block).point_read(key, SeqNo::MAX);
            if row.is_some() || self.ends[at] != head {
                return Ok(row);
            }
        }
        // Keys with this head go on in later blocks.
        table.get(key, SeqNo::MAX, hash)
    }

    /// The last row of the block in the middle of one of so many equal parts of the table. A block ends with the
    /// row that fills it, so a row is the more likely the larger it is.
    pub(super) fn sample(
        &self,
        table: &Table,
        files: &Files,
        (part, parts): (u64, u64),
    ) -> lsm_tree::Result<Option<InternalValue>> {
        let byte = u64::from(self.starts[self.ends.len()]) * (2 * part + 1) / (2 * parts);
        let at = self.starts.partition_point(|start| u64::from(*start) <= byte) - 1;
        let packing = table.metadata.data_block_compression;
        let block = DataBlock::new(files.read(table, self.place(at), BlockType::Data, packing)?);
        Ok(block.iter().next_back().map(|row| row.materialize(block.as_slice())))
    }

    /// Where the row of this key probably is, if the table has one.
    pub(super) fn guess(&self, key: &[u8], hash: u64) -> Option<BlockHandle> {
        self.block(&head_of(key), hash).map(|at| self.place(at))
    }

    /// False if the table has none.
    pub(super) fn may_have(&self, key: &[u8], hash: u64) -> bool {
        self.block(&head_of(key), hash).is_some()
    }

    /// The first block that may have a key with this head and hash.
    fn block(&self, head: &Head, hash: u64) -> Option<usize> {
        if self.filter(head).is_some_and(|filter| !filter.may_have(hash)) {
            return None;
        }
        Some(self.ends.partition_point(|end| end < head)).filter(|at| *at < self.ends.len())
    }

    /// The one that has all keys with this head, if one has.
    pub(super) fn filter(&self, head: &Head) -> Option<&Bloom> {
        let part = self.filter_ends.partition_point(|end| is_before(end, head));
        self.filters.get(part).filter(|_| self.filter_ends.get(part) != Some(head))
    }

    fn place(&self, block: usize) -> BlockHandle {
        let (start, end) = (self.starts[block], self.starts[block + 1]);
        BlockHandle::new(BlockOffset(start.into()), end - start)
    }
}

/// For each head the first block of its table that may have it. All are halved in step, and wait for memory together.
pub(super) fn blocks<'a>(
    asked: impl Iterator<Item = (&'a Guide, Head)>,
) -> impl Iterator<Item = Option<BlockHandle>> {
    let mut asked = Vec::from_iter(asked.map(|(guide, head)| (guide, head, 0..guide.ends.len())));
    while asked.iter().any(|(.., left)| !left.is_empty()) {
        for (guide, _, left) in &asked {
            black_box(guide.ends.get(left.start.midpoint(left.end)).map(|end| end[0]));
        }
        for (guide, head, left) in asked.iter_mut().filter(|(.., left)| !Range::is_empty(left)) {
            let middle = left.start.midpoint(left.end);
            let is_behind = is_before(&guide.ends[middle], head);
            *left = select_unpredictable(is_behind, middle + 1..left.end, left.start..middle);
        }
    }
    asked
        .into_iter()
        .map(|(guide, _, left)| (left.end < guide.ends.len()).then(|| guide.place(left.end)))
}

/// The blocks that a block of an index names: the head of the last key of each, and its place.
fn read_index(
    table: &Table,
    files: &Files,
    place: BlockHandle,
) -> lsm_tree::Result<Vec<(Head, BlockHandle)>> {
    let packing = table.metadata.index_block_compression;
    let index = IndexBlock::new(files.read(table, place, BlockType::Index, packing)?);
    let named = index.iter().map(|item| {
        // Keys of an index share no prefix (`IndexBlock::encode_into`).
        let end = &index.as_slice()[item.end_key.0..item.end_key.1];
        (head_of(end), BlockHandle::new(item.offset, item.size))
    });
    Ok(named.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chance::Chance;
    use lsm_tree::config::PartitioningPolicy;
    use lsm_tree::{AbstractTree, Config, SequenceNumberCounter, ValueType};
    use std::collections::BTreeSet;

    /// Short keys, and long ones of which few or many have the same head.
    fn key(chance: &mut Chance) -> Vec<u8> {
        let (number, kind) = (chance.next() % 20_000, chance.next() % 4);
        let alike = [1, 3, 40, 10_000][kind as usize];
        let mut key = [&[kind as u8][..], &(number / alike).to_be_bytes()].concat();
        if alike > 1 {
            key.resize(size_of::<Head>(), 0);
            key.extend(number.to_be_bytes());
        }
        key
    }

    #[test]
    fn a_guide_says_what_its_table_says_however_that_is_laid_out() {
        for (seed, is_in_parts) in [(1, false), (2, true), (3, true)] {
            let (dir, chance) = (tempfile::tempdir().expect("a folder"), &mut Chance::seeded(seed));
            let numbers = SequenceNumberCounter::default;
            let tree = Config::new(dir.path(), numbers(), numbers())
                .filter_block_partitioning_policy(PartitioningPolicy::all(is_in_parts))
                .index_block_partitioning_policy(PartitioningPolicy::all(is_in_parts))
                .open()
                .expect("opens");
            let keys: BTreeSet<_> = (0..40_000).map(|_| key(chance)).collect();
            let mut rows = Vec::new();
            for key in &keys {
                // Some have been written so often that they fill several blocks.
                let versions = if chance.next().is_multiple_of(500) { 200 } else { 1 };
                rows.extend((1..=versions).rev().map(|number: u64| match chance.next() % 8 {
                    0 => InternalValue::new_tombstone(&key[..], number),
                    words => {
                        let value = number.to_be_bytes().repeat(words as usize);
                        InternalValue::from_components(&key[..], value, number, ValueType::Value)
                    }
                }));
            }
            let written = tree.flush_to_tables(rows.into_iter().map(Ok)).expect("writes");
            let (table, files) = (&written.expect("there are rows").0[0], Files::of(&tree));
            let guide = Guide::read(table, &files).expect("reads");
            assert_eq!(guide.filters.len() > 1, is_in_parts);
            for key in keys.into_iter().chain((0..20_000).map(|_| key(chance))).chain([vec![9]]) {
                let said = |row: lsm_tree::Result<Option<InternalValue>>| {
                    row.expect("reads").map(|row| (row.key.seqno, row.is_tombstone(), row.value))
                };
                let by_table = said(table.get(&key, SeqNo::MAX, hash(&key)));
                assert!(by_table.is_none() || guide.guess(&key, hash(&key)).is_some());
                assert_eq!(said(guide.find(table, &files, &key, hash(&key))), by_table, "{key:?}");
            }
        }
    }
}
