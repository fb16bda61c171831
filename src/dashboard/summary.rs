//! `/api/topology` and `/api/metrics`, in the shape that the dashboard of the original eraft has. A shard is a
//! bucket, and a group's nodes are its replicas.

use super::look::Look;
use crate::ids::{Bucket, GroupId, NodeId};
use crate::limits::BUCKETS;
use crate::net::message::GroupStatus;
use crate::report::count::{Counts, share_of};
use crate::report::document::Group;
use crate::report::history::utc;
use crate::shard::{Bounds, BucketRange, Table};
use crate::time::UnixMillis;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// `/api/dashboard`.
#[derive(Serialize)]
pub(super) struct Both {
    pub(super) topology: Topology,
    pub(super) metrics: Value,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Topology {
    config_cluster: Option<ConfigCluster>,
    shard_groups: Vec<ShardGroup>,
    shard_map: BTreeMap<u16, GroupId>,
    total_shards: u16,
    updated_at: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ConfigCluster {
    config_num: u64,
    #[serde(flatten)]
    members: Members,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ShardGroup {
    group_id: u32,
    shards: Vec<Shard>,
    #[serde(flatten)]
    members: Members,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Members {
    nodes: Vec<Member>,
    /// 0 is nobody: nodes count from 1.
    leader_id: u32,
    total_storage: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Member {
    id: NodeId,
    address: String,
    role: String,
    term: u64,
    commit_index: u64,
    last_applied: u64,
    storage_bytes: u64,
    healthy: bool,
    last_seen: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Shard {
    shard_id: Bucket,
    group_id: u32,
    state: &'static str,
    keys: Option<u64>,
    bytes: Option<u64>,
}

pub(super) fn topology(look: &Look, table: &Table, counts: &Counts) -> Topology {
    let (health, replicas) = (look.health(), replicas(look));
    let members = |group| members(look, table, &replicas, group);
    let (config, data): (Vec<_>, Vec<_>) = look.status.groups.iter().partition(|one| one.id == 0);
    let owned = table.owners.by_group(Bounds::Actual);
    let shard_groups = data.into_iter().map(|group| ShardGroup {
        group_id: group.id,
        shards: shards(table, &owned, group, health.spare(GroupId(group.id)).is_some(), counts),
        members: members(group),
    });
    let config_num = table.version.0;
    Topology {
        config_cluster: config
            .first()
            .map(|one| ConfigCluster { config_num, members: members(one) }),
        shard_groups: shard_groups.collect(),
        shard_map: (0..BUCKETS)
            .filter_map(|one| Some((one, table.group_of(Bucket(one))?)))
            .collect(),
        total_shards: BUCKETS,
        updated_at: rfc3339(look.time),
    }
}

pub(super) fn metrics(look: &Look, table: &Table) -> Value {
    let data = look.status.groups.iter().filter(|group| group.id > 0);
    json!({
        "totalNodes": look.status.nodes.len(),
        "healthyNodes": look.status.nodes.iter().filter(|node| node.alive).count(),
        "totalStorage": replicas(look).values().map(|one| one.bytes).sum::<u64>(),
        "totalKeys": data.map(|group| group.keys).sum::<u64>(),
        "totalShards": BUCKETS,
        "averageLoad": f64::from(BUCKETS) / table.data_groups().count().max(1) as f64,
        "updatedAt": rfc3339(look.time),
    })
}

type Replicas<'a> = BTreeMap<(GroupId, NodeId), &'a GroupStatus>;

fn replicas(look: &Look) -> Replicas<'_> {
    let answered = look.said.iter().filter_map(|(_, status)| status.as_ref().ok());
    answered.flat_map(|node| node.groups.iter().map(|one| ((one.group, node.node), one))).collect()
}

fn members(look: &Look, table: &Table, replicas: &Replicas<'_>, group: &Group) -> Members {
    let silent = GroupStatus { role: "unknown".into(), ..GroupStatus::default() };
    let member = |id: NodeId| {
        let own = replicas.get(&(GroupId(group.id), id)).copied().unwrap_or(&silent);
        let (initial, rest) = own.role.split_at_checked(1).unwrap_or_default();
        Member {
            id,
            address: table.nodes.get(&id).map(|info| info.quic.clone()).unwrap_or_default(),
            role: initial.to_uppercase() + rest,
            term: own.term.0,
            commit_index: own.commit.0,
            last_applied: own.applied.0,
            storage_bytes: own.bytes,
            healthy: !matches!(&*own.role, "unknown" | "failed" | "left-behind"),
            last_seen: look.last_seen.get(&id).copied().map(rfc3339),
        }
    };
    let ids = group.replicas.iter().map(|one| &one.node).chain(&group.missing);
    let mut nodes: Vec<Member> = ids.map(|id| member(NodeId(*id))).collect();
    nodes.sort_by_key(|node| node.id);
    let total_storage = nodes.iter().map(|node| node.storage_bytes).sum();
    Members { nodes, leader_id: group.leader.unwrap_or(0), total_storage }
}

fn shards(
    table: &Table,
    owned: &BTreeMap<GroupId, Vec<BucketRange>>,
    group: &Group,
    serves: bool,
    counts: &Counts,
) -> Vec<Shard> {
    let shard = |bucket| {
        let state = match table.owners.get(bucket).desired {
            _ if !serves => "Unavailable",
            Some(desired) if desired.0 != group.id => "BePulling",
            _ => "Serving",
        };
        let keys = counts.get(&bucket).copied();
        let bytes = keys.map(|keys| share_of(group.bytes, keys, group.keys));
        Shard { shard_id: bucket, group_id: group.id, state, keys, bytes }
    };
    let ranges = owned.get(&GroupId(group.id)).into_iter().flatten();
    ranges.flat_map(|range| range.buckets()).map(shard).collect()
}

fn rfc3339(time: UnixMillis) -> String {
    utc(time.0).replace(' ', "T") + "Z"
}
