//! What a router knows of the cluster: the table, who owns a bucket, who leads a group. It goes by copies of what
//! all threads share, which are renewed when that has changed.

use super::redirects::are_apart;
use super::{Flight, Inner, Router, Target};
use crate::ids::{Bucket, GroupId, NodeId};
use crate::limits;
use crate::shard::Routing;
use crate::time::{MonoMillis, UnixMillis};
use std::cell::RefMut;
use std::sync::Arc;

impl Router {
    /// Itself, with what is known by now.
    pub(super) fn fresh(&self) -> RefMut<'_, Inner> {
        let mut inner = self.0.borrow_mut();
        inner.refresh();
        inner
    }

    /// The newest table, expanded.
    #[must_use]
    pub fn routing(&self) -> Option<Arc<Routing>> {
        self.fresh().routing.clone()
    }

    /// The group that owns a bucket.
    #[must_use]
    pub fn group_of(&self, bucket: Bucket) -> Option<GroupId> {
        self.fresh().owner(bucket)
    }

    /// The same, unless the bucket is to move.
    #[must_use]
    pub fn lasting_group_of(&self, bucket: Bucket) -> Option<GroupId> {
        let inner = self.fresh();
        let desired = inner.routing.as_ref()?.table().owners.get(bucket).desired;
        inner.owner(bucket).filter(|group| Some(*group) == desired)
    }

    /// Whether none is to move, as far as this node knows.
    #[must_use]
    pub fn do_buckets_stay(&self) -> bool {
        self.fresh().routing.as_ref().is_some_and(|routing| !routing.has_moves())
    }

    /// As long as it stays the same, [`Router::group_of`] has said the same of every bucket.
    #[must_use]
    pub fn outlook(&self) -> (u64, usize) {
        let inner = self.fresh();
        (inner.revision, inner.shared.finding.hints.changes())
    }

    /// Whether this node leads the group that owns a bucket, as far as it knows.
    #[must_use]
    pub fn leads(&self, bucket: Bucket) -> bool {
        let inner = self.fresh();
        inner.answerer(Target::Bucket(bucket)) == Some(inner.shared.node)
    }

    /// The same, after a look at what the groups that are led here serve. A new leader has not seen the bucket come:
    /// until the stewards' next step it would send clients to the old owner, and that sends them back.
    pub(crate) fn finds_here(&self, bucket: Bucket) -> bool {
        let inner = self.fresh();
        let Some(routing) = &inner.routing else { return false };
        for (group, board) in inner.boards.iter().filter(|(_, board)| board.leads()) {
            if let Some(epoch) = board.holdings().epoch_of(bucket) {
                inner.shared.finding.hints.learn(bucket, *group, epoch, routing.table());
            }
        }
        inner.answerer(Target::Bucket(bucket)) == Some(inner.shared.node)
    }

    /// Whether a read of this bucket may be answered by an observer here.
    #[must_use]
    pub fn observes(&self, bucket: Bucket) -> bool {
        let inner = self.fresh();
        inner.owner(bucket).is_some_and(|group| inner.observes(group))
    }

    /// The feature level in force.
    #[must_use]
    pub fn level(&self) -> u32 {
        self.fresh().level()
    }

    /// Whether one group has all these buckets, as far as this node knows.
    #[must_use]
    pub fn are_together(&self, buckets: &[Bucket]) -> bool {
        let inner = self.fresh();
        !are_apart(buckets, |bucket| inner.owner(bucket))
    }

    /// The largest value that may be stored, bytes.
    #[must_use]
    pub fn value_bytes_max(&self) -> usize {
        let inner = self.fresh();
        let first = inner.routing.as_ref().map(|routing| routing.table().limits.value_bytes_max);
        let bytes = inner.shared.policies.value_limit().map(u64::from).or(first);
        bytes
            .map_or(limits::VALUE_BYTES_MAX_DEFAULT, |it| usize::try_from(it).unwrap_or(usize::MAX))
    }

    /// What most nodes take for the time.
    #[must_use]
    pub fn clock(&self) -> UnixMillis {
        let inner = self.fresh();
        inner.clock(inner.shared.mono())
    }

    /// The same among the nodes of one group, whose time follows them alone.
    pub(crate) fn clock_of(&self, target: Target) -> UnixMillis {
        let inner = self.fresh();
        let known = inner.routing.as_ref().zip(inner.group(target));
        let info = known.and_then(|(routing, group)| routing.table().groups.get(&group));
        let nodes = info.map_or(&inner.nodes, |info| &info.replicas);
        inner.shared.agreed_wall(nodes, inner.shared.mono())
    }

    /// The node that leads a group, as far as this node knows.
    #[must_use]
    pub fn leader(&self, group: GroupId) -> Option<NodeId> {
        self.fresh().leader(group)
    }

    /// Whether a replica of a data group here has this leader.
    pub fn follows(&self, leader: NodeId) -> bool {
        let inner = self.fresh();
        let mut boards = inner.boards.iter();
        boards.any(|(group, board)| *group != GroupId::CONFIG && board.leader() == Some(leader))
    }
}

impl Inner {
    pub(super) fn level(&self) -> u32 {
        self.routing.as_ref().map_or(1, |routing| routing.table().feature_level)
    }

    pub(super) fn refresh(&mut self) {
        let revision = self.shared.revision();
        if revision != self.revision {
            self.revision = revision;
            self.routing = self.shared.routing();
            self.boards = self.shared.boards();
            let table = self.routing.as_ref().map(|routing| routing.table());
            self.nodes = table.map_or_else(Vec::new, |table| table.nodes.keys().copied().collect());
            if let Some(table) = table {
                self.shared.finding.hints.forget(table);
            }
        }
    }

    /// What most nodes take for the time.
    pub(super) fn clock(&self, now: MonoMillis) -> UnixMillis {
        self.shared.agreed_wall(&self.nodes, now)
    }

    pub(super) fn group(&self, target: Target) -> Option<GroupId> {
        match target {
            Target::Group(group) | Target::Replica(group, _) => Some(group),
            Target::Bucket(bucket) => self.owner(bucket),
        }
    }

    pub(super) fn owner(&self, bucket: Bucket) -> Option<GroupId> {
        self.shared
            .finding
            .hints
            .group_of(bucket)
            .or_else(|| self.routing.as_ref()?.group_of(bucket))
    }

    pub(super) fn leader(&self, group: GroupId) -> Option<NodeId> {
        self.shared.leader(group, self.boards.get(&group), self.routing.as_deref())
    }

    /// The node that is to answer a unit, as far as this one knows.
    pub(super) fn answerer(&self, target: Target) -> Option<NodeId> {
        match target {
            Target::Replica(_, node) => Some(node),
            _ => self.leader(self.group(target)?),
        }
    }

    /// Whether that is known, and another one than was asked last.
    pub(super) fn has_other_answerer(&self, flight: &Flight) -> bool {
        self.answerer(flight.target).is_some_and(|node| Some(node) != flight.asked)
    }

    /// Whether a read of this group may be answered by an observer here.
    pub(super) fn observes(&self, group: GroupId) -> bool {
        self.boards.get(&group).is_some_and(|board| board.observes())
    }
}
