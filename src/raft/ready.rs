//! What the caller has to do next, as one value.
//!
//! "Send now" and "send when durable" are two fields, so that their order cannot be mistaken.

use super::entry::{Entry, HardState, SnapshotMeta};
use super::message::{Message, MessageBody};
use super::read::{ReadContext, ReadState};
use super::replica::Raft;
use super::role::{Role, RoleState};
use crate::ids::{Index, NodeId, ReadyNumber, Term};

/// What is known about the lead; for display and routing, never for a decision that must be right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SoftState {
    /// The replica's role.
    pub role: Role,
    /// The leader of `term`, if known.
    pub leader: Option<NodeId>,
    /// The replica's term.
    pub term: Term,
}

/// A peer that needs a snapshot of the state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotNeeded {
    /// The peer.
    pub to: NodeId,
    /// The snapshot must cover at least this index, or the log could not continue it.
    pub index_min: Index,
}

/// Entries to be read from the stored log; answered by `Raft::fetched(to, entries)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fetch {
    /// The peer they are for; this replica itself, if they are to be applied.
    pub to: NodeId,
    /// The first entry wanted.
    pub from_index: Index,
    /// Bytes (as in [`Entry::cost`]) to stop at; the first entry is wanted in any case.
    pub bytes_max: usize,
}

/// One step for the caller. Every field may be empty.
#[derive(Debug, Default)]
pub struct Ready {
    /// Its number: one more than the last one's.
    pub number: ReadyNumber,
    /// To be written before `entries`: a snapshot took the log's place. All stored entries are to be
    /// forgotten, the log starts after this index.
    pub restart: Option<SnapshotMeta>,
    /// To be written, if it changed.
    pub hard_state: Option<HardState>,
    /// To be appended to the stored log. If the first index is not above the last stored one, that and
    /// everything after it is to be cut off first.
    pub entries: Vec<Entry>,
    /// Whether the above must be synced before this Ready counts as durable.
    pub must_sync: bool,
    /// To be sent at once, before or while anything is written.
    pub messages: Vec<Message>,
    /// To be sent only after this Ready, and all before it, are durable: votes given and asked for,
    /// acknowledgements of appends.
    pub after_persist: Vec<Message>,
    /// To be applied in order: committed, and on this replica's own disk.
    pub committed: Vec<Entry>,
    /// Reads that may be answered once their index is applied.
    pub read_states: Vec<ReadState>,
    /// Reads of which nothing will be heard any more: ask again, or give up.
    pub reads_lost: Vec<ReadContext>,
    /// Peers to which a snapshot is to be sent.
    pub snapshots: Vec<SnapshotNeeded>,
    /// Entries to be read.
    pub fetches: Vec<Fetch>,
    /// Role, leader or term, if one of them changed.
    pub soft: Option<SoftState>,
}

impl Ready {
    /// Whether this Ready has to pass through the log, in order, and be answered by
    /// `Raft::persisted`. If not, there is nothing to write and nothing that waits.
    #[must_use]
    pub fn needs_persist(&self) -> bool {
        self.must_sync || !self.after_persist.is_empty()
    }
}

/// What has been collected for the next Ready.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    pub(super) restart: Option<SnapshotMeta>,
    pub(super) messages: Vec<Message>,
    pub(super) after_persist: Vec<Message>,
    pub(super) read_states: Vec<ReadState>,
    pub(super) reads_lost: Vec<ReadContext>,
    pub(super) snapshots: Vec<SnapshotNeeded>,
    pub(super) fetches: Vec<Fetch>,
}

impl Outbox {
    fn is_empty(&self) -> bool {
        self.restart.is_none()
            && self.messages.is_empty()
            && self.after_persist.is_empty()
            && self.read_states.is_empty()
            && self.reads_lost.is_empty()
            && self.snapshots.is_empty()
            && self.fetches.is_empty()
    }

    /// Changes lists with a Ready that was carried out.
    #[inline]
    fn hand_out(&mut self, ready: &mut Ready) {
        fn exchange<T>(collected: &mut Vec<T>, used: &mut Vec<T>) {
            used.clear();
            if !collected.is_empty() {
                std::mem::swap(collected, used);
            }
        }
        // It is large, and hardly ever there.
        if ready.restart.is_some() || self.restart.is_some() {
            ready.restart = self.restart.take();
        }
        exchange(&mut self.messages, &mut ready.messages);
        exchange(&mut self.after_persist, &mut ready.after_persist);
        exchange(&mut self.read_states, &mut ready.read_states);
        exchange(&mut self.reads_lost, &mut ready.reads_lost);
        exchange(&mut self.snapshots, &mut ready.snapshots);
        exchange(&mut self.fetches, &mut ready.fetches);
    }

    pub(super) fn fetch(&mut self, to: NodeId, from_index: Index, bytes_max: usize) {
        self.fetches.push(Fetch { to, from_index, bytes_max });
    }

    /// Lets an acknowledgement that still waits stand for this later one as well, if both go the same way.
    #[inline]
    fn joins(&mut self, to: NodeId, term: Term, body: &mut MessageBody) -> bool {
        if let Some(last) = self.after_persist.last_mut()
            && (last.to, last.term) == (to, term)
            && let Some((way, old)) = acknowledged(&mut last.body)
            && let Some((same, new)) = acknowledged(body)
            && way == same
        {
            *old = (*old).max(*new);
            return true;
        }
        false
    }
}

/// What is acknowledged, and under which session if by way of a secretary.
fn acknowledged(body: &mut MessageBody) -> Option<(Option<u64>, &mut Index)> {
    match body {
        MessageBody::AppendResponse { index, reject: None } => Some((None, index)),
        MessageBody::RelayedResponse { session, index, reject: None } => {
            Some((Some(*session), index))
        }
        _ => None,
    }
}

impl Raft {
    /// Sends at once, in the current term.
    #[inline]
    pub(super) fn send(&mut self, to: NodeId, body: MessageBody) {
        self.send_in(self.term, to, body);
    }

    /// Sends at once, in a term that may not be the current one (pre-votes).
    #[inline]
    pub(super) fn send_in(&mut self, term: Term, to: NodeId, body: MessageBody) {
        self.outbox.messages.push(Message { from: self.config.id, to, term, body });
    }

    /// Sends what may leave only when everything before it is durable.
    #[inline(always)]
    pub(super) fn send_after_persist(&mut self, to: NodeId, mut body: MessageBody) {
        let (from, term) = (self.config.id, self.term);
        if !self.outbox.joins(to, term, &mut body) {
            self.outbox.after_persist.push(Message { from, to, term, body });
        }
    }

    /// Whether [`Raft::ready`] would carry anything.
    #[must_use]
    pub fn has_ready(&self) -> bool {
        !self.outbox.is_empty()
            || self.log.has_unhanded()
            || self.vote_changed()
            || self.has_to_mark_commit()
            || self.soft_state() != self.soft_handed
            || self.apply.has_work(&self.log, &self.config)
            || self.has_to_send()
    }

    /// What the caller has to do next. Taking it is a promise to do it.
    pub fn ready(&mut self) -> Ready {
        let mut ready = Ready::default();
        self.ready_into(&mut ready);
        ready
    }

    /// The same, in place of an earlier Ready, whose lists are used again: a caller that drains them, and does not
    /// take them away, saves most allocations. What was left in them is dropped.
    pub fn ready_into(&mut self, ready: &mut Ready) {
        self.start_round();
        self.send_round();
        self.replicate();
        self.fetch_for_apply();
        self.ready_number.0 += 1;
        ready.number = self.ready_number;

        self.log.hand_out(&mut ready.entries);
        let appends = !ready.entries.is_empty();
        let vote = self.vote_changed().then_some((self.term, self.vote));
        let marks = self.has_to_mark_commit();
        self.marks_commit = false;
        ready.hard_state = self.hand_out_hard_state(marks || appends);
        self.outbox.hand_out(ready);
        ready.must_sync = marks || appends || vote.is_some() || ready.restart.is_some();
        if !ready.must_sync && self.log.is_quiet() {
            // Everything is durable already: nothing has to wait.
            if ready.messages.is_empty() {
                std::mem::swap(&mut ready.messages, &mut ready.after_persist);
            } else {
                ready.messages.append(&mut ready.after_persist);
            }
        } else if ready.needs_persist() {
            self.log.writing(ready.number, appends, vote);
        }

        self.apply.take_page(&self.log, &self.config, &mut ready.committed);
        self.log.evict(self.apply.handed_index());
        let soft = self.soft_state();
        ready.soft = (std::mem::replace(&mut self.soft_handed, soft) != soft).then_some(soft);
    }

    pub(super) fn soft_state(&self) -> SoftState {
        SoftState { role: self.role.name(), leader: self.leader(), term: self.term }
    }

    fn vote_changed(&self) -> bool {
        (self.term, self.vote) != (self.hard_handed.term, self.hard_handed.vote)
    }

    /// Whether a change of the membership has come into force that would be forgotten by a start.
    fn has_to_mark_commit(&self) -> bool {
        self.marks_commit && self.log.appliable() > self.hard_handed.commit
    }

    /// The hard state, if term or vote changed, or if something is written anyway and the commit
    /// index moved. The hint never passes what was durable before, so that a torn write cannot leave
    /// a commit index over entries that it does not speak of.
    fn hand_out_hard_state(&mut self, writes: bool) -> Option<HardState> {
        let commit = self.log.appliable().max(self.hard_handed.commit);
        let hard = HardState { term: self.term, vote: self.vote, commit };
        let wanted = self.vote_changed() || (writes && hard != self.hard_handed);
        wanted.then(|| {
            self.hard_handed = hard;
            hard
        })
    }

    /// Whether a leader has something to send that is not in the outbox yet.
    #[inline]
    fn has_to_send(&self) -> bool {
        let RoleState::Leader(leader) = &self.role else {
            return false;
        };
        let news = leader.news(&self.log, &self.config);
        leader.can_start_round(&self.log)
            || leader.peers.iter().any(|peer| {
                let steps = peer.step(&self.log, &self.config, news).is_some();
                steps && peer.entries_held_until(&self.log, self.thrift()).is_none()
                    || leader.may_send_round(peer, self.thrift())
            })
    }
}
