//! Replicas that a change puts on nodes that are away. The table does not know who runs, and prefers the emptiest node.

use super::health::{Problem, lines};
use super::said::Said;
use crate::ids::NodeId;
use crate::shard::Table;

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
}
