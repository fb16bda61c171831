//! `far`: what two helpers do for five voters in three regions, whose links are what limits.
//!
//! ```text
//!   1 (leads), 2, helper 6 ── 20 ms ── 3, 4, helper 7 ── 100 ms ── 5        each way; 120 ms from end to end
//! ```
//! Writers are on the leader's host, so its link carries replication alone. Helpers choose their work themselves.

mod cluster;
mod hosts;
mod kills;
mod wires;

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::Args;
use serde::Serialize;

use self::cluster::{Cluster, HELPERS, LEADER, address};
use self::hosts::Hosts;
use self::kills::Kills;
use self::wires::Wires;
use crate::Place;
use crate::eraft::Programs;
use crate::load::{self, Load, Outcome, Rate};
use crate::report::table;
use crate::requests::Op;
use crate::session::Protocol;
use crate::system::{START_LIMIT, Work};

const WRITERS: usize = 256;
const KEYS: u64 = 256;
const VALUE_BYTES: usize = 1024;
/// The helper that is read from.
const OBSERVER: usize = HELPERS[1];

/// Options of `far`.
#[derive(Args)]
pub struct Options {
    /// What each host may send, Mbit/s
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..=1000))]
    mbit: u32,
    /// Seconds of each measurement
    #[arg(long, default_value_t = 8.0)]
    seconds: f64,
    /// Kills of helpers under writers, and as many under a reader
    #[arg(long, default_value_t = 100)]
    kills: u32,
    /// Nodes without --lease-reads: each read also waits for a majority
    #[arg(long)]
    no_leases: bool,
}

#[derive(Serialize)]
struct Figures {
    alone: Writes,
    helped: Writes,
    reads: Reads,
    kills_writing: Kills,
    kills_reading: Kills,
}

#[derive(Debug, Serialize)]
struct Writes {
    /// What the leader sends for each, at a rate at which every follower keeps up.
    leader_bytes: f64,
    /// The median at that rate.
    ms: f64,
    /// As many as it takes.
    per_second: f64,
    /// What the leader sends then.
    leader_mbit: f64,
}

/// Medians of one client on the observer's host.
#[derive(Debug, Serialize)]
struct Reads {
    /// GET there.
    ms: f64,
    /// PING to the leader.
    round_trip_ms: f64,
}

/// Runs it.
pub async fn run(place: &Place, options: &Options) -> Result<bool> {
    let (programs, work) = (Programs::find(place)?, Work::create(place)?);
    let hosts = Hosts::create(Wires::new(options.mbit))?;
    let mut cluster = Cluster::form(programs, hosts, work.path(), !options.no_leases).await?;
    cluster.hosts.enter(LEADER)?;
    load::fill(Protocol::Resp, &[address(LEADER)], 0..KEYS, VALUE_BYTES, 1).await?;
    let (writers, reader) = (options.writers(), options.one_client(Op::Get));

    let alone = told(writes(&cluster, &writers).await?);
    HELPERS.into_iter().try_for_each(|node| cluster.start(node))?;
    attract(&cluster, LEADER, &writers, ("raft_secretaries", 2.0)).await?;
    let helped = told(writes(&cluster, &writers).await?);
    attract(&cluster, OBSERVER, &reader, ("raft_observers", 1.0)).await?;
    let reads = told(reads(&cluster, options).await?);
    let kills_writing = told(kills::measure(&mut cluster, options.kills, &writers).await?);
    let kills_reading = told(kills::measure(&mut cluster, options.kills, &reader).await?);

    let figures = Figures { alone, helped, reads, kills_writing, kills_reading };
    let rows = figures.judge(options.kills);
    if place.json {
        println!("{}", serde_json::to_string(&figures)?);
    } else {
        let row = |(text, holds): &(String, bool)| {
            vec![text.clone(), if *holds { "holds" } else { "MISSED" }.to_owned()]
        };
        print!("{}", table(&rows.each_ref().map(row)));
    }
    Ok(rows.iter().all(|(_, holds)| *holds))
}

impl Options {
    fn one_client(&self, op: Op) -> Load {
        Load {
            op,
            connections: 1,
            pipeline: 1,
            keys: KEYS,
            value_bytes: VALUE_BYTES,
            warm_up: Duration::from_secs(2),
            time: Duration::from_secs_f64(self.seconds),
            threads: 1,
            rate: Rate::AtMost(100.0),
        }
    }

    /// At a rate at which four copies of the values take a third of a link.
    fn writers(&self) -> Load {
        let rate = f64::from(self.mbit) * 1e6 / 8.0 / (4 * VALUE_BYTES) as f64 / 3.0;
        Load { connections: WRITERS, rate: Rate::AtMost(rate), ..self.one_client(Op::Set) }
    }
}

impl Figures {
    /// Each promise in words, and whether it holds.
    fn judge(&self, kills: u32) -> [(String, bool); 5] {
        let Figures { alone, helped, reads, kills_writing: writing, kills_reading: reading } = self;
        let taken = 100.0 * (1.0 - helped.leader_bytes / alone.leader_bytes);
        let more = 100.0 * (helped.per_second / alone.per_second - 1.0);
        let (trips, errors) = (reads.ms / reads.round_trip_ms, writing.errors + reading.errors);
        // Kills that hit nobody at work prove nothing.
        let (hit, entries) = (writing.at_work >= kills / 4, reading.entries + writing.elections);
        [
            (format!("helpers take {taken:.0} % of the leader's bytes"), taken >= 40.0),
            (format!("writes rise by {more:.0} %"), more >= 20.0),
            // A tenth is left for the work of both nodes.
            (format!("a read beside an observer takes {trips:.2} round trips"), trips <= 1.1),
            (format!("twice {kills} kills of helpers: {errors} errors"), hit && errors == 0),
            (format!("and {entries} entries in the data group's log"), entries == 0),
        ]
    }
}

async fn writes(cluster: &Cluster, writers: &Load) -> Result<Writes> {
    let (steady, steady_bytes) = drive(cluster, LEADER, LEADER, writers).await?;
    let eager = Load { rate: Rate::Highest, ..writers.clone() };
    let (most, most_bytes) = drive(cluster, LEADER, LEADER, &eager).await?;
    cluster.wait_until_level().await?;
    Ok(Writes {
        leader_bytes: steady_bytes / steady.done as f64,
        ms: median_ms(&steady),
        per_second: most.rate(),
        leader_mbit: most_bytes * 8.0 / 1e6 / most.seconds,
    })
}

async fn reads(cluster: &Cluster, options: &Options) -> Result<Reads> {
    cluster.wait_until_level().await?;
    let [get, ping] = [Op::Get, Op::Words(&["PING #"])].map(|op| options.one_client(op));
    let ((gets, _), (pings, _)) = tokio::try_join!(
        drive(cluster, OBSERVER, OBSERVER, &get),
        drive(cluster, OBSERVER, LEADER, &ping)
    )?;
    ensure!(cluster.metric(OBSERVER, "keys").await == KEYS as f64, "the observer has no copy");
    Ok(Reads { ms: median_ms(&gets), round_trip_ms: median_ms(&pings) })
}

/// Loads a node until this metric of the leader says that helpers have taken up the work.
async fn attract(cluster: &Cluster, node: usize, load: &Load, wanted: (&str, f64)) -> Result<()> {
    let load = Load { warm_up: Duration::ZERO, time: Duration::from_secs(2), ..load.clone() };
    let deadline = Instant::now() + START_LIMIT;
    while cluster.metric(LEADER, wanted.0).await < wanted.1 {
        ensure!(Instant::now() < deadline, "the helpers do not come: {wanted:?}");
        drive(cluster, node, node, &load).await?;
    }
    Ok(())
}

/// Clients on a host load a node, without an error; also the bytes that the leader has sent meanwhile.
async fn drive(cluster: &Cluster, host: usize, node: usize, load: &Load) -> Result<(Outcome, f64)> {
    let hosts = cluster.hosts.clone();
    hosts.enter(host)?;
    let sent = move || hosts.sent_bytes(LEADER);
    let (outcome, before, after) =
        load::drive(Protocol::Resp, &[address(node)], load, sent).await?;
    ensure!(outcome.errors == 0, "{} errors: {:?}", outcome.errors, outcome.trouble);
    Ok((outcome, (after - before) as f64))
}

fn median_ms(outcome: &Outcome) -> f64 {
    outcome.latency.value_at_quantile(0.5) as f64 / 1000.0
}

fn told<T: std::fmt::Debug>(figures: T) -> T {
    eprintln!("{figures:.1?}");
    figures
}
