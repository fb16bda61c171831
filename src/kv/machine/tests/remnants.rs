//! Trims that leave little of a large collection.

use super::{Replica, line};
use crate::kv::{EntryBuilder, Reply};
use crate::time::UnixMillis;

const LEVEL: u32 = 26;
const ELEMENTS: usize = 20_000;

fn entry(replica: &Replica, level: u32) -> EntryBuilder {
    EntryBuilder::new(UnixMillis(replica.time)).of_level(level)
}

fn apply(replica: &mut Replica, mut entry: EntryBuilder, lines: &[impl AsRef<str>]) -> Vec<Reply> {
    lines.iter().for_each(|text| entry.push(&line(text.as_ref()), None));
    replica.apply(&entry.finish())
}

fn run(replica: &mut Replica, level: u32, lines: &[impl AsRef<str>]) -> Vec<Reply> {
    let entry = entry(replica, level);
    apply(replica, entry, lines)
}

/// The key `k` after a command for each number, with a text of 200 bytes.
fn filled(add: impl Fn(usize, String) -> String) -> Replica {
    let mut replica = Replica::new();
    let lines = Vec::from_iter((1..=ELEMENTS).map(|at| add(at, format!("{at:0200}"))));
    run(&mut replica, LEVEL, &lines);
    run(&mut replica, LEVEL, &["PEXPIRE k 9000"]);
    replica
}

fn list() -> Replica {
    filled(|_, text| format!("RPUSH k {text}"))
}

/// Each trim, with the `others` before and behind it in its entry, and again in the next: all is answered as at the
/// level before, and far fewer rows are read.
fn check(replica: &mut Replica, trims: &[&str], others: &[&str]) {
    for trim in trims {
        let [slow, quick] = [LEVEL - 1, LEVEL].map(|level| {
            let mut copy = replica.copied(super::GENERATION);
            let mut replies = run(&mut copy, level, &[&others[..1], &[trim], others].concat());
            let reads = copy.rows.gets.get();
            copy = copy.reopened();
            replies.extend(run(&mut copy, level, &[others, &["PTTL k"]].concat()));
            copy.tidy();
            (replies, reads)
        });
        assert!(slow.0 == quick.0, "{trim}: the replies differ");
        assert!(quick.1 * 3 < slow.1, "{trim}: {} rows are read, and were {}", quick.1, slow.1);
    }
}

#[test]
fn of_a_list() {
    let trims = ["LTRIM k 0 499", "LTRIM k -3 -1", "LTRIM k 7000 7000"];
    check(&mut list(), &trims, &["LPUSH k new", "LRANGE k 0 -1", "RPOP k"]);
}

#[test]
fn of_a_sorted_set() {
    let mut set = filled(|at, text| format!("ZADD k {} {text}", at / 3));
    let trims =
        ["ZREMRANGEBYRANK k 0 -301", "ZREMRANGEBYSCORE k 50 6600", "ZREMRANGEBYRANK k 2 -1"];
    let scores = format!("ZMSCORE k {:0200} {:0200} {ELEMENTS:0200} new", 1, ELEMENTS / 2);
    check(&mut set, &trims, &["ZINCRBY k 1 new", "ZRANGE k 0 -1 WITHSCORES", &scores]);
}

#[test]
fn of_a_stream_with_its_groups() {
    let mut stream = filled(|at, text| format!("XADD k {at}-0 f {text}"));
    let before = [
        "XGROUP CREATE k early 0",
        "XGROUP CREATE k late 19900",
        "XREADGROUP GROUP early a COUNT 50 STREAMS k >",
        "XDEL k 19990-0",
    ];
    run(&mut stream, LEVEL, &before);
    let trims = ["XTRIM k MAXLEN 300", "XTRIM k MAXLEN 0", "XADD k MINID 19950 * f v"];
    let others = [
        "XREADGROUP GROUP late b COUNT 7 STREAMS k >",
        "XINFO STREAM k FULL COUNT 0",
        "XAUTOCLAIM k early c 0 0 COUNT 9",
        "XADD k 1-1 f v",
    ];
    check(&mut stream, &trims, &others);
}

#[test]
fn nothing_is_copied_onto_a_full_disk() {
    let mut replica = list();
    let (entry, before) = (entry(&replica, LEVEL).without_room(), replica.rows.puts);
    apply(&mut replica, entry, &["LTRIM k 0 3999"]);
    assert!(replica.rows.puts - before < 20, "{} rows", replica.rows.puts - before);
    assert_eq!(replica.read(&line("LLEN k")), Reply::Integer(4_000));
}

#[test]
fn large_elements_that_stay_are_not_copied() {
    let mut replica = list();
    let large = format!("LPUSH k {}", "x".repeat(6 << 20));
    run(&mut replica, LEVEL, &[&large; 3]);
    let before = replica.rows.puts;
    run(&mut replica, LEVEL, &["LTRIM k 0 1999"]);
    assert!(replica.rows.puts - before < 20, "{} rows", replica.rows.puts - before);
    assert_eq!(replica.read(&line("LLEN k")), Reply::Integer(2_000));
    replica.check_parts();
}
