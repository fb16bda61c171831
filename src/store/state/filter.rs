//! What goes while fjall compacts: forgotten rows.
//!
//! Rows come in key order, so all rows of one prefix come together and the question is asked once for
//! each prefix. A forgotten row leaves no tombstone behind: an older version of it that comes to light
//! in a deeper level is forgotten as well.
//!
//! While tables of the last level are rewritten by themselves, rows that something newer above has
//! replaced go too ([`Shadow`]). There is nothing below them that could come to light.
//!
//! The filter sees every row that is written but tombstones. So it also keeps a compaction to its pace, and
//! ends one that takes the room which others need, or that the store cannot wait for any more ([`Brake`]).

use super::pace::{Pace, worked};
use super::shadow::Shadow;
use super::store::Forgotten;
use crate::limits;
use crate::rows;
use crate::store::home::free_bytes;
use lsm_tree::compaction::filter::{CompactionFilter, Context, Factory, ItemAccessor, Verdict};
use std::cell::RefCell;
use std::io;
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// What compaction leaves free: the log and the flushing of memtables need it.
pub(super) const KEPT_FREE_BYTES: u64 = limits::DISK_RESERVE_BYTES / 4;
/// Between two looks at how much is left.
const BYTES_PER_LOOK: usize = 4 * 1024 * 1024;
/// Between two rests: less than a millisecond of work.
const BYTES_PER_REST: usize = 64 * 1024;

thread_local! {
    /// For the next compaction of this thread: its filter is made by the thread that compacts.
    static SHADOW: RefCell<Option<Shadow>> = const { RefCell::new(None) };
}

/// Compacts without the rows that this shadow covers. All inputs must be older than it.
pub(super) fn with_shadow<T>(shadow: Shadow, compact: impl FnOnce() -> T) -> T {
    SHADOW.set(Some(shadow));
    let outcome = compact();
    // Still there if there was nothing to compact.
    SHADOW.take();
    outcome
}

/// Slows a compaction that is under way, or ends it.
#[derive(Clone, Default)]
pub(super) struct Brake {
    /// A folder on the disk that it writes to.
    pub dir: PathBuf,
    /// The store is being closed.
    pub stop: Arc<AtomicBool>,
    pub pace: Pace,
}

impl Brake {
    fn check(&self) -> lsm_tree::Result<()> {
        if self.stop.load(Ordering::Relaxed) {
            return Err(io::Error::from(io::ErrorKind::Interrupted).into());
        }
        if free_bytes(&self.dir) < KEPT_FREE_BYTES {
            return Err(io::Error::from(io::ErrorKind::StorageFull).into());
        }
        Ok(())
    }
}

/// Makes a [`RowFilter`] for each compaction.
pub(super) struct FilterFactory {
    forgotten: AssertUnwindSafe<Forgotten>,
    brake: Brake,
}

impl FilterFactory {
    pub(super) fn new(forgotten: Forgotten, brake: Brake) -> Self {
        Self { forgotten: AssertUnwindSafe(forgotten), brake }
    }
}

impl Factory for FilterFactory {
    fn name(&self) -> &str {
        "rows"
    }

    fn make_filter(&self, context: &Context) -> Box<dyn CompactionFilter> {
        let (shadow, mut brake) = (SHADOW.take(), self.brake.clone());
        if shadow.is_some() {
            // Flushes wait meanwhile.
            brake.pace = Pace::default();
        }
        // Anywhere else the shadow may hold the very rows that are merged.
        let shadow = shadow.filter(|_| context.is_last_level);
        Box::new(RowFilter::new(self.forgotten.clone(), shadow, brake))
    }
}

struct RowFilter {
    forgotten: Forgotten,
    shadow: Option<Shadow>,
    brake: Brake,
    /// Bytes so far.
    passed: usize,
    /// Processor time at the last rest.
    worked: Duration,
    /// The home of the last row, and what was said of it.
    home: Option<rows::RowHome>,
    drop: bool,
}

impl RowFilter {
    fn new(forgotten: Forgotten, shadow: Option<Shadow>, brake: Brake) -> Self {
        Self { forgotten, shadow, brake, passed: 0, worked: worked(), home: None, drop: false }
    }

    fn is_forgotten(&mut self, key: &[u8]) -> bool {
        let home = rows::home(key);
        if home.is_none() {
            return false;
        }
        if home != self.home {
            self.home = home;
            self.drop = (self.forgotten)(key);
        }
        self.drop
    }
}

impl CompactionFilter for RowFilter {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> lsm_tree::Result<Verdict> {
        let before = self.passed;
        self.passed += item.key().len() + item.value()?.len();
        let is_time = |bytes| before / bytes != self.passed / bytes;
        if is_time(BYTES_PER_LOOK) {
            self.brake.check()?;
        }
        if is_time(BYTES_PER_REST) {
            self.brake.pace.rest(&mut self.worked);
        }
        let is_dead = self.is_forgotten(item.key())
            || match &mut self.shadow {
                Some(shadow) => shadow.covers(item.key())?,
                None => false,
            };
        Ok(if is_dead { Verdict::Destroy } else { Verdict::Keep })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Bucket, Epoch, GroupId};
    use std::sync::atomic::AtomicUsize;

    #[test]
    fn it_asks_once_for_each_prefix() {
        let asked = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&asked);
        let forgotten: Forgotten = Arc::new(move |key| {
            counter.fetch_add(1, Ordering::Relaxed);
            rows::home(key).is_some_and(|home| home.bucket == Some((Bucket(1), Epoch(1))))
        });
        let mut filter = RowFilter::new(forgotten, None, Brake::default());
        for bucket in [1, 2] {
            for n in 0..10u8 {
                let generation = rows::RowGeneration(1);
                let mut key = rows::bucket_prefix(GroupId(1), generation, Bucket(bucket), Epoch(1));
                key.push(n);
                assert_eq!(filter.is_forgotten(&key), bucket == 1);
            }
        }
        assert_eq!(asked.load(Ordering::Relaxed), 2);
        assert!(!filter.is_forgotten(b"what is this"));
    }
}
