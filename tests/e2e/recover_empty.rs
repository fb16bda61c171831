//! A group that owns nothing, and of which no replica is left, begins anew on a living node.

use std::time::Duration;

use bytes::Bytes;
use eraft::ids::{GroupId, Index, Term};
use eraft::raft::{Entry, EntryKind, HardState};

use crate::cluster::Cluster;
use crate::gate;
use crate::moves;
use crate::newcomer::{Newcomer, ran, wait_for_nodes};
use crate::nodes::{NODES, Nodes};
use crate::outside;
use crate::recover::{
    KEYS, SURVIVOR, add_to_log, confirm, done, goes_on, leads, read, recover, report, write,
};
use crate::reply::Reply;
use crate::talk::eventually;

#[test]
fn a_group_without_buckets_begins_anew_when_no_replica_is_left() {
    let mut cluster = Cluster::start_calm();
    let mut fourth = Newcomer::start(&cluster, 4);
    wait_for_nodes(&cluster, 4);
    write(&cluster, 1, "kept");
    let library = "#!lua name=l\nredis.register_function('f', function() return 7 end)";
    assert!(!cluster.client(1).command(&["FUNCTION", "LOAD", library]).is_error());
    done(&cluster, "replica add 2 4 --wait");
    (1..=NODES).for_each(|node| done(&cluster, &format!("replica remove 2 {node} --wait")));

    fourth.kill();
    done(&cluster, "replica add 2 3");
    is_in_the_way(&cluster, "it owns buckets");
    fourth.run();
    done(&cluster, "replica add 2 3 --wait");
    done(&cluster, "replica remove 2 3 --wait");

    // An operator switches off the machine of a group that has left.
    done(&cluster, "leave 2 --wait");
    fourth.kill();
    let backup = cluster.folder.join("backup").display().to_string();
    assert_eq!(ran(&cluster, &["backup", &backup])["keys"], KEYS);
    done(&cluster, "replica add 2 3");
    done(&cluster, "move 0 2");
    is_in_the_way(&cluster, "eraftctl cancel --to 2");
    done(&cluster, "cancel --to 2");
    done(&cluster, "leave 2");
    eventually("nothing is in the way", || report(&cluster, 2)["obstacle"].is_null());
    confirm(&cluster, 2);
    // Its state may not be stored yet, and as a founder it had buckets once.
    cluster.kill(SURVIVOR);
    cluster.revive(SURVIVOR);
    leads(&cluster, 2);
    assert_eq!(cluster.client(1).line("DBSIZE").integer(), KEYS as i64);

    fourth.run();
    cluster.wait_for_status("the old replica is left behind", Duration::from_secs(30), |status| {
        status.group(2).role_on(4) == Some("left-behind")
    });
    fourth.kill();
    for line in ["node drain 4 --wait", "node remove 4", "replica add 2 1 --wait"] {
        done(&cluster, line);
    }
    // It takes buckets and gives them, to a group that remembers its earlier moves.
    done(&cluster, "move 0-16383 2 --wait");
    assert_eq!(cluster.client(1).line("FCALL f 1 a"), Reply::Integer(7));
    write(&cluster, 1, "after");
    for line in ["verify", "leave 2 --wait"] {
        done(&cluster, line);
    }
    ["kept", "after"].into_iter().for_each(|name| read(&cluster, 1, name, true));
    eventually("all is well", || cluster.ctl(&["status", "--check"]).status.success());
}

#[test]
fn a_lost_group_that_has_buckets_unknown_to_the_table_does_not_begin_anew() {
    let mut cluster = Cluster::start_wide(gate::little(), 5, 1);
    let place = |group, node| {
        done(&cluster, &format!("replica add {group} {node} --wait"));
        let is_there = |other: &u16| cluster.status().group(group).role_on(*other).is_some();
        for other in (1..=5).filter(|other| *other != node).filter(is_there) {
            done(&cluster, &format!("replica remove {group} {other} --wait"));
        }
    };
    place(0, 5);
    place(1, 1);
    done(&cluster, "group create 2 --replicas 4 --wait");
    let mut client = cluster.client(2);
    let slot = client.line("CLUSTER KEYSLOT a").integer();
    write(&cluster, 2, "{a}moved");
    // The move waits for its source, and the config group does not hear of its end.
    cluster.kill(1);
    done(&cluster, &format!("move {slot} 2"));
    let version = format!("version=v{}", moves::ctl(&cluster, &["query"])["config"]);
    eventually("node 4 has that table", || cluster.log_of(4).contains(&version));
    cluster.kill(5);
    cluster.revive(1);
    let mut there = cluster.cluster_client(4);
    eventually("the keys have come", || !there.line("GET {a}moved:0").is_error());
    cluster.kill(4);
    cluster.revive(5);
    done(&cluster, "cancel --to 2");
    done(&cluster, "replica add 2 3");
    is_in_the_way(&cluster, "other groups do not serve all buckets");
    let backup = cluster.folder.join("backup").display().to_string();
    let refused = outside::text(&cluster.ctl(&["backup", &backup]));
    assert!(refused.contains("if it stays so, see `eraftctl status`"), "{refused}");
    assert!(client.line("DBSIZE").is_error());
    // Nothing was given up.
    cluster.revive(4);
    eventually("the keys are back", || client.line("DBSIZE") == Reply::Integer(KEYS as i64));
}

/// Group 2 is not recovered, and these words say why.
fn is_in_the_way(nodes: &Nodes, words: &str) {
    eventually(words, || outside::text(&recover(nodes, 2, &[])).contains(words));
    let token = report(nodes, 2)["token"].as_str().expect("a token").to_owned();
    assert_eq!(recover(nodes, 2, &["--confirm", &token]).status.code(), Some(2));
}

#[test]
fn entries_of_a_lost_group_do_not_come_into_the_one_that_begins_anew() {
    let mut cluster = Cluster::start_wide(gate::little(), 4, 1);
    (1..=3).for_each(|node| done(&cluster, &format!("replica add 0 {node} --wait")));
    done(&cluster, "group create 2 --replicas 4 --wait");
    cluster.kill(4);
    done(&cluster, "replica add 2 2");
    eventually("node 2 waits", || cluster.status().group(2).role_on(2) == Some("joining"));
    cluster.kill(2);
    get_entries_but_no_snapshot(&cluster, 2, GroupId(2));
    done(&cluster, "replica add 2 3");
    goes_on(&cluster, 2);
    // It is wished for again before it has heard that it was not.
    done(&cluster, "replica add 2 2");
    cluster.revive(2);
    for line in ["replica add 2 2 --wait", "move 0-16383 2 --wait", "verify 2"] {
        done(&cluster, line);
    }
    let log = cluster.log_of(2);
    assert!(log.contains("it has entries from before a recovery"), "{log}");
}

/// What a node that is stopped has in its log if the leader was lost at that moment.
fn get_entries_but_no_snapshot(nodes: &Nodes, node: u16, group: GroupId) {
    let (term, commit) = (Term(2), Index(50));
    let entry =
        |index| Entry { index: Index(index), term, kind: EntryKind::Normal, data: Bytes::new() };
    let hard_state = HardState { term, vote: None, commit };
    add_to_log(nodes, node, group, |_| ((1..=commit.0).map(entry).collect(), Some(hard_state)));
}
