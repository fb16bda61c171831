//! Links between nodes that break, and nodes that are elsewhere than they were.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use crate::by_hand::{ByHand, Given};
use crate::cluster::Cluster;
use crate::gate;
use crate::nodes::NODES;
use crate::outside;
use crate::port;
use crate::reply::Reply;
use crate::resp::{Client, request};
use crate::status::{Group, Replica, Status};
use crate::stop::Stop;
use crate::talk::{LIMIT, eventually, until};

/// Where others believe a node to be.
const STAND_IN: &str = "127.0.0.3";
/// How long a socket waits before it looks whether it is still wanted.
const LOOK: Duration = Duration::from_millis(100);
/// For elections and for catching up.
const WHOLE: Duration = Duration::from_secs(20);

/// Passes datagrams on, from `STAND_IN` to this machine's usual address: whoever dials that node is
/// here.
struct Link {
    broken: Arc<AtomicBool>,
    over: Arc<AtomicBool>,
    sizes: Arc<Sizes>,
}

/// Of the datagrams towards the node, bytes.
struct Sizes {
    /// Larger ones are lost without a word.
    carried: AtomicUsize,
    /// All that came in those of more than Ethernet carries, lost or not.
    jumbo: AtomicUsize,
}

impl Link {
    /// To the node on this port. While it is broken, nothing is heard of the one on the other port.
    /// Each byte towards it takes so long.
    fn start(port: u16, other: u16, per_byte: Duration) -> Link {
        let sizes = Arc::new(Sizes { carried: usize::MAX.into(), jumbo: 0.into() });
        let link = Link { broken: Arc::default(), over: Arc::default(), sizes: sizes.clone() };
        let socket = Arc::new(UdpSocket::bind((STAND_IN, port)).expect("a free port"));
        socket.set_read_timeout(Some(LOOK)).expect("a time-out can be set");
        let (broken, over) = (link.broken.clone(), link.over.clone());
        thread::spawn(move || {
            let mut known: BTreeMap<SocketAddr, Arc<UdpSocket>> = BTreeMap::new();
            let mut bytes = [0; 65_536];
            while !over.load(Relaxed) {
                let Ok((length, from)) = socket.recv_from(&mut bytes) else { continue };
                sizes.jumbo.fetch_add(if length > 1_500 { length } else { 0 }, Relaxed);
                if length > sizes.carried.load(Relaxed) {
                    continue;
                }
                let way = known.entry(from).or_insert_with(|| {
                    let way = Arc::new(connected(port).expect("a socket"));
                    let broken = broken.clone();
                    let (back, over, ours) = (socket.clone(), over.clone(), way.clone());
                    let is_cut = move || from.port() == other && broken.load(Relaxed);
                    thread::spawn(move || bring_back(&ours, &back, from, &over, is_cut));
                    way
                });
                if from.port() != other || !broken.load(Relaxed) {
                    // Lost: as on any link.
                    let _ = way.send(&bytes[..length]);
                    thread::sleep(per_byte * length as u32);
                }
            }
        });
        link
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.over.store(true, Relaxed);
    }
}

fn connected(port: u16) -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind((STAND_IN, 0))?;
    socket.set_read_timeout(Some(LOOK))?;
    socket.connect(("127.0.0.1", port))?;
    Ok(socket)
}

fn bring_back(
    way: &UdpSocket,
    back: &UdpSocket,
    to: SocketAddr,
    over: &AtomicBool,
    is_cut: impl Fn() -> bool,
) {
    let mut bytes = [0; 65_536];
    while !over.load(Relaxed) {
        if let Ok(length) = way.recv(&mut bytes)
            && !is_cut()
        {
            let _ = back.send_to(&bytes[..length], to);
        }
    }
}

/// A cluster in which the link between nodes 1 and 2 can break, and one of them leads the keys' group.
struct Breakable {
    cluster: ByHand,
    /// Both ways: a node that is not dialed knocks.
    links: [Link; 2],
    leader: u16,
}

impl Breakable {
    fn start() -> Self {
        let given = Given { advertise: Some(STAND_IN.into()), ..Given::default() };
        let (permit, ports) = (gate::little().steady(), port::dev());
        let links =
            [0, 1].map(|at| Link::start(ports.redis + at, ports.redis + 1 - at, Duration::ZERO));
        let given = BTreeMap::from([(1, given.clone()), (2, given)]);
        let cluster = ByHand::start_at(permit, ports, given);
        let lead_one_each = |status: &Status| {
            [1, 2].iter().all(|node| status.data_groups().any(|group| group.leader == Some(*node)))
        };
        let status = cluster.wait_for_status("1 and 2 lead a group each", WHOLE, lead_one_each);
        Self { cluster, links, leader: status.group(1).leader.expect("it is led") }
    }

    fn set_broken(&self, is_broken: bool) {
        self.links.iter().for_each(|link| link.broken.store(is_broken, Relaxed));
    }

    /// The clients of the other node were on a detour all the time.
    fn heal(self) {
        let status = self.cluster.status();
        let group = status.group(1);
        let is_behind = |one: &Replica| one.node == 3 - self.leader && one.applied < group.commit();
        let was_cut_off = group.leader == Some(self.leader) && group.replicas.iter().any(is_behind);
        assert!(was_cut_off || self.cluster.had_slow_disk(), "{status:?}");
        self.set_broken(false);
        self.cluster.wait_until_whole(WHOLE);
    }
}

#[test]
fn the_cluster_port_of_a_node_that_is_cut_off_from_the_leader_finds_a_way() {
    let breakable = Breakable::start();
    breakable.set_broken(true);
    let mut client = breakable.cluster.cluster_client(3 - breakable.leader);
    until("it has lost the leader, and serves", || client.line("SET k v").is_ok().then_some(()));
    breakable.heal();
}

#[test]
fn with_one_broken_link_every_key_is_reached_through_every_node() {
    let breakable = Breakable::start();
    let cluster = &breakable.cluster;
    let keys: Vec<String> = (0..16).map(|n| format!("link:{n}")).collect();

    breakable.set_broken(true);
    let mut clients = [1, 2].map(|node| cluster.client(node));
    let begun = Instant::now();
    let (mut rounds, mut slowest) = (0, Duration::ZERO);
    // Until well after both have given up the connection.
    while begun.elapsed() < Duration::from_secs(8) {
        rounds += 1;
        for (which, client) in clients.iter_mut().enumerate() {
            for key in &keys {
                let asked = Instant::now();
                let reply = client.command(&["INCR", key]);
                let wanted = 2 * rounds - 1 + which as i64;
                assert_eq!(reply, Reply::Integer(wanted), "through node {}", which + 1);
                slowest = slowest.max(asked.elapsed());
            }
        }
        thread::sleep(Duration::from_millis(20));
    }
    println!("{rounds} rounds over a broken link, the slowest command took {slowest:?}");
    assert!(slowest < Duration::from_secs(5), "{slowest:?}");
    // It is known by now: nobody waits any more.
    for client in &mut clients {
        let asked = Instant::now();
        for key in &keys {
            assert_eq!(client.command(&["GET", key]).text(), (2 * rounds).to_string());
        }
        assert!(asked.elapsed() < Duration::from_secs(1), "{:?}", asked.elapsed());
    }
    // Workers wait for longer than a request may take, while others go the same way.
    let queues = ["jobs:1", "jobs:2"];
    let mut workers = [1, 2].map(|node| cluster.client(node));
    for (worker, queue) in workers.iter_mut().zip(queues) {
        worker.send(&request(&[b"BLPOP", queue.as_bytes(), b"0"])).expect("sent");
    }
    thread::sleep(eraft::limits::REQUEST_TIMEOUT + Duration::from_millis(500));
    for ((client, worker), queue) in clients.iter_mut().zip(&mut workers).zip(queues) {
        assert_eq!(client.command(&["RPUSH", queue, "job"]), Reply::Integer(1));
        assert_eq!(worker.read().expect("it is woken").items()[1].text(), "job");
    }
    breakable.heal();
}

#[test]
fn messages_go_round_a_broken_link_once_and_in_their_order() {
    let breakable = Breakable::start();
    let [mut client, mut listener] =
        [breakable.leader, 3 - breakable.leader].map(|node| breakable.cluster.client(node));
    let mut unlucky = breakable.cluster.client(3 - breakable.leader);
    assert!(client.line("CONFIG SET notify-keyspace-events E$").is_ok());
    listener.line("SUBSCRIBE set");
    listener.line("SUBSCRIBE __keyevent@0__:set");
    unlucky.line("PSUBSCRIBE early*");
    assert_eq!(client.line("PUBLISH unheard x"), Reply::Integer(0));
    let is_counted = |client: &mut Client, channel: &str| {
        let mut counted = breakable.cluster.client(3 - breakable.leader);
        counted.line(&format!("SUBSCRIBE {channel}"));
        let publish = format!("PUBLISH {channel} x");
        eventually("it is counted", || client.line(&publish) == Reply::Integer(1));
        assert_eq!(counted.read().expect("a message").items()[2].text(), "x");
    };
    let mut heard = || listener.read().ok().map(|message| message.items()[2].text());

    breakable.set_broken(true);
    client.line("PUBLISH early x");
    assert!(unlucky.closed(), "it has missed that, and is told by way of the third");
    is_counted(&mut client, "bridged");
    assert_eq!(client.line("PUBSUB NUMSUB set").items()[1], Reply::Integer(1));
    assert!(client.line("CLIENT LIST TYPE pubsub").text().contains(" sub=2 "));
    for (line, message) in [
        ("PUBLISH set plain", "plain"),
        ("EVAL redis.call('publish','set','scripted') 0", "scripted"),
        ("SET event v", "event"),
    ] {
        client.line(line);
        assert_eq!(heard().as_deref(), Some(message));
    }
    let (stop, mut sent) = (Stop::new(), 0);
    thread::scope(|scope| {
        let _stops = stop.at_end();
        scope.spawn(|| {
            while !stop.told() {
                sent += 1;
                client.line(&format!("PUBLISH set {sent}"));
            }
        });
        breakable.set_broken(false);
        for (node, other) in [(1, 2), (2, 1)] {
            let connected = format!("eraft_peer_connected{{peer=\"{other}\"}} 1");
            let page = || breakable.cluster.http_get(node, "/metrics").1;
            eventually("the link stands", || page().contains(&connected));
        }
    });
    sent += 1;
    client.line(&format!("PUBLISH set {sent}"));
    // Those under way may be lost: then it is let go, and hears none behind them.
    let numbers = Vec::from_iter((1..=sent).map_while(|_| heard()?.parse::<u64>().ok()));
    assert!(numbers.iter().copied().eq(1..=numbers.len() as u64), "of {sent}: {numbers:?}");
    assert!(numbers.len() as u64 == sent || listener.closed());
    is_counted(&mut client, "mended");
}

#[test]
fn a_value_that_takes_seconds_to_reach_the_followers_costs_no_lead() {
    let given = Given { advertise: Some(STAND_IN.into()), ..Given::default() };
    let (permit, ports) = (gate::half().steady(), port::dev());
    let _links = [1, 2].map(|at| Link::start(ports.redis + at, 0, Duration::from_nanos(600)));
    let cluster = ByHand::start_at(permit, ports, BTreeMap::from([(2, given.clone()), (3, given)]));
    let status = cluster.wait_for_status("node 1 leads", WHOLE, |status| {
        status.data_groups().any(|group| group.leader == Some(1))
    });
    let key = cluster.key_led_by(1).expect("it answers for something");
    let reply = cluster.client(1).command(&["SET", &key, &"v".repeat(4 << 20)]);
    assert!(reply.is_ok(), "{reply}");
    let after = cluster.status();
    let term = |group: &Group| group.replicas.iter().map(|replica| replica.term).max();
    let is_kept =
        |group: &Group| group.leader != Some(1) || term(after.group(group.id)) == term(group);
    assert!(cluster.had_slow_disk() || status.data_groups().all(is_kept), "{status:?}\n{after:?}");
}

/// A cluster in which node 1 leads the keys, and each byte towards node 2 takes so long.
fn with_thin_link(per_byte: Duration) -> (Link, ByHand) {
    let given = Given { advertise: Some(STAND_IN.into()), ..Given::default() };
    let (permit, ports) = (gate::half().steady(), port::dev());
    let link = Link::start(ports.redis + 1, 0, per_byte);
    let cluster = ByHand::start_at(permit, ports, BTreeMap::from([(2, given)]));
    let output = cluster.ctl(&["leader", "transfer", "1", "1"]);
    assert!(output.status.success(), "{}", outside::text(&output));
    (link, cluster)
}

#[test]
fn clients_of_a_node_are_answered_while_its_link_is_too_thin_for_the_entries() {
    let (_link, cluster) = with_thin_link(Duration::from_nanos(200));
    let (mut writer, mut reader) = (cluster.client(1), cluster.client(2));
    let value = "v".repeat(128 << 10);
    // More than ten seconds of that link, and faster than it however long a sync takes.
    for keys in 0..40 {
        let set = |key| request(&[b"SET", format!("{keys}:{key}").as_bytes(), value.as_bytes()]);
        writer.send(&Vec::from_iter((0..10).flat_map(set))).expect("it reads");
        (0..10).for_each(|_| assert!(writer.read().expect("a reply").is_ok()));
    }
    let begun = Instant::now();
    (1..=10).for_each(|count| assert_eq!(reader.line("INCR count"), Reply::Integer(count)));
    let status = cluster.status();
    let group = status.group(1);
    let is_behind = group.replicas.iter().any(|one| one.applied + 20 < group.commit());
    assert!(is_behind, "they came behind the entries, after {:?}: {status:?}", begun.elapsed());
}

#[test]
fn large_replies_are_waited_for_while_they_cross_a_thin_link() {
    let (_link, cluster) = with_thin_link(Duration::from_nanos(400));
    // Its entry is small. Together the replies take longer than a command may.
    let last = 4 << 20;
    cluster.client(1).command(&["SETRANGE", "k", &last.to_string(), "v"]);
    thread::scope(|scope| {
        for _ in 0..6 {
            let mut client = Client::connect_with(&cluster.plain(2), LIMIT).expect("it listens");
            scope.spawn(move || {
                let text = client.line("GET k").text();
                assert!(text.len() == last + 1, "{text:.200}");
            });
        }
    });
}

#[test]
fn packets_grow_with_what_a_link_carries_and_shrink_with_it() {
    let (link, cluster) = with_thin_link(Duration::ZERO);
    // It fits the link's socket: after losses quinn sends small packets for a minute.
    let (mut client, value) = (cluster.client(2), "v".repeat(80_000));
    assert!(client.command(&["SET", "k", &value]).is_ok());
    let mut jumbo_of_a_read = || {
        link.sizes.jumbo.store(0, Relaxed);
        assert!(client.line("GET k").text() == value);
        link.sizes.jumbo.load(Relaxed)
    };
    eventually("packets have grown", || (0..10).all(|_| jumbo_of_a_read() > value.len() / 2));
    link.sizes.carried.store(1_200, Relaxed);
    eventually("they have shrunk", || jumbo_of_a_read() == 0);
}

#[test]
fn nodes_that_have_moved_are_found_again() {
    let mut cluster = ByHand::start(gate::little(), BTreeMap::new());
    assert!(cluster.client(1).command(&["SET", "moved", "1"]).is_ok());
    // The highest id is dialed by the others, who know nothing of its new address.
    cluster.kill(3);
    cluster.move_to(3, port::one());
    cluster.run(3);
    cluster.wait_until_whole(WHOLE);

    // All at once: what every one of them remembers is wrong, but not what it is told now.
    for node in 1..=NODES {
        cluster.kill(node);
        cluster.move_to(node, port::one());
    }
    for node in 1..=NODES {
        cluster.run(node);
    }
    cluster.wait_until_whole(WHOLE);
    assert_eq!(cluster.client(3).command(&["GET", "moved"]).text(), "1");
}

#[test]
fn silent_clients_are_asked_whether_they_are_still_there() {
    let cluster = Cluster::shared();
    let client = TcpStream::connect(cluster.plain(1)).expect("it accepts connections");
    let own = client.local_addr().expect("an address").port();
    let [from, to] = [cluster.ports.redis, own].map(|port| format!("0100007F:{port:04X}"));
    let deadline = Instant::now() + Duration::from_secs(5);
    loop {
        let table = fs::read_to_string("/proc/net/tcp").expect("a table of sockets");
        let words = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
        let ours = words.filter(|words| words[1..3] == [&from, &to]).map(|words| words[5]);
        // The second kind of timer is that of keep-alive probes
        // (`Documentation/networking/proc_net_tcp.rst`).
        if ours.into_iter().any(|timer| timer.starts_with("02:")) {
            return;
        }
        assert!(Instant::now() < deadline, "no timer runs for a silent client:\n{table}");
        thread::sleep(Duration::from_millis(20));
    }
}
