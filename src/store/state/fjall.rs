//! The store on a disk: one fjall database with one keyspace for all rows of all groups.
//!
//! One keyspace, because keyspaces are flushed separately: the rows of a batch and its applied indices
//! must never part. What fjall 3.1.14 does by itself that we must not let it do:
//!
//! - It rotates a memtable through a queue that its own workers block on for ever under load. So its
//!   limit is out of reach, and [`FjallStore::maintain`] counts bytes and rotates.
//! - It holds up a writer in a loop that never ends if a worker has died. So [`FjallStore::write`] waits
//!   beforehand, in a loop that does look.
//! - It burns a core while it compacts. So compaction is ours (`compact.rs`).
//!
//! A small batch goes through fjall's journal into a memtable. A large one is sorted already, and is
//! written as a table at once.

mod ahead;
mod failure;
mod view;

use super::batch::Batch;
use super::compact::Compactor;
use super::edition::Editions;
use super::files::Files;
use super::filter::Brake;
use super::guide::Sought;
use super::guided::GuidedRuns;
use super::journal::{self, JournalCut};
use super::key;
use super::layers::merged;
use super::opening::{self, await_flushes, open_behind};
use super::options::FjallOptions;
use super::pace::Pacer;
use super::packed::pack;
use super::shredder::Shredder;
use super::slowness::Slowness;
use super::space::Space;
use super::store::{Known, OpenError, StateError, StateStats, StateStore, StateView};
use super::tables::Tables;
use super::unflushed::Unflushed;
use crate::limits;
use crate::lock::locked;
use ::fjall::{AbstractTree, Database, Keyspace, OwnedWriteBatch, PersistMode};
use bytes::Bytes;
use failure::{fatal, noted};
use lsm_tree::{InternalValue, SeqNo, ValueType};
use std::borrow::Cow;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};
use view::{FjallView, given};

/// Memtables that may wait to be flushed before the active one is allowed to grow beyond its size.
/// Below fjall's own limit of four, at which it would hold up the writer.
const SEALED_MEMTABLES_MAX: usize = 2;
/// Writes wait for a flush when there is as much in memory as this many memtables.
const MEMTABLES_MAX: u64 = 4;
/// A batch of one of so many parts of a memtable is worth a table of its own …
const MEMTABLE_PARTS_OF_TABLE: u64 = 6;
/// … or of so many such parts while writes are slowed: a table takes a place in level 0, however small.
const PARTS_WHILE_SLOWED: u64 = 4;
/// Between two looks at whether there is room again.
const ROOM_POLL: Duration = Duration::from_millis(5);
/// What is in memory will need room on the disk, and room to be merged. So below so many free bytes
/// it goes there early …
const SHORT_BYTES: u64 = 4 * limits::DISK_LOW_BYTES;
/// … in memtables that are so many times smaller.
const MEMTABLE_PARTS_IN_NEED: u64 = 8;
/// Between two looks at whether the disk has room again.
const DISK_POLL: Duration = Duration::from_millis(100);
/// A table may wait after each so many rows: of small ones, less than a millisecond of work.
const ROWS_PER_STEP: usize = 256;
/// The shredder may keep one file for so many open tables: descriptors are shared out by those.
const OPEN_TABLES_PER_KEPT: usize = 16;

/// The rows of a node on its disk.
pub struct FjallStore {
    // The thread first: it is joined before the database is closed.
    compactor: Compactor,
    pacer: Mutex<Pacer>,
    /// What it has said last.
    filling_millis: AtomicU64,
    editions: Arc<Editions>,
    slowness: Slowness,
    shredder: Arc<Shredder>,
    rows: Keyspace,
    database: Database,
    memtable_bytes_max: u64,
    level0_runs_max: usize,
    packs: Arc<AtomicBool>,
    unreadable: Arc<AtomicBool>,
    /// Bytes written since the last rotation.
    memtable_bytes: AtomicU64,
    unflushed: Unflushed,
    /// A round of reclaiming is asked for and waits until the active memtable can be handed over.
    is_reclaim_due: AtomicBool,
    journal_cut: Option<JournalCut>,
    dir: PathBuf,
    space: Space,
    /// The disk has no room to write, and that was said.
    is_full: AtomicBool,
    is_closing: AtomicBool,
}

impl FjallStore {
    /// Opens the store in `dir`, which is made if need be. Everything found there is on disk: it counts
    /// as persisted.
    ///
    /// # Errors
    /// When it is in use, cannot be read, or is damaged beyond the end of its journal.
    pub fn open(dir: &Path, options: &FjallOptions) -> Result<Self, OpenError> {
        let journal_cut = opening::check(dir)?;
        if let Some(cut) = &journal_cut {
            tracing::warn!(
                ?cut,
                "the state store's journal was cut where it is gone or torn; the log replays the rest"
            );
        }
        let brake = Brake { space: Space::under(dir), ..Brake::default() };
        let (database, rows) = open_behind(dir, options, &brake)?;
        let replayed = rows.tree.active_memtable();
        let unflushed = Unflushed::new(options.memtable_bytes.min(limits::MEMTABLE_BYTES));
        replayed.iter().for_each(|row| unflushed.add(key::hash(&row.key.user_key)));
        let visible = database.supervisor.snapshot_tracker.get_ref();
        let io = |source| OpenError::Io { dir: dir.to_path_buf(), source };
        let shredder = Shredder::start(options.open_tables_max / OPEN_TABLES_PER_KEPT, SHORT_BYTES);
        let shredder = Arc::new(shredder.map_err(io)?);
        let guided = GuidedRuns::new(Files::of(&rows.tree), options.guide_bytes());
        let editions = Editions::new(rows.clone(), visible, Arc::clone(&shredder), &guided);
        let editions = Arc::new(editions);
        let tables = Tables::new(rows.clone(), Arc::clone(&editions), options);
        let compactor = Compactor::start(tables, options, brake.stop).map_err(io)?;
        Ok(Self {
            compactor,
            pacer: Pacer::new(brake.pace, options.level0_runs_max).into(),
            filling_millis: AtomicU64::new(0),
            editions,
            slowness: Slowness::default(),
            shredder,
            database,
            rows,
            memtable_bytes_max: options.memtable_bytes,
            level0_runs_max: options.level0_runs_max,
            packs: Arc::clone(&options.packs),
            unreadable: Arc::clone(&options.unreadable),
            memtable_bytes: AtomicU64::new(replayed.size()),
            unflushed,
            is_reclaim_due: AtomicBool::new(false),
            journal_cut,
            dir: dir.to_path_buf(),
            space: brake.space,
            is_full: AtomicBool::new(false),
            is_closing: AtomicBool::new(false),
        })
    }

    /// What was cut off the journal when the store was opened.
    #[must_use]
    pub fn journal_cut(&self) -> Option<&JournalCut> {
        self.journal_cut.as_ref()
    }

    /// Fails if one of the threads below us has failed.
    fn check_health(&self) -> Result<(), StateError> {
        if let Some(failure) = self.compactor.failure() {
            return Err(StateError::Fatal(failure.to_string()));
        }
        self.database.persist(PersistMode::Buffer).map_err(fatal)
    }

    /// Waits until flushing and compaction have caught up far enough for a batch of so many bytes.
    fn wait_for_room(&self, bytes: usize) -> Result<(), StateError> {
        loop {
            self.check_health()?;
            self.maintain()?;
            if !self.has_disk_room(bytes)? {
                std::thread::sleep(DISK_POLL);
                continue;
            }
            let flushing = self.rows.sealed_memtable_count() > 0
                && self.database.write_buffer_size() >= MEMTABLES_MAX * self.memtable_bytes_max;
            let compacting = self.rows.tree.l0_run_count() >= self.level0_runs_max
                && !self.is_closing.load(Ordering::Acquire);
            if !flushing && !compacting {
                self.space.promise(bytes as u64 + self.flushing_bytes());
                return Ok(());
            }
            self.compactor.wake();
            std::thread::sleep(ROOM_POLL);
        }
    }

    /// Whether the disk has room for another batch beside what is being flushed, and memory is not
    /// overgrown with rows for which it has none.
    fn has_disk_room(&self, bytes: usize) -> Result<bool, StateError> {
        let overgrown = self.memtable_bytes.load(Ordering::Relaxed) >= 2 * self.memtable_bytes_max;
        let is_full = !self.space.fits(bytes as u64 + self.flushing_bytes())
            || overgrown && !self.can_flush();
        self.say_full(is_full);
        if is_full && self.is_closing.load(Ordering::Acquire) {
            // The log has it.
            return Err(StateError::Fatal("it was closed while the disk had no room".into()));
        }
        Ok(!is_full)
    }

    /// Whether there is room for a table with all that is in memory.
    fn can_flush(&self) -> bool {
        self.space.fits(self.table_bytes())
    }

    /// What such a table takes at most.
    fn table_bytes(&self) -> u64 {
        self.database.write_buffer_size() / 8 * 9
    }

    /// What flushes that have begun take at most.
    fn flushing_bytes(&self) -> u64 {
        if self.rows.sealed_memtable_count() > 0 { self.table_bytes() } else { 0 }
    }

    fn say_full(&self, is_full: bool) {
        if self.is_full.swap(is_full, Ordering::Relaxed) == is_full {
            return;
        }
        let dir = self.dir.display();
        if is_full {
            tracing::error!(
                %dir,
                "the disk is full: the replicas here stand still until there is room, and their groups go on \
                 without them; free some space, or drain this node"
            );
            // What is dead may go without taking any.
            self.compactor.reclaim();
        } else {
            tracing::info!(%dir, "the disk has room: the replicas here go on");
        }
    }

    /// The rows of these batches as they are stored, in the order of their keys.
    fn stored<'a>(
        &self,
        batches: &'a [Arc<Batch>],
    ) -> impl Iterator<Item = (&'a [u8], Option<Cow<'a, [u8]>>)> + use<'a> {
        let packs = self.packs.load(Ordering::Relaxed);
        merged(batches.iter().rev().map(AsRef::as_ref), &[]).map(move |(key, value)| {
            (key, value.bytes().map(|value| if packs { pack(key, value) } else { value.into() }))
        })
    }

    /// Whether a row is to be written. Jobs, locks and nodes of queues mostly come and go between two batches. Their
    /// tombstones would hide nothing, and every range would have to pass them until they reach the last level.
    fn is_needed(&self, (key, value): &(&[u8], Option<Cow<'_, [u8]>>)) -> bool {
        value.is_some() || {
            let hash = key::hash(key);
            self.unflushed.may_have(hash) || self.editions.newest().runs.may_have(key, hash)
        }
    }

    fn write_memtable(&self, batches: &[Arc<Batch>], bytes: usize) -> Result<(), StateError> {
        let rows = batches.iter().map(|batch| batch.len()).sum();
        let mut out = OwnedWriteBatch::with_capacity(self.database.clone(), rows)
            .durability(Some(PersistMode::Buffer));
        for (key, value) in self.stored(batches).filter(|row| self.is_needed(row)) {
            self.unflushed.add(key::hash(key));
            match value {
                Some(value) => out.insert(&self.rows, key, value.as_ref()),
                None => out.remove(&self.rows, key),
            }
        }
        out.commit().map_err(fatal)?;
        self.memtable_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        Ok(())
    }

    /// Whether these batches are better written as a table, and may be.
    fn is_for_table(&self, batches: &[Arc<Batch>], bytes: usize) -> bool {
        let parts = if self.filling_time().is_zero() { 1 } else { PARTS_WHILE_SLOWED };
        // At a start fjall replays what is newer than any row of a table (`Database::recover`). So
        // one row of this table has to outlast compaction, as that of an applied index does.
        batches.iter().any(|batch| !batch.applied().is_empty())
            && bytes as u64 >= self.memtable_bytes_max / MEMTABLE_PARTS_OF_TABLE * parts
            && self.space.free() >= SHORT_BYTES
            && !self.compactor.keeps_out(self.database.write_buffer_size() > 0)
    }

    fn pacer(&self) -> MutexGuard<'_, Pacer> {
        locked(&self.pacer)
    }

    /// Sets the pace of compaction, and that of writes.
    fn pace(&self, is_awaited: bool) {
        let (mut pacer, runs, now) = (self.pacer(), self.rows.tree.l0_run_count(), Instant::now());
        let filling = pacer.look(runs, is_awaited, now);
        self.filling_millis.store(filling.as_millis() as u64, Ordering::Relaxed);
        if pacer.tells(self.filling_time(), now) {
            tracing::warn!(runs, "state store: compaction is behind, so writes are slowed");
        }
    }

    /// Makes tables of all memtables, which would hide newer rows in a table. False if not now.
    fn flush(&self) -> Result<bool, StateError> {
        if self.memtable_bytes.load(Ordering::Relaxed) > 0 && !self.rotate()? {
            return Ok(false);
        }
        await_flushes(&self.database, &self.rows).map_err(fatal)?;
        Ok(true)
    }

    /// All or nothing, and synced. No memtable has rows.
    fn write_table(&self, batches: &[Arc<Batch>], at: &dyn Fn(f64)) -> lsm_tree::Result<()> {
        let tree = &self.rows.tree;
        // Whoever clears away unknown tables, or needs level 0 empty, takes it, too.
        let _flushing = tree.get_flush_lock();
        let number = self.database.supervisor.seqno.next();
        let all: usize = batches.iter().map(|batch| batch.len()).sum();
        let paced = self.stored(batches).enumerate().map(|(done, row)| {
            if done % ROWS_PER_STEP == 0 {
                at(done as f64 / all as f64);
            }
            row
        });
        let rows = paced.filter(|row| self.is_needed(row)).map(|(key, value)| {
            Ok(match value {
                Some(value) => {
                    InternalValue::from_components(key, value.as_ref(), number, ValueType::Value)
                }
                None => InternalValue::new_tombstone(key, number),
            })
        });
        if let Some((tables, _)) = tree.flush_to_tables(rows)? {
            tree.register_tables(&tables, None, None, &[], self.editions.bound())?;
        }
        self.renew_with_table()
    }

    /// Level 0 has a new table, which every look-up passes. The thread that reads guides may compact for minutes.
    fn renew_with_table(&self) -> lsm_tree::Result<()> {
        self.editions.renew()?;
        self.editions.newest().runs.read_guide();
        Ok(())
    }

    /// Hands the active memtable over to be flushed; false if too many wait for that already.
    fn rotate(&self) -> Result<bool, StateError> {
        if self.rows.sealed_memtable_count() >= SEALED_MEMTABLES_MAX || !self.can_flush() {
            return Ok(false);
        }
        self.space.promise(self.table_bytes());
        self.memtable_bytes.store(0, Ordering::Relaxed);
        // After the flush fjall deletes those that it needs no more.
        journal::files(&self.dir).iter().flatten().for_each(|path| self.shredder.keep(path));
        if self.rows.rotate_memtable().map_err(fatal)? {
            self.editions.renew().map_err(fatal)?;
            self.unflushed.sealed();
        }
        self.compactor.wake();
        Ok(true)
    }
}

impl StateStore for FjallStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        let (hash, begun) = (key::hash(key), Instant::now());
        // The filter first: it forgets a memtable after the edition with its table has come.
        let row = match self.unflushed.may_have(hash) {
            true => self.editions.newest().find(key, hash, SeqNo::MAX),
            false => self.editions.newest().runs.find(key, hash),
        };
        self.slowness.count(begun.elapsed());
        noted(given(key, row), &self.unreadable)
    }

    fn waits_for_disk(&self) -> bool {
        self.slowness.is_high()
    }

    fn filling_time(&self) -> Duration {
        let millis = self.compactor.is_busy().then(|| self.filling_millis.load(Ordering::Relaxed));
        Duration::from_millis(millis.unwrap_or(0))
    }

    fn foresee(&self, keys: &[&[u8]], known: Known<'_>) {
        let mut sought = Vec::from_iter(keys.iter().map(|key| Sought::new(key)));
        // Many ways lead to one leaf.
        sought.sort_unstable_by_key(|it| it.hash);
        sought.dedup_by_key(|it| it.hash);
        // The filter first, as in `get`. It errs now and then, and a wait for the disk costs more than many blocks in vain.
        sought.iter_mut().for_each(|it| it.is_in_doubt = self.unflushed.may_have(it.hash));
        sought.retain(|it| !it.is_in_doubt || self.slowness.is_high());
        ahead::fetch(&self.editions.newest().runs, sought, &self.slowness, known);
    }

    fn range(
        &self,
        from: &[u8],
        to: &[u8],
        each: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StateError> {
        FjallView::of(self.editions.newest(), SeqNo::MAX, Arc::clone(&self.unreadable))
            .range(from, to, each)
    }

    fn write(&self, batches: &[Arc<Batch>]) -> Result<(), StateError> {
        self.write_slowly(batches, &|_| {})
    }

    fn write_slowly(&self, batches: &[Arc<Batch>], at: &dyn Fn(f64)) -> Result<(), StateError> {
        let bytes = batches.iter().map(|batch| batch.bytes()).sum();
        self.pacer().writes(Instant::now());
        self.wait_for_room(bytes)?;
        self.compactor.count(bytes);
        if !(self.is_for_table(batches, bytes) && self.flush()?) {
            return self.write_memtable(batches, bytes);
        }
        let written = self.compactor.beside(|| self.write_table(batches, at));
        written.map_err(fatal)
    }

    fn persist(&self) -> Result<(), StateError> {
        // Sealed journals were synced when they were sealed, tables when they were written.
        self.database.persist(PersistMode::SyncData).map_err(fatal)?;
        // fjall's thread syncs the same descriptor, and Linux tells only the first who asks of an error.
        self.database.persist(PersistMode::Buffer).map_err(fatal)
    }

    fn view(&self) -> Box<dyn StateView> {
        let unreadable = Arc::clone(&self.unreadable);
        Box::new(FjallView::of(self.editions.newest(), self.editions.bound(), unreadable))
    }

    fn maintain(&self) -> Result<(), StateError> {
        if self.unflushed.has_sealed() && self.rows.sealed_memtable_count() == 0 {
            self.renew_with_table().map_err(fatal)?;
            self.unflushed.flushed();
            self.compactor.wake();
        }
        self.editions.let_go();
        self.space.promise(self.flushing_bytes());
        let is_short = self.space.free() < SHORT_BYTES;
        let is_awaited = is_short
            || self.rows.sealed_memtable_count() >= SEALED_MEMTABLES_MAX
            || self.is_closing.load(Ordering::Acquire);
        self.pace(is_awaited);
        let parts = if is_short { MEMTABLE_PARTS_IN_NEED } else { 1 };
        let bytes = self.memtable_bytes.load(Ordering::Relaxed);
        let is_full = bytes >= self.memtable_bytes_max / parts;
        let is_reclaim_due = self.is_reclaim_due.load(Ordering::Relaxed);
        let has_rotated = (is_full || is_reclaim_due) && self.rotate()?;
        // Without room for a table it is done without the rows in memory.
        if is_reclaim_due && (has_rotated || !self.can_flush()) {
            self.is_reclaim_due.store(false, Ordering::Relaxed);
            self.compactor.reclaim();
        }
        Ok(())
    }

    fn reclaim(&self) -> Result<(), StateError> {
        self.is_reclaim_due.store(true, Ordering::Relaxed);
        self.maintain()
    }

    fn close(&self) {
        self.is_closing.store(true, Ordering::Release);
    }

    fn stats(&self) -> StateStats {
        StateStats {
            disk_bytes: self.rows.disk_space(),
            journal_bytes: self.database.journal_disk_space().unwrap_or(0),
            memtable_bytes: self.database.write_buffer_size(),
            sealed_memtables: self.rows.sealed_memtable_count() as u64,
            level0_runs: self.rows.tree.l0_run_count() as u64,
            reclaims: self.compactor.rounds(),
        }
    }
}

#[cfg(test)]
mod tests;
