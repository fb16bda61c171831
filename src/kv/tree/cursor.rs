//! A walk through a tree that pauses while other keys are looked at. Each node is read once.

use super::cells::{BEGIN, LEAF, cell, cells};
use super::page::Page;
use super::{Element, Reader};
use crate::effort::Cost;
use crate::kv::answer::Fault;

/// See the module's first lines. The tree stays as it is meanwhile.
#[derive(Default)]
pub(in crate::kv) struct Cursor {
    /// The nodes from the root down to the present leaf, and where each goes on.
    path: Vec<(Page, usize)>,
    has_begun: bool,
}

impl Cursor {
    /// The next element of the present leaf.
    pub(in crate::kv) fn next(&mut self) -> Option<Element<'_>> {
        let (page, at) = self.path.last_mut()?;
        let cell = cell(page, *at)?;
        *at = cell.end;
        Some(Element { page, key: cell.key, value: cell.value })
    }

    /// Goes on to the next leaf; `false` if there is none.
    pub(in crate::kv) fn turn(&mut self, reader: Reader<'_>) -> Result<bool, Fault> {
        if !std::mem::replace(&mut self.has_begun, true) {
            self.path.push((reader.tree.root.clone(), BEGIN));
        } else if self.path.pop().is_none() {
            return Ok(false);
        }
        while let Some((page, at)) = self.path.last_mut() {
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
            *at = child.end;
            let below = reader.trunk.look(reader.nodes, child.number)?.into_owned();
            self.path.push((below, BEGIN));
        }
        Ok(false)
    }
}
