//! What the endpoint gives to the rest of the node.

use super::respond::Responder;
use crate::age::Memory;
use crate::ids::NodeId;
use crate::net::tls::Role;
use crate::net::wire::{CloseReason, Hello, Lane};
use bytes::Bytes;
use std::net::SocketAddr;

/// Who asks, over a connection for requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Requester {
    /// What its certificate names.
    pub role: Role,
    /// From where.
    pub address: SocketAddr,
}

/// The node's side of an endpoint. Everything is called on the endpoint's runtime and must not block:
/// hand it on. For one peer, the calls come in this order: `connected`, any number of `frames`,
/// `disconnected`; a lane's frames come in the order sent, but for those that were sent past it.
pub trait Inbound: Send + Sync + 'static {
    /// Whether somebody whose certificate, cluster and address of the hello were found right may stay. This is the
    /// place to compare incarnations and to bar the removed. Called on both sides, for peers and clients.
    ///
    /// # Errors
    /// The refusal, which the other side is told.
    fn admit(&self, hello: &Hello, from: SocketAddr) -> Result<(), CloseReason>;

    /// How far this node's disk and that of a peer have come, for the hello to it.
    fn ages(&self, _peer: NodeId) -> Memory {
        Memory::default()
    }

    /// A connection to a peer stands; frames may be sent.
    fn connected(&self, peer: NodeId, hello: &Hello, from: SocketAddr);

    /// Frames that arrived together; those of the control lane one by one.
    fn frames(&self, from: NodeId, lane: Lane, frames: Vec<Bytes>);

    /// The bytes of messages for listeners that have no room, counted from the first that ever came. A lane waits
    /// until those have room that it has brought.
    fn excess(&self) -> std::ops::Range<u64> {
        0..0
    }

    /// A peer says that this node, or its disk, belongs to the cluster no more; perhaps that it is barred for ever.
    fn dismissed(&self, _peer: NodeId, _is_barred: bool) {}

    /// A peer says that another process of this node is connected to it.
    fn doubled(&self, _why: &str) {}

    /// A node that is no peer of this one has dialled it from there, and is refused.
    fn dialled(&self, _hello: &Hello, _address: SocketAddr) {}

    /// The connection is gone, and with it what was queued for it.
    fn disconnected(&self, peer: NodeId, reason: &str);

    /// A request; answer through `respond`, now or later, from any thread.
    fn request(&self, from: Requester, frame: Bytes, respond: Responder);
}
