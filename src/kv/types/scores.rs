//! Members with scores, as sorted sets keep them: one tree in the order of scores, and, as soon as that has
//! several leaves, one from members to scores.

use super::arguments::hashed;
use crate::kv::answer::{DamagedRow, Fault};
use crate::kv::keys::{Collection, Entry, Ground, Kind};
use crate::kv::reply::Reply;
use crate::kv::tree::Element;
use crate::rows::{ShortKey, joined};
use bytes::Bytes;

/// Bytes of the score in front of a member.
pub(super) const SCORE_BYTES: usize = 8;
/// Neighbours by score lie all over the second tree: the disk is asked for the leaves of so many at once.
const FORESEEN_MEMBERS: usize = 256;

/// A number that is greater for a greater score.
pub(super) fn order(score: f64) -> u64 {
    // There is one zero.
    let bits = (score + 0.0).to_bits();
    if bits >> 63 == 0 { bits | 1 << 63 } else { !bits }
}

pub(super) fn score_of(key: &[u8]) -> f64 {
    let bits = key.first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes));
    f64::from_bits(if bits >> 63 == 0 { !bits } else { bits & !(1 << 63) })
}

#[inline]
pub(super) fn place(member: &[u8], score: f64) -> ShortKey {
    joined(&order(score).to_be_bytes(), member)
}

/// A member with its score.
pub(super) type Scored = (Bytes, f64);

pub(super) fn scored(element: &Element<'_>) -> Scored {
    (element.key_from(SCORE_BYTES), score_of(element.key))
}

pub(super) fn shown((member, score): Scored) -> (Reply, Reply) {
    (Reply::Bulk(member), Reply::Double(score))
}

/// A sorted set in the hand.
pub(super) struct Scores<'a> {
    pub(super) held: &'a mut Collection,
    pub(super) ground: &'a dyn Ground,
}

impl<'a> Scores<'a> {
    pub(super) fn find(
        entry: &'a mut Entry,
        ground: &'a dyn Ground,
    ) -> Result<Option<Self>, Fault> {
        Ok(entry.find(Kind::SortedSet)?.map(|held| Self { held, ground }))
    }

    pub(super) fn make(entry: &'a mut Entry, ground: &'a dyn Ground) -> Result<Self, Fault> {
        Ok(Self { held: entry.make(Kind::SortedSet)?, ground })
    }

    pub(super) fn get(&self, member: &[u8]) -> Result<Option<f64>, Fault> {
        if let Some(index) = self.held.index_reader(self.ground) {
            let score = index.get(&hashed(self.ground, member))?;
            return Ok(score.map(|score| score_of(&score)));
        }
        let mut found = None;
        self.held.reader(self.ground).walk(0, false, &mut |element| {
            let is_it = element.key.get(SCORE_BYTES..) == Some(member);
            found = is_it.then(|| score_of(element.key));
            !is_it
        })?;
        Ok(found)
    }

    /// How many stand before a member of this score.
    pub(super) fn rank(&self, member: &[u8], score: f64) -> Result<u64, Fault> {
        Ok(self.held.reader(self.ground).rank(&place(member, score))?.0)
    }

    /// Gives a member another score than it had.
    pub(super) fn set(
        &mut self,
        member: &[u8],
        before: Option<f64>,
        score: f64,
    ) -> Result<(), Fault> {
        let mut members = self.held.writer(self.ground);
        if let Some(before) = before {
            members.remove(&place(member, before))?;
        }
        members.set(&place(member, score), &[])?;
        if let Some(mut index) = self.held.index_writer(self.ground) {
            index.set(&hashed(self.ground, member), &order(score).to_be_bytes())?;
        }
        self.settle()
    }

    /// Gives a member this score; the one that it had.
    pub(super) fn put(&mut self, member: &[u8], score: f64) -> Result<Option<f64>, Fault> {
        let Some(mut index) = self.held.index_writer(self.ground) else {
            let before = self.get(member)?;
            if before != Some(score) {
                self.set(member, before, score)?;
            }
            return Ok(before);
        };
        // One way through the second tree in place of two.
        let before = index.swap(&hashed(self.ground, member), &order(score).to_be_bytes())?;
        let before = before.map(|score| score_of(&score));
        if before != Some(score) {
            let mut members = self.held.writer(self.ground);
            if let Some(before) = before {
                members.remove(&place(member, before))?;
            }
            members.set(&place(member, score), &[])?;
        }
        self.settle()?;
        Ok(before)
    }

    pub(super) fn remove(&mut self, member: &[u8], score: f64) -> Result<(), Fault> {
        self.held.writer(self.ground).remove(&place(member, score))?;
        self.forget(member)?;
        self.settle()
    }

    fn forget(&mut self, member: &[u8]) -> Result<(), Fault> {
        let key = hashed(self.ground, member);
        let Some(mut index) = self.held.index_writer(self.ground) else { return Ok(()) };
        if index.remove(&key)? { Ok(()) } else { Err(DamagedRow("sorted sets").into()) }
    }

    /// Takes out so many members from this place on.
    pub(super) fn take(&mut self, from: u64, count: u64) -> Result<Vec<Scored>, Fault> {
        let mut taken = Vec::new();
        self.held.writer(self.ground).take(from, count, &mut |key, _| {
            taken.push((key.slice(SCORE_BYTES.min(key.len())..), score_of(&key)));
        })?;
        for some in taken.chunks(FORESEEN_MEMBERS) {
            if let Some(index) = self.held.index_reader(self.ground) {
                index.foresee(some.iter().map(|(member, _)| hashed(self.ground, member)));
            }
            some.iter().try_for_each(|(member, _)| self.forget(member))?;
        }
        self.settle()?;
        Ok(taken)
    }

    /// The second tree is there when the first has several leaves, and only then.
    fn settle(&mut self) -> Result<(), Fault> {
        let is_indexed = self.held.index_reader(self.ground).is_some();
        if is_indexed != (self.held.is_lone() || self.held.len() == 1) {
            return Ok(());
        }
        self.held.set_indexed(!is_indexed, self.ground)?;
        let mut members = Vec::new();
        self.held.reader(self.ground).walk(0, false, &mut |element| {
            members.push(scored(&element));
            !is_indexed
        })?;
        for (member, score) in members {
            if let Some(mut index) = self.held.index_writer(self.ground) {
                index.set(&hashed(self.ground, &member), &order(score).to_be_bytes())?;
            }
        }
        Ok(())
    }
}
