//! Says on stderr now and then how far long work is.

use crate::answer::say;
use std::fmt::Display;
use std::time::Duration;
use tokio::time::Instant;

/// Between two words.
pub(crate) const WORD: Duration = Duration::from_secs(5);

/// See the module's first lines.
#[derive(Debug)]
pub(crate) struct Progress {
    /// All of it, in bytes or keys, if only about.
    length: u64,
    begun: Instant,
    told: Instant,
}

impl Progress {
    pub(crate) fn new(length: u64) -> Self {
        let now = Instant::now();
        Self { length, begun: now, told: now }
    }

    /// So much is done; `what` comes of them.
    pub(crate) fn tell(&mut self, position: u64, what: impl Display) {
        if self.told.elapsed() < WORD {
            return;
        }
        self.told = Instant::now();
        let part = (position as f64 / self.length.max(1) as f64).min(0.99);
        let left = self.begun.elapsed().mul_f64((1.0 - part) / part.max(0.001));
        say(&format!("{:.0} %, {what}, about {} s left", part * 100.0, left.as_secs()));
    }
}
