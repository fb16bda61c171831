//! Changes that a watch could overlook.

use super::alike::watch;
use super::moves::{begin, bucket_ranges, copy_all, hand_off};
use super::runaways::together;
use super::{GENERATION, Replica, b, parsed, set, words};
use crate::ids::GroupId;
use crate::kv::migration::MoveRecord;
use crate::kv::{Command, EntryBuilder, Reply};
use crate::time::UnixMillis;

#[test]
fn a_collection_that_comes_and_goes_within_an_entry_has_changed() {
    let is_noticed = |level, lines: &[&str]| {
        let mut replica = Replica::new();
        let exec = watch(&mut replica, "k");
        replica.run_at(level, &together(lines.iter().map(|line| words(line)).collect()));
        replica.run_at(level, &exec) == Reply::NilArray
    };
    for lines in [["RPUSH k a", "LPOP k"], ["SADD k a", "SREM k a"], ["ZADD k 1 a", "ZPOPMIN k"]] {
        assert!(is_noticed(21, &lines) && !is_noticed(20, &lines), "{lines:?}");
    }
    assert!(!is_noticed(21, &["ZADD k XX 1 a", "LPUSHX k a", "HDEL k a", "LLEN k", "LPOP k"]));
}

#[test]
fn a_watch_is_not_revived_by_another_where_its_bucket_arrives() {
    let is_noticed = |level, behind| {
        let (mut from, mut to) = (Replica::new(), Replica::of_group(GroupId(9), []));
        to.time -= behind;
        let Command::Together { watched, .. } = watch(&mut from, "k") else { unreachable!() };
        from.run_at(level, &set("k", "changed"));
        let id = begin(&mut from, &mut to, &bucket_ranges("k"));
        copy_all(&from, &mut to, id);
        let handoff = hand_off(&mut from, &to, id);
        copy_all(&from, &mut to, id);
        let mut entry = EntryBuilder::new(UnixMillis(to.time)).of_level(level);
        entry.push_move(&MoveRecord::Accept { id, handoff });
        entry.push(&Command::Watch { keys: vec![b("k")] }, None);
        entry.push(&Command::Together { watched, commands: vec![set("k", "stale")] }, None);
        to.apply(&entry.finish()).pop() == Some(Reply::NilArray)
    };
    for behind in [0, 500] {
        assert!(is_noticed(21, behind) && !is_noticed(20, behind), "{behind}");
    }
}

#[test]
fn a_key_that_had_expired_before_it_was_watched_is_not_changed_by_the_sweep() {
    let is_noticed = |level| {
        let mut replica = Replica::new();
        // More than one entry sweeps.
        let names = Vec::from_iter((0..1_000).map(|number| number.to_string()));
        for name in &names {
            replica.run_at(level, &parsed(&["SET", name, "v", "PX", "10"]));
        }
        replica.time += 100;
        let keys = Vec::from_iter(names.iter().map(|name| b(name)));
        let since = replica.run_at(level, &Command::Watch { keys: keys.clone() });
        let Reply::Integer(since) = since else { panic!("{since:?}") };
        (0..10).for_each(|_| replica.tick(1));
        let watched = keys.into_iter().map(|key| (key, since.cast_unsigned())).collect();
        let exec = Command::Together { watched, commands: vec![set("done", "yes")] };
        replica.run_at(level, &exec) == Reply::NilArray
    };
    assert!(is_noticed(23) && !is_noticed(24));
}

#[test]
fn a_flush_changes_watches_alike_on_a_replica_that_was_opened_since() {
    let after_flush = |is_reopened| {
        let mut replica = Replica::new();
        for key in (0..20).map(|number| number.to_string()) {
            replica.run(set(&key, "v"));
            watch(&mut replica, &key);
        }
        if is_reopened {
            replica = replica.reopened();
        }
        replica.run(Command::Flush);
        replica.dump()
    };
    assert!(after_flush(true) == after_flush(false));
}

#[test]
fn a_key_whose_value_is_lost_in_a_recovery_has_changed() {
    let is_noticed = |level| {
        let mut lost = Replica::new();
        watch(&mut lost, "k");
        let mut survivor = lost.copied(GENERATION);
        lost.time += 5;
        lost.run(set("k", "lost"));
        let exec = watch(&mut lost, "k");
        let mut entry = EntryBuilder::new(UnixMillis(0)).of_level(level);
        entry.push_move(&MoveRecord::Recovered { era: 1 });
        survivor.apply(&entry.finish());
        let mut reopened = survivor.copied(GENERATION);
        let again = Command::Watch { keys: vec![b("other")] };
        assert_eq!(survivor.run_at(level, &again), reopened.run_at(level, &again));
        survivor.time += 60_000;
        // Nor does the watch of another client revive it.
        watch(&mut survivor, "k");
        survivor.run_at(level, &exec) == Reply::NilArray
    };
    assert!(is_noticed(39) && !is_noticed(38));
}
