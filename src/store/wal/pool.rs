//! Files that wait to become segments.
//!
//! A file is filled with zeros once, so that later writes into it need no new blocks and a sync of them
//! no change of the file's own data; that makes syncs up to twice as fast. The filling is done ahead of
//! time by a thread, unless the log is told to do everything in order.
//!
//! So it is here that the log finds the disk full, unless the file system copies on write. Nothing is
//! uncertain after that: it may wait for room.

use super::format::BLOCK;
use super::segment::Spare;
use super::write::LogOptions;
use crate::controls::{Control, active};
use crate::limits;
use crate::store::background::come_last;
use crate::store::disk::{Disk, File, is_full};
use crate::store::home::free_bytes;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Zeros written before a sync, bytes: a commit's sync waits behind no more.
const FILL_BYTES: usize = 1024 * 1024;
/// Between two such pieces the disk is left alone for as long as one took, at most so long.
const FILL_PAUSE_MAX: Duration = Duration::from_millis(100);
/// A segment that must be made while somebody waits is so many times smaller.
const HURRY: u64 = limits::SEGMENT_BYTES / limits::SEGMENT_HURRY_BYTES;
/// Between two looks at whether the disk has room again.
const ROOM_POLL: Duration = Duration::from_millis(100);

/// The name of a log file, by its number.
fn name(number: u64) -> String {
    format!("{number:08}.log")
}

/// The number of a log file; `None` if the file is none of ours.
pub(super) fn number(name: &str) -> Option<u64> {
    name.strip_suffix(".log")?.parse().ok()
}

/// See the module.
#[derive(Debug)]
pub(super) struct Pool<D: Disk> {
    disk: D,
    dir: PathBuf,
    options: LogOptions,
    spares: Vec<Spare<D::File>>,
    next_file: u64,
    preparing: Option<Preparing<D::File>>,
    /// As long as this is set, a full disk is waited for and is no error.
    pub(super) waits_for_room: Arc<AtomicBool>,
}

#[derive(Debug)]
struct Preparing<F> {
    thread: JoinHandle<io::Result<Spare<F>>>,
    order: Arc<Order>,
}

/// What is wanted of the thread that prepares a file.
#[derive(Debug, Default)]
struct Order {
    cancel: AtomicBool,
    /// Somebody waits.
    hurry: AtomicBool,
}

impl<D: Disk> Pool<D> {
    pub(super) fn new(disk: D, dir: &Path, options: LogOptions, next_file: u64) -> Self {
        let (dir, waits_for_room) = (dir.to_owned(), Arc::default());
        Self { disk, dir, options, spares: Vec::new(), next_file, preparing: None, waits_for_room }
    }

    /// Gives a file of the log another name, by which it is none of ours.
    pub(super) fn put_aside(&self, path: &Path) -> io::Result<()> {
        self.disk.rename(path, &path.with_extension("damaged"))?;
        self.disk.sync_dir(&self.dir)
    }

    /// Takes a file that is not needed any more, for later use if there are not enough of its kind.
    pub(super) fn give(&mut self, spare: Spare<D::File>) -> io::Result<()> {
        if self.spares.len() < limits::SEGMENTS_SPARE_MAX && spare.capacity == self.segment_bytes()
        {
            self.spares.push(spare);
            Ok(())
        } else {
            // If its name comes back after a power cut, it is found again as a spare.
            self.disk.remove(&spare.path)
        }
    }

    /// Removes all files but one: nobody is in a hurry.
    pub(super) fn trim(&mut self) -> io::Result<()> {
        while self.spares.len() > 1 {
            let spare = self.spares.pop().expect("more than one");
            self.disk.remove(&spare.path)?;
        }
        Ok(())
    }

    pub(super) fn segment_bytes(&self) -> u64 {
        self.options.segment_bytes.next_multiple_of(BLOCK)
    }

    /// A file of at least so many bytes. Its name is durable.
    pub(super) fn take(&mut self, bytes_min: u64) -> io::Result<Spare<D::File>> {
        if bytes_min <= self.segment_bytes() {
            if let Some(spare) = self.spares.pop() {
                return Ok(spare);
            }
            if let Some(Preparing { thread, order }) = self.preparing.take() {
                order.hurry.store(true, Ordering::Relaxed);
                if let Ok(Ok(spare)) = thread.join() {
                    return Ok(spare);
                }
            }
        }
        let bytes = match self.options.background_prepare {
            true => self.segment_bytes() / HURRY,
            false => self.segment_bytes(),
        };
        self.make(bytes.max(bytes_min))
    }

    /// Makes a file now, or as soon as there is room for it.
    fn make(&mut self, bytes: u64) -> io::Result<Spare<D::File>> {
        let order = Order { hurry: AtomicBool::new(true), ..Order::default() };
        let mut has_waited = false;
        loop {
            let waits = self.waits_for_room.load(Ordering::Relaxed);
            // A try in vain would take the last bytes from all others for a moment.
            if !waits || self.disk.free_bytes(&self.dir)? >= bytes {
                let path = self.next_path();
                match prepare(&self.disk, &self.dir, path, bytes, &order) {
                    Err(error) if waits && is_full(&error) => {}
                    Ok(spare) if has_waited => {
                        tracing::info!("the disk has room: the log goes on");
                        return Ok(spare);
                    }
                    made => return made,
                }
            }
            if !std::mem::replace(&mut has_waited, true) {
                tracing::error!(
                    dir = %self.dir.display(),
                    "the disk is full: the log waits, and the groups here go on without this node; \
                     free some space, or restart the node, which gives up its reserve"
                );
            }
            thread::sleep(ROOM_POLL);
        }
    }

    /// Sees to it that the next [`Pool::take`] need not wait.
    pub(super) fn prepare_ahead(&mut self) {
        if !self.options.background_prepare || !self.spares.is_empty() || self.preparing.is_some() {
            return;
        }
        if free_bytes(&self.dir) < limits::DISK_LOW_BYTES {
            // Others need that more, for the moment in which it is found not to fit, too. A small one
            // is made when it is needed.
            return;
        }
        let (disk, dir, path) = (self.disk.clone(), self.dir.clone(), self.next_path());
        let bytes = self.segment_bytes();
        let order = Arc::new(Order::default());
        let its = Arc::clone(&order);
        let thread = thread::Builder::new().name("log-spare".into()).spawn(move || {
            come_last();
            prepare(&disk, &dir, path, bytes, &its)
        });
        // Without a thread the file is made when it is needed.
        self.preparing = thread.ok().map(|thread| Preparing { thread, order });
    }

    fn next_path(&mut self) -> PathBuf {
        self.next_file += 1;
        self.dir.join(name(self.next_file))
    }
}

impl<D: Disk> Drop for Pool<D> {
    fn drop(&mut self) {
        if let Some(preparing) = self.preparing.take() {
            preparing.order.cancel.store(true, Ordering::Relaxed);
            // Its error, if any, was about a file that nobody needs any more.
            let _ = preparing.thread.join();
        }
    }
}

/// Makes a file of zeros. If that fails, what there is of it is removed as well as may be.
fn prepare<D: Disk>(
    disk: &D,
    dir: &Path,
    path: PathBuf,
    bytes: u64,
    order: &Order,
) -> io::Result<Spare<D::File>> {
    let capacity = bytes.next_multiple_of(BLOCK);
    let file = disk.create(&path)?;
    let filled = fill(&file, capacity, order);
    if active(Control::NameNotSynced) {
        return filled.map(|()| Spare { file, path, capacity });
    }
    let filled = filled.and_then(|()| disk.sync_dir(dir));
    match filled {
        Ok(()) => Ok(Spare { file, path, capacity }),
        Err(error) => {
            let _ = disk.remove(&path);
            Err(error)
        }
    }
}

fn fill(file: &impl File, capacity: u64, order: &Order) -> io::Result<()> {
    let zeros = vec![0; FILL_BYTES.min(usize::try_from(capacity).unwrap_or(FILL_BYTES))];
    let mut offset = 0;
    while offset < capacity {
        if order.cancel.load(Ordering::Relaxed) {
            return Err(io::ErrorKind::Interrupted.into());
        }
        let begun = Instant::now();
        let rest = usize::try_from(capacity - offset).unwrap_or(FILL_BYTES);
        let piece = &zeros[..zeros.len().min(rest)];
        file.write_at(&mut [IoSlice::new(piece)], offset)?;
        file.sync_data()?;
        offset += piece.len() as u64;
        if offset < capacity && !order.hurry.load(Ordering::Relaxed) {
            thread::sleep(begun.elapsed().min(FILL_PAUSE_MAX));
        }
    }
    Ok(())
}
