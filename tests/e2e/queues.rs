//! A queue of jobs between many producers and consumers (LPUSH, BRPOP): none is lost or done twice.
//!
//! With `ERAFT_FULL=1` for as many minutes as `ERAFT_MINUTES` says (30), and with a hundred of each.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::gate;
use crate::nodes::NODES;
use crate::outside;
use crate::process::resident_bytes;
use crate::reply::Reply;
use crate::resp::Client;
use crate::scale;
use crate::stop::Stop;

const QUEUE: &[u8] = b"jobs";
/// So many jobs may wait before producers pause.
const WAITING_MAX: i64 = 10_000;
/// Parts of a run whose rates are told.
const PARTS: u32 = 10;

/// What became of the jobs that one client sent or took.
#[derive(Default)]
struct Tally {
    /// Acknowledged, or taken.
    sure: Vec<u64>,
    /// Without an answer.
    unsure: Vec<u64>,
}

/// A client that goes to the next node when its own is gone.
struct Roamer<'a> {
    addresses: &'a [String],
    at: usize,
    /// Clients of one node go to different ones.
    step: usize,
    client: Option<Client>,
}

impl Roamer<'_> {
    /// The reply; `None` if there was none, or nobody knows what was done.
    fn ask(&mut self, words: &[&[u8]]) -> Option<Reply> {
        while self.client.is_none() {
            self.at += self.step;
            let address = &self.addresses[self.at % self.addresses.len()];
            match Client::connect_with(address, Duration::from_secs(30)) {
                Ok(client) => self.client = Some(client),
                Err(_) => thread::sleep(Duration::from_millis(20)),
            }
        }
        match self.client.as_mut().expect("just connected").try_command(words) {
            Ok(Reply::Error(text)) if text.starts_with("UNKNOWN") => None,
            Ok(reply) => Some(reply),
            Err(_) => {
                self.client = None;
                None
            }
        }
    }
}

fn produce(mut client: Roamer<'_>, number: u64, stop: &Stop) -> Tally {
    let mut tally = Tally::default();
    let mut job = number << 40;
    while !stop.told() {
        match client.ask(&[b"LPUSH", QUEUE, job.to_string().as_bytes()]) {
            Some(Reply::Integer(waiting)) => {
                tally.sure.push(job);
                if waiting > WAITING_MAX {
                    thread::sleep(Duration::from_millis(300));
                }
            }
            // Certainly not done: the same again.
            Some(_) => continue,
            None => tally.unsure.push(job),
        }
        job += 1;
    }
    tally
}

fn consume(mut client: Roamer<'_>, is_over: &Stop, done: &AtomicU64) -> Tally {
    let mut tally = Tally::default();
    loop {
        let was_over = is_over.told();
        match client.ask(&[b"BRPOP", QUEUE, b"1"]) {
            Some(Reply::Array(found)) => {
                tally.sure.push(found[1].text().parse().expect("the number of a job"));
                done.fetch_add(1, Relaxed);
            }
            Some(Reply::Nil) if was_over => return tally,
            Some(_) => {}
            None => tally.unsure.push(0),
        }
    }
}

/// Lets jobs flow for so long; every now and then the node that leads dies and comes back.
fn flow(length: Duration, kill_every: Option<Duration>) {
    let mut cluster = Cluster::start_with(gate::by_size(), &[]);
    let addresses: Vec<String> = (1..=NODES).map(|node| cluster.plain(node)).collect();
    let clients = scale::pick(100, 20);
    let (stop, is_over, done) = (Stop::new(), Stop::new(), AtomicU64::new(0));
    let (stop, is_over, done, addresses) = (&stop, &is_over, &done, &addresses);
    let roamer = |at| Roamer { addresses, at, step: 1 + at / addresses.len() % 2, client: None };
    let (produced, consumed) = thread::scope(|scope| {
        let producers: Vec<_> = (0..clients)
            .map(|number| scope.spawn(move || produce(roamer(number), number as u64, stop)))
            .collect();
        let consumers: Vec<_> = (0..clients)
            .map(|number| scope.spawn(move || consume(roamer(number), is_over, done)))
            .collect();
        let (stops, ends) = (stop.at_end(), is_over.at_end());
        let (began, mut kills) = (Instant::now(), 0);
        let mut before = (0, Duration::ZERO);
        for part in 1..=PARTS {
            let end = length * part / PARTS;
            while began.elapsed() < end {
                thread::sleep(Duration::from_millis(50));
                if kill_every.is_some_and(|every| began.elapsed() >= every * (kills + 1)) {
                    kills += 1;
                    let (leader, _) = cluster.led_key();
                    cluster.kill(leader);
                    thread::sleep(Duration::from_secs(1));
                    cluster.revive(leader);
                    cluster.wait_until_whole(Duration::from_secs(30));
                }
            }
            let now = done.load(Relaxed);
            let memory: Vec<u64> =
                (1..=NODES).map(|node| resident_bytes(cluster.process(node)) >> 20).collect();
            let at = began.elapsed();
            let rate = (now - before.0) as f64 / (at - before.1).as_secs_f64();
            let (seconds, disk) = (at.as_secs(), outside::bytes_in(&cluster.folder) >> 20);
            outside::say(&format!("{seconds} s: {rate:.0} jobs/s, {memory:?} MiB, {disk} on disk"));
            before = (now, at);
        }
        drop(stops);
        let produced: Vec<Tally> =
            producers.into_iter().map(|one| one.join().expect("a producer")).collect();
        drop(ends);
        let consumed: Vec<Tally> =
            consumers.into_iter().map(|one| one.join().expect("a consumer")).collect();
        (produced, consumed)
    });
    let all = |tallies: &[Tally], which: fn(&Tally) -> &Vec<u64>| {
        let mut all: Vec<u64> = tallies.iter().flat_map(which).copied().collect();
        all.sort_unstable();
        all
    };
    let (sent, unsure) = (all(&produced, |one| &one.sure), all(&produced, |one| &one.unsure));
    let (taken, lost_pops) = (all(&consumed, |one| &one.sure), all(&consumed, |one| &one.unsure));
    assert!(taken.len() > 100, "only {} jobs were done", taken.len());
    let twice: Vec<_> = taken.windows(2).filter(|pair| pair[0] == pair[1]).collect();
    assert!(twice.is_empty(), "done twice: {twice:?}");
    let missing = sent.iter().filter(|job| taken.binary_search(job).is_err()).count();
    outside::say(&format!(
        "{} jobs done; without an answer: {} pushes, {} pops, by which {missing} were lost",
        taken.len(),
        unsure.len(),
        lost_pops.len()
    ));
    assert!(missing <= lost_pops.len(), "{missing} jobs are lost, {} pops", lost_pops.len());
    let is_known = |job| sent.binary_search(job).is_ok() || unsure.binary_search(job).is_ok();
    assert!(taken.iter().all(is_known), "a job that nobody sent was done");
}

fn length() -> Duration {
    let minutes = std::env::var("ERAFT_MINUTES").ok().and_then(|text| text.parse().ok());
    scale::pick(Duration::from_secs(60 * minutes.unwrap_or(30)), Duration::from_secs(8))
}

#[test]
fn jobs_flow() {
    flow(length(), None);
}

#[test]
fn jobs_flow_though_leaders_die() {
    let every = scale::pick(Duration::from_secs(20), Duration::from_secs(3));
    flow(length(), Some(every));
}
