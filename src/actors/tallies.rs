//! What a node counts, for INFO and for the metrics: since the node began, or CONFIG RESETSTAT.

use crate::actors::metrics;
use crate::kv::parse::Resolved;
use crate::kv::spec::Spec;
use crate::kv::{End, Reply};
use crate::lock::locked;
use ::metrics::Histogram;
use bytes::Bytes;
use smallvec::SmallVec;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// A number of the whole node.
#[derive(Clone, Copy, Debug)]
pub(super) enum Counter {
    Connections,
    RejectedConnections,
    Commands,
    BytesIn,
    BytesOut,
    Reads,
    Writes,
    /// Buffers of replies that grew beyond what a connection keeps, and that were given back.
    BuffersGrown,
    BuffersShrunk,
    /// Bytes of Raft's messages and of snapshots.
    ReplicatedIn,
    ReplicatedOut,
    SnapshotsSent,
    Hits,
    Misses,
    ExpiredKeys,
    ExpiredFields,
    SweepsCut,
    /// The time of the entries in which something expired.
    ExpiryNanos,
    /// See [`super::cycles`].
    Cycles,
    CycleNanos,
    CycleNanosMax,
    CycleCommandsMax,
    /// The time of the cycles that took commands.
    CommandNanos,
    /// The time of the warden's ticks.
    TickNanos,
    Errors,
    DeniedLogins,
    DeniedCommands,
    DeniedKeys,
    DeniedChannels,
}

const COUNTERS: usize = Counter::DeniedChannels as usize + 1;
/// A part of each count. Threads add to different ones, and so leave each other's caches alone.
#[repr(align(128))]
struct Stripe([AtomicU64; COUNTERS]);
const STRIPES: usize = 32;
static COUNTS: [Stripe; STRIPES] =
    [const { Stripe([const { AtomicU64::new(0) }; COUNTERS]) }; STRIPES];
static THREADS: AtomicUsize = AtomicUsize::new(0);
thread_local! {
    static OWN: &'static Stripe = &COUNTS[THREADS.fetch_add(1, Relaxed) % STRIPES];
}
/// Each count as it was a second ago, and by how much it had grown then.
static RATES: Mutex<[(u64, f64); COUNTERS]> = Mutex::new([(0, 0.0); COUNTERS]);

impl Counter {
    pub(super) fn add(self, more: usize) {
        self.add_some(more as u64);
    }

    /// For what is often nothing.
    pub(super) fn add_some(self, more: u64) {
        if more > 0 {
            OWN.with(|own| own.0[self as usize].fetch_add(more, Relaxed));
        }
    }

    pub(super) fn add_time(self, more: Duration) {
        self.add_some(more.as_nanos() as u64);
    }

    pub(super) fn raise_to(self, least: u64) {
        let only = &COUNTS[STRIPES - 1].0[self as usize];
        if only.load(Relaxed) < least {
            only.fetch_max(least, Relaxed);
        }
    }

    pub(super) fn get(self) -> u64 {
        sum(self as usize)
    }

    pub(super) fn per_second(self) -> f64 {
        locked(&RATES)[self as usize].1
    }
}

fn sum(counter: usize) -> u64 {
    COUNTS.iter().map(|stripe| stripe.0[counter].load(Relaxed)).sum()
}

/// So much time has passed since the rates were last worked out.
pub(super) fn sample(passed: Duration) {
    for (counter, (before, rate)) in locked(&RATES).iter_mut().enumerate() {
        let now = sum(counter);
        (*before, *rate) = (now, now.saturating_sub(*before) as f64 / passed.as_secs_f64());
    }
}

/// Each doubling of microseconds has 2^3 buckets, so a percentile is an eighth too high at most.
const FINE_BITS: u32 = 3;
/// Enough for hours.
const BUCKETS: usize = 256;

fn bucket_of(micros: u64) -> usize {
    let shift = (micros | 1).ilog2().saturating_sub(FINE_BITS);
    ((u64::from(shift) << FINE_BITS) + (micros >> shift)).min(BUCKETS as u64 - 1) as usize
}

/// The least microseconds that are too many for a bucket.
fn end_of(bucket: usize) -> u64 {
    let shift = (bucket >> FINE_BITS).saturating_sub(1);
    ((bucket - (shift << FINE_BITS) + 1) as u64) << shift
}

/// Of one command or subcommand.
#[derive(Debug, Default)]
struct Tally {
    calls: AtomicU64,
    micros: AtomicU64,
    /// Errors before anything was done.
    rejected: AtomicU64,
    /// Other errors.
    failed: AtomicU64,
    /// Calls by how long they took.
    buckets: Box<[AtomicU64]>,
}

impl Tally {
    fn with_buckets() -> Arc<Self> {
        Arc::new(Self {
            buckets: (0..BUCKETS).map(|_| AtomicU64::new(0)).collect(),
            ..Self::default()
        })
    }

    fn count(&self, end: End, times: u64) {
        let count = if end == End::Rejected { &self.rejected } else { &self.calls };
        count.fetch_add(times, Relaxed);
        if end == End::Failed {
            self.failed.fetch_add(times, Relaxed);
        }
    }

    /// Microseconds, and how many calls took less.
    fn cumulative(&self) -> Vec<(u64, u64)> {
        let counts = self.buckets.iter().map(|count| count.load(Relaxed)).enumerate();
        let sums = counts.filter(|(_, count)| *count > 0).scan(0, |sum, (bucket, count)| {
            *sum += count;
            Some((end_of(bucket), *sum))
        });
        sums.collect()
    }
}

/// By full name.
static ALL: Mutex<BTreeMap<String, Arc<Tally>>> = Mutex::new(BTreeMap::new());

thread_local! {
    /// Those of each row of the table, made when first needed; null for unknown commands.
    static KNOWN: RefCell<BTreeMap<*const Spec, (Histogram, Arc<Tally>)>> =
        const { RefCell::new(BTreeMap::new()) };
}

fn name_of(command: Option<Resolved>) -> &'static str {
    command.map_or("unknown", |found| found.command.name)
}

fn row_of(command: Option<Resolved>) -> *const Spec {
    command.map_or(std::ptr::null(), |found| std::ptr::from_ref(found.spec()))
}

fn with_tally(command: Option<Resolved>, work: impl FnOnce(&Histogram, &Tally)) {
    KNOWN.with_borrow_mut(|known| {
        let (histogram, tally) = known.entry(row_of(command)).or_insert_with(|| {
            let listed = |found: Resolved| {
                locked(&ALL).entry(found.full_name()).or_insert_with(Tally::with_buckets).clone()
            };
            (metrics::command(name_of(command)), command.map_or_else(Tally::with_buckets, listed))
        });
        work(histogram, tally);
    });
}

/// Commands that were answered together. They count when it is dropped, each kind at once: all threads share a
/// command's numbers.
pub(super) struct Answered {
    took: Duration,
    tracks_latency: bool,
    kinds: SmallVec<[(Option<Resolved>, End, u64); 1]>,
}

impl Answered {
    pub(super) fn after(took: Duration, tracks_latency: bool) -> Self {
        Self { took, tracks_latency, kinds: SmallVec::new() }
    }

    pub(super) fn add(&mut self, command: Option<Resolved>, end: End) {
        if end != End::Done {
            metrics::command_failed(name_of(command));
        }
        let kind = (row_of(command), end);
        match self.kinds.iter_mut().find(|(command, end, _)| (row_of(*command), *end) == kind) {
            Some((.., times)) => *times += 1,
            None => self.kinds.push((command, end, 1)),
        }
    }
}

impl Drop for Answered {
    fn drop(&mut self) {
        let micros = self.took.as_micros() as u64;
        for &(command, end, times) in &self.kinds {
            with_tally(command, |histogram, tally| {
                histogram.record_many(self.took, times as usize);
                tally.count(end, times);
                if end == End::Rejected {
                    return;
                }
                tally.micros.fetch_add(micros * times, Relaxed);
                if self.tracks_latency {
                    tally.buckets[bucket_of(micros)].fetch_add(times, Relaxed);
                }
            });
        }
    }
}

/// Scripts asked for a command. Its time is theirs.
pub(super) fn count_in_script(command: Resolved, end: End, times: u64) {
    with_tally(Some(command), |_, tally| tally.count(end, times));
    if end != End::Rejected {
        Counter::Commands.add_some(times);
    }
}

/// How often the command of this full name was carried out.
pub(super) fn calls_of(name: &str) -> u64 {
    locked(&ALL).get(name).map_or(0, |tally| tally.calls.load(Relaxed))
}

/// Kinds of errors that are counted: scripts may make up their own.
const ERRORS_MAX: usize = 128;
/// One that is longer counts as `ERR`, as in Redis (`afterErrorReply`).
const CODE_BYTES_MAX: usize = 30;

static ERRORS: Mutex<BTreeMap<String, u64>> = Mutex::new(BTreeMap::new());

/// A client got an error of this code.
pub(super) fn refused(code: &str) {
    metrics::error(code);
    count_errors(code, 1);
}

/// A client or a script did, so many times.
pub(super) fn count_errors(code: &str, times: u64) {
    Counter::Errors.add_some(times);
    let code = if code.len() <= CODE_BYTES_MAX { code } else { "ERR" };
    let mut errors = locked(&ERRORS);
    if let Some(count) = errors.get_mut(code) {
        *count += times;
    } else if errors.len() < ERRORS_MAX {
        errors.insert(code.to_owned(), times);
    }
}

/// The lines of INFO's section `errorstats`.
pub(super) fn error_lines(out: &mut String) {
    for (code, count) in locked(&ERRORS).iter() {
        // As Redis does it (`getSafeInfoString`).
        let code = code.replace(['#', ':', '\r', '\n'], "_");
        let _ = write!(out, "errorstat_{code}:count={count}\r\n");
    }
}

/// CONFIG RESETSTAT.
pub(super) fn reset() {
    locked(&ERRORS).clear();
    locked(&RATES).fill((0, 0.0));
    COUNTS.iter().flat_map(|stripe| &stripe.0).for_each(|count| count.store(0, Relaxed));
    for tally in locked(&ALL).values() {
        let sums = [&tally.calls, &tally.micros, &tally.rejected, &tally.failed];
        tally.buckets.iter().chain(sums).for_each(|count| count.store(0, Relaxed));
    }
}

/// The lines of INFO's section `commandstats`.
pub(super) fn lines(out: &mut String) {
    for (name, tally) in locked(&ALL).iter() {
        let [calls, micros, rejected, failed] =
            [&tally.calls, &tally.micros, &tally.rejected, &tally.failed]
                .map(|number| number.load(Relaxed));
        if calls + rejected > 0 {
            let each = micros as f64 / calls.max(1) as f64;
            // Writing into a String cannot fail.
            let _ = write!(
                out,
                "cmdstat_{name}:calls={calls},usec={micros},usec_per_call={each:.2},\
                 rejected_calls={rejected},failed_calls={failed}\r\n"
            );
        }
    }
}

/// The lines of INFO's section `latencystats`.
pub(super) fn latency_lines(out: &mut String, percentiles: &[f64]) {
    for (name, tally) in locked(&ALL).iter() {
        let sums = tally.cumulative();
        let Some(&(most, calls)) = sums.last() else { continue };
        let field = |percentile: &f64| {
            let found =
                sums.iter().find(|(_, sum)| *sum as f64 >= calls as f64 * percentile / 100.0);
            format!("p{percentile}={}.000", found.map_or(most, |(micros, _)| *micros))
        };
        let fields: Vec<_> = percentiles.iter().map(field).collect();
        let _ = write!(out, "latency_percentiles_usec_{name}:{}\r\n", fields.join(","));
    }
}

/// LATENCY HISTOGRAM of these commands and their subcommands; without names, of all.
pub(super) fn histograms(names: &[Bytes]) -> Reply {
    let is_named = |name: &str| names.iter().any(|it| it.eq_ignore_ascii_case(name.as_bytes()));
    let is_wanted = |name: &str| {
        names.is_empty() || is_named(name) || name.split('|').next().is_some_and(is_named)
    };
    let number = |number: u64| Reply::Integer(number.cast_signed());
    let all = locked(&ALL).clone();
    let told = all.into_iter().filter(|(name, _)| is_wanted(name)).filter_map(|(name, tally)| {
        let sums =
            tally.cumulative().into_iter().map(|(micros, sum)| (micros.next_power_of_two(), sum));
        let sums: BTreeMap<_, _> = sums.collect();
        let calls = (Reply::text("calls"), number(*sums.values().last()?));
        let sums = sums.into_iter().map(|(micros, sum)| (number(micros), number(sum)));
        let sums = (Reply::text("histogram_usec"), Reply::Map(sums.collect()));
        Some((Reply::text(name), Reply::Map(vec![calls, sums])))
    });
    Reply::Map(told.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_command_has_its_lines() {
        for (micros, end) in [(10, End::Done), (1_000, End::Failed), (5, End::Rejected)] {
            Answered::after(Duration::from_micros(micros), true)
                .add(Resolved::by_full_name(b"client|id"), end);
        }
        let mut out = String::new();
        lines(&mut out);
        latency_lines(&mut out, &[50.0, 99.9]);
        let wanted = "cmdstat_client|id:calls=2,usec=1010,usec_per_call=505.00,rejected_calls=1,failed_calls=1\r\n\
                      latency_percentiles_usec_client|id:p50=11.000,p99.9=1024.000\r\n";
        assert_eq!(out, wanted);
    }

    #[test]
    fn buckets_follow_each_other_without_gaps() {
        for bucket in 0..BUCKETS - 1 {
            assert_eq!([end_of(bucket) - 1, end_of(bucket)].map(bucket_of), [bucket, bucket + 1]);
        }
        assert_eq!(bucket_of(u64::MAX), BUCKETS - 1);
    }
}
