//! The dump file while it is written, no faster than it may be.

use super::notes::{Note, Notes};
use crate::answer::Trouble;
use crate::progress::Progress;
use eraft::ids::GroupId;
use eraft::rdb::DumpOutput;
use eraft::report::table::bytes;
use std::fs::File;
use std::io::{self, Write};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// The file is synced after so many bytes. Left to the kernel it is written all at once, and the syncs of a node
/// on the same disk wait for that.
const UNSYNCED_BYTES_MAX: u64 = 1024 * 1024;

/// See the module's first lines. Pieces are written on the only thread: they are small, and nothing else is to be done.
pub(super) struct Output {
    dump: DumpOutput<File>,
    /// The same file, and how long it was at the last sync.
    synced: (File, u64),
    noted: File,
    pub(super) notes: Notes,
    /// From the first piece on.
    progress: Option<Progress>,
    /// Bytes per second.
    rate: Option<u64>,
    /// When this process began, and how long the file was then.
    begun: (Instant, u64),
}

fn trouble(error: io::Error) -> Trouble {
    Trouble::new(format!("cannot write the backup: {error}"))
}

impl Output {
    /// Goes on behind what is noted. Both files are open to append.
    pub(super) fn new(
        (dump, noted): (File, File),
        notes: Notes,
        rate: Option<u64>,
    ) -> Result<Self, Trouble> {
        let length = notes.written.map_or(0, |(length, _)| length);
        noted.set_len(notes.bytes).and_then(|()| dump.set_len(length)).map_err(trouble)?;
        let synced = (dump.try_clone().map_err(trouble)?, length);
        let dump = match notes.written {
            Some(written) => DumpOutput::behind(dump, written),
            None => DumpOutput::new(dump).map_err(trouble)?,
        };
        Ok(Self {
            dump,
            synced,
            noted,
            notes,
            progress: None,
            rate,
            begun: (Instant::now(), length),
        })
    }

    pub(super) fn note(&mut self, note: Note) -> Result<(), Trouble> {
        let line = note.line();
        self.notes.take(note, line.len());
        self.noted.write_all(&line).map_err(trouble)
    }

    pub(super) async fn add(
        &mut self,
        group: GroupId,
        keys: &[u8],
        goes_on: bool,
    ) -> Result<(), Trouble> {
        self.dump.add(keys).map_err(trouble)?;
        let written = self.dump.written();
        self.note(Note::Piece { group, written, goes_on })?;
        let ((begun, before), (length, _)) = (self.begun, written);
        let (file, synced) = &mut self.synced;
        if length - *synced >= UNSYNCED_BYTES_MAX {
            file.sync_data().map_err(trouble)?;
            *synced = length;
        }
        let progress = self.progress.get_or_insert_with(|| {
            let all: u64 = self.notes.moment.replicas.iter().map(|replica| replica.bytes).sum();
            Progress::new(all.saturating_sub(before))
        });
        progress.tell(length - before, bytes(length));
        if let Some(rate) = self.rate {
            let seconds = (length - before) as f64 / rate as f64;
            sleep_until(begun + Duration::from_secs_f64(seconds)).await;
        }
        Ok(())
    }

    /// What it has, its length and its checksum, once it is on disk.
    pub(super) fn finish(self) -> Result<(Notes, u64, u64), Trouble> {
        let (file, checksum) = self.dump.finish().map_err(trouble)?;
        file.sync_all().map_err(trouble)?;
        Ok((self.notes, file.metadata().map_err(trouble)?.len(), checksum))
    }
}
