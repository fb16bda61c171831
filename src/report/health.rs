//! What is wrong with a cluster, and what would be if a node were stopped: judged from the config
//! table and from what the nodes say of themselves.
//!
//! A replica is *sound* if the group could do without another one because of it: it votes, follows
//! the leader that speaks for the group, and has nearly everything. As long as a majority of the
//! voters is sound without a node, that node may stop. The leader and the replica must both say so:
//! what the leader remembers may be of a disk that the node no longer has.

use super::said::Said;
use crate::ids::{GroupId, NodeId};
use crate::limits::{DISK_RELIEVED_BYTES, PROMOTION_LAG_MAX};
use crate::net::message::{DISMISSED, GroupStatus, NodeStatus, UNREADABLE};
use crate::raft::quorum::majority;
use crate::shard::Table;
use crate::text::listed;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// A group with fewer replicas cannot do without any.
const SPARING_REPLICAS: usize = 3;

/// Something that is not as it should be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Problem {
    /// The group that has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) group: Option<u32>,
    /// The node that has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) node: Option<u32>,
    /// What it is, and the next step.
    pub(crate) what: String,
}

impl Problem {
    pub(crate) fn of_group(group: GroupId, what: impl Into<String>) -> Self {
        Self { group: Some(group.0), node: None, what: what.into() }
    }

    pub(crate) fn of_node(node: Option<NodeId>, what: impl Into<String>) -> Self {
        Self { group: None, node: node.map(|node| node.0), what: what.into() }
    }

    /// In one line.
    pub fn text(&self) -> String {
        lines(std::slice::from_ref(self)).concat()
    }
}

/// The cluster, as far as it can be seen.
pub struct Health<'a> {
    table: Option<&'a Table>,
    said: &'a [Said],
    nodes: BTreeMap<NodeId, &'a NodeStatus>,
    groups: BTreeMap<GroupId, Group<'a>>,
}

/// What is known of one group.
#[derive(Default)]
struct Group<'a> {
    /// What the nodes that answered say of their replicas.
    replicas: BTreeMap<NodeId, &'a GroupStatus>,
    /// The nodes that should hold one.
    wished: &'a [NodeId],
}

impl<'a> Group<'a> {
    /// Who says that it leads; of two, the one with the higher term.
    fn leader(&self) -> Option<(NodeId, &'a GroupStatus)> {
        let leading = self.replicas.iter().filter(|(_, one)| one.role == "leader");
        leading.max_by_key(|(_, one)| one.term).map(|(node, one)| (*node, *one))
    }

    /// The nodes whose replicas vote, as who should know best says.
    fn voters(&self) -> &'a [NodeId] {
        // One that waits to be let in knows none.
        let knowing = self.replicas.values().filter(|one| !one.voters.is_empty());
        let newest = || knowing.max_by_key(|one| (one.term, one.applied)).copied();
        let known = self.leader().map(|(_, one)| one).or_else(newest);
        known.map_or(self.wished, |one| &one.voters)
    }

    /// The nodes whose replicas vote and can take part in an election.
    fn living(&self) -> Vec<NodeId> {
        let takes_part = |node: &&NodeId| {
            let role = self.replicas.get(node).map(|one| one.role.as_str());
            matches!(role, Some("leader" | "follower" | "candidate" | "pre-candidate"))
        };
        self.voters().iter().filter(takes_part).copied().collect()
    }
}

impl<'a> Health<'a> {
    /// Puts together what is known.
    pub fn new(table: Option<&'a Table>, said: &'a [Said]) -> Self {
        let answered = said.iter().filter_map(|(_, status)| status.as_ref().ok());
        let answered = answered.filter(|status| !is_foreign(table, status));
        let nodes: BTreeMap<NodeId, &NodeStatus> =
            answered.map(|status| (status.node, status)).collect();
        let mut groups: BTreeMap<GroupId, Group<'_>> = BTreeMap::new();
        for (group, info) in table.iter().flat_map(|table| &table.groups) {
            groups.entry(*group).or_default().wished = &info.replicas;
        }
        for (node, status) in &nodes {
            for one in &status.groups {
                groups.entry(one.group).or_default().replicas.insert(*node, one);
            }
        }
        Self { table, said, nodes, groups }
    }

    /// The groups, and of each the nodes that should tell of a replica and do not.
    pub(crate) fn groups(&self) -> impl Iterator<Item = (GroupId, Vec<NodeId>)> {
        self.groups.iter().map(|(id, group)| {
            let members: BTreeSet<NodeId> =
                group.voters().iter().chain(group.wished).copied().collect();
            let silent = members.into_iter().filter(|node| !group.replicas.contains_key(node));
            (*id, silent.collect())
        })
    }

    /// The nodes whose replicas vote in a group.
    pub(super) fn voters(&self, group: GroupId) -> &'a [NodeId] {
        self.groups.get(&group).map_or(&[], Group::voters)
    }

    /// How many more of its sound replicas a group can lose; `None`: it does not serve.
    pub(crate) fn spare(&self, group: GroupId) -> Option<usize> {
        let group = self.groups.get(&group)?;
        let needed = majority(group.voters().len());
        let sound = group.voters().iter().filter(|node| self.weakness(group, **node).is_none());
        let serves = group.leader().is_some() && group.living().len() >= needed;
        serves.then(|| sound.count().saturating_sub(needed))
    }

    /// Whether this node says that it belongs to the cluster no more.
    pub(crate) fn is_dismissed(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|status| status.troubles.iter().any(|it| it == DISMISSED))
    }

    /// Everything that is not as it should be, the worst first.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        // Such nodes know nothing of the others, and a recovery from them would make a second cluster.
        if !self.nodes.is_empty() && self.nodes.keys().all(|node| self.is_dismissed(*node)) {
            return self
                .nodes
                .keys()
                .map(|node| Problem::of_node(Some(*node), DISMISSED))
                .collect();
        }
        let groups = self.groups.iter();
        let leaderless = groups.clone().filter_map(|(id, group)| {
            // Without the table only the nodes that were named are asked.
            let is_led_unseen = self.table.is_none() && self.unseen_leader(group).is_some();
            let is_led = group.leader().is_some() || is_led_unseen;
            (!is_led).then(|| Problem::of_group(*id, self.leaderless(group)))
        });
        let weak = groups.filter(|(_, group)| group.leader().is_some()).flat_map(|(id, group)| {
            // A node that does not answer is named once, not with each of its groups.
            let wanted = if self.table.is_some() { group.wished } else { group.voters() };
            let there = wanted.iter().filter(|node| self.nodes.contains_key(node));
            there.filter_map(|node| {
                let why = self.weakness(group, *node)?;
                let node = Some(node.0);
                Some(Problem { group: Some(id.0), node, what: format!("its replica {why}") })
            })
        });
        let wishes = self.table.iter().flat_map(|table| &table.groups);
        let single = wishes.filter(|(_, info)| info.recovery.is_some() && info.replicas.len() == 1);
        let single = single.map(|(id, _)| {
            Problem::of_group(
                *id,
                "has a single replica since it was recovered: see `eraftctl replica add`",
            )
        });
        let nodes = self.troubled_nodes();
        leaderless.chain(nodes).chain(weak).chain(single).chain(self.thin_config()).collect()
    }

    /// One that has not answered, and whom a node that has is connected to and follows.
    fn unseen_leader(&self, group: &Group<'_>) -> Option<NodeId> {
        group.replicas.iter().find_map(|(node, one)| {
            let unseen = one.leader.filter(|leader| !self.nodes.contains_key(leader));
            unseen.filter(|leader| self.nodes[node].connected.contains(leader))
        })
    }

    /// Who gives a cluster more copies may forget the group that has no keys.
    fn thin_config(&self) -> Option<Problem> {
        let groups = &self.table?.groups;
        let config = groups.get(&GroupId::CONFIG)?;
        let most = groups.values().map(|info| info.replicas.len()).max()?;
        let is_told = config.recovery.is_some() && config.replicas.len() == 1;
        let what = "has fewer replicas than the data, and without it there are no changes and no backups: \
                    `eraftctl replica add 0 NODE`";
        (config.replicas.len() < most.min(SPARING_REPLICAS) && !is_told)
            .then(|| Problem::of_group(GroupId::CONFIG, what))
    }

    fn troubled_nodes(&self) -> Vec<Problem> {
        let mut problems = Vec::new();
        for (endpoint, status) in self.said {
            let status = match status {
                Ok(status) if is_foreign(self.table, status) => {
                    let what = "belongs to another cluster: find out which of the two has your data, and give the \
                                nodes of the other empty data directories";
                    problems.push(Problem::of_node(Some(status.node), what));
                    continue;
                }
                Ok(status) => status,
                // It was asked at another address, and answered there.
                Err(_) if endpoint.node.is_some_and(|node| self.nodes.contains_key(&node)) => {
                    continue;
                }
                Err(reason) => {
                    let what = match endpoint.node {
                        Some(_) => format!("does not answer: {reason}"),
                        None => format!("{} does not answer: {reason}", endpoint.address),
                    };
                    problems.push(Problem::of_node(endpoint.node, what));
                    continue;
                }
            };
            let mut add = |what: &str| problems.push(Problem::of_node(Some(status.node), what));
            status.troubles.iter().for_each(|trouble| add(trouble));
            if self.is_isolated(status) {
                add(
                    "it answers, but is connected to no other node: see its log, and whether its address \
                     and theirs reach each other (UDP, all IPv4 or all IPv6)",
                );
            }
            if status.disk_low {
                add(
                    "its disk is nearly full: groups that it leads refuse writes that grow data; free \
                     some space",
                );
            }
            if status.disk_slow {
                add("its disk is slow: it leads nothing while others can");
            }
        }
        problems
    }

    /// Of one that has replicas, its groups tell that.
    fn is_isolated(&self, status: &NodeStatus) -> bool {
        let is_known = self.table.is_some_and(|table| table.nodes.contains_key(&status.node));
        is_known && status.groups.is_empty() && status.connected.is_empty() && self.nodes.len() > 1
    }

    /// Why a group has no leader, and what to do.
    fn leaderless(&self, group: &Group<'_>) -> String {
        if let Some(leader) = self.unseen_leader(group) {
            return format!(
                "is led by node {}, which others reach and which does not answer here: if that lasts, check its \
                 --advertise, and the way to it",
                leader.0
            );
        }
        let (voters, living) = (group.voters(), group.living());
        let away: Vec<NodeId> =
            voters.iter().filter(|node| !living.contains(node)).copied().collect();
        let needed = majority(voters.len());
        if living.len() >= needed {
            return "has no leader; an election takes a second or two, if it lasts see the nodes' logs"
                .into();
        }
        let what = match living.len() {
            0 => "has no living replica".to_owned(),
            count => format!("has lost its majority ({count} of {} replicas live)", voters.len()),
        };
        let has_failed =
            |node: &NodeId| group.replicas.get(node).is_some_and(|one| one.role == "failed");
        if voters.is_empty() {
            return format!("{what}: see the nodes' logs");
        }
        if voters.iter().all(has_failed) {
            return format!("{what}: it has failed on {}, see the log there", names(voters));
        }
        // After a drain the table wishes for nodes that run, and wait to be let in.
        let is_lost =
            |node: &NodeId| group.replicas.get(node).is_none_or(|one| one.role != "joining");
        let lost = Vec::from_iter(away.iter().copied().filter(is_lost));
        let step = if away.iter().all(has_failed) {
            format!("it has failed on {}, see the log there and mend it", names(&away))
        } else if lost.is_empty() {
            "bring back the nodes or disks that had its replicas".into()
        } else {
            format!("bring {} back", names(&lost))
        };
        format!(
            "{what}: {step}; only if that is impossible for good, see `eraftctl recover --help`"
        )
    }

    /// Why the group could not do without another replica because of the one on `node`.
    fn weakness(&self, group: &Group<'_>, node: NodeId) -> Option<String> {
        if !self.nodes.contains_key(&node) {
            return Some("is away: its node does not answer".into());
        }
        let Some(own) = group.replicas.get(&node) else {
            return Some("is not there yet".into());
        };
        match own.role.as_str() {
            "failed" => {
                return Some(
                    "has failed; that node's log says why. A restart may help, else see docs/recovery.md"
                        .into(),
                );
            }
            "left-behind" => return Some("was left behind by a recovery of the group".into()),
            "starting" => return Some("is starting".into()),
            _ => {}
        }
        let Some((leader, leading)) = group.leader() else {
            return Some("has no leader".into());
        };
        if leader == node {
            return None;
        }
        let waits = || Some("waits for its group to let it in".into());
        let Some(progress) = leading.progress.iter().find(|one| one.node == node) else {
            return waits();
        };
        let is_linked = self.nodes.get(&leader).is_none_or(|one| one.connected.contains(&node));
        let lacks = leading.last.0.saturating_sub(progress.matched.0);
        // What is written but not applied has to be applied before it can lead.
        let lacks = lacks.max(leading.commit.0.saturating_sub(own.applied.0));
        let needs_snapshot = progress.snapshot_percent.is_some() || progress.state == "snapshot";
        if needs_snapshot && self.nodes[&node].disk_low {
            Some("has no room for a snapshot".into())
        } else if let Some(percent) = progress.snapshot_percent {
            Some(format!("gets a snapshot ({percent} %)"))
        } else if needs_snapshot {
            Some("waits for a snapshot".into())
        } else if lacks > PROMOTION_LAG_MAX {
            Some(format!("lacks {lacks} entries"))
        } else if !is_linked && progress.relayed_by.is_none() {
            Some(format!("is cut off from the leader, node {}", leader.0))
        } else if own.role == "joining" {
            waits()
        } else if !leading.voters.contains(&node) || own.role == "learner" {
            Some("learns, and has no vote yet".into())
        } else if own.role != "follower" || (own.term, own.leader) != (leading.term, Some(leader)) {
            Some(format!("does not follow the leader, node {}, yet", leader.0))
        } else {
            None
        }
    }

    /// The groups that have `node` among their members, as their leaders say. One without a leader cannot say that it
    /// is without that node, so it counts.
    #[must_use]
    pub fn holding(&self, node: NodeId) -> BTreeSet<GroupId> {
        let holds = |id: &GroupId| {
            let leading = self.groups[id].leader().map(|(_, leading)| leading);
            leading.is_none_or(|it| it.voters.contains(&node) || it.learners.contains(&node))
        };
        self.table.iter().flat_map(|table| table.groups.keys().copied()).filter(holds).collect()
    }

    /// Why these groups, if there are any, keep `node` from being empty.
    #[must_use]
    pub fn why_held(&self, node: NodeId, groups: &BTreeSet<GroupId>) -> Option<String> {
        let (led, unled): (Vec<_>, Vec<_>) =
            groups.iter().partition(|id| self.groups[id].leader().is_some());
        let member = format!("node {} is still a member of {}", node.0, listed(&led));
        let problem = |id| Problem::of_group(id, self.leaderless(&self.groups[&id]));
        // It may be this machine that reaches nobody.
        let is_silent =
            |it: &Problem| it.node.is_some_and(|node| !self.nodes.contains_key(&NodeId(node)));
        let silent = self.troubled_nodes().into_iter().filter(is_silent);
        let problems = Vec::from_iter(silent.chain(unled.iter().copied().map(problem)));
        let problems = lines(&problems).join("; ");
        let unknown = format!("no leader tells whether node {} is a member: {problems}", node.0);
        match (led.is_empty(), unled.is_empty()) {
            (true, true) => None,
            (false, true) => Some(member),
            (true, false) => Some(unknown),
            (false, false) => Some(format!("{member}, and {unknown}")),
        }
    }

    /// What would be wrong if `node` stopped now and is not; nothing: it may.
    pub fn obstacles(&self, node: NodeId) -> Vec<Problem> {
        let Some(table) = self.table else {
            let what = "the config table cannot be read, so nobody knows all groups";
            return vec![Problem::of_group(GroupId::CONFIG, what)];
        };
        let groups = self.groups.iter().filter(|(id, _)| table.groups.contains_key(id));
        let obstacle = |(id, group): (&GroupId, &Group<'_>)| {
            let why = self.obstacle(group, node)?;
            Some(Problem::of_group(*id, why))
        };
        groups.filter_map(obstacle).collect()
    }

    fn obstacle(&self, group: &Group<'_>, node: NodeId) -> Option<String> {
        const ONLY_THREE: &str =
            "; only with three replicas does a group serve while one is stopped";
        let voters = group.voters();
        if !voters.contains(&node) {
            return None;
        }
        if group.leader().is_none() {
            return Some(self.leaderless(group));
        }
        let others: Vec<NodeId> = voters.iter().filter(|one| **one != node).copied().collect();
        if others.is_empty() {
            return Some(format!("has no other replica{ONLY_THREE}"));
        }
        let weakness = |one: &NodeId| {
            Some((*one, self.weakness(group, *one).or_else(|| self.worse_disk(*one, node))?))
        };
        let weak: Vec<(NodeId, String)> = others.iter().filter_map(weakness).collect();
        let (sound, needed) = (others.len() - weak.len(), majority(voters.len()));
        if sound < needed {
            let weak: Vec<String> =
                weak.iter().map(|(one, why)| format!("the one on node {} {why}", one.0)).collect();
            let weak =
                if weak.is_empty() { ONLY_THREE.into() } else { format!(": {}", weak.join(", ")) };
            return Some(format!("would keep {sound} sound replicas, and needs {needed}{weak}"));
        }
        let is_sound = |one: &NodeId| !weak.iter().any(|(weak, _)| weak == one);
        let sound: Vec<NodeId> = others.into_iter().filter(is_sound).collect();
        let reached =
            |status: &NodeStatus| sound.iter().filter(|one| status.connected.contains(one)).count();
        if !sound.iter().any(|one| 1 + reached(self.nodes[one]) >= needed) {
            return Some(format!(
                "could elect no leader: {} do not reach each other",
                names(&sound)
            ));
        }
        let has_room = |one: &NodeId| self.nodes.get(one).is_some_and(|status| !status.disk_low);
        (has_room(&node) && !sound.iter().any(has_room))
            .then(|| "would refuse writes: the disks of its other replicas are nearly full".into())
    }

    /// What is wrong with the disk of one node and not of another. A group that sleeps does not show it.
    fn worse_disk(&self, one: NodeId, other: NodeId) -> Option<String> {
        let is_worse = |is_bad: fn(&NodeStatus) -> bool| {
            [one, other].map(|node| self.nodes.get(&node).is_some_and(|it| is_bad(it)))
                == [true, false]
        };
        if is_worse(|status| status.troubles.iter().any(|it| it == UNREADABLE)) {
            Some("is on a node that cannot read all of its state".into())
        } else if is_worse(|status| status.disk_slow) {
            Some("is on a slow disk".into())
        } else if is_worse(|status| status.disk_low && status.disk_free_bytes < DISK_RELIEVED_BYTES)
        {
            Some("is on a full disk".into())
        } else {
            None
        }
    }
}

/// Whether a node that was asked belongs to another cluster than the table.
fn is_foreign(table: Option<&Table>, status: &NodeStatus) -> bool {
    table.zip(status.cluster).is_some_and(|(table, cluster)| table.cluster != cluster)
}

/// A line for each problem; what many groups share is said once.
pub(crate) fn lines(problems: &[Problem]) -> Vec<String> {
    let mut shared: Vec<(Option<u32>, &str, Vec<u32>)> = Vec::new();
    for Problem { group, node, what } in problems {
        match shared.iter_mut().find(|one| (one.0, one.1) == (*node, what)) {
            Some(one) => one.2.extend(group),
            None => shared.push((*node, what, Vec::from_iter(*group))),
        }
    }
    let line = |(node, what, groups): (Option<u32>, &str, Vec<u32>)| {
        let groups = match groups.len() {
            0 => None,
            1 => Some(format!("group {}", groups[0])),
            _ => Some(format!("groups {}", listed(&groups))),
        };
        let subject: Vec<String> =
            groups.into_iter().chain(node.map(|node| format!("node {node}"))).collect();
        if subject.is_empty() { what.to_owned() } else { format!("{}: {what}", subject.join(", ")) }
    };
    shared.into_iter().map(line).collect()
}

/// `node 1`, `nodes 1, 2`.
pub(super) fn names(nodes: &[NodeId]) -> String {
    let ids: Vec<String> = nodes.iter().map(|node| node.0.to_string()).collect();
    format!("node{} {}", if ids.len() == 1 { "" } else { "s" }, ids.join(", "))
}

#[cfg(test)]
mod tests;
