//! `size`: a huge sorted set beside a small one, and what others notice when it is deleted.

use std::fmt::Write;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::Args;

use crate::Place;
use crate::eraft::{Dev, Programs};
use crate::load::{Load, Outcome};
use crate::process::resident_bytes;
use crate::report::{median, mib};
use crate::requests::Op;
use crate::session::ask;
use crate::system::Work;

const SMALL: u64 = 10_000;
/// Members of one ZADD that fills.
const FILLED: usize = 1_000;
const ROUNDS: usize = 3;
/// Of the small set and of the large one.
const ADDS: [Op; 2] = [Op::Words(&["ZADD small # m#"]), Op::Words(&["ZADD large # m#"])];
const RANKS: [Op; 2] = [Op::Words(&["ZRANK small m#"]), Op::Words(&["ZRANK large m#"])];

const SHARE_MIN: f64 = 0.5;
const RANGE_MILLIS_MAX: f64 = 2.0;
const DEL_MILLIS_MAX: f64 = 5.0;
const RISE_MILLIS_MAX: f64 = 10.0;
/// By then no more than a tenth of the tables is left, and a quarter of the memory that came with the set.
const BACK_WITHIN: Duration = Duration::from_secs(300);

/// Options of `size`.
#[derive(Args)]
pub struct Options {
    /// Members of the large set
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    members: u64,
}

/// Runs the measurement.
pub async fn run(place: &Place, &Options { members }: &Options) -> Result<bool> {
    let work = Work::create(place)?;
    let dev = Dev::start_with(&Programs::find(place)?, work.path(), &[]).await?;
    fill(&dev, "small", SMALL).await?;
    let others = async || anyhow::Ok(p99(&dev.drive(&Load::highest(Op::Set, 8, SMALL)).await?));
    // What they leave in memory has not come with the set.
    others().await?;
    let node = dev.process(1)?;
    let empty = resident_bytes(node);
    fill(&dev, "large", members).await?;
    let (ranks, adds) = (share(&dev, RANKS, members).await?, share(&dev, ADDS, members).await?);
    dev.wait_until_idle(BACK_WITHIN).await?;
    let range = p99(&dev.drive(&Load::highest(Op::Words(&["ZREVRANGE large 0 9"]), 1, 1)).await?);

    let usual = others().await?;
    let (tables, memory) = (dev.table_bytes(1), resident_bytes(node));
    ensure!(tables > 0, "node 1 has no tables: the set is too small to be measured");
    let begun = Instant::now();
    ensure!(ask(&dev.system.addresses[0], "DEL large").await? == ":1", "DEL has failed");
    let del = begun.elapsed().as_secs_f64() * 1000.0;
    // Round after round, for as long as it is being removed.
    let mut rounds = vec![others().await? - usual];
    while dev.table_bytes(1) > tables / 10 && begun.elapsed() < BACK_WITHIN {
        rounds.push(others().await? - usual);
    }
    let rise = rounds.iter().copied().fold(f64::MIN, f64::max);
    let is_back = || resident_bytes(node) <= empty + memory.saturating_sub(empty) / 4;
    while !is_back() && begun.elapsed() < BACK_WITHIN {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    let (back, left, kept) = (begun.elapsed(), dev.table_bytes(1), resident_bytes(node));
    if place.json {
        let figures = serde_json::json!({
            "zadd_share": adds, "zrank_share": ranks, "range_p99_ms": range, "del_ms": del,
            "p99_rise_ms": rise, "back_seconds": back.as_secs(),
            "table_bytes": [tables, left], "resident_bytes": [memory, kept],
            "p99_rises_ms": rounds, "empty_resident_bytes": empty,
        });
        println!("{figures}");
    } else {
        println!("of the rate at {SMALL} members: ZADD {adds:.2}, ZRANK {ranks:.2}");
        println!("ZREVRANGE 0 9: p99 {range:.1} ms");
        println!(
            "DEL: {del:.1} ms; the p99 of others, {usual:.1} ms, rises by {rise:.1} ms at most"
        );
        println!("in each round: {rounds:.1?}");
        let [tables, left, empty, memory, kept] = [tables, left, empty, memory, kept].map(mib);
        println!(
            "after {} s: tables {left} of {tables}, memory {kept} of {memory} ({empty} before the set)",
            back.as_secs()
        );
    }
    Ok(adds.min(ranks) >= SHARE_MIN
        && range <= RANGE_MILLIS_MAX
        && del <= DEL_MILLIS_MAX
        && rise < RISE_MILLIS_MAX
        && back < BACK_WITHIN)
}

async fn fill(dev: &Dev, key: &str, members: u64) -> Result<()> {
    for first in (0..members).step_by(FILLED) {
        if first % 500_000 == 0 {
            eprintln!("{key}: {first} of {members} members");
        }
        let mut line = format!("ZADD {key}");
        (first..members).take(FILLED).try_for_each(|n| write!(line, " {n} m{n:012}"))?;
        let reply = ask(&dev.system.addresses[0], &line).await?;
        ensure!(reply.starts_with(':'), "ZADD was answered {reply}");
    }
    Ok(())
}

/// The rate on the large set, divided by that on the small one.
async fn share(dev: &Dev, [small, large]: [Op; 2], members: u64) -> Result<f64> {
    let mut shares = Vec::new();
    for _ in 0..ROUNDS {
        dev.wait_until_idle(BACK_WITHIN).await?;
        let of_small = dev.drive(&Load::highest(small, 256, SMALL)).await?.rate();
        shares.push(dev.drive(&Load::highest(large, 256, members)).await?.rate() / of_small);
    }
    Ok(median(shares))
}

/// Milliseconds.
fn p99(outcome: &Outcome) -> f64 {
    outcome.latency.value_at_quantile(0.99) as f64 / 1000.0
}
