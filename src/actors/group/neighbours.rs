//! What a replica makes of the health of the nodes: when it wakes, whom it asks for votes and how soon,
//! and when it had better not lead. Plain functions over the core and a value.
//!
//! What must always hold: a follower sleeps only under a leader whose node is well, and a leader only
//! while the nodes of a majority are, so that whatever happens to them is noticed by somebody.
//!
//! A leader whose own disk is slow or nearly full hands its lead to a voter that has everything and whose
//! disk is not (the core does, see [`Raft::set_unfit`]); one whose disk is stuck steps down if the others can
//! go on, as nobody may have everything while clients write. As long as a disk is slow or full, no lead is
//! brought back to it.
//!
//! Full disks also decide whether a group takes writes (`lacks_room`), and what a follower takes (`admit`).

use super::payload::PayloadKind;
use crate::actors::liveness::{Health, PeerHealth, PeerState};
use crate::ids::{GroupId, NodeId, Term};
use crate::limits;
use crate::raft::quorum::{VoteResult, joint_vote};
use crate::raft::{Entry, EntryKind, Message, MessageBody, Raft};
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
        }
    }

    /// The nodes' health has changed; elections of this and other groups may be spread over so many ticks.
    pub(super) fn learn(&mut self, raft: &mut Raft, health: Arc<Health>, spread_ticks: u32) {
        let old = std::mem::replace(&mut self.health, health);
        self.spread_ticks = spread_ticks;
        self.is_any_low = self.health.peers.values().any(|peer| peer.disk_low);
        raft.set_unfit(self.unfit());
        raft.set_append_max(self.health.append_max);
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

    /// Whether every majority has a peer whose disk is nearly full. Who is away counts as it was, or the restart of a
    /// node would have writes refused.
    #[must_use]
    pub(super) fn lacks_room(&self, raft: &Raft) -> bool {
        let has_room = |node| Some(self.health.peers.get(&node).is_none_or(|it| !it.disk_low));
        self.is_any_low && joint_vote(raft.membership(), has_room) == VoteResult::Lost
    }

    /// Before a message is stepped. A replica that takes only little takes entries of any size that their leader has
    /// made for full disks: deletes would wait behind one of them for ever.
    pub(super) fn admit(&self, raft: &mut Raft, kind: PayloadKind, message: &Message) {
        if let Some(little @ 1..) = self.health.append_max
            && let MessageBody::Append { entries, .. } | MessageBody::Relayed { entries, .. } =
                &message.body
        {
            let is_free = |it: &&Entry| {
                it.index > raft.last_index()
                    && it.kind == EntryKind::Normal
                    && kind.is_without_room(&it.data)
            };
            let free: usize = entries.iter().filter(is_free).map(Entry::cost).sum();
            raft.set_append_max(Some(little + free));
        }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{BootId, Index};
    use crate::raft::{Config, Entry, EntryKind, Message, MessageBody, Restored};

    const LEADER: NodeId = NodeId(1);
    const OTHER: NodeId = NodeId(3);

    fn health(states: [(NodeId, u64, PeerState); 2]) -> Arc<Health> {
        let peers = states.map(|(node, boot, state)| {
            (node, PeerHealth { boot: Some(BootId(boot)), state, ..PeerHealth::default() })
        });
        Arc::new(Health { peers: peers.into(), ..Health::default() })
    }

    fn all_well() -> Arc<Health> {
        health([(LEADER, 1, PeerState::Well), (OTHER, 1, PeerState::Well)])
    }

    /// A follower of n1, and what it thinks of the others.
    fn follower(group: u32) -> (Neighbours, Raft) {
        let own = NodeId(2);
        let config = Config { quiet_ticks: Some(9), ..Config::new(own, 5) };
        let restored = Restored::newborn([LEADER, own, OTHER]);
        let mut raft = Raft::new(config, restored).expect("it is fine");
        say(&mut raft, MessageBody::Heartbeat { commit: Index(0), round: 0 });
        let mut neighbours = Neighbours::new(GroupId(group), own);
        neighbours.learn(&mut raft, all_well(), 1);
        (neighbours, raft)
    }

    fn say(raft: &mut Raft, body: MessageBody) {
        let message = Message { from: LEADER, to: raft.id(), term: Term(1), body };
        raft.step(message).expect("the leader may say that");
    }

    fn good_night(neighbours: &Neighbours, raft: &mut Raft) {
        while raft.has_ready() {
            let ready = raft.ready();
            raft.persisted(ready.number);
        }
        say(raft, MessageBody::Quiet { index: Index(0), log_term: Term(0) });
        neighbours.keep_watch(raft);
    }

    /// Ticks until it asks for votes.
    fn candidacy(raft: &mut Raft) -> u32 {
        (1..200)
            .find(|_| {
                raft.tick();
                let ready = raft.ready();
                raft.persisted(ready.number);
                ready.messages.iter().any(|m| matches!(m.body, MessageBody::PreVote { .. }))
            })
            .expect("it stands for election")
    }

    #[test]
    fn a_follower_sleeps_only_under_a_leader_that_is_well() {
        let (mut neighbours, mut raft) = follower(0);
        good_night(&neighbours, &mut raft);
        assert!(raft.is_quiet());
        let lost = health([(LEADER, 1, PeerState::Lost), (OTHER, 1, PeerState::Well)]);
        neighbours.learn(&mut raft, lost, 1);
        assert!(!raft.is_quiet());
        good_night(&neighbours, &mut raft);
        assert!(!raft.is_quiet(), "nobody would notice");
    }

    #[test]
    fn followers_of_a_lost_leader_take_turns() {
        let wait = |group, spread| {
            let (mut neighbours, mut raft) = follower(group);
            good_night(&neighbours, &mut raft);
            let lost = health([(LEADER, 1, PeerState::Lost), (OTHER, 1, PeerState::Well)]);
            neighbours.learn(&mut raft, lost, spread);
            candidacy(&mut raft)
        };
        assert_eq!(wait(0, 2), FIRST_TICKS);
        assert_eq!(wait(1, 2), FIRST_TICKS + 2 + TURN_TICKS, "the other one comes first");
        assert_eq!(wait(6, 5), FIRST_TICKS + 3, "many groups are spread");
    }

    #[test]
    fn a_follower_that_was_woken_just_before_its_leader_was_lost_takes_its_turn_too() {
        let (mut neighbours, mut raft) = follower(0);
        good_night(&neighbours, &mut raft);
        raft.wake();
        let lost = health([(LEADER, 1, PeerState::Lost), (OTHER, 1, PeerState::Well)]);
        neighbours.learn(&mut raft, lost, 1);
        for _ in 0..SILENT_TICKS {
            assert_eq!(raft.leader(), Some(LEADER));
            raft.tick();
            neighbours.ticked(&mut raft);
        }
        assert_eq!(candidacy(&mut raft), FIRST_TICKS);
    }

    #[test]
    fn a_follower_that_is_behind_with_its_entries_comes_last() {
        let (mut neighbours, mut raft) = follower(0);
        neighbours.set_behind(&mut raft, true);
        neighbours.lead_ended(&mut raft, LEADER, Term(1));
        assert!(candidacy(&mut raft) > FIRST_TICKS + 1 + TURN_TICKS);
    }

    #[test]
    fn another_process_of_the_leader_is_a_lost_leader() {
        let (mut neighbours, mut raft) = follower(0);
        let again = health([(LEADER, 2, PeerState::Well), (OTHER, 1, PeerState::Well)]);
        neighbours.learn(&mut raft, again, 1);
        assert_eq!(candidacy(&mut raft), FIRST_TICKS);
    }

    #[test]
    fn a_leader_that_is_heard_is_not_lost_whatever_its_node_does() {
        let (mut neighbours, mut raft) = follower(0);
        let lost = health([(LEADER, 1, PeerState::Lost), (OTHER, 1, PeerState::Well)]);
        neighbours.learn(&mut raft, lost, 1);
        assert_eq!(raft.leader(), Some(LEADER));
        assert!(candidacy(&mut raft) >= limits::ELECTION_TICKS);
    }

    /// A leader of a group of three, everybody well, that has nothing left to do.
    fn leader() -> (Neighbours, Raft) {
        let own = NodeId(2);
        let config = Config { quiet_ticks: Some(9), ..Config::new(own, 5) };
        let restored = Restored::newborn([LEADER, own, OTHER]);
        let mut raft = Raft::new(config, restored).expect("it is fine");
        let mut neighbours = Neighbours::new(GroupId(0), own);
        neighbours.learn(&mut raft, all_well(), 1);
        raft.campaign();
        work(&mut raft);
        assert!(raft.is_leader());
        (neighbours, raft)
    }

    /// The disk and the others do all that is asked of them.
    fn work(raft: &mut Raft) -> Vec<Message> {
        let mut sent = Vec::new();
        while raft.has_ready() {
            let mut ready = raft.ready();
            raft.persisted(ready.number);
            if let Some(last) = ready.committed.last() {
                raft.applied(last.index);
            }
            ready.messages.append(&mut ready.after_persist);
            for message in ready.messages {
                let body = match &message.body {
                    MessageBody::PreVote { .. } => MessageBody::PreVoteResponse { granted: true },
                    MessageBody::Vote { .. } => MessageBody::VoteResponse { granted: true },
                    MessageBody::Append { prev_index, entries, .. } => {
                        let index = Index(prev_index.0 + entries.len() as u64);
                        MessageBody::AppendResponse { index, reject: None }
                    }
                    _ => {
                        sent.push(message);
                        continue;
                    }
                };
                let answer = Message { from: message.to, to: raft.id(), term: message.term, body };
                raft.step(answer).expect("others may say that");
            }
        }
        sent
    }

    fn hands_over(sent: &[Message]) -> Vec<NodeId> {
        let offers = sent.iter().filter(|message| message.body == MessageBody::TimeoutNow);
        offers.map(|message| message.to).collect()
    }

    #[test]
    fn a_leader_whose_disk_is_slow_hands_over_to_one_whose_disk_is_not() {
        let (mut neighbours, mut raft) = leader();
        let mut health = Health { slow: true, ..(*all_well()).clone() };
        health.peers.get_mut(&LEADER).expect("known").disk_slow = true;
        neighbours.learn(&mut raft, Arc::new(health.clone()), 1);
        assert_eq!(hands_over(&work(&mut raft)), [OTHER]);
        // Nobody is better: then it goes on.
        let (mut neighbours, mut raft) = leader();
        health.peers.get_mut(&OTHER).expect("known").disk_slow = true;
        neighbours.learn(&mut raft, Arc::new(health), 1);
        assert_eq!(hands_over(&work(&mut raft)), []);
        assert!(raft.is_leader());
    }

    #[test]
    fn a_leader_whose_disk_is_nearly_full_hands_over_to_one_with_room() {
        let (mut neighbours, mut raft) = leader();
        let mut health = Health { low: true, ..(*all_well()).clone() };
        health.peers.get_mut(&LEADER).expect("known").disk_low = true;
        neighbours.learn(&mut raft, Arc::new(health.clone()), 1);
        assert_eq!(hands_over(&work(&mut raft)), [OTHER]);
        // All are full: then it goes on, and takes deletes.
        let (mut neighbours, mut raft) = leader();
        health.peers.get_mut(&OTHER).expect("known").disk_low = true;
        neighbours.learn(&mut raft, Arc::new(health), 1);
        assert_eq!(hands_over(&work(&mut raft)), []);
        assert!(raft.is_leader());
    }

    #[test]
    fn a_follower_without_room_takes_no_entries_until_there_is_some() {
        let (mut neighbours, mut raft) = follower(0);
        let append = MessageBody::Append {
            prev_index: Index(0),
            prev_term: Term(0),
            commit: Index(0),
            entries: vec![Entry {
                index: Index(1),
                term: Term(1),
                kind: EntryKind::Normal,
                data: vec![7; 100].into(),
            }],
        };
        let mut last = |append_max| {
            let health = Health { low: true, append_max, ..(*all_well()).clone() };
            neighbours.learn(&mut raft, Arc::new(health), 1);
            say(&mut raft, append.clone());
            (raft.last_index(), raft.leader())
        };
        assert_eq!(last(Some(0)), (Index(0), Some(LEADER)));
        assert_eq!(last(Some(100)), (Index(0), Some(LEADER)), "a little more than that");
        assert_eq!(last(Some(200)), (Index(1), Some(LEADER)), "small ones, such as deletes");
    }

    #[test]
    fn a_leader_whose_disk_is_stuck_steps_down() {
        let (mut neighbours, mut raft) = leader();
        let stuck = Health { slow: true, stuck: true, ..(*all_well()).clone() };
        neighbours.learn(&mut raft, Arc::new(stuck), 1);
        assert!(!raft.is_leader());
    }

    #[test]
    fn a_leader_stays_while_all_disks_stall() {
        use PeerState::{Lost, Well};
        let stays = |[one, other]: [PeerState; 2], stuck_long| {
            let (mut neighbours, mut raft) = leader();
            let peers = health([(LEADER, 1, one), (OTHER, 1, other)]);
            let mut health = Health { slow: true, stuck: true, stuck_long, ..(*peers).clone() };
            health.peers.values_mut().for_each(|peer| peer.disk_slow = true);
            neighbours.learn(&mut raft, Arc::new(health), 1);
            raft.is_leader()
        };
        assert!(stays([Well, Well], false) && stays([Lost, Lost], true));
        assert!(!stays([Well, Well], true), "the others are slow, but they sync");
        assert!(!stays([Well, Lost], true), "they may reach each other");
    }

    #[test]
    fn an_ended_lead_wakes_those_who_slept_under_it() {
        let (neighbours, mut raft) = follower(0);
        good_night(&neighbours, &mut raft);
        neighbours.lead_ended(&mut raft, OTHER, Term(1));
        neighbours.lead_ended(&mut raft, LEADER, Term(0));
        assert!(raft.is_quiet(), "that was another, or an older lead");
        neighbours.lead_ended(&mut raft, LEADER, Term(1));
        assert_eq!(candidacy(&mut raft), FIRST_TICKS);
    }
}
