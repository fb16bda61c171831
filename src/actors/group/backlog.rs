//! For how long entries have waited to be applied here. A replica acknowledges what its log has, however far its state
//! is behind, so nothing in Raft tells.
//!
//! It counts ticks: time in which the process stood still is none.

use crate::ids::Index;
use crate::limits;
use std::collections::VecDeque;

/// An observer whose entries have waited for so many ticks leaves reads to the leader.
const LATE_TICKS: usize = 7;
/// A replica whose entries have waited for so many had better not lead: it would answer nobody.
const BEHIND_TICKS: usize = 40;
/// A leader whose entries have waited for so many takes no more writes: half the time of a request. Clients that give
/// up and try again would else pile up work for minutes, which no restart removes.
const SWAMPED_TICKS: usize =
    (limits::REQUEST_TIMEOUT.as_millis() / limits::TICK.as_millis() / 2) as usize;
const _: () = assert!(LATE_TICKS <= BEHIND_TICKS && BEHIND_TICKS <= SWAMPED_TICKS);

/// What there was to apply at each of the last ticks, as far as it is not applied; rising.
#[derive(Debug, Default)]
pub(super) struct Backlog(VecDeque<Index>);

impl Backlog {
    /// Entries up to `due` are to be applied by now.
    pub(super) fn tick(&mut self, due: Index, applied: Index) {
        // Those of a lost lead may never be.
        self.0.iter_mut().for_each(|earlier| *earlier = due.min(*earlier));
        self.0.push_back(due);
        self.0.drain(..self.0.len().saturating_sub(SWAMPED_TICKS));
        self.applied(applied);
    }

    pub(super) fn applied(&mut self, applied: Index) {
        while self.0.front().is_some_and(|due| *due <= applied) {
            self.0.pop_front();
        }
    }

    /// See [`LATE_TICKS`].
    pub(super) fn is_late(&self) -> bool {
        self.0.len() >= LATE_TICKS
    }

    /// See [`BEHIND_TICKS`].
    pub(super) fn is_behind(&self) -> bool {
        self.0.len() >= BEHIND_TICKS
    }

    /// See [`SWAMPED_TICKS`].
    pub(super) fn is_swamped(&self) -> bool {
        self.0.len() >= SWAMPED_TICKS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_the_age_of_the_oldest_that_counts_and_not_their_number() {
        let after = |late: u64| {
            let mut backlog = Backlog::default();
            for tick in 1_000..2_000 {
                backlog.tick(Index(tick * 1_000), Index((tick - late) * 1_000));
            }
            (backlog.is_behind(), backlog.is_swamped())
        };
        assert_eq!([39, 40, 100].map(after), [(false, false), (true, false), (true, true)]);
    }

    #[test]
    fn entries_that_were_cut_off_are_not_waited_for() {
        let mut backlog = Backlog::default();
        (0..SWAMPED_TICKS).for_each(|_| backlog.tick(Index(9), Index(5)));
        backlog.tick(Index(5), Index(5));
        assert!(!backlog.is_behind());
    }
}
