//! The entries that a replica's log has beyond its state are applied, in memory alone.
//!
//! As in a recovery all of them count: a follower learns only later that what it has acknowledged is committed.

use crate::actors::apply::stored_life;
use crate::actors::supervision::guarded;
use crate::ids::{GroupId, Index};
use crate::kv::Machine;
use crate::raft::EntryKind;
use crate::rows::{RowGeneration, generation_prefix};
use crate::store::disk::Disk;
use crate::store::state::Overlay;
use crate::store::wal::Remains;

/// Brings a group's rows as far as its log goes.
///
/// # Errors
/// Which entries are left out, and why. The rows are then as the entry before those has left them.
pub(super) fn catch_up<D: Disk>(
    group: GroupId,
    log: &Remains<D>,
    rows: &mut Overlay,
) -> Result<(), String> {
    let lack = guarded(|| lack(group, log, rows));
    // A state that cannot be read is told of when it is opened.
    let (None, Ok(Some((life, last)))) = (rows.take_error(), lack) else { return Ok(()) };
    let mut replay = Replay { group, life, log, rows, done: None };
    let Err(why) = replay.through(last) else { return Ok(()) };
    let Some(done) = replay.done else { return Err(format!("its log is left out: {why}")) };
    // What has failed may have written.
    replay.through(done).map_err(|why| format!("its log is left out: {why}"))?;
    Err(format!("entries {} to {} are left out: {why}", done.next().0, last.0))
}

/// The life of a group's rows and the last entry of its log, if the state lacks that.
fn lack<D: Disk>(
    group: GroupId,
    log: &Remains<D>,
    rows: &Overlay,
) -> Option<(RowGeneration, Index)> {
    let ((life, snapshot), (base, last)) = (stored_life(group, rows).ok()??, log.span(group)?);
    let applied = Machine::open_to_read(group, life, rows).ok()??.applied();
    // Else it has ended before its log heard of the snapshot, and is of another history. A state beyond the snapshot
    // has come there by this log, whatever damage has taken of that.
    let fits = snapshot.index < applied
        || snapshot.index <= base
        || log.term_at(group, snapshot.index) == Some(snapshot.term);
    (fits && applied < last).then_some((life, last))
}

struct Replay<'a, D: Disk> {
    group: GroupId,
    life: RowGeneration,
    log: &'a Remains<D>,
    rows: &'a mut Overlay,
    /// The last entry that was applied whole.
    done: Option<Index>,
}

impl<D: Disk> Replay<'_, D> {
    /// From the stored state on. After an error the rows are those that are stored.
    fn through(&mut self, last: Index) -> Result<(), String> {
        let applied = guarded(|| self.apply(last)).unwrap_or_else(|panicked| Err(panicked.0));
        let applied = self.check_rows().and(applied);
        if applied.is_err() {
            self.rows.take_back(&generation_prefix(self.group, self.life));
        }
        applied
    }

    fn apply(&mut self, last: Index) -> Result<(), String> {
        let machine = Machine::open(self.group, self.life, self.rows);
        let Some(mut machine) = machine.map_err(|error| error.to_string())? else { return Ok(()) };
        self.check_rows()?;
        self.done = Some(machine.applied());
        let mut entries = Vec::new().into_iter();
        while machine.applied() < last {
            let next = machine.applied().next();
            if entries.as_slice().is_empty() {
                let read = self.log.read(self.group, next);
                entries = read.map_err(|error| error.to_string())?.into_iter();
            }
            let entry = entries.next().filter(|entry| entry.index == next);
            let entry = entry.ok_or("the log has lost the first of them")?;
            let payload = Some(entry.data).filter(|_| entry.kind == EntryKind::Normal);
            let replies = machine.apply(self.rows, next, &payload.unwrap_or_default());
            replies.map_err(|error| error.to_string())?;
            self.check_rows()?;
            self.done = Some(next);
        }
        machine.flush_meta(self.rows);
        Ok(())
    }

    /// A row that cannot be read has seemed to be missing.
    fn check_rows(&mut self) -> Result<(), String> {
        self.rows.take_error().map_or(Ok(()), |error| Err(error.to_string()))
    }
}
