//! Bytes on their way from a thread that must not wait to one that takes its time: in a file without a name, so that
//! memory stays small however much there is.

use nix::fcntl::{FallocateFlags, fallocate};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::sync::{Mutex, PoisonError};

/// The room of what was read is given back in pieces of so many bytes.
const EMPTIED_BYTES: u64 = 64 * 1024 * 1024;

/// See the module's first lines.
#[derive(Debug)]
pub(super) struct Spool(Mutex<Inner>);

#[derive(Debug)]
struct Inner {
    file: File,
    written: u64,
    read: u64,
}

/// A file that goes with this process. It is made where TMPDIR says.
pub(super) fn nameless() -> io::Result<File> {
    let name = getrandom::u64().map_err(io::Error::other)?;
    let path = std::env::temp_dir().join(format!("eraftctl-{name:016x}"));
    let file = File::options().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
    fs::remove_file(path)?;
    Ok(file)
}

impl Spool {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self(Mutex::new(Inner { file: nameless()?, written: 0, read: 0 })))
    }

    pub(super) fn put(&self, bytes: &[u8]) -> io::Result<()> {
        let mut inner = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        inner.file.write_all_at(bytes, inner.written)?;
        inner.written += bytes.len() as u64;
        Ok(())
    }

    /// Some of what is there, into all of `chunk` at most.
    pub(super) fn take(&self, chunk: &mut [u8]) -> io::Result<usize> {
        let mut inner = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let left = usize::try_from(inner.written - inner.read).unwrap_or(usize::MAX);
        let count = left.min(chunk.len());
        inner.file.read_exact_at(&mut chunk[..count], inner.read)?;
        inner.read += count as u64;
        if inner.read == inner.written && inner.read >= EMPTIED_BYTES {
            inner.file.set_len(0)?;
            (inner.read, inner.written) = (0, 0);
        } else if inner.read % EMPTIED_BYTES < count as u64 {
            // A reader that stays behind never empties the file. Without holes, the space stays in use.
            let hole = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
            let _ = fallocate(&inner.file, hole, 0, inner.read.cast_signed());
        }
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::MetadataExt;

    #[test]
    fn what_goes_in_comes_out_and_the_file_does_not_grow_for_ever() {
        let spool = Spool::new().unwrap();
        let (piece, mut chunk) = (vec![7; 1_000_000], vec![0; 999_999]);
        let (mut put, mut taken) = (0, 0);
        for round in 0..200 {
            spool.put(&piece).unwrap();
            put += piece.len();
            for _ in 0..2 + round % 2 {
                let count = spool.take(&mut chunk).unwrap();
                assert!(chunk[..count].iter().all(|byte| *byte == 7));
                taken += count;
            }
            assert!(spool.0.lock().unwrap().file.metadata().unwrap().len() < 70_000_000);
        }
        assert_eq!(put, taken);
    }

    #[test]
    fn who_stays_behind_keeps_no_more_than_that() {
        let (spool, mut chunk) = (Spool::new().unwrap(), vec![0; 1_000_000]);
        spool.put(&chunk).unwrap();
        for round in 0..200 {
            spool.put(&vec![round + 1; 1_000_000]).unwrap();
            assert_eq!(spool.take(&mut chunk).unwrap(), chunk.len());
            assert_eq!([chunk[0], chunk[999_999]], [round; 2]);
        }
        let blocks = spool.0.lock().unwrap().file.metadata().unwrap().blocks();
        assert!(blocks * 512 < 2 * EMPTIED_BYTES, "{blocks} blocks");
    }
}
