//! Observers and secretaries, who come and go.

use crate::ids::{GroupId, NodeId};
use crate::limits;
use crate::shard::refusal::ConfigRefusal;
use crate::shard::table::{Helper, Table};
use std::collections::BTreeMap;

/// A node should (not) help a group in this way.
pub(super) fn set(
    table: &mut Table,
    group: GroupId,
    node: NodeId,
    helper: Helper,
    wanted: bool,
) -> Result<(), ConfigRefusal> {
    let known = table.nodes.contains_key(&node);
    let draining = table.draining.contains(&node);
    let info = table.groups.get_mut(&group).ok_or(ConfigRefusal::UnknownGroup(group))?;
    if !known {
        return Err(ConfigRefusal::UnknownNode(node));
    }
    match (wanted, info.helps_as(node)) {
        (true, None) if info.replicas.contains(&node) => {
            return Err(ConfigRefusal::HoldsReplica { node, group, helper });
        }
        (true, None) if draining => return Err(ConfigRefusal::Draining(node)),
        (true, None) if info.helpers(helper).len() >= limits::HELPERS_MAX => {
            return Err(ConfigRefusal::TooManyHelpers(group));
        }
        (true, Some(other)) if other != helper => {
            return Err(ConfigRefusal::HelpsOtherwise { node, group, helper: other });
        }
        (true, None) => {
            let helpers = info.helpers_mut(helper);
            helpers.push(node);
            helpers.sort_unstable();
        }
        (false, Some(same)) if same == helper => {
            info.helpers_mut(helper).retain(|one| *one != node);
        }
        (true, Some(_)) | (false, _) => {}
    }
    Ok(())
}

/// A drained node takes these jobs of its own accord, which nobody else could give it.
pub(super) fn employ(
    table: &mut Table,
    node: NodeId,
    jobs: &BTreeMap<GroupId, Helper>,
) -> Result<(), ConfigRefusal> {
    table.draining.remove(&node);
    jobs.iter().try_for_each(|(group, job)| set(table, *group, node, *job, true))?;
    table.draining.insert(node);
    Ok(())
}

/// A node helps nobody any more.
pub(super) fn dismiss(table: &mut Table, node: NodeId) {
    for info in table.groups.values_mut() {
        for helper in [Helper::Observer, Helper::Secretary] {
            info.helpers_mut(helper).retain(|one| *one != node);
        }
    }
}
