//! Two of three nodes are lost for good: the third goes on alone with what it has, once a person has seen what may be
//! lost and has confirmed it. The lost ones, should they come back with their old disks, are refused for ever.

use std::fs;
use std::time::Duration;

use eraft::ids::{Bucket, Generation, GroupId, Index, NodeId, ReadyNumber};
use eraft::kv::EntryBuilder;
use eraft::kv::migration::{MoveId, MoveRecord, Progress, Ranges};
use eraft::raft::{Entry, EntryKind, HardState};
use eraft::shard::{RECOVERED_LEVEL, TableStamp};
use eraft::store::disk::RealDisk;
use eraft::store::home::Home;
use eraft::store::wal::{Log, LogIdentity, LogOptions, LogWrite, Recovered};
use eraft::time::UnixMillis;
use serde_json::Value;

use crate::cluster::Cluster;
use crate::ctl;
use crate::gate;
use crate::newcomer::{ran, wait_for_table};
use crate::nodes::{NODES, Nodes};
use crate::outside;
use crate::reply::Reply;
use crate::resp::{self, Client};
use crate::talk::{eventually, until};

/// The one that goes on.
pub(crate) const SURVIVOR: u16 = 3;
pub(crate) const LOST: [u16; 2] = [1, 2];
pub(crate) const KEYS: usize = 60;
const GROUPS: [u64; 3] = [0, 1, 2];

#[test]
fn a_group_that_lost_its_majority_goes_on_and_its_past_is_refused() {
    let mut cluster = Cluster::start_calm();
    cluster.wait_until_whole(Duration::from_secs(30));
    write(&cluster, 1, "kept");
    cluster.wait_for_status("node 3 has it all", Duration::from_secs(30), |status| {
        status.groups.iter().all(|group| {
            let there = group.replicas.iter().find(|replica| replica.node == SURVIVOR);
            // What it has applied is on its own disk; what it knows to be committed need not be.
            there.is_some_and(|replica| replica.applied == group.commit())
        })
    });
    // What only the others know is acknowledged, and lost with them.
    cluster.kill(SURVIVOR);
    write(&cluster, 1, "lost");
    for node in LOST {
        cluster.kill(node);
        fs::rename(home(&cluster, node), aside(&cluster, node)).expect("the disk is put away");
    }
    cluster.revive(SURVIVOR);
    eventually("node 3 is there, and nobody leads", || {
        cluster.try_status().is_ok_and(|status| {
            let is_up = |role| matches!(role, Some("follower" | "candidate" | "pre-candidate"));
            status.groups.len() == GROUPS.len()
                && status.groups.iter().all(|group| group.leader.is_none())
                && status.groups.iter().all(|group| is_up(group.role_on(SURVIVOR)))
        })
    });

    // A look changes nothing, and a data group has to wait for the config group.
    let report = report(&cluster, 1);
    assert!(report["obstacle"].as_str().is_some_and(|why| why.contains("recover group 0 first")));
    let token = report["token"].as_str().expect("a token").to_owned();
    let refused = recover(&cluster, 1, &["--confirm", &token]);
    assert_eq!(refused.status.code(), Some(2), "{}", outside::text(&refused));
    let shown = recover(&cluster, 0, &[]);
    let said = ctl::stdout(&shown);
    for words in
        ["May be lost", "cannot be told from here", "node 1 (voter): not connected", "--confirm"]
    {
        assert!(said.contains(words), "{words}: {said}");
    }
    let wrong = recover(&cluster, 0, &["--confirm", "0123456789abcdef"]);
    assert_eq!(wrong.status.code(), Some(2), "{}", outside::text(&wrong));
    assert!(outside::text(&wrong).contains("token"), "{}", outside::text(&wrong));
    let status = cluster.status();
    assert!(status.groups.iter().all(|group| group.leader.is_none()), "{status:?}");

    // Group 0 goes on, the node is killed at once, and what was done stays done.
    confirm(&cluster, 0);
    cluster.kill(SURVIVOR);
    cluster.revive(SURVIVOR);
    leads(&cluster, 0);
    for group in [1, 2] {
        goes_on(&cluster, group);
    }
    read(&cluster, SURVIVOR, "kept", true);
    read(&cluster, SURVIVOR, "lost", false);
    write(&cluster, SURVIVOR, "after");
    let again = recover(&cluster, 1, &["--confirm", &token]);
    assert_eq!(again.status.code(), Some(2), "{}", outside::text(&again));

    // The past comes back, all at once.
    for node in LOST {
        fs::rename(aside(&cluster, node), home(&cluster, node)).expect("the disk is put back");
        cluster.revive(node);
    }
    are_left_behind(&cluster);
    for node in LOST {
        // What it asks others for is what the group has now.
        read(&cluster, node, "lost", false);
        read(&cluster, node, "kept", true);
    }
    // For ever: also where nobody is left to tell them.
    for node in 1..=NODES {
        cluster.kill(node);
    }
    for node in LOST {
        cluster.revive(node);
    }
    are_left_behind(&cluster);
    let tried = recover(&cluster, 1, &["--node", "1"]);
    assert_eq!(tried.status.code(), Some(2), "{}", outside::text(&tried));
    assert!(outside::text(&tried).contains("without the replica"), "{}", outside::text(&tried));
    cluster.revive(SURVIVOR);
    for group in GROUPS {
        leads(&cluster, group);
    }
    read(&cluster, SURVIVOR, "kept", true);
    read(&cluster, SURVIVOR, "after", true);
    are_left_behind(&cluster);

    // Wished for again, they begin anew, with what the group has now.
    for group in GROUPS {
        for node in LOST {
            let (group, node) = (group.to_string(), node.to_string());
            let added =
                cluster.ctl(&["--timeout", "60", "replica", "add", &group, &node, "--wait"]);
            assert!(added.status.success(), "{}\n{}", outside::text(&added), cluster.node_logs());
        }
    }
    cluster.wait_until_whole(Duration::from_secs(60));
    cluster.kill(SURVIVOR);
    read_in_time(&cluster, LOST[0], "after");
    read(&cluster, LOST[0], "kept", true);
    read(&cluster, LOST[0], "lost", false);
}

#[test]
fn a_move_begins_anew_when_its_source_was_recovered() {
    let mut cluster = Cluster::start_wide(gate::little(), 5, 1);
    let mut client = cluster.client(1);
    let slot = client.line("CLUSTER KEYSLOT a").integer();
    done(&cluster, "group create 2 --replicas 3,4,5 --wait");
    done(&cluster, &format!("move {slot} 2 --wait"));
    let library = |answer| {
        format!("#!lua name=l\nredis.register_function('f', function() return {answer} end)")
    };
    assert!(!client.command(&["FUNCTION", "LOAD", &library(1)]).is_error());
    write(&cluster, 1, &format!("{{a}}{:2000}", "kept"));
    cluster.wait_for_status("node 3 has it all", Duration::from_secs(30), |status| {
        status.group(2).replicas.iter().all(|it| it.applied == status.group(2).commit())
    });
    cluster.kill(SURVIVOR);
    eventually("the others go on", || client.line("SET {a}lost v").is_ok());
    assert!(!client.command(&["FUNCTION", "LOAD", "REPLACE", &library(2)]).is_error());
    done(&cluster, "rate 1KB");
    done(&cluster, &format!("move {slot} 1"));
    eventually("the copy has begun", || {
        client.line("INFO cluster").text().contains("phase=copying")
    });
    [4, 5].into_iter().for_each(|node| cluster.kill(node));
    cluster.revive(SURVIVOR);
    goes_on(&cluster, 2);
    write(&cluster, 1, "{a}after");
    eventually("it has the functions of the others", || {
        client.line("FCALL f 1 a") == Reply::Integer(2)
    });
    done(&cluster, "rate unlimited");
    done(&cluster, &format!("move {slot} 1 --wait"));
    read(&cluster, 1, "{a}after", true);
    assert_eq!(client.line("DBSIZE").integer(), 2 * KEYS as i64);
}

#[test]
fn buckets_that_were_handed_off_come_again_to_a_destination_that_has_lost_them() {
    let mut cluster = Cluster::start_wide(gate::little(), 5, 1);
    let slot = resp::slot("a");
    done(&cluster, "group create 2 --replicas 3,4,5 --wait");
    done(&cluster, "group create 3 --replicas 3,4,5 --wait");
    done(&cluster, &format!("move {slot} 2 --wait"));
    write(&cluster, 1, "{a}kept");
    cluster.wait_for_status("node 3 has it all", Duration::from_secs(30), |status| {
        status.group(2).replicas.iter().all(|it| it.applied == status.group(2).commit())
    });
    cluster.kill(SURVIVOR);
    done(&cluster, &format!("move {slot} 3 --wait"));
    [4, 5].into_iter().for_each(|node| cluster.kill(node));
    get_hand_off(&cluster, GroupId(2), Bucket(slot), GroupId(3));
    cluster.revive(SURVIVOR);
    goes_on(&cluster, 2);
    goes_on(&cluster, 3);
    let mut client = cluster.client(1);
    eventually("the keys are served", || client.line("DBSIZE") == Reply::Integer(KEYS as i64));
    read(&cluster, 1, "{a}kept", true);
    done(&cluster, &format!("move {slot} 1 --wait"));
}

/// As if the survivor had stopped right behind the hand-off of its group's first move, which no test can time.
fn get_hand_off(nodes: &Nodes, source: GroupId, bucket: Bucket, to: GroupId) {
    let ranges = Ranges::of([bucket]).expect("a bucket");
    let destination = Progress::Changes { through: Index(0), within: None };
    let steps = [
        MoveRecord::BeginMove { ranges, to, table: TableStamp::of(1) },
        MoveRecord::Handoff { id: MoveId { source, number: 1 }, destination },
    ];
    add_to_log(nodes, SURVIVOR, source, |found| {
        let log = &found.groups[&source];
        let entry = |(step, after)| {
            let mut payload = EntryBuilder::new(UnixMillis(0)).of_level(RECOVERED_LEVEL);
            payload.push_move(step);
            let (index, term) = (Index(log.last.0 + after), log.hard_state.term);
            Entry { index, term, kind: EntryKind::Normal, data: payload.finish() }
        };
        (steps.iter().zip(1..).map(entry).collect(), None)
    });
}

#[test]
fn the_config_group_goes_on_from_the_newest_table_before_it_takes_any_change() {
    let mut cluster = Cluster::start_wide(gate::little(), 4, 4);
    ran(&cluster, &["--timeout", "60", "replica", "remove", "0", "4", "--wait"]);
    cluster.kill(SURVIVOR);
    eventually("the others go on", || {
        cluster.client(4).line("ACL SETUSER missed on >word").is_ok()
    });
    let version = format!("version=v{}", wait_for_table(&cluster, "a table", |_| true)["config"]);
    eventually("node 4 has that table", || cluster.log_of(4).contains(&version));
    LOST.into_iter().for_each(|node| cluster.kill(node));
    cluster.revive(SURVIVOR);
    let survivor = || until("it runs", || Client::connect(&cluster.plain(SURVIVOR)).ok());
    let has = |user| survivor().command(&["AUTH", user, "word"]).is_ok();
    eventually("and tells the survivor", || has("missed"));
    let mut client = survivor();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            eventually("it is taken", || client.line("ACL SETUSER late on >word").is_ok())
        });
        goes_on(&cluster, 0);
    });
    eventually("the change is known", || has("late"));
    assert!(has("missed"), "{}", cluster.node_logs());
}

/// `eraftctl`, which must work.
pub(crate) fn done(nodes: &Nodes, line: &str) {
    let done = nodes.ctl(&Vec::from_iter(["--timeout", "60"].into_iter().chain(line.split(' '))));
    assert!(done.status.success(), "{line}: {}\n{}", outside::text(&done), nodes.node_logs());
}

/// A cluster that has lost two nodes.
fn bereft() -> Cluster {
    let cluster = Cluster::start_calm();
    cluster.wait_until_whole(Duration::from_secs(30));
    LOST.into_iter().for_each(|node| cluster.kill(node));
    cluster
}

/// Recovers a group as soon as that can be done.
pub(crate) fn goes_on(nodes: &Nodes, group: u64) {
    eventually("nothing is in the way", || {
        let shown = recover(nodes, group, &["--json"]);
        serde_json::from_slice::<Value>(&shown.stdout).is_ok_and(|it| it["obstacle"].is_null())
    });
    confirm(nodes, group);
    leads(nodes, group);
}

#[test]
fn a_majority_that_was_removed_and_comes_back_serves_nobody() {
    let mut cluster = bereft();
    GROUPS.into_iter().for_each(|group| goes_on(&cluster, group));
    for node in LOST.map(|node| node.to_string()) {
        for words in [&["node", "drain", &node, "--wait"][..], &["node", "remove", &node]] {
            let done = cluster.ctl(&[&["--timeout", "60"], words].concat());
            assert!(done.status.success(), "{}", outside::text(&done));
        }
    }
    let told = outside::text(&cluster.ctl(&["status"]));
    assert!(told.contains("groups 0, 1, 2: has a single replica"), "{told}");
    assert!(!told.contains("node 1"), "it is not missed: {told}");
    for node in LOST {
        cluster.revive(node);
    }
    for (node, other) in [(LOST[0], LOST[1]), (LOST[1], LOST[0])] {
        let connected = format!("eraft_peer_connected{{peer=\"{other}\"}} 1");
        eventually("it is told, has read its old table, and has found the other one", || {
            let listens = |at: &String| std::net::TcpStream::connect(at).is_ok();
            let has_all =
                |page: String| page.contains("eraft_config_replicas{") && page.contains(&connected);
            cluster.log_of(node).contains("a peer says")
                && [cluster.http(node), cluster.plain(node)].iter().all(listens)
                && has_all(cluster.http_get(node, "/metrics").1)
        });
        // Once, within a second, it lets all of its clients go.
        let set = || cluster.client(node).try_command(&[b"SET", b"k", b"v"]).ok();
        let refusal = until("it answers", set);
        assert!(refusal.text().contains("removed"), "{refusal}");
        assert_eq!(cluster.http_get(node, "/readyz").0, 503);
        let certs = cluster.folder.join("certs").display().to_string();
        let got = ctl::run(&[
            "--endpoint",
            &cluster.plain(node),
            "--certs",
            &certs,
            "--timeout",
            "2",
            "get",
            "k",
        ]);
        assert!(outside::text(&got).contains("removed"), "{}", outside::text(&got));
    }
}

#[test]
fn nodes_that_run_with_empty_disks_are_not_in_the_way() {
    let mut cluster = bereft();
    for node in LOST {
        fs::remove_dir_all(home(&cluster, node)).expect("the disk is wiped");
        fs::create_dir(home(&cluster, node)).expect("and is there again");
        cluster.revive(node);
    }
    eventually("both are back", || {
        let others = report(&cluster, 1)["others"].clone();
        others.as_array().is_some_and(|all| all.iter().all(|one| one["connected"] == true))
    });
    (0..=2).for_each(|group| goes_on(&cluster, group));
    cluster.wait_for_status("their disks are taken", Duration::from_secs(60), |status| {
        status.nodes.len() == usize::from(NODES)
            && status.nodes.iter().all(|node| node.troubles.is_empty())
    });
}

/// Waits until a new leader answers.
fn read_in_time(nodes: &Nodes, through: u16, name: &str) {
    eventually("somebody leads each group", || {
        let mut client = nodes.client(through);
        (0..KEYS).all(|n| !client.command(&["GET", &format!("{name}:{n}")]).is_error())
    });
    read(nodes, through, name, true);
}

pub(crate) fn home(nodes: &Nodes, node: u16) -> std::path::PathBuf {
    nodes.folder.join(format!("node-{node}"))
}

/// Writes into the log of a node that is stopped.
pub(crate) fn add_to_log(
    nodes: &Nodes,
    node: u16,
    group: GroupId,
    what: impl FnOnce(&Recovered) -> (Vec<Entry>, Option<HardState>),
) {
    let (dir, node) = (home(nodes, node).join("data"), NodeId(node.into()));
    let home = Home::open(&dir, node).expect("its directory");
    let (cluster, incarnation) = (home.cluster().expect("it has one"), home.identity().incarnation);
    let identity = LogIdentity { cluster, node, incarnation };
    let (mut log, found) = Log::open(RealDisk, &home.log_dir(), identity, LogOptions::default())
        .expect("its log opens");
    let ((entries, hard_state), generation) = (what(&found), Generation(1));
    let number = ReadyNumber(1);
    let write =
        LogWrite { group, generation, number, entries, hard_state, op: None, must_sync: true };
    log.write(&[write]).and_then(|_| log.close()).expect("it is written");
}

fn aside(nodes: &Nodes, node: u16) -> std::path::PathBuf {
    nodes.folder.join(format!("aside-{node}"))
}

/// `eraftctl recover GROUP`, of the survivor unless another is named.
pub(crate) fn recover(nodes: &Nodes, group: u64, more: &[&str]) -> std::process::Output {
    let (group, node) = (group.to_string(), SURVIVOR.to_string());
    let mut args = vec!["--timeout", "20", "recover", &group];
    if !more.contains(&"--node") {
        args.extend(["--node", &node]);
    }
    args.extend(more);
    nodes.ctl(&args)
}

pub(crate) fn report(nodes: &Nodes, group: u64) -> Value {
    let output = recover(nodes, group, &["--json"]);
    assert!(output.status.success(), "{}\n{}", outside::text(&output), nodes.node_logs());
    serde_json::from_slice(&output.stdout).expect("a document")
}

/// Looks, and confirms what was seen.
pub(crate) fn confirm(nodes: &Nodes, group: u64) {
    let report = report(nodes, group);
    assert!(report["obstacle"].is_null(), "{report}");
    let token = report["token"].as_str().expect("a token");
    let done = recover(nodes, group, &["--json", "--confirm", token]);
    assert!(done.status.success(), "{}\n{}", outside::text(&done), nodes.node_logs());
    let done: Value = serde_json::from_slice(&done.stdout).expect("a document");
    assert_eq!((&done["era"], &done["table"]), (&Value::from(1), &Value::from(true)), "{done}");
}

pub(crate) fn leads(nodes: &Nodes, group: u64) {
    eventually("node 3 leads", || {
        nodes.try_status().is_ok_and(|status| status.leaders().contains(&(group, Some(SURVIVOR))))
    });
}

fn are_left_behind(nodes: &Nodes) {
    eventually("the others are left behind", || {
        nodes.try_status().is_ok_and(|status| {
            let is =
                |node| status.groups.iter().all(|group| group.role_on(node) == Some("left-behind"));
            status.groups.len() == GROUPS.len() && LOST.iter().all(|&node| is(node))
        })
    });
}

pub(crate) fn write(nodes: &Nodes, through: u16, name: &str) {
    let mut client = nodes.client(through);
    for n in 0..KEYS {
        let reply = client.command(&["SET", &format!("{name}:{n}"), &format!("{name} {n}")]);
        assert!(reply.is_ok(), "{name}:{n}: {reply}");
    }
}

/// All keys of this name are there, or none is.
pub(crate) fn read(nodes: &Nodes, through: u16, name: &str, there: bool) {
    let mut client = nodes.client(through);
    for n in 0..KEYS {
        let reply = client.command(&["GET", &format!("{name}:{n}")]);
        assert!(
            !reply.is_error(),
            "{name}:{n} through node {through}: {reply}\n{}",
            nodes.node_logs()
        );
        let expected = if there { format!("{name} {n}") } else { String::new() };
        let is_nil = matches!(reply, Reply::Nil | Reply::Null);
        let found = if is_nil { String::new() } else { reply.text() };
        assert_eq!(found, expected, "{name}:{n} through node {through}");
    }
}
