//! A leader whose own disk keeps its log waiting does not go on leading: its clients would wait for it although the
//! other replicas are quick.

use std::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::metrics::samples;
use crate::nodes::NODES;
use crate::resp::Client;
use crate::tracer::Tracer;

/// Writes through `client` until a write took no longer than 150 ms; how long that went on.
fn until_quick(client: &mut Client, key: &str, limit: Duration) -> Duration {
    let begun = Instant::now();
    loop {
        let asked = Instant::now();
        let reply = client.command(&["SET", key, "v"]);
        if reply.is_ok() && asked.elapsed() < Duration::from_millis(150) {
            return asked - begun;
        }
        assert!(begun.elapsed() < limit, "no quick write within {limit:?}: {reply}");
    }
}

#[test]
#[ignore = "long, and alone on the machine: run with --ignored"]
fn a_leader_whose_syncs_are_slow_hands_over_and_gets_the_lead_back_when_they_are_not() {
    let cluster = Cluster::start_alone();
    cluster.wait_until_settled();
    let (leader, key) = cluster.led_key();
    let other = leader % NODES + 1;
    let mut client = cluster.client(other);
    assert!(client.command(&["SET", &key, "v"]).is_ok());
    // Slow enough to be no place for a lead, and quick enough to stay a member.
    let delay = ["-e", "trace=fdatasync", "-e", "inject=fdatasync:delay_enter=650000"];
    let Some(slow) = Tracer::attach(cluster.process(leader), &delay) else {
        return;
    };
    let took = until_quick(&mut client, &key, Duration::from_secs(10));
    println!("quick again after {took:?} with a slow disk");
    cluster.wait_for_status("it leads nothing", Duration::from_secs(10), |status| {
        status.groups.iter().all(|group| group.leader.is_some_and(|node| node != leader))
    });
    assert_eq!(samples(&cluster, leader)["eraft_disk_slow"], 1.0);
    // It is preferred, and gets nothing back as long as it is slow.
    let end = Instant::now() + Duration::from_secs(8);
    let mut took = Vec::new();
    while Instant::now() < end {
        assert_eq!(cluster.status().leads(leader), 0, "it leads again with a slow disk");
        let asked = Instant::now();
        assert!(client.command(&["SET", &key, "v"]).is_ok());
        took.push(asked.elapsed());
    }
    // Not the longest: the disk that all nodes share has its own slow moments.
    took.sort();
    assert!(took[took.len() * 9 / 10] < Duration::from_millis(400), "writes took {took:?}");
    drop(slow);
    cluster.wait_for_status("it has its lead back", Duration::from_secs(40), |status| {
        status.leads(leader) > 0
    });
}

#[test]
fn a_leader_whose_syncs_do_not_end_is_replaced() {
    let cluster = Cluster::start_alone();
    cluster.wait_until_settled();
    let (leader, key) = cluster.led_key();
    let mut client = cluster.client(leader % NODES + 1);
    assert!(client.command(&["SET", &key, "v"]).is_ok());
    let stuck = ["-e", "trace=fdatasync", "-e", "inject=fdatasync:delay_enter=30000000"];
    let Some(_stuck) = Tracer::attach(cluster.process(leader), &stuck) else {
        return;
    };
    let took = until_quick(&mut client, &key, Duration::from_secs(12));
    println!("quick again after {took:?} with a disk that is stuck");
    cluster.wait_for_status("it leads nothing", Duration::from_secs(10), |status| {
        status.groups.iter().all(|group| group.leader.is_some_and(|node| node != leader))
    });
}
