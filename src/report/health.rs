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
use crate::net::message::{GroupStatus, NodeStatus};
use crate::raft::quorum::majority;
use crate::shard::Table;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// So many groups are named that share a problem; the others are counted.
const GROUPS_NAMED: usize = 20;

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
        let newest = || self.replicas.values().max_by_key(|one| (one.term, one.applied)).copied();
        let known = self.leader().map(|(_, one)| one).or_else(newest);
        known.map(|one| &*one.voters).filter(|voters| !voters.is_empty()).unwrap_or(self.wished)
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

    /// How many more of its sound replicas a group can lose; `None`: it does not serve.
    pub(crate) fn spare(&self, group: GroupId) -> Option<usize> {
        let group = self.groups.get(&group)?;
        let needed = majority(group.voters().len());
        let sound = group.voters().iter().filter(|node| self.weakness(group, **node).is_none());
        let serves = group.leader().is_some() && group.living().len() >= needed;
        serves.then(|| sound.count().saturating_sub(needed))
    }

    /// Everything that is not as it should be, the worst first.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        let groups = self.groups.iter();
        let leaderless = groups.clone().filter_map(|(id, group)| {
            let is_led = group.leader().is_some();
            (!is_led).then(|| Problem::of_group(*id, self.leaderless(group)))
        });
        let weak = groups.filter(|(_, group)| group.leader().is_some()).flat_map(|(id, group)| {
            // A node that does not answer is named once, not with each of its groups.
            let there = group.wished.iter().filter(|node| self.nodes.contains_key(node));
            there.filter_map(|node| {
                let why = self.weakness(group, *node)?;
                let node = Some(node.0);
                Some(Problem { group: Some(id.0), node, what: format!("its replica {why}") })
            })
        });
        leaderless.chain(self.troubled_nodes()).chain(weak).collect()
    }

    fn troubled_nodes(&self) -> Vec<Problem> {
        let mut problems = Vec::new();
        for (endpoint, status) in self.said {
            let status = match status {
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

    /// Why a group has no leader, and what to do.
    fn leaderless(&self, group: &Group<'_>) -> String {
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
        format!(
            "{what}: bring {} back; only if that is impossible for good, see `eraftctl recover --help`",
            names(&away)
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
                return Some("has failed; that node's log says why, a restart may help".into());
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
        if let Some(percent) = progress.snapshot_percent {
            Some(format!("gets a snapshot ({percent} %)"))
        } else if progress.state == "snapshot" {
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
        let voters = group.voters();
        if !voters.contains(&node) {
            return None;
        }
        if group.leader().is_none() {
            return Some(self.leaderless(group));
        }
        let others: Vec<NodeId> = voters.iter().filter(|one| **one != node).copied().collect();
        if others.is_empty() {
            return Some("has no other replica".into());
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
                if weak.is_empty() { String::new() } else { format!(": {}", weak.join(", ")) };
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
        if is_worse(|status| status.disk_slow) {
            Some("is on a slow disk".into())
        } else if is_worse(|status| status.disk_low && status.disk_free_bytes < DISK_RELIEVED_BYTES)
        {
            Some("is on a full disk".into())
        } else {
            None
        }
    }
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
        let named = groups.iter().take(GROUPS_NAMED).map(ToString::to_string);
        let more = groups.len().saturating_sub(GROUPS_NAMED);
        let more = (more > 0).then(|| format!("{more} more"));
        let named: Vec<String> = named.chain(more).collect();
        let groups = match groups.len() {
            0 => None,
            1 => Some(format!("group {}", named[0])),
            _ => Some(format!("groups {}", named.join(", "))),
        };
        let subject: Vec<String> =
            groups.into_iter().chain(node.map(|node| format!("node {node}"))).collect();
        if subject.is_empty() { what.to_owned() } else { format!("{}: {what}", subject.join(", ")) }
    };
    shared.into_iter().map(line).collect()
}

/// `node 1`, `nodes 1, 2`.
fn names(nodes: &[NodeId]) -> String {
    let ids: Vec<String> = nodes.iter().map(|node| node.0.to_string()).collect();
    format!("node{} {}", if ids.len() == 1 { "" } else { "s" }, ids.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Index, Term};
    use crate::net::message::ReplicaProgress;
    use crate::report::plan::tests::cluster;
    use crate::report::said::Endpoint;
    use crate::report::status::tests::node_with;

    const ALL: [u32; 3] = [1, 2, 3];

    fn replica(group: u32, role: &str) -> GroupStatus {
        GroupStatus {
            group: GroupId(group),
            role: role.into(),
            term: Term(2),
            leader: Some(NodeId(1)),
            voters: ALL.map(NodeId).to_vec(),
            commit: Index(9_000),
            applied: Index(9_000),
            last: Index(9_000),
            ..GroupStatus::default()
        }
    }

    fn progress(node: u32, matched: u64) -> ReplicaProgress {
        ReplicaProgress {
            node: NodeId(node),
            matched: Index(matched),
            state: "replicate".into(),
            active: true,
            observer: false,
            relayed_by: None,
            snapshot_percent: None,
        }
    }

    /// Three nodes with replicas of all three groups; node 1 leads them.
    fn whole() -> Vec<Said> {
        let said = |node: u32| {
            let of = |group| match node {
                1 => {
                    let progress = vec![progress(2, 9_000), progress(3, 8_999)];
                    GroupStatus { progress, ..replica(group, "leader") }
                }
                _ => replica(group, "follower"),
            };
            let mut status = node_with(node, of(0));
            status.groups.extend([of(1), of(2)]);
            status.connected = ALL.into_iter().filter(|one| *one != node).map(NodeId).collect();
            (Endpoint { address: format!("h{node}:1"), node: Some(NodeId(node)) }, Ok(status))
        };
        ALL.map(said).into()
    }

    fn silence(said: &mut [Said], node: usize) {
        said[node - 1].1 = Err("no answer".into());
    }

    fn status(said: &mut [Said], node: usize) -> &mut NodeStatus {
        said[node - 1].1.as_mut().unwrap()
    }

    fn problems(said: &[Said]) -> Vec<String> {
        lines(&Health::new(Some(&cluster()), said).problems())
    }

    fn can_stop(said: &[Said]) -> [bool; 3] {
        let table = cluster();
        ALL.map(|node| Health::new(Some(&table), said).obstacles(NodeId(node)).is_empty())
    }

    #[test]
    fn nothing_is_wrong_with_a_whole_cluster_and_any_node_may_stop() {
        assert_eq!(problems(&whole()), Vec::<String>::new());
        assert_eq!(can_stop(&whole()), [true; 3]);
        assert_eq!(Health::new(None, &whole()).obstacles(NodeId(1)).len(), 1, "who knows");
    }

    #[test]
    fn a_leader_without_a_majority_does_not_count_as_serving() {
        let spare = |said: &[Said]| Health::new(Some(&cluster()), said).spare(GroupId(1));
        let mut said = whole();
        assert_eq!(spare(&said), Some(1));
        silence(&mut said, 3);
        assert_eq!(spare(&said), Some(0));
        silence(&mut said, 2);
        assert_eq!(spare(&said), None);
    }

    #[test]
    fn a_dead_node_is_named_once_and_the_others_must_stay() {
        let mut said = whole();
        silence(&mut said, 3);
        assert_eq!(problems(&said), ["node 3: does not answer: no answer"]);
        assert_eq!(can_stop(&said), [false, false, true], "what is dead may be");
    }

    #[test]
    fn a_replica_that_is_behind_or_cut_off_does_not_stand_in_for_another() {
        let mut behind = whole();
        status(&mut behind, 1).groups[2].progress[0].matched = Index(10);
        assert_eq!(problems(&behind), ["group 2, node 2: its replica lacks 8990 entries"]);
        assert_eq!(can_stop(&behind), [false, true, false]);
        let mut unapplied = whole();
        status(&mut unapplied, 2).groups[1].applied = Index(0);
        assert_eq!(can_stop(&unapplied), [false, true, false]);
        let mut cut_off = whole();
        status(&mut cut_off, 1).connected.retain(|node| *node != NodeId(2));
        let everywhere = "groups 0, 1, 2, node 2: its replica is cut off from the leader, node 1";
        assert_eq!(problems(&cut_off), [everywhere]);
        assert_eq!(can_stop(&cut_off), [false, true, false]);
        let mut failed = whole();
        status(&mut failed, 2).groups[1] =
            GroupStatus { group: GroupId(1), role: "failed".into(), ..GroupStatus::default() };
        assert!(problems(&failed)[0].starts_with("group 1, node 2: its replica has failed"));
        assert_eq!(can_stop(&failed), [false, true, false]);
    }

    #[test]
    fn a_slow_disk_does_not_stand_in_for_a_quick_one() {
        let mut said = whole();
        status(&mut said, 3).disk_slow = true;
        assert_eq!(can_stop(&said), [false, false, true]);
        (1..=2).for_each(|node| status(&mut said, node).disk_slow = true);
        assert_eq!(can_stop(&said), [true; 3]);
    }

    #[test]
    fn what_a_leader_remembers_does_not_make_a_replica_sound() {
        let wiped = GroupStatus { voters: Vec::new(), ..replica(1, "joining") };
        let restarted = GroupStatus { leader: None, ..replica(1, "follower") };
        let outdated = GroupStatus { term: Term(1), ..replica(1, "follower") };
        let estranged = "does not follow the leader, node 1, yet";
        for (own, why) in [
            (wiped, "waits for its group to let it in"),
            (replica(1, "learner"), "learns, and has no vote yet"),
            (replica(1, "observer"), estranged),
            (restarted, estranged),
            (outdated, estranged),
        ] {
            let mut said = whole();
            status(&mut said, 2).groups[1] = own;
            assert_eq!(problems(&said), [format!("group 1, node 2: its replica {why}")]);
            assert_eq!(can_stop(&said), [false, true, false]);
        }
    }

    #[test]
    fn a_group_without_any_living_replica_is_named_first() {
        let mut table = cluster();
        table.groups.get_mut(&GroupId(2)).unwrap().replicas = vec![NodeId(3)];
        let mut said = whole();
        silence(&mut said, 3);
        for node in [1, 2] {
            status(&mut said, node).groups.pop();
        }
        let health = Health::new(Some(&table), &said);
        let shown = lines(&health.problems());
        assert!(
            shown[0].starts_with("group 2: has no living replica: bring node 3 back"),
            "{shown:?}"
        );
        assert_eq!(health.groups().last(), Some((GroupId(2), vec![NodeId(3)])));
        // It is no reason to keep node 1 from stopping, but the other groups are.
        assert!(health.obstacles(NodeId(1)).iter().all(|one| one.group != Some(2)));
    }

    #[test]
    fn a_lost_majority_is_told_from_an_election() {
        let mut said = whole();
        for group in &mut status(&mut said, 1).groups {
            group.role = "candidate".into();
        }
        assert!(problems(&said)[0].starts_with("groups 0, 1, 2: has no leader; an election"));
        assert_eq!(can_stop(&said), [false; 3]);
        silence(&mut said, 2);
        silence(&mut said, 3);
        let shown = problems(&said);
        assert!(
            shown[0].contains("lost its majority (1 of 3 replicas live): bring nodes 2, 3 back")
        );
        assert!(shown[0].contains("eraftctl recover") && shown.len() == 3, "{shown:?}");
    }

    #[test]
    fn full_disks_are_told_and_do_not_take_over() {
        let mut said = whole();
        (1..=3).for_each(|node| status(&mut said, node).disk_free_bytes = DISK_RELIEVED_BYTES);
        status(&mut said, 2).disk_low = true;
        assert!(problems(&said)[0].starts_with("node 2: its disk is nearly full"));
        assert_eq!(can_stop(&said), [true; 3]);
        status(&mut said, 3).disk_low = true;
        assert_eq!(can_stop(&said), [false, true, true]);
        status(&mut said, 3).disk_free_bytes -= 1;
        assert_eq!(can_stop(&said), [false, false, true], "that one takes no entries");
    }

    #[test]
    fn followers_that_do_not_reach_each_other_need_their_leader() {
        let mut said = whole();
        (2..=3).for_each(|node| status(&mut said, node).connected = vec![NodeId(1)]);
        assert_eq!(can_stop(&said), [false, true, true]);
    }
}
