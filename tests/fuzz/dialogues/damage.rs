//! What chance does to a dialogue: to its lines, their words, and what stands within a word.

use super::{SAMPLES, lines};
use crate::mutate::{Chance, damage};
use bytes::Bytes;
use std::sync::LazyLock;

/// Where sizes, counts, times and ids have their edges.
const NUMBERS: &str = "0 1 2 3 5 -1 -2 -5 7 8 16 63 64 65 99 100 101 127 128 255 256 511 512 513 1000 4096 16383 \
    16384 65535 65536 70000 1048575 2147483647 2147483648 -2147483648 4294967295 4294967296 9007199254740993 \
    4611686018427387903 4611686018427387904 -4611686018427387904 9223372036854775806 9223372036854775807 \
    -9223372036854775807 -9223372036854775808 9223372036854775808 18446744073709551615 9223372036854775 \
    281474976710655 1700000000 1700000005 1700000000000 1700000005000 0.5 -0.25 1e3 1e308 -1e308 1e-320 inf -inf nan";

static LINES: LazyLock<Vec<Vec<Bytes>>> = LazyLock::new(|| {
    let lines = SAMPLES.lines().map(|line| lines::words(line.as_bytes()));
    lines.filter(|words| !words.is_empty()).collect()
});
static EDGES: LazyLock<Vec<&str>> = LazyLock::new(|| NUMBERS.split(' ').collect());

pub(crate) fn damaged(chance: &mut Chance, text: &[u8]) -> Vec<u8> {
    let mut lines = Vec::from_iter(text.split(|byte| *byte == b'\n').map(<[u8]>::to_vec));
    for _ in 0..1 + chance.below(3) {
        let (at, to) = (chance.below(lines.len()), chance.below(lines.len() + 1));
        let mut words = lines::words(&lines[at]);
        match chance.below(12) {
            0 if lines.len() > 1 => drop(lines.remove(at)),
            1 => lines.insert(to, lines[at].clone()),
            2 | 3 => lines.insert(to, lines::line(kin(chance, &words))),
            _ if words.is_empty() => lines[at] = lines::line(kin(chance, &words)),
            _ => {
                change_words(chance, &mut words);
                lines[at] = lines::line(&words);
            }
        }
    }
    lines.join(&b'\n')
}

/// A line of the samples, mostly one that shares a word with these.
fn kin(chance: &mut Chance, words: &[Bytes]) -> &'static [Bytes] {
    let shared = words.get(chance.below(words.len().min(3))).filter(|_| chance.below(5) > 0);
    let mut any = || &LINES[chance.below(LINES.len())];
    let mut tries = std::iter::repeat_with(&mut any).take(300);
    tries.find(|line| shared.is_none_or(|word| line.contains(word))).unwrap_or(&LINES[0])
}

fn change_words(chance: &mut Chance, words: &mut Vec<Bytes>) {
    let other = kin(chance, words);
    let (at, from) =
        (chance.below(words.len()).max(1).min(words.len() - 1), chance.below(other.len()));
    // Scripts and dumps have most to change.
    let at =
        words.iter().position(|it| it.len() > 20).filter(|_| chance.below(3) > 0).unwrap_or(at);
    match chance.below(12) {
        0 => drop(words.remove(at)),
        1 => words.insert(at, other[from].clone()),
        2 => words.extend_from_slice(&other[from..]),
        3 => words[at] = other[from].clone(),
        4 => words[0] = other[0].clone(),
        5 => {
            let mut word = words[at].to_vec();
            damage(chance, &mut word);
            words[at] = word.into();
        }
        _ => {
            let longest = other.iter().max_by_key(|word| word.len()).expect("it has words");
            words[at] = changed_within(chance, &words[at], longest).into();
        }
    }
}

/// With another number, or with some of its tokens from `other`.
fn changed_within(chance: &mut Chance, word: &[u8], other: &[u8]) -> Vec<u8> {
    let (mut own, other) = (tokens(word), tokens(other));
    let numbers = Vec::from_iter((0..own.len()).filter(|at| own[*at][0].is_ascii_digit()));
    let small = chance.below(20).to_string();
    if own.len() < 4 && numbers.is_empty() {
        return EDGES[chance.below(EDGES.len())].into();
    } else if own.len() < 6 || chance.below(2) == 0 {
        let edge = if chance.below(3) == 0 { &small } else { EDGES[chance.below(EDGES.len())] };
        let at = numbers.get(chance.below(numbers.len())).map_or(chance.below(own.len()), |at| *at);
        own[at] = edge.as_bytes();
    } else {
        let (at, from) = (chance.below(own.len()), chance.below(other.len()));
        let most = [2, 2, 4, 20][chance.below(4)];
        let taken = other.iter().skip(from).take(chance.below(most)).copied();
        own.splice(at..own.len().min(at + chance.below(most)), taken);
    }
    own.concat()
}

/// Numbers, names, and single other bytes.
fn tokens(word: &[u8]) -> Vec<&[u8]> {
    let is_of = |class: fn(&u8) -> bool, one: &u8, next: &u8| class(one) && class(next);
    word.chunk_by(|one, next| {
        is_of(u8::is_ascii_digit, one, next) || is_of(u8::is_ascii_alphabetic, one, next)
    })
    .collect()
}
