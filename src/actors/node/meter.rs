//! Measures the node as a whole, every few seconds.

use super::past::{Past, Reading, STEP};
use crate::actors::board::Board;
use crate::actors::shared::Shared;
use crate::actors::{metrics, process};
use crate::lock::locked;
use crate::net::message::{Sample, Vitals};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};

/// See the module's first line.
pub(super) struct Meter {
    shared: Arc<Shared>,
    page: metrics::Page,
    dir: PathBuf,
    past: Mutex<Past>,
    /// Bytes of the data directory, and of its disk.
    used: AtomicU64,
    size: AtomicU64,
}

impl Meter {
    /// Takes the first reading.
    pub(super) fn new(shared: Arc<Shared>, page: metrics::Page, dir: PathBuf) -> Self {
        let meter =
            Self { shared, page, dir, past: Mutex::default(), used: 0.into(), size: 0.into() };
        meter.read();
        meter
    }

    /// Never ends.
    pub(super) async fn run(self: Arc<Self>) {
        loop {
            tokio::time::sleep(STEP).await;
            let this = self.clone();
            // The disk may keep it waiting.
            if let Err(error) = tokio::task::spawn_blocking(move || this.read()).await {
                tracing::warn!("the node was not measured: {error}");
            }
        }
    }

    fn read(&self) {
        let (shared, disk_bytes) = (&self.shared, size_of(&self.dir));
        let disk = nix::sys::statvfs::statvfs(&self.dir);
        let size = disk.map_or(0, |disk| disk.blocks().saturating_mul(disk.fragment_size()));
        self.used.store(disk_bytes, Relaxed);
        self.size.store(size, Relaxed);
        metrics::disk(disk_bytes, size);
        let (totals, memory_bytes) = (self.page.totals(), process::resident_bytes());
        self.past().note(Reading {
            now: shared.mono(),
            time: shared.wall(),
            totals,
            memory_bytes,
            disk_bytes,
        });
    }

    /// The page of metrics, as of now.
    pub(super) fn metrics(&self) -> String {
        if let Some(routing) = self.shared.routing() {
            let health = self.shared.health();
            metrics::cluster(routing.table(), |node| health.is_lost(node));
        }
        let is_given_up = |board: &&Arc<Board>| {
            board.failed.load(Relaxed)
                && !board.forgotten.load(Relaxed)
                && !board.left_behind.load(Relaxed)
        };
        metrics::given_up(self.shared.boards().values().filter(is_given_up).count());
        metrics::unreadable(self.shared.disk.unreadable.load(Relaxed));
        metrics::clock_ahead(self.shared.clock_ahead());
        self.page.render()
    }

    pub(super) fn disk_bytes(&self) -> u64 {
        self.used.load(Relaxed)
    }

    pub(super) fn vitals(&self) -> Vitals {
        let past = self.past();
        let (activity, seconds) = past.minute(self.shared.mono(), self.page.totals());
        Vitals {
            seconds,
            activity,
            disk_size_bytes: self.size.load(Relaxed),
            certificates: metrics::certificates(),
            sample: past.samples.back().copied(),
        }
    }

    pub(super) fn samples(&self) -> Vec<Sample> {
        self.past().samples.iter().copied().collect()
    }

    fn past(&self) -> MutexGuard<'_, Past> {
        locked(&self.past)
    }
}

/// Bytes of all files below `dir`, as allocated.
fn size_of(dir: &Path) -> u64 {
    let Ok(entries) = std::fs::read_dir(dir) else { return 0 };
    entries
        .flatten()
        .map(|entry| match entry.metadata() {
            Ok(meta) if meta.is_dir() => size_of(&entry.path()),
            Ok(meta) => meta.blocks() * 512,
            Err(_) => 0,
        })
        .sum()
}
