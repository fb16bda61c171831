//! The folder of a backup, and the earlier ones that it needs.

use super::manifest::{Manifest, hex};
use crate::answer::Trouble;
use crate::progress::Progress;
use crate::words::ranges;
use eraft::ids::Bucket;
use eraft::rdb::checksum;
use eraft::shard::BucketRange;
use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

const DUMP: &str = "dump.rdb";
const MANIFEST: &str = "manifest.json";
const NOTES: &str = "notes";
/// What is not finished has this behind its name.
const PART: &str = "part";
/// An earlier backup needs an earlier one, and so on.
const CHAIN_MAX: usize = 1_000;

fn trouble(path: &Path) -> impl Fn(io::Error) -> Trouble {
    let path = path.display().to_string();
    move |error| Trouble::new(format!("cannot use {path}: {error}"))
}

/// A folder that a backup is written into. What is not finished goes when this is dropped; a signal leaves it.
pub(super) struct Folder {
    dir: PathBuf,
    /// The dump file, which nobody else writes meanwhile.
    dump: File,
}

fn part(dir: &Path, name: &str) -> PathBuf {
    dir.join(format!("{name}.{PART}"))
}

fn is_unused(dir: &Path) -> Result<(), Trouble> {
    if dir.join(DUMP).exists() || dir.join(MANIFEST).exists() {
        return Err(Trouble::new(format!(
            "{} has a backup already: name a new folder",
            dir.display()
        )));
    }
    Ok(())
}

impl Folder {
    /// Makes it if it is not there.
    pub(super) fn begin(dir: &Path) -> Result<Self, Trouble> {
        fs::create_dir_all(dir).map_err(trouble(dir))?;
        is_unused(dir)?;
        let path = part(dir, DUMP);
        let mut options = File::options();
        // A backup has all that the cluster has, and its certificates guard that.
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        let dump = options.append(true).create(true).open(&path);
        let dump = dump.map_err(trouble(&path))?;
        match dump.try_lock() {
            Err(TryLockError::WouldBlock) => {
                return Err(Trouble::new(format!(
                    "another backup is being written into {}",
                    dir.display()
                )));
            }
            // Some network file systems have no locks.
            Ok(()) | Err(TryLockError::Error(_)) => {}
        }
        // Who had the lock may just have finished, and renamed this very file.
        is_unused(dir)?;
        Ok(Self { dir: dir.into(), dump })
    }

    /// The dump file and the notes of it, to append to.
    pub(super) fn files(&self) -> Result<(File, File), Trouble> {
        let notes = File::options().append(true).create(true).open(part(&self.dir, NOTES));
        notes.and_then(|notes| Ok((self.dump.try_clone()?, notes))).map_err(trouble(&self.dir))
    }

    /// Whether the dump file has at least so many bytes.
    pub(super) fn has(&self, bytes: u64) -> bool {
        self.dump.metadata().is_ok_and(|file| file.len() >= bytes)
    }

    /// What an earlier process has noted.
    pub(super) fn notes(&self) -> Result<Vec<u8>, Trouble> {
        match fs::read(part(&self.dir, NOTES)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            read => read.map_err(trouble(&self.dir)),
        }
    }

    /// Reads the dump file before it gets its name.
    pub(super) fn check(&self, manifest: &Manifest) -> Result<(), Trouble> {
        check_one(&part(&self.dir, DUMP), manifest)
    }

    /// Gives the files their names; the manifest last.
    pub(super) fn finish(&self, manifest: &Manifest) -> Result<(), Trouble> {
        let text = serde_json::to_vec(manifest).map_err(|error| Trouble::new(error.to_string()))?;
        let unfinished = part(&self.dir, MANIFEST);
        let write = || {
            let mut file = File::create(&unfinished)?;
            file.write_all(&text)?;
            file.sync_all()?;
            for name in [DUMP, MANIFEST] {
                fs::rename(part(&self.dir, name), self.dir.join(name))?;
                File::open(&self.dir)?.sync_all()?;
            }
            Ok(())
        };
        write().map_err(trouble(&self.dir))
    }

    /// An earlier backup as it is named here: one beside this is found also when both have moved.
    pub(super) fn name_of(&self, other: &Path) -> PathBuf {
        let full = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.into());
        let (own, other) = (full(&self.dir), full(other));
        match other.file_name() {
            Some(name) if own.parent() == other.parent() => Path::new("..").join(name),
            _ => other,
        }
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        // Finished ones have another name.
        for name in [NOTES, DUMP, MANIFEST] {
            let _ = fs::remove_file(part(&self.dir, name));
        }
    }
}

/// Buckets whose keys are wanted; `None`: all.
type Wanted = Option<BTreeSet<Bucket>>;

/// A backup and the earlier ones that have the rest of its keys.
#[derive(Debug)]
pub(crate) struct Chain(Vec<(PathBuf, Manifest)>);

impl Chain {
    /// Looks for all of them.
    pub(crate) fn open(dir: &Path) -> Result<Self, Trouble> {
        let (mut found, mut next) = (Vec::<(_, Manifest)>::new(), Some(dir.to_owned()));
        while let Some(dir) = next.take() {
            let manifest = read(&dir)?;
            if found.last().is_some_and(|(_, later)| !later.rests_on(&manifest)) {
                return Err(Trouble::new(format!(
                    "{} is another backup than the one that is needed from there",
                    dir.display()
                )));
            }
            if let Some(since) = &manifest.since
                && !since.buckets.is_empty()
            {
                // Else the path would grow by `../NAME` with each, beyond what the system takes.
                let earlier = dir.join(&since.dir);
                next = Some(earlier.canonicalize().unwrap_or(earlier));
            }
            found.push((dir, manifest));
            if found.len() > CHAIN_MAX {
                return Err(Trouble::new("the backup needs too many others"));
            }
        }
        Ok(Self(found))
    }

    /// Whether one more could not be restored.
    pub(crate) fn is_full(&self) -> bool {
        self.0.len() == CHAIN_MAX
    }

    /// Looks whether all dump files are there, without reading them.
    pub(super) fn look(&self) -> Result<(), Trouble> {
        self.0.iter().try_for_each(|(dir, manifest)| open(&dir.join(DUMP), manifest).map(drop))
    }

    /// The one that was asked for.
    pub(crate) fn newest(&self) -> (&Path, &Manifest) {
        let (dir, manifest) = &self.0[0];
        (dir, manifest)
    }

    /// Each dump file, and what is to be taken from there.
    pub(crate) fn files(&self) -> Result<Vec<(PathBuf, Wanted)>, Trouble> {
        let (mut files, mut wanted) = (Vec::new(), None::<BTreeSet<_>>);
        for (dir, manifest) in &self.0 {
            files.push((dir.join(DUMP), wanted.clone()));
            let kept = manifest.since.as_ref().filter(|since| !since.buckets.is_empty());
            let kept = kept
                .map(|since| ranges(&since.buckets))
                .transpose()
                .map_err(|why| Trouble::new(format!("{}: {why}", dir.join(MANIFEST).display())))?;
            let kept = kept.into_iter().flat_map(|kept| kept.0);
            let kept: BTreeSet<Bucket> = kept.flat_map(BucketRange::buckets).collect();
            wanted = Some(match wanted {
                None => kept,
                Some(wanted) => wanted.intersection(&kept).copied().collect(),
            });
        }
        Ok(files)
    }
}

fn read(dir: &Path) -> Result<Manifest, Trouble> {
    let path = dir.join(MANIFEST);
    let text = fs::read(&path).map_err(|error| {
        let what = if error.kind() == io::ErrorKind::NotFound {
            "there is no finished backup".to_owned()
        } else {
            error.to_string()
        };
        Trouble::new(format!("cannot read {}: {what}", path.display()))
    })?;
    let manifest: Manifest = serde_json::from_slice(&text)
        .map_err(|error| Trouble::new(format!("cannot understand {}: {error}", path.display())))?;
    if !manifest.is_known() {
        return Err(Trouble::new(format!("{} was written by a newer eraftctl", path.display())));
    }
    Ok(manifest)
}

/// Refuses the folder of a backup, and the dump file of one that leaves keys to an earlier one.
pub(crate) fn refuse_as_dump(path: &Path) -> Result<(), Trouble> {
    let is_part = |dir: &&Path| {
        let since = read(dir).ok().and_then(|manifest| manifest.since);
        path.ends_with(DUMP) && since.is_some_and(|since| !since.buckets.is_empty())
    };
    let (what, dir) = match path.parent().filter(is_part) {
        Some(dir) => ("has only the keys that had changed since an earlier backup", dir),
        None if path.join(MANIFEST).exists() => ("is a backup", path),
        None => return Ok(()),
    };
    let dir = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
    Err(Trouble::new(format!(
        "{} {what}: say `eraftctl restore {}`",
        path.display(),
        dir.display()
    )))
}

/// Reads all dump files, and says which is not as it was written.
pub(crate) fn check(chain: &Chain) -> Result<(), Trouble> {
    chain.0.iter().try_for_each(|(dir, manifest)| check_one(&dir.join(DUMP), manifest))
}

fn damaged(path: &Path) -> Trouble {
    Trouble::new(format!(
        "{} is damaged, or a Redis that ran there has saved over it: take another",
        path.display()
    ))
}

/// A dump file, if it is as long as it was.
fn open(path: &Path, manifest: &Manifest) -> Result<File, Trouble> {
    let file = File::open(path).map_err(trouble(path))?;
    if file.metadata().map_err(trouble(path))?.len() != manifest.bytes {
        return Err(damaged(path));
    }
    Ok(file)
}

fn check_one(path: &Path, manifest: &Manifest) -> Result<(), Trouble> {
    let (file, mut end) = (open(path, manifest)?, [0; size_of::<u64>()]);
    let mut progress = Progress::new(manifest.bytes);
    let told = format!("checking {}", path.display());
    let sum = checksum(&file, &mut |position| progress.tell(position, &told));
    let sum = sum.map_err(trouble(path))?;
    let place = manifest.bytes.saturating_sub(end.len() as u64);
    file.read_exact_at(&mut end, place).map_err(trouble(path))?;
    if hex(sum) != manifest.checksum || end != sum.to_le_bytes() {
        return Err(damaged(path));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::manifest::Since;
    use super::*;
    use std::collections::BTreeMap;
    use std::time::Duration;

    #[test]
    fn a_base_with_the_same_dump_and_other_keys_is_another_one() {
        let manifest = |since: Option<Since>, digest| {
            let digests = [(Bucket(1), digest), (Bucket(2), 7)].into();
            Manifest::new(String::new(), Duration::ZERO, (0, 0, 0), since, digests)
        };
        let since =
            |buckets: &str| Since { dir: "..".into(), checksum: hex(0), buckets: buckets.into() };
        assert!(manifest(Some(since("1-2")), 5).rests_on(&manifest(None, 5)));
        assert!(manifest(Some(since("2")), 5).rests_on(&manifest(None, 6)));
        assert!(!manifest(Some(since("1-2")), 5).rests_on(&manifest(None, 6)));
    }

    #[test]
    fn the_longest_chain_is_found_whatever_its_names() {
        let all = tempfile::tempdir().unwrap();
        let name = |number: usize| format!("hourly-backup-{number:06}");
        for number in 0..CHAIN_MAX {
            let since = number.checked_sub(1).map(|earlier| Since {
                dir: Path::new("..").join(name(earlier)),
                checksum: hex(0),
                buckets: "1".into(),
            });
            let manifest =
                Manifest::new(String::new(), Duration::ZERO, (0, 0, 0), since, BTreeMap::new());
            let dir = all.path().join(name(number));
            fs::create_dir(&dir).unwrap();
            fs::write(dir.join(MANIFEST), serde_json::to_vec(&manifest).unwrap()).unwrap();
        }
        let chain = Chain::open(&all.path().join(name(CHAIN_MAX - 1)));
        assert_eq!(chain.map(|chain| chain.is_full()).map_err(|why| why.to_string()), Ok(true));
    }
}
