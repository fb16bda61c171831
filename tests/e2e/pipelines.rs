//! The commands of one connection's pipeline share their commits.

use crate::cluster::Cluster;
use crate::gate;
use crate::metrics::samples;
use crate::newcomer::ran;
use crate::nodes::NODES;
use crate::reply::Reply;
use crate::resp::{request, slot};
use crate::talk::{eventually, next};

/// So many entries the group of all keys commits meanwhile.
fn entries_of(cluster: &Cluster, work: impl FnOnce()) -> u64 {
    let before = cluster.wait_until_settled().group(1).commit();
    work();
    cluster.status().group(1).commit() - before
}

#[test]
fn values_that_take_many_reads_go_together_though_the_last_is_not_whole() {
    const VALUES: i64 = 120;
    let cluster = Cluster::start_plain(gate::half());
    let mut client = cluster.client(2);
    // With a turn for each read the larger ones take nearly an entry each.
    for (bytes, entries_max) in [(10_000, 50), (33_000, 100)] {
        let value = |number| format!("{number:04}").repeat(bytes / 4);
        let push = |number| request(&[b"RPUSH", b"list", value(number).as_bytes()]);
        let pipeline = Vec::from_iter((1..=VALUES).flat_map(push));
        let (most, rest) = pipeline.split_at(pipeline.len() - 100);
        let entries = entries_of(&cluster, || {
            client.send(most).expect("it is taken");
            (1..VALUES)
                .for_each(|length| assert_eq!(client.read().ok(), Some(Reply::Integer(length))));
        });
        assert!(entries < entries_max, "{entries} entries for values of {bytes} bytes");
        client.send(rest).expect("it is taken");
        assert_eq!(client.read().ok(), Some(Reply::Integer(VALUES)));
        let list = client.line("LPOP list 1000");
        assert!(list.items().iter().map(Reply::text).eq((1..=VALUES).map(value)));
    }
    let (info, calls) = (client.line("INFO commandstats").text(), 2 * VALUES);
    assert!(info.contains(&format!("cmdstat_rpush:calls={calls},")), "{info}");
}

const TRANSACTIONS: u64 = 100;

/// Transactions on two keys by turns, whose messages have to be heard in their order. Whether each was told of its
/// listener: a node that answers late is not counted.
fn write_and_publish(cluster: &Cluster) -> bool {
    let (mut listener, mut publisher) = (cluster.client(2), cluster.client(3));
    listener.line("SUBSCRIBE c");
    let transaction = |number: u64| {
        let key = number % 2;
        format!("MULTI\r\nSET {key} v\r\nPUBLISH c {number}\r\nPUBLISH unheard x\r\nEXEC\r\n")
    };
    let pipeline = String::from_iter((0..TRANSACTIONS).map(transaction));
    publisher.send(pipeline.as_bytes()).expect("it is taken");
    let mut are_counted = true;
    for number in 0..TRANSACTIONS {
        let [.., exec] = [(); 5].map(|()| next(&mut publisher));
        assert!(exec.starts_with("[+OK") && exec.ends_with(":0]"), "{exec}");
        assert_eq!(listener.read().expect("a message").items()[2].text(), number.to_string());
        are_counted &= exec == "[+OK, :1, :0]";
    }
    are_counted
}

#[test]
fn transactions_that_publish_go_together_where_they_keep_their_order() {
    let cluster = Cluster::start_plain(gate::half().steady());
    let entries = || entries_of(&cluster, || _ = write_and_publish(&cluster));
    assert!(entries() < TRANSACTIONS / 4);
    eventually("each has its own count", || write_and_publish(&cluster));
    let bucket = slot("1").to_string();
    ran(&cluster, &["pause"]);
    ran(&cluster, &["move", &bucket, "2"]);
    eventually("they go one by one while a bucket is to move", || entries() >= TRANSACTIONS);
    ran(&cluster, &["resume"]);
    ran(&cluster, &["move", &bucket, "2", "--wait"]);
    write_and_publish(&cluster);
}

#[test]
fn messages_and_waits_go_with_the_writes_before_them() {
    let cluster = Cluster::start_plain(gate::half());
    let (mut listener, mut client) = (cluster.client(2), cluster.client(3));
    listener.line("SUBSCRIBE c");
    let mut are_counted = || {
        let round = |number| format!("SET {number} v\r\nWAIT 1 0\r\nPUBLISH c {number}\r\n");
        // The first and the last go round the nodes.
        let rounds = String::from_iter((1..100).map(round));
        let pipeline = format!("PUBLISH c 0\r\n{rounds}GET 1\r\nPUBLISH c 100\r\n");
        client.send(pipeline.as_bytes()).expect("it is taken");
        let replies = Vec::from_iter((0..300).map(|_| client.read().expect("a reply")));
        let hear = |()| listener.read().expect("a message").items()[2].text().parse();
        let mut heard: [u64; 101] = [(); 101].map(hear).map(|it| it.expect("a number"));
        let are_counted = replies.iter().filter(|it| **it == Reply::Integer(1)).count() == 200;
        // A node that was not waited for may hear what came by two ways in any order.
        if !are_counted {
            heard.sort_unstable();
        }
        assert!((0..=100).eq(heard), "{heard:?}");
        are_counted
    };
    assert!(entries_of(&cluster, || _ = are_counted()) < 25);
    eventually("each is told of its listener", &mut are_counted);
    ran(&cluster, &["move", "5000-16383", "2", "--wait"]);
    eventually("and so with two groups", &mut are_counted);
}

#[test]
fn the_scripts_of_a_client_that_tracks_go_together_and_are_tracked() {
    let cluster = Cluster::start_plain(gate::half());
    let mut client = cluster.client(2);
    client.line("HELLO 3");
    assert!(client.line("CLIENT TRACKING ON").is_ok());
    let script = request(&[b"EVAL", b"return redis.call('strlen', KEYS[1])", b"1", b"read"]);
    let entries = entries_of(&cluster, || {
        client.send(&script.repeat(100)).expect("it is taken");
        (0..100).for_each(|_| assert_eq!(next(&mut client), ":0"));
    });
    assert!(entries < 50, "{entries} entries");
    cluster.client(3).line("SET read 1");
    let heard = next(&mut client);
    assert!(heard.contains("invalidate") && heard.contains("read"), "{heard}");
}

#[test]
fn reads_behind_a_long_reply_go_together() {
    const READS: u32 = 200;
    let cluster = Cluster::start_plain(gate::half().steady());
    let leader = cluster.wait_until_settled().group(1).leader.expect("a leader");
    let mut client = cluster.client(leader % NODES + 1);
    client.command(&["RPUSH", "long", &"x".repeat(2_000_000)]);
    client.line("SADD set 7 150");
    let units = || -> f64 {
        let all = samples(&cluster, leader).into_iter();
        all.filter(|(name, _)| name.starts_with("eraft_raft_witnessed_reads")).map(|it| it.1).sum()
    };
    let before = units();
    let reads = String::from_iter((0..READS).map(|member| format!("SISMEMBER set {member}\r\n")));
    let pipeline = format!("LRANGE long 0 -1\r\n{reads}PING\r\nSCARD set\r\n");
    client.send(pipeline.as_bytes()).expect("it is taken");
    assert_eq!(client.read().expect("a list").items()[0].text().len(), 2_000_000);
    assert_eq!(Vec::from_iter((0..READS).filter(|_| next(&mut client) == ":1")), [7, 150]);
    assert_eq!([next(&mut client), next(&mut client)], ["+PONG", ":2"]);
    let units = units() - before;
    assert!((2.0..f64::from(READS / 4)).contains(&units), "{units} units");
    let info = client.line("INFO commandstats").text();
    assert!(info.contains(&format!("cmdstat_sismember:calls={READS},")), "{info}");
}

#[test]
fn transactions_that_only_read_go_with_the_writes_and_ranges_before_them() {
    let cluster = Cluster::start_plain(gate::half());
    let mut client = cluster.client(2);
    let round = |at| format!("HSET h f {at}\r\nHVALS h\r\nMULTI\r\nHGET h f\r\nEXEC\r\n");
    let entries = entries_of(&cluster, || {
        client
            .send(String::from_iter((0..TRANSACTIONS).map(round)).as_bytes())
            .expect("it is taken");
        for at in 0..TRANSACTIONS {
            let [_, range, _, _, exec] = [(); 5].map(|()| client.read().expect("a reply"));
            assert_eq!(
                [range, exec].map(|it| it.items()[0].text()),
                [(); 2].map(|()| at.to_string())
            );
        }
    });
    assert!(entries < TRANSACTIONS / 2, "{entries} entries");
}
