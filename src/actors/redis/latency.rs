//! LATENCY: the seconds in which a command took at least `latency-monitor-threshold`.

use crate::actors::tallies;
use crate::kv::parse::LatencyCommand;
use crate::kv::{Reply, ReplyError};
use crate::lock::locked;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard};

/// Samples of one event, as in Redis.
const SAMPLES_MAX: usize = 160;
/// Lines of a graph.
const GRAPH_ROWS: u64 = 4;

/// By the name of their event.
#[derive(Debug, Default)]
pub(super) struct Spikes(Mutex<BTreeMap<&'static str, Series>>);

#[derive(Debug, Default)]
struct Series {
    /// A Unix second and its worst milliseconds, the oldest first.
    samples: VecDeque<[u64; 2]>,
    worst: u64,
}

impl Spikes {
    fn all(&self) -> MutexGuard<'_, BTreeMap<&'static str, Series>> {
        locked(&self.0)
    }

    pub(super) fn add(&self, event: &'static str, second: u64, millis: u64) {
        let mut all = self.all();
        let Series { samples, worst } = all.entry(event).or_default();
        *worst = millis.max(*worst);
        match samples.back_mut() {
            Some([last, known]) if *last == second => *known = millis.max(*known),
            _ => samples.push_back([second, millis]),
        }
        samples.drain(..samples.len().saturating_sub(SAMPLES_MAX));
    }

    pub(super) fn run(&self, command: &LatencyCommand) -> Reply {
        let mut all = self.all();
        let number = |number: u64| Reply::Integer(number.cast_signed());
        match command {
            LatencyCommand::Histogram(names) => tallies::histograms(names),
            LatencyCommand::Doctor => Reply::Verbatim(report(&all)),
            LatencyCommand::Latest => {
                let latest = all.iter().filter_map(|(event, series)| {
                    let [second, millis] = series.samples.back()?.map(number);
                    Some(Reply::Array(vec![
                        Reply::text(*event),
                        second,
                        millis,
                        number(series.worst),
                    ]))
                });
                Reply::Array(latest.collect())
            }
            LatencyCommand::History(event) => {
                let samples = all
                    .get(&*String::from_utf8_lossy(event))
                    .into_iter()
                    .flat_map(|it| &it.samples);
                Reply::Array(
                    samples.map(|sample| Reply::Array(sample.map(number).into())).collect(),
                )
            }
            LatencyCommand::Graph(event) => {
                let event = String::from_utf8_lossy(event);
                match all.get(&*event) {
                    Some(series) => Reply::Verbatim(series.headline(&event) + &series.graph()),
                    None => {
                        ReplyError::err(format!("No samples available for event '{event}'")).into()
                    }
                }
            }
            LatencyCommand::Reset(events) => {
                let before = all.len();
                all.retain(|event, _| {
                    !events.is_empty() && events.iter().all(|named| named != event)
                });
                number((before - all.len()) as u64)
            }
        }
    }
}

impl Series {
    fn millis(&self) -> impl Iterator<Item = u64> {
        self.samples.iter().map(|[_, millis]| *millis)
    }

    fn headline(&self, event: &str) -> String {
        let (high, low) = (self.millis().max().unwrap_or(0), self.millis().min().unwrap_or(0));
        format!("{event} - high {high} ms, low {low} ms (all time high {} ms)\n", self.worst)
    }

    /// A column for each sample.
    fn graph(&self) -> String {
        let high = self.millis().max().unwrap_or(0);
        let row = |row| {
            let sign = move |millis| if millis * GRAPH_ROWS > high * row { '#' } else { ' ' };
            self.millis().map(sign).chain(['\n'])
        };
        (0..GRAPH_ROWS).rev().flat_map(row).collect()
    }
}

fn report(all: &BTreeMap<&str, Series>) -> String {
    if all.is_empty() {
        return "No spikes are recorded. CONFIG SET latency-monitor-threshold <milliseconds> says what counts \
                as one; 0 records none.\n".into();
    }
    let lines: String = all.iter().map(|(event, series)| series.headline(event)).collect();
    lines
        + "SLOWLOG GET names the commands. A write waits for the disks of a majority: `eraftctl status` \
             tells of slow disks and missing nodes.\n"
}
