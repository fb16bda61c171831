//! RANDOMKEY: a bucket is drawn by how many keys it has, and then a place within it.

use super::buckets::BucketState;
use super::fault::Answer;
use super::state::Machine;
use super::whole::{APART_LEVEL, OTHERS_PER_LOOK};
use crate::chance::mixed;
use crate::database::{self, DATABASES};
use crate::effort::Cost;
use crate::ids::Bucket;
use crate::kv::hash::HASH_BITS;
use crate::kv::reply::Reply;
use crate::limits::BUCKETS;
use crate::rows::Rows;
use bytes::Bytes;
use std::ops::ControlFlow;

/// Rows that RANDOMKEY looks at until one has not expired.
const RANDOM_LOOKS_MAX: usize = 1_000;

/// What has been counted for a draw, and serves the next ones: INFO makes hundreds at a time.
#[derive(Debug, Default)]
pub(super) struct Lots {
    database: Option<u8>,
    /// Its keys: all, and those up to each of the first buckets.
    total: u64,
    sums: Vec<u64>,
}

impl Machine {
    pub(super) fn random_key(&self, rows: &impl Rows, database: u8, random: u64) -> Answer {
        let Some(chosen) = self.draw_bucket(database, random) else { return Ok(Reply::Nil) };
        // Those that have no keys of other databases are passed over quickly.
        self.effort.spend(Cost::Buckets(chosen / 8 + self.databases.count_buckets()));
        // Mixed, so that the bucket does not give away the place within it. From there to its end, then
        // from its start, then the other buckets in turn: what has expired is passed over.
        let places = std::iter::once((chosen, mixed(random) >> (64 - HASH_BITS)))
            .chain((chosen..usize::from(BUCKETS)).chain(0..chosen).map(|bucket| (bucket, 0)));
        let (mut looks, mut found) = (0, None);
        let states = self.buckets.states();
        let is_apart = self.budget.level() >= APART_LEVEL;
        let filled = |state: &BucketState| state.ownership.is_served() && state.keys > 0;
        for (bucket, hash) in places.filter(|(bucket, _)| filled(&states[*bucket])) {
            let name = Bucket(u16::try_from(bucket).expect("a bucket below 16,384"));
            if is_apart && self.keys_of(name, database) == 0 {
                continue;
            }
            self.walk(rows, (name, states[bucket]), hash, |_, key, live| {
                let (home, key) = database::split(key);
                looks += if home == database || !is_apart { OTHERS_PER_LOOK } else { 1 };
                let is_one = home == database && live.is_some();
                if is_one {
                    found = Some(Reply::Bulk(Bytes::copy_from_slice(key)));
                }
                if is_one || looks >= RANDOM_LOOKS_MAX * OTHERS_PER_LOOK {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            })?;
            if found.is_some() || looks >= RANDOM_LOOKS_MAX * OTHERS_PER_LOOK {
                break;
            }
        }
        Ok(found.unwrap_or(Reply::Nil))
    }

    fn draw_bucket(&self, database: u8, random: u64) -> Option<usize> {
        let (mut shared, mut own) = (self.lots.borrow_mut(), Lots::default());
        let lots = shared.as_mut().unwrap_or(&mut own);
        if lots.database != Some(database) {
            let total = self.db_sizes()[usize::from(database.min(DATABASES - 1))];
            *lots = Lots { database: Some(database), total, sums: Vec::new() };
        }
        let place = random.checked_rem(lots.total)?;
        let mut sum = lots.sums.last().copied().unwrap_or(0);
        let mut others = (0..BUCKETS).skip(lots.sums.len());
        while sum <= place {
            sum += self.keys_of(Bucket(others.next()?), database);
            lots.sums.push(sum);
        }
        Some(lots.sums.partition_point(|sum| *sum <= place))
    }
}
