//! Clients that wait for a node's room, or take its places.

use std::thread;
use std::time::{Duration, Instant};

use eraft::limits::REQUEST_TIMEOUT;

use crate::cluster::Cluster;
use crate::gate;
use crate::nodes::NODES;
use crate::resp::{Client, request};
use crate::talk::{eventually, next, says, until};

fn info(client: &mut Client, field: &str) -> usize {
    let info = client.line("INFO").text();
    let count = info.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    count.expect("it is told").trim().parse().expect("a number")
}

/// A new connection that has sent this.
fn ask(cluster: &Cluster, node: u16, requests: impl AsRef<[u8]>) -> Client {
    let mut client = cluster.client(node);
    client.send(requests.as_ref()).expect("it listens");
    client
}

/// Two nodes, each with a key of the group that it alone has. The second is killed.
fn with_a_lost_group() -> (Cluster, [(u16, String); 2]) {
    let cluster = Cluster::start_with(gate::little(), &["--replication", "1"]);
    let own: [_; 2] = until("two nodes have a group each", || {
        let own = |node| Some((node, cluster.key_led_by(node)?));
        Vec::from_iter((1..=NODES).filter_map(own)).try_into().ok()
    });
    for (node, key) in &own {
        says(&mut cluster.client(*node), &format!("SET {key} {node}"), "+OK");
    }
    cluster.kill(own[1].0);
    (cluster, own)
}

#[test]
fn readers_of_a_group_that_is_away_leave_room_for_the_others() {
    let (mut cluster, [(here, key), (there, lost)]) = with_a_lost_group();
    // A smaller one would need no room.
    let value = "v".repeat(40_000);
    assert!(cluster.client(here).command(&["SET", &key, &value]).is_ok());
    // A node that has just started expects the largest values of new connections: it has room for seven.
    let began = Instant::now();
    let mut readers =
        Vec::from_iter((0..40).map(|_| ask(&cluster, here, format!("GET {lost}\r\n"))));
    let mut both = ask(&cluster, here, format!("GET {lost}\r\nGET {key}\r\n"));
    assert!(cluster.client(here).line(&format!("GET {key}")).text() == value);
    assert!(began.elapsed() < REQUEST_TIMEOUT, "it has waited for their time-out");
    for reader in readers.iter_mut().chain([&mut both]) {
        assert!(next(reader).starts_with("-CLUSTERDOWN group"));
    }
    assert!(both.read().expect("the second reply").text() == value);

    let mut reader = ask(&cluster, here, format!("GET {lost}\r\n"));
    cluster.revive(there);
    assert_eq!(next(&mut reader), format!("\"{there}\""));
}

#[test]
fn readers_of_a_group_that_is_away_leave_their_places_when_they_give_up() {
    let (cluster, [(here, key), (_, lost)]) = with_a_lost_group();
    let mut readers = Vec::from_iter((0..20).map(|_| cluster.client(here)));
    // From then on they need no room.
    for reader in &mut readers {
        (0..5).for_each(|_| says(reader, &format!("GET {key}"), &format!("\"{here}\"")));
    }
    let began = Instant::now();
    for reader in &mut readers {
        reader.send(format!("GET {lost}\r\n").as_bytes()).expect("it listens");
    }
    // Long enough for the group to count as silent.
    thread::sleep(Duration::from_secs(3));
    drop(readers);
    let mut stays = cluster.client(here);
    eventually("they are gone", || info(&mut stays, "connected_clients") == 1);
    assert!(began.elapsed() < REQUEST_TIMEOUT, "they have stayed until their time-out");
}

/// Clients of node 1 that do not read the value of `large`, until some wait for room.
fn fill_the_room(cluster: &Cluster, watcher: &mut Client) -> Vec<Client> {
    assert!(watcher.command(&["SET", "large", &"x".repeat(8_000_000)]).is_ok());
    let mut holders = Vec::new();
    eventually("the room is full", || {
        holders.push(ask(cluster, 1, "GET large\r\n"));
        thread::sleep(Duration::from_millis(50));
        info(watcher, "clients_waiting_for_memory") > 1
    });
    holders
}

#[test]
fn small_reads_of_new_connections_do_not_wait_for_the_room_of_large_ones() {
    let cluster = Cluster::start_plain(gate::half());
    let mut watcher = cluster.client(1);
    says(&mut watcher, "MSET small 1 other 2", "+OK");
    says(&mut watcher, "RPUSH list 3", "1");
    let mut holders = fill_the_room(&cluster, &mut watcher);
    says(&mut cluster.client(1), "GET small", "1");
    assert_eq!(cluster.client(1).line("MGET other none list").items()[0].text(), "2");
    assert!(info(&mut watcher, "clients_waiting_for_memory") > 1, "the large ones still wait");
    assert_eq!(holders[0].read().expect("it was not let go").text().len(), 8_000_000);
}

#[test]
fn values_of_medium_size_pass_clients_that_stall_within_huge_ones() {
    let cluster = Cluster::start_plain(gate::half());
    let mut watcher = cluster.client(1);
    let mut readers = fill_the_room(&cluster, &mut watcher);
    let waiting = info(&mut watcher, "clients_waiting_for_memory");
    let upload = request(&[b"SET", b"upload", &vec![b'x'; 8_000_000]]);
    // More than sockets hold, so it has got room. So will another, and one goes on without.
    let (most, rest) = upload.split_at(7_999_000);
    let mut writer = ask(&cluster, 1, most);
    let _others = Vec::from_iter((0..4).map(|_| ask(&cluster, 1, &upload[..1_000])));
    eventually("two wait", || info(&mut watcher, "clients_waiting_for_memory") >= waiting + 2);

    let value = "v".repeat(500_000);
    assert!(cluster.client(1).command(&["SET", "page", &value]).is_ok());
    assert!(cluster.client(1).line("GET page").text() == value);
    // Neither has waited until somebody was let go.
    writer.send(rest).expect("it listens");
    assert!(writer.read().expect("a reply").is_ok());
    assert_eq!(readers[0].read().expect("it was not let go").text().len(), 8_000_000);
}

#[test]
fn a_write_that_waits_for_the_room_of_a_read_is_not_done_for_a_client_whose_time_is_out() {
    let cluster = Cluster::start_plain(gate::half());
    let (mut stays, read) = (cluster.client(1), request(&[b"GET", b"large"]));
    let holders = fill_the_room(&cluster, &mut stays);
    let mut goes = ask(&cluster, 1, [read, request(&[b"SET", b"state", b"old"])].concat());
    thread::sleep(Duration::from_secs(1));
    // It keeps the other side open, so that nothing but the node's own care ends its connection.
    goes.send_last(b"").expect("it is open");
    says(&mut stays, "SET state new", "+OK");
    thread::sleep(Duration::from_millis(200));
    drop(holders);
    while goes.read().is_ok() {}
    says(&mut stays, "GET state", "new");
}
