//! Reads have no limit on their reply: what is too large for one answer comes all the same.

use std::thread;

use crate::cluster::Cluster;
use crate::gate;
use crate::nodes::NODES;
use crate::outside::{Redis, text};
use crate::reply::Reply;
use crate::resp::{Client, request};
use crate::stop::Stop;

/// With so many elements of [`element`] a collection is larger than one answer may be.
const ELEMENTS: usize = 70;

fn element(number: usize) -> String {
    format!("{:03}{}", number * 37 % ELEMENTS, "e".repeat(1_000_000))
}

/// A collection in database 3, of which `line` adds one element.
fn fill(client: &mut Client, line: &str) {
    assert!(client.line("SELECT 3").is_ok());
    for number in 0..ELEMENTS {
        let line = line.replace('#', &(number + 1).to_string()).replace('$', &element(number));
        assert!(!client.command(&Vec::from_iter(line.split(' '))).is_error());
    }
}

fn pipeline(client: &mut Client, lines: &[&str]) -> Vec<Reply> {
    let one = |line: &&str| request(&Vec::from_iter(line.split(' ').map(str::as_bytes)));
    client.send(&Vec::from_iter(lines.iter().flat_map(one))).expect("it is taken");
    lines.iter().map(|_| client.read().expect("a reply")).collect()
}

#[test]
fn what_is_too_large_for_one_answer_comes_as_from_redis() {
    let Some(redis) = Redis::start() else { return };
    let cluster = Cluster::start_plain(gate::half());
    let mut both = [cluster.client(2), Client::connect(&redis.address).expect("it listens")];
    for client in &mut both {
        fill(client, "XADD stream #-1 field $");
        fill(client, "ZADD sorted # $");
    }
    for lines in [
        &["XREAD STREAMS none stream 0 0", "PING"][..],
        &["SET before 1", "SORT sorted ALPHA DESC LIMIT 1 68", "GET before"],
        &["HELLO 3"],
        &["XREAD BLOCK 0 STREAMS stream stream $ 0", "DEL stream"],
        &["ZUNION 1 sorted WEIGHTS -1 WITHSCORES", "PING"],
    ] {
        let [ours, theirs] = both.each_mut().map(|client| pipeline(client, lines));
        assert!(ours == theirs || lines == ["HELLO 3"], "{lines:?}: {:.200}", ours[0].to_string());
    }
    // Redis has no other way to tell whether a dump is whole.
    let [ours, theirs] = &mut both;
    let Reply::Bulk(dump) = ours.line("DUMP sorted") else { panic!("no dump") };
    assert!(theirs.try_command(&[b"RESTORE", b"copy", b"0", &dump]).expect("a reply").is_ok());
    assert_eq!(theirs.line("ZINTERCARD 2 copy sorted"), Reply::Integer(ELEMENTS as i64));

    let drain = ["INCR n", "ZRANGE sorted 0 -1", "MULTI", "DEL sorted", "INCR n", "EXEC", "GET n"];
    let [ours, theirs] = both.each_mut().map(|client| pipeline(client, &drain));
    assert!(ours == theirs, "{:.200}", ours[1].to_string());
}

#[test]
fn a_pipeline_may_answer_and_write_more_than_one_entry() {
    let Some(redis) = Redis::start() else { return };
    let mut theirs = Client::connect(&redis.address).expect("it listens");
    let each =
        |lines: &str| String::from_iter((1..=ELEMENTS).map(|n| lines.replace('#', &n.to_string())));
    let pipelines = [
        each("GET {k}#;APPEND {k}# x;INCR n#;"),
        each("COPY {k}# {k}copy#;COPY {k}# {k}other#;DEL {k}copy# {k}other# n#;"),
        format!("MGET{};APPEND {{k}}1 x;", each(" {k}#")),
        each("LPOP list;INCR n;"),
        each("EVAL return(redis.call('getdel',KEYS[1])) 1 {k}#;MSET a# 1 b# 2;"),
    ];
    // With two groups, so that one goes on while the other does not.
    let cluster = Cluster::start();
    let mut ours = cluster.client(2);
    for client in [&mut ours, &mut theirs] {
        fill(client, "SET {k}# $");
        fill(client, "RPUSH list $");
    }
    for lines in &pipelines {
        // A connection that expects large values asks for few at a time.
        (0..100).for_each(|_| drop(ours.line("GET none")));
        let lines = Vec::from_iter(lines.split_terminator(';'));
        let [ours, theirs] = [&mut ours, &mut theirs].map(|client| pipeline(client, &lines));
        for ((line, ours), theirs) in lines.iter().zip(ours).zip(theirs) {
            assert!(ours == theirs, "{line:.50}: {:.200}", ours.to_string());
        }
    }
}

#[test]
fn reads_behind_a_long_one_see_no_less_than_it() {
    let cluster = Cluster::start();
    let (mut writer, mut reader) = (cluster.client(1), cluster.client(2));
    (0..2).for_each(|number| drop(writer.command(&["RPUSH", "list", &element(number)])));
    let other = (0..).map(|number| format!("other{number}"));
    let mut other = other
        .take(100)
        .filter(|key| writer.line(&format!("SUNION {key} list")).to_string().contains("CROSSSLOT"));
    let write = format!("SET {} x", other.next().expect("a key of another group"));
    let stop = Stop::new();
    thread::scope(|scope| {
        let _stops = stop.at_end();
        scope.spawn(|| {
            while !stop.told() {
                writer.line("RPUSH list x");
            }
        });
        for behind in [
            &["LLEN list"][..],
            &["LLEN list", "SELECT 1", "SELECT 0"],
            &["LLEN list", "SET a b WRONG"],
            &["LLEN list", &write],
            &["MULTI", "LLEN list", "EXEC"],
        ] {
            for _ in 0..10 {
                let replies = pipeline(&mut reader, &[&["LRANGE list 0 -1"], behind].concat());
                let length =
                    if behind[0] == "MULTI" { &replies[3].items()[0] } else { &replies[1] };
                let (seen, later) = (replies[0].items().len() as i64, length.integer());
                assert!(later >= seen, "{behind:?}: {later} behind {seen}");
            }
        }
        // What is asked anew is asked of its own database.
        let replies = pipeline(&mut reader, &["LRANGE list 0 -1", "EXISTS list", "SELECT 1"]);
        assert_eq!(replies[1], Reply::Integer(1));
    });
}

#[test]
fn a_long_pipeline_may_be_written_before_any_reply_is_read() {
    // 40 MB each way: sockets hold a few.
    const ROUNDS: i64 = 4_000;
    let cluster = Cluster::start_plain(gate::half());
    let (mut client, value) = (cluster.client(2), "v".repeat(10_000));
    let set = format!("SET key {value}");
    let replies = pipeline(&mut client, &[&set, "GET key", "INCR rounds"].repeat(ROUNDS as usize));
    for (round, replies) in (1..).zip(replies.chunks(3)) {
        assert!(replies[1].text() == value && replies[2] == Reply::Integer(round), "round {round}");
    }
}

#[test]
fn clients_that_take_nothing_of_their_long_replies_do_not_hold_up_that_of_another() {
    let cluster = Cluster::start_plain(gate::half());
    let (mut writer, element) = (cluster.client(1), "e".repeat(1_000));
    // Far more than the sockets hold.
    let push = [&["RPUSH", "list"][..], &[element.as_str(); 1_000]].concat();
    (0..20).for_each(|_| assert!(!writer.command(&push).is_error()));
    let mut stalled = Vec::from_iter((0..12).map(|number| cluster.client(number % NODES + 1)));
    for client in &mut stalled {
        client.send(&request(&[b"LRANGE", b"list", b"0", b"-1"])).expect("it is taken");
        client.await_reply().expect("it begins");
    }
    assert_eq!(writer.line("LRANGE list 0 1999").items().len(), 2_000);
    assert_eq!(stalled[0].read().expect("it was not let go").items().len(), 20_000);
}

#[test]
fn a_reply_that_has_begun_comes_whole_though_the_lead_moves() {
    // Far more than the sockets hold.
    let elements = || (0..20).map(element);
    let cluster = Cluster::start_plain(gate::whole());
    let mut writer = cluster.client(1);
    for element in elements() {
        assert!(!writer.command(&["RPUSH", "list", &element]).is_error());
    }
    let mut readers = [1, 2, 3].map(|node| cluster.client(node));
    for reader in &mut readers {
        reader.send(&request(&[b"LRANGE", b"list", b"0", b"-1"])).expect("it is taken");
        reader.await_reply().expect("it begins");
    }
    assert_eq!(writer.line("DEL list"), Reply::Integer(1));
    let next = cluster.led_key().0 % NODES + 1;
    let moved = cluster.ctl(&["leader", "transfer", "1", &next.to_string()]);
    assert!(moved.status.success(), "{}", text(&moved));
    let list = Reply::Array(elements().map(|element| Reply::Bulk(element.into())).collect());
    // Together: who takes nothing for long is let go.
    thread::scope(|scope| {
        for reader in &mut readers {
            scope.spawn(|| assert!(reader.read().expect("all of it") == list, "another list"));
        }
    });
}

#[test]
fn pipelines_whose_replies_fill_what_a_group_keeps_wait_and_are_done_whole() {
    const CLIENTS: u16 = 18;
    let cluster = Cluster::start_plain(gate::whole());
    let value = "v".repeat(4_000_000);
    assert!(cluster.client(1).command(&["SET", "large", &value]).is_ok());
    let lines = ["EVAL return(redis.call('get',KEYS[1])) 1 large", "INCR count"].repeat(3);
    thread::scope(|scope| {
        for number in 0..CLIENTS {
            let (mut client, lines) = (cluster.client(number % NODES + 1), &lines);
            scope.spawn(move || {
                let replies = (0..2).flat_map(|_| pipeline(&mut client, lines));
                assert_eq!(Vec::from_iter(replies.filter(Reply::is_error)), []);
            });
        }
    });
    assert_eq!(cluster.client(1).line("GET count").text(), (6 * CLIENTS).to_string());
}
