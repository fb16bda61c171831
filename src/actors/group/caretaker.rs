//! What brings a group's membership to what the config table wishes, one step at a time. A plain struct that
//! the group's leader asks: it is told how things are, and says what to do next.
//!
//! ```text
//!   a node that the table names says hello     ──► learner, by the disk it says hello with
//!   learners that have everything              ──► voters    ┐ together, through a joint
//!   voters that the table names no more        ──► gone      ┘ configuration if several
//!   a replica that says it has forgotten       ──► gone
//!   a learner that is not heard                ──► gone, until it says hello again
//!   the leader itself, if it is named no more  ──► hands the lead over, and is removed by the next
//! ```
//!
//! What must always hold:
//! - one change at a time, and none that would leave fewer living voters than a majority;
//! - whoever comes back with another disk loses its vote before the new disk is anything but a learner;
//! - voters go only when all that are to stay are voters, and a majority of the rest keeps up, so that the
//!   data is there before it is deleted.

use crate::ids::{GroupId, Incarnation, Index, NodeId, Term};
use crate::limits;
use crate::raft::quorum::majority;
use crate::raft::{
    Change, ChangeKind, Membership, MembershipChange, PeerStatus, ProgressState, Status,
};
use crate::shard::{Table, TableStamp};
use crate::time::MonoMillis;
use std::collections::BTreeMap;

/// What a node says of itself is forgotten after this; it says it again before that, milliseconds.
const WORD_MILLIS: u64 = 12_000;
/// A learner is made a voter when it has had everything for so long, milliseconds.
const STEADY_MILLIS: u64 = 300;
/// Another disk takes the place of the one that a node is known by only when that one has been
/// silent for so long, milliseconds. A member that lives is heard before that; then the word is an
/// older one, of what was on that node before.
const SILENT_MILLIS: u64 = 1_000;
/// A learner that has neither been heard nor said hello for so long is let go, milliseconds. What
/// lives on its node may be known by another disk, and take itself for a member as long as the
/// leader speaks to it: after that it says hello. Longer than between two words of one that waits.
const GONE_MILLIS: u64 = 10_000;
/// So long a leader that has to go tries to hand the lead over, milliseconds; then it goes without. Who declines has much
/// to apply, and would serve nobody until that is done.
const HAND_OVER_MILLIS: u64 = 60_000;
/// Between two attempts to hand the lead over, milliseconds. Writes wait during one, so it is a quarter of the time since
/// the first if that is more.
const HAND_OVER_AGAIN_MILLIS: u64 = 1_000;

/// What the config table wishes for one group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Wish {
    /// Which table says so.
    pub table: TableStamp,
    /// The nodes that should hold a replica, sorted.
    pub replicas: Vec<NodeId>,
}

impl Wish {
    /// What a table wishes for a group, if it knows the group.
    #[must_use]
    pub fn of(table: &Table, group: GroupId) -> Option<Self> {
        let replicas = table.groups.get(&group)?.replicas.clone();
        Some(Self { table: table.stamp(), replicas })
    }
}

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Care {
    /// Nothing, until something changes.
    Rest,
    /// Something is under way, or cannot be done yet: ask again soon.
    Wait,
    /// Propose this.
    Change(MembershipChange),
    /// Give the lead to this node.
    HandOver(NodeId),
}

/// See the module's first lines.
#[derive(Debug, Default)]
pub struct Caretaker {
    wish: Wish,
    /// The disk by which a replica on that node wants to be known, and when it said so last.
    arrived: BTreeMap<NodeId, (Incarnation, MonoMillis)>,
    /// A replica whose disk has forgotten something, and when it said so last.
    forgotten: BTreeMap<NodeId, (Incarnation, MonoMillis)>,
    /// The lead that the next three are about.
    term: Term,
    /// Since when a peer has had everything.
    steady: BTreeMap<NodeId, MonoMillis>,
    /// Since when a member has not been heard.
    silent: BTreeMap<NodeId, MonoMillis>,
    /// Since when this leader tries to hand the lead over, when it tries next, and how often it has.
    handing: Option<(MonoMillis, MonoMillis, usize)>,
    /// Who lacks entries up to here does not have everything.
    needed: Index,
}

impl Caretaker {
    /// What the table wishes. An older table than the one known changes nothing.
    pub fn wishes(&mut self, wish: Wish) {
        if wish.table >= self.wish.table {
            self.wish = wish;
        }
    }

    /// The next leader may keep no log before this entry. A learner that lacks few entries, but large ones, would
    /// need a snapshot from it.
    pub fn needs(&mut self, index: Index) {
        self.needed = index;
    }

    /// Whether the newest table known wishes for a replica on `node`.
    #[must_use]
    pub fn wants(&self, node: NodeId) -> bool {
        self.wish.replicas.contains(&node)
    }

    /// Whether a table is known, and does not.
    pub(super) fn dismisses(&self, node: NodeId) -> bool {
        !self.wish.replicas.is_empty() && !self.wants(node)
    }

    /// A replica on `node` is there, and wants to belong to the group under this disk.
    pub fn arrived(&mut self, node: NodeId, disk: Incarnation, now: MonoMillis) {
        if self.arrived.len() < limits::MEMBERS_MAX || self.arrived.contains_key(&node) {
            self.arrived.insert(node, (disk, now));
        }
    }

    /// The replica on `node` with this disk has forgotten what it promised.
    pub fn forgotten(&mut self, node: NodeId, disk: Incarnation, now: MonoMillis) {
        if self.forgotten.len() < limits::MEMBERS_MAX || self.forgotten.contains_key(&node) {
            self.forgotten.insert(node, (disk, now));
        }
    }

    /// The members that have said so of late.
    #[must_use]
    pub fn forgetful(&self, members: &Membership, now: MonoMillis) -> Vec<NodeId> {
        let fresh = self.forgotten.iter().filter(|(_, (_, at))| now.since(*at) < WORD_MILLIS);
        fresh.filter(|(node, (disk, _))| members.holds(**node, *disk)).map(|it| *it.0).collect()
    }

    /// What to do, as the leader with this status.
    pub fn step(&mut self, seen: &Status, now: MonoMillis) -> Care {
        let is_fresh = |word: &(Incarnation, MonoMillis)| now.since(word.1) < WORD_MILLIS;
        self.arrived.retain(|_, word| is_fresh(word));
        self.forgotten.retain(|_, word| is_fresh(word));
        self.watch(seen, now);
        let members = &seen.membership;
        if self.wish.replicas.is_empty() {
            return Care::Rest;
        }
        let changing = seen.change_index.is_some_and(|index| index > seen.applied);
        if members.is_joint() || changing || seen.transfer.is_some() {
            return Care::Wait;
        }
        if self.wants(seen.id) {
            self.handing = None;
        }
        self.next(seen, now)
    }

    /// Notes since when peers have everything, and since when members are silent.
    fn watch(&mut self, seen: &Status, now: MonoMillis) {
        if std::mem::replace(&mut self.term, seen.term) != seen.term {
            self.steady.clear();
            self.silent.clear();
            self.handing = None;
        }
        let has_all = |peer: &&PeerStatus| {
            peer.state == ProgressState::Replicate
                && peer.matched >= self.needed
                && seen.last.0.saturating_sub(peer.matched.0) <= limits::PROMOTION_LAG_MAX
        };
        note_since(&mut self.steady, seen.peers.iter().filter(has_all), now);
        note_since(&mut self.silent, seen.peers.iter().filter(|peer| !peer.active), now);
    }

    /// Whether a peer has had everything for a while.
    fn is_steady(&self, peer: &PeerStatus, now: MonoMillis) -> bool {
        self.steady.get(&peer.id).is_some_and(|at| now.since(*at) >= STEADY_MILLIS)
    }

    /// Whether the disk by which a node is known may give way to another one.
    fn may_be_replaced(&self, node: NodeId, now: MonoMillis) -> bool {
        self.silent.get(&node).is_some_and(|since| now.since(*since) >= SILENT_MILLIS)
    }

    /// Whether there is no sign of a learner any more.
    fn is_gone(&self, learner: NodeId, now: MonoMillis) -> bool {
        let said = self.arrived.get(&learner).map_or(MonoMillis(0), |word| word.1);
        let silent = self.silent.get(&learner);
        silent.is_some_and(|since| now.since(said.max(*since)) >= GONE_MILLIS)
    }

    fn next(&mut self, seen: &Status, now: MonoMillis) -> Care {
        let members = &seen.membership;
        let mut waits = false;
        let mut allowed = |change: MembershipChange, counts: &dyn Fn(&PeerStatus) -> bool| {
            let keeps = keeps_majority(seen, &change, counts);
            waits |= !keeps;
            keeps.then_some(Care::Change(change))
        };
        for (&node, &(disk, _)) in &self.forgotten {
            if node != seen.id && members.holds(node, disk) {
                let gone = MembershipChange::one(ChangeKind::Remove, node);
                if let Some(care) = allowed(gone, &|_| true) {
                    return care;
                }
            }
        }
        let mut is_early = false;
        for (&node, &(disk, _)) in &self.arrived {
            let is_wanted = node != seen.id && self.wants(node) && !members.holds(node, disk);
            let is_forgotten = self.forgotten.get(&node).is_some_and(|word| word.0 == disk);
            if !is_wanted || is_forgotten {
                continue;
            }
            if members.contains(node) && !self.may_be_replaced(node, now) {
                is_early = true;
            } else if let Some(care) = allowed(MembershipChange::admit(node, disk), &|_| true) {
                return care;
            }
        }
        if let Some(&learner) = members.learners.iter().find(|node| self.is_gone(**node, now)) {
            self.arrived.remove(&learner);
            return Care::Change(MembershipChange::one(ChangeKind::Remove, learner));
        }
        let unwanted = |node: &&NodeId| !self.wants(**node) && **node != seen.id;
        if let Some(&learner) = members.learners.iter().find(unwanted) {
            return Care::Change(MembershipChange::one(ChangeKind::Remove, learner));
        }
        let may_rise = |peer: &&PeerStatus| {
            peer.active
                && self.is_steady(peer, now)
                && self.wants(peer.id)
                && members.is_learner(peer.id)
        };
        let rise: Vec<NodeId> = seen.peers.iter().filter(may_rise).map(|peer| peer.id).collect();
        let complete =
            self.wish.replicas.iter().all(|node| members.is_voter(*node) || rise.contains(node));
        let fall: Vec<NodeId> = match complete {
            true => members.voters.iter().filter(unwanted).copied().collect(),
            false => Vec::new(),
        };
        let all = exchange(&rise, &fall);
        let singly = rise.iter().map(|&one| exchange(&[one], &[]));
        let singly = singly.chain(fall.iter().map(|&one| exchange(&[], &[one])));
        for change in std::iter::once(all).chain(singly) {
            if !change.changes.is_empty()
                && let Some(care) = allowed(change, &|peer| self.is_steady(peer, now))
            {
                return care;
            }
        }
        if complete && rise.is_empty() && fall.is_empty() && !self.wants(seen.id) {
            return self.leave(seen, now);
        }
        let rising = members.learners.iter().any(|node| self.wants(*node));
        if waits || is_early || rising { Care::Wait } else { Care::Rest }
    }

    /// This leader is named no more, and all else is done.
    fn leave(&mut self, seen: &Status, now: MonoMillis) -> Care {
        let is_heir = |peer: &&PeerStatus| !peer.learner && self.is_steady(peer, now);
        let mut heirs = Vec::from_iter(seen.peers.iter().filter(is_heir));
        if heirs.is_empty() {
            self.handing = None;
            return Care::Wait;
        }
        let (since, next, tries) = *self.handing.get_or_insert((now, now, 0));
        let change = MembershipChange::one(ChangeKind::Remove, seen.id);
        if now.since(since) >= HAND_OVER_MILLIS
            && keeps_majority(seen, &change, &|peer| self.is_steady(peer, now))
        {
            return Care::Change(change);
        }
        heirs.retain(|peer| peer.active);
        heirs.sort_by_key(|peer| (std::cmp::Reverse(peer.matched), peer.id));
        // Each is asked twice, then the next: who has the whole log may be far from having applied it, and declines.
        let Some(turn) = (tries / 2).checked_rem(heirs.len()).filter(|_| now >= next) else {
            return Care::Wait;
        };
        let pause = (now.since(since).min(HAND_OVER_MILLIS) / 4).max(HAND_OVER_AGAIN_MILLIS);
        self.handing = Some((since, MonoMillis(now.0 + pause), tries + 1));
        Care::HandOver(heirs[turn].id)
    }
}

/// Keeps since when these peers, and no others, have been so.
fn note_since<'a>(
    since: &mut BTreeMap<NodeId, MonoMillis>,
    peers: impl Iterator<Item = &'a PeerStatus>,
    now: MonoMillis,
) {
    let peers: Vec<NodeId> = peers.map(|peer| peer.id).collect();
    since.retain(|node, _| peers.contains(node));
    for node in peers {
        since.entry(node).or_insert(now);
    }
}

/// One change that makes voters of some and removes others.
fn exchange(rise: &[NodeId], fall: &[NodeId]) -> MembershipChange {
    let rise = rise.iter().map(|&id| Change::new(ChangeKind::Voter, id));
    let fall = fall.iter().map(|&id| Change::new(ChangeKind::Remove, id));
    MembershipChange { changes: rise.chain(fall).collect(), ..MembershipChange::default() }
}

/// Whether the change can be made, and enough of the voters that it leaves are alive and count.
fn keeps_majority(
    seen: &Status,
    change: &MembershipChange,
    counts: &dyn Fn(&PeerStatus) -> bool,
) -> bool {
    let Ok(changed) = change.apply(&seen.membership) else { return false };
    let Membership { voters, .. } = changed.membership;
    let alive = |id: &&NodeId| {
        **id == seen.id
            || seen.peers.iter().any(|peer| peer.id == **id && peer.active && counts(peer))
    };
    voters.iter().filter(alive).count() >= majority(voters.len())
}

#[cfg(test)]
#[path = "caretaker_tests.rs"]
mod tests;
