//! Fields of hashes that expire.

use super::{Dice, Replica, b, bulk, words};
use crate::kv::{Command, Reply, Words};
use std::collections::BTreeMap;

#[test]
fn fields_come_and_go_as_in_a_map() {
    let (mut dice, mut replica) = (Dice::new(3), Replica::new());
    let (mut model, mut key) = (BTreeMap::<u64, u64>::new(), "one");
    for _ in 0..4_000 {
        let field = dice.below(400);
        let named = format!("{field:040}");
        match dice.below(40) {
            0..16 => {
                let is_new = model.insert(field, u64::MAX).is_none();
                assert_eq!(
                    replica.run(words(&format!("HSET {key} {named} v"))),
                    Reply::flag(is_new)
                );
            }
            16..32 => {
                let life = dice.below(500);
                replica.run(words(&format!("HPEXPIRE {key} {life} FIELDS 1 {named}")));
                model.entry(field).and_modify(|deadline| *deadline = replica.time + life);
            }
            32 => {
                replica.run(words(&format!("HPERSIST {key} FIELDS 1 {named}")));
                model.entry(field).and_modify(|deadline| *deadline = u64::MAX);
            }
            33 => {
                let was_there = model.remove(&field).is_some();
                assert_eq!(
                    replica.run(words(&format!("HDEL {key} {named}"))),
                    Reply::flag(was_there)
                );
            }
            34 => {
                let from = b(key);
                key = if key == "one" { "other" } else { "one" };
                replica.run(Command::Rename { from, to: b(key), if_absent: false });
            }
            35 if dice.chance(10) => replica = replica.reopened(),
            _ => replica.tick(dice.below(10)),
        }
        model.retain(|_, deadline| *deadline > replica.time);
        assert_eq!(
            replica.read(&words(&format!("HLEN {key}"))),
            Reply::Integer(model.len() as i64)
        );
        let expires = model.values().any(|deadline| *deadline < u64::MAX);
        assert_eq!(replica.meta_rows("due"), usize::from(expires));
    }
    replica.tick(1_000);
    replica.check_parts();
}

#[test]
fn many_fields_are_hidden_at_once_and_removed_some_at_a_time() {
    let mut replica = Replica::new();
    let names: Vec<_> = (0..13_000).map(|at| at.to_string()).collect();
    replica.run(words(&format!("HSET h stays 1 {} 1", names.join(" 1 "))));
    replica.run(words(&format!("HPEXPIRE h 5 FIELDS 13000 {}", names.join(" "))));
    replica.tick(5);
    assert_eq!(replica.machine.take_notices().expired_fields, 4_096);
    let only = || Reply::Array(vec![bulk("stays")]);
    assert_eq!(replica.read(&words("HLEN h")), Reply::Integer(1));
    assert_eq!(replica.read(&words("HKEYS h")), only());
    assert_eq!(replica.read(&words("HRANDFIELD h 5")), only());
    assert_eq!(
        replica.read(&words("HSCAN h 0 COUNT 99999 NOVALUES")),
        Reply::Array(vec![bulk("0"), only()])
    );
    let again = names[..50].join(" ");
    assert_eq!(
        replica.read(&words(&format!("HMGET h {again}"))),
        Reply::Array(vec![Reply::Nil; 50])
    );
    assert_eq!(replica.run(words(&format!("HSET h {again}"))), Reply::Integer(25));
    assert_eq!(replica.run(words(&format!("HDEL h stays {again}"))), Reply::Integer(26));
    replica.tick(0);
    assert_eq!((replica.machine.stats().keys, replica.machine.next_due()), (0, None));
    replica.check_parts();
}

#[test]
fn deadlines_of_fields_are_dumped_and_restored_by_the_clocks() {
    let mut replica = Replica::new();
    replica.run(words("HSET h f v"));
    replica.run(words("HPEXPIRE h 9000 FIELDS 1 f"));
    replica.machine.set_ahead(5_000);
    let Reply::Bulk(dump) = replica.read(&words("DUMP h")) else { panic!("it is there") };
    for (key, ahead, left) in [("elsewhere", 0, 4_000), ("here", 5_000, 9_000)] {
        let mut restore = Words::new(vec![b("RESTORE"), b(key), b("0"), dump.clone()]).unwrap();
        restore.postpone(ahead);
        assert_eq!(replica.run_at(7, &Command::Words(restore)), Reply::Ok);
        let told = replica.read(&words(&format!("HPTTL {key} FIELDS 1 f")));
        assert_eq!(told, Reply::Array(vec![Reply::Integer(left)]));
    }
}

#[test]
fn a_field_is_drawn_without_going_through_those_that_are_hidden() {
    let mut replica = Replica::new();
    let value = "v".repeat(1_000);
    for at in 0..400 {
        replica.run(words(&format!("HSET h stays{at} {value} goes{at} {value}")));
        replica.run(words(&format!("HPEXPIRE h 5 FIELDS 1 goes{at}")));
    }
    // As if the sweep had not come to them yet.
    replica.machine.meta.time.0 += 5;
    replica.rows.gets.set(0);
    let drawn = format!("{:?}", replica.read(&words("HRANDFIELD h 2")));
    assert_eq!(drawn.matches("stays").count(), 2, "{drawn}");
    let few = replica.rows.gets.take();
    replica.run_at(7, &words("HLEN h"));
    assert!(few * 3 < replica.rows.gets.get(), "{few} rows, nearly as many as the sweep reads");
}
