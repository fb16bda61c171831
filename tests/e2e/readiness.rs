//! Does it live, can it do its part, may it be stopped, what is wrong? Each question has an answer
//! of its own.

use std::time::Duration;

use serde_json::Value;

use crate::cluster::Cluster;
use crate::ctl::stdout;
use crate::gate;
use crate::metrics::samples;
use crate::nodes::{NODES, Nodes};
use crate::outside;
use crate::resp::request;
use crate::talk::eventually;

const LIMIT: Duration = Duration::from_secs(60);
/// What a node misses that was away: enough to take a moment.
const VALUES: usize = 200;
const VALUE_BYTES: usize = 200_000;

#[test]
fn nodes_are_ready_when_they_have_caught_up_and_stop_one_at_a_time() {
    let mut cluster = Cluster::start_calm();
    cluster.wait_until_whole(LIMIT);
    for node in 1..=NODES {
        assert_eq!(cluster.http_get(node, "/healthz").0, 200);
        assert_eq!(cluster.http_get(node, "/nosuch").0, 404);
        eventually("it is ready", || cluster.http_get(node, "/readyz").0 == 200);
    }
    let waited = cluster.ctl(&["node", "can-stop", "3", "--wait"]);
    assert_eq!(waited.status.code(), Some(0), "{}", outside::text(&waited));
    eventually("nothing is wrong", || code(&cluster, &["status", "--check"]) == 0);
    eventually("nobody is needed", || needed(&cluster, &[1, 2, 3]).is_empty());

    cluster.kill(3);
    write(&cluster);
    cluster.wait_for_status("the others lead", LIMIT, |status| {
        status.groups.iter().all(|group| group.leader.is_some_and(|leader| leader != 3))
    });
    eventually("the others are needed", || needed(&cluster, &[1, 2]) == [1, 2]);
    let asked = cluster.ctl(&["--json", "node", "can-stop", "1"]);
    let answer: Value = serde_json::from_slice(&asked.stdout).expect("a document");
    assert_eq!(asked.status.code(), Some(1), "{answer}");
    assert_eq!((&answer["node"], &answer["can_stop"]), (&1.into(), &false.into()));
    assert_eq!(answer["obstacles"].as_array().map(Vec::len), Some(3), "{answer}");
    assert_eq!(code(&cluster, &["node", "can-stop", "9"]), 2, "there is no such node");
    let status = cluster.ctl(&["status"]);
    let shown = stdout(&status);
    let mut troubles = shown.lines().skip(2).take_while(|line| line.starts_with("! "));
    assert!(
        troubles.any(|line| line.starts_with("! node 3: does not answer")),
        "{}",
        outside::text(&status)
    );
    assert_eq!((status.status.code(), code(&cluster, &["status", "--check"])), (Some(0), 1));

    // It is ready when it has what there was when it came back.
    let there: Vec<(u64, u64)> =
        cluster.status().groups.iter().map(|group| (group.id, group.commit())).collect();
    cluster.revive(3);
    eventually("node 3 is ready", || try_ready(&cluster, 3));
    let status = cluster.status();
    for (id, commit) in there {
        let replica = status.group(id).replicas.iter().find(|replica| replica.node == 3);
        assert!(replica.is_some_and(|replica| replica.applied >= commit), "{commit}: {status:?}");
    }
    let waited = cluster.ctl(&["node", "can-stop", "1", "--wait"]);
    assert_eq!(waited.status.code(), Some(0), "{}", outside::text(&waited));

    // Without a majority a node lives, and is ready: those that it waits for may be started only
    // then.
    cluster.kill(2);
    cluster.kill(3);
    eventually("nobody leads", || {
        cluster.http_get(1, "/readyz").1.contains(r#""groups_without_leader":[0,1,2]"#)
    });
    assert_eq!([cluster.http_get(1, "/readyz").0, cluster.http_get(1, "/healthz").0], [200; 2]);
    let status = stdout(&cluster.ctl(&["status"]));
    assert!(status.contains("! groups 0, 1, 2: has lost its majority"), "{status}");
}

#[test]
fn a_group_of_which_no_replica_is_left_is_named() {
    let cluster = Cluster::start_with(gate::little(), &["--replication", "1"]);
    let status = cluster.wait_for_status("all are led", LIMIT, |status| {
        status.groups.len() == 3 && status.groups.iter().all(|group| group.leader.is_some())
    });
    let holder = status.group(2).leader.expect("it is led");
    cluster.kill(holder);
    let json = cluster.ctl(&["--json", "status"]);
    let document: Value = serde_json::from_slice(&json.stdout).expect("a document");
    assert_eq!(document["groups"][2]["id"], 2, "{document}");
    assert_eq!(document["groups"][2]["missing"], Value::from(vec![holder]), "{document}");
    assert_eq!(document["problems"][0]["group"], 2, "{document}");
    let status = cluster.ctl(&["status", "--check"]);
    let first = stdout(&status).lines().nth(2).unwrap_or_default().to_owned();
    assert!(first.starts_with("! group 2: has no living replica"), "{}", outside::text(&status));
    assert_eq!((json.status.code(), status.status.code()), (Some(0), Some(1)));
}

fn code(nodes: &Nodes, args: &[&str]) -> i32 {
    nodes.ctl(args).status.code().expect("it ends by itself")
}

/// Whether a node answers, and that it is ready.
fn try_ready(nodes: &Nodes, node: u16) -> bool {
    std::net::TcpStream::connect(nodes.http(node)).is_ok()
        && nodes.http_get(node, "/readyz").0 == 200
}

/// The nodes that some group cannot do without, as the metrics of these nodes say.
fn needed(nodes: &Nodes, asked: &[u16]) -> Vec<u16> {
    let figures = asked.iter().flat_map(|node| samples(nodes, *node));
    let figures = figures.filter(|(name, _)| name.starts_with("eraft_raft_replica_needed{"));
    let needed: Vec<String> =
        figures.filter(|(_, value)| *value == 1.0).map(|(name, _)| name).collect();
    let is_needed =
        |node: &u16| needed.iter().any(|name| name.contains(&format!("peer=\"{node}\"")));
    (1..=NODES).filter(is_needed).collect()
}

fn write(nodes: &Nodes) {
    let (mut client, value) = (nodes.client(1), vec![b'v'; VALUE_BYTES]);
    for first in (0..VALUES).step_by(10) {
        let keys = (first..first + 10).map(|n| format!("health:{n}"));
        let sets = keys.flat_map(|key| request(&[b"SET", key.as_bytes(), &value]));
        client.send(&sets.collect::<Vec<u8>>()).expect("they are taken");
        for _ in 0..10 {
            let reply = client.read().expect("a reply");
            assert!(reply.is_ok(), "{reply}");
        }
    }
}
