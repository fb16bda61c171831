//! What a group's state is, in a few numbers: replicas that have applied the same entries have the same.

use super::layout::Layout;
use super::state::Machine;
use crate::ids::{Bucket, Epoch};
use crate::rows::{Rows, bucket_prefix, generation_prefix, home, parts_prefix, prefix_end};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// See the module's first lines.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateDigest {
    /// Of the rows of each bucket that has any.
    pub buckets: BTreeMap<Bucket, u64>,
    /// Of all other rows: deadlines, sessions, moves and the like.
    pub others: u64,
}

/// What a row adds: its key without the prefix of its generation, which may be another elsewhere.
fn sum_of(prefix: &[u8], key: &[u8], value: &[u8]) -> u64 {
    xxh3_64_with_seed(value, xxh3_64(&key[prefix.len()..]))
}

impl Machine {
    /// The digest of one bucket, 0 if it has no rows. It may hold millions, so `goes_on` is asked
    /// after each; `None` if it says no.
    pub(super) fn digest_of(
        &self,
        rows: &impl Rows,
        (bucket, epoch): (Bucket, Epoch),
        goes_on: &mut dyn FnMut() -> bool,
    ) -> Option<u64> {
        let Layout { group, generation } = self.layout;
        let prefix = generation_prefix(group, generation);
        let (mut sum, mut is_wanted) = (0_u64, true);
        for start in [bucket_prefix, parts_prefix].map(|of| of(group, generation, bucket, epoch)) {
            rows.range(&start, &prefix_end(&start), &mut |key, value| {
                sum = sum.wrapping_add(sum_of(&prefix, key, value));
                is_wanted = goes_on();
                is_wanted
            });
            if !is_wanted {
                return None;
            }
        }
        Some(sum)
    }

    /// Goes through all rows, which have to be as [`Machine::flush_meta`] leaves them. Those that are forgotten do not
    /// count: some replicas have them still. `each` is told the size of every row; `None` if it answers `false`.
    #[must_use]
    pub fn digest(
        &self,
        rows: &impl Rows,
        each: &mut dyn FnMut(usize) -> bool,
    ) -> Option<StateDigest> {
        let prefix = generation_prefix(self.layout.group, self.layout.generation);
        let (epochs, marks) = (self.live_epochs(), self.live_marks());
        let (mut digest, mut goes_on) = (StateDigest::default(), true);
        rows.range(&prefix, &prefix_end(&prefix), &mut |key, value| {
            let home = home(key);
            let bucket = home.and_then(|home| home.bucket);
            let is_forgotten = bucket
                .is_some_and(|(one, epoch)| epoch < epochs[usize::from(one.0)])
                || home.and_then(|home| home.marks).is_some_and(|number| marks.forgotten(number));
            if !is_forgotten {
                let row = sum_of(&prefix, key, value);
                let sum = match bucket {
                    Some((bucket, _)) => digest.buckets.entry(bucket).or_default(),
                    None => &mut digest.others,
                };
                *sum = sum.wrapping_add(row);
            }
            goes_on = each(key.len() + value.len());
            goes_on
        });
        goes_on.then_some(digest)
    }
}
