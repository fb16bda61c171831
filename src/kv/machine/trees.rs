//! The trees of collections: their names, and the removal of those whose key is gone: a little with every
//! entry.
//!
//! Must always hold: a tree is listed as gone from the entry that removes its key on until none of its nodes
//! is left, wherever its bucket moves meanwhile. What is cached of the list changes nothing of what an entry removes:
//! a replica that was restarted has none of it.

use super::buckets::Ownership;
use super::fault::{DamagedRow, OpenError};
use super::layout::{Layout, part_place};
use super::marks::What;
use super::state::Machine;
use crate::codec;
use crate::controls::{Control, active};
use crate::effort::Cost;
use crate::ids::{Bucket, Epoch};
use crate::kv::keys::Head;
use crate::kv::tree::Page;
use crate::rows::Rows;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

const NAME: &[u8] = b"trees";
/// In the place of a tree: the list of those that are gone.
const LIST: u64 = 0;
/// Nodes that one entry removes, and one that only moves time on.
pub(super) const PER_ENTRY: usize = 64;
pub(super) const PER_TICK: usize = 1_024;
/// From this feature level on an entry also removes as many as it adds.
const KEEPING_UP_LEVEL: u32 = 13;
/// From this one on a node counts once more for each so many bytes: it may be a large element, and is read to be
/// removed.
pub(super) const WEIGHING_LEVEL: u32 = 23;
const WEIGHED_BYTES: usize = 32 * 1024;
/// From this one on the list has the [`Extent`] of a tree that never had more nodes than these. They are removed unread:
/// to open a range of the store takes longer, and jobs of some kilobytes go by the thousand.
const EXTENT_LEVEL: u32 = 31;
const EXTENT_NODES_MAX: u64 = 64;

/// The numbers of a tree's nodes are below the first; the second is their bytes.
type Extent = (u64, u64);

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Trees {
    /// The name of the last one; none is used twice.
    last: u64,
    /// Where some may have to be removed.
    littered: BTreeSet<Bucket>,
    /// A cache of the list of each bucket that was littered: to read that passes over all rows that were removed, for
    /// as long as the store keeps them.
    gone: BTreeMap<Bucket, Gone>,
    /// Bytes of nodes that were removed since a tree was last gone whole.
    removed: u64,
    /// Nodes that the present entry has added to any tree.
    pub(super) added: usize,
    dirty: bool,
    before: Option<Before>,
}

/// What is not in the row, as it was when they became revertible.
#[derive(Debug, Default)]
struct Before {
    removed: u64,
    added: usize,
    /// Buckets whose list was read since.
    read: Vec<Bucket>,
    /// Trees whose removal has gone on since, with the node where it stood; the earliest first.
    stood: Vec<(Bucket, u64, u64)>,
}

/// All trees that are listed as gone in one epoch of a bucket, and perhaps some that were.
#[derive(Debug)]
struct Gone {
    epoch: Epoch,
    /// Of each, no node is left before this one.
    trees: BTreeMap<u64, u64>,
}

/// For how many more than one a node counts.
fn overweight(level: u32, node: &[u8]) -> usize {
    if level >= WEIGHING_LEVEL { node.len() / WEIGHED_BYTES } else { 0 }
}

impl Trees {
    pub(super) fn open(layout: Layout, rows: &impl Rows) -> Result<Self, OpenError> {
        let Some(row) = rows.get(&layout.meta(NAME, &[])) else { return Ok(Self::default()) };
        let (last, littered) =
            codec::decode(&row).map_err(|error| OpenError::Row { row: "trees", error })?;
        let last = if active(Control::TreeNamesAgain) { 0 } else { last };
        Ok(Self { last, littered, ..Self::default() })
    }

    /// Whether changes from now on may have to be [reverted](Trees::revert). The row must have been flushed.
    pub(super) fn set_revertible(&mut self, yes: bool) {
        let (removed, added) = (self.removed, self.added);
        self.before = yes.then(|| Before { removed, added, ..Before::default() });
    }

    /// All is as it was when they became revertible, which they stay. The cache may list some trees more.
    pub(super) fn revert(&mut self, layout: Layout, rows: &impl Rows) -> Result<(), OpenError> {
        let Some(Before { removed, added, read, stood }) = self.before.take() else {
            return Ok(());
        };
        for bucket in read {
            self.gone.remove(&bucket);
        }
        for (bucket, tree, from) in stood.into_iter().rev() {
            if let Some(gone) = self.gone.get_mut(&bucket) {
                gone.trees.insert(tree, from);
            }
        }
        let gone = std::mem::take(&mut self.gone);
        *self = Self { gone, removed, added, ..Self::open(layout, rows)? };
        self.set_revertible(true);
        Ok(())
    }

    /// Writes the row if it changed.
    pub(super) fn flush(&mut self, layout: Layout, rows: &mut impl Rows) {
        if std::mem::take(&mut self.dirty) {
            let row = codec::encode(&(self.last, &self.littered));
            rows.put(layout.meta(NAME, &[]), Bytes::from(row));
        }
    }

    /// The name of a new one.
    pub(super) fn next(&mut self) -> u64 {
        self.know(self.last + 1);
        self.last
    }

    /// One has come from elsewhere: names go on behind it.
    pub(super) fn know(&mut self, tree: u64) {
        self.dirty |= tree > self.last;
        self.last = self.last.max(tree);
    }

    pub(super) fn litter(&mut self, bucket: Bucket) {
        self.dirty |= self.littered.insert(bucket);
    }

    fn is_clean(&mut self, bucket: Bucket) {
        self.dirty |= self.littered.remove(&bucket);
    }

    /// Whether there has ever been one.
    pub(super) fn is_used(&self) -> bool {
        self.last > 0
    }

    /// Whether there are parts of collections in a bucket that belong to no key.
    pub(super) fn has_litter(&self, bucket: Bucket) -> bool {
        self.littered.contains(&bucket)
    }
}

impl Machine {
    /// Whether trees are to be removed, now that nothing keeps them. The leader then moves time on by entries.
    #[must_use]
    pub fn has_litter(&self) -> bool {
        self.trees.littered.iter().any(|bucket| self.is_swept(*bucket))
    }

    /// What is on its way to another group stays until it is there, and what comes is not known whole.
    fn is_swept(&self, bucket: Bucket) -> bool {
        let ownership = self.buckets.get(bucket).map(|state| state.ownership);
        matches!(ownership, Some(Ownership::Served | Ownership::Away))
    }

    /// Writes a part of a collection, or removes it.
    pub(super) fn put_part(
        &mut self,
        rows: &mut impl Rows,
        bucket: Bucket,
        (tree, node): (u64, u64),
        value: Option<Page>,
    ) {
        let Some(state) = self.buckets.get(bucket) else { return };
        let row = self.layout.part(bucket, state.epoch, tree, node);
        self.effort.spend(Cost::Row(value.as_ref().map_or(0, |value| value.len())));
        if tree == LIST
            && let Some(gone) = self.trees.gone.get_mut(&bucket)
        {
            gone.trees.insert(node, 0);
        }
        match value {
            Some(value) => {
                self.trees.added += overweight(self.budget.level(), &value);
                self.wrote(&row, value.len());
                value.write(rows, &row);
            }
            None => rows.delete(row.to_vec()),
        }
        if state.ownership == Ownership::Leaving {
            self.mark(rows, bucket, What::Part(tree, node));
        }
    }

    /// The nodes of a tree.
    pub(super) fn nodes_of(
        &self,
        rows: &impl Rows,
        bucket: Bucket,
        tree: u64,
    ) -> Result<Vec<(u64, Bytes)>, DamagedRow> {
        let epoch = self.buckets.get(bucket).unwrap_or_default().epoch;
        let place = |tree| self.layout.part(bucket, epoch, tree, 0);
        let mut nodes = Vec::new();
        rows.range(&place(tree), &place(tree + 1), &mut |row, value| {
            nodes.push(part_place(row).map(|(_, node)| (node, Bytes::copy_from_slice(value))));
            true
        });
        nodes.into_iter().collect()
    }

    /// The key of this tree is gone.
    pub(super) fn abandon(&mut self, rows: &mut impl Rows, bucket: Bucket, tree: Option<Head>) {
        let Some(Head { id, next, bytes, .. }) = tree else { return };
        // While a bucket comes, a key's row may be older than its nodes.
        let is_small = self.budget.level() >= EXTENT_LEVEL
            && next <= EXTENT_NODES_MAX
            && self.buckets.served(bucket).is_ok();
        let extent = if is_small { codec::encode::<Extent>(&(next, bytes)) } else { Vec::new() };
        self.put_part(rows, bucket, (LIST, id), Some(Bytes::from(extent).into()));
        self.trees.litter(bucket);
    }

    /// Whether the key of this tree is gone. It then never has one again.
    pub(super) fn is_abandoned(&self, rows: &impl Rows, bucket: Bucket, tree: u64) -> bool {
        let epoch = self.buckets.get(bucket).unwrap_or_default().epoch;
        self.trees.has_litter(bucket)
            && tree != LIST
            && rows.get(&self.layout.part(bucket, epoch, LIST, tree)).is_some()
    }

    /// An entry ends. Who replaces large collections again and again must not be faster than their removal.
    pub(super) fn keep_up(&mut self, rows: &mut impl Rows) -> Result<(), DamagedRow> {
        let added = std::mem::take(&mut self.trees.added);
        if self.budget.level() < KEEPING_UP_LEVEL { Ok(()) } else { self.tidy(rows, added) }
    }

    /// The first tree that is listed as gone in a bucket, and the node from which on something of it may be left.
    fn first_gone(
        &mut self,
        rows: &impl Rows,
        (bucket, epoch): (Bucket, Epoch),
    ) -> Result<Option<(u64, u64)>, DamagedRow> {
        let part = |tree, node| self.layout.part(bucket, epoch, tree, node);
        if self.trees.gone.get(&bucket).is_none_or(|gone| gone.epoch != epoch) {
            let mut listed = Vec::new();
            rows.range(&part(LIST, 0), &part(LIST + 1, 0), &mut |row, _| {
                listed.push(part_place(row).map(|(_, tree)| (tree, 0)));
                true
            });
            let trees = listed.into_iter().collect::<Result<_, _>>()?;
            self.trees.gone.insert(bucket, Gone { epoch, trees });
            self.trees.before.iter_mut().for_each(|before| before.read.push(bucket));
        }
        let gone = self.trees.gone.get_mut(&bucket).expect("it is known by now");
        while let Some(first) = gone.trees.first_entry() {
            let stood = (bucket, *first.key(), *first.get());
            self.trees.before.iter_mut().for_each(|before| before.stood.push(stood));
            // The rows have the last word.
            if rows.get(&part(LIST, *first.key())).is_some() {
                return Ok(Some((*first.key(), *first.get())));
            }
            first.remove();
        }
        // An empty map may keep a node, and there are thousands of buckets.
        gone.trees.clear();
        Ok(None)
    }

    /// Removes at most so many nodes of trees whose keys are gone.
    pub(super) fn tidy(&mut self, rows: &mut impl Rows, most: usize) -> Result<(), DamagedRow> {
        let mut left = most;
        while left > 0 {
            let first = self.trees.littered.iter().copied().find(|bucket| self.is_swept(*bucket));
            let Some(bucket) = first else { return Ok(()) };
            let epoch = self.buckets.get(bucket).unwrap_or_default().epoch;
            let Some((tree, from)) = self.first_gone(rows, (bucket, epoch))? else {
                self.trees.is_clean(bucket);
                continue;
            };
            let part = |tree, node| self.layout.part(bucket, epoch, tree, node);
            if let Some(extent) = rows.get(&part(LIST, tree)).filter(|it| !it.is_empty()) {
                let (next, bytes): Extent =
                    codec::decode(&extent).map_err(|_| DamagedRow("trees"))?;
                let nodes = (0..next.min(EXTENT_NODES_MAX)).map(|node| part(tree, node));
                for row in nodes.chain([part(LIST, tree)]) {
                    rows.delete(row.to_vec());
                }
                self.buckets.forgotten += bytes;
                left = left.saturating_sub(next.max(1) as usize);
                continue;
            }
            let mut nodes = Vec::new();
            rows.range(&part(tree, from), &part(tree + 1, 0), &mut |row, value| {
                self.trees.removed += value.len() as u64;
                nodes.push(row.to_vec());
                left = left.saturating_sub(1 + overweight(self.budget.level(), value));
                left > 0
            });
            if left > 0 {
                rows.delete(part(LIST, tree).to_vec());
                // Only now can its space be given back.
                self.buckets.forgotten += std::mem::take(&mut self.trees.removed);
            } else if let (Some(last), Some(gone)) =
                (nodes.last(), self.trees.gone.get_mut(&bucket))
            {
                gone.trees.insert(tree, part_place(last)?.1);
            }
            left -= usize::from(nodes.is_empty());
            nodes.into_iter().for_each(|row| rows.delete(row));
        }
        Ok(())
    }
}
