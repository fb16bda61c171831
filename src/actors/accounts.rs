//! How many frames of messages this node has had for its peers, and how many have come of theirs. A plain struct,
//! which `accounting` drives.
//!
//! Frames and [accounts](Account) take one way, in order. So a peer that has had fewer frames since the last account
//! than the next one tells has missed some.

use crate::ids::NodeId;
use crate::limits::BUCKETS;
use crate::net::message::{Account, Channels, Count};
use std::collections::BTreeMap;

/// How a peer is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Way {
    /// It loses nothing while it stands.
    Link,
    /// By its [number](crate::net::message::Bridged::way). It may lose frames without a word.
    Bridge(u64),
}

/// See the module's first lines.
#[derive(Debug)]
pub(super) struct Accounts {
    count: Count,
    /// For each place of [`Channels`], the last frame that had it.
    used: Box<[u64]>,
    peers: BTreeMap<NodeId, Peer>,
}

#[derive(Debug, Default)]
struct Peer {
    /// By which the last account has left, and every frame since.
    way: Option<Way>,
    /// What that has said.
    told: Option<(Count, Option<Count>)>,
    /// Up to which of this node's frames it has dealt with what it missed.
    settled: Option<u64>,
    /// Of its last account, and the frames that have come since.
    count: Option<Count>,
    heard: u64,
    /// What has come since by a bridge that did not count yet.
    early: Option<Early>,
}

/// An account that was dropped, and the frames behind it.
#[derive(Debug)]
struct Early {
    count: Count,
    frames: u64,
    /// The channels of all that is missing, if anything is.
    missed: Option<Channels>,
}

impl Peer {
    /// Whether fewer frames have come than this count has.
    fn lacks(&self, count: Count) -> bool {
        match self.count {
            Some(last) if last.life == count.life => last.frames + self.heard < count.frames,
            // An account goes before the first frame, so those that were heard are of an earlier process.
            _ => count.frames > 0,
        }
    }
}

impl Accounts {
    pub(super) fn new(life: u64) -> Self {
        let used = vec![0; BUCKETS.into()].into();
        Self { count: Count { life, frames: 0 }, used, peers: BTreeMap::new() }
    }

    /// There is a frame for all peers, whether it gets to them or not.
    pub(super) fn add<'a>(&mut self, channels: impl Iterator<Item = &'a [u8]>) {
        self.count.frames += 1;
        channels.flat_map(Channels::places).for_each(|place| self.used[place] = self.count.frames);
    }

    /// Whether a frame may go this way without an account before it.
    pub(super) fn is_unbroken(&self, to: NodeId, way: Way) -> bool {
        self.peers.get(&to).is_some_and(|peer| peer.way == Some(way))
    }

    /// Something has not left for this peer, or may not get there.
    pub(super) fn broken(&mut self, to: NodeId) {
        self.peers.entry(to).or_default().way = None;
    }

    /// What has to go to a peer; `None` if it knows all that.
    pub(super) fn render(&mut self, to: NodeId, way: Way) -> Option<Account> {
        let peer = self.peers.entry(to).or_default();
        // One that has settled nothing may take this node for a stranger yet, and not listen.
        let is_whole =
            peer.way.replace(way) == Some(way) && way == Way::Link && peer.settled.is_some();
        let told = (self.count, peer.count);
        if peer.told.replace(told) == Some(told) && is_whole {
            return None;
        }
        let settled = peer.settled.unwrap_or(0);
        let places = (0..self.used.len()).filter(|place| self.used[*place] > settled);
        let channels = (!is_whole).then(|| places.collect());
        Some(Account { count: self.count, settled: peer.count, channels })
    }

    /// A frame has come.
    pub(super) fn heard(&mut self, from: NodeId) {
        self.peers.entry(from).or_default().heard += 1;
    }

    /// An account has come by a bridge that does not count, or not yet.
    pub(super) fn dropped_account(&mut self, from: NodeId, account: Account) {
        let peer = self.peers.entry(from).or_default();
        let missed = account.channels.filter(|_| peer.lacks(account.count));
        peer.early = Some(Early { count: account.count, frames: 0, missed });
    }

    /// So has a frame. Without an account before it, the next one tells of it.
    pub(super) fn dropped(&mut self, from: NodeId, mut channels: Channels) {
        let Some(early) = self.peers.get_mut(&from).and_then(|it| it.early.as_mut()) else {
            return;
        };
        early.missed.iter().for_each(|earlier| channels.add(earlier));
        (early.frames, early.missed) = (early.frames + 1, Some(channels));
    }

    /// A frame has come by a bridge that counts: what was missed, if the account before it did not. The next account
    /// does not tell that again.
    pub(super) fn bridged(&mut self, from: NodeId) -> Option<Channels> {
        let peer = self.peers.entry(from).or_default();
        peer.heard += 1;
        let Early { count, frames, missed } = peer.early.take()?;
        (peer.count, peer.heard) = (Some(count), frames + 1);
        missed
    }

    /// An account has come: whether frames are missing. While this node `is_new`, nobody has listened before a peer's
    /// first.
    pub(super) fn settle(&mut self, from: NodeId, account: &Account, is_new: bool) -> bool {
        let peer = self.peers.entry(from).or_default();
        let lacks = peer.lacks(account.count) && (peer.count.is_some() || !is_new);
        peer.settled = account.settled.filter(|it| it.life == self.count.life).map(|it| it.frames);
        (peer.count, peer.heard, peer.early) = (Some(account.count), 0, None);
        lacks
    }
}

#[cfg(test)]
mod tests;
