//! The driver of one of three replicas, of which one other answers everything.

mod backlog;
mod log;
mod members;
mod reads;
mod snapshots;

use super::driver::Driver;
use super::event::{Applied, ApplyItem, Effects, Event, Fullness, Leaver, Now, Proposed, ReplyTo};
use super::payload::PayloadKind;
use crate::codec::{decode, encode};
use crate::ids::{Bucket, Generation, GroupId, Incarnation, Index, NodeId};
use crate::kv::functions::FunctionCommand;
use crate::kv::migration::{Handoff, MoveId, MoveRecord};
use crate::kv::{Command, Condition, Expiry, NO_ROOM_LEVEL, ScriptCommand};
use crate::limits;
use crate::net::message::{Answer, Ask, Outcome, Refusal, Unit, UnitId, Work};
use crate::raft::{self, Membership, Message, MessageBody, Raft, Restored, Role, SnapshotMeta};
use crate::shard::SETTINGS_LEVEL;
use crate::store::wal::LogOp;
use crate::time::{MonoMillis, UnixMillis};
use bytes::Bytes;

const GROUP: GroupId = GroupId(1);
const ME: NodeId = NodeId(1);
const FRIEND: NodeId = NodeId(2);
const LIFE: Generation = Generation(1);

struct Bench {
    driver: Driver,
    now: u64,
    /// Whether the friend answers.
    friend: bool,
    outcomes: Vec<(u64, Outcome)>,
    compacted: Option<Index>,
    cut: Option<SnapshotMeta>,
    memberships: Vec<Membership>,
    changes: Vec<Proposed>,
    /// Until when the reads handed over may be answered.
    reads: Vec<Option<MonoMillis>>,
    /// Whether reads are of the key that is due.
    are_due: bool,
    farewells: Vec<Leaver>,
    /// The disk by which the friend speaks.
    disk: Incarnation,
    applied: Index,
    /// After so many more entries nothing is left of deleted collections.
    litter: u64,
    /// Whether the state machine takes its time.
    is_slow: bool,
    /// Whether the voters' clocks are known.
    has_clocks: bool,
    /// The indexes that peers were told for their reads.
    told: Vec<Index>,
}

impl Bench {
    /// A leader.
    fn new() -> Self {
        Self::with(None, Membership::of_voters([ME, FRIEND, NodeId(3)]))
    }

    /// A leader of these.
    fn among(membership: Membership) -> Self {
        Self::with(None, membership)
    }

    fn with(lease: Option<raft::Lease>, membership: Membership) -> Self {
        Self::configured(membership, |config| config.lease = lease)
    }

    fn configured(membership: Membership, change: impl FnOnce(&mut raft::Config)) -> Self {
        let mut config = raft::Config::new(ME, 7);
        config.eager_commit = false;
        change(&mut config);
        let restored = Restored { membership, ..Restored::newborn([]) };
        let raft = Raft::new(config, restored).unwrap();
        let applied = Applied::through(LIFE, Index(0));
        let driver = Driver::new(GROUP, ME, LIFE, PayloadKind::Keys, raft, applied, &[]);
        let mut bench = Self {
            driver,
            now: 0,
            friend: true,
            outcomes: Vec::new(),
            compacted: None,
            cut: None,
            memberships: Vec::new(),
            changes: Vec::new(),
            farewells: Vec::new(),
            disk: Incarnation(2),
            reads: Vec::new(),
            are_due: true,
            applied: Index(0),
            litter: 0,
            is_slow: false,
            has_clocks: true,
            told: Vec::new(),
        };
        while bench.driver.status().role != Role::Leader {
            assert!(bench.now < 1_000, "nobody leads");
            bench.handle(Event::Tick);
        }
        bench
    }

    /// The disk, the state machine and the friend answer at once.
    fn handle(&mut self, event: Event) {
        let mut events = vec![event];
        while let Some(event) = events.pop() {
            self.now += 1;
            let median = self.has_clocks.then_some(UnixMillis(self.now));
            let now = Now { mono: MonoMillis(self.now), median };
            let mut effects = Effects::default();
            self.driver.handle(event, now, &mut effects);
            let answers = effects.answers.into_iter();
            self.outcomes.extend(answers.map(|(_, answer)| (answer.unit.0, answer.outcome)));
            self.memberships.extend(effects.membership);
            self.changes.extend(effects.changes);
            self.farewells.extend(effects.farewells);
            for write in effects.log {
                if let Some(LogOp::Compacted(meta)) = &write.op {
                    self.compacted = Some(meta.index);
                    self.cut = Some(meta.clone());
                }
                events.push(Event::Persisted(LIFE, write.number));
            }
            self.told.extend(effects.messages.iter().filter_map(|message| match message.body {
                MessageBody::ReadIndexResponse { index, .. } => index,
                _ => None,
            }));
            let to_friend = effects.messages.into_iter().filter(|message| message.to == FRIEND);
            let friend = self.friend;
            let replies: Vec<_> = to_friend.filter(|_| friend).filter_map(answer).collect();
            if !replies.is_empty() {
                events.push(Event::Peer(self.disk, replies));
            }
            for item in effects.apply {
                if let ApplyItem::Reads { until, reads, .. } = item {
                    if self.are_due && reads.iter().any(|read| read.unless_due.is_some()) {
                        events.push(Event::Overdue(reads));
                    } else {
                        self.reads.push(until);
                    }
                } else if let ApplyItem::Entries(entries) = item {
                    self.applied = entries.last().unwrap().0.index;
                    self.litter = self.litter.saturating_sub(1);
                    let applied = Applied::through(LIFE, self.applied);
                    let applied = Applied { has_litter: self.litter > 0, ..applied };
                    events.extend((!self.is_slow).then_some(Event::Applied(applied)));
                }
            }
        }
    }

    /// A key's time comes, and nothing has happened since.
    fn let_a_key_come_due(&mut self) {
        let next_due = Some(UnixMillis(self.now + 10));
        self.handle(Event::Applied(Applied { next_due, ..Applied::through(LIFE, self.applied) }));
        self.now += 20;
    }

    fn send(&mut self, unit: u64, command: Command) {
        let work = Work::Keys(vec![Ask { command, session: None }]);
        let unit = Unit { id: UnitId(unit), group: GROUP, work };
        self.handle(Event::Units(ReplyTo::Worker(0), vec![unit]));
    }
}

/// What the friend says to that.
fn answer(message: Message) -> Option<Message> {
    let body = match message.body {
        MessageBody::PreVote { .. } => MessageBody::PreVoteResponse { granted: true },
        MessageBody::Vote { .. } => MessageBody::VoteResponse { granted: true },
        MessageBody::Heartbeat { round, .. } => {
            MessageBody::HeartbeatResponse { round, bound: true }
        }
        MessageBody::Append { prev_index, entries, .. } => {
            let index = Index(prev_index.0 + entries.len() as u64);
            MessageBody::AppendResponse { index, reject: None }
        }
        _ => return None,
    };
    Some(Message { from: FRIEND, to: ME, term: message.term, body })
}

fn get() -> Command {
    Command::Get { key: Bytes::from_static(b"k") }
}

fn set(value_bytes: usize) -> Command {
    Command::Set {
        key: Bytes::from_static(b"k"),
        value: Bytes::from(vec![b'v'; value_bytes]),
        condition: Condition::Always,
        expiry: Expiry::Clear,
        get: false,
    }
}

#[test]
fn a_unit_that_fits_no_entry_is_refused() {
    let mut bench = Bench::new();
    bench.send(1, set(limits::ENTRY_BYTES_MAX - 64));
    assert_eq!(bench.outcomes, [(1, Outcome::NotDone(Refusal::TooLarge))]);
    let before = bench.applied;
    bench.send(2, set(limits::VALUE_BYTES_MAX));
    assert_eq!((bench.outcomes.len(), bench.applied), (1, before.next()));
}

#[test]
fn so_is_one_that_is_larger_than_it_seems() {
    // One function with one long flag, which no library can register.
    let flag = "f".repeat(limits::ENTRY_BYTES_MAX);
    let libraries = (1_u64, vec![("l", ("", vec![("f", ("f", None::<&str>, vec![flag]))]))]);
    let adopt = FunctionCommand::Adopt(Bucket(0), decode(&encode(&libraries)).unwrap());
    let mut bench = Bench::new();
    bench.driver.set_level(SETTINGS_LEVEL);
    bench.send(1, adopt.into());
    assert_eq!(bench.outcomes, [(1, Outcome::NotDone(Refusal::TooLarge))]);
}

#[test]
fn a_driver_that_is_given_up_leaves_no_unit_without_a_word() {
    let mut bench = Bench::new();
    bench.friend = false;
    bench.send(1, set(1));
    bench.send(2, get());
    assert_eq!(bench.outcomes, [], "nobody confirms anything");
    let mut answers: Vec<(ReplyTo, Answer)> = Vec::new();
    bench.driver.abandon(&mut answers);
    let mut outcomes: Vec<_> =
        answers.into_iter().map(|(_, answer)| (answer.unit.0, answer.outcome)).collect();
    outcomes.sort_by_key(|one| one.0);
    let not_done = Outcome::NotDone(Refusal::NoReplica);
    assert_eq!(outcomes, [(1, Outcome::Unknown), (2, not_done)]);
}

#[test]
fn a_silent_replica_is_not_offered_the_lead() {
    let mut bench = Bench::new();
    bench.handle(Event::Transfer(NodeId(3)));
    assert_eq!(bench.driver.status().transfer, None, "proposals would wait for nothing");
    bench.send(1, set(1));
    assert_eq!(bench.applied, bench.driver.status().last);
    bench.handle(Event::Transfer(FRIEND));
    assert_eq!(bench.driver.status().transfer, Some(FRIEND));
}

#[test]
fn units_wait_for_a_commit_while_two_entries_are_not_committed() {
    let mut bench = Bench::new();
    let before = bench.driver.status().last;
    bench.friend = false;
    for unit in 0..40 {
        bench.send(unit, set(1));
    }
    assert_eq!(bench.driver.status().last.0, before.0 + 2);
    for unit in 40..80 {
        bench.send(unit, set(1));
    }
    assert_eq!(bench.driver.status().last.0, before.0 + 3, "enough for a full entry");
    bench.friend = true;
    for _ in 0..20 {
        bench.handle(Event::Tick);
    }
    assert_eq!(bench.applied.0, before.0 + 4);
}

#[test]
fn a_step_that_clients_wait_for_does_not_wait_for_a_commit() {
    let mut bench = Bench::new();
    let before = bench.driver.status().last;
    bench.friend = false;
    for unit in 0..10 {
        bench.send(unit, set(1));
    }
    let id = MoveId { source: GroupId(2), number: 1 };
    let steps = |step| Unit { id: UnitId(50), group: GROUP, work: Work::Steps(vec![step]) };
    let send = |bench: &mut Bench, unit| {
        bench.handle(Event::Units(ReplyTo::Worker(0), vec![unit]));
        bench.driver.status().last.0 - before.0
    };
    assert_eq!(send(&mut bench, steps(MoveRecord::Close { id })), 2, "nobody waits for it");
    let handoff = Handoff { index: Index(1), time: UnixMillis(1) };
    assert_eq!(send(&mut bench, steps(MoveRecord::Accept { id, handoff })), 3, "with all before");
    bench.send(60, set(1));
    assert_eq!(bench.driver.status().last.0 - before.0, 3, "others wait as before");
}

#[test]
fn what_is_left_of_collections_goes_at_a_pace_unless_that_takes_too_long() {
    let entries_in_a_second = |bench: &mut Bench| {
        let (begun, before) = (bench.now, bench.applied);
        while bench.now < begun + 1_000 {
            bench.handle(Event::Tick);
        }
        bench.applied.0 - before.0
    };
    let mut bench = Bench::new();
    bench.litter = 1_000;
    bench.send(1, set(1));
    let paced = entries_in_a_second(&mut bench);
    assert!((20..=26).contains(&paced), "{paced} entries");
    bench.now += 120_000;
    entries_in_a_second(&mut bench);
    assert_eq!(bench.litter, 0);
}

#[test]
fn on_a_full_disk_scripts_run_while_all_replicas_can_be_told_and_some_room_is_left() {
    let script = |bytes| Command::Script(ScriptCommand::Load(Bytes::from(vec![b' '; bytes])));
    for (level, fullness, command, is_taken) in [
        (NO_ROOM_LEVEL, Fullness::Low, script(1), true),
        (NO_ROOM_LEVEL, Fullness::Low, set(1), false),
        (NO_ROOM_LEVEL, Fullness::Low, script(100_000), false),
        (NO_ROOM_LEVEL, Fullness::Scant, script(1), false),
        (NO_ROOM_LEVEL - 1, Fullness::Low, script(1), false),
    ] {
        let mut bench = Bench::new();
        bench.driver.set_level(level);
        bench.handle(Event::Disk(fullness));
        bench.send(1, command);
        assert_eq!(bench.outcomes.contains(&(1, Outcome::NotDone(Refusal::DiskLow))), !is_taken);
    }
}

#[test]
fn no_command_gets_into_an_entry_of_a_level_that_does_not_know_it() {
    for (level, is_taken) in [(3, false), (4, true)] {
        let mut bench = Bench::new();
        bench.driver.set_level(level);
        let before = bench.driver.status().last;
        bench.send(1, Command::Script(ScriptCommand::Load(Bytes::new())));
        assert_eq!(bench.driver.status().last > before, is_taken);
    }
}

#[test]
fn on_a_full_disk_little_is_on_its_way_at_a_time() {
    let mut bench = Bench::new();
    bench.handle(Event::Disk(Fullness::Low));
    bench.friend = false;
    let before = bench.driver.status().last;
    let del = Command::Del { keys: vec![Bytes::from(vec![b'k'; 25_000])] };
    (1..=5).for_each(|unit| bench.send(unit, del.clone()));
    assert_eq!(bench.driver.status().last, before.next());
    bench.friend = true;
    (0..limits::ELECTION_TICKS).for_each(|_| bench.handle(Event::Tick));
    assert_eq!(bench.applied.0, before.0 + 3, "two of them fit an entry");
}
