//! Commands on one bucket keep their order, also behind one that has to wait for another bucket of
//! its own: they are sent back with it.
//!
//! Part of the replicated state machine. Must always hold: it is empty when an entry begins.

use crate::ids::Bucket;
use crate::kv::command::Command;
use crate::kv::reply::Redirect;
use std::collections::BTreeSet;

/// From this feature level on nothing overtakes.
const QUEUE_LEVEL: u32 = 12;

/// The buckets of commands of the present entry that were sent back, and will come again.
#[derive(Debug, Default)]
pub(super) struct Queue(BTreeSet<Bucket>);

impl Queue {
    /// A command was sent back.
    pub(super) fn note(&mut self, command: &Command, why: Redirect, level: u32) {
        // With one bucket gone and another here it is refused, and does not come again.
        if level >= QUEUE_LEVEL
            && !matches!(why, Redirect::Moved { .. })
            && command.has_several_keys()
        {
            self.0.extend(command.buckets());
        }
    }

    /// Sends a command back if it would overtake.
    pub(super) fn admit(&self, command: &Command) -> Result<(), Redirect> {
        if self.0.is_empty() {
            return Ok(());
        }
        let taken = command.buckets().into_iter().find(|bucket| self.0.contains(bucket));
        taken.map_or(Ok(()), |bucket| Err(Redirect::NotYet { bucket }))
    }
}
