//! Clients that wait at keys of one group for something to take (BLPOP and its kin): who is told that there is
//! something, and when. Whoever is told sends an ordinary command, so a word too many costs time and nothing
//! else.
//!
//! What must always hold:
//! - who has waited for longest is told first, and no more are told than would find something;
//! - what is there is left to those who were [`Told`], until they have come or their time is over.

use super::told::{Name, Told};
use crate::actors::group::event::{Call, Route};
use crate::kv::{Finding, Words};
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
    pub(super) told: Told,
    /// Keys at which there may be something for somebody.
    stirred: BTreeSet<Bytes>,
    /// How often in a row those who were told of a key have not come.
    misses: BTreeMap<Bytes, u32>,
    /// Keys at which nobody waits any more.
    left: BTreeSet<Bytes>,
    /// See [`Waiting::has_passed_on`].
    has_passed_on: bool,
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
    /// Whether nobody waits, and no bell or read is left of those who did.
    pub(in crate::actors::apply) fn is_idle(&self) -> bool {
        self.clients.is_empty() && self.left.is_empty() && !self.told.has_freed()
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
                self.has_passed_on |=
                    words.destination().is_some_and(|it| self.queues.contains_key(it));
                self.stir(words.sources().cloned());
            }
        }
    }

    /// Whether a client that was told has moved its element to where others wait, and nobody was called since.
    pub(in crate::actors::apply) fn has_passed_on(&self) -> bool {
        self.has_passed_on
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

    /// Those who are to be told now, in this order, and those of them whose places are to be kept. `rehearse` tries
    /// a command, because of one of its keys, as if those that it tried before were done.
    pub(in crate::actors::apply) fn called(
        &mut self,
        rehearse: &mut dyn FnMut(&Words, Option<&Bytes>) -> Finding,
        now: MonoMillis,
    ) -> (Vec<Name>, Vec<Call>) {
        self.has_passed_on = false;
        let keys = std::mem::take(&mut self.stirred);
        if keys.is_empty() {
            return (Vec::new(), Vec::new());
        }
        for words in self.told.expected() {
            rehearse(words, None);
        }
        let (called, mut calls) = (self.finders(&keys, rehearse), Vec::new());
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
        rehearse: &mut dyn FnMut(&Words, Option<&Bytes>) -> Finding,
    ) -> Vec<Name> {
        let (mut called, mut known) = (Vec::new(), BTreeSet::new());
        // A rehearsal looks at all keys of a command: one for each of them would cost their square. What a BLMOVE
        // brings meanwhile rings its bell when it is done.
        let mut in_vain = BTreeSet::new();
        // Who waits at several may take from any: not before one who has waited there for longer.
        let mut keys = Vec::from_iter(keys);
        keys.sort_by_cached_key(|key| self.queues.get(*key).and_then(|queue| queue.order.first()));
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
                let finding = if empty.contains(&client.rivals) || in_vain.contains(name) {
                    Finding::NothingThere
                } else {
                    rehearse(&client.words, Some(key))
                };
                if finding == Finding::Nothing {
                    in_vain.insert(*name);
                }
                if finding != Finding::End {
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

    /// All of them and the reads behind those who were told, who are forgotten.
    pub(in crate::actors::apply) fn take_all(&mut self) -> Vec<Name> {
        let Self { clients, queues, left, told, .. } = std::mem::take(self);
        self.left = left.into_iter().chain(queues.into_keys()).collect();
        clients.into_keys().chain(told.into_reads()).collect()
    }
}

#[cfg(test)]
mod tests;
