//! Trees whose keys are gone, and keys whose time is over, are removed step by step, in a store in which what was
//! removed stays in the way for a while, as in every one that keeps a log.

use super::{Dice, GENERATION, GROUP, Replica, START, del, genesis, set_for, words};
use crate::ids::{Bucket, Epoch};
use crate::kv::machine::due::Due;
use crate::kv::machine::layout::{Layout, due_deadline};
use crate::kv::machine::trees::PER_ENTRY;
use crate::kv::{Command, EntryBuilder, Machine};
use crate::limits::BUCKETS;
use crate::rows::Rows;
use crate::shard::LEVEL_NEWEST;
use crate::time::UnixMillis;
use bytes::Bytes;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

/// Rows that are passed over stay, and each costs.
#[derive(Default)]
struct Heavy {
    rows: BTreeMap<Vec<u8>, Option<Bytes>>,
    passed: Cell<usize>,
}

impl Rows for Heavy {
    fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.rows.get(key).cloned().flatten()
    }

    fn range(&self, from: &[u8], to: &[u8], each: &mut dyn FnMut(&[u8], &[u8]) -> bool) {
        for (key, value) in self.rows.range(from.to_vec()..to.to_vec()) {
            self.passed.set(self.passed.get() + 1);
            if value.as_ref().is_some_and(|value| !each(key, value)) {
                return;
            }
        }
    }

    fn put(&mut self, key: Vec<u8>, value: Bytes) {
        self.rows.insert(key, Some(value));
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.rows.insert(key, None);
    }
}

/// Applies an entry so many milliseconds after the start.
fn apply_at(machine: &mut Machine, rows: &mut Heavy, millis: u64, commands: &[Command]) {
    let mut entry = EntryBuilder::new(UnixMillis(START + millis));
    commands.iter().for_each(|command| entry.push(command, None));
    machine.apply(rows, machine.applied().next(), &entry.finish()).expect("it is applied");
}

#[test]
fn what_was_removed_is_not_passed_over_again() {
    let mut rows = Heavy::default();
    let mut machine = Machine::create(GROUP, GENERATION, &mut rows, &genesis(0..BUCKETS));
    let mut apply = |rows: &mut Heavy, command: Option<&Command>| {
        apply_at(&mut machine, rows, 0, &Vec::from_iter(command.cloned()));
        machine.has_litter()
    };
    // Several trees, of which the first has many nodes.
    let names = ["a", "b", "c", "d"];
    for (name, pushes) in names.into_iter().zip([600, 20, 20, 20]) {
        for _ in 0..pushes {
            let push =
                format!("RPUSH {{k}}{name} {}", ["0123456789012345678901234567890"; 100].join(" "));
            apply(&mut rows, Some(&words(&push)));
        }
    }
    let nodes = rows.rows.keys().filter(|row| row[8] == 3).count();
    assert!(nodes > 30 * PER_ENTRY, "{nodes} nodes");
    for name in names {
        assert!(apply(&mut rows, Some(&del(&format!("{{k}}{name}")))));
    }
    rows.passed.set(0);
    let mut entries = 0;
    while apply(&mut rows, None) {
        entries += 1;
        assert!(entries < nodes, "it does not end");
    }
    assert!(rows.rows.iter().all(|(row, value)| row[8] != 3 || value.is_none()), "nodes are left");
    let forgotten = machine.forgotten_bytes();
    assert!(forgotten > 660 * 100 * 31, "the space of only {forgotten} bytes is asked back");
    let passed = rows.passed.get();
    assert!(passed < 2 * nodes, "{passed} rows were passed over to remove {nodes} nodes");
}

#[test]
fn nor_is_it_when_other_trees_come_in_between() {
    let mut rows = Heavy::default();
    let mut machine = Machine::create(GROUP, GENERATION, &mut rows, &genesis(0..BUCKETS));
    let elements = ["0123456789012345678901234567890"; 200].join(" ");
    let push = |key: &str| words(&format!("RPUSH {key} {elements}"));
    let mut keys = ["a", "b", "c"];
    keys.sort_by_key(|key| del(key).bucket());
    let [first, second, large] = keys;
    (0..600).for_each(|_| apply_at(&mut machine, &mut rows, 0, &[push(large)]));
    rows.passed.set(0);
    apply_at(&mut machine, &mut rows, 0, &[del(large)]);
    for key in [first, second].repeat(300) {
        apply_at(&mut machine, &mut rows, 0, &[push(key), del(key), push(key)]);
        apply_at(&mut machine, &mut rows, 0, &[del(key)]);
    }
    // And of one bucket, the youngest first.
    let tagged = Vec::from_iter((0..300).map(|key| format!("{{a}}{key}")));
    tagged.iter().for_each(|key| apply_at(&mut machine, &mut rows, 0, &[push(key)]));
    tagged.iter().rev().for_each(|key| apply_at(&mut machine, &mut rows, 0, &[del(key)]));
    apply_at(&mut machine, &mut rows, 0, &[]);
    assert!(!machine.has_litter());
    let (removed, passed) = (rows.rows.keys().filter(|row| row[8] == 3).count(), rows.passed.get());
    assert!(passed < 2 * removed, "{passed} rows were passed over to remove {removed}");
}

#[test]
fn a_small_tree_is_removed_unread() {
    let mut rows = Heavy::default();
    let mut machine = Machine::create(GROUP, GENERATION, &mut rows, &genesis(0..BUCKETS));
    let push = words(&format!("RPUSH job {}", ["0123456789012345678901234567890"; 200].join(" ")));
    // The first finds out what is listed in its bucket.
    for passed_max in [1, 0, 0] {
        for commands in [&[push.clone()][..], &[del("job")], &[]] {
            let mut entry = EntryBuilder::new(UnixMillis(START)).of_level(LEVEL_NEWEST);
            commands.iter().for_each(|command| entry.push(command, None));
            machine.apply(&mut rows, machine.applied().next(), &entry.finish()).expect("applied");
        }
        assert!(rows.passed.take() <= passed_max && !machine.has_litter());
        assert!(rows.rows.iter().all(|(row, value)| row[8] != 3 || value.is_none()));
    }
    assert!(machine.forgotten_bytes() > 3 * 200 * 31);
}

#[test]
fn who_replaces_a_collection_again_and_again_leaves_no_pile() {
    let push = format!("RPUSH {{k}}a {}", ["0123456789012345678901234567890"; 100].join(" "));
    for line in ["COPY {k}a {k}b REPLACE", "SORT {k}a BY nosort STORE {k}b"] {
        let mut replica = Replica::new();
        let nodes = |replica: &Replica| replica.rows.rows.keys().filter(|row| row[8] == 3).count();
        (0..100).for_each(|_| drop(replica.run_at(13, &words(&push))));
        let one = nodes(&replica);
        assert!(one > 4 * PER_ENTRY);
        let replace = super::parsed(&Vec::from_iter(line.split(' ')));
        (0..10).for_each(|_| drop(replica.run_at(13, &replace)));
        assert!((2 * one - 9..3 * one).contains(&nodes(&replica)), "{line}: {}", nodes(&replica));
    }
}

#[test]
fn a_key_that_expires_does_not_pay_for_deadlines_that_were_prolonged() {
    const PROLONGED: u64 = 5_000;
    let mut rows = Heavy::default();
    let mut machine = Machine::create(GROUP, GENERATION, &mut rows, &genesis(0..BUCKETS));
    for millis in 0..PROLONGED {
        apply_at(&mut machine, &mut rows, millis, &[set_for("session", "v", 3_600_000)]);
    }
    for round in 0..100 {
        // Deadlines between the two, which do not come.
        let lease = set_for("lease", "v", 1_000_000 + round as i64);
        let commands = [set_for("lock", "v", 50), lease, del("lease")];
        apply_at(&mut machine, &mut rows, PROLONGED + 100 * round, &commands);
    }
    apply_at(&mut machine, &mut rows, 100_000, &[]);
    assert_eq!(machine.next_due(), Some(UnixMillis(START + PROLONGED - 1 + 3_600_000)));
    let passed = rows.passed.get() as u64;
    assert!(passed < 2 * PROLONGED, "{passed} rows were passed over");
}

#[test]
fn no_entry_passes_all_deadlines_that_were_prolonged() {
    const LIFE: u64 = 1_000;
    let mut rows = Heavy::default();
    let mut machine = Machine::create(GROUP, GENERATION, &mut rows, &genesis(0..BUCKETS));
    let sets = Vec::from_iter((0..100).map(|key| set_for(&key.to_string(), "v", LIFE as i64)));
    for millis in 0..3 * LIFE {
        apply_at(&mut machine, &mut rows, millis, if millis < 3 * LIFE / 2 { &sets } else { &[] });
        let passed = rows.passed.take();
        assert!(passed < 20_000, "{passed} rows were passed over at {millis}");
    }
    assert_eq!((machine.stats().keys, machine.next_due()), (0, None));
}

#[test]
fn keys_with_one_deadline_are_passed_over_once() {
    const KEYS: usize = 5_000;
    let mut rows = Heavy::default();
    let mut machine = Machine::create(GROUP, GENERATION, &mut rows, &genesis(0..BUCKETS));
    let sets = Vec::from_iter((0..KEYS).map(|key| set_for(&key.to_string(), "v", 1)));
    apply_at(&mut machine, &mut rows, 0, &sets);
    while machine.next_due().is_some() {
        apply_at(&mut machine, &mut rows, 1, &[]);
    }
    assert_eq!(machine.stats().keys, 0);
    assert!(rows.passed.get() < 2 * KEYS, "{} rows were passed over", rows.passed.get());
}

#[test]
fn what_is_remembered_of_due_rows_hides_none() {
    let layout = Layout { group: GROUP, generation: GENERATION };
    for seed in 0..200 {
        let (mut dice, mut rows, mut time) = (Dice::new(seed), Heavy::default(), START);
        let (mut due, mut living) = (Due::default(), BTreeSet::<Vec<u8>>::new());
        // With every other seed a row stands for so many that there are stops.
        let deletions = seed % 2 * 4_000;
        for _ in 0..500 {
            let reach = 1 << dice.below(24);
            match dice.below(4) {
                0 | 1 => {
                    let deadline = UnixMillis(time - 2 + dice.below(reach));
                    let data = layout.data(Bucket(0), Epoch(0), dice.below(4), b"key");
                    let row = layout.due(deadline, &data);
                    due.put(deadline, &row);
                    rows.put(row.clone(), Bytes::new());
                    living.insert(row);
                }
                2 => {
                    let at = dice.below(living.len() as u64 + 1) as usize;
                    if let Some(row) = living.iter().nth(at).cloned() {
                        let deadline = due_deadline(&row).unwrap();
                        (0..deletions).for_each(|_| due.delete(deadline));
                        living.remove(&row);
                        rows.delete(row);
                    }
                }
                _ => {
                    time += dice.below(reach);
                    let is_due = |row: &&Vec<u8>| due_deadline(row).unwrap().0 <= time;
                    let wanted = Vec::from_iter(living.iter().filter(is_due).take(2).cloned());
                    assert_eq!(
                        due.take(layout, &rows, UnixMillis(time), 2).unwrap(),
                        wanted,
                        "{seed}"
                    );
                    for row in wanted {
                        living.remove(&row);
                        rows.delete(row);
                    }
                    let first = living.first().map(|row| due_deadline(row).unwrap());
                    let is_stop = |at: UnixMillis| at.0 > time && first.is_none_or(|it| at < it);
                    let has_stopped = deletions > 0 && due.next.is_some_and(is_stop);
                    assert!(due.next == first || has_stopped, "{seed}");
                }
            }
        }
    }
}
