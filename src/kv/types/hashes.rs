//! Hashes: fields with values.

use super::arguments::{HASH_BYTES, Scan, arity, count, hashed, integer, is, syntax};
use super::samples::Sample;
use crate::chance::Chance;
use crate::kv::answer::{Answer, Fault};
use crate::kv::decimal;
use crate::kv::events::Class;
use crate::kv::flow::Shape;
use crate::kv::keys::{Collection, Fields, Gathered, Ground, Keys, Kind, Run, fields_of};
use crate::kv::number;
use crate::kv::reply::{Reply, ReplyError};
use crate::kv::spec::facts::{KeySpec, Spec, category, flag};
use crate::kv::tree::Element;
use bytes::Bytes;
use flag::{DENYOOM, FAST, READONLY, WRITE};
use std::cell::Cell;
use std::collections::BTreeSet;

/// From this feature level on HRANDFIELD draws again when it meets a field that is hidden.
const REDRAW_LEVEL: u32 = 8;

const READ: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RO", "access"])];
const LENGTH: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RO"])];
const UPDATE: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RW", "update"])];
const COUNT_UP: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RW", "access", "update"])];
const DELETE: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RW", "delete"])];
const CHANGING: &[&str] = &["nondeterministic_output"];
const ANY_ORDER: &[&str] = &["nondeterministic_output_order"];

const fn hash(name: &'static str, arity: i8, flags: u32, run: Run) -> Spec {
    Spec::typed(name, arity, flags, run).of("hash", category::HASH)
}

#[rustfmt::skip]
pub(in crate::kv) const COMMANDS: &[Spec] = &[
    hash("hdel", -3, WRITE | FAST, hdel).keys(DELETE)
        .since("2.0.0", "Removes fields; without fields the key goes, too.").costs("O(N) for N fields"),
    hash("hexists", 3, READONLY | FAST, hexists).keys(LENGTH).since("2.0.0", "Whether a field is there."),
    hash("hget", 3, READONLY | FAST, hget).keys(READ).since("2.0.0", "Reads a field."),
    hash("hgetall", 2, READONLY, hgetall).keys(READ).flows().since("2.0.0", "Reads all fields and values.")
        .costs("O(N) for N fields").tips(ANY_ORDER),
    hash("hincrby", 4, WRITE | DENYOOM | FAST, hincrby).keys(COUNT_UP)
        .since("2.0.0", "Adds an amount to a field; a missing one counts as 0."),
    hash("hincrbyfloat", 4, WRITE | DENYOOM | FAST, hincrbyfloat).keys(COUNT_UP)
        .since("2.6.0", "Adds a fraction to a field; a missing one counts as 0."),
    hash("hkeys", 2, READONLY, hkeys).keys(READ).flows().since("2.0.0", "Lists the fields.")
        .costs("O(N) for N fields").tips(ANY_ORDER),
    hash("hlen", 2, READONLY | FAST, hlen).keys(LENGTH).since("2.0.0", "Counts the fields."),
    hash("hmget", -3, READONLY | FAST, hmget).keys(READ).since("2.0.0", "Reads several fields.")
        .costs("O(N) for N fields"),
    hash("hmset", -4, WRITE | DENYOOM | FAST, hmset).keys(UPDATE).since("2.0.0", "Writes fields.")
        .costs("O(N) for N fields").replaced("4.0.0", "`HSET` with multiple field-value pairs"),
    hash("hrandfield", -2, READONLY, hrandfield).keys(READ).flows_lately().since("6.2.0", "Some fields by chance.")
        .costs("O(N) for N fields asked for").tips(CHANGING),
    hash("hscan", -3, READONLY, hscan).keys(READ).since("2.8.0", "Goes through the fields in steps.")
        .costs("O(N) for N fields of a step").tips(CHANGING),
    hash("hset", -4, WRITE | DENYOOM | FAST, hset).keys(UPDATE).since("2.0.0", "Writes fields.")
        .costs("O(N) for N fields"),
    hash("hsetnx", 4, WRITE | DENYOOM | FAST, hsetnx).keys(UPDATE)
        .since("2.0.0", "Writes a field if it is not there."),
    hash("hstrlen", 3, READONLY | FAST, hstrlen).keys(LENGTH).since("3.2.0", "Counts the bytes of a field."),
    hash("hvals", 2, READONLY, hvals).keys(READ).flows().since("2.0.0", "Lists the values.")
        .costs("O(N) for N fields").tips(ANY_ORDER),
];

fn field_of(element: &Element<'_>) -> Reply {
    Reply::Bulk(element.key_from(HASH_BYTES))
}

fn value_of(element: &Element<'_>) -> Reply {
    Reply::Bulk(element.value())
}

fn get(hash: &Fields<'_>, ground: &dyn Ground, field: &Bytes) -> Result<Option<Bytes>, Fault> {
    hash.get(&hashed(ground, field))
}

/// What is told of a hash that is there, or this of none.
fn look(
    keys: &mut dyn Keys,
    key: &Bytes,
    none: Reply,
    tell: impl FnOnce(&Fields<'_>, &dyn Ground) -> Answer,
) -> Answer {
    let (entry, ground) = keys.open(key)?;
    entry.fields(ground)?.map_or(Ok(none), |hash| tell(&hash, ground))
}

fn hget(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    look(keys, &words[1], Reply::Nil, |hash, ground| {
        Ok(get(hash, ground, &words[2])?.map_or(Reply::Nil, Reply::Bulk))
    })
}

fn hexists(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    look(keys, &words[1], Reply::Integer(0), |hash, ground| {
        Ok(Reply::flag(get(hash, ground, &words[2])?.is_some()))
    })
}

fn hstrlen(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    look(keys, &words[1], Reply::Integer(0), |hash, ground| {
        Ok(count(get(hash, ground, &words[2])?.map_or(0, |value| value.len() as u64)))
    })
}

fn hlen(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    look(keys, &words[1], Reply::Integer(0), |hash, _| Ok(count(hash.len()?)))
}

fn hmget(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let nothing = Reply::Array(vec![Reply::Nil; words.len() - 2]);
    look(keys, &words[1], nothing, |hash, ground| {
        let mut found = Gathered::new(ground);
        if found.only_counts() {
            return found.of_length(words.len() as u64 - 2, Shape::Array);
        }
        for field in &words[2..] {
            if !found.push(get(hash, ground, field)?.map_or(Reply::Nil, Reply::Bulk)) {
                break;
            }
        }
        found.reply(Shape::Array)
    })
}

fn list(keys: &mut dyn Keys, words: &[Bytes], show: fn(&Element<'_>) -> Reply) -> Answer {
    look(keys, &words[1], Reply::Array(Vec::new()), |hash, ground| {
        let mut found = Gathered::new(ground);
        if found.only_counts() {
            return found.of_length(hash.len()?, Shape::Array);
        }
        hash.walk(&mut |element| found.push(show(&element)))?;
        found.reply(Shape::Array)
    })
}

fn hkeys(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    list(keys, words, field_of)
}

fn hvals(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    list(keys, words, value_of)
}

fn hgetall(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    look(keys, &words[1], Reply::Map(Vec::new()), |hash, ground| {
        let mut found = Gathered::new(ground);
        if found.only_counts() {
            return found.of_length(2 * hash.len()?, Shape::Map);
        }
        hash.walk(&mut |element| found.push(field_of(&element)) && found.push(value_of(&element)))?;
        found.reply(Shape::Map)
    })
}

fn hscan(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let scan = Scan::parse(&words[2..])?;
    let (entry, ground) = keys.open(&words[1])?;
    let Some(hash) = entry.fields(ground)? else { return scan.step(ground, None, &|_| Vec::new()) };
    if hash.is_ordered() {
        // A small one comes at once.
        let mut found = Gathered::new(ground);
        hash.walk(&mut |element| {
            !scan.fits(ground, element.key.get(HASH_BYTES..).unwrap_or_default())
                || found.push(field_of(&element))
                    && (scan.no_values || found.push(value_of(&element)))
        })?;
        return Scan::reply(0, found);
    }
    let fault = Cell::new(None);
    let reply = scan.step(ground, Some(hash.held.reader(ground)), &|element| match hash
        .is_expired(element.key)
    {
        Ok(true) => Vec::new(),
        Ok(false) if scan.no_values => vec![field_of(element)],
        Ok(false) => vec![field_of(element), value_of(element)],
        Err(error) => {
            fault.set(Some(error));
            Vec::new()
        }
    });
    fault.take().map_or(reply, Err)
}

fn hrandfield(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let sample = Sample::parse(words.get(2))?;
    let with_values = match &words[words.len().min(3)..] {
        [] => false,
        [option] if is(option, "WITHVALUES") => true,
        _ => return syntax(),
    };
    let random = keys.random();
    let none = if words.len() > 2 { Reply::Array(Vec::new()) } else { Reply::Nil };
    look(keys, &words[1], none.clone(), |hash, ground| {
        if hash.len()? == 0 {
            return Ok(none);
        }
        if sample.flows(ground) {
            let show = |element: &Element<'_>| (field_of(element), value_of(element));
            let shown = unhidden(hash, ground)?;
            return sample.flow(ground, shown.reader(ground), (random, with_values), &show);
        }
        if with_values {
            let both =
                |element: &Element<'_>| Reply::Pairs(vec![(field_of(element), value_of(element))]);
            let found = draw(&sample, hash, ground, random, &both)?;
            let pairs = found.into_iter().flat_map(|pair| match pair {
                Reply::Pairs(pair) => pair,
                _ => Vec::new(),
            });
            return Ok(Reply::Pairs(pairs.collect()));
        }
        let mut found = draw(&sample, hash, ground, random, &field_of)?;
        Ok(if words.len() > 2 { Reply::Array(found) } else { found.pop().unwrap_or(Reply::Nil) })
    })
}

/// Fields by chance, of those that are not hidden.
fn draw(
    sample: &Sample,
    hash: &Fields<'_>,
    ground: &dyn Ground,
    random: u64,
    show: &dyn Fn(&Element<'_>) -> Reply,
) -> Result<Vec<Reply>, Fault> {
    if !hash.has_expired() {
        return sample.draw(ground, hash.held.reader(ground), random, show);
    }
    if ground.level() >= REDRAW_LEVEL
        && let Some(found) = redraw(sample, hash, ground, random, show)?
    {
        return Ok(found);
    }
    sample.draw(ground, unhidden(hash, ground)?.reader(ground), random, show)
}

/// A copy without the fields that are hidden: fields are drawn by their places, so those must not have one.
fn unhidden(hash: &Fields<'_>, ground: &dyn Ground) -> Result<Collection, Fault> {
    let mut copy = hash.held.clone();
    fields_of(&mut copy, ground).purge(u64::MAX)?;
    Ok(copy)
}

/// Fields by chance, drawn among all; `None` if that takes more draws than fields are hidden.
fn redraw(
    sample: &Sample,
    hash: &Fields<'_>,
    ground: &dyn Ground,
    random: u64,
    show: &dyn Fn(&Element<'_>) -> Reply,
) -> Result<Option<Vec<Reply>>, Fault> {
    let (mut left, may_repeat) = match *sample {
        Sample::One => (1, true),
        Sample::Different(count) => (count, false),
        Sample::Any(count) => (count, true),
    };
    let (mut chance, mut seen) = (Chance::seeded(random), BTreeSet::new());
    let mut found = Gathered::kept(ground);
    for _ in hash.len()?..hash.held.len() {
        if left == 0 {
            return found.finish().map(Some);
        }
        let (place, mut is_hidden) = (chance.below(hash.held.len()), Ok(false));
        hash.held.reader(ground).walk(place, false, &mut |element| {
            is_hidden = hash.is_expired(element.key);
            if matches!(is_hidden, Ok(false)) && (may_repeat || seen.insert(place)) {
                left = if found.push(show(&element)) { left - 1 } else { 0 };
            }
            false
        })?;
        is_hidden?;
    }
    Ok(None)
}

/// Writes fields; how many are new.
fn write(keys: &mut dyn Keys, words: &[Bytes]) -> Result<u64, Fault> {
    let (pairs, odd) = words[2..].as_chunks::<2>();
    if !odd.is_empty() {
        return arity(words);
    }
    let (entry, ground) = keys.open(&words[1])?;
    let mut hash = fields_of(entry.make(Kind::Hash)?, ground);
    let mut added = 0;
    for [field, value] in pairs {
        added += u64::from(!hash.set(&hashed(ground, field), value)?);
    }
    ground.notify(Class::Hash, "hset");
    Ok(added)
}

fn hset(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    Ok(count(write(keys, words)?))
}

fn hmset(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    write(keys, words).map(|_| Reply::Ok)
}

fn hsetnx(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (entry, ground) = keys.open(&words[1])?;
    let mut hash = fields_of(entry.make(Kind::Hash)?, ground);
    let is_new = get(&hash, ground, &words[2])?.is_none();
    if is_new {
        hash.set(&hashed(ground, &words[2]), &words[3])?;
        ground.notify(Class::Hash, "hset");
    }
    Ok(Reply::flag(is_new))
}

fn hdel(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (entry, ground) = keys.open(&words[1])?;
    let Some(mut hash) = entry.fields(ground)? else { return Ok(Reply::Integer(0)) };
    let mut removed = 0;
    for field in &words[2..] {
        removed += u64::from(hash.remove(&hashed(ground, field))?);
    }
    ground.notify_of(removed, Class::Hash, "hdel");
    Ok(count(removed))
}

/// Puts what follows from a field's value in its place.
fn renew(
    keys: &mut dyn Keys,
    words: &[Bytes],
    event: &'static str,
    renewed: impl FnOnce(Option<Bytes>) -> Result<String, ReplyError>,
) -> Result<String, Fault> {
    let (entry, ground) = keys.open(&words[1])?;
    let before = match entry.fields(ground)? {
        Some(hash) => get(&hash, ground, &words[2])?,
        None => None,
    };
    let numbers = before.iter().chain([&words[3]]);
    numbers.for_each(|number| ground.effort().spend(decimal::cost(number)));
    let after = renewed(before)?;
    let mut hash = fields_of(entry.make(Kind::Hash)?, ground);
    hash.update(&hashed(ground, &words[2]), after.as_bytes())?;
    ground.notify(Class::Hash, event);
    Ok(after)
}

fn hincrby(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let by = integer(&words[3])?;
    let after = renew(keys, words, "hincrby", |before| {
        let not_an_integer = || ReplyError::err("hash value is not an integer");
        let before = match before {
            Some(text) => number::integer(&text).ok_or_else(not_an_integer)?,
            None => 0,
        };
        let overflow = || ReplyError::err("increment or decrement would overflow");
        Ok(before.checked_add(by).ok_or_else(overflow)?.to_string())
    })?;
    Ok(Reply::Integer(number::integer(after.as_bytes()).unwrap_or_default()))
}

fn hincrbyfloat(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let by = decimal::sum(&words[3], b"0").map_err(|error| match error {
        number::SumError::NotFinite => ReplyError::err("value is NaN or Infinity"),
        error => error.to_reply(),
    })?;
    let after = renew(keys, words, "hincrbyfloat", |before| {
        let before = before.unwrap_or_else(|| Bytes::from_static(b"0"));
        decimal::sum(&before, by.as_bytes()).map_err(|error| match error {
            number::SumError::NotAFloat => ReplyError::err("hash value is not a float"),
            error => error.to_reply(),
        })
    })?;
    Ok(Reply::text(after))
}
