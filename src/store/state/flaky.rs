//! For tests: a store whose reads can be made to fail, and that notes them.

use super::batch::Batch;
use super::model::ModelStore;
use super::store::{Known, StateError, StateStats, StateStore, StateView};
use bytes::Bytes;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

#[derive(Default)]
pub(crate) struct Flaky {
    pub(crate) store: ModelStore,
    pub(crate) broken: AtomicBool,
    pub(crate) filling_time: Mutex<Duration>,
    /// `a` for each row that was announced, `r` for each that was read.
    pub(crate) asked: Mutex<String>,
}

/// The store as a view, for as long as nobody writes to it.
struct Unchanging(Arc<Flaky>);

impl Flaky {
    /// A view whose reads fail, and are noted, like its own.
    pub(crate) fn as_view(self: &Arc<Self>) -> Box<dyn StateView> {
        Box::new(Unchanging(self.clone()))
    }

    fn check(&self) -> Result<(), StateError> {
        if self.broken.load(Relaxed) {
            Err(StateError::Fatal("a bad sector".into()))
        } else {
            Ok(())
        }
    }
}

impl StateStore for Flaky {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        self.check()?;
        self.asked.lock().unwrap().push('r');
        self.store.get(key)
    }

    fn waits_for_disk(&self) -> bool {
        self.store.waits_for_disk()
    }

    fn filling_time(&self) -> Duration {
        *self.filling_time.lock().unwrap()
    }

    fn foresee(&self, keys: &[&[u8]], _: Known<'_>) {
        self.asked.lock().unwrap().push_str(&"a".repeat(keys.len()));
    }

    fn range(
        &self,
        from: &[u8],
        to: &[u8],
        each: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StateError> {
        self.check()?;
        self.store.range(from, to, each)
    }

    fn write(&self, batches: &[Arc<Batch>]) -> Result<(), StateError> {
        self.store.write(batches)
    }

    fn persist(&self) -> Result<(), StateError> {
        self.store.persist()
    }

    fn view(&self) -> Box<dyn StateView> {
        self.store.view()
    }

    fn maintain(&self) -> Result<(), StateError> {
        self.store.maintain()
    }

    fn reclaim(&self) -> Result<(), StateError> {
        self.store.reclaim()
    }

    fn stats(&self) -> StateStats {
        self.store.stats()
    }
}

impl StateView for Unchanging {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        self.0.get(key)
    }

    fn waits_for_disk(&self) -> bool {
        self.0.waits_for_disk()
    }

    fn announce(&self, _: &[u8]) {
        self.0.asked.lock().unwrap().push('a');
    }

    fn range(
        &self,
        from: &[u8],
        to: &[u8],
        each: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StateError> {
        self.0.range(from, to, each)
    }
}
