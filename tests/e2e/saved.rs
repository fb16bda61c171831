//! `eraftctl backup` and `restore`: one moment of all groups, which a real Redis loads and any cluster takes back.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use eraft::rdb::{DumpFile, Part, RdbError, Record, read_value};
use eraft::shard::bucket_of;

use crate::cluster::Cluster;
use crate::ctl;
use crate::dumps::{assert_same, client, fill};
use crate::outside::{Redis, text};
use crate::resp::Client;
use crate::scale::pick;
use crate::stop::Stop;

fn path(path: &Path) -> &str {
    path.to_str().expect("a plain name")
}

fn good(output: &Output) {
    assert!(output.status.success(), "{}", text(output));
}

/// The numbers of keys that have one.
fn numbers(dump: &Path) -> Vec<(String, u64)> {
    let mut file = DumpFile::new(File::open(dump).expect("it is there")).expect("a dump file");
    let mut found = Vec::new();
    while let Some(record) = file.next_record().expect("it is whole") {
        let Record::Key { key, kind, .. } = record else { panic!("{record:?}") };
        let read = read_value(kind, &mut file, &mut |part| {
            let Part::Text(number) = part else { panic!("{part:?}") };
            let number = String::from_utf8_lossy(&number).parse().expect("a number");
            found.push((String::from_utf8_lossy(&key).into_owned(), number));
            Ok::<_, RdbError>(())
        });
        read.expect("a value");
    }
    found
}

/// Two keys of different groups, in the order in which this writer writes them.
fn apart(writer: usize) -> [String; 2] {
    let key = |is_low: bool| {
        let names = (0..).map(|n| format!("{writer}:{n}"));
        names.into_iter().find(|name| (bucket_of(name.as_bytes()).0 < 8_192) == is_low)
    };
    let begins_low = writer.is_multiple_of(2);
    [begins_low, !begins_low].map(|is_low| key(is_low).expect("there is one"))
}

#[test]
fn what_was_done_after_something_else_is_never_there_without_it() {
    let rounds = pick(100, 8);
    let cluster = Cluster::start();
    let folder = tempfile::tempdir().expect("a temporary folder");
    let (stop, writes) = (Stop::new(), AtomicU64::new(0));
    let writers = 8;
    thread::scope(|scope| {
        for writer in 0..writers {
            let mut client = client(&cluster.plain(writer as u16 % 3 + 1));
            let (stop, writes) = (&stop, &writes);
            scope.spawn(move || {
                let names = apart(writer);
                for number in 1_u64.. {
                    for name in &names {
                        assert!(client.command(&["SET", name, &number.to_string()]).is_ok());
                    }
                    writes.fetch_add(2, Ordering::Relaxed);
                    if stop.told() {
                        return;
                    }
                }
            });
        }
        let (_ends, mut last) = (stop.at_end(), 0);
        for round in 0..rounds {
            let dir = folder.path().join(round.to_string());
            good(&cluster.ctl(&["backup", path(&dir)]));
            let found = numbers(&dir.join("dump.rdb"));
            let number = |name: &str| {
                found.iter().find(|(key, _)| key == name).map_or(0, |(_, number)| *number)
            };
            for writer in 0..writers {
                let [first, second] = apart(writer).map(|name| number(&name));
                assert!(second <= first && first <= second + 1, "{first} {second}: {round}");
            }
            let sum = found.iter().map(|(_, number)| number).sum();
            assert!(sum >= last, "a later backup has less");
            last = sum;
        }
        assert!(last > 0 && last <= writes.load(Ordering::Relaxed) + 2 * writers as u64);
    });
}

/// Kills `eraftctl` as soon as it has come so far.
fn interrupt(cluster: &Cluster, words: &[&str], mut is_so_far: impl FnMut() -> bool) {
    let mut program = Command::new(ctl::PROGRAM);
    program.args(["--dir", path(&cluster.folder)]).args(words).stdout(Stdio::null());
    let (mut program, begun) = (program.spawn().expect("it starts"), Instant::now());
    while !is_so_far() && begun.elapsed() < Duration::from_secs(60) {
        thread::sleep(Duration::from_millis(2));
    }
    program.kill().expect("it is ours");
    let status = program.wait().expect("it is ours");
    assert!(is_so_far() && status.code().is_none(), "{status}");
}

/// Takes a backup that is killed on its way. A copy of what that left is of no use afterwards.
fn back_up_in_two_parts(cluster: &Cluster, dir: &Path) {
    let notes = || fs::read_to_string(dir.join("notes.part")).unwrap_or_default();
    interrupt(cluster, &["backup", path(dir), "--rate", "1MB"], || notes().lines().count() >= 3);
    let copy = tempfile::tempdir().expect("a temporary folder");
    for name in ["notes.part", "dump.rdb.part"] {
        fs::copy(dir.join(name), copy.path().join(name)).expect("it is left");
    }
    for (dir, said) in [(dir, "going on"), (copy.path(), "beginning anew")] {
        let finished = cluster.ctl(&["backup", path(dir)]);
        assert!(finished.status.success() && text(&finished).contains(said), "{}", text(&finished));
        good(&cluster.ctl(&["restore", "--check", path(dir)]));
    }
}

pub(crate) fn assert_all_same(one: &mut Client, other: &mut Client) {
    for database in ["0", "3"] {
        for client in [&mut *one, &mut *other] {
            assert!(client.command(&["SELECT", database]).is_ok());
        }
        assert_same(one, other);
    }
}

#[test]
fn a_backup_is_loaded_by_redis_and_by_any_cluster() {
    let cluster = Cluster::start();
    let mut ours = client(&cluster.plain(1));
    fill(&mut ours, 5);
    let folder = tempfile::tempdir().expect("a temporary folder");
    let [first, second] = ["first", "second"].map(|name| folder.path().join(name));
    back_up_in_two_parts(&cluster, &first);
    let again = cluster.ctl(&["backup", path(&first)]);
    assert_eq!(again.status.code(), Some(2), "{}", text(&again));

    if let Some(redis) = Redis::start_with(&["--dir", path(&first)]) {
        let mut theirs = client(&redis.address);
        while theirs.command(&["PING"]).is_error() {
            thread::sleep(Duration::from_millis(20));
        }
        assert_all_same(&mut ours, &mut theirs);
    }

    // Only what has changed since: a small part of it.
    assert!(ours.command(&["SELECT", "0"]).is_ok());
    for line in ["SET new 1", "DEL long", "HSET large:HSET new 2"] {
        assert!(!ours.line(line).is_error());
    }
    good(&cluster.ctl(&["backup", path(&second), "--since", path(&first)]));
    let size = |dir: &Path| dir.join("dump.rdb").metadata().expect("it is there").len();
    assert!(size(&second) * 2 < size(&first), "{} {}", size(&first), size(&second));
    good(&cluster.ctl(&["restore", "--check", path(&second)]));
    for no_whole_dump in [&second.join("dump.rdb"), &first] {
        let refused = cluster.ctl(&["import", path(no_whole_dump)]);
        assert_eq!(refused.status.code(), Some(2), "{}", text(&refused));
        assert!(text(&refused).contains("say `eraftctl restore"), "{}", text(&refused));
    }

    let other = Cluster::start_plain(None);
    let mut theirs = client(&other.plain(2));
    interrupt(&other, &["restore", path(&second)], || theirs.line("DBSIZE").integer() > 0);
    good(&other.ctl(&["restore", "--replace", path(&second)]));
    assert_all_same(&mut ours, &mut theirs);

    // A byte of the earlier one has changed: nothing is restored.
    let dump = first.join("dump.rdb");
    let whole = fs::read(&dump).expect("it reads");
    for (place, flag) in [(whole.len() / 2, "--replace"), (whole.len() - 1, "--check")] {
        let mut bytes = whole.clone();
        bytes[place] ^= 1;
        fs::write(&dump, bytes).expect("it writes");
        let damaged = other.ctl(&["restore", flag, path(&second)]);
        assert_eq!(damaged.status.code(), Some(2), "{}", text(&damaged));
        assert!(text(&damaged).contains("damaged"), "{}", text(&damaged));
    }
    fs::remove_file(&dump).expect("it is there");
    let third =
        cluster.ctl(&["backup", path(&folder.path().join("third")), "--since", path(&second)]);
    assert_eq!(third.status.code(), Some(2), "{}", text(&third));
}

#[test]
fn a_large_hash_comes_back_with_its_fields_and_their_deadlines() {
    let cluster = Cluster::start();
    let (mut ours, value) = (cluster.client(1), "v".repeat(10_000));
    for field in 0..200 {
        ours.line(&format!("HSET hash {field} {value}"));
    }
    ours.line("HEXPIREAT hash 40000000000 FIELDS 1 7");
    let folder = tempfile::tempdir().expect("a temporary folder");
    let backup = folder.path().join("backup");
    good(&cluster.ctl(&["backup", path(&backup)]));
    ours.line("DEL hash");
    good(&cluster.ctl(&["restore", path(&backup)]));
    assert_eq!([ours.line("HLEN hash").text(), ours.line("TTL hash").text()], ["200", "-1"]);
    assert_eq!(ours.line("HEXPIRETIME hash FIELDS 1 7").items()[0].text(), "40000000000");
}
