//! The leader's machine is gone: how soon can one write again, and do two go on without the third? And what do clients notice of a
//! lead that is handed over?

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use crate::cluster::Cluster;
use crate::counting;
use crate::gate;
use crate::newcomer::{Newcomer, wait_for_link, wait_for_nodes};
use crate::nodes::{NODES, Nodes};
use crate::process;
use crate::resp::Client;
use crate::scale;
use crate::stop::Stop;
use crate::talk::{eventually, next, says, until};

#[test]
fn first_write_after_the_leader_is_killed() {
    let cluster = Cluster::start_with(gate::whole(), &["--restart"]);
    let mut times = Vec::new();
    for _ in 0..scale::pick(10, 3) {
        // The lead may be on its way back to the node that was killed last.
        let (leader, key) = until("a node leads buckets", || {
            let leader = cluster.wait_until_whole(Duration::from_secs(60)).group(1).leader?;
            Some((leader, cluster.key_led_by(leader)?))
        });
        let killed = Instant::now();
        cluster.kill(leader);
        let survivors: Vec<u16> = (1..=NODES).filter(|&node| node != leader).collect();
        let done = AtomicBool::new(false);
        thread::scope(|scope| {
            for &node in &survivors {
                let (cluster, key, done): (&Nodes, _, _) = (&cluster, &key, &done);
                scope.spawn(move || write_until_ok(cluster, node, key, done));
            }
        });
        times.push(killed.elapsed());
    }
    times.sort();
    let median = times[times.len() / 2];
    assert!(median <= Duration::from_secs(2), "the first write succeeded after {times:?}");
}

#[test]
fn leads_are_handed_over_under_load_and_nobody_sees_an_error() {
    let cluster = Cluster::start();
    cluster.wait_until_whole(Duration::from_secs(30));
    let nodes: &Nodes = &cluster;
    let addresses: Vec<String> = (1..=NODES).map(|node| nodes.plain(node)).collect();
    let stop = Stop::new();
    let (mut handed_over, mut tallies) = (0, Vec::new());
    thread::scope(|scope| {
        let count = |seed| {
            let (addresses, stop) = (&addresses, &stop);
            scope.spawn(move || counting::count(addresses, seed, stop.flag()))
        };
        let writers: Vec<_> = (0..6).map(count).collect();
        let ended = stop.at_end();
        for round in 0..scale::pick(60, 12) {
            for group in nodes.status().data_groups() {
                let target = 1 + (u16::try_from(round).expect("few rounds")) % NODES;
                if group.leader == Some(target) {
                    continue;
                }
                let words = [group.id.to_string(), target.to_string()];
                let output = nodes.ctl(&["leader", "transfer", &words[0], &words[1]]);
                handed_over += usize::from(output.status.success());
            }
        }
        drop(ended);
        tallies.extend(writers.into_iter().map(|one| one.join().expect("no writer fails")));
    });
    counting::nobody_saw_an_error(&tallies);
    counting::check(&mut nodes.client(2), &tallies);
    assert!(tallies.iter().all(|tally| tally.operations > 0), "each writer wrote");
    assert!(handed_over >= 8, "only {handed_over} leads were handed over");
}

#[test]
fn a_write_is_not_sent_again_for_a_client_whose_time_is_out() {
    let mut cluster = Cluster::start_plain(gate::half());
    let leader = cluster.wait_until_settled().group(1).leader.expect("somebody leads");
    let (node, third) = (leader % NODES + 1, (leader + 1) % NODES + 1);
    // A node that hears nobody takes every closed side for a client that has gone.
    let _company = Newcomer::start(&cluster, 4);
    wait_for_nodes(&cluster, 4);
    wait_for_link(&cluster, node, 4);
    let names = ["goes", "goes-too", "reads", "stays"];
    let [mut goes, mut goes_too, mut reads, mut stays] = names.map(|name| {
        let mut client = cluster.client(node);
        says(&mut client, &format!("CLIENT SETNAME {name}"), "+OK");
        client
    });
    [leader, third].into_iter().for_each(|node| cluster.kill(node));
    goes.send(b"INCR given-up\r\nPUBLISH parts turns\r\nINCR given-up\r\n").expect("it listens");
    // Threads that share a connection go on sending.
    for command in [&b"INCR given-up\r\n"[..], b"PING\r\n"] {
        goes_too.send(command).expect("it listens");
        thread::sleep(Duration::from_secs(1));
    }
    drop([goes, goes_too]);
    reads.send_last(b"INCR half-closed\r\n").expect("it listens");
    cluster.revive(third);
    assert_eq!(next(&mut reads), ":1");
    eventually("they have left", || !stays.line("CLIENT LIST").text().contains("name=goes"));
    says(&mut stays, "INCR given-up", ":1");
}

#[test]
fn a_node_that_wakes_does_not_overwrite_what_its_clients_have_done_elsewhere() {
    let cluster = Cluster::start_plain(gate::little());
    let leader = cluster.wait_until_settled().group(1).leader.expect("somebody leads");
    let frozen = leader % NODES + 1;
    let [mut old, mut queued, mut patient] = [(); 3].map(|()| cluster.client(frozen));
    [&mut old, &mut patient].into_iter().for_each(|client| says(client, "PING", "+PONG"));
    ["MULTI", "DEL state"].into_iter().for_each(|line| _ = queued.line(line));
    process::signal(cluster.process(frozen), Signal::SIGSTOP);
    let mut new = cluster.client(frozen);
    // As `nc` does it: nobody's time is out so soon.
    let mut hasty = None;
    eventually("one is quick enough", || {
        let (began, mut client) = (Instant::now(), cluster.client(frozen));
        client.send_last(b"SET hasty 1\r\n").expect("its socket takes it");
        hasty = Some(client);
        began.elapsed() < Duration::from_millis(5)
    });
    thread::sleep(Duration::from_millis(100));
    // Theirs is. They keep the other side open only to learn what becomes of it.
    for (client, last) in
        [(&mut old, "SET state old"), (&mut new, "DEL state"), (&mut queued, "EXEC")]
    {
        client.send_last(format!("{last}\r\n").as_bytes()).expect("its socket takes it");
    }
    patient.send(b"INCR patient\r\n").expect("its socket takes it");
    let lost = format!("connected{{peer=\"{frozen}\"}} 0");
    eventually("it is given up", || cluster.http_get(leader, "/metrics").1.contains(&lost));
    let mut elsewhere = cluster.client(leader);
    says(&mut elsewhere, "SET state done", "+OK");
    process::signal(cluster.process(frozen), Signal::SIGCONT);

    for client in [&mut old, &mut new, &mut queued] {
        let reply = next(client);
        assert!(reply.ends_with("(not done)"), "{reply}");
    }
    assert_eq!(next(&mut patient), ":1");
    assert_eq!(next(&mut hasty.expect("there was one")), "+OK");
    says(&mut elsewhere, "GET state", "done");
    eventually("it serves those again who close their side at once", || {
        let mut client = cluster.client(frozen);
        client.send_last(b"SET state later\r\n").is_ok() && next(&mut client) == "+OK"
    });
}

fn write_until_ok(nodes: &Nodes, node: u16, key: &str, done: &AtomicBool) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !done.load(Ordering::Relaxed) {
        assert!(Instant::now() < deadline, "no write through node {node} in 30 s");
        let answer = Client::connect_with(&nodes.plain(node), Duration::from_secs(3))
            .and_then(|mut client| client.try_command(&[b"SET", key.as_bytes(), b"x"]));
        if answer.is_ok_and(|reply| reply.is_ok()) {
            done.store(true, Ordering::Relaxed);
        }
        thread::sleep(Duration::from_millis(10));
    }
}

#[test]
#[ignore = "long, and alone on the machine: run with --ignored"]
fn without_a_follower_the_others_rest_and_take_every_write() {
    let cluster = Cluster::start_alone();
    let status = cluster.wait_until_whole(Duration::from_secs(30));
    let victim = (1..=NODES).min_by_key(|&node| status.leads(node)).expect("there are nodes");
    let survivors: Vec<u16> = (1..=NODES).filter(|&node| node != victim).collect();
    write_through(&cluster, &survivors);
    cluster.kill(victim);
    thread::sleep(Duration::from_secs(3));

    // No spinning core while nobody asks for anything.
    let processes: Vec<u32> = survivors.iter().map(|&node| cluster.process(node)).collect();
    let before: Vec<f64> = processes.iter().map(|&p| process::cpu_seconds(p)).collect();
    thread::sleep(Duration::from_secs(3));
    for (process, before) in processes.iter().zip(before) {
        let share = (process::cpu_seconds(*process) - before) / 3.0;
        assert!(share < 0.1, "a survivor uses {:.0} % of a core while idle", share * 100.0);
    }

    // At what rate, `eraft-bench follower-down` tells.
    write_through(&cluster, &survivors);
}

/// 32 connections write; every write succeeds.
fn write_through(cluster: &Nodes, through: &[u16]) {
    thread::scope(|scope| {
        for connection in 0..32 {
            scope.spawn(move || {
                let mut client = cluster.client(through[connection % through.len()]);
                for n in 0..1_000 {
                    let key = format!("t:{connection}:{n}");
                    let reply = client.command(&["SET", &key, &"v".repeat(128)]);
                    assert!(reply.is_ok(), "{reply}");
                }
            });
        }
    });
}
