//! The data directory: who lives here, and that nobody else does.
//!
//! ```text
//! DIR/LOCK       held while the process runs: a second one on the same directory is refused
//! DIR/identity   node id, incarnation (random, one life of this disk), the node's secret; the feature level
//! DIR/cluster    the plan this node was founded by, once `init` has run
//! DIR/table      the newest config table that the node has seen
//! DIR/ages       how far the disks of other nodes had come
//! DIR/boots      where each process of this disk began
//! DIR/suspects   if the log has ever lost something, nobody knows whose: the groups that there were then
//! DIR/leases     replicas here may have promised what leases for reads rest on
//! DIR/reserve    space given back when the disk is full, so that deletes and compaction still run;
//!                half of it only at the next start, which needs some too
//! DIR/log        the write-ahead log
//! DIR/state      the state store
//! ```
//! Files are replaced by writing a new one, syncing it, renaming it, and syncing the directory. All of it is
//! readable by its owner alone. What a node passes on to others (`table`, `ages`, `boots`) has a checksum from
//! feature level 39 on.

mod error;
mod files;
mod identity;

use super::private::{self, LOST};
use crate::age::{Boots, Memory};
use crate::codec;
use crate::ids::{ClusterId, GroupId, NodeId};
use crate::limits;
use crate::lock::locked;
use crate::shard::{InitPlan, Table};
pub use error::HomeError;
use files::{read, sealed, unsealed, write, write_bytes};
pub use identity::HomeIdentity;
use nix::fcntl::{Flock, FlockArg};
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};

/// What is in a data directory. A directory that holds anything else is not ours alone: its mode stays.
const NAMES: [&str; 11] = [
    "LOCK", "identity", "cluster", "table", "ages", "boots", "suspects", "leases", "reserve",
    "log", "state",
];

/// The first feature level with checksums. Older programs would leave such files aside.
const SEALED_LEVEL: u32 = 39;

/// With more free bytes than these the reserve is made.
pub const RESERVE_FROM_BYTES: u64 = limits::DISK_LOW_BYTES + 2 * limits::DISK_RESERVE_BYTES;

/// An open data directory; closing it gives the lock back.
///
/// Who asks for its plan, table or cluster never waits for the disk.
#[derive(Debug)]
pub struct Home {
    dir: PathBuf,
    identity: HomeIdentity,
    plan: OnceLock<InitPlan>,
    table: Mutex<Option<Arc<Table>>>,
    /// Held while a file is written that several threads may want to write.
    writing: Mutex<()>,
    _lock: Flock<File>,
}

impl Home {
    /// Opens or creates the directory for this node.
    ///
    /// # Errors
    /// See [`HomeError`].
    pub fn open(dir: &Path, node: NodeId) -> Result<Self, HomeError> {
        let at = |path: &Path| {
            let path = path.to_owned();
            move |error| HomeError::Io { path, error }
        };
        private::make_folder(dir).map_err(at(dir))?;
        if let Some(folder) = of_others(dir) {
            return Err(HomeError::Taken(folder));
        }
        Self::make_room(dir);
        let lock_path = dir.join("LOCK");
        let lock = private::options().create(true).truncate(false).open(&lock_path);
        let lock = lock.map_err(at(&lock_path))?;
        let lock = Flock::lock(lock, FlockArg::LockExclusiveNonblock)
            .map_err(|_| HomeError::InUse(dir.to_owned()))?;
        if let Err(error) = close(dir) {
            tracing::warn!(
                "others may be able to read what is in {}: {error}; make it this user's",
                dir.display()
            );
        }

        let identity = HomeIdentity::open(dir, node)?;
        let plan = read::<InitPlan>(&dir.join("cluster"))?.map(OnceLock::from).unwrap_or_default();
        let (table, writing) = (Mutex::new(Self::read_table(dir)?.map(Arc::new)), Mutex::new(()));
        let home = Self { dir: dir.to_owned(), identity, plan, table, writing, _lock: lock };
        home.fill_reserve();
        Ok(home)
    }

    /// The state store in a data directory, for who only reads that.
    ///
    /// # Errors
    /// When there is none, or a later program has written it.
    pub fn state_in(dir: &Path) -> Result<PathBuf, HomeError> {
        HomeIdentity::check_level(dir)?;
        let state = dir.join("state");
        match fs::read_dir(&state).map(|mut files| files.next()) {
            Ok(Some(_)) => Ok(state),
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                Err(HomeError::Io { path: state, error })
            }
            _ => Err(HomeError::NoState(dir.to_owned())),
        }
    }

    /// Where the log of a data directory is.
    #[must_use]
    pub fn log_in(dir: &Path) -> PathBuf {
        dir.join("log")
    }

    /// Who lives here.
    #[must_use]
    pub fn identity(&self) -> &HomeIdentity {
        &self.identity
    }

    /// The plan this node was founded by.
    #[must_use]
    pub fn plan(&self) -> Option<&InitPlan> {
        self.plan.get()
    }

    /// Remembers the plan this node was founded by, synced. It has none yet.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn found(&self, plan: InitPlan) -> Result<(), HomeError> {
        write(&self.dir, "cluster", &plan)?;
        self.plan.get_or_init(|| plan);
        Ok(())
    }

    /// The newest config table that the node has seen in its earlier lives.
    #[must_use]
    pub fn table(&self) -> Option<Arc<Table>> {
        locked(&self.table).clone()
    }

    /// The cluster that the node belongs to.
    #[must_use]
    pub fn cluster(&self) -> Option<ClusterId> {
        let of_table = self.table().map(|table| table.cluster);
        of_table.or(self.plan().map(|plan| plan.cluster))
    }

    /// Remembers a config table, synced, if it is the newest.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn remember(&self, table: Arc<Table>) -> Result<(), HomeError> {
        let _writing = locked(&self.writing);
        let known = self.table();
        if known.as_ref().is_none_or(|known| known.stamp() < table.stamp()) {
            if known.is_none_or(|known| known.feature_level != table.feature_level) {
                self.identity.demand(&self.dir, table.feature_level)?;
            }
            self.write_at(table.feature_level, "table", table.encode_with_settings())?;
            *locked(&self.table) = Some(table);
        }
        Ok(())
    }

    fn write_at(&self, level: u32, name: &str, bytes: Vec<u8>) -> Result<(), HomeError> {
        write_bytes(&self.dir, name, &if level >= SEALED_LEVEL { sealed(bytes) } else { bytes })
    }

    fn level(&self) -> u32 {
        self.table().map_or(1, |table| table.feature_level)
    }

    /// What cannot be read can be had from any other node.
    fn read_table(dir: &Path) -> Result<Option<Table>, HomeError> {
        let path = dir.join("table");
        match fs::read(&path) {
            Ok(file) => Ok(unsealed(&file)
                .ok_or_else(|| "its checksum is wrong".to_owned())
                .and_then(|bytes| Table::decode(bytes).map_err(|error| error.to_string()))
                .inspect_err(|error| {
                    tracing::warn!("the table in {} is left aside: {error}", path.display())
                })
                .ok()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(HomeError::Io { path, error }),
        }
    }

    /// What was kept about the disks of other nodes. What cannot be read can be had from any of
    /// them.
    #[must_use]
    pub fn ages(&self) -> Memory {
        self.read_or_default("ages")
    }

    /// Which processes this disk has had. Who knows nothing of them knows that it begins now.
    #[must_use]
    pub fn boots(&self) -> Boots {
        self.read_or_default("boots")
    }

    fn read_or_default<T: DeserializeOwned + Default>(&self, name: &str) -> T {
        let file = fs::read(self.dir.join(name)).ok();
        file.and_then(|file| codec::decode(unsealed(&file)?).ok()).unwrap_or_default()
    }

    /// Keeps which processes this disk has had, synced: before the newest says a word.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn remember_boots(&self, boots: &Boots) -> Result<(), HomeError> {
        self.write_at(self.level(), "boots", codec::encode(boots))
    }

    /// Keeps what is known about the disks of other nodes, synced.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn remember_ages(&self, ages: &Memory) -> Result<(), HomeError> {
        self.write_at(self.level(), "ages", codec::encode(ages))
    }

    /// The groups that may have lived in what the log has lost. If that cannot be told, any may.
    #[must_use]
    pub fn suspects(&self) -> Option<BTreeSet<GroupId>> {
        read(&self.dir.join("suspects")).ok().flatten()
    }

    /// Keeps them, synced: before the log is mended, for those of an earlier loss are too few.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn remember_suspects(&self, groups: &BTreeSet<GroupId>) -> Result<(), HomeError> {
        let _writing = locked(&self.writing);
        write(&self.dir, "suspects", groups)
    }

    /// Whether replicas here may have promised what leases rest on, in this life or an earlier one.
    #[must_use]
    pub fn promises_leases(&self) -> bool {
        // If it cannot be told, they may.
        !matches!(self.dir.join("leases").try_exists(), Ok(false))
    }

    /// Remembers whether they may, synced. Before they do; and not before what they promised is over.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn set_promises_leases(&self, may: bool) -> Result<(), HomeError> {
        if may {
            return write(&self.dir, "leases", &true);
        }
        let path = self.dir.join("leases");
        let removed = fs::remove_file(&path).and_then(|()| File::open(&self.dir)?.sync_all());
        removed.map_err(|error| HomeError::Io { path, error })
    }

    /// Where the write-ahead log lives.
    #[must_use]
    pub fn log_dir(&self) -> PathBuf {
        Self::log_in(&self.dir)
    }

    /// Where the state store lives.
    #[must_use]
    pub fn state_dir(&self) -> PathBuf {
        self.dir.join("state")
    }

    /// The directory itself.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Free bytes on its disk.
    #[must_use]
    pub fn free_bytes(&self) -> u64 {
        free_bytes(&self.dir)
    }

    /// Gives half of the reserve back to the disk. It comes back by [`Home::fill_reserve`].
    pub fn release_reserve(&self) {
        let file = private::options().open(self.dir.join("reserve"));
        // There may be none.
        let _ = file.and_then(|file| file.set_len(limits::DISK_RESERVE_BYTES / 2));
    }

    /// To be called before anything is written in a data directory: on a full disk all of the
    /// reserve is given back, so that the node can start there and be helped.
    pub fn make_room(dir: &Path) {
        if free_bytes(dir) < limits::DISK_RESERVE_BYTES {
            let _ = fs::remove_file(dir.join("reserve"));
        }
    }

    /// Makes the reserve, if there is ample room for it. Having none is no error.
    pub fn fill_reserve(&self) {
        let path = self.dir.join("reserve");
        let enough = self.free_bytes() > RESERVE_FROM_BYTES;
        let is_whole =
            fs::metadata(&path).is_ok_and(|file| file.len() >= limits::DISK_RESERVE_BYTES);
        if is_whole || !enough {
            return;
        }
        let made = private::options().create(true).truncate(true).open(&path).and_then(|file| {
            nix::fcntl::posix_fallocate(&file, 0, limits::DISK_RESERVE_BYTES.cast_signed())
                .map_err(io::Error::from)
        });
        if made.is_err() {
            let _ = fs::remove_file(&path);
        }
    }
}

/// A folder that the node would take and close, if another program has filled it before any node was here.
fn of_others(dir: &Path) -> Option<PathBuf> {
    if dir.join("LOCK").exists() || dir.join("identity").exists() {
        return None;
    }
    // New volumes come with such things.
    let counts = |name: OsString| name != LOST && !name.as_encoded_bytes().starts_with(b".");
    let is_filled = |folder: &PathBuf| {
        fs::read_dir(folder).into_iter().flatten().flatten().any(|it| counts(it.file_name()))
    };
    ["log", "state"].map(|name| dir.join(name)).into_iter().find(is_filled)
}

/// Keeps others out of what an earlier life made for everybody to read.
fn close(dir: &Path) -> io::Result<()> {
    let mut is_ours = true;
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        let name = name.to_string_lossy();
        if NAMES.contains(&name.trim_end_matches(".new")) {
            private::close(&dir.join(&*name))?;
        } else if name != LOST {
            is_ours = false;
        }
    }
    if is_ours { private::close(dir) } else { Ok(()) }
}

/// Free bytes on the disk under `path`; 0 if that cannot be told.
#[must_use]
pub fn free_bytes(path: &Path) -> u64 {
    nix::sys::statvfs::statvfs(path)
        .map_or(0, |stat| stat.blocks_available().saturating_mul(stat.fragment_size()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shard::{ConfigCommand, local_plan};

    #[test]
    fn the_log_of_another_program_is_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("state").join(LOST)).unwrap();
        fs::create_dir_all(dir.path().join("log/.snapshot")).unwrap();
        fs::create_dir_all(dir.path().join("log/web")).unwrap();
        assert!(matches!(Home::open(dir.path(), NodeId(1)), Err(HomeError::Taken(_))));
        fs::remove_dir(dir.path().join("log/web")).unwrap();
        assert!(Home::open(dir.path(), NodeId(1)).is_ok());
    }

    #[test]
    fn a_second_holder_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let held = Home::open(dir.path(), NodeId(1)).unwrap();
        assert!(matches!(Home::open(dir.path(), NodeId(1)), Err(HomeError::InUse(_))));
        drop(held);
        assert!(Home::open(dir.path(), NodeId(1)).is_ok());
    }

    #[test]
    fn a_damaged_table_is_left_aside_and_one_of_a_lower_level_is_as_older_programs_read_it() {
        let dir = tempfile::tempdir().unwrap();
        let (path, open) =
            (dir.path().join("table"), || Home::open(dir.path(), NodeId(1)).unwrap());
        let mut table = Table::found(&local_plan(1, 1)).unwrap();
        for level in [SEALED_LEVEL - 1, SEALED_LEVEL] {
            table = table.after(&ConfigCommand::Raise(level)).unwrap();
            table.version.0 += 1;
            open().remember(Arc::new(table.clone())).unwrap();
            assert_eq!(open().table().as_deref(), Some(&table));
            assert_eq!(Table::decode(&fs::read(&path).unwrap()).is_ok(), level < SEALED_LEVEL);
        }
        let whole = fs::read(&path).unwrap();
        for at in 0..whole.len() {
            let mut damaged = whole.clone();
            damaged[at] ^= 0x40;
            fs::write(&path, damaged).unwrap();
            assert_eq!(Home::read_table(dir.path()).unwrap(), None, "byte {at}");
        }
    }

    #[test]
    fn a_promise_is_remembered_until_it_is_over() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::open(dir.path(), NodeId(1)).unwrap();
        assert!(!home.promises_leases());
        home.set_promises_leases(true).unwrap();
        drop(home);
        let home = Home::open(dir.path(), NodeId(1)).unwrap();
        assert!(home.promises_leases());
        home.set_promises_leases(false).unwrap();
        assert!(!home.promises_leases());
    }

    #[test]
    fn what_an_earlier_life_left_open_is_closed() {
        use std::os::unix::fs::PermissionsExt;
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("data");
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        let open = |path: &Path, mode| {
            fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
        };
        let live = || {
            let home = Home::open(&dir, NodeId(1)).unwrap();
            home.set_promises_leases(true).unwrap();
            fs::create_dir_all(home.state_dir()).unwrap();
            fs::write(home.state_dir().join("rows"), "x").unwrap();
        };
        live();
        assert_eq!(mode(&dir), 0o700);
        open(&dir, 0o755);
        open(&dir.join("state"), 0o755);
        open(&dir.join("state/rows"), 0o644);
        open(&dir.join("identity"), 0o644);
        live();
        let modes = ["", "state", "state/rows", "identity"].map(|name| mode(&dir.join(name)));
        assert_eq!(modes, [0o700, 0o700, 0o600, 0o600]);

        // Somebody else keeps something there.
        fs::write(dir.join("letters"), "x").unwrap();
        open(&dir.join("letters"), 0o644);
        open(&dir, 0o755);
        live();
        assert_eq!((mode(&dir), mode(&dir.join("letters"))), (0o755, 0o644));
    }

    #[test]
    fn half_of_the_reserve_is_kept_for_the_next_start() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::open(dir.path(), NodeId(1)).unwrap();
        let size = || fs::metadata(dir.path().join("reserve")).map_or(0, |file| file.len());
        // On a disk without ample room there is none.
        if size() == limits::DISK_RESERVE_BYTES {
            home.release_reserve();
            assert_eq!(size(), limits::DISK_RESERVE_BYTES / 2);
            home.fill_reserve();
            assert_eq!(size(), limits::DISK_RESERVE_BYTES);
        }
    }
}
