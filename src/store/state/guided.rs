//! The tables of an edition, each with its [`Guide`] as far as there is room: first the upper ones, which every
//! look-up passes. Until its guide is read, a table is read by way of the block cache.

use super::bloom::sift;
use super::files::Files;
use super::guide::{Guide, Sought, blocks};
use super::key::{Head, head_of, is_before};
use super::shadow::Sorted;
use lsm_tree::table::BlockHandle;
use lsm_tree::{InternalValue, SeqNo, Table};
use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

/// Runs of tables, newest first.
pub(super) struct GuidedRuns {
    runs: Vec<Vec<Guided>>,
    files: Files,
    /// What their guides may take. An earlier edition that is still read keeps those of its own tables besides.
    bytes_max: u64,
}

/// What guides tell of many keys.
pub(super) struct Whereabouts<'a> {
    /// No table has anything of these.
    pub(super) nowhere: Vec<&'a [u8]>,
    /// With the first block that may have it.
    pub(super) in_blocks: Vec<(Sought<'a>, &'a Table, BlockHandle)>,
}

struct Guided {
    table: Table,
    /// Of its first key and of its last.
    heads: [Head; 2],
    /// The room for its guide, which editions share. `None` in there: it could not be read.
    room: Option<Arc<OnceLock<Option<Guide>>>>,
}

impl Guided {
    fn guide(&self) -> Option<&Guide> {
        self.room.as_ref()?.get()?.as_ref()
    }
}

impl Borrow<Table> for Guided {
    fn borrow(&self) -> &Table {
        &self.table
    }
}

impl GuidedRuns {
    /// Without any table.
    pub(super) fn new(files: Files, bytes_max: u64) -> Self {
        Self { runs: Vec::new(), files, bytes_max }
    }

    /// These tables, with the guides that are known here.
    pub(super) fn renewed(&self, runs: impl Iterator<Item = Sorted>) -> Self {
        let known: BTreeMap<_, _> =
            self.all().filter_map(|one| Some((one.table.id(), one.room.as_ref()?))).collect();
        let mut bytes = 0;
        let mut guided = |table: Table| {
            bytes += Guide::bytes(&table);
            let room = || known.get(&table.id()).map_or_else(Arc::default, |room| Arc::clone(room));
            let keys = &table.metadata.key_range;
            let heads = [keys.min(), keys.max()].map(|key| head_of(key));
            Guided { room: (bytes <= self.bytes_max).then(room), heads, table }
        };
        let runs = runs.map(|run| run.into_iter().map(&mut guided).collect()).collect();
        Self { runs, files: self.files.clone(), bytes_max: self.bytes_max }
    }

    pub(super) fn files(&self) -> &Files {
        &self.files
    }

    pub(super) fn tables(&self) -> impl Iterator<Item = &Table> {
        self.all().map(|one| &one.table)
    }

    #[cfg(test)]
    pub(super) fn guides(&self) -> usize {
        self.all().filter_map(Guided::guide).count()
    }

    /// Reads one guide for which there is room; false if none is missing.
    pub(super) fn read_guide(&self) -> bool {
        let mut rooms = self.all().filter_map(|one| Some((&one.table, one.room.as_ref()?)));
        let Some((table, room)) = rooms.find(|(_, room)| room.get().is_none()) else {
            return false;
        };
        let guide = Guide::read(table, &self.files).inspect_err(|error| {
            let table = table.path.display();
            tracing::warn!(%error, %table, "state store: an index cannot be kept in memory");
        });
        let _ = room.set(guide.ok());
        true
    }

    /// What the first table that has a key with this [hash](super::key::hash) says of it.
    pub(super) fn find(&self, key: &[u8], hash: u64) -> lsm_tree::Result<Option<InternalValue>> {
        let said = covering(&self.runs, key).map(|one| match one.guide() {
            Some(guide) => guide.find(&one.table, &self.files, key, hash),
            None => one.table.get(key, SeqNo::MAX, hash),
        });
        said.filter_map(Result::transpose).next().transpose()
    }

    /// Takes all keys through one run after the other. Reads nothing from the disk, and leaves out what it cannot tell.
    pub(super) fn locate<'a>(&'a self, sought: Vec<Sought<'a>>) -> Whereabouts<'a> {
        let mut left = Vec::from_iter(sought.into_iter().map(Some));
        let (mut asked, mut met) = (Vec::with_capacity(left.len()), Vec::new());
        for run in &self.runs {
            for (place, sought) in left.iter_mut().enumerate() {
                let Some(Sought { head, hash, is_in_doubt, .. }) = sought else { continue };
                let at = run.partition_point(|one| is_before(&one.heads[1], head));
                let Some(one) = run.get(at).filter(|one| !is_before(head, &one.heads[0])) else {
                    continue;
                };
                // Keys with this head may go on in the next table.
                *is_in_doubt |= !is_before(head, &one.heads[1]);
                match one.guide().and_then(|guide| Some((guide, guide.filter(head)?))) {
                    Some((guide, filter)) => {
                        asked.push((filter.ask(*hash), (place, &one.table, guide)))
                    }
                    None => *is_in_doubt = true,
                }
            }
            sift(&mut asked);
            for (_, (place, table, guide)) in asked.drain(..) {
                met.extend(left[place].take().map(|sought| (sought, table, guide)));
            }
        }
        let places = blocks(met.iter().map(|(sought, _, guide)| (*guide, sought.head)));
        let in_blocks = met
            .iter()
            .zip(places)
            .filter_map(|((sought, table, _), place)| Some((*sought, *table, place?)));
        let nowhere = left.iter().flatten().filter(|it| !it.is_in_doubt).map(|it| it.key);
        Whereabouts { nowhere: nowhere.collect(), in_blocks: in_blocks.collect() }
    }

    /// False if no table has anything of this key. Reads nothing from the disk.
    pub(super) fn may_have(&self, key: &[u8], hash: u64) -> bool {
        covering(&self.runs, key).any(|one| one.guide().is_none_or(|it| it.may_have(key, hash)))
    }

    /// So many rows of a table that stand for equal parts of its bytes; `None` if it has no guide.
    pub(super) fn samples(
        &self,
        table: &Table,
        parts: u64,
    ) -> Option<lsm_tree::Result<Vec<InternalValue>>> {
        let guide = self.all().find(|one| one.table.id() == table.id())?.guide()?;
        let samples = (0..parts).map(|part| guide.sample(table, &self.files, (part, parts)));
        Some(samples.filter_map(Result::transpose).collect())
    }

    /// Lets the kernel begin to read the block in which this key probably is.
    pub(super) fn announce(&self, key: &[u8], hash: u64) {
        let mut tables = covering(&self.runs, key);
        let found = tables.find_map(|one| Some((&one.table, one.guide()?.guess(key, hash)?)));
        found.into_iter().for_each(|(table, place)| self.files.announce(table, place));
    }

    fn all(&self) -> impl Iterator<Item = &Guided> {
        self.runs.iter().flatten()
    }
}

/// Of each run the table between whose first and last key this one lies.
pub(super) fn covering<'a, T: Borrow<Table>>(
    runs: &'a [Vec<T>],
    key: &'a [u8],
) -> impl Iterator<Item = &'a T> {
    runs.iter().filter_map(move |sorted| {
        let at = sorted.partition_point(|one| one.borrow().metadata.key_range.max().as_ref() < key);
        sorted.get(at).filter(|one| (*one).borrow().metadata.key_range.min().as_ref() <= key)
    })
}
