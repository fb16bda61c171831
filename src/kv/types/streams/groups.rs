//! The consumer groups of a stream, in its second tree.
//!
//! ```text
//! 0 │ name of a group                      → number │ last id │ entries read, plus one; 0: unknown
//! 1 │ group u32 │ name of a consumer       → number │ last seen │ last active, plus one; 0: never
//! 2 │ group u32 │ id                       → consumer │ time of its delivery │ deliveries
//! 3 │ group u32 │ consumer u32 │ id        →
//! 4 │ group u32 │ consumer u32             → its name, if it was made at feature level 28 or later
//! ```
//! Groups and consumers are numbered, so that a name costs nothing for each entry. What is pending stands there twice:
//! by its id, and by who has it.

use super::held::{SPARING_LEVEL, Stream};
use super::id::{Id, id_of};
use crate::kv::answer::{DamagedRow, Fault};
use crate::kv::events::Class;
use crate::kv::reply::ReplyError;
use crate::kv::tree::{number, put_number};
use bytes::Bytes;
use std::collections::BTreeMap;

const GROUP: u8 = 0;
const CONSUMER: u8 = 1;
const PENDING: u8 = 2;
const OWNED: u8 = 3;
const NAMED: u8 = 4;

/// From this feature level on consumers are found by their numbers too.
const NAMED_LEVEL: u32 = 28;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Group {
    pub(super) number: u32,
    /// The id up to which entries were delivered.
    pub(super) last: Id,
    /// How many entries there ever were up to there, if that is known.
    pub(super) read: Option<u64>,
}

/// A consumer; times are in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Consumer {
    pub(super) number: u32,
    /// When it asked last.
    pub(super) seen: u64,
    /// When it got something last.
    pub(super) active: Option<u64>,
}

/// An entry that was delivered and not acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Pending {
    pub(super) consumer: u32,
    pub(super) time: u64,
    pub(super) deliveries: u64,
}

/// Is told the rest of a key, and its value; whether to go on.
type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<bool, Fault>;

fn damaged() -> Fault {
    DamagedRow("consumer groups").into()
}

fn key(kind: u8, numbers: &[u32], rest: &[u8]) -> Vec<u8> {
    let mut key = Vec::with_capacity(1 + numbers.len() * 4 + rest.len());
    key.push(kind);
    numbers.iter().for_each(|number| key.extend_from_slice(&number.to_be_bytes()));
    key.extend_from_slice(rest);
    key
}

fn numbers<const N: usize>(value: &[u8], at: &mut usize) -> Result<[u64; N], Fault> {
    let mut numbers = [0; N];
    for place in &mut numbers {
        *place = number(value, at).ok_or_else(damaged)?;
    }
    Ok(numbers)
}

fn short(number: u64) -> Result<u32, Fault> {
    u32::try_from(number).map_err(|_| damaged())
}

impl Group {
    fn read(value: &[u8]) -> Result<Self, Fault> {
        let mut at = 0;
        let [name] = numbers(value, &mut at)?;
        let last = value.get(at..).filter(|rest| rest.len() > 16).ok_or_else(damaged)?;
        at += 16;
        let [read] = numbers(value, &mut at)?;
        Ok(Self { number: short(name)?, last: id_of(last), read: read.checked_sub(1) })
    }

    fn write(self) -> Vec<u8> {
        let mut value = Vec::new();
        put_number(self.number.into(), &mut value);
        value.extend_from_slice(&self.last.to_be_bytes());
        put_number(self.read.map_or(0, |read| read.saturating_add(1)), &mut value);
        value
    }
}

impl Consumer {
    fn read(value: &[u8]) -> Result<Self, Fault> {
        let [name, seen, active] = numbers(value, &mut 0)?;
        Ok(Self { number: short(name)?, seen, active: active.checked_sub(1) })
    }

    fn write(self) -> Vec<u8> {
        let mut value = Vec::new();
        let active = self.active.map_or(0, |active| active.saturating_add(1));
        for number in [self.number.into(), self.seen, active] {
            put_number(number, &mut value);
        }
        value
    }
}

impl Pending {
    fn read(value: &[u8]) -> Result<Self, Fault> {
        let [consumer, time, deliveries] = numbers(value, &mut 0)?;
        Ok(Self { consumer: short(consumer)?, time, deliveries })
    }

    fn write(self) -> Vec<u8> {
        let mut value = Vec::new();
        for number in [self.consumer.into(), self.time, self.deliveries] {
            put_number(number, &mut value);
        }
        value
    }
}

impl Stream<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.held.index_reader(self.ground).map_or(Ok(None), |groups| groups.get(key))
    }

    fn set(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        let mut groups = self.held.index_writer(self.ground).ok_or_else(damaged)?;
        groups.set(key, value).map(drop)
    }

    fn drop(&mut self, key: &[u8]) -> Result<bool, Fault> {
        self.held.index_writer(self.ground).map_or(Ok(false), |mut groups| groups.remove(key))
    }

    /// Hands over what begins with this, from there on: the rest of each key, and its value.
    fn each(&self, start: &[u8], from: &[u8], each: Visit<'_>) -> Result<(), Fault> {
        let Some(groups) = self.held.index_reader(self.ground) else { return Ok(()) };
        let mut trouble = None;
        let rank = groups.rank(&[start, from].concat())?.0;
        groups.walk(rank, false, &mut |element| {
            let Some(rest) = element.key.strip_prefix(start) else { return false };
            each(rest, element.value).unwrap_or_else(|error| {
                trouble = Some(error);
                false
            })
        })?;
        trouble.map_or(Ok(()), Err)
    }

    /// Where what begins so stands among the rest, and how much that is.
    fn extent(&self, start: &[u8]) -> Result<(u64, u64), Fault> {
        let Some(groups) = self.held.index_reader(self.ground) else { return Ok((0, 0)) };
        let from = groups.rank(start)?.0;
        let mut end = start.to_vec();
        while let Some(byte) = end.pop() {
            if byte < u8::MAX {
                end.push(byte + 1);
                return Ok((from, groups.rank(&end)?.0 - from));
            }
        }
        Ok((from, groups.len() - from))
    }

    fn take_all(&mut self, start: &[u8]) -> Result<(), Fault> {
        let (from, count) = self.extent(start)?;
        match self.held.index_writer(self.ground) {
            Some(mut groups) if count > 0 => groups.erase(from, count),
            _ => Ok(()),
        }
    }

    /// A number for a new group or consumer.
    fn next_member(&mut self) -> Result<u32, Fault> {
        let mut history = self.held.history();
        history.members += 1;
        let refusal = || ReplyError::err("this stream has had too many groups and consumers");
        let number = u32::try_from(history.members).map_err(|_| refusal())?;
        self.held.set_history(history);
        Ok(number)
    }

    pub(super) fn keeps_names(&self) -> bool {
        self.ground.level() >= NAMED_LEVEL
    }

    /// The number of a new consumer.
    pub(super) fn enrol(&mut self, group: Group, name: &[u8]) -> Result<u32, Fault> {
        let number = self.next_member()?;
        if self.keeps_names() {
            self.set(&key(NAMED, &[group.number, number], &[]), name)?;
        }
        Ok(number)
    }

    /// The name of a consumer, if it is kept by its number.
    pub(super) fn name(&self, group: Group, number: u32) -> Result<Option<Bytes>, Fault> {
        if self.keeps_names() {
            self.get(&key(NAMED, &[group.number, number], &[]))
        } else {
            Ok(None)
        }
    }

    pub(super) fn group(&self, name: &[u8]) -> Result<Option<Group>, Fault> {
        self.get(&key(GROUP, &[], name))?.map(|value| Group::read(&value)).transpose()
    }

    pub(super) fn set_group(&mut self, name: &[u8], group: Group) -> Result<(), Fault> {
        self.set(&key(GROUP, &[], name), &group.write())
    }

    pub(super) fn add_group(
        &mut self,
        name: &[u8],
        last: Id,
        read: Option<u64>,
    ) -> Result<(), Fault> {
        if self.held.index_reader(self.ground).is_none() {
            self.held.set_indexed(true, self.ground)?;
        }
        let number = self.next_member()?;
        self.set_group(name, Group { number, last, read })
    }

    pub(super) fn drop_group(&mut self, name: &[u8], group: Group) -> Result<(), Fault> {
        for kind in
            [CONSUMER, PENDING, OWNED].into_iter().chain(self.keeps_names().then_some(NAMED))
        {
            self.take_all(&key(kind, &[group.number], &[]))?;
        }
        self.drop(&key(GROUP, &[], name)).map(drop)
    }

    /// All groups, by name.
    pub(super) fn groups(&self) -> Result<Vec<(Bytes, Group)>, Fault> {
        let mut groups = Vec::new();
        self.each(&[GROUP], &[], &mut |name, value| {
            groups.push((Bytes::copy_from_slice(name), Group::read(value)?));
            Ok(true)
        })?;
        Ok(groups)
    }

    pub(super) fn count_groups(&self) -> Result<u64, Fault> {
        Ok(self.extent(&[GROUP])?.1)
    }

    pub(super) fn consumer(&self, group: Group, name: &[u8]) -> Result<Option<Consumer>, Fault> {
        let found = self.get(&key(CONSUMER, &[group.number], name))?;
        found.map(|value| Consumer::read(&value)).transpose()
    }

    pub(super) fn set_consumer(
        &mut self,
        group: Group,
        name: &[u8],
        consumer: Consumer,
    ) -> Result<(), Fault> {
        self.set(&key(CONSUMER, &[group.number], name), &consumer.write())
    }

    /// The consumer of this name, who has just asked for something; a new one if there was none.
    pub(super) fn see_consumer(&mut self, group: Group, name: &[u8]) -> Result<Consumer, Fault> {
        let seen = self.ground.time().0;
        let consumer = match self.consumer(group, name)? {
            Some(known) => Consumer { seen, ..known },
            None => {
                self.ground.notify(Class::Stream, "xgroup-createconsumer");
                Consumer { number: self.enrol(group, name)?, seen, active: None }
            }
        };
        self.set_consumer(group, name, consumer)?;
        Ok(consumer)
    }

    /// Forgets a consumer and what it has; how much that was.
    pub(super) fn drop_consumer(&mut self, group: Group, name: &[u8]) -> Result<u64, Fault> {
        let Some(consumer) = self.consumer(group, name)? else { return Ok(0) };
        self.ground.notify(Class::Stream, "xgroup-delconsumer");
        let own = key(OWNED, &[group.number, consumer.number], &[]);
        let mut ids = Vec::new();
        self.each(&own, &[], &mut |id, _| {
            ids.push(id_of(id));
            Ok(true)
        })?;
        for id in &ids {
            self.drop(&key(PENDING, &[group.number], &id.to_be_bytes()))?;
        }
        self.take_all(&own)?;
        self.drop(&key(CONSUMER, &[group.number], name))?;
        if self.keeps_names() {
            self.drop(&key(NAMED, &[group.number, consumer.number], &[]))?;
        }
        Ok(ids.len() as u64)
    }

    /// All consumers of a group, by name.
    pub(super) fn consumers(&self, group: Group) -> Result<Vec<(Bytes, Consumer)>, Fault> {
        let mut consumers = Vec::new();
        self.each(&key(CONSUMER, &[group.number], &[]), &[], &mut |name, value| {
            consumers.push((Bytes::copy_from_slice(name), Consumer::read(value)?));
            Ok(true)
        })?;
        Ok(consumers)
    }

    pub(super) fn count_consumers(&self, group: Group) -> Result<u64, Fault> {
        Ok(self.extent(&key(CONSUMER, &[group.number], &[]))?.1)
    }

    /// An entry that is pending in a group.
    pub(super) fn pending(&self, group: Group, id: Id) -> Result<Option<Pending>, Fault> {
        let found = self.get(&key(PENDING, &[group.number], &id.to_be_bytes()))?;
        found.map(|value| Pending::read(&value)).transpose()
    }

    /// Makes an entry pending, in place of what was known of it.
    pub(super) fn set_pending(
        &mut self,
        group: Group,
        id: Id,
        before: Option<Pending>,
        pending: Pending,
    ) -> Result<(), Fault> {
        let id = id.to_be_bytes();
        if before.map(|before| before.consumer) != Some(pending.consumer) {
            if let Some(before) = before {
                self.drop(&key(OWNED, &[group.number, before.consumer], &id))?;
            }
            self.set(&key(OWNED, &[group.number, pending.consumer], &id), &[])?;
        }
        self.set(&key(PENDING, &[group.number], &id), &pending.write())
    }

    /// An entry is pending no more; whether it was.
    pub(super) fn settle(&mut self, group: Group, id: Id) -> Result<bool, Fault> {
        let Some(pending) = self.pending(group, id)? else { return Ok(false) };
        let id = id.to_be_bytes();
        self.drop(&key(OWNED, &[group.number, pending.consumer], &id))?;
        self.drop(&key(PENDING, &[group.number], &id))
    }

    /// How many entries are pending, of one consumer or of all.
    pub(super) fn count_pending(&self, group: Group, of: Option<u32>) -> Result<u64, Fault> {
        Ok(self.extent(&start_of(group, of))?.1)
    }

    /// The same for each consumer that has any, by its number.
    pub(super) fn count_owned(&self, group: Group) -> Result<BTreeMap<u32, u64>, Fault> {
        /// So many of one consumer are gone through sooner than the end of them is searched for.
        const FEW: u64 = 100;
        let (mut counts, mut next) = (BTreeMap::new(), Some(0_u32));
        while let Some(from) = next.take() {
            self.each(&key(OWNED, &[group.number], &[]), &from.to_be_bytes(), &mut |rest, _| {
                let consumer = u32::from_be_bytes(*rest.first_chunk().ok_or_else(damaged)?);
                let count = counts.entry(consumer).or_insert(0);
                *count += 1;
                if *count > FEW {
                    *count = self.count_pending(group, Some(consumer))?;
                    next = consumer.checked_add(1);
                }
                Ok(*count <= FEW)
            })?;
        }
        Ok(counts)
    }

    /// Goes through the ids that are pending, of one consumer or of all, from there on.
    pub(super) fn each_pending(
        &self,
        group: Group,
        of: Option<u32>,
        from: Id,
        each: &mut dyn FnMut(Id, Pending) -> Result<bool, Fault>,
    ) -> Result<(), Fault> {
        let Some(groups) = self.held.index_reader(self.ground) else { return Ok(()) };
        let (mut get, is_sparing) = (groups.getter(), self.ground.level() >= SPARING_LEVEL);
        self.each(&start_of(group, of), &from.to_be_bytes(), &mut |id, value| {
            if of.is_none() {
                return each(id_of(id), Pending::read(value)?);
            }
            let key = key(PENDING, &[group.number], id);
            let value = if is_sparing { get(&key) } else { groups.get(&key) }?;
            each(id_of(id), Pending::read(&value.ok_or_else(damaged)?)?)
        })
    }

    /// The last id that is pending.
    pub(super) fn last_pending(&self, group: Group) -> Result<Option<Id>, Fault> {
        let (from, count) = self.extent(&start_of(group, None))?;
        let mut last = None;
        if let Some(groups) = self.held.index_reader(self.ground).filter(|_| count > 0) {
            groups.walk(from + count - 1, true, &mut |element| {
                last = element.key.last_chunk().map(|id: &[u8; 16]| Id::from_be_bytes(*id));
                false
            })?;
        }
        Ok(last)
    }
}

/// How the keys of what is pending begin.
fn start_of(group: Group, of: Option<u32>) -> Vec<u8> {
    match of {
        Some(consumer) => key(OWNED, &[group.number, consumer], &[]),
        None => key(PENDING, &[group.number], &[]),
    }
}
