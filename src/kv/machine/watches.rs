//! Keys that clients watch until their EXEC: whether one has changed since. Part of the replicated state, so
//! that all replicas judge alike, also after a restart.
//!
//! Who is watched for longest is forgotten when there are too many, and a bucket that moves takes none
//! along: what is not known counts as changed, and the client tries again.

use super::fault::{Answer, DamagedRow, Fault, OpenError};
use super::layout::{Layout, data_key};
use super::state::Machine;
use crate::codec;
use crate::database::split;
use crate::kv::reply::Reply;
use crate::rows::Rows;
use crate::time::UnixMillis;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

const NAME: &[u8] = b"watch";
/// Keys that are watched at a time, and bytes of their rows' names.
const WATCHED_MAX: usize = 100_000;
const WATCHED_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Moments within a millisecond.
const MOMENT_BITS: u32 = 16;
/// From this feature level on a flush changes no watch of a forgotten row.
const LIVING_LEVEL: u32 = 12;

/// See the module's first lines. Moments are counted: each watch and each change is a later one.
#[derive(Debug, Default)]
pub(super) struct Watches {
    now: u64,
    /// The next moment is not earlier: where a key moves, later moments are greater ones as well. 0 in entries of
    /// older clusters, in which a key that is watched for the first time counts as never changed.
    floor: u64,
    /// By data row: since when it is watched, and when it changed last.
    rows: BTreeMap<Vec<u8>, (u64, u64)>,
    by_age: BTreeMap<u64, Vec<u8>>,
    /// Of all names.
    bytes: usize,
    dirty: BTreeSet<Vec<u8>>,
}

impl Watches {
    pub(super) fn open(layout: Layout, rows: &impl Rows) -> Result<Self, OpenError> {
        let (mut watches, mut trouble) = (Self::default(), None);
        let (from, to) = layout.meta_range(NAME);
        rows.range(&from, &to, &mut |row, value| {
            match codec::decode::<(u64, u64)>(value) {
                Ok((since, changed)) => {
                    let row = row[from.len()..].to_vec();
                    watches.now = watches.now.max(since).max(changed);
                    watches.bytes += row.len();
                    watches.by_age.insert(since, row.clone());
                    watches.rows.insert(row, (since, changed));
                }
                Err(error) => trouble = Some(OpenError::Row { row: "watch", error }),
            }
            trouble.is_none()
        });
        trouble.map_or(Ok(watches), Err)
    }

    /// Writes the rows that changed.
    pub(super) fn flush(&mut self, layout: Layout, rows: &mut impl Rows) {
        for row in std::mem::take(&mut self.dirty) {
            let name = layout.meta(NAME, &row);
            match self.rows.get(&row) {
                Some(moments) => rows.put(name, Bytes::from(codec::encode(moments))),
                None => rows.delete(name),
            }
        }
    }

    /// An entry begins.
    pub(super) fn begin(&mut self, time: UnixMillis, level: u32) {
        self.floor = if level >= 4 { time.0 << MOMENT_BITS } else { 0 };
    }

    fn pass(&mut self) -> u64 {
        self.now = (self.now + 1).max(self.floor);
        self.now
    }

    fn watch(&mut self, row: Vec<u8>) {
        self.pass();
        let changed = match self.rows.get(&row) {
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
        self.by_age.insert(self.now, row.clone());
        self.dirty.insert(row.clone());
        self.rows.insert(row, (self.now, changed));
        while (self.rows.len() > WATCHED_MAX || self.bytes > WATCHED_BYTES_MAX)
            && let Some((_, oldest)) = self.by_age.pop_first()
        {
            self.bytes -= oldest.len();
            self.rows.remove(&oldest);
            self.dirty.insert(oldest);
        }
    }

    /// A key was written or removed.
    pub(super) fn changed(&mut self, row: &[u8]) {
        if self.rows.is_empty() {
            return;
        }
        if self.rows.contains_key(row) {
            let now = self.pass();
            self.rows.entry(row.to_vec()).and_modify(|(_, changed)| *changed = now);
            self.dirty.insert(row.to_vec());
        }
    }

    fn is_unchanged(&self, row: &[u8], since: u64) -> bool {
        self.rows.get(row).is_some_and(|(_, changed)| *changed <= since)
    }

    /// All rows that are watched.
    pub(super) fn all(&self) -> Vec<Vec<u8>> {
        self.rows.keys().cloned().collect()
    }
}

impl Machine {
    /// Watches keys: answers the moment from which on their changes count.
    pub(super) fn watch(&mut self, keys: &[Bytes]) -> Answer {
        self.check_keys(keys)?;
        for key in keys {
            let (_, _, row) = self.row_of(key)?;
            self.watches.watch(row);
        }
        Ok(Reply::Integer(i64::try_from(self.watches.now).map_err(|_| DamagedRow("watches"))?))
    }

    /// Whether none of these keys has changed since the moment that stands beside it.
    pub(super) fn are_unchanged(&self, watched: &[(Bytes, u64)]) -> Result<bool, Fault> {
        for (key, since) in watched {
            let (_, _, row) = self.row_of(key)?;
            if !self.watches.is_unchanged(&row, *since) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// All keys of a database, or of all, are about to be forgotten: those that are there change.
    pub(super) fn change_watched(&mut self, rows: &impl Rows, database: Option<u8>) {
        let is_in = |row: &[u8]| data_key(row).is_ok_and(|key| Some(split(key).0) == database);
        for row in self.watches.all() {
            // Whether a row of a forgotten epoch is still there differs between replicas.
            let living = data_key(&row).ok().and_then(|key| self.row_of(key).ok());
            let is_living = living.is_some_and(|(_, _, living)| living == row);
            let counts = is_living || self.budget.level() < LIVING_LEVEL;
            if counts && (database.is_none() || is_in(&row)) && rows.get(&row).is_some() {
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
        for at in 0..=WATCHED_MAX as u64 {
            watches.watch(at.to_be_bytes().to_vec());
        }
        let is_known =
            |watches: &Watches, at: u64| watches.is_unchanged(&at.to_be_bytes(), u64::MAX);
        assert!(!is_known(&watches, 0) && is_known(&watches, 1));
        for letter in 0..40 {
            watches.watch(vec![letter; 1024 * 1024]);
        }
        assert!(watches.bytes <= WATCHED_BYTES_MAX && !is_known(&watches, WATCHED_MAX as u64));
        assert_eq!(watches.bytes, watches.all().iter().map(Vec::len).sum::<usize>());
    }
}
