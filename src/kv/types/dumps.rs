//! DUMP and RESTORE: a key's value as Redis writes it.

use super::arguments::{ALL_NAMES_LEVEL, HASH_BYTES, check_name, hashed, integer, is, syntax};
use super::field_expiry;
use super::out::Out;
use super::scores::{SCORE_BYTES, Scores, score_of};
use super::streams::{Restored, dump_stream};
use super::walk::kept_max;
use crate::kv::answer::{Answer, Fault};
use crate::kv::events::Class;
use crate::kv::exceeded;
use crate::kv::flow::{Head, Shape};
use crate::kv::keys::{Entry, Fields, Ground, Keys, Kind, Text, Value, fields_of};
use crate::kv::reply::{Reply, ReplyError};
use crate::kv::spec::facts::{KeySpec, Spec, category, flag};
use crate::rdb::{self, OldPacks, Part, RdbError, Seal, Source};
use crate::time::UnixMillis;
use bytes::Bytes;
use flag::{DENYOOM, READONLY, WRITE};

/// A long dump leaves in parts of about so many bytes.
const PART_BYTES: usize = 64 * 1024;
/// From this feature level on all nodes know these commands.
const LEVEL: u32 = 6;
/// From this one on RESTORE counts each element, however short: a packed megabyte holds forty million empty ones.
const COUNTED_LEVEL: u32 = 15;
/// Besides its bytes. Then 17 million fit, which take about a minute.
const ELEMENT_BYTES: usize = 4;
/// From this feature level on it reads the list packs of Redis 8.8 rightly.
const PACKS_LEVEL: u32 = 36;

#[rustfmt::skip]
pub(in crate::kv) const COMMANDS: &[Spec] = &[
    Spec::typed("dump", 2, READONLY, dump).of("generic", category::KEYSPACE).of_level(LEVEL)
        .keys(&[KeySpec::new(1, 0, 1, &["RO", "access"])])
        .since("2.6.0", "A key's value as Redis writes it, for RESTORE.")
        .costs("O(N) for a value of N bytes").tips(&["nondeterministic_output"]),
    Spec::typed("restore", -4, WRITE | DENYOOM, restore)
        .of("generic", category::KEYSPACE | category::DANGEROUS).of_level(LEVEL)
        .keys(&[KeySpec::new(1, 0, 1, &["OW", "update"])])
        .since("2.6.0", "Makes a key of what DUMP answered, here or on Redis.")
        .costs("O(N*log(N)) for a value of N elements"),
];

pub(in crate::kv) fn kind_of(value: &Value) -> rdb::Kind {
    let Value::Collection(held) = value else { return rdb::Kind::Text };
    match held.kind() {
        Kind::Hash if held.first_expiry().is_some() => rdb::Kind::ExpiringHash,
        Kind::Hash => rdb::Kind::Hash,
        Kind::List => rdb::Kind::List,
        Kind::Set => rdb::Kind::Set,
        Kind::SortedSet => rdb::Kind::SortedSet,
        Kind::Stream => rdb::Kind::Stream,
        Kind::Text => rdb::Kind::Text,
    }
}

/// Writes a value, without its type.
pub(in crate::kv) fn write(
    value: &mut Value,
    ground: &dyn Ground,
    out: &mut Out<'_>,
) -> Result<(), Fault> {
    let held = match value {
        Value::Text(text) => {
            out.writer.text(text);
            return Ok(());
        }
        Value::Collection(held) => held,
    };
    let kind = held.kind();
    match kind {
        Kind::Stream => return dump_stream(held, ground, out),
        Kind::Text => return Text::Parts(held, ground).whole().map(|text| out.writer.text(&text)),
        Kind::Hash => return write_hash(&fields_of(held, ground), out),
        Kind::List | Kind::Set | Kind::SortedSet => {}
    }
    out.writer.number(held.len());
    held.reader(ground).walk(0, false, &mut |element| {
        let writer = &mut out.writer;
        match kind {
            Kind::List => writer.text(element.value),
            Kind::SortedSet => {
                writer.text(element.key.get(SCORE_BYTES..).unwrap_or_default());
                writer.score(score_of(element.key));
            }
            _ => writer.text(element.key.get(HASH_BYTES..).unwrap_or_default()),
        }
        out.goes_on()
    })
}

/// Writes a hash with its deadlines, also those that have passed: who reads it drops these fields.
fn write_hash(hash: &Fields<'_>, out: &mut Out<'_>) -> Result<(), Fault> {
    let first = hash.held.first_expiry();
    if let Some(first) = first {
        out.writer.first_expiry(first.0.saturating_add_signed(-out.ahead));
    }
    out.writer.number(hash.held.len());
    let mut deadline = Ok(None);
    hash.walk_stored(&mut |element| {
        if let Some(first) = first {
            deadline = hash.deadline(element.key);
            let Ok(deadline) = deadline else { return false };
            out.writer.field_expiry(deadline.map(|deadline| deadline.0.saturating_sub(first.0)));
        }
        out.writer.text(element.key.get(HASH_BYTES..).unwrap_or_default());
        out.writer.text(element.value);
        out.goes_on()
    })?;
    deadline.map(drop)
}

fn dump(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (entry, ground) = keys.open(&words[1])?;
    let Some(value) = entry.value() else { return Ok(Reply::Nil) };
    let (mut value, kind, room) = (value.clone(), kind_of(value), ground.room());
    let (mut seal, mut told) = (Seal::default(), 0);
    let mut pass = |bytes: &mut Vec<u8>| match ground.outlet() {
        None => bytes.len() <= room,
        Some(_) if bytes.len() < PART_BYTES => true,
        Some(outlet) => {
            seal.covers(bytes);
            told += bytes.len();
            outlet.take(Reply::Bulk(std::mem::take(bytes).into()))
        }
    };
    let mut out = Out::new(&mut pass);
    out.ahead = ground.time().0.wrapping_sub(ground.by_clocks(ground.time())).cast_signed();
    out.writer.bytes.push(rdb::byte_of(kind));
    write(&mut value, ground, &mut out)?;
    if !out.goes_on() {
        return Err(ReplyError::reply_too_large().into());
    }
    let last = out.writer.bytes;
    let last = seal.end(last, rdb::version_of(kind));
    let Some(outlet) = ground.outlet() else { return Ok(Reply::Bulk(last.into())) };
    let elements = (told + last.len()) as u64;
    outlet.take(Reply::Bulk(last.into()));
    Ok(Reply::Begins(Head { shape: Shape::Text, elements }))
}

/// How a key is to be restored.
#[derive(Default)]
struct Options {
    replaces: bool,
    /// The expiry is a point in time.
    is_instant: bool,
}

impl Options {
    fn parse(words: &[Bytes]) -> Result<Self, Fault> {
        let (mut options, mut rest) = (Self::default(), words);
        while let [option, more @ ..] = rest {
            rest = match more {
                more if is(option, "REPLACE") => {
                    options.replaces = true;
                    more
                }
                more if is(option, "ABSTTL") => {
                    options.is_instant = true;
                    more
                }
                // How often a key is used is not known here.
                [seconds, more @ ..] if is(option, "IDLETIME") => {
                    if integer(seconds)? < 0 {
                        return Err(ReplyError::err("Invalid IDLETIME value, must be >= 0").into());
                    }
                    more
                }
                [often, more @ ..] if is(option, "FREQ") => {
                    if !(0..=255).contains(&integer(often)?) {
                        let text = "Invalid FREQ value, must be >= 0 and <= 255";
                        return Err(ReplyError::err(text).into());
                    }
                    more
                }
                _ => return syntax(),
            };
        }
        Ok(options)
    }
}

impl From<RdbError> for Fault {
    fn from(error: RdbError) -> Self {
        let text = match error {
            RdbError::Unsupported(what) => format!("Bad data format: {what}"),
            RdbError::Damaged(_) | RdbError::Io(_) => "Bad data format".into(),
        };
        ReplyError::err(text).into()
    }
}

/// Moves the points in time at which the key of a RESTORE and its fields are to expire, if the words name any.
pub(in crate::kv) fn postpone_restored(words: &mut [Bytes], millis: i64) {
    let [_, _, life, payload, options @ ..] = words else { return };
    if let Some(later) = with_later_fields(payload, millis) {
        *payload = later;
    }
    if let (Ok(Options { is_instant: true, .. }), Ok(at @ 1..)) =
        (Options::parse(options), integer(life))
    {
        // 0 would be for ever.
        *life = at.saturating_add(millis).max(1).to_string().into();
    }
}

/// For a hash as DUMP writes it here: all deadlines count from the first.
fn with_later_fields(payload: &Bytes, millis: i64) -> Option<Bytes> {
    let kind = rdb::Kind::ExpiringHash;
    let byte = payload.first().filter(|byte| **byte == rdb::byte_of(kind))?;
    let (_, value) = rdb::opened(payload).ok()?;
    let (first, rest) = value.split_first_chunk()?;
    let first = u64::from_le_bytes(*first).saturating_add_signed(millis).to_le_bytes();
    Some(rdb::sealed([&[*byte][..], &first, rest].concat(), rdb::version_of(kind)).into())
}

fn restore(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let [_, key, life, payload, options @ ..] = words else { return syntax() };
    let options = Options::parse(options)?;
    let (entry, ground) = keys.open(key)?;
    if !options.replaces && entry.value().is_some() {
        return Err(ReplyError::new("BUSYKEY", "Target key name already exists.").into());
    }
    let refusal = || ReplyError::err("Invalid TTL value, must be >= 0");
    let life = u64::try_from(integer(life)?).map_err(|_| refusal())?;
    let (kind, value) = rdb::opened(payload).map_err(|error| ReplyError::err(error.to_string()))?;
    let value = read(kind, value, ground)?;
    let now = ground.time().0;
    let deadline = if options.is_instant || life == 0 { life } else { now.saturating_add(life) };
    let is_over = life > 0 && deadline <= now;
    if entry.value().is_some() && !is_over {
        // Redis removes it first.
        ground.notify(Class::New, "new");
    }
    entry.store(Some(value).filter(|_| !is_over), ground, (Class::Generic, "restore"));
    if life > 0 && !is_over {
        entry.expire(UnixMillis(deadline));
    }
    Ok(Reply::Ok)
}

/// The value that is written so.
fn read(kind: u8, mut source: Bytes, ground: &dyn Ground) -> Result<Value, Fault> {
    if ground.level() < field_expiry::LEVEL && rdb::has_expiring_fields(kind) {
        return Err(RdbError::Unsupported("it is a hash with fields that expire").into());
    }
    let (mut entry, mut text, mut stream) = (Entry::default(), None, Restored::default());
    let (mut bytes, most) = (0_usize, kept_max(ground));
    let each = if ground.level() >= COUNTED_LEVEL { ELEMENT_BYTES } else { 0 };
    let from: &mut dyn Source =
        if ground.level() >= PACKS_LEVEL { &mut source } else { &mut OldPacks(&mut source) };
    rdb::read_value(kind, from, &mut |part| {
        let elements = if let Part::Entry(_, pairs) = &part { pairs.len().max(1) } else { 1 };
        bytes = bytes.saturating_add(part.bytes() + elements * each);
        if bytes > most {
            return Err(ReplyError::err(format!("{} at once", exceeded::RESTORE)).into());
        }
        if let Part::Member(name)
        | Part::Scored(name, _)
        | Part::Group(name, _)
        | Part::Consumer(name, _) = &part
            && ground.level() >= ALL_NAMES_LEVEL
        {
            check_name(name)?;
        }
        match part {
            Part::Text(whole) => {
                let limit = ground.text_bytes_max();
                if whole.len() as u64 > limit {
                    return Err(ReplyError::value_too_large(limit).into());
                }
                text = Some(whole);
                Ok(())
            }
            Part::Field(field, value) => {
                let mut fields = fields_of(entry.make(Kind::Hash)?, ground);
                fields.put(&hashed(ground, &field), &value, false).map(drop)
            }
            Part::ExpiringField(field, value, deadline) => {
                let (mut fields, key) =
                    (fields_of(entry.make(Kind::Hash)?, ground), hashed(ground, &field));
                fields.set(&key, &value)?;
                fields.set_deadline(&key, Some(UnixMillis(deadline)))
            }
            Part::Scored(member, score) => {
                Scores::make(&mut entry, ground)?.put(&member, score).map(drop)
            }
            Part::Element(element) => {
                let list = entry.make(Kind::List)?;
                let place = list.len();
                list.writer(ground).insert(place, &element).map(drop)
            }
            Part::Member(member) => {
                let mut members = entry.make(Kind::Set)?.writer(ground);
                members.set(&hashed(ground, &member), &[]).map(drop)
            }
            part => stream.take(entry.make(Kind::Stream)?, ground, part),
        }
    })?;
    if !source.is_empty() {
        return Err(RdbError::Damaged("something follows the value").into());
    }
    let value = text.map(Value::Text).or_else(|| entry.take_value());
    // Redis does not store an empty collection either.
    Ok(value.ok_or(RdbError::Damaged("an empty collection"))?)
}
