//! What clients of Redis rely on beyond single replies.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::reply::Reply;
use crate::resp::{Client, request};

const LIMIT: Duration = Duration::from_secs(15);

/// Waits until `tells` tells what it should.
fn wait_for(what: &str, mut tells: impl FnMut() -> String) {
    let deadline = Instant::now() + LIMIT;
    loop {
        let told = tells();
        if told.contains(what) {
            return;
        }
        assert!(Instant::now() < deadline, "no {what:?} within {LIMIT:?}: {told}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// One command of these words.
fn send(client: &mut Client, words: &[String]) -> Reply {
    let words: Vec<&[u8]> = words.iter().map(String::as_bytes).collect();
    client.send(&request(&words)).and_then(|()| client.read()).expect("a reply")
}

#[test]
fn the_time_has_microseconds() {
    let cluster = Cluster::shared();
    let mut client = cluster.client(1);
    assert!((0..20).any(|_| !client.line("TIME").items()[1].text().ends_with("000")));
}

#[test]
fn a_scan_finds_all_keys_for_clients_that_keep_cursors_as_floating_point_numbers() {
    let cluster = Cluster::shared();
    let keys: BTreeSet<String> = (0..3_000).map(|n| format!("scanned:{n}")).collect();
    let pairs = keys.iter().flat_map(|key| [key.clone(), "v".into()]);
    let mut client = cluster.client(1);
    let stored =
        send(&mut client, &std::iter::once("MSET".into()).chain(pairs).collect::<Vec<_>>());
    assert!(stored.is_ok(), "{stored}");
    let mut found = BTreeSet::new();
    let (mut cursor, mut steps) = (0.0_f64, 0);
    loop {
        let page = client.line(&format!("SCAN {cursor:.0} COUNT 7 MATCH scanned:*"));
        found.extend(page.items()[1].items().iter().map(Reply::text));
        let next: f64 = page.items()[0].text().parse().expect("a number");
        if next == 0.0 {
            break;
        }
        assert!(next > cursor, "{next} after {cursor}");
        (cursor, steps) = (next, steps + 1);
    }
    assert!(steps >= 400, "{steps} steps");
    assert_eq!(found, keys);
}

#[test]
fn info_tells_how_many_keys_expire() {
    let cluster = Cluster::start();
    let mut client = cluster.client(2);
    for n in 0..10 {
        let expiry = if n < 3 { " EX 1000" } else { "" };
        assert!(client.line(&format!("SET few:{n} v{expiry}")).is_ok());
    }
    wait_for("db0:keys=10,expires=3,avg_ttl=99", || client.line("INFO keyspace").text());
    // Of many, some stand for all.
    let many: Vec<String> = (0..4_000).map(|n| format!("SET many:{n} v EX 100\r\n")).collect();
    client.send(many.concat().as_bytes()).expect("taken");
    assert!(many.iter().all(|_| client.read().expect("a reply").is_ok()));
    wait_for("db0:keys=4010,", || client.line("INFO keyspace").text());
    let text = client.line("INFO keyspace").text();
    let expires = text.split("expires=").nth(1).and_then(|rest| rest.split(',').next());
    let expires: u32 = expires.and_then(|number| number.parse().ok()).expect("a number");
    assert!((3_800..=4_010).contains(&expires), "{text}");
}

#[test]
fn client_list_tells_who_is_idle() {
    let cluster = Cluster::shared();
    let mut idle = cluster.client(1);
    let id = idle.line("CLIENT ID").integer();
    let mut client = cluster.client(1);
    let line = client.line("CLIENT INFO").text();
    assert!(line.contains(" idle=0 ") && line.contains(" cmd=client|info "), "{line}");
    wait_for(" age=2 idle=2 ", || client.line(&format!("CLIENT LIST ID {id}")).text());
    assert!(idle.line("CLIENT INFO").text().contains(" idle=0 "));
}

#[test]
fn a_command_may_have_millions_of_arguments() {
    let cluster = Cluster::start();
    let mut client =
        Client::connect_with(&cluster.plain(1), Duration::from_secs(60)).expect("it listens");
    const KEYS: usize = 600_000;
    let pairs = (0..KEYS).flat_map(|n| [n.to_string(), "v".into()]);
    let words: Vec<String> = std::iter::once("MSET".into()).chain(pairs).collect();
    assert!(words.len() > 1 << 20);
    assert_eq!(send(&mut client, &words), Reply::Simple("OK".into()));
    assert_eq!(client.line("DBSIZE"), Reply::Integer(KEYS as i64));
    let words = vec!["EXISTS".to_owned(); 2_000_001];
    assert_eq!(send(&mut client, &words), Reply::Integer(0));
    assert_eq!(client.line("PING"), Reply::Simple("PONG".into()));
}
