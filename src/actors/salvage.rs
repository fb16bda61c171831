//! Reads the keys in the data directory of a node that does not run (`eraftd salvage`): from the state alone, so
//! without a log, a majority or a cluster.
//!
//! Each replica is as it was at one entry, but not all at one moment: two may both have a bucket that was moving.
//! It is read from the one with the later epoch, so no key comes twice.

use super::apply::stored_lives;
use super::supervision::guarded;
use crate::ids::{Bucket, GroupId, Index};
use crate::kv::Machine;
use crate::store::home::Home;
use crate::store::state::{FjallOptions, FjallStore, OpenError, StateStore, Viewed};
use crate::time::UnixMillis;
use std::path::Path;

/// See the module's first lines.
pub struct Salvage {
    machines: Vec<(GroupId, Machine)>,
    rows: Viewed,
    store: FjallStore,
}

impl Salvage {
    /// Opens the replicas of these groups; of all, if none is named. One that cannot be read is left out, and the
    /// log says so.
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
        let mut salvage = Self { machines: Vec::new(), rows: Viewed::new(store.view()), store };
        let lives = salvage.read(|_, rows| stored_lives(rows))?;
        let is_wanted = |group| groups.is_empty() || groups.contains(&group);
        for (group, life) in lives {
            if group == GroupId::CONFIG || !is_wanted(group) {
                continue;
            }
            let open = |_: &_, rows: &_| {
                Machine::open_to_read(group, life, rows).map_err(|error| error.to_string())
            };
            match salvage.read(open) {
                Ok(machine) => salvage.machines.extend(machine.map(|machine| (group, machine))),
                Err(why) => tracing::error!(%group, "the replica is left out: {why}"),
            }
        }
        let is_there = |group| salvage.machines.iter().any(|(known, _)| *known == group);
        match groups.iter().find(|group| !is_there(**group)) {
            Some(group) => Err(format!("{} has no keys of {group} to read", dir.display())),
            None if salvage.machines.is_empty() => {
                Err(format!("{} has no replica of a data group to read", dir.display()))
            }
            None => Ok(salvage),
        }
    }

    /// Each group, with the last entry that its state has and the time of that.
    pub fn replicas(&self) -> impl Iterator<Item = (GroupId, Index, UnixMillis)> {
        self.machines.iter().map(|(group, machine)| (*group, machine.applied(), machine.time()))
    }

    /// The libraries of functions, as a dump file has them. Every group has all.
    ///
    /// # Errors
    /// When they cannot be read.
    pub fn libraries(&mut self) -> Result<Vec<u8>, String> {
        self.read(|machines, rows| {
            let newest = machines.iter().map(|(_, machine)| machine).max_by_key(|it| it.time());
            let written = newest.map(|machine| machine.saved_libraries(rows)).transpose();
            written.map(Option::unwrap_or_default).map_err(|row| row.to_string())
        })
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
