//! What fjall's errors mean to us.

use crate::store::state::store::StateError;

pub(super) fn fatal(error: impl Into<::fjall::Error>) -> StateError {
    StateError::Fatal(match error.into() {
        ::fjall::Error::Poisoned => {
            "an earlier write, flush or compaction failed (a full or failing disk?)".to_string()
        }
        error => error.to_string(),
    })
}

pub(super) fn unreadable(error: impl std::fmt::Display) -> StateError {
    StateError::Unreadable(error.to_string())
}
