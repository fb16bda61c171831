//! The replies that one session keeps, by the numbers of their requests. They come at one end, or near it, and go at
//! the other.
//!
//! Must hold: they are in the order of their numbers, each once, and are stored as a map of them would be.

use super::kept::Kept;
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::{BTreeMap, VecDeque};

/// Room for so many is not worth giving back.
const SPARE: usize = 16;

/// See the module's first lines.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Replies {
    all: VecDeque<(u64, Kept)>,
    bytes: u64,
}

impl Replies {
    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// How many would be left, and how many bytes would go.
    pub(super) fn without_those_below(&self, sequence: u64) -> (u64, u64) {
        let gone = self.all.range(..self.count_below(sequence));
        ((self.len() - gone.len()) as u64, gone.map(|(_, kept)| kept.bytes()).sum())
    }

    /// Those from this number on.
    pub(super) fn from(&self, sequence: u64) -> impl Iterator<Item = &(u64, Kept)> {
        self.all.range(self.count_below(sequence)..)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &(u64, Kept)> {
        self.all.iter()
    }

    pub(super) fn get(&self, sequence: u64) -> Option<&Kept> {
        let (number, kept) = self.all.get(self.count_below(sequence))?;
        (*number == sequence).then_some(kept)
    }

    /// The one that had this number.
    pub(super) fn insert(&mut self, sequence: u64, kept: Kept) -> Option<Kept> {
        let place = self.count_below(sequence);
        self.bytes += kept.bytes();
        match self.all.get_mut(place) {
            None => self.all.push_back((sequence, kept)),
            Some((number, before)) if *number == sequence => {
                self.bytes -= before.bytes();
                return Some(std::mem::replace(before, kept));
            }
            Some(_) => self.all.insert(place, (sequence, kept)),
        }
        None
    }

    pub(super) fn remove(&mut self, sequence: u64) -> Option<Kept> {
        self.bytes -= self.get(sequence)?.bytes();
        self.all.remove(self.count_below(sequence)).map(|(_, kept)| kept)
    }

    /// Shows each before it goes.
    pub(super) fn forget_below(&mut self, sequence: u64, mut each: impl FnMut(u64, &Kept)) {
        for (number, kept) in self.all.drain(..self.count_below(sequence)) {
            self.bytes -= kept.bytes();
            each(number, &kept);
        }
        if self.all.capacity() > 8 * self.len() + SPARE {
            self.all.shrink_to(2 * self.len());
        }
    }

    #[inline]
    fn count_below(&self, sequence: u64) -> usize {
        let is_below = |(number, _): &(u64, Kept)| *number < sequence;
        if self.all.back().is_none_or(is_below) {
            self.len()
        } else {
            self.all.partition_point(is_below)
        }
    }
}

/// Without those that have rows of their own.
impl Serialize for Replies {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let small = || self.iter().filter(|(_, kept)| !kept.has_row);
        // postcard writes the length first.
        let mut map = to.serialize_map(Some(small().count()))?;
        small().try_for_each(|(sequence, kept)| map.serialize_entry(sequence, kept))?;
        map.end()
    }
}

impl<'de> Deserialize<'de> for Replies {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let all = BTreeMap::<u64, Kept>::deserialize(from)?;
        Ok(Self { bytes: all.values().map(Kept::bytes).sum(), all: all.into_iter().collect() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chance::Chance;
    use crate::codec;
    use crate::kv::Reply;

    #[test]
    fn they_are_found_and_stored_as_in_a_map_in_whatever_order_they_come() {
        let (mut replies, mut map, mut chance) =
            (Replies::default(), BTreeMap::new(), Chance::seeded(1));
        for step in 0..5_000 {
            let [new, asked] = [(); 2].map(|()| step + chance.below(30));
            let kept = Kept::new(None, &Reply::text(step.to_string()), 0);
            assert_eq!(replies.insert(new, kept.clone()), map.insert(new, kept));
            assert_eq!(replies.get(asked), map.get(&asked));
            assert!(
                replies.from(asked).map(|(number, kept)| (number, kept)).eq(map.range(asked..))
            );
            if chance.below(100) == 0 {
                replies.forget_below(asked, |number, kept| {
                    assert_eq!(map.pop_first(), Some((number, kept.clone())));
                });
                assert_eq!(map.range(..asked).next(), None);
                assert!(replies.all.capacity() <= 8 * map.len() + SPARE);
            }
            let row = codec::encode(&map);
            assert_eq!(codec::encode(&replies), row);
            assert_eq!(codec::decode(&row).as_ref(), Ok(&replies));
        }
    }
}
