//! What a change asks of nodes that are away. The table does not know who runs, and prefers the emptiest node.

use super::health::{Health, Problem, lines, names};
use super::said::Said;
use crate::ids::{GroupId, NodeId};
use crate::raft::quorum::majority;
use crate::shard::Table;
use std::collections::BTreeSet;

/// Whether others have answered, and none is connected to it. Its own silence says little: who asks may not reach it.
#[must_use]
pub fn is_away(node: NodeId, said: &[Said]) -> bool {
    let mut answered = said.iter().filter_map(|(_, status)| status.as_ref().ok()).peekable();
    answered.peek().is_some() && answered.all(|it| it.node != node && !it.connected.contains(&node))
}

/// A line for each node that is away and is to get replicas.
#[must_use]
pub fn warnings(before: &Table, after: &Table, said: &[Said]) -> Vec<String> {
    let mut problems = Vec::new();
    for (group, info) in &after.groups {
        let had = before.groups.get(group).map_or(&[][..], |was| &was.replicas);
        for node in info.replicas.iter().filter(|it| !had.contains(it) && is_away(**it, said)) {
            let what = format!(
                "is away, and its new replica waits for it: start it, or let others have its place \
                 (`eraftctl node drain {}`)",
                node.0
            );
            problems.push(Problem { node: Some(node.0), ..Problem::of_group(*group, what) });
        }
    }
    lines(&problems)
}

/// A line for those of these groups that cannot move buckets, since their majority is away.
#[must_use]
pub fn stalled(groups: &BTreeSet<GroupId>, table: &Table, said: &[Said]) -> Vec<String> {
    let health = Health::new(Some(table), said);
    let problems = groups.iter().filter_map(|group| {
        let voters = health.voters(*group);
        let away = Vec::from_iter(voters.iter().copied().filter(|node| is_away(*node, said)));
        (!away.is_empty() && voters.len() - away.len() < majority(voters.len())).then(|| {
            let what = format!(
                "has no majority without {}, and its buckets wait to move: start what is away, or take the moves \
                 back (`eraftctl cancel`)",
                names(&away)
            );
            Problem::of_group(*group, what)
        })
    });
    lines(&Vec::from_iter(problems))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::message::{GroupStatus, NodeStatus};
    use crate::report::plan::tests::{cluster, join};
    use crate::report::said::Endpoint;
    use crate::report::status::tests::node_with;

    #[test]
    fn a_node_is_away_if_none_that_answers_is_connected_to_it() {
        let status =
            NodeStatus { connected: vec![NodeId(2)], ..node_with(1, GroupStatus::default()) };
        let said = [(Endpoint { address: String::new(), node: None }, Ok(status))];
        let (before, after) = (cluster(), cluster().after(&join(3)).unwrap());
        let warned = warnings(&before, &after, &said);
        assert!(
            warned.len() == 1 && warned[0].starts_with("group 3, node 3: is away"),
            "{warned:?}"
        );
        assert_eq!(warnings(&before, &after, &[]), [""; 0], "nothing is known");
    }

    #[test]
    fn a_group_stalls_if_most_of_its_voters_are_away_whatever_the_table_wishes() {
        let (table, group) = (cluster(), GroupId(1));
        let warned = |voters: &[u32]| {
            let voters = voters.iter().copied().map(NodeId).collect();
            let replica = GroupStatus { group, voters, ..GroupStatus::default() };
            let status = NodeStatus {
                cluster: Some(table.cluster),
                connected: vec![NodeId(2)],
                ..node_with(1, replica)
            };
            let said = [(Endpoint { address: String::new(), node: None }, Ok(status))];
            stalled(&BTreeSet::from([group]), &table, &said).concat()
        };
        assert_eq!(warned(&[1, 2, 3]), "");
        assert!(warned(&[1, 3]).starts_with("group 1: has no majority without node 3,"));
        assert!(warned(&[1, 3, 4]).starts_with("group 1: has no majority without nodes 3, 4,"));
    }
}
