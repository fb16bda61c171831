//! `restore`: a backup into a new cluster, beside as many SETs into another.

use std::time::Instant;

use anyhow::Result;
use clap::Args;

use super::redis::Redis;
use crate::Place;
use crate::eraft::{Dev, Programs};
use crate::load::{self, VALUE_BYTES};
use crate::report::{median, rate};
use crate::session::Protocol;
use crate::system::Work;

const PIPELINE: usize = 16;

/// Options of `restore`.
#[derive(Args)]
pub struct Options {
    /// Keys in the backup
    #[arg(long, default_value_t = 1_000_000)]
    keys: u64,
    /// Rounds of both, of which the medians count
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
}

/// Runs the measurement.
pub async fn run(place: &Place, &Options { keys, rounds }: &Options) -> Result<bool> {
    let (programs, work) = (Programs::find(place)?, Work::create(place)?);
    let [dump, backup] =
        ["dump.rdb", "backup"].map(|name| work.path().join(name).display().to_string());
    drop(Redis::filled(work.path(), keys).await?);
    let source = Dev::start_with(&programs, work.path(), &[]).await?;
    source.ctl(&["--timeout", "60", "import", &dump]).await?;
    source.ctl(&["backup", &backup]).await?;
    drop(source);
    let (mut restored, mut set) = (Vec::new(), Vec::new());
    for round in 1..=rounds {
        eprintln!("round {round} of {rounds}");
        for (restores, rates) in [(true, &mut restored), (false, &mut set)] {
            let work = Work::create(place)?;
            let dev = Dev::start_with(&programs, work.path(), &[]).await?;
            let begun = Instant::now();
            if restores {
                dev.ctl(&["--timeout", "60", "restore", &backup]).await?;
            } else {
                load::fill(Protocol::Resp, &dev.system.addresses, 0..keys, VALUE_BYTES, PIPELINE)
                    .await?;
            }
            rates.push(keys as f64 / begun.elapsed().as_secs_f64());
        }
    }
    let (restored, set) = (median(restored), median(set));
    if place.json {
        println!(
            "{}",
            serde_json::json!({ "restored_per_second": restored, "set_per_second": set })
        );
    } else {
        println!("restore {} keys/s, SET {}/s: {:.2}", rate(restored), rate(set), restored / set);
    }
    Ok(restored >= set)
}
