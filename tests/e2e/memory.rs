//! Nodes with little memory bear many clients with large values: who finds no room waits, and nobody is refused.
//!
//! The limit is a real one: a control group, beyond which the system kills. With `ERAFT_FULL=1` as many clients with
//! values as large as are promised, for as many minutes as `ERAFT_MINUTES` says.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use eraft::rdb::{Kind, Writer, byte_of, sealed, version_of};

use crate::cluster::Cluster;
use crate::gate;
use crate::nodes::NODES;
use crate::outside;
use crate::process::{peak_bytes, resident_bytes};
use crate::reply::Reply;
use crate::resp::{Client, request};
use crate::scale;

const MIB: u64 = 1024 * 1024;
/// What a node is promised to get on with.
const NODE_BYTES: u64 = 512 * MIB;

/// A control group of our own within that of this process, with a limit on memory.
struct Group(PathBuf);

impl Group {
    /// Makes one for a test, if that is allowed here.
    fn make(test: &str, bytes: u64) -> Option<Group> {
        let own = fs::read_to_string("/proc/self/cgroup").ok()?;
        let place =
            own.lines().find_map(|line| match line.splitn(3, ':').collect::<Vec<_>>()[..] {
                [_, "memory", path] => {
                    Some(("/sys/fs/cgroup/memory", path, "memory.limit_in_bytes"))
                }
                ["0", "", path] if !own.contains(":memory:") => {
                    Some(("/sys/fs/cgroup", path, "memory.max"))
                }
                _ => None,
            });
        let (mount, path, limit) = place?;
        let name = format!("eraft-e2e-{}-{test}", std::process::id());
        let group = Group(Path::new(&format!("{mount}{path}")).join(name));
        fs::create_dir(&group.0).ok()?;
        fs::write(group.0.join(limit), bytes.to_string()).ok()?;
        Some(group)
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        let deadline = Instant::now() + Duration::from_secs(5);
        // Its processes have ended, which the system may notice a moment later.
        while fs::remove_dir(&self.0).is_err() && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(20));
        }
    }
}

/// A cluster whose nodes have as much memory as they are promised to get on with, and no more.
struct Small {
    /// Goes first: the group can go only when it is empty.
    cluster: Cluster,
    _group: Group,
}

impl Small {
    /// `None`, and said so, where that cannot be made.
    fn start(test: &str) -> Option<Small> {
        let Some(group) = Group::make(test, NODE_BYTES * u64::from(NODES)) else {
            outside::skipped("control group for memory that may be made here (as root)");
            return None;
        };
        let enter = format!("echo $$ > '{}'", group.0.join("cgroup.procs").display());
        Some(Small { cluster: Cluster::start_after(gate::whole(), &enter, &[]), _group: group })
    }

    /// No node has ever had more.
    fn check(&self, what: &str) {
        let peak = |node| peak_bytes(self.cluster.process(node)) / MIB;
        let peaks: Vec<u64> = (1..=NODES).map(peak).collect();
        outside::say(&format!("\n{what}, peaks {peaks:?} MiB"));
        assert!(peaks.iter().all(|peak| peak * MIB < NODE_BYTES), "{peaks:?} MiB");
    }
}

fn field(client: &mut Client, section: &str, name: &str) -> u64 {
    let info = client.command(&["INFO", section]).text();
    let value = info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    value
        .and_then(|value| value.trim().parse().ok())
        .unwrap_or_else(|| panic!("no {name} in {info}"))
}

#[test]
fn small_nodes_bear_many_clients_with_large_values() {
    let Some(small) = Small::start("values") else { return };
    let cluster = &small.cluster;
    for node in 1..=NODES {
        // Each has found its part of the limit by itself.
        let limit = field(&mut cluster.client(node), "memory", "memory_limit");
        assert_eq!(limit, NODE_BYTES, "node {node}");
    }
    let (clients, bytes) = scale::pick((48, 8_000_000), (48, 2_000_000));
    let minutes: u64 =
        std::env::var("ERAFT_MINUTES").ok().and_then(|text| text.parse().ok()).unwrap_or(10);
    let until = Instant::now() + scale::pick(Duration::from_secs(60 * minutes), Duration::ZERO);
    // The usual time-out of clients is 30 s or more. How long so many large values take is up to the disk.
    let patience = scale::pick(Duration::from_secs(300), Duration::from_secs(30));
    let value = vec![b'v'; bytes];
    let (written, longest) = (AtomicU64::new(0), AtomicU64::new(0));
    thread::scope(|scope| {
        for number in 0..clients {
            let (cluster, value, written, longest) = (&cluster, &value, &written, &longest);
            scope.spawn(move || {
                let node = number as u16 % NODES + 1;
                let address = if number % 2 == 0 { cluster.plain(1) } else { cluster.plain(node) };
                let mut client = Client::connect_with(&address, patience)
                    .expect("a living node accepts connections");
                for round in 0.. {
                    let key = format!("memory:{number}:{}", round % 5);
                    let begun = Instant::now();
                    client.send(&request(&[b"SET", key.as_bytes(), value])).expect("it is taken");
                    let reply = client.read().expect("an answer");
                    assert!(reply.is_ok(), "{key}: {reply}");
                    longest.fetch_max(begun.elapsed().as_millis() as u64, Ordering::Relaxed);
                    written.fetch_add(1, Ordering::Relaxed);
                    if Instant::now() >= until {
                        return;
                    }
                }
            });
        }
    });
    small.check(&format!("{written:?} values of {bytes} bytes, the longest wait {longest:?} ms"));
}

#[test]
fn small_nodes_bring_large_values_to_many_clients() {
    let Some(small) = Small::start("answers") else { return };
    let cluster = &small.cluster;
    let value = vec![b'v'; 8_000_000];
    let reply = cluster.client(1).try_command(&[b"SET", b"large", &value]).expect("a reply");
    assert!(reply.is_ok(), "{reply}");
    let (clients, rounds) = scale::pick((200, 50), (60, 2));
    thread::scope(|scope| {
        for number in 0..clients {
            let mut client = cluster.client(number % NODES + 1);
            scope.spawn(move || {
                for _ in 0..rounds {
                    let Reply::Bulk(found) = client.command(&["GET", "large"]) else {
                        panic!("no value for client {number}");
                    };
                    assert_eq!(found.len(), 8_000_000);
                }
            });
        }
    });
    small.check(&format!("large values to {clients} clients"));
}

#[test]
fn small_nodes_tell_long_lists_to_several_clients() {
    let Some(small) = Small::start("lists") else { return };
    let cluster = &small.cluster;
    // Beyond what goes as one reply; at full size beyond what a node has.
    let (elements, clients) = scale::pick((400, 12), (40, 4));
    let element = |number: usize| {
        let mut element = vec![b'e'; 2_000_000];
        element[..8].copy_from_slice(&number.to_be_bytes());
        element
    };
    let mut writer = cluster.client(1);
    for number in 0..elements {
        let pushed = writer.try_command(&[b"RPUSH", b"long", &element(number)]).expect("a reply");
        assert_eq!(pushed, Reply::Integer(number as i64 + 1));
    }
    thread::scope(|scope| {
        for number in 0..clients {
            let mut client = cluster.client(number % NODES + 1);
            scope.spawn(move || {
                let Reply::Array(list) = client.command(&["LRANGE", "long", "0", "-1"]) else {
                    panic!("no list for client {number}");
                };
                assert_eq!(list.len(), elements);
                for (number, found) in list.into_iter().enumerate() {
                    assert!(found == Reply::Bulk(element(number)), "element {number} is another");
                }
                assert_eq!(client.command(&["LLEN", "long"]), Reply::Integer(elements as i64));
            });
        }
    });
    small.check(&format!("{elements} elements to {clients} clients"));
}

#[test]
fn large_transactions_wait_for_each_other() {
    const COMMANDS: usize = 1_000;
    let Some(small) = Small::start("transactions") else { return };
    let cluster = &small.cluster;
    let push = request(&[b"RPUSH", b"list", &[b'x'; 12_000]]);
    let open = || {
        let mut client = cluster.client(1);
        client.send(&[request(&[b"MULTI"]), push.repeat(COMMANDS)].concat()).expect("taken");
        (0..=COMMANDS).for_each(|_| assert!(!client.read().expect("a reply").is_error()));
        client
    };
    // Two have room, and one at a time goes on without.
    let mut first = [open(), open(), open()];
    thread::scope(|scope| {
        let last = scope.spawn(open);
        let mut observer = cluster.client(1);
        while field(&mut observer, "memory", "clients_waiting_for_memory") == 0 {
            assert!(!last.is_finished(), "it has not waited");
            thread::sleep(Duration::from_millis(10));
        }
        first.iter_mut().for_each(|client| assert!(client.command(&["DISCARD"]).is_ok()));
        let done = last.join().expect("it goes on").command(&["EXEC"]);
        assert!(matches!(done, Reply::Array(replies) if replies.len() == COMMANDS));
    });
}

/// A dump of 600 KB: a stream whose one entry has 26 million fields and values, each "1".
fn dump_of_many_fields() -> Vec<u8> {
    // LZF: the last byte again, 264 times. In a list pack the number 1 is two such bytes.
    const AGAIN: [u8; 3] = [0xe0, 0xff, 0];
    const TIMES: u32 = 200_000;
    let (bytes, fields) = (33 + 264 * TIMES, 1 + 66 * TIMES);
    // One entry, none deleted, no fields of the node, its end; no flags, the node's id.
    let numbers = [1, 0, 0, 0, 0, 0, 0].map(|number| [number, 1]).concat();
    let head = [
        &bytes.to_le_bytes()[..],
        &[0xff; 2],
        &numbers,
        &[0xf3],
        &fields.to_le_bytes(),
        &[5, 1, 1, 1, 1],
    ]
    .concat();
    let packed = [&[29][..], &head, &AGAIN.repeat(TIMES as usize), &[2, 0, 1, 0xff]].concat();
    let mut writer = Writer::default();
    writer.bytes.push(byte_of(Kind::Stream));
    writer.number(1);
    writer.text(&1_u128.to_be_bytes());
    writer.bytes.push(0xc3);
    writer.number(packed.len() as u64);
    writer.number(bytes.into());
    writer.bytes.extend(packed);
    sealed(writer.bytes, version_of(Kind::Stream))
}

#[test]
fn small_nodes_bear_a_dump_that_unpacks_to_millions_of_fields() {
    let Some(small) = Small::start("dump") else { return };
    let mut client = small.cluster.client(1);
    let reply = client.try_command(&[b"RESTORE", b"stream", b"0", &dump_of_many_fields()]);
    let reply = reply.expect("a reply").to_string();
    assert!(reply.contains("too large to be restored"), "{reply}");
    small.check("a dump of many fields");
}

#[test]
fn a_node_that_is_given_much_caches_much_until_it_is_flushed() {
    let cluster = Cluster::start_with(gate::whole(), &["--memory", "4GiB"]);
    let (mut client, process) = (cluster.client(1), cluster.process(1));
    for hundred in 0..1_500 {
        let set = |key| request(&[b"SET", format!("{hundred}:{key}").as_bytes(), &[7; 4_000]]);
        client.send(&Vec::from_iter((0..100).flat_map(set))).expect("it is taken");
        (0..100).for_each(|_| assert!(!client.read().expect("an answer").is_error()));
    }
    let full = resident_bytes(process);
    assert!(full > 150_000 * 4_000, "{} MiB", full / MIB);
    assert!(!client.line("FLUSHALL").is_error());
    let deadline = Instant::now() + Duration::from_secs(120);
    while resident_bytes(process) > full / 2 {
        assert!(Instant::now() < deadline, "{} of {full} bytes stay", resident_bytes(process));
        thread::sleep(Duration::from_millis(200));
    }
}

#[test]
fn metrics_that_nobody_reads_take_no_memory() {
    let cluster = Cluster::start();
    let mut client = cluster.client(1);
    let process = cluster.process(1);
    let pipeline = request(&[b"PING"]).repeat(1_000);
    let mut ping = |commands: usize| {
        for _ in 0..commands / 1_000 {
            client.send(&pipeline).expect("it is taken");
            for _ in 0..1_000 {
                assert!(!client.read().expect("an answer").is_error());
            }
        }
    };
    ping(100_000);
    // A sample that waits to be counted would take some 17 bytes.
    let commands = scale::pick(10_000_000, 1_000_000);
    let before = resident_bytes(process);
    ping(commands);
    let grown = resident_bytes(process).saturating_sub(before);
    assert!(grown < 5_000_000, "{grown} bytes more after {commands} commands");
}

#[test]
fn small_nodes_bear_many_clients_that_list_all_keys() {
    const KEYS: usize = 40_000;
    const CLIENTS: u32 = 30;
    let Some(small) = Small::start("keys") else { return };
    let mut writer = small.cluster.client(1);
    for first in (0..KEYS).step_by(1_000) {
        let pairs =
            String::from_iter((first..first + 1_000).map(|key| format!(" {{a}}{key:0500} v")));
        assert!(writer.line(&format!("MSET{pairs}")).is_ok());
    }
    let slot = writer.line("CLUSTER KEYSLOT a").integer();
    for command in ["KEYS *", &format!("CLUSTER GETKEYSINSLOT {slot} {KEYS}")] {
        thread::scope(|scope| {
            for _ in 0..CLIENTS {
                let mut client = small.cluster.client(2);
                scope.spawn(move || assert_eq!(client.line(command).items().len(), KEYS));
            }
        });
        small.check(&format!("{CLIENTS} times 20 MB for {command}"));
    }
    writer.line("MULTI");
    (0..6).for_each(|_| _ = writer.line(&format!("CLUSTER GETKEYSINSLOT {slot} {KEYS}")));
    writer.line("CLIENT SETNAME last");
    let replies = writer.line("EXEC");
    let [lists @ .., _, refused, named] = replies.items() else { panic!("too few replies") };
    assert!(lists.iter().map(|list| list.items().len()).eq([KEYS; 4]));
    assert!(refused.is_error() && refused.text().contains("too large") && named.is_ok());
}
