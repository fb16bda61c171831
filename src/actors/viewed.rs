//! The rows of a view, for a state machine that only reads. One that cannot be read seems to be missing, and is
//! remembered.

use crate::rows::Rows;
use crate::store::state::StateView;
use bytes::Bytes;
use std::cell::Cell;

/// See the module's first lines.
pub(super) struct Viewed {
    view: Box<dyn StateView>,
    has_failed: Cell<bool>,
}

impl Viewed {
    pub(super) fn new(view: Box<dyn StateView>) -> Self {
        Self { view, has_failed: Cell::new(false) }
    }

    /// Whether any row could not be read.
    pub(super) fn has_failed(&self) -> bool {
        self.has_failed.get()
    }

    fn fail(&self, error: impl std::fmt::Display) {
        if !self.has_failed.replace(true) {
            tracing::error!("a row cannot be read: {error}");
        }
    }
}

impl Rows for Viewed {
    fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.view.get(key).unwrap_or_else(|error| {
            self.fail(error);
            None
        })
    }

    fn range(&self, from: &[u8], to: &[u8], each: &mut dyn FnMut(&[u8], &[u8]) -> bool) {
        if let Err(error) = self.view.range(from, to, each) {
            self.fail(error);
        }
    }

    fn put(&mut self, _: Vec<u8>, _: Bytes) {
        unreachable!("a view is only read");
    }

    fn delete(&mut self, _: Vec<u8>) {
        unreachable!("a view is only read");
    }
}
