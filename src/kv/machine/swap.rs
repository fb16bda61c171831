//! SWAPDB. The database is part of each stored key, so the first row of each is written anew, all in one entry. The
//! other nodes of a collection stay: a key has the same bucket in each database.

use super::fault::{Answer, Fault};
use super::layout::Held;
use super::slot::{Life, Slot};
use super::state::Machine;
use crate::database::{split, stored};
use crate::ids::Bucket;
use crate::kv::events::Class;
use crate::kv::exceeded;
use crate::kv::reply::{Reply, ReplyError};
use crate::limits::BUCKETS;
use crate::rows::Rows;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

/// Keys that are looked at, and bytes of those that are swapped. Part of the replicated state machine.
const KEYS_MAX: u64 = 100_000;
const BYTES_MAX: usize = 32 * 1024 * 1024;
/// What a look at a key or a bucket takes of the entry's budget, also if nothing is swapped in the end.
const LOOK_BYTES: usize = 256;

impl Machine {
    pub(super) fn swap_databases(&mut self, rows: &mut impl Rows, databases: [u8; 2]) -> Answer {
        self.check_whole()
            .map_err(|_| ReplyError::new("CROSSSLOT", "SWAPDB needs one group to have all keys"))?;
        if databases[0] == databases[1] {
            return Ok(Reply::Ok);
        }
        let names = self.names_in(rows, databases)?;
        let pairs: Vec<_> = names.iter().map(|name| databases.map(|it| stored(it, name))).collect();
        self.check_keys(pairs.iter().flatten())?;
        // As in Redis, no key is new by it.
        let events = self.notes.interest.events;
        self.notes.interest.events = events.without(Class::New);
        let swapped = pairs.iter().try_for_each(|[one, other]| {
            let (one, other) = (self.find(rows, one)?, self.find(rows, other)?);
            let (of_one, of_other) = (one.live.clone(), other.live.clone());
            self.exchange(rows, one, of_other)?;
            self.exchange(rows, other, of_one)
        });
        self.notes.interest.events = events;
        self.notes.all_changed();
        swapped.map(|()| Reply::Ok)
    }

    /// The keys of both, as clients know them.
    fn names_in(&mut self, rows: &impl Rows, databases: [u8; 2]) -> Result<BTreeSet<Bytes>, Fault> {
        let (mut names, mut keys, mut bytes) = (BTreeSet::new(), 0, 0);
        let has_some = |bucket: &Bucket| databases.iter().any(|it| self.keys_of(*bucket, *it) > 0);
        let is_too_much = |keys, bytes| keys > KEYS_MAX || bytes > BYTES_MAX;
        self.work.set(self.work.get().saturating_add(BUCKETS.into()));
        let buckets: Vec<_> = (0..BUCKETS).map(Bucket).filter(has_some).collect();
        let looks: u64 =
            buckets.iter().filter_map(|it| self.buckets.get(*it)).map(|it| it.keys).sum();
        self.budget.wrote((looks.min(KEYS_MAX) as usize + usize::from(BUCKETS)) * LOOK_BYTES);
        for bucket in buckets {
            self.walk(rows, (bucket, self.buckets.served(bucket)?), 0, |_, key, live| {
                let (database, name) = split(key);
                keys += 1;
                if let Some(value) = live.filter(|_| databases.contains(&database)) {
                    bytes += key.len() + value.len();
                    names.insert(Bytes::copy_from_slice(name));
                }
                if is_too_much(keys, bytes) {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            })?;
            if is_too_much(keys, bytes) {
                let text = format!(
                    "{}{KEYS_MAX} keys and {BYTES_MAX} bytes at most: let clients SELECT the other \
                     database",
                    exceeded::SWAP
                );
                return Err(ReplyError::err(text).into());
            }
        }
        Ok(names)
    }

    /// Gives a key what the other one had. Its own tree goes there, unless it has expired.
    fn exchange(
        &mut self,
        rows: &mut impl Rows,
        slot: Slot,
        held: Option<Held>,
    ) -> Result<(), Fault> {
        if slot.live.is_none() {
            self.abandon_tree(rows, &slot);
        }
        match held {
            Some(held) => self.keep(rows, slot, Life::of(&held), &held)?,
            None => self.remove_row(rows, slot),
        }
        Ok(())
    }
}
