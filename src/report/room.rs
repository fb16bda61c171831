//! Whether the disks have room for what the config table wishes. The table knows nothing of disks.

use super::health::{Problem, lines};
use super::said::Said;
use super::table::bytes;
use crate::ids::{GroupId, NodeId};
use crate::limits::DISK_LOW_BYTES;
use crate::net::message::{GroupStatus, NodeStatus};
use crate::raft::quorum::majority;
use crate::shard::Table;
use std::collections::{BTreeMap, BTreeSet};

fn answered(said: &[Said]) -> impl Iterator<Item = &NodeStatus> {
    said.iter().filter_map(|(_, status)| status.as_ref().ok())
}

/// Whether a group with these voters refuses what grows its data.
fn are_full(voters: &[NodeId], said: &[Said]) -> bool {
    let is_full = |node: &&NodeId| answered(said).any(|it| it.node == **node && it.disk_low);
    let full = voters.iter().filter(is_full).count();
    full > 0 && voters.len() - full < majority(voters.len())
}

/// What the replica of each group says that has come furthest.
fn newest(said: &[Said]) -> BTreeMap<GroupId, &GroupStatus> {
    let mut all = Vec::from_iter(answered(said).flat_map(|status| &status.groups));
    all.sort_by_key(|one| (one.term, one.applied));
    all.into_iter().map(|one| (one.group, one)).collect()
}

/// The groups that refuse what grows their data.
pub(super) fn full_groups(said: &[Said]) -> BTreeSet<GroupId> {
    let full = newest(said).into_values().filter(|one| are_full(&one.voters, said));
    full.map(|one| one.group).collect()
}

/// A line for each node that has no room for the replicas that it is to get, and for the groups that will refuse
/// writes once their replicas are where they should be.
#[must_use]
pub fn warnings(table: &Table, said: &[Said]) -> Vec<String> {
    let known = newest(said);
    let (mut problems, mut coming) = (Vec::new(), BTreeMap::<NodeId, u64>::new());
    for (group, info) in &table.groups {
        let (voters, size) = known.get(group).map_or((&[][..], 0), |one| (&one.voters, one.bytes));
        for node in info.replicas.iter().filter(|node| !voters.contains(node)) {
            *coming.entry(*node).or_default() += size;
        }
        if *group != GroupId::CONFIG && are_full(&info.replicas, said) && !are_full(voters, said) {
            let what = "will refuse writes: of its replicas too few have room on their disks";
            problems.push(Problem::of_group(*group, what));
        }
    }
    for status in answered(said) {
        let is_short =
            |size: &&u64| status.disk_low || status.disk_free_bytes < **size + DISK_LOW_BYTES;
        let Some(size) = coming.get(&status.node).filter(is_short) else { continue };
        let what = format!(
            "is to get about {} and has {} free, of which it needs {} to take writes: make room, or choose another \
             node with `eraftctl replica`",
            bytes(*size),
            bytes(status.disk_free_bytes),
            bytes(DISK_LOW_BYTES)
        );
        problems.push(Problem::of_node(Some(status.node), what));
    }
    lines(&problems)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::plan::tests::cluster;
    use crate::report::said::Endpoint;
    use crate::report::status::tests::node_with;

    const MIB: u64 = 1 << 20;

    /// Node 1 leads group 1, of 100 MiB, with these voters; node 3 has so much free.
    fn warned(voters: &[u32], wished: &[u32], free: u64) -> Vec<String> {
        let nodes = |ids: &[u32]| Vec::from_iter(ids.iter().copied().map(NodeId));
        let (group, voters) = (GroupId(1), nodes(voters));
        let mut table = cluster();
        table.groups.retain(|id, _| *id == group);
        table.groups.get_mut(&group).unwrap().replicas = nodes(wished);
        let said = [(1, "leader", 9_000 * MIB), (3, "follower", free)].map(|(node, role, free)| {
            let (role, voters) = (role.into(), voters.clone());
            let own =
                GroupStatus { group, role, voters, bytes: 100 * MIB, ..GroupStatus::default() };
            let disk_low = free < DISK_LOW_BYTES;
            let status = NodeStatus { disk_free_bytes: free, disk_low, ..node_with(node, own) };
            (Endpoint { address: String::new(), node: None }, Ok(status))
        });
        warnings(&table, &said)
    }

    #[test]
    fn a_node_needs_room_for_what_it_gets_and_for_writes() {
        assert!(
            warned(&[1, 2], &[1, 2, 3], 350 * MIB)[0].starts_with("node 3: is to get about 100")
        );
        assert_eq!(warned(&[1, 2], &[1, 2, 3], 360 * MIB), [""; 0]);
        assert_eq!(warned(&[1, 2, 3], &[1, 2, 3], MIB), [""; 0], "it gets nothing");
    }

    #[test]
    fn a_majority_needs_room() {
        assert!(warned(&[1, 2, 3], &[1, 3], MIB)[0].starts_with("group 1: will refuse writes"));
        assert_eq!(warned(&[1, 2, 3], &[1, 2], MIB), [""; 0]);
    }
}
