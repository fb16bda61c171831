//! `tails`: how long the slowest writes take at a steady rate. The loop is open: requests do not become fewer while
//! replies are late, and each counts from when it was due, so a stall shows in all that it holds up.

use std::time::Duration;

use anyhow::Result;
use clap::Args;

use crate::Place;
use crate::eraft::{Dev, Programs};
use crate::load::{self, Load, Rate};
use crate::outside;
use crate::report::rate;
use crate::requests::Op;
use crate::system::{Kind, Work};

const P99_TO_P50_MAX: f64 = 5.0;
const P999_MILLIS_MAX: f64 = 30.0;

/// Options of `tails`.
#[derive(Args)]
pub struct Options {
    /// Measured seconds
    #[arg(long, default_value_t = 600)]
    seconds: u64,
    /// The rate, in percent of what 256 connections reach
    #[arg(long, default_value_t = 70, value_parser = clap::value_parser!(u8).range(1..=100))]
    percent: u8,
    /// Measure one Redis with `appendfsync always` instead: it shows what the machine allows
    #[arg(long)]
    redis: bool,
}

/// Runs the measurement.
pub async fn run(place: &Place, options: &Options) -> Result<bool> {
    let work = Work::create(place)?;
    let mut system = match options.redis {
        true => outside::redis(work.path(), Kind::Redis)?,
        false => Dev::start_with(&Programs::find(place)?, work.path(), &[]).await?.system,
    };
    system.wait_until_serving().await?;
    let mut load = Load {
        warm_up: Duration::from_secs(3),
        time: Duration::from_secs(10),
        ..Load::highest(Op::Set, 256, 100_000)
    };
    let highest = load::drive(system.protocol, &system.addresses, &load, || ()).await?.0.rate();
    let steady = highest.max(1.0) * f64::from(options.percent) / 100.0;
    eprintln!("{}/s at most; {}/s for {} s now", rate(highest), rate(steady), options.seconds);
    (load.rate, load.time) = (Rate::Steady(steady), Duration::from_secs(options.seconds));
    let (outcome, ..) = load::drive(system.protocol, &system.addresses, &load, || ()).await?;
    let [p50, p99, p999] =
        [0.5, 0.99, 0.999].map(|share| outcome.latency.value_at_quantile(share) as f64 / 1000.0);
    let (reached, errors) = (outcome.rate(), outcome.errors);
    if place.json {
        let figures = serde_json::json!({
            "per_second": reached, "p50_ms": p50, "p99_ms": p99, "p999_ms": p999, "errors": errors,
        });
        println!("{figures}");
    } else {
        let reached = rate(reached);
        println!(
            "{reached}/s: p50 {p50:.1} ms, p99 {p99:.1} ms, p99.9 {p999:.1} ms, {errors} errors"
        );
    }
    Ok(errors == 0 && p99 <= P99_TO_P50_MAX * p50 && p999 <= P999_MILLIS_MAX)
}
