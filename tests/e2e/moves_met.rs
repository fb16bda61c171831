//! Moves as clients meet them: on the cluster port, and in scans.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use redis::Commands;

use crate::cluster::Cluster;
use crate::moves::{adds_up, ctl};
use crate::moves_seen::{BUCKET, COUNT, LIMIT, key, wait_for};
use crate::nodes::{NODES, Nodes};
use crate::reply::Reply;
use crate::resp::Client;
use crate::scale;
use crate::stop::Stop;

/// A reply by the cluster port, as its clients get one. What is asked again was certainly not done.
fn follow(client: &mut Client, words: &[&str]) -> Reply {
    wait_for("a reply", || {
        let reply = client.command(words);
        let Reply::Error(text) = &reply else { return Ok(reply) };
        if let Some(to) = text.strip_prefix(&format!("MOVED {BUCKET} ")) {
            *client = Client::connect(to).expect("it is sent to a living node");
        } else {
            let again = text.starts_with("TRYAGAIN ") || text.starts_with("CLUSTERDOWN ");
            assert!(again, "{words:?}: {text}");
        }
        Err(reply)
    })
}

/// Waits until the leader of the bucket's group answers on its cluster port, and all others name it.
fn ports_agree(nodes: &Nodes, group: u64) {
    wait_for("all cluster ports agree", || {
        let leader = nodes.status().group(group).leader;
        let told = |node| nodes.cluster_client(node).command(&["GET", &key(0)]);
        let told: Vec<Reply> = (1..=NODES).map(told).collect();
        let right = |node| match leader {
            Some(leader) if leader == node => Reply::Bulk(b"v".to_vec()),
            Some(leader) => Reply::Error(format!("MOVED {BUCKET} {}", nodes.cluster(leader))),
            None => Reply::Nil,
        };
        if told.iter().cloned().eq((1..=NODES).map(right)) { Ok(()) } else { Err((leader, told)) }
    });
}

#[test]
fn the_cluster_port_follows_a_move() {
    const CLIENTS: usize = 3;
    let cluster = Cluster::start();
    let nodes: &Nodes = &cluster;
    nodes.wait_until_whole(LIMIT);
    nodes.wait_for_status("two nodes lead the groups", LIMIT, |status| {
        let (one, other) = (status.group(1).leader, status.group(2).leader);
        one.is_some() && other.is_some() && one != other
    });
    assert!(nodes.client(1).command(&["SET", &key(0), "v"]).is_ok());
    let (stop, counted) = (Stop::new(), AtomicU64::new(0));
    thread::scope(|scope| {
        for seed in 0..CLIENTS {
            let mut client = nodes.cluster_client(seed as u16 % NODES + 1);
            let (stop, counted, own) = (&stop, &counted, format!("{{b}}:own:{seed}"));
            scope.spawn(move || {
                for n in (0..).map(|n: u64| n.to_string()).take_while(|_| !stop.told()) {
                    assert!(follow(&mut client, &["SET", &own, &n]).is_ok());
                    assert_eq!(follow(&mut client, &["GET", &own]).text(), n);
                    let reply = follow(&mut client, &["INCR", COUNT]);
                    assert!(matches!(reply, Reply::Integer(_)), "{reply}");
                    counted.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        // One more, as programs have it.
        let ports = (1..=NODES).map(|node| format!("redis://{}", nodes.cluster(node)));
        let client = redis::cluster::ClusterClient::new(ports).expect("valid addresses");
        let (stop, counted) = (&stop, &counted);
        scope.spawn(move || {
            let mut connection = client.get_connection().expect("it connects");
            for n in (0..).map(|n: u64| n.to_string()).take_while(|_| !stop.told()) {
                let () = connection.set("{b}:program", &n).expect("no error");
                let got: String = connection.get("{b}:program").expect("no error");
                assert_eq!(got, n);
                let _: i64 = connection.incr(COUNT, 1).expect("no error");
                counted.fetch_add(1, Ordering::Relaxed);
            }
        });
        let _ended = stop.at_end();
        for to in [2, 1, 2, 1, 2, 1] {
            let mut watcher = nodes.cluster_client(1);
            assert!(follow(&mut watcher, &["WATCH", &key(0)]).is_ok());
            ctl(nodes, &["move", BUCKET, &to.to_string(), "--wait"]);
            ports_agree(nodes, to);
            for line in [&format!("GET {}", key(0)), "MULTI", &format!("SET {} v", key(0)), "EXEC"]
            {
                let reply = watcher.line(line);
                assert!(!reply.is_error(), "who watches is sent away: {line}: {reply}");
            }
            // They have all gone where it is now.
            let aim = counted.load(Ordering::Relaxed) + 100;
            wait_for("the clients go on", || {
                Some(counted.load(Ordering::Relaxed)).filter(|now| *now >= aim).ok_or(aim)
            });
        }
    });
    let counted = counted.into_inner().to_string();
    assert_eq!(nodes.client(1).command(&["GET", COUNT]).text(), counted);
    adds_up(nodes, CLIENTS + 3);
}

/// Every key that one whole SCAN gives.
fn scan(client: &mut Client) -> BTreeSet<String> {
    let (mut cursor, mut found) = ("0".to_owned(), BTreeSet::new());
    for _ in 0..10_000 {
        let reply = client.command(&["SCAN", &cursor, "COUNT", "100"]);
        let Reply::Array(page) = &reply else { panic!("SCAN {cursor}: {reply}") };
        found.extend(page[1].items().iter().map(Reply::text));
        cursor = page[0].text();
        if cursor == "0" {
            return found;
        }
    }
    panic!("a scan without an end, now at {cursor}");
}

#[test]
fn scans_and_counts_during_moves_have_every_key_that_stays() {
    let keys = scale::pick(20_000, 2_000);
    let cluster = Cluster::start();
    let nodes: &Nodes = &cluster;
    nodes.wait_until_whole(LIMIT);
    let names: BTreeSet<String> = (0..keys).map(|n| format!("scan:{n}")).collect();
    let mut client = nodes.client(1);
    for some in names.iter().collect::<Vec<_>>().chunks(500) {
        let lines: String = some.iter().map(|name| format!("SET {name} v\r\n")).collect();
        client.send(lines.as_bytes()).expect("it is taken");
        some.iter().for_each(|name| assert!(client.read().expect("a reply").is_ok(), "{name}"));
    }
    let (stop, scans) = (Stop::new(), AtomicU64::new(0));
    thread::scope(|scope| {
        for node in 1..=NODES {
            let (stop, scans, names) = (&stop, &scans, &names);
            scope.spawn(move || {
                let mut client = nodes.client(node);
                while !stop.told() {
                    let found = scan(&mut client);
                    let missing: Vec<_> = names.difference(&found).take(5).collect();
                    assert!(missing.is_empty(), "not found through node {node}: {missing:?}");
                    assert_eq!(found.len(), names.len(), "through node {node}");
                    for _ in 0..20 {
                        assert_eq!(client.line("DBSIZE"), Reply::Integer(keys as i64));
                        assert!(names.contains(&client.line("RANDOMKEY").text()));
                    }
                    scans.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        let _ended = stop.at_end();
        for round in 0..40 {
            let to = if round % 2 == 0 { "2" } else { "1" };
            ctl(nodes, &["move", "0-8191", to, "--wait"]);
            if round >= 8 && scans.load(Ordering::Relaxed) >= 12 {
                break;
            }
        }
    });
    let scans = scans.into_inner();
    assert!(scans >= 12, "only {scans} scans during the moves");
    adds_up(nodes, keys);
}
