//! Gives the space of deleted tables and journals back piece by piece.
//!
//! A file system that is mounted with `discard` tells the disk of all blocks of a file at once, and the log's syncs
//! wait for that: 26 ms for each table of 35 MB where it was measured, and a compaction deletes many. The blocks of a
//! deleted file stay for as long as it is open (`unlink(2)`). So we open it before fjall deletes it, and cut it short
//! afterwards, as RocksDB's `DeleteScheduler` does.
//!
//! Must hold: only a file that has no name any more is cut. Whatever goes wrong, the file is closed, and the rest of it
//! goes at once.

use crate::lock::locked;
use crate::store::home::free_bytes;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Instant;

/// So many bytes go at a time.
const PIECE_BYTES: u64 = 4 * 1024 * 1024;
/// After each piece the disk is left to others for so many times as long as that took.
const REST_PER_WORK: u32 = 2;

/// See the module's first lines. Its thread ends by itself, and is not waited for: it touches nothing that has a name.
pub(super) struct Shredder {
    kept: Mutex<BTreeMap<PathBuf, File>>,
    deleted: SyncSender<(PathBuf, File)>,
    files_max: usize,
    short_bytes: u64,
}

impl Shredder {
    /// It keeps at most so many files open that are still there, and as many that are deleted. While the disk has
    /// fewer than `short_bytes` free, space comes back at once.
    pub(super) fn start(files_max: usize, short_bytes: u64) -> io::Result<Self> {
        let (deleted, coming) = sync_channel::<(PathBuf, File)>(files_max);
        std::thread::Builder::new().name("shred".to_string()).spawn(move || {
            for (path, file) in coming {
                let _ = shred(&file, path.parent().unwrap_or(&path), short_bytes);
            }
        })?;
        Ok(Self { kept: Mutex::default(), deleted, files_max, short_bytes })
    }

    /// This file is going to be deleted, and nobody reads it after that.
    pub(super) fn keep(&self, path: &Path) {
        let mut kept = locked(&self.kept);
        if kept.len() < self.files_max
            && !kept.contains_key(path)
            // Compaction counts on the space as soon as it has let go of a table.
            && free_bytes(path) >= self.short_bytes
            && let Ok(file) = File::options().write(true).open(path)
        {
            kept.insert(path.to_owned(), file);
        }
    }

    /// Begins with those that were deleted by now.
    pub(super) fn look(&self) {
        let mut kept = locked(&self.kept);
        let deleted: Vec<_> = kept.extract_if(.., |path, _| !path.exists()).collect();
        drop(kept);
        deleted.into_iter().for_each(|file| drop(self.deleted.try_send(file)));
    }
}

/// Cuts a file short that was in this folder, until one piece is left.
fn shred(file: &File, folder: &Path, short_bytes: u64) -> io::Result<()> {
    let about = file.metadata()?;
    // Somebody may have given it another name.
    if about.nlink() > 0 || about.len() <= PIECE_BYTES || free_bytes(folder) < short_bytes {
        return Ok(());
    }
    // No part of it may come back under its name after a crash.
    File::open(folder)?.sync_all()?;
    let mut length = about.len();
    while length > PIECE_BYTES && free_bytes(folder) >= short_bytes {
        let begun = Instant::now();
        length -= PIECE_BYTES;
        file.set_len(length)?;
        // A file system with a journal would gather the pieces until its next commit.
        file.sync_all()?;
        std::thread::sleep(begun.elapsed() * REST_PER_WORK);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    const BYTES: u64 = 3 * PIECE_BYTES + 5;

    fn made(path: &Path) -> File {
        let file = File::create(path).unwrap();
        file.set_len(BYTES).unwrap();
        file
    }

    #[test]
    fn only_a_file_without_any_name_is_cut_and_only_while_there_is_room() {
        let dir = tempfile::tempdir().unwrap();
        let [name, other] = ["table", "copy"].map(|name| dir.path().join(name));
        let file = made(&name);
        let left = |short_bytes| {
            shred(&file, dir.path(), short_bytes).unwrap();
            file.metadata().unwrap().len()
        };
        fs::hard_link(&name, &other).unwrap();
        fs::remove_file(&name).unwrap();
        assert_eq!(left(0), BYTES);
        fs::remove_file(&other).unwrap();
        assert_eq!([left(u64::MAX), left(0)], [BYTES, 5]);
    }

    #[test]
    fn files_are_kept_until_they_are_deleted_and_no_more_than_may_be() {
        let dir = tempfile::tempdir().unwrap();
        let (deleted, coming) = sync_channel(9);
        let shredder = Shredder { kept: Mutex::default(), deleted, files_max: 2, short_bytes: 0 };
        let paths = ["a", "b", "c"].map(|name| dir.path().join(name));
        for path in &paths {
            made(path);
            shredder.keep(path);
        }
        paths[1..].iter().for_each(|path| fs::remove_file(path).unwrap());
        shredder.look();
        assert_eq!(Vec::from_iter(coming.try_iter().map(|(path, _)| path)), paths[1..2]);
        assert_eq!(Vec::from_iter(shredder.kept.lock().unwrap().keys()), [&paths[0]]);

        let short = Shredder { kept: Mutex::default(), short_bytes: u64::MAX, ..shredder };
        short.keep(&paths[0]);
        assert!(short.kept.lock().unwrap().is_empty(), "none on a disk that is short of room");
    }
}
