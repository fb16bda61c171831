//! Reads the keys in the data directory of a node that does not run (`eraftd salvage`): from its state and what
//! is left of its log, without a majority or a cluster.
//!
//! Each replica is as it was at one entry, but not all at one moment: two may both have a bucket that was moving.
//! It is read from the one with the later epoch, so no key comes twice.

mod replay;

use super::apply::stored_life;
use super::supervision::guarded;
use crate::ids::{Bucket, ClusterId, GroupId, Index, Term};
use crate::kv::Machine;
use crate::rows::{RowGeneration, Rows, generation_prefix};
use crate::store::disk::RealDisk;
use crate::store::home::{Home, HomeIdentity};
use crate::store::state::{FjallOptions, FjallStore, OpenError, Overlay};
use crate::store::wal::{LogIdentity, Remains};
use crate::time::UnixMillis;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

/// See the module's first lines.
pub struct Salvage {
    machines: Vec<(GroupId, Machine)>,
    /// Never frozen, so nothing is written.
    rows: Overlay,
    log: Option<Remains<RealDisk>>,
    troubles: Vec<String>,
    doubts: Vec<String>,
}

impl Salvage {
    /// Opens the replicas of these groups; of all, if none is named. One that cannot be read is left out. `with_log`:
    /// what their states lack is taken from the log.
    ///
    /// # Errors
    /// In words for a person: it is no data directory, is in use, or has nothing to read.
    pub fn open(dir: &Path, groups: &[GroupId], with_log: bool) -> Result<Self, String> {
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
        let (log, doubts) = match with_log.then(|| open_log(dir)).transpose() {
            Ok(Some(log)) if log.is_torn() => {
                let what = "the log's end is torn; if damage did that, not a crash, the last writes are missing";
                (Some(log), vec![what.to_owned()])
            }
            Ok(log) => (log, Vec::new()),
            Err(why) => (None, vec![format!("the last writes may be missing: {why}")]),
        };
        let rows = Overlay::new(Arc::new(store));
        let mut salvage = Self { machines: Vec::new(), rows, log, troubles, doubts };
        let wanted = match groups {
            [] => salvage.read(|_, rows| Ok(data_groups(rows))),
            named => Ok(named.iter().copied().collect()),
        };
        for group in wanted.map_err(|why| format!("{why}; name the groups with --group"))? {
            salvage.catch_up(group);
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

    fn catch_up(&mut self, group: GroupId) {
        let Some(log) = self.log.as_ref().filter(|_| group != GroupId::CONFIG) else { return };
        if let Err(why) = replay::catch_up(group, log, &mut self.rows) {
            self.troubles.push(format!("{group}: {why}"));
        } else if log.is_damaged(group) {
            let what = "the last writes may be missing, or some be there that were never committed";
            self.doubts.push(format!("{group}: its log is damaged: {what}"));
        }
    }

    /// What is missing apart from single buckets, a sentence each.
    #[must_use]
    pub fn troubles(&self) -> &[String] {
        &self.troubles
    }

    /// What may be missing, though nothing shows that it is.
    #[must_use]
    pub fn doubts(&self) -> &[String] {
        &self.doubts
    }

    /// Each group, with its last entry, the term of that if the log tells it, and its time.
    pub fn replicas(&self) -> impl Iterator<Item = (GroupId, Index, Option<Term>, UnixMillis)> {
        self.machines.iter().map(|(group, machine)| {
            let term = self.log.as_ref().and_then(|log| log.term_at(*group, machine.applied()));
            (*group, machine.applied(), term, machine.time())
        })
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
        read: impl FnOnce(&[(GroupId, Machine)], &Overlay) -> Result<T, String>,
    ) -> Result<T, String> {
        let done = guarded(|| read(&self.machines, &self.rows));
        if let Some(error) = self.rows.take_error() {
            return Err(error.to_string());
        }
        done.map_err(|panicked| panicked.0)?
    }
}

fn open_log(dir: &Path) -> Result<Remains<RealDisk>, String> {
    let owner = HomeIdentity::of(dir).map_err(|error| error.to_string())?;
    let HomeIdentity { node, incarnation, .. } = owner.ok_or("the file `identity` is gone")?;
    let (identity, log) =
        (LogIdentity { cluster: ClusterId::default(), node, incarnation }, Home::log_in(dir));
    let opened = if log.is_dir() { Remains::open(&RealDisk, &log, &identity) } else { Ok(None) };
    let opened = opened.map_err(|error| error.to_string())?;
    opened.ok_or_else(|| format!("there is no log in {}", log.display()))
}

fn holder(machines: &[(GroupId, Machine)], bucket: Bucket) -> Option<&(GroupId, Machine)> {
    let epochs = machines.iter().filter_map(|one| Some((one.1.whole_epoch(bucket)?, one)));
    epochs.max_by_key(|(epoch, _)| *epoch).map(|(_, one)| one)
}

/// Those that have any row.
fn data_groups(rows: &Overlay) -> BTreeSet<GroupId> {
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
fn open_machine(group: GroupId, rows: &Overlay) -> Result<Option<Machine>, String> {
    let life = stored_life(group, rows)?.filter(|_| group != GroupId::CONFIG);
    let Some((life, _)) = life else { return Ok(None) };
    let machine = Machine::open_to_read(group, life, rows).map_err(|error| error.to_string())?;
    Ok(machine.filter(|machine| machine.applied() > Index(0)))
}
