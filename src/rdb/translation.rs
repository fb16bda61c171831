//! A value of a later version, written anew in a type that nodes know. All of it is in memory meanwhile.

use super::payload::unsealed;
use super::{Consumer, Delivery, Group, Kind, NodeSizes, Part, RdbError, Writer};
use super::{LIBRARY, VERSION_NEWEST, byte_of, later, sealed, version_of};
use bytes::Bytes;
use std::collections::BTreeMap;

/// What DUMP or FUNCTION DUMP has answered in any version, as nodes take it.
///
/// # Errors
/// When it is damaged, or something that we do not have.
pub fn translated(payload: &Bytes) -> Result<Bytes, RdbError> {
    let (whole, version) = unsealed(payload)?;
    if version <= VERSION_NEWEST {
        return Ok(payload.clone());
    }
    let is_known = |kind| kind == LIBRARY || later::is_as_before(version, kind);
    let Some(kind) = whole.first().copied().filter(|kind| !is_known(*kind)) else {
        return Ok(sealed(whole.into(), VERSION_NEWEST).into());
    };
    let (mut value, mut parts) = (whole.slice(1..), Vec::new());
    let kind = later::read(version, kind, &mut value, &mut |part| {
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
