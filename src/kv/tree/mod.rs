//! Collections: elements in an order, in a tree whose nodes are rows, so that a command costs what it
//! touches however large the collection is.
//!
//! ```text
//!            ┌ root, in the key's own row: a leaf of up to 4 KiB, or ┐
//!            │ inner node: child 7, 31 elements │ child 9, 40 …      │
//!            └───────┬──────────────────────────────┬────────────────┘
//!              node 7: leaf of up to 1 KiB      node 9: leaf …
//! ```
//! A B+ tree with counts: elements are found by key or by place. A full node is halved; at either edge
//! only the newest element goes over, so queues have full nodes. A node that becomes small joins a neighbour
//! if both fit one; a root's only child takes its place. An element that is larger than a node stands alone,
//! one of over 64 KiB never in the root; an inner node with long keys has up to three children, whatever
//! their size.

mod ahead;
mod cells;
mod change;
mod cursor;
mod page;
mod search;
mod signposts;
mod stored;
#[cfg(test)]
mod tests;
mod trunk;
mod ways;

use super::answer::{DamagedRow, Fault};
use crate::effort::Cost;
pub(in crate::kv) use ahead::FORESEEN_ELEMENTS;
use bytes::Bytes;
use cells::{BEGIN, Cell, LEAF, cell, cells, search_cost};
pub(in crate::kv) use cells::{number, put_number, put_text, text};
pub(in crate::kv) use change::Writer;
pub(in crate::kv) use cursor::Cursor;
pub(in crate::kv) use page::Page;
use page::Seen;
use search::{Seek, counted_child_of, place};
pub(in crate::kv) use trunk::{Nodes, Trunk};
pub(in crate::kv) use ways::{FOLLOWED_BYTES_MAX, follow};

/// A node that is larger is cut, unless it has too few cells.
const NODE_BYTES_MAX: usize = 1024;
/// A node that is smaller looks for a neighbour to join.
const NODE_BYTES_MIN: usize = 256;
/// The same for a root that is the only node.
const LONE_BYTES_MAX: usize = 4096;
/// No sound tree is as deep, and a damaged one may be a circle.
const LEVELS_MAX: usize = 16;

/// A tree, by its root.
#[derive(Clone, Debug)]
pub(in crate::kv) struct Tree {
    count: u64,
    root: Page,
}

/// An element that is looked at.
#[derive(Clone, Copy, Debug)]
pub(in crate::kv) struct Element<'a> {
    page: &'a Page,
    pub(in crate::kv) key: &'a [u8],
    pub(in crate::kv) value: &'a [u8],
}

impl Element<'_> {
    /// Its value, to be kept.
    pub(in crate::kv) fn value(&self) -> Bytes {
        self.page.part(self.value)
    }

    /// Its key without its first bytes, to be kept.
    pub(in crate::kv) fn key_from(&self, from: usize) -> Bytes {
        self.page.part(self.key.get(from..).unwrap_or_default())
    }
}

/// A tree and its nodes, to be read.
#[derive(Clone, Copy)]
pub(in crate::kv) struct Reader<'a> {
    pub(in crate::kv) tree: &'a Tree,
    pub(in crate::kv) trunk: &'a Trunk,
    pub(in crate::kv) nodes: &'a dyn Nodes,
}

impl Default for Tree {
    fn default() -> Self {
        Self { count: 0, root: Page::empty_leaf() }
    }
}

impl Tree {
    /// As it was written by [`Tree::write`].
    pub(in crate::kv) fn read(row: &Bytes, at: &mut usize) -> Option<Self> {
        let count = number(row, at)?;
        let root = text(row, at)?;
        (!root.is_empty()).then(|| Self { count, root: row.slice_ref(root).into() })
    }

    pub(in crate::kv) fn write(&self, row: &mut Vec<u8>) {
        put_number(self.count, row);
        put_text(&self.root, row);
    }

    /// Elements.
    pub(in crate::kv) fn len(&self) -> u64 {
        self.count
    }

    /// Whether its root is its only node.
    pub(in crate::kv) fn is_lone(&self) -> bool {
        self.root.first() == Some(&LEAF)
    }

    /// Bytes that it takes in the key's row, about.
    pub(in crate::kv) fn root_bytes(&self) -> usize {
        self.root.len()
    }

    pub(in crate::kv) fn is_changed(&self) -> bool {
        self.root.is_changed()
    }
}

impl<'a> Reader<'a> {
    /// Elements.
    pub(in crate::kv) fn len(self) -> u64 {
        self.tree.count
    }

    /// The value of this key.
    pub(in crate::kv) fn get(self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        Ok(self.value_in(&*self.leaf_of(key)?, key))
    }

    /// The same for one key after the other, most of which are in the leaf of the one before.
    pub(in crate::kv) fn getter(self) -> impl FnMut(&[u8]) -> Result<Option<Bytes>, Fault> {
        let mut last: Option<Seen<'a>> = None;
        move |key| match last.as_ref().and_then(|leaf| self.value_in(leaf, key)) {
            None => Ok(self.value_in(last.insert(self.leaf_of(key)?), key)),
            found => Ok(found),
        }
    }

    #[inline]
    fn leaf_of(self, key: &[u8]) -> Result<Seen<'a>, Fault> {
        let mut page = self.tree.root.look();
        while page.first() != Some(&LEAF) {
            let next = page.child_of(key).ok_or(DamagedRow("collections"))?.number;
            page = self.trunk.look(self.nodes, next)?;
        }
        Ok(page)
    }

    fn value_in(self, leaf: &Page, key: &[u8]) -> Option<Bytes> {
        self.nodes.effort().spend(search_cost(leaf));
        let (at, _, found) = place(leaf, Seek::Key(key), 0);
        if found { cell(leaf, at).map(|cell| leaf.part(cell.value)) } else { None }
    }

    /// How many elements are before this key, and whether it is there.
    pub(in crate::kv) fn rank(self, key: &[u8]) -> Result<(u64, bool), Fault> {
        let (mut page, mut before) = (self.tree.root.look(), 0);
        while page.first() != Some(&LEAF) {
            let (cell, rank) = counted_child_of(&page, key).ok_or(DamagedRow("collections"))?;
            before += rank;
            page = self.trunk.look(self.nodes, cell.number)?;
        }
        self.nodes.effort().spend(search_cost(&page));
        let (_, rank, found) = place(&page, Seek::Key(key), 0);
        Ok((before + rank, found))
    }

    /// Goes through the elements from that place on, which is included, until `each` answers `false`.
    pub(in crate::kv) fn walk(
        self,
        from: u64,
        back: bool,
        each: &mut dyn FnMut(Element<'_>) -> bool,
    ) -> Result<(), Fault> {
        if from < self.tree.count {
            self.visit(&self.tree.root, Some(from), back, each)?;
        }
        Ok(())
    }

    /// Goes through the elements at these places until `each` answers `false`. All nodes are in memory meanwhile.
    pub(in crate::kv) fn walk_by(
        self,
        places: &[u16],
        each: &mut dyn FnMut(Element<'_>) -> bool,
    ) -> Result<(), Fault> {
        let mut leaves = Vec::new();
        self.gather_leaves(self.tree.root.look(), &mut leaves)?;
        let mut elements = Vec::with_capacity(places.len());
        for page in &leaves {
            self.nodes.effort().spend(Cost::Look(page.len()));
            let element = |Cell { key, value, .. }| Element { page, key, value };
            elements.extend(cells(page, BEGIN).map(element));
        }
        self.nodes.effort().spend(Cost::Elements(elements.len()));
        for place in places {
            if !each(*elements.get(usize::from(*place)).ok_or(DamagedRow("collections"))?) {
                break;
            }
        }
        Ok(())
    }

    fn gather_leaves(self, page: Seen<'a>, leaves: &mut Vec<Seen<'a>>) -> Result<(), Fault> {
        if page.first() == Some(&LEAF) {
            leaves.push(page);
            return Ok(());
        }
        cells(&page, BEGIN).try_for_each(|child| {
            self.gather_leaves(self.trunk.look(self.nodes, child.number)?, leaves)
        })
    }

    /// [`Reader::walk`] below a node. `from`: none of it has been passed. Whether to go on.
    fn visit(
        self,
        page: &Page,
        from: Option<u64>,
        back: bool,
        each: &mut dyn FnMut(Element<'_>) -> bool,
    ) -> Result<bool, Fault> {
        let is_leaf = page.first() == Some(&LEAF);
        let effort = self.nodes.effort();
        effort.spend(search_cost(page));
        let mut visit = |cell: Cell<'_>, from: Option<u64>| {
            if is_leaf {
                effort.spend(Cost::Look(cell.end - cell.start));
                return Ok(each(Element { page, key: cell.key, value: cell.value }));
            }
            self.visit(&*self.trunk.look(self.nodes, cell.number)?, from, back, each)
        };
        // Whole cells that are passed over, going forward; and the first that is not.
        let (mut at, mut left) = (BEGIN, from.unwrap_or(0));
        if from.is_some() {
            while let Some(cell) = cell(page, at).filter(|cell| left >= cell.count) {
                (at, left) = (cell.end, left - cell.count);
            }
        }
        if !back {
            let mut inner = from.is_some().then_some(left);
            for (passed, cell) in cells(page, at).enumerate() {
                if !is_leaf {
                    self.foresee_children(passed, cells(page, cell.start));
                }
                if !visit(cell, inner.take())? {
                    return Ok(false);
                }
            }
            return Ok(true);
        }
        let mut inner = from.is_some().then_some(left);
        let is_wanted = |cell: &Cell<'_>| from.is_none() || cell.start <= at;
        let wanted: Vec<_> = cells(page, BEGIN).take_while(is_wanted).collect();
        for (passed, cell) in wanted.iter().rev().enumerate() {
            if !is_leaf {
                self.foresee_children(passed, wanted.iter().rev().skip(passed).copied());
            }
            if !visit(*cell, inner.take())? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
