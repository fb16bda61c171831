//! A node as a service: what systemd is told, its log, and machines that are taken back.

use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::newcomer::{LIMIT, Newcomer, ran, wait_for_table};
use crate::web::until;
use crate::{ctl, gate, metrics, process};

#[test]
fn systemd_hears_of_start_life_and_stop() {
    let mut cluster = Cluster::start_calm();
    let folder = tempfile::tempdir().expect("a temporary folder");
    let path = folder.path().join("notify");
    let socket = UnixDatagram::bind(&path).expect("a socket");
    socket.set_read_timeout(Some(Duration::from_secs(60))).expect("a time-out");
    let hear = || {
        let mut text = [0; 1024];
        let length = socket.recv(&mut text).expect("a word of the node");
        String::from_utf8_lossy(&text[..length]).into_owned()
    };
    cluster.kill(1);
    let settings = [("NOTIFY_SOCKET", path.to_str().expect("text")), ("WATCHDOG_USEC", "2000000")];
    let node = cluster.revive_with(1, &settings);
    assert!(hear().starts_with("READY=1\n"));
    assert_eq!(cluster.http_get(1, "/healthz").0, 200);
    until(hear, |text| text == "WATCHDOG=1\nSTATUS=serving");
    process::signal(node, Signal::SIGTERM);
    until(hear, |text| text.starts_with("STOPPING=1\n"));
}

#[test]
fn the_log_is_json_on_request_and_its_filter_changes_while_it_runs() {
    let mut cluster = Cluster::start_calm();
    cluster.kill(1);
    cluster.revive_with(1, &[("ERAFT_LOG_FORMAT", "json")]);
    let filters = || ctl::stdout(&cluster.ctl(&["log"]));
    until(filters, |all| all == "node 1: info\nnode 2: info\nnode 3: info");
    let debug_lines = || {
        // What is no HTTP is worth a line at that level.
        cluster.http_get(1, "/ /");
        let log =
            std::fs::read_to_string(cluster.folder.join("node-1/log-revived")).expect("a log");
        let whole = log.split_inclusive('\n').filter(|line| line.ends_with('\n'));
        let lines = whole.map(|line| serde_json::from_str::<Value>(line).expect(line));
        lines.filter(|line| line["level"] == "DEBUG").collect::<Vec<_>>()
    };
    assert!(debug_lines().is_empty());
    assert_eq!(cluster.ctl(&["log", "degub"]).status.code(), Some(1));
    assert!(cluster.ctl(&["log", "eraft::net::http=debug", "--node", "1"]).status.success());
    let line = &until(debug_lines, |lines| !lines.is_empty())[0];
    assert_eq!(line["message"], "an HTTP connection ended early");
    assert!(line["time"].is_string() && line["error"].is_string(), "{line}");
    until(filters, |all| all == "node 1: eraft::net::http=debug\nnode 2: info\nnode 3: info");
}

#[test]
fn helpers_find_their_work_and_may_vanish() {
    let cluster = Cluster::start_wide(gate::little(), 4, 4);
    let [mut near, mut other] = [5, 6].map(|id| Newcomer::start_with(&cluster, id, &["--helper"]));
    wait_for_table(&cluster, "no votes", |table| {
        [4, 5].map(|place| &table["nodes"][place]["draining"]) == [true; 2]
    });
    let work = || {
        let (mut writer, mut reader) = (cluster.client(1), near.client());
        for _ in 0..50 {
            writer.command(&["INCR", "n"]);
            reader.command(&["GET", "n"]);
        }
        let group = ran(&cluster, &["query"])["groups"][1].take();
        let relayed =
            |node| metrics::samples(&cluster, node).remove("eraft_raft_relayed_peers{group=\"1\"}");
        json!([
            group["observers"],
            group["secretaries"],
            (1..=4).any(|node| relayed(node) > Some(0.0))
        ])
    };
    until(work, |jobs| *jobs == json!([[5], [6], true]));
    near.kill();
    other.kill();
    assert!(cluster.client(1).command(&["SET", "n", "alone"]).is_ok());
    assert_eq!(cluster.status().group(1).voters, [1, 2, 3, 4]);
}

#[test]
fn a_node_that_is_given_notice_empties_itself() {
    let mut cluster = Cluster::start_wide(gate::little(), 4, 3);
    let leaver = cluster.status().group(1).voters[0];
    cluster.kill(leaver);
    let node = cluster.revive_with(leaver, &[("ERAFT_NOTICE", "600")]);
    cluster.wait_for_status("it is back", LIMIT, |status| status.alive(leaver));
    process::signal(node, Signal::SIGTERM);
    process::wait_until_gone(node, LIMIT);
    let others: Vec<u16> = (1..=4).filter(|node| *node != leaver).collect();
    assert!(cluster.status().groups.iter().all(|group| group.voters == others));
}
