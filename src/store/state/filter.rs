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
use super::space::{Begun, Space};
use super::store::Forgotten;
use crate::rows;
use lsm_tree::compaction::filter::{CompactionFilter, Context, Factory, ItemAccessor, Verdict};
use std::cell::RefCell;
use std::io;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Written between two looks at how much room is left.
const BYTES_PER_LOOK: usize = 1024 * 1024;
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
    /// Of the disk that it writes to.
    pub space: Space,
    /// The store is being closed.
    pub stop: Arc<AtomicBool>,
    pub pace: Pace,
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
    begun: Begun,
    /// Bytes so far, and those of them that are not dead.
    passed: usize,
    written: usize,
    /// Processor time at the last rest.
    worked: Duration,
    /// The home of the last row, and what was said of it.
    home: Option<rows::RowHome>,
    drop: bool,
}

impl RowFilter {
    fn new(forgotten: Forgotten, shadow: Option<Shadow>, brake: Brake) -> Self {
        Self {
            forgotten,
            shadow,
            begun: brake.space.begin(),
            brake,
            passed: 0,
            written: 0,
            worked: worked(),
            home: None,
            drop: false,
        }
    }

    /// Counts a row, and rests or ends the compaction if it is time for that.
    fn pass(&mut self, bytes: usize, is_dead: bool) -> io::Result<()> {
        let crosses = |sum: &mut usize, step: usize| {
            *sum += bytes;
            (*sum - bytes) / step != *sum / step
        };
        if crosses(&mut self.passed, BYTES_PER_REST) {
            if self.brake.stop.load(Ordering::Relaxed) {
                return Err(io::ErrorKind::Interrupted.into());
            }
            self.brake.pace.rest(&mut self.worked);
        }
        // Dead rows go however full the disk is.
        let looks = !is_dead && crosses(&mut self.written, BYTES_PER_LOOK);
        if looks && self.brake.space.room(self.begun) < bytes as u64 {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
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
        let is_dead = self.is_forgotten(item.key())
            || match &mut self.shadow {
                Some(shadow) => shadow.covers(item.key())?,
                None => false,
            };
        self.pass(item.key().len() + item.value()?.len(), is_dead)?;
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

    #[test]
    fn it_gives_way_to_a_write_but_goes_on_among_dead_rows() {
        let dir = tempfile::tempdir().expect("a folder");
        let space = Space::under(dir.path());
        let brake = Brake { space: space.clone(), ..Brake::default() };
        let mut filter = RowFilter::new(Arc::new(|_| false), None, brake);
        filter.pass(BYTES_PER_LOOK, false).expect("there is room");
        // More than any disk has.
        space.promise(1 << 60);
        filter.pass(BYTES_PER_LOOK, true).expect("it takes none");
        let ended = filter.pass(BYTES_PER_LOOK, false).expect_err("the room is promised");
        assert_eq!(ended.kind(), io::ErrorKind::StorageFull);
    }
}
