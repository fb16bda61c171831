//! The fields of a hash, some of which may expire. Their deadlines are its second tree, which is there
//! only while it has any:
//!
//! ```text
//! 0 │ deadline u64 BE │ key of the field  →  nothing: in the order in which they expire
//! 1 │ key of the field                    →  deadline u64 BE
//! ```
//!
//! A field whose time has come is hidden at once, and removed by the sweep, some at a time.

use super::collection::Collection;
use super::order::{ORDER_LEVEL, Order};
use crate::kv::answer::{DamagedRow, Fault};
use crate::kv::tree::{Element, FORESEEN_ELEMENTS, Nodes};
use crate::time::UnixMillis;
use bytes::Bytes;

const BY_TIME: u8 = 0;
const BY_FIELD: u8 = 1;
/// Bytes before the field's key, in the order of time.
const BEFORE_KEY: usize = 9;

/// A hash in the hand. Fields are named by their keys in its first tree.
pub(in crate::kv) struct Fields<'a> {
    pub(in crate::kv) held: &'a mut Collection,
    pub(in crate::kv) nodes: &'a dyn Nodes,
    /// What expires then or earlier is not there.
    pub(in crate::kv) time: UnixMillis,
}

impl Fields<'_> {
    pub(in crate::kv) fn len(&self) -> Result<u64, Fault> {
        Ok(self.held.len().saturating_sub(self.count_expired()?))
    }

    pub(in crate::kv) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        if self.is_expired(key)? { Ok(None) } else { self.held.reader(self.nodes).get(key) }
    }

    /// Goes through all until `each` answers `false`.
    pub(in crate::kv) fn walk(
        &self,
        each: &mut dyn FnMut(Element<'_>) -> bool,
    ) -> Result<(), Fault> {
        let mut is_expired = Ok(false);
        self.walk_stored(&mut |element| {
            is_expired = self.is_expired(element.key);
            is_expired.as_ref().is_ok_and(|is_expired| *is_expired || each(element))
        })?;
        is_expired.map(drop)
    }

    /// The same with those that are hidden.
    pub(in crate::kv) fn walk_stored(
        &self,
        each: &mut dyn FnMut(Element<'_>) -> bool,
    ) -> Result<(), Fault> {
        let fields = self.held.reader(self.nodes);
        match &self.held.order {
            Some(order) => fields.walk_by(order.places(), each),
            None => fields.walk(0, false, each),
        }
    }

    /// Whether it is small, and its fields are gone through in the order in which they came.
    pub(in crate::kv) fn is_ordered(&self) -> bool {
        self.held.order.is_some()
    }

    /// Gives a field a value that does not expire; whether it had one.
    pub(in crate::kv) fn set(&mut self, key: &[u8], value: &[u8]) -> Result<bool, Fault> {
        let was_expired = self.is_expired(key)?;
        self.set_deadline(key, None)?;
        self.put(key, value, was_expired)
    }

    /// Gives a field a value; a deadline that is still to come stays.
    pub(in crate::kv) fn update(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        let was_expired = self.is_expired(key)?;
        if was_expired {
            self.set_deadline(key, None)?;
        }
        self.put(key, value, was_expired).map(drop)
    }

    /// Whether it was there.
    pub(in crate::kv) fn remove(&mut self, key: &[u8]) -> Result<bool, Fault> {
        if self.is_expired(key)? {
            return Ok(false);
        }
        self.set_deadline(key, None)?;
        self.take_out(key)
    }

    pub(in crate::kv) fn deadline(&self, key: &[u8]) -> Result<Option<UnixMillis>, Fault> {
        let Some(deadlines) = self.held.index_reader(self.nodes) else { return Ok(None) };
        deadlines.get(&by_field(key))?.map(|bytes| time_of(&bytes)).transpose()
    }

    /// Lets a field that is stored expire then, or never.
    pub(in crate::kv) fn set_deadline(
        &mut self,
        key: &[u8],
        deadline: Option<UnixMillis>,
    ) -> Result<(), Fault> {
        let before = self.deadline(key)?;
        if before == deadline {
            return Ok(());
        }
        if self.held.first_expiry().is_none() {
            self.held.set_indexed(true, self.nodes)?;
        }
        let mut deadlines = self.held.index_writer(self.nodes).ok_or(DamagedRow("hashes"))?;
        if let Some(before) = before {
            deadlines.remove(&by_time(before, key))?;
            deadlines.remove(&by_field(key))?;
        }
        if let Some(deadline) = deadline {
            deadlines.set(&by_time(deadline, key), &[])?;
            deadlines.set(&by_field(key), &deadline.0.to_be_bytes())?;
        }
        self.settle()
    }

    /// Whether any is hidden.
    pub(in crate::kv) fn has_expired(&self) -> bool {
        self.held.first_expiry().is_some_and(|first| first <= self.time)
    }

    pub(in crate::kv) fn is_expired(&self, key: &[u8]) -> Result<bool, Fault> {
        Ok(self.has_expired() && self.deadline(key)?.is_some_and(|deadline| deadline <= self.time))
    }

    /// Removes at most so many of those that are hidden; how many.
    pub(in crate::kv) fn purge(&mut self, most: u64) -> Result<u64, Fault> {
        let (count, mut keys) = (self.count_expired()?.min(most), Vec::new());
        let Some(mut deadlines) = self.held.index_writer(self.nodes) else { return Ok(0) };
        deadlines
            .take(0, count, &mut |key, _| keys.push(key.slice(BEFORE_KEY.min(key.len())..)))?;
        for some in keys.chunks(FORESEEN_ELEMENTS) {
            deadlines.reader().foresee(some.iter().map(|key| by_field(key)));
            some.iter().try_for_each(|key| deadlines.remove(&by_field(key)).map(drop))?;
        }
        for some in keys.chunks(FORESEEN_ELEMENTS) {
            self.held.reader(self.nodes).foresee(some.iter());
            some.iter().try_for_each(|key| self.take_out(key).map(drop))?;
        }
        self.settle().map(|()| count)
    }

    /// Stores a field, whatever its deadline; whether it was there. One that was hidden comes anew.
    pub(in crate::kv) fn put(
        &mut self,
        key: &[u8],
        value: &[u8],
        was_hidden: bool,
    ) -> Result<bool, Fault> {
        if self.held.len() == 0 && self.nodes.level() >= ORDER_LEVEL {
            self.held.order = Some(Order::default());
        }
        if was_hidden && self.is_ordered() {
            self.take_out(key)?;
        }
        let was_stored = self.held.writer(self.nodes).set(key, value)?;
        if !Order::holds(self.held.len(), key, value) {
            self.held.order = None;
        } else if !was_stored {
            self.reorder(key, Order::came)?;
        }
        Ok(was_stored && !was_hidden)
    }

    /// Whether it was stored.
    fn take_out(&mut self, key: &[u8]) -> Result<bool, Fault> {
        let was_stored = self.held.writer(self.nodes).remove(key)?;
        if was_stored {
            self.reorder(key, Order::went)?;
        }
        Ok(was_stored)
    }

    /// Tells the order, if there is one, of the place where this field is or was.
    fn reorder(&mut self, key: &[u8], tell: fn(&mut Order, u16)) -> Result<(), Fault> {
        let Some(mut order) = self.held.order.take() else { return Ok(()) };
        let (place, _) = self.held.reader(self.nodes).rank(key)?;
        tell(&mut order, u16::try_from(place).map_err(|_| DamagedRow("hashes"))?);
        self.held.order = Some(order);
        Ok(())
    }

    fn count_expired(&self) -> Result<u64, Fault> {
        let deadlines = self.held.index_reader(self.nodes).filter(|_| self.has_expired());
        let Some(deadlines) = deadlines else { return Ok(0) };
        Ok(deadlines.rank(&by_time(UnixMillis(self.time.0.saturating_add(1)), &[]))?.0)
    }

    /// Notes the first deadline; without one the second tree goes.
    fn settle(&mut self) -> Result<(), Fault> {
        let mut first = None;
        if let Some(deadlines) = self.held.index_reader(self.nodes) {
            deadlines.walk(0, false, &mut |element| {
                first = element.key.get(1..).map(time_of);
                false
            })?;
        }
        if first.is_none() {
            self.held.set_indexed(false, self.nodes)?;
        }
        self.held.set_first_expiry(first.transpose()?);
        Ok(())
    }
}

fn by_time(deadline: UnixMillis, key: &[u8]) -> Vec<u8> {
    [&[BY_TIME][..], &deadline.0.to_be_bytes(), key].concat()
}

fn by_field(key: &[u8]) -> Vec<u8> {
    [&[BY_FIELD], key].concat()
}

fn time_of(bytes: &[u8]) -> Result<UnixMillis, Fault> {
    Ok(UnixMillis(u64::from_be_bytes(*bytes.first_chunk().ok_or(DamagedRow("hashes"))?)))
}
