//! Publish and subscribe over all nodes.

use crate::cluster::Cluster;
use crate::nodes::NODES;
use crate::reply::Reply;
use crate::resp::Client;
use crate::stop::Stop;
use crate::talk::{self, eventually, says};
use crate::{gate, process};
use nix::sys::signal::Signal;

/// The texts of the next thing that a client gets.
fn next(client: &mut Client) -> Vec<String> {
    let (Reply::Array(items) | Reply::Push(items)) = client.read().expect("something comes") else {
        panic!("no message");
    };
    items.iter().map(ToString::to_string).collect()
}

fn is(message: &[String], wanted: &[&str]) -> bool {
    message.len() == wanted.len()
        && message.iter().zip(wanted).all(|(one, other)| one.contains(other))
}

#[test]
fn messages_reach_listeners_at_every_node() {
    let cluster = Cluster::start();
    let mut listeners: Vec<Client> = (1..=NODES).map(|node| cluster.client(node)).collect();
    for client in &mut listeners {
        client.line("SUBSCRIBE news");
        client.line("PSUBSCRIBE n*");
    }
    let mut publisher = cluster.client(1);
    publisher.line("PUBLISH news one");
    assert_eq!(publisher.line("PUBLISH other one"), Reply::Integer(0));
    let names = publisher.line("PUBSUB CHANNELS *").to_string();
    assert!(names.contains("news"), "{names}");
    assert_eq!(publisher.line("PUBSUB NUMPAT"), Reply::Integer(1));
    // What a transaction or a script says leaves when it is done.
    for line in ["MULTI", "SET news:last two", "PUBLISH news two"] {
        publisher.line(line);
    }
    publisher.line("EXEC");
    publisher.command(&["EVAL", "return redis.call('PUBLISH', 'news', 'three')", "0"]);
    for client in &mut listeners {
        for text in ["one", "two", "three"] {
            let both = [next(client), next(client)];
            assert!(both.iter().any(|it| is(it, &["message", "news", text])), "{both:?}");
            assert!(both.iter().any(|it| is(it, &["pmessage", "n*", "news", text])), "{both:?}");
        }
        // Only these commands are left to a listener, in the older protocol.
        let refusal = client.line("GET k").to_string();
        assert!(refusal.contains("only (P|S)SUBSCRIBE"), "{refusal}");
    }
    // A node is left out of a count if it takes over 100 ms, as any does now and then.
    let all = Reply::Integer(2 * i64::from(NODES));
    eventually("all are counted", || publisher.line("PUBLISH news x") == all);
    eventually("a transaction counts all", || {
        for line in ["MULTI", "SET news:last x", "PUBLISH news x"] {
            publisher.line(line);
        }
        publisher.line("EXEC").items()[1] == all
    });
}

#[test]
fn the_cluster_ports_together_tell_of_each_listener_once() {
    let cluster = Cluster::start_steady();
    cluster.wait_until_settled();
    let (leader, sharded) = cluster.led_key();
    let home = leader % NODES + 1;
    let mut listener = cluster.cluster_client(home);
    for line in ["SUBSCRIBE news", "PSUBSCRIBE n*", &format!("SSUBSCRIBE {sharded}")] {
        listener.line(line);
    }
    for (line, told_at, nobody) in [
        ("PUBSUB NUMSUB news", home, ":0]"),
        ("PUBSUB NUMPAT", home, ":0"),
        ("PUBSUB CHANNELS", home, "[]"),
        (&format!("PUBSUB SHARDNUMSUB {sharded}"), leader, ":0]"),
        ("PUBSUB SHARDCHANNELS", leader, "[]"),
    ] {
        for node in 1..=NODES {
            let tells = |mut client: Client| !client.line(line).to_string().ends_with(nobody);
            assert_eq!(tells(cluster.cluster_client(node)), node == told_at, "{line} at {node}");
            assert!(tells(cluster.client(node)), "{line} at the plain port of {node}");
        }
    }
}

/// Adds a word to a list and publishes it, at one moment.
fn log_and_publish(client: &mut Client, word: &str, by_script: bool) {
    const SCRIPT: &str =
        "redis.call('rpush', KEYS[1], ARGV[1]) redis.call('publish', 'c', ARGV[1])";
    if by_script {
        client.command(&["EVAL", SCRIPT, "1", "log", word]);
    } else {
        for line in ["MULTI", &format!("RPUSH log {word}"), &format!("PUBLISH c {word}"), "EXEC"] {
            client.line(line);
        }
    }
}

#[test]
fn messages_are_heard_once_and_in_the_order_of_their_writes_also_when_the_leader_dies() {
    let cluster = Cluster::start_plain(gate::half());
    let leader = cluster.wait_until_settled().group(1).leader.expect("it has one");
    let others = Vec::from_iter((1..=NODES).filter(|node| *node != leader));
    let mut listeners = Vec::from_iter(others.iter().map(|node| cluster.client(*node)));
    listeners.iter_mut().for_each(|listener| _ = listener.line("SUBSCRIBE c"));
    let (mut asker, stop) = (cluster.client(others[0]), Stop::new());
    std::thread::scope(|scope| {
        let _end = stop.at_end();
        for writer in 0..16 {
            let (mut client, stop) = (cluster.client(others[writer % 2]), &stop);
            scope.spawn(move || {
                for number in (0_u64..).take_while(|_| !stop.told()) {
                    log_and_publish(&mut client, &format!("{writer}:{number}"), writer < 8);
                }
            });
        }
        let mut await_writes = || {
            let mut length = || asker.line("LLEN log").text().parse::<u64>().ok();
            let before = talk::until("it is served", &mut length);
            eventually("writes are done", || length() > Some(before + 500));
        };
        await_writes();
        cluster.kill(leader);
        await_writes();
    });
    log_and_publish(&mut asker, "last", true);
    let log = asker.line("LRANGE log 0 -1");
    for listener in &mut listeners {
        for (at, word) in log.items().iter().enumerate() {
            assert_eq!(next(listener)[2], word.to_string(), "the message at {at}");
        }
    }
}

#[test]
fn a_node_that_was_restarted_misses_no_listener_at_the_others() {
    let mut cluster = Cluster::start();
    let mut listeners = [1, 2].map(|node| cluster.client(node));
    listeners.iter_mut().for_each(|client| drop(client.line("SUBSCRIBE news")));
    // Its peers often connect in the same moment.
    for _ in 0..5 {
        cluster.kill(3);
        cluster.revive(3);
        let address = cluster.plain(3);
        let first_answer = |line| {
            let answer = || Some(Client::connect(&address).ok()?.line(line));
            talk::until("it answers", || answer().filter(|reply| !reply.is_error()))
        };
        std::thread::scope(|scope| {
            scope.spawn(|| first_answer("PUBLISH news first"));
            assert_eq!(first_answer("PUBSUB NUMSUB news").items()[1], Reply::Integer(2));
        });
        for client in &mut listeners {
            assert!(is(&next(client), &["message", "news", "first"]));
        }
    }
}

#[test]
fn of_a_frozen_node_those_listeners_are_let_go_who_have_missed_something() {
    let cluster = Cluster::start();
    let listening = |node, line| {
        let mut client = cluster.client(node);
        client.line(line);
        client
    };
    let [mut unlucky, mut spared, mut elsewhere] =
        [(2, "SUBSCRIBE news"), (2, "PSUBSCRIBE other*"), (1, "SUBSCRIBE other")]
            .map(|(node, line)| listening(node, line));
    let [mut publisher, mut frozen] = [1, 2].map(|node| cluster.client(node));
    publisher.line("PUBLISH news before");
    assert!(is(&next(&mut unlucky), &["message", "news", "before"]));

    process::signal(cluster.process(2), Signal::SIGSTOP);
    let is_given_up =
        |node| cluster.http_get(node, "/metrics").1.contains("connected{peer=\"2\"} 0");
    eventually("the others have given it up", || is_given_up(1) && is_given_up(3));
    says(&mut publisher, "PUBLISH news missed", ":0");
    frozen.send(b"PUBLISH other meanwhile\r\n").expect("its socket takes it");
    process::signal(cluster.process(2), Signal::SIGCONT);

    assert!(is(&next(&mut elsewhere), &["message", "other", "meanwhile"]));
    publisher.line("PUBLISH news behind");
    assert!(unlucky.read().is_err(), "it would take itself for up to date");
    assert!(unlucky.closed(), "to hear nothing is not enough");
    publisher.line("PUBLISH other later");
    for message in ["meanwhile", "later"] {
        assert!(is(&next(&mut spared), &["pmessage", "other*", "other", message]));
    }
}

#[test]
fn a_listener_of_the_newer_protocol_goes_on_with_commands() {
    let cluster = Cluster::shared();
    let mut client = cluster.client(2);
    client.line("HELLO 3");
    assert!(matches!(client.line("SSUBSCRIBE shard:news"), Reply::Push(_)));
    assert_eq!(client.line("DEL messages:none"), Reply::Integer(0));
    let mut publisher = cluster.client(3);
    eventually("it is counted", || publisher.line("SPUBLISH shard:news x") == Reply::Integer(1));
    assert!(is(&next(&mut client), &["smessage", "shard:news", "x"]));
}

#[test]
fn a_burst_of_messages_is_heard_whole_at_another_node() {
    // More than there are places on the way.
    const MESSAGES: usize = 40_000;
    let cluster = Cluster::start_plain(gate::half());
    let mut listener = cluster.client(2);
    listener.line("SUBSCRIBE c");
    let script = format!("for n = 1, {MESSAGES} do redis.call('PUBLISH', 'c', n) end");
    assert_eq!(cluster.client(1).command(&["EVAL", &script, "0"]), Reply::Nil);
    for number in 1..=MESSAGES {
        assert_eq!(next(&mut listener)[2], format!("\"{number}\""));
    }
    let mut publishers = Vec::from_iter((0..MESSAGES / 1_000).map(|_| cluster.client(1)));
    for publisher in &mut publishers {
        publisher.send(&b"PUBLISH c x\r\n".repeat(1_000)).expect("it listens");
    }
    (0..MESSAGES).for_each(|_| assert!(is(&next(&mut listener), &["message", "c", "x"])));
}

#[test]
fn a_listener_that_stays_behind_is_heard() {
    /// Of 100 KB each: more than sockets hold, less than a listener may be behind.
    const BEHIND: usize = 200;
    let cluster = Cluster::start_plain(gate::half());
    let (mut listener, mut publisher) = (cluster.client(1), cluster.client(1));
    listener.line("SUBSCRIBE c");
    let payload = "x".repeat(100_000);
    let mut publish = || publisher.command(&["PUBLISH", "c", &payload]);
    (0..BEHIND).for_each(|_| assert_eq!(publish(), Reply::Integer(1)));
    let has_left = (0..4 * BEHIND).any(|round| {
        if round == BEHIND {
            listener.send(b"UNSUBSCRIBE\r\n").expect("it listens");
        }
        listener.read().expect("a message");
        publish() == Reply::Integer(0)
    });
    assert!(has_left, "it still listens");
}

#[test]
fn a_pong_comes_behind_all_that_was_published_before_its_ping() {
    /// Of 100 KB each: more than sockets hold.
    const BEHIND: usize = 200;
    let cluster = Cluster::shared();
    let (mut listener, mut publisher) = (cluster.client(1), cluster.client(1));
    listener.line("SUBSCRIBE behind");
    let payload = "x".repeat(100_000);
    for _ in 0..BEHIND {
        assert_eq!(publisher.command(&["PUBLISH", "behind", &payload]), Reply::Integer(1));
    }
    listener.send(b"PING\r\n").expect("it listens");
    let is_message = |_: &usize| next(&mut listener)[0].contains("message");
    assert_eq!((0..=BEHIND).take_while(is_message).count(), BEHIND);
}

#[test]
fn each_of_many_messages_of_a_transaction_has_its_place_and_its_count() {
    const MESSAGES: usize = 3_000;
    let cluster = Cluster::shared();
    let (mut listener, mut publisher) = (cluster.client(1), cluster.client(1));
    listener.line("SUBSCRIBE queued");
    let line = |number| match number % 1_500 {
        7 => ("CLIENT GETNAME\r\n".to_owned(), Reply::Nil),
        9 => ("PUBLISH unheard x\r\n".to_owned(), Reply::Integer(0)),
        _ => (format!("PUBLISH queued {number}\r\n"), Reply::Integer(1)),
    };
    let (lines, replies): (String, Vec<_>) = (0..MESSAGES).map(line).unzip();
    publisher.send(format!("MULTI\r\n{lines}").as_bytes()).expect("it listens");
    (0..=MESSAGES).for_each(|_| _ = talk::next(&mut publisher));
    assert_eq!(publisher.line("EXEC").items(), replies);
    for number in (0..MESSAGES).filter(|number| replies[*number] == Reply::Integer(1)) {
        assert_eq!(next(&mut listener)[2], format!("\"{number}\""));
    }
}

#[test]
fn a_transaction_that_is_carried_out_is_heard_of_though_its_client_has_gone() {
    let cluster = Cluster::start_plain(gate::half());
    // Another node would not know the outcome, should it take seconds.
    let leader = cluster.wait_until_settled().group(1).leader.expect("it has one");
    let (mut listener, mut publisher) = (cluster.client(1), cluster.client(leader));
    listener.line("SUBSCRIBE c");
    for line in ["MULTI", "SET k v", "PUBLISH c written"] {
        publisher.line(line);
    }
    (0..6).for_each(|_| _ = publisher.command(&["EVAL", "for _ = 1, 15e6 do end", "0"]));
    publisher.send(b"EXEC\r\n").expect("it listens");
    std::thread::sleep(std::time::Duration::from_millis(150));
    drop(publisher);
    assert!(is(&next(&mut listener), &["message", "c", "written"]));
    says(&mut cluster.client(1), "GET k", "v");
}

#[test]
fn messages_keep_their_place_among_replies() {
    let cluster = Cluster::shared();
    let mut client = cluster.client(2);
    client.send(b"HELLO 3\r\nSUBSCRIBE place\r\nPUBLISH place x\r\nRESET\r\n").expect("it listens");
    let heard = [(); 5].map(|()| talk::next(&mut client));
    assert!(heard[3].contains("message") && heard[4] == "+RESET", "{heard:?}");
    for line in ["MULTI", "SUBSCRIBE place", "PUBLISH place x", "UNSUBSCRIBE place", "EXEC"] {
        client.line(line);
    }
    says(&mut client, "PING", "+PONG");
    // No slot has to do with it.
    for mut client in (1..=NODES).map(|node| cluster.cluster_client(node)) {
        client.line("MULTI");
        client.line("PUBLISH place x");
        says(&mut client, "EXEC", "[:0]");
    }
}

/// If each name cost as much as all before it, the node would stand still for minutes.
#[test]
fn one_client_listens_to_very_many_channels_and_watches_as_many_keys() {
    let cluster = Cluster::start();
    let names = Vec::from_iter((0..300_000).map(|at| format!("{{user}}:{at}")));
    let with =
        |command| Vec::from_iter([command].into_iter().chain(names.iter().map(String::as_str)));
    let mut client = cluster.client(1);
    assert_eq!(client.command(&with("WATCH")), client.line("UNWATCH"));
    client.line("SSUBSCRIBE apart");
    for (command, last) in [("SUBSCRIBE", 300_000), ("UNSUBSCRIBE", 0)] {
        client.command(&with(command));
        let confirmation = (1..names.len()).map(|_| client.read().expect("one for each")).last();
        assert_eq!(confirmation.expect("there are many").items()[2], Reply::Integer(last));
    }
}

#[test]
fn a_script_is_told_who_listens_at_its_node() {
    const TELLS: &str = "return {redis.call('publish', KEYS[1], 1), redis.call('spublish', KEYS[1], 1), \
                         redis.call('spublish', ARGV[1], 1)}";
    let cluster = Cluster::start_plain(gate::half());
    let mut listeners = [2, 2, 3].map(|node| cluster.client(node));
    listeners.iter_mut().for_each(|it| says(it, "SUBSCRIBE key", ":1"));
    says(&mut listeners[0], "SSUBSCRIBE argument", ":1");
    let mut client = cluster.client(2);
    let library =
        format!("#!lua name=l\nredis.register_function('tells', function(KEYS, ARGV) {TELLS} end)");
    assert_eq!(client.command(&["FUNCTION", "LOAD", &library]).text(), "l");
    says(&mut client, "ACL SETUSER limited on >secret +@all ~key &key &argument", "OK");
    let script = format!("EVAL \"{TELLS}\" 1 key argument\r\n");
    let asked = |client: &mut Client, line: &str| {
        client.send(line.as_bytes()).expect("it is taken");
        talk::next(client)
    };
    for setting in ["PING", "SELECT 1", "AUTH limited secret", "HELLO 3", "CLIENT TRACKING ON"] {
        assert!(!client.line(setting).to_string().starts_with('-'), "{setting}");
        for line in [&script, "FCALL tells 1 key argument\r\n"] {
            assert_eq!(asked(&mut client, line), "[:2, :0, :1]", "{setting}");
            let [.., exec] = ["MULTI\r\n", line, "EXEC\r\n"].map(|it| asked(&mut client, it));
            assert_eq!(exec, "[[:2, :0, :1]]", "{setting}");
        }
    }
    assert!(is(&next(&mut listeners[2]), &["message", "key", "1"]));
    says(&mut client, "FCALL tells 1 key forbidden", "ACL failure");
    listeners[1].send(b"UNSUBSCRIBE\r\n").expect("it is taken");
    while !next(&mut listeners[1])[0].contains("unsubscribe") {}
    assert_eq!(asked(&mut client, &script), "[:1, :0, :1]");
}
