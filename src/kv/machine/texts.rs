//! Long texts: in parts, each a row, so that APPEND, SETRANGE, GETRANGE and EXPIRE cost what they touch. To
//! clients they are strings like others.
//!
//! Entries of older clusters keep all texts whole: see [`crate::kv::EntryBuilder::of_level`].

use super::budget::Budget;
use super::fault::{Answer, DamagedRow, Fault};
use super::layout::{Held, Layout};
use super::slot::Slot;
use super::state::Machine;
use crate::effort::Effort;
use crate::ids::{Bucket, Epoch};
use crate::kv::keys::{Collection, Kind, Text, length_of, overwrite};
use crate::kv::reply::Reply;
use crate::kv::tree::{Nodes, Page};
use crate::rows::Rows;
use crate::time::UnixMillis;
use bytes::Bytes;

/// Parts as they are stored.
pub(super) struct Stored<'a, R> {
    rows: &'a R,
    layout: Layout,
    home: (Bucket, Epoch),
    effort: &'a Effort,
    level: u32,
}

impl<R: Rows> Nodes for Stored<'_, R> {
    fn node(&self, tree: u64, number: u64) -> Option<Page> {
        self.peek(tree, number)
    }

    fn waits_for_disk(&self) -> bool {
        self.rows.waits_for_disk()
    }

    fn foresee(&self, tree: u64, numbers: &mut dyn Iterator<Item = u64>) {
        self.rows.foresee(numbers.map(|it| self.layout.part(self.home.0, self.home.1, tree, it)));
    }

    fn peek(&self, tree: u64, number: u64) -> Option<Page> {
        Page::read(self.rows, &self.layout.part(self.home.0, self.home.1, tree, number))
    }

    fn effort(&self) -> &Effort {
        self.effort
    }

    fn level(&self) -> u32 {
        self.level
    }
}

/// The text that is kept so, if it is one.
fn long(held: &Held) -> Result<Option<Collection>, DamagedRow> {
    Ok(held.collection()?.filter(|held| held.kind() == Kind::Text))
}

/// All of a text that is kept in parts; `None` if it is something else.
pub(super) fn whole(held: &Held, nodes: &dyn Nodes) -> Result<Option<Bytes>, Fault> {
    let Some(text) = long(held)? else { return Ok(None) };
    Text::Parts(&text, nodes).whole().map(Some)
}

impl Machine {
    /// The nodes of a bucket's trees.
    pub(super) fn parts<'a, R: Rows>(&'a self, rows: &'a R, bucket: Bucket) -> Stored<'a, R> {
        let epoch = self.buckets.get(bucket).unwrap_or_default().epoch;
        let (effort, level) = (&self.effort, self.budget.level());
        Stored { rows, layout: self.layout, home: (bucket, epoch), effort, level }
    }

    /// A string as if it were kept whole.
    pub(super) fn assembled(
        &self,
        rows: &impl Rows,
        bucket: Bucket,
        held: &Held,
    ) -> Result<Option<Held>, Fault> {
        let text = whole(held, &self.parts(rows, bucket))?;
        Ok(text.map(|value| Held { deadline: held.deadline, is_collection: false, value }))
    }

    /// The length of a key's text if that is kept in parts.
    pub(super) fn long_length(&self, slot: &Slot) -> Result<Option<usize>, Fault> {
        let Some(held) = &slot.live else { return Ok(None) };
        Ok(long(held)?.map(|text| length_of(&text)))
    }

    /// Some bytes of such a text.
    pub(super) fn long_part(
        &self,
        rows: &impl Rows,
        slot: &Slot,
        (from, to): (usize, usize),
    ) -> Answer {
        let held = slot.live.as_ref().ok_or(DamagedRow("texts"))?;
        let text = long(held)?.ok_or(DamagedRow("texts"))?;
        Budget::default().check_reply(to - from)?;
        Text::Parts(&text, &self.parts(rows, slot.bucket())).read(from..to).map(Reply::Bulk)
    }

    /// Puts bytes at a place of such a text.
    pub(super) fn change_long(
        &mut self,
        rows: &mut impl Rows,
        mut slot: Slot,
        offset: usize,
        value: &[u8],
    ) -> Result<(), Fault> {
        let held = slot.live.take().ok_or(DamagedRow("texts"))?;
        let mut text = long(&held)?.ok_or(DamagedRow("texts"))?;
        overwrite(&mut text, &self.parts(&*rows, slot.bucket()), offset, value)?;
        self.put_long(rows, slot, held.deadline, text);
        Ok(())
    }

    /// Gives a key a long text that has these bytes at their places, and zeros between them.
    pub(super) fn put_new_long<'a>(
        &mut self,
        rows: &mut impl Rows,
        slot: Slot,
        deadline: Option<UnixMillis>,
        parts: impl IntoIterator<Item = (usize, &'a [u8])>,
    ) {
        let mut text = Collection::new(Kind::Text);
        for (at, part) in parts.into_iter().filter(|(_, part)| !part.is_empty()) {
            let done = overwrite(&mut text, &self.parts(&*rows, slot.bucket()), at, part);
            assert!(done.is_ok(), "all of it is in memory");
        }
        self.abandon_tree(rows, &slot);
        self.put_long(rows, slot, deadline, text);
    }

    fn put_long(
        &mut self,
        rows: &mut impl Rows,
        slot: Slot,
        deadline: Option<UnixMillis>,
        mut text: Collection,
    ) {
        self.write_nodes(rows, slot.bucket(), &mut text);
        self.put_collection(rows, slot, deadline, &text);
    }
}
