//! Tests of an overlay on the model of a store.

use super::rows::HITS_WITHOUT_DISK;
use super::tidying::{FORGOTTEN_ROWS, SWEPT_PLACES, YIELDED_BYTES};
use super::*;
use crate::rows::{PartKey, Rows, Signposts};
use crate::store::state::tests::one_row;
use crate::store::state::{Flaky, ModelStore, ROW_OVERHEAD_BYTES};
use bytes::Bytes;
use proptest::prelude::*;

/// Reads that fail are not mistaken for rows that are missing.
#[test]
fn the_overlay_remembers_a_failed_read() {
    let mut overlay = Overlay::new(Arc::new(Flaky { broken: true.into(), ..Flaky::default() }));
    overlay.put(b"a".to_vec(), Bytes::new());
    assert!(overlay.get(b"a").is_some() && overlay.take_error().is_none());
    assert_eq!(overlay.get(b"b"), None);
    assert!(overlay.take_error().is_some() && overlay.take_error().is_none());
    overlay.range(b"a", b"z", &mut |_, _| true);
    assert!(overlay.take_error().is_some());
}

/// What may happen to an overlay.
#[derive(Clone, Debug)]
enum Op {
    Put(u8, u8),
    Delete(u8),
    /// These rows are written, or with `None` deleted, and that is reverted: twice over. Then so many of them stay.
    Revert(Vec<(u8, Option<u8>)>, usize),
    Applied,
    /// So many bytes of the next freeze.
    Ahead(usize),
    Freeze,
    /// What was changed in the space of this key.
    Discard(u8),
    /// The state thread writes the oldest frozen batch; the overlay hears of it later.
    Write,
    Hear,
    /// Whatever may leave the cache seems dead.
    Sweep,
    Foresee(Vec<u8>),
    Get(u8),
    Range(u8, u8, u8),
}

/// Keys in the order of their numbers, ten in each space. They are as long as those of nodes.
fn row(number: u8) -> Vec<u8> {
    [&[0; 8][..], &[number / 10, number], &[0; 22]].concat()
}

/// Most are small, and some too large to be copied.
fn value_of(byte: u8) -> Vec<u8> {
    vec![byte; usize::from(byte).pow(3) / 3_000]
}

/// As an entry does it, which also reads ranges and shelves nodes.
fn write(overlay: &mut Overlay, (key, value): (u8, Option<u8>)) {
    let Some(value) = value.map(value_of).map(Bytes::from) else { return overlay.delete(row(key)) };
    overlay.put(row(key), value.clone());
    if key % 3 == 0 {
        overlay.range(&row(key), &row(key + 1), &mut |_, _| true);
        let node = row(key).try_into().expect("it is as long");
        overlay.shelve(&node, || Some((value, Signposts::default())));
    }
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        6 => (0..40u8, any::<u8>()).prop_map(|(key, value)| Op::Put(key, value)),
        3 => (0..40u8).prop_map(Op::Delete),
        3 => (prop::collection::vec((0..40u8, any::<Option<u8>>()), 0..20), 0..20usize)
            .prop_map(|(writes, staying)| Op::Revert(writes, staying)),
        1 => Just(Op::Applied),
        3 => (1..2_000usize).prop_map(Op::Ahead),
        2 => Just(Op::Freeze),
        1 => (0..40u8).prop_map(Op::Discard),
        2 => Just(Op::Write),
        2 => Just(Op::Hear),
        1 => Just(Op::Sweep),
        2 => prop::collection::vec(0..40u8, 0..20).prop_map(Op::Foresee),
        3 => (0..40u8).prop_map(Op::Get),
        3 => (0..40u8, 0..45u8, 1..40u8).prop_map(|(from, to, most)| Op::Range(from, to, most)),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 512, ..ProptestConfig::default() })]

    #[test]
    fn an_overlay_is_a_map(ops in prop::collection::vec(op(), 1..200), cache in prop_oneof![0..9_000usize, 0..200_000usize]) {
        let store = ModelStore::default();
        let room = Arc::new(OverlayRoom::new(usize::MAX, cache));
        let mut overlay = Overlay::one_of(OverlayId(0), Arc::new(store.clone()), room);
        let mut model = BTreeMap::<Vec<u8>, Vec<u8>>::new();
        let mut at_freeze = model.clone();
        let (mut on_the_way, mut unheard) = (VecDeque::new(), None);
        for op in ops {
            match op {
                Op::Put(key, value) => {
                    overlay.put(row(key), value_of(value).into());
                    model.insert(row(key), value_of(value));
                }
                Op::Revert(writes, staying) => {
                    let (was_freezing, staying) = (overlay.is_freezing(), staying.min(writes.len()));
                    overlay.set_revertible(true);
                    for attempt in [&writes[writes.len() / 2..], &writes] {
                        attempt.iter().for_each(|one| write(&mut overlay, *one));
                        overlay.revert();
                    }
                    for &(key, value) in &writes[..staying] {
                        write(&mut overlay, (key, value));
                        model.remove(&row(key));
                        model.extend(value.map(|value| (row(key), value_of(value))));
                    }
                    overlay.set_revertible(false);
                    prop_assert_eq!(overlay.is_freezing(), was_freezing);
                }
                Op::Delete(key) => {
                    overlay.delete(row(key));
                    model.remove(&row(key));
                }
                Op::Applied => overlay.set_applied(GroupId(1), Index(1)),
                Op::Ahead(bytes) => _ = overlay.freeze_ahead(bytes),
                Op::Freeze if overlay.can_freeze() => {
                    on_the_way.extend(overlay.freeze());
                    at_freeze = model.clone();
                }
                Op::Discard(key) => {
                    let prefix = &row(key)[..9];
                    overlay.discard(prefix, GroupId(1));
                    model.retain(|key, _| !key.starts_with(prefix));
                    let before = at_freeze.clone().into_iter();
                    model.extend(before.filter(|(key, _)| key.starts_with(prefix)));
                }
                Op::Freeze => {}
                Op::Write => {
                    if let Some(frozen) = on_the_way.pop_front() {
                        store.write(&[frozen.batch]).expect("writes");
                        unheard = Some(frozen.number);
                    }
                }
                Op::Hear => {
                    if let Some(number) = unheard.take() {
                        overlay.written(number);
                    } else {
                        overlay.tidy(|_| false);
                    }
                }
                Op::Sweep => {
                    overlay.have_died(u64::MAX);
                    overlay.tidy(|_| true);
                }
                Op::Foresee(keys) => overlay.foresee(keys.into_iter().map(row)),
                Op::Get(key) => {
                    let got = overlay.get(&row(key)).map(|value| value.to_vec());
                    prop_assert_eq!(got.as_ref(), model.get(&row(key)));
                    let node = row(key).try_into().expect("it is as long");
                    let shelved = overlay.shelved(&node, |(value, _)| value.to_vec());
                    prop_assert!(shelved.is_none() || shelved == got);
                    overlay.shelve(&node, || Some((got?.into(), Signposts::default())));
                }
                Op::Range(from, to, most) => {
                    let mut got = Vec::new();
                    overlay.range(&row(from), &row(to), &mut |key, value| {
                        got.push((key.to_vec(), value.to_vec()));
                        got.len() < usize::from(most)
                    });
                    let want: Vec<_> = model
                        .iter()
                        .filter(|(key, _)| (row(from)..row(to)).contains(*key))
                        .take(usize::from(most))
                        .map(|(key, value)| (key.clone(), value.clone()))
                        .collect();
                    prop_assert_eq!(got, want);
                }
            }
        }
    }
}

#[test]
fn rows_that_are_changed_again_and_again_wait_for_a_larger_batch() {
    let puts_until_much = |keys: u32| {
        let mut overlay = Overlay::new(Arc::new(ModelStore::default()));
        (0..40_000u32).position(|n| {
            let key = if n % 2 == 0 { n } else { n % keys };
            overlay.put(key.to_be_bytes().to_vec(), Bytes::from(vec![0; 4_000]));
            overlay.has_much()
        })
    };
    let rows_of = |bytes: usize| bytes / (4_004 + ROW_OVERHEAD_BYTES);
    assert_eq!(puts_until_much(u32::MAX), Some(rows_of(limits::STATE_BATCH_BYTES)));
    assert_eq!(puts_until_much(1), Some(2 * rows_of(limits::OVERLAY_BYTES_MAX / 2)));
}

#[test]
fn a_removed_row_leaves_the_cache_once_the_store_knows() {
    let store = Arc::new(ModelStore::default());
    let mut overlay = Overlay::new(store.clone());
    [row(1), row(2)].into_iter().for_each(|key| overlay.delete(key));
    let frozen = overlay.freeze().expect("rows");
    overlay.put(row(2), Bytes::from_static(b"again"));
    overlay.written(frozen.number);
    overlay.tidy(|_| false);
    assert!(!overlay.is_untidy());
    // Behind its back, to see who answers.
    let rows = [row(1), row(2)].map(|key| Arc::new(one_row(&key, "stored")));
    store.write(&rows).expect("writes");
    let found = [row(1), row(2)].map(|key| overlay.get(&key));
    assert_eq!(found, [Some("stored".into()), Some("again".into())]);
}

#[test]
fn removed_rows_leave_the_cache_as_fast_as_they_come_however_many_batches_wait() {
    const ROWS: usize = 3 * FORGOTTEN_ROWS;
    let mut overlay = Overlay::new(Arc::new(ModelStore::default()));
    let keys = Vec::from_iter((0..10 * ROWS).map(|number| number.to_be_bytes().to_vec()));
    for two_batches in keys.chunks(2 * ROWS) {
        for batch in two_batches.chunks(ROWS) {
            batch.iter().for_each(|key| overlay.delete(key.clone()));
            overlay.freeze().expect("rows");
        }
        overlay.written(overlay.last_frozen);
        overlay.tidy(|_| false);
        assert!(!overlay.is_untidy());
    }
    assert_eq!(keys.iter().find_map(|key| overlay.cache.get_mut().find(key)), None);
}

/// One whose cache has so many rows, which the store has too.
fn filled(room: &Arc<OverlayRoom>, rows: usize) -> Overlay {
    let mut overlay = Overlay::one_of(OverlayId(0), Arc::new(ModelStore::default()), room.clone());
    overlay.share_room(true);
    (0..rows).for_each(|row| overlay.put_copy(&row.to_le_bytes(), &[0; 920]));
    let frozen = overlay.freeze().expect("rows");
    overlay.store.write(&[frozen.batch]).expect("writes");
    overlay.written(frozen.number);
    overlay
}

/// KiB of the cache after each step, which is its number of rows.
fn tidied(overlay: &mut Overlay, is_dead: fn(&[u8]) -> bool) -> Vec<usize> {
    let step = || {
        overlay.share_room(true);
        overlay.is_untidy().then(|| overlay.tidy(is_dead))?;
        Some(overlay.cache.get_mut().bytes() / 1024)
    };
    std::iter::from_fn(step).take(100).collect()
}

#[test]
fn dead_rows_leave_the_cache_in_steps_once_they_are_many() {
    let mut overlay = filled(&Arc::default(), 3 * SWEPT_PLACES);
    let is_dead = |key: &[u8]| key[0].is_multiple_of(2);
    overlay.have_died(100_000);
    assert!(!overlay.is_untidy());
    overlay.have_died(100_000);
    assert_eq!(tidied(&mut overlay, is_dead), [5, 4, 3].map(|halves| halves * SWEPT_PLACES / 2));
}

#[test]
fn a_cache_whose_share_is_halved_shrinks_in_steps() {
    let (room, step) =
        (Arc::new(OverlayRoom::new(usize::MAX, 8 * YIELDED_BYTES)), YIELDED_BYTES / 1024);
    let mut overlay = filled(&room, 7 * step);
    room.count(true);
    assert_eq!(tidied(&mut overlay, |_| false), [6, 5, 4].map(|steps| steps * step));
}

#[test]
fn a_node_is_on_the_shelf_until_its_row_changes() {
    let mut overlay = Overlay::new(Arc::new(ModelStore::default()));
    let (key, node) = (PartKey::default(), (Bytes::from("node"), Signposts::from([1])));
    overlay.shelve(&key, || Some(node.clone()));
    assert_eq!(overlay.shelved(&key, Clone::clone), Some(node));
    overlay.put_copy(&key, b"another");
    assert_eq!(overlay.shelved(&key, Clone::clone), None);
}

#[test]
fn while_the_store_takes_nothing_the_rate_falls_with_the_room_that_is_left() {
    let (store, room) = (Arc::new(Flaky::default()), OverlayRoom::new(16 << 20, 1 << 20));
    let mut overlay = Overlay::one_of(OverlayId(0), store.clone(), room.into());
    let rate = |overlay: &Overlay, filling| {
        *store.filling_time.lock().unwrap() = filling;
        overlay.rate().expect("it is slowed")
    };
    let mut rates = Vec::new();
    for (key, mib) in [(b"a", 7), (b"b", 5), (b"c", 2), (b"d", 2)] {
        overlay.put(key.to_vec(), vec![0; mib << 20].into());
        rates.push(rate(&overlay, FILLING_MAX));
        assert_eq!(rate(&overlay, FILLING_MAX / 2), 1_677, "while it takes rows, at {key:?}");
    }
    assert_eq!(rates, [838, 209, 52, 1]);
}

#[test]
fn rows_that_were_taken_back_are_read_anew_and_others_stay() {
    let mut overlay = Overlay::new(Arc::new(ModelStore::default()));
    assert_eq!([b"a", b"b"].map(|key| overlay.get(key)), [None, None]);
    overlay.take_back(b"a");
    assert_eq!([b"a", b"b"].map(|key| overlay.is_at_hand(key)), [false, true]);
}

#[test]
fn rows_that_are_foreseen_and_read_once_are_at_hand_and_push_out_none_that_is_in_use() {
    let overlay = filled(&Arc::new(OverlayRoom::new(usize::MAX, 100 * 1024)), 5_000);
    let hot = Vec::from_iter((0..50).map(usize::to_le_bytes));
    for first in (hot.len()..4_000).step_by(10) {
        let cold = Vec::from_iter((first..first + 10).map(usize::to_le_bytes));
        overlay.foresee(cold.iter());
        assert!(cold.iter().all(|key| overlay.is_at_hand(key)));
        assert!(first < 1_000 || hot.iter().all(|key| overlay.is_at_hand(key)), "at {first}");
        hot.iter().for_each(|key| _ = overlay.get(key));
    }
}

#[test]
fn nothing_waits_for_a_slow_disk_while_all_rows_are_cached() {
    let overlay = Overlay::new(Arc::new(ModelStore::default().slow(true)));
    (0..=HITS_WITHOUT_DISK).for_each(|_| _ = overlay.get(b"a"));
    assert!(!overlay.waits_for_disk());
    overlay.get(b"b");
    assert!(overlay.waits_for_disk());
}
