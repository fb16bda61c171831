//! Commands on more than a reply has room for: they give fewer elements, or take none.

use super::{GENERATION, Replica, b, error, parsed, words};
use crate::kv::{Command, EntryBuilder, Reply, Words};
use crate::time::UnixMillis;
use bytes::Bytes;

const LARGE: usize = 4 << 20;
/// They take more than the room of a reply.
const ELEMENTS: usize = 20;

/// Carries out the line for each number, which stands for `#`, with a large word behind it.
fn fill(replica: &mut Replica, line: &str) {
    for number in 1..=ELEMENTS {
        let mut line = Vec::from_iter(line.replace('#', &number.to_string()).split(' ').map(b));
        line.push(Bytes::from(vec![number as u8; LARGE]));
        let reply = replica.run_at(22, &Command::Words(Words::new(line).unwrap()));
        assert!(!matches!(reply, Reply::Error(_)), "{reply:?}");
    }
}

fn streams(names: &[&str]) -> Replica {
    let mut replica = Replica::new();
    for name in names {
        fill(&mut replica, &format!("XADD {name} #-0 f"));
        replica.run_at(22, &words(&format!("XGROUP CREATE {name} g 0")));
    }
    replica
}

fn items(reply: &Reply) -> &[Reply] {
    let Reply::Array(items) = reply else { panic!("no array") };
    items
}

fn text(reply: &Reply) -> String {
    let Reply::Bulk(text) = reply else { panic!("no text") };
    String::from_utf8_lossy(text).into()
}

/// The ids that XREADGROUP gives, each behind the name of its stream.
fn read(replica: &mut Replica, rest: &str) -> Vec<String> {
    let reply = replica.run_at(22, &words(&format!("XREADGROUP GROUP g c STREAMS {rest}")));
    assert!(!matches!(reply, Reply::Error(_)), "{reply:?}");
    let Reply::Lists(streams) = reply else { return Vec::new() };
    let ids = |(name, entries): &(Reply, Reply)| {
        Vec::from_iter(items(entries).iter().map(|entry| text(name) + &text(&items(entry)[0])))
    };
    streams.iter().flat_map(ids).collect()
}

fn all_ids(name: &str) -> Vec<String> {
    (1..=ELEMENTS).map(|number| format!("{name}{number}-0")).collect()
}

#[test]
fn a_group_gets_through_any_backlog() {
    const NAMES: [&str; 2] = ["a", "b"];
    let mut replica = streams(&NAMES);
    let whole = words("XREADGROUP GROUP g c STREAMS a >");
    assert!(error(&replica.run_at(21, &whole)).contains("too large"));
    let calls = std::iter::repeat_with(|| read(&mut replica, "a b > >")).take(4 * ELEMENTS);
    let mut got = Vec::from_iter(calls.take_while(|ids| !ids.is_empty()).flatten());
    got.sort_by_key(|id| id.starts_with('b'));
    assert_eq!(got, NAMES.map(all_ids).concat());
    let first = read(&mut replica, "a 0");
    let rest = read(&mut replica, &format!("a {}", first.len()));
    assert_eq!([first, rest].concat(), all_ids("a"), "each is pending");
    assert_eq!(read(&mut replica, "a b 4 0"), all_ids("a")[4..], "they leave no room");
}

#[test]
fn a_reader_that_does_not_wait_asks_for_little_at_first() {
    let replica = streams(&["s"]);
    let read =
        |options: &str| replica.read(&words(&format!("XREAD {options} STREAMS s 0")).briefly(23));
    assert!(read("COUNT 1").is_too_large());
    assert!(read("COUNT 1 BLOCK 0").bytes() > LARGE);
}

#[test]
fn what_does_not_fit_is_claimed_next() {
    let mut replica = streams(&["s"]);
    let pending: usize = (0..ELEMENTS).map(|_| read(&mut replica, "s >").len()).sum();
    assert_eq!(pending, ELEMENTS);
    let claim = |from: &str| words(&format!("XAUTOCLAIM s g other 0 {from}"));
    assert!(error(&replica.run_at(21, &claim("0"))).contains("too large"));
    let (mut from, mut claimed) = ("0".to_owned(), Vec::new());
    while from != "0-0" {
        let reply = replica.run_at(22, &claim(&from));
        let [next, entries, _] = items(&reply) else { panic!("three parts") };
        assert!(!items(entries).is_empty() && claimed.len() < ELEMENTS, "it gets on");
        claimed.extend(items(entries).iter().map(|entry| text(&items(entry)[0])));
        let pending = replica.read(&words("XPENDING s g - + 99 other"));
        assert_eq!(items(&pending).len(), claimed.len());
        from = text(next);
    }
    assert_eq!(claimed, all_ids(""));
}

#[test]
fn nothing_is_popped_that_the_reply_has_no_room_for() {
    let mut replica = Replica::new();
    fill(&mut replica, "SADD s #");
    let outcomes = (0..20).map(|seed| {
        let (mut replica, mut pop) = (replica.copied(GENERATION), words("SPOP s 32"));
        pop.draw(&mut || seed);
        let reply = replica.run_at(22, &pop);
        let is_refused = matches!(reply, Reply::Error(_));
        assert!(reply.bytes() <= 65 << 20);
        assert_eq!(
            replica.read(&words("SCARD s")),
            Reply::Integer(if is_refused { 40 } else { 8 })
        );
        is_refused
    });
    assert!((1..20).contains(&outcomes.filter(|is_refused| *is_refused).count()));
}

#[test]
fn of_the_entries_that_are_named_those_are_claimed_that_fit() {
    let mut replica = streams(&["s"]);
    (0..ELEMENTS).for_each(|_| _ = read(&mut replica, "s >"));
    let claim = words(&format!("XCLAIM s g other 1000 {}", all_ids("").join(" ")));
    assert!(error(&replica.run_at(22, &claim)).contains("too large"));
    assert_eq!(replica.run_at(23, &claim), Reply::Array(Vec::new()), "none is idle");
    replica.tick(1_000);
    let mut claimed = Vec::new();
    while claimed.len() < ELEMENTS {
        let reply = replica.run_at(23, &claim);
        assert!(!items(&reply).is_empty(), "it gets on");
        claimed.extend(items(&reply).iter().map(|entry| text(&items(entry)[0])));
        let pending = replica.read(&words("XPENDING s g - + 99 other"));
        assert_eq!(items(&pending).len(), claimed.len());
    }
    assert_eq!(claimed, all_ids(""));
}

fn together(commands: impl IntoIterator<Item = Command>) -> Command {
    Command::Together { watched: Vec::new(), commands: commands.into_iter().collect() }
}

#[test]
fn a_transaction_removes_nothing_behind_a_command_that_has_met_a_limit() {
    let mut replica = Replica::new();
    fill(&mut replica, "RPUSH q");
    let script = |text| parsed(&["EVAL", text, "0"]);
    for refused in [
        words("LRANGE q 0 99"),
        parsed(&["COPY", "q", "backup"]),
        parsed(&["APPEND", "log", &"x".repeat(999)]),
        script("redis.call('publish','c','m') return redis.call('lrange','q',0,99)"),
        script("while true do end"),
    ] {
        let batch =
            together([words("RPUSH l x"), refused, words("LTRIM q 100 -1"), words("LLEN q")]);
        for (level, left) in [(22, 0), (23, ELEMENTS as i64)] {
            let reply = replica.copied(GENERATION).run_at(level, &batch);
            let [pushed, _, trim, length] = items(&reply) else { panic!("four replies") };
            assert_eq!([pushed, length], [&Reply::Integer(1), &Reply::Integer(left)], "{batch:?}");
            assert!(level == 22 || error(trim).contains("has met a limit"));
        }
    }
    let wrong = replica.run_at(23, &together([words("SADD q x"), words("LTRIM q 100 -1")]));
    assert_eq!(items(&wrong)[1], Reply::Ok, "behind other errors it goes on, as in Redis");
}

#[test]
fn every_single_element_that_is_taken_is_told() {
    let script = parsed(&["EVAL", "return redis.call('lpop','k')", "0"]);
    for (add, take, count) in [
        ("RPUSH k", words("LPOP k"), "LLEN k"),
        ("RPUSH k", script, "LLEN k"),
        ("SADD k", words("SPOP k"), "SCARD k"),
        ("ZADD k #", words("ZPOPMIN k"), "ZCARD k"),
    ] {
        let mut replica = Replica::new();
        fill(&mut replica, add);
        let mut entry = EntryBuilder::new(UnixMillis(replica.time)).of_level(23);
        (0..ELEMENTS).for_each(|_| entry.push(&take, None));
        let replies = replica.apply(&entry.finish());
        let told = replies.iter().filter(|reply| reply.bytes() >= LARGE).count();
        assert!((12..=16).contains(&told), "{told} of {take:?}");
        assert_eq!(replica.read(&words(count)), Reply::Integer((ELEMENTS - told) as i64));
    }
}

#[test]
fn a_transaction_removes_nothing_behind_a_script_that_needs_another_group() {
    let home = crate::shard::bucket_of(b"q").0;
    for (level, left) in [(23, 0), (24, 1)] {
        let mut replica = Replica::of_group(super::GROUP, [home]);
        replica.run(words("RPUSH q job"));
        let copy = "redis.call('set', 'far', redis.call('lindex', KEYS[1], 0))";
        let batch = together([parsed(&["EVAL", copy, "1", "q"]), words("LPOP q"), words("LLEN q")]);
        let reply = replica.run_at(level, &batch);
        assert!(error(&items(&reply)[0]).starts_with("CROSSSLOT"), "{reply:?}");
        assert_eq!(items(&reply)[2], Reply::Integer(left));
    }
}
