//! The keys on the [desk](super::desk), found by their names: a script comes back to the same ones, and to work out a row
//! takes two hashes.
//!
//! Must hold: they are given back in the order of their rows, by which new trees get their names.

use super::slot::Slot;
use crate::ids::Epoch;
use crate::kv::keys::Entry;
use foldhash::fast::RandomState;
use indexmap::IndexSet;
use std::borrow::Borrow;
use std::hash::{Hash, Hasher};

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Hand {
    /// The one that was opened last. It is often the next, and of most reads the only one.
    last: Option<Box<Opened>>,
    others: IndexSet<Box<Opened>, RandomState>,
}

/// A key in the hand.
#[derive(Debug)]
pub(super) struct Opened {
    /// No bucket changes hands or epoch while a key of it is here.
    pub(super) epoch: Epoch,
    pub(super) slot: Slot,
    pub(super) entry: Entry,
}

impl Hand {
    pub(super) fn last(&mut self) -> Option<&mut Opened> {
        self.last.as_deref_mut()
    }

    /// Makes it the last one.
    pub(super) fn open(&mut self, name: &[u8]) -> Option<&mut Opened> {
        let found = self.remove(name)?;
        self.add(found);
        self.last()
    }

    /// Likewise, of one that is not here.
    pub(super) fn add(&mut self, key: Box<Opened>) {
        if let Some(before) = self.last.replace(key) {
            self.others.insert(before);
        }
    }

    pub(super) fn remove(&mut self, name: &[u8]) -> Option<Box<Opened>> {
        self.last.take_if(|last| last.slot.key() == name).or_else(|| self.others.swap_take(name))
    }

    pub(super) fn retain(&mut self, stays: impl Fn(&Entry) -> bool) {
        self.last.take_if(|last| !stays(&last.entry));
        self.others.retain(|key| stays(&key.entry));
    }

    pub(super) fn into_sorted(self) -> impl Iterator<Item = Box<Opened>> {
        let all = self.others.into_iter().chain(self.last);
        // Rows are in the order of their buckets, which mostly decide.
        let mut all = Vec::from_iter(all.map(|key| (key.slot.bucket(), key)));
        all.sort_unstable_by(|(bucket, key), (other_bucket, other)| {
            bucket.cmp(other_bucket).then_with(|| key.slot.row().cmp(other.slot.row()))
        });
        all.into_iter().map(|(_, key)| key)
    }
}

impl Borrow<[u8]> for Box<Opened> {
    fn borrow(&self) -> &[u8] {
        self.slot.key()
    }
}

impl PartialEq for Opened {
    fn eq(&self, other: &Self) -> bool {
        self.slot.key() == other.slot.key()
    }
}

impl Eq for Opened {}

impl Hash for Opened {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.slot.key().hash(state);
    }
}
