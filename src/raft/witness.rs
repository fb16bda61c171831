//! Reads that a follower passes on need no round of heartbeats, if that follower and the leader are a quorum.
//!
//! The answer to a heartbeat proves one thing: at some moment after the read began, its sender had voted in no later
//! term. A follower that has a read in its hands can say so unasked, as its *witness*, and send that along.

use super::quorum::joint_reached;
use super::replica::Raft;
use super::role::RoleState;
use crate::controls::{Control, active};
use crate::ids::{Index, NodeId, Term};

impl Raft {
    /// The term in which this replica follows a leader, if it would answer its heartbeats and might count. That is a
    /// witness for reads that have begun by now, and for no later ones.
    #[must_use]
    pub fn witness(&self) -> Option<Term> {
        let follows = matches!(self.role, RoleState::Follower(Some(_)));
        (follows && !self.config.forgotten && !self.config.observer).then_some(self.term)
    }

    /// From which index on reads may be answered, of which `peer` is the [witness](Raft::witness) in `term`. `None` if
    /// that is not enough: then [`Raft::read_index`] has to be asked.
    pub fn witnessed_read(&mut self, peer: NodeId, term: Term) -> Option<Index> {
        let RoleState::Leader(leader) = &self.role else { return None };
        let agrees = |id| u64::from(id == self.config.id || id == peer);
        let is_quorum = joint_reached(&self.membership, agrees) == 1;
        let is_quorum = is_quorum || active(Control::WitnessWithoutQuorum);
        let is_of_term = term == self.term || active(Control::WitnessOfOtherTerm);
        if !is_quorum || !is_of_term || self.log.commit() < leader.first_index {
            return None;
        }
        // Who reads does not want to fall asleep.
        self.wake();
        Some(self.log.commit())
    }
}
