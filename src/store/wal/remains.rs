//! A log that is only read, for salvage. Entries behind a damaged place can be had too.

use super::error::{OpenError, ReadError};
use super::index::Shared;
use super::reader::LogReader;
use super::replay::replay;
use super::survey::{Survey, survey};
use super::write::{Damage, LogIdentity};
use crate::ids::{GroupId, Index, Term};
use crate::limits::APPLY_BYTES_MAX;
use crate::raft::Entry;
use crate::store::disk::Disk;
use std::path::Path;
use std::sync::Arc;

/// See the module's first line.
#[derive(Debug)]
pub struct Remains<D: Disk> {
    shared: Arc<Shared<D::File>>,
    damage: Damage,
    is_torn: bool,
}

impl<D: Disk> Remains<D> {
    /// What the files in `dir` have; `None` if they are no log.
    ///
    /// # Errors
    /// It cannot be read, or it is somebody else's.
    pub fn open(disk: &D, dir: &Path, identity: &LogIdentity) -> Result<Option<Self>, OpenError> {
        let Survey { mut segments, damaged, .. } = survey(disk, dir, identity)?;
        if segments.is_empty() {
            return Ok(None);
        }
        let replay = replay(&mut segments, damaged);
        let mut replay = replay.map_err(|error| OpenError::Io { path: dir.to_owned(), error })?;
        replay.take_tail();
        let (damage, is_torn) = (replay.index.damage(), replay.torn_tail_bytes > 0);
        Ok(Some(Self {
            shared: Arc::new(Shared::new(replay.index, replay.chain)),
            damage,
            is_torn,
        }))
    }

    /// Whether its last batch is left out: that was never synced, or was damaged since, and nothing tells which.
    #[must_use]
    pub fn is_torn(&self) -> bool {
        self.is_torn
    }

    /// Whether something of this group may be lost.
    #[must_use]
    pub fn is_damaged(&self, group: GroupId) -> bool {
        match &self.damage {
            Damage::None => false,
            Damage::Groups(groups) => groups.contains(&group),
            Damage::All => true,
        }
    }

    /// The entry before a group's first, and its last. Some between them may be lost.
    #[must_use]
    pub fn span(&self, group: GroupId) -> Option<(Index, Index)> {
        self.shared.look().index.groups.get(&group).map(|log| (log.base.index, log.last()))
    }

    /// The term of an entry, if the log tells it.
    #[must_use]
    pub fn term_at(&self, group: GroupId, index: Index) -> Option<Term> {
        let contents = self.shared.look();
        let log = contents.index.groups.get(&group)?;
        let extent = log.extents.iter().find(|it| (it.first..=it.last).contains(&index));
        extent.map(|it| it.term).or((log.base.index == index).then_some(log.base.term))
    }

    /// Some entries from `from` on; those that are lost are left out.
    ///
    /// # Errors
    /// As [`LogReader::read`].
    pub fn read(&self, group: GroupId, from: Index) -> Result<Vec<Entry>, ReadError> {
        LogReader::<D>::new(Arc::clone(&self.shared)).read(group, from, APPLY_BYTES_MAX)
    }
}
