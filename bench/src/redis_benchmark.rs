//! `redis-benchmark`: what the program that users reach for says of eraft, beside one Redis that syncs every write.
//! It talks to one node: the first, which leads in a new cluster, unless another is named.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use clap::Args;

use crate::Place;
use crate::eraft::{Dev, NODES, Programs};
use crate::load::VALUE_BYTES;
use crate::outside;
use crate::report::{median, rate, table};
use crate::system::{Kind, Work, find_program};

const KEYS: u32 = 100_000;

/// One call of the program.
struct Row {
    test: &'static str,
    connections: u32,
    pipeline: u32,
    /// Enough for a second or two of Redis.
    requests: u32,
    /// The least share of Redis' rate.
    bar: f64,
}

/// The SETs come first: they write the keys that are read.
const ROWS: [Row; 4] = [
    Row { test: "set", connections: 64, pipeline: 16, requests: 400_000, bar: 0.4 },
    Row { test: "set", connections: 256, pipeline: 1, requests: 100_000, bar: 0.75 },
    Row { test: "get", connections: 64, pipeline: 16, requests: 1_000_000, bar: 0.6 },
    Row { test: "get", connections: 256, pipeline: 1, requests: 100_000, bar: 0.85 },
];

/// Options of `redis-benchmark`.
#[derive(Args)]
pub struct Options {
    /// Rounds; medians are over these
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    /// The node that is asked
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=i64::from(NODES)))]
    node: u16,
}

/// Runs the measurement.
pub async fn run(place: &Place, &Options { rounds, node }: &Options) -> Result<bool> {
    let program = find_program("redis-benchmark", "redis-tools")?;
    let work = Work::create(place)?;
    let dev = Dev::start_with(&Programs::find(place)?, work.path(), &[]).await?;
    let mut redis = outside::redis(work.path(), Kind::Redis)?;
    redis.wait_until_serving().await?;
    let addresses = [&dev.system.addresses[usize::from(node) - 1], &redis.addresses[0]];
    let mut samples = ROWS.map(|_| Vec::new());
    for round in 0..usize::from(rounds) {
        for (row, samples) in ROWS.iter().zip(&mut samples) {
            let mut rates = [0.0; 2];
            for system in [round % 2, 1 - round % 2] {
                rates[system] = row.rate(&program, addresses[system]).await?;
            }
            eprintln!("round {} {}: {:?}", round + 1, row.name(), rates.map(rate));
            samples.push(rates);
        }
    }
    let mut lines = vec![["load", "eraft", "redis", "eraft is", "bar"].map(str::to_owned).to_vec()];
    let (mut figures, mut holds) = (BTreeMap::new(), true);
    for (row, samples) in ROWS.iter().zip(samples) {
        let of = |figure: fn(&[f64; 2]) -> f64| median(samples.iter().map(figure).collect());
        let (eraft, redis, share) = (of(|it| it[0]), of(|it| it[1]), of(|it| it[0] / it[1]));
        holds &= share >= row.bar;
        let shares = [share, row.bar].map(|share| format!("{share:.2}"));
        lines.push([row.name(), rate(eraft), rate(redis)].into_iter().chain(shares).collect());
        figures.insert(
            row.name(),
            serde_json::json!({ "eraft": eraft, "redis": redis, "share": share }),
        );
    }
    if place.json {
        println!("{}", serde_json::to_string(&figures)?);
    } else {
        print!("{}", table(&lines));
    }
    Ok(holds)
}

impl Row {
    fn name(&self) -> String {
        format!("{} -c {} -P {}", self.test, self.connections, self.pipeline)
    }

    /// Requests a second. An error reply ends the program with a failure (`readHandler` in redis-benchmark.c).
    async fn rate(&self, program: &Path, address: &str) -> Result<f64> {
        let (host, port) = address.rsplit_once(':').context("an address without a port")?;
        let (name, requests) = (self.name(), self.requests);
        let line =
            format!("-h {host} -p {port} -t {name} -n {requests} -d {VALUE_BYTES} -r {KEYS} --csv");
        let mut command = tokio::process::Command::new(program);
        let output = command.args(line.split(' ')).kill_on_drop(true).output().await?;
        let [said, trouble] =
            [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
        ensure!(output.status.success(), "redis-benchmark {line}: {}", trouble.trim());
        // "GET","58536.12",…
        let rate = said.lines().last().and_then(|line| line.split('"').nth(3)?.parse().ok());
        rate.with_context(|| format!("redis-benchmark {line} tells no rate: {said}"))
    }
}
