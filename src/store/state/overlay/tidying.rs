//! What leaves the cache between commands, a little at a time: it may have gigabytes.

use super::Overlay;

/// Removed rows that leave at a time, besides as many as were removed since.
pub(super) const FORGOTTEN_ROWS: usize = 256;
/// So many places are looked at for dead rows at a time …
pub(super) const SWEPT_PLACES: usize = 1024;
/// … once the keys and values that have died are one of so many parts of the cache.
const PARTS_DEAD: u64 = 16;
/// So many bytes go at a time when its share has become smaller.
pub(super) const YIELDED_BYTES: usize = 1024 * 1024;

impl Overlay {
    /// Rows with so many bytes have died without being removed, as those of a bucket that was emptied.
    pub fn have_died(&mut self, bytes: u64) {
        self.dead_bytes = self.dead_bytes.saturating_add(bytes);
    }

    /// One step.
    pub fn tidy(&mut self, is_dead: impl Fn(&[u8]) -> bool) {
        self.forget_removed();
        if self.unswept.is_none() && self.is_worth_a_sweep() {
            (self.dead_bytes, self.unswept) = (0, Some(0));
            self.shelf.take();
        }
        if let Some(from) = self.unswept {
            let written = self.last_written();
            self.unswept = self.cache.get_mut().sweep(from, SWEPT_PLACES, written, is_dead);
        }
        if self.borrowed_bytes > 0 {
            self.borrowed_bytes = self.borrowed_bytes.saturating_sub(YIELDED_BYTES);
            self.shrink();
        }
    }

    /// Whether [`Overlay::tidy`] has more to do.
    #[must_use]
    pub fn is_untidy(&self) -> bool {
        !self.removed.is_empty()
            || self.unswept.is_some()
            || self.is_worth_a_sweep()
            || self.borrowed_bytes > 0
    }

    fn is_worth_a_sweep(&self) -> bool {
        self.dead_bytes > self.cache.borrow().bytes() as u64 / PARTS_DEAD
    }

    /// The store knows of them, and hardly any is asked for again.
    fn forget_removed(&mut self) {
        let (cache, most) =
            (self.cache.get_mut(), FORGOTTEN_ROWS + std::mem::take(&mut self.removals));
        for (batch, id) in self.removed.drain(self.removed.len().saturating_sub(most)..) {
            // Unless it has been written again, or has gone already.
            if cache.batch_at(id) == Some(batch) {
                cache.forget(id);
            }
        }
        if self.removed.is_empty() {
            self.removed.shrink_to_fit();
        }
    }
}
