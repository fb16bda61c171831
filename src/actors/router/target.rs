//! Whom a unit is for.

use crate::ids::{Bucket, GroupId, NodeId};

/// Where the router takes it: to a leader, or to one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The group that owns this bucket, whichever that is when the unit is sent.
    Bucket(Bucket),
    /// This group.
    Group(GroupId),
    /// Its replica on this node, whether that leads or not.
    Replica(GroupId, NodeId),
}
