//! A follower that fell behind the log of its group gets a snapshot. The link is cut in the middle of it, and it
//! goes on where it was: nothing is sent twice but what was on its way.

use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use crate::chance::Chance;
use crate::cluster::Cluster;
use crate::gate;
use crate::metrics::samples;
use crate::moves::ctl;
use crate::nodes::{NODES, Nodes};
use crate::process;
use crate::resp::request;
use crate::status::Group;
use crate::stop::Stop;
use crate::talk::eventually;
use crate::tracking::Cache;

const VALUE_BYTES: usize = 64 * 1024;
/// All keys are of one bucket, so of one group; more than the log that a group keeps for those who are away.
const KEYS: usize = 1_400;
const TAG: &str = "{one}";
const BYTES: f64 = (KEYS * VALUE_BYTES) as f64;
/// Slow enough to be caught in the middle, MiB per second.
const RATE: &str = "8";
/// Longer than a link stands on which nothing is heard.
const CUT: Duration = Duration::from_secs(6);

#[test]
#[ignore = "long, and alone on the machine: run with --ignored"]
fn a_snapshot_goes_on_after_its_link_was_cut() {
    // Another leader would begin anew.
    let mut cluster = Cluster::start_with(gate::whole().steady(), &["--snapshot-rate", RATE]);
    let status = cluster.wait_until_whole(Duration::from_secs(30));
    let mut client = cluster.client(1);
    assert!(client.command(&["SET", &key(0), "first"]).is_ok());
    let victim = (1..=NODES).min_by_key(|&node| status.leads(node)).expect("there are nodes");
    let sender = (1..=NODES).find(|&node| node != victim).expect("there is another");
    let known = status.groups.iter().map(Group::commit).max().expect("there are groups") + 1;
    cluster.kill(victim);
    // Until what it lacks is in nobody's log any more: that depends on when the state was written to disk.
    write(TAG, &cluster, sender);
    let deadline = Instant::now() + Duration::from_secs(60);
    while !cluster.status().groups.iter().any(|group| has_let_go(group, victim, known)) {
        assert!(Instant::now() < deadline, "the log is still there\n{}", cluster.node_logs());
        write(TAG, &cluster, sender);
    }

    cluster.wait_until_settled();
    let begun = Instant::now();
    let process = cluster.revive(victim);
    let nodes: Nodes = (*cluster).clone();
    let received = || total(&nodes, victim, "eraft_snapshot_received_bytes_total");
    eventually("a part of the snapshot has come", || received() > BYTES / 4.0);
    let shown = nodes.status();
    process::signal(process, Signal::SIGSTOP);
    // Nothing to wait for: the time itself is what breaks the link.
    std::thread::sleep(CUT);
    process::signal(process, Signal::SIGCONT);

    eventually("the snapshot is installed", || {
        total(&nodes, victim, "eraft_snapshots_installed_total") >= 1.0
    });
    println!("installed after {:?}, {:.0} bytes came", begun.elapsed(), received());
    let others = || (1..=NODES).filter(|&node| node != victim);
    let of_others = |name: &str| others().map(|node| total(&nodes, node, name)).sum::<f64>();
    assert!(of_others("eraft_snapshots_resumed_total") >= 1.0, "{}", nodes.node_logs());
    assert!(of_others("eraft_snapshots_failed_total") == 0.0, "{}", nodes.node_logs());
    let twice = received() - BYTES;
    assert!(twice < BYTES / 4.0, "{twice} bytes came twice: it began anew");
    let percents: Vec<u8> = shown
        .groups
        .iter()
        .flat_map(|group| &group.replicas)
        .filter_map(|replica| replica.snapshot_percent)
        .collect();
    assert!(percents.iter().any(|percent| (5..=99).contains(percent)), "status told {percents:?}");

    // Its state is that of the others: it leads, and answers from what it has.
    cluster.wait_until_whole(Duration::from_secs(60));
    let deadline = Instant::now() + Duration::from_secs(60);
    for n in [0, 1, KEYS / 2, KEYS - 1] {
        loop {
            let reply = cluster.cluster_client(victim).command(&["GET", &key(n)]);
            if !reply.is_error() {
                assert_eq!(reply.text(), value(n), "{}", key(n));
                break;
            }
            assert!(Instant::now() < deadline, "{reply}\n{}", cluster.node_logs());
            // It does not lead yet, or the lead went back to where it belongs.
            for group in cluster.status().data_groups() {
                cluster.ctl(&["leader", "transfer", &group.id.to_string(), &victim.to_string()]);
            }
        }
    }
}

#[test]
#[ignore = "long, and alone on the machine: run with --ignored"]
fn no_copy_stays_out_of_date_while_a_replica_waits_for_its_turn() {
    // A snapshot takes longer than a client waits.
    let cluster = Cluster::start_with(gate::whole().steady(), &["--snapshot-rate", "1"]);
    for group in ["1", "2"] {
        ctl(&cluster, &["leader", "transfer", group, "1"]);
    }
    let status = cluster.wait_until_whole(Duration::from_secs(30));
    let known = status.data_groups().map(Group::commit).max().expect("there are groups") + 1;
    let (tags, victim) = (["{a}", "{b}"], cluster.process(3));
    process::signal(victim, Signal::SIGSTOP);
    let deadline = Instant::now() + Duration::from_secs(120);
    while !cluster.status().data_groups().all(|group| has_let_go(group, 3, known)) {
        assert!(Instant::now() < deadline, "the log is still there\n{}", cluster.node_logs());
        tags.iter().for_each(|tag| write(tag, &cluster, 1));
    }
    process::signal(victim, Signal::SIGCONT);
    eventually("a part of one snapshot has come", || {
        total(&cluster, 3, "eraft_snapshot_received_bytes_total") > f64::from(4 << 20)
    });
    assert_eq!(cluster.http_get(3, "/readyz").0, 503, "it has caught up once, but is behind again");
    for tag in tags {
        let key = format!("{tag}:0");
        let mut cache = Cache::of(&key, cluster.client(3), "");
        assert!(cluster.client(1).command(&["SET", &key, "new"]).is_ok());
        cache.comes_to("new");
    }
    assert!(total(&cluster, 3, "eraft_snapshots_installed_total") == 0.0, "they came too soon");

    // The turn passes on at once if the replica that has it is removed.
    let status = cluster.status();
    let is_sent = |group: &&Group| group.replicas.iter().any(|it| it.snapshot_percent.is_some());
    let first = status.data_groups().find(is_sent).expect("one has the turn").id.to_string();
    ctl(&cluster, &["--timeout", "60", "replica", "remove", &first, "3", "--wait"]);
    eventually("the transfer is refused", || cluster.log_of(1).contains("does not want it"));
}

#[test]
fn a_new_replica_of_a_busy_group_votes_only_when_it_has_its_snapshot() {
    // Without thrift some entries are nearly always on their way to it.
    let cluster = Cluster::start_with(gate::half(), &["--snapshot-rate", "1", "--thrift", "0"]);
    ctl(&cluster, &["--timeout", "60", "replica", "remove", "1", "3", "--wait"]);
    // Of group 1: three seconds of a snapshot, and far less than the log keeps.
    let mut client = cluster.client(1);
    let mut chance = Chance::new(1, 1);
    for n in 0..48 {
        let unpackable = String::from_iter(
            (0..VALUE_BYTES / 8).map(|_| format!("{:08x}", chance.below(1 << 32))),
        );
        assert!(client.command(&["SET", &format!("{{b}}{n}"), &unpackable]).is_ok());
    }
    let installed = || total(&cluster, 3, "eraft_snapshots_installed_total");
    let (stop, before) = (Stop::new(), installed());
    std::thread::scope(|scope| {
        let _ended = stop.at_end();
        for _ in 0..16 {
            let (stop, mut client) = (&stop, cluster.client(1));
            scope.spawn(move || {
                while !stop.told() {
                    client.line("INCR {b}");
                }
            });
        }
        ctl(&cluster, &["replica", "add", "1", "3"]);
        eventually("it votes", || cluster.status().group(1).voters.contains(&3));
        assert!(installed() > before, "{}", cluster.node_logs());
    });
    assert_eq!(client.line("EXISTS {b}").text(), "1", "the group was not busy");
}

/// Whether a group's replicas on the other nodes have all let go of what came after this index.
fn has_let_go(group: &Group, victim: u16, known: u64) -> bool {
    let mut others = group.replicas.iter().filter(|replica| replica.node != victim);
    others.all(|replica| replica.first > known + 1)
}

fn key(n: usize) -> String {
    format!("{TAG}:{n}")
}

fn value(n: usize) -> String {
    format!("{n:0>16}").repeat(VALUE_BYTES / 16)
}

fn write(tag: &str, nodes: &Nodes, through: u16) {
    let mut client = nodes.client(through);
    for n in (0..KEYS).step_by(8) {
        let some = n..(n + 8).min(KEYS);
        let bytes: Vec<u8> = some
            .clone()
            .flat_map(|n| request(&[b"SET", format!("{tag}:{n}").as_bytes(), value(n).as_bytes()]))
            .collect();
        client.send(&bytes).expect("the node takes it");
        for _ in some {
            let reply = client.read().expect("a reply");
            assert!(reply.is_ok(), "{reply}");
        }
    }
}

/// A metric of a node, over all groups; 0 while the node does not answer.
fn total(nodes: &Nodes, node: u16, name: &str) -> f64 {
    if std::net::TcpStream::connect(nodes.http(node)).is_err() {
        return 0.0;
    }
    let samples = samples(nodes, node);
    samples.iter().filter(|(sample, _)| sample.starts_with(name)).map(|(_, value)| value).sum()
}
