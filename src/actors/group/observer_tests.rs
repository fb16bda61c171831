//! The driver of an observer, whose leader is played by hand.

use super::driver::Driver;
use super::event::{Applied, ApplyItem, Effects, Event, Now, ReplyTo};
use super::payload::PayloadKind;
use crate::ids::{Generation, GroupId, Incarnation, Index, NodeId, Term};
use crate::kv::Command;
use crate::net::message::{Ask, Outcome, Refusal, Unit, UnitId, Work};
use crate::raft::{self, Entry, EntryKind, Message, MessageBody, Raft, Restored};
use crate::time::{MonoMillis, UnixMillis};
use bytes::Bytes;

const GROUP: GroupId = GroupId(1);
const LEADER: NodeId = NodeId(1);
const ME: NodeId = NodeId(2);
const LIFE: Generation = Generation(1);
const ELSEWHERE: Outcome = Outcome::NotDone(Refusal::NotLeader(Some(LEADER)));

struct Bench {
    driver: Driver,
    now: u64,
    /// The leader's commit index.
    commit: Index,
    outcomes: Vec<Outcome>,
    /// Reads that went to the state machine.
    read: usize,
}

impl Bench {
    fn new() -> Self {
        let mut config = raft::Config::new(ME, 7);
        config.observer = true;
        let raft = Raft::new(config, Restored::newborn([LEADER])).unwrap();
        let applied = Applied::through(LIFE, Index(0));
        let driver = Driver::new(GROUP, ME, LIFE, PayloadKind::Keys, raft, applied, &[]);
        Self { driver, now: 0, commit: Index(0), outcomes: Vec::new(), read: 0 }
    }

    fn handle(&mut self, event: Event) {
        let now = Now { mono: MonoMillis(self.now), median: Some(UnixMillis(self.now)) };
        let mut effects = Effects::default();
        self.driver.handle(event, now, &mut effects);
        self.outcomes.extend(effects.answers.into_iter().map(|(_, answer)| answer.outcome));
        let is_read = |item: &&ApplyItem| matches!(item, ApplyItem::Reads { .. });
        self.read += effects.apply.iter().filter(is_read).count();
        for write in effects.log {
            self.handle(Event::Persisted(LIFE, write.number));
        }
        for message in effects.messages {
            if let MessageBody::ReadIndex { id } = message.body {
                self.hear(MessageBody::ReadIndexResponse { id, index: Some(self.commit) });
            }
        }
    }

    fn hear(&mut self, body: MessageBody) {
        let message = Message { from: LEADER, to: ME, term: Term(1), body };
        self.handle(Event::Peer(Incarnation(1), vec![message]));
    }

    /// The leader's newest entry comes, and is applied.
    fn catch_up(&mut self) {
        self.append();
        self.apply();
    }

    fn apply(&mut self) {
        self.handle(Event::Applied(Applied::through(LIFE, self.commit)));
    }

    fn append(&mut self) {
        let (commit, prev_index) = (self.commit, Index(self.commit.0 - 1));
        let entry =
            Entry { index: commit, term: Term(1), kind: EntryKind::Normal, data: Bytes::new() };
        let (prev_term, entries) = (Term(prev_index.0.min(1)), vec![entry]);
        self.hear(MessageBody::Append { prev_index, prev_term, entries, commit });
    }

    /// Heartbeats come for so many ticks, but no entries.
    fn wait(&mut self, ticks: u32) {
        for _ in 0..ticks {
            self.now += 50;
            self.hear(MessageBody::Heartbeat { commit: Index(0), round: 0 });
            self.handle(Event::Tick);
        }
    }

    fn get(&mut self) {
        let ask = Ask { command: Command::Get { key: "k".into() }, session: None };
        let unit = Unit { id: UnitId(self.now), group: GROUP, work: Work::Keys(vec![ask]) };
        self.handle(Event::Units(ReplyTo::Worker(0), vec![unit]));
    }
}

#[test]
fn one_that_lags_sends_readers_to_the_leader_until_it_has_caught_up() {
    let mut bench = Bench::new();
    // Always a little behind.
    for index in 1..=10 {
        bench.commit = Index(index);
        bench.wait(1);
        bench.get();
        bench.wait(3);
        bench.catch_up();
    }
    assert_eq!((bench.read, bench.outcomes.len()), (10, 0));

    bench.commit = Index(11);
    bench.get();
    bench.wait(8);
    assert_eq!(bench.outcomes, [ELSEWHERE]);
    assert!(!bench.driver.can_observe());
    bench.get();
    assert_eq!(bench.outcomes, [ELSEWHERE, ELSEWHERE]);

    bench.catch_up();
    bench.get();
    assert_eq!((bench.read, bench.outcomes.len()), (11, 2));
}

#[test]
fn so_does_one_that_has_the_entries_and_is_slow_to_apply_them() {
    let mut bench = Bench::new();
    bench.commit = Index(1);
    bench.append();
    bench.wait(8);
    bench.get();
    assert_eq!((bench.read, &bench.outcomes[..]), (0, &[ELSEWHERE][..]));

    bench.apply();
    bench.get();
    assert_eq!((bench.read, bench.outcomes.len()), (1, 1));
}
