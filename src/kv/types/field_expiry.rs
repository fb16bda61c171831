//! HEXPIRE, HTTL, HPERSIST and their kin, as Redis 7.4 has them.

use super::arguments::{hashed, integer, is};
use crate::kv::answer::{Answer, Fault};
use crate::kv::events::Class;
use crate::kv::keys::{Fields, Ground, Keys, Run};
use crate::kv::number;
use crate::kv::reply::{Reply, ReplyError};
use crate::kv::spec::facts::{KeySpec, Spec, category, flag};
use crate::rows::ShortKey;
use crate::time::UnixMillis;
use bytes::Bytes;
use flag::{DENYOOM, FAST, READONLY, WRITE};

/// From this feature level on fields expire.
pub(super) const LEVEL: u32 = 7;
/// The latest deadline that Redis takes (`HFE_MAX_ABS_TIME_MSEC`).
const DEADLINE_MAX: u64 = (1 << 46) - 1;

/// What is answered for a field.
const NO_FIELD: i64 = -2;
const ENDLESS: i64 = -1;
const NOT_MET: i64 = 0;
const DONE: i64 = 1;
const DELETED: i64 = 2;

const fn fields(
    name: &'static str,
    arity: i8,
    flags: u32,
    run: Run,
    summary: &'static str,
) -> Spec {
    const READ: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RO", "access"])];
    const UPDATE: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RW", "update"])];
    Spec::typed(name, arity, flags | FAST, run)
        .of("hash", category::HASH)
        .of_level(LEVEL)
        .keys(if flags == READONLY { READ } else { UPDATE })
        .since("7.4.0", summary)
        .costs("O(N) for N fields")
}

#[rustfmt::skip]
pub(in crate::kv) const COMMANDS: &[Spec] = &[
    fields("hexpire", -6, WRITE | DENYOOM, expire, "Lets fields expire after some seconds."),
    fields("hexpireat", -6, WRITE | DENYOOM, expire, "Lets fields expire at a time in Unix seconds."),
    fields("hexpiretime", -5, READONLY, ttl, "The times at which fields expire, in Unix seconds."),
    fields("hpersist", -5, WRITE, persist, "Lets fields no longer expire."),
    fields("hpexpire", -6, WRITE | DENYOOM, expire, "Lets fields expire after some milliseconds."),
    fields("hpexpireat", -6, WRITE | DENYOOM, expire, "Lets fields expire at a time in Unix milliseconds."),
    fields("hpexpiretime", -5, READONLY, ttl, "The times at which fields expire, in Unix milliseconds."),
    fields("hpttl", -5, READONLY, ttl, "The milliseconds that fields have left."),
    fields("httl", -5, READONLY, ttl, "The seconds that fields have left."),
];

/// How a command tells time: the milliseconds of its unit, and whether it counts from now.
fn unit_of(name: &[u8]) -> (u64, bool) {
    let is_any = |names: [&str; 4]| names.iter().any(|known| is(name, known));
    let is_seconds = is_any(["HEXPIRE", "HEXPIREAT", "HEXPIRETIME", "HTTL"]);
    (if is_seconds { 1_000 } else { 1 }, is_any(["HEXPIRE", "HPEXPIRE", "HTTL", "HPTTL"]))
}

/// Moves the point in time of HEXPIREAT or HPEXPIREAT, to the nearest of its unit.
pub(in crate::kv) fn postpone_fields(words: &mut [Bytes], millis: i64) {
    let unit = unit_of(&words[0]).0.cast_signed();
    if let Some(at @ 0..) = number::integer(&words[2]) {
        let by = millis.saturating_add(unit / 2).div_euclid(unit);
        words[2] = at.saturating_add(by).max(0).to_string().into();
    }
}

/// The names of `FIELDS count name …`; `no_count` is told if the count is none.
fn names<'a>(words: &'a [Bytes], no_count: &str) -> Result<&'a [Bytes], Fault> {
    let refusal = match words {
        [word, count, names @ ..] if is(word, "FIELDS") => match number::integer(count) {
            Some(count @ 1..) if count == names.len() as i64 => return Ok(names),
            Some(1..) => "The `numfields` parameter must match the number of arguments",
            _ => no_count,
        },
        _ => "Mandatory argument FIELDS is missing or not at the right position",
    };
    Err(ReplyError::err(refusal).into())
}

/// The answers for fields: what `each` says of those that are there, given their keys.
fn answers(
    mut hash: Option<Fields<'_>>,
    ground: &dyn Ground,
    names: &[Bytes],
    mut each: impl FnMut(&mut Fields<'_>, &[u8]) -> Result<i64, Fault>,
) -> Result<Vec<Reply>, Fault> {
    let keys = names.iter().map(|name| hashed(ground, name));
    let answer = |key: ShortKey| {
        let Some(hash) = &mut hash else { return Ok(NO_FIELD) };
        if hash.get(&key)?.is_some() { each(hash, &key) } else { Ok(NO_FIELD) }
    };
    keys.map(answer).map(|answer| answer.map(Reply::Integer)).collect()
}

fn deadline_of(words: &[Bytes], now: UnixMillis) -> Result<UnixMillis, Fault> {
    let (unit, is_span) = unit_of(&words[0]);
    let negative = |_| ReplyError::err("invalid expire time, must be >= 0");
    let given = u64::try_from(integer(&words[2])?).map_err(negative)?;
    let deadline = given.saturating_mul(unit).saturating_add(if is_span { now.0 } else { 0 });
    if deadline > DEADLINE_MAX {
        let name = String::from_utf8_lossy(&words[0]).to_lowercase();
        return Err(ReplyError::err(format!("invalid expire time in '{name}' command")).into());
    }
    Ok(UnixMillis(deadline))
}

fn expire(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (entry, ground) = keys.open(&words[1])?;
    let hash = entry.fields(ground)?;
    let deadline = deadline_of(words, ground.time())?;
    let condition = ["NX", "XX", "GT", "LT"].into_iter().find(|known| is(&words[3], known));
    let is_met = |before: Option<UnixMillis>| match condition {
        Some("NX") => before.is_none(),
        Some("XX") => before.is_some(),
        Some("GT") => before.is_some_and(|before| deadline > before),
        Some(_) => before.is_none_or(|before| deadline < before),
        None => true,
    };
    let rest = &words[3 + usize::from(condition.is_some())..];
    let names = names(rest, "Parameter `numFields` should be greater than 0")?;
    let answers = answers(hash, ground, names, |hash, key| {
        if !is_met(hash.deadline(key)?) {
            Ok(NOT_MET)
        } else if deadline <= ground.time() {
            hash.remove(key).map(|_| DELETED)
        } else {
            hash.set_deadline(key, Some(deadline)).map(|()| DONE)
        }
    })?;
    for (answer, event) in [(DONE, "hexpire"), (DELETED, "hdel")] {
        if answers.contains(&Reply::Integer(answer)) {
            ground.notify(Class::Hash, event);
        }
    }
    Ok(Reply::Array(answers))
}

fn persist(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (entry, ground) = keys.open(&words[1])?;
    let hash = entry.fields(ground)?;
    let names = names(&words[2..], "Number of fields must be a positive integer")?;
    let answers = answers(hash, ground, names, |hash, key| match hash.deadline(key)? {
        Some(_) => hash.set_deadline(key, None).map(|()| DONE),
        None => Ok(ENDLESS),
    })?;
    if answers.contains(&Reply::Integer(DONE)) {
        ground.notify(Class::Hash, "hpersist");
    }
    Ok(Reply::Array(answers))
}

fn ttl(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (entry, ground) = keys.open(&words[1])?;
    let hash = entry.fields(ground)?;
    let names = names(&words[2..], "Number of fields must be a positive integer")?;
    let (unit, is_span) = unit_of(&words[0]);
    let told = |deadline: UnixMillis| {
        let millis = if is_span {
            deadline.0.saturating_sub(ground.time().0)
        } else {
            ground.by_clocks(deadline)
        };
        i64::try_from(millis.div_ceil(unit)).unwrap_or(i64::MAX)
    };
    answers(hash, ground, names, |hash, key| Ok(hash.deadline(key)?.map_or(ENDLESS, told)))
        .map(Reply::Array)
}
