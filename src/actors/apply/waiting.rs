//! Clients that wait at keys of one group for something to take (BLPOP and its kin): who is told that there is
//! something, and when. Whoever is told sends an ordinary command, so a word too many costs time and nothing
//! else.
//!
//! What must always hold:
//! - who has waited for longest is told first, and no more are told than would find something;
//! - who was told and does not come is passed over after [`PATIENCE_MILLIS`].

use crate::actors::group::event::ReplyTo;
use crate::kv::Words;
use crate::net::message::{Await, UnitId};
use crate::time::{MonoMillis, UnixMillis};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// How long what is there is left to those who were told.
const PATIENCE_MILLIS: u64 = 20;

/// A client, by the unit with which it waits.
pub(in crate::actors::apply) type Name = (ReplyTo, UnitId);

/// See the module's first lines.
#[derive(Debug, Default)]
pub(in crate::actors::apply) struct Waiting {
    clients: BTreeMap<Name, Client>,
    /// At each key.
    queues: BTreeMap<Bytes, Queue>,
    /// When each gives up.
    ends: BTreeSet<(MonoMillis, Name)>,
    /// When it is looked again whether something was left at a key.
    looks: BTreeSet<(MonoMillis, Bytes)>,
    /// The same by key: the time of who was told last counts.
    look_at: BTreeMap<Bytes, MonoMillis>,
    /// How often something was left there in a row.
    misses: BTreeMap<Bytes, u32>,
    /// Keys at which nobody waits any more.
    left: BTreeSet<Bytes>,
}

/// See [`Words::rivals`].
type Rivals = Option<(&'static str, Bytes)>;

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
    pub(in crate::actors::apply) fn is_empty(&self) -> bool {
        self.clients.is_empty()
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
        let look = self.looks.first().map(|(at, _)| *at);
        [end, look].into_iter().flatten().min()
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

    /// These keys have changed: those whose waiting ends with that, who are told and forgotten.
    pub(in crate::actors::apply) fn called(
        &mut self,
        keys: &BTreeSet<Bytes>,
        ends: &mut dyn FnMut(&Words, &Bytes) -> bool,
        now: MonoMillis,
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
                let is_empty = client.rivals.as_ref().is_some_and(|rivals| empty.contains(rivals));
                if is_empty || !ends(&client.words, key) {
                    empty.extend(&client.rivals);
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
        // What is left to somebody may lie at any of its keys.
        let at = MonoMillis(now.0 + PATIENCE_MILLIS);
        let told = called.iter().filter_map(|name| self.clients.get(name));
        for key in told.flat_map(|client| client.words.sources()) {
            if let Some(earlier) = self.look_at.insert(key.clone(), at) {
                self.looks.remove(&(earlier, key.clone()));
            }
            self.looks.insert((at, key.clone()));
        }
        called.iter().for_each(|name| self.remove(*name));
        called
    }

    /// Keys that were left to somebody for long enough.
    pub(in crate::actors::apply) fn take_looks(&mut self, now: MonoMillis) -> BTreeSet<Bytes> {
        let mut keys = BTreeSet::new();
        while self.looks.first().is_some_and(|(at, _)| *at <= now) {
            keys.extend(self.looks.pop_first().map(|(_, key)| key));
        }
        for key in &keys {
            self.look_at.remove(key);
            *self.misses.entry(key.clone()).or_default() += 1;
        }
        keys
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
        std::mem::take(self).clients.into_keys().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::Command;

    fn words(line: &str) -> Words {
        let words = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        Words::new(words).unwrap()
    }

    fn name(unit: u64) -> Name {
        (ReplyTo::Worker(0), UnitId(unit))
    }

    fn keep(waiting: &mut Waiting, unit: u64, line: &str, since: u64) {
        let command = Command::Words(words(line));
        let wait = Await { command, since: UnixMillis(since), millis: 1_000 };
        waiting.keep(name(unit), words(line), &wait, MonoMillis(0));
    }

    /// Those who are told when so many elements come to a key.
    fn called(waiting: &mut Waiting, key: &'static str, mut elements: u64, now: u64) -> Vec<u64> {
        let keys = BTreeSet::from([Bytes::from_static(key.as_bytes())]);
        let mut ends = |_: &Words, _: &Bytes| {
            let finds = elements > 0;
            elements = elements.saturating_sub(1);
            finds
        };
        let called = waiting.called(&keys, &mut ends, MonoMillis(now));
        called.into_iter().map(|(_, unit)| unit.0).collect()
    }

    #[test]
    fn as_many_are_told_as_find_something_the_longest_first() {
        let mut waiting = Waiting::default();
        keep(&mut waiting, 1, "BLPOP a b 0", 30);
        keep(&mut waiting, 2, "BRPOP a 0", 10);
        keep(&mut waiting, 3, "BLMOVE a c LEFT LEFT 0", 20);
        assert_eq!(called(&mut waiting, "c", 9, 0), [0; 0], "nobody takes from there");
        assert_eq!(called(&mut waiting, "a", 2, 0), [2, 3]);
        assert_eq!(waiting.next_look(), Some(MonoMillis(PATIENCE_MILLIS)));
        assert_eq!(waiting.take_looks(MonoMillis(PATIENCE_MILLIS)).len(), 1);
        assert_eq!(called(&mut waiting, "b", 1, 0), [1]);
        assert!(waiting.is_empty() && waiting.keys().is_empty());
    }

    #[test]
    fn who_is_told_has_all_its_time_whoever_was_told_before() {
        let mut waiting = Waiting::default();
        (1..=3).for_each(|unit| keep(&mut waiting, unit, "BLPOP a 0", unit));
        assert_eq!(called(&mut waiting, "a", 1, 0), [1]);
        assert_eq!(called(&mut waiting, "a", 1, 19), [2]);
        assert!(waiting.take_looks(MonoMillis(18 + PATIENCE_MILLIS)).is_empty());
        assert_eq!(waiting.take_looks(MonoMillis(19 + PATIENCE_MILLIS)).len(), 1);
    }

    #[test]
    fn who_finds_nothing_stands_in_the_way_of_its_rivals_alone() {
        let mut waiting = Waiting::default();
        let lines = ["BLPOP a a 0", "BLPOP a 0", "XREAD BLOCK 0 STREAMS a 1", "BZPOPMIN a 0"];
        (0..).zip(lines).for_each(|(unit, line)| keep(&mut waiting, unit, line, unit));
        let (keys, mut tried) = (waiting.keys(), Vec::new());
        let mut ends = |words: &Words, _: &Bytes| {
            tried.push(words.spec().name);
            words.spec().name == "bzpopmin"
        };
        assert_eq!(waiting.called(&keys, &mut ends, MonoMillis(0)), [name(3)]);
        assert_eq!(tried, ["blpop", "xread", "bzpopmin"]);
        (1..=2).for_each(|unit| waiting.remove(name(unit)));
        assert!(waiting.queues.values().flat_map(|queue| queue.kinds.values()).eq([&1]));
    }

    #[test]
    fn all_keys_of_who_was_told_are_looked_at_again() {
        let mut waiting = Waiting::default();
        keep(&mut waiting, 1, "BLPOP b a 0", 1);
        keep(&mut waiting, 2, "BLPOP b 0", 2);
        assert_eq!(called(&mut waiting, "a", 1, 0), [1]);
        assert!(waiting.take_looks(MonoMillis(PATIENCE_MILLIS)).contains(&b"b"[..]));
    }

    #[test]
    fn the_key_at_which_somebody_has_waited_for_longest_comes_first() {
        let mut waiting = Waiting::default();
        keep(&mut waiting, 1, "BLPOP b 0", 1);
        keep(&mut waiting, 2, "BLPOP b a 0", 2);
        let called = waiting.called(&waiting.keys(), &mut |_, _| true, MonoMillis(0));
        assert_eq!(called, [name(1), name(2)]);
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
        assert!(waiting.is_empty() && waiting.next_look().is_none());
    }
}
