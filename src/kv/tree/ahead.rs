//! While nodes come from the disk, a command tells which it reads next, and waits for them together. That counts as no
//! effort: replicas differ in it, and nothing depends on it but speed.

use super::cells::{Cell, INNER};
use super::page::Page;
use super::search::child_at;
use super::{LEVELS_MAX, Reader};

/// The leaves of so many elements are asked for at a time, by who has more. Few: a command that is the first to meet
/// the disk waits for the first so many one by one.
pub(in crate::kv) const FORESEEN_ELEMENTS: usize = 64;

impl Reader<'_> {
    /// These keys are sought next.
    pub(in crate::kv) fn foresee(self, keys: impl Iterator<Item: AsRef<[u8]>>) {
        self.foresee_ways(keys, |page, key| Some(page.child_of(key.as_ref())?.number));
    }

    /// The elements at these places are.
    pub(in crate::kv) fn foresee_places(self, places: &[u64]) {
        let ways = places.iter().map(|place| (*place, self.len()));
        self.foresee_ways(ways, |page, (place, among)| {
            let (child, within) = child_at(page, *place, *among)?;
            (*place, *among) = (within, child.count);
            Some(child.number)
        });
    }

    /// These places, which are foreseen some at a time.
    pub(in crate::kv) fn foreseeing(
        self,
        mut places: impl Iterator<Item = u64>,
    ) -> impl Iterator<Item = u64> {
        let some = move || {
            let some = Vec::from_iter(places.by_ref().take(FORESEEN_ELEMENTS));
            self.foresee_places(&some);
            Some(some).filter(|some| !some.is_empty())
        };
        std::iter::from_fn(some).flatten()
    }

    /// Goes down level by level. `step` tells the child at which a way goes on.
    fn foresee_ways<W>(
        self,
        ways: impl Iterator<Item = W>,
        step: impl Fn(&Page, &mut W) -> Option<u64>,
    ) {
        if self.tree.is_lone() || ways.size_hint().1 == Some(1) || !self.nodes.waits_for_disk() {
            return;
        }
        let first = |mut way| Some((step(&self.tree.root, &mut way)?, way));
        let mut ways = Vec::from_iter(ways.filter_map(first));
        for _ in 0..LEVELS_MAX {
            ways.sort_unstable_by_key(|(node, _)| *node);
            let together = |one: &(u64, _), other: &(u64, _)| one.0 == other.0;
            self.trunk.foresee(self.nodes, ways.chunk_by(together).map(|ways| ways[0].0));
            for ways in ways.chunk_by_mut(together) {
                let page = self.trunk.peek(self.nodes, ways[0].0);
                // All leaves are equally deep.
                let Some(page) = page.filter(|page| page.first() == Some(&INNER)) else { return };
                for (node, way) in ways {
                    *node = step(&page, way).unwrap_or(*node);
                }
            }
        }
    }

    /// A walk has passed so many children of a node, and these are next. It is likely to go as far again.
    #[inline]
    pub(super) fn foresee_children<'a>(self, passed: usize, next: impl Iterator<Item = Cell<'a>>) {
        if passed > 1 && passed.is_power_of_two() && self.nodes.waits_for_disk() {
            self.trunk.foresee(self.nodes, next.take(passed).map(|child| child.number));
        }
    }
}
