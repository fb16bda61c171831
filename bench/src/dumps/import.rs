//! `import`: an application moves in from a Redis to which it goes on writing.

use std::fs::{self, File};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::redis::Redis;
use super::writers;
use crate::Place;
use crate::eraft::{Dev, Programs};
use crate::load::{self, Rate};
use crate::report::{median, rate};
use crate::requests::{Op, SET};
use crate::session::Protocol;
use crate::system::Work;

const PAUSE_MILLIS_MAX: u128 = 1_000;
const LIMIT: Duration = Duration::from_secs(3_600);
const WRITES: Op = Op::Words(&[
    SET,
    "INCR count:#",
    "HSET hash:# field $",
    "RPUSH list:# $",
    "LPOP list:#",
    "SADD set:# #",
    "ZINCRBY scores 1 #",
    "XADD stream:# MAXLEN 5 * field $",
]);

/// Options of `import`.
#[derive(Args)]
pub struct Options {
    /// Keys in Redis at first
    #[arg(long, default_value_t = 1_000_000)]
    keys: u64,
    /// The application's writes per second
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u32).range(1..))]
    writes: u32,
}

/// Runs the measurement.
pub async fn run(place: &Place, &Options { keys, writes }: &Options) -> Result<bool> {
    let (programs, work) = (Programs::find(place)?, Work::create(place)?);
    let source = Redis::filled(work.path(), keys).await?;
    let dev = Dev::start_with(&programs, work.path(), &[]).await?;
    eprintln!("importing them while the application writes");
    let (log, begun) = (work.path().join("import.log"), Instant::now());
    let out = File::create(&log)?;
    let mut import = tokio::process::Command::new(&programs.eraftctl)
        .args([
            "--dir",
            &dev.folder.to_string_lossy(),
            "import",
            &format!("redis://{}", source.address),
        ])
        .stdout(out.try_clone()?)
        .stderr(out)
        .kill_on_drop(true)
        .spawn()?;
    let said = || fs::read_to_string(&log).unwrap_or_default();
    let (load, mut rates) = (writers(WRITES, Rate::Steady(writes.into())), Vec::new());
    while !said().contains("keys are the same") {
        ensure!(import.try_wait()?.is_none() && begun.elapsed() < LIMIT, "{}", said());
        let addresses = std::slice::from_ref(&source.address);
        rates.push(load::drive(Protocol::Resp, addresses, &load, || ()).await?.0.rate());
    }
    let (seconds, stopped) = (begun.elapsed().as_secs(), Instant::now());
    kill(Pid::from_raw(import.id().context("it has ended")?.cast_signed()), Signal::SIGINT)?;
    ensure!(import.wait().await?.success(), "{}", said());
    let (pause, written) = (stopped.elapsed().as_millis(), median(rates));

    let folder = work.path().join("backup");
    dev.ctl(&["backup", &folder.to_string_lossy()]).await?;
    let is_same = Redis::start(&folder).await?.digest(keys).await? == source.digest(keys).await?;
    if place.json {
        let figures = serde_json::json!({
            "seconds": seconds, "writes_per_second": written, "pause_ms": pause, "same": is_same,
        });
        println!("{figures}");
    } else {
        println!(
            "{keys} keys copied and compared in {seconds} s, under {} writes/s",
            rate(written)
        );
        println!("the application paused for {pause} ms; all values and expiries: {is_same}");
    }
    Ok(is_same && pause <= PAUSE_MILLIS_MAX)
}
