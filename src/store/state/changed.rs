//! Which rows of the cache were changed since the last freeze. They are put into the order of their keys
//! only when a range is read, and only those of the range's space: a look at what expires next does not
//! sort the data.

use super::cache::{RowCache, RowId};
use super::key::RowKey;
use std::collections::BTreeMap;

/// The byte of a key that names its space (see [`crate::rows`]).
const SPACE_AT: usize = 8;
const SPACES: usize = 4;

/// See the module.
#[derive(Default)]
pub(super) struct Changed {
    /// As they came, each once.
    all: Vec<RowId>,
    /// Each is in one of these two as well.
    unsorted: [Vec<RowId>; SPACES],
    sorted: BTreeMap<RowKey, RowId>,
}

impl Changed {
    pub(super) fn all(&self) -> &[RowId] {
        &self.all
    }

    pub(super) fn push(&mut self, id: RowId, key: &[u8]) {
        self.all.push(id);
        self.unsorted[space(key)].push(id);
    }

    /// Takes some out of those that came behind so many others.
    pub(super) fn remove_late(
        &mut self,
        cache: &RowCache,
        since: usize,
        is_one: impl Fn(&RowId) -> bool,
    ) {
        let late = self.all.len() - since;
        for rows in &mut self.unsorted {
            rows.extract_if(rows.len().saturating_sub(late).., |id| is_one(id)).for_each(drop);
        }
        for id in self.all.extract_if(since.., |id| is_one(id)) {
            self.sorted.remove(&RowKey::from(cache.row(id).key()));
        }
    }

    /// The first of those from this key on that is before `to`.
    pub(super) fn first(&mut self, cache: &RowCache, from: &[u8], to: &[u8]) -> Option<RowId> {
        let is_one = from.len() > SPACE_AT && from.get(..=SPACE_AT) == to.get(..=SPACE_AT);
        for space in if is_one { space(from)..space(from) + 1 } else { 0..SPACES } {
            let rows = self.unsorted[space].drain(..);
            self.sorted.extend(rows.map(|id| (cache.row(id).key().into(), id)));
        }
        let (key, id) = self.sorted.range(RowKey::from(from)..).next()?;
        (key.bytes() < to).then_some(*id)
    }
}

fn space(key: &[u8]) -> usize {
    key.get(SPACE_AT).map_or(0, |space| usize::from(*space) % SPACES)
}
