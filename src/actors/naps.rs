//! Whether this process has stood still for so long that its peers may have given up their connections to it.

use crate::net::quic::Options;
use crate::time::MonoMillis;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

/// For so long after its start or a nap a node lets clients wait for its peers, milliseconds: longer than a dial that
/// was in vain and the pause behind it.
pub(super) const MEETING_MILLIS: u64 = 3_000;

/// See the module's first line.
#[derive(Debug, Default)]
pub(super) struct Naps {
    /// The last tick; 0 before the first.
    ticked: AtomicU64,
    woke: AtomicU64,
}

impl Naps {
    /// The process runs: whether it has just woken.
    pub(super) fn tick(&self, now: MonoMillis) -> bool {
        let woke = self.woke(now).0;
        let before = self.woke.swap(woke, SeqCst);
        self.ticked.store(now.0, SeqCst);
        woke != before
    }

    /// When the last one has ended, or the process has started. Clients' commands may run before the next tick.
    pub(super) fn woke(&self, now: MonoMillis) -> MonoMillis {
        // A connection may have been quiet for a while before.
        let Options { idle_timeout, keep_alive, .. } = Options::default();
        let (nap, ticked) =
            ((idle_timeout - keep_alive).as_millis() as u64, self.ticked.load(SeqCst));
        let is_waking = ticked > 0 && now.since(MonoMillis(ticked)) >= nap;
        if is_waking { now } else { MonoMillis(self.woke.load(SeqCst)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_long_pause_between_ticks_counts_and_is_known_before_the_next() {
        let naps = Naps::default();
        for (now, woke) in [(9_000, 0), (10_000, 0), (20_000, 20_000), (20_050, 20_000)] {
            assert_eq!(naps.woke(MonoMillis(now)), MonoMillis(woke));
            assert_eq!(naps.tick(MonoMillis(now)), now == woke);
        }
    }
}
