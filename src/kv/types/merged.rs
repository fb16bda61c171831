//! The members of several sets and sorted sets, gone through side by side in the order of their hashes. A node of
//! each is in memory, however large they are.

use super::arguments::{HASH_BYTES, hashed};
use super::scores::{SCORE_BYTES, score_of};
use super::walk::Walk;
use crate::effort::Cost;
use crate::kv::answer::Fault;
use crate::kv::keys::{Collection, Ground, Keys, Kind, Value};
use crate::kv::reply::ReplyError;
use crate::kv::tree::{put_text, text};
use bytes::Bytes;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Bytes of the members that wait for their turn, which only many sets of very large members come near.
const HELD_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Where the members of one set come from, each behind its hash.
enum Source<'a> {
    Set(Walk<'a>),
    Index(Walk<'a>),
    /// A sorted set of one node, which has no index: as [`by_hash`] gives it, and where it goes on.
    Few(Vec<u8>, usize),
}

/// See the module's first lines.
pub(super) struct Merged<'a> {
    /// Each with its place in the command, and the score of its next member.
    sources: Vec<(usize, Source<'a>, f64)>,
    /// The next member of each.
    next: BinaryHeap<Reverse<(Bytes, usize)>>,
    /// Bytes of those, and of all that are [few](Source::Few).
    bytes: usize,
}

impl<'a> Merged<'a> {
    /// Of these keys, each with its place in the command.
    pub(super) fn new(
        keys: &mut dyn Keys,
        names: impl Iterator<Item = (usize, &'a Bytes)>,
    ) -> Result<Self, Fault> {
        let mut merged = Self { sources: Vec::new(), next: BinaryHeap::new(), bytes: 0 };
        for (place, name) in names {
            let (entry, ground) = keys.open(name)?;
            let Some(Value::Collection(held)) = entry.value() else { continue };
            let source = if held.kind() == Kind::Set {
                Source::Set(Walk::new(name))
            } else if held.index_reader(ground).is_some() {
                Source::Index(Walk::of_index(name))
            } else {
                let few = by_hash(held, ground)?;
                merged.bytes += few.len();
                Source::Few(few, 0)
            };
            merged.sources.push((place, source, 0.0));
            merged.turn_to(merged.sources.len() - 1, keys)?;
        }
        Ok(merged)
    }

    /// The next member of one set waits for its turn.
    fn turn_to(&mut self, at: usize, keys: &mut dyn Keys) -> Result<(), Fault> {
        let (_, source, held) = &mut self.sources[at];
        let next = match source {
            Source::Set(walk) => walk.next(keys, |element| (element.key_from(0), 1.0))?,
            Source::Index(walk) => {
                walk.next(keys, |element| (element.key_from(0), score_of(element.value)))?
            }
            Source::Few(few, at) => text(few, at)
                .zip(text(few, at))
                .map(|(member, score)| (Bytes::copy_from_slice(member), score_of(score))),
        };
        if let Some((member, score)) = next {
            *held = score;
            self.bytes += member.len();
            self.next.push(Reverse((member, at)));
        }
        if self.bytes > HELD_BYTES_MAX {
            return Err(ReplyError::reply_too_large().into());
        }
        Ok(())
    }

    /// As [`Walk::coming`], of the first set.
    pub(super) fn coming(&self) -> (u64, impl Iterator<Item = &[u8]>) {
        let (walk, few, mut at) = match self.sources.first() {
            Some((_, Source::Set(walk) | Source::Index(walk), _)) => (Some(walk), &[][..], 0),
            Some((_, Source::Few(few, at), _)) => (None, &few[..], *at),
            None => (None, &[][..], 0),
        };
        let (leaf, walked) = walk.map(Walk::coming).unzip();
        let few = std::iter::from_fn(move || text(few, &mut at)).step_by(2);
        (leaf.unwrap_or(1), walked.into_iter().flatten().chain(few))
    }

    /// The next member. `scores` become those that it has, with the places of their keys, in that order.
    pub(super) fn next(
        &mut self,
        keys: &mut dyn Keys,
        scores: &mut Vec<(usize, f64)>,
    ) -> Result<Option<Bytes>, Fault> {
        scores.clear();
        let mut found = None;
        while let Some(Reverse((member, _))) = self.next.peek()
            && found.as_ref().is_none_or(|found| found == member)
            && let Some(Reverse((member, at))) = self.next.pop()
        {
            let (place, _, score) = self.sources[at];
            scores.push((place, score));
            self.bytes -= member.len();
            found = Some(member);
            self.turn_to(at, keys)?;
        }
        Ok(found.map(|member| member.slice(HASH_BYTES..)))
    }
}

/// The members of a sorted set in the order of their hashes: each behind its hash, and then its score.
fn by_hash(held: &Collection, ground: &dyn Ground) -> Result<Vec<u8>, Fault> {
    let mut all = Vec::new();
    held.reader(ground).walk(0, false, &mut |element| {
        let Some((score, member)) = element.key.split_first_chunk::<SCORE_BYTES>() else {
            return true;
        };
        all.push((hashed(ground, member).into_vec(), *score));
        true
    })?;
    ground.effort().spend(Cost::Elements(2 * all.len()));
    all.sort_unstable();
    let mut few = Vec::new();
    for (member, score) in &all {
        put_text(member, &mut few);
        put_text(score, &mut few);
    }
    few.shrink_to_fit();
    Ok(few)
}
