//! The commands of a unit keep their order behind one on several buckets that is sent back: they are sent back with it.
//! It may come again, or be carried out in another group when its other buckets have followed. Behind a command on one
//! bucket nothing is needed: all on that bucket are sent back alike.
//!
//! Part of the replicated state machine. Must always hold: it is empty when an entry begins.

use super::buckets::Buckets;
use crate::ids::Bucket;
use crate::kv::command::Command;
use crate::kv::reply::{Redirect, Reply};
use std::collections::BTreeSet;

/// From this feature level on, all commands of the entry on the buckets of one that waits are sent back.
const QUEUE_LEVEL: u32 = 12;
/// From this one on it is the rest of its unit instead, and also if a bucket is gone.
const REST_LEVEL: u32 = 38;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Queue {
    /// The rest of the present unit is sent back.
    is_closed: bool,
    /// Below [`REST_LEVEL`].
    waiting: BTreeSet<Bucket>,
}

impl Queue {
    pub(super) fn begin_unit(&mut self) {
        self.is_closed = false;
    }

    /// A command was sent back.
    pub(super) fn note(&mut self, command: &Command, why: Redirect, level: u32) {
        if level >= REST_LEVEL {
            self.is_closed |= command.spans_buckets();
        } else if level >= QUEUE_LEVEL
            && !matches!(why, Redirect::Moved { .. })
            && command.has_several_keys()
        {
            self.waiting.extend(command.buckets());
        }
    }

    /// Sends a command back if it would overtake.
    pub(super) fn admit(&self, command: &Command, buckets: &Buckets) -> Result<(), Redirect> {
        if !self.is_closed && self.waiting.is_empty() {
            return Ok(());
        }
        let mut named = command.buckets().into_iter();
        let held = if self.is_closed {
            // Its router has to hear of those that have moved.
            named.clone().try_for_each(|bucket| buckets.served(bucket).map(drop))?;
            named.next()
        } else {
            named.find(|bucket| self.waiting.contains(bucket))
        };
        held.map_or(Ok(()), |bucket| Err(Redirect::NotYet { bucket }))
    }
}

/// The same for a unit of reads, which has been answered. No other replica has to do it alike.
pub(super) fn keep_order<'a>(
    commands: impl Iterator<Item = &'a Command>,
    replies: &mut [Reply],
    buckets: &Buckets,
) {
    let mut queue = Queue::default();
    for (command, reply) in commands.zip(replies) {
        if let Err(redirect) = queue.admit(command, buckets) {
            *reply = Reply::Redirect(redirect);
        } else if let Reply::Redirect(why) = *reply {
            queue.note(command, why, REST_LEVEL);
        }
    }
}
