//! Tells the rows which keys the next commands name, which expire next, and which nodes are written next. Most of what
//! a small command costs is waiting for memory, and for many rows together the processor waits once. Nothing depends on
//! it but speed.
//!
//! For the nodes that the commands will read it goes on in `leaves`; while rows come from the disk, also in `scouting`.

use super::layout::due_place;
use super::state::Machine;
use crate::ids::Bucket;
use crate::kv::command::Command;
use crate::kv::hash::key_hash;
use crate::rows::Rows;
use crate::shard::bucket_of;
use bytes::Bytes;
use smallvec::SmallVec;

/// So many commands are looked at together.
pub const FORESEEN_COMMANDS: usize = 64;
/// So many nodes of a tree that are about to be written.
pub(super) const FORESEEN_NODES: usize = 32;
/// Fewer keys gain less than it costs to name them twice.
const KEYS_MIN: usize = 3;
/// The rows of more would push each other out of the processor's caches.
const KEYS_MAX: usize = 256;
/// While they come from the disk, larger caches keep them.
const SLOW_KEYS_MAX: usize = 4_096;
/// A longer key takes longer to hash than to wait for in memory.
const KEY_BYTES_MAX: usize = 128;

impl Machine {
    /// These commands, [`FORESEEN_COMMANDS`] at most, come next.
    pub fn foresee<'a>(
        &self,
        rows: &impl Rows,
        commands: impl Iterator<Item = &'a Command> + Clone,
    ) {
        self.foresee_keys(rows, commands.clone());
        let alone = commands.flat_map(|command| match command {
            Command::Together { commands, .. } => commands.as_slice(),
            command => std::slice::from_ref(command),
        });
        let words = alone.filter_map(|command| match command {
            Command::Words(words) | Command::Within { words, .. } => Some(words),
            _ => None,
        });
        if self.trees.is_used() {
            self.foresee_leaves(rows, words.clone());
            if rows.waits_for_disk() {
                self.scout(rows, words);
            }
        }
    }

    /// The same for the rows of their keys alone.
    pub(super) fn foresee_keys<'a>(
        &self,
        rows: &impl Rows,
        mut commands: impl Iterator<Item = &'a Command>,
    ) {
        let mut keys = SmallVec::<[&Bytes; FORESEEN_COMMANDS]>::new();
        let (most, longest) = match rows.waits_for_disk() {
            true => (SLOW_KEYS_MAX, usize::MAX),
            false => (KEYS_MAX, KEY_BYTES_MAX),
        };
        let mut fills = |key: &'a Bytes| {
            if key.len() <= longest && keys.last() != Some(&key) {
                keys.push(key);
            }
            keys.len() == most
        };
        commands.any(|command| command.any_key(&mut fills));
        if keys.len() < KEYS_MIN {
            return;
        }
        // A short loop of its own for what waits for memory.
        let buckets: Vec<_> = keys.iter().map(|key| bucket_of(key)).collect();
        let epoch_of = |bucket: &_| self.buckets.get(*bucket).unwrap_or_default().epoch;
        let epochs: Vec<_> = buckets.iter().map(epoch_of).collect();
        rows.foresee(keys.iter().zip(buckets).zip(epochs).map(|((key, bucket), epoch)| {
            self.layout.data(bucket, epoch, key_hash(&self.meta.hash_key, key), key)
        }));
    }

    /// The keys of these due rows are removed next. They were written a whole time to live ago.
    pub(super) fn foresee_due(&self, rows: &impl Rows, due: &[Vec<u8>]) {
        if due.len() > 1 {
            let places = due.iter().filter_map(|row| due_place(row).ok());
            let places = places.filter(|(bucket, epoch, ..)| {
                self.buckets.get(*bucket).is_some_and(|state| state.is_swept_in(*epoch))
            });
            rows.foresee(
                places.map(|(bucket, epoch, hash, key)| self.layout.data(bucket, epoch, hash, key)),
            );
        }
    }

    pub(super) fn foresee_nodes(
        &self,
        rows: &impl Rows,
        bucket: Bucket,
        tree: u64,
        nodes: impl ExactSizeIterator<Item = u64>,
    ) {
        // A few that were just read are still there.
        if nodes.len() == FORESEEN_NODES {
            let epoch = self.buckets.get(bucket).unwrap_or_default().epoch;
            rows.foresee_writes(nodes.map(|node| self.layout.part(bucket, epoch, tree, node)));
        }
    }
}
