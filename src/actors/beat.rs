//! When regular work is done: on all nodes at the same moments of their clocks. An idle node's cost is that of
//! waking up, and so it wakes once for all its timers, and once for the pulses of all its peers.
//!
//! Nothing but the cost depends on the clocks being right.

use crate::limits;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

/// The next moment at which pulses are sent.
pub(crate) fn next() -> Instant {
    let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Instant::now() + left(wall)
}

/// Ticks once in each period, which should be some whole [`limits::TICK`]s.
pub(crate) fn every(period: Duration) -> Interval {
    let mut interval = interval_at(next() + period, period);
    interval.set_missed_tick_behavior(MissedTickBehavior::Skip);
    interval
}

fn left(wall: Duration) -> Duration {
    let period = limits::TICK * limits::PULSE_TICKS;
    period - Duration::from_nanos((wall.as_nanos() % period.as_nanos()) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_that_start_at_any_time_keep_the_same_beat() {
        for (now, next) in [(0, 100), (1, 100), (99, 100), (86_400_130, 86_400_200)] {
            let now = Duration::from_millis(now);
            assert_eq!(now + left(now), Duration::from_millis(next));
        }
    }
}
