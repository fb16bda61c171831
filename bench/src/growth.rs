//! `growth`: a cluster with many keys beside one with few, and how long one of its nodes takes to start.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::Args;

use crate::Place;
use crate::eraft::{Dev, NODES, Programs};
use crate::load::{self, Load, Rate};
use crate::process::{Server, resident_bytes};
use crate::report::{median, mib};
use crate::requests::Op;
use crate::system::Work;

const FEW: u64 = 100_000;
const VALUE_BYTES: usize = 128;
const ROUNDS: usize = 3;
/// Hashes are made by the load, among the strings.
const OPS: [Op; 3] = [Op::Get, Op::Set, Op::Words(&["HSET hash:# field $"])];
/// For compaction to end.
const LIMIT: Duration = Duration::from_secs(900);

const SHARE_MIN: f64 = 0.85;
const START_SECONDS_MAX: f64 = 5.0;
/// What `eraftd dev` gives a node.
const MEMORY_BYTES_MAX: u64 = 1 << 30;

/// Options of `growth`.
#[derive(Args)]
pub struct Options {
    /// Keys in the large cluster
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    keys: u64,
}

/// Runs the measurement.
pub async fn run(place: &Place, &Options { keys }: &Options) -> Result<bool> {
    let (programs, works) = (Programs::find(place)?, [Work::create(place)?, Work::create(place)?]);
    let large = filled(&programs, &works[0], keys).await?;
    let small = filled(&programs, &works[1], FEW).await?;
    let (mut shares, mut memory) = ([0.0; OPS.len()], 0);
    for (op, share) in OPS.into_iter().zip(&mut shares) {
        let mut rounds = Vec::new();
        for _ in 0..ROUNDS {
            large.wait_until_idle(LIMIT).await?;
            let of_few = rate(&small, op, FEW).await?;
            rounds.push(rate(&large, op, keys).await? / of_few);
            memory =
                large.system.processes.iter().map(|p| resident_bytes(*p)).fold(memory, u64::max);
        }
        *share = median(rounds);
    }
    drop(small);
    let start = start_seconds(&large, &works[0]).await?;
    let [get, set, hset] = shares;
    if place.json {
        let figures = serde_json::json!({
            "get_share": get, "set_share": set, "hset_share": hset,
            "resident_bytes": memory, "start_seconds": start,
        });
        println!("{figures}");
    } else {
        println!("of the rate at {FEW} keys: GET {get:.2}, SET {set:.2}, HSET {hset:.2}");
        println!("a node takes {} at most, and starts in {start:.1} s", mib(memory));
    }
    Ok(shares.iter().all(|share| *share >= SHARE_MIN)
        && memory <= MEMORY_BYTES_MAX
        && start <= START_SECONDS_MAX)
}

async fn filled(programs: &Programs, work: &Work, keys: u64) -> Result<Dev> {
    eprintln!("writing {keys} keys");
    let dev = Dev::start_with(programs, work.path(), &[]).await?;
    load::fill(dev.system.protocol, &dev.system.addresses, 0..keys, VALUE_BYTES, 100).await?;
    Ok(dev)
}

async fn rate(dev: &Dev, op: Op, keys: u64) -> Result<f64> {
    let load = Load {
        op,
        connections: 256,
        pipeline: 1,
        keys,
        value_bytes: VALUE_BYTES,
        warm_up: Duration::from_secs(2),
        time: Duration::from_secs(5),
        threads: 1,
        rate: Rate::Highest,
    };
    let (outcome, ..) =
        load::drive(dev.system.protocol, &dev.system.addresses, &load, || ()).await?;
    ensure!(outcome.errors == 0, "{op:?}: {}", outcome.trouble.unwrap_or_default());
    Ok(outcome.rate())
}

/// From the start of a follower that was killed until it has applied all that there is.
async fn start_seconds(dev: &Dev, work: &Work) -> Result<f64> {
    let follower = dev.leader().await? % NODES + 1;
    let line = dev.command_line(follower)?;
    dev.kill(follower)?;
    // Its ports and locks are free by then.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let begun = Instant::now();
    let _follower = Server::start(line[0].as_ref(), &line[1..], &work.path().join("again.log"))?;
    dev.wait_until_whole(LIMIT).await?;
    Ok(begun.elapsed().as_secs_f64())
}
