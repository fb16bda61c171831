//! `growth`: a cluster with many keys beside one with few, and how long one of its nodes takes to start.

use std::time::{Duration, Instant};

use anyhow::Result;
use clap::Args;

use crate::Place;
use crate::eraft::{Dev, NODES, Programs};
use crate::load::Load;
use crate::process::{self, Server};
use crate::report::{median, mib};
use crate::requests::Op;
use crate::system::Work;

const FEW: u64 = 100_000;
const ROUNDS: usize = 3;
/// Compaction rests until it is behind: in a shorter time it would cost nothing.
const WARM_UP: Duration = Duration::from_secs(5);
const TIME: Duration = Duration::from_secs(15);
/// Each key is a hash of one field.
const HSET: Op = Op::Words(&["HSET hash:# field $"]);
/// For compaction to end.
const LIMIT: Duration = Duration::from_secs(900);

const SHARE_MIN: f64 = 0.85;
const START_SECONDS_MAX: f64 = 5.0;
/// What `eraftd dev` gives a node.
const MEMORY_MIB: u32 = 1024;

/// Options of `growth`.
#[derive(Args)]
pub struct Options {
    /// Keys in the large cluster
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    keys: u64,
}

/// What was found with one type of keys.
struct Found<const OPS: usize> {
    /// Of the rate at few keys.
    shares: [f64; OPS],
    resident_bytes: u64,
    start_seconds: f64,
}

/// Runs the measurement.
pub async fn run(place: &Place, &Options { keys }: &Options) -> Result<bool> {
    let strings = measure(place, keys, Op::Set, [Op::Get, Op::Set]).await?;
    let hashes = measure(place, keys, HSET, [HSET]).await?;
    let ([get, set], [hset]) = (strings.shares, hashes.shares);
    let memory = strings.resident_bytes.max(hashes.resident_bytes);
    let start = strings.start_seconds.max(hashes.start_seconds);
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
    Ok(get.min(set).min(hset) >= SHARE_MIN
        && memory <= u64::from(place.memory.unwrap_or(MEMORY_MIB)) << 20
        && start <= START_SECONDS_MAX)
}

/// Fills a large cluster and a small one by one command, and drives both by the others.
async fn measure<const OPS: usize>(
    place: &Place,
    keys: u64,
    fill: Op,
    ops: [Op; OPS],
) -> Result<Found<OPS>> {
    let (programs, works) = (Programs::find(place)?, [Work::create(place)?, Work::create(place)?]);
    let large = Dev::filled(&programs, &works[0], fill, keys).await?;
    let small = Dev::filled(&programs, &works[1], fill, FEW).await?;
    let (mut shares, mut resident_bytes) = ([0.0; OPS], 0);
    for (op, share) in ops.into_iter().zip(&mut shares) {
        let load = |keys| Load { warm_up: WARM_UP, time: TIME, ..Load::highest(op, 256, keys) };
        let mut rounds = Vec::new();
        for _ in 0..ROUNDS {
            large.wait_until_idle(LIMIT).await?;
            let of_few = small.drive(&load(FEW)).await?.rate();
            rounds.push(large.drive(&load(keys)).await?.rate() / of_few);
            let nodes = large.system.processes.iter().copied();
            resident_bytes = nodes.map(process::resident_bytes).fold(resident_bytes, u64::max);
        }
        eprintln!("{op:?}: {rounds:.2?}");
        *share = median(rounds);
    }
    drop(small);
    let start_seconds = start_seconds(&large, &works[0]).await?;
    eprintln!("a node takes {}, and starts in {start_seconds:.1} s", mib(resident_bytes));
    Ok(Found { shares, resident_bytes, start_seconds })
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
