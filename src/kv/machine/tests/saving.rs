//! What a machine writes for a backup.

use super::{Replica, words};
use std::collections::BTreeMap;

#[test]
fn a_backup_of_which_one_piece_was_not_taken_never_ends_well() {
    let mut replica = Replica::new();
    for line in ["RPUSH list a b c", "HSET hash a 1 b 2", "XADD stream 1 a b", "ZADD scores 1 a"] {
        replica.run(words(line));
    }
    // How often it was asked to go on, and whether it came to its end.
    let save = |refused| {
        let mut asked = 0;
        let saved = replica.machine.save(&replica.rows, 0, &BTreeMap::new(), &mut |_, _| {
            asked += 1;
            asked != refused
        });
        (asked, saved.unwrap().is_some())
    };
    let (times, is_whole) = save(0);
    assert!(is_whole && times > 10, "{times}");
    for refused in 1..=times {
        assert_eq!(save(refused), (refused, false));
    }
}

#[test]
fn idle_consumers_are_no_single_piece() {
    let mut replica = Replica::new();
    replica.run(words("XGROUP CREATE stream g 0 MKSTREAM"));
    (0..100).for_each(|n| drop(replica.run(words(&format!("XGROUP CREATECONSUMER stream g {n}")))));
    let mut largest = 0;
    let saved = replica.machine.save(&replica.rows, 0, &BTreeMap::new(), &mut |bytes, _| {
        largest = largest.max(std::mem::take(bytes).len());
        true
    });
    assert!(saved.unwrap().is_some() && largest < 100, "{largest}");
}
