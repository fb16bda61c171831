//! The disk fills up under a running cluster: writes are refused in words, nothing acknowledged is
//! lost, and when there is room again it goes on. What is deleted makes room.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use eraft::limits::DISK_RESERVE_BYTES;
use eraft::store::home::free_bytes;

use crate::cluster::Cluster;
use crate::gate;
use crate::mount::Mount;
use crate::newcomer::{asked, ran};
use crate::nodes::{NODES, Nodes};
use crate::outside;
use crate::reply::Reply;
use crate::resp::{Client, request, slot};
use crate::scale;
use crate::talk::{LIMIT, eventually, says, until};
use crate::tracking::Cache;

const MIB: u32 = 3072;
const SMALL_MIB: u32 = 640;

#[test]
fn a_full_disk_refuses_writes_and_recovers() {
    let permit = gate::half();
    let Some(mount) = Mount::memory(MIB, "rw") else {
        return;
    };
    let mut cluster = Cluster::start_in(permit, mount.path());
    let mut acknowledged = Vec::new();
    for n in 0..50 {
        assert!(write(&cluster.plain(1), n).expect("a reply").is_ok());
        acknowledged.push(n);
    }

    // Take all the room that is left.
    let ballast = mount.path().join("ballast");
    let file = std::fs::File::create(&ballast).expect("a file");
    fill(&file);

    // From now on some write must fail, with an error and not with silence.
    let mut refused = None;
    let deadline = Instant::now() + Duration::from_secs(30);
    let mut n = 50;
    while refused.is_none() && Instant::now() < deadline {
        for node in 1..=3 {
            n += 1;
            match write(&cluster.plain(node), n) {
                Ok(reply) if reply.is_ok() => acknowledged.push(n),
                Ok(Reply::Error(text)) => refused = Some(text),
                Ok(other) => panic!("SET answered {other}"),
                // A node may have stopped cleanly instead.
                Err(error) => refused = Some(error.to_string()),
            }
        }
    }
    let refused = refused.expect("a write to a full disk is refused within 30 s");
    assert!(!refused.is_empty());

    // Room again: it goes on by itself, or after a restart.
    drop(file);
    std::fs::remove_file(&ballast).expect("the ballast can be removed");
    let deadline = Instant::now() + Duration::from_secs(15);
    let mut serves = false;
    while !serves && Instant::now() < deadline {
        serves =
            (1..=3).all(|node| write(&cluster.plain(node), 0).is_ok_and(|reply| reply.is_ok()));
        std::thread::sleep(Duration::from_millis(200));
    }
    if !serves {
        cluster.kill_all();
        cluster.start_again();
    }
    let mut client = cluster.client(2);
    for n in acknowledged {
        assert_eq!(
            client.command(&["STRLEN", &format!("full:{n}")]),
            Reply::Integer(64 * 1024),
            "full:{n}"
        );
    }
    assert!(write(&cluster.plain(1), 1).expect("a reply").is_ok());
}

#[test]
fn the_reserve_comes_back_when_room_does_little_by_little() {
    let permit = gate::little();
    let Some(mount) = Mount::memory(MIB, "rw") else {
        return;
    };
    let cluster = Cluster::start_in(permit, mount.path());
    let ballast = std::fs::File::create(mount.path().join("ballast")).expect("a file");
    let leave = |mib: u64| {
        let all = ballast.metadata().expect("it is there").len() + free_bytes(mount.path());
        let length = all - (mib << 20);
        // The nodes may have taken some meanwhile: it is tried again.
        let _ = ballast.set_len(length);
        let _ = nix::fcntl::posix_fallocate(&ballast, 0, length.cast_signed());
    };
    let reserve = cluster.folder.join("node-1/data/reserve");
    let has = |bytes| std::fs::metadata(&reserve).is_ok_and(|file| file.len() == bytes);
    let phases: [(u64, &dyn Fn() -> bool); 3] = [
        (100, &|| has(DISK_RESERVE_BYTES / 2)),
        (350, &|| cluster.log_of(1).contains("the disk has room again")),
        (1_000, &|| has(DISK_RESERVE_BYTES)),
    ];
    for (mib, is_reached) in phases {
        until(&format!("the node has seen {mib} free MiB"), || {
            leave(mib);
            is_reached().then_some(())
        });
    }
}

fn write(address: &str, n: u32) -> std::io::Result<Reply> {
    let mut client = Client::connect(address)?;
    client.try_command(&[b"SET", format!("full:{n}").as_bytes(), &vec![b'x'; 64 * 1024]])
}

/// Allocates until nothing is left, in ever smaller pieces.
fn fill(file: &std::fs::File) {
    use nix::fcntl::{FallocateFlags, fallocate};
    let (mut at, mut piece) = (0i64, 64 * 1024 * 1024i64);
    while piece >= 4096 {
        match fallocate(file, FallocateFlags::empty(), at, piece) {
            Ok(()) => at += piece,
            Err(_) => piece /= 2,
        }
    }
    assert!(at > 0, "there was room to take");
}

/// Deletes make room within this time.
const ROOM_LIMIT: Duration = Duration::from_secs(60);

/// Bytes that do not pack, so that they take the room that they seem to.
fn noise(bytes: usize) -> Vec<u8> {
    let mut noise = vec![0; bytes];
    getrandom::fill(&mut noise).expect("the system has some");
    noise
}

#[test]
fn deletes_make_room_on_a_full_disk() {
    let permit = gate::half();
    let Some(mount) = Mount::memory(1536, "rw") else {
        return;
    };
    let cluster = Cluster::start_in(permit, mount.path());
    let mut client = cluster.client(1);
    let mut value = noise(1 << 20);
    let mut written = 0;
    let refused = loop {
        value[..4].copy_from_slice(&u32::to_be_bytes(written));
        let key = format!("room:{written}");
        match client.try_command(&[b"SET", key.as_bytes(), &value]).expect("a reply") {
            reply if reply.is_ok() => written += 1,
            reply => break reply,
        }
        assert!(written < 1000, "so much fits nowhere");
    };
    assert!(refused.to_string().contains("disk"), "{refused}");
    // One bucket, so that they travel together.
    client.send(b"SET {room:0}x 1\r\nEXISTS room:0\r\n").expect("taken");
    let [_, exists] = [(); 2].map(|()| client.read().expect("a reply"));
    assert_eq!(exists, Reply::Integer(1), "a read is refused with its neighbour");
    for n in 0..written {
        assert_eq!(client.command(&["DEL", &format!("room:{n}")]), Reply::Integer(1));
    }
    let begun = Instant::now();
    while !client.try_command(&[b"SET", b"room:0", &value]).expect("a reply").is_ok() {
        assert!(begun.elapsed() < ROOM_LIMIT, "{written} MiB were deleted, and there is no room");
        std::thread::sleep(Duration::from_millis(200));
    }
    outside::say(&format!("{written} MiB were deleted: room after {:?}", begun.elapsed()));
}

/// A node's disk becomes a small one of its own.
fn shrink(cluster: &mut Cluster, node: u16) -> Mount {
    cluster.kill(node);
    let [data, aside] =
        ["data", "aside"].map(|it| cluster.folder.join(format!("node-{node}/{it}")));
    std::fs::rename(&data, &aside).expect("it can be moved");
    std::fs::create_dir(&data).expect("a folder");
    let small = Mount::over(&data, SMALL_MIB, "rw").expect("the first one was permitted");
    let copied =
        std::process::Command::new("cp").arg("-a").arg(aside.join(".")).arg(&data).status();
    assert!(copied.is_ok_and(|status| status.success()), "its data fits");
    cluster.revive(node);
    cluster.wait_until_whole(Duration::from_secs(30));
    small
}

/// A file that takes all but so many MiB.
fn leave_free(disk: &Mount, mib: u64) -> std::fs::File {
    let file = tempfile::tempfile_in(disk.path()).expect("a file");
    let bytes = free_bytes(disk.path()) - (mib << 20);
    nix::fcntl::posix_fallocate(&file, 0, bytes.cast_signed()).expect("there is room");
    file
}

#[test]
fn buckets_leave_a_full_group_and_who_wishes_more_onto_it_is_told() {
    let permit = gate::half();
    let Some(roomy) = Mount::memory(2048, "rw") else { return };
    let mut cluster = Cluster::start_in(permit, roomy.path());
    let small = shrink(&mut cluster, 3);
    let (mut client, bucket) = (cluster.client(1), slot("k").to_string());
    ran(&cluster, &["group", "create", "3", "--replicas", "3", "--wait"]);
    ran(&cluster, &["move", &bucket, "3", "--wait"]);
    says(&mut client, "SET k v", "+OK");
    let ballast = leave_free(&small, 200);
    eventually("writes are refused", || client.line("SET k v").text().starts_with("OOM"));
    ran(&cluster, &["leave", "3", "--wait", "--timeout", "40"]);
    says(&mut client, "APPEND k w", ":2");

    let begun_on = |node| cluster.log_of(node).matches("buckets begin to leave").count();
    let begun = || (1..=NODES).map(begun_on).sum::<usize>();
    let before = begun();
    ran(&cluster, &["move", &bucket, "3"]);
    let told = |words: &[&str]| outside::text(&asked(&cluster, words));
    eventually("the stall is told", || told(&["moves"]).contains("group 3 are nearly full"));
    says(&mut client, "APPEND k w", ":3");
    let warning = told(&["replica", "remove", "1", "2"]);
    assert!(warning.contains("group 1: will refuse writes"), "{warning}");
    std::thread::sleep(Duration::from_secs(1));
    assert!(before > 0 && begun() == before, "a move has begun towards the full group");
    drop(ballast);
    ran(&cluster, &["move", &bucket, "3", "--wait", "--timeout", "40"]);
    drop(cluster);
}

#[test]
fn a_leader_with_room_refuses_what_its_followers_have_none_for_and_they_take_any_delete() {
    let permit = gate::half();
    let Some(roomy) = Mount::memory(2048, "rw") else { return };
    let mut cluster = Cluster::start_in(permit, roomy.path());
    let small = [2, 3].map(|node| shrink(&mut cluster, node));
    let mut client = cluster.client(1);
    let keys = Vec::from_iter((0..5_000).map(|number| format!("{{one}}:{number:040}")));
    until("it is written", || client.command(&["SET", &keys[0], "v"]).is_ok().then_some(()));
    let ballast = small.each_ref().map(|disk| leave_free(disk, 60));
    cluster.wait_for_status("the node with room leads", LIMIT, |status| {
        status.groups.iter().all(|group| group.leader == Some(1))
    });
    eventually("writes are refused", || client.line("SET k v").text().starts_with("OOM"));
    let del = Vec::from_iter(["DEL"].into_iter().chain(keys.iter().map(String::as_str)));
    assert_eq!(client.command(&del), Reply::Integer(1));
    drop(ballast);
    eventually("writes are taken", || client.line("SET k v").is_ok());
    drop(cluster);
}

/// A small disk is almost full, between two looks of its node.
fn fill_at_once(disk: &Mount) {
    let free = u32::try_from(free_bytes(disk.path()) >> 20).expect("it is small");
    disk.resize(SMALL_MIB - free + 100);
}

/// Large values are on their way while something happens. From then on only deletes are taken.
fn writes_end_in_words(cluster: &mut Cluster, happen: impl FnOnce(&mut Cluster)) {
    const WRITERS: usize = 4;
    for group in ["1", "2"] {
        ran(cluster, &["leader", "transfer", group, "1"]);
    }
    let (value, begun) = (&noise(100_000), Instant::now());
    std::thread::scope(|scope| {
        for mut client in [(); WRITERS].map(|()| cluster.client(1)) {
            scope.spawn(move || {
                let mut set = || client.try_command(&[b"SET", b"k", value]).expect("a reply");
                let mut reply = set();
                while reply.is_ok() && begun.elapsed() < LIMIT {
                    // A full replica does not catch up with much.
                    std::thread::sleep(Duration::from_millis(40));
                    reply = set();
                }
                assert!(reply.text().starts_with("OOM"), "{reply}");
            });
        }
        eventually("they write", || cluster.client(1).line("EXISTS k") == Reply::Integer(1));
        happen(cluster);
    });
    let mut client = cluster.client(1);
    let script = ["EVAL", "redis.call('del', KEYS[1]) redis.call('set', KEYS[1], 1)", "1", "k"];
    eventually("scripts are refused", || client.command(&script).to_string().contains("OOM"));
    says(&mut client, "DEL k", ":1");
}

#[test]
fn what_is_on_its_way_when_disks_fill_at_once_holds_up_no_delete() {
    let permit = gate::half();
    let Some(roomy) = Mount::memory(2048, "rw") else { return };
    let mut cluster = Cluster::start_in(permit, roomy.path());
    let small = [2, 3].map(|node| shrink(&mut cluster, node));
    writes_end_in_words(&mut cluster, |_| small.iter().for_each(fill_at_once));
    drop(cluster);
}

#[test]
fn a_group_that_needs_a_full_replica_because_another_has_died_takes_deletes() {
    let permit = gate::half();
    let Some(roomy) = Mount::memory(2048, "rw") else { return };
    let mut cluster = Cluster::start_in(permit, roomy.path());
    let small = shrink(&mut cluster, 3);
    fill_at_once(&small);
    eventually("it has noticed", || cluster.log_of(3).contains("almost full"));
    writes_end_in_words(&mut cluster, |cluster| cluster.kill(2));
    cluster.revive(2);
    let mut client = cluster.client(1);
    eventually("writes are taken", || client.line("SET k v").is_ok());
    drop(cluster);
}

#[test]
fn a_node_with_less_room_than_the_others_stays_up_and_holds_up_nobody() {
    let permit = gate::half();
    let Some(roomy) = Mount::memory(6144, "rw") else {
        return;
    };
    let mut cluster = Cluster::start_in(permit, roomy.path());
    let small = shrink(&mut cluster, 3);
    let process = cluster.process(3);

    let mut client = cluster.client(1);
    let value = noise(1 << 20);
    for n in 0..450 {
        let key = format!("short:{n}");
        // Until its leads have moved, some writes may find the node that is short.
        let begun = Instant::now();
        while !client.try_command(&[b"SET", key.as_bytes(), &value]).expect("a reply").is_ok() {
            assert!(begun.elapsed() < Duration::from_secs(10), "{key} is refused for too long");
            std::thread::sleep(Duration::from_millis(50));
        }
    }
    let status = cluster.status();
    assert!(status.groups.iter().all(|group| group.leader != Some(3)), "it leads: {status:?}");
    assert!(crate::process::alive(process), "it has ended");
    let behind = |group: &crate::status::Group| {
        group.replicas.iter().any(|one| one.node == 3 && one.applied < group.commit())
    };
    assert!(status.groups.iter().any(behind), "all of it fitted: {status:?}");
    // Its clients hear of changes that its replica does not apply.
    says(&mut client, "SET k first", "+OK");
    let mut cache = Cache::new(cluster.client(3), "");
    says(&mut client, "SET k second", "+OK");
    cache.comes_to("second");

    small.resize(3072);
    cluster.wait_until_whole(Duration::from_secs(60));
    assert!(crate::process::alive(process), "it has ended");
    drop(cluster);
}

#[test]
fn what_is_deleted_is_given_back() {
    const VALUE_BYTES: u64 = 10_000;
    /// Most of it is the log, which keeps files of a fixed size, whatever was written.
    const MEGABYTES_LEFT_MAX: u64 = 500;
    let permit = gate::little();
    let Some(mount) = Mount::memory(scale::pick(12_288, 4096), "rw") else {
        return;
    };
    let rounds = scale::pick(10, 1);
    let megabytes: u64 = scale::pick(1000, 400);
    let cluster = Cluster::start_in(permit, mount.path());
    let empty = used(&cluster);
    for round in 1..=rounds {
        let keys = megabytes * 1_000_000 / VALUE_BYTES;
        let begun = Instant::now();
        all(&cluster, keys, |key, value| request(&[b"SET", key, &value[..VALUE_BYTES as usize]]));
        let (wrote, full) = (begun.elapsed(), used(&cluster));
        all(&cluster, keys, |key, _| request(&[b"DEL", key]));
        let deleted = Instant::now();
        let left = loop {
            let now = used(&cluster);
            let more = now.iter().zip(&empty).map(|(now, was)| now.saturating_sub(*was));
            let left = more.max().expect("there are nodes");
            if left <= MEGABYTES_LEFT_MAX || deleted.elapsed() > ROOM_LIMIT {
                break left;
            }
            std::thread::sleep(Duration::from_millis(500));
        };
        outside::say(&format!(
            "round {round}: {megabytes} MB written in {wrote:?}, {full:?} MB used; \
             {left} MB more than empty {:?} after the deletion",
            deleted.elapsed()
        ));
        assert!(left <= MEGABYTES_LEFT_MAX, "{left} MB more than the empty cluster has");
    }
}

/// Sends a command for each key, many at a time.
fn all(nodes: &Nodes, keys: u64, command: impl Fn(&[u8], &[u8]) -> Vec<u8> + Sync) {
    const TOGETHER: u64 = 50;
    std::thread::scope(|scope| {
        for node in 1..=NODES {
            let command = &command;
            scope.spawn(move || {
                let mut client = nodes.client(node);
                // Nothing of it can be packed.
                let mut random = u64::from(node);
                let noise = std::iter::repeat_with(|| {
                    random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                    (random >> 56) as u8
                });
                let noise: Vec<u8> = noise.take(1 << 20).collect();
                let own = (0..keys).filter(|key| key % u64::from(NODES) == u64::from(node - 1));
                let own: Vec<u64> = own.collect();
                for some in own.chunks(TOGETHER as usize) {
                    let bytes: Vec<u8> = some
                        .iter()
                        .flat_map(|key| {
                            let value = &noise[(key * 997 % (1 << 19)) as usize..];
                            command(format!("back:{key}").as_bytes(), value)
                        })
                        .collect();
                    client.send(&bytes).expect("it is taken");
                    for key in some {
                        let reply = client.read().expect("a reply");
                        assert!(!matches!(reply, Reply::Error(_)), "back:{key}: {reply}");
                    }
                }
            });
        }
    });
}

/// What each node's data takes on the disk, megabytes.
fn used(nodes: &Nodes) -> Vec<u64> {
    let named = |node| blocks(&nodes.folder.join(format!("node-{node}")));
    let of = |node| (named(node) + deleted_blocks(nodes.process(node))) * 512 / 1_000_000;
    (1..=NODES).map(of).collect()
}

/// Those of files that are deleted, and that a process still has open.
fn deleted_blocks(process: u32) -> u64 {
    let open = std::fs::read_dir(format!("/proc/{process}/fd")).expect("it runs").flatten();
    let files = open.filter_map(|entry| std::fs::metadata(entry.path()).ok());
    files.filter(|file| file.nlink() == 0).map(|file| file.blocks()).sum()
}

/// Blocks of 512 bytes under a folder. Files may go meanwhile.
fn blocks(path: &Path) -> u64 {
    let Ok(entries) = std::fs::read_dir(path) else { return 0 };
    let of = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(data) if data.is_dir() => blocks(&entry.path()),
        Ok(data) => data.blocks(),
        Err(_) => 0,
    };
    entries.flatten().map(of).sum()
}
