//! What a node said when it was asked how it is.

use crate::ids::NodeId;
use crate::net::message::NodeStatus;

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
