//! Clients that wait at keys of one group for something to take (BLPOP and its kin): who is told that there is
//! something, and when. Whoever is told sends an ordinary command, so a word too many costs time and nothing
//! else.
//!
//! What must always hold:
//! - who has waited for longest is told first, and no more are told than would find something;
//! - what is there is left to those who were [`Told`], until they have come or their time is over.

use super::told::{Name, Told};
use crate::actors::group::event::{Call, Route};
use crate::kv::Words;
use crate::net::message::Await;
use crate::time::{MonoMillis, UnixMillis};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// See the module's first lines.
#[derive(Debug, Default)]
pub(in crate::actors::apply) struct Waiting {
    clients: BTreeMap<Name, Client>,
    /// At each key.
    queues: BTreeMap<Bytes, Queue>,
    /// When each gives up.
    ends: BTreeSet<(MonoMillis, Name)>,
    told: Told,
    /// Keys at which there may be something for somebody.
    stirred: BTreeSet<Bytes>,
    /// How often in a row those who were told of a key have not come.
    misses: BTreeMap<Bytes, u32>,
    /// Keys at which nobody waits any more.
    left: BTreeSet<Bytes>,
}

/// See [`Words::rivals`].
type Rivals = (&'static str, Bytes);

#[derive(Debug, Default)]
struct Queue {
    /// In the order in which they are told.
    order: BTreeSet<(UnixMillis, Name)>,
    /// How many of them there are of each kind.
    kinds: BTreeMap<Rivals, usize>,
}

impl Queue {
    fn join(&mut self, name: Name, client: &Client) {
        // A command may name a key twice.
        if self.order.insert((client.since, name)) {
            *self.kinds.entry(client.rivals.clone()).or_default() += 1;
        }
    }

    fn leave(&mut self, name: Name, client: &Client) {
        if self.order.remove(&(client.since, name))
            && let Some(count) = self.kinds.get_mut(&client.rivals)
        {
            *count -= 1;
            if *count == 0 {
                self.kinds.remove(&client.rivals);
            }
        }
    }
}

#[derive(Debug)]
struct Client {
    words: Words,
    rivals: Rivals,
    since: UnixMillis,
    until: MonoMillis,
}

impl Waiting {
    /// Whether nobody waits, and no bell is left of those who did.
    pub(in crate::actors::apply) fn is_idle(&self) -> bool {
        self.clients.is_empty() && self.left.is_empty()
    }

    /// The keys at which nobody waits any more, since this was asked last.
    pub(in crate::actors::apply) fn take_left(&mut self) -> BTreeSet<Bytes> {
        let mut left = std::mem::take(&mut self.left);
        left.retain(|key| !self.queues.contains_key(key));
        left
    }

    /// The keys at which somebody waits.
    pub(in crate::actors::apply) fn keys(&self) -> BTreeSet<Bytes> {
        self.queues.keys().cloned().collect()
    }

    /// When something has to be done even if nothing happens.
    pub(in crate::actors::apply) fn next_look(&self) -> Option<MonoMillis> {
        let end = self.ends.first().map(|(at, _)| *at);
        [end, self.told.next_end()].into_iter().flatten().min()
    }

    /// Keeps a client. One that comes again takes its place again.
    pub(in crate::actors::apply) fn keep(
        &mut self,
        name: Name,
        words: Words,
        wait: &Await,
        now: MonoMillis,
    ) {
        self.remove(name);
        let until = MonoMillis(now.0.saturating_add(wait.millis));
        let client = Client { rivals: words.rivals(), words, since: wait.since, until };
        for key in client.words.sources() {
            self.queues.entry(key.clone()).or_default().join(name, &client);
        }
        self.ends.insert((until, name));
        self.clients.insert(name, client);
    }

    /// Forgets a client.
    pub(in crate::actors::apply) fn remove(&mut self, name: Name) {
        let Some(client) = self.clients.remove(&name) else { return };
        self.ends.remove(&(client.until, name));
        for key in client.words.sources() {
            if let Some(queue) = self.queues.get_mut(key) {
                queue.leave(name, &client);
                if queue.order.is_empty() {
                    self.queues.remove(key);
                    self.misses.remove(key);
                    self.left.insert(key.clone());
                }
            }
        }
    }

    /// There may be something at these keys.
    pub(in crate::actors::apply) fn stir(&mut self, keys: impl IntoIterator<Item = Bytes>) {
        self.stirred.extend(keys.into_iter().filter(|key| self.queues.contains_key(key)));
    }

    /// This unit has reached the leader. Its client is not absent, so it gets time for the commit.
    pub(in crate::actors::apply) fn arrived(&mut self, name: Name) {
        self.told.arrived(name);
    }

    /// These units have been carried out. Who was told may have left what it was told of, and taken something else.
    pub(in crate::actors::apply) fn came(&mut self, routes: &[Route]) {
        for route in routes {
            if let Some(words) = self.told.came((route.to, route.unit)) {
                self.stir(words.sources().cloned());
            }
        }
    }

    /// What was left to those who have not come in their time is for others. Whether there were any.
    pub(in crate::actors::apply) fn pass_over(&mut self, now: MonoMillis) -> bool {
        let absent = self.told.take_overdue(now);
        let keys = BTreeSet::from_iter(absent.iter().flat_map(Words::sources));
        for key in keys.into_iter().filter(|key| self.queues.contains_key(*key)) {
            *self.misses.entry(key.clone()).or_default() += 1;
            self.stirred.insert(key.clone());
        }
        !absent.is_empty()
    }

    /// Those who are to be told now, in this order, and those of them whose places are to be kept. `ends` tries a
    /// command as if those that it tried before were done, and says whether a key of it ends its waiting.
    pub(in crate::actors::apply) fn called(
        &mut self,
        ends: &mut dyn FnMut(&Words, Option<&Bytes>) -> bool,
        now: MonoMillis,
    ) -> (Vec<Name>, Vec<Call>) {
        let keys = std::mem::take(&mut self.stirred);
        if keys.is_empty() {
            return (Vec::new(), Vec::new());
        }
        for words in self.told.expected() {
            ends(words, None);
        }
        let (called, mut calls) = (self.finders(&keys, ends), Vec::new());
        for name in &called {
            // Who only reads takes nothing from others.
            if let Some(client) = self.clients.get(name).filter(|client| client.words.is_write()) {
                calls.extend(self.told.add(*name, client.words.clone(), now));
            }
            self.remove(*name);
        }
        (called, calls)
    }

    /// Those whose waiting ends because of these keys.
    fn finders(
        &mut self,
        keys: &BTreeSet<Bytes>,
        ends: &mut dyn FnMut(&Words, Option<&Bytes>) -> bool,
    ) -> Vec<Name> {
        let (mut called, mut known) = (Vec::new(), BTreeSet::new());
        // Who waits at several may take from any: not before one who has waited there for longer.
        let mut keys = Vec::from_iter(keys);
        keys.sort_by_key(|key| self.queues.get(*key).and_then(|queue| queue.order.first()));
        for key in keys {
            let (before, mut empty) = (called.len(), BTreeSet::new());
            // Those of a node that is gone do not come: each time twice as many are told.
            let misses = self.misses.get(key).copied().unwrap_or(0);
            let mut spare = (1_usize << misses.min(16)) - 1;
            let queue = self.queues.get(key);
            let kinds = queue.map_or(0, |queue| queue.kinds.len());
            for (_, name) in queue.into_iter().flat_map(|queue| &queue.order) {
                let Some(client) = self.clients.get(name) else { continue };
                if known.contains(name) {
                    continue;
                }
                if empty.contains(&client.rivals) || !ends(&client.words, Some(key)) {
                    empty.insert(&client.rivals);
                    if called.len() == before || spare == 0 {
                        // Thousands may wait behind it, for whom there is nothing either.
                        if empty.len() == kinds {
                            break;
                        }
                        continue;
                    }
                    spare -= 1;
                }
                called.push(*name);
                known.insert(*name);
            }
            if called.len() == before {
                self.misses.remove(key);
            }
        }
        called
    }

    /// Those whose time is up, who are forgotten.
    pub(in crate::actors::apply) fn take_ended(&mut self, now: MonoMillis) -> Vec<Name> {
        let ended = self.ends.iter().take_while(|(until, _)| *until <= now);
        let ended: Vec<_> = ended.map(|(_, name)| *name).collect();
        ended.iter().for_each(|name| self.remove(*name));
        ended
    }

    /// All of them, who are forgotten.
    pub(in crate::actors::apply) fn take_all(&mut self) -> Vec<Name> {
        let Self { clients, queues, left, .. } = std::mem::take(self);
        self.left = left.into_iter().chain(queues.into_keys()).collect();
        clients.into_keys().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::told::PATIENCE_MILLIS;
    use super::*;
    use crate::actors::group::event::ReplyTo;
    use crate::kv::Command;
    use crate::net::message::UnitId;

    const FROM: ReplyTo = ReplyTo::Worker(0);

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
        let mut ends = |_: &Words, _: Option<&Bytes>| {
            let finds = elements > 0;
            elements = elements.saturating_sub(1);
            finds
        };
        let (called, _) = waiting.called(&mut ends, MonoMillis(now));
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
    fn readers_of_the_same_are_tried_once_while_there_is_nothing() {
        let mut waiting = Waiting::default();
        for unit in 0..100 {
            keep(&mut waiting, unit, &format!("XREAD BLOCK {unit} STREAMS a {}", unit % 2), unit);
        }
        let mut tried = 0;
        let mut ends = |_: &Words, _: Option<&Bytes>| {
            tried += 1;
            false
        };
        waiting.stir(waiting.keys());
        assert!(waiting.called(&mut ends, MonoMillis(0)).0.is_empty());
        assert_eq!(tried, 2);
        assert_eq!(called(&mut waiting, "a", 100, 0).len(), 100);
        assert_eq!(waiting.next_look(), None, "nothing is left to them");
    }

    #[test]
    fn who_cannot_be_known_when_it_comes_keeps_nobody_waiting() {
        let mut waiting = Waiting::default();
        (1..=3).for_each(|unit| keep_as(&mut waiting, (FROM, UnitId(unit)), "BLPOP a 0", unit));
        assert_eq!(called(&mut waiting, "a", 1, 0), [1]);
        waiting.stir(["a".into()]);
        let mut elements = [true].into_iter();
        let (called, calls) = waiting.called(&mut |_, _| elements.next().is_some(), MonoMillis(1));
        assert!(called == [(FROM, UnitId(2))] && calls.is_empty());
        assert!(waiting.pass_over(MonoMillis(PATIENCE_MILLIS)));
        assert_eq!(told(&mut waiting, 1, PATIENCE_MILLIS), [3]);
        keep(&mut waiting, 4, "BLPOP a 0", 4);
        waiting.stir(["a".into()]);
        let (called, calls) = waiting.called(&mut |_, _| true, MonoMillis(PATIENCE_MILLIS));
        assert!(called == [name(4)] && calls.is_empty(), "nor has it to stand behind others");
    }

    #[test]
    fn who_finds_nothing_stands_in_the_way_of_its_rivals_alone() {
        let mut waiting = Waiting::default();
        let lines = ["BLPOP a a 0", "BLPOP a 0", "XREAD BLOCK 0 STREAMS a 1", "BZPOPMIN a 0"];
        (0..).zip(lines).for_each(|(unit, line)| keep(&mut waiting, unit, line, unit));
        let mut tried = Vec::new();
        let mut ends = |words: &Words, _: Option<&Bytes>| {
            tried.push(words.spec().name);
            words.spec().name == "bzpopmin"
        };
        waiting.stir(waiting.keys());
        assert_eq!(waiting.called(&mut ends, MonoMillis(0)).0, [name(3)]);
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
        let (_, calls) = waiting.called(&mut |_, _| true, MonoMillis(0));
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
}
