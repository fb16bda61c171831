//! The elements that a command names in its collection, for who fetches their nodes ahead. Words that are wrong may
//! name anything.

use super::arguments::behind_hash;
use super::scores::{place, score_of};
use crate::kv::{Words, number};
use crate::rows::ShortKey;

/// A field or a member.
#[derive(Clone, Copy)]
pub(in crate::kv) struct Named<'a> {
    pub(in crate::kv) name: &'a [u8],
    /// The command goes to where it stands in the order of scores.
    pub(in crate::kv) is_ranked: bool,
    /// The score that it is to get.
    score: Option<&'a [u8]>,
}

impl Named<'_> {
    /// Its key among those that are ordered by their hashes.
    pub(in crate::kv) fn by_hash(self, hash: u64) -> ShortKey {
        behind_hash(hash, self.name)
    }

    /// Its key in the order of scores, by the value that the other key has.
    pub(in crate::kv) fn old_place(self, value: &[u8]) -> ShortKey {
        place(self.name, score_of(value))
    }

    /// The same behind the command, if its words tell.
    pub(in crate::kv) fn new_place(self) -> Option<ShortKey> {
        Some(place(self.name, number::float(self.score?)?))
    }
}

/// Those of a command whose key is its first argument.
pub(in crate::kv) fn named(command: &Words) -> impl Iterator<Item = Named<'_>> {
    const ALL: usize = usize::MAX;
    let (name, words) = (command.spec().name, command.as_slice());
    let (first, step, most, is_ranked) = match name {
        "hset" | "hmset" | "hsetnx" | "hincrby" | "hincrbyfloat" => (2, 2, ALL, false),
        "hget" | "hmget" | "hexists" | "hstrlen" | "hdel" => (2, 1, ALL, false),
        "sadd" | "srem" | "sismember" | "smismember" | "zscore" | "zmscore" => (2, 1, ALL, false),
        "geopos" | "geohash" => (2, 1, ALL, false),
        "zrem" => (2, 1, ALL, true),
        "zrank" | "zrevrank" => (2, 1, 1, true),
        "zincrby" => (3, 1, 1, true),
        // Its last word is a member, however many options there are.
        "zadd" => (3 + words.len() % 2, 2, ALL, true),
        _ => (0, 1, 0, false),
    };
    let has_scores = name == "zadd";
    (first..words.len()).step_by(step).take(most).map(move |at| Named {
        name: &words[at],
        is_ranked,
        score: has_scores.then(|| &words[at - 1][..]),
    })
}
