//! What full disks mean for a group: which writes its leader takes, and which entries a follower.
//!
//! A replica whose disk is almost full takes only little, and its group goes on without it. Where the group cannot, the
//! leader takes nothing but deletes, and the follower affords what is in the log already: those deletes would wait
//! behind it for ever.

use super::Neighbours;
use crate::actors::group::event::Fullness;
use crate::actors::group::payload::PayloadKind;
use crate::controls::{Control, active};
use crate::ids::NodeId;
use crate::net::message::SCANT_PROTOCOL;
use crate::raft::quorum::{VoteResult, joint_vote};
use crate::raft::{Entry, EntryKind, Message, MessageBody, Raft};
use crate::shard::protocol_of;

/// So much a full replica affords until it has room again, bytes: its leader may see more nodes than it does, and write on.
pub(super) const AFFORDED_BYTES_MAX: usize = 32 * 1024 * 1024;
/// One that lacks more committed entries keeps its room: they would hardly fit.
pub(super) const LAG_MAX: u64 = 1_000;

fn are_majority(raft: &Raft, is_one: impl Fn(NodeId) -> bool) -> bool {
    joint_vote(raft.membership(), |node| Some(is_one(node))) != VoteResult::Lost
}

impl Neighbours {
    /// What a majority has room for, if this leader has.
    #[must_use]
    pub(in crate::actors::group) fn fullness(&self, raft: &Raft) -> Fullness {
        // Who is away counts as it was, so a restart has no write refused while the others can still take it.
        let has_room = |node| self.health.peers.get(&node).is_none_or(|it| !it.disk_low);
        if !self.is_any_low {
            Fullness::Roomy
        } else if self.needs_scant(raft) {
            Fullness::Scant
        } else if are_majority(raft, has_room) {
            Fullness::Roomy
        } else {
            Fullness::Low
        }
    }

    /// Whether those who live are a majority, but only with one that has room for deletes alone.
    fn needs_scant(&self, raft: &Raft) -> bool {
        let lives = |node| !self.health.is_lost(node);
        let is_scant = |node| match self.health.peers.get(&node) {
            Some(peer) => peer.disk_scant,
            None => node == self.own && self.health.append_max.is_some(),
        };
        are_majority(raft, lives) && !are_majority(raft, |node| lives(node) && !is_scant(node))
    }

    /// Before a message is stepped, in a cluster of this feature level. Entries that their leader has made for full disks
    /// are taken at any size, also by a replica that is not needed.
    pub(in crate::actors::group) fn admit(
        &mut self,
        raft: &mut Raft,
        kind: PayloadKind,
        level: u32,
        message: &Message,
    ) {
        let Some(little @ 1..) = self.health.append_max else { return };
        let (MessageBody::Append { prev_index, entries, commit, .. }
        | MessageBody::Relayed { prev_index, entries, commit, .. }) = &message.body
        else {
            return;
        };
        let last = raft.last_index();
        let is_free = |it: &Entry| it.kind == EntryKind::Normal && kind.is_without_room(&it.data);
        let new = entries.iter().filter(|it| it.index > last && !is_free(it));
        let bytes: usize = new.map(Entry::cost).sum();
        let affords = bytes > little
            && protocol_of(level) >= SCANT_PROTOCOL
            && self.needs_scant(raft)
            && commit.0 <= last.0 + LAG_MAX
            && self.afforded_bytes < AFFORDED_BYTES_MAX
            && !active(Control::FullDisksRefuse);
        // Behind a gap they are rejected, and come again.
        if affords && *prev_index <= last {
            self.afforded_bytes += bytes;
        }
        raft.set_append_max((bytes > little && !affords).then_some(little));
    }
}
