//! The tables of fjall's tree, and what can be done with them besides ordinary compaction.
//!
//! A deleted row takes its room until its tombstone has sunk to the last level, which a few
//! tombstones above large values never do. So those tables of the last level that are mostly dead
//! are rewritten by themselves, a few at a time, each without the rows that something newer above
//! has replaced ([`Shadow`]). That needs no more room than what is alive in them.
//!
//! lsm-tree 3.1.14 lets nobody outside choose the tables of a compaction: the arguments of
//! `CompactionStrategy::choose` have no public names. But its leveled strategy, told that every
//! level is too large, merges the second last level with those tables of the last one that it
//! overlaps. So the second last level, the *lane*, is emptied by moving whole levels up, and gets
//! one table, the *marker*: tombstones of keys that no row can have, which reach from the first
//! table to the last one. Whatever a crash leaves of this is an ordinary tree, at most with a
//! marker in it, which hides nothing and goes when it is merged.
//!
//! Only the thread that compacts may call what changes tables: nobody else merges any.

use super::edition::Editions;
use super::filter::with_shadow;
use super::guided::covering;
use super::key::hash;
use super::options::{FjallOptions, LEVEL0_TABLES};
use super::shadow::{Shadow, Sorted};
use super::store::Forgotten;
use crate::limits::{self, TABLE_BYTES};
use ::fjall::{AbstractTree, Keyspace, compaction::Leveled};
use lsm_tree::compaction::{CompactionStrategy, MoveDown, PullDown};
use lsm_tree::{InternalValue, SeqNo, Table, TableId, UserKey};
use std::cell::Cell;
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::ops::Range;
use std::sync::Arc;

/// The tree has seven levels.
const LAST: u8 = 6;
/// The level above the last one.
const LANE: u8 = LAST - 1;
/// The most that one step of ordinary compaction merges below level 0, usually: a table and what
/// it overlaps in the next level, which is ten times as large.
const STEP_BYTES: u64 = 11 * TABLE_BYTES;
/// Rows looked at in a table to find out how much of it is dead.
const SAMPLES: u64 = 16;
/// What is longer than the key of any row: the prefix of a row, its hash, and the largest key.
const NO_KEY_BYTES: usize = limits::KEY_BYTES_MAX + 64;

/// How much of something is dead, bytes on disk. An estimate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Share {
    pub dead: u64,
    pub all: u64,
}

impl Share {
    pub(super) fn living(self) -> u64 {
        self.all - self.dead
    }
}

impl std::iter::Sum for Share {
    fn sum<I: Iterator<Item = Self>>(shares: I) -> Self {
        shares.fold(Self::default(), |sum, share| Self {
            dead: sum.dead + share.dead,
            all: sum.all + share.all,
        })
    }
}

/// What a look at all tables has found.
#[derive(Debug, Default)]
pub(super) struct Survey {
    /// The tables of the last level.
    pub last: Vec<(TableId, Share)>,
    /// All levels above.
    pub upper: Share,
    /// Their tables.
    pub upper_tables: usize,
}

impl Survey {
    pub(super) fn all(&self) -> Share {
        self.last.iter().map(|(_, share)| *share).chain([self.upper]).sum()
    }
}

/// Whether one of these has the key, whatever it says of it.
fn has(runs: &[Sorted], key: &[u8]) -> lsm_tree::Result<bool> {
    let said = covering(runs, key).map(|table| table.get(key, SeqNo::MAX, hash(key)));
    Ok(said.filter_map(Result::transpose).next().transpose()?.is_some())
}

/// See the module's first lines.
pub(super) struct Tables {
    rows: Keyspace,
    editions: Arc<Editions>,
    forgotten: Forgotten,
    /// How large tables become.
    table_bytes: u64,
    /// Level 0 is worth merging with so many bytes, or runs.
    level0_worth: (u64, usize),
    /// The first number that a compaction gave to its tables before it failed.
    orphans: Cell<Option<TableId>>,
}

impl Tables {
    pub(super) fn new(rows: Keyspace, editions: Arc<Editions>, options: &FjallOptions) -> Self {
        Self {
            rows,
            editions,
            forgotten: Arc::clone(&options.forgotten),
            table_bytes: options.table_bytes,
            level0_worth: (2 * options.memtable_bytes, options.level0_runs_max / 2),
            orphans: Cell::new(None),
        }
    }

    pub(super) fn keyspace(&self) -> Keyspace {
        self.rows.clone()
    }

    /// Bytes of all tables.
    pub(super) fn bytes(&self) -> u64 {
        self.rows.disk_space()
    }

    /// Memtables that are being flushed.
    pub(super) fn is_flushing(&self) -> bool {
        self.rows.sealed_memtable_count() > 0
    }

    /// Sorted runs in level 0.
    pub(super) fn level0_runs(&self) -> usize {
        self.rows.tree.l0_run_count()
    }

    /// Free bytes on the disk.
    pub(super) fn free_bytes(&self) -> u64 {
        crate::store::home::free_bytes(&self.rows.tree.tree_config().path)
    }

    /// The number that the next table gets.
    fn next_id(&self) -> TableId {
        self.rows.tree.next_table_id()
    }

    /// What a step of ordinary compaction may write before it has removed anything, at most: all of
    /// level 0 and what is below, or a table of another level and what it overlaps.
    pub(super) fn step_bytes(&self) -> u64 {
        let levels = self.levels();
        let below = levels[1..].iter().copied().filter(|bytes| *bytes > 0).collect::<Vec<_>>();
        let first = levels[0] + below.first().copied().unwrap_or(0);
        let others = below.windows(2).map(|pair| {
            let overlapped = u128::from(TABLE_BYTES) * u128::from(pair[1]) / u128::from(pair[0]);
            // A table may overlap more than its part.
            STEP_BYTES
                .min(TABLE_BYTES.saturating_add(overlapped.try_into().unwrap_or(STEP_BYTES) * 2))
        });
        let level0 = if levels[0] > 0 { first } else { 0 };
        others.chain([level0]).max().unwrap_or(0)
    }

    /// Reads the guide to one table; false if none is missing.
    pub(super) fn read_guide(&self) -> bool {
        self.editions.newest().runs.read_guide()
    }

    /// One step of ordinary compaction; false if there was nothing to do.
    pub(super) fn compact(&self) -> lsm_tree::Result<bool> {
        // Small runs wait for more: each merge rewrites all of the next level.
        let (runs, (bytes_min, runs_min)) = (self.level0_runs(), self.level0_worth);
        let waits = (LEVEL0_TABLES..runs_min).contains(&runs) && self.levels()[0] < bytes_min;
        if waits {
            return Ok(false);
        }
        // The strategy tries only the level that is most overgrown, and there only tables that lie within 50 of its own
        // size in the next (`pick_minimal_compaction`). Larger ones may never do: those of `sort_level0`, or of a node
        // that had more memory. Told of larger tables, it takes them, or turns to level 0.
        let mut table_bytes = self.table_bytes;
        while !self.changes(self.leveled().with_table_target_size(table_bytes))? {
            if runs < LEVEL0_TABLES || table_bytes > self.bytes() {
                return Ok(false);
            }
            table_bytes *= 2;
        }
        Ok(true)
    }

    /// One step of merging everything into the last level; false if nothing is left to merge.
    pub(super) fn sink(&self) -> lsm_tree::Result<bool> {
        self.changes(self.every_level_is_too_large())
    }

    /// Rewrites everything.
    pub(super) fn compact_whole(&self) -> lsm_tree::Result<()> {
        let tree = &self.rows.tree;
        self.watched(|| tree.major_compact(self.table_bytes, self.editions.bound()))
    }

    /// Merges level 0 though ordinary compaction has no room, so that writes do not wait.
    pub(super) fn relieve_level0(&self, room: u64) -> lsm_tree::Result<()> {
        let levels = self.levels();
        if levels[0] <= room && room < levels[0] + levels[1] {
            // A level of its own is needed, even if that takes the lane.
            let empty = (2..=LANE).find(|level| levels[usize::from(*level)] == 0);
            for level in empty.into_iter().flat_map(|empty| (1..empty).rev()) {
                self.apply(MoveDown(level, level + 1), 0)?;
            }
        }
        self.sort_level0(room)
    }

    /// Merges level 0 if that fits: into the next level while that is small, else into one of its
    /// own above. Leaves the lane alone.
    fn sort_level0(&self, room: u64) -> lsm_tree::Result<()> {
        let levels = self.levels();
        let next = (1..LANE).find(|level| levels[usize::from(*level)] > 0).unwrap_or(LANE);
        let bytes = levels[usize::from(next)];
        let is_small = next < LANE && bytes <= 4 * TABLE_BYTES && levels[0] + bytes <= room;
        let to = if is_small || next == 1 { next } else { next - 1 };
        if levels[0] > 0 && self.fit([0, to], room)? {
            self.apply(PullDown(0, to), self.editions.bound())?;
        }
        Ok(())
    }

    /// Whether there is room for what is left of two levels when they are merged. An estimate.
    fn fit(&self, both: [u8; 2], room: u64) -> lsm_tree::Result<bool> {
        let levels = self.levels();
        if both.iter().map(|level| levels[usize::from(*level)]).sum::<u64>() <= room {
            return Ok(true);
        }
        let version = self.rows.tree.current_version();
        let both = both.iter().filter_map(|level| version.level(usize::from(*level)));
        let runs: Vec<Sorted> =
            both.flat_map(|level| level.iter()).map(|run| run.iter().cloned().collect()).collect();
        let mut living = 0;
        for (at, run) in runs.iter().enumerate() {
            for table in run {
                // Tombstones are left out, or deletes would keep their own room from coming back.
                living += self.look_into(table, &runs[..at], &[])?.living();
            }
        }
        Ok(living <= room)
    }

    /// Rewrites these neighbours of the last level without what is dead. False if newer tables came
    /// in between, or have no room to be merged first: then it is to be tried again.
    pub(super) fn rewrite(&self, ids: &[TableId], room: u64) -> lsm_tree::Result<bool> {
        self.clear_lane(room)?;
        self.sort_level0(room)?;
        // Nothing is flushed from here on, so no table comes or moves but by what is done here.
        let flush_lock = self.rows.tree.get_flush_lock();
        let levels = self.levels();
        if levels[0] > 0 || levels[usize::from(LANE)] > 0 {
            return Ok(false);
        }
        let (above, last) = self.runs();
        let Some(chosen) = neighbours(&last, ids) else { return Ok(true) };
        let chosen = &last[chosen];
        let marker = marker(chosen).into_iter().map(|key| Ok(InternalValue::new_tombstone(key, 0)));
        let Some((marker, _)) = self.rows.tree.flush_to_tables(marker)? else { return Ok(true) };
        self.rows.tree.register_tables(&marker, None, None, &[], 0)?;
        self.apply(MoveDown(0, LANE), 0)?;
        let (min, max) = (first_key(&chosen[0]), last_key(&chosen[chosen.len() - 1]));
        let shadow = Shadow::between(above, min, max);
        let merged = with_shadow(shadow, || {
            self.apply(self.every_level_is_too_large(), self.editions.bound())
        });
        if merged.is_err() {
            // The marker would be in the way. In level 0 it is merged with what comes next.
            self.apply(MoveDown(LANE, 0), 0)?;
        }
        drop(flush_lock);
        merged?;
        Ok(true)
    }

    /// The tables of the last level, in the order of their keys.
    pub(super) fn last_level(&self) -> Vec<TableId> {
        self.runs().1.iter().map(|table| table.id()).collect()
    }

    /// Looks at a few rows of each table.
    pub(super) fn survey(&self) -> lsm_tree::Result<Survey> {
        let mut survey = Survey::default();
        let (mut runs, last) = self.runs();
        let upper = runs.len();
        runs.push(last);
        for (at, run) in runs.iter().enumerate() {
            for table in run {
                let share = self.look_into(table, &runs[..at], &runs[at + 1..])?;
                if at == upper {
                    survey.last.push((table.id(), share));
                } else {
                    survey.upper = [survey.upper, share].into_iter().sum();
                    survey.upper_tables += 1;
                }
            }
        }
        Ok(survey)
    }

    fn look_into(
        &self,
        table: &Table,
        newer: &[Sorted],
        older: &[Sorted],
    ) -> lsm_tree::Result<Share> {
        let (mut dead, mut all) = (0, 0);
        for (item, weight) in self.samples(table)? {
            let key = &item.key.user_key;
            all += weight;
            let is_dead = match item.is_tombstone() {
                // It has nothing left to hide.
                true => !has(older, key)?,
                false => (self.forgotten)(key) || has(newer, key)?,
            };
            dead += if is_dead { weight } else { 0 };
        }
        let size = table.metadata.file_size;
        let dead = u128::from(size) * u128::from(dead) / u128::from(all.max(1));
        Ok(Share { dead: u64::try_from(dead).unwrap_or(size), all: size })
    }

    /// Some rows, and for how much of the table each stands. Without a guide they are taken by their keys,
    /// which misses a few large values among many small ones.
    fn samples(&self, table: &Table) -> lsm_tree::Result<Vec<(InternalValue, u64)>> {
        if let Some(rows) = self.editions.newest().runs.samples(table, SAMPLES) {
            return Ok(rows?.into_iter().map(|row| (row, 1)).collect());
        }
        let keys = (0..SAMPLES).map(|part| between(first_key(table), last_key(table), part));
        let rows = keys.map_while(|from| table.range(UserKey::from(from)..).next());
        let bytes = |row: &InternalValue| (row.key.user_key.len() + row.value.len()) as u64;
        rows.map(|row| row.map(|row| (row.clone(), bytes(&row)))).collect()
    }

    /// Removes the files that a failed compaction has left behind. At a start the tree does that.
    pub(super) fn remove_orphans(&self) -> io::Result<()> {
        let Some(first) = self.orphans.take() else { return Ok(()) };
        // So no table is being written that is not known yet.
        let flush_lock = self.rows.tree.get_flush_lock();
        let version = self.rows.tree.current_version();
        let known: BTreeSet<TableId> = version.iter_tables().map(Table::id).collect();
        for entry in fs::read_dir(self.rows.tree.tree_config().path.join("tables"))? {
            let entry = entry?;
            let id = entry.file_name().to_str().and_then(|name| name.parse::<TableId>().ok());
            if id.is_some_and(|id| id >= first && !known.contains(&id)) {
                fs::remove_file(entry.path())?;
            }
        }
        drop(flush_lock);
        Ok(())
    }

    /// Moves levels up until the lane is empty. For want of an empty level the two smallest neighbours become one, if
    /// that fits.
    fn clear_lane(&self, room: u64) -> lsm_tree::Result<()> {
        let levels = self.levels();
        if levels[usize::from(LANE)] == 0 {
            return Ok(());
        }
        let mut empty = (1..LANE).rev().find(|level| levels[usize::from(*level)] == 0);
        let with_next = |level: &u8| levels[usize::from(*level)] + levels[usize::from(level + 1)];
        if empty.is_none()
            && let Some(upper) = (1..LANE).min_by_key(with_next)
            && self.fit([upper, upper + 1], room)?
        {
            self.apply(PullDown(upper, upper + 1), self.editions.bound())?;
            empty = Some(upper);
        }
        for level in empty.into_iter().flat_map(|empty| empty..LANE) {
            self.apply(MoveDown(level + 1, level), 0)?;
        }
        Ok(())
    }

    fn changes(&self, strategy: Leveled) -> lsm_tree::Result<bool> {
        let before = self.rows.tree.current_version().id();
        self.apply(strategy, self.editions.bound())?;
        Ok(self.rows.tree.current_version().id() != before)
    }

    fn apply(
        &self,
        strategy: impl CompactionStrategy + Send + Sync + 'static,
        bound: SeqNo,
    ) -> lsm_tree::Result<()> {
        self.watched(|| self.rows.tree.compact(Arc::new(strategy), bound))
    }

    /// Remembers what a compaction that fails leaves behind.
    fn watched(&self, compact: impl FnOnce() -> lsm_tree::Result<()>) -> lsm_tree::Result<()> {
        let first = self.next_id();
        compact().inspect_err(|_| self.orphans.set(Some(self.orphans.take().unwrap_or(first))))?;
        self.editions.renew()
    }

    fn leveled(&self) -> Leveled {
        Leveled::default().with_table_target_size(self.table_bytes)
    }

    fn every_level_is_too_large(&self) -> Leveled {
        self.leveled().with_l0_threshold(0)
    }

    /// Bytes of each level.
    fn levels(&self) -> [u64; LAST as usize + 1] {
        let version = self.rows.tree.current_version();
        std::array::from_fn(|level| version.level(level).map_or(0, |level| level.size()))
    }

    /// The sorted tables of all levels above the last one, newest first, and those of the last one.
    fn runs(&self) -> (Vec<Sorted>, Sorted) {
        let version = self.rows.tree.current_version();
        let (mut above, mut last) = (Vec::new(), Vec::new());
        for (level, runs) in version.iter_levels().enumerate() {
            for run in runs.iter() {
                let sorted = run.iter().cloned();
                match level == usize::from(LAST) {
                    true => last.extend(sorted),
                    false => above.push(sorted.collect()),
                }
            }
        }
        (above, last)
    }
}

fn first_key(table: &Table) -> &UserKey {
    table.metadata.key_range.min()
}

fn last_key(table: &Table) -> &UserKey {
    table.metadata.key_range.max()
}

/// Where these tables are. Those with a single row take neighbours along, since a marker needs a
/// place between two keys; none if there are too few.
fn neighbours(last: &[Table], ids: &[TableId]) -> Option<Range<usize>> {
    let is_chosen = |table: &Table| ids.contains(&table.id());
    let (first, end) = (last.iter().position(is_chosen)?, last.iter().rposition(is_chosen)? + 1);
    let mut range = first..end;
    while range.len() < 3 && !last[range.clone()].iter().any(has_many_rows) {
        if range.end < last.len() {
            range.end += 1;
        } else {
            range.start = range.start.checked_sub(1)?;
        }
    }
    Some(range)
}

/// The keys of a marker that lies within these tables and in no part of them.
fn marker(tables: &[Table]) -> Vec<Vec<u8>> {
    let end = match tables {
        [.., before, end] if !has_many_rows(end) => last_key(before),
        _ => first_key(&tables[tables.len() - 1]),
    };
    let mut keys = vec![no_key_after(first_key(&tables[0])), no_key_after(end)];
    keys.dedup();
    keys
}

fn has_many_rows(table: &Table) -> bool {
    first_key(table) < last_key(table)
}

/// A key that no row can have, right after this one.
fn no_key_after(key: &[u8]) -> Vec<u8> {
    let mut longer = key.to_vec();
    longer.resize(NO_KEY_BYTES.max(key.len() + 1), 0);
    longer
}

/// A key `part` of [`SAMPLES`] on the way from one key to another.
fn between(min: &[u8], max: &[u8], part: u64) -> Vec<u8> {
    let same = min.iter().zip(max).take_while(|(a, b)| a == b).count();
    let number = |key: &[u8]| {
        let mut bytes = [0; 8];
        let rest = &key[same..key.len().min(same + 8)];
        bytes[..rest.len()].copy_from_slice(rest);
        u64::from_be_bytes(bytes)
    };
    if part == 0 {
        return min.to_vec();
    }
    let (low, high) = (number(min), number(max));
    let way = u128::from(high.saturating_sub(low)) * u128::from(part) / u128::from(SAMPLES);
    let mut key = min[..same].to_vec();
    key.extend_from_slice(&(low + u64::try_from(way).unwrap_or(0)).to_be_bytes());
    key
}

#[cfg(test)]
mod tests;
