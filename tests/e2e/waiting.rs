//! Commands that wait for something to take, through any node.

use std::io::ErrorKind;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::gate;
use crate::nodes::NODES;
use crate::outside::text;
use crate::reply::Reply;
use crate::resp::{Client, request};
use crate::talk::{eventually, next, says};

/// Sends a command that is not answered yet.
fn begin(client: &mut Client, line: &str) {
    let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    client.send(&request(&words)).expect("it takes commands");
}

fn wait_until_blocked(cluster: &Cluster, wanted: usize) {
    let blocked = |node| {
        let text = cluster.client(node).line("INFO clients").text().to_owned();
        let line = text.lines().find_map(|line| line.strip_prefix("blocked_clients:"));
        line.expect("it is told").parse::<usize>().expect("a number")
    };
    let deadline = Instant::now() + Duration::from_secs(15);
    while (1..=NODES).map(blocked).sum::<usize>() != wanted {
        assert!(Instant::now() < deadline, "no {wanted} clients wait");
        thread::sleep(Duration::from_millis(5));
    }
}

/// The manual: a client whose command takes more than 20 ms may change places. A node counts whole
/// milliseconds.
const PATIENCE: Duration = Duration::from_millis(19);

/// Six clients begin to wait, one after the other at all nodes, and the third goes away.
fn five_waiting(cluster: &Cluster) -> Vec<(u16, Client)> {
    let mut waiting = Vec::new();
    for number in 0..6 {
        let mut client = cluster.client(number % NODES + 1);
        begin(&mut client, "BLPOP other jobs 0");
        waiting.push((number, client));
        wait_until_blocked(cluster, waiting.len());
    }
    drop(waiting.remove(2));
    wait_until_blocked(cluster, 5);
    waiting
}

/// Five jobs come one by one. Who got each, and the longest that a job took from its push to its client.
fn five_jobs(cluster: &Cluster) -> (Vec<u16>, Duration) {
    let (mut pusher, waiting) = (cluster.client(1), five_waiting(cluster));
    let (tell, served) = mpsc::channel();
    for (number, mut client) in waiting {
        let tell = tell.clone();
        thread::spawn(move || tell.send((number, client.read())));
    }
    let (mut order, mut slowest) = (Vec::new(), Duration::ZERO);
    for job in (0..5).map(|n| format!("job{n}")) {
        let pushed = Instant::now();
        assert_eq!(pusher.command(&["RPUSH", "jobs", &job]), Reply::Integer(1));
        let (number, reply) = served.recv().expect("somebody waits");
        slowest = slowest.max(pushed.elapsed());
        let reply = reply.expect("it is served");
        assert_eq!(reply.items().iter().map(Reply::text).collect::<Vec<_>>(), ["jobs", &job]);
        order.push(number);
    }
    assert_eq!(pusher.line("EXISTS jobs"), Reply::Integer(0));
    (order, slowest)
}

#[test]
fn who_has_waited_for_longest_gets_the_first() {
    let cluster = Cluster::start();
    eventually("jobs are served in order", || {
        let (order, slowest) = five_jobs(&cluster);
        assert!(order.is_sorted() || slowest >= PATIENCE, "{order:?}, each within {slowest:?}");
        order.is_sorted()
    });
}

#[test]
fn jobs_that_come_at_once_go_in_order_and_before_a_newcomer() {
    let cluster = Cluster::start_plain(gate::half());
    for node in 1..=NODES {
        eventually("jobs are served in order", || {
            let (mut pusher, mut waiting) = (cluster.client(node), five_waiting(&cluster));
            // A client counts as blocked a moment before the leader knows of it.
            says(&mut pusher, "DEL jobs", ":0");
            let pushed = Instant::now();
            pusher.send(b"RPUSH jobs 0 1 2 3 4 5\r\nBLPOP jobs 0\r\n").expect("it listens");
            assert_eq!(next(&mut pusher), ":6");
            let clients = waiting.iter_mut().map(|(_, client)| client).chain([&mut pusher]);
            let job =
                |client: &mut Client| client.read().expect("a job").items()[1].text().to_owned();
            let (jobs, took) = (Vec::from_iter(clients.map(job)), pushed.elapsed());
            assert!(jobs.is_sorted() || took >= PATIENCE, "{jobs:?} within {took:?}");
            jobs.is_sorted()
        });
    }
}

#[test]
fn the_command_behind_a_push_finds_the_waiting_client_served() {
    let cluster = Cluster::start_plain(gate::half());
    let cases = [
        ("BLPOP k 0", "RPUSH k job", "DEL k", ":0"),
        ("BLPOP k 0", "RPUSH k job", "LLEN k", ":0"),
        ("BLMOVE k to LEFT LEFT 0", "RPUSH k job", "LREM to 1 job", ":1"),
        ("BLMOVE k to LEFT LEFT 0", "RPUSH k job", "EXISTS to", ":1"),
        ("BZPOPMIN k 0", "ZADD k 1 job", "ZREM k job", ":0"),
    ];
    for node in 1..=NODES {
        let (mut pusher, other) = (cluster.client(node), node % NODES + 1);
        for (waits, pushes, follows, wanted) in cases {
            eventually("the client is served first", || {
                wait_until_blocked(&cluster, 0);
                pusher.line("DEL k");
                let mut waiter = cluster.client(other);
                begin(&mut waiter, waits);
                wait_until_blocked(&cluster, 1);
                // A client counts as blocked a moment before the leader knows of it. The write takes the same way,
                // and the leader's own read is confirmed behind it.
                cluster.client(other).line("DEL to");
                (1..=NODES).for_each(|node| says(&mut cluster.client(node), "EXISTS k", ":0"));
                let pushed = Instant::now();
                says(&mut pusher, pushes, ":1");
                let found = pusher.line(follows).to_string();
                let took = pushed.elapsed();
                assert!(found == wanted || took >= PATIENCE, "{follows}: {found} within {took:?}");
                found == wanted && next(&mut waiter).contains("job")
            });
        }
    }
}

#[test]
fn waiting_ends_in_time_or_when_somebody_says_so() {
    let cluster = Cluster::start();
    let mut client = cluster.client(2);
    let began = Instant::now();
    assert_eq!(client.line("BZPOPMIN nothing 0.2"), Reply::Nil);
    assert!(began.elapsed() >= Duration::from_millis(200));
    let Reply::Integer(id) = client.line("CLIENT ID") else { panic!("no number") };
    for (how, wanted) in [("TIMEOUT", "nil"), ("ERROR", "UNBLOCKED")] {
        begin(&mut client, "BLMOVE {k}from {k}to LEFT RIGHT 0");
        wait_until_blocked(&cluster, 1);
        let reply = cluster.client(2).line(&format!("CLIENT UNBLOCK {id} {how}"));
        assert_eq!(reply, Reply::Integer(1));
        let reply = client.read().expect("it is answered").to_string();
        assert!(reply.contains(wanted), "{reply}");
    }
    // What a transaction asks for comes at once or not at all.
    for line in ["MULTI", "BLPOP nothing 0"] {
        client.line(line);
    }
    assert_eq!(client.line("EXEC"), Reply::Array(vec![Reply::Nil]));
}

#[test]
fn what_is_sent_during_a_wait_is_carried_out_behind_it() {
    let cluster = Cluster::start_plain(gate::half());
    let mut client = cluster.client(2);
    for (line, wanted) in [("BLPOP jobs 0", "job"), ("BLPOP nothing 1", "nil")] {
        begin(&mut client, line);
        wait_until_blocked(&cluster, 1);
        begin(&mut client, "ECHO behind");
        says(&mut cluster.client(1), "RPUSH jobs job", ":1");
        for wanted in [wanted, "behind"] {
            let reply = next(&mut client);
            assert!(reply.contains(wanted), "{line}: {reply}");
        }
    }
}

#[test]
fn who_waits_behind_a_large_write_keeps_no_room() {
    // Together more than all the room for large requests.
    const WORKERS: usize = 40;
    let cluster = Cluster::start_plain(gate::half());
    let set = request(&[b"SET", b"result", &vec![b'x'; 500_000], b"EX", b"3600"]);
    let mut workers = Vec::from_iter((0..WORKERS).map(|_| cluster.client(1)));
    for worker in &mut workers {
        worker.send(&[&set[..], b"BLPOP jobs 0\r\n"].concat()).expect("it is taken");
        assert_eq!(next(worker), "+OK");
    }
    wait_until_blocked(&cluster, WORKERS);
    let list = cluster.client(1).line("CLIENT LIST").text();
    assert_eq!(list.matches("cmd=blpop").count(), WORKERS, "{list}");
}

#[test]
fn a_client_that_is_killed_pops_no_more() {
    let cluster = Cluster::start_plain(gate::half());
    let (mut killed, mut other) = (cluster.client(2), cluster.client(2));
    says(&mut other, "RPUSH jobs one two", ":2");
    let id = killed.line("CLIENT ID").integer();
    let lines =
        format!("BLPOP jobs 0\r\nCLIENT KILL ID {id} SKIPME no\r\nBLPOP jobs 0\r\nDEL jobs\r\n");
    killed.send(lines.as_bytes()).expect("it listens");
    assert!(next(&mut killed).contains("one") && next(&mut killed) == ":1");
    assert!(killed.closed());
    says(&mut other, "LLEN jobs", ":1");
}

#[test]
fn a_node_that_stops_answers_nil_only_to_who_expects_it() {
    let cluster = Cluster::start_plain(gate::half());
    let (mut patient, mut impatient) = (cluster.client(2), cluster.client(2));
    begin(&mut patient, "BLPOP jobs 0");
    begin(&mut impatient, "BLPOP jobs 600");
    wait_until_blocked(&cluster, 2);
    begin(&mut cluster.client(2), "SHUTDOWN");
    assert_eq!(impatient.read().expect("it is answered"), Reply::Nil);
    assert_eq!(patient.read().map_err(|error| error.kind()), Err(ErrorKind::UnexpectedEof));
}

#[test]
fn who_waits_for_a_stream_gets_what_comes_from_then_on() {
    let cluster = Cluster::start();
    let mut writer = cluster.client(1);
    writer.line("XADD events 1-1 n before");
    writer.line("XGROUP CREATE events workers $");
    let [mut reader, mut worker] = [2, 3].map(|node| cluster.client(node));
    begin(&mut reader, "XREAD BLOCK 0 STREAMS events $");
    begin(&mut worker, "XREADGROUP GROUP workers w BLOCK 0 STREAMS events >");
    wait_until_blocked(&cluster, 2);
    writer.line("XADD events 2-1 n after");
    for client in [&mut reader, &mut worker] {
        let reply = client.read().expect("it is served").to_string();
        assert!(reply.contains("after") && !reply.contains("before"), "{reply}");
    }
    // A group that is gone ends the waiting of its consumers.
    begin(&mut worker, "XREADGROUP GROUP workers w BLOCK 0 STREAMS events >");
    wait_until_blocked(&cluster, 1);
    assert_eq!(writer.line("XGROUP DESTROY events workers"), Reply::Integer(1));
    let reply = worker.read().expect("it is told").to_string();
    assert!(reply.contains("NOGROUP"), "{reply}");
    writer.line("XGROUP CREATE events workers $");
    begin(&mut worker, "XREADGROUP GROUP workers w BLOCK 0 STREAMS events >");
    wait_until_blocked(&cluster, 1);
    writer.line("FLUSHALL");
    assert!(worker.read().expect("it is told").to_string().contains("NOGROUP"));
}

#[test]
fn waiting_outlives_the_leader() {
    let cluster = Cluster::start_steady();
    let (leader, key) = cluster.led_key();
    let [one, other] = [1, 2].map(|step| (leader + step - 1) % NODES + 1);
    let mut client = cluster.client(one);
    begin(&mut client, &format!("BRPOP {key} 0"));
    wait_until_blocked(&cluster, 1);
    cluster.kill(leader);
    let deadline = Instant::now() + Duration::from_secs(15);
    while !matches!(cluster.client(other).command(&["LPUSH", &key, "job"]), Reply::Integer(_)) {
        assert!(Instant::now() < deadline, "nobody leads");
    }
    let reply = client.read().expect("it is served");
    assert_eq!(reply.items()[1].text(), "job");
}

#[test]
fn without_a_majority_those_lose_their_connection_who_could_not_tell_and_others_get_an_error() {
    let cluster = Cluster::start_plain(gate::half());
    let connect = || Client::connect_with(&cluster.plain(3), Duration::from_secs(60));
    let [mut worker, mut other, mut waiting, mut listener, mut quiet] =
        [(); 5].map(|()| connect().expect("it listens"));
    begin(&mut waiting, "BLPOP nothing 0");
    says(&mut listener, "SUBSCRIBE news", "subscribe");
    eventually("it waits", || other.line("INFO clients").text().contains("blocked_clients:1"));
    [1, 2].into_iter().for_each(|node| cluster.kill(node));
    quiet.send(b"CLIENT REPLY OFF\r\nRPUSH jobs lost\r\n").expect("it listens");
    begin(&mut other, "RPOP jobs");
    worker.send(b"PING\r\nBRPOP jobs 1\r\n").expect("it listens");
    assert_eq!(next(&mut worker), "+PONG");
    assert_eq!(worker.read().expect_err("no reply").kind(), ErrorKind::UnexpectedEof);
    assert!(other.read().expect("a reply").is_error());
    assert_eq!([&mut waiting, &mut listener, &mut quiet].map(Client::closed), [true; 3]);
    says(&mut other, "PING", "PONG");
}

#[test]
fn nothing_is_popped_for_who_went_while_the_command_was_held_up() {
    let cluster = Cluster::start_plain(gate::half().steady());
    let leader = cluster.wait_until_settled().group(1).leader.expect("somebody leads");
    let node = leader % NODES + 1;
    let mut stays = cluster.client(node);
    says(&mut stays, "RPUSH jobs job", ":1");
    let has_left = |stays: &mut Client| {
        eventually("it has left", || !stays.line("CLIENT LIST").text().contains("name=goes"));
        says(stays, "LLEN jobs", ":1");
    };

    // By a pause.
    let mut goes = cluster.client(node);
    says(&mut stays, "CLIENT PAUSE 600000 WRITE", "+OK");
    goes.send(b"CLIENT SETNAME goes\r\nBLPOP jobs 0\r\n").expect("it listens");
    assert_eq!(next(&mut goes), "+OK");
    drop(goes);
    thread::sleep(Duration::from_millis(150));
    says(&mut stays, "CLIENT UNPAUSE", "+OK");
    has_left(&mut stays);

    // By an election.
    let mut goes = cluster.client(node);
    says(&mut goes, "CLIENT SETNAME goes", "+OK");
    cluster.kill(leader);
    begin(&mut goes, "BLPOP jobs 0");
    drop(goes);
    eventually("somebody leads", || !stays.line("LLEN jobs").is_error());
    has_left(&mut stays);
}

#[test]
fn a_wait_goes_on_as_it_was_when_the_lead_moves() {
    let cluster = Cluster::start_plain(gate::half());
    let leader = cluster.wait_until_settled().group(1).leader.expect("somebody leads");
    let [mut endless, mut brief, mut writer] = [1, 2, 3].map(|node| cluster.client(node));
    begin(&mut endless, "BLPOP typed 0");
    wait_until_blocked(&cluster, 1);
    says(&mut writer, "SET typed text", "+OK");
    begin(&mut brief, "BLPOP late 2");
    thread::sleep(Duration::from_millis(1_500));
    let moved = cluster.ctl(&["leader", "transfer", "1", &(leader % NODES + 1).to_string()]);
    assert!(moved.status.success(), "{}", text(&moved));
    thread::sleep(Duration::from_millis(1_200));
    for line in ["RPUSH late job", "DEL typed", "RPUSH typed job"] {
        says(&mut writer, line, ":1");
    }
    assert_eq!(next(&mut brief), "nil");
    assert_eq!(next(&mut endless), r#"["typed", "job"]"#);
}

#[test]
fn only_xread_means_something_by_a_dollar() {
    let cluster = Cluster::start_plain(gate::half());
    let mut client = cluster.client(1);
    says(&mut client, "RPUSH $ job", ":1");
    says(&mut client, "BLPOP streams a b $ 0", r#"["$", "job"]"#);
    says(&mut client, "XGROUP CREATE s g 0 MKSTREAM", "+OK");
    says(&mut client, "XREADGROUP GROUP g c BLOCK 100 STREAMS s $", "ID is meaningless");
}
