//! Few members that are all integers are told from the least on. Redis keeps such a set sorted, as an intset, and
//! though it promises no order, programs count on that.

use super::algebra::Combined;
use super::arguments::HASH_BYTES;
use crate::kv::answer::Fault;
use crate::kv::keys::{Collection, Ground, Keys, ORDER_LEVEL};
use crate::kv::number;
use bytes::Bytes;

/// Redis' own `set-max-intset-entries`.
const MEMBERS_MAX: usize = 512;

/// The integer that an element's key names.
fn integer_of(key: &[u8]) -> Option<i64> {
    number::integer(key.get(HASH_BYTES..)?)
}

/// The members in their order, if they have one.
pub(super) fn of_set(set: &Collection, ground: &dyn Ground) -> Result<Option<Vec<Bytes>>, Fault> {
    if set.len() > MEMBERS_MAX as u64 || ground.level() < ORDER_LEVEL {
        return Ok(None);
    }
    let mut found = Vec::new();
    set.reader(ground).walk(0, false, &mut |element| {
        let Some(integer) = integer_of(element.key) else { return false };
        found.push((integer, element.key_from(HASH_BYTES)));
        true
    })?;
    if (found.len() as u64) < set.len() {
        return Ok(None);
    }
    found.sort_unstable_by_key(|(integer, _)| *integer);
    Ok(Some(found.into_iter().map(|(_, member)| member).collect()))
}

/// In place of the first [`Combined::some`]: all in their order, if they have one.
pub(super) fn first_of(
    members: &mut Combined<'_>,
    keys: &mut dyn Keys,
) -> Result<Vec<Bytes>, Fault> {
    let mut first = members.some(keys)?;
    while members.level >= ORDER_LEVEL
        && (1..=MEMBERS_MAX).contains(&first.len())
        && first.iter().all(|key| integer_of(key).is_some())
    {
        let more = members.some(keys)?;
        if more.is_empty() {
            first.sort_by_cached_key(|key| integer_of(key));
            break;
        }
        first.extend(more);
    }
    Ok(first)
}
