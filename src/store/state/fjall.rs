//! The store on a disk: one fjall database with one keyspace for all rows of all groups.
//!
//! One keyspace, because keyspaces are flushed separately: the rows of a batch and its applied indices
//! must never part. What fjall 3.1.13 does by itself that we must not let it do:
//!
//! - It rotates a memtable through a queue that its own workers block on for ever under load. So its
//!   limit is out of reach, and [`FjallStore::maintain`] counts bytes and rotates.
//! - It holds up a writer in a loop that never ends if a worker has died. So [`FjallStore::write`] waits
//!   beforehand, in a loop that does look.
//! - It burns a core while it compacts. So compaction is ours (`compact.rs`).

use super::batch::Batch;
use super::compact::{Compactor, idle_strategy};
use super::filter::{Brake, FilterFactory};
use super::journal::{self, JournalCut};
use super::layers::merged;
use super::packed::{pack, unpack};
use super::store::{Forgotten, OpenError, StateError, StateStats, StateStore, StateView};
use super::tables::{self, Bound, Tables};
use super::unfinished;
use super::unflushed::Unflushed;
use crate::limits;
use crate::store::background::come_last;
use crate::store::home::free_bytes;
use ::fjall::{
    AbstractTree, CompressionType, Database, Keyspace, KeyspaceCreateOptions, OwnedWriteBatch,
    PersistMode, Readable, Snapshot,
};
use bytes::Bytes;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

/// The keyspace of all rows.
const ROWS: &str = "rows";
/// fjall's threads: one, which flushes.
const WORKERS: usize = 1;
/// Memtables that may wait to be flushed before the active one is allowed to grow beyond its size.
/// Below fjall's own limit of four, at which it would hold up the writer.
const SEALED_MEMTABLES_MAX: usize = 2;
/// Writes wait for a flush when there is as much in memory as this many memtables.
const MEMTABLES_MAX: u64 = 4;
/// Between two looks at whether there is room again.
const ROOM_POLL: Duration = Duration::from_millis(5);
/// Free bytes below which nothing is written: fjall takes no more writes for good after one that found
/// the disk full.
const FREE_BYTES_MIN: u64 = 8 * 1024 * 1024;
/// What is in memory will need room on the disk, and room to be merged. So below so many free bytes
/// it goes there early …
const SHORT_BYTES: u64 = 4 * limits::DISK_LOW_BYTES;
/// … in memtables that are so many times smaller.
const MEMTABLE_PARTS_IN_NEED: u64 = 8;
/// Between two looks at whether the disk has room again.
const DISK_POLL: Duration = Duration::from_millis(100);
/// fjall looks which old versions of rows are still needed when a memtable is rotated, or at every so
/// many closed snapshots.
const SNAPSHOTS_PER_LOOK: u32 = 10_000;

/// How a [`FjallStore`] is opened.
#[derive(Clone)]
pub struct FjallOptions {
    /// The block cache, bytes.
    pub cache_bytes: u64,
    /// A memtable, bytes; up to `MEMTABLES_MAX` times this may be in memory, and one batch.
    pub memtable_bytes: u64,
    /// How large tables become, bytes on disk: a compaction has the one in memory that it writes.
    pub table_bytes: u64,
    /// Large rows are packed, which earlier versions cannot read.
    pub packs: Arc<AtomicBool>,
    /// Runs in level 0 at which writes wait for compaction, which has a row of each in memory.
    pub level0_runs_max: usize,
    /// Tables that are kept open.
    pub open_tables_max: usize,
    /// A store that would cost more than to write so many bytes is not rewritten whole to give back
    /// space, but a few tables at a time, because ordinary compaction has to wait in the meantime.
    pub reclaim_whole_bytes_max: u64,
    /// Which rows may be dropped.
    pub forgotten: Forgotten,
}

impl Default for FjallOptions {
    fn default() -> Self {
        Self {
            cache_bytes: limits::BLOCK_CACHE_BYTES,
            memtable_bytes: limits::MEMTABLE_BYTES,
            table_bytes: limits::TABLE_BYTES,
            packs: Arc::new(true.into()),
            level0_runs_max: limits::LEVEL0_RUNS_MAX,
            open_tables_max: limits::OPEN_TABLES_MAX,
            // At some 150 MB/s this takes less time than level 0 takes to fill at full write speed.
            reclaim_whole_bytes_max: 512 * 1024 * 1024,
            forgotten: Arc::new(|_| false),
        }
    }
}

/// The rows of a node on its disk.
pub struct FjallStore {
    // The thread first: it is joined before the database is closed.
    compactor: Compactor,
    rows: Keyspace,
    database: Database,
    memtable_bytes_max: u64,
    level0_runs_max: usize,
    packs: Arc<AtomicBool>,
    /// Bytes written since the last rotation.
    memtable_bytes: AtomicU64,
    unflushed: Unflushed,
    /// A round of reclaiming is asked for and waits until the active memtable can be handed over.
    is_reclaim_due: AtomicBool,
    journal_cut: Option<JournalCut>,
    dir: PathBuf,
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
        let journal_cut = check_journal(dir)?;
        if let Some(cut) = &journal_cut {
            tracing::warn!(
                ?cut,
                "state store: the journal ended in something that is no whole batch"
            );
        }
        let stop = Arc::<AtomicBool>::default();
        let brake = Brake { dir: dir.to_path_buf(), stop: Arc::clone(&stop) };
        let (database, rows) = open_behind(dir, options, &brake)?;
        let replayed = rows.tree.active_memtable();
        let unflushed = Unflushed::new(options.memtable_bytes.min(limits::MEMTABLE_BYTES));
        replayed.iter().for_each(|row| unflushed.add(tables::hash(&row.key.user_key)));
        let forgotten = Arc::clone(&options.forgotten);
        let tables = Tables::new(rows.clone(), bound(&database), forgotten, options.table_bytes);
        let compactor = Compactor::start(tables, options.reclaim_whole_bytes_max, stop)
            .map_err(|source| OpenError::Io { dir: dir.to_path_buf(), source })?;
        Ok(Self {
            compactor,
            database,
            rows,
            memtable_bytes_max: options.memtable_bytes,
            level0_runs_max: options.level0_runs_max,
            packs: Arc::clone(&options.packs),
            memtable_bytes: AtomicU64::new(replayed.size()),
            unflushed,
            is_reclaim_due: AtomicBool::new(false),
            journal_cut,
            dir: dir.to_path_buf(),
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
        self.database.persist(PersistMode::Buffer).map_err(|error| fatal(&error))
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
                return Ok(());
            }
            self.compactor.wake();
            std::thread::sleep(ROOM_POLL);
        }
    }

    /// Whether the disk has room for another batch, and for the table that it will be in.
    fn has_disk_room(&self, bytes: usize) -> Result<bool, StateError> {
        let overgrown = self.memtable_bytes.load(Ordering::Relaxed) >= 2 * self.memtable_bytes_max;
        let needed = FREE_BYTES_MIN.max(bytes as u64);
        let is_full = free_bytes(&self.dir) < needed || overgrown && !self.can_flush();
        self.say_full(is_full);
        if is_full && self.is_closing.load(Ordering::Acquire) {
            // The log has it.
            return Err(StateError::Fatal("it was closed while the disk had no room".into()));
        }
        Ok(!is_full)
    }

    /// Whether there is room for a table with all that is in memory.
    fn can_flush(&self) -> bool {
        let bytes = self.database.write_buffer_size();
        free_bytes(&self.dir) >= bytes + bytes / 8 + FREE_BYTES_MIN / 2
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

    fn commit(&self, batch: OwnedWriteBatch, bytes: u64) -> Result<(), StateError> {
        batch.commit().map_err(|error| fatal(&error))?;
        self.memtable_bytes.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
    }

    fn batch(&self, rows: usize) -> OwnedWriteBatch {
        OwnedWriteBatch::with_capacity(self.database.clone(), rows)
            .durability(Some(PersistMode::Buffer))
    }

    /// Hands the active memtable over to be flushed; false if too many wait for that already.
    fn rotate(&self) -> Result<bool, StateError> {
        if self.rows.sealed_memtable_count() >= SEALED_MEMTABLES_MAX || !self.can_flush() {
            return Ok(false);
        }
        self.memtable_bytes.store(0, Ordering::Relaxed);
        if self.rows.rotate_memtable().map_err(|error| fatal(&error))? {
            self.unflushed.sealed();
        }
        self.compactor.wake();
        Ok(true)
    }

    fn snapshot(&self) -> FjallView {
        FjallView { snapshot: self.database.snapshot(), rows: self.rows.clone() }
    }
}

impl StateStore for FjallStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        let hash = tables::hash(key);
        let value = match self.unflushed.may_have(hash) {
            true => self.rows.get(key),
            false => tables::flushed(&self.rows, key, hash).map_err(Into::into),
        };
        value.map_err(|error| fatal(&error))?.map(|value| given(key, &value)).transpose()
    }

    fn range(
        &self,
        from: &[u8],
        to: &[u8],
        each: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StateError> {
        self.snapshot().range(from, to, each)
    }

    fn write(&self, batches: &[Arc<Batch>]) -> Result<(), StateError> {
        self.wait_for_room(batches.iter().map(|batch| batch.bytes()).sum())?;
        let mut out = self.batch(batches.iter().map(|batch| batch.len()).sum());
        let packs = self.packs.load(Ordering::Relaxed);
        let mut bytes = 0;
        for (key, value) in merged(batches.iter().rev().map(AsRef::as_ref), &[]) {
            self.unflushed.add(tables::hash(key));
            let value = value.bytes();
            match value {
                Some(value) if packs => out.insert(&self.rows, key, pack(key, value).as_ref()),
                Some(value) => out.insert(&self.rows, key, value),
                None => out.remove(&self.rows, key),
            }
            bytes += key.len() + value.map_or(0, <[u8]>::len) + super::ROW_OVERHEAD_BYTES;
        }
        self.commit(out, bytes as u64)
    }

    fn persist(&self) -> Result<(), StateError> {
        // Sealed journals were synced when they were sealed, tables when they were written.
        self.database.persist(PersistMode::SyncData).map_err(|error| fatal(&error))
    }

    fn view(&self) -> Box<dyn StateView> {
        Box::new(self.snapshot())
    }

    fn maintain(&self) -> Result<(), StateError> {
        if self.rows.sealed_memtable_count() == 0 {
            self.unflushed.flushed();
        }
        let is_short = free_bytes(&self.dir) < SHORT_BYTES;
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

/// A stored value as it was given.
fn given(key: &[u8], stored: &[u8]) -> Result<Bytes, StateError> {
    Ok(unpack(key, stored)?.unwrap_or_else(|| Bytes::copy_from_slice(stored)))
}

/// A snapshot of fjall's: it pins nothing but a number, and the tables that number can see.
struct FjallView {
    snapshot: Snapshot,
    rows: Keyspace,
}

impl StateView for FjallView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        let value = self.snapshot.get(&self.rows, key).map_err(|error| fatal(&error))?;
        value.map(|value| given(key, &value)).transpose()
    }

    fn range(
        &self,
        from: &[u8],
        to: &[u8],
        each: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StateError> {
        if from >= to {
            return Ok(());
        }
        for row in self.snapshot.range(&self.rows, from..to) {
            let (key, value) = row.into_inner().map_err(|error| fatal(&error))?;
            let unpacked = unpack(&key, &value)?;
            if !each(&key, unpacked.as_deref().unwrap_or(&value)) {
                break;
            }
        }
        Ok(())
    }
}

fn fatal(error: &::fjall::Error) -> StateError {
    StateError::Fatal(match error {
        ::fjall::Error::Poisoned => {
            "an earlier write, flush or compaction failed (a full or failing disk?)".to_string()
        }
        error => error.to_string(),
    })
}

fn damaged(dir: &Path, reason: String) -> OpenError {
    OpenError::Damaged { dir: dir.to_path_buf(), reason }
}

/// Checks the folder and its journal under fjall's own lock.
fn check_journal(dir: &Path) -> Result<Option<JournalCut>, OpenError> {
    let io = |source| OpenError::Io { dir: dir.to_path_buf(), source };
    let lock = match File::open(dir.join("lock")) {
        Ok(lock) => lock,
        // Nothing there yet.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(io(error)),
    };
    match lock.try_lock() {
        Ok(()) => {}
        Err(std::fs::TryLockError::WouldBlock) => {
            return Err(OpenError::Locked { dir: dir.to_path_buf() });
        }
        Err(std::fs::TryLockError::Error(error)) => return Err(io(error)),
    }
    match unfinished::clear(dir).map_err(io)? {
        true => return Ok(None),
        false if !dir.join("version").exists() => {
            return Err(damaged(dir, "its file `version` is gone".to_string()));
        }
        false => {}
    }
    journal::check(dir)
        .map_err(|error| io(std::io::Error::new(error.source.kind(), error.to_string())))
}

/// Opens it on a thread that comes last: fjall starts its own thread there, which inherits that.
fn open_behind(
    dir: &Path,
    options: &FjallOptions,
    brake: &Brake,
) -> Result<(Database, Keyspace), OpenError> {
    let open = || {
        come_last();
        open_database(dir, options, brake.clone())
    };
    let opened = std::thread::scope(|scope| {
        let opener = std::thread::Builder::new().name("state-open".to_string());
        opener.spawn_scoped(scope, open).map(std::thread::ScopedJoinHandle::join)
    });
    // fjall asserts things about file names that anyone can break.
    opened
        .map_err(|source| OpenError::Io { dir: dir.to_path_buf(), source })?
        .unwrap_or_else(|_| Err(damaged(dir, "fjall gave up on its files".to_string())))
}

/// Old versions of rows that no view needs any more are below this.
pub(super) fn bound(database: &Database) -> Bound {
    let supervisor = database.supervisor.clone();
    Box::new(move || {
        for _ in 0..SNAPSHOTS_PER_LOOK {
            drop(supervisor.snapshot_tracker.open());
        }
        supervisor.snapshot_tracker.get_seqno_safe_to_gc()
    })
}

pub(super) fn open_database(
    dir: &Path,
    options: &FjallOptions,
    brake: Brake,
) -> Result<(Database, Keyspace), OpenError> {
    let forgotten = Arc::clone(&options.forgotten);
    let database = Database::builder(dir)
        .cache_size(options.cache_bytes)
        .max_cached_files(Some(options.open_tables_max))
        .worker_threads(WORKERS)
        // The log has these bytes already; compressing them here would only cost time.
        .journal_compression(CompressionType::None)
        .with_compaction_filter_factories(Arc::new(move |_| {
            Some(Arc::new(FilterFactory::new(Arc::clone(&forgotten), brake.clone())))
        }))
        .open()
        .map_err(|error| open_error(dir, error))?;
    let rows = database
        .keyspace(ROWS, || {
            KeyspaceCreateOptions::default()
                .max_memtable_size(u64::MAX)
                .compaction_strategy(Arc::new(idle_strategy()))
        })
        .map_err(|error| open_error(dir, error))?;
    Ok((database, rows))
}

fn open_error(dir: &Path, error: ::fjall::Error) -> OpenError {
    let dir: PathBuf = dir.to_path_buf();
    match error {
        ::fjall::Error::Locked => OpenError::Locked { dir },
        ::fjall::Error::Io(source) | ::fjall::Error::Storage(lsm_tree::Error::Io(source)) => {
            OpenError::Io { dir, source }
        }
        error => OpenError::Damaged { dir, reason: error.to_string() },
    }
}
