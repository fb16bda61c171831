//! What all nodes say, side by side.

use super::document::{Document, Group, Node, Replica, Secretary, Told};
use super::health::Health;
use super::said::{Said, id};
use crate::ids::NodeId;
use crate::net::message::{GroupStatus, NodeStatus, SecretaryState};
use crate::shard::Table;
use std::collections::BTreeMap;

/// Puts what was said side by side.
pub fn document(said: &[Said], table: Option<&Table>) -> Document {
    let health = Health::new(table, said);
    let mut nodes: Vec<Node> = said.iter().map(node).collect();
    nodes.sort_by_key(|node| (node.id.unwrap_or(u32::MAX), node.quic.clone()));
    // One node may have been named by two of its addresses.
    nodes.dedup_by(|one, other| one.id.is_some() && one.id == other.id);

    let mut replicas: BTreeMap<u32, BTreeMap<u32, &GroupStatus>> = BTreeMap::new();
    let answered = || said.iter().filter_map(|(_, status)| status.as_ref().ok());
    for status in answered() {
        for group in &status.groups {
            replicas.entry(group.group.0).or_default().insert(status.node.0, group);
        }
    }
    let none = BTreeMap::new();
    Document {
        cluster: answered().find_map(|status| status.cluster).map(|cluster| cluster.to_string()),
        feature_level: table.map(|table| table.feature_level),
        nodes,
        problems: health.problems(),
        groups: health
            .groups()
            .map(|(id, missing)| {
                let replicas = replicas.get(&id.0).unwrap_or(&none);
                Group { missing: numbers(&missing), ..group(id.0, replicas) }
            })
            .collect(),
    }
}

fn numbers(nodes: &[NodeId]) -> Vec<u32> {
    nodes.iter().map(|node| node.0).collect()
}

fn node(said: &Said) -> Node {
    let (endpoint, status) = said;
    let status = status.as_ref();
    Node {
        id: id(said).map(|node| node.0),
        alive: status.is_ok(),
        reason: status.err().cloned(),
        quic: status
            .map_or_else(|_| endpoint.address.clone(), |status| status.addresses[0].clone()),
        told: status.ok().map(told),
    }
}

fn told(status: &NodeStatus) -> Told {
    let [_, redis, cluster_port, http] = status.addresses.clone();
    Told {
        pid: status.pid,
        program: status.program.clone(),
        redis,
        cluster_port,
        http,
        memory_bytes: status.memory_bytes,
        disk_bytes: status.disk_bytes,
        disk_free_bytes: status.disk_free_bytes,
        disk_low: status.disk_low,
        disk_slow: status.disk_slow,
        lease_reads: status.lease_reads,
        lease_reads_served: status.lease_reads_served,
        groups_awake: status.groups_awake,
        uptime_seconds: status.uptime_seconds,
        table: status.table.0,
        connected: status.connected.iter().map(|node| node.0).collect(),
        secretary_of: status.secretary_of.iter().map(|group| group.0).collect(),
        disk: format!("{:016x}", status.incarnation.0),
        troubles: status.troubles.clone(),
    }
}

fn group(id: u32, replicas: &BTreeMap<u32, &GroupStatus>) -> Group {
    let most =
        |of: fn(&GroupStatus) -> u64| replicas.values().map(|one| of(one)).max().unwrap_or(0);
    let commit = most(|one| one.commit.0);
    let leading =
        replicas.iter().filter(|(_, one)| one.role == "leader").max_by_key(|(_, one)| one.term);
    let counting = leading.or_else(|| replicas.iter().max_by_key(|(_, one)| one.applied));
    let counted = |of: fn(&GroupStatus) -> u64| counting.map_or(0, |(_, one)| of(one));
    let members = |of: fn(&GroupStatus) -> &Vec<NodeId>| {
        counting.map_or(Vec::new(), |(_, one)| numbers(of(one)))
    };
    let progress = leading.map(|(_, one)| one.progress.as_slice()).unwrap_or_default();
    let snapshot = |node: u32| progress.iter().find(|peer| peer.node.0 == node)?.snapshot_percent;
    let relay = |node: u32| progress.iter().find(|peer| peer.node.0 == node)?.relayed_by;
    let secretary = |one: &SecretaryState| Secretary {
        node: one.node.0,
        present: one.present,
        serves: progress
            .iter()
            .filter(|peer| peer.relayed_by == Some(one.node))
            .map(|peer| peer.node.0)
            .collect(),
    };
    let secretaries = leading.map(|(_, one)| one.secretaries.as_slice()).unwrap_or_default();
    let replica = |(node, one): (&u32, &&GroupStatus)| Replica {
        node: *node,
        role: one.role.clone(),
        term: one.term.0,
        commit: one.commit.0,
        applied: one.applied.0,
        last: one.last.0,
        first: one.first.0,
        lag: commit.saturating_sub(one.applied.0),
        restarts: one.restarts,
        snapshot_percent: snapshot(*node),
        relayed_by: relay(*node).map(|by| by.0),
    };
    Group {
        id,
        leader: leading.map(|(node, _)| *node),
        term: most(|one| one.term.0),
        commit,
        applied: most(|one| one.applied.0),
        keys: counted(|one| one.keys),
        bytes: counted(|one| one.bytes),
        buckets: counting.map_or(0, |(_, one)| one.buckets),
        voters: members(|one| &one.voters),
        learners: members(|one| &one.learners),
        replicas: replicas.iter().map(replica).collect(),
        missing: Vec::new(),
        secretaries: secretaries.iter().map(secretary).collect(),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::ids::{ClusterId, GroupId, Incarnation, Index, TableVersion, Term};
    use crate::report::said::Endpoint;

    fn replica(role: &str, term: u64, applied: u64, commit: u64, keys: u64) -> GroupStatus {
        GroupStatus {
            group: GroupId(1),
            role: role.into(),
            term: Term(term),
            applied: Index(applied),
            commit: Index(commit),
            keys,
            ..GroupStatus::default()
        }
    }

    pub(crate) fn node_with(node: u32, group: GroupStatus) -> NodeStatus {
        NodeStatus {
            node: NodeId(node),
            incarnation: Incarnation(1),
            cluster: Some(ClusterId([7; 16])),
            program: "0.1.0".into(),
            pid: 100 + node,
            uptime_seconds: 5,
            addresses: ["q:1", "r:1", "c:1", "h:1"].map(Into::into),
            table: TableVersion(1),
            memory_bytes: 1 << 20,
            groups: vec![group],
            ..NodeStatus::default()
        }
    }

    fn said(node: u32, group: GroupStatus) -> Said {
        let endpoint = Endpoint { address: format!("a:{node}"), node: None };
        (endpoint, Ok(node_with(node, group)))
    }

    /// Two nodes that both say that they lead, and one that is dead.
    pub(crate) fn example() -> Document {
        let dead = Endpoint { address: "a:3".into(), node: Some(NodeId(3)) };
        let said = [
            said(2, replica("leader", 5, 80, 90, 8)),
            said(1, replica("leader", 4, 70, 75, 7)),
            (dead, Err("no answer".into())),
        ];
        document(&said, None)
    }

    #[test]
    fn the_newest_leader_speaks_for_the_group() {
        let group = &example().groups[0];
        assert_eq!((group.leader, group.term, group.commit, group.keys), (Some(2), 5, 90, 8));
        let lags: Vec<(u32, u64)> = group.replicas.iter().map(|one| (one.node, one.lag)).collect();
        assert_eq!(lags, [(1, 20), (2, 10)]);
    }

    #[test]
    fn the_json_has_the_dead_and_the_living() {
        let json = serde_json::to_value(example()).unwrap();
        assert_eq!(json["cluster"], "07".repeat(16));
        assert_eq!(json["nodes"][0]["id"], 1);
        assert_eq!(json["nodes"][0]["pid"], 101);
        assert_eq!(json["nodes"][0]["cluster_port"], "c:1");
        assert_eq!(json["nodes"][2]["alive"], false);
        assert_eq!(json["nodes"][2]["reason"], "no answer");
        assert_eq!(json["groups"][0]["replicas"][0]["role"], "leader");
    }
}
