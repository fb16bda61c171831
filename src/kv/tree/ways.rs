//! Many keys go down their stored trees together, level by level, and wait for the nodes of all at once: for memory, or,
//! while rows come from there, for the disk. Nothing depends on it but speed.

use super::cells::{LEAF, cell};
use super::search::{self, Seek, place};
use super::{LEVELS_MAX, Tree, signposts};
use crate::rows::{PartKey, Rows, ShortKey, part_beside};
use std::collections::BTreeSet;

/// A larger node takes longer to read than to wait for, and may not be kept until its command comes.
pub(in crate::kv) const FOLLOWED_BYTES_MAX: usize = 64 * 1024;

/// A key, and the node that it has come to.
pub(in crate::kv) struct Way<T> {
    row: PartKey,
    key: ShortKey,
    /// What its value is wanted for, if it is.
    purpose: Option<T>,
}

impl Tree {
    /// The way of a key from the root on, unless it ends there. `part` is the row of any node of the tree.
    pub(in crate::kv) fn way<T>(
        &mut self,
        part: &PartKey,
        key: ShortKey,
        purpose: Option<T>,
    ) -> Option<Way<T>> {
        if self.is_lone() {
            return None;
        }
        let row = part_beside(part, self.root.child_for_change(&key)?.number);
        Some(Way { row, key, purpose })
    }
}

/// Goes all ways to their ends, or until one meets a large node, and shows the values that are wanted. `found` must not
/// come back to the rows.
pub(in crate::kv) fn follow<T>(
    rows: &impl Rows,
    mut ways: Vec<Way<T>>,
    mut found: impl FnMut(&T, &[u8]),
) {
    let is_slow = rows.waits_for_disk();
    for _ in 0..LEVELS_MAX {
        if ways.is_empty() {
            return;
        }
        let mut is_on_shelf = false;
        for way in &mut ways {
            let child = rows.shelved(&way.row, |(page, known)| {
                signposts::child_of(page, known, &way.key).map(|child| child.number)
            });
            if let Some(child) = child.flatten() {
                (way.row, is_on_shelf) = (part_beside(&way.row, child), true);
            }
        }
        if is_on_shelf {
            continue;
        }
        let next = ways.iter().map(|way| &way.row);
        if is_slow {
            rows.foresee(BTreeSet::from_iter(next).into_iter());
        } else {
            rows.warm_nodes(next);
        }
        let mut goes_on = true;
        ways.retain_mut(|way| {
            if !goes_on || !(is_slow || rows.is_at_hand(&way.row)) {
                return false;
            }
            let child = rows.look(&way.row, |page| {
                goes_on = page.len() <= FOLLOWED_BYTES_MAX;
                way.pass(&page, &mut found)
            });
            child.flatten().map(|child| way.row = part_beside(&way.row, child)).is_some()
        });
    }
}

impl<T> Way<T> {
    /// The child at which it goes on, unless this node is a leaf.
    fn pass(&self, page: &[u8], found: &mut impl FnMut(&T, &[u8])) -> Option<u64> {
        if page.first() != Some(&LEAF) {
            return Some(search::child_of(page, &self.key)?.number);
        }
        let purpose = self.purpose.as_ref()?;
        let (at, _, is_there) = place(page, Seek::Key(&self.key), 0);
        found(purpose, cell(page, at).filter(|_| is_there)?.value);
        None
    }
}
