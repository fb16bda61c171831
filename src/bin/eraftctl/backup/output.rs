//! The dump file while it is written, no faster than it may be.

use crate::answer::Trouble;
use crate::progress::Progress;
use eraft::rdb::DumpOutput;
use eraft::report::table::bytes;
use std::fs::File;
use std::io;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// See the module's first lines. Pieces are written on the only thread: they are small, and nothing else is to be done.
pub(super) struct Output {
    file: DumpOutput<File>,
    progress: Progress,
    /// Bytes per second.
    rate: Option<u64>,
    begun: Instant,
}

fn trouble(error: io::Error) -> Trouble {
    Trouble::new(format!("cannot write the backup: {error}"))
}

impl Output {
    /// About so many bytes will come.
    pub(super) fn new(file: File, length: u64, rate: Option<u64>) -> Result<Self, Trouble> {
        let file = DumpOutput::new(file).map_err(trouble)?;
        Ok(Self { file, progress: Progress::new(length), rate, begun: Instant::now() })
    }

    pub(super) async fn add(&mut self, keys: &[u8]) -> Result<(), Trouble> {
        self.file.add(keys).map_err(trouble)?;
        let done = self.file.bytes();
        self.progress.tell(done, bytes(done));
        if let Some(rate) = self.rate {
            sleep_until(self.begun + Duration::from_secs_f64(done as f64 / rate.max(1) as f64))
                .await;
        }
        Ok(())
    }

    /// Its length, once it is on disk, and its checksum.
    pub(super) fn finish(self) -> Result<(u64, u64), Trouble> {
        let (file, checksum) = self.file.finish().map_err(trouble)?;
        file.sync_all().map_err(trouble)?;
        Ok((file.metadata().map_err(trouble)?.len(), checksum))
    }
}
