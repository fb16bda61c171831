//! Many scripts without an end, sent together, hold up their group no longer than a few.

use super::{Replica, bulk, error, get, parsed, set};
use crate::kv::{Command, EntryBuilder, Reply};
use crate::time::UnixMillis;

/// Its steps are soon gone.
const ENDLESS: &str = "local s = ('x'):rep(1e6) while true do redis.log(0, s .. s) end";

fn together(commands: Vec<Command>) -> Command {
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
fn outcomes(replies: &[Reply]) -> String {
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
