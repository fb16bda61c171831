//! Keys expire on time, through every node, and never come back.

use std::thread;
use std::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::gate;
use crate::nodes::NODES;
use crate::reply::Reply;

#[test]
fn a_key_is_there_until_its_time_and_not_after() {
    let cluster = Cluster::shared();
    for node in 1..=NODES {
        let key = format!("expiry:{node}");
        let mut writer = cluster.client(node);
        let begun = Instant::now();
        assert!(writer.command(&["SET", &key, "v", "PX", "500"]).is_ok());
        let written = Instant::now();
        let mut readers: Vec<_> = (1..=NODES).map(|n| cluster.client(n)).collect();
        // Its time began between `begun` and `written`: the bounds of its age at each read.
        loop {
            let least = written.elapsed();
            for (at, reader) in readers.iter_mut().enumerate() {
                let reply = reader.command(&["GET", &key]);
                let most = begun.elapsed();
                if most < Duration::from_millis(480) {
                    assert_eq!(reply, Reply::Bulk(b"v".to_vec()), "node {} at {most:?}", at + 1);
                }
                if least > Duration::from_millis(700) {
                    assert_eq!(reply, Reply::Nil, "node {} at {least:?}", at + 1);
                }
            }
            if least > Duration::from_millis(900) {
                break;
            }
            thread::sleep(Duration::from_millis(20));
        }
    }
}

#[test]
fn time_left_counts_down() {
    let cluster = Cluster::shared();
    let mut client = cluster.client(2);
    assert!(client.line("SET expiry:ttl v PX 5000").is_ok());
    let first = client.line("PTTL expiry:ttl").integer();
    thread::sleep(Duration::from_millis(600));
    let second = cluster.client(3).line("PTTL expiry:ttl").integer();
    let passed = first - second;
    assert!((450..=1500).contains(&passed), "PTTL fell from {first} to {second} in 600 ms");
}

#[test]
fn expired_keys_leave_without_anyone_asking_for_them() {
    let cluster = Cluster::start();
    let mut client = cluster.client(1);
    for n in 0..200 {
        assert!(client.command(&["SET", &format!("leave:{n}"), "v", "PX", "600"]).is_ok());
    }
    assert!(client.line("SET stays v").is_ok());
    thread::sleep(Duration::from_secs(1));
    let deadline = Instant::now() + Duration::from_secs(15);
    loop {
        let left = client.line("DBSIZE").integer();
        if left == 1 {
            break;
        }
        assert!(Instant::now() < deadline, "DBSIZE is still {left}");
        thread::sleep(Duration::from_millis(200));
    }
    assert_eq!(client.line("KEYS *"), Reply::Array(vec![Reply::Bulk(b"stays".to_vec())]));
}

#[test]
fn an_expired_key_does_not_come_back_with_a_new_leader() {
    let cluster = Cluster::start_steady();
    let (leader, key) = cluster.led_key();
    let other = leader % NODES + 1;
    let mut client = cluster.client(other);
    assert!(client.command(&["SET", &key, "v", "PX", "300"]).is_ok());
    thread::sleep(Duration::from_millis(500));
    assert_eq!(client.command(&["GET", &key]), Reply::Nil);
    cluster.kill(leader);
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        // An error ("no leader") is no answer; a value would be wrong.
        match client.command(&["GET", &key]) {
            Reply::Nil => break,
            Reply::Error(text) => assert!(Instant::now() < deadline, "still {text}"),
            other => panic!("{key} came back: {other}"),
        }
    }
    assert_eq!(client.command(&["TTL", &key]), Reply::Integer(-2));
}

#[test]
fn reads_cost_no_commits_while_other_keys_expire() {
    let cluster = Cluster::start_plain(gate::half().steady());
    let mut client = cluster.client(2);
    let one_each_millisecond = "for n = 1, 10000 do redis.call('set', n, 1, 'px', n) end";
    assert_eq!(client.command(&["EVAL", one_each_millisecond, "0"]), Reply::Nil);
    let (begun, before) = (Instant::now(), cluster.status().group(1).commit());
    while begun.elapsed() < Duration::from_secs(2) {
        assert_eq!(client.line("GET other"), Reply::Nil);
    }
    let commits = cluster.status().group(1).commit() - before;
    // The leader's own pace is one in 40 ms.
    assert!(u128::from(commits) < begun.elapsed().as_millis() / 25, "{commits} commits");
}
