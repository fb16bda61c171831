//! Reads stand behind clients that were told of something to take.

use super::super::told::{HOPS_MAX, PATIENCE_MILLIS};
use super::*;
use crate::kv::Words;
use crate::net::message::Await;

/// The name of all reads.
const READ: u64 = 100;

fn words(line: &str) -> Keys {
    Keys::Words(Words::of_line(line))
}

impl Bench {
    /// These clients wait, and will send their commands as the entries from 2 on. Entry 1 has a job for `a` and `b`.
    fn with_told(lines: &[&str]) -> Self {
        let mut bench = Self::on(Arc::new(Flaky::default()));
        bench.open(ONE).unwrap();
        for (unit, line) in (2..).zip(lines) {
            let wait = Await { command: words(line), since: UnixMillis(unit), millis: 60_000 };
            bench.hand_over(UnitId(unit).prelude(), Work::Await(wait));
        }
        bench.write(1, "RPUSH a job; RPUSH b job");
        bench
    }

    fn hand_over(&mut self, unit: UnitId, work: Work) {
        let reads = vec![ConfirmedRead::new(ReplyTo::Worker(0), unit, work)];
        self.work(ONE, vec![ApplyItem::Reads { reads, clock: UnixMillis(1), until: None }]);
    }

    fn write(&mut self, index: u64, lines: &str) {
        let commands = Vec::from_iter(lines.split("; ").map(words));
        self.work(ONE, vec![ApplyItem::Entries(vec![entry(index, &commands)])]);
    }

    fn ask_lengths(&mut self, keys: &[&str]) {
        let ask = |key| Ask { command: words(&format!("LLEN {key}")), session: None };
        self.hand_over(UnitId(READ), Work::Keys(keys.iter().map(ask).collect()));
    }

    fn found(&self) -> Vec<Outcome> {
        self.outcomes().into_iter().filter(|(unit, _)| *unit == READ).map(|(_, it)| it).collect()
    }
}

fn done(lengths: &[i64]) -> Outcome {
    Outcome::Done(lengths.iter().copied().map(Reply::Integer).collect())
}

#[test]
fn a_read_of_source_or_destination_finds_the_client_served() {
    let mut bench = Bench::with_told(&["BLMOVE a c LEFT LEFT 0"]);
    ["a", "b", "c"].into_iter().for_each(|key| bench.ask_lengths(&[key]));
    assert_eq!(bench.found(), [done(&[1])], "that of b");
    bench.write(2, "BLMOVE a c LEFT LEFT 0");
    assert_eq!(bench.found(), [done(&[0]), done(&[1])]);
}

#[test]
fn a_read_follows_an_element_from_one_client_to_the_next_but_not_for_ever() {
    let circle = ["BRPOPLPUSH a c 0", "BRPOPLPUSH c a 0"].repeat(3);
    for (clients, served) in [(2, 2), (6, 1 + usize::from(HOPS_MAX))] {
        let mut bench = Bench::with_told(&circle[..clients]);
        bench.ask_lengths(&["a"]);
        for (index, line) in (2..).zip(&circle[..served]) {
            assert_eq!(bench.found(), []);
            bench.write(index, line);
        }
        assert_eq!(bench.found(), [done(&[1])]);
    }
}

#[test]
fn a_read_that_comes_in_one_turn_with_a_move_waits_for_the_next_client() {
    let mut bench = Bench::with_told(&["BRPOPLPUSH a c 0", "BRPOPLPUSH c a 0"]);
    let moved = ApplyItem::Entries(vec![entry(2, &[words("BRPOPLPUSH a c 0")])]);
    let length =
        Work::Keys([Ask { command: words("LLEN a"), session: None }].into_iter().collect());
    let reads = vec![ConfirmedRead::new(ReplyTo::Worker(0), UnitId(READ), length)];
    bench.work(ONE, vec![moved, ApplyItem::Reads { reads, clock: UnixMillis(1), until: None }]);
    assert_eq!(bench.found(), []);
    bench.write(3, "BRPOPLPUSH c a 0");
    assert_eq!(bench.found(), [done(&[1])]);
}

#[test]
fn a_read_waits_for_all_at_its_keys_in_whatever_order_they_come() {
    let mut bench = Bench::with_told(&["BLPOP a 0", "BLPOP b 0"]);
    bench.ask_lengths(&["a", "b"]);
    for (index, unit, line, found) in
        [(2, 3, "BLPOP b 0", vec![]), (3, 2, "BLPOP a 0", vec![done(&[0, 0])])]
    {
        let (entry, mut routes) = entry(index, &[words(line)]);
        routes[0].unit = UnitId(unit);
        bench.work(ONE, vec![ApplyItem::Entries(vec![(entry, routes)])]);
        assert_eq!(bench.found(), found);
    }
}

#[test]
fn a_read_waits_neither_for_who_stays_away_nor_for_who_is_told_later() {
    let mut bench = Bench::with_told(&["BLPOP a 0", "BLPOP a 0"]);
    bench.ask_lengths(&["a"]);
    assert_eq!(bench.found(), []);
    assert_eq!(bench.applier.wait_millis(MonoMillis(0)), Some(PATIENCE_MILLIS));
    bench.now = PATIENCE_MILLIS;
    bench.turn(Vec::new());
    assert_eq!(bench.outcomes(), [(UnitId(3).prelude().0, done(&[1])), (READ, done(&[1]))]);
}

#[test]
fn a_read_that_waits_is_sent_away_when_the_lead_ends() {
    let mut bench = Bench::with_told(&["BLPOP a 0"]);
    bench.ask_lengths(&["a"]);
    bench.work(ONE, vec![ApplyItem::LeadEnded]);
    assert_eq!(bench.found(), [Outcome::NotDone(Refusal::NotLeader(None))]);
}

#[test]
fn a_lease_has_to_hold_when_the_read_begins_to_wait() {
    let mut bench = Bench::with_told(&["BLPOP a 0"]);
    for now in [9, 10] {
        bench.ear.0.lock().unwrap().clock = MonoMillis(now);
        let (reads, until) = (vec![read(READ, "a")], Some(MonoMillis(10)));
        bench.work(ONE, vec![ApplyItem::Reads { reads, clock: UnixMillis(1), until }]);
    }
    bench.write(2, "BLPOP a 0");
    let late = Outcome::NotDone(Refusal::NotLeader(None));
    assert_eq!(bench.found(), [late, Outcome::Done(vec![Reply::Nil])]);
}
