//! One key of a command: found with one read, then written or removed with one write, and everything
//! that must go along with it: the counts of its bucket and its place in the index of deadlines.

use super::buckets::Ownership;
use super::fault::{DamagedRow, Fault};
use super::layout::{Held, begin_value, data_key, deadline_of, earlier, is_collection};
use super::marks::What;
use super::notes::Presence;
use super::state::Machine;
use super::watches::PASSING_LEVEL;
use crate::effort::Cost;
use crate::ids::{Bucket, Epoch};
use crate::kv::command::Deadline;
use crate::kv::exceeded;
use crate::kv::hash::key_hash;
use crate::kv::keys::{Collection, Head, WHOLE_BYTES_MAX};
use crate::kv::reply::ReplyError;
use crate::limits::KEY_BYTES_MAX;
use crate::rows::{COPIED_BYTES_MAX, Rows, ShortKey};
use crate::shard::bucket_of;
use crate::time::UnixMillis;
use bytes::Bytes;

/// See the module's first lines.
#[derive(Debug)]
pub(super) struct Slot {
    bucket: Bucket,
    key_bytes: u64,
    row: ShortKey,
    stored: Option<Stored>,
    pub(super) presence: Presence,
    /// A command has found it on the desk.
    pub(super) was_found: bool,
    /// What is done to it may end the waiting of a client: see `Words::may_end_waits`.
    pub(super) rings: bool,
    /// What the command sees; `None` also if the key has expired and its row is still there, or if it was
    /// [not read](Machine::find_unread).
    pub(super) live: Option<Held>,
}

/// What the row holds, seen or not.
#[derive(Clone, Copy, Debug)]
struct Stored {
    deadline: Option<UnixMillis>,
    /// Of a hash, when the first field expires.
    first_expiry: Option<UnixMillis>,
    /// Of a collection with its nodes.
    value_bytes: u64,
    /// Of a collection that has a tree.
    tree: Option<Head>,
}

impl Stored {
    #[inline]
    fn new(
        deadline: Option<UnixMillis>,
        is_collection: bool,
        value: &[u8],
    ) -> Result<Self, DamagedRow> {
        let (mut value_bytes, mut tree, mut first_expiry) = (value.len() as u64, None, None);
        if is_collection {
            let head = Head::read(value).ok_or(DamagedRow("collections"))?;
            (value_bytes, tree) = (value_bytes + head.bytes, (head.id > 0).then_some(head));
            first_expiry = head.first_expiry;
        }
        Ok(Self { deadline, first_expiry, value_bytes, tree })
    }

    fn of(held: &Held) -> Result<Self, DamagedRow> {
        Self::new(held.deadline, held.is_collection, &held.value)
    }

    fn due(self) -> Option<UnixMillis> {
        earlier(self.deadline, self.first_expiry)
    }
}

/// How long a key shall live.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Life {
    /// For ever.
    Endless,
    /// Until then, which is later than now.
    Until(UnixMillis),
    /// It is over.
    Over,
}

impl Slot {
    pub(super) fn key(&self) -> &[u8] {
        &self.row[self.row.len() - self.key_bytes as usize..]
    }

    pub(super) fn bucket(&self) -> Bucket {
        self.bucket
    }

    pub(super) fn row(&self) -> &[u8] {
        &self.row
    }

    /// How long it was to live when it was found, if it was there.
    pub(super) fn life(&self) -> Option<Life> {
        let stored = self.stored.filter(|_| self.presence == Presence::There)?;
        Some(stored.deadline.map_or(Life::Endless, Life::Until))
    }

    /// For listeners it is a new key, even if it was there: Redis removes what it renames or copies over.
    pub(super) fn anew(mut self) -> Self {
        if self.presence == Presence::There {
            self.presence = Presence::Absent;
        }
        self
    }
}

impl Life {
    /// The event of a key that gets this life.
    pub(super) fn event(self) -> &'static str {
        match self {
            Self::Endless => "persist",
            Self::Until(_) => "expire",
            Self::Over => "del",
        }
    }

    /// Of a key that is there.
    pub(super) fn of(held: &Held) -> Self {
        held.deadline.map_or(Self::Endless, Self::Until)
    }
}

impl Machine {
    /// Finds a key.
    pub(super) fn find(&self, rows: &impl Rows, key: &[u8]) -> Result<Slot, Fault> {
        let (bucket, _, row) = self.row_of(key)?;
        Ok(self.load(rows, bucket, row, key.len())?)
    }

    /// Finds a key whose value nobody looks at.
    pub(super) fn find_unread(&self, rows: &impl Rows, key: &[u8]) -> Result<Slot, Fault> {
        let (bucket, _, row) = self.row_of(key)?;
        let found = rows.look(&row, |value| {
            let (deadline, before) = deadline_of(&value)?;
            let stored = Stored::new(deadline, is_collection(&value), &value[before..]);
            stored.map(|stored| (stored, value.len() - before))
        });
        Ok(self.slot(bucket, row, key.len(), found.transpose()?, None))
    }

    /// Finds a key whose value is a string, if it has one.
    pub(super) fn find_text(&self, rows: &impl Rows, key: &[u8]) -> Result<Slot, Fault> {
        self.with_text(rows, self.find(rows, key)?)
    }

    /// Finds a key for a read, which counts as a hit or a miss.
    pub(super) fn look_up(&self, rows: &impl Rows, key: &[u8]) -> Result<Slot, Fault> {
        let slot = self.find(rows, key)?;
        self.notes.looked(key, slot.live.is_some());
        Ok(slot)
    }

    /// A key with all of its string, if it has a value.
    pub(super) fn with_text(&self, rows: &impl Rows, mut slot: Slot) -> Result<Slot, Fault> {
        if let Some(held) = slot.live.as_mut().filter(|held| held.is_collection) {
            *held = self.assembled(rows, slot.bucket, held)?.ok_or_else(ReplyError::wrong_type)?;
        }
        Ok(slot)
    }

    /// Reads a key's row.
    #[inline]
    pub(super) fn load(
        &self,
        rows: &impl Rows,
        bucket: Bucket,
        row: ShortKey,
        key_bytes: usize,
    ) -> Result<Slot, DamagedRow> {
        let held = rows.look(&row, Held::read).transpose()?;
        let found = held.as_ref().map(|held| Ok((Stored::of(held)?, held.value.len())));
        Ok(self.slot(bucket, row, key_bytes, found.transpose()?, held))
    }

    /// That of a row in which this was found, with a value of so many bytes.
    #[inline(always)]
    fn slot(
        &self,
        bucket: Bucket,
        row: ShortKey,
        key_bytes: usize,
        found: Option<(Stored, usize)>,
        held: Option<Held>,
    ) -> Slot {
        let (stored, value_bytes) = found.unzip();
        self.effort.spend(Cost::Row(row.len() + value_bytes.unwrap_or(0)));
        let presence = match stored.map(|stored| stored.deadline) {
            None => Presence::Absent,
            Some(Some(deadline)) if deadline <= self.meta.time => Presence::Expired,
            Some(_) => Presence::There,
        };
        let (key_bytes, live) = (key_bytes as u64, held.filter(|_| presence == Presence::There));
        Slot { bucket, key_bytes, row, stored, presence, was_found: false, rings: true, live }
    }

    /// Where a key's row is, in this life of its bucket.
    #[inline]
    pub(super) fn row_of(&self, key: &[u8]) -> Result<(Bucket, Epoch, ShortKey), Fault> {
        let (bucket, epoch) = self.home_of(key)?;
        let hash = key_hash(&self.meta.hash_key, key);
        Ok((bucket, epoch, self.layout.data(bucket, epoch, hash, key)))
    }

    #[inline]
    fn home_of(&self, key: &[u8]) -> Result<(Bucket, Epoch), Fault> {
        let bucket = bucket_of(key);
        let state = self.buckets.served(bucket)?;
        if key.len() > KEY_BYTES_MAX {
            let why = format!("{}{KEY_BYTES_MAX} bytes", exceeded::KEY);
            return Err(ReplyError::err(why).into());
        }
        Ok((bucket, state.epoch))
    }

    /// Refuses keys of which one cannot be here. For commands that write several keys: all or none.
    pub(super) fn check_keys<'a>(
        &self,
        keys: impl IntoIterator<Item = &'a Bytes>,
    ) -> Result<(), Fault> {
        keys.into_iter().try_for_each(|key| self.home_of(key).map(drop))
    }

    /// Refuses a value of so many bytes if that is too many.
    pub(super) fn check_size(&self, value_bytes: u64) -> Result<(), ReplyError> {
        let limit = self.value_bytes_max();
        if value_bytes > limit { Err(ReplyError::value_too_large(limit)) } else { Ok(()) }
    }

    pub(super) fn value_bytes_max(&self) -> u64 {
        self.budget.value_limit.map_or(self.meta.value_bytes_max, u64::from)
    }

    /// What a client's deadline means at this replicated time.
    pub(super) fn life_until(&self, deadline: Deadline, command: &str) -> Result<Life, ReplyError> {
        let instant = deadline.instant(self.meta.time).ok_or_else(|| {
            ReplyError::err(format!("invalid expire time in '{command}' command"))
        })?;
        Ok(match u64::try_from(instant) {
            Ok(instant) if instant > self.meta.time.0 => Life::Until(UnixMillis(instant)),
            _ => Life::Over,
        })
    }

    /// Gives a key this value and this life.
    pub(super) fn put(&mut self, rows: &mut impl Rows, slot: Slot, life: Life, value: &[u8]) {
        self.put_parts(rows, slot, life, &[value]);
    }

    /// Gives a key the value that these parts make together.
    pub(super) fn put_parts(
        &mut self,
        rows: &mut impl Rows,
        slot: Slot,
        life: Life,
        parts: &[&[u8]],
    ) {
        let deadline = match life {
            Life::Endless => None,
            Life::Until(deadline) => Some(deadline),
            Life::Over => return self.remove(rows, slot),
        };
        let value_bytes = parts.iter().map(|part| part.len()).sum();
        if self.budget.level() >= 4 && value_bytes > WHOLE_BYTES_MAX {
            let placed = parts
                .iter()
                .scan(0, |at, part| Some((std::mem::replace(at, *at + part.len()), *part)));
            return self.put_new_long(rows, slot, deadline, placed);
        }
        let mut row = begin_value(deadline, false, value_bytes);
        parts.iter().for_each(|part| row.extend_from_slice(part));
        self.abandon_tree(rows, &slot);
        let stored =
            Stored { deadline, first_expiry: None, value_bytes: value_bytes as u64, tree: None };
        self.write(rows, slot, stored, row);
    }

    /// Gives a key this collection, whose nodes are written.
    pub(super) fn put_collection(
        &mut self,
        rows: &mut impl Rows,
        slot: Slot,
        deadline: Option<UnixMillis>,
        held: &Collection,
    ) {
        let mut row = begin_value(deadline, true, held.row_bytes());
        let before = row.len();
        held.write(&mut row);
        let value = &row[before..];
        let first_expiry = Head::read(value).and_then(|head| head.first_expiry);
        let value_bytes = value.len() as u64 + held.trunk().bytes;
        let stored = Stored { deadline, first_expiry, value_bytes, tree: None };
        self.write(rows, slot, stored, row);
    }

    /// Gives a key the value that it has, or that another one had, with this life.
    pub(super) fn keep(
        &mut self,
        rows: &mut impl Rows,
        slot: Slot,
        life: Life,
        held: &Held,
    ) -> Result<(), DamagedRow> {
        let deadline = match life {
            Life::Endless => None,
            Life::Until(deadline) => Some(deadline),
            Life::Over => {
                self.remove(rows, slot);
                return Ok(());
            }
        };
        let mut row = begin_value(deadline, held.is_collection, held.value.len());
        row.extend_from_slice(&held.value);
        let stored = Stored { deadline, ..Stored::of(held)? };
        self.write(rows, slot, stored, row);
        Ok(())
    }

    fn write(&mut self, rows: &mut impl Rows, slot: Slot, stored: Stored, row: Vec<u8>) {
        self.account(rows, &slot, Some(stored));
        self.wrote(&slot.row, row.len());
        self.effort.spend(Cost::Row(row.len()));
        if row.len() <= COPIED_BYTES_MAX {
            rows.put_copy(&slot.row, &row);
        } else {
            rows.put(slot.row.into_vec(), row.into());
        }
    }

    /// Removes a key, also one that has expired and is still stored.
    pub(super) fn remove(&mut self, rows: &mut impl Rows, slot: Slot) {
        self.abandon_tree(rows, &slot);
        self.remove_row(rows, slot);
    }

    /// The same, but for the tree that belonged to it.
    pub(super) fn remove_row(&mut self, rows: &mut impl Rows, slot: Slot) {
        if slot.stored.is_some() {
            self.account(rows, &slot, None);
            rows.delete(slot.row.into_vec());
        } else if slot.was_found && self.budget.level() >= PASSING_LEVEL {
            self.watches.changed(&slot.row);
        }
    }

    /// The tree that belongs to what is stored is to be removed.
    pub(super) fn abandon_tree(&mut self, rows: &mut impl Rows, slot: &Slot) {
        if let Some(stored) = slot.stored {
            self.abandon(rows, slot.bucket, stored.tree);
        }
    }

    /// Counts the change and moves the key in the index of deadlines.
    fn account(&mut self, rows: &mut impl Rows, slot: &Slot, after: Option<Stored>) {
        self.notes.written(slot.key(), slot.presence, after.is_some());
        let bytes = |stored: Stored| slot.key_bytes + stored.value_bytes;
        if slot.rings {
            self.bells.changed(&slot.row);
        }
        self.count(rows, slot.bucket, &slot.row, slot.stored.map(bytes), after.map(bytes));
        let deadline = after.and_then(|stored| stored.deadline);
        assert!(deadline.is_none_or(|at| at > self.meta.time), "what is over is not written");
        let (before, after) = (slot.stored.and_then(Stored::due), after.and_then(Stored::due));
        if before == after {
            return;
        }
        if let Some(deadline) = before {
            self.delete_due(rows, deadline, &slot.row);
        }
        if let Some(deadline) = after {
            self.put_due(rows, deadline, &slot.row);
        }
    }

    /// Lets the sweep look at a data row then, which may have passed already.
    pub(super) fn put_due(&mut self, rows: &mut impl Rows, due: UnixMillis, data_row: &[u8]) {
        let row = self.layout.due(due, data_row);
        self.due.put(due, &row);
        self.due.earned += 1;
        rows.put(row, Bytes::new());
    }

    /// Takes that back.
    pub(super) fn delete_due(&mut self, rows: &mut impl Rows, due: UnixMillis, data_row: &[u8]) {
        self.due.delete(due);
        rows.delete(self.layout.due(due, data_row));
    }

    /// A data row is written or removed: what it counted before and what it counts now, in bytes. Every
    /// change of a key comes through here, and is marked here if its bucket is on the move.
    pub(super) fn count(
        &mut self,
        rows: &mut impl Rows,
        bucket: Bucket,
        data_row: &[u8],
        before: Option<u64>,
        after: Option<u64>,
    ) {
        self.watches.changed(data_row);
        self.databases.count(bucket, data_row, before.is_some(), after.is_some());
        if self.buckets.count(bucket, before, after) == Ownership::Leaving {
            self.mark(rows, bucket, What::Key(data_row));
        }
    }

    /// Removes the row that a due row names, if it still has this deadline. Answers whether it is
    /// a hash that is left to be looked at for its fields.
    pub(super) fn remove_due(
        &mut self,
        rows: &mut impl Rows,
        bucket: Bucket,
        data_row: Vec<u8>,
        key_bytes: u64,
        deadline: UnixMillis,
    ) -> Result<bool, DamagedRow> {
        let Some(held) = rows.look(&data_row, Held::read).transpose()? else { return Ok(false) };
        // It may have been postponed.
        let is_over = held.deadline.is_some() && !held.is_live(deadline);
        let has_fields_due = held.due() != held.deadline && held.due() <= Some(self.meta.time);
        if has_fields_due && held.is_live(self.meta.time) {
            return Ok(true);
        }
        if held.deadline == Some(deadline) || is_over || has_fields_due {
            let stored = Stored::of(&held)?;
            let before = key_bytes + stored.value_bytes;
            // Of a bucket that is coming, the source tells.
            if self.buckets.served(bucket).is_ok() {
                self.notes.expired(data_key(&data_row)?);
            }
            self.bells.changed(&data_row);
            self.count(rows, bucket, &data_row, Some(before), None);
            self.abandon(rows, bucket, stored.tree);
            rows.delete(data_row);
        }
        Ok(false)
    }
}
