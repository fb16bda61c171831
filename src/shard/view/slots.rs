//! `CLUSTER SLOTS`, `CLUSTER SHARDS`, and where a client has to go for a bucket.

use super::roles::{ClusterView, Endpoint, Role};
use crate::ids::{Bucket, GroupId, NodeId};
use crate::shard::owners::BucketRange;
use std::collections::{BTreeMap, BTreeSet};

/// A line of `CLUSTER SLOTS`: buckets that one leader serves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotRange {
    /// The first bucket.
    pub from: Bucket,
    /// The last bucket, included.
    pub to: Bucket,
    /// The leader, or who stands in while there is none.
    pub master: Endpoint,
    /// Nodes that hold a replica of any group of this leader, lead nothing themselves, and are not known to be dead.
    pub replicas: Vec<Endpoint>,
}

/// An element of `CLUSTER SHARDS`: a master, its buckets and its slaves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shard {
    /// The buckets, in order. Empty only for nodes that have no master to follow.
    pub ranges: Vec<BucketRange>,
    /// The master first, then its slaves, also dead ones.
    pub nodes: Vec<ShardNode>,
}

/// A node of a [`Shard`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardNode {
    /// Where it is.
    pub endpoint: Endpoint,
    /// `master` or `replica`.
    pub role: &'static str,
    /// `online` or `fail`.
    pub health: &'static str,
}

/// Where a command for a bucket belongs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BucketRoute {
    /// This node leads the bucket's group.
    Here(GroupId),
    /// Another node does: `-MOVED`, or forward it there.
    There(GroupId, Endpoint),
    /// The group has no living leader as far as is known: `-CLUSTERDOWN`, or wait.
    NoLeader(GroupId),
    /// The bucket belongs to nobody: `-CLUSTERDOWN`.
    NoOwner,
}

impl ClusterView {
    /// Where commands for `bucket` belong, `CLUSTER COUNTKEYSINSLOT` among them.
    ///
    /// # Panics
    /// When there is no such bucket.
    #[must_use]
    pub fn route(&self, bucket: Bucket) -> BucketRoute {
        let Some(group) = self.table.group_of(bucket) else {
            return BucketRoute::NoOwner;
        };
        match self.leader(group) {
            Some(node) if node == self.me => BucketRoute::Here(group),
            Some(node) => match self.endpoint(node) {
                Some(endpoint) => BucketRoute::There(group, endpoint),
                None => BucketRoute::NoLeader(group),
            },
            None => BucketRoute::NoLeader(group),
        }
    }

    /// `CLUSTER SLOTS`: all that has an owner, by bucket; per range the master first.
    #[must_use]
    pub fn slots(&self) -> Vec<SlotRange> {
        let mut slots: Vec<SlotRange> = Vec::new();
        let replicas = self.replicas();
        for &(range, group) in &self.owned {
            let Some(master) = self.masters.get(&group).and_then(|node| self.endpoint(*node))
            else {
                continue;
            };
            match slots.last_mut() {
                Some(before) if before.to.0 + 1 == range.first.0 && before.master == master => {
                    before.to = range.last;
                }
                _ => {
                    let nodes = replicas.get(&master.node).into_iter().flatten();
                    let replicas = nodes.filter_map(|&node| self.endpoint(node)).collect();
                    slots.push(SlotRange { from: range.first, to: range.last, master, replicas });
                }
            }
        }
        slots
    }

    /// `CLUSTER SHARDS`: every node once, with the master that it is or mostly follows.
    #[must_use]
    pub fn shards(&self) -> Vec<Shard> {
        let mut shards = Vec::new();
        for (master, ranges) in self.led() {
            let mut nodes = vec![master];
            nodes.extend(self.slaves_of(Some(master)));
            shards.push(self.shard(ranges, &nodes));
        }
        shards.sort_by_key(|shard| shard.ranges.first().copied());
        let alone: Vec<NodeId> = self.slaves_of(None).collect();
        if !alone.is_empty() {
            shards.push(self.shard(Vec::new(), &alone));
        }
        shards
    }

    pub(super) fn slaves_of(&self, master: Option<NodeId>) -> impl Iterator<Item = NodeId> {
        let all = self.roles.iter();
        all.filter(move |(_, role)| **role == Role::Slave(master)).map(|(&node, _)| node)
    }

    fn shard(&self, ranges: Vec<BucketRange>, nodes: &[NodeId]) -> Shard {
        let node = |&node: &NodeId| {
            Some(ShardNode {
                endpoint: self.endpoint(node)?,
                role: if self.role(node) == Role::Master { "master" } else { "replica" },
                health: if self.alive.contains(&node) { "online" } else { "fail" },
            })
        };
        Shard { ranges, nodes: nodes.iter().filter_map(node).collect() }
    }

    /// Of each master. All its ranges have the same, as in Redis: redis-py counts through them by master.
    fn replicas(&self) -> BTreeMap<NodeId, BTreeSet<NodeId>> {
        let mut replicas: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for (group, &master) in &self.masters {
            let Some(info) = self.table.groups.get(group) else { continue };
            // Who is cut off cannot tell who is dead, and names all, as in Redis. One of them leads: redis-rb forgets
            // the nodes that are not named, and never recovers if no master is left.
            let is_cut_off = !self.hears_majority(info);
            let slaves = info.replicas.iter().chain(&info.observers).filter(|node| {
                (is_cut_off || self.alive.contains(node))
                    && matches!(self.role(**node), Role::Slave(_))
            });
            replicas.entry(master).or_default().extend(slaves);
        }
        replicas
    }
}
