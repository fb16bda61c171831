//! Scripts that had to be ended. Each holds up its group for seconds, and an entry has room for a
//! thousand: so behind a few of them the entry's other scripts are not begun. The same holds for a
//! unit of reads.
//!
//! Part of the replicated state machine. Must always hold: the count begins anew with each entry,
//! whatever was read before.

use crate::kv::command::Command;
use crate::kv::reply::ReplyError;
use std::cell::Cell;

/// One alone costs nobody else an error.
const RUNAWAYS_MAX: u32 = 2;
/// From this feature level on they are counted.
const RUNAWAYS_LEVEL: u32 = 12;

/// How many there were in the present entry, or unit of reads.
#[derive(Debug, Default)]
pub(super) struct Runaways(Cell<u32>);

impl Runaways {
    pub(super) fn begin(&self) {
        self.0.set(0);
    }

    pub(super) fn count(&self) {
        self.0.update(|count| count + 1);
    }

    /// Refuses a script, or a whole transaction that has one, before it has done anything.
    pub(super) fn admit(&self, command: &Command, level: u32) -> Result<(), ReplyError> {
        if self.0.get() >= RUNAWAYS_MAX && level >= RUNAWAYS_LEVEL && command.has_script() {
            return Err(ReplyError::not_done("scripts just before this one had to be ended"));
        }
        Ok(())
    }
}
