//! Commands that concern the whole group or a whole bucket: KEYS, DBSIZE, FLUSHALL and
//! CLUSTER's looks into a slot. Work is bounded by a page; counting looks at no row.

use super::buckets::BucketState;
use super::fault::{Answer, DamagedRow, Fault};
use super::layout::{data_hash, data_key, deadline_of};
use super::marks::What;
use super::state::Machine;
use crate::database::{self, DATABASES};
use crate::effort::Cost;
use crate::ids::Bucket;
use crate::kv::command::ScanPage;
use crate::kv::migration::Ranges;
use crate::kv::reply::{Reply, ReplyError};
use crate::kv::scan::{Form, PAGE_KEYS_MAX, pattern_in};
use crate::kv::whole::ClusterWide;
use crate::limits::BUCKETS;
use crate::rows::Rows;
use bytes::Bytes;
use std::ops::ControlFlow;

/// Steps of a script for which a row is looked at.
const ROW_STEPS: u64 = 20;
/// From this feature level on a pattern of database 0 names no other, and RANDOMKEY passes over keys of others.
pub(super) const APART_LEVEL: u32 = 14;
/// So many keys of other databases count as one look, or a small database would take as many steps as a large one
/// beside it.
pub(super) const OTHERS_PER_LOOK: usize = 100;

impl Machine {
    /// Refuses what concerns all keys if other groups have some.
    pub(super) fn check_whole(&self) -> Result<(), Fault> {
        if self.buckets.count_served() == u32::from(BUCKETS) {
            return Ok(());
        }
        let text = "several groups have keys: outside of transactions and scripts this command asks them all";
        Err(ReplyError::new("CROSSSLOT", text).into())
    }

    /// Answers what concerns all keys, and is no write.
    pub(super) fn whole(
        &self,
        rows: &impl Rows,
        what: &ClusterWide,
        database: u8,
        random: u64,
    ) -> Answer {
        self.check_whole()?;
        let page = |cursor, count, pattern: Option<Bytes>, kind| {
            let is_as_it_came = database == 0 && self.budget.level() < APART_LEVEL;
            let pattern = if is_as_it_came { pattern } else { pattern_in(database, pattern) };
            self.page_of_keys(rows, &ScanPage { cursor, until: BUCKETS, count, pattern, kind })
        };
        match what {
            ClusterWide::DbSize => self.db_size(database),
            ClusterWide::RandomKey => self.random_key(rows, database, random),
            ClusterWide::Scan { cursor, count, pattern, kind } => {
                let form = Form::of_keys(self.budget.level());
                let (next, keys) =
                    page(form.meant(*cursor), *count, pattern.clone(), kind.clone())?;
                Ok(Reply::Array(vec![Reply::text(form.told(next).to_string()), Reply::Array(keys)]))
            }
            ClusterWide::Keys { pattern } => {
                let (mut found, mut next, mut bytes) = (Vec::new(), 0, 0);
                loop {
                    let keys;
                    (next, keys) = page(next, u32::MAX, Some(pattern.clone()), None)?;
                    bytes += keys.iter().map(Reply::bytes).sum::<usize>();
                    found.extend(keys);
                    if bytes > self.budget.room() {
                        return Err(ReplyError::reply_too_large().into());
                    }
                    if next == 0 {
                        return Ok(Reply::Array(found));
                    }
                }
            }
            ClusterWide::FlushAll | ClusterWide::FlushDatabase | ClusterWide::Swap(..) => {
                Err(ReplyError::not_done("a write was sent as a read").into())
            }
        }
    }

    /// Goes through the rows of a bucket from a hash on: hash, key, and the row's value if it is there for
    /// clients.
    pub(super) fn walk(
        &self,
        rows: &impl Rows,
        (bucket, state): (Bucket, BucketState),
        from_hash: u64,
        mut each: impl FnMut(u64, &[u8], Option<&[u8]>) -> ControlFlow<()>,
    ) -> Result<(), DamagedRow> {
        let from = self.layout.place(bucket, state.epoch, from_hash);
        let to = self.layout.bucket_end(bucket, state.epoch);
        let mut flow = Ok(ControlFlow::Continue(()));
        rows.range(&from, &to, &mut |row, value| {
            flow = self.show(row, value, &mut each);
            matches!(flow, Ok(ControlFlow::Continue(())))
        });
        flow.map(drop)
    }

    /// One step of a [walk](Self::walk).
    pub(super) fn show<T>(
        &self,
        row: &[u8],
        value: &[u8],
        to: impl FnOnce(u64, &[u8], Option<&[u8]>) -> T,
    ) -> Result<T, DamagedRow> {
        self.work.set(self.work.get().saturating_add(ROW_STEPS));
        let live = deadline_of(value)?.0.is_none_or(|deadline| deadline > self.meta.time);
        Ok(to(data_hash(row)?, data_key(row)?, live.then_some(value)))
    }

    pub(super) fn db_size(&self, database: u8) -> Answer {
        Ok(count_reply(self.db_sizes()[usize::from(database.min(DATABASES - 1))]))
    }

    /// Answers, encoded, whose keys were forgotten: all buckets that are served here, as ranges.
    pub(super) fn forget_all_keys(&mut self, rows: &mut impl Rows) -> Answer {
        self.effort.spend(Cost::Buckets(BUCKETS.into()));
        self.change_watched(rows, None);
        self.bells.all_changed();
        if self.buckets.count_served() > 0 {
            self.notes.flushed();
        }
        // What is on its way here is not forgotten, and still counted.
        let served = |bucket: &Bucket| self.buckets.served(*bucket).is_ok();
        let served: Vec<_> = (0..BUCKETS).map(Bucket).filter(served).collect();
        served.into_iter().for_each(|bucket| self.databases.forget(bucket));
        // Rows of the old epochs are forgotten. Their due rows name the old epochs, so nothing comes of
        // them when their time has come and the sweep removes them.
        for bucket in self.buckets.forget_all() {
            self.mark(rows, bucket, What::Emptied);
        }
        self.served_ranges()
    }

    /// All buckets that are served here, as ranges, encoded.
    pub(super) fn served_ranges(&self) -> Answer {
        let served = self.buckets.owned_runs().into_iter().flat_map(|(range, _)| range.buckets());
        let ranges = Ranges::of(served).map_or_else(Vec::new, |all| all.as_slice().to_vec());
        Ok(Reply::encoded(&ranges))
    }

    pub(super) fn count_keys(&self, bucket: Bucket) -> Answer {
        Ok(count_reply(self.owned(bucket)?.keys))
    }

    pub(super) fn keys_in_bucket(&self, rows: &impl Rows, bucket: Bucket, count: u32) -> Answer {
        let state = self.owned(bucket)?;
        let most = usize::try_from(count).unwrap_or(PAGE_KEYS_MAX).min(PAGE_KEYS_MAX);
        let mut keys = Vec::new();
        if most > 0 && state.keys > 0 {
            self.walk(rows, (bucket, state), 0, |_, key, live| {
                if live.is_some() && database::split(key).0 == 0 {
                    keys.push(Reply::Bulk(Bytes::copy_from_slice(key)));
                }
                if keys.len() < most { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
        }
        Ok(Reply::Array(keys))
    }

    fn owned(&self, bucket: Bucket) -> Result<BucketState, Fault> {
        self.buckets.get(bucket).ok_or_else(|| ReplyError::err("Invalid slot"))?;
        Ok(self.buckets.served(bucket)?)
    }
}

pub(super) fn count_reply(count: u64) -> Reply {
    Reply::Integer(i64::try_from(count).unwrap_or(i64::MAX))
}
