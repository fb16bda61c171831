//! How far a group has come: entries that there ever were up to an id. Deleted ones leave gaps, over which nobody
//! can count.

use super::groups::Group;
use super::held::{SPARING_LEVEL, Stream, TRIMS_LEVEL};
use super::id::Id;
use crate::kv::answer::Fault;

/// What is needed to count, as it is before the present command.
#[derive(Clone, Copy, Debug)]
pub(super) struct Course {
    length: u64,
    first: Id,
    last: Id,
    deleted: Id,
    added: u64,
    sees_trims: bool,
}

impl Course {
    pub(super) fn of(stream: &Stream<'_>) -> Result<Self, Fault> {
        Ok(Self { first: stream.edge(false)?.unwrap_or(0), ..Self::without_first(stream) })
    }

    /// Enough to [advance](Self::advance) this group. Unless it has missed entries, that needs no look at the first.
    pub(super) fn for_advance(stream: &Stream<'_>, group: Group) -> Result<Self, Fault> {
        let course = Self::without_first(stream);
        let gone = course.added.saturating_sub(course.length);
        let counts_on = course.deleted == 0 && group.read >= Some(gone);
        if counts_on && stream.ground.level() >= SPARING_LEVEL {
            Ok(course)
        } else {
            Self::of(stream)
        }
    }

    fn without_first(stream: &Stream<'_>) -> Self {
        let history = stream.held.history();
        Self {
            length: stream.held.len(),
            first: 0,
            last: history.last,
            deleted: history.deleted,
            added: history.added,
            sees_trims: stream.ground.level() >= TRIMS_LEVEL,
        }
    }

    /// Whether entries were deleted from that id on, among those that are there.
    fn has_gaps(&self, from: Id) -> bool {
        self.length > 0 && self.deleted > 0 && self.deleted >= self.first.max(from)
    }

    /// How many entries there ever were up to an id, if that can be told.
    pub(super) fn count(&self, id: Id) -> Option<u64> {
        let before = self.added.saturating_sub(self.length);
        match id {
            _ if self.added == 0 => Some(0),
            id if id == self.last || (self.length == 0 && id < self.last) => Some(self.added),
            id if id > self.last || self.deleted > 0 && self.deleted >= self.first => None,
            id if id < self.first => Some(before),
            id if id == self.first => Some(before + 1),
            _ => None,
        }
    }

    /// A group's own count, unless entries have gone that it had not come to: it would lag by those for ever.
    fn read(&self, group: Group) -> Option<u64> {
        let is_before = self.length == 0 || group.last < self.first;
        let is_overtaken = |read| is_before && read < self.added.saturating_sub(self.length);
        group.read.filter(|read| !(self.sees_trims && is_overtaken(*read)))
    }

    /// The group gets an entry behind its last one.
    pub(super) fn advance(&self, group: &mut Group, id: Id) {
        group.read = match self.read(*group) {
            Some(read) if !self.has_gaps(id) => Some(read + 1),
            read if self.added == 0 => read,
            _ => self.count(id),
        };
        group.last = id;
    }

    /// Entries that the group has not got yet, if that can be told.
    pub(super) fn lag(&self, group: Group) -> Option<i64> {
        let read = match self.read(group) {
            _ if self.added == 0 => return Some(0),
            Some(read) if !self.has_gaps(group.last) => read,
            _ => self.count(group.last)?,
        };
        Some(self.added.cast_signed().wrapping_sub(read.cast_signed()))
    }
}
