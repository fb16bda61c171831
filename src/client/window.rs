//! How many of the commands that are not settled go into the next attempt.
//!
//! A node gives the replies that it has after a while, and drops those that reach it later. If each attempt asked for all
//! the rest, large replies would be sent to it again and again, each time behind the copies before.

use crate::limits::FRAME_BYTES_MAX;

/// Where less than half a frame has come, an attempt asks for replies of about so many bytes.
const REPLIES_BYTES: usize = 16 * 1024 * 1024;

/// See the module's first lines.
pub(super) struct Window(usize);

impl Window {
    pub(super) const ALL: Self = Self(usize::MAX);

    /// How many of so many are sent; one at least.
    pub(super) fn of(&self, open: usize) -> usize {
        self.0.min(open)
    }

    /// An attempt has settled so many commands, by an answer of so many bytes.
    pub(super) fn note(&mut self, settled: usize, bytes: usize) {
        self.0 = if settled == 0 {
            // The group of the first ones may be away.
            self.0.saturating_mul(2)
        } else if bytes >= FRAME_BYTES_MAX / 2 {
            Self::ALL.0
        } else {
            (REPLIES_BYTES / (bytes / settled).max(1)).max(1)
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_replies_that_come_slowly_make_attempts_small() {
        let mut window = Window::ALL;
        let mut after = |settled, bytes| {
            window.note(settled, bytes);
            window.of(1_000)
        };
        assert_eq!([after(0, 0), after(5, 5_000), after(9, 63 << 20)], [1_000; 3]);
        assert_eq!([after(3, 21 << 20), after(0, 0), after(1, 30 << 20)], [2, 4, 1]);
        assert_eq!(after(1, 10), 1_000);
    }
}
