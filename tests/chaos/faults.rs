//! What goes wrong, one thing after the other.

use std::collections::BTreeMap;
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::chance::Chance;
use crate::delay::{TUN, delay};
use crate::docker::Cluster;
use crate::network::{Fate, disturb, everybody, heal};
use crate::nodes::NODES;
use crate::oversleep::oversleep;
use crate::shell::run;

/// A group that gives all its buckets away, and takes its share again.
const GUEST: &str = "2";

/// One kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    /// A process is killed.
    Kill,
    /// All are, at once.
    KillAll,
    /// A node is told to stop, and comes back.
    Restart,
    /// A process stands still for a while; then a leader does, until it is replaced.
    Pause,
    /// A node is alone.
    Alone,
    /// A node hears nobody, and is heard.
    Deaf,
    /// One link is cut.
    Link,
    /// A node hears only a part.
    Loss,
    /// What a node says comes late.
    Delay,
    /// A disk is full.
    Full,
    /// Syncs take long.
    Slow,
    /// A disk is replaced by an empty one.
    Lost,
    /// A disk is as it was some time ago.
    Old,
    /// What a node had not synced is gone.
    Power,
    /// The same everywhere, at once.
    PowerAll,
    /// A clock is wrong.
    Clock,
    /// Buckets move.
    Move,
    /// A group leaves and joins.
    Group,
    /// A group is made, gets buckets, and gives them back.
    Birth,
    /// A node gives its replicas away.
    Drain,
}

const ALL: [Fault; 20] = [
    Fault::Kill,
    Fault::KillAll,
    Fault::Restart,
    Fault::Pause,
    Fault::Alone,
    Fault::Deaf,
    Fault::Link,
    Fault::Loss,
    Fault::Delay,
    Fault::Full,
    Fault::Slow,
    Fault::Lost,
    Fault::Old,
    Fault::Power,
    Fault::PowerAll,
    Fault::Clock,
    Fault::Move,
    Fault::Group,
    Fault::Birth,
    Fault::Drain,
];

/// Who does it.
pub(crate) struct Nemesis {
    cluster: Cluster,
    chance: Chance,
    kinds: Vec<Fault>,
    /// Those that are still to come in this hand.
    hand: Vec<Fault>,
    done: BTreeMap<Fault, u32>,
}

impl Nemesis {
    pub(crate) fn new(cluster: Cluster, chance: Chance, only: &[String]) -> Self {
        let named = |fault: &Fault| {
            only.is_empty()
                || only.iter().any(|name| format!("{fault:?}").eq_ignore_ascii_case(name))
        };
        let mut kinds: Vec<_> = ALL.into_iter().filter(named).collect();
        if !std::path::Path::new(TUN).exists() {
            println!("skipped: no {TUN}, so no delays between nodes");
            kinds.retain(|fault| *fault != Fault::Delay);
        }
        assert!(!kinds.is_empty(), "there are these faults: {ALL:?}");
        Self { cluster, chance, kinds, hand: Vec::new(), done: BTreeMap::new() }
    }

    /// Each kind has come equally often.
    pub(crate) fn has_dealt_all(&self) -> bool {
        self.hand.is_empty() && !self.done.is_empty()
    }

    /// How often each came.
    pub(crate) fn told(&self) -> String {
        let counts: Vec<_> =
            self.done.iter().map(|(fault, count)| format!("{fault:?} {count}")).collect();
        format!("faults: {}", counts.join(", "))
    }

    /// The next fault, from its beginning to its end.
    pub(crate) fn strike(&mut self) {
        if self.hand.is_empty() {
            self.hand.clone_from(&self.kinds);
            self.chance.shuffle(&mut self.hand);
        }
        let fault = self.hand.pop().expect("there are some");
        let (node, begun) = (self.node(), Instant::now());
        self.do_it(fault, node);
        *self.done.entry(fault).or_default() += 1;
        println!("        {fault:?} of node {node}, {:.1} s", begun.elapsed().as_secs_f32());
    }

    /// Nodes of a release get the new program one by one, and after each some node is killed.
    pub(crate) fn upgrade(&mut self) {
        let mut old = everybody();
        self.chance.shuffle(&mut old);
        for node in old {
            self.cluster.renew(node);
            self.cluster.nodes.wait_until_well();
            let killed = self.node();
            self.do_it(Fault::Kill, killed);
            self.cluster.nodes.wait_until_well();
            println!("        node {node} is new, node {killed} was killed");
        }
        println!("        {}", self.cluster.nodes.insist(&["upgrade"]));
    }

    fn node(&mut self) -> u16 {
        self.chance.between(1, u64::from(NODES)) as u16
    }

    /// Lasts a moment, or a few seconds.
    fn wait(&mut self) {
        sleep(Duration::from_millis(self.chance.between(200, 4_000)));
    }

    fn tell_all(&self, what: &str) {
        std::thread::scope(|scope| {
            for node in everybody() {
                scope.spawn(move || self.cluster.tell(what, node));
            }
        });
    }

    fn ctl(&self, words: &[&str]) {
        self.cluster.nodes.insist(words);
    }

    fn do_it(&mut self, fault: Fault, node: u16) {
        match fault {
            Fault::Kill => {
                self.cluster.tell("kill", node);
                self.wait();
                self.cluster.tell("start", node);
            }
            Fault::KillAll => {
                self.tell_all("kill");
                self.tell_all("start");
            }
            Fault::Restart => self.cluster.tell("restart", node),
            Fault::Pause => {
                self.cluster.halt(node);
                self.wait();
                self.cluster.resume(node);
                oversleep(&self.cluster);
            }
            Fault::Alone | Fault::Deaf | Fault::Link | Fault::Loss => self.part(fault, node),
            Fault::Delay => {
                let lasts = Duration::from_millis(self.chance.between(2_000, 6_000));
                delay(&self.cluster.nodes, node, lasts, &mut self.chance);
            }
            Fault::Full => {
                self.cluster.disk(node).fill(true);
                self.wait();
                self.wait();
                self.cluster.disk(node).fill(false);
            }
            Fault::Slow => {
                let mut slowing = self.slow_down(node);
                self.wait();
                let ended = slowing.0.try_wait().expect("it is our child");
                assert!(ended.is_none(), "strace could not slow the node down: {ended:?}");
            }
            Fault::Lost => {
                self.cluster.tell("kill", node);
                self.cluster.disk(node).replace();
                self.cluster.tell("start", node);
            }
            Fault::Old => {
                self.cluster.tell("stop", node);
                self.cluster.disk(node).keep();
                self.cluster.tell("start", node);
                self.wait();
                self.cluster.tell("kill", node);
                self.cluster.disk(node).put_back();
                self.cluster.tell("start", node);
            }
            Fault::Power => self.cut_power(&[node]),
            Fault::PowerAll => self.cut_power(&everybody()),
            Fault::Clock => {
                let seconds = self.chance.between(1, 7_200) as i64 - 3_600;
                let (node, seconds) = (node.to_string(), seconds.to_string());
                self.ctl(&["debug", "clock", &node, &seconds]);
                self.wait();
                self.ctl(&["debug", "clock", &node, "0"]);
            }
            Fault::Move => {
                let first = self.chance.below(16_000);
                let range = format!("{first}-{}", first + self.chance.below(384));
                let to = self.chance.pick(&["1", "2"]);
                self.ctl(&["move", &range, to, "--wait"]);
            }
            Fault::Group => {
                self.ctl(&["leave", GUEST, "--wait"]);
                self.ctl(&["join", GUEST, "--wait"]);
            }
            Fault::Birth => {
                let group = (3 + self.done.get(&fault).unwrap_or(&0)).to_string();
                self.ctl(&["group", "create", &group]);
                self.ctl(&["join", &group, "--wait"]);
                self.ctl(&["leave", &group, "--wait"]);
            }
            Fault::Drain => {
                let node = node.to_string();
                self.ctl(&["node", "drain", &node, "--wait"]);
                self.ctl(&["node", "drain", &node, "--undo"]);
            }
        }
    }

    /// Nodes do not hear each other, or not all.
    fn part(&mut self, fault: Fault, node: u16) {
        let nodes = self.cluster.nodes.clone();
        let others = if fault == Fault::Link { vec![node % NODES + 1] } else { everybody() };
        let fate = match fault {
            Fault::Loss => Fate::Lost(self.chance.between(5, 40) as u32),
            _ => Fate::Cut,
        };
        disturb(&nodes, node, &others, fate);
        if matches!(fault, Fault::Alone | Fault::Link) {
            for other in others.into_iter().filter(|other| *other != node) {
                disturb(&nodes, other, &[node], fate);
            }
        }
        self.wait();
        self.wait();
        everybody().into_iter().for_each(|one| heal(&nodes, one));
    }

    fn cut_power(&mut self, nodes: &[u16]) {
        // A process that stands still writes nothing, and its file system has not written all.
        for node in nodes {
            self.cluster.halt(*node);
        }
        for node in nodes {
            self.cluster.disk(*node).keep();
            self.cluster.tell("kill", *node);
        }
        for node in nodes {
            self.cluster.disk(*node).put_back();
            self.cluster.tell("start", *node);
        }
    }

    fn slow_down(&mut self, node: u16) -> Slowing {
        let process = self.cluster.nodes.process(node);
        let delay = self.chance.between(5_000, 300_000);
        let child = Command::new("strace")
            .args(["-f", "-q", "-e", "trace=fdatasync", "-p", &process, "-e"])
            .arg(format!("inject=fdatasync:delay_enter={delay}"))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        Slowing(child.expect("strace starts"))
    }
}

/// Lets go of the node when dropped.
struct Slowing(Child);

impl Drop for Slowing {
    fn drop(&mut self) {
        let _ = run("kill", &["-INT", &self.0.id().to_string()]);
        let _ = self.0.wait();
    }
}
