//! The line in which commands that wait (BLPOP and its kin) go into the log. Clients that were told of something to
//! take answer from all nodes, the nearest first: here they are put back into the order in which they were told.
//! Other writes to their keys stand behind them, since Redis serves them before the next command. Reads do that on
//! the apply thread (`apply/told.rs`).
//!
//! Nobody waits here for longer than the time that the last one before it was given.

use super::event::{Call, ReplyTo};
use crate::controls::{Control, active};
use crate::kv::Command;
use crate::net::message::{Unit, UnitId};
use crate::time::MonoMillis;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// These pass, so that plain producers do not wait: who was told still finds something, if not the same.
const HARMLESS: [&str; 7] = ["lpush", "rpush", "lpushx", "rpushx", "zadd", "xadd", "xack"];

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
    keys: BTreeSet<Bytes>,
    /// At so many of them it is not the first.
    behind: usize,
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
    pub(super) fn expect(&mut self, Call { to, unit, keys, until }: Call) {
        let name = (to, unit);
        if !self.expected.contains_key(&name) {
            let number = self.join(keys, Holder::Expected { name, until });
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
        let mut keys = BTreeSet::new();
        for command in unit.work.commands().filter(|it| unit.id.yields() || it.waits()) {
            self.add_contested(command, &mut keys);
        }
        if keys.is_empty() || active(Control::WriteBeforeTold) {
            return passed.push_back((from, unit));
        }
        self.join(keys, Holder::There(from, unit));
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

    /// The keys at which this command has to stand behind others. At the rest it keeps nobody waiting.
    fn add_contested(&self, command: &Command, keys: &mut BTreeSet<Bytes>) {
        match command {
            Command::Words(words) if HARMLESS.contains(&words.spec().name) => {}
            Command::Together { watched, commands } if watched.is_empty() => {
                commands.iter().for_each(|command| self.add_contested(command, keys));
            }
            _ => command.each_key(|key| {
                if self.keys.contains_key(key) {
                    keys.insert(key.clone());
                }
            }),
        }
    }

    fn join(&mut self, keys: BTreeSet<Bytes>, holder: Holder) -> u64 {
        self.last += 1;
        let mut behind = 0;
        for key in &keys {
            let numbers = self.keys.entry(key.clone()).or_default();
            behind += usize::from(!numbers.is_empty());
            numbers.push_back(self.last);
        }
        self.places.insert(self.last, Place { keys, behind, holder });
        self.last
    }

    /// Lets those of these pass who are there and first at all their keys, and so those behind them.
    fn advance(&mut self, mut numbers: Vec<u64>, passed: &mut Passed) {
        while let Some(number) = numbers.pop() {
            let Some(place) = self.places.get(&number) else { continue };
            if matches!(place.holder, Holder::There(..)) && place.behind == 0 {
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
        for key in &place.keys {
            let Some(numbers) = self.keys.get_mut(key) else { continue };
            numbers.pop_front();
            next.extend(numbers.front());
            if numbers.is_empty() {
                self.keys.remove(key);
            }
        }
        for number in &next {
            self.places.get_mut(number).expect("it is in the line").behind -= 1;
        }
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::GroupId;
    use crate::kv::Words;
    use crate::net::message::{Ask, Work};
    use proptest::prelude::*;

    const FROM: ReplyTo = ReplyTo::Worker(0);

    fn expect(line: &mut Line, unit: u64, command: &str, until: u64) {
        let until = MonoMillis(until);
        let keys = Words::of_line(command).keys().cloned().collect();
        line.expect(Call { to: FROM, unit: UnitId(unit), keys, until });
    }

    fn passing(act: impl FnOnce(&mut Passed)) -> Vec<u64> {
        let mut passed = Passed::new();
        act(&mut passed);
        passed.into_iter().map(|(_, unit)| unit.id.0 & !UnitId(0).yielding().0).collect()
    }

    fn words(command: &str) -> Command {
        Command::Words(Words::of_line(command))
    }

    fn come(line: &mut Line, unit: u64, command: &str) -> Vec<u64> {
        bring(line, UnitId(unit), [words(command)])
    }

    fn bring(line: &mut Line, id: UnitId, commands: impl IntoIterator<Item = Command>) -> Vec<u64> {
        let asks = commands.into_iter().map(|command| Ask { command, session: None });
        let work = Work::Keys(asks.collect());
        let unit = Unit { id, group: GroupId(1), work };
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
    fn other_writes_stand_behind_them_at_source_and_destination_unless_they_only_add() {
        let mut line = Line::default();
        expect(&mut line, 1, "BLMOVE a b LEFT LEFT 0", 20);
        let exec =
            |watched, command| [Command::Together { watched, commands: vec![words(command)] }];
        let mut passes = |unit, all: &[Command]| {
            bring(&mut line, UnitId(unit).yielding(), all.to_vec()) == [unit]
        };
        assert!(!passes(2, &[words("SADD c member"), words("LPOP a")]));
        assert!(!passes(3, &exec(vec![], "LTRIM a 1 0")));
        assert!(!passes(4, &[Command::Del { keys: vec!["a".into(), "b".into()] }]));
        assert!(!passes(5, &exec(vec![("b".into(), 1)], "SPOP c")));
        assert!(passes(6, &[words("SPOP c"), words("LPUSH a job")]));
        assert!(passes(7, &exec(vec![], "LPUSH a job")));
        assert_eq!(come(&mut line, 8, "LTRIM a 1 0"), [8], "a native client's push may follow it");
        assert_eq!(come(&mut line, 1, "BLMOVE a b LEFT LEFT 0"), [1, 2, 3, 4, 5]);
        assert!(line.is_empty() && line.keys.is_empty());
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
