//! Data directories that are put back from a copy. One of them alone has forgotten what its node
//! promised since, and counts for nothing until the others have let it in anew; all of them
//! together are the cluster as it was.

use std::collections::BTreeMap;
use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use eraft::age::{Age, Reach};
use eraft::ids::{BootId, Incarnation, NodeId};

use crate::cluster::Cluster;
use crate::membership::{everything_is_there, votes_again, write};
use crate::newcomer::ran;
use crate::nodes::{NODES, Nodes};
use crate::outside;
use crate::resp::Client;
use crate::talk::until;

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
        let is_written = written.is_ok_and(|reply| reply.is_ok());
        assert!(!is_written, "an old disk was counted\n{}", cluster.node_logs());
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

/// Copies the data of a node while it is stopped. It is up again then and has everything, and the others
/// have written down that it went on: who is killed before that cannot tell the copy from the disk.
fn copy_of(cluster: &mut Cluster, node: u16) -> PathBuf {
    cluster.wait_until_whole(LIMIT);
    cluster.kill(node);
    let data = data_of(cluster, node);
    copy_folder(&data, &data.with_extension("copy"));
    cluster.revive(node);
    cluster.wait_for_status("it answers", LIMIT, |status| status.alive(node));
    cluster.wait_until_whole(LIMIT);
    for other in (1..=NODES).filter(|other| *other != node) {
        until("the new process is remembered", || remembers(cluster, other, node).then_some(()));
    }
    data
}

fn data_of(cluster: &Cluster, node: u16) -> PathBuf {
    cluster.folder.join(format!("node-{node}")).join("data")
}

/// Whether the witness' disk knows of the node's newest process.
fn remembers(cluster: &Cluster, witness: u16, node: u16) -> bool {
    let read = |node, name| fs::read(data_of(cluster, node).join(name)).unwrap_or_default();
    // This reader passes over their checksums.
    let boots: Vec<(BootId, Reach)> =
        postcard::from_bytes(&read(node, "boots")).expect("it has started");
    let (newest, _) = boots.last().expect("it has started");
    postcard::from_bytes::<BTreeMap<(NodeId, Incarnation), Age>>(&read(witness, "ages"))
        .is_ok_and(|ages| ages.values().any(|age| age.boot == *newest))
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
