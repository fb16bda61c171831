//! `compare`: every system in turn, several rounds, and the ratios.
//!
//! In each round every workload goes over all systems before the next workload starts, and the order of the systems
//! rotates from round to round, so that whatever the machine does over minutes (the disk's burst credit, neighbours)
//! hits all of them alike. The figure of a cell is the median over the rounds; a ratio is the median of the rounds'
//! ratios, each taken within seconds.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::Args;
use serde::Serialize;

use crate::Place;
use crate::baseline::{Baseline, Ratios};
use crate::disk::Probe;
use crate::eraft::{Dev, Programs};
use crate::load::{self, Load, Rate};
use crate::outside;
use crate::process;
use crate::report::{median, rate, table};
use crate::requests::Op;
use crate::system::{Kind, System, Work};
use crate::workloads::Workload;

/// Options of `compare`.
#[derive(Args)]
pub struct Options {
    /// Rounds; medians are over these
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Measured seconds per system, workload and round
    #[arg(long, default_value_t = 3.0)]
    seconds: f64,
    /// Unmeasured seconds before each
    #[arg(long, default_value_t = 0.7)]
    warm_up: f64,
    /// Only the workloads whose name contains one of these; `^` stands for its start (`^set-,zadd`)
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Only these systems
    #[arg(long, value_delimiter = ',', default_values_t = [Kind::Eraft, Kind::Etcd, Kind::Redis, Kind::RedisWait], value_enum)]
    systems: Vec<Kind>,
    /// Keys that exist, and that requests are drawn from
    #[arg(long, default_value_t = 100_000)]
    keys: u64,
    /// Size of a value, bytes
    #[arg(long, default_value_t = 128)]
    value: usize,
    /// Threads of the load generator
    #[arg(long, default_value_t = 1)]
    threads: usize,
    /// Another build of eraftd, measured beside the others
    #[arg(long, value_name = "ERAFTD")]
    before: Option<PathBuf>,
    /// Write eraft's rates and CPU, as ratios to this run's Redis, into this file
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,
    /// Exit with 1 if a ratio is worse than in this file of --save; what is taken out there is not judged
    #[arg(long, value_name = "FILE")]
    against: Option<PathBuf>,
    /// By how many percent it may be worse
    #[arg(long, default_value_t = 10, requires = "against")]
    tolerance: u16,
}

/// One measurement of one system.
#[derive(Clone, Serialize)]
struct Sample {
    round: usize,
    workload: String,
    system: Kind,
    per_second: f64,
    p50_us: u64,
    p99_us: u64,
    errors: u64,
    /// Processor seconds of all its processes per 1,000 requests.
    server_cpu_per_1000: f64,
    /// The same of the load generator.
    generator_cpu_per_1000: f64,
    /// How much of one processor the generator used, per thread of it.
    generator_busy: f64,
    /// The disk's own synced writes per second, measured just before.
    raw_syncs_per_second: f64,
    trouble: Option<String>,
}

/// Runs the comparison.
pub async fn run(place: &Place, options: &Options) -> Result<bool> {
    let chosen = Workload::named(&options.only)?;
    let before = options.against.as_deref().map(Baseline::read).transpose()?;
    ensure!(
        before.is_none() && options.save.is_none()
            || [Kind::Eraft, Kind::Redis].iter().all(|kind| options.systems.contains(kind)),
        "--save and --against need eraft and redis among --systems"
    );
    let begun = Instant::now();
    let work = Work::create(place)?;
    let mut probe = Probe::create(&work.path().join("probe"))?;
    let mut systems = start(place, options, &work).await?;

    let mut samples = Vec::new();
    for round in 0..options.rounds {
        for workload in &chosen {
            let raw = probe.rate(Duration::from_millis(300))?;
            let count = systems.len();
            systems.rotate_left(round % count);
            for system in systems.iter().filter(|s| workload.suits(s.kind)) {
                let mut sample = measure(options, workload, system, round).await?;
                sample.raw_syncs_per_second = raw;
                eprintln!(
                    "round {} {:<12} {:<10} {:>9}/s  p50 {:>6} us  p99 {:>7} us  errors {}  (raw {:.0}/s){}",
                    round + 1,
                    workload.name,
                    system.kind.name(),
                    rate(sample.per_second),
                    sample.p50_us,
                    sample.p99_us,
                    sample.errors,
                    raw,
                    sample.trouble.as_deref().map(|t| format!("  {t}")).unwrap_or_default(),
                );
                samples.push(sample);
            }
            systems.rotate_right(round % count);
        }
    }
    drop(systems);

    if place.json {
        println!("{}", serde_json::to_string_pretty(&samples)?);
    } else {
        print!("{}", summary(&chosen, &samples));
        println!("({} rounds, {:.0} s altogether)", options.rounds, begun.elapsed().as_secs_f64());
    }
    let found = baseline(&chosen, &samples);
    if let Some(file) = &options.save {
        found.save(file)?;
    }
    let tolerance = f64::from(options.tolerance) / 100.0;
    let falls = before.map_or(Ok(Vec::new()), |before| found.falls(&before, tolerance))?;
    falls.iter().for_each(|fall| eprintln!("{fall}"));
    Ok(falls.is_empty() && samples.iter().all(|sample| sample.errors == 0))
}

/// eraft's figures of a workload divided by those of another system, if both ran.
fn ratios(samples: &[Sample], workload: &str, other: Kind) -> Ratios {
    let of = |kind| samples.iter().filter(move |s| s.workload == workload && s.system == kind);
    let ratio = |figure: fn(&Sample) -> f64| {
        let both = of(Kind::Eraft).zip(of(other));
        let rounds: Vec<f64> =
            both.map(|(ours, its)| figure(ours) / figure(its).max(1e-9)).collect();
        (other != Kind::Eraft && !rounds.is_empty()).then(|| median(rounds))
    };
    Ratios { rate: ratio(|s| s.per_second), cpu: ratio(|s| s.server_cpu_per_1000) }
}

/// The rate of a system's samples divided by that of its SET with as many connections, if that ran.
fn share_of_set(samples: &[Sample], workload: &Workload, own: &[&Sample]) -> Option<f64> {
    let set = Workload::new("set", Op::Set, (workload.connections, workload.pipeline)).name;
    let share = |own: &&Sample| {
        let is_it = |s: &&Sample| (&s.workload, s.system, s.round) == (&set, own.system, own.round);
        Some(own.per_second / samples.iter().find(is_it)?.per_second.max(1e-9))
    };
    own.iter().map(share).collect::<Option<_>>().filter(|_| workload.name != set).map(median)
}

fn baseline(workloads: &[Workload], samples: &[Sample]) -> Baseline {
    let row = |one: &Workload| (one.name.clone(), ratios(samples, &one.name, Kind::Redis));
    Baseline(workloads.iter().map(row).collect())
}

/// Starts and fills every chosen system.
async fn start(place: &Place, options: &Options, work: &Work) -> Result<Vec<System>> {
    let mut systems = Vec::new();
    for &kind in options.systems.iter().chain(options.before.as_ref().map(|_| &Kind::Before)) {
        let mut system = match kind {
            Kind::Eraft => Dev::start_with(&Programs::find(place)?, work.path(), &[]).await?.system,
            Kind::Etcd => outside::etcd(work.path())?,
            Kind::Redis | Kind::RedisWait => outside::redis(work.path(), kind)?,
            Kind::Before => {
                let programs =
                    Programs::find(&Place { eraftd: options.before.clone(), ..place.clone() })?;
                let folder = work.path().join("before");
                std::fs::create_dir(&folder)?;
                System { kind, ..Dev::start_with(&programs, &folder, &[]).await?.system }
            }
        };
        system.wait_until_serving().await?;
        load::fill(system.protocol, &system.addresses, 0..options.keys, options.value, 100).await?;
        eprintln!("{} serves, {} keys", kind.name(), options.keys);
        systems.push(system);
    }
    Ok(systems)
}

async fn measure(
    options: &Options,
    workload: &Workload,
    system: &System,
    round: usize,
) -> Result<Sample> {
    let load = Load {
        op: workload.op,
        connections: workload.connections,
        pipeline: workload.pipeline,
        keys: options.keys,
        value_bytes: options.value,
        warm_up: Duration::from_secs_f64(options.warm_up),
        time: Duration::from_secs_f64(options.seconds),
        threads: options.threads,
        rate: Rate::Highest,
    };
    let processes = system.processes.clone();
    let cpu =
        move || (process::cpu_seconds_all(&processes), process::cpu_seconds(std::process::id()));
    let (outcome, before, after) =
        load::drive(system.protocol, &system.addresses, &load, cpu).await?;
    let thousands = (outcome.done as f64 / 1000.0).max(0.001);
    let generator_cpu = after.1 - before.1;
    Ok(Sample {
        round,
        workload: workload.name.clone(),
        system: system.kind,
        per_second: outcome.rate(),
        p50_us: outcome.latency.value_at_quantile(0.5),
        p99_us: outcome.latency.value_at_quantile(0.99),
        errors: outcome.errors,
        server_cpu_per_1000: (after.0 - before.0) / thousands,
        generator_cpu_per_1000: generator_cpu / thousands,
        generator_busy: generator_cpu / outcome.seconds / options.threads as f64,
        raw_syncs_per_second: 0.0,
        trouble: outcome.trouble,
    })
}

/// The table of medians.
fn summary(workloads: &[Workload], samples: &[Sample]) -> String {
    let heads = [
        "workload",
        "system",
        "per s",
        "p50 us",
        "p99 us",
        "errors",
        "server CPU ms/1000",
        "generator CPU ms/1000",
        "generator busy",
        "raw syncs/s",
        "eraft is",
        "its CPU",
        "of SET",
    ];
    let mut rows = vec![heads.map(str::to_owned).to_vec()];
    for workload in workloads {
        let mut by_kind: BTreeMap<Kind, Vec<&Sample>> = BTreeMap::new();
        for sample in samples.iter().filter(|s| s.workload == workload.name) {
            by_kind.entry(sample.system).or_default().push(sample);
        }
        for (kind, cells) in &by_kind {
            let of = |figure: fn(&Sample) -> f64| median(cells.iter().map(|s| figure(s)).collect());
            let ratios = ratios(samples, &workload.name, *kind);
            let times = |ratio: Option<f64>| ratio.map(|r| format!("{r:.2} x")).unwrap_or_default();
            rows.push(vec![
                workload.name.clone(),
                kind.name().into(),
                rate(of(|s| s.per_second)),
                format!("{:.0}", of(|s| s.p50_us as f64)),
                format!("{:.0}", of(|s| s.p99_us as f64)),
                cells.iter().map(|s| s.errors).sum::<u64>().to_string(),
                format!("{:.1}", of(|s| s.server_cpu_per_1000 * 1000.0)),
                format!("{:.1}", of(|s| s.generator_cpu_per_1000 * 1000.0)),
                format!("{:.0} %", of(|s| s.generator_busy) * 100.0),
                format!("{:.0}", of(|s| s.raw_syncs_per_second)),
                times(ratios.rate),
                times(ratios.cpu),
                times(share_of_set(samples, workload, cells)),
            ]);
        }
    }
    table(&rows)
}
