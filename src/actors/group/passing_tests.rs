//! Three drivers between which the lead goes to and fro while clients ask.

use super::driver::Driver;
use super::event::{Applied, ApplyItem, Effects, Event, Now, ReplyTo};
use super::payload::PayloadKind;
use crate::ids::{Era, Generation, GroupId, Incarnation, Index, NodeId};
use crate::kv::Command;
use crate::net::message::{Ask, Outcome, Refusal, Unit, UnitId, Witness, Work};
use crate::raft::{Config, Message, MessageBody, Raft, Restored, Role};
use crate::time::{MonoMillis, UnixMillis};
use bytes::Bytes;
use std::collections::VecDeque;

const GROUP: GroupId = GroupId(1);
const LIFE: Generation = Generation(1);
const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);
const THREE: NodeId = NodeId(3);

struct Trio {
    drivers: Vec<Driver>,
    now: u64,
    events: VecDeque<(NodeId, Event)>,
    /// What becomes of units; `None` is done.
    outcomes: Vec<(u64, Option<Outcome>)>,
    /// Messages that are lost.
    lost: fn(&Message) -> bool,
}

impl Trio {
    /// Led by the first.
    fn new() -> Self {
        Self::with_thrift(0)
    }

    fn with_thrift(millis: u64) -> Self {
        let driver = |node| {
            let mut config = Config::new(node, u64::from(node.0));
            config.eager_commit = false;
            let raft = Raft::new(config, Restored::newborn([ONE, TWO, THREE])).unwrap();
            let applied = Applied::through(LIFE, Index(0));
            let mut driver = Driver::new(GROUP, node, LIFE, PayloadKind::Keys, raft, applied, &[]);
            driver.set_thrift(millis);
            driver
        };
        let mut trio = Self {
            drivers: [ONE, TWO, THREE].map(driver).into(),
            now: 0,
            events: VecDeque::new(),
            outcomes: Vec::new(),
            lost: |_| false,
        };
        while trio.leader() != Some(ONE) {
            assert!(trio.now < 100_000, "nobody leads");
            // The others do not become impatient.
            trio.events.push_back((ONE, Event::Tick));
            trio.settle();
        }
        trio
    }

    fn leader(&self) -> Option<NodeId> {
        let mut leaders = self.drivers.iter().filter(|one| one.status().role == Role::Leader);
        leaders.next().map(|one| one.status().id)
    }

    /// The next event, and what it leads to. Disks and state machines answer at once.
    fn step(&mut self) -> bool {
        let Some((node, event)) = self.events.pop_front() else { return false };
        self.now += 1;
        let now = Now { mono: MonoMillis(self.now), median: Some(UnixMillis(self.now)) };
        let mut effects = Effects::default();
        self.drivers[node.0 as usize - 1].handle(event, now, &mut effects);
        for (_, answer) in effects.answers {
            self.outcomes.push((answer.unit.0, Some(answer.outcome)));
        }
        for write in effects.log {
            self.events.push_back((node, Event::Persisted(LIFE, write.number)));
        }
        for message in effects.messages.into_iter().filter(|message| !(self.lost)(message)) {
            let from = Incarnation(u64::from(message.from.0));
            self.events.push_back((message.to, Event::Peer(from, vec![message])));
        }
        for item in effects.apply {
            match item {
                ApplyItem::Entries(entries) => {
                    let applied = Applied::through(LIFE, entries.last().unwrap().0.index);
                    self.events.push_back((node, Event::Applied(applied)));
                    let routes = entries.into_iter().flat_map(|(_, routes)| routes);
                    self.outcomes.extend(routes.map(|route| (route.unit.0, None)));
                }
                ApplyItem::Reads { reads, .. } => {
                    self.outcomes.extend(reads.iter().map(|read| (read.unit.0, None)));
                }
                ApplyItem::Arrived(..)
                | ApplyItem::Ahead(_)
                | ApplyItem::LeadBegan(_)
                | ApplyItem::LeadEnded => {}
            }
        }
        true
    }

    fn settle(&mut self) {
        while self.step() {}
    }

    fn ask(&mut self, node: NodeId, unit: u64, command: Command) {
        let work = Work::Keys(vec![Ask { command, session: None }]);
        let units = vec![Unit { id: UnitId(unit), group: GROUP, work }];
        self.events.push_back((node, Event::Units(ReplyTo::Worker(0), units)));
    }

    fn outcome(&self, unit: u64) -> Option<&Option<Outcome>> {
        self.outcomes.iter().find(|one| one.0 == unit).map(|one| &one.1)
    }
}

fn get() -> Command {
    Command::Get { key: Bytes::from_static(b"k") }
}

fn append() -> Command {
    Command::Append { key: Bytes::from_static(b"k"), value: Bytes::from_static(b"v") }
}

#[test]
fn whoever_asks_while_the_lead_goes_is_served_or_told_where() {
    for moment in 0..60 {
        let mut trio = Trio::new();
        trio.ask(ONE, 1, append());
        trio.ask(ONE, 2, get());
        trio.events.push_back((ONE, Event::Transfer(TWO)));
        for _ in 0..moment {
            trio.step();
        }
        let before = std::mem::take(&mut trio.events);
        for (unit, node) in [(10, ONE), (20, TWO), (30, THREE)] {
            trio.ask(node, unit, append());
            trio.ask(node, unit + 1, get());
        }
        trio.events.extend(before);
        trio.settle();
        assert_eq!(trio.leader(), Some(TWO), "moment {moment}");
        assert_eq!(trio.drivers[1].lead_given_by(), Some(ONE));
        for unit in [1, 2] {
            assert_eq!(trio.outcome(unit), Some(&None), "unit {unit} was begun: {moment}");
        }
        for unit in [10, 11, 20, 21] {
            match trio.outcome(unit) {
                Some(None | Some(Outcome::NotDone(Refusal::NotLeader(Some(_))))) => {}
                other => panic!("unit {unit} at moment {moment}: {other:?}"),
            }
        }
        assert!(trio.outcome(30).is_some() && trio.outcome(31).is_some());
    }
}

/// Longer than a story lasts, in which each step takes a millisecond.
const PAUSE: u64 = 100_000;

/// The third lacks a hundred entries, which are kept back from it.
fn thrifty() -> Trio {
    let mut trio = Trio::with_thrift(PAUSE);
    for unit in 0..100 {
        trio.ask(ONE, unit, append());
        trio.settle();
    }
    assert!(trio.drivers[2].status().last < Index(5));
    trio
}

#[test]
fn the_lead_goes_to_a_voter_from_which_entries_are_kept_back() {
    // Also when its pause is over, and the alarm has not come yet.
    for later in [0, PAUSE] {
        let mut trio = thrifty();
        trio.now += later;
        trio.events.push_back((ONE, Event::Transfer(THREE)));
        trio.settle();
        assert_eq!(trio.leader(), Some(THREE));
    }
}

#[test]
fn nothing_is_kept_back_while_many_units_are_under_way() {
    let mut trio = thrifty();
    (100..200).for_each(|unit| trio.ask(ONE, unit, append()));
    trio.settle();
    assert!(trio.drivers[2].status().last > Index(100));
}

#[test]
fn an_offer_that_is_lost_holds_nobody_up_for_long() {
    let mut trio = Trio::new();
    trio.lost = |message| message.body == MessageBody::TimeoutNow;
    trio.events.push_back((ONE, Event::Transfer(TWO)));
    trio.ask(ONE, 1, append());
    trio.settle();
    assert_eq!(trio.outcome(1), None, "it waits");
    trio.now += 200;
    trio.events.push_back((ONE, Event::Tick));
    trio.settle();
    assert_eq!((trio.leader(), trio.outcome(1)), (Some(ONE), Some(&None)));
}

#[test]
fn a_witness_does_not_speak_for_reads_that_the_hand_over_has_held() {
    let mut trio = Trio::new();
    trio.lost = |_| true;
    let term = trio.drivers[1].witness().unwrap();
    trio.events.push_back((ONE, Event::Transfer(TWO)));
    trio.ask(ONE, 1, get());
    trio.settle();
    trio.now += 200;
    let witness = Witness { era: Era::default(), disk: Incarnation(2), term };
    trio.events.push_back((ONE, Event::Witnessed(TWO, witness, Vec::new())));
    trio.settle();
    assert_eq!(trio.outcome(1), None, "it began after the witness had spoken");
    trio.lost = |_| false;
    trio.events.extend((0..8).map(|_| (ONE, Event::Tick)));
    trio.settle();
    assert_eq!(trio.outcome(1), Some(&None));
}

#[test]
fn a_lead_that_is_lost_on_its_way_is_not_waited_for_for_ever() {
    let mut trio = Trio::new();
    // It asks for votes, and hears nothing.
    trio.lost = |message| matches!(message.body, MessageBody::VoteResponse { .. });
    trio.events.push_back((ONE, Event::Transfer(TWO)));
    trio.settle();
    trio.ask(ONE, 1, append());
    trio.ask(TWO, 2, get());
    trio.settle();
    assert_eq!((trio.leader(), trio.outcome(1), trio.outcome(2)), (None, None, None));
    trio.now += 800;
    trio.events.extend([(ONE, Event::Tick), (TWO, Event::Tick)]);
    trio.settle();
    let refused = Some(Outcome::NotDone(Refusal::NotLeader(None)));
    assert_eq!((trio.outcome(1), trio.outcome(2)), (Some(&refused), Some(&refused)));
}
