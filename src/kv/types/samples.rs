//! Elements by chance: what HRANDFIELD, SRANDMEMBER, ZRANDMEMBER and SPOP share.

use super::arguments::integer;
use crate::chance::Chance;
use crate::kv::answer::{Answer, Fault};
use crate::kv::flow::{ALL_READS_LEVEL, Shape};
use crate::kv::keys::{Gathered, Ground};
use crate::kv::reply::{Reply, ReplyError};
use crate::kv::tree::{Element, Reader};
use bytes::Bytes;
use std::collections::BTreeSet;

/// As in Redis: twice as many are still a number.
const SAMPLE_MAX: i64 = i64::MAX / 2;
/// The places of more are not kept in memory: each element is asked in turn whether it is one of them.
const PLACES_MAX: u64 = 100_000;

/// So many different places below this limit, in order.
pub(super) fn drawn(chance: &mut Chance, count: u64, limit: u64) -> Vec<u64> {
    // Floyd's sample: one draw for each.
    let mut chosen = BTreeSet::new();
    for top in limit.saturating_sub(count)..limit {
        let place = chance.below(top + 1);
        if !chosen.insert(place) {
            chosen.insert(top);
        }
    }
    chosen.into_iter().collect()
}

/// How many elements are asked for.
pub(super) enum Sample {
    One,
    Different(u64),
    /// The same one may come again.
    Any(u64),
}

impl Sample {
    pub(super) fn parse(word: Option<&Bytes>) -> Result<Self, Fault> {
        let Some(word) = word else { return Ok(Self::One) };
        match integer(word)? {
            count if !(-SAMPLE_MAX..=SAMPLE_MAX).contains(&count) => {
                Err(ReplyError::err("value is out of range").into())
            }
            count @ 0.. => Ok(Self::Different(count.cast_unsigned())),
            count => Ok(Self::Any(count.unsigned_abs())),
        }
    }

    /// Whether it is a list whose elements go to an outlet.
    pub(super) fn flows(&self, ground: &dyn Ground) -> bool {
        !matches!(self, Self::One) && ground.outlet().is_some()
    }

    /// The elements, each shown as a reply.
    pub(super) fn draw(
        &self,
        ground: &dyn Ground,
        elements: Reader<'_>,
        random: u64,
        show: &dyn Fn(&Element<'_>) -> Reply,
    ) -> Result<Vec<Reply>, Fault> {
        let mut found = Gathered::kept(ground);
        self.each(ground, elements, random, &mut |element| found.push(show(&element)))?;
        found.finish()
    }

    /// The same if it [flows](Self::flows): each with the second of its pair, or without.
    pub(super) fn flow(
        &self,
        ground: &dyn Ground,
        elements: Reader<'_>,
        (random, in_pairs): (u64, bool),
        show: &dyn Fn(&Element<'_>) -> (Reply, Reply),
    ) -> Answer {
        let (shape, width) = if in_pairs { (Shape::Pairs, 2) } else { (Shape::Array, 1) };
        let mut found = Gathered::new(ground);
        if found.only_counts() {
            let count = match *self {
                Self::One => 1,
                Self::Different(count) => count.min(elements.len()),
                Self::Any(count) => count,
            };
            return found.of_length(count * width, shape);
        }
        self.each(ground, elements, random, &mut |element| {
            let (first, second) = show(&element);
            found.push(first) && (!in_pairs || found.push(second))
        })?;
        found.reply(shape)
    }

    /// Hands over the elements, until `each` answers `false`.
    fn each(
        &self,
        ground: &dyn Ground,
        elements: Reader<'_>,
        random: u64,
        each: &mut dyn FnMut(Element<'_>) -> bool,
    ) -> Result<(), Fault> {
        let (mut chance, length) = (Chance::seeded(random), elements.len());
        let (places, count) = match *self {
            Self::One => (Vec::new(), 1),
            Self::Different(count) if count >= length => return elements.walk(0, false, each),
            Self::Different(count) if count > PLACES_MAX && ground.level() >= ALL_READS_LEVEL => {
                // Knuth's algorithm S.
                let (mut wanted, mut left) = (count, length);
                return elements.walk(0, false, &mut |element| {
                    let is_drawn = chance.below(left.max(1)) < wanted;
                    (wanted, left) = (wanted - u64::from(is_drawn), left.saturating_sub(1));
                    (!is_drawn || each(element)) && wanted > 0
                });
            }
            Self::Different(count) => (drawn(&mut chance, count, length), count),
            Self::Any(count) => (Vec::new(), count),
        };
        let mut places = places.into_iter();
        let places = (0..count).map(|_| places.next().unwrap_or_else(|| chance.below(length)));
        for place in elements.foreseeing(places) {
            let mut goes_on = true;
            elements.walk(place, false, &mut |element| {
                goes_on = each(element);
                false
            })?;
            if !goes_on {
                break;
            }
        }
        Ok(())
    }
}
