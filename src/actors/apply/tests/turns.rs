//! What a turn does with reads and entries, and when it tells.

use super::*;

#[test]
fn a_read_that_fails_takes_no_other_answer_with_it() {
    let mut bench = Bench::on(Arc::new(Flaky::default()));
    bench.open(ONE).unwrap();
    bench.open(TWO).unwrap();
    bench.settle();
    let work = |group, items| ApplyCommand::Work { group, generation: LIFE, items };
    let write = work(ONE, vec![ApplyItem::Entries(vec![set(1, "a")])]);
    let reads = vec![read(21, "k"), read(22, "l")];
    let read = work(
        TWO,
        vec![
            ApplyItem::Reads { reads, clock: UnixMillis(1), until: None },
            ApplyItem::Entries(vec![set(1, "z")]),
            ApplyItem::Reads { reads: vec![read(23, "k")], clock: UnixMillis(1), until: None },
        ],
    );
    bench.turn(vec![write]);
    bench.store.broken.store(true, Relaxed);
    bench.turn(vec![read]);
    let outcomes = bench.outcomes();
    assert_eq!(outcomes[0], (1, Outcome::Done(vec![Reply::Integer(1)])));
    assert_eq!(outcomes[1..3], [(21, not_done()), (22, not_done())]);
    // What stood behind it in line is told as much as is known.
    assert_eq!(outcomes[3..], [(1, Outcome::Unknown), (23, not_done())]);
    let failed = &bench.ear.0.lock().unwrap().failed;
    assert!(matches!(failed[..], [(TWO, Failure::Other(_))]), "{failed:?}");
}

#[test]
fn an_entry_of_a_newer_program_is_told_from_other_failures() {
    let mut bench = Bench::on(Arc::new(Flaky::default()));
    bench.open(ONE).unwrap();
    let (mut entry, routes) = set(1, "a");
    entry.data = Bytes::from([&[u8::MAX], &entry.data[1..]].concat());
    bench.work(ONE, vec![ApplyItem::Entries(vec![(entry, routes)])]);
    assert_eq!(bench.outcomes(), [(1, Outcome::Unknown)]);
    let failed = &bench.ear.0.lock().unwrap().failed;
    let [(ONE, Failure::Unreadable(why))] = &failed[..] else { panic!("{failed:?}") };
    assert!(why.starts_with("entry i1: payload version 255"), "{why}");
}

#[test]
fn reads_of_many_clients_are_asked_of_the_disk_together() {
    let store = ModelStore::default().slow(true);
    let mut bench = Bench::on(Arc::new(Flaky { store, ..Flaky::default() }));
    bench.open(ONE).unwrap();
    bench.store.asked.lock().unwrap().clear();
    let reads = (0..70).map(|unit| read(unit, &unit.to_string())).collect();
    bench.work(ONE, vec![ApplyItem::Reads { reads, clock: UnixMillis(1), until: None }]);
    let asked = ["a".repeat(64), "r".repeat(64), "a".repeat(6), "r".repeat(6)].concat();
    assert_eq!(*bench.store.asked.lock().unwrap(), asked);
}

#[test]
fn while_the_store_is_behind_entries_come_at_its_rate_and_none_waits_for_long() {
    let mut bench = Bench::on(Arc::new(Flaky::default()));
    bench.open(ONE).unwrap();
    bench.settle();
    let mut index = 0;
    // For how many milliseconds each waits, of two entries that write a new key of so many KiB.
    let mut waits = |filling_seconds, kib: usize| {
        *bench.store.filling_time.lock().unwrap() = std::time::Duration::from_secs(filling_seconds);
        [(); 2].map(|()| {
            index += 1;
            let pairs = vec![(index.to_string().into(), vec![1; kib << 10].into())];
            let (work, begun) = (vec![entry(index, &[Keys::MSet { pairs }])], bench.now + 1);
            bench.work(ONE, vec![ApplyItem::Entries(work)]);
            while bench.outcomes().is_empty() {
                bench.now +=
                    bench.applier.wait_millis(MonoMillis(bench.now)).expect("it goes on") - 1;
                bench.turn(Vec::new());
            }
            bench.now - begun
        })
    };
    assert_eq!(waits(0, 1_024), [0, 0]);
    assert_eq!(waits(16, 1), [0, 0], "a few writes notice nothing");
    // A sixty-fourth of the room.
    assert!(matches!(waits(16, 1_024), [0, 235..=265]));
    assert_eq!(waits(0, 1_024), [0, 0], "nothing is owed when it has caught up");
    assert!(matches!(waits(1_000, 1_024), [0, 1_900..=2_000]));
    assert!((2_100..=2_300).contains(&bench.ear.0.lock().unwrap().slowed_millis), "both waits");
}

#[test]
fn a_read_by_lease_is_not_answered_once_the_lease_has_ended() {
    let mut bench = Bench::on(Arc::new(Flaky::default()));
    bench.open(ONE).unwrap();
    bench.settle();
    let reads = |unit| ApplyItem::Reads {
        reads: vec![read(unit, "k")],
        clock: UnixMillis(1),
        until: Some(MonoMillis(700)),
    };
    let clock = |bench: &Bench, millis| bench.ear.0.lock().unwrap().clock = MonoMillis(millis);
    clock(&bench, 699);
    bench.work(ONE, vec![reads(1)]);
    // The turn began in time, but the answer was not ready in time.
    clock(&bench, 700);
    bench.work(ONE, vec![reads(2)]);
    let late = Outcome::NotDone(Refusal::NotLeader(None));
    assert_eq!(bench.outcomes(), [(1, Outcome::Done(vec![Reply::Nil])), (2, late)]);
}

#[test]
fn a_read_that_has_waited_for_seconds_in_one_turn_is_refused() {
    let mut bench = Bench::on(Arc::new(Flaky::default()));
    bench.open(ONE).unwrap();
    bench.ear.0.lock().unwrap().clock = MonoMillis(bench.now + 5_002);
    for unit in [1, 2] {
        let (reads, clock) = (vec![read(unit, "k")], UnixMillis(1));
        bench.work(ONE, vec![ApplyItem::Reads { reads, clock, until: None }]);
    }
    let (busy, done) = (Outcome::NotDone(Refusal::Busy), Outcome::Done(vec![Reply::Nil]));
    assert_eq!(bench.outcomes(), [(1, busy), (2, done)]);
}

#[test]
fn what_is_done_is_told_while_a_long_turn_goes_on() {
    let mut bench = Bench::on(Arc::new(Flaky::default()));
    bench.open(ONE).unwrap();
    bench.ear.0.lock().unwrap().applied.clear();
    bench.ear.0.lock().unwrap().clock = MonoMillis(bench.now + 100);
    bench.work(ONE, vec![ApplyItem::Entries(vec![set(1, "a"), set(2, "b"), set(3, "c")])]);
    assert_eq!(bench.ear.0.lock().unwrap().applied, [(ONE, Index(1)), (ONE, Index(3))]);
}

#[test]
fn an_entry_that_is_applied_already_is_told_and_skipped() {
    let mut bench = Bench::on(Arc::new(Flaky::default()));
    bench.open(ONE).unwrap();
    bench.work(ONE, vec![ApplyItem::Entries(vec![set(1, "a")])]);
    bench.ear.0.lock().unwrap().applied.clear();
    bench.work(ONE, vec![ApplyItem::Entries(vec![set(1, "b")])]);
    assert_eq!(bench.outcomes()[1], (1, Outcome::Unknown));
    assert_eq!(bench.ear.0.lock().unwrap().applied, [(ONE, Index(1))]);
}

#[test]
fn apply_stops_between_entries_while_the_store_is_behind() {
    let mut bench = Bench::on(Arc::new(Flaky::default()));
    bench.open(ONE).unwrap();
    bench.settle();
    // Each entry is small and writes 8 MiB, all of them 320.
    let grow = |index: u64| {
        let value = Bytes::from_static(b"x");
        let (key, offset) = (Bytes::from(index.to_string()), 8 * 1024 * 1024 - 1);
        entry(index, &[Keys::SetRange { key, offset, value }])
    };
    let last = Index(40);
    let entries = (1..=last.0).map(grow).collect();
    bench.work(
        ONE,
        vec![
            ApplyItem::Entries(entries),
            ApplyItem::Reads { reads: vec![read(99, "1")], clock: UnixMillis(1), until: None },
        ],
    );
    let newest = |bench: &Bench| bench.ear.0.lock().unwrap().applied.last().map(|one| one.1);
    assert!(newest(&bench).is_some_and(|index| index < Index(10)), "{:?}", newest(&bench));
    let mut writes = 0;
    while bench.store_one() {
        writes += 1;
    }
    assert!(writes > 4, "{writes}");
    assert_eq!(newest(&bench), Some(last));
    let units: Vec<u64> = bench.outcomes().into_iter().map(|(unit, _)| unit).collect();
    assert_eq!(units, (1..=last.0).chain([99]).collect::<Vec<_>>(), "in order, each once");
}
