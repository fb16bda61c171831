//! Moves that stand still or are given up, and steps that come late or contradict the state.

use super::{
    A, B, Pair, begin, bucket_ranges, chunk, finish, hand_off, moved, page, progress, refusal,
};
use crate::ids::{Bucket, Epoch, GroupId, Index};
use crate::kv::machine::tests::{b, get, set};
use crate::kv::migration::{
    IncomingPhase, Item, MoveId, MoveRecord, MoveRefusal, MoveReply, Orphan, Progress, Ranges,
};
use crate::kv::{Redirect, Reply};
use crate::shard::{Actual, BucketRange, Owner, TableStamp, bucket_of};

const THIRD: GroupId = GroupId(B.0 + 1);

#[test]
fn a_look_at_a_move_that_stands_still_carries_nothing() {
    let mut pair = Pair::new();
    pair.a.run(set("{a}x", "1"));
    let id = pair.begin(&bucket_ranges("{a}x"));
    let page = page(&pair.a, &pair.b, id, 0);
    assert_eq!((page.items, page.becomes), (Vec::new(), Progress::START));
    assert_eq!(self::page(&pair.a, &pair.b, id, 1).items.len(), 1, "a larger thing comes alone");
}

#[test]
fn a_move_that_is_given_up_leaves_nothing_behind() {
    let mut pair = Pair::new();
    pair.a.run(set("{k}1", "v"));
    let id = pair.begin(&bucket_ranges("k"));
    pair.copy_all(id);
    pair.a.run(set("{k}2", "v"));
    assert_eq!(refusal(pair.a.step(&MoveRecord::Forget { id })), MoveRefusal::NotHandedOff(id));
    for _ in 0..2 {
        assert_eq!(pair.a.step(&MoveRecord::Cancel { id }), MoveReply::Done);
        assert_eq!(pair.b.step(&MoveRecord::Discard { id }), MoveReply::Done);
    }
    assert_eq!(pair.a.run(set("{k}3", "v")), Reply::Ok);
    let over = pair.a.step(&MoveRecord::Handoff { id, destination: Progress::START });
    assert_eq!(refusal(over), MoveRefusal::Over(id));
    assert_eq!(pair.a.machine.page(&pair.a.rows, id, &Progress::START, 9).ok(), None);
    for replica in [&mut pair.a, &mut pair.b] {
        replica.compact();
        assert!(replica.machine.moves().is_empty());
        assert!(replica.rows.rows.keys().all(|row| row[8] != 2));
    }
    assert_eq!((pair.a.data_rows(), pair.b.data_rows()), (3, 0));
    let there = Redirect::NotHere { bucket: bucket_of(b"k") };
    assert_eq!(pair.b.read(&get("{k}1")), Reply::Redirect(there));
    // The next one begins anew.
    let id = pair.begin(&bucket_ranges("k"));
    pair.finish(id);
    assert_eq!(pair.b.machine.stats().keys, 3);
}

#[test]
fn a_recovery_ends_all_moves_that_are_not_handed_off_and_gives_no_number_twice() {
    let mut pair = Pair::new();
    let [moving, handed_off] = ["a", "b"].map(|key| pair.begin(&bucket_ranges(key)));
    pair.copy_all(handed_off);
    hand_off(&mut pair.a, &pair.b, handed_off);
    let unheard_of = MoveId { number: 77, ..moving };
    let recovered = MoveRecord::Recovered { era: 1 };
    assert_eq!(pair.a.step(&recovered), MoveReply::Done);
    for id in [moving, unheard_of] {
        let step = MoveRecord::Handoff { id, destination: Progress::START };
        assert_eq!(refusal(pair.a.step(&step)), MoveRefusal::Over(id));
    }
    pair.finish(handed_off);
    assert_eq!(pair.b.step(&MoveRecord::Discard { id: moving }), MoveReply::Done);
    let anew = pair.begin(&bucket_ranges("a"));
    assert_eq!(pair.a.step(&recovered), MoveReply::Done, "said again it changes nothing");
    pair.finish(anew);
}

/// The orphans of the source, if that group was recovered and the table has these owners.
fn orphans(pair: &Pair, recovered: GroupId, owner: impl Fn(Bucket) -> Owner) -> Vec<Orphan> {
    Orphan::all(A, pair.a.machine.moves(), |it| it == recovered, owner)
}

fn settled(group: GroupId, epoch: Epoch) -> Owner {
    Owner { desired: Some(group), actual: Some(Actual { group, epoch }) }
}

#[test]
fn a_move_is_an_orphan_when_it_is_handed_off_and_others_have_served_all_of_it() {
    let mut pair = Pair::new();
    let id = pair.begin(&bucket_ranges("a"));
    pair.copy_all(id);
    let begun = pair.a.machine.moves().outgoing().next().expect("the move").1.epoch;
    let asked = |pair: &Pair, recovered, group, epoch| {
        let all = orphans(pair, recovered, |_| settled(group, epoch));
        Vec::from_iter(all.iter().map(Orphan::whom_to_ask))
    };
    let later = Epoch(begun.0 + 1);
    assert_eq!(asked(&pair, A, B, later), []);
    hand_off(&mut pair.a, &pair.b, id);
    assert_eq!(orphans(&pair, A, |_| Owner::default()), [], "the table knows no owner");
    assert_eq!(asked(&pair, A, A, later), []);
    assert_eq!(asked(&pair, A, B, begun), []);
    assert_eq!(asked(&pair, A, B, later), [Some(B)]);
    assert_eq!(asked(&pair, B, B, later), [Some(B)]);
    assert_eq!(asked(&pair, THIRD, B, later), [], "the destination will tell");
    assert_eq!(asked(&pair, THIRD, THIRD, later), [None]);
    assert_eq!(asked(&pair, THIRD, THIRD, begun), [], "an earlier owner");
}

#[test]
fn an_orphan_is_forgotten_only_when_its_destination_serves_it() {
    let mut pair = Pair::new();
    pair.a.run(set("a", "kept"));
    let ranges = Ranges::of([bucket_of(b"b"), bucket_of(b"a")]).expect("two buckets");
    let id = pair.begin(&ranges);
    pair.copy_all(id);
    hand_off(&mut pair.a, &pair.b, id);
    let (there, gone_on) = (settled(B, Epoch(7)), settled(THIRD, Epoch(8)));
    let step = |owner_of_b, served: &[BucketRange]| {
        let owner = |bucket| if bucket == bucket_of(b"b") { owner_of_b } else { there };
        orphans(&pair, B, owner)[0].step(served)
    };
    let forget = Some((A, MoveRecord::Forget { id }));
    assert_eq!(step(there, ranges.as_slice()), forget);
    assert_eq!(step(gone_on, bucket_ranges("a").as_slice()), forget);
    assert_eq!(step(gone_on, &[]), None, "one bucket would have two owners");
    assert_eq!(step(Owner { desired: Some(THIRD), ..there }, &[]), None, "or might");
    let Some((B, pull)) = step(there, &[]) else { panic!("the destination is not told") };
    assert!(matches!(pull, MoveRecord::Pull { epoch: Epoch(7), .. }), "the table's: {pull:?}");
    assert_eq!(pair.b.step(&pull), MoveReply::Done, "one that has its copy goes on");
    // As it was before it heard of the move.
    pair.b = Pair::new().b;
    assert_eq!(pair.b.step(&pull), MoveReply::Done);
    pair.finish(id);
    assert_eq!(pair.b.read(&get("a")), Reply::Bulk(b("kept")));
}

#[test]
fn late_copies_of_a_finished_moves_steps_change_nothing() {
    let mut pair = Pair::new();
    pair.a.run(set("{k}1", "old"));
    let ranges = bucket_ranges("k");
    let table = TableStamp::of(5);
    let first = MoveRecord::BeginMove { ranges: ranges.clone(), to: B, table };
    let MoveReply::Begun(id, outgoing) = pair.a.step(&first) else { panic!("not begun") };
    let (epoch, begun) = (outgoing.epoch, outgoing.begun);
    let mut steps = vec![MoveRecord::Pull { id, to: B, ranges, epoch, begun }];
    assert_eq!(pair.b.step(&steps[0]), MoveReply::Done);
    loop {
        let page = page(&pair.a, &pair.b, id, 1_000);
        if page.becomes == progress(&pair.b, id) {
            break;
        }
        steps.push(chunk(&pair.b, id, page));
        assert_eq!(pair.b.step(steps.last().unwrap()), MoveReply::Done);
    }
    let handoff = hand_off(&mut pair.a, &pair.b, id);
    steps.push(chunk(&pair.b, id, page(&pair.a, &pair.b, id, 1_000)));
    assert_eq!(pair.b.step(steps.last().unwrap()), MoveReply::Done);
    steps.push(MoveRecord::Accept { id, handoff });
    assert_eq!(pair.b.step(steps.last().unwrap()), MoveReply::Done);
    assert_eq!(pair.a.step(&MoveRecord::Forget { id }), MoveReply::Done);
    assert_eq!(pair.b.step(&MoveRecord::Close { id }), MoveReply::Done);
    // The bucket goes home, and is written there.
    let back = begin(&mut pair.b, &mut pair.a, &bucket_ranges("k"));
    finish(&mut pair.b, &mut pair.a, back);
    assert_eq!(pair.a.run(set("{k}1", "new")), Reply::Ok);
    assert_eq!(refusal(pair.b.step(&steps[0])), MoveRefusal::Over(id));
    for late in &steps[1..] {
        assert_eq!(refusal(pair.b.step(late)), MoveRefusal::Unknown(id));
    }
    assert_eq!(pair.b.read(&get("{k}1")), moved("{k}1", A, 3));
    assert_eq!(pair.b.machine.moves().incoming().count(), 0);
}

#[test]
fn tables_of_a_config_group_that_was_recovered_are_newer_whatever_their_versions() {
    let mut pair = Pair::new();
    let begin = |key, table| MoveRecord::BeginMove { ranges: bucket_ranges(key), to: B, table };
    assert!(matches!(pair.a.step(&begin("k", TableStamp::of(9))), MoveReply::Begun(..)));
    let recovered = TableStamp { recoveries: 1, ..TableStamp::of(7) };
    assert!(matches!(pair.a.step(&begin("z", recovered)), MoveReply::Begun(..)));
    let lost = begin("y", TableStamp::of(10));
    assert_eq!(refusal(pair.a.step(&lost)), MoveRefusal::OldTable(recovered));
}

#[test]
fn what_contradicts_the_state_is_refused() {
    let mut pair = Pair::new();
    let ranges = bucket_ranges("k");
    let (bucket, table) = (bucket_of(b"k"), TableStamp::of(5));
    let begin = |to, table| MoveRecord::BeginMove { ranges: bucket_ranges("k"), to, table };
    for nobody in [A, GroupId(0)] {
        let refused = refusal(pair.a.step(&begin(nobody, table)));
        assert_eq!(refused, MoveRefusal::NoDestination(nobody));
    }
    let refused = refusal(pair.b.step(&begin(A, table)));
    assert_eq!(refused, MoveRefusal::NotOwned(bucket));
    let MoveReply::Begun(id, _) = pair.a.step(&begin(B, table)) else { panic!("not begun") };
    let again = refusal(pair.a.step(&begin(B, table)));
    assert_eq!(again, MoveRefusal::InMove { bucket, id });
    let old = MoveRecord::BeginMove { ranges: bucket_ranges("z"), to: B, table: TableStamp::of(4) };
    assert_eq!(refusal(pair.a.step(&old)), MoveRefusal::OldTable(table));
    let early = MoveRecord::Handoff { id, destination: Progress::START };
    assert_eq!(refusal(pair.a.step(&early)), MoveRefusal::Incomplete(id));
    let future = MoveId { number: 9, ..id };
    assert_eq!(
        refusal(pair.a.step(&MoveRecord::Cancel { id: future })),
        MoveRefusal::Unknown(future)
    );
    let pull = |to, epoch| MoveRecord::Pull {
        id,
        to,
        ranges: ranges.clone(),
        epoch: Epoch(epoch),
        begun: Index(1),
    };
    assert_eq!(refusal(pair.b.step(&pull(GroupId(9), 1))), MoveRefusal::Unknown(id));
    assert!(matches!(refusal(pair.b.step(&pull(B, u32::MAX))), MoveRefusal::Malformed(_)));
    assert_eq!(pair.b.step(&pull(B, 1)), MoveReply::Done);
    assert_eq!(pair.b.step(&pull(B, 1)), MoveReply::Done);
    let chunk = |expects: &Progress, becomes: &Progress, items: Vec<Item>| MoveRecord::Chunk {
        id,
        expects: expects.clone(),
        becomes: becomes.clone(),
        frozen: false,
        items,
    };
    let changes = Progress::Changes { through: Index(9), within: None };
    let row = |key: &str| Item::Row { key: b(key), deadline: None, value: b("v") };
    for (record, word) in [
        (chunk(&Progress::START, &Progress::START, vec![]), "go on"),
        (chunk(&Progress::START, &changes, vec![row("foreign")]), "another move"),
        (chunk(&Progress::START, &changes, vec![row(&"k".repeat(40_000))]), "too large"),
    ] {
        let why = refusal(pair.b.step(&record)).to_string();
        assert!(why.contains(word), "{why}");
    }
    assert_eq!(pair.b.step(&chunk(&Progress::START, &changes, vec![row("k")])), MoveReply::Done);
    let twice = refusal(pair.b.step(&chunk(&Progress::START, &changes, vec![row("k")])));
    assert_eq!(twice, MoveRefusal::Elsewhere(id, Box::new(changes)));
    assert_eq!(pair.b.machine.moves().coming(id).unwrap().phase, IncomingPhase::Coming);
    pair.b.compact();
    assert_eq!(pair.b.data_rows(), 1);
}
