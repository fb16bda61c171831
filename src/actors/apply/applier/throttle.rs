//! While compaction is far behind, entries are applied no faster than the store asks. So clients wait a little for each
//! of them, and not all at once for a merge that may take longer than they do.

use crate::time::MonoMillis;

/// What is over the rate by so many milliseconds is not worth a pause …
const SLACK_MILLIS: u64 = 10;
/// … and none is longer than this, however large an entry was.
const PAUSE_MILLIS_MAX: u64 = 2_000;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Throttle {
    /// Bytes that were made ahead of their time.
    owed: u64,
    /// All that were made when it was asked last, and when that was.
    seen: (u64, MonoMillis),
    is_shut: bool,
}

impl Throttle {
    /// Whether more may be applied, with so many bytes of rows made so far, at so many in a millisecond.
    pub(super) fn admits(&mut self, made: u64, rate: Option<u64>, now: MonoMillis) -> bool {
        let (before, then) = std::mem::replace(&mut self.seen, (made, now));
        let rate = rate.unwrap_or(0);
        let owed = self.owed.saturating_sub(rate * now.since(then)) + made.saturating_sub(before);
        self.owed = owed.min(rate * PAUSE_MILLIS_MAX);
        self.is_shut = self.owed > rate * SLACK_MILLIS;
        !self.is_shut
    }

    /// For how many milliseconds its last answer has been no.
    pub(super) fn shut_for(&self, now: MonoMillis) -> Option<u64> {
        self.is_shut.then(|| now.since(self.seen.1))
    }

    /// Whether it has just said no.
    pub(super) fn is_shut(&self) -> bool {
        self.is_shut
    }
}
