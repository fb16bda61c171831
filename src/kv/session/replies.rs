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
pub(super) struct Replies(VecDeque<(u64, Kept)>);

impl Replies {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Those from this number on.
    pub(super) fn from(&self, sequence: u64) -> impl Iterator<Item = &(u64, Kept)> {
        self.0.range(self.count_below(sequence)..)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &(u64, Kept)> {
        self.0.iter()
    }

    pub(super) fn get(&self, sequence: u64) -> Option<&Kept> {
        let (number, kept) = self.0.get(self.count_below(sequence))?;
        (*number == sequence).then_some(kept)
    }

    /// The one that had this number.
    pub(super) fn insert(&mut self, sequence: u64, kept: Kept) -> Option<Kept> {
        let place = self.count_below(sequence);
        match self.0.get_mut(place) {
            None => self.0.push_back((sequence, kept)),
            Some((number, before)) if *number == sequence => {
                return Some(std::mem::replace(before, kept));
            }
            Some(_) => self.0.insert(place, (sequence, kept)),
        }
        None
    }

    pub(super) fn remove(&mut self, sequence: u64) -> Option<Kept> {
        self.get(sequence)?;
        self.0.remove(self.count_below(sequence)).map(|(_, kept)| kept)
    }

    /// Shows each before it goes.
    pub(super) fn forget_below(&mut self, sequence: u64, mut each: impl FnMut(u64, &Kept)) {
        self.0.drain(..self.count_below(sequence)).for_each(|(number, kept)| each(number, &kept));
        if self.0.capacity() > 8 * self.len() + SPARE {
            self.0.shrink_to(2 * self.len());
        }
    }

    #[inline]
    fn count_below(&self, sequence: u64) -> usize {
        let is_below = |(number, _): &(u64, Kept)| *number < sequence;
        if self.0.back().is_none_or(is_below) {
            self.len()
        } else {
            self.0.partition_point(is_below)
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
        Ok(Self(BTreeMap::deserialize(from)?.into_iter().collect()))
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
                assert!(replies.0.capacity() <= 8 * map.len() + SPARE);
            }
            let row = codec::encode(&map);
            assert_eq!(codec::encode(&replies), row);
            assert_eq!(codec::decode(&row).as_ref(), Ok(&replies));
        }
    }
}
