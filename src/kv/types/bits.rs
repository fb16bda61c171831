//! Bitmaps: strings as rows of bits, the highest bit of the first byte in front. Of a long string
//! only the parts are read and written that a command names.

use super::arguments::{count, integer, is, syntax};
use super::bitfields::{bitfield, offset};
use super::walk::check_walk;
use crate::kv::answer::{Answer, Fault};
use crate::kv::events::Class;
use crate::kv::keys::{Keys, Run, Text, Value};
use crate::kv::reply::{Reply, ReplyError};
use crate::kv::spec::facts::{KeySpec, Spec, category, flag};
use bytes::Bytes;
use flag::{DENYOOM, FAST, READONLY, WRITE};
use std::ops::Range;

const READ: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RO", "access"])];
/// Bytes that are gone through in a step of a script.
const BYTES_PER_STEP: usize = 32;
/// Below this feature level BITOP counts each string as long as the longest.
const OWN_LENGTH_LEVEL: u32 = 26;

const fn bitmap(name: &'static str, arity: i8, flags: u32, run: Run) -> Spec {
    Spec::typed(name, arity, flags, run).of("bitmap", category::BITMAP).of_level(7)
}

#[rustfmt::skip]
pub(in crate::kv) const COMMANDS: &[Spec] = &[
    bitmap("bitcount", -2, READONLY, bitcount).keys(READ)
        .since("2.6.0", "Counts the bits that are set.").costs("O(N) for N bytes of the range"),
    bitmap("bitfield", -2, WRITE | DENYOOM, bitfield)
        .keys(&[KeySpec::new(1, 0, 1, &["RW", "access", "update", "variable_flags"])])
        .since("3.2.0", "Reads, writes and adds to integers of any width within a value.")
        .costs("O(N) for N operations"),
    bitmap("bitfield_ro", -2, READONLY | FAST, bitfield).keys(READ)
        .since("6.0.0", "Reads integers of any width within a value.").costs("O(N) for N operations"),
    bitmap("bitop", -4, WRITE | DENYOOM, bitop)
        .keys(&[KeySpec::new(2, 0, 1, &["OW", "update"]), KeySpec::new(3, -1, 1, &["RO", "access"])])
        .since("2.6.0", "Stores AND, OR, XOR or NOT of values.").costs("O(N) for N bytes of the values"),
    bitmap("bitpos", -3, READONLY, bitpos).keys(READ)
        .since("2.8.7", "Finds the first bit that is set, or clear.").costs("O(N) for N bytes before it"),
    bitmap("getbit", 3, READONLY | FAST, getbit).of_level(3).keys(READ)
        .since("2.2.0", "Reads a bit of a value."),
    bitmap("setbit", 4, WRITE | DENYOOM, setbit).keys(&[KeySpec::new(1, 0, 1, &["RW", "access", "update"])])
        .since("2.2.0", "Sets or clears a bit, filling a gap with zero bytes."),
];

fn getbit(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let place = offset(&words[2], 1)?;
    let (entry, ground) = keys.open(&words[1])?;
    let [byte] = entry.text(ground)?.padded(place / 8)?;
    Ok(Reply::flag(byte & (0x80 >> (place % 8)) != 0))
}

fn setbit(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let place = offset(&words[2], 1)?;
    let is_set = match &words[3][..] {
        b"0" => false,
        b"1" => true,
        _ => return Err(ReplyError::err("bit is not an integer or out of range").into()),
    };
    let (at, bit) = (place / 8, 0x80 >> (place % 8));
    let (entry, ground) = keys.open(&words[1])?;
    let text = entry.text(ground)?;
    let [before] = text.padded(at)?;
    let after = if is_set { before | bit } else { before & !bit };
    if after != before || at >= text.len() {
        entry.overwrite(ground, at, &[after])?;
        ground.notify(Class::String, "setbit");
    }
    Ok(Reply::flag(before & bit != 0))
}

/// A range as clients give it: both ends included, negative ones counted from the end.
struct Span {
    start: i64,
    end: i64,
    /// The bits of its unit.
    unit: usize,
}

impl Span {
    /// Of `[start [end [BYTE | BIT]]]`.
    fn parse(words: &[Bytes]) -> Result<Self, Fault> {
        let start = words.first().map_or(Ok(0), |word| integer(word))?;
        let end = words.get(1).map_or(Ok(-1), |word| integer(word))?;
        let unit = match words.get(2..).unwrap_or_default() {
            [] => 8,
            [unit] if is(unit, "BYTE") => 8,
            [unit] if is(unit, "BIT") => 1,
            _ => return syntax(),
        };
        Ok(Self { start, end, unit })
    }

    /// Its bits in a string of so many bytes.
    fn bits(&self, bytes: usize) -> Range<usize> {
        let length = (bytes * 8 / self.unit) as i64;
        let from_start = |at: i64| if at < 0 { (at + length).max(0) } else { at };
        let (start, end) = (from_start(self.start), from_start(self.end).min(length - 1));
        if start > end { 0..0 } else { start as usize * self.unit..(end as usize + 1) * self.unit }
    }
}

/// The bytes in which some bits lie.
fn bytes_of(bits: &Range<usize>) -> Range<usize> {
    bits.start / 8..bits.end.div_ceil(8)
}

/// Which bits of one of these bytes belong to them.
fn mask(bits: &Range<usize>, byte: usize) -> u8 {
    let (before, behind) =
        (bits.start.saturating_sub(byte * 8), (byte * 8 + 8).saturating_sub(bits.end));
    (0xff >> before) & (0xff << behind)
}

fn bitcount(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (entry, ground) = keys.open(&words[1])?;
    if entry.value().is_none() {
        return Ok(Reply::Integer(0));
    }
    let text = entry.text(ground)?;
    let span = if words.len() == 3 { syntax() } else { Span::parse(&words[2..]) }?;
    if span.start < 0 && span.start > span.end {
        return Ok(Reply::Integer(0));
    }
    let (bits, mut ones) = (span.bits(text.len()), 0);
    ground.works((bytes_of(&bits).len() / BYTES_PER_STEP) as u64);
    text.pieces(bytes_of(&bits), &mut |at, piece| {
        let edge = |byte: &u8, at| u64::from((byte & mask(&bits, at)).count_ones());
        ones += match piece {
            [] => 0,
            [only] => edge(only, at),
            [first, inner @ .., last] => {
                edge(first, at) + ones_of(inner) + edge(last, at + 1 + inner.len())
            }
        };
        true
    })?;
    Ok(count(ones))
}

fn ones_of(bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks();
    let words = words.iter().map(|word| u64::from_ne_bytes(*word).count_ones());
    words.chain(rest.iter().map(|byte| byte.count_ones())).map(u64::from).sum()
}

fn bitpos(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let is_set = match integer(&words[2])? {
        0 => false,
        1 => true,
        _ => return Err(ReplyError::err("The bit argument must be 1 or 0.").into()),
    };
    let (entry, ground) = keys.open(&words[1])?;
    if entry.value().is_none() {
        return Ok(Reply::Integer(if is_set { -1 } else { 0 }));
    }
    let text = entry.text(ground)?;
    let bits = Span::parse(&words[3..])?.bits(text.len());
    let found = first(text, &bits, is_set)?;
    ground.works(((found.unwrap_or(bits.end) - bits.start) / 8 / BYTES_PER_STEP) as u64);
    // Unless the range has an end, clear bits follow the string.
    let behind = (!is_set && words.len() < 5 && !bits.is_empty()).then_some(bits.end);
    Ok(found.or(behind).map_or(Reply::Integer(-1), |place| count(place as u64)))
}

/// The first of these bits that is set, or clear.
fn first(text: Text<'_>, bits: &Range<usize>, is_set: bool) -> Result<Option<usize>, Fault> {
    let (without, mut found) = (if is_set { 0 } else { 0xff }, None);
    text.pieces(bytes_of(bits), &mut |from, piece| {
        let mut others = (from..).zip(piece).filter(|(_, byte)| **byte != without);
        found = others.find_map(|(at, byte)| {
            let wanted = (byte ^ without) & mask(bits, at);
            (wanted != 0).then(|| at * 8 + wanted.leading_zeros() as usize)
        });
        found.is_none()
    })?;
    Ok(found)
}

fn bitop(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let sources = &words[3..];
    let made = match &words[1] {
        word if is(word, "AND") => combine(keys, sources, 0xff, |one, other| one & other),
        word if is(word, "OR") => combine(keys, sources, 0, |one, other| one | other),
        word if is(word, "XOR") => combine(keys, sources, 0, |one, other| one ^ other),
        word if !is(word, "NOT") => syntax(),
        _ if sources.len() == 1 => combine(keys, sources, 0, |_, only| !only),
        _ => Err(ReplyError::err("BITOP NOT must be called with a single source key.").into()),
    }?;
    let length = made.len() as u64;
    let (entry, ground) = keys.open(&words[2])?;
    entry.store((length > 0).then(|| Value::Text(made.into())), ground, (Class::String, "set"));
    Ok(count(length))
}

/// Folds strings byte by byte. Shorter ones go on with zeros.
fn combine(
    keys: &mut dyn Keys,
    sources: &[Bytes],
    start: u8,
    fold: impl Fn(u8, u8) -> u8,
) -> Result<Vec<u8>, Fault> {
    /// Strings are gone through so much faster than the elements of collections.
    const FASTER: u64 = 16;
    let by_own_length = keys.level() >= OWN_LENGTH_LEVEL;
    let (mut shortest, mut longest, mut all) = (usize::MAX, 0, 0);
    for source in sources {
        let (entry, ground) = keys.open(source)?;
        let length = entry.text(ground)?.len();
        (shortest, longest, all) = (shortest.min(length), longest.max(length), all + length as u64);
        let bytes = if by_own_length { all } else { longest as u64 * sources.len() as u64 };
        check_walk(ground, bytes / FASTER)?;
    }
    let mut made = vec![start; longest];
    for source in sources {
        let (entry, ground) = keys.open(source)?;
        let text = entry.text(ground)?;
        ground.works((if by_own_length { text.len() } else { longest } / BYTES_PER_STEP) as u64);
        text.pieces(0..text.len(), &mut |at, piece| {
            made[at..].iter_mut().zip(piece).for_each(|(one, other)| *one = fold(*one, *other));
            true
        })?;
    }
    // To fold zeros in again changes nothing.
    made[shortest..].iter_mut().for_each(|one| *one = fold(*one, 0));
    Ok(made)
}
