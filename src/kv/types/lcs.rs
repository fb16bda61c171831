//! LCS: what two texts have in common.

use super::arguments::{count, is, syntax};
use crate::kv::answer::{Answer, Fault};
use crate::kv::keys::Keys;
use crate::kv::reply::{Reply, ReplyError};
use crate::kv::spec::facts::{KeySpec, Spec, category, flag};
use bytes::Bytes;
use flag::READONLY;

/// Pairs of bytes that LCS compares, one bit for each: 512 MiB of memory in Redis, 64 here.
const PAIRS_MAX: usize = 512 * 1024 * 1024;
/// Pairs of bytes that are compared in a step of a script.
const PAIRS_PER_STEP: usize = 10;

#[rustfmt::skip]
pub(in crate::kv) const COMMANDS: &[Spec] = &[
    Spec::typed("lcs", -3, READONLY, lcs).of("string", category::STRING)
        .keys(&[KeySpec::new(1, 1, 1, &["RO", "access"])])
        .since("7.0.0", "The longest text that two values have in common, with gaps.")
        .costs("O(N*M) for N and M bytes of the values"),
];

/// The text of a key; nothing if it is not there.
fn text(keys: &mut dyn Keys, key: &Bytes) -> Result<Bytes, Fault> {
    let (entry, ground) = keys.open(key)?;
    entry.text(ground)?.whole()
}

/// What LCS is asked for.
#[derive(Default)]
struct Wanted {
    length: bool,
    matches: bool,
    lengths: bool,
    least: u64,
}

fn lcs(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let mut wanted = Wanted::default();
    let mut options = words[3..].iter();
    while let Some(option) = options.next() {
        if is(option, "LEN") {
            wanted.length = true;
        } else if is(option, "IDX") {
            wanted.matches = true;
        } else if is(option, "WITHMATCHLEN") {
            wanted.lengths = true;
        } else if is(option, "MINMATCHLEN") {
            let Some(least) = options.next() else { return syntax() };
            let least = super::arguments::integer(least)?;
            wanted.least = u64::try_from(least).unwrap_or(0);
        } else {
            return syntax();
        }
    }
    if wanted.length && wanted.matches {
        let text = "If you want both the length and indexes, please just use IDX.";
        return Err(ReplyError::err(text).into());
    }
    let one = text(keys, &words[1]);
    let both = one.and_then(|one| Ok((one, text(keys, &words[2])?)));
    let (one, other) = match both {
        Err(Fault::Refused(_)) => {
            let text = "The specified keys must contain string values";
            return Err(ReplyError::err(text).into());
        }
        both => both?,
    };
    if one.len().saturating_mul(other.len()) > PAIRS_MAX {
        let text = "String too long for LCS";
        return Err(ReplyError::err(text).into());
    }
    keys.open(&words[1])?.1.works((one.len() * other.len() / PAIRS_PER_STEP) as u64);
    let table = Table::of(&one, &other);
    if wanted.length {
        return Ok(count(table.length));
    }
    let runs = table.runs(&one, &other);
    if !wanted.matches {
        let mut common = Vec::new();
        for run in runs.iter().rev() {
            common.extend_from_slice(&one[run.one..run.one + run.length]);
        }
        return Ok(Reply::Bulk(common.into()));
    }
    let shown = runs.iter().filter(|run| run.length as u64 >= wanted.least).map(|run| {
        let range = |from: usize| {
            let place = |at: usize| count(at as u64);
            Reply::Array(vec![place(from), place(from + run.length - 1)])
        };
        let mut parts = vec![range(run.one), range(run.other)];
        parts.extend(wanted.lengths.then(|| count(run.length as u64)));
        Reply::Array(parts)
    });
    Ok(Reply::Map(vec![
        (Reply::text("matches"), Reply::Array(shown.collect())),
        (Reply::text("len"), count(table.length)),
    ]))
}

/// Bytes that both texts have one after the other.
struct Run {
    one: usize,
    other: usize,
    length: usize,
}

/// For each start of both texts whether leaving out the last byte of the first one keeps the length of what
/// they have in common: enough to find the way back.
struct Table {
    length: u64,
    width: usize,
    up: Vec<u64>,
}

impl Table {
    fn of(one: &[u8], other: &[u8]) -> Self {
        let width = other.len() + 1;
        let mut up = vec![0; ((one.len() + 1) * width).div_ceil(64)];
        let (mut above, mut row) = (vec![0_u32; width], vec![0_u32; width]);
        for (i, byte) in one.iter().enumerate() {
            for (j, beside) in other.iter().enumerate() {
                row[j + 1] = if byte == beside { above[j] + 1 } else { above[j + 1].max(row[j]) };
                // As Redis goes back: up only if that is longer than to the left.
                if above[j + 1] > row[j] {
                    let at = (i + 1) * width + j + 1;
                    up[at / 64] |= 1 << (at % 64);
                }
            }
            std::mem::swap(&mut above, &mut row);
        }
        Self { length: above[other.len()].into(), width, up }
    }

    /// The runs that both have in common, the last first.
    fn runs(&self, one: &[u8], other: &[u8]) -> Vec<Run> {
        let (mut i, mut j, mut runs) = (one.len(), other.len(), Vec::<Run>::new());
        while i > 0 && j > 0 {
            if one[i - 1] == other[j - 1] {
                match runs.last_mut() {
                    Some(run) if (run.one, run.other) == (i, j) => {
                        (run.one, run.other, run.length) = (i - 1, j - 1, run.length + 1);
                    }
                    _ => runs.push(Run { one: i - 1, other: j - 1, length: 1 }),
                }
                (i, j) = (i - 1, j - 1);
            } else {
                let at = i * self.width + j;
                if self.up[at / 64] & (1 << (at % 64)) != 0 {
                    i -= 1;
                } else {
                    j -= 1;
                }
            }
        }
        runs
    }
}
