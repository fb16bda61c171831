//! Stories of one bucket that moves between two groups.

mod belongings;
mod mishaps;
pub(crate) mod shifting;

use super::{Replica, START, bulk, del, get, pttl, set, set_for, words};
use crate::ids::{Bucket, Epoch, GroupId};
use crate::kv::migration::{
    Handoff, MoveId, MoveRecord, MoveRefusal, MoveReply, Page, Progress, Ranges,
};
use crate::kv::{Command, EntryBuilder, Redirect, Reply, ScanPage};
use crate::limits::BUCKETS;
use crate::shard::{TableStamp, bucket_of};
use crate::time::UnixMillis;

const A: GroupId = GroupId(1);
const B: GroupId = GroupId(2);

/// Two groups, of which the first owns everything at birth.
struct Pair {
    a: Replica,
    b: Replica,
}

impl Pair {
    fn new() -> Self {
        Self { a: Replica::of_group(A, 0..BUCKETS), b: Replica::of_group(B, []) }
    }

    /// The move of these buckets from the first to the second, begun and pulled.
    fn begin(&mut self, ranges: &Ranges) -> MoveId {
        begin(&mut self.a, &mut self.b, ranges)
    }

    fn copy_all(&mut self, id: MoveId) {
        copy_all(&self.a, &mut self.b, id);
    }

    fn finish(&mut self, id: MoveId) {
        finish(&mut self.a, &mut self.b, id);
    }
}

pub(super) fn begin(from: &mut Replica, to: &mut Replica, ranges: &Ranges) -> MoveId {
    let record =
        MoveRecord::BeginMove { ranges: ranges.clone(), to: to.group, table: TableStamp::of(1) };
    let MoveReply::Begun(id, outgoing) = from.step(&record) else { panic!("not begun") };
    assert_eq!(from.machine.moves().leaving(id.number), Some(&*outgoing));
    let (epoch, begun) = (outgoing.epoch, outgoing.begun);
    let pull = MoveRecord::Pull { id, to: to.group, ranges: ranges.clone(), epoch, begun };
    assert_eq!(to.step(&pull), MoveReply::Done);
    id
}

fn progress(to: &Replica, id: MoveId) -> Progress {
    to.machine.moves().coming(id).unwrap().progress.clone()
}

fn page(from: &Replica, to: &Replica, id: MoveId, bytes: usize) -> Page {
    from.machine.page(&from.rows, id, &progress(to, id), bytes).unwrap()
}

fn chunk(to: &Replica, id: MoveId, page: Page) -> MoveRecord {
    let (expects, frozen) = (progress(to, id), page.handoff.is_some());
    MoveRecord::Chunk { id, expects, becomes: page.becomes, frozen, items: page.items }
}

pub(super) fn copy_all(from: &Replica, to: &mut Replica, id: MoveId) -> usize {
    let mut pages = 0;
    loop {
        let page = page(from, to, id, 1_000);
        if page.becomes == progress(to, id) {
            return pages;
        }
        let chunk = chunk(to, id, page);
        assert_eq!(to.step(&chunk), MoveReply::Done);
        pages += 1;
    }
}

pub(super) fn hand_off(from: &mut Replica, to: &Replica, id: MoveId) -> Handoff {
    let record = MoveRecord::Handoff { id, destination: progress(to, id) };
    let MoveReply::HandedOff(handoff, _) = from.step(&record) else { panic!("not handed off") };
    handoff
}

fn finish(from: &mut Replica, to: &mut Replica, id: MoveId) {
    copy_all(from, to, id);
    let handoff = hand_off(from, to, id);
    copy_all(from, to, id);
    assert_eq!(to.step(&MoveRecord::Accept { id, handoff }), MoveReply::Done);
    assert_eq!(from.step(&MoveRecord::Forget { id }), MoveReply::Done);
    assert_eq!(to.step(&MoveRecord::Close { id }), MoveReply::Done);
    assert!(from.machine.moves().is_over(id.number) && to.machine.moves().coming(id).is_none());
}

pub(super) fn bucket_ranges(key: &str) -> Ranges {
    Ranges::of([bucket_of(key.as_bytes())]).unwrap()
}

fn refusal(reply: MoveReply) -> MoveRefusal {
    match reply {
        MoveReply::Refused(refusal) => refusal,
        other => panic!("not refused: {other:?}"),
    }
}

fn moved(key: &str, to: GroupId, epoch: u32) -> Reply {
    Reply::Redirect(Redirect::Moved { bucket: bucket_of(key.as_bytes()), to, epoch: Epoch(epoch) })
}

fn not_yet(key: &str) -> Reply {
    Reply::Redirect(Redirect::NotYet { bucket: bucket_of(key.as_bytes()) })
}

#[test]
fn at_each_step_the_later_epoch_of_a_bucket_has_its_keys() {
    let (mut pair, bucket) = (Pair::new(), bucket_of(b"k"));
    let check = |pair: &Pair, wanted: GroupId| {
        let holder = [&pair.a, &pair.b].into_iter().max_by_key(|it| it.machine.whole_epoch(bucket));
        let Replica { group, machine, rows, .. } = holder.unwrap();
        assert_eq!((*group, machine.save_bucket(rows, bucket, &mut |_| true)), (wanted, Ok(1)));
    };
    pair.a.run(set("k", "1"));
    let id = pair.begin(&bucket_ranges("k"));
    check(&pair, A);
    pair.copy_all(id);
    let handoff = hand_off(&mut pair.a, &pair.b, id);
    pair.copy_all(id);
    check(&pair, A);
    pair.b.step(&MoveRecord::Accept { id, handoff });
    assert!(pair.a.machine.whole_epoch(bucket) < pair.b.machine.whole_epoch(bucket));
    check(&pair, B);
    pair.a.step(&MoveRecord::Forget { id });
    assert_eq!(pair.a.machine.whole_epoch(bucket), None);
}

#[test]
fn nothing_overtakes_a_transaction_that_waits_for_one_of_its_buckets() {
    let mut pair = Pair::new();
    let id = pair.begin(&Ranges::of(["c", "d", "a"].map(|key| bucket_of(key.as_bytes()))).unwrap());
    pair.finish(id);
    pair.begin(&bucket_ranges("b"));
    let both = |keys: [&str; 2]| Command::Together {
        watched: Vec::new(),
        commands: keys.map(|key| set(key, "1")).into(),
    };
    let unit = [both(["a", "b"]), both(["c", "a"]), set("c", "2"), set("d", "2")];
    let mut apply = |level| {
        let mut entry = EntryBuilder::new(UnixMillis(START)).of_level(level);
        unit.iter().for_each(|command| entry.push(command, None));
        pair.b.apply(&entry.finish())
    };
    assert_eq!(apply(12), [not_yet("b"), not_yet("a"), not_yet("c"), Reply::Ok]);
    assert_eq!(apply(11)[2], Reply::Ok);
    assert_eq!(pair.b.run(set("a", "3")), Reply::Ok, "the next entry begins anew");
}

#[test]
fn behind_a_transaction_of_which_one_bucket_is_gone_its_unit_is_sent_back_and_no_other() {
    let mut pair = Pair::new();
    let id = pair.begin(&bucket_ranges("a"));
    pair.finish(id);
    let both = |commands: [Command; 2]| Command::Together {
        watched: Vec::new(),
        commands: commands.into(),
    };
    let unit = [both([set("a", "1"), set("b", "1")]), set("a", "2"), set("b", "2"), set("c", "2")];
    let mut apply = |level| {
        let mut entry = EntryBuilder::new(UnixMillis(START)).of_level(level);
        unit.iter().for_each(|command| entry.push(command, None));
        entry.begin_unit();
        entry.push(&set("b", "3"), None);
        pair.a.apply(&entry.finish())
    };
    let sent_back = [moved("a", B, 2), moved("a", B, 2), not_yet("b"), not_yet("c")];
    assert_eq!(apply(38).split_last(), Some((&Reply::Ok, &sent_back[..])));
    assert_eq!(apply(37)[2..], [Reply::Ok, Reply::Ok, Reply::Ok]);
    let read = |unit: &[Command]| pair.a.machine.read_all(&pair.a.rows, unit, UnixMillis(START));
    assert_eq!(read(&[both([get("a"), get("b")]), get("a"), get("b"), get("c")]), sent_back);
    assert_eq!(read(&[get("a"), get("b")]), [moved("a", B, 2), bulk("3")]);
}

#[test]
fn trees_that_went_while_their_bucket_was_leaving_are_all_removed() {
    let mut pair = Pair::new();
    assert!(bucket_of(b"b") < bucket_of(b"a"));
    for key in ["{b}1", "{b}2", "{a}1"] {
        pair.a.run(words(&format!("RPUSH {key} {}", ["element"; 1_000].join(" "))));
    }
    let id = pair.begin(&bucket_ranges("b"));
    for key in ["{b}1", "{a}1", "{b}2"] {
        pair.a.run(del(key));
        pair.a.tick(1);
    }
    pair.a.step(&MoveRecord::Cancel { id });
    pair.a.tick(1);
    pair.a.check_parts();
}

#[test]
fn what_was_replaced_before_or_during_a_move_is_not_copied() {
    const BYTES: usize = 1_000_000;
    let mut pair = Pair::new();
    let push = words(&format!("RPUSH {{b}}list {}", vec!["e".repeat(1_000); 1_000].join(" ")));
    pair.a.run(push.clone());
    pair.a.run(del("{b}list"));
    let id = pair.begin(&bucket_ranges("b"));
    let copied = |pair: &Pair| pair.b.machine.moves().coming(id).unwrap().bytes as usize;
    pair.copy_all(id);
    assert!(copied(&pair) < BYTES / 10, "{}", copied(&pair));
    for _ in 0..5 {
        pair.a.run(del("{b}list"));
        pair.a.run(push.clone());
    }
    pair.copy_all(id);
    assert!((BYTES..2 * BYTES).contains(&copied(&pair)), "{}", copied(&pair));
    let all = pair.a.read(&words("LRANGE {b}list 0 -1"));
    pair.finish(id);
    assert!(pair.b.read(&words("LRANGE {b}list 0 -1")) == all);
    pair.b.tick(1);
    pair.b.check_parts();
}

#[test]
fn a_bucket_moves_with_its_keys_and_deadlines_while_it_is_written() {
    let mut pair = Pair::new();
    pair.a.run(set("{k}1", "one"));
    pair.a.run(set_for("{k}2", "two", 5_000));
    pair.a.run(set("other", "stays"));
    let id = pair.begin(&bucket_ranges("k"));
    assert_eq!(pair.b.read(&get("{k}1")), not_yet("k"));
    pair.copy_all(id);
    // Written while it moves: the source serves, and nothing is seen at the destination.
    assert_eq!(pair.a.run(set("{k}3", "three")), Reply::Ok);
    assert_eq!(pair.a.run(del("{k}1")), Reply::Integer(1));
    assert_eq!(pair.b.machine.stats().keys, 0);
    pair.a.tick(100);
    let handoff = hand_off(&mut pair.a, &pair.b, id);
    assert_eq!(pair.a.read(&get("{k}3")), moved("k", B, 2));
    assert_eq!(pair.a.run(set("{k}3", "late")), moved("k", B, 2));
    assert_eq!(pair.a.machine.stats().keys, 1);
    let early = pair.b.step(&MoveRecord::Accept { id, handoff });
    assert_eq!(refusal(early), MoveRefusal::Incomplete(id));
    let early = pair.b.step(&MoveRecord::Close { id });
    assert_eq!(refusal(early), MoveRefusal::Incomplete(id));
    pair.copy_all(id);
    assert_eq!(pair.b.step(&MoveRecord::Accept { id, handoff }), MoveReply::Done);
    assert_eq!(pair.b.machine.time(), UnixMillis(START + 100), "time moves along");
    assert_eq!(pair.b.read(&get("{k}1")), Reply::Nil);
    assert_eq!(pair.b.read(&pttl("{k}2")), Reply::Integer(4_900));
    assert_eq!(pair.b.read(&get("{k}3")), bulk("three"));
    assert_eq!(pair.b.machine.stats().keys, 2);
    assert_eq!(pair.a.step(&MoveRecord::Forget { id }), MoveReply::Done);
    pair.a.compact();
    assert_eq!((pair.a.data_rows(), pair.a.read(&get("other"))), (1, bulk("stays")));
    assert_eq!(pair.a.machine.owned_runs().iter().map(|run| run.0.count()).sum::<u32>(), 16_383);
    assert_eq!(pair.b.machine.owned_runs().len(), 1);
    assert!(pair.a.rows.rows.keys().all(|row| row[8] != 2), "no mark is left");
    // What was to expire expires at its time, which nobody else has to tell.
    pair.b.time = START + 5_000;
    pair.b.tick(0);
    assert_eq!((pair.b.machine.stats().keys, pair.b.meta_rows("due")), (1, 0));
}

#[test]
fn a_queue_that_is_written_faster_than_it_is_copied_gets_to_its_changes() {
    let mut pair = Pair::new();
    let push = |number| words(&format!("RPUSH queue {number}{}", "x".repeat(2_000)));
    (0..40).for_each(|number| _ = pair.a.run(push(number)));
    let id = pair.begin(&bucket_ranges("queue"));
    let mut numbers = 40..400;
    while !progress(&pair.b, id).is_catching_up() {
        assert!(!numbers.is_empty(), "the copy has no end");
        numbers.by_ref().take(8).for_each(|number| _ = pair.a.run(push(number)));
        let next = chunk(&pair.b, id, page(&pair.a, &pair.b, id, 4_096));
        pair.b.step(&next);
    }
    let all = pair.a.read(&words("LRANGE queue 0 -1"));
    assert!(matches!(&all, Reply::Array(elements) if elements.len() == numbers.start));
    pair.finish(id);
    assert!(pair.b.read(&words("LRANGE queue 0 -1")) == all);
}

#[test]
fn parts_are_copied_that_the_entry_has_changed_which_began_the_move() {
    let mut pair = Pair::new();
    let push = words(&format!("RPUSH queue{}", format!(" {}", "x".repeat(2_000)).repeat(20)));
    let (ranges, table) = (bucket_ranges("queue"), TableStamp::of(1));
    let mut entry = EntryBuilder::new(UnixMillis(START));
    entry.push_move(&MoveRecord::BeginMove { ranges: ranges.clone(), to: B, table });
    entry.push(&push, None);
    pair.a.apply(&entry.finish());
    let all = pair.a.read(&words("LRANGE queue 0 -1"));
    assert!(matches!(&all, Reply::Array(elements) if elements.len() == 20));
    let (number, outgoing) = pair.a.machine.moves().outgoing().next().unwrap();
    let (id, epoch, begun) = (MoveId { source: A, number }, outgoing.epoch, outgoing.begun);
    pair.b.step(&MoveRecord::Pull { id, to: B, ranges, epoch, begun });
    pair.finish(id);
    assert!(pair.b.read(&words("LRANGE queue 0 -1")) == all);
}

#[test]
fn sixteen_thousand_empty_buckets_move_in_eight_entries() {
    let mut pair = Pair::new();
    pair.a.run(set("k", "v"));
    pair.a.run(Command::Flush);
    let before = (pair.a.machine.applied(), pair.b.machine.applied());
    let id = pair.begin(&Ranges::of((0..BUCKETS).map(Bucket)).unwrap());
    let looks = pair.a.rows.gets.get() + pair.a.rows.ranges.get();
    let first = page(&pair.a, &pair.b, id, 1_000);
    assert!(first.items.is_empty() && first.becomes.is_catching_up());
    assert_eq!(pair.a.rows.gets.get() + pair.a.rows.ranges.get(), looks, "no row is looked at");
    pair.finish(id);
    let after = (pair.a.machine.applied(), pair.b.machine.applied());
    assert_eq!((after.0.0 - before.0.0) + (after.1.0 - before.1.0), 8);
    assert_eq!(pair.a.machine.stats().buckets, 0);
    assert_eq!(pair.b.machine.stats().buckets, u32::from(BUCKETS));
    assert_eq!(pair.b.run(set("k", "v")), Reply::Ok);
    assert_eq!(pair.a.run(set("k", "v")), moved("k", B, 3));
}

#[test]
fn a_bucket_that_comes_back_has_a_newer_epoch_and_nothing_of_the_old() {
    let mut pair = Pair::new();
    pair.a.run(set("{k}1", "old"));
    pair.a.run(set("{k}2", "old"));
    let ranges = bucket_ranges("k");
    let id = pair.begin(&ranges);
    pair.finish(id);
    pair.b.run(del("{k}1"));
    pair.b.run(set("{k}2", "new"));
    let back = begin(&mut pair.b, &mut pair.a, &ranges);
    assert_eq!(pair.a.read(&get("{k}2")), not_yet("k"));
    finish(&mut pair.b, &mut pair.a, back);
    let (a, mut b) = (pair.a.reopened(), pair.b.reopened());
    assert_eq!((a.read(&get("{k}1")), a.read(&get("{k}2"))), (Reply::Nil, bulk("new")));
    let epoch = |replica: &Replica| replica.machine.live_epochs()[usize::from(bucket_of(b"k").0)];
    assert!(epoch(&a) > Epoch(2) && epoch(&b) > Epoch(2));
    assert_eq!(b.read(&get("{k}1")), moved("k", A, 3));
    b.compact();
    assert_eq!(b.data_rows(), 0);
}

#[test]
fn a_flush_during_a_move_is_copied_too() {
    for flush_after_pages in 0..4 {
        let mut pair = Pair::new();
        for number in 0..20 {
            pair.a.run(set_for(&format!("{{k}}{number}"), "0123456789", 10_000));
        }
        let id = pair.begin(&bucket_ranges("k"));
        for _ in 0..flush_after_pages {
            let chunk = chunk(&pair.b, id, page(&pair.a, &pair.b, id, 200));
            assert_eq!(pair.b.step(&chunk), MoveReply::Done);
        }
        pair.a.run(set("{k}3", "before"));
        pair.a.run(Command::Flush);
        pair.a.run(set("{k}7", "after"));
        pair.finish(id);
        assert_eq!(pair.b.machine.stats().keys, 1, "after {flush_after_pages}");
        assert_eq!(pair.b.read(&get("{k}7")), bulk("after"));
        pair.b.compact();
        assert_eq!(pair.b.data_rows(), 1);
        let epoch = pair.b.machine.owned_runs()[0].1;
        assert!(epoch > Epoch(2), "the source had {}", Epoch(2));
    }
}

#[test]
fn a_scan_stops_before_a_bucket_of_another_group() {
    let mut pair = Pair::new();
    for number in 0..50 {
        pair.a.run(set(&format!("k{number}"), "v"));
    }
    let middle = bucket_of(b"k7");
    let id = pair.begin(&bucket_ranges("k7"));
    pair.finish(id);
    let scan = |replica: &Replica, cursor| {
        let page = ScanPage { cursor, until: BUCKETS, count: 1_000, pattern: None, kind: None };
        replica.read(&Command::Scan(page))
    };
    let Reply::Array(first) = scan(&pair.a, 0) else { panic!("no page") };
    let here = crate::kv::scan::cursor(middle, 0);
    assert_eq!(first[0], Reply::Integer(here.cast_signed()));
    assert_eq!(scan(&pair.a, here), moved("k7", B, 2));
    let Reply::Array(there) = scan(&pair.b, here) else { panic!("no page") };
    // Of the buckets behind it that group knows nothing: another one may have keys there.
    let behind = crate::kv::scan::cursor(Bucket(middle.0 + 1), 0);
    assert_eq!(there[0], Reply::Integer(behind.cast_signed()));
    assert_eq!(there[1], Reply::Array(vec![bulk("k7")]));
    let not_here = Redirect::NotHere { bucket: Bucket(middle.0 + 1) };
    assert_eq!(scan(&pair.b, behind), Reply::Redirect(not_here));
    let Reply::Array(rest) = scan(&pair.a, behind) else { panic!("no page") };
    let count = |page: &Reply| match page {
        Reply::Array(keys) => keys.len(),
        other => panic!("no keys: {other:?}"),
    };
    assert_eq!((rest[0].clone(), count(&first[1]) + count(&rest[1])), (Reply::Integer(0), 49));
}
