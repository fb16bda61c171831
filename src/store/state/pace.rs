//! The pace of compaction. Replicas of a group compact at the same moment, and on a busy machine clients wait while
//! they do, however nice the threads are. So it rests every few rows: the less, the more it was behind of late.

use super::options::LEVEL0_TABLES;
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
    /// With so many runs in level 0 there is no rest.
    runs_urgent: usize,
    /// The most that there were of late, and when.
    peak: Option<(usize, Instant)>,
    wrote_at: Option<Instant>,
}

impl Pacer {
    /// Of a store whose writes wait at so many runs.
    pub(super) fn new(pace: Pace, runs_max: usize) -> Self {
        Self { pace, runs_urgent: runs_max.saturating_sub(RUNS_SPARE), peak: None, wrote_at: None }
    }

    pub(super) fn writes(&mut self, now: Instant) {
        self.wrote_at = Some(now);
    }

    /// Level 0 has so many runs. `is_awaited`: something else cannot go on without compaction.
    pub(super) fn look(&mut self, runs: usize, is_awaited: bool, now: Instant) {
        let remembered = self.peak.map_or(0, |(peak, at)| {
            peak.saturating_sub((now - at).div_duration_f64(RUN_MEMORY) as usize)
        });
        if runs >= remembered {
            self.peak = Some((runs, now));
        }
        let all = self.runs_urgent.saturating_sub(LEVEL0_TABLES);
        let left = self.runs_urgent.saturating_sub(runs.max(remembered)).min(all);
        let rests = !is_awaited && self.wrote_at.is_some_and(|at| now - at < QUIET);
        let rest = if rests { REST_PER_WORK_MAX * left.pow(2) / all.max(1).pow(2) } else { 0 };
        self.pace.0.store(rest, Relaxed);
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
            [12, 12, 7, 4, 1, 0]
        );
        let later = |memories| rest(&mut pacer, 0, now + RUN_MEMORY * memories);
        assert_eq!([0, 2, 4, 5].map(later), [0, 1, 7, 12]);
        assert_eq!(rest(&mut Pacer::new(Pace::default(), 6), 0, now), 0, "no runs to spare");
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
