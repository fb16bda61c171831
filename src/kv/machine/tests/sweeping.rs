//! Trees whose keys are gone are removed step by step, in a store in which what was removed stays in the way
//! for a while, as in every one that keeps a log.

use super::{GENERATION, GROUP, Replica, START, del, genesis, words};
use crate::kv::machine::trees::PER_ENTRY;
use crate::kv::{Command, EntryBuilder, Machine};
use crate::limits::BUCKETS;
use crate::rows::Rows;
use crate::time::UnixMillis;
use bytes::Bytes;
use std::cell::Cell;
use std::collections::BTreeMap;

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

#[test]
fn what_was_removed_is_not_passed_over_again() {
    let mut rows = Heavy::default();
    let mut machine = Machine::create(GROUP, GENERATION, &mut rows, &genesis(0..BUCKETS));
    let mut apply = |rows: &mut Heavy, command: Option<&Command>| {
        let mut entry = EntryBuilder::new(UnixMillis(START));
        command.into_iter().for_each(|command| entry.push(command, None));
        let index = machine.applied().next();
        machine.apply(rows, index, &entry.finish()).expect("it is applied");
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
