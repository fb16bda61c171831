//! `stages`: processor time for each command, by thread. What one thread does for all groups of a node limits that
//! node, however many cores it has.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;

use crate::Place;
use crate::eraft::{Dev, Programs};
use crate::load::{self, Load, VALUE_BYTES};
use crate::process::threads;
use crate::report::table;
use crate::system::Work;
use crate::workloads::Workload;

/// The threads that all groups of a node share, and what one of them may take for a command …
const SHARED: [&str; 3] = ["log", "state", "compact"];
const SHARED_MICROS_MAX: f64 = 3.0;
/// … with so many on their way. With fewer it is woken for nearly each.
const BUSY_COMMANDS: usize = 256;

/// Options of `stages`.
#[derive(Args)]
pub struct Options {
    /// The workloads, named as for `compare --only`
    #[arg(long, value_delimiter = ',', default_values = ["^set-", "^get-256"])]
    only: Vec<String>,
    /// Measured seconds of each
    #[arg(long, default_value_t = 10)]
    seconds: u64,
}

/// Microseconds for each command, of the threads that have one name.
#[derive(Clone, Copy, Default, serde::Serialize)]
struct Stage {
    all_us: f64,
    busiest_us: f64,
}

/// Runs the measurement.
pub async fn run(place: &Place, options: &Options) -> Result<bool> {
    let (chosen, work) = (Workload::named(&options.only)?, Work::create(place)?);
    let system = Dev::start_with(&Programs::find(place)?, work.path(), &[]).await?.system;
    let (keys, mut found, mut holds) = (100_000, Vec::new(), true);
    load::fill(system.protocol, &system.addresses, 0..keys, VALUE_BYTES, 100).await?;
    for Workload { name, op, connections, pipeline } in chosen {
        eprintln!("{name}");
        let (warm_up, time) = (Duration::from_secs(1), Duration::from_secs(options.seconds));
        let load = Load { pipeline, warm_up, time, ..Load::highest(op, connections, keys) };
        let processes = system.processes.clone();
        let read = move || processes.iter().flat_map(|p| threads(*p)).collect::<BTreeMap<_, _>>();
        let (outcome, before, after) =
            load::drive(system.protocol, &system.addresses, &load, read).await?;
        ensure!(outcome.errors == 0, "{name}: {}", outcome.trouble.unwrap_or_default());
        let mut stages = BTreeMap::<String, Stage>::new();
        for (id, (thread, time)) in after {
            let time =
                time.saturating_sub(before.get(&id).map_or(Duration::ZERO, |(_, time)| *time));
            let micros = time.as_secs_f64() * 1e6 / outcome.done as f64;
            let stage = stages.entry(thread).or_default();
            *stage =
                Stage { all_us: stage.all_us + micros, busiest_us: stage.busiest_us.max(micros) };
        }
        for thread in SHARED {
            let stage = stages.get(thread).with_context(|| format!("no thread named {thread}"))?;
            holds &=
                connections * pipeline < BUSY_COMMANDS || stage.busiest_us <= SHARED_MICROS_MAX;
        }
        found.push((name, stages));
    }
    if place.json {
        println!("{}", serde_json::to_string(&BTreeMap::from_iter(found))?);
    } else {
        println!("microseconds for each command: on all nodes (the busiest thread)");
        print!("{}", summary(&found));
    }
    Ok(holds)
}

fn summary(found: &[(String, BTreeMap<String, Stage>)]) -> String {
    let all = found.iter().flat_map(|(_, stages)| stages);
    let busy: BTreeSet<_> =
        all.filter(|(_, stage)| stage.all_us >= 0.05).map(|(name, _)| name).collect();
    let head = ["thread".to_owned()].into_iter().chain(found.iter().map(|(name, _)| name.clone()));
    let row = |thread: &String| {
        let cells = found.iter().map(|(_, stages)| {
            let Stage { all_us, busiest_us } = stages.get(thread).copied().unwrap_or_default();
            format!("{all_us:.1} ({busiest_us:.1})")
        });
        [thread.clone()].into_iter().chain(cells).collect()
    };
    table(&[head.collect()].into_iter().chain(busy.into_iter().map(row)).collect::<Vec<_>>())
}
