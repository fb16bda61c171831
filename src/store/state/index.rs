//! Where in the row cache a key is, by its hash. It is many hash tables: commands wait while one grows or shrinks.

use hashbrown::HashTable;

/// See the module's first line. The first byte of a hash names its table.
pub(super) struct RowIndex(Box<[HashTable<Entry>; 256]>);

/// With its hash, so that a table grows without a look at any row.
#[derive(Clone, Copy)]
struct Entry {
    place: u32,
    hash: u32,
}

impl Default for RowIndex {
    fn default() -> Self {
        Self(Box::new([const { HashTable::new() }; 256]))
    }
}

impl RowIndex {
    #[inline]
    pub(super) fn find(&self, hash: u32, is_it: impl Fn(u32) -> bool) -> Option<u32> {
        let found = self.0[table(hash)].find(spread(hash), |it| it.hash == hash && is_it(it.place));
        found.map(|it| it.place)
    }

    pub(super) fn add(&mut self, hash: u32, place: u32) {
        self.0[table(hash)]
            .insert_unique(spread(hash), Entry { place, hash }, |it| spread(it.hash));
    }

    pub(super) fn remove(&mut self, hash: u32, place: u32) {
        /// So few entries are not worth making a table smaller.
        const SPARE: usize = 32;
        let table = &mut self.0[table(hash)];
        let entry = table.find_entry(spread(hash), |it| it.place == place);
        entry.ok().expect("each row is in the index").remove();
        if table.capacity() > 8 * table.len() + SPARE {
            table.shrink_to(2 * table.len(), |it| spread(it.hash));
        }
    }

    #[cfg(test)]
    pub(super) fn capacity(&self) -> usize {
        self.0.iter().map(HashTable::capacity).sum()
    }
}

fn table(hash: u32) -> usize {
    (hash >> 24) as usize
}

/// A table takes a place from the lowest bits of a hash and a tag from the highest.
fn spread(hash: u32) -> u64 {
    u64::from(hash) << 40 | u64::from(hash)
}
