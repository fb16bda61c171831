//! A reply that a session keeps. A large one is stored apart: the session's row is written anew at every request.

use crate::ids::Bucket;
use crate::kv::reply::Reply;
use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};
use std::collections::BTreeMap;

/// From this feature level on a reply of so many bytes has a row of its own.
pub(super) const LARGE_LEVEL: u32 = 25;
pub(super) const LARGE_BYTES: usize = 64 * 1024;

/// See the module's first line.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Kept {
    /// The bucket that was written to, with which the reply moves; `None` of a command for all of them.
    pub(super) bucket: Option<Bucket>,
    pub(super) reply: Reply,
    /// It is not in the row of its session.
    #[serde(skip)]
    pub(super) has_row: bool,
}

impl Kept {
    pub(super) fn new(bucket: Option<Bucket>, reply: &Reply, level: u32) -> Self {
        let has_row = level >= LARGE_LEVEL && reply.bytes() >= LARGE_BYTES;
        Self { bucket, reply: reply.clone(), has_row }
    }
}

/// Client and number of those that have rows of their own.
pub(super) fn rows_of(
    client: u64,
    replies: &BTreeMap<u64, Kept>,
) -> impl Iterator<Item = (u64, u64)> {
    replies.iter().filter(|(_, kept)| kept.has_row).map(move |(sequence, _)| (client, *sequence))
}

/// Writes those that have none, as a map of them alone would be written.
pub(super) fn small_replies<S: Serializer>(
    replies: &BTreeMap<u64, Kept>,
    to: S,
) -> Result<S::Ok, S::Error> {
    let small = || replies.iter().filter(|(_, kept)| !kept.has_row);
    // postcard writes the length first.
    let mut map = to.serialize_map(Some(small().count()))?;
    small().try_for_each(|(sequence, kept)| map.serialize_entry(sequence, kept))?;
    map.end()
}
