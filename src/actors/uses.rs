//! When and how often this node's clients have used keys, for OBJECT IDLETIME and FREQ.
//!
//! Kept with the keys it would make each read a write. So it is a count-min sketch (Cormode and Muthukrishnan,
//! 2005) of a fixed size: a key shares each of its two cells with others, and the quieter one speaks for it. A key
//! may so seem more used than it is, but never idle when it is not.

use crate::time::MonoMillis;
use foldhash::quality::RandomState;
use smallvec::SmallVec;
use std::hash::BuildHasher;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

const CELLS: usize = 1 << 16;
const TOUCHED_MAX: usize = 16;
/// Counts are halved so often.
const HALF_LIFE_SECONDS: u32 = 600;

/// See the module's first lines.
#[derive(Debug)]
pub(super) struct Uses {
    hasher: RandomState,
    cells: Box<[Cell]>,
    /// Seconds since the node began.
    now: AtomicU32,
}

/// Hashes of keys whose use is still to be counted. In one short loop the processor waits for their cells together.
#[derive(Debug, Default)]
pub(super) struct Touched(SmallVec<[u32; TOUCHED_MAX]>);

/// Threads do not wait for each other: of two uses at the same moment one may go uncounted.
#[derive(Debug, Default)]
struct Cell {
    last: AtomicU32,
    count: AtomicU32,
}

impl Cell {
    fn count_at(&self, now: u32) -> u32 {
        let halvings =
            (now / HALF_LIFE_SECONDS).saturating_sub(self.last.load(Relaxed) / HALF_LIFE_SECONDS);
        self.count.load(Relaxed).unbounded_shr(halvings)
    }
}

impl Default for Uses {
    fn default() -> Self {
        let cells = (0..CELLS).map(|_| Cell::default()).collect();
        Self { hasher: RandomState::default(), cells, now: AtomicU32::new(0) }
    }
}

impl Uses {
    /// The time is told now and then, so that no command has to ask for it.
    pub(super) fn tick(&self, now: MonoMillis) {
        self.now.store((now.0 / 1_000) as u32, Relaxed);
    }

    /// A key is used. That counts from the next [`Uses::settle`] on, or sooner.
    pub(super) fn touch(&self, key: &[u8], touched: &mut Touched) {
        if touched.0.len() == TOUCHED_MAX {
            self.settle(touched);
        }
        touched.0.push(self.hash(key));
    }

    pub(super) fn settle(&self, touched: &mut Touched) {
        let now = self.now.load(Relaxed);
        for hash in touched.0.drain(..) {
            for cell in self.cells_of(hash) {
                cell.count.store(cell.count_at(now).saturating_add(1), Relaxed);
                cell.last.store(now, Relaxed);
            }
        }
    }

    /// Seconds since a key was used, or the node began; and how often it was of late.
    pub(super) fn of(&self, key: &[u8]) -> [u64; 2] {
        let (now, [one, other]) = (self.now.load(Relaxed), self.cells_of(self.hash(key)));
        let last = one.last.load(Relaxed).min(other.last.load(Relaxed));
        [now.saturating_sub(last), one.count_at(now).min(other.count_at(now))].map(u64::from)
    }

    fn hash(&self, key: &[u8]) -> u32 {
        self.hasher.hash_one(key) as u32
    }

    /// Two that are near each other, for the processor's cache.
    fn cells_of(&self, hash: u32) -> [&Cell; 2] {
        let hash = hash as usize;
        let first = hash % CELLS;
        [first, first ^ (1 + hash / CELLS % 7)].map(|place| &self.cells[place])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uses_are_counted_and_fade() {
        let (uses, mut touched) = (Uses::default(), Touched::default());
        uses.tick(MonoMillis(5_000));
        assert_eq!(uses.of(b"key"), [5, 0]);
        (0..100).for_each(|_| uses.touch(b"key", &mut touched));
        uses.settle(&mut touched);
        assert_eq!(uses.of(b"key"), [0, 100]);
        uses.tick(MonoMillis(1_205_000));
        assert_eq!(uses.of(b"key"), [1_200, 25]);
        uses.tick(MonoMillis(100_000_000));
        uses.touch(b"key", &mut touched);
        uses.settle(&mut touched);
        assert_eq!(uses.of(b"key"), [0, 1]);
    }
}
