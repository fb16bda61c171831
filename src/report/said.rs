//! What a node said when it was asked how it is.

use crate::ids::NodeId;
use crate::net::message::NodeStatus;
use crate::shard::Table;

/// A node to ask, by its QUIC address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// `host:port`.
    pub address: String,
    /// Its id, if that is known beforehand.
    pub node: Option<NodeId>,
}

/// What a node says of itself, or why it does not.
pub type Said = (Endpoint, Result<NodeStatus, String>);

/// Whose word it is, or would be.
pub fn id((endpoint, status): &Said) -> Option<NodeId> {
    status.as_ref().ok().map(|status| status.node).or(endpoint.node)
}

/// The nodes that were named, and the others that the table knows.
pub fn everyone(named: &[Endpoint], table: &Table) -> Vec<Endpoint> {
    let known = table.nodes.iter();
    let known =
        known.map(|(node, info)| Endpoint { address: info.quic.clone(), node: Some(*node) });
    let is_named = |one: &Endpoint| {
        named.iter().any(|named| named.node == one.node || named.address == one.address)
    };
    let others = known.filter(|one| !is_named(one));
    named.iter().cloned().chain(others).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::plan::tests::cluster;

    #[test]
    fn who_is_named_is_asked_once_and_the_others_too() {
        let at = |address: &str, node: Option<u32>| Endpoint {
            address: address.into(),
            node: node.map(NodeId),
        };
        let named = [at("h2:1", None), at("elsewhere:1", Some(3))];
        let all = everyone(&named, &cluster());
        assert_eq!(all, [named[0].clone(), named[1].clone(), at("h1:1", Some(1))]);
    }
}
