//! Fetches the leaves that the next commands need of large collections into the processor's caches, or from the
//! disk. It goes by the rows, and not by the desk: an element that has moved since is fetched in vain. Nothing depends
//! on it but speed.

use super::layout::{Held, has_tree};
use super::state::Machine;
use crate::kv::Words;
use crate::kv::hash::key_hash;
use crate::kv::keys::{Collection, Kind};
use crate::kv::tree::{FOLLOWED_BYTES_MAX, follow};
use crate::kv::types::{Named, named};
use crate::rows::{PartKey, Rows};
use bytes::Bytes;
use std::cell::RefCell;

/// Fewer elements gain less than it costs to look for them twice.
const ELEMENTS_MIN: usize = 4;
/// The leaves of more would push each other out of the processor's caches.
const ELEMENTS_MAX: usize = 128;
/// The same for the cache of rows, while they come from the disk.
const SLOW_ELEMENTS_MAX: usize = 2_048;
/// A command of fewer words waits for little.
const WIDE_WORDS_MIN: usize = 10;
/// A longer name takes longer to hash than to wait for.
const NAME_BYTES_MAX: usize = 256;

impl Machine {
    pub(super) fn foresee_leaves<'a>(
        &self,
        rows: &impl Rows,
        commands: impl Iterator<Item = &'a Words>,
    ) {
        let is_slow = rows.waits_for_disk();
        // From the disk, `scouting` was a fifth quicker for commands that name one element.
        let commands = commands.filter(|words| !is_slow || named(words).nth(1).is_some());
        let most = if is_slow { SLOW_ELEMENTS_MAX } else { ELEMENTS_MAX };
        self.foresee_elements(rows, commands.flat_map(elements_of).take(most));
    }

    /// For a command to call whenever it is about to wait for the disk, if it names many elements: each time the next of
    /// them are foreseen. It may be the first that waits, one of a script, or longer than what was foreseen.
    pub(super) fn on_wait(&self, rows: &impl Rows, words: &Words) -> Option<impl Fn()> {
        (words.as_slice().len() >= WIDE_WORDS_MIN).then(|| {
            let left = RefCell::new(elements_of(words));
            move || self.foresee_elements(rows, left.borrow_mut().by_ref().take(SLOW_ELEMENTS_MAX))
        })
    }

    fn foresee_elements<'a>(
        &self,
        rows: &impl Rows,
        elements: impl Iterator<Item = (&'a Bytes, Named<'a>)>,
    ) {
        let mut elements = Vec::from_iter(elements);
        elements.retain(|(key, element)| key.len().max(element.name.len()) <= NAME_BYTES_MAX);
        if elements.len() < ELEMENTS_MIN {
            return;
        }
        let (mut opened, mut ways) = (Vec::new(), Vec::new());
        for of_key in elements.chunk_by(|(one, _), (other, _)| one == other) {
            let Some((part, mut held)) = self.large(rows, of_key[0].0) else { continue };
            let is_sorted = held.kind() == Kind::SortedSet;
            let (main, index) = held.trees_mut();
            let (by_hash, mut by_score) = match index {
                Some(index) if is_sorted => (index, Some(main)),
                _ => (main, None),
            };
            ways.reserve(2 * of_key.len());
            for &(_, element) in of_key {
                let key = element.by_hash(key_hash(&self.meta.hash_key, element.name));
                let purpose = (is_sorted && element.is_ranked).then_some((opened.len(), element));
                ways.extend(by_hash.way(&part, key, purpose));
                if let (Some(by_score), Some(key)) = (&mut by_score, element.new_place()) {
                    ways.extend(by_score.way(&part, key, None));
                }
            }
            opened.push((part, held));
        }
        let mut to_old_places = Vec::new();
        follow(rows, ways, |(number, element), score| {
            let (part, held) = &mut opened[*number];
            to_old_places.extend(held.trees_mut().0.way(part, element.old_place(score), None));
        });
        follow(rows, to_old_places, |(), _| ());
    }

    /// A collection that has nodes, mostly small ones, and the row of one of them.
    fn large(&self, rows: &impl Rows, key: &Bytes) -> Option<(PartKey, Collection)> {
        let (bucket, epoch, row) = self.row_of(key).ok()?;
        if !rows.waits_for_disk() && !rows.is_at_hand(&row) {
            return None;
        }
        let held = rows.look(&row, |value| has_tree(&value).then(|| Held::read(value)))??;
        let held = held.and_then(|held| held.collection()).ok()??;
        let are_small = held.bytes() / held.len().max(1) <= FOLLOWED_BYTES_MAX as u64;
        are_small.then(|| (self.layout.part(bucket, epoch, held.trunk().id, 0), held))
    }
}

/// Each with its key.
fn elements_of(words: &Words) -> impl Iterator<Item = (&Bytes, Named<'_>)> {
    named(words).map(|element| (&words.as_slice()[1], element))
}
