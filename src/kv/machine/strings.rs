//! GET, SET and their kin, and the commands that look at or change a part of a value.

use super::budget::Budget;
use super::fault::{Answer, Fault};
use super::layout::Held;
use super::slot::Life;
use super::state::Machine;
use crate::kv::command::{Condition, Expiry, GetExpiry};
use crate::kv::events::Class;
use crate::kv::keys::{SPARSE_LEVEL, WHOLE_BYTES_MAX};
use crate::kv::reply::{Reply, ReplyError};
use crate::rows::Rows;
use bytes::Bytes;
use std::collections::BTreeMap;

impl Machine {
    pub(super) fn get(&self, rows: &impl Rows, key: &Bytes) -> Answer {
        Ok(bulk_or_nil(self.with_text(rows, self.look_up(rows, key)?)?.live))
    }

    pub(super) fn mget(&self, rows: &impl Rows, keys: &[Bytes]) -> Answer {
        let mut budget = Budget::default();
        // As in Redis, what is no string is as if it were not there.
        let text = |key| match self.get(rows, key) {
            Err(Fault::Refused(error)) if error == ReplyError::wrong_type() => Ok(Reply::Nil),
            answer => answer,
        };
        let values = keys.iter().map(|key| budget.answered(text(key)));
        Ok(Reply::Array(values.collect::<Result<_, _>>()?))
    }

    pub(super) fn set(
        &mut self,
        rows: &mut impl Rows,
        key: &Bytes,
        value: &Bytes,
        condition: Condition,
        expiry: Expiry,
        get: bool,
    ) -> Answer {
        self.check_size(value.len() as u64)?;
        let given = match expiry {
            Expiry::Clear | Expiry::Keep => Life::Endless,
            Expiry::Set(deadline) => self.life_until(deadline, "set")?,
        };
        let find = if get { Self::find_text } else { Self::find_unread };
        let mut slot = find(self, rows, key)?;
        let (before, life) = (slot.live.take(), slot.life());
        if get {
            self.notes.looked(key, before.is_some());
        }
        let met = match condition {
            Condition::Always => true,
            Condition::IfAbsent => life.is_none(),
            Condition::IfPresent => life.is_some(),
        };
        if let Some(held) = &before {
            self.budget.check_reply(held.value.len())?;
        }
        if met {
            let life = life.filter(|_| expiry == Expiry::Keep).unwrap_or(given);
            self.put(rows, slot, life, value);
            self.notes.changed(Class::String, "set", key);
            if given != Life::Endless {
                self.notes.event(Class::Generic, "expire", key);
            }
            // Unlike EXPIRE, Redis' SET keeps what is due already until it expires.
            if given == Life::Over {
                self.notes.expired(key);
            }
        }
        Ok(match (get, met) {
            (true, _) => bulk_or_nil(before),
            (false, true) => Reply::Ok,
            (false, false) => Reply::Nil,
        })
    }

    pub(super) fn set_nx(&mut self, rows: &mut impl Rows, key: &Bytes, value: &Bytes) -> Answer {
        let reply = self.set(rows, key, value, Condition::IfAbsent, Expiry::Clear, false)?;
        Ok(Reply::flag(reply == Reply::Ok))
    }

    pub(super) fn mset(&mut self, rows: &mut impl Rows, pairs: &[(Bytes, Bytes)]) -> Answer {
        self.check_pairs(pairs)?;
        for (key, value) in pairs {
            let slot = self.find_unread(rows, key)?;
            self.put(rows, slot, Life::Endless, value);
            self.notes.changed(Class::String, "set", key);
        }
        Ok(Reply::Ok)
    }

    pub(super) fn mset_nx(&mut self, rows: &mut impl Rows, pairs: &[(Bytes, Bytes)]) -> Answer {
        self.check_pairs(pairs)?;
        // Of a key that is named twice the last value counts, and its slot must be written once.
        let last: BTreeMap<&Bytes, &Bytes> =
            pairs.iter().map(|(key, value)| (key, value)).collect();
        let mut slots = Vec::with_capacity(last.len());
        for (key, value) in last {
            let slot = self.find(rows, key)?;
            if slot.live.is_some() {
                return Ok(Reply::flag(false));
            }
            slots.push((key, slot, value));
        }
        for (key, slot, value) in slots {
            self.put(rows, slot, Life::Endless, value);
            self.notes.changed(Class::String, "set", key);
        }
        Ok(Reply::flag(true))
    }

    fn check_pairs(&self, pairs: &[(Bytes, Bytes)]) -> Result<(), Fault> {
        self.check_keys(pairs.iter().map(|(key, _)| key))?;
        let check = |(_, value): &(Bytes, Bytes)| self.check_size(value.len() as u64);
        Ok(pairs.iter().try_for_each(check)?)
    }

    pub(super) fn get_del(&mut self, rows: &mut impl Rows, key: &Bytes) -> Answer {
        let mut slot = self.find_text(rows, key)?;
        let before = slot.live.take();
        self.notes.looked(key, before.is_some());
        self.budget.check_reply(before.as_ref().map_or(0, |held| held.value.len()))?;
        self.remove(rows, slot);
        if before.is_some() {
            self.notes.changed(Class::Generic, "del", key);
        }
        Ok(bulk_or_nil(before))
    }

    pub(super) fn get_ex(
        &mut self,
        rows: &mut impl Rows,
        key: &Bytes,
        expiry: GetExpiry,
    ) -> Answer {
        let given = match expiry {
            GetExpiry::Set(deadline) => Some(self.life_until(deadline, "getex")?),
            GetExpiry::Persist => Some(Life::Endless),
            GetExpiry::Keep => None,
        };
        let mut slot = self.find_text(rows, key)?;
        self.notes.looked(key, slot.live.is_some());
        let Some(held) = slot.live.take() else { return Ok(Reply::Nil) };
        self.budget.check_reply(held.value.len())?;
        if let Some(life) = given.filter(|life| *life != Life::of(&held)) {
            // As it is stored, perhaps in parts.
            let mut slot = self.find(rows, key)?;
            if let Some(stored) = slot.live.take() {
                self.keep(rows, slot, life, &stored)?;
                self.notes.changed(Class::Generic, life.event(), key);
            }
        }
        Ok(Reply::Bulk(held.value))
    }

    pub(super) fn strlen(&self, rows: &impl Rows, key: &Bytes) -> Answer {
        let slot = self.look_up(rows, key)?;
        if let Some(long) = self.long_length(&slot)? {
            return Ok(length(long));
        }
        let held = self.with_text(rows, slot)?.live;
        Ok(length(held.map_or(0, |held| held.value.len())))
    }

    pub(super) fn append(&mut self, rows: &mut impl Rows, key: &Bytes, value: &Bytes) -> Answer {
        let slot = self.find(rows, key)?;
        if let Some(before) = self.long_length(&slot)? {
            self.check_size((before + value.len()) as u64)?;
            self.change_long(rows, slot, before, value)?;
            self.notes.changed(Class::String, "append", key);
            return Ok(length(before + value.len()));
        }
        let mut slot = self.find_text(rows, key)?;
        let held = slot.live.take();
        let life = held.as_ref().map_or(Life::Endless, Life::of);
        let before = held.map_or_else(Bytes::new, |held| held.value);
        let after = before.len() + value.len();
        self.check_size(after as u64)?;
        self.put_parts(rows, slot, life, &[&before, value]);
        self.notes.changed(Class::String, "append", key);
        Ok(length(after))
    }

    pub(super) fn get_range(&self, rows: &impl Rows, key: &Bytes, start: i64, end: i64) -> Answer {
        let slot = self.look_up(rows, key)?;
        if let Some(length) = self.long_length(&slot)? {
            return self.long_part(rows, &slot, part(length, start, end));
        }
        let held = self.with_text(rows, slot)?.live;
        let value = held.map_or_else(Bytes::new, |held| held.value);
        let (from, to) = part(value.len(), start, end);
        // A small part would keep all of the value in memory.
        let is_small = (to - from) * 2 < value.len();
        Ok(Reply::Bulk(if is_small {
            value[from..to].to_vec().into()
        } else {
            value.slice(from..to)
        }))
    }

    pub(super) fn set_range(
        &mut self,
        rows: &mut impl Rows,
        key: &Bytes,
        offset: u64,
        value: &Bytes,
    ) -> Answer {
        let slot = self.find(rows, key)?;
        if let Some(before) = self.long_length(&slot)? {
            if value.is_empty() {
                return Ok(length(before));
            }
            let end = offset.saturating_add(value.len() as u64).max(before as u64);
            self.check_size(end)?;
            self.change_long(rows, slot, offset as usize, value)?;
            self.notes.changed(Class::String, "setrange", key);
            return Ok(length(end as usize));
        }
        let mut slot = self.find_text(rows, key)?;
        let held = slot.live.take();
        let life = held.as_ref().map_or(Life::Endless, Life::of);
        let (before, deadline) = held.map(|held| (held.value, held.deadline)).unwrap_or_default();
        if value.is_empty() {
            return Ok(length(before.len()));
        }
        let end = offset.saturating_add(value.len() as u64);
        self.check_size(end.max(before.len() as u64))?;
        // Within the limit on values now, so it fits the memory's numbers.
        let (offset, end) = (offset as usize, end as usize);
        if end > WHOLE_BYTES_MAX && self.budget.level() >= SPARSE_LEVEL {
            self.put_new_long(rows, slot, deadline, [(0, &before[..]), (offset, &value[..])]);
        } else {
            let head = &before[..offset.min(before.len())];
            let gap = vec![0; offset - head.len()];
            let tail = before.get(end..).unwrap_or_default();
            self.put_parts(rows, slot, life, &[head, &gap, value, tail]);
        }
        self.notes.changed(Class::String, "setrange", key);
        Ok(length(end.max(before.len())))
    }
}

/// Where the bytes from `start` to `end` begin and end, both included; negative ones count from the end.
fn part(length: usize, start: i64, end: i64) -> (usize, usize) {
    let length = i64::try_from(length).expect("an allocation is below 2^63 bytes");
    if start < 0 && end < 0 && start > end {
        return (0, 0);
    }
    let from_start = |at: i64| if at < 0 { at.saturating_add(length).max(0) } else { at };
    let (start, end) = (from_start(start), from_start(end).min(length - 1));
    if start > end { (0, 0) } else { (start as usize, end as usize + 1) }
}

fn length(length: usize) -> Reply {
    Reply::Integer(i64::try_from(length).expect("an allocation is below 2^63 bytes"))
}

fn bulk_or_nil(held: Option<Held>) -> Reply {
    held.map_or(Reply::Nil, |held| Reply::Bulk(held.value))
}
