//! The pace of a thread that reads a whole replica: half of a processor at most, and much less while others want it.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::time::{Duration, Instant};

/// It works for so long at a time: a command may wait as long for the processor.
const SLICE: Duration = Duration::from_millis(1);
/// It rests so many times as long as it had to wait for a processor, which is short even on a machine that is full:
/// the scheduler favours a thread that has slept …
const REST_PER_WAIT: u32 = 40;
/// … but it has to end some day.
const REST_MAX: Duration = Duration::from_millis(40);

/// Of the thread that makes it.
pub(super) struct Pace {
    begun: Instant,
    /// Its second number is the nanoseconds for which the thread has waited on a run queue (the kernel's
    /// `Documentation/scheduler/sched-stats.rst`). Not every kernel has it.
    statistics: Option<File>,
    waited: Duration,
}

impl Pace {
    pub(super) fn new() -> Self {
        let statistics = File::open("/proc/thread-self/schedstat").ok();
        Self { begun: Instant::now(), statistics, waited: Duration::ZERO }
    }

    /// Rests if that is due, and says whether it was.
    pub(super) fn rest(&mut self) -> bool {
        let worked = self.begun.elapsed();
        if worked < SLICE {
            return false;
        }
        let waited = self.waited().unwrap_or_default();
        let lately = waited.saturating_sub(std::mem::replace(&mut self.waited, waited));
        std::thread::sleep(worked + (lately * REST_PER_WAIT).min(REST_MAX));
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
