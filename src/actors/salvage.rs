//! Reads the keys in the data directory of a node that does not run (`eraftd salvage`): from the state alone, so
//! without a log, a majority or a cluster.
//!
//! Each replica is as it was at one entry, but not all at one moment: two may both have a bucket that was moving.
//! It is read from the one with the later epoch, so no key comes twice.

use super::apply::stored_life;
use super::supervision::guarded;
use crate::ids::{Bucket, GroupId, Index};
use crate::kv::Machine;
use crate::rows::{RowGeneration, Rows, generation_prefix};
use crate::store::home::Home;
use crate::store::state::{FjallOptions, FjallStore, OpenError, StateStore, Viewed};
use crate::time::UnixMillis;
use std::collections::BTreeSet;
use std::path::Path;

/// See the module's first lines.
pub struct Salvage {
    machines: Vec<(GroupId, Machine)>,
    rows: Viewed,
    store: FjallStore,
    troubles: Vec<String>,
}

impl Salvage {
    /// Opens the replicas of these groups; of all, if none is named. One that cannot be read is left out.
    ///
    /// # Errors
    /// In words for a person: it is no data directory, is in use, or has nothing to read.
    pub fn open(dir: &Path, groups: &[GroupId]) -> Result<Self, String> {
        let state = Home::state_in(dir).map_err(|error| error.to_string())?;
        let store = FjallStore::open(&state, &FjallOptions::default());
        // The advice of these errors is for a node that has peers.
        let store = store.map_err(|error| match error {
            OpenError::Locked { .. } => format!("a node runs in {}; stop it first", dir.display()),
            OpenError::Damaged { dir, reason } => {
                format!("the state in {} is too damaged to be opened: {reason}", dir.display())
            }
            error @ OpenError::Io { .. } => error.to_string(),
        })?;
        let cut =
            store.journal_cut().map(|_| "the state's journal was cut where it is torn or damaged");
        let troubles = Vec::from_iter(cut.map(str::to_owned));
        let mut salvage =
            Self { machines: Vec::new(), rows: Viewed::new(store.view()), store, troubles };
        let wanted = match groups {
            [] => salvage.read(|_, rows| Ok(data_groups(rows))),
            named => Ok(named.iter().copied().collect()),
        };
        for group in wanted.map_err(|why| format!("{why}; name the groups with --group"))? {
            match salvage.read(|_, rows| open_machine(group, rows)) {
                Ok(Some(machine)) => salvage.machines.push((group, machine)),
                Ok(None) if groups.is_empty() => {}
                Ok(None) => return Err(format!("{} has no keys of {group}", dir.display())),
                Err(why) => salvage.troubles.push(format!("{group} is left out: {why}")),
            }
        }
        if salvage.machines.is_empty() {
            let why = salvage.troubles.iter().map(|why| format!("; {why}")).collect::<String>();
            return Err(format!("{} has no replica of a data group to read{why}", dir.display()));
        }
        Ok(salvage)
    }

    /// What is missing apart from single buckets, a sentence each.
    #[must_use]
    pub fn troubles(&self) -> &[String] {
        &self.troubles
    }

    /// Each group, with the last entry that its state has and the time of that.
    pub fn replicas(&self) -> impl Iterator<Item = (GroupId, Index, UnixMillis)> {
        self.machines.iter().map(|(group, machine)| (*group, machine.applied(), machine.time()))
    }

    /// The newest libraries of functions, as a dump file has them: a group without buckets may have older ones.
    pub fn libraries(&mut self) -> Vec<u8> {
        let mut newest = (0, Vec::new());
        for at in 0..self.machines.len() {
            let read = |machines: &[(GroupId, Machine)], rows: &_| {
                machines[at].1.saved_libraries(rows).map_err(|row| row.to_string())
            };
            match self.read(read) {
                Ok(found) => newest = newest.max(found),
                Err(why) => {
                    self.troubles.push(format!("the functions of {}: {why}", self.machines[at].0))
                }
            }
        }
        newest.1
    }

    /// The group from which a bucket is read, if any has it.
    #[must_use]
    pub fn group_of(&self, bucket: Bucket) -> Option<GroupId> {
        holder(&self.machines, bucket).map(|(group, _)| *group)
    }

    /// Gives `pass` the keys of a bucket as a dump file has them, in pieces, until it answers `false`; how many.
    ///
    /// # Errors
    /// When not all can be read. What `pass` has got of this bucket is of no use then.
    pub fn keys(
        &mut self,
        bucket: Bucket,
        pass: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<u64, String> {
        self.read(|machines, rows| {
            let Some((_, machine)) = holder(machines, bucket) else { return Ok(0) };
            machine.save_bucket(rows, bucket, pass).map_err(|row| row.to_string())
        })
    }

    /// A row that cannot be read seems to be missing, so nothing counts that has met one.
    fn read<T>(
        &mut self,
        read: impl FnOnce(&[(GroupId, Machine)], &Viewed) -> Result<T, String>,
    ) -> Result<T, String> {
        let done = guarded(|| read(&self.machines, &self.rows));
        if self.rows.has_failed() {
            self.rows = Viewed::new(self.store.view());
            return Err("a row cannot be read".into());
        }
        done.map_err(|panicked| panicked.0)?
    }
}

fn holder(machines: &[(GroupId, Machine)], bucket: Bucket) -> Option<&(GroupId, Machine)> {
    let epochs = machines.iter().filter_map(|one| Some((one.1.whole_epoch(bucket)?, one)));
    epochs.max_by_key(|(epoch, _)| *epoch).map(|(_, one)| one)
}

/// Those that have any row.
fn data_groups(rows: &Viewed) -> BTreeSet<GroupId> {
    let after = |group: &GroupId| {
        let (from, mut found) = (GroupId(group.0.checked_add(1)?), None);
        rows.range(&generation_prefix(from, RowGeneration(0)), &[u8::MAX; 4], &mut |key, _| {
            found = key.first_chunk().map(|bytes| GroupId(u32::from_be_bytes(*bytes)));
            false
        });
        found
    };
    std::iter::successors(after(&GroupId::CONFIG), after).collect()
}

/// Not of a replica that waits for its data: on a founder's disk it has its first buckets, without a key.
fn open_machine(group: GroupId, rows: &Viewed) -> Result<Option<Machine>, String> {
    let life = stored_life(group, rows)?.filter(|_| group != GroupId::CONFIG);
    let Some(life) = life else { return Ok(None) };
    let machine = Machine::open_to_read(group, life, rows).map_err(|error| error.to_string())?;
    Ok(machine.filter(|machine| machine.applied() > Index(0)))
}
