//! What commands would find, without carrying them out: so those who wait for something to take are told only when
//! there is something for them.

use super::budget::Budget;
use super::desk::Desk;
use super::fault::Fault;
use super::state::Machine;
use crate::kv::Words;
use crate::kv::reply::{Reply, ReplyError};
use crate::rows::Rows;
use bytes::Bytes;

/// Tries commands one after the other, each as if those before it had been carried out. Nothing is.
pub struct Rehearsal<'a, R> {
    machine: &'a Machine,
    rows: &'a R,
    desk: Desk,
}

/// What a command that waits would find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    /// Something to take, or a refusal: its waiting ends.
    End,
    /// Nothing, at any of its keys.
    Nothing,
    /// Nothing at the keys that were asked about.
    NothingThere,
}

impl Machine {
    /// Begins to try commands.
    pub fn rehearse<'a, R: Rows>(&'a self, rows: &'a R) -> Rehearsal<'a, R> {
        Rehearsal { machine: self, rows, desk: Desk::for_rehearsal() }
    }
}

impl<R: Rows> Rehearsal<'_, R> {
    /// What a command would find. It is refused only because of these keys of its own.
    pub fn run<'a>(&mut self, words: &Words, keys: impl IntoIterator<Item = &'a Bytes>) -> Finding {
        let wanted = match words.spec().group {
            "sorted-set" => "zset",
            group => group,
        };
        let is_of_its_kind = |key| match self.machine.type_of(self.rows, key) {
            Ok(Reply::Status(kind)) => kind == wanted,
            _ => true,
        };
        match self.finds(words) {
            Ok(true) => Finding::End,
            Ok(false) => Finding::Nothing,
            Err(_) if words.gives_up() || keys.into_iter().any(is_of_its_kind) => Finding::End,
            // A key of another type is none at all for those who wait for this one.
            Err(_) => Finding::NothingThere,
        }
    }

    /// Whether a command would find something to take.
    fn finds(&mut self, words: &Words) -> Result<bool, ReplyError> {
        match self.machine.run_words(
            self.rows,
            &mut self.desk,
            words,
            self.machine.meta.time,
            &Budget::default(),
            None,
        ) {
            Ok(Reply::Nil | Reply::NilArray) => Ok(false),
            Ok(_) => Ok(true),
            Err(Fault::Refused(error)) => Err(error),
            // The client finds out where it has to go.
            Err(Fault::Elsewhere(_)) => Ok(true),
            Err(Fault::Damaged(row)) => Err(ReplyError::not_done(row)),
        }
    }
}
