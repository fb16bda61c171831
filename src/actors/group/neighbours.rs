//! What a replica makes of the health of the nodes: when it wakes, whom it asks for votes and how soon,
//! and when it had better not lead. Plain functions over the core and a value.
//!
//! What must always hold: a follower sleeps only under a leader whose node is well, and a leader only
//! while the nodes of a majority are, so that whatever happens to them is noticed by somebody.
//!
//! A leader whose own disk is slow or nearly full hands its lead to a voter that has everything and whose
//! disk is not (the core does, see [`Raft::set_unfit`]); one whose disk is stuck steps down if the others can
//! go on, as nobody may have everything while clients write. As long as a disk is slow or full, no lead is
//! brought back to it. What a group takes while disks are full stands in `room`.

mod room;
#[cfg(test)]
mod tests;

use crate::actors::liveness::{Health, PeerHealth, PeerState};
use crate::ids::{GroupId, NodeId, Term};
use crate::limits;
use crate::raft::Raft;
use crate::raft::quorum::{VoteResult, joint_vote};
use std::sync::Arc;

/// Ticks before the first candidacy: until then the others should have noticed too, whose ticks come at
/// other times, and who would refuse whoever is too early.
const FIRST_TICKS: u32 = 2;
/// Ticks between the candidacies of two followers of one lost leader, besides what all of them are spread
/// over: enough for an election, so that they do not split the votes.
const TURN_TICKS: u32 = 6;
/// Ticks without a word of a leader after which the silence of its node counts.
const SILENT_TICKS: u32 = limits::ELECTION_TICKS / 2;

/// See the module's first lines.
#[derive(Debug)]
pub(super) struct Neighbours {
    group: GroupId,
    own: NodeId,
    health: Arc<Health>,
    /// Over so many ticks the elections of this and other groups may be spread.
    spread_ticks: u32,
    /// The state of this follower is far behind its log.
    is_behind: bool,
    /// The disk of any peer is nearly full.
    is_any_low: bool,
    /// What this replica has taken for the sake of its group since its disk is almost full.
    afforded_bytes: usize,
}

impl Neighbours {
    /// Nothing is known of anybody yet, so nobody sleeps.
    #[must_use]
    pub(super) fn new(group: GroupId, own: NodeId) -> Self {
        Self {
            group,
            own,
            health: Arc::default(),
            spread_ticks: 1,
            is_behind: false,
            is_any_low: false,
            afforded_bytes: 0,
        }
    }

    /// The nodes' health has changed; elections of this and other groups may be spread over so many ticks.
    pub(super) fn learn(&mut self, raft: &mut Raft, health: Arc<Health>, spread_ticks: u32) {
        let old = std::mem::replace(&mut self.health, health);
        self.spread_ticks = spread_ticks;
        self.is_any_low = self.health.peers.values().any(|peer| peer.disk_low);
        raft.set_unfit(self.unfit());
        raft.set_append_max(self.health.append_max);
        if self.health.append_max.is_none() {
            self.afforded_bytes = 0;
        }
        if self.health.stuck && raft.is_leader() && self.is_needless(raft) {
            raft.step_down();
        }
        let restarted = |health: &Health, node| {
            let (was, is) = (old.boot(node), health.boot(node));
            was.is_some() && was != is
        };
        if raft.is_leader() {
            let peers: Vec<NodeId> = self.health.peers.keys().copied().collect();
            for peer in peers {
                if restarted(&self.health, peer) && raft.feeds(peer) {
                    // It does not know who leads, and would ask everybody.
                    raft.wake();
                } else if self.health.is_well(peer) && !old.is_well(peer) {
                    raft.peer_returned(peer);
                }
            }
        } else if let Some(leader) = raft.leader() {
            let is_gone = restarted(&self.health, leader);
            // While the leader is heard, its node's silence means nothing.
            let is_silent = raft.is_quiet() || raft.silent_ticks() >= SILENT_TICKS;
            if is_gone || (self.health.is_lost(leader) && is_silent) {
                raft.leader_lost(self.turn(raft, leader, spread_ticks));
            }
        }
    }

    /// To be called after each tick of the replica: the leader's node may have been lost while the leader
    /// still counted as heard, as it does for a follower that has just been woken.
    pub(super) fn ticked(&self, raft: &mut Raft) {
        if raft.silent_ticks() == SILENT_TICKS
            && let Some(leader) = raft.leader()
            && self.health.is_lost(leader)
        {
            raft.leader_lost(self.turn(raft, leader, self.spread_ticks));
        }
    }

    /// A follower whose state is far behind its log is no better than one whose disk is slow.
    pub(super) fn set_behind(&mut self, raft: &mut Raft, is_behind: bool) {
        if std::mem::replace(&mut self.is_behind, is_behind) != is_behind {
            raft.set_unfit(self.unfit());
        }
    }

    /// Whether nothing is known that speaks against a lead at another node: a bad disk, or that it stops.
    #[must_use]
    pub(super) fn is_fit(&self, node: NodeId) -> bool {
        self.health.peers.get(&node).is_none_or(PeerHealth::can_lead)
    }

    fn can_lead(&self) -> bool {
        self.health.can_lead() && !self.is_behind
    }

    /// Whether the disk here keeps its log waiting.
    #[must_use]
    pub(super) fn own_disk_is_slow(&self) -> bool {
        self.health.slow
    }

    /// Whether a node is taken for dead.
    #[must_use]
    pub(super) fn is_lost(&self, node: NodeId) -> bool {
        self.health.is_lost(node)
    }

    /// The nodes that had better not lead.
    fn unfit(&self) -> Vec<NodeId> {
        let peers = self.health.peers.iter().filter(|(_, peer)| !peer.can_lead());
        let mut unfit: Vec<NodeId> = peers.map(|(node, _)| *node).collect();
        if !self.can_lead() {
            unfit.push(self.own);
        }
        unfit
    }

    /// Whether the others may be able to elect one of them without this one, whose disk is stuck. Votes need a sync,
    /// and disks that share their storage stall together. A leader that stays then still answers reads.
    fn is_needless(&self, raft: &Raft) -> bool {
        let membership = raft.membership();
        let there = |node| self.health.peers.get(&node).filter(|it| it.state != PeerState::Lost);
        let is_quick = |node| Some(node != self.own && there(node).is_some_and(|it| !it.disk_slow));
        // Who is lost only for this node may be reached by the others.
        let is_any_there =
            || self.health.peers.keys().any(|it| membership.is_voter(*it) && there(*it).is_some());
        joint_vote(membership, is_quick) == VoteResult::Won
            || self.health.stuck_long && is_any_there()
    }

    /// Whether this node had better not lead while another voter could.
    fn should_not_lead(&self, raft: &Raft) -> bool {
        let fit = |(node, peer): (&NodeId, &PeerHealth)| {
            peer.state == PeerState::Well && peer.can_lead() && raft.membership().is_voter(*node)
        };
        !self.health.can_lead() && self.health.peers.iter().any(fit)
    }

    /// Whether this is what was learned last.
    #[must_use]
    pub(super) fn knows(&self, health: &Arc<Health>) -> bool {
        Arc::ptr_eq(&self.health, health)
    }

    /// A node says that it led this group until a term, and leads it no more.
    pub(super) fn lead_ended(&self, raft: &mut Raft, leader: NodeId, term: Term) {
        if !raft.is_leader() && raft.leader() == Some(leader) && raft.term() <= term {
            raft.leader_lost(self.turn(raft, leader, 1));
        }
    }

    /// To be called after whatever may have sent the replica to sleep.
    pub(super) fn keep_watch(&self, raft: &mut Raft) {
        if !raft.is_quiet() {
            return;
        }
        let safe = match raft.leader() {
            Some(leader) if leader == self.own => {
                let well = |node| Some(node == self.own || self.health.is_well(node));
                joint_vote(raft.membership(), well) == VoteResult::Won
                    && !self.should_not_lead(raft)
            }
            Some(leader) => self.health.is_well(leader),
            None => false,
        };
        if !safe {
            raft.wake();
        }
    }

    /// When this follower of a lost leader stands for election, ticks from now: one after the other, in
    /// an order that differs from group to group; whose disk is slow or full, or who is behind, comes last.
    fn turn(&self, raft: &Raft, leader: NodeId, spread_ticks: u32) -> u32 {
        let voters = raft.membership().everyone();
        let there: Vec<NodeId> = voters
            .into_iter()
            .filter(|&node| raft.membership().is_voter(node) && node != leader)
            .filter(|&node| node == self.own || self.health.is_well(node))
            .collect();
        let count = there.len().max(1);
        let at = there.iter().position(|&node| node == self.own).unwrap_or(count);
        let first = self.group.0 as usize % count;
        let behind = if self.can_lead() { 0 } else { count };
        let rank = u32::try_from((at + count - first) % count + behind).unwrap_or(u32::MAX);
        let spread = spread_ticks.max(1);
        let pause = rank.saturating_mul(spread.saturating_add(TURN_TICKS));
        // Of the same turn not all at once.
        pause.saturating_add(FIRST_TICKS + (self.group.0 / 2) % spread)
    }
}
