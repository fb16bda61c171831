//! What fjall's errors mean to us: the store cannot go on.

use crate::store::state::store::StateError;

pub(super) fn fatal(error: impl Into<::fjall::Error>) -> StateError {
    StateError::Fatal(match error.into() {
        ::fjall::Error::Poisoned => {
            "an earlier write, flush or compaction failed (a full or failing disk?)".to_string()
        }
        error => error.to_string(),
    })
}
