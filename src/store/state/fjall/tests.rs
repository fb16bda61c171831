//! Rows that come by both ways, and those who read them meanwhile.

use super::*;
use crate::chance::Chance;
use crate::ids::{Bucket, Epoch, GroupId, Index};
use crate::rows::{RowGeneration, bucket_prefix};
use crate::store::state::{compact, conformance, partitions};
use rustix::io::{Errno, ReadWriteFlags, preadv2};
use std::collections::BTreeMap;
use std::io::IoSliceMut;
use std::os::unix::fs::FileExt;

const KEYS: u64 = 1_500;
/// Rows of a batch that goes into a memtable, and of one that becomes a table.
const FEW: usize = 10;
const MANY: usize = 600;

type Model = BTreeMap<Vec<u8>, Bytes>;

fn open(dir: &Path) -> FjallStore {
    let options = FjallOptions { memtable_bytes: 128 << 10, ..FjallOptions::default() };
    FjallStore::open(dir, &options).expect("opens")
}

/// Writes and removes so many rows, as apply does.
fn write(store: &FjallStore, rows: usize, chance: &mut Chance, model: &mut Model) {
    let mut batch = Batch::new();
    for number in 0..=rows {
        let key = if number == 0 { KEYS } else { chance.next() % KEYS }.to_be_bytes().to_vec();
        if number > 0 && chance.next().is_multiple_of(3) {
            model.remove(&key);
            batch.delete(key);
        } else {
            let value: Bytes = (0..16).flat_map(|_| chance.next().to_be_bytes()).collect();
            model.insert(key.clone(), value.clone());
            batch.put(key, value);
        }
    }
    batch.set_applied(GroupId(1), Index(1));
    store.write(&[Arc::new(batch)]).expect("writes");
    store.maintain().expect("healthy");
}

fn check(view: &dyn StateView, model: &Model) {
    let mut seen = Model::new();
    let mut each =
        |key: &[u8], value: &[u8]| seen.insert(key.into(), value.to_vec().into()).is_none();
    view.range(&[0], &[1], &mut each).expect("reads");
    assert!(seen == *model, "{} rows, not the same {}", seen.len(), model.len());
    for key in (0..=KEYS).map(u64::to_be_bytes) {
        assert_eq!(view.get(&key).expect("reads").as_ref(), model.get(&key[..]), "{key:?}");
    }
}

/// How many values, and how many missing rows, the store tells of these keys; all as in the model.
fn foreseen(store: &FjallStore, keys: impl Iterator<Item = Vec<u8>>, model: &Model) -> [usize; 2] {
    let mut told = [0; 2];
    for some in Vec::from_iter(keys).chunks(64) {
        store.foresee(&Vec::from_iter(some.iter().map(Vec::as_slice)), &mut |key, value| {
            assert_eq!(value, model.get(key).map(AsRef::as_ref), "{key:?}");
            told[usize::from(value.is_none())] += 1;
        });
    }
    told
}

#[test]
fn what_is_told_ahead_is_what_a_look_up_finds() {
    // Half of them share their first 32 bytes with hundreds of others, across blocks and tables.
    let key = |number: u64| {
        let mut key =
            bucket_prefix(GroupId(1), RowGeneration(1), Bucket(number as u16 % 8), Epoch(1));
        key.resize(key.len() + number as usize % 2 * 20, 0);
        [&key[..], &number.to_be_bytes()].concat()
    };
    // Not where temporary files are: tmpfs cannot tell whether a read would wait.
    let dir = tempfile::tempdir_in(std::env::current_exe().unwrap().parent().unwrap()).unwrap();
    let options =
        FjallOptions { memtable_bytes: 128 << 10, table_bytes: 32 << 10, ..Default::default() };
    let (store, mut model) = (FjallStore::open(dir.path(), &options).expect("opens"), Model::new());
    let (mut chance, mut told) = (Chance::seeded(7), Vec::new());
    for round in 1..=40 {
        let mut batch = Batch::new();
        for _ in 0..if round % 3 == 0 { FEW } else { MANY } {
            let (key, noise) = (key(chance.below(KEYS)), chance.next().to_be_bytes());
            // Some are packed, and some look so.
            let value = Bytes::from(noise.repeat(if chance.below(20) == 0 { 550 } else { 16 }));
            if chance.below(4) == 0 {
                model.remove(&key);
                batch.delete(key);
            } else {
                model.insert(key.clone(), value.clone());
                batch.put(key, value);
            }
        }
        batch.set_applied(GroupId(1), Index(round));
        store.write(&[Arc::new(batch)]).expect("writes");
        store.maintain().expect("healthy");
        told.push(foreseen(&store, (0..2 * KEYS).map(key), &model));
    }
    assert!(told.iter().any(|[_, missing]| *missing > 500), "{told:?}");
    let file = std::fs::File::open(dir.path().join("version")).unwrap();
    let read = preadv2(file, &mut [IoSliceMut::new(&mut [0])], 0, ReadWriteFlags::NOWAIT);
    let can_tell = matches!(read, Ok(_) | Err(Errno::AGAIN));
    assert_eq!(told.iter().any(|[values, _]| *values > 400), can_tell, "{told:?}");
}

#[test]
fn behind_a_long_merge_writes_are_slowed_before_they_wait_and_new_tables_get_their_guides() {
    let (dir, gate) = (tempfile::tempdir().expect("a folder"), Arc::new(Mutex::new(())));
    let (its, (merges, merging)) = (Arc::clone(&gate), std::sync::mpsc::channel());
    let forgotten = Arc::new(move |_: &[u8]| {
        let _ = merges.send(());
        drop(its.lock());
        false
    });
    let options = FjallOptions { memtable_bytes: 128 << 10, forgotten, ..Default::default() };
    let store = FjallStore::open(dir.path(), &options).expect("opens");
    let prefix = bucket_prefix(GroupId(1), RowGeneration(1), Bucket(1), Epoch(1));
    let mut batch = Batch::new();
    for number in 0..MANY {
        batch.put([&prefix[..], &number.to_be_bytes()].concat(), Bytes::from(vec![7; 200]));
    }
    batch.set_applied(GroupId(1), Index(1));
    let (batches, shut) = ([Arc::new(batch)], gate.lock().unwrap());
    while store.stats().level0_runs < 12 {
        assert_eq!(store.filling_time(), Duration::ZERO);
        store.write(&batches).expect("writes");
        store.maintain().expect("healthy");
    }
    merging.recv_timeout(Duration::from_secs(60)).expect("a merge begins");
    assert!(store.filling_time() > Duration::ZERO);
    store.write(&batches).expect("writes");
    let runs = &store.editions.newest().runs;
    assert_eq!((store.stats().level0_runs, runs.guides()), (13, runs.tables().count()));
    drop(shut);
    while store.filling_time() > Duration::ZERO {
        std::thread::sleep(ROOM_POLL);
    }
}

#[test]
fn a_large_batch_is_a_table_at_once_and_a_small_one_is_not() {
    let dir = tempfile::tempdir().expect("a folder");
    let (store, chance, model) = (open(dir.path()), &mut Chance::seeded(1), &mut Model::new());
    write(&store, FEW, chance, model);
    assert_eq!((store.stats().disk_bytes, store.stats().memtable_bytes > 0), (0, true));
    write(&store, MANY, chance, model);
    assert!(store.rows.tree.active_memtable().is_empty() && store.stats().sealed_memtables == 0);
    assert_eq!(store.rows.tree.table_count(), 2, "what was in memory lies below it");
    check(store.view().as_ref(), model);
}

#[test]
fn a_table_that_is_written_slowly_tells_how_far_it_is_and_is_not_seen_before_its_end() {
    let dir = tempfile::tempdir().expect("a folder");
    let (store, mut batch, shares) = (open(dir.path()), Batch::new(), Mutex::new(Vec::new()));
    (0..4 * ROWS_PER_STEP).for_each(|row| batch.put(row.to_be_bytes().into(), Bytes::new()));
    batch.set_applied(GroupId(1), Index(1));
    let is_there = || store.get(&0_usize.to_be_bytes()).expect("reads").is_some();
    let at = |share| shares.lock().expect("no panic").push((share, is_there()));
    store.write_slowly(&[Arc::new(batch)], &at).expect("writes");
    assert_eq!(*shares.lock().expect("no panic"), [0.0, 0.25, 0.5, 0.75].map(|at| (at, false)));
    assert!(is_there());
}

#[test]
fn the_newest_row_counts_whichever_way_it_came_and_after_a_start() {
    let dir = tempfile::tempdir().expect("a folder");
    let (chance, model) = (&mut Chance::seeded(2), &mut Model::new());
    for _ in 0..12 {
        let (store, mut views) = (open(dir.path()), Vec::new());
        for _ in 0..12 {
            check(store.view().as_ref(), model);
            views.push((store.view(), model.clone()));
            match chance.next() % 8 {
                0 => store.reclaim().expect("starts"),
                1..4 => write(&store, MANY, chance, model),
                _ => (0..20).for_each(|_| write(&store, FEW, chance, model)),
            }
            for key in (0..=KEYS).map(u64::to_be_bytes) {
                assert_eq!(store.get(&key).expect("reads").as_ref(), model.get(&key[..]));
            }
        }
        views.iter().for_each(|(view, model)| check(view.as_ref(), model));
        store.persist().expect("syncs");
    }
}

#[test]
fn a_row_that_was_never_stored_leaves_no_tombstone() {
    for (removed, is_table) in [(FEW as u64, false), (KEYS, true)] {
        let dir = tempfile::tempdir().expect("a folder");
        let (store, chance, model) = (open(dir.path()), &mut Chance::seeded(7), &mut Model::new());
        write(&store, MANY, chance, model);
        while store.editions.newest().runs.read_guide() {}
        let (rows, stored) = (store.rows.approximate_len(), model.len());
        let mut batch = Batch::new();
        for key in (0..removed).map(u64::to_be_bytes) {
            model.remove(&key[..]);
            batch.delete(key.into());
        }
        batch.set_applied(GroupId(1), Index(2));
        store.write(&[Arc::new(batch)]).expect("writes");
        assert_eq!(store.rows.tree.table_count(), 1 + usize::from(is_table));
        // Filters err now and then.
        let needless = store.rows.approximate_len() - rows - (stored - model.len());
        assert!(needless <= removed as usize / 10, "{needless} of {removed}");
        check(store.view().as_ref(), model);
    }
}

#[test]
fn the_same_is_read_with_room_for_all_guides_for_some_or_for_none() {
    let dir = tempfile::tempdir().expect("a folder");
    let (chance, model) = (&mut Chance::seeded(6), &mut Model::new());
    for (cache_bytes, all_and_any) in
        [(1 << 20, (true, true)), (4 << 10, (false, true)), (0, (false, false))]
    {
        let options = FjallOptions { memtable_bytes: 128 << 10, cache_bytes, ..Default::default() };
        let store = FjallStore::open(dir.path(), &options).expect("opens");
        let (mut all, mut any) = (true, false);
        for _ in 0..10 {
            write(&store, MANY, chance, model);
            let runs = &store.editions.newest().runs;
            while runs.read_guide() {}
            all &= runs.guides() == runs.tables().count();
            any |= runs.guides() > 0;
            let view = store.view();
            model.keys().for_each(|key| view.announce(key));
            foreseen(&store, (0..=KEYS).map(|key| key.to_be_bytes().into()), model);
            check(store.view().as_ref(), model);
        }
        assert_eq!((all, any), all_and_any, "tables with guides in {cache_bytes} bytes");
    }
}

#[test]
fn a_store_of_an_earlier_version_keeps_its_rows_and_writes_partitions_from_then_on() {
    let (dir, mut model) = (tempfile::tempdir().expect("a folder"), Model::new());
    let database = Database::builder(dir.path()).open().expect("opens");
    let earlier = ::fjall::KeyspaceCreateOptions::default();
    let earlier = || earlier.compaction_strategy(Arc::new(compact::idle_strategy()));
    let rows = database.keyspace("rows", earlier).expect("made");
    for key in (0..KEYS).map(u64::to_be_bytes) {
        rows.insert(key, "old").expect("writes");
        model.insert(key.into(), "old".into());
        if model.len() == 1_000 {
            rows.rotate_memtable_and_wait().expect("flushes");
        }
    }
    assert!(!partitions::are_set(&rows));
    drop((rows, database));
    for _ in 0..2 {
        let store = open(dir.path());
        assert!(partitions::are_set(&store.rows));
        check(store.view().as_ref(), &model);
        // Writes wait for compaction before there are so many.
        let chance = &mut Chance::seeded(7);
        (0..2 * limits::LEVEL0_RUNS_MAX).for_each(|_| write(&store, MANY, chance, &mut model));
        let version = store.rows.tree.current_version();
        let mut regions = version.iter_tables().map(|table| &table.regions);
        assert!(regions.any(|one| one.index.is_some() && one.filter_tli.is_some()));
    }
}

#[test]
fn a_store_with_a_whole_index_below_level_0_has_all_of_the_cache_for_blocks() {
    let (dir, options) = (tempfile::tempdir().expect("a folder"), FjallOptions::default());
    let store = open(dir.path());
    assert_eq!(store.database.cache_capacity(), options.block_cache_bytes());
    let (chance, model) = (&mut Chance::seeded(8), &mut Model::new());
    write(&store, FEW, chance, model);
    store.rows.rotate_memtable_and_wait().expect("flushes");
    // Tables of level 0 have no partitions.
    store.rows.tree.compact(Arc::new(lsm_tree::compaction::MoveDown(0, 1)), 0).expect("moves");
    drop(store);
    let store = open(dir.path());
    assert_eq!(store.database.cache_capacity(), options.cache_bytes);
    check(store.view().as_ref(), model);
}

/// A backup keeps one for hours.
#[test]
fn a_view_keeps_nothing_that_comes_after_it() {
    let dir = tempfile::tempdir().expect("a folder");
    let (store, chance, model) = (open(dir.path()), &mut Chance::seeded(3), &mut Model::new());
    write(&store, MANY, chance, model);
    let (view, then) = (store.view(), model.clone());
    let mut memtables = Vec::new();
    for _ in 0..60 {
        write(&store, FEW, chance, model);
        memtables.push(Arc::downgrade(&store.rows.tree.active_memtable()));
        write(&store, MANY, chance, model);
    }
    let kept = memtables.iter().filter(|memtable| memtable.strong_count() > 0).count();
    assert!(kept < 10, "{kept} of 60 memtables are still in memory");
    let files = std::fs::read_dir(dir.path().join("keyspaces/1/tables")).expect("lists").count();
    assert!(files < 3 * limits::LEVEL0_RUNS_MAX, "{files} of 120 tables are still there");
    check(view.as_ref(), &then);
}

/// It would never end if they did.
#[test]
fn reads_do_not_wait_while_the_list_of_tables_is_changed() {
    let dir = tempfile::tempdir().expect("a folder");
    let (store, chance, model) = (open(dir.path()), &mut Chance::seeded(4), &mut Model::new());
    [MANY, FEW].into_iter().for_each(|rows| write(&store, rows, chance, model));
    let _changing = store.rows.tree.get_version_history_lock();
    check(store.view().as_ref(), model);
    let (key, value) = model.first_key_value().expect("there are some");
    assert_eq!(store.get(key).expect("reads").as_ref(), Some(value));
}

#[test]
fn a_table_that_is_replaced_stays_whole_for_its_readers_and_is_then_cut_short() {
    let dir = tempfile::tempdir().expect("a folder");
    let (store, chance) = (open(dir.path()), &mut Chance::seeded(5));
    let mut write = |words| {
        let (mut batch, mut model) = (Batch::new(), Model::new());
        for key in (0..=KEYS).map(|key| key.to_be_bytes().to_vec()) {
            let value: Bytes = (0..words).flat_map(|_| chance.next().to_be_bytes()).collect();
            model.insert(key.clone(), value.clone());
            batch.put(key, value);
        }
        batch.set_applied(GroupId(1), Index(1));
        store.write(&[Arc::new(batch)]).expect("writes");
        model
    };
    let wait_until = |holds: &dyn Fn() -> bool| {
        let deadline = std::time::Instant::now() + Duration::from_secs(60);
        while !holds() {
            assert!(std::time::Instant::now() < deadline, "it does not happen");
            std::thread::sleep(Duration::from_millis(5));
            store.maintain().expect("healthy");
        }
    };
    let (model, view) = (write(400), store.view());
    let path = store.rows.tree.current_version().iter_tables().next().map(|one| one.path.clone());
    let table = std::fs::File::open(&*path.expect("there is a table")).expect("opens");
    let length = || table.metadata().expect("it is open").len();
    let whole = length();
    write(16);
    store.reclaim().expect("starts");
    wait_until(&|| store.stats().disk_bytes < whole);
    check(view.as_ref(), &model);
    drop(view);
    wait_until(&|| length() < whole);
}

#[test]
fn a_few_large_values_among_many_small_ones_give_their_room_back() {
    let dir = tempfile::tempdir().expect("a folder");
    let (store, chance) = (open(dir.path()), &mut Chance::seeded(7));
    let is_large = |number: u64| number % 5_000 == 77;
    let (mut all, mut deleted) = (Batch::new(), Batch::new());
    for number in 0..20_000_u64 {
        let words = if is_large(number) { 100_000 } else { 2 };
        let value: Bytes = (0..words).flat_map(|_| chance.next().to_be_bytes()).collect();
        all.put(number.to_be_bytes().to_vec(), value);
        if is_large(number) {
            deleted.delete(number.to_be_bytes().to_vec());
        }
    }
    let [before, after] = [all, deleted].map(|mut batch| {
        batch.set_applied(GroupId(1), Index(1));
        store.write(&[Arc::new(batch)]).expect("writes");
        conformance::reclaim(&store);
        store.stats().disk_bytes
    });
    assert!(after < before / 3, "{before} bytes, then {after}");
}

#[test]
fn writes_go_on_among_tables_that_are_larger_than_compaction_makes_them() {
    let dir = tempfile::tempdir().expect("a folder");
    let open = |table_bytes| {
        let (memtable_bytes, level0_runs_max) = (128 << 10, 6);
        let options =
            FjallOptions { memtable_bytes, table_bytes, level0_runs_max, ..Default::default() };
        FjallStore::open(dir.path(), &options).expect("opens")
    };
    let fill = |store: FjallStore, seed, batches| {
        let mut chance = Chance::seeded(seed);
        for _ in 0..batches {
            let mut batch = Batch::new();
            for _ in 0..40 {
                let value: Bytes = (0..256).flat_map(|_| chance.next().to_be_bytes()).collect();
                batch.put(chance.next().to_be_bytes().to_vec(), value);
            }
            batch.set_applied(GroupId(1), Index(1));
            store.write(&[Arc::new(batch)]).expect("writes");
        }
    };
    fill(open(128 << 10), 1, 60);
    // As after a start with less memory.
    let (store, (done, is_done)) = (open(8 << 10), std::sync::mpsc::channel());
    std::thread::spawn(move || {
        fill(store, 2, 20);
        done.send(())
    });
    is_done.recv_timeout(Duration::from_secs(120)).expect("level 0 is merged");
}

#[test]
fn a_bad_block_that_is_met_while_space_is_given_back_is_told_and_writes_go_on() {
    for reclaim_whole_bytes_max in [u64::MAX, 0] {
        let dir = tempfile::tempdir().expect("a folder");
        let options = FjallOptions { reclaim_whole_bytes_max, ..FjallOptions::default() };
        let store = FjallStore::open(dir.path(), &options).expect("opens");
        let (mut chance, mut model) = (Chance::seeded(1), Model::new());
        write(&store, 10 * MANY, &mut chance, &mut model);
        store.rows.rotate_memtable_and_wait().expect("flushes");
        store.rows.tree.major_compact(u64::MAX, 0).expect("merges");
        let table = store.rows.tree.current_version().iter_tables().next().cloned().expect("one");
        let file = std::fs::File::options().write(true).open(&*table.path).expect("it is there");
        file.write_all_at(&[0xff; 64], table.metadata.file_size / 2).expect("writes");

        write(&store, 10 * MANY, &mut chance, &mut model);
        conformance::reclaim(&store);
        assert!(options.unreadable.load(Ordering::Relaxed));
        write(&store, FEW, &mut chance, &mut model);
    }
}

#[test]
fn a_damaged_list_of_tables_is_refused_and_costs_no_table() {
    let (dir, mut model) = (tempfile::tempdir().expect("a folder"), Model::new());
    write(&open(dir.path()), MANY, &mut Chance::seeded(1), &mut model);
    let is_refused = || {
        matches!(FjallStore::open(dir.path(), &Default::default()), Err(OpenError::Damaged { .. }))
    };
    for keyspace in ["keyspaces/0", "keyspaces/1"].map(|it| dir.path().join(it)) {
        let current = std::fs::read(keyspace.join("current")).unwrap();
        let list = format!("v{}", u64::from_le_bytes(*current.first_chunk().unwrap()));
        for file in [keyspace.join(list), keyspace.join("current")] {
            let whole = std::fs::read(&file).unwrap();
            // The last byte of `current` names the kind of checksum, of which there is one.
            for at in 0..whole.len() - usize::from(whole == current) {
                let mut damaged = whole.clone();
                damaged[at] ^= 1;
                std::fs::write(&file, damaged).unwrap();
                assert!(is_refused(), "{file:?} at {at}");
            }
            std::fs::remove_file(&file).unwrap();
            assert!(is_refused(), "without {file:?}");
            std::fs::write(&file, whole).unwrap();
        }
    }
    check(&*open(dir.path()).view(), &model);
}

#[test]
fn a_store_whose_journal_is_gone_goes_on_from_its_tables() {
    let (dir, mut model) = (tempfile::tempdir().expect("a folder"), Model::new());
    let (store, mut chance) = (open(dir.path()), Chance::seeded(1));
    write(&store, MANY, &mut chance, &mut model);
    // With a whole index below level 0 it would be opened twice, and have a journal the second time.
    store.rows.tree.major_compact(u64::MAX, 0).expect("merges");
    write(&store, MANY, &mut chance, &mut model);
    drop(store);
    std::fs::remove_file(dir.path().join("0.jnl")).expect("its only one");
    let store = open(dir.path());
    check(&*store.view(), &model);
    write(&store, FEW, &mut chance, &mut model);
    check(&*store.view(), &model);
    assert!(store.journal_cut().is_some());
}
