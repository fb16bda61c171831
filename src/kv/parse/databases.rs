//! Databases: which there are, and commands from one to another.

use super::arguments::Answer;
use crate::database::{DATABASES, stored};
use crate::kv::{Command, ReplyError};

/// The database of this number.
///
/// # Errors
/// When there is none.
pub fn chosen(number: i32) -> Answer<u8> {
    let chosen = u8::try_from(number).ok().filter(|number| *number < DATABASES);
    chosen.ok_or_else(|| ReplyError::err("DB index is out of range"))
}

/// Makes a command one from a key of a database to one of another.
///
/// # Errors
/// When there is no such database, or both keys are one.
pub fn across(mut command: Command, from: u8, to: i32) -> Answer<Command> {
    let to = chosen(to)?;
    let (Command::Move { from: source, to: target }
    | Command::Copy { from: source, to: target, .. }) = &mut command
    else {
        return Err(ReplyError::syntax());
    };
    (*source, *target) = (stored(from, source), stored(to, target));
    if source == target { Err(same_object()) } else { Ok(command) }
}

/// Of a command that copies or moves a key to itself.
pub(super) fn same_object() -> ReplyError {
    ReplyError::err("source and destination objects are the same")
}
