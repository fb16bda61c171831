//! Functions are the cluster's: in every group, after a restart, and in backups. What each command
//! answers stands in `redis_scripts.txt`.

use crate::cluster::Cluster;
use crate::dumps::client;
use crate::outside::{Redis, text};
use crate::reply::Reply;
use crate::resp::Client;
use crate::talk::{LIMIT, eventually};
use crate::{gate, native};
use eraft::kv::functions::{FunctionCommand, Policy};

fn library(answer: i64) -> String {
    format!("#!lua name=mine\nredis.register_function('answer', function() return {answer} end)")
}

/// Keys of all groups.
fn assert_answers(client: &mut Client, wanted: i64) {
    for key in 0..20 {
        assert_eq!(client.line(&format!("FCALL answer 1 {key}")).integer(), wanted);
    }
}

fn ctl(cluster: &Cluster, words: &[&str]) {
    let done = cluster.ctl(words);
    assert!(done.status.success(), "{words:?}: {}", text(&done));
}

#[test]
fn every_group_has_them_also_one_that_joins_later() {
    let mut cluster = Cluster::start();
    // As clients of a Redis Cluster do it.
    for node in 1..=3 {
        assert_eq!(
            cluster.cluster_client(node).command(&["FUNCTION", "LOAD", &library(1)]).text(),
            "mine"
        );
    }
    let mut ours = cluster.client(2);
    assert_answers(&mut ours, 1);
    ctl(&cluster, &["join", "3", "--wait"]);
    assert_answers(&mut ours, 1);
    // Another group decides from now on.
    ctl(&cluster, &["leave", "1", "--wait"]);
    assert_eq!(ours.command(&["FUNCTION", "LOAD", "REPLACE", &library(2)]).text(), "mine");
    assert_answers(&mut ours, 2);
    cluster.kill_all();
    cluster.start_again();
    assert_answers(&mut cluster.client(1), 2);
}

#[test]
fn a_lost_group_keeps_a_change_from_no_other() {
    let cluster = Cluster::start_calm();
    ctl(&cluster, &["group", "create", "3", "--replicas", "3", "--wait"]);
    // Before those of group 2.
    ctl(&cluster, &["move", "1", "3", "--wait"]);
    cluster.kill(3);
    let mut client = cluster.client(1);
    let told = client.command(&["FUNCTION", "LOAD", &library(1)]).to_string();
    assert!(told.contains("not all groups have the functions yet"), "{told}");
    assert_answers(&mut client, 1);
}

#[tokio::test]
async fn a_change_that_a_dying_node_has_left_half_done_is_ended() {
    let cluster = Cluster::start();
    assert_eq!(cluster.client(1).command(&["FUNCTION", "LOAD", &library(1)]).text(), "mine");
    // Its first step alone.
    let load = FunctionCommand::Load(library(2).into(), Policy::Replace);
    native::connect(&cluster, 1, LIMIT).await.execute(load.into()).await.expect("it is taken");
    cluster.kill(3);
    let mut client = cluster.client(1);
    eventually("all groups have it", || {
        (0..20).all(|key| client.line(&format!("FCALL answer 1 {key}")) == Reply::Integer(2))
    });
}

#[test]
fn a_restore_puts_functions_back_that_have_changed_libraries() {
    let cluster = Cluster::start_with(gate::little(), &[]);
    let mut client = cluster.client(1);
    let mut load = |libraries: [(&str, &str); 2]| {
        assert!(client.line("FUNCTION FLUSH").is_ok());
        for (name, function) in libraries {
            let body = format!("'{function}', function() return '{name}' end");
            let text = format!("#!lua name={name}\nredis.register_function({body})");
            assert_eq!(client.command(&["FUNCTION", "LOAD", &text]).text(), name);
        }
    };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let folder = folder.path().to_str().expect("a plain name");
    load([("a", "f"), ("b", "g")]);
    ctl(&cluster, &["backup", folder]);
    for since in [[("a", "g"), ("b", "f")], [("a", "h"), ("b", "f")]] {
        load(since);
        ctl(&cluster, &["restore", "--replace", folder]);
        let mut client = cluster.client(2);
        assert_eq!(["FCALL f 0", "FCALL g 0"].map(|call| client.line(call).text()), ["a", "b"]);
    }
}

#[test]
fn they_come_from_redis_and_go_back_and_are_in_backups_as_are_deadlines_of_fields() {
    let Some(redis) = Redis::start() else { return };
    let cluster = Cluster::start_with(gate::half(), &[]);
    let (mut theirs, mut ours) = (client(&redis.address), cluster.client(1));
    let carry = |from: &mut Client, to: &mut Client| {
        let Reply::Bulk(dump) = from.line("FUNCTION DUMP") else { panic!("no dump") };
        assert!(from.line("FUNCTION FLUSH").is_ok());
        assert!(to.try_command(&[b"FUNCTION", b"RESTORE", &dump]).expect("a reply").is_ok());
        assert_answers(to, 7);
    };
    theirs.command(&["FUNCTION", "LOAD", &library(7)]);
    carry(&mut theirs, &mut ours);
    carry(&mut ours, &mut theirs);
    carry(&mut theirs, &mut ours);

    // A large hash is restored in pieces.
    let hashes = [("small", 1), ("large", 2_000_000)];
    for (key, bytes) in hashes {
        ours.command(&["HSET", key, "goes", &"v".repeat(bytes), "stays", "v"]);
        ours.line(&format!("HEXPIREAT {key} 40000000000 FIELDS 1 goes"));
    }
    let folder = tempfile::tempdir().expect("a temporary folder");
    let folder = folder.path().to_str().expect("a plain name");
    ctl(&cluster, &["backup", folder]);
    assert!(ours.line("FUNCTION FLUSH").is_ok() && ours.line("FLUSHALL").is_ok());
    ctl(&cluster, &["restore", folder]);
    assert_answers(&mut ours, 7);
    for (key, _) in hashes {
        let deadlines = ours.line(&format!("HEXPIRETIME {key} FIELDS 2 goes stays"));
        assert_eq!(deadlines.to_string(), "[:40000000000, :-1]");
    }
}
