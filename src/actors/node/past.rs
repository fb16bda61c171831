//! The last hour of this node, in memory: for charts, and for rates of the last minute.

use crate::net::message::{Activity, Latencies, Sample};
use crate::time::{MonoMillis, UnixMillis};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Between two samples.
pub(super) const STEP: Duration = Duration::from_secs(5);
const STEPS_IN_MINUTE: usize = 60 / STEP.as_secs() as usize;
const STEPS_IN_HOUR: usize = 60 * STEPS_IN_MINUTE;
/// Commands that wait as long as they are told to: their time says nothing of the node.
const WAITING: [&str; 11] = [
    "blmove",
    "blmpop",
    "blpop",
    "brpop",
    "brpoplpush",
    "bzmpop",
    "bzpopmax",
    "bzpopmin",
    "wait",
    "xread",
    "xreadgroup",
];

/// See the module's first line.
#[derive(Debug, Default)]
pub(super) struct Past {
    /// The counts since the start, at each step of the last minute.
    totals: VecDeque<(MonoMillis, Activity)>,
    pub(super) samples: VecDeque<Sample>,
}

/// What is read at each step.
pub(super) struct Reading {
    pub(super) now: MonoMillis,
    pub(super) time: UnixMillis,
    pub(super) totals: Activity,
    pub(super) memory_bytes: u64,
    pub(super) disk_bytes: u64,
}

impl Past {
    pub(super) fn note(&mut self, reading: Reading) {
        if let Some((then, before)) = self.totals.back() {
            let step = between(before, &reading.totals);
            self.samples.push_back(sample(&reading, &step, reading.now.since(*then)));
        }
        self.totals.push_back((reading.now, reading.totals));
        self.totals.drain(..self.totals.len().saturating_sub(STEPS_IN_MINUTE));
        self.samples.drain(..self.samples.len().saturating_sub(STEPS_IN_HOUR));
    }

    /// What has happened in about the last minute, and in how many seconds.
    pub(super) fn minute(&self, now: MonoMillis, totals: Activity) -> (Activity, f64) {
        let (activity, millis) = match self.totals.front() {
            Some((then, before)) => (between(before, &totals), now.since(*then)),
            None => (totals, now.0),
        };
        (activity, millis as f64 / 1_000.0)
    }
}

fn sample(reading: &Reading, step: &Activity, millis: u64) -> Sample {
    let rate = |count: u64| count as f32 * 1_000.0 / millis.max(1) as f32;
    let mib = |bytes: u64| u32::try_from(bytes >> 20).unwrap_or(u32::MAX);
    let prompt = step.commands.iter().filter(|(name, _)| !WAITING.contains(&name.as_str()));
    let prompt = prompt.map(|(_, times)| times).fold(Latencies::default(), Latencies::plus);
    Sample {
        time: reading.time,
        commands: rate(step.commands.values().map(Latencies::count).sum()),
        errors: rate(step.errors.values().sum()),
        p99_micros: prompt.quantile_micros(0.99),
        sync_p99_micros: step.syncs.quantile_micros(0.99),
        memory_mib: mib(reading.memory_bytes),
        disk_mib: mib(reading.disk_bytes),
    }
}

fn between(before: &Activity, now: &Activity) -> Activity {
    Activity {
        commands: grown(&before.commands, &now.commands, |now, before| now.minus(&before)),
        failures: grown(&before.failures, &now.failures, u64::saturating_sub),
        errors: grown(&before.errors, &now.errors, u64::saturating_sub),
        syncs: now.syncs.minus(&before.syncs),
    }
}

/// By how much those have grown that have.
fn grown<T: Copy + Default + PartialEq>(
    before: &BTreeMap<String, T>,
    now: &BTreeMap<String, T>,
    minus: fn(T, T) -> T,
) -> BTreeMap<String, T> {
    let growth = |(name, now): (&String, &T)| {
        let before = before.get(name).copied().unwrap_or_default();
        (before != *now).then(|| (name.clone(), minus(*now, before)))
    };
    now.iter().filter_map(growth).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each step brings 45 quick commands and 5 that wait; the only errors were at the start.
    fn reading(step: u64) -> Reading {
        let mut totals = Activity { errors: [("ERR".into(), 3)].into(), ..Activity::default() };
        totals.commands.entry("get".into()).or_default().0[0] = 45 * step;
        totals.commands.entry("blpop".into()).or_default().0[14] = 5 * step;
        let (now, time) = (MonoMillis(step * 5_000), UnixMillis(step));
        Reading { now, time, totals, memory_bytes: 0, disk_bytes: 0 }
    }

    #[test]
    fn it_keeps_an_hour_and_tells_of_a_minute() {
        let mut past = Past::default();
        (0..1_000).for_each(|step| past.note(reading(step)));
        let oldest = past.samples[0];
        assert_eq!((past.samples.len(), oldest.time), (720, UnixMillis(280)));
        assert_eq!((oldest.commands, oldest.errors, oldest.p99_micros), (10.0, 0.0, Some(99)));
        let Reading { now, totals, .. } = reading(1_000);
        let (minute, seconds) = past.minute(now, totals);
        assert_eq!((minute.commands["get"].count(), minute.errors.len(), seconds), (540, 0, 60.0));
    }
}
