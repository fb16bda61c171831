//! One look at the cluster.

use super::answer::Refusal;
use crate::ids::{GroupId, NodeId};
use crate::net::message::{NO_CLUSTER, Vitals};
use crate::report::document::Document;
use crate::report::health::Health;
use crate::report::said::Said;
use crate::shard::Table;
use crate::time::UnixMillis;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

/// What all nodes said at about one time.
pub(super) struct Look {
    pub(super) time: UnixMillis,
    /// The node that has asked.
    pub(super) by: NodeId,
    /// The newest that it knows: the config group may be what is broken.
    pub(super) table: Option<Arc<Table>>,
    pub(super) said: Vec<Said>,
    /// `said`, side by side.
    pub(super) status: Document,
    pub(super) vitals: BTreeMap<NodeId, Vitals>,
    /// When each node last answered a look.
    pub(super) last_seen: BTreeMap<NodeId, UnixMillis>,
    /// Nodes that live, and whose older program tells other nodes nothing.
    pub(super) untold: Vec<NodeId>,
    /// What viewers are sent of it, written once for all.
    pub(super) events: OnceLock<[Bytes; 3]>,
}

impl Look {
    pub(super) fn health(&self) -> Health<'_> {
        Health::new(self.table.as_deref(), &self.said)
    }

    pub(super) fn table(&self) -> Result<&Table, Refusal> {
        self.table.as_deref().ok_or_else(|| Refusal::unavailable(format!("this node {NO_CLUSTER}")))
    }

    /// How many buckets each group owns, by the table: a dead group cannot tell.
    pub(super) fn shares(&self) -> BTreeMap<GroupId, u32> {
        let mut shares = BTreeMap::new();
        for run in self.table.iter().flat_map(|table| table.owners.runs()) {
            if let Some(actual) = run.owner.actual {
                *shares.entry(actual.group).or_default() += run.range.count();
            }
        }
        shares
    }
}
