//! Tests of the parts of the state store together.

mod thread;

use super::conformance::{self, Factory};
use super::*;
use crate::ids::{Bucket, Epoch, GroupId, Index};
use crate::rows::{RowGeneration, Rows, bucket_prefix, prefix_end};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tempfile::TempDir;

const PATIENCE: Duration = Duration::from_secs(20);

/// Opens small stores, so that a test of a second sees rotations, flushes and compactions.
fn options() -> FjallOptions {
    FjallOptions { cache_bytes: 4 << 20, memtable_bytes: 1 << 20, ..FjallOptions::default() }
}

struct OnDisk {
    folders: Vec<TempDir>,
    options: FjallOptions,
}

impl Factory for OnDisk {
    type Store = FjallStore;

    fn fresh(&mut self, forgotten: Forgotten) -> FjallStore {
        self.folders.push(tempfile::tempdir().expect("a folder"));
        self.options = FjallOptions { forgotten, ..options() };
        let folder = self.folders.last().expect("just made");
        FjallStore::open(folder.path(), &self.options).expect("opens")
    }

    fn reopen(&mut self, store: FjallStore) -> FjallStore {
        drop(store);
        let folder = self.folders.last().expect("made before");
        FjallStore::open(folder.path(), &self.options).expect("opens again")
    }
}

struct InMemory;

impl Factory for InMemory {
    type Store = ModelStore;

    fn fresh(&mut self, forgotten: Forgotten) -> ModelStore {
        ModelStore::new(forgotten)
    }

    fn reopen(&mut self, store: ModelStore) -> ModelStore {
        store.crash(0);
        store
    }
}

#[test]
fn the_store_on_disk_conforms() {
    conformance::all(&mut OnDisk { folders: Vec::new(), options: options() });
}

#[test]
fn the_model_conforms() {
    conformance::all(&mut InMemory);
}

pub(super) fn one_row(key: &[u8], value: impl Into<Bytes>) -> Batch {
    let mut batch = Batch::new();
    batch.put(key.to_vec(), value.into());
    batch
}

/// A batch as apply makes them: some rows, and the applied index they belong to.
fn applied_batch(index: u64) -> Batch {
    let mut batch = one_row(b"applied", index.to_be_bytes().to_vec());
    for n in 0..index % 7 {
        batch.put(format!("row {n} of {index:06}").into_bytes(), Bytes::from_static(b"value"));
    }
    batch.set_applied(GroupId(1), Index(index));
    batch
}

/// Reads the applied index, and checks that exactly the rows up to it are there.
fn applied_with_its_rows(store: &dyn StateStore) -> u64 {
    let applied = store.get(b"applied").expect("reads");
    let applied = applied
        .map_or(0, |bytes| u64::from_be_bytes(bytes.as_ref().try_into().expect("eight bytes")));
    let mut seen = BTreeMap::<u64, u64>::new();
    store
        .range(b"row", b"s", &mut |key, _| {
            let text = String::from_utf8_lossy(key);
            let index = text.rsplit(' ').next().and_then(|index| index.parse().ok());
            *seen.entry(index.expect("a number")).or_default() += 1;
            true
        })
        .expect("reads");
    let want: BTreeMap<_, _> =
        (1..=applied).map(|index| (index, index % 7)).filter(|(_, rows)| *rows > 0).collect();
    assert_eq!(seen, want, "the rows and the applied index {applied} have parted");
    applied
}

#[test]
fn a_crash_of_the_model_takes_away_the_newest_writes_only() {
    let store = ModelStore::default();
    for index in 1..=10 {
        store.write(&[Arc::new(applied_batch(index))]).expect("writes");
        if index == 4 {
            store.persist().expect("syncs");
        }
    }
    assert_eq!((applied_with_its_rows(&store), store.unpersisted()), (10, 6));
    store.crash(3);
    assert_eq!((applied_with_its_rows(&store), store.unpersisted()), (7, 0));
    store.fail_after(1);
    store.write(&[Arc::new(applied_batch(8))]).expect("the last one that works");
    assert!(store.write(&[Arc::new(applied_batch(9))]).is_err());
    assert!(store.persist().is_err());
    store.crash(0);
    assert_eq!(applied_with_its_rows(&store), 7);
}

/// Copies a store as it lies on the disk while it is open: what a `kill -9` leaves.
fn copy_as_killed(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("a folder");
    for entry in std::fs::read_dir(from).expect("lists") {
        let entry = entry.expect("lists");
        let target = to.join(entry.file_name());
        if entry.file_type().expect("a type").is_dir() {
            copy_as_killed(&entry.path(), &target);
        } else {
            let mut bytes = std::fs::read(entry.path()).expect("reads");
            // Journals are mostly zeros still to be written over; a hole will do for those.
            let length = bytes.len() as u64;
            bytes.truncate(used_bytes(&bytes));
            std::fs::write(&target, bytes).expect("writes");
            let file = std::fs::OpenOptions::new().write(true).open(target).expect("opens");
            file.set_len(length).expect("grows");
        }
    }
}

/// Up to the last byte that is not zero.
fn used_bytes(bytes: &[u8]) -> usize {
    bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)
}

fn last_journal(dir: &Path) -> std::path::PathBuf {
    let journals = std::fs::read_dir(dir).expect("lists").filter_map(|entry| {
        let path = entry.expect("lists").path();
        path.extension().is_some_and(|ext| ext == "jnl").then_some(path)
    });
    journals.max().expect("a journal")
}

#[test]
fn whatever_byte_of_the_journal_is_hurt_a_prefix_survives() {
    const BATCHES: u64 = 60;
    let folder = tempfile::tempdir().expect("a folder");
    let store = FjallStore::open(folder.path(), &options()).expect("opens");
    for index in 1..=BATCHES {
        store.write(&[Arc::new(applied_batch(index))]).expect("writes");
    }
    let used = used_bytes(&std::fs::read(last_journal(folder.path())).expect("reads"));
    let mut lengths = Vec::new();
    // `journal.rs` tries each single byte; here a few, with fjall reading what is left.
    for at in (0..used).step_by(used / 12) {
        let hurt = tempfile::tempdir().expect("a folder");
        copy_as_killed(folder.path(), hurt.path());
        let file = last_journal(hurt.path());
        let mut journal = std::fs::read(&file).expect("reads");
        journal[at] ^= 0x55;
        journal.truncate(used);
        std::fs::write(&file, &journal).expect("writes");

        let store = FjallStore::open(hurt.path(), &options()).expect("opens all the same");
        let applied = applied_with_its_rows(&store);
        let cut = store.journal_cut().expect("says so").clone();
        assert!(
            cut.at as usize <= at && applied < BATCHES,
            "byte {at}: {cut:?}, applied {applied}"
        );
        lengths.push(applied);
        // It goes on from there, and the next start finds nothing to cut.
        store.write(&[Arc::new(applied_batch(applied + 1))]).expect("writes");
        drop(store);
        let store = FjallStore::open(hurt.path(), &options()).expect("opens");
        assert_eq!((applied_with_its_rows(&store), store.journal_cut()), (applied + 1, None));
    }
    assert!(lengths.is_sorted(), "a later byte can only take away less: {lengths:?}");
    assert!(*lengths.last().expect("some") > BATCHES * 4 / 5);
}

#[test]
fn a_torn_end_is_cut_and_all_whole_batches_survive() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = FjallStore::open(folder.path(), &options()).expect("opens");
    for index in 1..=20 {
        store.write(&[Arc::new(applied_batch(index))]).expect("writes");
    }
    let killed = tempfile::tempdir().expect("a folder");
    copy_as_killed(folder.path(), killed.path());
    let store = FjallStore::open(killed.path(), &options()).expect("opens");
    assert_eq!((applied_with_its_rows(&store), store.journal_cut()), (20, None));
    drop(store);

    let torn = tempfile::tempdir().expect("a folder");
    copy_as_killed(folder.path(), torn.path());
    let file = last_journal(torn.path());
    let mut journal = std::fs::read(&file).expect("reads");
    journal.truncate(used_bytes(&journal) - 5);
    std::fs::write(&file, &journal).expect("writes");
    let store = FjallStore::open(torn.path(), &options()).expect("opens");
    assert_eq!(applied_with_its_rows(&store), 19);
}

#[test]
fn a_store_opens_once_and_damage_says_what_to_do() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = FjallStore::open(folder.path(), &options()).expect("opens");
    let second = FjallStore::open(folder.path(), &options());
    assert!(matches!(second, Err(OpenError::Locked { .. })), "opened twice");
    drop(store);

    let version = folder.path().join("version");
    assert!(version.exists());
    std::fs::write(version, b"what is this").expect("writes");
    let Err(error) = FjallStore::open(folder.path(), &options()) else { panic!("it opened") };
    let text = error.to_string();
    assert!(text.contains("move that directory away"), "{text}");

    let file = folder.path().join("a file");
    std::fs::write(&file, b"").expect("writes");
    let nowhere = FjallStore::open(&file.join("below"), &options());
    assert!(matches!(nowhere, Err(OpenError::Io { .. })));
}

/// Waits for something that other threads bring about.
fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) {
    let start = Instant::now();
    while !is_so() {
        assert!(start.elapsed() < PATIENCE, "waited in vain until {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

#[test]
fn a_large_store_gives_back_the_space_of_its_last_level() {
    const ROWS: u32 = 30_000;
    let folder = tempfile::tempdir().expect("a folder");
    let is_forgotten = Arc::new(std::sync::atomic::AtomicBool::new(false));
    let flag = Arc::clone(&is_forgotten);
    let prefix = |bucket| bucket_prefix(GroupId(1), RowGeneration(1), Bucket(bucket), Epoch(1));
    let forgotten: Forgotten =
        Arc::new(move |key| flag.load(Ordering::Relaxed) && key.starts_with(&prefix(1)));
    let options = FjallOptions { reclaim_whole_bytes_max: 0, forgotten, ..options() };
    let store = FjallStore::open(folder.path(), &options).expect("opens");
    for from in (0..ROWS).step_by(1000) {
        let mut batch = Batch::new();
        for n in from..from + 1000 {
            let mut key = prefix((n % 3) as u16);
            key.extend_from_slice(&n.to_be_bytes());
            batch.put(key, Bytes::from(vec![n as u8; 500]));
        }
        store.write(&[Arc::new(batch)]).expect("writes");
    }
    wait_until("most of it is in the last level", || {
        store.maintain().expect("healthy");
        store.stats().level0_runs < 4 && store.stats().sealed_memtables == 0
    });
    let before = store.stats().disk_bytes;
    is_forgotten.store(true, Ordering::Relaxed);
    let view = store.view();
    store.reclaim().expect("starts");
    wait_until("a round has ended", || {
        store.maintain().expect("healthy");
        store.stats().reclaims == 1
    });
    store.maintain().expect("tidies up");
    let after = store.stats().disk_bytes;
    assert!(after * 20 < before * 17, "{before} bytes before, {after} after");
    let count = |view: &dyn StateView, bucket| {
        let (mut rows, from) = (0, prefix(bucket));
        let mut each = |_: &[u8], _: &[u8]| {
            rows += 1;
            true
        };
        view.range(&from, &prefix_end(&from), &mut each).expect("reads");
        rows
    };
    let now = store.view();
    assert_eq!((count(now.as_ref(), 0), count(now.as_ref(), 2)), (ROWS / 3, ROWS / 3));
    assert_eq!(count(view.as_ref(), 1), ROWS / 3, "the view is older");
    drop((view, now));
    let files =
        || std::fs::read_dir(folder.path().join("keyspaces/1/tables")).expect("lists").count();
    let before = files();
    wait_until("the old tables are unlinked", || {
        store.write(&[Arc::new(one_row(b"x", vec![0; 2 << 20]))]).expect("writes");
        files() < before
    });
}

/// Has everything looked at and what is worth it given back.
fn give_back(store: &FjallStore) {
    let rounds = store.stats().reclaims;
    store.reclaim().expect("starts");
    wait_until("a round has ended", || {
        store.maintain().expect("healthy");
        store.stats().reclaims > rounds
    });
}

#[test]
fn deleted_rows_are_given_back_without_a_rewrite_of_everything() {
    const ROWS: u32 = 8_000;
    let folder = tempfile::tempdir().expect("a folder");
    let options = FjallOptions { reclaim_whole_bytes_max: 0, ..options() };
    let store = FjallStore::open(folder.path(), &options).expect("opens");
    let key = |n: u32| n.wrapping_mul(2_654_435_761).to_be_bytes().to_vec();
    let write = |rows: &mut dyn Iterator<Item = (u32, Option<Vec<u8>>)>| {
        let mut batch = Batch::new();
        for (n, value) in rows {
            match value {
                Some(value) => batch.put(key(n), Bytes::from(value)),
                None => batch.delete(key(n)),
            }
        }
        store.write(&[Arc::new(batch)]).expect("writes");
    };
    for from in (0..ROWS).step_by(1000) {
        write(&mut (from..from + 1000).map(|n| (n, Some(vec![n as u8; 1000]))));
    }
    give_back(&store);
    let before = store.stats().disk_bytes;
    let view = store.view();
    write(&mut (0..ROWS).filter(|n| n % 4 > 0).map(|n| (n, None)));
    write(&mut (0..ROWS).step_by(400).map(|n| (n, Some(b"new".to_vec()))));
    give_back(&store);
    let after = store.stats().disk_bytes;
    assert!(after < before / 2, "{before} bytes before, {after} after");
    let now = store.view();
    for n in 0..ROWS {
        let old = Bytes::from(vec![n as u8; 1000]);
        assert_eq!(view.get(&key(n)).expect("reads"), Some(old.clone()), "the view is older");
        let expected = match n {
            n if n % 400 == 0 => Some(Bytes::from_static(b"new")),
            n => (n % 4 == 0).then_some(old),
        };
        assert_eq!(now.get(&key(n)).expect("reads"), expected, "{n}");
    }
}

#[test]
fn space_comes_back_and_rows_stay_whatever_comes_in_between() {
    let folder = tempfile::tempdir().expect("a folder");
    let options =
        FjallOptions { reclaim_whole_bytes_max: 0, memtable_bytes: 64 << 10, ..options() };
    let mut store = FjallStore::open(folder.path(), &options).expect("opens");
    let mut rows = std::collections::BTreeMap::new();
    let mut random = 1u64;
    let mut chance = |below: u64| {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (random >> 33) % below
    };
    for round in 0..60u64 {
        for _ in 0..4 {
            let mut batch = Batch::new();
            let deletes = chance(2) == 0;
            for _ in 0..200 {
                let key = chance(2_000).to_be_bytes().to_vec();
                if deletes {
                    batch.delete(key.clone());
                    rows.remove(&key);
                } else {
                    let value = Bytes::from(vec![round as u8; chance(1_000) as usize]);
                    batch.put(key.clone(), value.clone());
                    rows.insert(key, value);
                }
            }
            store.write(&[Arc::new(batch)]).expect("writes");
            store.maintain().expect("healthy");
        }
        match chance(4) {
            0 => give_back(&store),
            // Goes on beside the next writes.
            1 => store.reclaim().expect("starts"),
            2 if round % 5 == 0 => {
                store.persist().expect("syncs");
                drop(store);
                store = FjallStore::open(folder.path(), &options).expect("opens again");
            }
            _ => {}
        }
        let mut stored = std::collections::BTreeMap::new();
        let mut each = |key: &[u8], value: &[u8]| {
            stored.insert(key.to_vec(), Bytes::copy_from_slice(value));
            true
        };
        store.range(&[0], &[0xff; 9], &mut each).expect("reads");
        assert!(stored == rows, "round {round}: {} rows, not {}", stored.len(), rows.len());
    }
}

#[test]
fn a_store_that_cannot_flush_fails_and_does_not_hang() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = FjallStore::open(folder.path(), &options()).expect("opens");
    std::fs::remove_dir_all(folder.path().join("keyspaces")).expect("removes");
    let start = Instant::now();
    let error = loop {
        assert!(start.elapsed() < PATIENCE, "it goes on without a disk");
        let wrote = store.write(&[Arc::new(one_row(b"key", vec![0; 1 << 20]))]);
        if let Err(error) = wrote.and_then(|()| store.maintain()) {
            break error;
        }
    };
    assert!(error.to_string().contains("takes no more writes"), "{error}");
    assert!(store.write(&[Arc::new(one_row(b"key", Bytes::new()))]).is_err());
    assert!(store.persist().is_err());
}
