//! Whatever is sent together holds up its group for a limited time.

use super::{Replica, b, bulk, error, get, parsed, set};
use crate::kv::{Command, EntryBuilder, Reply, ScanPage, SessionRef};
use crate::limits::BUCKETS;
use crate::shard::LEVEL_NEWEST;
use crate::time::UnixMillis;

/// Its steps are soon gone.
pub(super) const ENDLESS: &str = "local s = ('x'):rep(1e6) while true do redis.log(0, s .. s) end";

pub(super) fn together(commands: Vec<Command>) -> Command {
    Command::Together { watched: Vec::new(), commands }
}

fn entry(replica: &mut Replica, level: u32, commands: &[&Command]) -> Vec<Reply> {
    let mut entry = EntryBuilder::new(UnixMillis(replica.time)).of_level(level);
    for command in commands {
        entry.push(command, None);
    }
    replica.apply(&entry.finish())
}

/// The code of each error, and "done" for all else.
pub(super) fn outcomes(replies: &[Reply]) -> String {
    let outcome = |reply: &Reply| match reply {
        Reply::Error(error) => error.code.clone(),
        _ => "done".to_owned(),
    };
    Vec::from_iter(replies.iter().map(outcome)).join(" ")
}

#[test]
fn behind_two_of_an_entry_no_script_is_begun() {
    let [endless, fine] = [ENDLESS, "return 1"].map(|text| parsed(&["EVAL", text, "0"]));
    let commands = [&endless, &fine, &endless, &endless, &fine, &set("key", "value")];
    let mut replica = Replica::new();
    assert_eq!(
        outcomes(&entry(&mut replica, 12, &commands)),
        "ERR done ERR TRYAGAIN TRYAGAIN done"
    );
    assert_eq!(outcomes(&entry(&mut replica, 12, &[&fine])), "done");
    assert_eq!(outcomes(&entry(&mut replica, 11, &commands)), "ERR done ERR ERR done done");
}

#[test]
fn a_copy_of_a_script_that_was_not_begun_is_not_begun_either() {
    let [endless, fine] = [ENDLESS, "return 1"].map(|text| parsed(&["EVAL", text, "0"]));
    let mut replica = Replica::new();
    let expires = UnixMillis(replica.time + 1_000);
    let request = Some(SessionRef { client: 1, sequence: 1, lowest_unanswered: 1, expires });
    let mut first = EntryBuilder::new(UnixMillis(replica.time)).of_level(LEVEL_NEWEST);
    (0..2).for_each(|_| first.push(&endless, None));
    first.push(&fine, request);
    let refusal = replica.apply(&first.finish()).pop().expect("a reply");
    assert!(matches!(&refusal, Reply::Error(it) if it.is_verdict() && !it.is_of_one_copy()));
    assert_eq!(replica.run_under(fine, request).without_news(&mut Vec::new()), refusal);
}

#[test]
fn scripts_that_fail_by_themselves_do_not_count() {
    let failing = parsed(&["EVAL", "error('it ran for too long')", "0"]);
    assert_eq!(outcomes(&entry(&mut Replica::new(), 12, &[&failing; 3])), "ERR ERR ERR");
}

#[test]
fn a_transaction_behind_them_is_refused_whole() {
    let [endless, fine] = [ENDLESS, "return 1"].map(|text| parsed(&["EVAL", text, "0"]));
    let own = together(vec![endless; 3]);
    let (other, plain) = (together(vec![set("a", "1"), fine]), together(vec![set("b", "2")]));
    let mut replica = Replica::new();
    let replies = entry(&mut replica, 12, &[&own, &other, &plain]);
    assert_eq!(outcomes(&replies), "done TRYAGAIN done");
    let Reply::Array(of_own) = &replies[0] else { panic!("{replies:?}") };
    assert_eq!(outcomes(of_own), "ERR ERR TRYAGAIN");
    assert_eq!([get("a"), get("b")].map(|get| replica.read(&get)), [Reply::Nil, bulk("2")]);
}

#[test]
fn reads_are_counted_apart_from_entries_and_from_each_other() {
    let [endless, fine] = [ENDLESS, "return 1"].map(|text| parsed(&["EVAL_RO", text, "0"]));
    let mut replica = Replica::new();
    let unit = [together(vec![endless.clone()]), together(vec![endless]), fine.clone(), get("a")];
    let read = |replica: &Replica| {
        let replies = replica.machine.read_all(&replica.rows, &unit, UnixMillis(replica.time));
        assert_eq!(outcomes(&replies), "done done TRYAGAIN done");
        assert!(error(&replies[2]).ends_with("had to be ended (not done)"));
    };
    read(&replica);
    read(&replica);
    assert_eq!(replica.read(&fine), Reply::Integer(1));
    read(&replica);
    assert_eq!(replica.run(parsed(&["EVAL", "return 1", "0"])), Reply::Integer(1));
}

/// With a set "large" in which each look-up is estimated at 33,000 units, though here it takes no time.
pub(super) fn with_large_set() -> Replica {
    let mut replica = Replica::new();
    let [one, other] = ["a", "b"].map(|letter| letter.repeat(1 << 20));
    assert_eq!(replica.run_at(15, &parsed(&["SADD", "large", &one, &other])), Reply::Integer(2));
    replica
}

#[test]
fn no_command_is_begun_when_its_entry_has_taken_too_long() {
    let long = together(vec![parsed(&["SISMEMBER", "large", "x"]); 100_000]);
    let (mut replica, write) = (with_large_set(), set("key", "value"));
    let replies = entry(&mut replica, 15, &[&long, &write]);
    assert_eq!(outcomes(&replies), "done TRYAGAIN");
    assert_eq!(replica.read(&get("key")), Reply::Nil);
    for reply in [&replies[0], &replica.read(&long)] {
        let Reply::Array(replies) = reply else { panic!("{reply:?}") };
        assert_eq!(replies[90_000], Reply::Integer(0));
        assert!(error(&replies[99_999]).contains("take too long"));
    }
    assert_eq!(outcomes(&entry(&mut replica, 15, &[&write])), "done");
    assert_eq!(outcomes(&entry(&mut replica, 14, &[&long, &write])), "done done");
}

#[test]
fn scripts_that_stay_within_their_limits_count_together() {
    let text = "for i = 1, 8000 do redis.call('sismember', 'large', 'x') end";
    let script = parsed(&["EVAL", text, "0"]);
    let replies = entry(&mut with_large_set(), 15, &[&script; 13]);
    assert_eq!(outcomes(&replies), "done ".repeat(12) + "TRYAGAIN");
}

#[test]
fn one_command_that_takes_too_long_changes_nothing() {
    let mut replica = with_large_set();
    let members = Vec::from_iter((0..100).map(|member| member.to_string()));
    let mut add = vec!["SADD", "small"];
    add.extend(members.iter().map(String::as_str));
    replica.run_at(15, &parsed(&add));
    let mut words = vec!["ZDIFFSTORE", "to", "1001", "small"];
    words.extend(["large"; 1_000]);
    let (store, count) = (parsed(&words), parsed(&["ZCARD", "to"]));
    assert!(error(&replica.run_at(15, &store)).starts_with("ERR the command takes too long"));
    assert_eq!(replica.read(&count), Reply::Integer(0));
    assert_eq!(replica.run_at(14, &store), Reply::Integer(100));
}

#[test]
fn a_pattern_that_is_given_up_is_no_mismatch() {
    // A class is estimated at all that follows it.
    let (name, pattern) = ("a".repeat(10_000), format!("*[a]b{}", "c".repeat(2 << 20)));
    let mut replica = Replica::new();
    replica.run_at(15, &parsed(&["SADD", &name, &name]));
    let members = parsed(&["SSCAN", &name, "0", "MATCH", &pattern]);
    let pattern = Some(b(&pattern));
    let page = ScanPage { cursor: 0, until: BUCKETS, count: 10, pattern, kind: None };
    for scan in [members, Command::Scan(page)] {
        assert!(error(&replica.read(&scan)).starts_with("ERR the command takes too long"));
        assert!(matches!(replica.run_at(14, &scan), Reply::Array(_)));
    }
}

#[test]
fn work_that_is_counted_in_steps_takes_time_too() {
    // Each key is estimated as a merge, also if it is not there.
    let count = parsed(&[&["PFCOUNT"][..], &["absent"; 1_000]].concat());
    let replies = entry(&mut Replica::new(), 15, &[&count; 260]);
    assert_eq!(replies[240], Reply::Integer(0));
    assert!(error(&replies[259]).contains("take too long"));
}
