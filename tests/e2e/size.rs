//! Values up to the limit work end to end; a larger one is refused at its length header, at once.

use std::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::gate;
use crate::newcomer::ran;
use crate::nodes::NODES;
use crate::reply::Reply;
use crate::talk::{next, says};

const LIMIT: usize = 8 * 1024 * 1024;

#[test]
fn a_value_of_exactly_the_limit() {
    let cluster = Cluster::shared();
    // Not of one letter: a mistake in an offset must show.
    let value: Vec<u8> = (0..LIMIT).map(|i| (i % 251) as u8).collect();
    let reply = cluster.client(1).try_command(&[b"SET", b"size:largest", &value]).expect("a reply");
    assert!(reply.is_ok(), "{reply}");
    for node in 1..=NODES {
        let Ok(Reply::Bulk(held)) = cluster.client(node).try_command(&[b"GET", b"size:largest"])
        else {
            panic!("node {node} gives no value");
        };
        assert!(held == value, "node {node} gives another value, of {} bytes", held.len());
        assert_eq!(
            cluster.client(node).command(&["STRLEN", "size:largest"]),
            Reply::Integer(LIMIT as i64)
        );
    }
    // One more byte would be too much.
    let grown = cluster.client(1).command(&["APPEND", "size:largest", "x"]);
    assert!(grown.is_error(), "APPEND over the limit answered {grown}");
    assert_eq!(
        cluster.client(2).command(&["STRLEN", "size:largest"]),
        Reply::Integer(LIMIT as i64)
    );
    assert_eq!(cluster.client(3).command(&["DEL", "size:largest"]), Reply::Integer(1));
}

#[test]
fn a_larger_value_is_refused_at_its_header() {
    let cluster = Cluster::shared();
    let mut client = cluster.client(1);
    let begun = Instant::now();
    // The header alone; the value itself is never sent.
    client
        .send(format!("*3\r\n$3\r\nSET\r\n$8\r\nsize:big\r\n${}\r\n", LIMIT + 1).as_bytes())
        .expect("taken");
    let reply = client.read().expect("an error reply, then the end");
    assert!(
        matches!(&reply, Reply::Error(text) if text.starts_with("ERR value is larger than ")),
        "{reply}"
    );
    assert!(client.closed(), "the connection is closed behind it");
    assert!(begun.elapsed() < Duration::from_secs(1), "it took {:?}", begun.elapsed());
    assert_eq!(cluster.client(1).command(&["EXISTS", "size:big"]), Reply::Integer(0));
}

#[test]
fn the_patterns_of_scans_count_in_a_transaction() {
    let cluster = Cluster::start_plain(gate::little());
    let (mut client, pattern) = (cluster.client(1), "x".repeat(LIMIT));
    for option in ["MATCH", "TYPE"] {
        says(&mut client, "MULTI", "+OK");
        says(&mut client, "SET k v", "+QUEUED");
        let mut replies = (0..9).map(|_| client.command(&["SCAN", "0", option, &pattern]));
        let refusal = replies.find(Reply::is_error).expect("no entry could hold them");
        assert!(refusal.text().contains("too large"), "{refusal}");
        says(&mut client, "EXEC", "EXECABORT");
    }
}

#[test]
fn a_transaction_that_meets_the_limit_does_nothing_and_its_pipeline_goes_on() {
    let cluster = Cluster::start_plain(gate::little());
    says(&mut cluster.client(1), &format!("SETRANGE log {} x", LIMIT - 1), ":");
    let one = "INCR done\r\nMULTI\r\nRPUSH jobs a\r\nAPPEND log x\r\nSELECT 1\r\nEXEC\r\n\
               MULTI\r\nRPUSH jobs b\r\nAPPEND log x\r\nEXEC\r\n";
    for node in 1..=NODES {
        let mut client = cluster.client(node);
        says(&mut client, "SET done 0", "+OK");
        client.send(one.repeat(10).as_bytes()).expect("it is taken");
        for done in 1..=10 {
            let [count, _, _, _, _, first, .., second] = [(); 10].map(|()| next(&mut client));
            assert_eq!(count, format!(":{done}"));
            for exec in [first, second] {
                assert!(exec.starts_with("-EXECABORT") && exec.contains("is larger"), "{exec}");
            }
        }
        says(&mut client, "EXISTS jobs", ":0");
    }
}

#[test]
fn a_watch_with_a_key_that_is_too_long_leaves_no_transaction_unguarded() {
    let cluster = Cluster::start_plain(gate::little());
    let mut client = cluster.client(1);
    let refusal = client.command(&["WATCH", "k", &"x".repeat(32 * 1024 + 1)]);
    assert!(refusal.text().contains("key is larger"), "{refusal}");
    for outcome in ["EXECABORT", "[+OK]"] {
        says(&mut client, "MULTI", "+OK");
        says(&mut client, "SET k v", "+QUEUED");
        says(&mut client, "EXEC", outcome);
    }
}

#[test]
fn the_limit_is_raised_while_the_cluster_runs() {
    const MOST: usize = 8 * LIMIT;
    // Three nodes take seconds of processor time for such a value, and a request has ten.
    let mut cluster = Cluster::start_with(gate::whole(), &[]);
    let mut client = cluster.client(1);
    says(&mut client, "SETBIT bits 400000000 1", "exceeds maximum allowed size");
    says(&mut client, "CONFIG SET proto-max-bulk-len 512mb", "between 1048576 and 67108864");
    says(&mut client, "CONFIG SET proto-max-bulk-len 64mb", "OK");
    assert_eq!(client.line("SETBIT bits 400000000 1"), Reply::Integer(0));
    let value: Vec<u8> = (0..MOST).map(|i| (i % 251) as u8).collect();
    let reply = cluster.client(2).try_command(&[b"SET", b"largest", &value]).expect("a reply");
    assert!(reply.is_ok(), "{reply}");

    cluster.kill_all();
    cluster.start_again();
    cluster.wait_until_whole(Duration::from_secs(60));
    let mut client = cluster.client(3);
    assert_eq!(client.line("SETBIT bits 500000000 1"), Reply::Integer(0));
    says(&mut client, "APPEND largest x", "exceeds maximum allowed size");
    // What is there outlasts a lower limit, and a move.
    says(&mut client, "CONFIG SET proto-max-bulk-len 8mb", "OK");
    says(&mut client, "SETBIT other 400000000 1", "exceeds maximum allowed size");
    for words in [["leave", "1"], ["join", "1"], ["leave", "2"]] {
        ran(&cluster, &[&words[..], &["--wait", "--timeout", "120"]].concat());
    }
    assert!(client.line("GET largest") == Reply::Bulk(value), "another value");
    assert_eq!(client.line("BITCOUNT bits"), Reply::Integer(2));
    ran(&cluster, &["verify"]);
}

#[test]
fn an_empty_value_and_a_long_key() {
    let cluster = Cluster::shared();
    let mut client = cluster.client(1);
    assert!(client.command(&["SET", "size:empty", ""]).is_ok());
    assert_eq!(client.command(&["GET", "size:empty"]), Reply::Bulk(Vec::new()));
    let key = format!("size:{}", "k".repeat(20_000));
    assert!(client.command(&["SET", &key, "v"]).is_ok());
    assert_eq!(cluster.client(2).command(&["GET", &key]), Reply::Bulk(b"v".to_vec()));
    let too_long = "k".repeat(100_000);
    let reply = client.command(&["SET", &too_long, "v"]);
    assert!(reply.is_error(), "a key of 100,000 bytes answered {reply}");
    assert_eq!(cluster.client(1).command(&["PING"]), Reply::Simple("PONG".into()));
}
