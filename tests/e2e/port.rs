//! Free ports on loopback, each given again only after all others. All lie below the range that the kernel gives to
//! outgoing connections, so that a client's own port never takes a server's place.
//!
//! The kernel's tables are read for it. A socket that is bound to find out would go into every program that another
//! test starts in that moment, and the port stay taken until that program has begun.

use std::collections::BTreeSet;
use std::fs;
use std::sync::Mutex;

const FIRST: u16 = 11_000;
const LAST: u16 = 29_000;
/// Ports of one dev cluster lie in blocks of this size (plain and QUIC; cluster, 1000 above; HTTP, 500 above), which
/// divides 500.
const BLOCK: u16 = 10;

/// Blocks that are not given again so soon: more than are in use at a time, and less than half of those that never
/// overlap, so that two at any distance are free.
const REMEMBERED: usize = 20;

static USED: Mutex<Vec<u16>> = Mutex::new(Vec::new());

/// The ports of one dev cluster.
#[derive(Clone, Copy)]
pub(crate) struct Ports {
    /// The first plain port, and the first QUIC port.
    pub(crate) redis: u16,
    /// The first HTTP port.
    pub(crate) http: u16,
}

/// Takes the ports of a dev cluster of at most `BLOCK` nodes.
pub(crate) fn dev() -> Ports {
    let redis = take(&[0]);
    Ports { redis, http: redis + 500 }
}

/// One free port, TCP and UDP.
pub(crate) fn one() -> u16 {
    dev().redis
}

/// The first port of a program that takes a dev cluster's ports there, and others 100 above.
pub(crate) fn with_more_100_above() -> u16 {
    take(&[0, 100])
}

/// Takes a block at a free port and at each of these distances from it, with what lies 500 and 1000 above.
fn take(distances: &[u16]) -> u16 {
    let mut used = USED.lock().unwrap_or_else(|broken| broken.into_inner());
    choose(&mut used, &bound(), first_of(std::process::id()), distances)
        .unwrap_or_else(|| panic!("no free ports between {FIRST} and {LAST}"))
}

/// Where a process begins. Two that are started together would both find a port free, so theirs lie far apart.
fn first_of(process: u32) -> u16 {
    let (stretch, block) = (process % 11, process / 11 % 49);
    FIRST + stretch as u16 * 1500 + block as u16 * BLOCK
}

fn choose(
    used: &mut Vec<u16>,
    bound: &BTreeSet<u16>,
    first: u16,
    distances: &[u16],
) -> Option<u16> {
    let old = used.len().saturating_sub(REMEMBERED);
    used.drain(..old);
    let is_free = |block: u16| {
        // Blocks 500 apart and 1000 apart never overlap if their numbers within a thousand differ.
        (block - FIRST) % 1500 < 500
            && !used.iter().any(|u| u % 500 == block % 500)
            && (0..BLOCK)
                .all(|i| [0, 500, 1000].iter().all(|far| !bound.contains(&(block + far + i))))
    };
    // Onward: a long test whose node is down at this moment will want its ports back.
    let mut base = used.last().copied().unwrap_or(first);
    for _ in 0..4000 {
        base += BLOCK;
        if base + 1100 + BLOCK >= LAST {
            base = FIRST;
        }
        if distances.iter().all(|distance| is_free(base + distance)) {
            used.extend(distances.iter().map(|distance| base + distance));
            return Some(base);
        }
    }
    None
}

/// The local ports of all sockets, except of connections that only wait for late packets: they are in nobody's way.
fn bound() -> BTreeSet<u16> {
    const TIME_WAIT: &str = "06";
    let mut ports = BTreeSet::new();
    let read = |table: &str| fs::read_to_string(format!("/proc/self/net/{table}"));
    let mut tables: Vec<String> =
        ["tcp", "udp"].map(|table| read(table).expect("a table of sockets")).into();
    // Without IPv6 there are no tables of it.
    tables.extend(["tcp6", "udp6"].into_iter().filter_map(|table| read(table).ok()));
    for text in tables {
        for line in text.lines().skip(1) {
            let mut words = line.split_whitespace().skip(1);
            let (local, state) =
                (words.next().expect("an address"), words.nth(1).expect("a state"));
            let port = local.rsplit(':').next().and_then(|port| u16::from_str_radix(port, 16).ok());
            if state != TIME_WAIT {
                ports.insert(port.expect("a port"));
            }
        }
    }
    ports
}

#[test]
fn a_bound_port_is_seen() {
    let tcp = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let udp = std::net::UdpSocket::bind("127.0.0.1:0").expect("a port");
    for address in [tcp.local_addr(), udp.local_addr()] {
        let port = address.expect("an address").port();
        // A socket that closes while a table is read hides the line of another.
        crate::talk::eventually("it is seen", || bound().contains(&port));
    }
}

#[test]
fn ports_that_nobody_listens_at_are_not_given_again_in_a_whole_run() {
    let (mut used, mut given) = (Vec::new(), BTreeSet::new());
    for _ in 0..500 {
        let base = choose(&mut used, &BTreeSet::new(), FIRST + 9_000, &[0]).expect("a free block");
        assert!([0, 500, 1000].iter().all(|far| given.insert(base + far)), "{base}");
    }
}

#[test]
fn there_are_always_more() {
    let (mut used, bound) = (Vec::new(), BTreeSet::new());
    for _ in 0..200 {
        for distances in [&[0][..], &[0, 100], &[0]] {
            let before = used.clone();
            let base = choose(&mut used, &bound, FIRST, distances).expect("a free block");
            let mut taken = distances.iter().map(|distance| (base + distance) % 500);
            let newest = &before[before.len().saturating_sub(REMEMBERED)..];
            assert!(taken.all(|block| newest.iter().all(|other| other % 500 != block)));
        }
    }
}

#[test]
fn processes_that_are_started_together_begin_at_different_ports() {
    let first = |process| choose(&mut Vec::new(), &BTreeSet::new(), first_of(process), &[0]);
    assert_eq!(BTreeSet::from_iter((7_000..7_500).map(first)).len(), 500);
}
