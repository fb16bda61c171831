//! The removal of what is due: a little with every entry, in the order of deadlines.
//!
//! Must always hold: which rows go depends only on the rows and on replicated time, not on when a
//! replica was opened.

use super::buckets::Ownership;
use super::fault::DamagedRow;
use super::layout::{Held, due_deadline, due_place};
use super::state::Machine;
use super::trees::WEIGHING_LEVEL;
use crate::ids::Bucket;
use crate::kv::keys::{Entry, Fields, Value};
use crate::rows::Rows;
use crate::time::UnixMillis;

/// Due rows that an entry may remove when it begins.
const DUE_PER_ENTRY: usize = 64;
/// So many more when it ends, if it only moves time on. Reads wait for it.
pub(super) const DUE_PER_TICK: usize = 256;
/// From this feature level on; and one more for each that it has written.
const KEEPING_UP_LEVEL: u32 = 16;
/// Fields of hashes that may go with them, each time.
const FIELDS_PER_SWEEP: u64 = 4_096;
/// Fewer of a hash whose fields have more than so many bytes on average: each is read to be removed.
const FIELD_BYTES: u64 = 8 * 1024;

/// How long a key that is still being copied outlives its deadline at least, milliseconds.
const POSTPONED_MILLIS: u64 = 1_000;
/// From this feature level on it is twice as long each time, up to so long: a long move may have millions of them.
const DOUBLING_LEVEL: u32 = 24;
const POSTPONED_MILLIS_MAX: u64 = 60_000;
/// From this one on strings do so too.
const TELLING_LEVEL: u32 = 34;

impl Machine {
    /// An entry begins.
    pub(super) fn sweep_first(&mut self, rows: &mut impl Rows) -> Result<(), DamagedRow> {
        self.due.earned = 0;
        self.sweep(rows, DUE_PER_ENTRY)
    }

    /// It ends. Who writes keys that expire must not be faster than their removal.
    pub(super) fn sweep_last(&mut self, rows: &mut impl Rows) -> Result<(), DamagedRow> {
        let keeps_up = self.due.earned > 0 && self.budget.level() >= KEEPING_UP_LEVEL;
        if keeps_up { self.sweep(rows, self.due.earned) } else { Ok(()) }
    }

    /// Removes keys whose time has come, so many at most.
    fn sweep(&mut self, rows: &mut impl Rows, most: usize) -> Result<(), DamagedRow> {
        let time = self.meta.time;
        let time = match crate::controls::active(crate::controls::Control::ExpireByLocalClock) {
            true => crate::controls::wall(),
            false => time,
        };
        if self.due.next.is_none_or(|next| next > time) {
            return Ok(());
        }
        let due = self.due.take(self.layout, rows, time, most)?;
        if self.due.next.is_some_and(|next| next <= time) {
            self.notes.sweep_cut();
        }
        let share = (FIELDS_PER_SWEEP / due.len().max(1) as u64).max(1);
        due.chunks(DUE_PER_ENTRY).try_for_each(|some| {
            self.foresee_due(rows, some);
            some.iter().try_for_each(|row| self.sweep_row(rows, row, time, share))
        })
    }

    /// Removes a due row and what it names: a key, or at most so many fields.
    fn sweep_row(
        &mut self,
        rows: &mut impl Rows,
        row: &[u8],
        time: UnixMillis,
        fields_max: u64,
    ) -> Result<(), DamagedRow> {
        rows.delete(row.to_vec());
        let (bucket, epoch, hash, key) = due_place(row)?;
        let living = self.buckets.get(bucket).ok_or(DamagedRow("deadlines"))?;
        if !living.is_swept_in(epoch) {
            return Ok(());
        }
        let data_row = self.layout.data(bucket, epoch, hash, key).into_vec();
        if living.ownership == Ownership::Coming && self.postpone(rows, &data_row, time)? {
            return Ok(());
        }
        if self.remove_due(rows, bucket, data_row.clone(), key.len() as u64, due_deadline(row)?)? {
            self.sweep_fields(rows, bucket, (&data_row, key), fields_max)?;
        }
        Ok(())
    }

    fn sweep_fields(
        &mut self,
        rows: &mut impl Rows,
        bucket: Bucket,
        (data_row, key): (&[u8], &[u8]),
        most: u64,
    ) -> Result<(), DamagedRow> {
        const DAMAGED: DamagedRow = DamagedRow("hashes");
        let mut slot = self.load(rows, bucket, data_row.into(), key.len())?;
        let held = slot.live.take().ok_or(DAMAGED)?;
        let mut hash = held.collection()?.ok_or(DAMAGED)?;
        let weight = hash.bytes() / hash.len().max(1) / FIELD_BYTES;
        let most = match self.budget.level() {
            WEIGHING_LEVEL.. => most.div_ceil(1 + weight),
            _ => most,
        };
        let (nodes, time) = (&self.parts(&*rows, bucket), self.meta.time);
        let count = Fields { held: &mut hash, nodes, time }.purge(most).map_err(|_| DAMAGED)?;
        self.notes.fields_expired(key, count, hash.is_there());
        let left = hash.first_expiry().filter(|first| *first <= time);
        self.write_entry(rows, slot, Entry::new(Value::Collection(Box::new(hash)), held.deadline));
        // Their due row may be the one that has just gone.
        if let Some(due) = left {
            self.put_due(rows, due, data_row);
        }
        Ok(())
    }

    /// A key that is coming waits, to be removed when its bucket is served: unless its source has done that, nobody
    /// has told that it expired. And a collection may still be prolonged or get another name there, and needs its
    /// nodes then.
    fn postpone(
        &mut self,
        rows: &mut impl Rows,
        data_row: &[u8],
        time: UnixMillis,
    ) -> Result<bool, DamagedRow> {
        let held = rows.look(data_row, Held::read).transpose()?;
        let waits = |held: &Held| held.is_collection || self.budget.level() >= TELLING_LEVEL;
        let due = held.filter(waits).and_then(|held| held.due());
        let Some(due) = due.filter(|due| *due <= time) else { return Ok(false) };
        let wait = match self.budget.level() {
            DOUBLING_LEVEL.. => (time.0 - due.0).clamp(POSTPONED_MILLIS, POSTPONED_MILLIS_MAX),
            _ => POSTPONED_MILLIS,
        };
        self.put_due(rows, UnixMillis(time.0 + wait), data_row);
        Ok(true)
    }
}
