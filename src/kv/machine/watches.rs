//! Keys that clients watch until their EXEC: whether one has changed since. Part of the replicated state, so
//! that all replicas judge alike, also after a restart.
//!
//! Who is watched for longest is forgotten when there are too many, and a bucket that moves takes none
//! along: what is not known counts as changed, and the client tries again.

use super::fault::{Answer, DamagedRow, Fault, OpenError};
use super::layout::{Held, Layout, PREFIX_BYTES, data_home, data_key};
use super::notes::Presence;
use super::state::Machine;
use crate::codec;
use crate::database::split;
use crate::effort::Cost;
use crate::kv::answer::check_time;
use crate::kv::reply::Reply;
use crate::rows::{RowGeneration, Rows};
use crate::time::UnixMillis;
use bytes::Bytes;
use foldhash::fast::RandomState;
use indexmap::IndexMap;
use std::collections::{BTreeMap, BTreeSet};

const NAME: &[u8] = b"watch";
/// Keys that are watched at a time, and bytes of their rows' names.
const WATCHED_MAX: usize = 100_000;
const WATCHED_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Moments within a millisecond.
const MOMENT_BITS: u32 = 16;
/// From this feature level on a flush changes no watch of a forgotten row.
const LIVING_LEVEL: u32 = 12;
/// From this one on a flush pays for the watches that it looks at, and a key has changed as soon as its time is over.
const DUE_LEVEL: u32 = 13;
/// From this one on a collection that is never stored has changed all the same, and moments go on where a bucket
/// arrives.
pub(super) const PASSING_LEVEL: u32 = 21;
/// From this one on a key that has expired is removed before it is watched: the sweep would change it afterwards.
const SWEPT_LEVEL: u32 = 24;
/// From this one on a recovery forgets all watches.
const RECOVERY_LEVEL: u32 = 39;

/// See the module's first lines. Moments are counted: each watch and each change is a later one.
#[derive(Debug, Default)]
pub(super) struct Watches {
    now: u64,
    /// What that was when the rows were written last.
    flushed: u64,
    /// The next moment is not earlier: where a key moves, later moments are greater ones as well. 0 in entries of
    /// older clusters, in which a key that is watched for the first time counts as never changed.
    floor: u64,
    /// By place: since when it is watched, and when it changed last. Every write asks here, and a watch stays until
    /// others push it out. Their order differs between replicas that were opened at different times.
    rows: IndexMap<Vec<u8>, (u64, u64), RandomState>,
    by_age: BTreeMap<u64, Vec<u8>>,
    /// Of all names.
    bytes: usize,
    dirty: BTreeSet<Vec<u8>>,
    /// Rows that name another generation, as earlier builds wrote them behind a snapshot.
    stale: Vec<Vec<u8>>,
}

/// A data row without its group and its generation, which differs between replicas.
fn place(row: &[u8]) -> &[u8] {
    row.get(PREFIX_BYTES..).unwrap_or_default()
}

/// The row in which the watch of a place is stored: the same on all replicas.
fn stored(layout: Layout, place: &[u8]) -> Vec<u8> {
    layout.meta(NAME, &Layout { generation: RowGeneration(1), ..layout }.row(place))
}

fn moments(value: &[u8]) -> Result<(u64, u64), OpenError> {
    codec::decode(value).map_err(|error| OpenError::Row { row: "watch", error })
}

impl Watches {
    pub(super) fn open(layout: Layout, rows: &impl Rows) -> Result<Self, OpenError> {
        let (mut watches, mut trouble) = (Self::default(), None);
        let (from, to) = layout.meta_range(NAME);
        rows.range(&from, &to, &mut |row, value| {
            let place = place(&row[from.len()..]);
            if row != stored(layout, place) {
                watches.stale.push(row.to_vec());
                watches.dirty.insert(place.to_vec());
            }
            match moments(value) {
                Ok((since, changed)) => {
                    let known = watches.rows.entry(place.to_vec()).or_default();
                    *known = (since.max(known.0), changed.max(known.1));
                }
                Err(error) => trouble = Some(error),
            }
            trouble.is_none()
        });
        watches.rows.sort_unstable_keys();
        for (place, (since, changed)) in &watches.rows {
            watches.now = watches.now.max(*since).max(*changed);
            watches.bytes += PREFIX_BYTES + place.len();
            watches.by_age.insert(*since, place.clone());
        }
        trouble.map_or(Ok(watches), Err)
    }

    /// It is as it was when it was written last.
    pub(super) fn revert(&mut self, layout: Layout, rows: &impl Rows) -> Result<(), OpenError> {
        self.now = self.flushed;
        for place in std::mem::take(&mut self.dirty) {
            let bytes = PREFIX_BYTES + place.len();
            if let Some((since, _)) = self.rows.swap_remove(&place) {
                self.by_age.remove(&since);
                self.bytes -= bytes;
            }
            if let Some(value) = rows.get(&stored(layout, &place)) {
                let (since, changed) = moments(&value)?;
                self.by_age.insert(since, place.clone());
                self.rows.insert(place, (since, changed));
                self.bytes += bytes;
            }
        }
        Ok(())
    }

    /// Writes the rows that changed.
    pub(super) fn flush(&mut self, layout: Layout, rows: &mut impl Rows) {
        self.flushed = self.now;
        self.stale.drain(..).for_each(|row| rows.delete(row));
        for place in std::mem::take(&mut self.dirty) {
            let name = stored(layout, &place);
            match self.rows.get(&place) {
                Some(moments) => rows.put(name, Bytes::from(codec::encode(moments))),
                None => rows.delete(name),
            }
        }
    }

    /// An entry begins.
    pub(super) fn begin(&mut self, time: UnixMillis, level: u32) {
        self.floor = if level >= 4 { time.0 << MOMENT_BITS } else { 0 };
    }

    /// Entries are lost. A client may have watched a value that one of them wrote, and no row here knows of a change.
    pub(super) fn recovered(&mut self, level: u32) {
        if level >= RECOVERY_LEVEL {
            self.dirty.extend(self.rows.drain(..).map(|(place, _)| place));
            self.by_age.clear();
            // As in a replica that is opened without any row.
            (self.now, self.bytes) = (0, 0);
        }
    }

    fn pass(&mut self) -> u64 {
        self.now = (self.now + 1).max(self.floor);
        self.now
    }

    fn watch(&mut self, row: &[u8]) {
        let place = place(row);
        self.pass();
        let changed = match self.rows.get(place) {
            Some((since, changed)) => {
                self.by_age.remove(since);
                *changed
            }
            None => {
                self.bytes += row.len();
                // What happened before, nobody knows.
                if self.floor > 0 { self.now } else { 0 }
            }
        };
        self.by_age.insert(self.now, place.to_vec());
        self.dirty.insert(place.to_vec());
        self.rows.insert(place.to_vec(), (self.now, changed));
        while (self.rows.len() > WATCHED_MAX || self.bytes > WATCHED_BYTES_MAX)
            && let Some((_, oldest)) = self.by_age.pop_first()
        {
            self.bytes -= PREFIX_BYTES + oldest.len();
            self.rows.swap_remove(&oldest);
            self.dirty.insert(oldest);
        }
    }

    /// A key was written or removed.
    pub(super) fn changed(&mut self, row: &[u8]) {
        let place = place(row);
        if let Some(at) = self.rows.get_index_of(place) {
            self.rows[at].1 = self.pass();
            self.dirty.insert(place.to_vec());
        }
    }

    fn is_unchanged(&self, row: &[u8], since: u64) -> bool {
        self.rows.get(place(row)).is_some_and(|(_, changed)| *changed <= since)
    }
}

impl Machine {
    /// Watches keys: answers the moment from which on their changes count.
    pub(super) fn watch(&mut self, rows: &mut impl Rows, keys: &[Bytes]) -> Answer {
        self.check_keys(keys)?;
        for key in keys {
            let (bucket, _, row) = self.row_of(key)?;
            if self.budget.level() >= SWEPT_LEVEL {
                check_time(&self.effort)?;
                let slot = self.load(rows, bucket, row.clone(), key.len())?;
                if slot.presence == Presence::Expired {
                    self.remove(rows, slot);
                }
            }
            self.watches.watch(&row);
        }
        Ok(Reply::Integer(i64::try_from(self.watches.now).map_err(|_| DamagedRow("watches"))?))
    }

    /// Whether none of these keys has changed since the moment that stands beside it.
    pub(super) fn are_unchanged(
        &self,
        rows: &impl Rows,
        watched: &[(Bytes, u64)],
    ) -> Result<bool, Fault> {
        for (key, since) in watched {
            let (_, _, row) = self.row_of(key)?;
            if !self.watches.is_unchanged(&row, *since) || self.has_expired(rows, &row, *since)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether the time of a key has come since that moment, or that of a field, and the sweep has not.
    fn has_expired(&self, rows: &impl Rows, row: &[u8], since: u64) -> Result<bool, DamagedRow> {
        let time = self.meta.time;
        if self.budget.level() < DUE_LEVEL {
            return Ok(false);
        }
        let Some(held) = rows.look(row, Held::read).transpose()? else { return Ok(false) };
        let was_there = held.is_live(UnixMillis(since >> MOMENT_BITS));
        Ok(was_there && held.due().is_some_and(|due| due <= time))
    }

    /// All keys of a database, or of all, are about to be forgotten: those that are there change.
    pub(super) fn change_watched(&mut self, rows: &impl Rows, database: Option<u8>) {
        let level = self.budget.level();
        // Whether a row of a forgotten epoch is still there differs between replicas.
        let may_be_there = |place: &&Vec<u8>| {
            let is_living = |(bucket, epoch)| {
                self.buckets
                    .served(bucket)
                    .is_ok_and(|state| state.epoch == epoch && state.keys > 0)
            };
            level < LIVING_LEVEL || data_home(place).is_some_and(is_living)
        };
        let places = self.watches.rows.keys().filter(may_be_there);
        let mut watched = Vec::from_iter(places.map(|place| self.layout.row(place)));
        watched.sort_unstable();
        if level >= DUE_LEVEL {
            self.effort.spend(Cost::Buckets(self.watches.rows.len()));
            watched.iter().for_each(|row| self.effort.spend(Cost::Row(row.len())));
        }
        let is_in = |row: &[u8]| data_key(row).is_ok_and(|key| Some(split(key).0) == database);
        for row in watched {
            if (database.is_none() || is_in(&row)) && rows.get(&row).is_some() {
                self.watches.changed(&row);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_are_forgotten_when_there_are_too_many_or_they_are_too_long() {
        let mut watches = Watches::default();
        let row = |at: u64| u128::from(at).to_be_bytes();
        (0..=WATCHED_MAX as u64).for_each(|at| watches.watch(&row(at)));
        let is_known = |watches: &Watches, at: u64| watches.is_unchanged(&row(at), u64::MAX);
        assert!(!is_known(&watches, 0) && is_known(&watches, 1));
        for letter in 0..40 {
            watches.watch(&vec![letter; 1024 * 1024]);
        }
        assert!(watches.bytes <= WATCHED_BYTES_MAX && !is_known(&watches, WATCHED_MAX as u64));
        let bytes = watches.rows.keys().map(|place| PREFIX_BYTES + place.len());
        assert_eq!(watches.bytes, bytes.sum::<usize>());
    }
}
