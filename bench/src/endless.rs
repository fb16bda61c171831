//! `endless`: for how long a script that never ends holds up its group. Each repeats something that
//! takes long for the steps that it is counted as: this shows whether the prices of effort fit.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use tokio::time::timeout;

use crate::Place;
use crate::eraft::{Dev, Programs};
use crate::report::{median, table};
use crate::session::ask;
use crate::system::Work;

const SCRIPTS: &str = include_str!("endless.txt");

/// Options of `endless`.
#[derive(Args)]
pub struct Options {
    /// Only the scripts with this in their name
    #[arg(long, default_value = "")]
    only: String,
    /// The most seconds that one may hold up its group
    #[arg(long, default_value_t = 20)]
    bar: u64,
}

/// Runs the measurement.
pub async fn run(place: &Place, options: &Options) -> Result<bool> {
    let work = Work::create(place)?;
    let dev = Dev::start_with(&Programs::find(place)?, work.path(), &[]).await?;
    let mut held = Vec::new();
    for line in SCRIPTS.lines().filter(|line| !line.starts_with('#')) {
        let [name, first, repeated] = Vec::from_iter(line.split('|').map(str::trim))[..] else {
            bail!("not three parts: {line}");
        };
        if !name.contains(&options.only) {
            continue;
        }
        eprintln!("{name}");
        let script = format!("local big = ('x'):rep(8e6) {first} while true do {repeated} end");
        let bar = Duration::from_secs(options.bar);
        let Ok(seconds) = timeout(bar, seconds_held(&dev, &script)).await else {
            eprintln!("it still holds up its group after {} s", options.bar);
            return Ok(false);
        };
        held.push((name, seconds.context(name)?));
    }
    ensure!(!held.is_empty(), "no script has '{}' in its name", options.only);
    held.sort_by(|one, other| one.1.total_cmp(&other.1));
    let middle = median(held.iter().map(|(_, seconds)| *seconds).collect());
    if place.json {
        let each = serde_json::Map::from_iter(held.iter().map(|it| (it.0.into(), it.1.into())));
        println!("{}", serde_json::json!({ "seconds": each, "median": middle }));
    } else {
        held.push(("the median", middle));
        let row = |(name, seconds): &(&str, f64)| vec![name.to_string(), format!("{seconds:.1}")];
        let head = vec!["script".into(), "seconds".into()];
        print!("{}", table(&Vec::from_iter([head].into_iter().chain(held.iter().map(row)))));
    }
    Ok(true)
}

/// From sending a script until the group takes a write again.
async fn seconds_held(dev: &Dev, script: &str) -> Result<f64> {
    let address = &dev.system.addresses[0];
    let quoted = script.replace('\\', r"\\").replace('"', r#"\""#);
    let began = Instant::now();
    let reply = ask(address, &format!("EVAL \"{quoted}\" 0")).await?;
    ensure!(reply.contains("ran for too long") || reply.starts_with("-UNKNOWN"), "{reply}");
    while ask(address, "SET after 1").await? != "+OK" {}
    Ok(began.elapsed().as_secs_f64())
}
