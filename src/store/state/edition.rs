//! The memtables and tables through which rows are read, kept apart from lsm-tree's own list of them.
//!
//! lsm-tree 3.1.14 holds the lock of that list while it syncs a new one and while it deletes tables
//! (`SuperVersions::upgrade_version`, `maintenance`): a reader would stand still for as long. And for a
//! snapshot of fjall's it keeps every memtable and table that comes later, without a limit. An edition
//! keeps its own and no others.
//!
//! A flush or a compaction changes no row, so an older edition says the same. Must hold: it is renewed
//! before another memtable is written to, and before anybody hears of a table with new rows.

use super::guided::GuidedRuns;
use super::shredder::Shredder;
use crate::lock::locked;
use ::fjall::{AbstractTree, Keyspace};
use lsm_tree::{BoxedIterator, InternalValue, Memtable, SeqNo, SequenceNumberCounter, Table, Tree};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

/// See the module's first lines.
pub(super) struct Editions {
    rows: Keyspace,
    /// Rows that are written have lower numbers.
    visible: SequenceNumberCounter,
    newest: Mutex<Arc<Edition>>,
    /// Those that somebody may still read. Tables are deleted with the last one that has them, which is
    /// not to happen on a reader's thread. Locked during a renewal, so that none overtakes another.
    earlier: Mutex<Vec<Arc<Edition>>>,
    shredder: Arc<Shredder>,
}

/// The store at one time.
pub(super) struct Edition {
    /// Newest first, and that one may still be written to.
    memtables: Vec<Arc<Memtable>>,
    pub(super) runs: GuidedRuns,
    /// A closure, because what it holds has no public name.
    range: Box<Range>,
}

type Range = dyn Fn(&[u8], &[u8], SeqNo) -> BoxedIterator<'static> + Send + Sync;

impl Editions {
    /// Of a tree that has no sealed memtable; its tables will be guided as `guided` is.
    pub(super) fn new(
        rows: Keyspace,
        visible: SequenceNumberCounter,
        shredder: Arc<Shredder>,
        guided: &GuidedRuns,
    ) -> Self {
        let newest = Edition::of(&rows, &[], guided).into();
        Self { newest, rows, visible, earlier: Mutex::default(), shredder }
    }

    pub(super) fn newest(&self) -> Arc<Edition> {
        Arc::clone(&locked(&self.newest))
    }

    /// Above the numbers of all rows that are written. Nobody asks a later edition for a version of a
    /// row that was replaced below it.
    pub(super) fn bound(&self) -> SeqNo {
        self.visible.get()
    }

    /// Reads go by the present memtables and tables from now on.
    pub(super) fn renew(&self) -> lsm_tree::Result<()> {
        let (tree, mut earlier) = (&self.rows.tree, locked(&self.earlier));
        let before = self.newest();
        let edition = Edition::of(&self.rows, &before.memtables, &before.runs);
        drop(before);
        earlier.push(std::mem::replace(&mut locked(&self.newest), edition));
        drop(earlier);
        tree.get_version_history_lock().maintenance(&tree.tree_config().path, self.bound())?;
        self.let_go();
        Ok(())
    }

    /// Lets go of what nobody reads any more.
    pub(super) fn let_go(&self) {
        let is_unread = |edition: &mut Arc<Edition>| Arc::strong_count(edition) == 1;
        let mut earlier = locked(&self.earlier);
        let unread: Vec<_> = earlier.extract_if(.., is_unread).collect();
        if !unread.is_empty() {
            let newest = self.newest();
            let read = earlier.iter().chain([&newest]).flat_map(|edition| edition.runs.tables());
            let read: BTreeSet<_> = read.map(Table::id).collect();
            let tables = unread.iter().flat_map(|edition| edition.runs.tables());
            let gone = tables.filter(|table| !read.contains(&table.id()));
            gone.for_each(|table| self.shredder.keep(&table.path));
        }
        drop(earlier);
        // Outside of the lock.
        drop(unread);
        self.shredder.look();
    }
}

impl Edition {
    /// Looks from the newest to the oldest, so what is flushed meanwhile is seen at least once. The
    /// tree does not show its sealed memtables: they are the newest of those that were known `before`.
    fn of(rows: &Keyspace, before: &[Arc<Memtable>], guided: &GuidedRuns) -> Arc<Self> {
        let all = rows.tree.get_version_history_lock().latest_version();
        let sealed = before.iter().filter(|one| !Arc::ptr_eq(one, &all.active_memtable));
        let sealed = sealed.take(rows.sealed_memtable_count());
        let version = rows.tree.current_version();
        let runs = version.iter_levels().flat_map(|level| level.iter());
        Arc::new(Self {
            memtables: [&all.active_memtable].into_iter().chain(sealed).cloned().collect(),
            runs: guided.renewed(runs.map(|run| run.iter().cloned().collect())),
            range: Box::new(move |from, to, bound| {
                Box::new(Tree::create_internal_range(all.clone(), &(from..to), bound, None))
            }),
        })
    }

    /// The rows of `from..to` as they were below `bound`, without the removed.
    pub(super) fn range(&self, from: &[u8], to: &[u8], bound: SeqNo) -> BoxedIterator<'static> {
        if from < to { (self.range)(from, to, bound) } else { Box::new(std::iter::empty()) }
    }

    /// What it says below `bound` of a key that has this [hash](super::key::hash). No table has a
    /// later row.
    pub(super) fn find(
        &self,
        key: &[u8],
        hash: u64,
        bound: SeqNo,
    ) -> lsm_tree::Result<Option<InternalValue>> {
        match self.memtables.iter().find_map(|memtable| memtable.get(key, bound)) {
            None => self.runs.find(key, hash),
            row => Ok(row),
        }
    }
}
