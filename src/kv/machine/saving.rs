//! All keys of a group as a dump file of Redis has them, bucket by bucket.

use super::buckets::Ownership;
use super::fault::{DamagedRow, Fault};
use super::layout::{Held, data_key};
use super::libraries::Functions;
use super::state::Machine;
use crate::database::split;
use crate::ids::{Bucket, Epoch};
use crate::kv::functions::HOME;
use crate::kv::types::Out;
use crate::rdb::Writer;
use crate::rows::{Glance, Rows, bucket_prefix};
use bytes::Bytes;
use std::cell::Cell;
use std::collections::BTreeMap;

/// Bytes of a piece of a single bucket, about.
const PIECE_BYTES: usize = 256 * 1024;

/// Where the keys that are written may be cut into pieces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// Within a value.
    Value,
    /// Between two keys. If all that there is was taken away, it can stand anywhere in a dump file.
    Keys,
    /// Behind the last key.
    End,
}

/// What was written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Saved {
    /// Keys.
    pub keys: u64,
    /// The [digest](super::StateDigest) of each bucket that has rows, also of those that were left out.
    pub digests: BTreeMap<Bucket, u64>,
}

impl Machine {
    /// Writes all keys but those of buckets that have this digest still. Expiries are told by the nodes' clocks, which
    /// the group's time is so far `ahead` of. `pass` hears after each element what there is, may take it away, and says
    /// whether to go on. `None` if it did not want to.
    ///
    /// # Errors
    /// When a row is damaged.
    pub fn save(
        &self,
        rows: &impl Rows,
        ahead: i64,
        known: &BTreeMap<Bucket, u64>,
        pass: &mut dyn FnMut(&mut Vec<u8>, Cut) -> bool,
    ) -> Result<Option<Saved>, DamagedRow> {
        let (mut saved, mut database) = (Saved::default(), None);
        let cut = Cell::new(Cut::Keys);
        let mut some = |bytes: &mut Vec<u8>| pass(bytes, cut.get());
        let mut out = Out::new(&mut some);
        out.ahead = ahead;
        if self.buckets.served(HOME).is_ok() {
            out.writer.bytes = self.saved_libraries(rows)?.1;
        }
        for (bucket, state) in (0..).map(Bucket).zip(self.buckets.states()) {
            if !state.ownership.is_served() || state.keys == 0 {
                continue;
            }
            let digest = self.digest_of(rows, (bucket, state.epoch), &mut || out.goes_on());
            let Some(digest) = digest else { return Ok(None) };
            saved.digests.insert(bucket, digest);
            if known.get(&bucket) == Some(&digest) {
                continue;
            }
            saved.keys +=
                self.save_keys(rows, (bucket, state.epoch), &mut database, &cut, &mut out)?;
            if !out.goes_on() {
                return Ok(None);
            }
        }
        let mut rest = out.writer.bytes;
        Ok(pass(&mut rest, Cut::End).then_some(saved))
    }

    /// The version of the libraries of functions, and they, written.
    ///
    /// # Errors
    /// When their row is damaged.
    pub fn saved_libraries(&self, rows: &impl Rows) -> Result<(u64, Vec<u8>), DamagedRow> {
        // A machine that was opened to be read does not have them in memory.
        let functions = Functions::open(self.layout, rows).map_err(|_| DamagedRow("functions"))?;
        let mut writer = Writer::default();
        functions.libraries.write(&mut writer);
        Ok((functions.libraries.version, writer.bytes))
    }

    /// The epoch of a bucket of which all keys are here: it is served, or another group has not accepted it yet.
    #[must_use]
    pub fn whole_epoch(&self, bucket: Bucket) -> Option<Epoch> {
        let state = self.buckets.states().get(usize::from(bucket.0))?;
        (state.ownership.is_served() || state.ownership == Ownership::Left).then_some(state.epoch)
    }

    /// Gives `pass` the keys of [such a bucket](Self::whole_epoch), in pieces, until it answers `false`; how many.
    /// Expiries are told by the group's time.
    ///
    /// # Errors
    /// When a row is damaged.
    pub fn save_bucket(
        &self,
        rows: &impl Rows,
        bucket: Bucket,
        pass: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<u64, DamagedRow> {
        let Some(epoch) = self.whole_epoch(bucket) else { return Ok(0) };
        let mut some =
            |bytes: &mut Vec<u8>| bytes.len() < PIECE_BYTES || pass(&std::mem::take(bytes));
        let mut out = Out::new(&mut some);
        let keys =
            self.save_keys(rows, (bucket, epoch), &mut None, &Cell::new(Cut::Keys), &mut out)?;
        if out.goes_on() {
            let rest = out.writer.bytes;
            pass(&rest);
        }
        Ok(keys)
    }

    /// Writes the keys of a bucket for as long as `out` goes on; how many.
    fn save_keys(
        &self,
        rows: &impl Rows,
        (bucket, epoch): (Bucket, Epoch),
        database: &mut Option<u8>,
        cut: &Cell<Cut>,
        out: &mut Out<'_>,
    ) -> Result<u64, DamagedRow> {
        let from = bucket_prefix(self.layout.group, self.layout.generation, bucket, epoch);
        let (mut keys, mut fault) = (0, None);
        rows.range(&from, &self.layout.bucket_end(bucket, epoch), &mut |row, value| {
            let value = Bytes::copy_from_slice(value);
            cut.set(Cut::Value);
            let written = self.save_key(rows, (bucket, epoch), (row, value), database, out);
            cut.set(Cut::Keys);
            match written {
                Ok(is_written) => keys += u64::from(is_written),
                Err(trouble) => fault = Some(trouble),
            }
            fault.is_none() && out.goes_on()
        });
        match fault {
            None => Ok(keys),
            Some(Fault::Damaged(row)) => Err(row),
            Some(_) => Err(DamagedRow("keys")),
        }
    }

    /// Writes a key, if it has not expired.
    fn save_key(
        &self,
        rows: &impl Rows,
        home: (Bucket, Epoch),
        (row, value): (&[u8], Bytes),
        database: &mut Option<u8>,
        out: &mut Out<'_>,
    ) -> Result<bool, Fault> {
        let held = Held::read(Glance::Shared(&value))?;
        if !held.is_live(self.meta.time) {
            return Ok(false);
        }
        let (number, key) = split(data_key(row)?);
        if out.writer.bytes.is_empty() || *database != Some(number) {
            out.writer.database(number);
            *database = Some(number);
        }
        // It is read with a sign.
        let latest = i64::MAX.unsigned_abs();
        let deadline = held.deadline.map(|at| at.0.saturating_add_signed(-out.ahead).min(latest));
        self.dump_key(rows, home, (key, deadline), held, out).map(|()| true)
    }
}
