//! Histograms that count each sample at once.
//!
//! The exporter keeps every sample until somebody reads the metrics, which may be never. Here one takes a few
//! atomic additions and no memory.

use crate::lock::locked;
use crate::net::message::Latencies;
use metrics::{Counter, Gauge, Histogram, HistogramFn, Key, KeyName, Metadata, SharedString, Unit};
use metrics_exporter_prometheus::formatting::{
    write_help_line, write_metric_line, write_type_line,
};
use metrics_exporter_prometheus::{LabelSet, PrometheusRecorder};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

/// Batch-size buckets.
const RECORDS: &[f64] = &[1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 1024.0];

/// Those of the process, by name and labels.
#[derive(Debug, Default)]
pub(super) struct Histograms(Mutex<BTreeMap<Key, Arc<Counts>>>);

impl Histograms {
    fn get(&self, key: &Key) -> Arc<Counts> {
        let mut all = locked(&self.0);
        all.entry(key.clone()).or_insert_with(|| Arc::new(Counts::new(key.name()))).clone()
    }

    /// Those of this name, which ends in `_seconds`, by the value of their label.
    pub(super) fn latencies(&self, name: &str) -> BTreeMap<String, Latencies> {
        let all = locked(&self.0);
        let read = |(key, counts): (&Key, &Arc<Counts>)| {
            let counts = std::array::from_fn(|place| counts.buckets[place].load(Ordering::Relaxed));
            (key.labels().map(|label| label.value()).collect(), Latencies(counts))
        };
        all.iter().filter(|(key, _)| key.name() == name).map(read).collect()
    }

    /// Writes them to a page of metrics; `help` tells what a name means.
    pub(super) fn render(&self, page: &mut String, help: impl Fn(&str) -> &'static str) {
        let all = locked(&self.0).clone();
        let mut last = "";
        for (key, counts) in &all {
            let name = key.name();
            if name != last {
                write_help_line(page, name, None, None, help(name));
                write_type_line(page, name, None, None, "histogram");
                last = name;
            }
            counts.render(page, name, &LabelSet::from_key_and_global(key, &Default::default()));
        }
    }
}

#[derive(Debug)]
struct Counts {
    /// Upper ends of the buckets, each included.
    ends: &'static [f64],
    /// Samples of each bucket alone; the last one is for what lies above all ends.
    buckets: Box<[AtomicU64]>,
    /// The bits of a double.
    sum: AtomicU64,
}

impl Counts {
    fn new(name: &str) -> Self {
        let ends = if name.ends_with("_seconds") { &Latencies::ENDS[..] } else { RECORDS };
        let buckets = (0..=ends.len()).map(|_| AtomicU64::new(0)).collect();
        Self { ends, buckets, sum: AtomicU64::new(0) }
    }

    fn render(&self, page: &mut String, name: &str, labels: &LabelSet) {
        let mut count = 0;
        for (place, bucket) in self.buckets.iter().enumerate() {
            count += bucket.load(Ordering::Relaxed);
            let end = self.ends.get(place).map_or("+Inf".to_string(), f64::to_string);
            write_metric_line(page, name, Some("bucket"), labels, Some(("le", end)), count, None);
        }
        let sum = f64::from_bits(self.sum.load(Ordering::Relaxed));
        write_metric_line::<&str, f64>(page, name, Some("sum"), labels, None, sum, None);
        write_metric_line::<&str, u64>(page, name, Some("count"), labels, None, count, None);
    }
}

impl HistogramFn for Counts {
    fn record(&self, value: f64) {
        self.record_many(value, 1);
    }

    fn record_many(&self, value: f64, times: usize) {
        let place = self.ends.partition_point(|end| *end < value);
        self.buckets[place].fetch_add(times as u64, Ordering::Relaxed);
        let add = |sum| Some((f64::from_bits(sum) + value * times as f64).to_bits());
        let _ = self.sum.fetch_update(Ordering::Relaxed, Ordering::Relaxed, add);
    }
}

/// Hands histograms to [`Histograms`], and the rest to the exporter.
pub(super) struct Recorder {
    /// For counters and gauges.
    pub(super) others: PrometheusRecorder,
    /// The histograms.
    pub(super) histograms: Arc<Histograms>,
}

impl metrics::Recorder for Recorder {
    fn describe_counter(&self, key: KeyName, unit: Option<Unit>, help: SharedString) {
        self.others.describe_counter(key, unit, help);
    }

    fn describe_gauge(&self, key: KeyName, unit: Option<Unit>, help: SharedString) {
        self.others.describe_gauge(key, unit, help);
    }

    /// Whoever renders them knows what they mean.
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, metadata: &Metadata<'_>) -> Counter {
        self.others.register_counter(key, metadata)
    }

    fn register_gauge(&self, key: &Key, metadata: &Metadata<'_>) -> Gauge {
        self.others.register_gauge(key, metadata)
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::from_arc(self.histograms.get(key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use metrics::histogram;
    use metrics_exporter_prometheus::PrometheusBuilder;

    #[test]
    fn samples_are_counted_by_size() {
        let histograms = Arc::<Histograms>::default();
        let others = PrometheusBuilder::new().build_recorder();
        let recorder = Recorder { others, histograms: Arc::clone(&histograms) };
        metrics::with_local_recorder(&recorder, || {
            let get = histogram!("time_seconds", "command" => "get");
            // An end belongs to its bucket.
            for sample in [0.0001, 0.001, 0.0011, 2.0, 50.0] {
                get.record(sample);
            }
            histogram!("time_seconds", "command" => "get").record(0.0);
            histogram!("time_seconds", "command" => "a\"b").record(1.0);
            histogram!("batch_records").record(3.0);
        });
        let mut page = String::new();
        histograms.render(&mut page, |_| "What it means.");
        for line in [
            "# HELP time_seconds What it means.",
            "# TYPE time_seconds histogram",
            "time_seconds_bucket{command=\"get\",le=\"0.0001\"} 2",
            "time_seconds_bucket{command=\"get\",le=\"0.0005\"} 2",
            "time_seconds_bucket{command=\"get\",le=\"0.001\"} 3",
            "time_seconds_bucket{command=\"get\",le=\"0.0025\"} 4",
            "time_seconds_bucket{command=\"get\",le=\"10\"} 5",
            "time_seconds_bucket{command=\"get\",le=\"+Inf\"} 6",
            "time_seconds_sum{command=\"get\"} 52.0022",
            "time_seconds_count{command=\"get\"} 6",
            "time_seconds_count{command=\"a\\\"b\"} 1",
            "batch_records_bucket{le=\"2\"} 0",
            "batch_records_bucket{le=\"4\"} 1",
            "batch_records_sum 3",
        ] {
            assert_eq!(page.lines().filter(|found| *found == line).count(), 1, "{line}:\n{page}");
        }
    }
}
