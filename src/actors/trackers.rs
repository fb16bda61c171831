//! CLIENT TRACKING: which clients of this node keep copies of which keys, and what they are told when those change.
//!
//! Must always hold: a key is noted before it is read, and is not forgotten without its readers being told. To tell
//! too much does no harm. As in Redis, a key is known by its name, whatever its database.

use crate::actors::ear::{Ear, Heard};
use crate::database::shown;
use crate::ids::{GroupId, Index};
use crate::kv::acl::Rights;
use crate::limits;
use crate::lock::locked;
use bytes::Bytes;
use std::borrow::Cow;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, Weak};

/// What a noted key takes besides its name, and each of its readers, bytes.
const KEY_BYTES: usize = 192;
const READER_BYTES: usize = 16;
/// Besides twice as many as there are clients, a key keeps so many readers who track no more.
const GONE_READERS_MAX: usize = 8;
/// Writes of one client that are not to come back to it, at a time.
const OWN_WRITES_MAX: usize = 1024;
/// When any key may have changed, so many bytes of names are told to all clients together, with so many in a message.
const NAMED_BYTES_MAX: usize = 8 * 1024 * 1024;
const NAMES_MAX: usize = 1024;

/// A client that tracks.
#[derive(Debug)]
pub(crate) struct Tracker {
    pub(crate) ear: Arc<Ear>,
    /// The connection that is told in its place.
    pub(crate) redirect: Option<(u64, Weak<Ear>)>,
    /// In broadcast mode, of which keys it is told.
    pub(crate) prefixes: Vec<Bytes>,
    pub(crate) limits: Option<Rights>,
    /// NOLOOP: how many changes of each key it is about to make itself.
    pub(crate) own: BTreeMap<Bytes, usize>,
}

impl Tracker {
    fn tell(&self, keys: Option<Vec<Bytes>>) {
        let heard = Heard::Invalid { keys, is_redirected: self.redirect.is_some() };
        match self.redirect.as_ref().map(|(id, ear)| (*id, ear.upgrade())) {
            None => self.ear.hear(heard),
            Some((_, Some(ear))) => ear.hear(heard),
            Some((id, None)) => self.ear.hear(Heard::RedirectBroken(id)),
        }
    }

    /// Changes do not say who made them. If another's comes first it passes for the own one, which is then told.
    fn has_made(&mut self, key: &Bytes) -> bool {
        let Some(count) = self.own.get_mut(key) else { return false };
        *count -= 1;
        if *count == 0 {
            self.own.remove(key);
        }
        true
    }

    /// The keys are sorted.
    fn broadcast(&mut self, keys: &[Bytes]) {
        let others: Cow<'_, [Bytes]> = if self.own.is_empty() {
            keys.into()
        } else {
            keys.iter().filter(|key| !self.has_made(key)).cloned().collect()
        };
        let sees = |key: &&Bytes| self.limits.as_ref().is_none_or(|rights| rights.sees(key));
        for prefix in &self.prefixes {
            let from = others.partition_point(|key| key < prefix);
            let keys = others[from..].iter().take_while(|key| key.starts_with(prefix));
            let mut keys = Vec::from_iter(keys.filter(sees).cloned());
            keys.dedup();
            if !keys.is_empty() {
                self.tell(Some(keys));
            }
        }
    }
}

/// See the module's first lines.
#[derive(Debug, Default)]
pub(crate) struct Trackers {
    is_any: AtomicBool,
    table: Mutex<Table>,
}

#[derive(Debug, Default)]
struct Table {
    clients: BTreeMap<u64, Tracker>,
    /// Those in broadcast mode, by prefix.
    broadcasts: BTreeMap<Bytes, BTreeSet<u64>>,
    readers: BTreeMap<Bytes, BTreeSet<u64>>,
    /// Readers of all keys together.
    items: usize,
    key_bytes: usize,
    /// The key that had no room last. They go in turn: the first would be the same again and again.
    evicted: Bytes,
    /// The last entry that was heard of: several replicas may tell of it.
    heard: BTreeMap<GroupId, Index>,
}

impl Table {
    /// Whether that is new.
    fn note(&mut self, id: u64, key: &[u8]) -> bool {
        // Data among a script's KEYS, which nobody can change.
        if key.len() > limits::KEY_BYTES_MAX {
            return false;
        }
        // A copy, or it would keep all of the buffer that it came in.
        let readers = self.readers.entry(Bytes::copy_from_slice(key)).or_default();
        if readers.is_empty() {
            self.key_bytes += KEY_BYTES + key.len();
        }
        // One that is seldom written would keep all who have ever read it, and go through them when it is.
        if readers.len() > 2 * self.clients.len() + GONE_READERS_MAX {
            self.items -= readers.len();
            readers.retain(|id| self.clients.contains_key(id));
            self.items += readers.len();
        }
        let is_new = readers.insert(id);
        self.items += usize::from(is_new);
        is_new
    }

    /// Tells the readers of a key, but for those who are spared: they go on tracking it.
    fn invalidate(&mut self, key: &Bytes, is_spared: impl Fn(&mut Tracker, &Bytes) -> bool) {
        let Some((key, readers)) = self.readers.remove_entry(key) else { return };
        self.items -= readers.len();
        self.key_bytes -= KEY_BYTES + key.len();
        for id in readers {
            let Some(client) = self.clients.get_mut(&id).filter(|it| it.prefixes.is_empty()) else {
                continue;
            };
            if is_spared(client, &key) {
                self.note(id, &key);
            } else {
                client.own.remove(&key);
                client.tell(Some(vec![key.clone()]));
            }
        }
    }

    fn remove(&mut self, id: u64) {
        for prefix in self.clients.remove(&id).into_iter().flat_map(|client| client.prefixes) {
            if let Entry::Occupied(mut ids) = self.broadcasts.entry(prefix) {
                ids.get_mut().remove(&id);
                if ids.get().is_empty() {
                    ids.remove();
                }
            }
        }
    }

    fn next_to_go(&self) -> Option<Bytes> {
        let mut behind = self.readers.range::<Bytes, _>((Excluded(&self.evicted), Unbounded));
        behind.next().or(self.readers.first_key_value()).map(|(key, _)| key.clone())
    }

    /// Answers what was noted.
    fn invalidate_all(&mut self) -> BTreeMap<Bytes, BTreeSet<u64>> {
        (self.items, self.key_bytes) = (0, 0);
        self.heard.clear();
        for client in self.clients.values_mut() {
            client.own.clear();
            client.tell(None);
        }
        std::mem::take(&mut self.readers)
    }

    /// Tells each client which of these keys it has read, as far as there is room.
    fn name(&self, readers: &BTreeMap<Bytes, BTreeSet<u64>>) {
        let (mut named, mut bytes) = (BTreeMap::<u64, Vec<Bytes>>::new(), 0);
        for (key, id) in readers.iter().flat_map(|(key, ids)| ids.iter().map(move |id| (key, id))) {
            if self.clients.get(id).is_some_and(|client| client.prefixes.is_empty()) {
                bytes += key.len() + size_of::<Bytes>();
                if bytes > NAMED_BYTES_MAX {
                    break;
                }
                named.entry(*id).or_default().push(key.clone());
            }
        }
        for (id, keys) in named {
            keys.chunks(NAMES_MAX).for_each(|keys| self.clients[&id].tell(Some(keys.to_vec())));
        }
    }
}

/// There may be a million keys, and workers and apply threads wait for the table.
fn free_unlocked<T>(table: MutexGuard<'_, Table>, keys: T) {
    drop(table);
    drop(keys);
}

impl Trackers {
    fn table(&self) -> MutexGuard<'_, Table> {
        locked(&self.table)
    }

    /// Whether anybody tracks.
    pub(crate) fn is_any(&self) -> bool {
        self.is_any.load(SeqCst)
    }

    /// The connection of this number tracks so from now on.
    pub(crate) fn begin(&self, id: u64, tracker: Tracker) {
        let mut table = self.table();
        table.remove(id);
        for prefix in &tracker.prefixes {
            table.broadcasts.entry(prefix.clone()).or_default().insert(id);
        }
        table.clients.insert(id, tracker);
        self.is_any.store(true, SeqCst);
    }

    /// It tracks no more. Its keys forget it when they change or have many such readers, or with the last client.
    pub(crate) fn end(&self, id: u64) {
        let mut table = self.table();
        table.remove(id);
        if table.clients.is_empty() {
            let keys = std::mem::take(&mut *table);
            self.is_any.store(false, SeqCst);
            free_unlocked(table, keys);
        }
    }

    /// It is about to read these keys.
    pub(crate) fn reads<'a>(&self, id: u64, keys: impl Iterator<Item = &'a Bytes>) {
        let mut table = self.table();
        for key in keys {
            table.note(id, key);
        }
    }

    /// It may be about to read these keys: those that it did not track before.
    pub(crate) fn may_read(&self, id: u64, keys: &BTreeSet<Bytes>) -> BTreeSet<Bytes> {
        let mut table = self.table();
        keys.iter().filter(|key| table.note(id, key)).cloned().collect()
    }

    /// It has not read them after all.
    pub(crate) fn has_not_read<'a>(&self, id: u64, keys: impl Iterator<Item = &'a Bytes>) {
        let table = &mut *self.table();
        for key in keys {
            // Its own change, which may be heard of later, no longer finds it.
            if let Some(client) = table.clients.get_mut(&id) {
                client.own.remove(key);
            }
            let Some(readers) = table.readers.get_mut(key) else { continue };
            table.items -= usize::from(readers.remove(&id));
            if readers.is_empty() {
                table.readers.remove(key);
                table.key_bytes -= KEY_BYTES + key.len();
            }
        }
    }

    /// It is about to change each of these keys once, and does not want to hear of that: those of which it is spared
    /// a change.
    pub(crate) fn writes<'a>(
        &self,
        id: u64,
        keys: impl Iterator<Item = &'a Bytes>,
    ) -> BTreeSet<Bytes> {
        let mut spared = BTreeSet::new();
        let Table { clients, readers, .. } = &mut *self.table();
        let Some(client) = clients.get_mut(&id) else { return spared };
        for key in keys.collect::<BTreeSet<_>>() {
            let would_hear = client.prefixes.iter().any(|prefix| key.starts_with(prefix))
                || readers.get(key).is_some_and(|ids| ids.contains(&id));
            if would_hear && client.own.len() < OWN_WRITES_MAX {
                *client.own.entry(Bytes::copy_from_slice(key)).or_default() += 1;
                spared.insert(key.clone());
            }
        }
        spared
    }

    /// It may not have changed them after all: a change that it has been spared is told.
    pub(crate) fn has_not_written<'a>(&self, id: u64, keys: impl Iterator<Item = &'a Bytes>) {
        if let Some(client) = self.table().clients.get_mut(&id) {
            for key in keys {
                if !client.has_made(key) {
                    client.tell(Some(vec![key.clone()]));
                }
            }
        }
    }

    /// Such a write has failed, so the change that it was spared, or would be, is another's.
    pub(crate) fn write_failed(&self, id: u64, keys: Vec<Bytes>) {
        if let Some(client) = self.table().clients.get_mut(&id) {
            client.own.clear();
            client.tell(Some(keys));
        }
    }

    /// An entry has changed these stored keys.
    pub(crate) fn changed(&self, group: GroupId, index: Index, keys: &[Bytes]) {
        let table = &mut *self.table();
        if table.clients.is_empty() || table.heard.get(&group).is_some_and(|last| *last >= index) {
            return;
        }
        table.heard.insert(group, index);
        let keys: Vec<_> = keys.iter().map(shown).collect();
        keys.iter().for_each(|key| table.invalidate(key, Tracker::has_made));
        if table.broadcasts.is_empty() {
            return;
        }
        // Copies, or they would keep the whole entry.
        let mut keys = Vec::from_iter(keys.iter().map(|key| Bytes::copy_from_slice(key)));
        keys.sort_unstable();
        let is_met = |prefix: &Bytes| {
            keys.get(keys.partition_point(|key| key < prefix))
                .is_some_and(|key| key.starts_with(prefix))
        };
        let met = table.broadcasts.iter().filter(|(prefix, _)| is_met(prefix));
        for id in BTreeSet::from_iter(met.flat_map(|(_, ids)| ids)) {
            if let Some(client) = table.clients.get_mut(id) {
                client.broadcast(&keys);
            }
        }
    }

    /// All keys of a database are gone.
    pub(crate) fn flushed(&self) {
        let mut table = self.table();
        let readers = table.invalidate_all();
        free_unlocked(table, readers);
    }

    /// Any key may have changed. Redis says so only of a flush, and Lettuce (`DefaultRedisCache`) evicts only what
    /// is named.
    pub(crate) fn all_changed(&self) {
        let mut table = self.table();
        let readers = table.invalidate_all();
        table.name(&readers);
        free_unlocked(table, readers);
    }

    /// Forgets keys until there are no more than so many, of so many bytes.
    pub(crate) fn trim(&self, keys_max: usize, bytes_max: usize) {
        let mut table = self.table();
        while (table.readers.len() > keys_max
            || table.key_bytes + table.items * READER_BYTES > bytes_max)
            && let Some(key) = table.next_to_go()
        {
            table.invalidate(&key, |_, _| false);
            table.evicted = key;
        }
    }

    /// Clients, keys, readers of keys, and prefixes.
    pub(crate) fn counts(&self) -> [usize; 4] {
        let table = self.table();
        [table.clients.len(), table.readers.len(), table.items, table.broadcasts.len()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    static KEYS: [Bytes; 1] = [Bytes::from_static(b"k")];

    /// A client that has read the key, and how often it was told since the last look.
    fn reader() -> (Trackers, impl Fn() -> usize) {
        let (trackers, ear) = (Trackers::default(), Ear::new(1));
        let (limits, own) = (None, BTreeMap::new());
        trackers.begin(
            1,
            Tracker { ear: ear.clone(), redirect: None, prefixes: Vec::new(), limits, own },
        );
        trackers.reads(1, KEYS.iter());
        (trackers, move || std::iter::from_fn(|| ear.next()).count())
    }

    #[test]
    fn of_the_own_change_and_another_one_is_told_however_many_replicas_speak() {
        let (trackers, told) = reader();
        trackers.writes(1, KEYS.iter());
        let heard = [1, 1, 2, 3].map(|index| {
            trackers.changed(GroupId(1), Index(index), &KEYS);
            told()
        });
        assert_eq!(heard, [0, 0, 1, 0]);
    }

    #[test]
    fn a_change_that_passed_for_that_of_a_script_is_told_afterwards() {
        let (trackers, told) = reader();
        assert!(trackers.may_read(1, &KEYS.iter().cloned().collect()).is_empty());
        trackers.has_not_written(1, trackers.writes(1, KEYS.iter()).iter());
        let spared = trackers.writes(1, KEYS.iter());
        trackers.changed(GroupId(1), Index(1), &KEYS);
        assert_eq!(told(), 0);
        trackers.has_not_written(1, spared.iter());
        trackers.has_not_read(1, KEYS.iter());
        assert_eq!((told(), trackers.counts()), (1, [1, 0, 0, 0]));
    }

    #[test]
    fn in_a_full_table_the_first_key_does_not_go_again_and_again() {
        let (trackers, told) = reader();
        let of_others = Vec::from_iter((0..100).map(|number| Bytes::from(format!("z{number}"))));
        trackers.reads(2, of_others.iter());
        for _ in 0..50 {
            trackers.reads(1, KEYS.iter());
            trackers.trim(100, usize::MAX);
        }
        assert_eq!(told(), 1);
    }

    #[test]
    fn a_broadcast_is_heard_by_the_prefixes_that_a_client_has_now() {
        let (trackers, ear) = (Trackers::default(), Ear::new(1));
        let begin = |prefixes: &[&'static str]| {
            let prefixes = prefixes.iter().map(|prefix| Bytes::from(*prefix)).collect();
            let (limits, own) = (None, BTreeMap::new());
            trackers.begin(1, Tracker { ear: ear.clone(), redirect: None, prefixes, limits, own });
        };
        begin(&["a", "l"]);
        assert!(trackers.writes(1, KEYS.iter()).is_empty(), "it would not hear of that");
        trackers.changed(GroupId(1), Index(1), &KEYS);
        assert_eq!(ear.waiting(), Some(0));
        begin(&["k"]);
        trackers.changed(GroupId(1), Index(2), &KEYS);
        assert_eq!((ear.waiting(), trackers.counts()), (Some(1), [1, 0, 0, 1]));
    }

    #[test]
    fn keys_that_may_have_changed_are_named_as_far_as_there_is_room_but_not_those_of_a_flush() {
        let (trackers, told) = reader();
        trackers.flushed();
        assert_eq!(told(), 1);
        trackers.reads(1, KEYS.iter());
        trackers.all_changed();
        assert_eq!((told(), trackers.counts()), (2, [1, 0, 0, 0]));
        let long = Vec::from_iter((0..40_000).map(|number| Bytes::from(format!("{number:992}"))));
        trackers.reads(1, long.iter());
        trackers.all_changed();
        assert_eq!(told(), 1 + NAMED_BYTES_MAX / 1024 / NAMES_MAX);
    }

    #[test]
    fn readers_who_have_gone_do_not_pile_up_beside_one_who_stays() {
        let (trackers, told) = reader();
        for id in 2..1_000 {
            let (ear, limits, own) = (Ear::new(id), None, BTreeMap::new());
            trackers.begin(id, Tracker { ear, redirect: None, prefixes: Vec::new(), limits, own });
            trackers.reads(id, KEYS.iter());
            trackers.end(id);
        }
        assert!(trackers.counts()[2] < 20, "{:?}", trackers.counts());
        trackers.changed(GroupId(1), Index(1), &KEYS);
        assert_eq!((told(), trackers.counts()), (1, [1, 0, 0, 0]));
    }

    #[test]
    fn a_key_that_has_no_room_is_told() {
        let (trackers, told) = reader();
        trackers.trim(1, 1_000);
        assert_eq!((told(), trackers.counts()), (0, [1, 1, 1, 0]));
        trackers.trim(1, 10);
        assert_eq!((told(), trackers.counts()), (1, [1, 0, 0, 0]));
    }
}
