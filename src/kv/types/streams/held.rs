//! A stream in the hand: its entries, in the order of their ids.

use super::id::{Id, id_of, shown};
use crate::kv::answer::{Answer, DamagedRow, Fault};
use crate::kv::flow::Shape;
use crate::kv::keys::{Collection, Entry, Gathered, Ground, Kind};
use crate::kv::reply::Reply;
use crate::kv::tree::{put_text, text};
use bytes::Bytes;

/// A trim that may leave some entries takes out so many at a time, or so many bytes: Redis' defaults of
/// `stream-node-max-entries` and `stream-node-max-bytes`.
pub(super) const BLOCK: u64 = 100;
const BLOCK_BYTES: u64 = 4096;
/// From this feature level on the bytes count, and a group knows what a trim took before it came to it.
pub(super) const TRIMS_LEVEL: u32 = 19;
/// From this one on fewer nodes are read for the same answers. That is work, which all replicas have to count alike.
pub(super) const SPARING_LEVEL: u32 = 31;

/// See the module's first lines.
pub(super) struct Stream<'a> {
    pub(super) held: &'a mut Collection,
    pub(super) ground: &'a dyn Ground,
}

/// Which entries a trim takes out: the oldest, until this is so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Until {
    /// No more than so many are left.
    Length(u64),
    /// None is left below this id.
    Id(Id),
}

/// Entries that are taken out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Trim {
    pub(super) until: Until,
    /// Of whole blocks only, and so many at most; `None`: exactly.
    pub(super) about: Option<u64>,
}

/// Entries of an interval.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    pub(super) from: Id,
    pub(super) to: Id,
    pub(super) back: bool,
    /// At most so many.
    pub(super) most: u64,
}

impl Span {
    /// The first entries behind an id.
    pub(super) fn behind(id: Id, most: u64) -> Self {
        Self { from: id.saturating_add(1), to: Id::MAX, back: false, most }
    }
}

impl<'a> Stream<'a> {
    pub(super) fn find(
        entry: &'a mut Entry,
        ground: &'a dyn Ground,
    ) -> Result<Option<Self>, Fault> {
        Ok(entry.find(Kind::Stream)?.map(|held| Self { held, ground }))
    }

    pub(super) fn make(entry: &'a mut Entry, ground: &'a dyn Ground) -> Result<Self, Fault> {
        Ok(Self { held: entry.make(Kind::Stream)?, ground })
    }

    /// The first or the last entry's id.
    pub(super) fn edge(&self, last: bool) -> Result<Option<Id>, Fault> {
        let mut found = None;
        let from = if last { self.held.len().saturating_sub(1) } else { 0 };
        self.held.reader(self.ground).walk(from, last, &mut |element| {
            found = Some(id_of(element.key));
            false
        })?;
        Ok(found)
    }

    /// Whether it is known without a look at the last entry, which may be large, that none is behind this id.
    pub(super) fn ends_by(&self, id: Id) -> bool {
        self.ground.level() >= SPARING_LEVEL && self.held.history().last <= id
    }

    /// Adds an entry of fields and values.
    pub(super) fn add(
        &mut self,
        id: Id,
        fields: impl Iterator<Item: AsRef<[u8]>> + Clone,
    ) -> Result<(), Fault> {
        let mut value =
            Vec::with_capacity(fields.clone().map(|field| field.as_ref().len() + 2).sum());
        fields.for_each(|field| put_text(field.as_ref(), &mut value));
        self.held.writer(self.ground).set(&id.to_be_bytes(), &value)?;
        let mut history = self.held.history();
        (history.last, history.added) = (id, history.added + 1);
        self.held.set_history(history);
        Ok(())
    }

    pub(super) fn has(&self, id: Id) -> Result<bool, Fault> {
        Ok(self.held.reader(self.ground).rank(&id.to_be_bytes())?.1)
    }

    /// An entry as clients see it.
    pub(super) fn entry(&self, id: Id) -> Result<Option<Reply>, Fault> {
        let found = self.held.reader(self.ground).get(&id.to_be_bytes())?;
        found.map(|value| entry_of(id, &value)).transpose()
    }

    /// Hands over entries and their ids, until there is no more room for them.
    pub(super) fn read(
        &self,
        span: Span,
        found: &mut Gathered<'_>,
        mut each: impl FnMut(Id),
    ) -> Result<(), Fault> {
        let reader = self.held.reader(self.ground);
        let (mut left, mut trouble) = (span.most, None);
        let from = if span.back {
            let (before, met) = reader.rank(&span.to.to_be_bytes())?;
            match before + u64::from(met) {
                0 => return Ok(()),
                count => count - 1,
            }
        } else {
            reader.rank(&span.from.to_be_bytes())?.0
        };
        if left == 0 {
            return Ok(());
        }
        reader.walk(from, span.back, &mut |element| {
            let id = id_of(element.key);
            if id < span.from || id > span.to {
                return false;
            }
            left -= 1;
            match entry_of(id, &element.value()) {
                Ok(entry) => {
                    each(id);
                    found.push(entry) && left > 0
                }
                Err(error) => {
                    trouble = Some(error);
                    false
                }
            }
        })?;
        trouble.map_or(Ok(()), Err)
    }

    /// The entries of an interval, as clients see them.
    pub(super) fn list(&self, span: Span) -> Answer {
        let mut found = Gathered::new(self.ground);
        self.read(span, &mut found, |_| {})?;
        found.reply(Shape::Array)
    }

    /// Deletes an entry; whether it was there.
    pub(super) fn delete(&mut self, id: Id) -> Result<bool, Fault> {
        let was_there = self.held.writer(self.ground).remove(&id.to_be_bytes())?;
        if was_there {
            let mut history = self.held.history();
            history.deleted = history.deleted.max(id);
            self.held.set_history(history);
        }
        Ok(was_there)
    }

    /// How many of the oldest entries a trim takes out.
    pub(super) fn surplus(&self, trim: Trim) -> Result<u64, Fault> {
        let length = self.held.len();
        let surplus = match trim.until {
            Until::Length(most) => length.saturating_sub(most),
            Until::Id(id) => self.held.reader(self.ground).rank(&id.to_be_bytes())?.0,
        };
        Ok(match trim.about.map(|most| surplus.min(most)) {
            Some(some) if some < length => {
                let gone = self.held.history().added.saturating_sub(length);
                let block = self.block();
                ((gone + some) / block * block).saturating_sub(gone)
            }
            Some(all) => all,
            None => surplus,
        })
    }

    /// Entries of a block, by their average size without ids. What groups hold counts too: then less is left over.
    fn block(&self) -> u64 {
        if self.ground.level() < TRIMS_LEVEL {
            return BLOCK;
        }
        let each =
            (self.held.bytes() / self.held.len().max(1)).saturating_sub(size_of::<Id>() as u64);
        (BLOCK_BYTES / each.max(1)).clamp(1, BLOCK)
    }
}

fn entry_of(id: Id, value: &Bytes) -> Result<Reply, Fault> {
    let (mut fields, mut at) = (Vec::new(), 0);
    while at < value.len() {
        let field = text(value, &mut at).ok_or(DamagedRow("streams"))?;
        fields.push(Reply::Bulk(value.slice_ref(field)));
    }
    Ok(Reply::Array(vec![shown(id), Reply::Array(fields)]))
}
