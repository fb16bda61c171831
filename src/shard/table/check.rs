//! Whether a table can be right: one that comes from a disk or a peer is not trusted before.

use super::{FORMAT, GroupInfo, NodeInfo, ReplicatedLimits, Table};
use crate::codec::DecodeError;
use crate::ids::{GroupId, NodeId};
use crate::limits;
use crate::shard::address::{Address, AddressError};
use crate::shard::bounds::{GROUPS_MAX, NODES_MAX, PAUSES_MAX, ZONE_BYTES_MAX};
use crate::shard::level::LEVEL_NEWEST;
use crate::shard::owners::BucketRange;
use std::collections::BTreeMap;

/// Why a table, or a part of one, cannot be right.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TableError {
    /// Not the bytes of a table, or of a format that this program does not know.
    #[error("not a config table: {0}")]
    Bytes(#[from] DecodeError),
    /// Another format.
    #[error("config table of format {0}, this program knows {FORMAT}")]
    Format(u8),
    /// More nodes or groups than there may be.
    #[error("too many nodes or groups")]
    TooMany,
    /// A group names a node that is not there, or itself twice, or nobody.
    #[error("the replicas of {0} are not right")]
    Replicas(GroupId),
    /// A helper of a group is no node, or belongs to the group, or is named twice.
    #[error("the observers and secretaries of {0} are not right")]
    Helpers(GroupId),
    /// Buckets belong to a group that is not there.
    #[error("{0} owns buckets and does not exist")]
    Owner(GroupId),
    /// The config group is missing.
    #[error("there is no config group")]
    NoConfigGroup,
    /// A group owns buckets from its birth on that do not exist or are not in order.
    #[error("the first buckets of {0} are not right")]
    FirstBuckets(GroupId),
    /// A node is drained that is not there, or is there and was removed.
    #[error("{0} cannot be drained, or was removed")]
    Node(NodeId),
    /// An address of a node is none.
    #[error("{what} address {text:?} of {node}: {error}")]
    Address {
        /// The node.
        node: NodeId,
        /// Which address.
        what: &'static str,
        /// What it says.
        text: String,
        /// What is wrong.
        error: AddressError,
    },
    /// A disk that belongs to the cluster and never may.
    #[error("the disk of {0} is barred")]
    Barred(NodeId),
    /// A zone that is empty or too long.
    #[error("the zone of {0} is not a name")]
    Zone(NodeId),
    /// Made by a newer program.
    #[error(
        "feature level {0}, and this program knows levels up to {LEVEL_NEWEST}: start the newer program"
    )]
    Level(u32),
    /// A limit outside of what this program can bear.
    #[error("{0} is out of range")]
    Limit(&'static str),
}

impl Table {
    /// Checks that the table does not contradict itself.
    ///
    /// # Errors
    /// When it does.
    pub fn check(&self) -> Result<(), TableError> {
        if self.nodes.len() > NODES_MAX
            || self.groups.len() > GROUPS_MAX + 1
            || self.moves.paused.len() > PAUSES_MAX
        {
            return Err(TableError::TooMany);
        }
        if self.feature_level > LEVEL_NEWEST {
            return Err(TableError::Level(self.feature_level));
        }
        if !self.groups.contains_key(&GroupId::CONFIG) {
            return Err(TableError::NoConfigGroup);
        }
        if self.barred.len() > limits::BARRED_MAX {
            return Err(TableError::TooMany);
        }
        for (&node, info) in &self.nodes {
            info.check(node)?;
            if self.barred.contains(&(node, info.incarnation)) {
                return Err(TableError::Barred(node));
            }
            if self.past_nodes.contains(node.0) {
                return Err(TableError::Node(node));
            }
        }
        if let Some(node) = self.draining.iter().find(|node| !self.nodes.contains_key(node)) {
            return Err(TableError::Node(*node));
        }
        for (&group, info) in &self.groups {
            let sorted = info.replicas.is_sorted_by(|a, b| a < b);
            let known = info.replicas.iter().all(|node| self.nodes.contains_key(node));
            let led = info.replicas.contains(&info.preferred_leader);
            let sorted = sorted && info.left_behind.is_sorted_by(|a, b| a < b);
            if !(sorted && known && led) || info.founders.is_empty() {
                return Err(TableError::Replicas(group));
            }
            if !info.has_sound_helpers(&self.nodes) {
                return Err(TableError::Helpers(group));
            }
            info.first_limits.check()?;
            if !are_in_order(&info.first_buckets) {
                return Err(TableError::FirstBuckets(group));
            }
        }
        for run in self.owners.runs() {
            let actual = run.owner.actual.map(|actual| actual.group);
            for group in [run.owner.desired, actual].into_iter().flatten() {
                if !self.groups.contains_key(&group) {
                    return Err(TableError::Owner(group));
                }
            }
        }
        self.limits.check()
    }
}

/// Whether these are ranges of buckets, each behind the one before.
pub(in crate::shard) fn are_in_order(ranges: &[BucketRange]) -> bool {
    let whole = |range: &BucketRange| range.first <= range.last && range.last.0 < limits::BUCKETS;
    ranges.iter().all(whole) && ranges.is_sorted_by(|a, b| a.last < b.first)
}

impl NodeInfo {
    /// Checks that every address of `node` is one.
    ///
    /// # Errors
    /// Names the first that is not.
    pub fn check(&self, node: NodeId) -> Result<(), TableError> {
        for (what, text) in [
            ("QUIC", &self.quic),
            ("Redis", &self.redis),
            ("cluster", &self.cluster_port),
            ("HTTP", &self.http),
        ] {
            if let Err(error) = Address::parse(text) {
                return Err(TableError::Address { node, what, text: shortened(text), error });
            }
        }
        match &self.zone {
            Some(zone) if zone.is_empty() || zone.len() > ZONE_BYTES_MAX => {
                Err(TableError::Zone(node))
            }
            _ => Ok(()),
        }
    }
}

/// Enough of a wrong address to recognise it.
fn shortened(text: &str) -> String {
    text.chars().take(80).collect()
}

impl ReplicatedLimits {
    /// Checks that this program can bear the limits.
    ///
    /// # Errors
    /// Names the first that it cannot.
    pub fn check(&self) -> Result<(), TableError> {
        let within = |value: u64, max: usize| value >= 1 && value <= max as u64;
        if !within(self.value_bytes_max, limits::VALUE_BYTES_MAX) {
            return Err(TableError::Limit("value_bytes_max"));
        }
        if !within(self.sessions_max, limits::SESSIONS_MAX) {
            return Err(TableError::Limit("sessions_max"));
        }
        if !within(self.session_replies_max, limits::SESSION_REPLIES_MAX) {
            return Err(TableError::Limit("session_replies_max"));
        }
        if !within(self.session_bytes_max, limits::SESSION_BYTES_MAX) {
            return Err(TableError::Limit("session_bytes_max"));
        }
        Ok(())
    }
}

impl GroupInfo {
    /// Whether helpers are known nodes that help in one way only and do not belong to the group.
    fn has_sound_helpers(&self, nodes: &BTreeMap<NodeId, NodeInfo>) -> bool {
        let sound = |helpers: &[NodeId]| {
            helpers.is_sorted_by(|a, b| a < b)
                && helpers.len() <= limits::HELPERS_MAX
                && helpers
                    .iter()
                    .all(|node| nodes.contains_key(node) && !self.replicas.contains(node))
        };
        let twice = self.observers.iter().any(|node| self.secretaries.contains(node));
        sound(&self.observers) && sound(&self.secretaries) && !twice
    }
}
