//! A machine's rows, in memory.

use bytes::Bytes;
use eraft::ids::{Bucket, GroupId};
use eraft::kv::{Genesis, Machine, SessionLimits};
use eraft::rows::{RowGeneration, Rows};
use eraft::time::UnixMillis;
use std::collections::BTreeMap;

const GROUP: GroupId = GroupId(1);
const GENERATION: RowGeneration = RowGeneration(1);

/// The rows, and those that they may be reverted to.
#[derive(Default)]
pub(crate) struct Memory(BTreeMap<Vec<u8>, Bytes>, BTreeMap<Vec<u8>, Bytes>);

impl Memory {
    /// A new machine in them.
    pub(crate) fn machine(&mut self, buckets: Vec<Bucket>) -> Machine {
        let genesis = Genesis {
            hash_key: [1; 16],
            buckets,
            time: UnixMillis(0),
            value_bytes_max: 1 << 20,
            sessions: SessionLimits { sessions: 1, replies: 1, bytes: 1 },
        };
        Machine::create(GROUP, GENERATION, self, &genesis)
    }

    /// The machine as a restart would find it.
    pub(crate) fn reopened(&mut self, machine: &mut Machine) -> Machine {
        machine.flush_meta(self);
        Machine::open(GROUP, GENERATION, self).expect("its rows are whole").expect("it has some")
    }
}

impl Rows for Memory {
    fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.0.get(key).cloned()
    }

    fn range(&self, from: &[u8], to: &[u8], each: &mut dyn FnMut(&[u8], &[u8]) -> bool) {
        self.0.range(from.to_vec()..to.to_vec()).all(|(key, value)| each(key, value));
    }

    fn put(&mut self, key: Vec<u8>, value: Bytes) {
        self.0.insert(key, value);
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.0.remove(&key);
    }

    fn set_revertible(&mut self, yes: bool) {
        self.1 = if yes { self.0.clone() } else { BTreeMap::new() };
    }

    fn revert(&mut self) {
        self.0.clone_from(&self.1);
    }
}
