//! Messages for listeners go round a broken link, over a **bridge**: a node that reaches both its ends.
//!
//! A node asks each peer that it does not reach a question, over each of the others in turn, and stays with
//! the one that brings answers. So a peer that is dead costs two small frames a second.
//!
//! Must always hold: a message takes one way, and is dropped if a later way is in use when it comes: the link itself,
//! or another bridge. So none is heard twice, or behind a later one.

use crate::actors::bridges::Bridge;
use crate::actors::porch::{Parcel, Tell};
use crate::actors::porter;
use crate::actors::shared::Shared;
use crate::codec;
use crate::ids::NodeId;
use crate::kv::Question;
use crate::net::message::{
    BRIDGE_PROTOCOL, Bridged, Channels, OfClients, PeerMessage, PortMessage, Tally,
};
use bytes::Bytes;
use std::sync::Arc;

/// Between two [looks](look), in ticks.
pub(super) const LOOK_TICKS: u32 = 10;
/// The number of a question for whose answer nobody waits.
const PROBE: u64 = u64::MAX;

/// Looks for bridges, and whether those that are known still work.
pub(super) fn look(shared: &Shared) {
    let (mut others, away): (Vec<_>, Vec<_>) =
        shared.peers.all().into_iter().partition(|peer| shared.peers.is_connected(*peer));
    others.retain(|peer| shared.peers.speaks(*peer, BRIDGE_PROTOCOL));
    let bridges = shared.hub.bridges().look(&away, &others);
    let probe = Question::Listeners { channels: Vec::new(), is_sharded: false };
    let probe = PeerMessage::Ask(PROBE, probe);
    bridges.into_iter().for_each(|bridge| _ = send(shared, bridge, &probe));
}

/// Whether the message has left.
fn send(shared: &Shared, bridge: Bridge, message: &PeerMessage) -> bool {
    send_frame(shared, bridge, codec::encode(message).into())
}

/// The same for one that is encoded already.
pub(super) fn send_frame(shared: &Shared, bridge: Bridge, message: Bytes) -> bool {
    let Bridge { to, over, way, .. } = bridge;
    pass(shared, over, Bridged { from: shared.node, to, way, message })
}

fn pass(shared: &Shared, next: NodeId, bridged: Bridged) -> bool {
    shared.peers.speaks(next, BRIDGE_PROTOCOL)
        && shared.peers.control(next, &PeerMessage::Bridged(bridged)).is_ok()
}

/// A peer has brought a message. Without room it is lost.
pub(super) fn hear(
    shared: &Arc<Shared>,
    peer: NodeId,
    bridged: Bridged,
    of_clients: impl FnOnce(OfClients, Tell<Shared>),
) {
    let Bridged { from, to, way, .. } = bridged;
    if to != shared.node {
        // Half of the link stays for this node's own requests.
        if peer == from && !shared.peers.crowded().contains(&to) {
            pass(shared, to, bridged);
        }
        return;
    }
    let is_late = || shared.peers.is_connected(from) || !shared.hub.bridges().is_latest(from, way);
    let tell = |number| {
        move |shared: &Shared, tally| {
            send(shared, Bridge::untried(from, peer), &PeerMessage::Tell(number, tally));
        }
    };
    let message = codec::decode::<PeerMessage>(&bridged.message);
    let news = message.as_ref().ok().filter(|message| message.has_news());
    let is_lost = news.is_some() && is_late();
    if let Some(news) = news {
        count(shared, from, news, is_lost);
    }
    match message {
        Ok(PeerMessage::Ports(_, PortMessage::Events(_))) if is_lost => {}
        Ok(PeerMessage::Ask(number, _) | PeerMessage::Ports(number, _)) if is_lost => {
            tell(number)(shared, Tally::Numbers(Vec::new()));
        }
        Ok(PeerMessage::Account(account)) if is_late() => {
            shared.hub.accounts().dropped_account(from, account);
        }
        Ok(PeerMessage::Account(account)) => shared.hub.settle(from, &account, shared.mono()),
        Ok(PeerMessage::Ask(PROBE, question)) => tell(PROBE)(shared, shared.hub.answer(&question)),
        Ok(PeerMessage::Ask(number, question)) => {
            porter::bring(shared, Parcel::Question(question), tell(number));
        }
        Ok(PeerMessage::Ports(number, PortMessage::Bulletin(bulletin))) => {
            porter::bring(shared, Parcel::Bulletin(bulletin), tell(number));
        }
        Ok(PeerMessage::Ports(number, PortMessage::Clients(question))) => {
            of_clients(question, Box::new(tell(number)));
        }
        Ok(PeerMessage::Ports(_, PortMessage::Events(news))) => {
            porter::bring(shared, Parcel::Unasked(news), |_, _| ());
        }
        Ok(PeerMessage::Tell(number, tally)) => {
            shared.hub.bridges().heard(from, peer);
            shared.hub.heard(from, number, tally, shared.mono());
        }
        _ => tracing::warn!(%from, over = %peer, "a message for listeners cannot be read"),
    }
}

/// The sender may give the link up before this node does. Then its first frames are dropped, and the account before
/// them. Who has missed those goes when the next is heard: at each of them he would only connect again.
fn count(shared: &Shared, from: NodeId, message: &PeerMessage, is_lost: bool) {
    if is_lost {
        let places = message.news().flat_map(|news| Channels::places(&news.channel));
        return shared.hub.accounts().dropped(from, places.collect());
    }
    let missed = shared.hub.accounts().bridged(from);
    if let Some(channels) = missed {
        shared.hub.let_go(from, Some(&channels));
    }
}
