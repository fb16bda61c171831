//! Who is let into a group, and who is let go.

use super::{Bench, FRIEND, ME, get, set};
use crate::actors::group::caretaker::Wish;
use crate::actors::group::event::{Event, Leaver};
use crate::actors::liveness::{Health, PeerHealth, PeerState};
use crate::ids::{Incarnation, Index, NodeId, Term};
use crate::raft::{Membership, MembershipChange, Message, MessageBody, ProposeError};
use crate::shard::TableStamp;
use std::sync::Arc;

/// Three voters, each known by a disk numbered like it.
fn known() -> Membership {
    Membership::of_disks([1, 2, 3].map(|id| (NodeId(id), Incarnation(u64::from(id)))))
}

#[test]
fn a_change_of_the_membership_is_in_force_once_it_is_handed_over() {
    let mut bench = Bench::new();
    let change = MembershipChange::admit(NodeId(4), Incarnation(44));
    bench.friend = false;
    bench.handle(Event::Change { token: 7, change: change.clone() });
    assert!(matches!(bench.changes[..], [(7, Ok(_))]));
    assert!(!bench.driver.membership().contains(NodeId(4)), "it is not committed");
    bench.handle(Event::Change { token: 8, change });
    assert!(matches!(bench.changes[1], (8, Err(ProposeError::ChangeInFlight { .. }))));
    bench.friend = true;
    while bench.memberships.is_empty() {
        bench.handle(Event::Tick);
    }
    assert!(bench.driver.membership().holds(NodeId(4), Incarnation(44)));
    assert_eq!(bench.memberships, [bench.driver.membership().clone()]);
}

#[test]
fn another_disk_under_a_known_name_confirms_nothing() {
    let mut bench = Bench::among(known());
    bench.send(1, set(1));
    let before = bench.applied;
    bench.disk = Incarnation(99);
    bench.send(2, set(1));
    bench.send(3, get());
    bench.handle(Event::Tick);
    assert_eq!(bench.applied, before, "its acknowledgement does not count");
    assert!(bench.outcomes.iter().all(|(unit, _)| *unit != 3), "nor its answer to a heartbeat");
    bench.disk = Incarnation(2);
    for _ in 0..20 {
        bench.handle(Event::Tick);
    }
    assert!(bench.applied > before);
}

#[test]
fn another_disk_under_a_known_name_is_let_in_as_a_learner() {
    let mut bench = Bench::among(known());
    let wish = Wish { table: TableStamp::default(), replicas: [1, 2, 3].map(NodeId).to_vec() };
    bench.handle(Event::Wish(wish));
    bench.handle(Event::Arrived { node: NodeId(3), disk: Incarnation(33) });
    while bench.memberships.is_empty() {
        bench.now += 50;
        bench.handle(Event::Tick);
    }
    let membership = bench.driver.membership();
    assert_eq!(membership.voters, [ME, FRIEND]);
    assert!(membership.is_learner(NodeId(3)) && membership.holds(NodeId(3), Incarnation(33)));
}

#[test]
fn a_leader_that_has_slept_hears_who_is_there_before_it_lets_a_voter_go() {
    let mut bench = Bench::configured(known(), |config| config.quiet_ticks = Some(30));
    let tick = |bench: &mut Bench| {
        bench.now += 50;
        bench.handle(Event::Tick);
    };
    let peers = [(FRIEND, PeerHealth { state: PeerState::Well, ..PeerHealth::default() })].into();
    let health = Arc::new(Health { peers, ..Health::default() });
    bench.handle(Event::Health { health, spread_ticks: 1 });
    (0..100).for_each(|_| tick(&mut bench));
    assert!(bench.driver.status().quiet);
    bench.handle(Event::Arrived { node: FRIEND, disk: bench.disk });
    assert!(!bench.driver.status().quiet, "a member knows no leader");
    (0..100).for_each(|_| tick(&mut bench));
    assert!(bench.driver.status().quiet);
    let last = bench.driver.status().last;
    bench.friend = false;
    bench.handle(Event::Wish(Wish { table: TableStamp::default(), replicas: vec![ME, FRIEND] }));
    (0..10).for_each(|_| tick(&mut bench));
    assert_eq!(bench.driver.status().last, last);
    bench.friend = true;
    (0..10).for_each(|_| tick(&mut bench));
    assert_eq!(bench.driver.membership().voters, [ME, FRIEND]);
}

#[test]
fn a_learner_that_lacks_a_few_large_entries_gets_no_vote() {
    let (mut bench, learner, disk) = (Bench::among(known()), NodeId(4), Incarnation(4));
    bench.handle(Event::Change { token: 1, change: MembershipChange::admit(learner, disk) });
    let says = |bench: &mut Bench, body| {
        let message = Message { from: learner, to: ME, term: Term(1), body };
        bench.handle(Event::Peer(disk, vec![message]));
    };
    let has_vote_with = |bench: &mut Bench, index| {
        for _ in 0..12 {
            says(bench, MessageBody::AppendResponse { index, reject: None });
            bench.now += 50;
            bench.handle(Event::Tick);
        }
        bench.driver.membership().is_voter(learner)
    };
    let before = bench.applied;
    says(&mut bench, MessageBody::AppendResponse { index: before, reject: None });
    (0..20).for_each(|unit| bench.send(unit, set(2 << 20)));
    let replicas = [1, 2, 3, 4].map(NodeId).to_vec();
    bench.handle(Event::Wish(Wish { table: TableStamp::default(), replicas }));
    assert!(!has_vote_with(&mut bench, before));
    assert!(has_vote_with(&mut bench, Index(before.0 + 10)));
}

#[test]
fn a_voter_whose_node_is_lost_is_no_part_of_the_majority_that_stays() {
    for (state, is_changed) in [(PeerState::Lost, false), (PeerState::Well, true)] {
        // To the core the friend seems alive, as it does after a sleep.
        let mut bench = Bench::among(known());
        let peers = [(FRIEND, PeerHealth { state, ..PeerHealth::default() })].into();
        let health = Arc::new(Health { peers, ..Health::default() });
        bench.handle(Event::Health { health, spread_ticks: 1 });
        bench
            .handle(Event::Wish(Wish { table: TableStamp::default(), replicas: vec![ME, FRIEND] }));
        for _ in 0..20 {
            bench.now += 50;
            bench.handle(Event::Tick);
        }
        assert_eq!(!bench.memberships.is_empty(), is_changed, "{state:?}");
    }
}

#[test]
fn who_does_not_belong_is_let_go_when_a_majority_says_so() {
    let mut bench = Bench::among(known());
    let leaving = |node, disk, forgotten| Event::Leaving {
        node: NodeId(node),
        disk: Incarnation(disk),
        forgotten,
        request: 100 + disk,
    };
    bench.handle(leaving(3, 3, false));
    for _ in 0..5 {
        bench.handle(Event::Tick);
    }
    assert_eq!(bench.farewells, [], "it belongs");
    bench.friend = false;
    bench.handle(leaving(3, 30, false));
    bench.handle(leaving(4, 4, false));
    assert!(!bench.driver.is_asleep());
    for _ in 0..5 {
        bench.handle(Event::Tick);
    }
    assert_eq!(bench.farewells, [], "this leader may be one of the past");
    bench.friend = true;
    for _ in 0..5 {
        bench.handle(Event::Tick);
    }
    let farewell =
        |node, disk| Leaver { node: NodeId(node), disk: Incarnation(disk), request: 100 + disk };
    assert_eq!(bench.farewells, [farewell(3, 30), farewell(4, 4)]);
}

#[test]
fn who_has_forgotten_is_removed_and_then_let_go() {
    let mut bench = Bench::among(known());
    let wish = Wish { table: TableStamp::default(), replicas: [1, 2, 3].map(NodeId).to_vec() };
    bench.handle(Event::Wish(wish));
    for _ in 0..200 {
        let (node, disk) = (NodeId(3), Incarnation(3));
        bench.now += 50;
        bench.handle(Event::Leaving { node, disk, forgotten: true, request: 7 });
        bench.handle(Event::Tick);
    }
    assert!(!bench.driver.membership().contains(NodeId(3)));
    let farewell = Leaver { node: NodeId(3), disk: Incarnation(3), request: 7 };
    assert!(bench.farewells.contains(&farewell));
}
