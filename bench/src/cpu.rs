//! `cpu`: processor time for each command beside that of another build. Both are under load at once, so whatever the
//! machine does meanwhile hits both, and a few percent can be told from noise. Rates mean nothing here.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Args;

use crate::Place;
use crate::eraft::{Dev, Programs};
use crate::load::{self, Load};
use crate::process::cpu_seconds_all;
use crate::report::{median, table};
use crate::requests::Op;
use crate::system::{System, Work};
use crate::workloads::Workload;

const KEYS: u64 = 100_000;
/// A node stores its rows so often: in a shorter round that would be counted for one build and not for the other.
const ROUND: Duration = Duration::from_secs(3);

/// Options of `cpu`.
#[derive(Args)]
pub struct Options {
    /// The other build of eraftd, with its eraftctl beside it
    #[arg(value_name = "ERAFTD")]
    before: PathBuf,
    /// The workloads, named as for `compare --only`
    #[arg(long, value_delimiter = ',', default_values = ["^set-256", "^set-64", "^get-256", "^get-64"])]
    only: Vec<String>,
    /// Rounds of 3 s; for half of them the builds change places
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    /// Exit with 1 if this build takes more by over so many percent
    #[arg(long, default_value_t = 3)]
    tolerance: u16,
}

/// Runs the measurement.
pub async fn run(place: &Place, options: &Options) -> Result<bool> {
    let other = Place { eraftd: Some(options.before.clone()), ..place.clone() };
    let (chosen, other) = (Workload::named(&options.only)?, Programs::find(&other)?);
    let (own, mut shares) = (Programs::find(place)?, BTreeMap::new());
    for workload in chosen {
        // Which is started and asked first can make a difference of some percent. So each is, for half of the rounds.
        let rounds = options.rounds.div_ceil(2);
        let as_first = share(place, [&own, &other], &workload, rounds).await?;
        let as_second = 1.0 / share(place, [&other, &own], &workload, rounds).await?;
        eprintln!("{}: {as_first:.2} as the first, {as_second:.2} as the second", workload.name);
        shares.insert(workload.name, (as_first * as_second).sqrt());
    }
    if place.json {
        println!("{}", serde_json::to_string(&shares)?);
    } else {
        println!("processor time for each command, as a share of the other build's");
        let rows = shares.iter().map(|(name, share)| vec![name.clone(), format!("{share:.2}")]);
        print!("{}", table(&Vec::from_iter(rows)));
    }
    Ok(shares.values().all(|share| *share <= 1.0 + f64::from(options.tolerance) / 100.0))
}

/// What the first build takes, as a share of what the second takes.
async fn share(
    place: &Place,
    builds: [&Programs; 2],
    workload: &Workload,
    rounds: u16,
) -> Result<f64> {
    let Workload { ref name, op, connections, pipeline } = *workload;
    // New clusters: what one load leaves in caches and to compaction would be counted for the next.
    let works = [Work::create(place)?, Work::create(place)?];
    let first = Dev::filled(builds[0], &works[0], Op::Set, KEYS).await?.system;
    let second = Dev::filled(builds[1], &works[1], Op::Set, KEYS).await?.system;
    let load = Load { pipeline, time: ROUND, ..Load::highest(op, connections, KEYS) };
    let mut shares = Vec::new();
    for round in 1..=rounds {
        let (first, second) = tokio::try_join!(micros(&first, &load), micros(&second, &load))?;
        eprintln!("round {round} {name}: the first {first:.1} us, the second {second:.1}");
        shares.push(first / second);
    }
    Ok(median(shares))
}

/// For each command, on all nodes.
async fn micros(system: &System, load: &Load) -> Result<f64> {
    let processes = system.processes.clone();
    let read = move || cpu_seconds_all(&processes);
    let (outcome, before, after) =
        load::drive(system.protocol, &system.addresses, load, read).await?;
    ensure!(outcome.errors == 0, "{:?}: {}", load.op, outcome.trouble.unwrap_or_default());
    Ok((after - before) * 1e6 / outcome.done as f64)
}
