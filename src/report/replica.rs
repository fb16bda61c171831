//! Whether a replica has come or gone.

use super::said::Said;
use crate::ids::{GroupId, NodeId};
use crate::net::message::GroupStatus;

/// What is wished.
#[derive(Clone, Copy, Debug)]
pub struct Wished {
    /// Of this group.
    pub group: GroupId,
    /// On this node.
    pub node: NodeId,
    /// A replica there, or none.
    pub wanted: bool,
    /// Until it is so.
    pub wait: bool,
}

/// Whether it is as wished: by the leader's word, unless the node's own is against it.
pub fn is_so(said: &[Said], wished: Wished) -> bool {
    let of_group = |status: &[GroupStatus]| -> Option<GroupStatus> {
        status.iter().find(|one| one.group == wished.group).cloned()
    };
    let answered = said.iter().filter_map(|(_, status)| status.as_ref().ok());
    let replicas: Vec<(NodeId, GroupStatus)> =
        answered.filter_map(|status| Some((status.node, of_group(&status.groups)?))).collect();
    let leading = replicas.iter().filter(|(_, one)| one.role == "leader");
    let Some((_, leader)) = leading.max_by_key(|(_, one)| one.term) else { return false };
    let votes = leader.voters.contains(&wished.node);
    let belongs = votes || leader.learners.contains(&wished.node);
    let own = replicas.iter().find(|(node, _)| *node == wished.node);
    let answers = said.iter().flat_map(|(_, status)| status).any(|it| it.node == wished.node);
    let takes_part = own.is_some_and(|(_, one)| matches!(&*one.role, "leader" | "follower"));
    match wished.wanted {
        // The vote may be that of a disk which the node has lost.
        true => votes && (takes_part || !answers),
        false => !belongs && own.is_none(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::said::Endpoint;
    use crate::report::status::tests::node_with;

    fn said(node: u32, role: &str, voters: &[u32], learners: &[u32]) -> Said {
        let nodes = |ids: &[u32]| ids.iter().copied().map(NodeId).collect();
        let group = GroupStatus {
            group: GroupId(1),
            role: role.into(),
            voters: nodes(voters),
            learners: nodes(learners),
            ..GroupStatus::default()
        };
        (Endpoint { address: String::new(), node: None }, Ok(node_with(node, group)))
    }

    #[test]
    fn the_leaders_word_counts_and_what_goes_must_be_gone() {
        let wished = |wanted| Wished { group: GroupId(1), node: NodeId(3), wanted, wait: true };
        let learner = [said(1, "leader", &[1, 2], &[3]), said(3, "learner", &[1, 2, 3], &[])];
        assert!(!is_so(&learner, wished(true)) && !is_so(&learner, wished(false)));
        let voter = [said(1, "leader", &[1, 2, 3], &[])];
        assert!(is_so(&voter, wished(true)) && !is_so(&voter, wished(false)));
        for role in ["joining", "failed", "starting", "observer", "follower"] {
            let there = [said(1, "leader", &[1, 2, 3], &[]), said(3, role, &[], &[])];
            assert_eq!(is_so(&there, wished(true)), role == "follower");
        }
        let removed = [said(1, "leader", &[1, 2], &[]), said(3, "joining", &[1, 2], &[])];
        assert!(!is_so(&removed, wished(false)));
        assert!(is_so(&removed[..1], wished(false)));
        assert!(!is_so(&removed[1..], wished(false)), "nobody leads");
    }
}
