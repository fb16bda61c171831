//! What the clients of a node see when it is told to stop, or is removed.

use crate::cluster::{Cluster, PROGRAM};
use crate::newcomer::{asked, ran};
use crate::resp::request;
use crate::talk::{LIMIT, eventually, next, says, until};
use crate::{gate, outside, process};
use eraft::codec;
use eraft::ids::NodeId;
use eraft::net::message::{AdminRequest, AdminResponse};
use eraft::net::quic;
use eraft::net::tls::{Identity, Role};
use nix::sys::signal::Signal;
use nix::sys::stat::Mode;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::os::unix::fs::OpenOptionsExt;
use std::process::Stdio;

#[test]
fn a_client_that_sends_without_a_pause_is_answered_all_that_is_done() {
    let cluster = Cluster::start_plain(gate::half());
    let mut socket = TcpStream::connect(cluster.plain(2)).expect("it listens");
    socket.set_read_timeout(Some(LIMIT)).expect("a time-out");
    let replies = BufReader::new(socket.try_clone().expect("a second handle"));
    let set = request(&[b"SET", b"k", &[b'x'; 10_000]]);
    let transaction = [b"MULTI\r\nINCR n\r\n", &set[..], b"EXEC\r\n"].concat().repeat(100);
    let sender = std::thread::spawn(move || while socket.write_all(&transaction).is_ok() {});
    let mut lines = Vec::new();
    for line in replies.lines().map_while(Result::ok) {
        if line == ":100" {
            process::signal(cluster.process(2), Signal::SIGTERM);
        }
        lines.push(line);
    }
    sender.join().expect("it has ended");
    let done = cluster.client(1).line("GET n").text();
    assert_eq!(lines[lines.len() - 3..], ["*2", &format!(":{done}"), "+OK"]);
    assert!(!cluster.log_of(2).contains("cut off"), "{}", cluster.log_of(2));
}

#[test]
fn the_clients_of_a_node_that_is_removed_get_all_that_they_have_popped() {
    const JOBS: usize = 200;
    let cluster = Cluster::start_wide(gate::half(), 4, 3);
    ran(&cluster, &["--timeout", "60", "node", "drain", "4", "--wait"]);
    // Neither of these removes it.
    ran(&cluster, &["node", "remove", "4", "--dry-run"]);
    let stale = asked(&cluster, &["node", "remove", "4", "--planned-on", "1"]);
    assert_eq!(stale.status.code(), Some(2), "{}", outside::text(&stale));
    let workers = [4; 16].map(|node| cluster.client(node)).map(|mut client| {
        std::thread::spawn(move || {
            let popped = std::iter::from_fn(|| client.try_command(&[b"BRPOP", b"q", b"0"]).ok());
            popped.inspect(|reply| assert_eq!(reply.items().len(), 2, "{reply:?}")).count()
        })
    });
    let (mut producer, mut pushed) = (cluster.client(1), 0);
    let push = format!("LPUSH q{}", " job".repeat(JOBS));
    let nodes = &*cluster;
    std::thread::scope(|scope| {
        let removal = scope.spawn(|| ran(nodes, &["--timeout", "60", "node", "remove", "4"]));
        while !removal.is_finished() {
            assert!(!producer.line(&push).is_error());
            pushed += JOBS;
        }
    });
    let popped: usize = workers.into_iter().map(|it| it.join().expect("no error")).sum();
    assert!(popped > 0);
    assert_eq!(producer.line("LLEN q").text(), (pushed - popped).to_string());
    assert!(TcpStream::connect(cluster.plain(4)).is_err(), "its clients try another node");
    assert!(!cluster.log_of(4).contains("cut off"), "{}", cluster.log_of(4));
}

#[tokio::test]
async fn a_node_that_has_closed_its_ports_and_is_not_removed_is_told_of() {
    let cluster = Cluster::start_plain(gate::little());
    let admin = Identity::load(&cluster.folder.join("certs"), Role::Admin).expect("an admin's");
    let third = quic::Client::new(cluster.plain(3), &admin, None, None).expect("a client");
    let close = async |node| -> AdminResponse {
        let request = codec::encode(&AdminRequest::Close { node: NodeId(node) });
        codec::decode(&third.request(request, LIMIT).await.expect("an answer")).expect("ours")
    };
    assert!(matches!(close(2).await, AdminResponse::Failed(_)), "another one is meant");
    says(&mut cluster.client(3), "SET k v", "+OK");
    assert_eq!(close(3).await, AdminResponse::Closed);
    eventually("status tells of it", || {
        let status = cluster.ctl(&["status", "--check"]);
        status.status.code() == Some(1) && outside::text(&status).contains("closed its Redis ports")
    });
}

#[test]
fn a_listener_gets_every_message_for_which_it_was_counted() {
    let cluster = Cluster::start_plain(gate::half());
    let (mut publisher, mut listener) = (cluster.client(1), cluster.client(2));
    listener.line("SUBSCRIBE c");
    eventually("it is counted", || publisher.line("PUBLISH c m").text() == "1");
    let (node, mut counted) = (cluster.process(2), 1);
    process::signal(node, Signal::SIGTERM);
    eventually("it has stopped", || {
        counted += usize::from(publisher.line("PUBLISH c m").text() == "1");
        !process::alive(node)
    });
    let heard = std::iter::from_fn(|| listener.read().ok()).count();
    assert!(heard >= counted, "{heard} of {counted}");
}

#[test]
fn a_paused_client_is_let_go_with_its_user_and_with_its_node() {
    let cluster = Cluster::start_plain(gate::little());
    let mut admin = cluster.client(2);
    says(&mut admin, "ACL SETUSER app on nopass ~* +@all", "+OK");
    says(&mut admin, "CLIENT PAUSE 600000 WRITE", "+OK");
    let [mut removed, mut other] = ["app", "default"].map(|user| {
        let mut client = cluster.client(2);
        says(&mut client, &format!("AUTH {user} any"), "+OK");
        client.send(b"PING\r\nSET k v\r\n").expect("taken");
        assert_eq!(next(&mut client), "+PONG");
        client
    });
    says(&mut admin, "ACL DELUSER app", ":1");
    assert!(removed.closed());
    process::signal(cluster.process(2), Signal::SIGTERM);
    assert!(other.closed());
    eventually("it has stopped", || cluster.log_of(2).contains("nobody is served any more"));
    assert!(!cluster.log_of(2).contains("cut off"), "{}", cluster.log_of(2));
    says(&mut cluster.client(1), "GET k", "nil");
}

#[test]
fn a_node_that_still_reads_its_disk_outlives_sighup_and_ends_well_at_sigterm() {
    let cluster = Cluster::start_plain(gate::little());
    let mut command = process::Started::read(cluster.process(1)).command();
    cluster.kill(1);
    // It is read until its writer closes it.
    let slow = cluster.folder.join("node-1/data/identity");
    std::fs::remove_file(&slow).expect("it was there");
    nix::unistd::mkfifo(&slow, Mode::S_IRWXU).expect("a pipe");
    let node =
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("a node starts");
    let mut options = std::fs::OpenOptions::new();
    options.write(true).custom_flags(nix::libc::O_NONBLOCK);
    let _writer = until("it reads", || options.open(&slow).ok());
    process::signal(node.id(), Signal::SIGHUP);
    process::signal(node.id(), Signal::SIGTERM);
    let output = outside::finish(node, PROGRAM, LIMIT);
    assert!(output.status.success(), "{}", outside::text(&output));
}
