//! Notices when rows come from the disk, and not from the kernel's cache. A disk serves many reads at once much sooner
//! than one after the other, so more work then goes into finding out which come next.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

/// A look-up in the kernel's cache takes less than half of this, one on a disk more.
const SLOW: Duration = Duration::from_micros(50);
/// So many quick look-ups make up for a slow one, which may also have waited for a processor.
const QUICK_PER_SLOW: u32 = 16;
/// They wait for the disk from so much that is not made up for …
const DEBT_MIN: u32 = 8 * QUICK_PER_SLOW;
/// … which then counts as this, and no more is remembered. Announced look-ups are quick: they must not end it in the
/// middle of a command, but now and then it is found out anew.
const DEBT_MAX: u32 = 256 * QUICK_PER_SLOW;

/// See the module's first lines. Readers may overwrite each other's counts: it is a guess.
#[derive(Default)]
pub(super) struct Slowness(AtomicU32);

impl Slowness {
    /// A look-up has taken so long.
    pub(super) fn count(&self, took: Duration) {
        self.note(took >= SLOW);
    }

    /// One has needed the disk, or not.
    pub(super) fn note(&self, is_slow: bool) {
        let debt = match (self.0.load(Relaxed), is_slow) {
            (debt @ ..DEBT_MIN, true) if debt + QUICK_PER_SLOW >= DEBT_MIN => DEBT_MAX,
            (debt, true) => DEBT_MAX.min(debt + QUICK_PER_SLOW),
            (0, false) => return,
            (DEBT_MIN, false) => 0,
            (debt, false) => debt - 1,
        };
        self.0.store(debt, Relaxed);
    }

    /// Whether look-ups have waited for the disk of late.
    pub(super) fn is_high(&self) -> bool {
        self.0.load(Relaxed) >= DEBT_MIN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_high_when_many_are_slow_and_not_for_ever() {
        let slowness = Slowness::default();
        let after = |count, one_slow_in: u32| {
            let took = |read| if read % one_slow_in == 0 { SLOW } else { SLOW / 8 };
            (1..=count).for_each(|read| slowness.count(took(read)));
            slowness.is_high()
        };
        assert!(!after(10_000, 30));
        assert!(after(100, 5) && after(100_000, 1) && after(1_000, u32::MAX));
        assert!(!after(DEBT_MAX, u32::MAX));
        assert!(after(8, 1) && after(2_000, u32::MAX), "a wide command has just met the disk");
        while after(1, u32::MAX) {}
        assert!(!after(1, 1), "one that waits for a processor does not bring it back");
    }
}
