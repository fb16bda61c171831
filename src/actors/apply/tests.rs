//! The applier on a store whose reads can be made to fail and whose writes can be held back.

mod expiry;
mod publishing;
mod turns;
mod views;
mod waits;

use super::{
    Applier, ApplyCommand, ApplySink, Birth, Failure, Holdings, Live, OnView, Opened, Publication,
    Source, Stats,
};
use crate::actors::group::event::{Applied, ApplyItem, Call, ConfirmedRead, ReplyTo, Route};
use crate::ids::{Bucket, Epoch, Generation, GroupId, Index, NodeId, Term};
use crate::kv::{Command as Keys, EntryBuilder, Genesis, Reply, Words};
use crate::net::message::{Answer, Ask, Outcome, Refusal, UnitId, Wanted, Work};
use crate::raft::{ChangeKind, Entry, EntryKind, Membership, MembershipChange, SnapshotMeta};
use crate::rows::{RowGeneration, generation_prefix, meta_key};
use crate::shard::{Actual, BucketRange, Owner, Table, local_plan};
use crate::store::state::{
    BatchNumber, Command, Flaky, ModelStore, Overlay, StateStore, StateView,
};
use crate::time::{MonoMillis, UnixMillis};
use bytes::Bytes;
use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, mpsc};

const ONE: GroupId = GroupId(1);
const TWO: GroupId = GroupId(2);
const LIFE: Generation = Generation(1);

#[derive(Default)]
struct Heard {
    clock: MonoMillis,
    answers: Vec<(ReplyTo, Answer)>,
    overdue: Vec<u64>,
    applied: Vec<(GroupId, Index)>,
    failed: Vec<(GroupId, Failure)>,
    commands: VecDeque<Command>,
    publications: Vec<Publication>,
    slowed_millis: u64,
    views: Vec<(Source, Box<dyn StateView>)>,
}

#[derive(Clone, Default)]
struct Ear(Arc<Mutex<Heard>>);

impl ApplySink for Ear {
    fn clock(&mut self) -> MonoMillis {
        self.0.lock().unwrap().clock
    }

    fn answers(&mut self, mut answers: Vec<(ReplyTo, Answer)>) {
        self.0.lock().unwrap().answers.append(&mut answers);
    }

    fn publish(&mut self, _: GroupId, _: i64, publication: Publication) {
        self.0.lock().unwrap().publications.push(publication);
    }

    fn called(&mut self, _: GroupId, _: Vec<Call>) {}

    fn overdue(&mut self, _: GroupId, reads: Vec<ConfirmedRead>) {
        self.0.lock().unwrap().overdue.extend(reads.iter().map(|read| read.unit.0));
    }

    fn applied(&mut self, group: GroupId, applied: Applied, _: Stats) {
        self.0.lock().unwrap().applied.push((group, applied.index));
    }

    fn table(&mut self, _: &Arc<Table>) {}

    fn persisted(&mut self, _: Vec<(GroupId, Index)>) {}

    fn failed(&mut self, group: GroupId, _: Generation, why: Failure) {
        self.0.lock().unwrap().failed.push((group, why));
    }

    fn submit(&mut self, command: Command) {
        self.0.lock().unwrap().commands.push_back(command);
    }

    fn pump(&mut self) {}

    fn piece(&mut self, _: (ReplyTo, UnitId), source: Source, _: Wanted) -> Option<OnView> {
        let heard = self.0.clone();
        Some(Box::new(move |view| heard.lock().unwrap().views.push((source, view))))
    }

    fn slowed(&mut self, millis: u64) {
        self.0.lock().unwrap().slowed_millis += millis;
    }

    fn worked(&mut self, _: u64, _: u64, _: usize) {}
}

struct Bench {
    store: Arc<Flaky>,
    ear: Ear,
    live: Arc<Live>,
    applier: Applier<Ear>,
    now: u64,
}

impl Bench {
    fn on(store: Arc<Flaky>) -> Self {
        let ear = Ear::default();
        let overlay = Overlay::new(store.clone());
        let live = Arc::new(Live::default());
        let applier = Applier::new(overlay, live.clone(), ear.clone());
        Self { store, ear, live, applier, now: 0 }
    }

    fn turn(&mut self, commands: Vec<ApplyCommand>) {
        self.now += 1;
        self.applier.turn(commands, MonoMillis(self.now));
    }

    fn open(&mut self, group: GroupId) -> Result<Opened, String> {
        let (send, receive) = mpsc::channel();
        let reply = Box::new(move |opened| send.send(opened).unwrap());
        let genesis = Genesis::of_everything();
        let birth = Birth::Keys(Box::new(genesis));
        let founders = Membership::of_voters([NodeId(1)]);
        self.turn(vec![ApplyCommand::Open { group, generation: LIFE, birth, founders, reply }]);
        receive.try_recv().unwrap()
    }

    fn work(&mut self, group: GroupId, items: Vec<ApplyItem>) {
        self.turn(vec![ApplyCommand::Work { group, generation: LIFE, items }]);
    }

    /// The state thread does one thing of what it was told; whether there was any.
    fn store_one(&mut self) -> bool {
        let command = self.ear.0.lock().unwrap().commands.pop_front();
        match command {
            Some(Command::Write(frozen)) => {
                self.store.write(&[frozen.batch]).unwrap();
                self.turn(vec![ApplyCommand::Written(BatchNumber(frozen.number.0))]);
            }
            Some(Command::Bulk { batch, done }) => {
                self.store.write(&[batch]).unwrap();
                done();
            }
            Some(Command::View { reply }) => reply(self.store.view()),
            Some(_) => {}
            None => return false,
        }
        true
    }

    /// Time passes and everything reaches the store.
    fn settle(&mut self) {
        self.now += 1_000;
        self.turn(Vec::new());
        while self.store_one() {}
    }

    fn outcomes(&self) -> Vec<(u64, Outcome)> {
        let answers = std::mem::take(&mut self.ear.0.lock().unwrap().answers);
        answers.into_iter().map(|(_, answer)| (answer.unit.0, answer.outcome)).collect()
    }
}

fn set(index: u64, value: &str) -> (Entry, Vec<Route>) {
    let command = Keys::SetRange {
        key: Bytes::from_static(b"k"),
        offset: 0,
        value: Bytes::copy_from_slice(value.as_bytes()),
    };
    entry(index, &[command])
}

/// An entry whose unit is called like its index.
fn entry(index: u64, commands: &[Keys]) -> (Entry, Vec<Route>) {
    let mut builder = EntryBuilder::new(UnixMillis(1));
    commands.iter().for_each(|command| builder.push(command, None));
    let (kind, data) = (EntryKind::Normal, builder.finish());
    let entry = Entry { index: Index(index), term: Term(1), kind, data };
    let route = Route { to: ReplyTo::Worker(0), unit: UnitId(index), replies: commands.len() };
    (entry, vec![route])
}

fn read(unit: u64, key: &str) -> ConfirmedRead {
    let command = Keys::Get { key: Bytes::copy_from_slice(key.as_bytes()) };
    let work = Work::Keys(vec![Ask { command, session: None }]);
    ConfirmedRead::new(ReplyTo::Worker(0), UnitId(unit), work)
}

fn not_done() -> Outcome {
    Outcome::NotDone(Refusal::NoReplica)
}

#[test]
fn a_state_that_cannot_be_read_is_not_overwritten() {
    let store = Arc::new(Flaky::default());
    let mut bench = Bench::on(store.clone());
    bench.open(ONE).unwrap();
    bench.work(ONE, vec![ApplyItem::Entries(vec![set(1, "a"), set(2, "b")])]);
    bench.settle();

    let mut bench = Bench::on(store.clone());
    store.broken.store(true, Relaxed);
    assert!(bench.open(ONE).unwrap_err().contains("bad sector"));
    store.broken.store(false, Relaxed);
    bench.settle();
    let opened = Bench::on(store.clone()).open(ONE).unwrap();
    assert_eq!(opened.applied.index, Index(2), "of another process");
    assert_eq!(bench.open(ONE).unwrap().applied.index, Index(2), "and of the same one");
}

/// A learner comes, and something that cannot be made has no effect.
fn changes(first: u64) -> Vec<(Entry, Vec<Route>)> {
    [MembershipChange::one(ChangeKind::Learner, NodeId(2)), MembershipChange::leave()]
        .into_iter()
        .zip(first..)
        .map(|(change, index)| {
            let (kind, data) = (EntryKind::Membership, change.encode());
            (Entry { index: Index(index), term: Term(1), kind, data }, Vec::new())
        })
        .collect()
}

#[test]
fn the_membership_belongs_to_the_state() {
    let store = Arc::new(Flaky::default());
    let mut bench = Bench::on(store.clone());
    let born = bench.open(ONE).unwrap().membership;
    assert_eq!(born, Membership::of_voters([NodeId(1)]));
    bench.work(ONE, vec![ApplyItem::Entries([vec![set(1, "a")], changes(2)].concat())]);
    let changed = Membership { learners: vec![NodeId(2)], ..born.clone() };
    assert_eq!(bench.open(ONE).unwrap().membership, changed);
    let opened = Bench::on(store.clone()).open(ONE).unwrap();
    assert_eq!((opened.applied.index, opened.membership), (Index(0), born), "nothing was stored");

    bench.settle();
    let opened = Bench::on(store).open(ONE).unwrap();
    assert_eq!((opened.applied.index, opened.membership), (Index(3), changed));
}

#[test]
fn a_state_that_fails_forgets_the_membership_with_the_rest() {
    let store = Arc::new(Flaky::default());
    let mut bench = Bench::on(store.clone());
    let born = bench.open(ONE).unwrap().membership;
    bench.settle();
    bench.work(ONE, vec![ApplyItem::Entries(changes(1))]);
    store.broken.store(true, Relaxed);
    bench.work(ONE, vec![ApplyItem::Entries(vec![set(3, "a")])]);
    store.broken.store(false, Relaxed);
    let opened = bench.open(ONE).unwrap();
    assert_eq!((opened.applied.index, opened.membership), (Index(0), born));
}

#[test]
fn a_node_of_a_tree_that_cannot_be_read_fails_its_own_group_alone() {
    let words = |index, line: &str| {
        vec![ApplyItem::Entries(vec![entry(index, &[Keys::Words(Words::of_line(line))])])]
    };
    let store = Arc::new(Flaky::default());
    let mut bench = Bench::on(store.clone());
    bench.open(ONE).unwrap();
    bench.work(ONE, words(1, &format!("RPUSH l{}", " element".repeat(20_000))));
    bench.settle();
    let mut bench = Bench::on(store.clone());
    [ONE, TWO].into_iter().for_each(|group| drop(bench.open(group).unwrap()));
    bench.work(ONE, words(2, "RPUSH l last"));
    store.broken.store(true, Relaxed);
    bench.work(ONE, words(3, "LSET l 10000 x"));
    store.broken.store(false, Relaxed);
    bench.work(TWO, vec![ApplyItem::Entries(vec![set(1, "a")])]);
    let failed = &bench.ear.0.lock().unwrap().failed;
    assert!(
        matches!(&failed[..], [(ONE, why)] if why.to_string().contains("bad sector")),
        "{failed:?}"
    );
}

/// An entry that gives so many keys this value, of a kilobyte.
fn fill(index: u64, keys: usize, value: u8) -> Vec<ApplyItem> {
    let pairs = (0..keys).map(|key| (key.to_string().into(), vec![value; 1_000].into())).collect();
    vec![ApplyItem::Entries(vec![entry(index, &[Keys::MSet { pairs }])])]
}

#[test]
fn a_large_freeze_goes_in_steps_and_has_what_came_between_them() {
    let store = Arc::new(Flaky::default());
    let mut bench = Bench::on(store.clone());
    bench.open(ONE).unwrap();
    bench.work(ONE, fill(1, 3_000, 1));
    bench.turn(vec![ApplyCommand::Persist]);
    bench.work(ONE, fill(2, 3_100, 2));
    let mut steps = 0;
    while !bench.store_one() {
        bench.now += bench.applier.wait_millis(MonoMillis(bench.now)).expect("it goes on");
        bench.turn(Vec::new());
        steps += 1;
    }
    assert!(steps > 3 && bench.now < 500, "{steps} steps in {} ms", bench.now);
    assert!(matches!(bench.ear.0.lock().unwrap().commands[0], Command::Persist { .. }));

    let mut bench = Bench::on(store);
    assert_eq!(bench.open(ONE).unwrap().applied.index, Index(2));
    let reads = vec![read(1, "0"), read(2, "2999"), read(3, "3099")];
    bench.work(ONE, vec![ApplyItem::Reads { reads, clock: UnixMillis(1), until: None }]);
    let value = Outcome::Done(vec![Reply::Bulk(vec![2; 1_000].into())]);
    assert_eq!(bench.outcomes(), [1, 2, 3].map(|unit| (unit, value.clone())));
}

#[test]
fn who_wants_a_view_does_not_wait_for_the_steps_of_a_freeze() {
    let mut bench = Bench::on(Arc::default());
    bench.open(ONE).unwrap();
    bench.work(ONE, fill(1, 3_000, 1));
    bench.turn(vec![ApplyCommand::Persist]);
    assert!(bench.ear.0.lock().unwrap().commands.is_empty());
    bench.turn(vec![ApplyCommand::View { group: ONE, reply: Box::new(drop) }]);
    let commands = Vec::from(std::mem::take(&mut bench.ear.0.lock().unwrap().commands));
    let [Command::Write(_), Command::Persist { .. }, Command::View { .. }] = commands[..] else {
        panic!("{commands:?}");
    };
}

#[test]
fn a_life_of_rows_that_was_begun_is_known_after_a_restart() {
    let store = Arc::new(Flaky::default());
    let mut bench = Bench::on(store.clone());
    let opened = bench.open(ONE).unwrap();
    assert_eq!((opened.row_generation, opened.newest_rows), (RowGeneration(1), RowGeneration(1)));
    for life in [4, 9] {
        bench.turn(vec![ApplyCommand::Ingest {
            group: ONE,
            row_generation: RowGeneration(life),
            rows: vec![(Bytes::from_static(b"x"), Bytes::new()); 3],
            done: Box::new(|| {}),
        }]);
    }
    bench.open(TWO).unwrap();
    bench.settle();
    let opened = Bench::on(store).open(ONE).unwrap();
    assert_eq!((opened.row_generation, opened.newest_rows), (RowGeneration(1), RowGeneration(9)));
}

#[test]
fn lives_that_are_abandoned_may_be_dropped_and_are_never_the_state() {
    let mut bench = Bench::on(Arc::new(Flaky::default()));
    bench.open(ONE).unwrap();
    bench.turn(vec![ApplyCommand::Abandon { group: ONE, through: RowGeneration(3) }]);
    let is_dropped = |life| bench.live.forgotten(&meta_key(ONE, RowGeneration(life), b"x"));
    assert_eq!([1, 2, 3, 4].map(is_dropped), [false, true, true, false]);
    assert_eq!(bench.live.so_far().groups, 1, "their space is looked for");
    assert!(refused(&mut bench, LIFE).contains("given up"));
    assert_eq!(bench.open(ONE).unwrap().newest_rows, RowGeneration(3), "though none has a row");
    let (newest_rows, reply) = (RowGeneration(0), Box::new(drop));
    bench.turn(vec![ApplyCommand::Reset { group: ONE, newest_rows, reply }]);
    assert_eq!(bench.open(ONE).unwrap().row_generation, RowGeneration(4));
}

#[test]
fn buckets_are_missed_that_came_or_left_without_the_group_knowing() {
    let mut table = Table::found(&local_plan(3, 2)).unwrap();
    let range = |first, last| BucketRange { first: Bucket(first), last: Bucket(last) };
    let mut give = |range, group, epoch| {
        let actual = Some(Actual { group, epoch: Epoch(epoch) });
        table.owners.set(range, Owner { desired: Some(group), actual });
    };
    give(range(0, 16_383), TWO, 5);
    give(range(0, 9), ONE, 5);
    let missed = |last, epoch| {
        let owned = vec![(range(0, last), Epoch(epoch))];
        Holdings { owned, ..Holdings::default() }.missed(ONE, &table)
    };
    assert_eq!([missed(9, 5), missed(6, 5), missed(11, 4)], [0, 3, 2]);
    assert_eq!(missed(11, 6), 0, "there the table is behind");
}

/// Why the second life of the rows is not installed.
fn refused(bench: &mut Bench, generation: Generation) -> String {
    let (send, receive) = mpsc::channel();
    let meta = SnapshotMeta { index: Index(7), ..SnapshotMeta::default() };
    bench.turn(vec![ApplyCommand::Install {
        group: ONE,
        generation,
        row_generation: RowGeneration(2),
        meta,
        reply: Box::new(move |installed| send.send(installed).unwrap()),
    }]);
    receive.try_recv().unwrap().unwrap_err()
}

#[test]
fn a_snapshot_for_an_earlier_life_of_the_replica_is_refused() {
    let mut bench = Bench::on(Arc::new(Flaky::default()));
    bench.open(ONE).unwrap();
    assert!(refused(&mut bench, Generation(0)).contains("rebuilt"));
    // Of this life, but its rows are not there: they are not made up either.
    assert!(refused(&mut bench, LIFE).contains("should be at"));
    bench.settle();
    let mut found = 0;
    let from = generation_prefix(ONE, RowGeneration(2));
    let to = generation_prefix(ONE, RowGeneration(3));
    bench
        .store
        .range(&from, &to, &mut |_, _| {
            found += 1;
            true
        })
        .unwrap();
    assert_eq!(found, 0);
}

#[test]
fn rows_that_are_forgotten_stay_so_and_the_next_life_begins_with_none() {
    let store = Arc::new(Flaky::default());
    let mut bench = Bench::on(store.clone());
    let reset = |bench: &mut Bench, group, newest: u32| {
        let (send, receive) = mpsc::channel();
        let reply = Box::new(move |done| send.send(done).unwrap());
        let newest_rows = RowGeneration(newest);
        bench.turn(vec![ApplyCommand::Reset { group, newest_rows, reply }]);
        receive
    };
    assert_eq!(reset(&mut bench, TWO, 0).try_recv(), Ok(Ok(())), "there is nothing");
    bench.open(ONE).unwrap();
    bench.work(ONE, vec![ApplyItem::Entries(vec![set(1, "a")])]);
    bench.settle();
    bench.work(ONE, vec![ApplyItem::Entries(vec![set(2, "b")])]);
    let done = reset(&mut bench, ONE, 4);
    assert!(done.try_recv().is_err(), "not before it is synced");
    bench.settle();
    // The bench's state thread does not say that it has persisted.
    bench.turn(vec![ApplyCommand::Persisted(1, Vec::new())]);
    assert_eq!(done.try_recv(), Ok(Ok(())));
    assert_eq!(
        bench.live.so_far().groups,
        1,
        "its space may come back, though it was never published"
    );
    for bench in [&mut bench, &mut Bench::on(store.clone())] {
        let opened = bench.open(ONE).unwrap();
        assert_eq!(opened.applied.index, Index(0));
        assert_eq!(opened.row_generation, RowGeneration(5));
        assert_eq!(opened.membership, Membership::default(), "nobody lets it vote");
    }
}
