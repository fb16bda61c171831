//! Clients in Sentinel mode find another node when theirs dies.

use crate::cluster::Cluster;
use crate::helpers::places;
use crate::moves::ctl;
use crate::resp::Client;
use crate::talk::{LIMIT, next, says, until};
use crate::{gate, outside, port};
use redis::sentinel::Sentinel;
use std::process::Command;

#[test]
fn a_node_names_itself_while_it_serves_and_tells_who_has_died() {
    let cluster = Cluster::start_plain(gate::little());
    let [one, two] = [1, 2].map(|node| cluster.plain(node).replace(':', " "));
    let (mut client, mut listener) = (cluster.client(2), cluster.client(2));
    says(&mut client, "CONFIG SET sentinel-master-names shop", "+OK");
    until("all are well", || {
        client.line("SENTINEL CKQUORUM shop").text().starts_with("OK 3").then_some(())
    });
    says(&mut client, "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "nil");
    says(&mut client, "SENTINEL GET-MASTER-ADDR-BY-NAME shop", &two.replace(' ', "\", \""));
    says(&mut client, "SENTINEL MASTER shop", r#""flags", "master""#);
    says(&mut client, "SENTINEL REPLICAS shop", &cluster.plain(3));
    let replicas = client.line("SENTINEL SLAVES shop");
    let as_predis_reads_flags = replicas.items()[0].items()[9].text();
    assert_eq!(as_predis_reads_flags, "disconnected");
    // Who follows the replicas of INFO would find more masters.
    says(&mut client, "INFO replication", "connected_slaves:0");
    let id = cluster.client(3).line("SENTINEL MYID").text();
    says(&mut client, "SENTINEL SENTINELS shop", &id);
    listener.line("SUBSCRIBE +switch-master");
    says(&mut client, "PUBLISH +switch-master forged", "only the nodes");
    says(&mut client, "EVAL redis.call('publish','+switch-master','forged') 0", "nil");
    cluster.kill(1);
    until("the switch is told", || {
        let told = next(&mut listener);
        assert!(!told.contains("forged"));
        told.contains(&format!("shop {one} {two}")).then_some(())
    });
    says(&mut client, "SENTINEL SLAVES shop", "s_down");
    cluster.kill(3);
    until("it names nobody", || client.line("SENTINEL MASTERS").items().is_empty().then_some(()));
    says(&mut client, "SENTINEL CKQUORUM shop", "NOQUORUM");
    client.send(b"SENTINEL GET-MASTER-ADDR-BY-NAME shop\r\n").expect("taken");
    assert!(client.closed(), "who asks the way is sent to the next");
    let mut client = Client::connect_with(&cluster.plain(2), LIMIT).expect("it listens");
    says(&mut client, "GET k", "CLUSTERDOWN");
    assert!(client.closed(), "who is here already is, too");
}

#[test]
fn a_node_that_is_removed_is_told_of_as_one_that_has_died() {
    let cluster = Cluster::start_wide(gate::half(), 4, 3);
    let mut listener = cluster.client(2);
    until("all are well", || {
        listener.line("SENTINEL CKQUORUM mymaster").text().starts_with("OK 4").then_some(())
    });
    ctl(&cluster, &["--timeout", "60", "node", "drain", "4", "--wait"]);
    listener.line("SUBSCRIBE +switch-master");
    ctl(&cluster, &["node", "remove", "4"]);
    let switch = format!("mymaster {} {}", cluster.plain(4), cluster.plain(2)).replace(':', " ");
    until("the switch is told", || next(&mut listener).contains(&switch).then_some(()));
}

#[test]
fn redis_rs_finds_a_living_node_by_the_sentinel_ports() {
    let permit = gate::half();
    let first = port::one();
    let cluster = Cluster::start_with(permit, &["--sentinel-port", &first.to_string()]);
    let ports = [0, 1, 2].map(|above| format!("127.0.0.1:{}", first + above));
    assert!(cluster.printed().contains(&format!("  sentinel {}\n", ports[2])));
    let mut client = Client::connect(&ports[1]).expect("it listens");
    says(&mut client, "ROLE", r#""sentinel", ["mymaster"]"#);
    says(&mut client, "INFO server", "redis_mode:sentinel");
    says(&mut client, "HELLO", r#""mode", "sentinel""#);
    assert!(client.line("SENTINEL SENTINELS mymaster").items().is_empty());
    says(&mut cluster.client(2), "ROLE", r#""master""#);

    let urls = ports.iter().map(|address| format!("redis://{address}")).collect();
    let mut sentinel = Sentinel::build(urls).expect("addresses");
    let mut served_at = |node| {
        let master = until("a master is found", || sentinel.master_for("mymaster", None).ok());
        assert_eq!(master.get_connection_info().addr().to_string(), cluster.plain(node));
        let mut connection = master.get_connection().expect("it listens");
        redis::cmd("INCR").arg("visits").query::<u64>(&mut connection).expect("a count")
    };
    assert_eq!(served_at(1), 1);
    cluster.kill(1);
    assert_eq!(served_at(2), 2);
}

#[test]
fn redis_py_goes_on_with_one_retry() {
    let Some(python) = outside::python_with_redis() else { return };
    let cluster = Cluster::start_plain(gate::half());
    for mut client in [1, 2, 3].map(|node| cluster.client(node)) {
        until("all are well", || {
            client.line("SENTINEL CKQUORUM mymaster").text().starts_with("OK 3").then_some(())
        });
    }
    let mut command = Command::new(python);
    command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/e2e/clients/sentinel.py"));
    command.args([1, 2, 3].map(|node| cluster.plain(node)));
    let script = std::thread::spawn(move || outside::run(&mut command, LIMIT));
    let mut client = cluster.client(2);
    until("it writes", || {
        (script.is_finished() || client.line("EXISTS count").text() == "1").then_some(())
    });
    cluster.kill(1);
    until("it is told to end", || client.line("SET end 1").is_ok().then_some(()));
    let output = script.join().expect("it ends");
    assert!(output.status.success(), "{}", outside::text(&output));
}

#[test]
fn a_group_without_buckets_is_not_missed() {
    let cluster = Cluster::start_wide(gate::half(), 5, 3);
    let (inside, outside) = places(&cluster);
    let replicas = format!("{},{},{}", inside[0], outside[0], outside[1]);
    ctl(&cluster, &["group", "create", "2", "--replicas", &replicas, "--wait"]);
    let mut client = cluster.client(inside[1]);
    says(&mut client, "SET k v", "+OK");
    outside.iter().for_each(|node| cluster.kill(*node));
    until("they are missed", || {
        client.line("SENTINEL CKQUORUM mymaster").text().starts_with("OK 3").then_some(())
    });
    says(&mut client, "DBSIZE", ":1");
    says(&mut client, "SCRIPT FLUSH", "+OK");
    says(&mut client, "FLUSHALL", "+OK");
}

#[test]
fn a_node_that_reaches_only_the_config_group_is_no_master() {
    let cluster = Cluster::start_plain(gate::half());
    ctl(&cluster, &["group", "create", "3", "--replicas", "3", "--wait"]);
    ctl(&cluster, &["move", "0-16383", "3", "--wait"]);
    let mut client = cluster.client(1);
    let mut quorum = || client.line("SENTINEL CKQUORUM mymaster").text();
    until("all are well", || quorum().starts_with("OK 3").then_some(()));
    cluster.kill(3);
    until("the keys are missed", || quorum().starts_with("NOQUORUM").then_some(()));
}
