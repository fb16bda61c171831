//! A node whose log or state was damaged: it says so, serves nothing wrong, the others go on with all the data,
//! and its replicas begin anew. What damage does to each byte of a log is tested in `store/wal`; here it is whole processes.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use eraft::ids::GroupId;
use eraft::rows::{RowGeneration, meta_key};
use eraft::store::state::{Batch, FjallOptions, FjallStore, StateStore};

use crate::chance::Chance;
use crate::cluster::Cluster;
use crate::gate;
use crate::membership::votes_again;
use crate::nodes::Nodes;
use crate::outside;
use crate::recover::{LOST, SURVIVOR, goes_on};
use crate::reply::Reply;
use crate::resp::{Client, request};
use crate::talk::eventually;

pub(crate) const KEYS: usize = 4000;
/// Values with which the log fits one segment.
const SMALL: usize = 1000;
/// Values with which it does not.
const LARGE: usize = 20_000;

/// Writes, and lets all replicas catch up.
fn written(cluster: Cluster, value_bytes: usize) -> Cluster {
    write_all(&cluster, value_bytes);
    cluster.wait_until_whole(Duration::from_secs(30));
    // What is applied everywhere may be synced a moment later on the slowest.
    std::thread::sleep(Duration::from_millis(500));
    cluster
}

/// Then ends everything by `kill -9`, damages node 1, starts again.
fn damaged_by(value_bytes: usize, damage: impl Fn(&[Segment])) -> Cluster {
    let mut cluster = written(Cluster::start_calm(), value_bytes);
    cluster.kill_all();
    damage(&segments(&log_folder(&cluster, 1)));
    cluster.start_again();
    cluster
}

#[test]
fn a_corrupt_tail() {
    let cluster = damaged_by(SMALL, |segments| {
        let last = segments.last().expect("a used segment");
        overwrite(&last.path, last.end - 200, 200);
    });
    // The last batch looks like one that a power cut tore; it comes back from the others.
    all_is_there(&cluster, 1, SMALL);
    all_is_there(&cluster, 2, SMALL);
    repaired(&cluster, SMALL);
}

fn corrupt_middle(segments: &[Segment]) {
    let last = segments.last().expect("a used segment");
    overwrite(&last.path, last.used_after(last.end / 2), 64);
}

#[test]
fn a_corrupt_middle() {
    let cluster = damaged_by(SMALL, corrupt_middle);
    others_serve(&cluster, SMALL);
    repaired(&cluster, SMALL);
}

#[test]
fn a_majority_that_runs_with_damaged_logs_is_not_in_the_way_of_a_recovery() {
    let mut cluster = written(Cluster::start_plain(gate::little()), SMALL);
    LOST.into_iter().for_each(|node| cluster.kill(node));
    for node in LOST {
        corrupt_middle(&segments(&log_folder(&cluster, node)));
        cluster.revive(node);
    }
    cluster.wait_for_status("both have found the damage", Duration::from_secs(30), |status| {
        LOST.iter().all(|node| status.group(1).role_on(*node) == Some("failed"))
    });
    goes_on(&cluster, 1);
    all_is_there(&cluster, SURVIVOR, SMALL);
}

#[test]
fn a_missing_segment() {
    let cluster = damaged_by(LARGE, |segments| {
        assert!(segments.len() >= 2, "the log fills only one segment");
        fs::remove_file(&segments[0].path).expect("it can be removed");
    });
    others_serve(&cluster, LARGE);
    repaired(&cluster, LARGE);
}

/// Node 1 is let in again as somebody new, in each group by a majority without it, and its vote counts then; also
/// after a restart.
fn repaired(cluster: &Cluster, value_bytes: usize) {
    let status = votes_again(cluster, 1);
    assert!(status.nodes.iter().all(|node| node.troubles.is_empty()), "{status:?}");
    cluster.wait_until_whole(Duration::from_secs(60));
    cluster.kill(2);
    let served = |reply: &Reply| matches!(reply, Reply::Bulk(_));
    let deadline = Instant::now() + Duration::from_secs(30);
    let mut client = cluster.client(1);
    while !served(&client.command(&["GET", "disk:0"])) && Instant::now() < deadline {}
    all_is_there(cluster, 1, value_bytes);
}

#[test]
fn a_missing_log() {
    let cluster = damaged_by(SMALL, |segments| {
        for segment in segments {
            fs::remove_file(&segment.path).expect("it can be removed");
        }
    });
    others_serve(&cluster, SMALL);
    // Else the next start, which a service manager makes at once, would go on with an empty one.
    for file in fs::read_dir(log_folder(&cluster, 1)).expect("the log's folder").flatten() {
        assert!(fs::read(file.path()).expect("a spare").iter().all(|byte| *byte == 0));
    }
}

#[test]
fn a_follower_gets_a_snapshot_for_what_its_leader_cannot_read_back() {
    let mut cluster = Cluster::start_plain(gate::half().steady());
    let leader = cluster.wait_until_settled().group(1).leader.expect("it is led");
    let follower = if leader == 3 { 2 } else { 3 };
    cluster.kill(follower);
    // More than a leader keeps in memory.
    write_all(&cluster, 6 * SMALL);
    let first = &segments(&log_folder(&cluster, leader))[0];
    overwrite(&first.path, first.used_after(1 << 20), 64);
    let commit = cluster.status().group(1).commit();
    cluster.revive(follower);
    cluster.wait_for_status("it has caught up", Duration::from_secs(30), |status| {
        status.group(1).replicas.iter().any(|it| it.node == follower && it.applied >= commit)
    });
    assert!(cluster.log_of(leader).contains("the peer gets a snapshot in its place"));
}

#[test]
fn a_replica_whose_state_cannot_be_opened_is_removed_and_added_anew() {
    let mut cluster = written(Cluster::start_plain(gate::little()), SMALL);
    cluster.stop();
    let state = cluster.folder.join("node-1/data/state");
    let store = FjallStore::open(&state, &FjallOptions::default()).expect("nobody uses it");
    let mut damage = Batch::new();
    damage.put(meta_key(GroupId(1), RowGeneration(1), b"applied"), "what is this".into());
    store.write(&[damage.into()]).and_then(|()| store.persist()).expect("it writes");
    drop(store);
    cluster.start_again();
    eventually("it is given up", || cluster.log_of(1).contains("given up"));
    for verb in ["remove", "add"] {
        let done = cluster.ctl(&["--timeout", "60", "replica", verb, "1", "1", "--wait"]);
        assert!(done.status.success(), "{}\n{}", outside::text(&done), cluster.node_logs());
    }
    votes_again(&cluster, 1);
    all_is_there(&cluster, 1, SMALL);
}

fn log_folder(nodes: &Nodes, node: u16) -> PathBuf {
    nodes.folder.join(format!("node-{node}/data/log"))
}

/// The other two serve everything without a hitch; node 1 gives right answers or none, and says what is wrong.
fn others_serve(cluster: &Cluster, value_bytes: usize) {
    all_is_there(cluster, 2, value_bytes);
    all_is_there(cluster, 3, value_bytes);

    let mut writer = cluster.client(2);
    let begun = Instant::now();
    for n in 0.. {
        assert!(writer.command(&["SET", &format!("disk:after:{n}"), "v"]).is_ok());
        if begun.elapsed() > Duration::from_secs(6) {
            break;
        }
    }

    if let Ok(mut client) = Client::connect_with(&cluster.plain(1), Duration::from_secs(5)) {
        for n in (0..KEYS).step_by(97) {
            match client.try_command(&[b"GET", format!("disk:{n}").as_bytes()]) {
                Ok(Reply::Bulk(bytes)) => {
                    assert_eq!(bytes, value(n, value_bytes), "disk:{n} from node 1")
                }
                Ok(Reply::Error(_)) => {}
                Ok(other) => panic!("disk:{n} from node 1: {other}"),
                Err(_) => break,
            }
        }
    }
    let log = fs::read(cluster.folder.join("node-1").join("log")).unwrap_or_default();
    let log = String::from_utf8_lossy(&log);
    assert!(
        log.contains("forgotten what"),
        "node 1 does not say what is wrong:\n{}",
        cluster.node_logs()
    );
}

/// Noise: a mistake in an offset shows, and a table keeps its size when it is rewritten.
pub(crate) fn value(n: usize, bytes: usize) -> Vec<u8> {
    let mut chance = Chance::seeded(n as u64);
    std::iter::repeat_with(|| chance.next().to_be_bytes()).flatten().take(bytes).collect()
}

pub(crate) fn write_all(nodes: &Nodes, value_bytes: usize) {
    let mut client = nodes.client(1);
    for some in (0..KEYS).collect::<Vec<_>>().chunks(50) {
        let mut bytes = Vec::new();
        for &n in some {
            bytes.extend(request(&[
                b"SET",
                format!("disk:{n}").as_bytes(),
                &value(n, value_bytes),
            ]));
        }
        client.send(&bytes).expect("taken");
        for _ in some {
            assert!(client.read().expect("a reply").is_ok());
        }
    }
}

pub(crate) fn all_is_there(nodes: &Nodes, node: u16, value_bytes: usize) {
    let mut client = nodes.client(node);
    for n in 0..KEYS {
        let reply = client.command(&["GET", &format!("disk:{n}")]);
        assert!(reply == Reply::Bulk(value(n, value_bytes)), "disk:{n} through node {node}");
    }
}

/// A file of the log that holds something.
struct Segment {
    path: PathBuf,
    /// The end of what is not zero in it.
    end: u64,
}

impl Segment {
    /// Where records, and not the zeros that fill up a batch, stand behind `at`.
    fn used_after(&self, at: u64) -> u64 {
        let bytes = fs::read(&self.path).expect("a segment");
        let at = usize::try_from(at).expect("it was read");
        let used = bytes[at..].windows(256).position(|window| window.iter().all(|&byte| byte != 0));
        (at + used.expect("a value")) as u64
    }
}

/// Those of the log's files that are in use, the newest last.
fn segments(folder: &Path) -> Vec<Segment> {
    let files = fs::read_dir(folder).expect("the log's folder");
    let mut segments: Vec<Segment> = files
        .flatten()
        .map(|file| {
            let bytes = fs::read(file.path()).expect("a segment");
            let end = bytes.iter().rposition(|&byte| byte != 0).map_or(0, |at| at as u64 + 1);
            Segment { path: file.path(), end }
        })
        .filter(|segment| segment.end > 64 * 1024)
        .collect();
    segments.sort_by(|a, b| a.path.cmp(&b.path));
    assert!(!segments.is_empty(), "no used segments in {}", folder.display());
    segments
}

pub(crate) fn overwrite(path: &Path, at: u64, bytes: usize) {
    let file = fs::OpenOptions::new().write(true).open(path).expect("a segment");
    file.write_all_at(&vec![0xa5; bytes], at).expect("it can be written");
    file.sync_all().expect("synced");
}
