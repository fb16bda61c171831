//! Raising the feature level (`shard::LEVEL_NEWEST`): by who leads the config group, and only while every
//! node of the table is connected and says that it understands. A drained node, such as a helper, may be
//! away: nothing waits for it, and with an older program it is not let in again.

use crate::actors::config;
use crate::actors::router::Router;
use crate::actors::shared::Shared;
use crate::ids::{GroupId, NodeId};
use crate::net::message::NO_CLUSTER;
use crate::shard::{Author, ConfigCommand, ConfigReply, ConfigRequest, LEVEL_NEWEST, protocol_of};
use std::collections::BTreeSet;

/// Nodes that are named as the reason for a no; of more, the number is told.
const NAMED_MAX: usize = 8;

/// Lets the cluster use all that this program knows: the level before, and now. A dry run only says
/// whether it can be done.
///
/// # Errors
/// Why it was not done, with the next step; nothing was changed then, unless the config group did not answer.
pub(super) async fn raise(
    shared: &Shared,
    router: &Router,
    by: Author,
    dry_run: bool,
) -> Result<(u32, u32), String> {
    let config = shared.replica(GroupId::CONFIG);
    if !config.as_ref().is_some_and(|replica| replica.board.leads()) {
        return Err(match config.and_then(|replica| replica.board.leader()) {
            Some(leader) => format!("the config group is led by {leader}; ask that node"),
            None => {
                "the config group has no leader that this node knows; see `eraftctl status`".into()
            }
        });
    }
    let routing = shared.routing().ok_or_else(|| format!("this node {NO_CLUSTER}"))?;
    let from = routing.table().feature_level;
    if from >= LEVEL_NEWEST {
        return Ok((from, from));
    }
    let others = routing.table().nodes.keys().copied().filter(|node| *node != shared.node);
    let others = others.map(|node| (node, shared.peers.protocol(node)));
    obstacle(LEVEL_NEWEST, others, &routing.table().draining)?;
    if dry_run {
        return Ok((from, LEVEL_NEWEST));
    }
    let request = ConfigRequest { by, command: ConfigCommand::Raise(LEVEL_NEWEST) };
    match config::change(router, &request).await? {
        ConfigReply::Refused(refusal) => Err(refusal.to_string()),
        _ => Ok((from, LEVEL_NEWEST)),
    }
}

/// Names the nodes that do not understand `level`, by the protocol that is spoken with each.
fn obstacle(
    level: u32,
    nodes: impl Iterator<Item = (NodeId, Option<u16>)>,
    drained: &BTreeSet<NodeId>,
) -> Result<(), String> {
    let (mut absent, mut older) = (Vec::new(), Vec::new());
    for (node, protocol) in nodes {
        match protocol {
            None if drained.contains(&node) => {}
            None => absent.push(node.to_string()),
            Some(spoken) if spoken < protocol_of(level) => older.push(node.to_string()),
            Some(_) => {}
        }
    }
    let mut reasons = Vec::new();
    if !older.is_empty() {
        reasons.push(format!("start {} with the newer program", named(&older)));
    }
    if !absent.is_empty() {
        reasons.push(format!(
            "{} must be connected (a node that is gone for good: `eraftctl node drain`, `node remove`)",
            named(&absent)
        ));
    }
    if reasons.is_empty() {
        return Ok(());
    }
    Err(format!("feature level {level} needs every node: {}", reasons.join("; ")))
}

fn named(nodes: &[String]) -> String {
    match nodes.len().checked_sub(NAMED_MAX) {
        Some(more @ 1..) => format!("{} and {more} more", nodes[..NAMED_MAX].join(", ")),
        _ => nodes.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_node_must_be_there_and_understand() {
        let asked = |protocols: &[Option<u16>]| {
            obstacle(2, (1..).map(NodeId).zip(protocols.iter().copied()), &[NodeId(1)].into())
        };
        assert_eq!(asked(&[]), Ok(()));
        assert_eq!(asked(&[Some(5), Some(6)]), Ok(()));
        assert_eq!(asked(&[None, Some(5)]), Ok(()), "who is drained may be away");
        assert!(asked(&[Some(4)]).is_err(), "but not there and older");
        let why = asked(&[Some(5), Some(4), None]).unwrap_err();
        assert!(why.contains("start n2 with") && why.contains("n3 must be connected"), "{why}");
        let why = asked(&[Some(4); 20]).unwrap_err();
        assert!(why.contains("n8 and 12 more"), "{why}");
    }
}
