//! Which keys may be in a memtable. fjall has filters for its tables alone, and to find that a skip list does not
//! have a key takes a whole search through it.
//!
//! Two Bloom filters that share their words: the lower halves are of the active memtable, the upper ones of all that
//! wait to be flushed. Only the thread that writes the store changes them.
//!
//! Must hold: a key is here before it is in a memtable, and until that has become a table.

use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU64};

/// A word for each so many bytes of a memtable: about two small rows.
const BYTES_PER_WORD: u64 = 512;
const HALF: u32 = 32;
const ACTIVE: u64 = (1 << HALF) - 1;

/// See the module's first lines. Keys are named by their hashes.
pub(super) struct Unflushed {
    words: Box<[AtomicU64]>,
    has_sealed: AtomicBool,
}

impl Unflushed {
    /// Of an empty active memtable, and no sealed one.
    pub(super) fn new(memtable_bytes: u64) -> Self {
        let words = (0..=memtable_bytes / BYTES_PER_WORD).map(|_| AtomicU64::new(0));
        Self { words: words.collect(), has_sealed: false.into() }
    }

    pub(super) fn add(&self, hash: u64) {
        let (word, bits) = self.place(hash);
        word.store(word.load(Relaxed) | bits, Release);
    }

    pub(super) fn may_have(&self, hash: u64) -> bool {
        let (word, bits) = self.place(hash);
        let word = word.load(Acquire);
        word & bits == bits || word >> HALF & bits == bits
    }

    /// The active memtable was sealed.
    pub(super) fn sealed(&self) {
        self.change(|word| word & !ACTIVE | word << HALF);
        self.has_sealed.store(true, Relaxed);
    }

    /// Whether it has keys of sealed memtables.
    pub(super) fn has_sealed(&self) -> bool {
        self.has_sealed.load(Relaxed)
    }

    /// No sealed memtable is left.
    pub(super) fn flushed(&self) {
        self.change(|word| word & ACTIVE);
        self.has_sealed.store(false, Relaxed);
    }

    fn change(&self, changed: impl Fn(u64) -> u64) {
        self.words.iter().for_each(|word| word.store(changed(word.load(Relaxed)), Release));
    }

    fn place(&self, hash: u64) -> (&AtomicU64, u64) {
        let bit = |from: u32| 1 << ((hash >> from) % u64::from(HALF));
        (&self.words[(hash >> HALF) as usize % self.words.len()], bit(0) | bit(8) | bit(16))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chance::Chance;

    #[test]
    fn keys_stay_until_their_memtable_is_flushed_and_others_are_seldom_there() {
        let (filter, mut chance) = (Unflushed::new(256_000), Chance::seeded(1));
        let [first, second, third]: [Vec<u64>; 3] =
            std::array::from_fn(|_| (0..1_000).map(|_| chance.next()).collect());
        let found = |hashes: &[u64]| hashes.iter().filter(|hash| filter.may_have(**hash)).count();
        assert_eq!(found(&first), 0);
        for hashes in [&first, &second, &third] {
            filter.sealed();
            hashes.iter().for_each(|hash| filter.add(*hash));
        }
        assert_eq!([found(&first), found(&second), found(&third)], [1_000; 3]);
        filter.flushed();
        assert_eq!(found(&third), 1_000);
        assert!(found(&first) + found(&second) < 60);
    }
}
