//! Values of Redis from 8.6 on and of Valkey from 9.0 on, whose versions of the format nodes do not know.
//!
//! Both keep the types that there were, and give each new layout a number of its own. So any version is read, up to
//! the first thing that is not known. What is new here was checked against Redis 8.8 (version 14) and Valkey 9.1 (80).

use super::payload::unsealed;
use super::reader::{FIELD_DEADLINE_MAX, skip_pieces};
use super::source::{array, number, text};
use super::streams::{self, Version};
use super::{Consumer, Delivery, Group, Kind, NodeSizes, Part, RdbError, Source, Writer};
use super::{LIBRARY, VERSION_NEWEST, byte_of, read_value, sealed, version_of};
use bytes::Bytes;
use std::collections::BTreeMap;

/// Valkey counts from here on, and leaves what is below to Redis.
pub(super) const VERSION_OF_VALKEY: u16 = 80;
pub(super) const UNKNOWN: RdbError =
    RdbError::Unsupported("it has something that Redis 8.8 and Valkey 9.1 do not write");

/// How a value is written.
#[derive(Clone, Copy)]
enum Layout {
    /// As up to Redis 7.4.
    Known,
    Stream(Version),
    /// Valkey's hash with fields that expire.
    Fields,
    Array,
}

fn layout(version: u16, kind: u8) -> Option<Layout> {
    match (version, kind) {
        (_, ..=21) | (..VERSION_OF_VALKEY, ..=25) => Some(Layout::Known),
        (VERSION_OF_VALKEY.., 22) => Some(Layout::Fields),
        (13..VERSION_OF_VALKEY, 26) => Some(Layout::Stream(Version::Fourth)),
        (14..VERSION_OF_VALKEY, 27) => Some(Layout::Stream(Version::Fifth)),
        (14..VERSION_OF_VALKEY, 28) => Some(Layout::Array),
        _ => None,
    }
}

/// Whether a value of this type can be gone through.
pub(super) fn is_type(version: u16, kind: u8) -> bool {
    layout(version, kind).is_some()
}

/// As [`read_value`], of any version.
pub(super) fn read<E: From<RdbError>>(
    version: u16,
    kind: u8,
    source: &mut dyn Source,
    take: &mut dyn FnMut(Part) -> Result<(), E>,
) -> Result<Kind, E> {
    match layout(version, kind).ok_or(UNKNOWN)? {
        Layout::Known => read_value(kind, source, take),
        Layout::Stream(version) => streams::read(version, source, take).map(|()| Kind::Stream),
        Layout::Fields => {
            for _ in 0..number(source)? {
                let (field, value) = (text(source)?, text(source)?);
                // Never is -1.
                take(match u64::try_from(i64::from_le_bytes(array(source)?)) {
                    Ok(at) => Part::ExpiringField(field, value, at.min(FIELD_DEADLINE_MAX)),
                    Err(_) => Part::Field(field, value),
                })?;
            }
            Ok(Kind::ExpiringHash)
        }
        Layout::Array => {
            skip_array(source)?;
            Err(RdbError::Unsupported("it is an array of Redis 8.8, which eraft has not").into())
        }
    }
}

fn skip_array(source: &mut dyn Source) -> Result<(), RdbError> {
    let (count, has_cursor) = (number(source)?, number(source)? == 1);
    if has_cursor {
        number(source)?;
    }
    for _ in 0..count {
        let _index = number(source)?;
        match number(source)? {
            0 | 3 => drop(text(source)?),
            1 | 2 => drop(source.take(8)?),
            _ => return Err(RdbError::Damaged("an array has an element of no known kind")),
        }
    }
    Ok(())
}

/// Goes through what modules of Redis have attached to the next key.
pub(super) fn skip_attached(source: &mut dyn Source) -> Result<(), RdbError> {
    for _ in 0..number(source)? {
        let _class = source.take(4)?;
        skip_pieces(source)?;
    }
    Ok(())
}

/// What DUMP or FUNCTION DUMP has answered in any version, as nodes take it.
///
/// # Errors
/// When it is damaged, or something that we do not have.
pub fn translated(payload: &Bytes) -> Result<Bytes, RdbError> {
    let (whole, version) = unsealed(payload)?;
    if version <= VERSION_NEWEST {
        return Ok(payload.clone());
    }
    let is_known = |kind| kind == LIBRARY || matches!(layout(version, kind), Some(Layout::Known));
    let Some(kind) = whole.first().copied().filter(|kind| !is_known(*kind)) else {
        return Ok(sealed(whole.into(), VERSION_NEWEST).into());
    };
    let (mut value, mut parts) = (whole.slice(1..), Vec::new());
    let kind = read(version, kind, &mut value, &mut |part| {
        parts.push(part);
        Ok::<_, RdbError>(())
    })?;
    let mut writer = Writer::default();
    writer.bytes.push(byte_of(kind));
    match kind {
        Kind::Stream => write_stream(parts, &mut writer),
        _ => write_fields(&parts, &mut writer),
    }
    Ok(sealed(writer.bytes, version_of(kind)).into())
}

fn write_fields(parts: &[Part], writer: &mut Writer) {
    let fields = parts.iter().filter_map(|part| match part {
        Part::Field(field, value) => Some((field, value, None)),
        Part::ExpiringField(field, value, deadline) => Some((field, value, Some(*deadline))),
        _ => None,
    });
    let first = fields.clone().filter_map(|(.., deadline)| deadline).min().unwrap_or(0);
    writer.first_expiry(first);
    writer.number(parts.len() as u64);
    for (field, value, deadline) in fields {
        writer.field_expiry(deadline.map(|deadline| deadline - first));
        writer.text(field);
        writer.text(value);
    }
}

/// The consumers of a group by their names, each with what it has.
type Consumers = BTreeMap<Bytes, (Consumer, BTreeMap<u128, Delivery>)>;

fn write_stream(parts: Vec<Part>, writer: &mut Writer) {
    let (mut entries, mut sizes, mut history) = (Vec::new(), NodeSizes::default(), None);
    let (mut groups, mut owner) = (Vec::<(Bytes, Group, Consumers)>::new(), Bytes::new());
    for part in parts {
        match (part, groups.last_mut()) {
            (Part::Entry(id, pairs), _) => {
                let pairs = Vec::from_iter(pairs);
                sizes.begins_with(pairs.iter().map(Bytes::len).sum());
                entries.push((id, pairs));
            }
            (Part::History(told), _) => history = Some(told),
            (Part::Group(name, group), _) => groups.push((name, group, Consumers::new())),
            (Part::Consumer(name, consumer), Some((.., consumers))) => {
                consumers.entry(name.clone()).or_insert((consumer, BTreeMap::new()));
                owner = name;
            }
            (Part::Pending(id, delivery), Some((.., consumers))) => {
                consumers.get_mut(&owner).map(|(_, owned)| owned.insert(id, delivery));
            }
            _ => {}
        }
    }
    writer.number(sizes.nodes());
    entries.iter().for_each(|(id, pairs)| writer.entry(*id, pairs));
    let first = entries.first().map_or(0, |(id, _)| *id);
    writer.history(entries.len() as u64, first, &history.unwrap_or_default());
    writer.number(groups.len() as u64);
    for (name, group, consumers) in groups {
        writer.group(&name, group);
        write_consumers(&consumers, writer);
    }
}

fn write_consumers(consumers: &Consumers, writer: &mut Writer) {
    let pending: BTreeMap<_, _> = consumers.values().flat_map(|(_, owned)| owned).collect();
    writer.number(pending.len() as u64);
    pending.into_iter().for_each(|(id, delivery)| writer.pending(*id, *delivery));
    writer.number(consumers.len() as u64);
    for (name, (consumer, owned)) in consumers {
        writer.consumer(name, *consumer);
        writer.number(owned.len() as u64);
        owned.keys().for_each(|id| writer.owned(*id));
    }
}
