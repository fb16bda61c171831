//! Databases 1 to 15: how many keys each has, and what is done with all of them. The keys themselves are
//! ordinary ones (see [`crate::database`]).

use super::fault::{Answer, DamagedRow, OpenError};
use super::layout::{Layout, data_key};
use super::marks::What;
use super::state::Machine;
use super::whole::count_reply;
use crate::codec;
use crate::database::{self, DATABASES};
use crate::effort::Cost;
use crate::ids::Bucket;
use crate::rows::Rows;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

const NAME: &[u8] = b"databases";

/// Keys of each bucket by their database, but for database 0.
#[derive(Debug, Default)]
pub(super) struct Databases {
    buckets: BTreeMap<Bucket, BTreeMap<u8, u64>>,
    dirty: BTreeSet<Bucket>,
}

impl Databases {
    pub(super) fn open(layout: Layout, rows: &impl Rows) -> Result<Self, OpenError> {
        let (mut databases, mut trouble) = (Self::default(), None);
        let (from, to) = layout.meta_range(NAME);
        rows.range(&from, &to, &mut |row, value| {
            let bucket = row.get(from.len()..).and_then(|bucket| bucket.try_into().ok());
            trouble = match bucket.map(u16::from_be_bytes) {
                Some(bucket) => databases.read(Bucket(bucket), value).err(),
                None => Some(DamagedRow("databases").into()),
            };
            trouble.is_none()
        });
        trouble.map_or(Ok(databases), Err)
    }

    fn read(&mut self, bucket: Bucket, value: &[u8]) -> Result<(), OpenError> {
        let counts =
            codec::decode(value).map_err(|error| OpenError::Row { row: "databases", error })?;
        self.buckets.insert(bucket, counts);
        Ok(())
    }

    /// It is as it was when it was written last.
    pub(super) fn revert(&mut self, layout: Layout, rows: &impl Rows) -> Result<(), OpenError> {
        for bucket in std::mem::take(&mut self.dirty) {
            self.buckets.remove(&bucket);
            if let Some(value) = rows.get(&layout.meta(NAME, &bucket.0.to_be_bytes())) {
                self.read(bucket, &value)?;
            }
        }
        Ok(())
    }

    /// Writes the rows that changed.
    pub(super) fn flush(&mut self, layout: Layout, rows: &mut impl Rows) {
        for bucket in std::mem::take(&mut self.dirty) {
            let row = layout.meta(NAME, &bucket.0.to_be_bytes());
            match self.buckets.get(&bucket) {
                Some(counts) => rows.put(row, Bytes::from(codec::encode(counts))),
                None => rows.delete(row),
            }
        }
    }

    /// A key came, went or changed.
    pub(super) fn count(&mut self, bucket: Bucket, data_row: &[u8], before: bool, after: bool) {
        let database = data_key(data_row).map_or(0, |key| database::split(key).0);
        if database == 0 || before == after {
            return;
        }
        let counts = self.buckets.entry(bucket).or_default();
        let count = counts.entry(database).or_default();
        *count = (*count + u64::from(after)).saturating_sub(u64::from(before));
        if *count == 0 {
            counts.remove(&database);
        }
        if counts.is_empty() {
            self.buckets.remove(&bucket);
        }
        self.dirty.insert(bucket);
    }

    /// The bucket's keys are forgotten.
    pub(super) fn forget(&mut self, bucket: Bucket) {
        if self.buckets.remove(&bucket).is_some() {
            self.dirty.insert(bucket);
        }
    }

    /// How many buckets have keys of these databases.
    pub(super) fn count_buckets(&self) -> usize {
        self.buckets.len()
    }

    fn has(&self, bucket: Bucket) -> u64 {
        self.buckets.get(&bucket).map_or(0, |counts| counts.values().sum())
    }
}

impl Machine {
    /// How many keys of a database a bucket has.
    pub(super) fn keys_of(&self, bucket: Bucket, database: u8) -> u64 {
        let all = self.buckets.get(bucket).filter(|state| state.ownership.is_served());
        let all = all.map_or(0, |state| state.keys);
        match (database, self.databases.buckets.get(&bucket)) {
            (0, _) => all.saturating_sub(self.databases.has(bucket)),
            (_, Some(counts)) if all > 0 => counts.get(&database).copied().unwrap_or(0),
            _ => 0,
        }
    }

    /// How many keys each database has.
    pub(super) fn db_sizes(&self) -> Vec<u64> {
        let mut sizes = vec![0; usize::from(DATABASES)];
        self.effort.spend(Cost::Buckets(self.databases.count_buckets()));
        for (bucket, counts) in &self.databases.buckets {
            let state = self.buckets.get(*bucket);
            if state.is_some_and(|state| state.ownership.is_served() && state.keys > 0) {
                for (database, count) in counts.range(1..DATABASES) {
                    sizes[usize::from(*database)] += count;
                }
            }
        }
        sizes[0] = self.buckets.keys().saturating_sub(sizes.iter().sum());
        sizes
    }

    /// Forgets keys of a database, about so many at most where whole buckets cannot be forgotten; answers as
    /// [`Machine::forget_all_keys`], or how many it has forgotten if there are some left.
    pub(super) fn forget_database(
        &mut self,
        rows: &mut impl Rows,
        database: u8,
        most: usize,
    ) -> Answer {
        let sizes = self.db_sizes();
        if sizes.iter().sum::<u64>() == sizes[usize::from(database)] {
            return self.forget_all_keys(rows);
        }
        self.change_watched(rows, Some(database));
        self.bells.all_changed();
        self.notes.flushed();
        self.effort.spend(Cost::Buckets(2 * usize::from(crate::limits::BUCKETS)));
        let mut removed = 0;
        for bucket in (0..crate::limits::BUCKETS).map(Bucket) {
            let count = self.keys_of(bucket, database);
            let Some(state) = self.buckets.get(bucket).filter(|_| count > 0) else { continue };
            if count == state.keys {
                if self.buckets.forget(bucket) {
                    self.mark(rows, bucket, What::Emptied);
                }
                self.databases.forget(bucket);
                continue;
            }
            let mut keys = Vec::new();
            self.walk(rows, (bucket, state), 0, |_, key, _| {
                if database::split(key).0 == database {
                    keys.push(Bytes::copy_from_slice(key));
                }
                let is_enough = removed + keys.len() >= most;
                if is_enough { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
            removed += keys.len();
            for key in keys {
                let slot = self.find(rows, &key)?;
                self.remove(rows, slot);
            }
            if removed >= most {
                return Ok(count_reply(removed as u64));
            }
        }
        self.served_ranges()
    }
}
