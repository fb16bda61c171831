//! Keys at which clients of this replica wait for something to take. No part of the replicated state: whoever is
//! told that there is something sends an ordinary command, which may come too late.

use super::layout::data_key;
use super::state::Machine;
use bytes::Bytes;
use std::collections::BTreeSet;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Bells {
    keys: BTreeSet<Bytes>,
    rung: BTreeSet<Bytes>,
}

impl Bells {
    /// Any key may be gone.
    pub(super) fn all_changed(&mut self) {
        self.rung.clone_from(&self.keys);
    }

    /// A key was written or removed.
    pub(super) fn changed(&mut self, row: &[u8]) {
        if self.keys.is_empty() {
            return;
        }
        if let Some(key) = data_key(row).ok().and_then(|key| self.keys.get(key)) {
            self.rung.insert(key.clone());
        }
    }
}

impl Machine {
    /// From now on changes of this key ring, or do no more.
    pub fn listen(&mut self, key: &Bytes, yes: bool) {
        if yes {
            self.bells.keys.insert(key.clone());
        } else {
            self.bells.keys.remove(key);
        }
    }

    /// The keys that have changed since this was asked last.
    pub fn take_rung(&mut self) -> BTreeSet<Bytes> {
        std::mem::take(&mut self.bells.rung)
    }
}
