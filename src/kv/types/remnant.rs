//! A trim that leaves little of a large collection. What stays is copied into a new one, and the old one goes in steps,
//! as after DEL: to take its elements out would read them all, while the group waits.

use super::scores::{SCORE_BYTES, Scores, score_of};
use crate::kv::answer::Fault;
use crate::kv::keys::{Collection, Entry, Ground, Kind};
use crate::kv::tree::Reader;
use bytes::Bytes;

/// The first feature level that does so.
const LEVEL: u32 = 26;
/// It pays for a collection of so many bytes, with so many times the elements that stay.
const LARGE_BYTES: u64 = 1024 * 1024;
const TIMES: u64 = 4;
/// What stays is in memory: so many bytes at most, and each element counts some more than its own.
const KEPT_BYTES_MAX: u64 = 16 * 1024 * 1024;
const ELEMENT_BYTES: u64 = 64;

/// A first place, and how many elements from there on.
type Places = (u64, u64);

/// Leaves a list, a sorted set or a stream with these places alone, if that pays; whether it did.
pub(super) fn keep_only(
    entry: &mut Entry,
    ground: &dyn Ground,
    kind: Kind,
    places: &[Places],
) -> Result<bool, Fault> {
    let may_pay = |held: &&mut Collection| held.bytes() >= LARGE_BYTES && ground.level() >= LEVEL;
    let Some(old) = entry.find(kind)?.filter(may_pay) else { return Ok(false) };
    let groups = old.index_reader(ground).filter(|_| kind == Kind::Stream);
    let count = places.iter().map(|(_, count)| count).sum::<u64>() + groups.map_or(0, Reader::len);
    let bytes = count.saturating_mul(old.bytes() / old.len().max(1) + ELEMENT_BYTES);
    if count > old.len() / TIMES || bytes > KEPT_BYTES_MAX || !ground.may_add() {
        return Ok(false);
    }
    let mut bytes = 0;
    let elements = gather(old.reader(ground), places, &mut bytes)?;
    let groups = groups.map(|all| gather(all, &[(0, all.len())], &mut bytes)).transpose()?;
    if bytes > KEPT_BYTES_MAX {
        return Ok(false);
    }
    let mut held = Collection::new(kind);
    held.set_history(old.history());
    for (place, (key, value)) in (0..).zip(elements) {
        match kind {
            Kind::List => held.writer(ground).insert(place, &value)?,
            Kind::SortedSet => {
                Scores { held: &mut held, ground }.set(
                    &key[SCORE_BYTES..],
                    None,
                    score_of(&key),
                )?;
            }
            _ => _ = held.writer(ground).set(&key, &value)?,
        }
    }
    if let Some(groups) = groups {
        held.set_indexed(true, ground)?;
        let mut writer = held.index_writer(ground).expect("it was just begun");
        groups.iter().try_for_each(|(key, value)| writer.set(key, value).map(drop))?;
    }
    entry.renew(held);
    Ok(true)
}

/// Keys and values, until `bytes` are too many.
fn gather(
    reader: Reader<'_>,
    places: &[Places],
    bytes: &mut u64,
) -> Result<Vec<(Bytes, Bytes)>, Fault> {
    let mut found = Vec::new();
    for &(from, mut left) in places.iter().filter(|(_, count)| *count > 0) {
        reader.walk(from, false, &mut |element| {
            *bytes += (element.key.len() + element.value.len()) as u64 + ELEMENT_BYTES;
            found.push((element.key_from(0), element.value()));
            left -= 1;
            left > 0 && *bytes <= KEPT_BYTES_MAX
        })?;
    }
    Ok(found)
}
