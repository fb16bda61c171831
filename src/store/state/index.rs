//! Where in the row cache a key is, by its hash. It is many hash tables: commands wait while one grows or shrinks.

use hashbrown::HashTable;
use std::cell::Cell;

/// See the module's first line. The first byte of a hash names its table.
pub(super) struct RowIndex {
    tables: Box<[HashTable<Entry>; 256]>,
    /// By the last bits of their hashes, some that were asked for lately. Most are again soon, and here they lie close
    /// together. All of them are in the tables.
    recent: Box<[Cell<Entry>; RECENT]>,
}

const RECENT: usize = 2048;

/// With its hash, so that a table grows without a look at any row.
#[derive(Clone, Copy)]
struct Entry {
    place: u32,
    hash: u32,
}

impl Entry {
    /// One that no hash with the same last bits finds.
    fn none_of(hash: u32) -> Self {
        Self { place: 0, hash: !hash }
    }
}

impl Default for RowIndex {
    fn default() -> Self {
        let recent = Box::new(std::array::from_fn(|at| Entry::none_of(at as u32).into()));
        Self { tables: Box::new([const { HashTable::new() }; 256]), recent }
    }
}

impl RowIndex {
    #[inline]
    pub(super) fn find(&self, hash: u32, is_it: impl Fn(u32) -> bool) -> Option<u32> {
        let is_it = |it: &Entry| it.hash == hash && is_it(it.place);
        let recent = &self.recent[hash as usize % RECENT];
        if !is_it(&recent.get()) {
            recent.set(*self.tables[table(hash)].find(spread(hash), is_it)?);
        }
        Some(recent.get().place)
    }

    pub(super) fn add(&mut self, hash: u32, place: u32) {
        self.tables[table(hash)]
            .insert_unique(spread(hash), Entry { place, hash }, |it| spread(it.hash));
    }

    pub(super) fn remove(&mut self, hash: u32, place: u32) {
        /// So few entries are not worth making a table smaller.
        const SPARE: usize = 32;
        self.recent[hash as usize % RECENT].set(Entry::none_of(hash));
        let table = &mut self.tables[table(hash)];
        let entry = table.find_entry(spread(hash), |it| it.place == place);
        entry.ok().expect("each row is in the index").remove();
        if table.capacity() > 8 * table.len() + SPARE {
            table.shrink_to(2 * table.len(), |it| spread(it.hash));
        }
    }

    #[cfg(test)]
    pub(super) fn capacity(&self) -> usize {
        self.tables.iter().map(HashTable::capacity).sum()
    }
}

fn table(hash: u32) -> usize {
    (hash >> 24) as usize
}

/// A table takes a place from the lowest bits of a hash and a tag from the highest.
fn spread(hash: u32) -> u64 {
    u64::from(hash) << 40 | u64::from(hash)
}
