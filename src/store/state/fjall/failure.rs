//! What fjall's errors mean to us.

use crate::store::state::store::StateError;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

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

/// Sets the flag if this read has failed.
pub(super) fn noted<T>(read: Result<T, StateError>, flag: &AtomicBool) -> Result<T, StateError> {
    read.inspect_err(|_| flag.store(true, Relaxed))
}
