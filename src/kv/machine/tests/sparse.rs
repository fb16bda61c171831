//! Long strings that are mostly zeros, the limits of values and members, and what RESTORE refuses.

use super::{Dice, Replica, b, error, line, parsed};
use crate::kv::{Command, EntryBuilder, Reply, Words};
use crate::rdb;
use crate::time::UnixMillis;
use bytes::Bytes;

const LEVEL: u32 = 26;
const LIMIT: u32 = 8 << 20;

/// In one entry that allows for large values.
fn run_all(replica: &mut Replica, level: u32, commands: &[Command]) -> Vec<Reply> {
    let entry = EntryBuilder::new(UnixMillis(replica.time)).of_level(level);
    let mut entry = entry.with_value_limit(LIMIT);
    commands.iter().for_each(|command| entry.push(command, None));
    replica.apply(&entry.finish())
}

fn run(replica: &mut Replica, level: u32, text: &str) -> Reply {
    run_all(replica, level, &[line(text)]).remove(0)
}

fn draw(dice: &mut Dice) -> Command {
    let [key, other] = [(); 2].map(|()| ["a", "b", "c"][dice.below(3) as usize]);
    // Often at the edge of a part.
    let [at, to] = [(); 2].map(|()| match dice.chance(2) {
        true => dice.below(200_000),
        false => ((1 + dice.below(12)) << 14) - 2 + dice.below(4),
    });
    let zeros = "\0".repeat(to as usize / 4);
    line(&match dice.below(20) {
        0..=3 => format!("SETBIT {key} {} {}", at * 8, dice.below(2)),
        4 => format!("SETRANGE {key} {at} {zeros}"),
        5 => format!("SETRANGE {key} {at} xyz"),
        6 => format!("APPEND {key} {zeros}"),
        7 => format!("BITFIELD {key} INCRBY i32 {} -1 GET u8 {}", at * 8 + 3, to * 8),
        8 => format!("BITOP {} {key} {other} a", ["AND", "OR", "XOR"][dice.below(3) as usize]),
        9 => format!("BITOP NOT {key} {other}"),
        10 => format!("BITCOUNT {key} {at} {to}"),
        11 => format!("BITPOS {key} {} {at}", dice.below(2)),
        12 => format!("GETRANGE {key} {at} {to}"),
        13 => format!("COPY {key} {other}x REPLACE"),
        14 => format!("RENAME {key}x {other}"),
        15 => format!("DUMP {key}"),
        16 => format!("PEXPIRE {key} 9000"),
        17 => format!("PTTL {key}"),
        18 => format!("GETDEL {key}"),
        _ => format!("GET {key}"),
    })
}

#[test]
fn sparse_texts_answer_as_others() {
    let (mut dice, mut full, mut sparse) = (Dice::new(5), Replica::new(), Replica::new());
    for step in 0..700 {
        let commands = Vec::from_iter((0..=dice.below(4)).map(|_| draw(&mut dice)));
        // A new leader may not have heard of the level yet.
        let level = if dice.chance(6) { LEVEL - 1 } else { LEVEL };
        let replies = run_all(&mut sparse, level, &commands);
        assert!(replies == run_all(&mut full, LEVEL - 1, &commands), "they differ at step {step}");
        if step % 100 == 0 {
            sparse = sparse.reopened();
        }
    }
    sparse.tidy();
}

#[test]
fn a_gap_takes_no_room() {
    for text in ["SETBIT k 60000000 1", "SETRANGE k 7500000 x"] {
        let [full, sparse] = [LEVEL - 1, LEVEL].map(|level| {
            let mut replica = Replica::new();
            run(&mut replica, level, text);
            assert_eq!(run(&mut replica, level, "STRLEN k"), Reply::Integer(7_500_001));
            replica.dump().iter().map(|(_, value)| value.len()).sum::<usize>()
        });
        assert!(full > 7_500_000 && sparse < 100_000, "{text}: {full} and {sparse} bytes");
    }
}

#[test]
fn a_transaction_begins_many_bitmaps_at_high_offsets() {
    let commands = Vec::from_iter((0..100).map(|day| line(&format!("SETBIT {day} 60000000 1"))));
    let together = Command::Together { watched: Vec::new(), commands };
    let replies = run_all(&mut Replica::new(), LEVEL, &[together]);
    assert_eq!(replies, [Reply::Array(vec![Reply::Integer(0); 100])]);
}

#[test]
fn keys_that_are_not_there_cost_bitop_nothing() {
    let mut replica = Replica::new();
    run(&mut replica, LEVEL, "SETBIT 0 60000000 1");
    let days = Vec::from_iter((0..365).map(|day| day.to_string())).join(" ");
    let year = format!("BITOP OR year {days}");
    assert!(run(&mut replica, LEVEL - 1, &year).is_too_large());
    assert_eq!(run(&mut replica, LEVEL, &year), Reply::Integer(7_500_001));
}

#[test]
fn a_script_has_more_steps_for_the_work_of_its_commands() {
    let mut replica = Replica::new();
    run(&mut replica, LEVEL, "SETBIT k 60000000 1");
    let text = "for i = 1, 120 do redis.call('bitcount', KEYS[1]) end return 1";
    let script = parsed(&["EVAL", text, "1", "k"]);
    assert!(error(&replica.run_at(LEVEL - 1, &script)).contains("too long"));
    assert_eq!(replica.run_at(LEVEL, &script), Reply::Integer(1));
}

#[test]
fn a_limit_of_values_holds_for_its_entry_alone() {
    let mut replica = Replica::new();
    let long = format!("SET k {}", "v".repeat(101));
    assert_eq!(run(&mut replica, LEVEL, &long), Reply::Ok);
    for text in [&long, "APPEND k v", "SETBIT other 800 1"] {
        assert!(error(&replica.run_at(LEVEL, &line(text))).contains("100 bytes"), "{text}");
    }
    let beyond = run(&mut replica, LEVEL, &format!("SETRANGE k {LIMIT} v"));
    assert!(error(&beyond).contains(&format!("{LIMIT} bytes")));
    assert_eq!(replica.read(&Command::Strlen { key: b("k") }), Reply::Integer(101));
}

#[test]
fn members_stay_small_enough_for_inner_nodes() {
    let mut replica = Replica::new();
    let mut call = |level, words: &str| {
        let text = format!("return redis.call({words}, string.rep('x', 2^24 + 1))");
        replica.run_at(level, &parsed(&["EVAL", &text, "0"]))
    };
    for words in ["'zadd', 'z', 1", "'sadd', 's'", "'xgroup', 'createconsumer', 'x', 'g'"] {
        assert!(error(&call(LEVEL, words)).contains("16 MiB at most"), "{words}");
    }
    assert_eq!(call(LEVEL - 1, "'zadd', 'z', 1"), Reply::Integer(1));
    assert_eq!(call(LEVEL, "'zrem', 'z'"), Reply::Integer(1));
    assert_eq!(call(LEVEL, "'rpush', 'l'"), Reply::Integer(1));
}

/// As a native client sends it.
fn unchecked(words: &[&[u8]]) -> Command {
    Command::Words(Words::new(words.iter().copied().map(Bytes::copy_from_slice).collect()).unwrap())
}

#[test]
fn nor_do_larger_ones_come_by_a_native_client_or_by_restore() {
    let mut replica = Replica::new();
    let add = unchecked(&[b"SADD", b"s", &vec![b'x'; (16 << 20) + 1]]);
    assert!(error(&replica.run_at(33, &add)).contains("16 MiB at most"));
    assert_eq!(replica.run_at(32, &add), Reply::Integer(1));
    let Reply::Bulk(dump) = replica.read(&line("DUMP s")) else { panic!("no dump") };
    let restore = unchecked(&[b"RESTORE", b"t", b"0", &dump]);
    assert!(error(&replica.run_at(33, &restore)).contains("16 MiB at most"));
    assert_eq!(replica.run_at(32, &restore), Reply::Ok);
}

#[test]
fn a_stream_with_entries_behind_its_last_id_is_not_restored() {
    let restore = |level, last| {
        let mut writer = rdb::Writer::default();
        writer.bytes.push(rdb::byte_of(rdb::Kind::Stream));
        writer.number(1);
        writer.entry(7, &[b("field"), b("value")]);
        writer.history(1, 7, &rdb::History { last, deleted: 0, added: Some(1) });
        writer.number(0);
        let dump = rdb::sealed(writer.bytes, rdb::version_of(rdb::Kind::Stream));
        Replica::new().run_at(level, &unchecked(&[b"RESTORE", b"x", b"0", &dump]))
    };
    assert_eq!([restore(32, 6), restore(33, 7), restore(33, 8)], [const { Reply::Ok }; 3]);
    assert_eq!(error(&restore(33, 6)), "ERR Bad data format");
}

#[test]
fn a_pack_of_the_latest_redis_is_restored_from_level_36_on() {
    let long = [&b"\xf0\xfa\x3f\0\0"[..], &[b'x'; 16_378], b"\x7f\xff"].concat();
    let mut writer = rdb::Writer::default();
    // A hash in a list pack, with one field.
    writer.bytes.push(16);
    writer.text(&[&b"\x0b\x40\0\0\x02\0"[..], &long, b"\x81Y\x02\xff"].concat());
    let restore = unchecked(&[b"RESTORE", b"h", b"0", &rdb::sealed(writer.bytes, 11)]);
    for (level, value) in [(35, "89"), (36, "Y")] {
        let mut replica = Replica::new();
        assert_eq!(replica.run_at(level, &restore), Reply::Ok);
        assert_eq!(replica.read(&line("HVALS h")), Reply::Array(vec![Reply::Bulk(b(value))]));
    }
}
