//! Keys are counted by bucket: the question, and what its answer says.

use crate::ids::Bucket;
use crate::kv::{Command, Reply};
use crate::net::message::{AdminRequest, AdminResponse, Ask, Outcome};
use std::collections::BTreeMap;

/// Buckets whose keys are asked for at once.
pub const AT_ONCE: usize = 512;

/// Keys of each bucket whose group has answered.
pub type Counts = BTreeMap<Bucket, u64>;

/// Asks for up to [`AT_ONCE`] buckets. It is a read.
pub fn request(buckets: &[Bucket]) -> AdminRequest {
    let ask = |&bucket| Ask { command: Command::CountKeys { bucket }, session: None };
    AdminRequest::Execute(buckets.iter().map(ask).collect())
}

/// What the answer to that says.
pub fn counted(buckets: &[Bucket], response: AdminResponse) -> Counts {
    let AdminResponse::Executed(outcomes) = response else { return Counts::new() };
    let count = |(bucket, outcome): (&Bucket, Outcome)| {
        let Outcome::Done(replies) = outcome else { return None };
        let [Reply::Integer(count)] = replies.as_slice() else { return None };
        Some((*bucket, u64::try_from(*count).ok()?))
    };
    buckets.iter().zip(outcomes).filter_map(count).collect()
}

/// About how many of a group's `bytes` belong to `keys` of its `all_keys`: bytes are not counted by bucket.
pub(crate) fn share_of(bytes: u64, keys: u64, all_keys: u64) -> u64 {
    let share = u128::from(bytes) * u128::from(keys) / u128::from(all_keys.max(1));
    u64::try_from(share).unwrap_or(u64::MAX)
}
