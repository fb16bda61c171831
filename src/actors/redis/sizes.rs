//! How large the values are that clients of this node get, so that room for them is taken before they are asked
//! for. Nobody knows that beforehand: what was seen in the last minutes counts, and at first any size is likely.

use super::held::FREE_BYTES;
use bytes::Bytes;
use foldhash::fast::FixedState;
use std::hash::{BuildHasher, Hasher};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The largest value is remembered for so long, and for as long again at most.
const WINDOW: Duration = Duration::from_secs(300);
/// So many commands with large replies are remembered.
const PLACES: usize = 4096;
/// By so many words, which reach to the first key of a script, and so many bytes of each.
const WORDS: usize = 4;
const WORD_BYTES: usize = 128;

/// See the module's first lines.
#[derive(Debug)]
pub(crate) struct Sizes {
    began: Instant,
    /// What is likely although it has not been seen; less with every answer.
    guess: AtomicUsize,
    /// The largest of this window, and of the one before.
    largest: [AtomicUsize; 2],
    window: AtomicU64,
    pub(super) recent: Recent,
}

impl Default for Sizes {
    fn default() -> Self {
        Self {
            began: Instant::now(),
            guess: AtomicUsize::new(usize::MAX),
            largest: Default::default(),
            window: AtomicU64::new(0),
            recent: Recent::default(),
        }
    }
}

impl Sizes {
    /// An answer had a value of this size.
    pub(super) fn seen(&self, bytes: usize) {
        let guess = self.guess.load(Relaxed);
        if guess > 0 {
            self.guess.store(guess - guess.div_ceil(64), Relaxed);
        }
        let window = self.began.elapsed().as_secs() / WINDOW.as_secs();
        if self.window.load(Relaxed) != window && self.window.swap(window, Relaxed) != window {
            self.largest[1].store(self.largest[0].swap(0, Relaxed), Relaxed);
        }
        if self.largest[0].load(Relaxed) < bytes {
            self.largest[0].fetch_max(bytes, Relaxed);
        }
    }

    /// What the next one may have.
    pub(super) fn likely(&self) -> usize {
        let [now, before] = &self.largest;
        self.guess.load(Relaxed).max(now.load(Relaxed)).max(before.load(Relaxed))
    }
}

/// Commands whose last reply was large. Most replies from collections, scripts and transactions are small, and must
/// not wait because some are not: so each is known by its first words.
#[derive(Debug)]
pub(super) struct Recent {
    is_used: AtomicBool,
    /// By the upper half of a hash: its lower half, and the bytes. One pushes the other out.
    places: Box<[AtomicU64]>,
}

impl Default for Recent {
    fn default() -> Self {
        let places = std::iter::repeat_with(AtomicU64::default).take(PLACES).collect();
        Self { is_used: AtomicBool::new(false), places }
    }
}

impl Recent {
    /// The place of a command, and what stands there for it without its bytes.
    fn place(&self, words: &[Bytes]) -> (&AtomicU64, u64) {
        let mut hasher = FixedState::default().build_hasher();
        for word in words.iter().take(WORDS) {
            hasher.write(&word[..word.len().min(WORD_BYTES)]);
        }
        let hash = hasher.finish();
        (&self.places[(hash >> 32) as usize % PLACES], hash << 32)
    }

    /// Bytes of the last reply to these words, if it was large.
    pub(super) fn bytes(&self, words: &[Bytes]) -> usize {
        if !self.is_used.load(Relaxed) {
            return 0;
        }
        let (place, mark) = self.place(words);
        u32::try_from(place.load(Relaxed) ^ mark).map_or(0, |bytes| bytes as usize)
    }

    /// These words got a reply of so many bytes.
    pub(super) fn seen(&self, words: &[Bytes], bytes: usize) {
        if bytes > FREE_BYTES || self.bytes(words) > 0 {
            let (place, mark) = self.place(words);
            place.store(mark | u64::from(u32::try_from(bytes).unwrap_or(u32::MAX)), Relaxed);
            self.is_used.store(true, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_size_is_likely_until_many_were_small_and_a_large_one_is_remembered() {
        let sizes = Sizes::default();
        sizes.seen(100);
        assert!(sizes.likely() > 64 * 1024 * 1024);
        (0..3_000).for_each(|_| sizes.seen(100));
        assert_eq!(sizes.likely(), 100);
        sizes.seen(5_000_000);
        (0..3_000).for_each(|_| sizes.seen(100));
        assert_eq!(sizes.likely(), 5_000_000);
    }

    #[test]
    fn a_large_reply_is_expected_again_of_the_same_words_alone() {
        let recent = Recent::default();
        let [one, other] = ["one", "other"].map(|key| ["HGETALL", key].map(Bytes::from));
        recent.seen(&one, 900_000);
        recent.seen(&other, 100);
        assert_eq!((recent.bytes(&one), recent.bytes(&other)), (900_000, 0));
        recent.seen(&one, 0);
        assert_eq!(recent.bytes(&one), 0);
    }
}
