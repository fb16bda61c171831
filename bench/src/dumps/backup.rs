//! `backup`: what writers notice of one, and whether Redis finds in it what it gave.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;

use super::redis::Redis;
use super::writers;
use crate::Place;
use crate::eraft::{Dev, Programs};
use crate::load::{self, Load, Outcome, Rate};
use crate::report::{median, mib, rate};
use crate::requests::{Op, Values};
use crate::session::{Protocol, Session};
use crate::system::Work;

const PAUSE_MILLIS_MAX: f64 = 50.0;
const SHARE_MIN: f64 = 0.8;
/// Of the writers alone, before the backup and again after it.
const ROUNDS: usize = 8;
/// Backups that are given up once their moment is named. The longest write of one round is mostly chance.
const MORE_MOMENTS: usize = 8;
/// Takes away what the writers wrote, and says how far `a` is ahead of `b`.
const WITHOUT_WRITERS: &str = "
for n = 0, ARGV[1] do redis.call('DEL', string.format('key:%012d', n)) end
return redis.call('GETDEL', 'a') - redis.call('GETDEL', 'b')";

/// Options of `backup`.
#[derive(Args)]
pub struct Options {
    /// Keys in the cluster
    #[arg(long, default_value_t = 10_000_000)]
    keys: u64,
}

/// Rounds of the writers.
struct Rounds {
    without: Vec<Outcome>,
    during: Vec<Outcome>,
    /// The longest write of each round in which a moment was named, milliseconds.
    pauses: Vec<f64>,
    /// Of the backup.
    seconds: f64,
}

/// Runs the measurement.
pub async fn run(place: &Place, &Options { keys }: &Options) -> Result<bool> {
    let (programs, work) = (Programs::find(place)?, Work::create(place)?);
    let given = Redis::filled(work.path(), keys).await?.digest(keys).await?;
    let dev = Dev::start(&programs, work.path(), false).await?;
    eprintln!("importing them");
    dev.ctl(&["--timeout", "60", "import", &work.path().join("dump.rdb").to_string_lossy()])
        .await?;
    dev.wait_until_idle(Duration::from_secs(900)).await?;
    eprintln!("writing, before, during and after a backup");
    let (folder, load) = (work.path().join("backup"), writers(Op::Set, Rate::Highest));
    let Rounds { without, during, pauses, seconds } = tokio::select! {
        rounds = measure(&dev, &load, &folder) => rounds?,
        failed = write_in_order(&dev.system.addresses[0]) => match failed? {},
    };
    drop(dev);
    eprintln!("loading it into Redis");
    let judge = Redis::start(&folder).await?;
    let is_in_order = matches!(&*judge.eval(WITHOUT_WRITERS, load.keys).await?, ":0" | ":1");
    let is_same = judge.digest(keys).await? == given;

    let per_second = |rounds: &[Outcome]| median(rounds.iter().map(Outcome::rate).collect());
    let (alone, bytes) = (per_second(&without), folder.join("dump.rdb").metadata()?.len());
    let share = per_second(&during) / alone;
    let pause = median(pauses.clone());
    let usual = median(without.iter().map(longest_millis).collect());
    let [longest, longest_alone] =
        [&during, &without].map(|rounds| rounds.iter().map(longest_millis).fold(0.0, f64::max));
    let errors: u64 = without.iter().chain(&during).map(|round| round.errors).sum();
    if place.json {
        let figures = serde_json::json!({
            "bytes": bytes, "seconds": seconds, "writes_per_second": alone, "share": share,
            "pause_ms": pause, "pauses_ms": pauses, "usual_ms": usual,
            "longest_ms": longest, "longest_without_ms": longest_alone,
            "errors": errors, "in_order": is_in_order, "same": is_same,
        });
        println!("{figures}");
    } else {
        println!("{keys} keys, {} in {seconds:.0} s", mib(bytes));
        println!("writers: {share:.2} of their {}/s, {errors} errors", rate(alone));
        println!(
            "longest write of a round: {pause:.0} ms with a moment (median of {pauses:.0?}), {usual:.0} ms without"
        );
        println!(
            "longest of all: {longest:.0} ms during the backup, {longest_alone:.0} ms without"
        );
        println!(
            "in Redis: writes in their order: {is_in_order}; all values and expiries: {is_same}"
        );
    }
    Ok(errors == 0 && is_in_order && is_same && pause <= PAUSE_MILLIS_MAX && share >= SHARE_MIN)
}

fn longest_millis(round: &Outcome) -> f64 {
    round.latency.max() as f64 / 1000.0
}

async fn measure(dev: &Dev, load: &Load, folder: &Path) -> Result<Rounds> {
    let round = async || {
        anyhow::Ok(load::drive(Protocol::Resp, &dev.system.addresses, load, || ()).await?.0)
    };
    let (mut without, mut during) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        without.push(round().await?);
    }
    let back_up = async |folder: &Path| {
        // Its moment lies within the round that begins now.
        tokio::time::sleep(load.time / 4).await;
        let begun = Instant::now();
        dev.ctl(&["backup", &folder.to_string_lossy()]).await.map(|_| begun.elapsed())
    };
    let took = std::cell::Cell::new(None);
    let backup = async { back_up(folder).await.map(|time| took.set(Some(time))) };
    tokio::try_join!(backup, async {
        while took.get().is_none() {
            during.push(round().await?);
        }
        Ok(())
    })?;
    for _ in 0..ROUNDS {
        without.push(round().await?);
    }
    let mut pauses = vec![longest_millis(&during[0])];
    for number in 0..MORE_MOMENTS {
        let folder = folder.with_extension(number.to_string());
        let mut round = std::pin::pin!(round());
        let outcome = tokio::select! {
            outcome = &mut round => outcome?,
            done = back_up(&folder) => { done?; round.await? }
        };
        ensure!(outcome.errors == 0, "{}", outcome.trouble.unwrap_or_default());
        let has_bytes = |name| folder.join(name).metadata().is_ok_and(|file| file.len() > 0);
        ensure!(
            has_bytes("notes.part") || has_bytes("dump.rdb"),
            "no moment was named within a round"
        );
        pauses.push(longest_millis(&outcome));
    }
    Ok(Rounds { without, during, pauses, seconds: took.get().context("no backup")?.as_secs_f64() })
}

/// Raises `a`, and when that is answered `b`, which is in the other group; for as long as it can.
async fn write_in_order(address: &str) -> Result<std::convert::Infallible> {
    let (mut session, values) =
        (Session::connect(Protocol::Resp, address, 0).await?, Values::new(0));
    loop {
        for op in [Op::Words(&["INCR a"]), Op::Words(&["INCR b"])] {
            ensure!(session.call(op, &[0], &values).await? == 0, "{op:?} got an error");
        }
    }
}
