//! For the log: what strangers can cause as often as they like is said once in a while.

use crate::lock::locked;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// Between two lines about the same kind of thing, or two rounds of them.
const PAUSE: Duration = Duration::from_secs(10);

/// Counts one kind of thing.
#[derive(Debug, Default)]
pub(crate) struct Seldom {
    /// Lines of a round behind its first.
    further: usize,
    round: Mutex<Round>,
}

#[derive(Debug, Default)]
struct Round {
    begun: Option<Instant>,
    /// Lines that it may still have.
    left: usize,
    unsaid: u64,
}

impl Seldom {
    pub(crate) const fn new() -> Self {
        Self::some(1)
    }

    /// With so many lines in a round.
    pub(crate) const fn some(lines: usize) -> Self {
        Self { further: lines - 1, round: Mutex::new(Round { begun: None, left: 0, unsaid: 0 }) }
    }

    /// It has happened again. `Some` if it is to be said now, with how often it went unsaid before.
    pub(crate) fn again(&self) -> Option<u64> {
        self.at(Instant::now())
    }

    /// It has happened so often, and is not said.
    pub(crate) fn unsaid(&self, times: u64) {
        locked(&self.round).unsaid += times;
    }

    fn at(&self, now: Instant) -> Option<u64> {
        let mut round = locked(&self.round);
        if round.begun.is_none_or(|begun| now.saturating_duration_since(begun) >= PAUSE) {
            (round.begun, round.left) = (Some(now), self.further);
        } else if round.left > 0 {
            round.left -= 1;
        } else {
            round.unsaid += 1;
            return None;
        }
        Some(std::mem::take(&mut round.unsaid))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thousand_times_are_two_lines() {
        let (seldom, begun) = (Seldom::default(), Instant::now());
        assert_eq!(seldom.at(begun), Some(0));
        assert!((1..1000).all(|millis| seldom.at(begun + Duration::from_millis(millis)).is_none()));
        assert_eq!(seldom.at(begun + PAUSE), Some(999));
        assert_eq!(seldom.at(begun + PAUSE * 2), Some(0));
    }

    #[test]
    fn a_round_may_have_several_lines() {
        let (seldom, begun) = (Seldom::some(2), Instant::now());
        assert_eq!([(); 3].map(|()| seldom.at(begun)), [Some(0), Some(0), None]);
        seldom.unsaid(5);
        assert_eq!([(); 3].map(|()| seldom.at(begun + PAUSE)), [Some(6), Some(0), None]);
    }
}
