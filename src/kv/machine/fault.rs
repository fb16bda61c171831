//! What can go wrong, in its three kinds: an answer to the client, state that cannot be read, an entry
//! that cannot be applied.

pub use crate::kv::answer::DamagedRow;
pub(super) use crate::kv::answer::{Answer, Fault};

use crate::codec::DecodeError;
use crate::ids::Index;
use crate::kv::entry::PayloadError;
use crate::kv::migration::MoveRefusal;

/// Why an entry could not be applied. The replica must stop, and the machine must be dropped: it may
/// have gone half-way.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    /// Not the next entry.
    #[error("entry {index} does not follow {applied}")]
    OutOfOrder {
        /// The entry.
        index: Index,
        /// The last one that was applied.
        applied: Index,
    },
    /// The payload cannot be read.
    #[error(transparent)]
    Payload(#[from] PayloadError),
    /// State cannot be read.
    #[error(transparent)]
    Damaged(#[from] DamagedRow),
    /// Nor can it when the entry has to begin anew.
    #[error(transparent)]
    Reopening(#[from] OpenError),
}

/// Why a page of a move cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PageError {
    /// There is no such move here.
    #[error(transparent)]
    Refused(#[from] MoveRefusal),
    /// State cannot be read.
    #[error(transparent)]
    Damaged(#[from] DamagedRow),
}

/// Why the state in some rows cannot be opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// Written by a newer program.
    #[error("the state has version {0}, which this program does not know")]
    Version(u8),
    /// A meta row does not decode.
    #[error("the row {row:?} cannot be read: {error}")]
    Row {
        /// Its name.
        row: &'static str,
        /// What is wrong.
        error: DecodeError,
    },
    /// A row is not there, or is not as it was written.
    #[error(transparent)]
    Damaged(#[from] DamagedRow),
}
