//! One replica among nodes that are lost, slow or full.

use super::*;
use crate::actors::group::event::Fullness;
use crate::actors::group::payload::PayloadKind;
use crate::ids::{BootId, Index};
use crate::raft::{Config, Entry, EntryKind, Message, MessageBody, Restored};
use crate::shard::LEVEL_NEWEST;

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

/// The two others, each with so full a disk, or lost.
fn disks(of: [Option<Fullness>; 2]) -> Health {
    let mut health = (*all_well()).clone();
    for (peer, disk) in health.peers.values_mut().zip(of) {
        match disk {
            Some(disk) => {
                (peer.disk_low, peer.disk_scant) = (disk.is_low(), disk == Fullness::Scant)
            }
            None => peer.state = PeerState::Lost,
        }
    }
    health
}

#[test]
fn a_leader_takes_what_a_majority_has_room_for() {
    use Fullness::{Low, Roomy, Scant};
    for (others, expected) in [
        ([Some(Roomy), Some(Scant)], Roomy),
        ([Some(Low), Some(Scant)], Low),
        ([Some(Scant), Some(Scant)], Scant),
        ([None, Some(Low)], Roomy),
        ([None, Some(Scant)], Scant),
        ([None, None], Roomy),
    ] {
        let (mut neighbours, mut raft) = leader();
        let mut health = disks(others);
        let stranger = PeerHealth { disk_low: true, disk_scant: true, ..PeerHealth::default() };
        health.peers.insert(NodeId(9), stranger);
        neighbours.learn(&mut raft, Arc::new(health), 1);
        assert_eq!(neighbours.fullness(&raft), expected, "{others:?}");
    }
}

#[test]
fn a_full_follower_takes_some_large_entries_if_it_is_needed_and_not_far_behind() {
    use Fullness::{Low, Roomy, Scant};
    let data = bytes::Bytes::from(vec![0; room::AFFORDED_BYTES_MAX / 4]);
    let (mut neighbours, mut raft) = follower(0);
    let mut taken = |other, lag: u64, level, append_max| {
        let health = Health { append_max: Some(append_max), ..disks([Some(Roomy), other]) };
        neighbours.learn(&mut raft, all_well(), 1);
        neighbours.learn(&mut raft, Arc::new(health), 1);
        let before = raft.last_index().0;
        for _ in 0..10 {
            let (last, term) = (raft.last_index(), Term(1));
            let entry =
                Entry { index: last.next(), term, kind: EntryKind::Normal, data: data.clone() };
            let body = MessageBody::Append {
                prev_index: last,
                prev_term: raft.status().last_term,
                commit: Index(before + lag),
                entries: vec![entry],
            };
            let message = Message { from: LEADER, to: raft.id(), term, body };
            neighbours.admit(&mut raft, PayloadKind::Config, level, &message);
            raft.step(message).expect("the leader may say that");
        }
        raft.last_index().0 - before
    };
    assert_eq!(taken(Some(Scant), 0, LEVEL_NEWEST, 100), 4);
    assert_eq!(taken(None, room::LAG_MAX, LEVEL_NEWEST, 100), 4);
    assert_eq!(taken(None, room::LAG_MAX + 1, LEVEL_NEWEST, 100), 0);
    assert_eq!(taken(Some(Low), 0, LEVEL_NEWEST, 100), 0, "the other one takes them");
    assert_eq!(taken(None, 0, 28, 100), 0, "its leader may go on writing");
    assert_eq!(taken(None, 0, LEVEL_NEWEST, 0), 0, "it has no room at all");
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
