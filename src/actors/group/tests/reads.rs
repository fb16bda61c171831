//! What reads wait for: a quorum unless there is a lease, and the expiry of what is due.

use super::{Bench, FRIEND, GROUP, ME, get, set};
use crate::actors::group::event::Event;
use crate::actors::liveness::{Health, PeerHealth};
use crate::ids::{Era, Incarnation, Index, NodeId, Term};
use crate::kv::{Command, ScriptCommand, Words};
use crate::net::message::{Ask, Unit, UnitId, Witness, Work};
use crate::raft::{self, Membership, Message, MessageBody, Role};
use std::sync::Arc;

#[test]
fn a_read_by_lease_asks_nobody_and_says_until_when_it_is_good() {
    let mut bench = Bench::with(
        Some(raft::Lease { millis: 600 }),
        Membership::of_voters([ME, FRIEND, NodeId(3)]),
    );
    for _ in 0..4 {
        bench.handle(Event::Tick);
    }
    bench.friend = false;
    bench.send(1, get());
    let [Some(until)] = bench.reads[..] else { panic!("{:?}", bench.reads) };
    assert!(until.0 > bench.now && until.0 <= bench.now + 600);
    // A slow disk may cost the lead at any moment: then a quorum is asked.
    let told = |slow| {
        // Nobody is better, or the lead would be handed over.
        let friend = PeerHealth { disk_slow: slow, ..PeerHealth::default() };
        let health = Health { slow, peers: [(FRIEND, friend)].into(), ..Health::default() };
        Event::Health { health: Arc::new(health), spread_ticks: 1 }
    };
    bench.handle(told(true));
    bench.send(2, get());
    assert_eq!(bench.reads.len(), 1);
    bench.handle(told(false));
    bench.send(3, get());
    assert_eq!(bench.reads.len(), 2);
    bench.now = until.0;
    bench.send(4, get());
    assert_eq!(bench.reads.len(), 2, "it has ended");
    bench.friend = true;
    for _ in 0..4 {
        bench.handle(Event::Tick);
    }
    assert_eq!(bench.reads[2..], [None], "a quorum has answered for both");
}

#[test]
fn a_new_leader_reads_behind_a_tick_until_it_knows_what_is_due() {
    for is_slow in [true, false] {
        let mut bench = Bench { is_slow, ..Bench::new() };
        bench.send(1, set(1));
        let term = Term(bench.driver.status().term.0 + 1);
        let body = MessageBody::Heartbeat { commit: Index(0), round: 0 };
        bench.handle(Event::Peer(bench.disk, vec![Message { from: FRIEND, to: ME, term, body }]));
        while bench.driver.status().role != Role::Leader {
            bench.handle(Event::Tick);
        }
        let before = bench.applied;
        bench.send(2, get());
        assert_eq!((bench.reads.len(), bench.applied.0 - before.0), (1, u64::from(is_slow)));
    }
}

#[test]
fn a_leader_that_has_not_heard_of_the_clocks_for_long_still_expires_keys() {
    let mut bench = Bench::new();
    bench.send(1, set(1));
    bench.let_a_key_come_due();
    let before = bench.applied;
    bench.has_clocks = false;
    bench.send(2, get());
    assert_eq!((bench.reads.len(), bench.applied), (1, before.next()));
}

#[test]
fn a_peer_reads_behind_the_entry_that_expires_what_is_due() {
    let mut bench = Bench::new();
    bench.let_a_key_come_due();
    let (before, term) = (bench.applied, bench.driver.status().term);
    let question = Message { from: FRIEND, to: ME, term, body: MessageBody::ReadIndex { id: 1 } };
    bench.handle(Event::Peer(bench.disk, vec![question]));
    assert_eq!(bench.told, [before.next()]);
}

#[test]
fn a_read_does_not_go_by_the_time_of_an_entry_that_has_long_waited_to_be_applied() {
    let mut bench = Bench::new();
    bench.let_a_key_come_due();
    bench.is_slow = true;
    bench.handle(Event::Tick);
    let first = bench.applied;
    bench.now += 50;
    bench.handle(Event::Tick);
    assert_eq!(bench.applied, first, "nobody asks");
    bench.send(1, get());
    assert_eq!((bench.applied, bench.reads.len()), (first.next(), 1));
}

#[test]
fn after_a_lease_was_too_short_for_its_reads_a_quorum_is_asked_for_a_while() {
    let lease = Some(raft::Lease { millis: 600 });
    let mut bench = Bench::with(lease, Membership::of_voters([ME, FRIEND, NodeId(3)]));
    bench.handle(Event::LeaseLate);
    for (pause, is_leased) in [(0, false), (10_000, true)] {
        bench.now += pause;
        (0..4).for_each(|_| bench.handle(Event::Tick));
        bench.send(1, get());
        assert_eq!(bench.reads.pop().map(|until| until.is_some()), Some(is_leased));
    }
}

impl Bench {
    /// The friend passes these on.
    fn witness(&mut self, work: impl IntoIterator<Item = Work>) {
        let term = self.driver.status().term;
        let witness = Witness { era: Era::default(), disk: self.disk, term };
        let units = work.into_iter().map(|work| Unit { id: UnitId(9), group: GROUP, work });
        self.handle(Event::Witnessed(FRIEND, witness, units.collect()));
    }
}

fn read() -> Work {
    Work::Keys(vec![Ask { command: get(), session: None }])
}

#[test]
fn a_witness_speaks_for_its_own_reads_of_keys_and_for_nothing_else() {
    let mut bench = Bench { friend: false, ..Bench::new() };
    bench.send(1, get());
    bench.witness([Work::Forget(Vec::new())]);
    assert_eq!((bench.reads.len(), bench.driver.units_under_way()), (0, 2));
    bench.witness([read(), Work::Forget(Vec::new())]);
    assert_eq!((bench.reads.len(), bench.driver.units_under_way()), (1, 3));
    bench.send(2, get());
    assert_eq!((bench.reads.len(), bench.driver.units_under_way()), (1, 4));
}

#[test]
fn a_witness_with_another_disk_counts_for_nothing() {
    let disks = [ME, FRIEND, NodeId(3)].map(|node| (node, Incarnation(node.0.into())));
    let voters = Membership::of_voters(disks.map(|(node, _)| node));
    let mut bench =
        Bench { friend: false, ..Bench::among(Membership { disks: disks.into(), ..voters }) };
    bench.witness([read()]);
    bench.disk = Incarnation(7);
    bench.witness([read()]);
    assert_eq!((bench.reads.len(), bench.driver.units_under_way()), (1, 1));
}

#[test]
fn a_witnessed_read_waits_for_the_entry_that_expires_what_is_due() {
    let mut bench = Bench { friend: false, ..Bench::new() };
    bench.let_a_key_come_due();
    bench.witness([read()]);
    assert!(bench.reads.is_empty());
    bench.friend = true;
    (0..8).for_each(|_| bench.handle(Event::Tick));
    assert_eq!(bench.reads.len(), 1);
}

#[test]
fn a_read_waits_for_the_expiry_of_other_keys_only_if_it_may_look_at_them() {
    let words = |line| Command::Words(Words::of_line(line));
    let together = |command| Command::Together { watched: Vec::new(), commands: vec![command] };
    for (command, waits) in [
        (get(), false),
        (together(words("HGETALL k")), false),
        (Command::Script(ScriptCommand::Exists(Vec::new())), false),
        (Command::DbSize, true),
        (together(words("SORT_RO k BY weight:*")), true),
    ] {
        let mut bench = Bench { friend: false, are_due: false, ..Bench::new() };
        bench.let_a_key_come_due();
        let work = Work::Keys(vec![Ask { command: command.clone(), session: None }]);
        bench.witness([work.clone()]);
        assert_eq!(bench.reads.is_empty(), waits, "{command:?}");
        bench.reads.clear();
        bench.witness([work, read()]);
        assert_eq!(bench.reads.len(), 1, "behind {command:?}");
    }
}

#[test]
fn a_lease_lets_reads_of_keys_overtake_but_no_client_that_waits() {
    let lease = Some(raft::Lease { millis: 600 });
    let mut bench = Bench::with(lease, Membership::of_voters([ME, FRIEND, NodeId(3)]));
    (0..4).for_each(|_| bench.handle(Event::Tick));
    (bench.friend, bench.are_due) = (false, false);
    bench.let_a_key_come_due();
    bench.send(1, Command::DbSize);
    bench.witness([Work::Forget(Vec::new())]);
    assert!(bench.reads.is_empty());
    bench.send(2, get());
    assert!(matches!(bench.reads[..], [Some(_)]));
}

#[test]
fn keys_that_nobody_reads_expire_in_few_entries() {
    let entries = |are_due| {
        let mut bench = Bench { are_due, ..Bench::new() };
        let before = bench.applied;
        for unit in 0..10 {
            bench.let_a_key_come_due();
            bench.send(unit, get());
        }
        assert_eq!(bench.reads.len(), 10);
        bench.applied.0 - before.0
    };
    assert_eq!([true, false].map(entries), [10, 5]);
}

#[test]
fn who_lacks_what_it_has_acknowledged_is_no_witness() {
    let mut bench = Bench::new();
    let term = Term(bench.driver.status().term.0 + 1);
    for (commit, witness) in [(0, Some(term)), (99, None)] {
        let body = MessageBody::Heartbeat { commit: Index(commit), round: 0 };
        bench.handle(Event::Peer(bench.disk, vec![Message { from: FRIEND, to: ME, term, body }]));
        assert_eq!(bench.driver.witness(), witness);
    }
}
