//! `wide`: single commands that go through large collections, beside Redis. Each has its own way through the trees, and
//! one that has gone astray shows in no rate.

use std::fmt::Write;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use clap::Args;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::Place;
use crate::eraft::{Dev, Programs};
use crate::outside;
use crate::report::{median, table};
use crate::session::ask;
use crate::system::{Kind, Work};

/// Enough for replies that come in pieces.
const ELEMENTS: usize = 300_000;
/// Elements of one command that fills.
const FILLED: usize = 1_000;
const ROUNDS: usize = 3;
/// How each collection is filled: `#` is a number, from which on, and in which steps.
const FILLS: [(&str, &str, usize, usize); 8] = [
    ("SADD set", "member:#", 0, 1),
    ("SADD other", "member:#", ELEMENTS / 2, 1),
    ("SADD tenth", "member:#", 0, 10),
    ("ZADD sorted", "#.5 member:#", 0, 1),
    ("ZADD sorted-other", "#.25 member:#", ELEMENTS / 2, 1),
    ("ZADD sorted-tenth", "# member:#", 0, 10),
    ("HSET hash", "field:# value:#", 0, 1),
    ("RPUSH list", "#", 0, 1),
];
const COMMANDS: [&str; 17] = [
    "LRANGE list 0 -1",
    "SORT list DESC",
    "HGETALL hash",
    "HRANDFIELD hash 75000 WITHVALUES",
    "SMEMBERS set",
    "SRANDMEMBER set -150000",
    "SINTER set other",
    "SINTER set tenth",
    "SDIFF set other",
    "SUNION set other",
    "SUNIONSTORE made set other",
    "ZRANGE sorted 0 -1 WITHSCORES",
    "ZRANGESTORE made sorted 0 -1",
    "ZINTER 2 sorted sorted-tenth",
    "ZDIFF 2 sorted-tenth sorted-other",
    "ZUNION 2 sorted sorted-other",
    "ZINTERSTORE made 2 sorted sorted-other",
];

/// Options of `wide`.
#[derive(Args)]
pub struct Options {
    /// So many times as long as in Redis a command may take
    #[arg(long, default_value_t = 10.0)]
    bar: f64,
}

/// Runs the measurement.
pub async fn run(place: &Place, &Options { bar }: &Options) -> Result<bool> {
    let work = Work::create(place)?;
    let dev = Dev::start_with(&Programs::find(place)?, work.path(), &[]).await?;
    let mut redis = outside::redis(work.path(), Kind::Redis)?;
    redis.wait_until_serving().await?;
    let addresses = [&dev.system.addresses[0], &redis.addresses[0]];
    for address in addresses {
        fill(address).await?;
    }
    let mut lines =
        vec![["command", "eraft, ms", "redis, ms", "times"].map(str::to_owned).to_vec()];
    let (mut figures, mut holds) = (serde_json::Map::new(), true);
    for command in COMMANDS {
        eprintln!("{command}");
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            let (one, other) =
                (time(addresses[0], command).await?, time(addresses[1], command).await?);
            ensure!(one.0 == other.0, "{command}: eraft answers {}, Redis {}", one.0, other.0);
            ours.push(one.1);
            theirs.push(other.1);
        }
        let times = median(ours.iter().zip(&theirs).map(|(one, other)| one / other).collect());
        let [ours, theirs] = [ours, theirs].map(|millis| format!("{:.0}", median(millis)));
        lines.push(vec![command.to_owned(), ours, theirs, format!("{times:.1}")]);
        figures.insert(command.to_owned(), times.into());
        holds &= times <= bar;
    }
    if place.json {
        println!("{}", serde_json::json!({ "times_redis": figures }));
    } else {
        print!("{}", table(&lines));
    }
    Ok(holds)
}

async fn fill(address: &str) -> Result<()> {
    for (command, pattern, first, step) in FILLS {
        eprintln!("{address}: {command}");
        for numbers in Vec::from_iter((first..first + ELEMENTS).step_by(step)).chunks(FILLED) {
            let mut line = command.to_owned();
            for number in numbers {
                write!(line, " {}", pattern.replace('#', &number.to_string()))?;
            }
            let reply = ask(address, &line).await?;
            ensure!(reply.starts_with(':'), "{command} was answered {reply}");
        }
    }
    Ok(())
}

/// The first line of its reply, and the milliseconds until the last.
async fn time(address: &str, command: &str) -> Result<(String, f64)> {
    let (mut stream, mut reply) = (TcpStream::connect(address).await?, Vec::new());
    let began = Instant::now();
    stream.write_all(format!("{command}\r\nPING\r\n").as_bytes()).await?;
    while !reply.ends_with(b"+PONG\r\n") {
        ensure!(stream.read_buf(&mut reply).await? > 0, "{address} closed the connection");
    }
    let millis = began.elapsed().as_secs_f64() * 1000.0;
    let first = reply.split(|byte| *byte == b'\r').next().context("no reply")?;
    Ok((String::from_utf8_lossy(first).into_owned(), millis))
}
