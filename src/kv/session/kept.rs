//! A reply that a session keeps. A large one is stored apart: the session's row is written anew at every request.

use crate::ids::Bucket;
use crate::kv::reply::Reply;
use serde::{Deserialize, Serialize};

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

    /// What it is charged with.
    pub(super) fn bytes(&self) -> u64 {
        kept_bytes(&self.reply) as u64
    }
}

/// Bytes a kept reply is charged with.
#[must_use]
pub fn kept_bytes(reply: &Reply) -> usize {
    reply.bytes() + 32
}
