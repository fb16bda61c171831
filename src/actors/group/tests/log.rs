//! How much of its log a replica keeps.

use super::{Bench, FRIEND, GROUP, LIFE, ME, set};
use crate::actors::group::driver::Driver;
use crate::actors::group::event::{Applied, Event};
use crate::actors::group::payload::PayloadKind;
use crate::ids::{Incarnation, Index, NodeId, Term};
use crate::limits;
use crate::raft::{self, ChangeKind, MembershipChange, Message, MessageBody, Raft, Restored};

#[test]
fn a_leader_keeps_log_for_a_follower_that_is_away() {
    let mut bench = Bench::new();
    for unit in 0..48 {
        bench.send(unit, set(2 * 1024 * 1024));
    }
    // The third has never been heard of, the second has everything.
    for _ in 0..200 {
        bench.handle(Event::Tick);
    }
    bench.handle(Event::StatePersisted(bench.applied));
    let compacted = bench.compacted.expect("96 MiB are more than is kept");
    let kept = bench.applied.0 - compacted.0;
    assert!((32..=33).contains(&kept), "64 MiB are 32 entries, not {kept}");

    bench.driver.set_log_floor(0);
    bench.handle(Event::StatePersisted(bench.applied));
    assert_eq!(bench.compacted, Some(bench.applied));
}

#[test]
fn of_small_entries_only_so_many_are_kept() {
    let mut bench = Bench::new();
    (0..60_000).for_each(|unit| bench.send(unit, set(1)));
    (0..200).for_each(|_| bench.handle(Event::Tick));
    for (worth, kept) in [(4096 * 55_000, 55_000), (0, 50_000)] {
        bench.driver.set_log_worth(worth);
        bench.handle(Event::StatePersisted(bench.applied));
        assert_eq!(bench.compacted, Some(Index(bench.applied.0 - kept)));
    }
}

/// One that takes a snapshot only answers heartbeats, and needs all that is written meanwhile.
#[test]
fn a_leader_keeps_log_for_a_follower_that_is_heard_as_long_as_that_is_worth_it() {
    let mut bench = Bench::new();
    let heard = |bench: &mut Bench| {
        let term = bench.driver.status().term;
        let body = MessageBody::HeartbeatResponse { round: 0, bound: true };
        let reply = Message { from: NodeId(3), to: ME, term, body };
        bench.handle(Event::Peer(Incarnation(3), vec![reply]));
    };
    (0..150).for_each(|unit| bench.send(unit, set(2 << 20)));
    bench.driver.set_log_worth(400 << 20);
    // Its answers come at any time before and after a check of the quorum.
    for tick in 0..3 * limits::ELECTION_TICKS {
        if tick % 3 == 0 {
            heard(&mut bench);
        }
        bench.handle(Event::Tick);
        bench.handle(Event::StatePersisted(bench.applied));
        assert_eq!(bench.compacted, None, "at tick {tick}");
    }
    let kept = [280 << 20, 0].map(|worth| {
        bench.driver.set_log_worth(worth);
        bench.handle(Event::StatePersisted(bench.applied));
        bench.applied.0 - bench.compacted.expect("300 MiB are more").0
    });
    assert_eq!(kept, [140, 128], "entries of 2 MiB");

    bench.driver.set_log_worth(400 << 20);
    (150..160).for_each(|unit| bench.send(unit, set(2 << 20)));
    bench.handle(Event::StatePersisted(bench.applied));
    (0..limits::ELECTION_TICKS).for_each(|_| bench.handle(Event::Tick));
    assert_eq!(bench.compacted, Some(Index(bench.applied.0 - 32)), "it has fallen silent");
}

#[test]
fn the_log_behind_a_snapshot_outlasts_a_short_silence_of_its_receiver() {
    let (mut bench, receiver) = (Bench::new(), NodeId(3));
    bench.driver.set_log_worth(400 << 20);
    bench.handle(Event::Unreadable(receiver));
    assert!(bench.driver.owes_snapshot(receiver));
    (0..150).for_each(|unit| bench.send(unit, set(2 << 20)));
    (0..2 * limits::ELECTION_TICKS).for_each(|_| bench.handle(Event::Tick));
    bench.handle(Event::StatePersisted(bench.applied));
    assert_eq!(bench.compacted, None);
    let change = MembershipChange::one(ChangeKind::Remove, receiver);
    bench.handle(Event::Change { token: 1, change });
    assert!(!bench.driver.membership().contains(receiver));
    bench.handle(Event::StatePersisted(bench.applied));
    assert_eq!(bench.compacted, None, "it may be let in again");
    bench.send(150, set(2 << 20));
    bench.now += 60_000;
    bench.handle(Event::StatePersisted(bench.applied));
    assert_eq!(bench.compacted, Some(Index(bench.applied.0 - 33)), "it is given up");
}

/// Else the log of a node that is restarted often would grow for ever.
#[test]
fn a_log_that_is_too_long_is_cut_where_its_replica_began() {
    let cut = |last| {
        let (mut bench, mut restored) = (Bench::new(), Restored::newborn([ME, FRIEND]));
        (restored.terms, restored.last, restored.applied) = (vec![(Index(1), Term(1))], last, last);
        (restored.hard_state.term, restored.hard_state.commit) = (Term(1), last);
        let raft = Raft::new(raft::Config::new(ME, 7), restored).unwrap();
        let sizes: Vec<_> = (1..=last.0).map(|index| (Index(index), 2 << 20)).collect();
        let applied = Applied::through(LIFE, last);
        bench.driver = Driver::new(GROUP, ME, LIFE, PayloadKind::Keys, raft, applied, &sizes);
        bench.handle(Event::StatePersisted(last));
        bench.compacted
    };
    assert_eq!([Index(128), Index(129)].map(cut), [None, Some(Index(129))], "of 2 MiB each");
}

#[test]
fn a_mark_that_the_log_is_cut_names_the_membership_there() {
    let mut bench = Bench::new();
    bench.driver.set_log_floor(0);
    bench.send(1, set(1));
    let before = bench.applied;
    let change = MembershipChange::one(ChangeKind::Learner, NodeId(4));
    bench.handle(Event::Change { token: 1, change });
    bench.send(2, set(1));
    // Until nobody waits for those who are silent.
    (0..2 * limits::ELECTION_TICKS).for_each(|_| bench.handle(Event::Tick));
    bench.handle(Event::StatePersisted(before));
    let named = |bench: &Bench| bench.cut.clone().expect("it was cut").membership;
    assert!(!named(&bench).contains(NodeId(4)));
    bench.handle(Event::StatePersisted(before.next()));
    assert!(named(&bench).is_learner(NodeId(4)));
}
