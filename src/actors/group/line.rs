//! The line in which commands that wait (BLPOP and its kin) go into the log. Clients that were told of something to
//! take answer from all nodes, the nearest first: here they are put back into the order in which they were told,
//! and who has not waited at all stands behind them.
//!
//! Nobody waits here for longer than the time that the last one before it was given.

use super::event::{Call, ReplyTo};
use crate::kv::{Command, Words};
use crate::net::message::{Ask, Unit, UnitId, Work};
use crate::time::MonoMillis;
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};

/// Units that may go on, in this order.
type Passed = VecDeque<(ReplyTo, Unit)>;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Line {
    /// By their numbers, which rise.
    places: BTreeMap<u64, Place>,
    last: u64,
    /// The places at each key.
    keys: BTreeMap<Bytes, VecDeque<u64>>,
    /// The places of those who have not come yet.
    expected: BTreeMap<(ReplyTo, UnitId), u64>,
}

#[derive(Debug)]
struct Place {
    words: Words,
    holder: Holder,
}

#[derive(Debug)]
enum Holder {
    Expected { name: (ReplyTo, UnitId), until: MonoMillis },
    There(ReplyTo, Unit),
}

impl Line {
    pub(super) fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// How many wait here.
    pub(super) fn units(&self) -> usize {
        self.places.len() - self.expected.len()
    }

    /// Keeps a place for a client that is told.
    pub(super) fn expect(&mut self, Call { to, unit, words, until }: Call) {
        let name = (to, unit);
        if !self.expected.contains_key(&name) {
            let number = self.join(words, Holder::Expected { name, until });
            self.expected.insert(name, number);
        }
    }

    /// Whether a place is kept for this unit.
    pub(super) fn expects(&self, from: ReplyTo, unit: UnitId) -> bool {
        self.expected.contains_key(&(from, unit))
    }

    /// A unit that writes has come. Most pass at once.
    pub(super) fn come(&mut self, from: ReplyTo, unit: Unit, passed: &mut Passed) {
        if self.is_empty() {
            return passed.push_back((from, unit));
        }
        if let Some(number) = self.expected.remove(&(from, unit.id)) {
            self.places.get_mut(&number).expect("it is expected").holder =
                Holder::There(from, unit);
            return self.advance(vec![number], passed);
        }
        match taker(&unit) {
            Some(words) if words.sources().any(|key| self.keys.contains_key(key)) => {
                self.join(words.clone(), Holder::There(from, unit));
            }
            _ => passed.push_back((from, unit)),
        }
    }

    /// Those who have not come in their time are not waited for any more.
    pub(super) fn pass_over(&mut self, now: MonoMillis, passed: &mut Passed) {
        // Nobody is before the first, so it would have passed had it come.
        while let Some((&number, first)) = self.places.first_key_value()
            && let Holder::Expected { name, until } = first.holder
            && until <= now
        {
            self.expected.remove(&name);
            let next = self.leave(number, passed);
            self.advance(next, passed);
        }
    }

    /// Nobody is waited for any more.
    pub(super) fn dissolve(&mut self, passed: &mut Passed) {
        self.pass_over(MonoMillis(u64::MAX), passed);
    }

    fn join(&mut self, words: Words, holder: Holder) -> u64 {
        self.last += 1;
        for key in words.sources() {
            let numbers = self.keys.entry(key.clone()).or_default();
            // A command may name a key twice.
            if numbers.back() != Some(&self.last) {
                numbers.push_back(self.last);
            }
        }
        self.places.insert(self.last, Place { words, holder });
        self.last
    }

    /// Lets those of these pass who are there and first at all their keys, and so those behind them.
    fn advance(&mut self, mut numbers: Vec<u64>, passed: &mut Passed) {
        while let Some(number) = numbers.pop() {
            let Some(place) = self.places.get(&number) else { continue };
            let is_first = |key| self.keys.get(key).and_then(VecDeque::front) == Some(&number);
            if matches!(place.holder, Holder::There(..)) && place.words.sources().all(is_first) {
                numbers.extend(self.leave(number, passed));
            }
        }
    }

    /// Ends a place that is the first at all its keys; those that are first there now.
    fn leave(&mut self, number: u64, passed: &mut Passed) -> Vec<u64> {
        let place = self.places.remove(&number).expect("it is in the line");
        if let Holder::There(from, unit) = place.holder {
            passed.push_back((from, unit));
        }
        let mut next = Vec::new();
        for key in place.words.sources() {
            let Some(numbers) = self.keys.get_mut(key) else { continue };
            if numbers.front() == Some(&number) {
                numbers.pop_front();
                next.extend(numbers.front());
            }
            if numbers.is_empty() {
                self.keys.remove(key);
            }
        }
        next
    }
}

/// The command of a unit, if it would wait. Such a one travels alone.
fn taker(unit: &Unit) -> Option<&Words> {
    let Work::Keys(asks) = &unit.work else { return None };
    let [Ask { command: Command::Words(words), .. }] = asks.as_slice() else { return None };
    words.patience().map(|_| words)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::GroupId;
    use proptest::prelude::*;

    const FROM: ReplyTo = ReplyTo::Worker(0);

    fn expect(line: &mut Line, unit: u64, command: &str, until: u64) {
        let until = MonoMillis(until);
        line.expect(Call { to: FROM, unit: UnitId(unit), words: Words::of_line(command), until });
    }

    fn passing(act: impl FnOnce(&mut Passed)) -> Vec<u64> {
        let mut passed = Passed::new();
        act(&mut passed);
        passed.into_iter().map(|(_, unit)| unit.id.0).collect()
    }

    fn come(line: &mut Line, unit: u64, command: &str) -> Vec<u64> {
        let work = Work::Keys(vec![Ask {
            command: Command::Words(Words::of_line(command)),
            session: None,
        }]);
        let unit = Unit { id: UnitId(unit), group: GroupId(1), work };
        passing(|passed| line.come(FROM, unit, passed))
    }

    #[test]
    fn who_has_not_waited_stands_behind_those_who_were_told() {
        let mut line = Line::default();
        expect(&mut line, 1, "BLPOP a 0", 20);
        assert_eq!(come(&mut line, 2, "BRPOP b a 1"), [0; 0]);
        assert_eq!(come(&mut line, 3, "BLPOP c 0"), [3]);
        assert_eq!(come(&mut line, 4, "RPUSH a job"), [4]);
        assert_eq!(line.units(), 1);
        assert_eq!(come(&mut line, 1, "BLPOP a 0"), [1, 2]);
        assert!(line.is_empty());
    }

    #[test]
    fn who_does_not_come_in_its_time_is_passed_over() {
        let mut line = Line::default();
        (1..=3).for_each(|unit| expect(&mut line, unit, "BLPOP a 0", 20 + unit));
        assert_eq!(come(&mut line, 2, "BLPOP a 0"), [0; 0]);
        assert_eq!(passing(|passed| line.pass_over(MonoMillis(20), passed)), [0; 0]);
        assert_eq!(passing(|passed| line.pass_over(MonoMillis(21), passed)), [2]);
        assert_eq!(come(&mut line, 1, "BLPOP a 0"), [0; 0], "it is the last now");
        assert_eq!(passing(|passed| line.dissolve(passed)), [1]);
        assert!(line.is_empty());
    }

    proptest! {
        #[test]
        fn at_each_key_they_pass_as_they_were_told(
            keys in prop::collection::vec("[abc] [a-d]", 8),
            arrivals in Just(Vec::from_iter(0..8_usize)).prop_shuffle(),
            absent in 0..3_usize,
        ) {
            let commands = Vec::from_iter(keys.iter().map(|keys| format!("BLPOP {keys} 0")));
            let mut line = Line::default();
            (0..).zip(&commands).for_each(|(unit, command)| expect(&mut line, unit, command, 20));
            let mut passed = Vec::new();
            for unit in &arrivals[absent..] {
                passed.extend(come(&mut line, *unit as u64, &commands[*unit]));
            }
            prop_assert_eq!(line.is_empty(), absent == 0);
            passed.extend(passing(|passed| line.pass_over(MonoMillis(20), passed)));
            prop_assert_eq!(passed.len(), 8 - absent);
            for key in ['a', 'b', 'c', 'd'] {
                prop_assert!(passed.iter().filter(|unit| keys[**unit as usize].contains(key)).is_sorted());
            }
            prop_assert!(line.is_empty() && line.keys.is_empty() && line.expected.is_empty());
        }
    }
}
