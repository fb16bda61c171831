//! The pace of compaction. Replicas of a group compact at the same moment, and on a busy machine clients wait while
//! they do, however nice the threads are. So it rests every few rows: the less, the more it was behind of late.
//!
//! When it is far behind, writes are slowed instead. A merge may take longer than a client waits, and level 0 gets no
//! room before its end: so the room that is left has to last until then.

use super::options::LEVEL0_TABLES;
use super::store::FILLING_MAX;
use nix::time::ClockId;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// While it is not behind, it rests so many times as long as it works.
const REST_PER_WORK_MAX: usize = 12;
/// So many runs before writes would wait for it, it rests no more.
const RUNS_SPARE: usize = 2;
/// The runs that level 0 has had are forgotten, one in this time. A merge takes them all away, and the levels below
/// have that work still to do.
const RUN_MEMORY: Duration = Duration::from_secs(10);
/// It is in nobody's way when nothing was written for so long.
const QUIET: Duration = Duration::from_secs(6);
/// It rests so long at a time at most: it may be wanted meanwhile.
const REST_MAX: Duration = Duration::from_millis(20);
/// The log tells when the overlays take so long to fill, and so often at most.
const FILLING_TOLD: Duration = Duration::from_secs(10);
const TOLD_EVERY: Duration = Duration::from_secs(60);

/// How long to rest for each moment of work; not at all at first. Cloning gives another handle.
#[derive(Clone, Debug, Default)]
pub(super) struct Pace(Arc<AtomicUsize>);

impl Pace {
    /// Rests for what this thread has done since [`worked`] said `since`, which is now afterwards.
    pub(super) fn rest(&self, since: &mut Duration) {
        let before = std::mem::replace(since, worked());
        let rest = since.saturating_sub(before) * self.0.load(Relaxed) as u32;
        std::thread::sleep(rest.min(REST_MAX));
    }
}

/// The processor time of this thread.
pub(super) fn worked() -> Duration {
    ClockId::CLOCK_THREAD_CPUTIME_ID.now().map(Duration::from).unwrap_or_default()
}

/// Sets the pace, for the thread that writes.
#[derive(Debug)]
pub(super) struct Pacer {
    pace: Pace,
    runs_max: usize,
    /// The most that there were of late, and when.
    peak: Option<(usize, Instant)>,
    wrote_at: Option<Instant>,
    told_at: Option<Instant>,
}

impl Pacer {
    /// Of a store whose writes wait at so many runs.
    pub(super) fn new(pace: Pace, runs_max: usize) -> Self {
        Self { pace, runs_max, peak: None, wrote_at: None, told_at: None }
    }

    pub(super) fn writes(&mut self, now: Instant) {
        self.wrote_at = Some(now);
    }

    /// Level 0 has so many runs. `is_awaited`: something else cannot go on without compaction. Gives the
    /// [time for the overlays to fill](super::StateStore::filling_time).
    pub(super) fn look(&mut self, runs: usize, is_awaited: bool, now: Instant) -> Duration {
        let remembered = self.peak.map_or(0, |(peak, at)| {
            peak.saturating_sub((now - at).div_duration_f64(RUN_MEMORY) as usize)
        });
        if runs >= remembered {
            self.peak = Some((runs, now));
        }
        let filling = self.slowing(runs, runs.max(remembered));
        let runs_urgent = self.runs_max.saturating_sub(RUNS_SPARE);
        let all = runs_urgent.saturating_sub(LEVEL0_TABLES);
        let left = runs_urgent.saturating_sub(runs.max(remembered)).min(all);
        let is_written = self.wrote_at.is_some_and(|at| now - at < QUIET);
        let rests = is_written && !is_awaited && filling.is_zero();
        let rest = if rests { REST_PER_WORK_MAX * left.pow(2) / all.max(1).pow(2) } else { 0 };
        self.pace.0.store(rest, Relaxed);
        filling
    }

    /// Whether the log should tell now that the overlays take so long to fill.
    pub(super) fn tells(&mut self, filling: Duration, now: Instant) -> bool {
        let tells = filling >= FILLING_TOLD && self.told_at.is_none_or(|at| now - at >= TOLD_EVERY);
        if tells {
            self.told_at = Some(now);
        }
        tells
    }

    /// Writes are slowed from two thirds of all runs on, and sooner if there were more of late: twice as much with each.
    fn slowing(&self, runs: usize, most: usize) -> Duration {
        let behind = (runs + most).div_ceil(2);
        if runs <= LEVEL0_TABLES || behind < self.runs_max * 2 / 3 {
            return Duration::ZERO;
        }
        FILLING_MAX / (1 << self.runs_max.saturating_sub(behind))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rest after a write at this time, with so many runs.
    fn rest(pacer: &mut Pacer, runs: usize, now: Instant) -> usize {
        pacer.writes(now);
        pacer.look(runs, false, now);
        pacer.pace.0.load(Relaxed)
    }

    #[test]
    fn it_rests_less_as_it_falls_behind_and_more_again_by_and_by() {
        let (mut pacer, now) = (Pacer::new(Pace::default(), 11), Instant::now());
        assert_eq!(
            [0, 4, 5, 6, 7, 9].map(|runs| rest(&mut pacer, runs, now)),
            [12, 12, 7, 4, 0, 0]
        );
        let later = |memories| rest(&mut pacer, 0, now + RUN_MEMORY * memories);
        assert_eq!([0, 2, 4, 5].map(later), [0, 1, 7, 12]);
        assert_eq!(rest(&mut Pacer::new(Pace::default(), 6), 0, now), 0, "no runs to spare");
    }

    #[test]
    fn writes_are_slowed_as_level_0_fills_and_sooner_when_it_was_full() {
        let millis = |runs_max, runs: &[usize]| {
            let (mut pacer, now) = (Pacer::new(Pace::default(), runs_max), Instant::now());
            Vec::from_iter(runs.iter().map(|runs| pacer.look(*runs, false, now).as_millis()))
        };
        assert_eq!(millis(11, &[6, 7, 8, 10, 11, 12]), [0, 1_250, 2_500, 10_000, 20_000, 20_000]);
        assert_eq!(millis(11, &[11, 4, 5, 6]), [20_000, 0, 2_500, 5_000]);
        assert_eq!(millis(6, &[4, 5, 6, 4]), [0, 10_000, 20_000, 0]);
    }

    #[test]
    fn the_log_tells_of_much_slowing_once_a_minute() {
        let (mut pacer, now) = (Pacer::new(Pace::default(), 11), Instant::now());
        let tells = |(filling, later)| pacer.tells(filling, now + Duration::from_secs(later));
        let looks =
            [(FILLING_TOLD / 2, 0), (FILLING_TOLD, 1), (FILLING_MAX, 60), (FILLING_MAX, 61)];
        assert_eq!(looks.map(tells), [false, true, false, true]);
    }

    #[test]
    fn it_does_not_rest_while_it_is_awaited_or_nobody_writes() {
        let (mut pacer, now) = (Pacer::new(Pace::default(), 11), Instant::now());
        for (is_awaited, then) in [(true, now), (false, now + QUIET)] {
            assert_eq!(rest(&mut pacer, 0, now), REST_PER_WORK_MAX);
            pacer.look(0, is_awaited, then);
            assert_eq!(pacer.pace.0.load(Relaxed), 0);
        }
    }
}
