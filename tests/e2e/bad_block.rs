//! A table of the state has a bad block that no ordinary command has met: another replica does the work.

use std::fs;

use eraft::net::message::UNREADABLE;

use crate::bad_disk::{KEYS, all_is_there, overwrite, value, write_all};
use crate::cluster::Cluster;
use crate::gate;
use crate::metrics::samples;
use crate::nodes::NODES;
use crate::outside;
use crate::reply::Reply;
use crate::talk::{eventually, until};

/// Values with which a table is written.
const VALUE_BYTES: usize = 4000;

/// With the leader of group 1.
fn start() -> (Cluster, u16) {
    let cluster = Cluster::start_plain(gate::half().steady());
    let leader = cluster.wait_until_settled().group(1).leader.expect("it is led");
    (cluster, leader)
}

/// In the middle of a node's largest table.
fn damage(cluster: &Cluster, node: u16) {
    let keyspaces = cluster.folder.join(format!("node-{node}/data/state/keyspaces"));
    let (bytes, table) = until("it has written a table", || {
        let folders = fs::read_dir(&keyspaces).ok()?.flatten();
        let tables = folders.flat_map(|it| fs::read_dir(it.path().join("tables"))).flatten();
        let sizes = tables.flatten().filter_map(|it| Some((it.metadata().ok()?.len(), it.path())));
        sizes.max().filter(|(bytes, _)| *bytes > 1_000_000)
    });
    overwrite(&table, bytes / 2, 64);
}

/// What it has said.
fn ctl(cluster: &Cluster, words: &[&str]) -> String {
    let done = cluster.ctl(&[&["--timeout", "60"], words].concat());
    assert!(done.status.success(), "{}\n{}", outside::text(&done), cluster.node_logs());
    outside::text(&done)
}

#[test]
fn another_leader_sends_the_snapshot() {
    let (cluster, leader) = start();
    let follower = if leader == 3 { 2 } else { 3 };
    ctl(&cluster, &["replica", "remove", "1", &follower.to_string(), "--wait"]);
    write_all(&cluster, VALUE_BYTES);
    damage(&cluster, leader);
    ctl(&cluster, &["replica", "add", "1", &follower.to_string(), "--wait"]);
    assert!(cluster.log_of(leader).contains("snapshot not sent"));
    all_is_there(&cluster, follower, VALUE_BYTES);
}

#[test]
fn the_last_whole_replica_reads_a_long_reply() {
    let (cluster, leader) = start();
    let (mut client, values) = (cluster.client(leader), (0..KEYS).map(|n| value(n, VALUE_BYTES)));
    let values = Vec::from_iter(values);
    for some in values.chunks(50) {
        let words = [&b"RPUSH"[..], b"list"].into_iter().chain(some.iter().map(Vec::as_slice));
        client.try_command(&Vec::from_iter(words)).expect("it answers");
    }
    let spared = if leader == 3 { 2 } else { 3 };
    (1..=NODES).filter(|node| *node != spared).for_each(|node| damage(&cluster, node));
    let whole = Reply::Array(values.into_iter().map(Reply::Bulk).collect());
    eventually("all of the list comes", || {
        let reply = cluster.client(leader).try_command(&[b"LRANGE", b"list", b"0", b"-1"]);
        reply.is_ok_and(|reply| reply == whole)
    });
    assert!(cluster.log_of(leader).contains("move the folder `state` away"));
}

#[test]
fn another_replica_is_backed_up() {
    let (cluster, leader) = start();
    write_all(&cluster, VALUE_BYTES);
    (1..=NODES).filter(|node| *node != leader).for_each(|node| damage(&cluster, node));
    let backup = cluster.folder.join("backup");
    let backup = backup.to_str().expect("a plain name");
    let said = ctl(&cluster, &["backup", backup]);
    assert_eq!(said.matches("beginning anew without it").count(), 2, "{said}");
    assert!(said.contains(&format!("{KEYS} keys")), "{said}");
    ctl(&cluster, &["restore", "--check", backup]);
}

#[test]
fn a_node_that_has_met_one_tells_of_it_until_its_state_is_moved_away() {
    let (mut cluster, leader) = start();
    let bad = if leader == 3 { 2 } else { 3 };
    write_all(&cluster, VALUE_BYTES);
    damage(&cluster, bad);
    assert!(!cluster.ctl(&["verify"]).status.success(), "it reads every row");

    let check = cluster.ctl(&["status", "--check"]);
    let said = outside::text(&check);
    assert!(
        !check.status.success() && said.contains(&format!("node {bad}: {UNREADABLE}")),
        "{said}"
    );
    for node in 1..=NODES {
        assert_eq!(samples(&cluster, node)["eraft_state_unreadable"] == 1.0, node == bad);
        let can_stop = cluster.ctl(&["node", "can-stop", &node.to_string()]);
        assert_eq!(can_stop.status.success(), node == bad, "{}", outside::text(&can_stop));
    }

    cluster.kill(bad);
    let state = cluster.folder.join(format!("node-{bad}/data/state"));
    fs::rename(state, cluster.folder.join("damaged")).expect("it is there");
    cluster.revive(bad);
    eventually("all is well", || cluster.ctl(&["status", "--check"]).status.success());
    ctl(&cluster, &["verify"]);
}
