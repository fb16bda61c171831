//! Tells background threads of a test to end, also when the test itself fails: a scope waits for its threads.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Not yet, until told or dropped.
pub(crate) struct Stop {
    told: AtomicBool,
    begun: Instant,
    beat: Duration,
}

impl Stop {
    /// Not yet.
    pub(crate) fn new() -> Stop {
        Stop::with_beat(Duration::ZERO)
    }

    /// The same, for threads that act once in so much time.
    pub(crate) fn with_beat(beat: Duration) -> Stop {
        Stop { told: AtomicBool::new(false), begun: Instant::now(), beat }
    }

    /// How long to rest. All go on at the same moment, so they meet each other however little they do.
    pub(crate) fn until_beat(&self) -> Duration {
        let past = self.begun.elapsed().as_nanos().checked_rem(self.beat.as_nanos());
        self.beat - Duration::from_nanos(past.unwrap_or(0) as u64)
    }

    /// Whether to end.
    pub(crate) fn told(&self) -> bool {
        self.told.load(Ordering::Relaxed)
    }

    /// For those who look at a flag.
    pub(crate) fn flag(&self) -> &AtomicBool {
        &self.told
    }

    /// To be held by who tells: tells when dropped.
    pub(crate) fn at_end(&self) -> StopAtEnd<'_> {
        StopAtEnd(self)
    }
}

/// See [`Stop::at_end`].
pub(crate) struct StopAtEnd<'a>(&'a Stop);

impl Drop for StopAtEnd<'_> {
    fn drop(&mut self) {
        self.0.told.store(true, Ordering::Relaxed);
    }
}
