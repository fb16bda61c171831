//! What a node has measured lately, for the dashboards of all nodes.

use crate::time::UnixMillis;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The feature level from which on nodes ask each other for these.
pub const VITALS_LEVEL: u32 = 7;

/// How a node has been in the last minute.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Vitals {
    /// The time that `activity` covers: less than a minute after a start.
    pub seconds: f64,
    /// What happened in it.
    pub activity: Activity,
    /// The size of the data directory's disk.
    pub disk_size_bytes: u64,
    /// Days that the first certificate to end has left, by file.
    pub certificates: BTreeMap<String, f64>,
    /// The newest point of its charts.
    pub sample: Option<Sample>,
}

/// Counts of some span of time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Activity {
    /// Commands on the Redis ports, by name.
    pub commands: BTreeMap<String, Latencies>,
    /// Errors by command.
    pub failures: BTreeMap<String, u64>,
    /// Errors by their first word.
    pub errors: BTreeMap<String, u64>,
    /// Syncs of the log.
    pub syncs: Latencies,
}

/// A histogram: how many took up to each of [`Latencies::ENDS`] and more than the one before; last, how many
/// took longer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Latencies(pub [u64; Latencies::ENDS.len() + 1]);

impl Latencies {
    /// Seconds: a tenth of a millisecond to ten seconds.
    pub const ENDS: [f64; 15] = [
        0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0,
        2.5, 10.0,
    ];

    /// How many there are.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.0.iter().fold(0, |sum, one| sum.saturating_add(*one))
    }

    /// These and those.
    #[must_use]
    pub fn plus(self, other: &Self) -> Self {
        Self(std::array::from_fn(|place| self.0[place].saturating_add(other.0[place])))
    }

    /// These without those.
    #[must_use]
    pub fn minus(self, other: &Self) -> Self {
        Self(std::array::from_fn(|place| self.0[place].saturating_sub(other.0[place])))
    }

    /// Microseconds within which this share of them was done, interpolated as by Prometheus'
    /// `histogram_quantile`; `None` if there are none.
    #[must_use]
    pub fn quantile_micros(&self, share: f64) -> Option<u32> {
        let mut rank = share * Some(self.count()).filter(|count| *count > 0)? as f64;
        let mut seconds = 0.0;
        for (count, end) in self.0.map(|count| count as f64).into_iter().zip(Self::ENDS) {
            if rank <= count {
                seconds += (end - seconds) * rank / count;
                break;
            }
            (rank, seconds) = (rank - count, end);
        }
        Some((seconds * 1e6).round() as u32)
    }
}

/// One point of a node's charts: the seconds before `time`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Sample {
    /// By the node's clock.
    pub time: UnixMillis,
    /// Commands per second.
    pub commands: f32,
    /// Errors per second.
    pub errors: f32,
    /// Of commands that do not wait on purpose.
    pub p99_micros: Option<u32>,
    /// Of the log's syncs.
    pub sync_p99_micros: Option<u32>,
    /// Resident memory.
    pub memory_mib: u32,
    /// Log and state on disk.
    pub disk_mib: u32,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quantile_lies_within_its_bucket() {
        let mut times = Latencies::default();
        assert_eq!(times.quantile_micros(0.99), None);
        (times.0[0], times.0[6]) = (90, 10);
        assert_eq!(times.quantile_micros(0.45), Some(50));
        assert_eq!(times.quantile_micros(0.99), Some(9_500));
        times.0[15] = u64::MAX;
        assert_eq!(times.quantile_micros(0.99), Some(10_000_000), "beyond the last end");
    }
}
