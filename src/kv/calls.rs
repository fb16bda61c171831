//! The commands that scripts ask for, as statistics, MONITOR and the audit log hear of them; and what scripts log.

use super::spec::{Found, Name};
use bytes::Bytes;

/// What became of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// It was answered.
    Done,
    /// It was not understood, or not allowed.
    Rejected,
    /// It was answered with an error.
    Failed,
}

/// One command of a script.
pub(super) struct Call<'a> {
    /// `None` if there is no such command.
    pub(super) found: Option<Found>,
    pub(super) words: &'a [Bytes],
    pub(super) database: u8,
    pub(super) end: End,
    /// The code of an error that the script gets as a value. Any other goes on to the client.
    pub(super) caught: Option<&'a str>,
}

/// A line of `redis.log`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Logged {
    /// The script's digest, or the function's name.
    pub script: String,
    /// Else it is a notice.
    pub is_warning: bool,
    /// What it says.
    pub text: String,
}

/// What is kept of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Calls {
    /// How often each command came to each end.
    pub counts: Vec<((Found, End), u64)>,
    /// How often `redis.pcall` got an error of each code.
    pub errors: Vec<(String, u64)>,
    /// FLUSHALL and FLUSHDB, if they were carried out.
    pub flushes: Vec<Found>,
    /// Database and words of each, if anybody is interested.
    pub shown: Vec<(u8, Vec<Bytes>)>,
    /// The first lines of `redis.log`.
    pub logged: Vec<Logged>,
    /// How many more there were.
    pub unlogged: u64,
}

impl Calls {
    pub(super) fn count(&mut self, call: &Call<'_>) {
        if let Some(code) = call.caught {
            raise(&mut self.errors, code.to_owned());
        }
        let Some(found) = call.found else { return };
        raise(&mut self.counts, (found, call.end));
        let is_flush = matches!(found.command.id, Name::FlushAll | Name::FlushDb | Name::SwapDb);
        if is_flush && call.end == End::Done && !self.flushes.contains(&found) {
            self.flushes.push(found);
        }
    }
}

/// A script uses few kinds of commands, so a list is fastest.
fn raise<T: PartialEq>(counts: &mut Vec<(T, u64)>, what: T) {
    match counts.iter_mut().find(|(known, _)| *known == what) {
        Some((_, count)) => *count += 1,
        None => counts.push((what, 1)),
    }
}
