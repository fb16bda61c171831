//! A node as a service: what systemd is told, and its log.

use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::cluster::Cluster;
use crate::web::until;
use crate::{ctl, process};

#[test]
fn systemd_hears_of_start_life_and_stop() {
    let mut cluster = Cluster::start();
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
    let mut cluster = Cluster::start();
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
