//! Small hashes keep the order in which their fields came, and few integers are sorted.

use super::{Dice, Replica, b, bulk, parsed, words};
use crate::kv::Reply;
use crate::kv::parse::{Parsed, parse, resolve};

fn list(texts: impl IntoIterator<Item: ToString>) -> Vec<Reply> {
    texts.into_iter().map(|text| bulk(&text.to_string())).collect()
}

#[test]
fn fields_keep_their_order_whatever_is_done() {
    let (mut dice, mut replica) = (Dice::new(5), Replica::new());
    // With their deadlines.
    let mut model = Vec::<(String, u64)>::new();
    for _ in 0..4_000 {
        // Long enough for a tree of several nodes.
        let field = format!("{:060}", dice.below(300));
        let place = model.iter().position(|(known, _)| *known == field);
        match dice.below(40) {
            choice @ 0..22 => {
                let name = if choice < 16 { "HSET" } else { "HINCRBY" };
                // A group may get such a hash from another before it has heard of the level.
                let level = if model.is_empty() { 19 } else { 18 + dice.below(2) as u32 };
                replica.run_at(level, &words(&format!("{name} h {field} 1")));
                match place {
                    None => model.push((field, u64::MAX)),
                    Some(place) if name == "HSET" => model[place].1 = u64::MAX,
                    Some(_) => {}
                }
            }
            22..27 => {
                let life = dice.below(100);
                replica.run(words(&format!("HPEXPIRE h {life} FIELDS 1 {field}")));
                if let Some(place) = place {
                    model[place].1 = replica.time + life;
                }
            }
            27..32 => {
                replica.run(words(&format!("HDEL h {field}")));
                model.retain(|(known, _)| *known != field);
            }
            32 if dice.chance(10) => replica = replica.reopened(),
            33 => {
                let Reply::Bulk(dump) = replica.read(&words("DUMP h")) else { continue };
                let restore = [b("RESTORE"), b("h"), b("0"), dump, b("REPLACE")];
                let Ok(Parsed::Data(restore)) = parse(resolve(&restore).unwrap(), &restore) else {
                    panic!("no command")
                };
                assert_eq!(replica.run_at(19, &restore), Reply::Ok);
            }
            _ => replica.tick(dice.below(10)),
        }
        model.retain(|(_, deadline)| *deadline > replica.time);
        let fields = list(model.iter().map(|(field, _)| field));
        assert_eq!(replica.read(&words("HKEYS h")), Reply::Array(fields));
    }
    assert!(model.len() > 100, "{} fields", model.len());
    replica.check_parts();
}

#[test]
fn a_field_whose_time_is_over_comes_anew() {
    let mut replica = Replica::new();
    // So many that the sweep does not get to it.
    let names: Vec<_> = (0..13_000).map(|at| at.to_string()).collect();
    replica.run(words(&format!("HSET large {} 1", names.join(" 1 "))));
    replica.run(words(&format!("HPEXPIRE large 4 FIELDS 13000 {}", names.join(" "))));
    replica.run_at(19, &words("HSET h a 1 b 1 c 1"));
    replica.run(words("HPEXPIRE h 5 FIELDS 1 a"));
    replica.tick(5);
    assert_eq!(replica.run(words("HSET h a 2")), Reply::Integer(1));
    assert_eq!(replica.read(&words("HKEYS h")), Reply::Array(list(["b", "c", "a"])));
}

#[test]
fn a_hash_has_an_order_until_it_is_as_large_as_in_redis() {
    let is_ordered = |level, count: usize, last: &str| {
        let (mut replica, names) = (Replica::new(), (1..count).map(|at| format!("{at} v ")));
        replica.run_at(level, &words(&format!("HSET h {}{last}", String::from_iter(names))));
        let Reply::Array(found) = replica.read(&words("HKEYS h")) else { panic!("no list") };
        assert_eq!(found.len(), count);
        let is_ordered = found[..count - 1] == list(1..count);
        let encoding = if is_ordered { "listpack" } else { "hashtable" };
        assert_eq!(replica.read(&parsed(&["OBJECT", "ENCODING", "h"])), bulk(encoding));
        is_ordered
    };
    let (most, more) = ("x".repeat(64), "x".repeat(65));
    assert!(is_ordered(19, 512, &format!("{most} {most}")));
    assert!(!is_ordered(19, 513, "f v"));
    assert!(!is_ordered(19, 20, &format!("f {more}")));
    assert!(!is_ordered(19, 20, &format!("{more} v")));
    assert!(!is_ordered(18, 20, "f v"));
}

#[test]
fn few_integers_are_sorted() {
    for name in ["SMEMBERS", "SUNION", "SINTER", "SDIFF"] {
        let script = parsed(&["EVAL", &format!("return redis.call('{name}','s')"), "0"]);
        for (level, count, is_sorted) in [(19, 512, true), (19, 513, false), (18, 512, false)] {
            let (mut replica, all) = (Replica::new(), -9..count - 9);
            let members = String::from_iter(all.clone().map(|member| format!(" {member}")));
            replica.run(words(&format!("SADD s{members}")));
            let Reply::Array(found) = replica.run_at(level, &script) else { panic!("no list") };
            assert_eq!((found.len() as i64, found == list(all)), (count, is_sorted), "{name}");
        }
    }
}
