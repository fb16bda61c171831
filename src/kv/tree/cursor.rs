//! A walk through a tree that pauses while other keys are looked at. Each node is read once.

use super::cells::{BEGIN, LEAF, cell, cells};
use super::page::Page;
use super::{Element, Reader};
use crate::effort::Cost;
use crate::kv::answer::Fault;

/// See the module's first lines. The tree stays as it is meanwhile.
#[derive(Default)]
pub(in crate::kv) struct Cursor {
    /// From the root down to the present leaf.
    path: Vec<Place>,
    turns: u64,
}

/// A node, and how far it was gone through.
struct Place {
    page: Page,
    /// Where it goes on.
    at: usize,
    /// Children before that.
    passed: usize,
}

impl Place {
    fn first_of(page: Page) -> Self {
        Self { page, at: BEGIN, passed: 0 }
    }
}

impl Cursor {
    /// The next element of the present leaf.
    pub(in crate::kv) fn next(&mut self) -> Option<Element<'_>> {
        let Place { page, at, .. } = self.path.last_mut()?;
        let cell = cell(page, *at)?;
        *at = cell.end;
        Some(Element { page, key: cell.key, value: cell.value })
    }

    /// Which leaf it is in, from 1 on, and the keys that are left of that.
    pub(in crate::kv) fn coming(&self) -> (u64, impl Iterator<Item = &[u8]>) {
        let left = self.path.last().into_iter().flat_map(|leaf| cells(&leaf.page, leaf.at));
        (self.turns, left.map(|cell| cell.key))
    }

    /// Goes on to the next leaf; `false` if there is none.
    pub(in crate::kv) fn turn(&mut self, reader: Reader<'_>) -> Result<bool, Fault> {
        self.turns += 1;
        if self.turns == 1 {
            self.path.push(Place::first_of(reader.tree.root.clone()));
        } else if self.path.pop().is_none() {
            return Ok(false);
        }
        while let Some(Place { page, at, passed }) = self.path.last_mut() {
            if page.first() == Some(&LEAF) {
                let effort = reader.nodes.effort();
                effort.spend(Cost::Look(page.len()));
                effort.spend(Cost::Elements(cells(page, BEGIN).count()));
                return Ok(true);
            }
            let Some(child) = cell(page, *at) else {
                self.path.pop();
                continue;
            };
            reader.foresee_children(*passed, cells(page, *at));
            (*at, *passed) = (child.end, *passed + 1);
            let below = reader.trunk.look(reader.nodes, child.number)?.into_owned();
            self.path.push(Place::first_of(below));
        }
        Ok(false)
    }
}
