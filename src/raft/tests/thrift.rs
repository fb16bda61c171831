//! Stories about voters that a quorum does without.

use super::cluster::{Cluster, n};
use crate::ids::Index;
use crate::raft::{Membership, ReadContext};

const PAUSE: u64 = 10;

/// 1 leads, and has served all at time 0. Answers have come in the order of the voters' numbers.
fn thrifty(membership: Membership) -> Cluster {
    let mut cluster = Cluster::new(membership, 1, |config| config.eager_commit = false);
    cluster.elect(1);
    cluster.raft(1).set_thrift(PAUSE);
    write(&mut cluster);
    read(&mut cluster);
    cluster.sent();
    cluster
}

fn of(size: u32) -> Cluster {
    thrifty(Membership::of_voters((1..=size).map(n)))
}

/// Whether it is committed without any time passing.
fn write(cluster: &mut Cluster) -> bool {
    let (index, _) = cluster.propose(1, "a");
    cluster.settle();
    cluster.raft(1).status().commit == index
}

/// Whether it is answered without any time passing.
fn read(cluster: &mut Cluster) -> bool {
    let answered = cluster.replica(1).reads.len();
    cluster.raft(1).read_index(ReadContext(answered as u64)).expect("it leads");
    cluster.settle();
    cluster.replica(1).reads.len() > answered
}

fn pass_until(cluster: &mut Cluster, time: u64) {
    cluster.raft(1).set_clock(time);
    cluster.settle();
}

/// To whom the leader has sent something since the last call, once for each message.
fn served(cluster: &mut Cluster) -> Vec<u32> {
    let to = |line: &String| line.strip_prefix("n1->n")?.split(' ').next()?.parse().ok();
    cluster.sent().iter().filter_map(to).collect()
}

#[test]
fn a_late_voter_gets_in_one_message_what_has_gathered_in_a_pause() {
    let mut cluster = of(3);
    assert!((0..3).all(|_| write(&mut cluster)));
    pass_until(&mut cluster, PAUSE - 1);
    assert_eq!(served(&mut cluster), [2, 2, 2]);
    assert_eq!(cluster.raft(1).held_until(), Some(PAUSE));
    pass_until(&mut cluster, PAUSE);
    assert_eq!(served(&mut cluster), [3]);
    assert_eq!(cluster.raft(3).last_index(), Index(5));
    assert_eq!(cluster.raft(1).held_until(), None);
}

#[test]
fn a_round_that_is_confirmed_is_not_sent_afterwards() {
    let mut cluster = of(3);
    assert!(read(&mut cluster) && read(&mut cluster));
    assert_eq!(cluster.raft(1).held_until(), None);
    pass_until(&mut cluster, PAUSE);
    assert_eq!(served(&mut cluster), [2, 2]);
}

#[test]
fn what_comes_seldom_goes_to_all_at_once() {
    for ask in [write, read] {
        let mut cluster = of(3);
        for time in [PAUSE, 2 * PAUSE] {
            pass_until(&mut cluster, time);
            assert!(ask(&mut cluster));
            assert_eq!(served(&mut cluster), [2, 3]);
        }
    }
}

#[test]
fn when_the_quick_voter_stalls_one_pause_is_lost() {
    for ask in [write, read] {
        let mut cluster = of(3);
        cluster.isolate(2);
        assert!(!ask(&mut cluster));
        assert_eq!(cluster.raft(1).held_until(), Some(PAUSE));
        pass_until(&mut cluster, PAUSE);
        assert_eq!(cluster.raft(1).status().commit, cluster.raft(1).last_index());
        assert!(ask(&mut cluster) && ask(&mut cluster), "3 is served at once from now on");
    }
}

#[test]
fn a_voter_may_be_quick_with_rounds_and_late_with_entries() {
    let mut cluster = of(3);
    cluster.raft(1).set_clock(PAUSE);
    cluster.propose(1, "a");
    cluster.take_ready(n(1));
    cluster.wire.reverse();
    cluster.deliver(0);
    cluster.take_ready(n(3));
    cluster.sync(n(3));
    cluster.deliver(1);
    cluster.settle();
    assert!(read(&mut cluster));
    cluster.sent();
    assert!(write(&mut cluster) && read(&mut cluster));
    assert_eq!(served(&mut cluster), [3, 2]);
}

#[test]
fn each_majority_and_all_learners_are_served_at_once() {
    let voters = |size| Membership::of_voters((1..=size).map(n));
    for (membership, written, asked) in [
        (voters(2), &[2][..], &[2][..]),
        (voters(5), &[2, 3], &[2, 3]),
        (Membership { learners: vec![n(4)], ..voters(3) }, &[2, 4], &[2]),
        (Membership { outgoing: vec![n(1), n(4), n(5)], ..voters(3) }, &[2, 3, 4], &[2, 3, 4]),
    ] {
        let mut cluster = thrifty(membership);
        assert!(write(&mut cluster));
        assert_eq!(served(&mut cluster), written);
        assert!(read(&mut cluster));
        assert_eq!(served(&mut cluster), asked);
    }
}

#[test]
fn nobody_is_kept_waiting_while_a_voter_is_unfit() {
    for (unfit, to) in [(3, &[2, 3][..]), (7, &[2])] {
        let mut cluster = of(3);
        cluster.raft(1).set_unfit(vec![n(unfit)]);
        pass_until(&mut cluster, PAUSE);
        assert!(write(&mut cluster));
        cluster.sent();
        assert!(write(&mut cluster));
        assert_eq!(served(&mut cluster), to);
    }
}

#[test]
fn an_heir_is_not_kept_waiting() {
    let mut cluster = of(3);
    assert!(write(&mut cluster));
    cluster.raft(1).transfer_leader(n(3)).expect("a voter");
    cluster.settle();
    assert_eq!(cluster.leader(), Some(n(3)));
}

#[test]
fn the_turn_of_a_late_voter_in_an_election_is_not_waited_out() {
    let mut cluster = of(3);
    assert!(write(&mut cluster));
    cluster.isolate(1);
    for (id, ticks) in [(3, 2), (2, 8)] {
        cluster.raft(id).set_thrift(PAUSE);
        cluster.raft(id).leader_lost(ticks);
    }
    cluster.run(3);
    assert_eq!(cluster.leader(), Some(n(2)));
}
