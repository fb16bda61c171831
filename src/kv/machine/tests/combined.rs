//! What several sets have together, as plain sets of the language say it.

use super::{Dice, Replica, b, words};
use crate::kv::parse::{Parsed, parse, resolve};
use crate::kv::{Command, EntryBuilder, Reply};
use crate::time::UnixMillis;
use std::collections::BTreeMap;

/// Members, each with its score.
type Model = BTreeMap<String, f64>;

/// Sets of several nodes each, a small one, one that is not there, and a sorted set.
fn fill(replica: &mut Replica) -> Vec<(&'static str, Model)> {
    let mut dice = Dice::new(5);
    let mut all = Vec::new();
    for (key, size) in [("many", 900), ("more", 1_400), ("few", 5), ("none", 0), ("scored", 700)] {
        let name = |dice: &mut Dice| format!("{:030}", dice.below(2_000));
        let mut model = Model::new();
        for _ in 0..size {
            let score = if key == "scored" { dice.below(9) as f64 } else { 1.0 };
            model.insert(name(&mut dice), score);
        }
        for (member, score) in &model {
            replica.run(words(&match key {
                "scored" => format!("ZADD {key} {score} {member}"),
                _ => format!("SADD {key} {member}"),
            }));
        }
        all.push((key, model));
    }
    all
}

fn combined(sets: &[&Model], how: &str) -> Model {
    let mut found = Model::new();
    for (member, score) in sets.iter().copied().flatten() {
        *found.entry(member.clone()).or_default() += score;
    }
    let has = |set: &&Model, member: &String| set.contains_key(member);
    found.retain(|member, _| match how {
        "UNION" => true,
        "INTER" => sets.iter().all(|set| has(set, member)),
        _ => has(&sets[0], member) && !sets[1..].iter().any(|set| has(set, member)),
    });
    found
}

fn text(reply: &Reply) -> String {
    let Reply::Bulk(text) = reply else { panic!("{reply:?}") };
    String::from_utf8(text.to_vec()).expect("names are text")
}

fn told(reply: Reply) -> Model {
    match reply {
        Reply::Set(members) => members.iter().map(|member| (text(member), 1.0)).collect(),
        Reply::Pairs(members) => {
            let mut last = f64::MIN;
            let pair = |(member, score): &(Reply, Reply)| {
                let Reply::Double(score) = score else { panic!("{score:?}") };
                assert!(std::mem::replace(&mut last, *score) <= *score, "in the order of scores");
                (text(member), *score)
            };
            members.iter().map(pair).collect()
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn unions_intersections_and_differences_are_right_read_or_stored() {
    let mut replica = Replica::new();
    let all = fill(&mut replica);
    let mut dice = Dice::new(6);
    for round in 0..120 {
        let chosen: Vec<_> = (0..=dice.below(3)).map(|_| dice.below(5) as usize).collect();
        let (names, sets): (Vec<_>, Vec<_>) =
            chosen.iter().map(|at| (all[*at].0, &all[*at].1)).unzip();
        let (how, names) = (["UNION", "INTER", "DIFF"][round % 3], names.join(" "));
        let expected = combined(&sets, how);
        let line = format!("{} {names}", sets.len());
        assert_eq!(
            told(replica.read(&words(&format!("Z{how} {line} WITHSCORES")))),
            expected,
            "{how} {line}"
        );
        replica.run(words(&format!("Z{how}STORE kept {line}")));
        let kept = replica.read(&words("ZRANGE kept 0 -1 WITHSCORES"));
        assert_eq!(told(kept), expected, "{how} {line}");
        if names.contains("scored") {
            continue;
        }
        let expected: Vec<_> = expected.into_keys().collect();
        let read = told(replica.read(&words(&format!("S{how} {names}"))));
        assert!(read.keys().eq(&expected), "{how} {names}");
        let length = replica.run(words(&format!("S{how}STORE kept {names}")));
        assert_eq!(length, Reply::Integer(expected.len() as i64));
        assert!(told(replica.read(&words("SMEMBERS kept"))).keys().eq(&expected), "{how} {names}");
    }
    while replica.machine.has_litter() {
        replica.tick(1);
    }
    replica.check_parts();
}

#[test]
fn what_would_take_long_is_refused_at_once_and_told_beside_the_others() {
    let mut replica = Replica::new();
    let all = fill(&mut replica);
    for line in
        ["SUNION many more", "SINTER many more", "ZUNION 2 many more", "ZINTERCARD 2 many more"]
    {
        let Command::Words(words) = words(line) else { panic!("it is one of those") };
        let gets = replica.rows.gets.get();
        let brief = Command::Within { words, bytes: 5_000 };
        assert_eq!(replica.read(&brief), crate::kv::ReplyError::reply_too_large().into(), "{line}");
        assert!(replica.rows.gets.get() - gets < 50, "{line}");
        let how = if line.contains("UNION") { "UNION" } else { "INTER" };
        let expected = combined(&[&all[0].1, &all[1].1], how).len();
        match replica.told(line) {
            Reply::Set(heard) | Reply::Array(heard) => assert_eq!(heard.len(), expected, "{line}"),
            length => assert_eq!(length, Reply::Integer(expected as i64)),
        }
    }
}

/// Entries of older clusters do as they always did.
#[test]
fn more_than_fits_is_not_stored() {
    let mut replica = Replica::new();
    let member = "m".repeat(900_000);
    for key in ["one", "other"] {
        for at in 0..40 {
            replica.run(words(&format!("SADD {key} {key}{at}{member}")));
        }
    }
    for (level, is_refused) in [(4, false), (5, true)] {
        for line in ["SUNIONSTORE kept one other", "ZUNIONSTORE kept 2 one other"] {
            let mut entry = EntryBuilder::new(UnixMillis(replica.time)).of_level(level);
            entry.push(&words(line), None);
            let reply = replica.apply(&entry.finish()).pop().expect("a reply");
            assert_eq!(matches!(reply, Reply::Error(_)), is_refused, "{level}: {line}: {reply:?}");
            assert_eq!(
                replica.read(&Command::Exists { keys: vec![b("kept")] }),
                Reply::flag(!is_refused)
            );
        }
        replica.run(super::del("kept"));
    }
}

#[test]
fn a_script_knows_no_command_above_the_level_of_its_entry() {
    let mut replica = Replica::new();
    for call in ["'setbit','k',1,1", "'pfadd','p','a'", "'object','refcount','k'", "'lolwut'"] {
        let line = [b("EVAL"), b(&format!("return redis.call({call})")), b("0")];
        let parsed = parse(resolve(&line).unwrap(), &line);
        let Ok(Parsed::Data(script)) = parsed else { panic!("it is a script") };
        for level in [6, 7] {
            let mut entry = EntryBuilder::new(UnixMillis(replica.time)).of_level(level);
            entry.push(&script, None);
            let reply = replica.apply(&entry.finish()).pop().expect("a reply");
            assert_eq!(matches!(reply, Reply::Error(_)), level == 6, "{call}: {reply:?}");
        }
    }
}

#[test]
fn what_sort_and_pfmerge_go_through_has_a_limit() {
    let mut replica = Replica::new();
    replica.run(words(&format!("HSET w f {}", "x".repeat(900_000))));
    replica.run(words(&format!("RPUSH list{}", " w".repeat(100))));
    let merge = format!("PFMERGE all{}", " p".repeat(10_001));
    for line in ["SORT list BY *->f ALPHA LIMIT 0 1 STORE kept", &merge] {
        let mut entry = EntryBuilder::new(UnixMillis(replica.time)).of_level(7);
        entry.push(&words(line), None);
        assert!(matches!(replica.apply(&entry.finish())[..], [Reply::Error(_)]));
    }
}

#[test]
fn a_set_that_is_named_again_and_again_is_not_in_memory_as_often() {
    let mut replica = Replica::new();
    let member = "m".repeat(1_000_000);
    replica.run(words(&format!("ZADD z 1 {member}")));
    replica.run(words(&format!("SADD s {member} other")));
    let count = replica.run_at(11, &words(&format!("ZINTERCARD 300{}", " z".repeat(300))));
    assert_eq!(count, Reply::Integer(1));
    assert!(replica.told(&format!("ZUNION 300{}", " z".repeat(300))).is_too_large());
    let gets = replica.rows.gets.get();
    let count = replica.run_at(11, &words(&format!("SUNIONSTORE to{}", " s".repeat(300))));
    assert!(count == Reply::Integer(2) && replica.rows.gets.get() - gets < 20);
}

#[test]
fn what_is_stored_has_to_fit_and_not_what_it_is_made_of() {
    let mut replica = Replica::new();
    let member = "m".repeat(900_000);
    for (key, same) in [("one", "a"), ("same", "a"), ("other", "b")] {
        for at in 0..20 {
            replica.run(words(&format!("ZADD {key} 1 {same}{at}{member}")));
        }
    }
    let (union, refusal) =
        (words("ZUNIONSTORE kept 2 one same"), crate::kv::ReplyError::reply_too_large());
    assert_eq!(replica.run_at(23, &union), refusal.clone().into());
    assert_eq!(replica.run_at(24, &union), Reply::Integer(20));
    // It is larger than what was copied before.
    let rename = super::parsed(&["RENAME", "kept", "live"]);
    assert!(matches!(replica.run_at(23, &rename), Reply::Error(_)));
    assert_eq!(replica.run_at(24, &rename), Reply::Ok);
    assert_eq!(replica.read(&words(&format!("ZSCORE live a7{member}"))), Reply::Double(2.0));
    for at in 0..40 {
        replica.run(words(&format!("SADD plain {at}{member}")));
    }
    assert_eq!(replica.run_at(24, &words("ZUNIONSTORE kept 3 one other plain")), refusal.into());
    replica.check_parts();
}

#[test]
fn sets_that_are_larger_than_a_reply_are_combined_within_an_entry() {
    let mut replica = Replica::new();
    let member = "m".repeat(900_000);
    for (key, first) in [("one", 0), ("other", 2)] {
        for at in first..first + 80 {
            replica.run(words(&format!("SADD {key} {at}{member}")));
        }
    }
    for (line, size) in [
        ("SINTERCARD 2 one other", 78),
        ("ZINTERCARD 2 one other LIMIT 5", 5),
        ("SDIFF one other", 2),
        ("ZDIFF 2 one other", 2),
        ("SDIFFSTORE kept one other", 2),
        ("ZDIFFSTORE kept 2 other one", 2),
    ] {
        assert!(replica.run_at(23, &words(line)).is_too_large(), "{line}");
        match replica.run_at(24, &words(line)) {
            Reply::Set(members) | Reply::Array(members) => {
                assert_eq!(members.len(), size, "{line}")
            }
            count => assert_eq!(count, Reply::Integer(size as i64), "{line}"),
        }
    }
    for line in [
        "SINTER one other",
        "ZINTER 2 one other",
        "ZUNION 2 one other",
        "SINTERSTORE kept one other",
    ] {
        assert!(replica.run_at(24, &words(line)).is_too_large(), "{line}");
    }
    // Alone it does not keep its group waiting.
    assert!(replica.read(&words("SINTERCARD 2 one other").briefly(24)).is_too_large());
}
