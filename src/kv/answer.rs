//! How a command ends.

use super::exceeded;
use super::reply::{Redirect, Reply, ReplyError};
use crate::effort::Effort;

/// What becomes of a command.
pub(in crate::kv) type Answer = Result<Reply, Fault>;

/// Why a command was not carried out.
#[derive(Debug, PartialEq)]
pub(in crate::kv) enum Fault {
    /// The command is refused, on every replica alike, and has changed nothing.
    Refused(ReplyError),
    /// The bucket is not served here; nothing was changed.
    Elsewhere(Redirect),
    /// This replica's rows are not as they were written. It must stop.
    Damaged(DamagedRow),
}

/// A row that does not read as one of ours.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a row of {0} is damaged")]
pub struct DamagedRow(pub &'static str);

impl From<ReplyError> for Fault {
    fn from(error: ReplyError) -> Self {
        Self::Refused(error)
    }
}

impl From<Redirect> for Fault {
    fn from(redirect: Redirect) -> Self {
        Self::Elsewhere(redirect)
    }
}

impl From<DamagedRow> for Fault {
    fn from(row: DamagedRow) -> Self {
        Self::Damaged(row)
    }
}

/// Ends a command that has taken too long. Whoever asks has changed nothing yet.
pub(in crate::kv) fn check_time(effort: &Effort) -> Result<(), Fault> {
    if effort.is_over() {
        return Err(ReplyError::err(format!("{}, ask for less at a time", exceeded::TIME)).into());
    }
    Ok(())
}
