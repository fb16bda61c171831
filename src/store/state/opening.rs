//! How fjall's database is opened: its folder is checked first, and it is set up to leave rotation and
//! compaction to us.

use super::compact::idle_strategy;
use super::filter::{Brake, FilterFactory};
use super::journal::{self, JournalCut};
use super::manifests;
use super::options::FjallOptions;
use super::partitions;
use super::store::OpenError;
use super::unfinished;
use crate::store::background::come_last;
use ::fjall::{CompressionType, Database, Keyspace, KeyspaceCreateOptions, PersistMode};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// The keyspace of all rows.
const ROWS: &str = "rows";
/// fjall's threads: one, which flushes.
const WORKERS: usize = 1;
/// Between two looks at a flush.
const FLUSH_POLL: Duration = Duration::from_millis(5);

fn damaged(dir: &Path, reason: String) -> OpenError {
    OpenError::Damaged { dir: dir.to_path_buf(), reason }
}

/// Takes fjall's own lock; `None` if there is nothing yet.
fn lock(dir: &Path) -> Result<Option<File>, OpenError> {
    let io = |source| OpenError::Io { dir: dir.to_path_buf(), source };
    let lock = match File::open(dir.join("lock")) {
        Ok(lock) => lock,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(io(error)),
    };
    match lock.try_lock() {
        Ok(()) => Ok(Some(lock)),
        Err(std::fs::TryLockError::WouldBlock) => Err(OpenError::Locked { dir: dir.to_path_buf() }),
        Err(std::fs::TryLockError::Error(error)) => Err(io(error)),
    }
}

/// Checks the folder, its lists of tables and its journal under that lock.
pub(super) fn check(dir: &Path) -> Result<Option<JournalCut>, OpenError> {
    let io = |source| OpenError::Io { dir: dir.to_path_buf(), source };
    let Some(_lock) = lock(dir)? else { return Ok(None) };
    match unfinished::clear(dir).map_err(io)? {
        true => return Ok(None),
        false if !dir.join("version").exists() => {
            return Err(damaged(dir, "its file `version` is gone".to_string()));
        }
        false => {}
    }
    if let Some(reason) = manifests::damage(dir).map_err(io)? {
        return Err(damaged(dir, reason));
    }
    let cut = match journal::replace_lost(dir) {
        Ok(None) => journal::check(dir),
        replaced => replaced,
    };
    cut.map_err(|error| io(std::io::Error::new(error.source.kind(), error.to_string())))
}

/// Opens it on a thread that comes last: fjall starts its own thread there, which inherits that.
pub(super) fn open_behind(
    dir: &Path,
    options: &FjallOptions,
    brake: &Brake,
) -> Result<(Database, Keyspace), OpenError> {
    let open = || {
        come_last();
        open_present(dir, options, brake)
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

/// What an earlier version has left is found out by opening it, and then it is opened again.
fn open_present(
    dir: &Path,
    options: &FjallOptions,
    brake: &Brake,
) -> Result<(Database, Keyspace), OpenError> {
    let usual = options.block_cache_bytes();
    let (database, rows) = open_database(dir, options, usual, brake.clone())?;
    let (id, are_set) = (rows.id(), partitions::are_set(&rows));
    // Ranges need whole indexes in the cache, which for that keeps the size that it had.
    let cache_bytes = if partitions::are_in_all(&rows) { usual } else { options.cache_bytes };
    if are_set && cache_bytes == usual {
        return Ok((database, rows));
    }
    drop((rows, database));
    if !are_set {
        let _lock = lock(dir)?;
        if let Err(error) = partitions::set(dir, id) {
            tracing::warn!(%error, "state store: its settings stay as they are until the next start");
        }
    }
    open_database(dir, options, cache_bytes, brake.clone())
}

fn open_database(
    dir: &Path,
    options: &FjallOptions,
    cache_bytes: u64,
    brake: Brake,
) -> Result<(Database, Keyspace), OpenError> {
    let forgotten = Arc::clone(&options.forgotten);
    let database = Database::builder(dir)
        .cache_size(cache_bytes)
        .max_cached_files(Some(options.open_tables_max))
        .worker_threads(WORKERS)
        // At this limit it would rotate a memtable, unknown to those who read.
        .max_journaling_size(u64::MAX)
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
                .filter_block_partitioning_policy(partitions::policy())
                .index_block_partitioning_policy(partitions::policy())
                .compaction_strategy(Arc::new(idle_strategy()))
        })
        .map_err(|error| open_error(dir, error))?;
    // What was replayed of earlier journals is being flushed, and nothing else can look into it.
    await_flushes(&database, &rows).map_err(|error| {
        let why = format!("its journal cannot be flushed (a full or failing disk?): {error}");
        OpenError::Io { dir: dir.to_path_buf(), source: std::io::Error::other(why) }
    })?;
    Ok((database, rows))
}

/// Returns when no sealed memtable is left, or fjall's thread has failed.
pub(super) fn await_flushes(database: &Database, rows: &Keyspace) -> ::fjall::Result<()> {
    while rows.sealed_memtable_count() > 0 {
        database.persist(PersistMode::Buffer)?;
        std::thread::sleep(FLUSH_POLL);
    }
    Ok(())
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
