//! Collections in the machine: what they cost, what they leave, and what is watched. What each command
//! answers, a real Redis says (`tests/e2e/redis_compare.rs`).

use super::{Dice, Replica, b, bulk, del, error, get, pttl, set, words};
use crate::kv::spec::COMMANDS;
use crate::kv::{Command, Deadline, EntryBuilder, ExpireCondition, Reply, Words};
use crate::time::UnixMillis;

fn items(count: u64) -> String {
    (0..count).map(|at| format!("{at:050}")).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_thousand_pushes_write_a_node_once() {
    let mut replica = Replica::new();
    replica.run(words(&format!("RPUSH list {}", items(200))));
    let puts = replica.rows.puts;
    let pushes: Vec<_> = (0..1_000).map(|at| words(&format!("RPUSH list {at}"))).collect();
    let replies = replica.run_all(&pushes);
    assert_eq!(replies.last(), Some(&Reply::Integer(1_200)));
    assert!(replica.rows.puts - puts < 12, "{} rows", replica.rows.puts - puts);
    replica.check_parts();
}

#[test]
fn a_small_collection_is_one_row_and_a_change_of_a_large_one_writes_few() {
    let mut replica = Replica::new();
    replica.run(words("HSET job id 7 state waiting"));
    assert_eq!(replica.rows.rows.keys().filter(|row| row[8] != 0).count(), 1);
    for at in 0..40 {
        let fields = (0..50).map(|field| format!("{} v", at * 50 + field)).collect::<Vec<_>>();
        replica.run(words(&format!("HSET large {}", fields.join(" "))));
    }
    let (puts, gets) = (replica.rows.puts, replica.rows.gets.get());
    assert_eq!(replica.run(words("HINCRBY large counter 5")), Reply::Integer(5));
    assert!(replica.rows.puts - puts <= 4 && replica.rows.gets.get() - gets <= 12);
    assert_eq!(replica.read(&words("HLEN large")), Reply::Integer(2_001));
    replica.check_parts();
}

#[test]
fn what_is_removed_goes_at_once_and_its_nodes_with_later_entries() {
    let mut replica = Replica::new();
    for key in ["removed", "replaced", "expired", "renamed", "emptied"] {
        replica.run(words(&format!("RPUSH {key} {}", items(2_000))));
    }
    let parts = |replica: &Replica| replica.rows.rows.keys().filter(|row| row[8] == 3).count();
    let before = parts(&replica);
    let (deadline, condition) = (Deadline::After(10), ExpireCondition::default());
    replica.run(Command::Expire { key: b("expired"), deadline, condition });
    assert_eq!(replica.run(del("removed")), Reply::Integer(1));
    replica.run(set("replaced", "text"));
    replica.run(Command::Rename { from: b("renamed"), to: b("new"), if_absent: false });
    replica.run(words("LTRIM emptied 1 0"));
    assert!(replica.machine.has_litter() && parts(&replica) > before * 4 / 5);
    let mut replica = replica.reopened();
    replica.time += 20;
    for _ in 0..9 {
        replica.tick(1);
    }
    assert!(!replica.machine.has_litter());
    replica.check_parts();
    assert_eq!(replica.read(&words("LLEN new")), Reply::Integer(2_000));
    assert_eq!(replica.machine.stats().keys, 2);
}

#[test]
fn copies_stand_on_their_own_and_keep_the_expiry() {
    let mut replica = Replica::new();
    replica.run(words(&format!("SADD one {}", items(200))));
    let (deadline, condition) = (Deadline::After(500), ExpireCondition::default());
    replica.run(Command::Expire { key: b("one"), deadline, condition });
    replica.run(Command::Copy { from: b("one"), to: b("other"), replace: false });
    replica.run(words("SREM other 00000000000000000000000000000000000000000000000007"));
    assert_eq!(replica.read(&words("SCARD one")), Reply::Integer(200));
    assert_eq!(replica.read(&words("SCARD other")), Reply::Integer(199));
    assert_eq!(replica.read(&pttl("other")), Reply::Integer(500));
    replica.check_parts();
}

#[test]
fn commands_that_fail_change_nothing_whatever_stands_beside_them() {
    let mut replica = Replica::new();
    let commands = [
        words("RPUSH list a b"),
        words("SADD list c"),
        get("list"),
        words("RPUSH list d"),
        words("LMOVE list text LEFT LEFT"),
        set("text", "v"),
        words("LMOVE list text LEFT LEFT"),
        words("LRANGE list 0 -1"),
    ];
    let replies = replica.run_all(&commands);
    let list = ["b", "d"].map(bulk);
    assert_eq!(replies[3], Reply::Integer(3));
    for wrong in [1, 2, 6] {
        assert!(error(&replies[wrong]).starts_with("WRONGTYPE"), "{:?}", replies[wrong]);
    }
    assert_eq!(replies[7], Reply::Array(list.to_vec()));
}

#[test]
fn exec_does_nothing_if_a_watched_key_has_changed() {
    let mut replica = Replica::new();
    let watch = |replica: &mut Replica, key: &str| match replica
        .run(Command::Watch { keys: vec![b(key)] })
    {
        Reply::Integer(since) => vec![(b(key), since.cast_unsigned())],
        other => panic!("{other:?}"),
    };
    let exec = |watched| Command::Together { watched, commands: vec![set("done", "v"), get("k")] };
    let done = Reply::Array(vec![Reply::Ok, bulk("v")]);
    replica.run(set("k", "v"));
    let watched = watch(&mut replica, "k");
    assert_eq!(replica.run(exec(watched.clone())), done);
    // Changed and changed back.
    replica.run_all(&[set("k", "w"), set("k", "v")]);
    assert_eq!(replica.run(exec(watched)), Reply::NilArray);
    let watched = watch(&mut replica, "k");
    let mut replica = replica.reopened();
    assert_eq!(replica.run(exec(watched.clone())), done);
    replica.run(Command::Flush);
    assert_eq!(replica.run(exec(watched)), Reply::NilArray);
    // Of a list, whose nodes change.
    replica.run(words(&format!("RPUSH list {}", items(300))));
    let watched = watch(&mut replica, "list");
    replica.run(words("LSET list 150 x"));
    assert_eq!(replica.run(exec(watched)), Reply::NilArray);
    assert_eq!(replica.run(exec(vec![(b("never"), 99)])), Reply::NilArray);
}

/// One entry with many commands answers as many entries do.
#[test]
fn who_watches_later_does_not_hide_a_change_from_who_watched_before() {
    let mut replica = Replica::new();
    let run = |replica: &mut Replica, command: &Command| {
        let mut entry = EntryBuilder::new(UnixMillis(replica.time)).of_level(4);
        entry.push(command, None);
        replica.apply(&entry.finish()).pop().unwrap()
    };
    let watch = Command::Watch { keys: vec![b("k")] };
    run(&mut replica, &set("k", "1"));
    let Reply::Integer(since) = run(&mut replica, &watch) else { panic!("no moment") };
    run(&mut replica, &Command::Flush);
    run(&mut replica, &watch);
    let watched = vec![(b("k"), since.cast_unsigned())];
    let commands = vec![set("k", "2")];
    let exec = Command::Together { watched, commands };
    assert_eq!(run(&mut replica, &exec), Reply::NilArray);
}

#[test]
fn commands_in_one_entry_see_each_other() {
    let mut dice = Dice::new(5);
    let (mut one, mut many) = (Replica::new(), Replica::new());
    for _ in 0..60 {
        let mut commands = Vec::new();
        for _ in 0..dice.below(20) {
            let (key, member) = (dice.below(3), dice.below(300));
            let (score, rank) = (dice.below(9), dice.below(200));
            commands.push(match dice.below(9) {
                0 => words(&format!("ZREM {key} {member:040}")),
                1 => words(&format!("ZRANGE {key} {rank} -1 WITHSCORES")),
                2 => words(&format!("ZRANK {key} {member:040}")),
                3 => words(&format!("ZREMRANGEBYSCORE {key} {score} {score}")),
                4 => words(&format!("ZPOPMIN {key} 3")),
                5 => words(&format!("ZUNIONSTORE {key} 2 0 1 AGGREGATE MAX")),
                _ => words(&format!("ZADD {key} {score} {member:040} {rank} {rank:040}")),
            });
        }
        let replies: Vec<_> = commands.iter().map(|command| one.run(command.clone())).collect();
        assert_eq!(many.run_all(&commands), replies);
    }
    for replica in [&mut one, &mut many] {
        (0..5).for_each(|_| replica.tick(1));
        replica.check_parts();
    }
}

/// What stands in the log is applied for ever: no words may panic, whatever the keys hold.
#[test]
fn any_words_on_any_keys_are_answered() {
    let texts = [
        "a",
        "b",
        "c",
        "0",
        "1",
        "-1",
        "7",
        "-9223372036854775808",
        "9223372036854775807",
        "1.5",
        "inf",
        "(1",
    ];
    let more = [
        "-inf",
        "+",
        "-",
        "[a",
        "LIMIT",
        "COUNT",
        "WITHSCORES",
        "LEFT",
        "RIGHT",
        "MIN",
        "BYLEX",
        "REV",
        "",
    ];
    let (mut dice, mut replica, mut answered) = (Dice::new(9), Replica::new(), 0);
    let commands: Vec<_> = COMMANDS.iter().filter(|spec| spec.run.is_some()).collect();
    for _ in 0..40_000 {
        let spec = commands[dice.below(commands.len() as u64) as usize];
        let length = u64::from(spec.arity.unsigned_abs()) - 1 + dice.below(4);
        let mut line = vec![b(spec.name)];
        line.extend((0..length).map(|at| {
            let all = if at == 0 { 3 } else { (texts.len() + more.len()) as u64 };
            let word = dice.below(all) as usize;
            b(texts.get(word).unwrap_or_else(|| &more[word - texts.len()]))
        }));
        let Some(mut words) = Words::new(line) else { continue };
        words.draw(dice.below(u64::MAX));
        let reply = replica.run(Command::Words(words));
        answered += u64::from(!matches!(reply, Reply::Error(_)));
        if dice.chance(50) {
            replica.run(del(texts[dice.below(3) as usize]));
        }
    }
    assert!(answered > 4_000, "{answered} were no errors");
    (0..5).for_each(|_| replica.tick(1));
    replica.check_parts();
}

#[test]
fn sort_stores_under_no_key_that_it_has_not_announced() {
    let mut replica = Replica::new();
    let mut entry = EntryBuilder::new(UnixMillis(replica.time)).of_level(7);
    for line in ["RPUSH l 1", "SORT l STORE a STORE b", "SORT l GET store STORE b"] {
        entry.push(&words(line), None);
    }
    let replies = replica.apply(&entry.finish());
    assert!(matches!(replies[..], [_, Reply::Error(_), Reply::Error(_)]), "{replies:?}");
    assert_eq!(replica.machine.stats().keys, 1);
}
