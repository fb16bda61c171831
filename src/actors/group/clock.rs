//! The time that a leader stamps into entries.
//!
//! Expiry is judged by this *replicated* time alone. So it never runs backwards, a leader takes it from
//! the median of its voters' clocks (one node in the year 2099 must not expire every key), and while it
//! leads it lets it advance no faster and no slower than time really passes, but for a small part.
//!
//! Only clocks that are far ahead are followed at a leap, within seconds. The next leader would make that leap in any case, and it
//! would take from the life of all keys that were written until then.

use crate::time::{MonoMillis, UnixMillis};

/// While it leads, replicated time may gain or lose this part of the time that passed (one in …) …
const CATCH_UP_DIVISOR: u64 = 8;
/// … and gain this much besides in each stretch, milliseconds.
const CATCH_UP_SLACK_MILLIS: u64 = 5;
/// What passes is measured over a stretch of this length and not from stamp to stamp, which may be less
/// than a millisecond apart.
const STRETCH_MILLIS: u64 = 1_000;

/// So far may replicated time be from the voters' clocks before deadlines are told in the one and
/// kept in the other, milliseconds: less is how far clocks differ anyway.
pub(super) const APART_MILLIS: u64 = 1_000;
/// Clocks that are further ahead are followed so long after the last stamp that they agreed with, milliseconds. So a
/// busy group outlasts a moment of wrong clocks, and a native client that is refused meanwhile still has time.
const LEAP_MILLIS: u64 = 3_000;

/// See the module's first lines.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct StampClock {
    newest: UnixMillis,
    /// When that was reached here.
    reached: Option<MonoMillis>,
    /// Where the present stretch of a lead began, on both clocks.
    stretch: Option<(MonoMillis, UnixMillis)>,
    /// When a stamp of this lead was last not far behind the clocks.
    level_at: MonoMillis,
}

impl StampClock {
    /// A clock that stands at the newest time found in the replica's state.
    #[must_use]
    pub(super) fn new(replicated: UnixMillis) -> Self {
        Self { newest: replicated, ..Self::default() }
    }

    /// An entry with this time was applied here: never stamp less.
    pub(super) fn observe(&mut self, replicated: UnixMillis, now: MonoMillis) {
        let ahead = replicated.0.saturating_sub(self.newest.0);
        self.reach(replicated, now);
        if let Some((_, began)) = &mut self.stretch {
            // Time goes on from there, and does not wait until the stretch has come so far.
            began.0 = began.0.saturating_add(ahead);
        }
    }

    fn reach(&mut self, time: UnixMillis, now: MonoMillis) {
        if time > self.newest {
            (self.newest, self.reached) = (time, Some(now));
        }
    }

    /// The newest time that was stamped or applied here.
    pub(super) fn newest(&self) -> UnixMillis {
        self.newest
    }

    /// How far time has gone on under other leaders, if as slowly as it may.
    pub(super) fn at_least(&self, now: MonoMillis) -> UnixMillis {
        let idle = self.reached.map_or(0, |reached| now.since(reached));
        UnixMillis(self.newest.0.saturating_add(idle - idle / CATCH_UP_DIVISOR))
    }

    /// The replica no longer leads: the next lead starts from the voters' clocks again.
    pub(super) fn reset(&mut self) {
        self.stretch = None;
    }

    /// The time for an entry made now, or `None` while the voters' clocks are unknown.
    ///
    /// `median` is the median of the voters' clocks, as far as a majority of them is known.
    pub(super) fn stamp(
        &mut self,
        median: Option<UnixMillis>,
        now: MonoMillis,
    ) -> Option<UnixMillis> {
        let Some((since, began)) = self.stretch else {
            // The first stamp of a lead may jump: the group may have been idle, or down, for hours.
            return Some(self.leap(median?.max(self.at_least(now)), now));
        };
        let passed = now.since(since);
        let steady = began.0.saturating_add(passed);
        let part = passed / CATCH_UP_DIVISOR;
        let most = steady.saturating_add(part + CATCH_UP_SLACK_MILLIS);
        // With no median (a partition), time goes on by itself.
        let wanted = median.map_or(steady, |median| median.0);
        if wanted <= most.saturating_add(APART_MILLIS) {
            self.level_at = now;
        } else if now.since(self.level_at) >= LEAP_MILLIS {
            return Some(self.leap(UnixMillis(wanted), now));
        }
        let stamp = wanted.min(most).max(steady - part);
        self.reach(UnixMillis(stamp), now);
        if passed >= STRETCH_MILLIS {
            self.stretch = Some((now, self.newest));
        }
        Some(self.newest)
    }

    fn leap(&mut self, to: UnixMillis, now: MonoMillis) -> UnixMillis {
        self.reach(to, now);
        (self.stretch, self.level_at) = (Some((now, self.newest)), now);
        self.newest
    }

    /// Replicated time now: what would be stamped.
    pub(super) fn read(&self, median: Option<UnixMillis>, now: MonoMillis) -> Option<UnixMillis> {
        let mut copy = *self;
        copy.stamp(median, now)
    }

    /// How far replicated time is ahead of the voters' clocks, milliseconds; 0 if they agree, more
    /// or less, or are about to be followed.
    ///
    /// Clocks that were wrong and are set right leave it ahead for hours. People mean
    /// the clocks when they say when a key is to expire.
    pub(super) fn ahead(&self, median: UnixMillis, now: MonoMillis) -> i64 {
        let time = self.read(Some(median), now).unwrap_or(median);
        let ahead = time.0.cast_signed().saturating_sub(median.0.cast_signed());
        if ahead > APART_MILLIS.cast_signed() { ahead } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> MonoMillis {
        MonoMillis(millis)
    }

    #[test]
    fn unknown_clocks_stamp_nothing_at_the_start_of_a_lead() {
        let mut clock = StampClock::new(UnixMillis(1_000));
        assert_eq!(clock.stamp(None, at(5)), None);
        assert_eq!(clock.stamp(Some(UnixMillis(9_000)), at(6)), Some(UnixMillis(9_000)));
    }

    #[test]
    fn time_never_runs_backwards() {
        let mut clock = StampClock::new(UnixMillis(5_000));
        assert_eq!(clock.stamp(Some(UnixMillis(4_000)), at(0)), Some(UnixMillis(5_000)));
        let mut newest = UnixMillis(5_000);
        for (millis, median) in [(10, 3_000), (11, 9_000), (12, 100), (5_000, 0), (5_000, 1)] {
            let stamp = clock.stamp(Some(UnixMillis(median)), at(millis)).unwrap();
            assert!(stamp >= newest, "{stamp} after {newest}");
            newest = stamp;
        }
        clock.observe(UnixMillis(70_000), at(5_000));
        assert!(clock.stamp(Some(UnixMillis(6_000)), at(5_001)) >= Some(UnixMillis(70_000)));
    }

    #[test]
    fn time_goes_on_although_the_voters_clocks_are_behind() {
        let mut clock = StampClock::new(UnixMillis(50_000));
        clock.stamp(Some(UnixMillis(4_000)), at(0));
        for millis in 1..8_000 {
            let stamp = clock.stamp(Some(UnixMillis(4_000 + millis)), at(millis)).unwrap();
            let least = 50_000 + millis - millis.div_ceil(8);
            assert!(stamp.0 >= least && stamp.0 <= least + 8, "{stamp} after {millis} ms");
        }
        clock.observe(UnixMillis(90_000), at(7_999));
        assert!(clock.stamp(Some(UnixMillis(4_000)), at(7_999)) >= Some(UnixMillis(90_000)));
        assert!(clock.stamp(Some(UnixMillis(4_000)), at(8_079)) >= Some(UnixMillis(90_060)));
    }

    #[test]
    fn time_goes_on_between_two_leads_although_the_clocks_are_behind() {
        let median = Some(UnixMillis(4_000));
        let mut follower = StampClock::new(UnixMillis(40_000));
        follower.observe(UnixMillis(50_000), at(1_000));
        follower.observe(UnixMillis(50_000), at(7_000));
        assert_eq!(follower.stamp(median, at(9_000)), Some(UnixMillis(57_000)));
        follower.reset();
        assert_eq!(follower.stamp(median, at(17_000)), Some(UnixMillis(64_000)));
    }

    #[test]
    fn many_stamps_gain_no_more_than_few() {
        let mut clock = StampClock::new(UnixMillis(0));
        clock.stamp(Some(UnixMillis(1_000)), at(0));
        let mut newest = UnixMillis(0);
        for millis in 0..=900 {
            newest = clock.stamp(Some(UnixMillis(u64::MAX)), at(millis)).unwrap();
        }
        assert_eq!(newest, UnixMillis(1_000 + 900 + 112 + 5));
    }

    #[test]
    fn a_clock_that_jumps_ahead_is_followed_slowly() {
        let mut clock = StampClock::new(UnixMillis(0));
        clock.stamp(Some(UnixMillis(1_000)), at(0));
        let year_2099 = UnixMillis(4_070_908_800_000);
        assert_eq!(clock.stamp(Some(year_2099), at(80)), Some(UnixMillis(1_000 + 80 + 10 + 5)));
    }

    #[test]
    fn clocks_that_stay_ahead_are_followed_at_a_leap() {
        let hour = 3_600_000;
        let stamp = |clock: &mut StampClock, millis, ahead| {
            clock.stamp(Some(UnixMillis(millis + ahead)), at(millis)).unwrap().0 - millis
        };
        let mut busy = StampClock::default();
        assert_eq!(stamp(&mut busy, 10_000, 0), 0);
        let mut idle = busy;
        assert!(stamp(&mut busy, 12_000, hour) < APART_MILLIS);
        assert_eq!(stamp(&mut busy, 15_000, 0), 0, "they did not stay");
        assert!(stamp(&mut busy, 14_999 + LEAP_MILLIS, hour) < APART_MILLIS);
        assert_eq!(stamp(&mut busy, 15_000 + LEAP_MILLIS, hour), hour);
        assert_eq!(stamp(&mut busy, 15_001 + LEAP_MILLIS, hour), hour);
        assert_eq!(stamp(&mut idle, 60_000, hour), hour);
    }

    #[test]
    fn a_partitioned_leader_goes_on_by_elapsed_time() {
        let mut clock = StampClock::new(UnixMillis(0));
        clock.stamp(Some(UnixMillis(1_000)), at(0));
        assert_eq!(clock.stamp(None, at(40)), Some(UnixMillis(1_040)));
    }

    #[test]
    fn how_far_time_is_ahead_is_told_only_where_clocks_were_wrong() {
        let mut clock = StampClock::new(UnixMillis(7_200_000));
        assert_eq!(clock.ahead(UnixMillis(5_000), at(0)), 7_195_000);
        assert_eq!(clock.ahead(UnixMillis(7_199_500), at(0)), 0, "as far as clocks differ");
        clock.stamp(Some(UnixMillis(5_000)), at(0));
        // It loses an eighth of what passes.
        assert_eq!(clock.read(Some(UnixMillis(13_000)), at(8_000)), Some(UnixMillis(7_207_000)));
        assert_eq!(clock.ahead(UnixMillis(13_000), at(8_000)), 7_194_000);
        // The other way round: the clocks were behind while it led.
        let mut clock = StampClock::new(UnixMillis(0));
        clock.stamp(Some(UnixMillis(1_000)), at(0));
        assert_eq!(clock.ahead(UnixMillis(7_201_000), at(0)), 0, "it will be level with them");
    }
}
