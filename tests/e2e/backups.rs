//! Data directories that are put back from a copy. One of them alone has forgotten what its node
//! promised since, and counts for nothing until the others have let it in anew; all of them
//! together are the cluster as it was.

use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::membership::{everything_is_there, votes_again, write};
use crate::newcomer::ran;
use crate::nodes::{NODES, Nodes};
use crate::outside;
use crate::resp::Client;

const LIMIT: Duration = Duration::from_secs(60);
/// More lines of errors than a node has to say about an old disk, for three groups.
const ERRORS_MAX: usize = 30;

#[test]
fn an_old_folder_counts_for_nothing_and_its_node_comes_back_by_itself() {
    let mut cluster = Cluster::start_calm();
    write(&cluster, 1, 0..200);
    let data = copy_of(&mut cluster, 3);
    write(&cluster, 1, 200..500);
    cluster.kill(3);
    put_back(&data);
    cluster.revive(3);

    // Whoever says that it is ready has everything, and votes.
    let deadline = Instant::now() + LIMIT;
    while !is_ready(&cluster, 3) {
        assert!(Instant::now() < deadline, "node 3 is not ready\n{}", cluster.node_logs());
        std::thread::sleep(Duration::from_millis(20));
    }
    let status = cluster.status();
    assert!(status.groups.iter().all(|group| group.voters == [1, 2, 3]), "{status:?}");
    let said = cluster.log_of(3);
    assert!(said.contains("older than what this node said of it"), "{said}");
    cluster.kill(1);
    everything_is_there(&cluster, 3, "w", 500);
    write(&cluster, 2, 500..550);
    nobody_floods_the_log(&cluster);
}

#[test]
fn an_old_folder_does_not_make_a_majority_with_a_node_that_was_away() {
    let mut cluster = Cluster::start_calm();
    write(&cluster, 1, 0..200);
    let data = copy_of(&mut cluster, 3);
    cluster.kill(2);
    // Acknowledged by nodes 1 and 3.
    write(&cluster, 1, 200..400);
    cluster.kill(3);
    cluster.kill(1);
    put_back(&data);
    cluster.revive(2);
    cluster.revive(3);
    cluster.wait_for_status("both answer", LIMIT, |status| status.alive(2) && status.alive(3));
    let begun = Instant::now();
    while begun.elapsed() < Duration::from_secs(5) {
        let written = Client::connect_with(&cluster.plain(2), Duration::from_secs(2))
            .and_then(|mut client| client.try_command(&[b"SET", b"w:never", b"x"]));
        assert!(!written.is_ok_and(|reply| reply.is_ok()), "an old disk was counted");
    }
    cluster.revive(1);
    votes_again(&cluster, 3);
    everything_is_there(&cluster, 3, "w", 400);
    nobody_floods_the_log(&cluster);
}

#[test]
fn disks_that_were_old_found_a_group_that_is_made_later() {
    let mut cluster = Cluster::start_calm();
    for node in [2, 3] {
        let data = copy_of(&mut cluster, node);
        write(&cluster, node, 0..200);
        cluster.kill(node);
        put_back(&data);
        cluster.revive(node);
        let deadline = Instant::now() + LIMIT;
        while !cluster.log_of(node).contains("the log is whole again") {
            assert!(Instant::now() < deadline, "node {node} is unsure\n{}", cluster.node_logs());
            std::thread::sleep(Duration::from_millis(20));
        }
        votes_again(&cluster, node);
    }
    // Both are needed: one that still runs, and one that has to read which groups there were.
    cluster.kill(3);
    cluster.revive(3);
    votes_again(&cluster, 3);
    ran(&cluster, &["--timeout", "60", "join", "3", "--replicas", "2,3", "--wait"]);
    everything_is_there(&cluster, 1, "w", 200);
}

#[test]
fn a_whole_cluster_goes_on_from_one_backup() {
    let mut cluster = Cluster::start_calm();
    write(&cluster, 1, 0..200);
    cluster.stop();
    let (folder, copy) = (cluster.folder.clone(), cluster.folder.with_extension("copy"));
    copy_folder(&folder, &copy);
    cluster.start_again();
    write(&cluster, 1, 200..300);
    cluster.stop();
    fs::remove_dir_all(&folder).expect("it can be removed");
    fs::rename(&copy, &folder).expect("it can be put back");
    cluster.start_again();
    cluster.wait_until_whole(LIMIT);
    everything_is_there(&cluster, 3, "w", 200);
    write(&cluster, 2, 200..250);
    for node in 1..=NODES {
        let said = cluster.log_of(node);
        assert!(!said.contains("older than what this node said of it"), "{node}: {said}");
    }
}

/// Copies the data of a node while it is stopped. It is up again then, and has everything.
fn copy_of(cluster: &mut Cluster, node: u16) -> std::path::PathBuf {
    cluster.wait_until_whole(LIMIT);
    cluster.kill(node);
    let data = cluster.folder.join(format!("node-{node}")).join("data");
    copy_folder(&data, &data.with_extension("copy"));
    cluster.revive(node);
    cluster.wait_for_status("it answers", LIMIT, |status| status.alive(node));
    cluster.wait_until_whole(LIMIT);
    data
}

fn put_back(data: &Path) {
    fs::remove_dir_all(data).expect("it can be removed");
    fs::rename(data.with_extension("copy"), data).expect("it can be put back");
}

fn copy_folder(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").arg(from).arg(to).output().expect("cp starts");
    assert!(copied.status.success(), "{}", outside::text(&copied));
}

fn is_ready(nodes: &Nodes, node: u16) -> bool {
    TcpStream::connect(nodes.http(node)).is_ok() && nodes.http_get(node, "/readyz").0 == 200
}

fn nobody_floods_the_log(nodes: &Nodes) {
    for node in 1..=NODES {
        let said = nodes.log_of(node);
        let errors = said.lines().filter(|line| line.contains("ERROR")).count();
        assert!(errors <= ERRORS_MAX, "node {node} has {errors} errors to tell:\n{said}");
    }
}
