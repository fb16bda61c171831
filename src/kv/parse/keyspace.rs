//! The commands on keys, whatever their values, and on all keys together.

use super::arguments::{Answer, database, integer, is, key, keys, shown};
use super::databases::{chosen, same_object};
use super::expiry::{Unit, expire};
use super::parsed::{Parsed, Resolved};
use super::parts::by_bucket;
use super::split::Join;
use crate::kv::scan::PAGE_KEYS_MAX;
use crate::kv::spec::{Name, help};
use crate::kv::{ClusterWide, Command, Describe, ReplyError, TtlUnit};
use bytes::Bytes;

/// How many keys a step of SCAN looks at when the client does not say.
const SCAN_COUNT: u32 = 10;

pub(super) fn parse(found: Resolved, arguments: &[Bytes]) -> Answer<Parsed> {
    let command = match (found.command.id, arguments) {
        (Name::Del | Name::Unlink, [_, names @ ..]) => {
            return summed(names, |keys| Command::Del { keys });
        }
        (Name::Exists, [_, names @ ..]) => return summed(names, |keys| Command::Exists { keys }),
        (Name::Touch, [_, names @ ..]) => return summed(names, |keys| Command::Touch { keys }),
        (Name::Type, [_, name]) => Command::Type { key: key(name)? },
        (Name::Expire, _) => return expire(arguments, Unit::Seconds, "expire"),
        (Name::PExpire, _) => return expire(arguments, Unit::Millis, "pexpire"),
        (Name::ExpireAt, _) => return expire(arguments, Unit::UnixSeconds, "expireat"),
        (Name::PExpireAt, _) => return expire(arguments, Unit::UnixMillis, "pexpireat"),
        (Name::Ttl, [_, name]) => Command::Ttl { key: key(name)?, unit: TtlUnit::SecondsLeft },
        (Name::PTtl, [_, name]) => Command::Ttl { key: key(name)?, unit: TtlUnit::MillisLeft },
        (Name::ExpireTime, [_, name]) => Command::Ttl { key: key(name)?, unit: TtlUnit::Seconds },
        (Name::PExpireTime, [_, name]) => Command::Ttl { key: key(name)?, unit: TtlUnit::Millis },
        (Name::Persist, [_, name]) => Command::Persist { key: key(name)? },
        (Name::Rename, [_, from, to]) => {
            Command::Rename { from: key(from)?, to: key(to)?, if_absent: false }
        }
        (Name::RenameNx, [_, from, to]) => {
            Command::Rename { from: key(from)?, to: key(to)?, if_absent: true }
        }
        (Name::Copy, [_, from, to, options @ ..]) => return copy(from, to, options),
        (Name::Object, [_, _, name]) => {
            let what = match found.spec().name {
                "refcount" => Describe::References,
                "idletime" => Describe::IdleTime,
                "freq" => Describe::Frequency,
                _ => Describe::Encoding,
            };
            Command::Describe { key: key(name)?, what }
        }
        (Name::Object, _) => return Ok(Parsed::Answer(help(found.command))),
        (Name::DbSize, _) => return Ok(Parsed::Cluster(ClusterWide::DbSize)),
        (Name::RandomKey, _) => return Ok(Parsed::Cluster(ClusterWide::RandomKey)),
        (Name::Keys, [_, pattern]) => {
            return Ok(Parsed::Cluster(ClusterWide::Keys { pattern: pattern.clone() }));
        }
        (id @ (Name::FlushAll | Name::FlushDb), [_, how @ ..]) => {
            let is_all = id == Name::FlushAll;
            let what = if is_all { ClusterWide::FlushAll } else { ClusterWide::FlushDatabase };
            return match how {
                [] => Ok(Parsed::Cluster(what)),
                [how] if is(how, "ASYNC") || is(how, "SYNC") => Ok(Parsed::Cluster(what)),
                _ => Err(ReplyError::syntax()),
            };
        }
        (Name::SwapDb, [_, one, other]) => {
            let one = database(one).map_err(|_| ReplyError::err("invalid first DB index"))?;
            let other = database(other).map_err(|_| ReplyError::err("invalid second DB index"))?;
            let what = ClusterWide::Swap(chosen(one)?, chosen(other)?);
            Command::Whole { what, database: 0, random: 0 }
        }
        (Name::Move, [_, name, number]) => {
            let from = key(name)?;
            let command = Command::Move { to: from.clone(), from };
            return Ok(Parsed::Across(command, database(number)?));
        }
        (Name::Scan, [_, cursor, options @ ..]) => {
            return scan(cursor, options).map(Parsed::Cluster);
        }
        // Numbers of arguments were checked against the table.
        _ => return Err(ReplyError::arity(&shown(&arguments[0]))),
    };
    Ok(Parsed::Data(command))
}

fn summed(names: &[Bytes], command: impl Fn(Vec<Bytes>) -> Command) -> Answer<Parsed> {
    by_bucket(keys(names)?, |key| key, Join::Sum, command)
}

fn copy(from: &Bytes, to: &Bytes, options: &[Bytes]) -> Answer<Parsed> {
    let (mut replace, mut other) = (false, None);
    let mut words = options.iter();
    while let Some(word) = words.next() {
        if is(word, "REPLACE") {
            replace = true;
        } else if is(word, "DB") {
            let number = words.next().ok_or_else(ReplyError::syntax)?;
            other = Some(database(number)?);
        } else {
            return Err(ReplyError::syntax());
        }
    }
    let command = Command::Copy { from: key(from)?, to: key(to)?, replace };
    match other {
        Some(other) => Ok(Parsed::Across(command, other)),
        None if from == to => Err(same_object()),
        None => Ok(Parsed::Data(command)),
    }
}

fn scan(cursor: &[u8], options: &[Bytes]) -> Answer<ClusterWide> {
    let cursor = place(cursor).ok_or_else(|| ReplyError::err("invalid cursor"))?;
    let (mut count, mut pattern, mut kind) = (SCAN_COUNT, None, None);
    let mut words = options.iter();
    while let Some(word) = words.next() {
        let value = words.next().ok_or_else(ReplyError::syntax)?;
        if is(word, "COUNT") {
            count = match integer(value)? {
                ..=0 => return Err(ReplyError::syntax()),
                number => page(number),
            };
        } else if is(word, "MATCH") {
            pattern = Some(value.clone()).filter(|pattern| pattern != "*");
        } else if is(word, "TYPE") {
            kind = Some(value.clone());
        } else {
            return Err(ReplyError::syntax());
        }
    }
    Ok(ClusterWide::Scan { cursor, count, pattern, kind })
}

/// A cursor, by the rules of C: nothing is 0, and what is below 0 counts from behind the largest.
fn place(cursor: &[u8]) -> Option<u64> {
    let (negative, digits) = match cursor {
        [] => return Some(0),
        [b'-', rest @ ..] => (true, rest),
        [b'+', rest @ ..] => (false, rest),
        rest => (false, rest),
    };
    let digits = std::str::from_utf8(digits).ok().filter(|digits| !digits.starts_with('+'))?;
    let place: u64 = digits.parse().ok()?;
    Some(if negative { place.wrapping_neg() } else { place })
}

/// How many keys to look at: no more than a page holds, which a hint may be cut down to.
fn page(count: i64) -> u32 {
    let most = u32::try_from(PAGE_KEYS_MAX).unwrap_or(u32::MAX);
    u32::try_from(count.max(0)).map_or(most, |count| count.min(most))
}
