//! The pace of a thread that reads a whole replica: half of a processor at most, and much less while others want it.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::time::{Duration, Instant};

/// How far a reader stands back.
#[derive(Clone, Copy)]
pub(super) struct Manner {
    /// It works for so long at a time: a command may wait as long for the processor.
    slice: Duration,
    /// It rests so many times as long as it had to wait for a processor, which is short even on a machine that is
    /// full: the scheduler favours a thread that has slept …
    rest_per_wait: u32,
    /// … but it has to end some day.
    rest_max: Duration,
}

impl Manner {
    /// `eraftctl verify` gives each group only so much time.
    pub(super) const COMPARING: Self = Self {
        slice: Duration::from_millis(2),
        rest_per_wait: 14,
        rest_max: Duration::from_millis(50),
    };
    /// What a backup reads is also sent and written, and it has no deadline.
    pub(super) const SAVING: Self = Self {
        slice: Duration::from_millis(1),
        rest_per_wait: 40,
        rest_max: Duration::from_millis(40),
    };
}

/// Of the thread that makes it.
pub(super) struct Pace {
    manner: Manner,
    begun: Instant,
    /// Its second number is the nanoseconds for which the thread has waited on a run queue (the kernel's
    /// `Documentation/scheduler/sched-stats.rst`). Not every kernel has it.
    statistics: Option<File>,
    waited: Duration,
}

impl Pace {
    pub(super) fn new(manner: Manner) -> Self {
        let statistics = File::open("/proc/thread-self/schedstat").ok();
        Self { manner, begun: Instant::now(), statistics, waited: Duration::ZERO }
    }

    /// Rests if that is due, and says whether it was.
    pub(super) fn rest(&mut self) -> bool {
        let (Manner { slice, rest_per_wait, rest_max }, worked) =
            (self.manner, self.begun.elapsed());
        if worked < slice {
            return false;
        }
        let waited = self.waited().unwrap_or_default();
        let lately = waited.saturating_sub(std::mem::replace(&mut self.waited, waited));
        std::thread::sleep(worked + (lately * rest_per_wait).min(rest_max));
        self.begin();
        true
    }

    /// What the thread did last was no work.
    pub(super) fn begin(&mut self) {
        self.begun = Instant::now();
    }

    fn waited(&self) -> Option<Duration> {
        let mut line = [0; 64];
        let length = self.statistics.as_ref()?.read_at(&mut line, 0).ok()?;
        let nanos = str::from_utf8(&line[..length]).ok()?.split(' ').nth(1)?;
        nanos.parse().ok().map(Duration::from_nanos)
    }
}
