//! An application moves in from a Redis that runs: `eraftctl import redis://…`.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use crate::chance::Chance;
use crate::cluster::Cluster;
use crate::dumps::{assert_told, client, fill};
use crate::outside::{Redis, finish, text};
use crate::redis_random::command;
use crate::reply::Reply;
use crate::resp::Client;
use crate::stop::Stop;
use crate::talk::{LIMIT, eventually, says, until};
use crate::{ctl, gate, process};

/// It waits for no further replicas before it makes a dump.
const AT_ONCE: [&str; 2] = ["--repl-diskless-sync-delay", "0"];

/// Redis counts a delivery when pending entries are read again, and lengthens a string for a BITFIELD that fails.
/// It tells no replica of either.
fn is_kept_from_replicas(words: &[String]) -> bool {
    match &*words[0] {
        "XREADGROUP" => words[words.len() - 1] != ">",
        "BITFIELD" => words.iter().any(|word| word == "FAIL"),
        _ => false,
    }
}

/// Writes to a Redis until it is told to end; how many commands that were.
fn write_on(address: &str, stop: &Stop) -> u64 {
    let (mut redis, mut chance, mut count) = (client(address), Chance::new(7, 1), 0);
    while !stop.told() {
        for _ in 0..50 {
            let words = command(&mut chance);
            if is_kept_from_replicas(&words) {
                continue;
            }
            redis.command(&words.iter().map(String::as_str).collect::<Vec<_>>());
            count += 1;
        }
        for line in ["INCR counter", "MULTI", "RPUSH log a", "INCR other", "EXEC"] {
            redis.line(line);
        }
        thread::sleep(Duration::from_millis(5));
    }
    count
}

/// An import that has compared the keys, and what it has said until then.
fn follow(cluster: &Cluster, redis: &Redis) -> (Child, Vec<String>) {
    let url = format!("redis://{}", redis.address);
    let mut import = Command::new(ctl::PROGRAM)
        .args(["--dir", cluster.folder.to_str().expect("a plain name"), "import", &url])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("eraftctl starts");
    let said = BufReader::new(import.stderr.as_mut().expect("it is piped"));
    let lines = said.lines().map(|line| line.expect("text")).inspect(|line| println!("{line}"));
    let mut told = Vec::new();
    for line in lines {
        let is_compared = line.contains("the same");
        told.push(line);
        if is_compared {
            break;
        }
    }
    (import, told)
}

#[test]
fn a_running_redis_is_followed_until_the_application_switches() {
    let Some(redis) = Redis::start_with(&AT_ONCE) else { return };
    let mut theirs = client(&redis.address);
    fill(&mut theirs, 3);
    let cluster = Cluster::start_plain(gate::half());
    // Who could not end the import does not begin it.
    assert!(theirs.line("ACL SETUSER replica on >secret +psync +replconf +ping").is_ok());
    let refused = cluster.ctl(&["import", &format!("redis://replica:secret@{}", redis.address)]);
    assert!(!refused.status.success() && text(&refused).contains("NOPERM"), "{}", text(&refused));
    assert_eq!(cluster.client(1).line("DBSIZE"), Reply::Integer(0));
    let stop = Stop::new();
    let output = thread::scope(|scope| {
        let writing = scope.spawn(|| write_on(&redis.address, &stop));
        let ended = stop.at_end();
        let (import, told) = follow(&cluster, &redis);
        drop(ended);
        assert!(writing.join().expect("it writes") > 100);
        assert!(told.iter().any(|line| line.contains("up to date")), "{told:?}");
        // The import is so far behind that keys expire here before they are prolonged.
        process::signal(import.id(), Signal::SIGSTOP);
        for line in ["SELECT 0", "MULTI", "HSET session user u", "PEXPIRE session 50"] {
            theirs.line(line);
        }
        for line in ["HINCRBY session hits 1", "PERSIST session", "EXEC"] {
            theirs.line(line);
        }
        thread::sleep(Duration::from_millis(100));
        process::signal(import.id(), Signal::SIGCONT);
        process::signal(import.id(), Signal::SIGINT);
        import.wait_with_output().expect("it ends")
    });
    assert!(output.status.success(), "{}", text(&output));
    let mut ours = client(&cluster.plain(2));
    assert_eq!(ours.line("HGET session user").text(), "u");
    for database in ["3", "0"] {
        for client in [&mut theirs, &mut ours] {
            assert!(client.command(&["SELECT", database]).is_ok());
        }
        assert_told(&mut theirs, &mut ours);
    }
}

#[test]
fn a_huge_value_that_goes_again_ends_nothing_and_a_refusal_counts_though_nobody_reads() {
    let Some(redis) = Redis::start_with(&AT_ONCE) else { return };
    let (cluster, mut theirs) = (Cluster::start_plain(gate::half()), client(&redis.address));
    let (mut import, _) = follow(&cluster, &redis);
    assert!(theirs.command(&["SET", "huge", &"v".repeat(66 << 20)]).is_ok());
    for line in ["DEL huge", "FLUSHDB", "SET last 1"] {
        theirs.line(line);
    }
    // As Ctrl-C ends a `tee`.
    drop(import.stdout.take());
    process::signal(import.id(), Signal::SIGINT);
    let output = import.wait_with_output().expect("it ends");
    assert_eq!(output.status.code(), Some(2), "{}", text(&output));
    assert!(text(&output).contains(": 1 commands were refused"), "{}", text(&output));
    says(&mut cluster.client(1), "KEYS *", r#"["last"]"#);
}

#[test]
fn one_import_follows_a_redis_at_a_time_and_notices_a_flush() {
    let Some(redis) = Redis::start_with(&AT_ONCE) else { return };
    let (cluster, mut theirs) = (Cluster::start_plain(gate::half()), client(&redis.address));
    let (mut killed, _) = follow(&cluster, &redis);
    killed.kill().and_then(|()| killed.wait()).expect("it ends");
    let (import, _) = follow(&cluster, &redis);
    let second = cluster.ctl(&["import", "--once", &format!("redis://{}", redis.address)]);
    assert!(
        !second.status.success() && text(&second).contains("end that one first"),
        "{}",
        text(&second)
    );

    theirs.line("INCR counter");
    eventually("it has come", || cluster.client(1).line("EXISTS counter") == Reply::Integer(1));
    assert!(cluster.client(1).line("FLUSHALL").is_ok());
    let output = finish(import, "the import", LIMIT);
    assert!(!output.status.success() && text(&output).contains("flushed"), "{}", text(&output));
}

/// For longer than a replica is silent.
fn stays_master(redis: &mut Client) {
    says(redis, "FAILOVER TIMEOUT 1500", "+OK");
    eventually("it has given up", || redis.line("INFO replication").text().contains("no-failover"));
    assert!(redis.line("INFO replication").text().contains("role:master"));
}

#[test]
fn the_import_confirms_writes_at_once_and_is_no_heir() {
    let Some(redis) = Redis::start_with(&AT_ONCE) else { return };
    let (cluster, mut theirs) = (Cluster::start_plain(gate::half()), client(&redis.address));
    let (import, _) = follow(&cluster, &redis);
    stays_master(&mut theirs);
    // Unasked, a replica says a word each second.
    let writes = 100;
    let began = Instant::now();
    for _ in 0..writes {
        theirs.line("INCR counter");
        says(&mut theirs, "WAIT 1 0", ":1");
    }
    assert!(began.elapsed().as_secs() < writes / 2);
    stays_master(&mut theirs);
    process::signal(import.id(), Signal::SIGINT);
    assert!(import.wait_with_output().expect("it ends").status.success());
    assert_eq!(cluster.client(1).line("GET counter").text(), writes.to_string());
}

#[test]
fn what_was_confirmed_is_carried_over_though_the_redis_is_gone() {
    let Some(redis) = Redis::start_with(&AT_ONCE) else { return };
    let (cluster, mut theirs) = (Cluster::start_plain(gate::half()), client(&redis.address));
    let (import, _) = follow(&cluster, &redis);
    let many = "for i = 1, 1000 do redis.call('INCR', 'counter') end";
    (0..100).for_each(|_| drop(theirs.command(&["EVAL", many, "0"])));
    says(&mut theirs, "WAIT 1 0", ":1");
    drop(redis);
    let output = finish(import, "the import", LIMIT);
    assert!(!output.status.success() && text(&output).contains("last copy"), "{}", text(&output));
    assert_eq!(cluster.client(1).line("GET counter").text(), "100000");
}

#[test]
fn a_key_is_copied_anew_after_words_that_only_redis_takes() {
    let Some(redis) = Redis::start_with(&AT_ONCE) else { return };
    let (cluster, mut theirs) = (Cluster::start_plain(gate::half()), client(&redis.address));
    let (import, _) = follow(&cluster, &redis);
    for line in ["SELECT 2", "MULTI", "DEL z", "ZADD z 0x10 a", "COPY z copy", "EXEC"] {
        assert!(!theirs.line(line).is_error(), "{line}");
    }
    process::signal(import.id(), Signal::SIGINT);
    let output = import.wait_with_output().expect("it ends");
    assert!(
        output.status.success() && text(&output).contains("ZADD is made up"),
        "{}",
        text(&output)
    );
    let mut ours = cluster.client(1);
    ours.line("SELECT 2");
    assert_eq!(["z", "copy"].map(|key| ours.command(&["ZSCORE", key, "a"]).text()), ["16"; 2]);
}

#[test]
fn a_write_that_meets_a_limit_takes_none_of_its_neighbours_along() {
    let Some(redis) = Redis::start_with(&AT_ONCE) else { return };
    let (cluster, mut theirs) = (Cluster::start_plain(gate::half()), client(&redis.address));
    let (import, _) = follow(&cluster, &redis);
    let beyond = "SETRANGE log 9000000 x";
    for line in ["MULTI", "RPUSH l 1", "RPUSH l 2", beyond, "DEL log", "RPUSH l 3", "EXEC"] {
        assert!(!theirs.line(line).is_error(), "{line}");
    }
    process::signal(import.id(), Signal::SIGINT);
    let output = import.wait_with_output().expect("it ends");
    let told = text(&output);
    assert!(output.status.success() && told.contains("on \"log\" is made up"), "{told}");
    assert!(!told.contains("on \"l\""), "{told}");
    assert_eq!(cluster.client(1).line("LRANGE l 0 -1"), theirs.line("LRANGE l 0 -1"));
}

#[test]
fn what_the_end_may_need_is_tried_at_the_beginning() {
    let flags = [&AT_ONCE[..], &["--rename-command", "PTTL", ""]].concat();
    let Some(redis) = Redis::start_with(&flags) else { return };
    let cluster = Cluster::start_plain(gate::half());
    let (import, told) = follow(&cluster, &redis);
    assert!(told[0].contains("unknown command 'PTTL'"), "{told:?}");
    process::signal(import.id(), Signal::SIGINT);
    assert!(import.wait_with_output().expect("it ends").status.success());
}

#[test]
fn shards_change_their_functions_alike_and_leave_the_clusters_own() {
    let Some(first) = Redis::start_with(&AT_ONCE) else { return };
    let Some(second) = Redis::start_with(&AT_ONCE) else { return };
    let cluster = Cluster::start_plain(gate::half());
    let (mut ours, mut shards) =
        (cluster.client(1), [&first, &second].map(|it| client(&it.address)));
    let load = |client: &mut Client, name: &str| {
        let text = format!(
            "#!lua name={name}\nredis.register_function('{name}', function() return 1 end)"
        );
        assert_eq!(client.command(&["FUNCTION", "LOAD", &text]).text(), name);
    };
    load(&mut ours, "own");
    shards.iter_mut().for_each(|shard| load(shard, "dumped"));
    let imports = [&first, &second].map(|redis| follow(&cluster, redis).0);
    for shard in &mut shards {
        says(shard, "FUNCTION FLUSH", "+OK");
        load(shard, "restored");
        let Reply::Bulk(dump) = shard.line("FUNCTION DUMP") else { panic!("no dump") };
        load(shard, "flushed");
        let restored = shard.try_command(&[b"FUNCTION", b"RESTORE", &dump, b"FLUSH"]);
        assert!(restored.expect("it answers").is_ok());
        ["loaded", "deleted"].into_iter().for_each(|name| load(shard, name));
        says(shard, "FUNCTION DELETE deleted", "+OK");
    }
    for import in imports {
        process::signal(import.id(), Signal::SIGINT);
        let output = import.wait_with_output().expect("it ends");
        assert!(output.status.success(), "{}", text(&output));
    }
    let listed = ours.line("FUNCTION LIST");
    let names = Vec::from_iter(listed.items().iter().map(|library| library.items()[1].text()));
    assert_eq!(names, ["loaded", "own", "restored"]);
}

#[test]
fn a_counted_hyperloglog_is_the_same_and_the_redis_writes_no_file() {
    let Some(redis) = Redis::start_with(&AT_ONCE) else { return };
    let mut theirs = client(&redis.address);
    theirs.line("PFADD visitors ada");
    let cluster = Cluster::start_plain(gate::half());
    let stop = Stop::new();
    let (import, told) = thread::scope(|scope| {
        scope.spawn(|| {
            while !stop.told() {
                // PFCOUNT leaves its result in the value there, and not here.
                for line in ["MULTI", "PFMERGE visitors", "PFCOUNT visitors", "EXEC"] {
                    theirs.line(line);
                }
            }
        });
        let _ended = stop.at_end();
        follow(&cluster, &redis)
    });
    process::signal(import.id(), Signal::SIGINT);
    let output = import.wait_with_output().expect("it ends");
    assert!(output.status.success(), "{}", text(&output));
    assert!(told.last().is_some_and(|line| line.ends_with("1 keys are the same")), "{told:?}");
    assert!(!redis.folder.path().join("dump.rdb").exists(), "its next start would load it");
}

#[test]
fn a_replica_is_followed_and_what_is_refused_is_made_up_for() {
    let Some(master) = Redis::start_with(&AT_ONCE) else { return };
    let Some(replica) = Redis::start_with(&["--repl-diskless-sync", "no"]) else { return };
    let (mut theirs, mut copy) = (client(&master.address), client(&replica.address));
    assert!(copy.line(&format!("REPLICAOF {}", master.address.replace(':', " "))).is_ok());
    for client in [&mut theirs, &mut copy] {
        client.line("SELECT 3");
    }
    let mut is_copied = |theirs: &mut Client, mark: &str| {
        until("the replica has it", || {
            theirs.command(&["SET", "mark", mark]);
            (copy.line("GET mark") == Reply::Bulk(mark.into())).then_some(())
        })
    };
    theirs.command(&["SET", "{a}large", &"v".repeat(4 << 20)]);
    is_copied(&mut theirs, "dumped");
    // The master says SELECT to a new replica, and then no more.
    is_copied(&mut theirs, "selected");
    let cluster = Cluster::start();
    let (mut import, _) = follow(&cluster, &replica);
    // More than an entry may write, and a removal behind it; then keys of two groups.
    theirs.line("MULTI");
    for _ in 0..40 {
        theirs.line("COPY {a}large {a}copy REPLACE");
        theirs.line("INCR {a}count");
    }
    for line in
        ["SET {a}gone 1", "DEL {a}gone", "EXEC", "RPUSH {a}list 1 2", "RPOPLPUSH {a}list {b}list"]
    {
        theirs.line(line);
    }
    is_copied(&mut theirs, "written");
    // The last write comes while the replica is cut off.
    let mut admin = client(&replica.address);
    says(&mut admin, "CONFIG SET masterauth wrong", "+OK");
    says(&mut theirs, "CLIENT KILL TYPE replica", ":1");
    says(&mut theirs, "SET last 1", "+OK");
    until("it has noticed", || {
        admin.line("INFO").text().contains("link_status:down").then_some(())
    });
    process::signal(import.id(), Signal::SIGINT);
    let mut said = BufReader::new(import.stderr.as_mut().expect("it is piped")).lines();
    assert!(said.any(|line| line.expect("text").contains("has lost its master")));
    assert!(admin.command(&["CONFIG", "SET", "masterauth", ""]).is_ok());
    let output = import.wait_with_output().expect("it ends");
    assert!(output.status.success(), "{}", text(&output));
    assert!(text(&output).contains("2 keys may differ"), "{}", text(&output));
    let mut ours = cluster.client(1);
    assert_eq!(ours.line("DBSIZE"), Reply::Integer(0));
    ours.line("SELECT 3");
    assert_told(&mut theirs, &mut ours);
}
