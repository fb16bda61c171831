//! The ways to the other nodes: one handle per peer, whichever thread asks.

use crate::actors::clocks::PeerClocks;
use crate::actors::identity::Links;
use crate::actors::tallies::Counter;
use crate::codec;
use crate::ids::NodeId;
use crate::net::message::{PeerMessage, RaftFrame};
use crate::net::quic::{PeerHandle, SendError};
use crate::net::wire::Lane;
use bytes::Bytes;
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::RwLock;
use std::sync::atomic::AtomicU64;

/// Where a frame made of many small things ends and the next begins, bytes. A larger thing goes alone.
pub(crate) const FRAME_BYTES_TARGET: usize = 4 * 1024 * 1024;

/// Cuts things that go to one peer into frames, in order, by what each takes in one.
pub(crate) fn frames_of<T>(
    things: Vec<T>,
    bytes_of: impl Fn(&T) -> usize,
) -> impl Iterator<Item = Vec<T>> {
    let mut things = things.into_iter();
    let mut next = things.next();
    std::iter::from_fn(move || {
        let first = next.take()?;
        let mut bytes = bytes_of(&first);
        let mut frame = Vec::with_capacity(things.len() + 1);
        frame.push(first);
        for thing in things.by_ref() {
            bytes += bytes_of(&thing);
            if bytes > FRAME_BYTES_TARGET {
                next = Some(thing);
                break;
            }
            frame.push(thing);
        }
        Some(frame)
    })
}

/// See the module's first lines.
#[derive(Default)]
pub struct Peers {
    handles: RwLock<BTreeMap<NodeId, PeerHandle>>,
    /// The disks that the connected ones said hello with. Written by the endpoint's thread.
    pub links: Links,
    /// What they told of their clocks and disks.
    pub clocks: PeerClocks,
    /// Their messages, for CLUSTER INFO.
    pub received: AtomicU64,
    /// And ours.
    pub sent: AtomicU64,
}

impl std::fmt::Debug for Peers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.handles.read().expect("no panic while held").keys()).finish()
    }
}

impl Peers {
    /// A peer is configured, connected or not.
    pub fn add(&self, peer: NodeId, handle: PeerHandle) {
        self.handles.write().expect("no panic while held").insert(peer, handle);
    }

    /// A peer is no more.
    pub fn remove(&self, peer: NodeId) {
        self.handles.write().expect("no panic while held").remove(&peer);
    }

    fn handle(&self, peer: NodeId) -> Result<PeerHandle, SendError> {
        let peers = self.handles.read().expect("no panic while held");
        peers.get(&peer).cloned().ok_or(SendError::NotConnected)
    }

    /// All configured peers.
    pub fn all(&self) -> Vec<NodeId> {
        self.handles.read().expect("no panic while held").keys().copied().collect()
    }

    /// The peers connected now.
    pub fn connected(&self) -> Vec<NodeId> {
        let peers = self.handles.read().expect("no panic while held");
        peers.iter().filter(|(_, handle)| handle.is_connected()).map(|(peer, _)| *peer).collect()
    }

    /// Whether a connection to the peer stands at the moment.
    pub fn is_connected(&self, peer: NodeId) -> bool {
        self.handle(peer).is_ok_and(|handle| handle.is_connected())
    }

    /// See [`PeerHandle::is_late`].
    pub fn is_late(&self, peer: NodeId) -> bool {
        self.handle(peer).is_ok_and(|handle| handle.is_late())
    }

    /// [`PeerHandle::held_up_millis`] of those of which it is not 0.
    pub fn held_up(&self) -> BTreeMap<NodeId, u64> {
        let peers = self.handles.read().expect("no panic while held");
        let all = peers.iter().map(|(peer, handle)| (*peer, handle.held_up_millis()));
        all.filter(|(_, millis)| *millis > 0).collect()
    }

    /// Whether the peer is connected and speaks this protocol: else it cannot read what came with it.
    pub fn speaks(&self, peer: NodeId, protocol: u16) -> bool {
        self.protocol(peer).is_some_and(|spoken| spoken >= protocol)
    }

    /// The protocol that is spoken with a peer that is connected.
    pub fn protocol(&self, peer: NodeId) -> Option<u16> {
        self.handle(peer).ok()?.protocol()
    }

    /// Bytes that wait on this lane to all peers.
    pub fn queued_bytes(&self, lane: Lane) -> u64 {
        let peers = self.handles.read().expect("no panic while held");
        peers.values().map(|handle| handle.queued_bytes(lane) as u64).sum()
    }

    /// The peers to which more than half of the control lane is taken.
    pub fn crowded(&self) -> Vec<NodeId> {
        let peers = self.handles.read().expect("no panic while held");
        peers.iter().filter(|(_, it)| it.is_crowded(Lane::Control)).map(|(peer, _)| *peer).collect()
    }

    /// Queues a frame. Never waits.
    ///
    /// # Errors
    /// When the peer is not connected or the lane is full; the frame is not sent then.
    pub fn send<T: Serialize>(&self, peer: NodeId, lane: Lane, frame: &T) -> Result<(), SendError> {
        let handle = self.handle(peer)?;
        if !handle.is_connected() {
            return Err(SendError::NotConnected);
        }
        let frame = codec::encode(frame);
        if lane != Lane::Control {
            Counter::ReplicatedOut.add(frame.len());
        }
        handle.send(lane, frame)
    }

    /// Sends signs of life once more, past the Raft lane, if the peer waits there for a long frame.
    pub fn show_life<F: IntoIterator<Item = RaftFrame>>(
        &self,
        peer: NodeId,
        signs: impl FnOnce() -> F,
    ) {
        let peers = self.handles.read().expect("no panic while held");
        if let Some(handle) = peers.get(&peer).filter(|handle| handle.is_held_up()) {
            signs().into_iter().for_each(|frame| handle.send_past(codec::encode(&frame)));
        }
    }

    /// Queues a message on the control lane.
    ///
    /// # Errors
    /// See [`Peers::send`].
    pub fn control(&self, peer: NodeId, message: &PeerMessage) -> Result<(), SendError> {
        self.send(peer, Lane::Control, message)
    }

    /// The same by [`PeerHandle::send_spare`].
    pub(crate) fn control_spare(
        &self,
        peer: NodeId,
        message: &PeerMessage,
    ) -> Result<(), SendError> {
        self.handle(peer)?.send_spare(Lane::Control, codec::encode(message))
    }

    /// Queues a message for several peers, encoded once. Answers those who do not get it.
    pub fn control_each(&self, mut peers: Vec<NodeId>, message: &PeerMessage) -> Vec<NodeId> {
        if !peers.is_empty() {
            let frame = Bytes::from(codec::encode(message));
            peers.retain(|peer| self.control_frame(*peer, frame.clone()).is_err());
        }
        peers
    }

    /// Queues a message that is encoded already.
    pub(super) fn control_frame(&self, peer: NodeId, frame: Bytes) -> Result<(), SendError> {
        self.handle(peer)?.send(Lane::Control, frame)
    }

    /// Queues a frame on the bulk lane, and waits until there is room.
    ///
    /// # Errors
    /// When the peer is not connected.
    pub async fn send_bulk(&self, peer: NodeId, frame: Vec<u8>) -> Result<(), SendError> {
        Counter::ReplicatedOut.add(frame.len());
        self.handle(peer)?.send_wait(Lane::Bulk, frame).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_cut_by_bytes_and_a_large_thing_goes_alone() {
        let cut = |sizes: &[usize]| -> Vec<Vec<usize>> {
            frames_of(sizes.to_vec(), |size| *size).collect()
        };
        let most = FRAME_BYTES_TARGET;
        assert_eq!(cut(&[]), Vec::<Vec<usize>>::new());
        assert_eq!(cut(&[1, 2, 3]), [vec![1, 2, 3]]);
        assert_eq!(cut(&[most - 1, 1, 1]), [vec![most - 1, 1], vec![1]]);
        assert_eq!(cut(&[1, 9 * most, 1]), [vec![1], vec![9 * most], vec![1]]);
        assert_eq!(cut(&[9 * most, 9 * most]), [vec![9 * most], vec![9 * most]]);
    }
}
