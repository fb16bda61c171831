//! Sends messages to all peers, with the accounts by which their hubs (`Hub::settle`) let listeners go who have missed
//! one. Redis loses none while a client stays connected, so programs catch up when they connect again, and only then.
//!
//! Must hold: behind a break an account goes before the next message. Who heard that one first would take himself
//! for up to date, as Synapse's workers do.

use super::accounts::{Accounts, Way};
use super::bridges::Bridge;
use super::bridging;
use super::shared::Shared;
use crate::codec;
use crate::ids::NodeId;
use crate::net::message::{PUBSUB_PROTOCOL, PeerMessage};
use bytes::Bytes;

/// From this feature level on nodes know [`PeerMessage::Account`].
const LEVEL: u32 = 34;

/// A peer that can be reached, by its link or by that bridge.
#[derive(Clone, Copy)]
struct Reached(NodeId, Option<Bridge>);

impl Reached {
    fn all(shared: &Shared) -> Vec<Self> {
        let mut linked = shared.peers.connected();
        linked.retain(|peer| shared.peers.speaks(*peer, PUBSUB_PROTOCOL));
        let bridges = shared.hub.bridges().working().into_iter();
        let bridged = bridges.filter(|it| !linked.contains(&it.to)).map(|it| Self(it.to, Some(it)));
        bridged.chain(linked.iter().map(|peer| Self(*peer, None))).collect()
    }

    fn way(self) -> Way {
        self.1.map_or(Way::Link, |bridge| Way::Bridge(bridge.way))
    }

    /// Whether it has left.
    fn send(self, shared: &Shared, accounts: &mut Accounts, frame: Bytes) -> bool {
        let has_left = match self.1 {
            Some(bridge) => bridging::send_frame(shared, bridge, frame),
            None => shared.peers.control_frame(self.0, frame).is_ok(),
        };
        if !has_left {
            accounts.broken(self.0);
        }
        has_left
    }

    /// Whether an account has left, or none is needed. A link that is full for a moment has room for it: else that would
    /// count as a break, and cost messages until the lane has drained.
    fn render(self, shared: &Shared, accounts: &mut Accounts) -> bool {
        let Some(account) = accounts.render(self.0, self.way()) else { return true };
        let account = PeerMessage::Account(account);
        self.1.is_none() && shared.peers.control_spare(self.0, &account).is_ok()
            || self.send(shared, accounts, codec::encode(&account).into())
    }

    /// Whether a message may go. A lane that was full is left to drain, or each lost frame would cost an account.
    fn resume(self, shared: &Shared, accounts: &mut Accounts) -> bool {
        let first_hop = self.1.map_or(self.0, |bridge| bridge.over);
        accounts.is_unbroken(self.0, self.way())
            || !shared.peers.crowded().contains(&first_hop) && self.render(shared, accounts)
    }
}

/// Sends a question or a message to all peers that can be reached: for which it has left.
pub(super) fn send(shared: &Shared, message: &PeerMessage) -> Vec<NodeId> {
    let frame = Bytes::from(codec::encode(message));
    // Held throughout: no account may count a frame that comes behind it, nor open a way that this one leaves out.
    let mut accounts = shared.hub.accounts();
    let mut peers = Reached::all(shared);
    if message.has_news() && is_in_force(shared) {
        peers.retain(|peer| peer.resume(shared, &mut accounts));
        accounts.add(message.news().map(|news| &news.channel[..]));
    }
    peers.retain(|peer| peer.send(shared, &mut accounts, frame.clone()));
    peers.into_iter().map(|peer| peer.0).collect()
}

/// Tells the peers how it stands, though no further message may come.
pub(super) fn look(shared: &Shared) {
    if is_in_force(shared) {
        let mut accounts = shared.hub.accounts();
        for peer in Reached::all(shared) {
            peer.render(shared, &mut accounts);
        }
    }
}

fn is_in_force(shared: &Shared) -> bool {
    shared.routing().is_some_and(|routing| routing.table().feature_level >= LEVEL)
}
