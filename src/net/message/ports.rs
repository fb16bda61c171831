//! What the Redis ports of nodes tell each other, from feature level 7 on.

use crate::ids::{GroupId, Index};
use crate::kv::News;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// See the module's first line.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum PortMessage {
    /// An encoded table whose settings have just changed; answered when they are in force.
    Settings(Bytes),
    /// Key events, and messages of scripts, for those who listen; not answered.
    Events(Vec<News>),
    /// For some seconds the sender wants `Changed` for these groups. Answered with a number that stays the same for as
    /// long as it has missed nothing, and with the groups that it is told of.
    Follow(Vec<GroupId>),
    /// The sender's replica has applied an entry; not answered.
    Changed {
        /// Of this group.
        group: GroupId,
        /// The entry.
        index: Index,
        /// The keys that it changed, as they are stored; `None` stands for all.
        keys: Option<Vec<Bytes>>,
    },
    /// Answered with the seconds since the receiver's clients used this key, and how often they did.
    Use(Bytes),
}
