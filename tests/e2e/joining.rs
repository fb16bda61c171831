//! Nodes that come and go while the cluster runs: they ask to be taken in, are away, come back with an empty disk,
//! or are gone for good.

use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use serde_json::json;

use crate::cluster::Cluster;
use crate::gate;
use crate::membership::{everything_is_there, write};
use crate::newcomer::{LIMIT, Newcomer, asked, asked_at, ran, wait_for_nodes, wait_until_well};
use crate::outside;
use crate::process;
use crate::resp::Client;
use crate::talk::{eventually, says};
use crate::web::post;

#[test]
fn a_fourth_node_joins_takes_over_a_place_and_goes_for_good() {
    let cluster = Cluster::start();
    let mut client = cluster.client(1);
    for n in 0..200 {
        assert!(client.command(&["SET", &format!("join:{n}"), &n.to_string()]).is_ok());
    }
    let mut fourth = Newcomer::start(&cluster, 4);
    wait_for_nodes(&cluster, 4);
    // It serves the whole keyspace, and holds nothing of it.
    let deadline = Instant::now() + LIMIT;
    while fourth.client().command(&["GET", "join:7"]).is_error() {
        assert!(Instant::now() < deadline, "the newcomer routes: {}", fourth.log());
        std::thread::sleep(Duration::from_millis(100));
    }
    assert_eq!(fourth.client().command(&["GET", "join:7"]).text(), "7");

    // A group is founded on it and two others; with it, one of these may go.
    ran(&cluster, &["--timeout", "60", "group", "create", "3", "--replicas", "2,3,4", "--wait"]);
    let drained = ran(&cluster, &["--timeout", "120", "node", "drain", "3", "--wait"]);
    assert!(drained["groups"].as_array().is_some_and(|groups| groups.len() == 4), "{drained}");
    for n in 0..200 {
        let reply = fourth.client().command(&["GET", &format!("join:{n}")]);
        assert_eq!(reply.text(), n.to_string(), "{}", fourth.log());
    }

    // It remembers where it belongs.
    fourth.kill();
    fourth.run();
    let deadline = Instant::now() + LIMIT;
    loop {
        let again = Client::connect(&fourth.plain())
            .and_then(|mut client| client.try_command(&[b"GET", b"join:9"]));
        match again {
            Ok(reply) if !reply.is_error() => break assert_eq!(reply.text(), "9"),
            other => assert!(Instant::now() < deadline, "{other:?}: {}", fourth.log()),
        }
        std::thread::sleep(Duration::from_millis(100));
    }

    let mut listener = cluster.client(3);
    says(&mut listener, "SUBSCRIBE news", "subscribe");
    // So it cannot be asked to close its ports first.
    process::signal(cluster.process(3), Signal::SIGSTOP);
    ran(&cluster, &["--timeout", "60", "node", "remove", "3"]);
    process::signal(cluster.process(3), Signal::SIGCONT);
    eventually("the removed node is not ready", || cluster.http_get(3, "/readyz").0 == 503);
    assert!(listener.read().is_err(), "it lets its clients go");
    says(&mut cluster.client(3), "GET k", "CLUSTERDOWN this node was removed");
    // What follows MULTI stays together, whatever becomes of the node meanwhile.
    let mut client = cluster.client(3);
    says(&mut client, "MULTI", "OK");
    says(&mut client, "SET k v", "CLUSTERDOWN");
    let table = ran(&cluster, &["query"]);
    let nodes: Vec<u64> = table["nodes"]
        .as_array()
        .expect("nodes")
        .iter()
        .filter_map(|node| node["id"].as_u64())
        .collect();
    assert_eq!(nodes, [1, 2, 4]);
    let refused = asked(&cluster, &["node", "drain", "4"]);
    assert_eq!(refused.status.code(), Some(2), "{}", outside::text(&refused));

    // Its id is gone with it, whatever disk comes under it.
    let mut thief = Newcomer::start(&cluster, 3);
    let deadline = Instant::now() + LIMIT;
    let status = loop {
        let child = thief.child.as_mut().expect("it was started");
        if let Some(status) = child.try_wait().expect("a child can be asked") {
            break status;
        }
        assert!(Instant::now() < deadline, "it goes on: {}", thief.log());
        std::thread::sleep(Duration::from_millis(100));
    };
    // The cluster says so in one of two ways: where it asks to be let in, or as soon as it connects.
    let log = thief.log();
    assert!(
        !status.success() && log.contains("n3 was removed") && log.contains("a new id"),
        "{log}"
    );
}

#[test]
fn what_is_placed_on_a_node_that_is_away_is_refused_or_told() {
    let cluster = Cluster::start_plain(gate::little());
    let mut fourth = Newcomer::start(&cluster, 4);
    wait_for_nodes(&cluster, 4);
    fourth.kill();
    cluster.wait_for_status("nobody is connected to it", LIMIT, |status| {
        status.nodes.iter().all(|node| !node.connected.contains(&4))
    });
    let said = |words: &[&str], code| {
        let output = asked(&cluster, words);
        assert_eq!(output.status.code(), Some(code), "{}", outside::text(&output));
        outside::text(&output)
    };
    let refusal = said(&["group", "create", "3", "--replication", "1"], 2);
    assert!(refusal.contains("no majority without node 4"), "{refusal}");
    let late = said(&["--timeout", "5", "node", "drain", "3", "--wait"], 1);
    assert!(late.contains("node 4: is away") && late.contains("not done after 5 s"), "{late}");
    // Nobody answers at the first addresses, so it takes a while to find an id.
    let endpoints = format!("{},", fourth.plain()).repeat(4) + &cluster.plain(1);
    let words = ["--timeout", "10", "group", "create", "--replicas", "4", "--wait"];
    let late = asked_at(&cluster, &endpoints, &words);
    assert_eq!(late.status.code(), Some(1));
    let late = outside::text(&late);
    assert!(late.contains("`eraftctl group create 3` with --wait"), "{late}");
}

#[test]
fn a_move_to_a_group_that_is_away_is_told() {
    let cluster = Cluster::start_plain(gate::little());
    let mut fourth = Newcomer::start(&cluster, 4);
    wait_for_nodes(&cluster, 4);
    ran(&cluster, &["group", "create", "3", "--replicas", "4", "--wait"]);
    fourth.kill();
    cluster.wait_for_status("nobody is connected to it", LIMIT, |status| {
        status.nodes.iter().all(|node| !node.connected.contains(&4))
    });
    let warns = |words: &[&str]| {
        let output = asked(&cluster, words);
        assert!(output.status.success(), "{}", outside::text(&output));
        String::from_utf8_lossy(&output.stderr).contains("group 3: has no majority without node 4")
    };
    assert!(warns(&["move", "0", "3", "--dry-run"]) && warns(&["move", "0", "3"]));
    assert!(!warns(&["move", "1", "2"]), "that one does not wait for it");
    let url = format!("http://{}/api/v1/plan", cluster.http(1));
    let shows = |group: u32| {
        let wish = json!({ "action": "move", "buckets": "2", "group": group });
        post(&url, &wish, &[]).1["text"].as_str().expect("a plan").contains("has no majority")
    };
    assert!(shows(3) && !shows(2));
}

#[test]
fn a_drain_passes_over_a_node_that_is_away() {
    let cluster = Cluster::start_plain(gate::little());
    let (mut fourth, _fifth) = (Newcomer::start(&cluster, 4), Newcomer::start(&cluster, 5));
    wait_for_nodes(&cluster, 5);
    fourth.kill();
    cluster.wait_for_status("nobody is connected to it", LIMIT, |status| {
        status.nodes.iter().all(|node| !node.connected.contains(&4))
    });
    let url = format!("http://{}/api/v1/plan", cluster.http(1));
    let (_, planned) = post(&url, &json!({ "action": "drain", "node": 3 }), &[]);
    let drained = ran(&cluster, &["--timeout", "60", "node", "drain", "3", "--wait"]);
    assert_eq!(planned["groups"], drained["groups"]);
}

#[test]
fn neither_redis_port_nor_http_make_a_group_on_a_node_that_is_away() {
    let cluster = Cluster::start_wide(gate::little(), 1, 1);
    let mut second = Newcomer::start(&cluster, 2);
    wait_for_nodes(&cluster, 2);
    second.kill();
    cluster.wait_for_status("nobody is connected to it", LIMIT, |status| {
        status.nodes.iter().all(|node| node.connected.is_empty())
    });
    let why = "no majority without node 2";
    says(&mut cluster.client(1), "SHARDGROUP JOIN 3", why);
    let plan = format!("http://{}/api/v1/plan", cluster.http(1));
    let (status, refusal) = post(&plan, &json!({ "action": "join", "group": 3 }), &[]);
    assert!(status == 409 && refusal.to_string().contains(why), "{status} {refusal}");
}

#[test]
fn eraftctl_passes_over_a_node_that_has_not_joined_yet() {
    let cluster = Cluster::start_plain(gate::little());
    // The one that a newcomer asks.
    cluster.kill(1);
    let blank = Newcomer::start(&cluster, 4);
    let query = |nodes: &str| asked_at(&cluster, nodes, &["query"]);
    eventually("it says that it has none", || {
        outside::text(&query(&blank.plain())).contains("node 4 belongs to no cluster")
    });
    let both = query(&format!("{},{}", blank.plain(), cluster.plain(2)));
    assert!(both.status.success(), "{}", outside::text(&both));
}

/// Its settings name no other node, and `init` would make a second cluster.
#[test]
fn the_only_founder_finds_its_grown_cluster_with_an_empty_disk() {
    let mut cluster = Cluster::start_wide(gate::half(), 1, 1);
    write(&cluster, 1, 0..50);
    let _others = [2, 3].map(|id| Newcomer::start(&cluster, id));
    wait_for_nodes(&cluster, 3);
    let copy = |group| {
        for node in ["2", "3"] {
            ran(&cluster, &["--timeout", "60", "replica", "add", group, node, "--wait"]);
        }
    };
    copy("1");
    let half = asked(&cluster, &["status", "--check"]);
    let said = outside::text(&half);
    assert!(!half.status.success() && said.contains("replica add 0 NODE"), "{said}");
    copy("0");

    cluster.kill(1);
    std::fs::remove_dir_all(cluster.folder.join("node-1").join("data")).expect("it can be removed");
    cluster.revive(1);
    wait_until_well(&cluster);
    everything_is_there(&cluster, 1, "w", 50);
}

#[test]
fn one_start_with_an_empty_directory_does_not_bar_an_only_replica() {
    let mut cluster = Cluster::start_wide(gate::little(), 1, 1);
    write(&cluster, 1, 0..50);
    let others = [2, 3].map(|id| Newcomer::start(&cluster, id));
    wait_for_nodes(&cluster, 3);
    for node in ["2", "3"] {
        ran(&cluster, &["--timeout", "60", "replica", "add", "0", node, "--wait"]);
    }
    let [data, away] = ["data", "away"].map(|name| cluster.folder.join("node-1").join(name));
    cluster.kill(1);
    let init = asked_at(&cluster, &others[0].plain(), &["init"]);
    assert!(outside::text(&init).contains("exists already"));

    std::fs::rename(&data, &away).expect("it can be moved");
    cluster.revive(1);
    let has_said = |words| others.iter().any(|node| node.log().contains(words));
    let deadline = Instant::now() + LIMIT;
    while !has_said("which is not taken") {
        assert!(Instant::now() < deadline && !has_said("it is taken back"), "{}", others[0].log());
        std::thread::sleep(Duration::from_millis(100));
    }
    // The groups are being asked again, and will answer because of the old disk.
    std::thread::sleep(Duration::from_millis(1_500));
    cluster.kill(1);
    std::fs::remove_dir_all(&data)
        .and_then(|()| std::fs::rename(&away, &data))
        .expect("it is back");
    cluster.revive(1);
    eventually("it listens", || Client::connect(&cluster.plain(1)).is_ok());
    everything_is_there(&cluster, 1, "w", 50);
    std::thread::sleep(Duration::from_secs(2));
    assert!(!has_said("it is taken back"));
}
