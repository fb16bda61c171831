//! A replica whose state is far behind its log.

use super::{Bench, FRIEND, LIFE, ME, set};
use crate::actors::group::event::{Applied, Event};
use crate::actors::liveness::{Health, PeerHealth};
use crate::ids::{Index, Term};
use crate::kv::{Command, Words};
use crate::net::message::{Outcome, Refusal};
use crate::raft::{Entry, EntryKind, Message, MessageBody, Role};
use crate::shard::LEVEL_NEWEST;
use std::sync::Arc;

impl Bench {
    fn tick(&mut self, ticks: u32) {
        (0..ticks).for_each(|_| self.handle(Event::Tick));
    }

    fn catch_up(&mut self) {
        self.handle(Event::Applied(Applied::through(LIFE, self.applied)));
    }

    /// The friend says so as the leader of the next term.
    fn hear(&mut self, body: MessageBody) {
        let message = Message { from: FRIEND, to: ME, term: Term(2), body };
        self.handle(Event::Peer(self.disk, vec![message]));
    }

    /// A follower of the friend whose entry has waited for three seconds.
    fn behind() -> Self {
        let mut bench = Self::new();
        bench.is_slow = true;
        let (index, term) = (Index(2), Term(2));
        let entries = vec![Entry { index, term, kind: EntryKind::Normal, data: Vec::new().into() }];
        let (prev_index, prev_term) = (Index(1), Term(1));
        bench.hear(MessageBody::Append { prev_index, prev_term, commit: index, entries });
        for _ in 0..60 {
            bench.hear(MessageBody::Heartbeat { commit: index, round: 0 });
            bench.tick(1);
        }
        bench
    }
}

#[test]
fn a_leader_takes_no_writes_while_those_of_five_seconds_ago_wait() {
    let mut bench = Bench::new();
    bench.is_slow = true;
    bench.send(1, set(1));
    bench.tick(99);
    bench.send(2, set(1));
    bench.tick(1);
    bench.send(3, set(1));
    bench.driver.set_level(LEVEL_NEWEST);
    bench.send(4, Command::Words(Words::of_line("BLPOP k 0")));
    bench.catch_up();
    bench.send(5, set(1));
    assert_eq!(bench.outcomes, [(3, Outcome::NotDone(Refusal::Busy))]);
    assert_eq!(bench.driver.status().transfer, None, "the others have the same to do");
}

#[test]
fn a_follower_declines_the_lead_until_it_has_caught_up() {
    let mut bench = Bench::behind();
    assert!(bench.driver.lags());
    bench.hear(MessageBody::TimeoutNow);
    assert_eq!(bench.driver.status().role, Role::Follower);
    bench.catch_up();
    assert!(!bench.driver.lags() && !bench.driver.lacks(Index(2)) && bench.driver.lacks(Index(3)));
    bench.hear(MessageBody::TimeoutNow);
    assert_eq!(bench.driver.status().role, Role::Leader);
}

#[test]
fn but_not_that_of_a_leader_which_has_to_go() {
    let mut bench = Bench::behind();
    let stopping = PeerHealth { disk_slow: true, ..PeerHealth::default() };
    let health = Arc::new(Health { peers: [(FRIEND, stopping)].into(), ..Health::default() });
    bench.handle(Event::Health { health, spread_ticks: 1 });
    bench.hear(MessageBody::TimeoutNow);
    for _ in 0..100 {
        bench.tick(1);
        let status = bench.driver.status();
        assert_eq!(
            (status.role, status.transfer),
            (Role::Leader, None),
            "nor does it give it back"
        );
    }
}

#[test]
fn one_that_is_elected_all_the_same_offers_the_lead() {
    let mut bench = Bench::behind();
    let is_offered = (0..200).any(|_| {
        bench.tick(1);
        bench.driver.status().transfer == Some(FRIEND)
    });
    assert!(is_offered, "{:?}", bench.driver.status());
}

#[test]
fn a_lead_that_relieves_a_leader_is_no_gift() {
    let giver = |millis_ago: Option<u64>| {
        let mut bench = Bench::behind();
        bench.catch_up();
        if let Some(millis) = millis_ago {
            bench.handle(Event::Burdened(FRIEND));
            bench.now += millis;
        }
        bench.hear(MessageBody::TimeoutNow);
        assert_eq!(bench.driver.status().role, Role::Leader);
        bench.driver.lead_given_by()
    };
    assert_eq!([None, Some(0), Some(3_000)].map(giver), [Some(FRIEND), None, Some(FRIEND)]);
}
