//! How often each command was carried out and how long that took, for INFO and for the metrics.

use crate::actors::metrics;
use ::metrics::Histogram;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// Of one command, since the node began or CONFIG RESETSTAT.
#[derive(Debug, Default)]
struct Tally {
    calls: AtomicU64,
    micros: AtomicU64,
    /// Errors before anything was done.
    rejected: AtomicU64,
    /// Other errors.
    failed: AtomicU64,
}

/// What became of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// It was answered.
    Done,
    /// It was not understood, or not allowed.
    Rejected,
    /// It was answered with an error.
    Failed,
}

static ALL: Mutex<BTreeMap<&'static str, Arc<Tally>>> = Mutex::new(BTreeMap::new());

thread_local! {
    /// Those of each command, made when first needed.
    static KNOWN: RefCell<BTreeMap<&'static str, (Histogram, Arc<Tally>)>> =
        const { RefCell::new(BTreeMap::new()) };
}

fn all() -> std::sync::MutexGuard<'static, BTreeMap<&'static str, Arc<Tally>>> {
    ALL.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A command took so long.
pub(super) fn count(command: &'static str, took: Duration, end: End) {
    if end != End::Done {
        metrics::command_failed(command);
    }
    KNOWN.with_borrow_mut(|known| {
        let (histogram, tally) = known.entry(command).or_insert_with(|| {
            (metrics::command(command), all().entry(command).or_default().clone())
        });
        histogram.record(took.as_secs_f64());
        tally.calls.fetch_add(u64::from(end != End::Rejected), Relaxed);
        tally.micros.fetch_add(took.as_micros() as u64, Relaxed);
        tally.rejected.fetch_add(u64::from(end == End::Rejected), Relaxed);
        tally.failed.fetch_add(u64::from(end == End::Failed), Relaxed);
    });
}

/// Kinds of errors that are counted: scripts may make up their own.
const ERRORS_MAX: usize = 128;

static ERRORS: Mutex<BTreeMap<String, u64>> = Mutex::new(BTreeMap::new());

/// A client got an error of this code.
pub(super) fn refused(code: &str) {
    metrics::error(code);
    let mut errors = ERRORS.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(count) = errors.get_mut(code) {
        *count += 1;
    } else if errors.len() < ERRORS_MAX {
        errors.insert(code.to_owned(), 1);
    }
}

/// The lines of INFO's section `errorstats`.
pub(super) fn error_lines(out: &mut String) {
    for (code, count) in ERRORS.lock().unwrap_or_else(PoisonError::into_inner).iter() {
        let _ = write!(out, "errorstat_{code}:count={count}\r\n");
    }
}

/// CONFIG RESETSTAT.
pub(super) fn reset() {
    ERRORS.lock().unwrap_or_else(PoisonError::into_inner).clear();
    for tally in all().values() {
        for number in [&tally.calls, &tally.micros, &tally.rejected, &tally.failed] {
            number.store(0, Relaxed);
        }
    }
}

/// The lines of INFO's section `commandstats`.
pub(super) fn lines(out: &mut String) {
    for (name, tally) in all().iter() {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_command_has_its_line() {
        let took = Duration::from_micros(10);
        for end in [End::Done, End::Failed, End::Rejected] {
            count("tallied", took, end);
        }
        let mut out = String::new();
        lines(&mut out);
        let wanted = "cmdstat_tallied:calls=2,usec=30,usec_per_call=15.00,rejected_calls=1,failed_calls=1\r\n";
        assert!(out.contains(wanted), "{out}");
    }
}
