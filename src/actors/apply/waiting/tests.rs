//! Who is told, and how many commands are tried for that.

use super::super::told::{MISSES_MAX, PATIENCE_MILLIS};
use super::*;
use crate::actors::group::event::ReplyTo;
use crate::kv::Command;
use crate::net::message::UnitId;

const FROM: ReplyTo = ReplyTo::Worker(0);

fn finding(finds: bool) -> Finding {
    if finds { Finding::End } else { Finding::Nothing }
}

fn name(unit: u64) -> Name {
    (FROM, UnitId(unit).prelude())
}

fn keep_as(waiting: &mut Waiting, name: Name, line: &str, since: u64) {
    let command = Command::Words(Words::of_line(line));
    let wait = Await { command, since: UnixMillis(since), millis: 1_000 };
    waiting.keep(name, Words::of_line(line), &wait, MonoMillis(0));
}

fn keep(waiting: &mut Waiting, unit: u64, line: &str, since: u64) {
    keep_as(waiting, name(unit), line, since);
}

fn came(waiting: &mut Waiting, unit: u64) {
    waiting.came(&[Route { to: FROM, unit: UnitId(unit), replies: 1 }]);
}

/// Those who are told when there are so many elements.
fn told(waiting: &mut Waiting, mut elements: u64, now: u64) -> Vec<u64> {
    let mut rehearse = |_: &Words, _: Option<&Bytes>| {
        let finds = elements > 0;
        elements = elements.saturating_sub(1);
        finding(finds)
    };
    let (called, _) = waiting.called(&mut rehearse, MonoMillis(now));
    called.into_iter().map(|(_, unit)| unit.sequel().unwrap_or(unit).0).collect()
}

/// The same after a key has changed.
fn called(waiting: &mut Waiting, key: &'static str, elements: u64, now: u64) -> Vec<u64> {
    waiting.stir([key.into()]);
    told(waiting, elements, now)
}

#[test]
fn as_many_are_told_as_find_something_the_longest_first() {
    let mut waiting = Waiting::default();
    keep(&mut waiting, 1, "BLPOP a b 0", 30);
    keep(&mut waiting, 2, "BRPOP a 0", 10);
    keep(&mut waiting, 3, "BLMOVE a c LEFT LEFT 0", 20);
    assert_eq!(called(&mut waiting, "c", 9, 0), [0; 0], "nobody takes from there");
    assert_eq!(called(&mut waiting, "a", 2, 0), [2, 3]);
    (2..=3).for_each(|unit| came(&mut waiting, unit));
    assert_eq!(called(&mut waiting, "b", 1, 0), [1]);
    came(&mut waiting, 1);
    assert!(waiting.keys().is_empty() && waiting.next_look().is_none());
}

#[test]
fn what_somebody_was_told_of_is_left_to_it_for_its_time() {
    let mut waiting = Waiting::default();
    (1..=5).for_each(|unit| keep(&mut waiting, unit, "BLPOP a 0", unit));
    assert_eq!(called(&mut waiting, "a", 1, 0), [1]);
    assert_eq!(called(&mut waiting, "a", 2, 19), [2], "the first is still there");
    assert_eq!(waiting.next_look(), Some(MonoMillis(PATIENCE_MILLIS)));
    assert!(!waiting.pass_over(MonoMillis(PATIENCE_MILLIS - 1)));
    assert!(waiting.pass_over(MonoMillis(PATIENCE_MILLIS)));
    assert_eq!(told(&mut waiting, 2, PATIENCE_MILLIS), [3, 4], "one more, should it not come");
    assert_eq!(waiting.next_look(), Some(MonoMillis(19 + PATIENCE_MILLIS)));
}

#[test]
fn a_slow_commit_wakes_no_others() {
    let mut waiting = Waiting::default();
    (1..=5).for_each(|unit| keep(&mut waiting, unit, "BLPOP a 0", unit));
    assert_eq!(called(&mut waiting, "a", 2, 0), [1, 2]);
    waiting.arrived((FROM, UnitId(1)));
    assert!(waiting.pass_over(MonoMillis(PATIENCE_MILLIS)));
    assert_eq!(told(&mut waiting, 2, PATIENCE_MILLIS), [3, 4], "in place of the second");
    (3..=4).for_each(|unit| waiting.arrived((FROM, UnitId(unit))));
    assert!(!waiting.pass_over(MonoMillis(900)));
    assert!(waiting.pass_over(MonoMillis(2_000)), "they may have been refused");
}

#[test]
fn nobody_stands_behind_the_clients_of_a_far_router_until_one_is_in_time() {
    let (mut waiting, most) = (Waiting::default(), u64::from(MISSES_MAX));
    for unit in 0..most + 3 {
        keep(&mut waiting, unit, "BLPOP a 0", unit);
        waiting.stir(waiting.keys());
        let (_, calls) = waiting.called(&mut |_, _| Finding::End, MonoMillis(0));
        assert_eq!(calls[0].keys.is_empty(), unit == most || unit == most + 1, "{unit}");
        if unit > most {
            waiting.arrived((FROM, UnitId(unit)));
        }
        waiting.pass_over(MonoMillis(PATIENCE_MILLIS));
    }
}

#[test]
fn readers_of_the_same_are_tried_once_while_there_is_nothing() {
    let mut waiting = Waiting::default();
    for unit in 0..100 {
        keep(&mut waiting, unit, &format!("XREAD BLOCK {unit} STREAMS a {}", unit % 2), unit);
    }
    let mut tried = 0;
    let mut rehearse = |_: &Words, _: Option<&Bytes>| {
        tried += 1;
        Finding::Nothing
    };
    waiting.stir(waiting.keys());
    assert!(waiting.called(&mut rehearse, MonoMillis(0)).0.is_empty());
    assert_eq!(tried, 2);
    assert_eq!(called(&mut waiting, "a", 100, 0).len(), 100);
    assert_eq!(waiting.next_look(), None, "nothing is left to them");
}

#[test]
fn who_waits_at_many_keys_is_tried_once_unless_the_key_matters() {
    let line = format!("BRPOP {}0", String::from_iter((0..400).map(|key| format!("q{key} "))));
    for (finding, tries) in [(Finding::Nothing, 1), (Finding::NothingThere, 400)] {
        let (mut waiting, mut tried) = (Waiting::default(), 0);
        (1..=3).for_each(|unit| keep(&mut waiting, unit, &line, unit));
        let mut rehearse = |_: &Words, _: Option<&Bytes>| {
            tried += 1;
            finding
        };
        waiting.stir(waiting.keys());
        assert!(waiting.called(&mut rehearse, MonoMillis(0)).0.is_empty());
        assert_eq!(tried, tries);
    }
}

#[test]
fn who_cannot_be_known_when_it_comes_keeps_nobody_waiting() {
    let mut waiting = Waiting::default();
    (1..=3).for_each(|unit| keep_as(&mut waiting, (FROM, UnitId(unit)), "BLPOP a 0", unit));
    assert_eq!(called(&mut waiting, "a", 1, 0), [1]);
    waiting.stir(["a".into()]);
    let mut elements = [true].into_iter();
    let (called, calls) =
        waiting.called(&mut |_, _| finding(elements.next().is_some()), MonoMillis(1));
    assert!(called == [(FROM, UnitId(2))] && calls.is_empty());
    assert!(waiting.pass_over(MonoMillis(PATIENCE_MILLIS)));
    assert_eq!(told(&mut waiting, 1, PATIENCE_MILLIS), [3]);
    keep(&mut waiting, 4, "BLPOP a 0", 4);
    waiting.stir(["a".into()]);
    let (called, calls) = waiting.called(&mut |_, _| Finding::End, MonoMillis(PATIENCE_MILLIS));
    assert!(called == [name(4)] && calls.is_empty(), "nor has it to stand behind others");
}

#[test]
fn who_finds_nothing_stands_in_the_way_of_its_rivals_alone() {
    let mut waiting = Waiting::default();
    let lines = ["BLPOP a a 0", "BLPOP a 0", "XREAD BLOCK 0 STREAMS a 1", "BZPOPMIN a 0"];
    (0..).zip(lines).for_each(|(unit, line)| keep(&mut waiting, unit, line, unit));
    let mut tried = Vec::new();
    let mut rehearse = |words: &Words, _: Option<&Bytes>| {
        tried.push(words.spec().name);
        finding(words.spec().name == "bzpopmin")
    };
    waiting.stir(waiting.keys());
    assert_eq!(waiting.called(&mut rehearse, MonoMillis(0)).0, [name(3)]);
    assert_eq!(tried, ["blpop", "xread", "bzpopmin"]);
    (1..=2).for_each(|unit| waiting.remove(name(unit)));
    assert!(waiting.queues.values().flat_map(|queue| queue.kinds.values()).eq([&1]));
}

#[test]
fn all_keys_of_who_has_come_are_looked_at_again() {
    let mut waiting = Waiting::default();
    keep(&mut waiting, 1, "BLPOP a b 0", 1);
    keep(&mut waiting, 2, "BLPOP b 0", 2);
    assert_eq!(called(&mut waiting, "b", 1, 0), [1]);
    assert_eq!(told(&mut waiting, 2, 0), [0; 0], "nothing has happened");
    came(&mut waiting, 1);
    assert_eq!(told(&mut waiting, 1, 0), [2]);
}

#[test]
fn the_key_at_which_somebody_has_waited_for_longest_comes_first() {
    let mut waiting = Waiting::default();
    keep(&mut waiting, 1, "BLPOP b 0", 1);
    keep(&mut waiting, 2, "BLPOP b a 0", 2);
    waiting.stir(waiting.keys());
    let (_, calls) = waiting.called(&mut |_, _| Finding::End, MonoMillis(0));
    assert!(calls.iter().map(|call| call.unit.0).eq([1, 2]));
}

#[test]
fn who_gives_up_is_forgotten() {
    let mut waiting = Waiting::default();
    keep(&mut waiting, 1, "BLPOP a 0", 1);
    keep(&mut waiting, 2, "BLPOP a 0", 2);
    keep(&mut waiting, 2, "BLPOP a 0", 2);
    waiting.remove(name(1));
    assert!(waiting.take_ended(MonoMillis(999)).is_empty());
    assert_eq!(waiting.take_ended(MonoMillis(1_000)), [name(2)]);
    assert_eq!(waiting.take_left().len(), 1);
    assert!(waiting.is_idle() && waiting.next_look().is_none());
}
