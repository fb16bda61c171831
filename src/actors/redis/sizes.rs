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
    /// For each field of [`Brought`].
    peaks: [Peak; 3],
    window: AtomicU64,
    pub(super) recent: Recent,
}

/// What one turn brings, bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Brought {
    /// The largest value of any kind.
    pub(super) value: usize,
    /// The largest string, and all of them.
    pub(super) string: usize,
    pub(super) strings: usize,
}

impl Brought {
    pub(super) fn add(&mut self, other: Self) {
        self.value = self.value.max(other.value);
        self.string = self.string.max(other.string);
        self.strings += other.strings;
    }
}

/// The most of this window, and of the one before.
#[derive(Debug, Default)]
struct Peak([AtomicUsize; 2]);

impl Peak {
    fn raise(&self, bytes: usize, is_new_window: bool) {
        let [now, before] = &self.0;
        if is_new_window {
            before.store(now.swap(0, Relaxed), Relaxed);
        }
        if now.load(Relaxed) < bytes {
            now.fetch_max(bytes, Relaxed);
        }
    }

    fn get(&self) -> usize {
        self.0[0].load(Relaxed).max(self.0[1].load(Relaxed))
    }
}

impl Default for Sizes {
    fn default() -> Self {
        Self {
            began: Instant::now(),
            guess: AtomicUsize::new(usize::MAX),
            peaks: Default::default(),
            window: AtomicU64::new(0),
            recent: Recent::default(),
        }
    }
}

impl Sizes {
    /// A turn has brought this.
    pub(super) fn seen(&self, Brought { value, string, strings }: Brought) {
        let guess = self.guess.load(Relaxed);
        if guess > 0 {
            self.guess.store(guess - guess.div_ceil(64), Relaxed);
        }
        let window = self.began.elapsed().as_secs() / WINDOW.as_secs();
        let is_new =
            self.window.load(Relaxed) != window && self.window.swap(window, Relaxed) != window;
        for (peak, bytes) in self.peaks.iter().zip([value, string, strings]) {
            peak.raise(bytes, is_new);
        }
    }

    /// What the next one may bring.
    pub(super) fn likely(&self) -> Brought {
        let guess = self.guess.load(Relaxed);
        let [value, string, strings] = self.peaks.each_ref().map(|peak| peak.get().max(guess));
        Brought { value, string, strings }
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
        let many = Brought { value: 100, string: 100, strings: 9_000 };
        sizes.seen(many);
        assert!(sizes.likely().value > 64 * 1024 * 1024);
        (0..3_000).for_each(|_| sizes.seen(many));
        assert_eq!(sizes.likely(), many);
        sizes.seen(Brought { value: 5_000, string: 0, strings: 0 });
        (0..3_000).for_each(|_| sizes.seen(many));
        assert_eq!(sizes.likely(), Brought { value: 5_000, ..many });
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
