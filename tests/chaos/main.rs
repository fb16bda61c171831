//! Five nodes in containers, of the image that ships, while everything goes wrong that goes wrong to machines, one thing
//! after the other. Clients go on; what they were told has to be true in the end.
//!
//! ```text
//! scripts/build-static && cargo test --release --test chaos -- --minutes 3 --seed 1
//! ```
//! Faults come in hands of all kinds, each kind once, in an order that the seed gives: so none is forgotten. After some
//! faults all clients stand still, and what they did is judged: single keys by the checker of linearizable histories,
//! queues, transactions and counters by what they promise. At the end the replicas are compared. Needs root, for
//! networks and disks.

#[path = "../support/chance.rs"]
mod chance;
mod counters;
mod delay;
mod disk;
mod docker;
mod faults;
#[path = "../e2e/hand.rs"]
#[allow(dead_code, reason = "others use more of it")]
mod hand;
#[path = "../e2e/ledger.rs"]
#[allow(dead_code, reason = "others use more of it")]
mod ledger;
#[path = "../support/linearizability/mod.rs"]
mod linearizability;
mod network;
mod nodes;
mod oversleep;
mod pairs;
mod queue;
#[path = "../e2e/reply.rs"]
#[allow(dead_code, reason = "others use more of it")]
mod reply;
#[path = "../e2e/resp.rs"]
#[allow(dead_code, reason = "others use more of it")]
mod resp;
mod shell;
#[path = "../e2e/stop.rs"]
#[allow(dead_code, reason = "others use more of it")]
mod stop;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use chance::Chance;
use clap::Parser;
use counters::{Counters, Kind};
use docker::Cluster;
use faults::Nemesis;
use hand::Hand;
use ledger::Ledger;
use nodes::Nodes;
use pairs::Pairs;
use queue::Queue;
use stop::Stop;

/// Keys whose whole history is judged, and who uses them.
const KEYS: usize = 200;
const HANDS: u64 = 8;
/// Faults between two judgements.
const FAULTS_TOGETHER: usize = 5;

/// Breaks a cluster in Docker in every way, and looks whether it keeps its promises.
#[derive(Parser)]
struct Arguments {
    /// Go on for at least so many minutes, and until each fault has come equally often.
    #[arg(long, default_value_t = 3)]
    minutes: u64,
    /// Where chance begins; another one each time, unless it is given.
    #[arg(long)]
    seed: Option<u64>,
    /// Each client sends once in so many milliseconds, all at the same moment. With 100, several runs share a machine.
    #[arg(long, value_name = "MS", default_value_t = 2)]
    beat: u64,
    /// Only these faults, by name.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Put this known bug into the nodes, which has to be noticed: `NoSyncs`, `ReadWithoutQuorum`. Their programs are
    /// built by `scripts/build-static --features controls`.
    #[arg(long)]
    control: Option<String>,
    /// Begin with this static eraftd of an earlier release, and upgrade node by node while strings are written and
    /// nodes are killed.
    #[arg(long, value_name = "ERAFTD", value_parser = |path: &str| std::fs::canonicalize(path))]
    from: Option<PathBuf>,
}

fn main() {
    let arguments = Arguments::parse();
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    let seed = arguments.seed.unwrap_or_else(|| now.map_or(1, |now| now.as_secs()));
    println!("seed {seed}");
    let begun = Instant::now();
    if arguments.control.is_none() {
        return run(&arguments, seed);
    }
    // Only a broken promise counts, not whatever else may end a run.
    static IS_NOTICED: AtomicBool = AtomicBool::new(false);
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        IS_NOTICED.fetch_or(panic.to_string().contains("violation: "), Ordering::Relaxed);
        print(panic);
    }));
    let _ = std::panic::catch_unwind(|| run(&arguments, seed));
    assert!(IS_NOTICED.load(Ordering::Relaxed), "the bug was not noticed");
    println!("the bug was noticed after {} s", begun.elapsed().as_secs());
}

fn run(arguments: &Arguments, seed: u64) {
    let cluster = Cluster::start(arguments.control.as_deref(), arguments.from.as_deref());
    let nodes = cluster.nodes.clone();
    let mut nemesis = Nemesis::new(cluster, Chance::new(seed, 0), &arguments.only);
    let mut clients = Clients::new(&nodes, seed, Duration::from_millis(arguments.beat));
    if arguments.from.is_some() {
        clients.work(&nodes, Uses::Strings, || nemesis.upgrade());
    }
    let (begun, minutes) = (Instant::now(), Duration::from_secs(60 * arguments.minutes));
    while begun.elapsed() < minutes || !nemesis.has_dealt_all() {
        clients.work(&nodes, Uses::Everything, || {
            for _ in 0..FAULTS_TOGETHER {
                nemesis.strike();
                nodes.wait_until_well();
            }
        });
        clients.judge(&nodes);
        println!("{:>5} s  {}", begun.elapsed().as_secs(), clients.told());
    }
    let compared = nodes.ctl(&["--timeout", "300", "verify"]);
    let compared = compared.unwrap_or_else(|text| panic!("the replicas differ: {text}"));
    println!("{compared}\n{}\n{}", nemesis.told(), clients.told());
}

/// Which commands clients send.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Uses {
    Strings,
    Everything,
}

/// Everybody who uses the cluster.
struct Clients {
    hands: Vec<Hand>,
    ledger: Ledger,
    queue: Queue,
    pairs: Pairs,
    counters: Vec<Counters>,
    commands: AtomicU64,
    beat: Duration,
}

impl Clients {
    fn new(nodes: &Nodes, seed: u64, beat: Duration) -> Self {
        Self {
            hands: (1..=HANDS).map(|number| Hand::new(number, seed)).collect(),
            ledger: Ledger::new(KEYS),
            queue: Queue::default(),
            pairs: Pairs::default(),
            counters: [Kind::Native, Kind::Cluster].map(|kind| Counters::new(kind, nodes)).into(),
            commands: AtomicU64::new(0),
            beat,
        }
    }

    /// Lets all of them work while something is done.
    fn work(&mut self, nodes: &Nodes, uses: Uses, during: impl FnOnce()) {
        let (stop, begun) = (Stop::with_beat(self.beat), self.ledger.begun);
        thread::scope(|scope| {
            let (stop, commands) = (&stop, &self.commands);
            for hand in &mut self.hands {
                scope.spawn(move || hand.work(nodes, KEYS, begun, stop, commands));
            }
            if uses == Uses::Everything {
                self.queue.work(scope, nodes, stop);
                self.pairs.work(scope, nodes, stop);
            }
            for counters in &mut self.counters {
                scope.spawn(move || counters.work(stop));
            }
            let ended = stop.at_end();
            during();
            drop(ended);
        });
    }

    fn judge(&mut self, nodes: &Nodes) {
        self.hands.iter_mut().for_each(|hand| self.ledger.take(std::mem::take(&mut hand.done)));
        self.ledger.judge(nodes);
        self.queue.judge(nodes);
        self.pairs.judge(nodes);
        self.counters.iter_mut().for_each(|counters| counters.judge(nodes));
    }

    fn told(&self) -> String {
        let unknown: usize = self.hands.iter().map(|hand| hand.unknown).sum();
        let counters: Vec<String> = self.counters.iter().map(Counters::told).collect();
        format!(
            "{} commands on single keys ({unknown} of unknown outcome), {}, {}, {}: all as promised",
            self.commands.load(Ordering::Relaxed),
            self.queue.told(),
            self.pairs.told(),
            counters.join(", ")
        )
    }
}
