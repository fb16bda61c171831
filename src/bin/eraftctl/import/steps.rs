//! What is to be done with what a file has.

use bytes::Bytes;
use eraft::kv::Command;
use eraft::kv::functions::Policy;
use eraft::rdb::RdbError;
use eraft::text::{Lines, printable};
use std::fmt;
use tokio::sync::mpsc;

/// A key by its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Named {
    pub(super) database: u64,
    pub(super) name: Bytes,
}

impl Named {
    /// A command on such keys, in their database.
    pub(super) fn placed(&self, mut command: Command) -> Command {
        command.place_in(u8::try_from(self.database).expect("others are refused"));
        command
    }

    /// Several as one. Each is placed by itself: a script has its database in it.
    pub(super) fn together(&self, commands: Vec<Command>) -> Command {
        let commands = commands.into_iter().map(|command| self.placed(command)).collect();
        Command::Together { watched: Vec::new(), commands }
    }
}

impl fmt::Display for Named {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "key \"{}\"", printable(&self.name, Lines::Joined))?;
        if self.database > 0 { write!(f, " of database {}", self.database) } else { Ok(()) }
    }
}

/// Keys and the commands that make them, in any order.
pub(super) type Batch = Vec<(Named, Command)>;

/// One of the commands that make a large key.
pub(super) struct Piece {
    pub(super) command: Command,
    pub(super) is_last: bool,
}

/// See the module's first lines.
pub(super) enum Step {
    /// The text of a library of functions.
    Library(Bytes, Policy),
    Batch(Batch),
    /// A key that is made by several commands, one after the other. The last one's reply counts.
    Large {
        name: Named,
        pieces: mpsc::Receiver<Piece>,
    },
    Expired,
    /// Something is not imported, and why.
    Refused(String),
    /// So much of the file is read.
    At(u64),
}

/// Why reading ends before the file does.
#[derive(Debug)]
pub(super) enum Stop {
    /// Nobody wants to hear any more.
    Unheard,
    Damaged(RdbError),
}

impl From<RdbError> for Stop {
    fn from(error: RdbError) -> Self {
        Self::Damaged(error)
    }
}

impl<T> From<mpsc::error::SendError<T>> for Stop {
    fn from(_: mpsc::error::SendError<T>) -> Self {
        Self::Unheard
    }
}
