//! For the log: what strangers can cause as often as they like is said once in a while.

use crate::lock::locked;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// Between two lines about the same kind of thing.
const PAUSE: Duration = Duration::from_secs(10);

/// Counts one kind of thing.
#[derive(Debug, Default)]
pub(crate) struct Seldom(Mutex<(Option<Instant>, u64)>);

impl Seldom {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new((None, 0)))
    }

    /// It has happened again. `Some` if it is to be said now, with how often it went unsaid before.
    pub(crate) fn again(&self) -> Option<u64> {
        self.at(Instant::now())
    }

    fn at(&self, now: Instant) -> Option<u64> {
        let mut state = locked(&self.0);
        let (said, unsaid) = *state;
        if said.is_some_and(|said| now.saturating_duration_since(said) < PAUSE) {
            state.1 += 1;
            return None;
        }
        *state = (Some(now), 0);
        Some(unsaid)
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
}
