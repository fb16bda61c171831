//! Long strings in parts: to clients they are like others.

use super::{Dice, Replica, b, bulk, genesis, get, pttl, words};
use crate::ids::GroupId;
use crate::kv::{Command, Deadline, EntryBuilder, ExpireCondition, Genesis, Machine, Reply};
use crate::limits::BUCKETS;
use crate::time::UnixMillis;
use bytes::Bytes;

/// One that takes long values, and keeps them in parts if it may.
struct Texts(Replica, bool);

impl Texts {
    fn new(in_parts: bool) -> Self {
        let mut replica = Replica::of_group(GroupId(4), 0..BUCKETS);
        let genesis = Genesis { value_bytes_max: 1 << 20, ..genesis(0..BUCKETS) };
        let mut rows = super::MemoryRows::default();
        replica.machine = Machine::create(replica.group, super::GENERATION, &mut rows, &genesis);
        replica.rows = rows;
        Self(replica, in_parts)
    }

    fn run(&mut self, command: &Command) -> Reply {
        let level = if self.1 { 4 } else { 3 };
        let mut entry = EntryBuilder::new(UnixMillis(self.0.time)).of_level(level);
        entry.push(command, None);
        self.0.apply(&entry.finish()).pop().unwrap()
    }
}

fn random_text(dice: &mut Dice, most: u64) -> Bytes {
    let seed = dice.below(251) as u8;
    (0..dice.below(most)).map(|at| (at as u8).wrapping_mul(7).wrapping_add(seed)).collect()
}

#[test]
fn texts_in_parts_answer_as_whole_ones() {
    let mut dice = Dice::new(11);
    let (mut whole, mut parted) = (Texts::new(false), Texts::new(true));
    for step in 0..600 {
        let key = b(["a", "b"][dice.below(2) as usize]);
        let place = |dice: &mut Dice| dice.below(300_000) as i64 - 150_000;
        let command = match dice.below(12) {
            0 => Command::SetNx { key, value: random_text(&mut dice, 200_000) },
            1..=3 => Command::Append { key, value: random_text(&mut dice, 30_000) },
            4..=6 => {
                let (offset, value) = (dice.below(250_000), random_text(&mut dice, 40_000));
                Command::SetRange { key, offset, value }
            }
            7 | 8 => Command::GetRange { key, start: place(&mut dice), end: place(&mut dice) },
            9 => Command::Strlen { key },
            10 if dice.chance(8) => Command::Del { keys: vec![key] },
            10 => Command::Copy { from: b("a"), to: b("b"), replace: true },
            _ => Command::Get { key },
        };
        let (one, other) = (whole.run(&command), parted.run(&command));
        assert!(one == other, "{step}: they differ after {:.60}", format!("{command:?}"));
        if step % 100 == 0 {
            parted.0 = parted.0.reopened();
        }
    }
    parted.0.check_parts();
}

#[test]
fn a_small_change_of_a_long_text_writes_little() {
    let mut texts = Texts::new(true);
    let text = Bytes::from(vec![b'x'; 1_000_000]);
    assert_eq!(texts.run(&Command::SetNx { key: b("k"), value: text }), Reply::Integer(1));
    let written = |texts: &mut Texts, command: &Command| {
        let before = texts.0.rows.rows.clone();
        texts.run(command);
        let rows = texts.0.rows.rows.iter();
        let new = rows.filter(|(key, value)| before.get(*key) != Some(value));
        new.map(|(_, value)| value.len()).sum::<usize>()
    };
    let append = Command::Append { key: b("k"), value: b("y") };
    let (deadline, condition) = (Deadline::After(500), ExpireCondition::default());
    let expire = Command::Expire { key: b("k"), deadline, condition };
    for command in [append, expire] {
        let bytes = written(&mut texts, &command);
        assert!(bytes < 40_000, "{bytes} bytes for {command:?}");
    }
    let replica = &mut texts.0;
    assert_eq!(replica.read(&Command::Strlen { key: b("k") }), Reply::Integer(1_000_001));
    assert_eq!(replica.read(&Command::GetRange { key: b("k"), start: -2, end: -1 }), bulk("xy"));
    assert_eq!(replica.read(&Command::Type { key: b("k") }), Reply::Status("string".into()));
    assert_eq!(replica.read(&words("GETBIT k 3")), Reply::Integer(1));
    assert_eq!(replica.read(&pttl("k")), Reply::Integer(500));
    replica.tick(600);
    assert_eq!(replica.read(&get("k")), Reply::Nil);
    (0..5).for_each(|_| replica.tick(1));
    assert_eq!(replica.rows.rows.keys().filter(|row| row[8] == 3).count(), 0, "its parts are gone");
}

#[test]
fn a_bit_of_a_long_text_costs_its_part() {
    let mut replica = Texts::new(true).0;
    let mut run = |line| {
        let before = replica.rows.puts + replica.rows.gets.get();
        let mut entry = EntryBuilder::new(UnixMillis(replica.time)).of_level(7);
        entry.push(&words(line), None);
        let reply = replica.apply(&entry.finish()).pop().unwrap();
        (reply, replica.rows.puts + replica.rows.gets.get() - before)
    };
    assert!(run("SETBIT k 8000000 1").1 > 60);
    for (line, wanted) in [
        ("SETBIT k 4000000 1", Reply::Integer(0)),
        ("GETBIT k 4000000", Reply::Integer(1)),
        ("BITCOUNT k 499990 500010", Reply::Integer(1)),
        ("BITPOS k 1 499990", Reply::Integer(4_000_000)),
        ("BITFIELD k INCRBY u8 4000000 1", Reply::Array(vec![Reply::Integer(129)])),
        (
            "BITFIELD k SET u8 0 1 SET u8 9000000 1",
            crate::kv::ReplyError::value_too_large(1 << 20).into(),
        ),
        ("GETBIT k 7", Reply::Integer(0)),
    ] {
        let (reply, rows) = run(line);
        assert_eq!(reply, wanted);
        assert!(rows <= 12, "{line}: {rows} rows");
    }
    replica.check_parts();
}
