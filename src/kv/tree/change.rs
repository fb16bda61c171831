//! Changes of a tree: down to the leaf, and back up through what that does to the nodes above it.

use super::cells::{
    BEGIN, Cell, Cut, INNER, LEAF, Piece, cell, cells, has_halves, has_several, pieces, put_child,
    put_text, search_cost, shortest, text_bytes,
};
use super::page::Page;
use super::search::{Seek, child_at, place};
use super::{LONE_BYTES_MAX, NODE_BYTES_MAX, NODE_BYTES_MIN, Nodes, Reader, Tree, Trunk};
use crate::controls::{Control, active};
use crate::effort::Cost;
use crate::kv::answer::{DamagedRow, Fault};
use bytes::Bytes;

/// From this feature level on the halves of an inner node have two children at least. With long keys they
/// had one, and a tree grew by a level with every leaf.
const PAIRS_LEVEL: u32 = 13;
/// From this one on a large element is never in its key's row, which EXPIRE and RENAME write again.
const APART_LEVEL: u32 = 23;
const APART_BYTES: usize = 64 * 1024;
/// From this one on neighbours, which may be large, are left alone: a node that grows looks for none to join, and a new
/// element does not go into a leaf from which it would be cut off again.
const NEIGHBOURS_LEVEL: u32 = 31;
/// And a node that is emptied counts as so many bytes that have changed: its row has yet to be removed.
const EMPTIED_BYTES: usize = 64;

/// What is done at a place.
enum Change<'a> {
    /// An element is put there; in place of the one with its key.
    Put { key: &'a [u8], value: &'a [u8] },
    /// The element there gets this value.
    Over { value: &'a [u8] },
    /// Elements are taken out from there on: at most so many, of one leaf.
    Take { most: u64, taken: Option<&'a mut dyn FnMut(Bytes, Bytes)> },
}

/// A tree and its nodes, to be changed.
pub(in crate::kv) struct Writer<'a> {
    pub(in crate::kv) tree: &'a mut Tree,
    pub(in crate::kv) trunk: &'a mut Trunk,
    pub(in crate::kv) nodes: &'a dyn Nodes,
}

/// One change on its way.
struct Work<'a, 'b> {
    trunk: &'a mut Trunk,
    nodes: &'a dyn Nodes,
    change: Change<'b>,
    cut: Cut,
    /// What was there had the key.
    met: bool,
    /// Its value, if that is wanted.
    before: Option<Option<Bytes>>,
}

/// Whether the way down has kept to an edge of the tree.
#[derive(Clone, Copy)]
struct Edges {
    first: bool,
    last: bool,
}

impl Edges {
    /// How nodes are cut for an element that is put there into a leaf.
    fn cut(self, leaf: &[u8], at: usize) -> Cut {
        match self {
            Self { last: true, .. } if at == leaf.len() => Cut::Last,
            Self { first: true, .. } if at == BEGIN => Cut::First,
            _ => Cut::Halves,
        }
    }
}

impl Writer<'_> {
    pub(in crate::kv) fn reader(&self) -> Reader<'_> {
        Reader { tree: self.tree, trunk: self.trunk, nodes: self.nodes }
    }

    /// Gives a key this value; whether it had one.
    pub(in crate::kv) fn set(&mut self, key: &[u8], value: &[u8]) -> Result<bool, Fault> {
        self.work(Seek::Key(key), Change::Put { key, value })
    }

    /// Gives a key this value; the one that it had.
    pub(in crate::kv) fn swap(&mut self, key: &[u8], value: &[u8]) -> Result<Option<Bytes>, Fault> {
        let mut before = Some(None);
        self.work_on(Seek::Key(key), Change::Put { key, value }, &mut before)?;
        Ok(before.flatten())
    }

    /// Puts a value before the one with so many before it.
    pub(in crate::kv) fn insert(&mut self, rank: u64, value: &[u8]) -> Result<(), Fault> {
        self.work(Seek::Rank(rank), Change::Put { key: &[], value }).map(drop)
    }

    /// Gives the element with so many before it another value.
    pub(in crate::kv) fn replace(&mut self, rank: u64, value: &[u8]) -> Result<(), Fault> {
        self.work(Seek::Rank(rank), Change::Over { value }).map(drop)
    }

    /// Takes a key out; whether it was there.
    pub(in crate::kv) fn remove(&mut self, key: &[u8]) -> Result<bool, Fault> {
        self.work(Seek::Key(key), Change::Take { most: 1, taken: None })
    }

    /// Takes out so many elements from that place on, and hands over their keys and values.
    pub(in crate::kv) fn take(
        &mut self,
        rank: u64,
        count: u64,
        taken: &mut dyn FnMut(Bytes, Bytes),
    ) -> Result<(), Fault> {
        self.take_out(rank, count, Some(taken))
    }

    /// The same, of elements that nobody wants.
    pub(in crate::kv) fn erase(&mut self, rank: u64, count: u64) -> Result<(), Fault> {
        self.take_out(rank, count, None)
    }

    fn take_out(
        &mut self,
        rank: u64,
        count: u64,
        mut taken: Option<&mut dyn FnMut(Bytes, Bytes)>,
    ) -> Result<(), Fault> {
        let end = self.tree.count.saturating_sub(count.min(self.tree.count.saturating_sub(rank)));
        while self.tree.count > end {
            let (before, most) = (self.tree.count, self.tree.count - end);
            let taken = taken.as_mut().map(|taken| &mut **taken as _);
            self.work(Seek::Rank(rank), Change::Take { most, taken })?;
            if self.tree.count >= before {
                return Err(DamagedRow("collections").into());
            }
        }
        Ok(())
    }

    fn work(&mut self, seek: Seek<'_>, change: Change<'_>) -> Result<bool, Fault> {
        self.work_on(seek, change, &mut None)
    }

    fn work_on(
        &mut self,
        seek: Seek<'_>,
        change: Change<'_>,
        before: &mut Option<Option<Bytes>>,
    ) -> Result<bool, Fault> {
        let (trunk, nodes, cut) = (&mut *self.trunk, self.nodes, Cut::Halves);
        let mut work = Work { trunk, nodes, change, cut, met: false, before: before.take() };
        let edges = Edges { first: true, last: true };
        let Tree { count, root } = &mut *self.tree;
        let delta = work.descend(root, *count, seek, edges)?;
        let twice = active(Control::CountDrifts) && delta > 0 && *count == 2;
        *count = count.saturating_add_signed(delta + i64::from(twice));
        work.plant(root)?;
        nodes.changed(std::mem::take(&mut work.trunk.untold));
        *before = work.before.take();
        Ok(work.met)
    }
}

impl Work<'_, '_> {
    /// Carries the change out below a node that stands for so many elements: how many more there are.
    fn descend(
        &mut self,
        page: &mut Page,
        count: u64,
        seek: Seek<'_>,
        edges: Edges,
    ) -> Result<i64, Fault> {
        if page.first() == Some(&LEAF) {
            return Ok(self.change_leaf(page, count, seek, edges));
        }
        let found = match seek {
            Seek::Key(key) => page.child_for_change(key).map(|cell| (cell, seek)),
            Seek::Rank(rank) => {
                child_at(page, rank, count).map(|(cell, rank)| (cell, Seek::Rank(rank)))
            }
        };
        let (child, seek) = found.ok_or(DamagedRow("collections"))?;
        let (place, number, held) = (child.start..child.end, child.number, child.count);
        let edges = Edges {
            first: edges.first && place.start == BEGIN,
            last: edges.last && place.end == page.len(),
        };
        let (taken, mut below) = self.trunk.take(self.nodes, number)?;
        let size = below.len();
        if size > NODE_BYTES_MAX
            && let Some(child) = cell(page, place.start)
            && let Some(children) = self.put_beside(child, &below, seek, edges)
        {
            self.trunk.put(taken, below);
            page.replace(place, &children);
            return Ok(1);
        }
        let delta = self.descend(&mut below, held, seek, edges)?;
        if delta == 0 && below.len() == size {
            self.trunk.put(taken, below);
            return Ok(0);
        }
        let count = held.saturating_add_signed(delta);
        let may_join = below.len() < NODE_BYTES_MIN
            && (below.len() <= size || self.nodes.level() < NEIGHBOURS_LEVEL);
        if (may_join || below.len() > NODE_BYTES_MAX)
            && self.reshape(page, place.start, &below, count)?
        {
            return Ok(delta);
        }
        self.trunk.put(taken, below);
        if count != held {
            page.recount(place.start, number, held, count);
        }
        Ok(delta)
    }

    /// If a new element is for a leaf that one element fills, it gets a leaf of its own: both, as children.
    #[inline(never)]
    fn put_beside(
        &mut self,
        child: Cell<'_>,
        full: &Page,
        seek: Seek<'_>,
        edges: Edges,
    ) -> Option<Vec<u8>> {
        let Change::Put { key, value } = self.change else { return None };
        if full.first() != Some(&LEAF) || child.count != 1 || self.nodes.level() < NEIGHBOURS_LEVEL
        {
            return None;
        }
        let (at, _, met) = place(full, seek, 1);
        if met && matches!(seek, Seek::Key(_)) {
            return None;
        }
        let old = (child.number, cell(full, BEGIN)?.key);
        let mut leaf = Vec::with_capacity(BEGIN + text_bytes(key) + text_bytes(value));
        leaf.push(LEAF);
        put_text(key, &mut leaf);
        put_text(value, &mut leaf);
        let new = (self.trunk.add(leaf), key);
        let [(first, before), (second, behind)] = if at == BEGIN { [new, old] } else { [old, new] };
        let mut children = Vec::new();
        put_child(first, 1, child.key, &mut children);
        put_child(second, 1, shortest(before, behind), &mut children);
        self.nodes.effort().spend(Cost::Touch);
        self.cut = edges.cut(full, at);
        Some(children)
    }

    #[inline(never)]
    fn change_leaf(&mut self, page: &mut Page, count: u64, seek: Seek<'_>, edges: Edges) -> i64 {
        self.nodes.effort().spend(Cost::Touch);
        // An end is found at once.
        if !matches!(seek, Seek::Rank(rank) if rank == 0 || rank >= count) {
            self.nodes.effort().spend(search_cost(page));
        }
        let (at, _, met) = place(page, seek, count);
        self.met = met;
        let here = if met { cell(page, at) } else { None };
        match &mut self.change {
            Change::Put { key, value } => {
                let is_same = matches!(seek, Seek::Key(_));
                if let Some(here) = here.filter(|_| is_same) {
                    if let Some(before) = &mut self.before {
                        *before = Some(Bytes::copy_from_slice(here.value));
                    }
                    if here.value != *value {
                        let place = here.start..here.end;
                        page.put_element(place, key, value);
                    }
                    return 0;
                }
                self.cut = edges.cut(page, at);
                page.put_element(at..at, key, value);
                1
            }
            Change::Over { value } => {
                if let Some(here) = here {
                    let (place, key) = (here.start..here.end, here.key.to_vec());
                    page.put_element(place, &key, value);
                }
                0
            }
            Change::Take { most, taken } => {
                if !met {
                    return 0;
                }
                let (mut end, mut gone) = (at, 0);
                for cell in cells(page, at).take(usize::try_from(*most).unwrap_or(usize::MAX)) {
                    if let Some(taken) = taken {
                        taken(page.part(cell.key), page.part(cell.value));
                    }
                    (end, gone) = (cell.end, gone + 1);
                }
                self.nodes.effort().spend(Cost::Elements(gone as usize));
                page.replace(at..end, &[]);
                -gone
            }
        }
    }

    /// A child has changed: removes it if it is empty, cuts it if it is too large, joins it with a neighbour if it is
    /// small. `false` if it stays as it is.
    #[inline(never)]
    fn reshape(
        &mut self,
        page: &mut Page,
        start: usize,
        below: &Page,
        count: u64,
    ) -> Result<bool, Fault> {
        let own = cell(page, start).ok_or(DamagedRow("collections"))?;
        let mut entries = Vec::new();
        if below.len() <= BEGIN {
            self.trunk.drop(own.number);
            if self.nodes.level() >= NEIGHBOURS_LEVEL {
                self.nodes.changed(EMPTIED_BYTES);
            }
        } else if below.len() > NODE_BYTES_MAX && has_halves(below, self.least(below)) {
            let mut parts = pieces(below, self.cut, NODE_BYTES_MAX, self.least(below)).into_iter();
            let first = parts.next().ok_or(DamagedRow("collections"))?;
            put_child(own.number, first.count, own.key, &mut entries);
            self.trunk.renew(own.number, first.bytes);
            self.add(parts, &mut entries);
        } else {
            return Ok(below.len() < NODE_BYTES_MIN && self.join(page, start, below, count)?);
        }
        page.replace(start..own.end, &entries);
        Ok(true)
    }

    /// So many cells each half of this node has at least.
    fn least(&self, page: &[u8]) -> usize {
        if page.first() == Some(&INNER) && self.nodes.level() >= PAIRS_LEVEL { 2 } else { 1 }
    }

    /// Makes nodes of pieces.
    fn add(&mut self, pieces: impl Iterator<Item = Piece>, entries: &mut Vec<u8>) {
        for piece in pieces {
            let number = self.trunk.add(piece.bytes);
            put_child(number, piece.count, &piece.key, entries);
        }
    }

    /// Makes one node of a small one and the neighbour behind it, or before it, if both fit.
    fn join(
        &mut self,
        page: &mut Page,
        start: usize,
        below: &Page,
        count: u64,
    ) -> Result<bool, Fault> {
        let own = cell(page, start).ok_or(DamagedRow("collections"))?;
        let behind = cell(page, own.end);
        let before = || page.child_before(start);
        let Some(other) = behind.or_else(before) else { return Ok(false) };
        let (taken, beside) = self.trunk.take(self.nodes, other.number)?;
        if below.len() + beside.len() > NODE_BYTES_MAX {
            self.trunk.put(taken, beside);
            return Ok(false);
        }
        let (left, right) = if other.start > start { (own, other) } else { (other, own) };
        let pages: [&[u8]; 2] =
            if other.start > start { [below, &beside] } else { [&beside, below] };
        let mut joined = pages[0].to_vec();
        append(pages[1], right.key, &mut joined);
        let mut entry = Vec::new();
        put_child(left.number, count + other.count, left.key, &mut entry);
        let (place, number, gone) = (left.start..right.end, left.number, right.number);
        self.trunk.renew(number, joined);
        self.trunk.drop(gone);
        page.replace(place, &entry);
        Ok(true)
    }

    /// Whether it is a leaf that cannot be cut, and is too large for a root.
    fn stays_apart(&self, page: &[u8]) -> bool {
        let is_large = page.len() > APART_BYTES && self.nodes.level() >= APART_LEVEL;
        is_large && page.first() == Some(&LEAF) && !has_several(page)
    }

    /// Makes nodes below a root that is too large, and takes its only child into a root that has one.
    fn plant(&mut self, root: &mut Page) -> Result<(), Fault> {
        let mut is_stuck = false;
        loop {
            let is_leaf = root.first() == Some(&LEAF);
            if !is_leaf && !has_several(root) {
                match cell(root, BEGIN).map(|only| only.number) {
                    Some(only) => {
                        let (taken, page) = self.trunk.take(self.nodes, only)?;
                        if self.stays_apart(&page) {
                            self.trunk.put(taken, page);
                            return Ok(());
                        }
                        self.trunk.drop(only);
                        *root = page;
                        continue;
                    }
                    None => *root = Page::empty_leaf(),
                }
            }
            let most = if is_leaf { LONE_BYTES_MAX } else { NODE_BYTES_MAX };
            if root.len() <= most {
                return Ok(());
            }
            let least = if is_stuck { 2 } else { self.least(root) };
            if !has_halves(root, least) && !self.stays_apart(root) {
                return Ok(());
            }
            let parts = pieces(root, self.cut, NODE_BYTES_MAX, least);
            // Below that level: the root above single children would be this one again, for ever.
            let has_same_keys = !is_leaf && cell(root, BEGIN).is_some_and(|it| it.key.is_empty());
            if has_same_keys && parts.len() == cells(root, BEGIN).count() {
                is_stuck = true;
                continue;
            }
            let mut above = vec![INNER];
            self.add(parts.into_iter(), &mut above);
            *root = Page::changed(above);
        }
    }
}

/// Appends the cells of a node to one of its kind. In inner nodes the first child gets its key back.
fn append(page: &[u8], key: &[u8], joined: &mut Vec<u8>) {
    let Some(first) = cell(page, BEGIN).filter(|_| page.first() == Some(&INNER)) else {
        return joined.extend_from_slice(&page[BEGIN..]);
    };
    put_child(first.number, first.count, key, joined);
    joined.extend_from_slice(&page[first.end..]);
}
