//! The nodes that the trees of one key share: numbered, never twice, and changed in memory until the
//! key is written.

use super::page::{Page, Seen, put_number};
use crate::effort::{Cost, Effort};
use crate::kv::answer::{DamagedRow, Fault};
use bytes::Bytes;
use foldhash::fast::FixedState;
use indexmap::IndexMap;

/// Nodes by their numbers, as they were first changed; `None` of those that are gone.
type Changed = IndexMap<u64, Option<Vec<u8>>, FixedState>;

/// From where nodes are read.
pub(in crate::kv) trait Nodes {
    /// A node as it was stored; `None` if there is none.
    fn node(&self, tree: u64, number: u64) -> Option<Bytes>;

    /// So many more bytes of nodes are in memory until they are written.
    fn changed(&self, _bytes: usize) {}

    /// Where the work on them counts.
    fn effort(&self) -> &Effort;

    /// The feature level by which that work is done.
    fn level(&self) -> u32;
}

/// See the module's first lines.
#[derive(Clone, Debug, Default)]
pub(in crate::kv) struct Trunk {
    /// By which its rows are known; 0: it has none yet.
    pub(in crate::kv) id: u64,
    /// The number of the next node.
    pub(super) next: u64,
    /// Bytes of all nodes.
    pub(in crate::kv) bytes: u64,
    /// Nodes that differ from their rows.
    changed: Changed,
    /// So many of them are new.
    added: usize,
    /// Bytes of those that have come to differ since [`Nodes::changed`] was told last.
    pub(super) untold: usize,
}

impl Trunk {
    pub(in crate::kv) fn new(id: u64, next: u64, bytes: u64) -> Self {
        Self { id, next, bytes, ..Self::default() }
    }

    pub(in crate::kv) fn write(&self, row: &mut Vec<u8>) {
        [self.id, self.next, self.bytes].into_iter().for_each(|number| put_number(number, row));
    }

    /// Looks at a node.
    pub(super) fn look(&self, nodes: &dyn Nodes, number: u64) -> Result<Seen<'_>, Fault> {
        match self.changed.get(&number) {
            Some(Some(bytes)) => Ok(Seen::Changed(bytes)),
            Some(None) => Err(DamagedRow("collections").into()),
            None => stored(nodes, self.id, number).map(Seen::Stored),
        }
    }

    /// Takes a node out; it has to be put back, or is gone.
    pub(super) fn take(&mut self, nodes: &dyn Nodes, number: u64) -> Result<Page, Fault> {
        let page = match self.changed.get_mut(&number).map(Option::take) {
            Some(Some(bytes)) => Page::Changed(bytes),
            Some(None) => return Err(DamagedRow("collections").into()),
            None => Page::Stored(stored(nodes, self.id, number)?),
        };
        self.bytes = self.bytes.saturating_sub(page.len() as u64);
        Ok(page)
    }

    /// Puts a node back.
    pub(super) fn put(&mut self, number: u64, page: Page) {
        self.bytes += page.len() as u64;
        if let Page::Changed(bytes) = page {
            let length = bytes.len();
            if self.changed.insert(number, Some(bytes)).is_none() {
                self.untold += length;
            }
        }
    }

    /// A node that was taken out is no more.
    pub(super) fn drop(&mut self, number: u64) {
        self.changed.insert(number, None);
    }

    /// Adds a node.
    pub(super) fn add(&mut self, bytes: Vec<u8>) -> u64 {
        let number = self.next;
        self.next += 1;
        self.added += 1;
        self.put(number, Page::Changed(bytes));
        number
    }

    /// It has no nodes any more.
    pub(in crate::kv) fn reset(&mut self) {
        *self = Self::default();
    }

    /// Whether any node differs from its row.
    pub(in crate::kv) fn is_changed(&self) -> bool {
        !self.changed.is_empty()
    }

    /// How many nodes were added since this was asked last.
    pub(in crate::kv) fn take_added(&mut self) -> usize {
        std::mem::take(&mut self.added)
    }

    /// What is to be written.
    pub(in crate::kv) fn take_changed(&mut self) -> Changed {
        std::mem::take(&mut self.changed)
    }
}

fn stored(nodes: &dyn Nodes, tree: u64, number: u64) -> Result<Bytes, Fault> {
    let page = nodes.node(tree, number);
    nodes.effort().spend(Cost::Row(page.as_ref().map_or(0, Bytes::len)));
    page.filter(|page| !page.is_empty()).ok_or_else(|| DamagedRow("collections").into())
}
