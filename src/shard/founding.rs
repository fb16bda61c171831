//! Whether a new group could begin. Only its founders' disks can start it, and it cannot be given up: until most of
//! them are there, all fails that asks every group. The table does not know who runs, so who sends the change looks.

use super::change::{ConfigCommand, Placement};
use super::table::Table;
use crate::ids::NodeId;

/// Why not, if the table has chosen its nodes: who names them may mean to start them later.
pub fn stillborn(
    command: &ConfigCommand,
    (before, after): (&Table, &Table),
    is_away: impl Fn(NodeId) -> bool,
) -> Option<String> {
    let (ConfigCommand::Join { replicas, .. } | ConfigCommand::CreateGroup { replicas, .. }) =
        command
    else {
        return None;
    };
    if let Placement::Nodes(_) = replicas {
        return None;
    }
    let mut born = after.groups.iter().filter(|(group, _)| !before.groups.contains_key(group));
    born.find_map(|(group, info)| {
        let away = info.replicas.iter().filter(|node| is_away(**node));
        let away = Vec::from_iter(away.map(|node| format!("node {}", node.0)));
        (2 * away.len() >= info.replicas.len()).then(|| {
            format!(
                "group {} would have no majority without {}; start what is away, or choose the group's nodes \
                 (`eraftctl group create --replicas`)",
                group.0,
                away.join(" and ")
            )
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::GroupId;
    use crate::shard::local_plan;

    #[test]
    fn a_group_that_the_table_places_needs_most_of_its_nodes() {
        let before = Table::found(&local_plan(3, 2)).unwrap();
        let refusal = |group, replicas, living| {
            let (groups, planned_on) = (vec![GroupId(group)], before.version);
            let command = ConfigCommand::Join { groups, replicas, planned_on };
            stillborn(&command, (&before, &before.after(&command).unwrap()), |node| node.0 > living)
        };
        assert_eq!(refusal(3, Placement::Usual, 2), None);
        assert!(refusal(3, Placement::Usual, 1).unwrap().contains("without node 2 and node 3"));
        assert!(refusal(3, Placement::Count(2), 1).is_some());
        assert_eq!(refusal(3, Placement::Nodes(vec![NodeId(3)]), 1), None);
        assert_eq!(refusal(2, Placement::Usual, 1), None, "it is there already");
    }
}
