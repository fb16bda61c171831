//! Clients that were told of something to take, and whose commands have not been carried out yet.

use crate::actors::group::event::{Call, ReplyTo};
use crate::kv::Words;
use crate::net::message::UnitId;
use crate::time::MonoMillis;
use std::collections::{BTreeMap, BTreeSet};

/// How long what is there is left to those who were told.
pub(super) const PATIENCE_MILLIS: u64 = 20;
/// And so much longer once the command has reached the leader: then it is the commit that takes its time.
const COMMIT_MILLIS: u64 = 1_000;

/// A client, by its router and a unit of it.
pub(super) type Name = (ReplyTo, UnitId);

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Told {
    /// In the order in which they were told.
    clients: BTreeMap<u64, Client>,
    /// When the time of each is over.
    ends: BTreeSet<(MonoMillis, u64)>,
    last: u64,
    /// By the names under which their commands will come.
    numbers: BTreeMap<Name, u64>,
}

#[derive(Debug)]
struct Client {
    /// `None` if its command cannot be known: it may have come.
    sequel: Option<Name>,
    words: Words,
    until: MonoMillis,
}

impl Told {
    /// A client is told now; what the driver needs to keep its place.
    pub(super) fn add(&mut self, (to, unit): Name, words: Words, now: MonoMillis) -> Option<Call> {
        let until = MonoMillis(now.0 + PATIENCE_MILLIS);
        let call = unit.sequel().map(|unit| Call { to, unit, words: words.clone(), until });
        let sequel = call.as_ref().map(|call| (to, call.unit));
        self.last += 1;
        // It has asked twice.
        if let Some(earlier) = sequel.and_then(|name| self.numbers.insert(name, self.last)) {
            self.remove(earlier);
        }
        self.clients.insert(self.last, Client { sequel, words, until });
        self.ends.insert((until, self.last));
        // One that cannot be known would stand behind all who have a place.
        call.filter(|_| self.numbers.len() == self.clients.len())
    }

    /// A unit has reached the leader.
    pub(super) fn arrived(&mut self, name: Name) {
        let Some(number) = self.numbers.get(&name) else { return };
        let Some(client) = self.clients.get_mut(number) else { return };
        self.ends.remove(&(client.until, *number));
        client.until.0 += COMMIT_MILLIS;
        self.ends.insert((client.until, *number));
    }

    fn remove(&mut self, number: u64) -> Option<Client> {
        let client = self.clients.remove(&number)?;
        self.ends.remove(&(client.until, number));
        Some(client)
    }

    /// A unit was carried out: its command, if it was expected.
    pub(super) fn came(&mut self, name: Name) -> Option<Words> {
        let number = self.numbers.remove(&name)?;
        self.remove(number).map(|client| client.words)
    }

    /// The commands that are still to come, in their order.
    pub(super) fn expected(&self) -> impl Iterator<Item = &Words> {
        self.clients.values().filter(|client| client.sequel.is_some()).map(|client| &client.words)
    }

    /// When the time of the first is over.
    pub(super) fn next_end(&self) -> Option<MonoMillis> {
        self.ends.first().map(|(until, _)| *until)
    }

    /// The commands of those whose time is over, who are forgotten.
    pub(super) fn take_overdue(&mut self, now: MonoMillis) -> Vec<Words> {
        let mut overdue = Vec::new();
        while let Some(&(_, number)) = self.ends.first().filter(|(until, _)| *until <= now)
            && let Some(client) = self.remove(number)
        {
            if let Some(name) = client.sequel {
                self.numbers.remove(&name);
            }
            overdue.push(client.words);
        }
        overdue
    }
}
