//! What a feature level does never changes: replicas of different builds apply the same entries, and logs are replayed.

use super::{Dice, GENERATION, GROUP, MemoryRows, Replica, START, b, genesis};
use crate::codec::encode;
use crate::kv::parse::{Parsed, parse, resolve};
use crate::kv::{Command, EntryBuilder, Genesis, Machine};
use crate::limits::BUCKETS;
use crate::shard::LEVEL_NEWEST;
use crate::time::UnixMillis;
use bytes::Bytes;

/// Of each level from 1 on. A new level adds its own; no other may change, nor may the commands of `closed.txt` that
/// it knows.
const DIGESTS: [&str; LEVEL_NEWEST as usize] = [
    "8d9a95bf", "8d9a95bf", "4ccd2c3d", "fb9bf145", "fb9bf145", "cf30196a", "8591bcd6", "9184c562",
    "9184c562", "9184c562", "9184c562", "9184c562", "9184c562", "9184c562", "9184c562", "9184c562",
    "9184c562", "9184c562", "ed3227b3", "ed3227b3", "ed3227b3", "9005d060", "5aaa7cab", "5aaa7cab",
    "5aaa7cab", "5aaa7cab", "5aaa7cab", "306ad9e5", "306ad9e5", "306ad9e5", "a3048de4", "a3048de4",
    "a3048de4", "a3048de4", "a3048de4", "a3048de4", "a3048de4", "a3048de4", "a3048de4", "a3048de4",
    "a3048de4", "a3048de4",
];

/// A word of a command, drawn if it is one of the letters that `closed.txt` explains.
pub(super) fn word(pattern: &str, dice: &mut Dice) -> Bytes {
    let mut below = |end| dice.below(end);
    b(&match pattern {
        "K" => format!("{}{}", ["t", "h", "l", "s", "z", "x"][below(6) as usize], below(2)),
        "T" | "H" | "L" | "S" | "Z" | "X" | "P" | "G" => {
            format!("{}{}", pattern.to_lowercase(), below(2))
        }
        "N" => below(6).to_string(),
        "R" => (below(40).cast_signed() - 20).to_string(),
        "F" => format!("{}.{}", below(50), below(3)),
        "M" => format!("member:{}", below(150)),
        "V" => format!("{}{}", below(9), "v".repeat([0, 5, 60, 900][below(4) as usize])),
        "W" => "w".repeat(below(40_000) as usize),
        "D" => (1 + below(3_000)).to_string(),
        "I" => format!("{}-0", START + below(6_000)),
        "C" => format!("consumer{}", below(3)),
        text => text.replace('^', " "),
    })
}

fn command(pattern: &str, dice: &mut Dice) -> Option<Command> {
    let words = Vec::from_iter(pattern.split(' ').map(|pattern| word(pattern, dice)));
    let found = resolve(&words).unwrap_or_else(|error| panic!("{pattern}: {error}"));
    let Parsed::Data(mut command) = parse(found, &words).ok()? else { panic!("{pattern}") };
    command.draw(&mut || dice.below(u64::MAX));
    Some(command)
}

/// The commands of `closed.txt` that a level knows.
pub(super) fn patterns(level: u32) -> Vec<&'static str> {
    let lines = include_str!("closed.txt").lines().filter(|line| !line.starts_with('#'));
    let is_known = |pattern: &&str| {
        let drawn = (0..100).find_map(|seed| command(pattern, &mut Dice::new(seed)));
        drawn.expect(pattern).is_known(level)
    };
    lines.flat_map(|line| line.split(", ")).filter(is_known).collect()
}

/// About ten of them.
pub(super) fn drawn(patterns: &[&str], dice: &mut Dice) -> Vec<Command> {
    let one = |_| command(patterns[dice.below(patterns.len() as u64) as usize], dice);
    (0..10).filter_map(one).collect()
}

pub(super) fn replica() -> Replica {
    let (mut rows, genesis) =
        (MemoryRows::default(), Genesis { value_bytes_max: 1 << 20, ..genesis(0..BUCKETS) });
    let machine = Machine::create(GROUP, GENERATION, &mut rows, &genesis);
    Replica { group: GROUP, rows, machine, time: START }
}

/// Of all replies, and of the rows now and then.
fn digest(level: u32) -> String {
    let (patterns, mut replica) = (patterns(level), replica());
    let (mut dice, mut digest) = (Dice::new(1), sha1_smol::Sha1::new());
    for number in 1..=2_000 {
        replica.time += dice.below(7);
        let mut entry = EntryBuilder::new(UnixMillis(replica.time)).of_level(level);
        let commands = drawn(&patterns, &mut dice);
        let together = Command::Together { watched: Vec::new(), commands: commands.clone() };
        if number % 7 == 0 && together.is_known(level) {
            entry.push(&together, None);
        } else {
            commands.iter().for_each(|command| entry.push(command, None));
        }
        digest.update(&encode(&replica.apply(&entry.finish())));
        if number % 100 == 0 {
            replica.tick(1);
            digest.update(&encode(&replica.dump()));
        }
    }
    digest.digest().to_string()[..8].to_owned()
}

#[test]
fn every_level_does_what_it_did() {
    assert_eq!(Vec::from_iter((1..=LEVEL_NEWEST).map(digest)), DIGESTS);
}
