//! Many keys and many commands at once, over all buckets and both groups.

use std::collections::BTreeSet;
use std::thread;

use crate::cluster::Cluster;
use crate::nodes::NODES;
use crate::reply::Reply;
use crate::resp::{Client, request};
use crate::status::Group;
use crate::talk::eventually;
use crate::{gate, moves};

#[test]
fn the_plain_port_splits_many_keys() {
    let cluster = Cluster::shared();
    let mut client = cluster.client(1);
    let keys: Vec<String> = (0..300).map(|n| format!("many:{n}")).collect();
    let mut mset = vec!["MSET"];
    let values: Vec<String> = (0..300).map(|n| n.to_string()).collect();
    for (key, value) in keys.iter().zip(&values) {
        mset.extend([key.as_str(), value]);
    }
    assert!(client.command(&mset).is_ok());
    for node in 1..=NODES {
        let mut client = cluster.client(node);
        let mut mget = vec!["MGET", "many:none"];
        mget.extend(keys.iter().map(String::as_str));
        let reply = client.command(&mget);
        assert_eq!(reply.items()[0], Reply::Nil);
        let got: Vec<String> = reply.items()[1..].iter().map(Reply::text).collect();
        assert_eq!(got, values, "through node {node}");
    }
    let with = |command: &'static str| -> Vec<&str> {
        std::iter::once(command)
            .chain(keys.iter().map(String::as_str))
            .chain(["many:none"])
            .collect()
    };
    assert_eq!(client.command(&with("EXISTS")), Reply::Integer(300));
    assert_eq!(client.command(&with("TOUCH")), Reply::Integer(300));
    assert_eq!(client.command(&with("DEL")), Reply::Integer(300));
    assert_eq!(client.command(&with("UNLINK")), Reply::Integer(0));
}

#[test]
fn transactions_of_a_pipeline_share_their_commits() {
    const TRANSACTIONS: usize = 100;
    let cluster = Cluster::start_plain(gate::half());
    let mut client = cluster.client(1);
    let commits = || cluster.status().data_groups().map(Group::commit).sum::<u64>();
    assert!(client.line("SET a 0").is_ok());
    let before = commits();
    let one = "MULTI\r\nMSET a 1 b 2\r\nECHO x\r\nDEL a b c\r\nINCR n\r\nEXEC\r\n";
    client.send(one.repeat(TRANSACTIONS).as_bytes()).expect("it is taken");
    for number in 1..=TRANSACTIONS as i64 {
        let [.., exec] = [(); 6].map(|()| client.read().expect("a reply"));
        let rest = [Reply::Bulk(b"x".to_vec()), Reply::Integer(2), Reply::Integer(number)];
        assert!(exec.items()[0].is_ok() && exec.items()[1..] == rest, "{exec}");
    }
    let entries = commits() - before;
    assert!(entries < 20, "{entries} entries");
}

#[test]
fn what_could_store_and_does_not_needs_no_entry() {
    let cluster = Cluster::start_plain(gate::half());
    let mut client = cluster.client(1);
    let commits = || cluster.status().data_groups().map(Group::commit).sum::<u64>();
    for line in ["RPUSH list 2 1", "GEOADD places 1 1 here", "SET bits a"] {
        assert!(!client.line(line).is_error(), "{line}");
    }
    let before = commits();
    for _ in 0..50 {
        assert_eq!(client.line("SORT list").items()[0].text(), "1");
        assert_eq!(client.line("GEORADIUS places 1 1 1 km").items()[0].text(), "here");
        assert_eq!(client.line("BITFIELD bits GET u8 0").items(), [Reply::Integer(97)]);
    }
    let entries = commits() - before;
    assert!(entries < 20, "{entries} entries");
}

/// Together they have more parts than a group keeps replies for one session.
#[test]
fn several_clients_write_many_keys_through_any_node() {
    let cluster = Cluster::start_plain(gate::half());
    // One of them does not lead, and has fewer workers than there are writers.
    for node in [1, 2] {
        thread::scope(|scope| {
            for writer in 0..9 {
                let mut client = cluster.client(node);
                scope.spawn(move || {
                    let keys = Vec::from_iter((0..20_000).map(|n| format!("{node}:{writer}:{n}")));
                    let pairs = keys.iter().flat_map(|key| [key.as_str(), "v"]);
                    let reply = client.command(&Vec::from_iter(["MSET"].into_iter().chain(pairs)));
                    assert!(reply.is_ok(), "through node {node}: {reply}");
                });
            }
        });
    }
    assert_eq!(cluster.client(1).line("DBSIZE"), Reply::Integer(2 * 9 * 20_000));
}

/// A group keeps the replies to what was forwarded, in a room that all nodes share.
#[test]
fn large_replies_through_one_node_keep_no_other_from_writing() {
    let cluster = Cluster::start_plain(gate::half());
    let status = cluster.wait_until_settled();
    let leader = status.groups.iter().find(|group| group.id == 1).and_then(|group| group.leader);
    let followers = Vec::from_iter((1..=NODES).filter(|node| Some(*node) != leader));
    let (mut one, mut other) = (cluster.client(followers[0]), cluster.client(followers[1]));
    let element = "v".repeat(1 << 20);
    (0..64).for_each(|_| assert!(!one.command(&["RPUSH", "queue", &element]).is_error()));
    assert_eq!(one.line("LPOP queue 64").items().len(), 64);
    let reply = other.line("SET k v");
    assert!(reply.is_ok(), "{reply}");
}

/// Together they are more than one entry answers.
#[test]
fn no_large_reply_fails_for_those_to_others() {
    let cluster = Cluster::start_plain(gate::half());
    let leader = cluster.wait_until_settled().group(1).leader.expect("it is led");
    let value = "v".repeat(2 << 20);
    assert!(cluster.client(leader).command(&["SET", "large", &value]).is_ok());
    let script = ["EVAL", "redis.call('incr', 'n') return redis.call('get', 'large')", "0"];
    let mut clients = Vec::from_iter((0..100).map(|_| cluster.client(leader)));
    let asking = request(&script.map(str::as_bytes));
    clients.iter_mut().for_each(|client| client.send(&asking).expect("it is taken"));
    thread::scope(|scope| {
        for client in &mut clients {
            scope.spawn(|| match client.read().expect("it answers") {
                Reply::Bulk(bytes) => assert!(bytes == value.as_bytes()),
                other => panic!("{other}"),
            });
        }
    });
    assert_eq!(cluster.client(leader).line("GET n").text(), "100");
}

#[test]
fn a_small_database_beside_a_large_one_is_flushed_in_steps() {
    let cluster = Cluster::start_plain(gate::half());
    let mut client = cluster.client(2);
    let fill = |client: &mut Client, part: u32| {
        let script = "for i = 1, 50000 do redis.call('set', ARGV[1] .. ':' .. i, 1) end";
        assert_eq!(client.command(&["EVAL", script, "0", &part.to_string()]), Reply::Nil);
    };
    (0..21).for_each(|part| fill(&mut client, part));
    client.line("SELECT 1");
    fill(&mut client, 0);
    let entries = || {
        let status = cluster.status();
        let group = status.groups.iter().find(|group| group.id == 1).expect("it has all keys");
        group.replicas.iter().map(|replica| replica.applied).max().expect("it has replicas")
    };
    let before = entries();
    assert!(client.line("FLUSHDB").is_ok());
    assert!(entries() > before + 50, "one entry would keep everybody waiting");
    assert_eq!(client.line("DBSIZE"), Reply::Integer(0));
    client.line("SELECT 0");
    assert_eq!(client.line("DBSIZE"), Reply::Integer(21 * 50_000));
}

#[test]
fn what_needs_one_bucket_says_crossslot() {
    let cluster = Cluster::shared();
    let mut client = cluster.client(1);
    assert!(client.line("SET cross:a v").is_ok());
    for line in ["RENAME cross:a cross:b", "COPY cross:a cross:b"] {
        let reply = client.line(line);
        assert!(
            matches!(&reply, Reply::Error(text) if text.starts_with("CROSSSLOT")),
            "{line}: {reply}"
        );
    }
    let mut client = cluster.cluster_client(1);
    for line in ["MGET cross:a cross:b", "MSET cross:a 1 cross:b 2", "DEL cross:a cross:b"] {
        let reply = client.line(line);
        assert!(
            matches!(&reply, Reply::Error(text) if text.starts_with("CROSSSLOT")),
            "{line}: {reply}"
        );
    }
}

#[test]
fn replies_of_a_pipeline_come_in_its_order() {
    let cluster = Cluster::shared();
    for node in 1..=NODES {
        let mut client = cluster.client(node);
        let mut bytes = Vec::new();
        let mut expected = Vec::new();
        for n in 0..500 {
            // Reads and writes, both groups, local and remote leaders, errors and unknown commands in between.
            let key = format!("pipe:{node}:{}", n % 50);
            bytes.extend(request(&[b"SET", key.as_bytes(), n.to_string().as_bytes()]));
            expected.push(Reply::Simple("OK".into()));
            bytes.extend(request(&[b"GET", key.as_bytes()]));
            expected.push(Reply::Bulk(n.to_string().into_bytes()));
            bytes.extend(request(&[b"INCR", key.as_bytes()]));
            expected.push(Reply::Integer(n + 1));
            bytes.extend(request(&[b"ECHO", n.to_string().as_bytes()]));
            expected.push(Reply::Bulk(n.to_string().into_bytes()));
            bytes.extend(request(&[b"STRLEN"]));
            expected
                .push(Reply::Error("ERR wrong number of arguments for 'strlen' command".into()));
            bytes.extend(request(&[b"STRLEN", key.as_bytes()]));
            expected.push(Reply::Integer((n + 1).to_string().len() as i64));
        }
        let mut sender = cluster.client(node);
        std::mem::swap(&mut sender, &mut client);
        sender.send(&bytes).expect("taken");
        for (at, expected) in expected.into_iter().enumerate() {
            assert_eq!(sender.read().expect("a reply"), expected, "reply {at} through node {node}");
        }
    }
}

#[test]
fn a_scan_gives_every_key_once() {
    let cluster = Cluster::start();
    let all: BTreeSet<String> = (0..1500).map(|n| format!("scan:{n}")).collect();
    let mut client = cluster.client(1);
    for key in &all {
        assert!(client.command(&["SET", key, "v"]).is_ok());
    }
    assert_eq!(client.line("DBSIZE"), Reply::Integer(1500));
    assert_eq!(client.line("KEYS scan:1*").items().len(), 611);
    for node in 1..=NODES {
        assert_eq!(scan(&mut cluster.client(node), &["COUNT", "100"]), all, "through node {node}");
    }
    let some = scan(&mut client, &["MATCH", "scan:12*"]);
    assert_eq!(some.len(), 111, "{some:?}");
    // A cursor is good on any node.
    let mut cursor = "0".to_owned();
    let mut seen = BTreeSet::new();
    for step in 0.. {
        let reply = cluster.client(step % NODES + 1).command(&["SCAN", &cursor, "COUNT", "50"]);
        seen.extend(reply.items()[1].items().iter().map(Reply::text));
        cursor = reply.items()[0].text();
        if cursor == "0" {
            break;
        }
        assert!(step < 5000, "the scan does not end");
    }
    assert_eq!(seen, all);

    // The cluster ports sum to the whole.
    cluster.wait_until_settled();
    let parts: i64 =
        (1..=NODES).map(|node| cluster.cluster_client(node).line("DBSIZE").integer()).sum();
    assert_eq!(parts, 1500);
    assert!(client.line("FLUSHALL").is_ok());
    for node in 1..=NODES {
        assert_eq!(cluster.client(node).line("DBSIZE"), Reply::Integer(0));
        assert_eq!(scan(&mut cluster.client(node), &[]), BTreeSet::new());
    }
}

#[test]
fn keys_are_found_and_counted_when_no_two_neighbouring_buckets_have_one_group() {
    let cluster = Cluster::start_plain(gate::half());
    let even = Vec::from_iter((0..16_384).step_by(2).map(|bucket| bucket.to_string()));
    moves::ctl(&cluster, &["move", &even.join(","), "2", "--wait"]);
    let mut client = cluster.client(1);
    // More than a page in one bucket.
    let crowd = (0..2_500).map(|n| format!("{{a}}{n}"));
    let all: BTreeSet<String> = (0..500).map(|n| n.to_string()).chain(crowd).collect();
    let pairs = all.iter().flat_map(|key| [key, "v"]);
    assert!(client.command(&Vec::from_iter(["MSET"].into_iter().chain(pairs))).is_ok());
    let found = client.line("KEYS *");
    assert_eq!(found.items().len(), all.len());
    assert_eq!(found.items().iter().map(Reply::text).collect::<BTreeSet<_>>(), all);
    for line in ["SELECT 1", "SET alone v EX 1000"] {
        assert!(client.line(line).is_ok());
    }
    // That one expires is known only if it was found.
    eventually("each database has its count", || {
        let text = client.line("INFO keyspace").text();
        text.contains("db0:keys=3000,") && text.contains("db1:keys=1,expires=1,")
    });
}

/// A whole scan; a key that comes twice is an error here, where nothing changes meanwhile.
fn scan(client: &mut Client, options: &[&str]) -> BTreeSet<String> {
    let mut seen = BTreeSet::new();
    let mut cursor = "0".to_owned();
    for _ in 0..50_000 {
        let mut words = vec!["SCAN", cursor.as_str()];
        words.extend(options);
        let reply = client.command(&words);
        for key in reply.items()[1].items() {
            assert!(seen.insert(key.text()), "{key} came twice");
        }
        cursor = reply.items()[0].text();
        if cursor == "0" {
            return seen;
        }
    }
    panic!("the scan does not end");
}

#[test]
fn a_pipeline_brings_large_values_behind_small_ones() {
    let cluster = Cluster::shared();
    let mut client = cluster.client(2);
    let large = vec![b'v'; 1_000_000];
    let reply = client.try_command(&[b"SET", b"behind:large", &large]).expect("a reply");
    assert!(reply.is_ok(), "{reply}");
    assert!(client.command(&["SET", "behind:small", "v"]).is_ok());
    // By these the connection takes all values for small ones.
    for _ in 0..60 {
        assert_eq!(client.command(&["GET", "behind:small"]), Reply::Bulk(b"v".to_vec()));
    }
    // More than one answer holds.
    let count = 90;
    client.send(&request(&[b"GET", b"behind:large"]).repeat(count)).expect("it is taken");
    for number in 0..count {
        let reply = client.read().expect("a reply");
        assert!(!reply.is_error(), "number {number}: {reply}");
        assert!(reply == Reply::Bulk(large.clone()), "number {number} is another value");
    }
    // So do they in one command, with what is no text among them.
    assert_eq!(client.command(&["RPUSH", "behind:list", "v"]), Reply::Integer(1));
    let keys = [&["behind:list", "behind:none"][..], &["behind:large"; 90]].concat();
    let reply = client.command(&[&["MGET"][..], &keys].concat());
    let values = reply.items();
    assert!(values[..2] == [Reply::Nil, Reply::Nil], "{} and {}", values[0], values[1]);
    assert!(values[2..].iter().all(|value| *value == Reply::Bulk(large.clone())));
    assert_eq!(values.len(), keys.len());
    // Behind many small ones the large ones are asked for too boldly.
    let keys = [&["MGET"][..], &["behind:small"; 1_023], &["behind:large"; 90]].concat();
    let reply = client.command(&keys);
    let (small, others) = reply.items().split_at(1_023);
    assert!(small.iter().all(|value| value.text() == "v") && others.len() == 90);
    assert!(others.iter().all(|value| *value == Reply::Bulk(large.clone())));
    client.command(&["DEL", "behind:large", "behind:small", "behind:list"]);
}
