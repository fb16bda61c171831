//! Clients that were told of something to take, and whose commands have not been carried out yet.
//!
//! A read of one of their keys stands behind them, as writes do in `group/line.rs`. It waits for nobody beyond their
//! time, and for later ones only where an element is passed on. A confirmed read may be answered from any later state.

use crate::actors::group::event::{Call, ConfirmedRead, ReplyTo};
use crate::controls::{Control, active};
use crate::kv::Words;
use crate::net::message::{UnitId, Work};
use crate::time::{MonoMillis, UnixMillis};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// How long what is there is left to those who were told.
pub(super) const PATIENCE_MILLIS: u64 = 20;
/// And so much longer once the command has reached the leader: then it is the commit that takes its time.
const COMMIT_MILLIS: u64 = 1_000;
/// A router whose clients were late so often in a row is too far away: nobody waits for them, until one is in time.
pub(super) const MISSES_MAX: u8 = 8;
/// A read follows an element that BLMOVE brings to another waiting client so often: it may go round for ever.
pub(super) const HOPS_MAX: u8 = 3;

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
    /// Those that others stand behind, at each of their keys.
    keys: BTreeMap<Bytes, BTreeSet<u64>>,
    /// Reads that stand behind nobody any more.
    freed: Vec<HeldRead>,
    /// See [`MISSES_MAX`].
    misses: BTreeMap<ReplyTo, u8>,
}

/// A read, with the group's time as it was handed over.
#[derive(Debug)]
pub(super) struct HeldRead {
    pub(super) read: ConfirmedRead,
    pub(super) clock: UnixMillis,
    /// Where the client before it has put its element.
    moved_to: Option<Bytes>,
    hops: u8,
}

#[derive(Debug)]
struct Client {
    /// `None` if its command cannot be known: it may have come.
    sequel: Option<Name>,
    words: Words,
    until: MonoMillis,
    behind: Vec<HeldRead>,
}

impl Told {
    /// A client is told now; what the driver needs to keep its place.
    pub(super) fn add(&mut self, (to, unit): Name, words: Words, now: MonoMillis) -> Option<Call> {
        let until = MonoMillis(now.0 + PATIENCE_MILLIS);
        let is_near = self.misses.get(&to) < Some(&MISSES_MAX);
        let keys = words.keys().filter(|_| is_near).cloned().collect();
        let call = unit.sequel().map(|unit| Call { to, unit, keys, until });
        let sequel = call.as_ref().map(|call| (to, call.unit));
        self.last += 1;
        // It has asked twice.
        if let Some(earlier) = sequel.and_then(|name| self.numbers.insert(name, self.last)) {
            self.remove(earlier);
        }
        for key in call.iter().flat_map(|call| &call.keys) {
            self.keys.entry(key.clone()).or_default().insert(self.last);
        }
        self.clients.insert(self.last, Client { sequel, words, until, behind: Vec::new() });
        self.ends.insert((until, self.last));
        // One that cannot be known would stand behind all who have a place.
        call.filter(|_| self.numbers.len() == self.clients.len())
    }

    /// A unit has reached the leader.
    pub(super) fn arrived(&mut self, name: Name) {
        let Some(number) = self.numbers.get(&name) else { return };
        let Some(client) = self.clients.get_mut(number) else { return };
        self.ends.remove(&(client.until, *number));
        self.misses.remove(&name.0);
        client.until.0 += COMMIT_MILLIS;
        self.ends.insert((client.until, *number));
    }

    fn remove(&mut self, number: u64) -> Option<Client> {
        let mut client = self.clients.remove(&number)?;
        self.ends.remove(&(client.until, number));
        for key in client.words.keys() {
            if self.keys.get_mut(key).is_some_and(|all| all.remove(&number) && all.is_empty()) {
                self.keys.remove(key);
            }
        }
        for held in client.behind.drain(..) {
            match self.last_met(&held.read.work, number) {
                Some(earlier) => earlier.behind.push(held),
                None => self.freed.push(held),
            }
        }
        Some(client)
    }

    /// The last client up to this number that has a key in common with the work.
    fn last_met(&mut self, work: &Work, number: u64) -> Option<&mut Client> {
        let mut last = None;
        let last_at = |key: &Bytes| self.keys.get(key)?.range(..=number).next_back().copied();
        work.commands().for_each(|command| command.each_key(|key| last = last.max(last_at(key))));
        self.clients.get_mut(&last?)
    }

    /// Takes out the reads that have to wait.
    pub(super) fn hold(&mut self, reads: &mut Vec<ConfirmedRead>, clock: UnixMillis) {
        if self.keys.is_empty() || active(Control::ReadBeforeTold) {
            return;
        }
        for read in std::mem::take(reads) {
            match self.last_met(&read.work, self.last) {
                Some(client) => {
                    client.behind.push(HeldRead { read, clock, moved_to: None, hops: 0 })
                }
                None => reads.push(read),
            }
        }
    }

    pub(super) fn has_freed(&self) -> bool {
        !self.freed.is_empty()
    }

    /// The reads that are to be answered, now that all are told who find something.
    pub(super) fn take_freed(&mut self) -> Vec<HeldRead> {
        let mut freed = Vec::new();
        for mut held in std::mem::take(&mut self.freed) {
            let next = held.moved_to.take().filter(|_| held.hops < HOPS_MAX);
            match next.and_then(|key| self.first_taker(&key)) {
                Some(client) => client.behind.push(HeldRead { hops: held.hops + 1, ..held }),
                None => freed.push(held),
            }
        }
        freed
    }

    /// The first client at a key, if it takes from there.
    fn first_taker(&mut self, key: &Bytes) -> Option<&mut Client> {
        let client = self.clients.get_mut(self.keys.get(key)?.first()?)?;
        let takes = client.words.sources().any(|source| source == key);
        takes.then_some(client)
    }

    /// All reads that are not answered yet.
    pub(super) fn into_reads(self) -> impl Iterator<Item = Name> {
        let held = self.clients.into_values().flat_map(|client| client.behind);
        held.chain(self.freed).map(|held| (held.read.to, held.read.unit))
    }

    /// A unit was carried out: its command, if it was expected.
    pub(super) fn came(&mut self, name: Name) -> Option<Words> {
        let number = self.numbers.remove(&name)?;
        let Client { words, behind, .. } = self.clients.get_mut(&number)?;
        behind.iter_mut().for_each(|held| held.moved_to = words.destination().cloned());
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
        let (mut overdue, mut routers) = (Vec::new(), BTreeSet::new());
        while let Some(&(_, number)) = self.ends.first().filter(|(until, _)| *until <= now)
            && let Some(client) = self.remove(number)
        {
            if let Some(name) = client.sequel {
                self.numbers.remove(&name);
                routers.insert(name.0);
            }
            overdue.push(client.words);
        }
        for router in routers {
            let misses = self.misses.entry(router).or_default();
            *misses = misses.saturating_add(1);
        }
        overdue
    }
}
