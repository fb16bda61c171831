//! Tests of what joins a turn.

use super::*;
use crate::actors::shared::Shared;
use crate::ids::{Epoch, GroupId, NodeId};
use crate::kv::parse::{Parsed, parse, resolve};
use crate::shard::{Table, local_plan};
use bytes::Bytes;
use std::sync::Arc;

const MIB: usize = 1024 * 1024;

/// Without a table each bucket is a target of its own.
pub(super) fn router() -> Router {
    Router::new(Arc::new(Shared::new(NodeId(1))), 0, 7)
}

pub(super) fn turn() -> Turn {
    Turn::new(&ValueSize::unknown(8 * MIB), 1)
}

pub(super) fn append(value: usize) -> Command {
    Command::Append { key: Bytes::from_static(b"k"), value: Bytes::from(vec![0; value]) }
}

fn mset(pairs: &[(&'static str, usize)]) -> Split {
    let mut words = vec![Bytes::from_static(b"MSET")];
    for (key, value) in pairs {
        words.push(Bytes::from_static(key.as_bytes()));
        words.push(Bytes::from(vec![0; *value]));
    }
    match parse(resolve(&words).unwrap(), &words) {
        Ok(Parsed::Split(split)) => split,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_unit_that_grows_too_large_waits_for_the_next_turn() {
    let (router, mut turn) = (router(), turn());
    turn.data(&router, Bucket(1), append(20 * MIB)).unwrap();
    turn.data(&router, Bucket(1), append(MIB)).unwrap();
    assert!(turn.data(&router, Bucket(1), append(20 * MIB)).is_err());
    turn.data(&router, Bucket(2), append(60 * MIB)).unwrap();
    assert!(turn.units.iter().all(|unit| unit.bytes < limits::UNIT_BYTES_MAX));
    let mut empty = self::turn();
    empty.data(&router, Bucket(1), append(64 * MIB)).unwrap();
}

#[test]
fn a_turn_ends_when_a_bucket_is_heard_to_have_moved() {
    let (router, mut turn) = (router(), turn());
    turn.data(&router, Bucket(1), append(1)).unwrap();
    let table = Table::found(&local_plan(1, 2)).unwrap();
    router.shared().finding.hints.learn(Bucket(1), GroupId(2), Epoch(9), &table);
    assert!(turn.data(&router, Bucket(1), append(1)).is_err());
    assert!(turn.split(&router, mset(&[("a", 1), ("b", 1)])).is_err());
}

#[test]
fn nothing_follows_a_command_whose_buckets_have_been_heard_to_be_apart() {
    let (router, table) = (router(), Table::found(&local_plan(1, 2)).unwrap());
    let [a, b] = [b"a", b"b"].map(|key| crate::shard::bucket_of(key));
    let is_followed = || {
        let mut turn = turn();
        turn.data(&router, a, Command::Words(crate::kv::Words::of_line("SMOVE a b member")))
            .unwrap();
        turn.data(&router, b, append(1)).is_ok()
    };
    assert!(is_followed());
    router.shared().finding.hints.learn(b, GroupId(2), Epoch(9), &table);
    assert!(!is_followed());
}

#[test]
fn a_large_split_takes_a_turn_of_its_own() {
    let (router, mut turn) = (router(), turn());
    turn.data(&router, Bucket(1), append(1)).unwrap();
    turn.split(&router, mset(&[("a", 1), ("b", 1)])).unwrap();
    let large = turn.split(&router, mset(&[("a", 20 * MIB), ("b", 20 * MIB)])).unwrap_err();
    assert_eq!(large.parts.len(), 2);
    self::turn().split(&router, large).unwrap();
}

#[test]
fn parts_that_do_not_fit_one_unit_go_in_two_and_nothing_follows_them() {
    let (router, mut turn) = (router(), turn());
    let mut split = mset(&[("a", 20 * MIB), ("b", 20 * MIB)]);
    // As if both buckets were one group's.
    split.parts[1].bucket = split.parts[0].bucket;
    turn.split(&router, split).unwrap();
    assert_eq!(turn.units.len(), 2);
    assert!(turn.data(&router, Bucket(1), append(1)).is_err());
}

#[test]
fn the_values_of_one_turn_are_bounded_by_what_was_seen() {
    let router = router();
    let taken = |size: &ValueSize| {
        let mut turn = Turn::new(size, 1);
        let get = || Command::Get { key: Bytes::from_static(b"k") };
        (0..2_000).take_while(|_| turn.data(&router, Bucket(1), get()).is_ok()).count()
    };
    let mut size = ValueSize::unknown(8 * MIB);
    assert_eq!(taken(&size), 4);
    size.seen(100, usize::MAX);
    assert_eq!(taken(&size), 4);
    for _ in 0..50 {
        size.seen(100, usize::MAX);
    }
    assert!(taken(&size) > 1_024);
    size.seen(64 * MIB, 100);
    assert_eq!(taken(&size), 1);
    size.seen(100, 100);
    assert_eq!(taken(&size), 1, "what it has got itself is forgotten slowly");
    for (likely, turns) in [(100, [32, 256, 2_000]), (MIB, [32, 36, 41])] {
        let mut size = ValueSize::unknown(8 * MIB);
        let next = |()| {
            size.seen(100, likely);
            taken(&size)
        };
        assert_eq!([(); 3].map(next), turns, "where others have got {likely} bytes");
    }
}
