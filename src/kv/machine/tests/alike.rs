//! What only one replica knows, or still has, makes no difference to what it writes.

use super::{Replica, b, parsed, set, set_for};
use crate::kv::{Command, Reply};
use crate::rows::{RowGeneration, Rows};

#[test]
fn a_flush_does_not_look_at_what_a_compaction_may_have_dropped() {
    let [one, other] = [true, false].map(|compacts| {
        let mut replica = Replica::new();
        for command in [set("k", "v"), Command::Watch { keys: vec![b("k")] }, Command::Flush] {
            replica.run_at(12, &command);
        }
        if compacts {
            replica.compact();
        }
        replica.run_at(12, &Command::Flush);
        replica.compact();
        replica.dump()
    });
    assert!(one == other);
}

#[test]
fn no_script_of_an_entry_learns_how_far_time_is_ahead() {
    for name in ["EVAL", "EVAL_RO"] {
        let script = parsed(&[name, "return redis.call('pexpiretime', 'k')", "0"]);
        let [leader, follower] = [2_000, 0].map(|ahead| {
            let mut replica = Replica::new();
            replica.machine.set_ahead(ahead);
            replica.run(set_for("k", "v", 5_000));
            replica.run(script.clone())
        });
        assert_eq!(leader, follower, "{name}");
    }
}

/// Watches a key: the transaction that is done only if that has not changed.
pub(super) fn watch(replica: &mut Replica, key: &str) -> Command {
    let since = replica.run_at(13, &Command::Watch { keys: vec![b(key)] });
    let Reply::Integer(since) = since else { panic!("{since:?}") };
    let watched = vec![(b(key), since.cast_unsigned())];
    Command::Together { watched, commands: vec![set("done", key)] }
}

#[test]
fn watches_outlive_a_snapshot() {
    let mut leader = Replica::new();
    let execs = ["kept", "changed"].map(|key| watch(&mut leader, key));
    let mut follower = leader.copied(RowGeneration(2));
    for replica in [&mut leader, &mut follower] {
        replica.run_at(13, &set("changed", "v"));
        watch(replica, "later");
        let replies = execs.each_ref().map(|exec| replica.run_at(13, exec));
        assert_eq!(replies, [Reply::Array(vec![Reply::Ok]), Reply::NilArray]);
    }
    assert!(leader.dump() == follower.dump());
}

#[test]
fn watches_that_an_earlier_build_stored_by_generation_are_mended() {
    let mut replica = Replica::new();
    watch(&mut replica, "k");
    replica.dump();
    let is_watch = |row: &&Vec<u8>| row[9..].starts_with(b"watch");
    let row = replica.rows.rows.keys().find(is_watch).unwrap().clone();
    let inherited = replica.rows.rows[&row].clone();
    let exec = watch(&mut replica, "k");
    let wanted = replica.dump();
    // Group, generation, space and name; then group and generation of the data row.
    let mut own = row.clone();
    own[9 + 5 + 7] = 2;
    replica.rows.put(own, replica.rows.rows[&row].clone());
    replica.rows.put(row, inherited);
    let mut replica = replica.reopened();
    assert!(replica.dump() == wanted);
    assert_eq!(replica.run_at(13, &exec), Reply::Array(vec![Reply::Ok]));
}

#[test]
fn a_watched_key_changes_when_its_time_is_over_and_not_when_it_is_swept() {
    let mut replica = Replica::new();
    for number in 0..500 {
        replica.run(set_for(&format!("k{number}"), "v", 10));
    }
    replica.run(set_for("lease", "mine", 11));
    let exec = watch(&mut replica, "lease");
    replica.time += 11;
    assert_eq!(replica.run_at(13, &exec), Reply::NilArray);
    let exec = watch(&mut replica, "lease");
    assert_eq!(replica.run_at(13, &exec), Reply::Array(vec![Reply::Ok]), "it was gone before");
}
