//! Sending seldom to the voters that a quorum does without.
//!
//! A voter whose answer came when a quorum had answered already is *late*. It is served at most once in a pause, and
//! then gets all that has gathered in one message and one sync. If the others stall, its answer is needed after that
//! pause at the latest, and from then on it is served at once. A group that has less to send than one message in a
//! pause notices nothing. Messages are only delayed, so nothing that is safe rests on this.
//!
//! Entries and rounds of reads are judged apart: a near voter may have a slow disk. Nobody is late who should lead, nor
//! while a voter is [unfit](Raft::set_unfit): the lead may have to go, and a full disk takes no large message.

use super::entry::Membership;
use super::leader::Leader;
use super::log::Log;
use super::progress::{Progress, ProgressState};
use super::quorum::{VoteResult, joint_vote};
use super::replica::Raft;
use super::role::RoleState;
use crate::ids::NodeId;

/// A voter whose log is longer than a candidate's waits for one of so many parts of the rest of its time.
const SOONER_PARTS: u32 = 4;

/// The time by [`Raft::set_clock`], and the pause that holds then, milliseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Thrift {
    now: u64,
    pause: u64,
}

/// How one voter is served with entries, or with rounds.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pace {
    /// A quorum did not need its last answer.
    is_late: bool,
    /// When it was served last.
    pub(super) served_at: u64,
}

impl Pace {
    /// Until when it is sent nothing, if that is still to come.
    pub(super) fn held_until(self, thrift: Thrift) -> Option<u64> {
        let end = self.served_at.saturating_add(thrift.pause);
        (self.is_late && thrift.now < end).then_some(end)
    }
}

impl Progress {
    /// Until when the entries that it lacks are kept back.
    #[inline]
    pub(super) fn entries_held_until(&self, log: &Log, thrift: Thrift) -> Option<u64> {
        self.entries_pace.held_until(thrift).filter(|_| self.lacks_what_may_wait(log))
    }

    /// Who needs entries from the disk, or is served by a secretary, is not kept waiting.
    fn lacks_what_may_wait(&self, log: &Log) -> bool {
        let is_streamed = self.state == ProgressState::Replicate && self.relay.is_none();
        is_streamed && (log.tail_first()..=log.last_index()).contains(&self.next)
    }
}

impl Leader {
    /// Whether `from` is a voter, and the others make a quorum that has come as far by `measure`. The leader counts in
    /// any case: if its own disk is the slow one, that costs a pause.
    fn does_without(
        &self,
        from: NodeId,
        (membership, own): (&Membership, NodeId),
        measure: impl Fn(&Progress) -> u64 + Copy,
    ) -> bool {
        let Some(reached) = self.peer(from).filter(|peer| !peer.learner).map(measure) else {
            return false;
        };
        let is_as_far = |id| id != from && self.peer(id).is_some_and(|one| measure(one) >= reached);
        joint_vote(membership, |id| Some(id == own || is_as_far(id))) == VoteResult::Won
    }
}

impl Raft {
    /// While it leads, this replica serves the voters that a quorum does without at most once in `millis`, which saves
    /// them and itself most messages and syncs of a busy group. A commit or a read waits so much longer when a quicker
    /// voter stalls. 0, as at first: all are served at once. It may be changed at any time, and holds at once.
    ///
    /// The caller must then tell the time ([`Raft::set_clock`]), and come back at [`Raft::held_until`].
    pub fn set_thrift(&mut self, millis: u64) {
        let ends = std::mem::replace(&mut self.pause, millis) > 0 && millis == 0;
        if ends && let Some(leader) = self.leader_mut() {
            // Nobody is judged from now on, so nobody stays late.
            for peer in &mut leader.peers {
                (peer.entries_pace.is_late, peer.rounds_pace.is_late) = (false, false);
            }
        }
    }

    #[inline]
    pub(super) fn thrift(&self) -> Thrift {
        Thrift { now: self.clock, pause: self.pause }
    }

    /// The time at which something that is kept back may be sent: [`Raft::has_ready`] says so once it is told.
    #[must_use]
    pub fn held_until(&self) -> Option<u64> {
        let RoleState::Leader(leader) = &self.role else {
            return None;
        };
        let thrift = self.thrift();
        let held = leader.peers.iter().flat_map(|peer| {
            let round = peer.rounds_pace.held_until(thrift).filter(|_| leader.owes_round(peer));
            [peer.entries_held_until(&self.log, thrift), round]
        });
        held.flatten().min()
    }

    /// Serves `peer` at once until it is late again. Answers whether entries have gathered for it.
    pub fn hurry(&mut self, peer: NodeId) -> bool {
        let RoleState::Leader(leader) = &mut self.role else {
            return false;
        };
        leader.peer_mut(peer).is_some_and(|peer| {
            let was_held = peer.entries_pace.is_late && peer.lacks_what_may_wait(&self.log);
            peer.entries_pace.is_late = false;
            was_held
        })
    }

    /// A candidate's log is shorter than this one, as that of a late voter is when its leader dies under load. Its
    /// turn is not waited out. All who refuse it keep their order, so that they do not split the votes.
    pub(super) fn stand_sooner(&mut self) {
        if self.pause > 0 && matches!(self.role, RoleState::Follower(None)) {
            let left = self.election_timeout.saturating_sub(self.election_elapsed);
            self.election_timeout -= left - left / SOONER_PARTS;
        }
    }

    /// `from` has acknowledged further entries.
    pub(super) fn judge_entries(&mut self, from: NodeId) {
        if let Some((peer, is_late)) = self.judge(from, |peer| peer.matched.0) {
            peer.entries_pace.is_late = is_late;
        }
    }

    /// `from` has confirmed a further round.
    pub(super) fn judge_round(&mut self, from: NodeId) {
        if let Some((peer, is_late)) = self.judge(from, |peer| peer.round) {
            peer.rounds_pace.is_late = is_late;
        }
    }

    #[inline]
    fn judge(
        &mut self,
        from: NodeId,
        measure: impl Fn(&Progress) -> u64 + Copy,
    ) -> Option<(&mut Progress, bool)> {
        if self.pause == 0 {
            return None;
        }
        let is_needed = self.rank(from) > self.rank(self.config.id)
            || self.transfer_target() == Some(from)
            || self.unfit.iter().any(|id| self.membership.is_voter(*id));
        let RoleState::Leader(leader) = &mut self.role else {
            return None;
        };
        let group = (&self.membership, self.config.id);
        let is_late = !is_needed && leader.does_without(from, group, measure);
        Some((leader.peer_mut(from)?, is_late))
    }
}
