//! `eraft-bench`: what eraft costs and gives, beside etcd and Redis, on this machine, in this minute.
//!
//! Each subcommand starts the servers it measures, in a work directory of its own, and removes both when it ends,
//! also after Ctrl-C. Figures of different runs must not be compared: the sync rate of a disk varies by a factor of
//! ten between two minutes, which is why every run measures all systems in turn, and the raw sync rate beside them.

mod baseline;
mod catchup;
mod compare;
mod cpu;
mod disk;
mod dumps;
mod endless;
mod eraft;
mod failover;
mod far;
mod follower;
mod growth;
mod idle;
mod load;
mod memory;
mod moves;
mod outside;
mod port;
mod process;
mod redis_benchmark;
mod report;
mod requests;
mod session;
mod size;
mod stages;
mod system;
mod tails;
mod wide;
mod workloads;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};

/// Measurements of eraft; `compare` puts it beside etcd and Redis.
#[derive(Parser)]
#[command(name = "eraft-bench", version)]
struct Cli {
    #[command(flatten)]
    place: Place,
    #[command(subcommand)]
    command: Command,
}

/// Where things are and go; the same for every subcommand.
#[derive(Args, Clone)]
pub struct Place {
    /// Where the work directory is made (its disk is what is measured)
    #[arg(long, global = true, default_value = "target/eraft-bench")]
    dir: PathBuf,
    /// Leave the work directory (data and logs of all servers) behind
    #[arg(long, global = true)]
    keep: bool,
    /// The eraftd to measure; without it, the workspace's release build is made first and used
    #[arg(long, global = true)]
    eraftd: Option<PathBuf>,
    /// Memory of each node of `eraftd dev`, MiB [default: what that gives them, 1024 at most]
    #[arg(long, global = true, value_name = "MIB")]
    memory: Option<u32>,
    /// Print one JSON document on stdout (progress stays on stderr)
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Subcommand)]
enum Command {
    /// eraft, etcd and Redis in turn under the same load: rates, latencies, CPU, and the raw sync rate
    Compare(compare::Options),
    /// What redis-benchmark says of eraft and of one Redis that syncs every write
    RedisBenchmark(redis_benchmark::Options),
    /// CPU for each command, by thread; one that all groups share may take 3 µs
    Stages(stages::Options),
    /// CPU for each command beside that of another build, both under load at once
    Cpu(cpu::Options),
    /// Many keys beside few: rates, memory, and the start of a node
    Growth(growth::Options),
    /// The slowest writes at a steady rate, compactions included
    Tails(tails::Options),
    /// A huge sorted set beside a small one, and its removal
    Size(size::Options),
    /// Single commands that go through large collections, beside Redis
    Wide(wide::Options),
    /// For how long scripts that never end hold up their group
    Endless(endless::Options),
    /// What writers notice of a backup, and whether Redis loads it whole
    Backup(dumps::backup::Options),
    /// A restore beside as many SETs
    Restore(dumps::restore::Options),
    /// Moving in from a Redis that is being written: the application's pause
    Import(dumps::import::Options),
    /// kill -9 of the leader, again and again: time to the first successful write
    Failover(failover::Options),
    /// Throughput with one follower dead, beside the throughput with all alive
    FollowerDown(follower::Options),
    /// Memory of each node, idle and while gigabytes are written
    Memory(memory::Options),
    /// CPU of each idle node, and whether any log grows meanwhile
    Idle(idle::Options),
    /// How long a follower that missed a gigabyte takes to catch up while writes go on
    Catchup(catchup::Options),
    /// Moves of buckets between groups under load
    Moves(moves::Options),
    /// Five voters in three regions, without and with two helpers (needs root)
    Far(far::Options),
    /// The disk's own rate of 4 KiB write + fdatasync
    Sync(disk::Options),
}

fn main() -> std::process::ExitCode {
    let cli = Cli::parse();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let outcome = runtime.map_err(anyhow::Error::from).and_then(|runtime| {
        let outcome = runtime.block_on(async {
            // Dropping the measurement drops its guards, and these end every server it started.
            tokio::select! {
                outcome = run(cli) => outcome,
                () = interrupted() => Err(anyhow::anyhow!("interrupted")),
            }
        });
        runtime.shutdown_background();
        outcome
    });
    match outcome {
        Ok(true) => std::process::ExitCode::SUCCESS,
        Ok(false) => std::process::ExitCode::from(1),
        Err(trouble) => {
            eprintln!("eraft-bench: {trouble:#}");
            std::process::ExitCode::from(2)
        }
    }
}

/// Runs one measurement; `false` means that it ran and missed its bar.
async fn run(cli: Cli) -> anyhow::Result<bool> {
    match cli.command {
        Command::Compare(options) => compare::run(&cli.place, &options).await,
        Command::RedisBenchmark(options) => redis_benchmark::run(&cli.place, &options).await,
        Command::Stages(options) => stages::run(&cli.place, &options).await,
        Command::Cpu(options) => cpu::run(&cli.place, &options).await,
        Command::Growth(options) => growth::run(&cli.place, &options).await,
        Command::Tails(options) => tails::run(&cli.place, &options).await,
        Command::Size(options) => size::run(&cli.place, &options).await,
        Command::Wide(options) => wide::run(&cli.place, &options).await,
        Command::Endless(options) => endless::run(&cli.place, &options).await,
        Command::Backup(options) => dumps::backup::run(&cli.place, &options).await,
        Command::Restore(options) => dumps::restore::run(&cli.place, &options).await,
        Command::Import(options) => dumps::import::run(&cli.place, &options).await,
        Command::Failover(options) => failover::run(&cli.place, &options).await,
        Command::FollowerDown(options) => follower::run(&cli.place, &options).await,
        Command::Memory(options) => memory::run(&cli.place, &options).await,
        Command::Idle(options) => idle::run(&cli.place, &options).await,
        Command::Catchup(options) => catchup::run(&cli.place, &options).await,
        Command::Moves(options) => moves::run(&cli.place, &options).await,
        Command::Far(options) => far::run(&cli.place, &options).await,
        Command::Sync(options) => disk::run(&cli.place, &options),
    }
}

async fn interrupted() {
    use tokio::signal::unix::{SignalKind, signal};
    let (Ok(mut interrupt), Ok(mut terminate)) =
        (signal(SignalKind::interrupt()), signal(SignalKind::terminate()))
    else {
        return std::future::pending().await;
    };
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
}
