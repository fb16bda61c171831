//! Tests of an overlay on the model of a store.

use super::*;
use crate::store::state::tests::one_row;
use crate::store::state::{Flaky, ModelStore, ROW_OVERHEAD_BYTES};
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
    Applied,
    /// So many bytes of the next freeze.
    Ahead(usize),
    Freeze,
    /// What was changed in the space of this key.
    Discard(u8),
    /// The state thread writes the oldest frozen batch; the overlay hears of it later.
    Write,
    Hear,
    Get(u8),
    Range(u8, u8, u8),
}

/// Keys in the order of their numbers, ten in each space.
fn row(number: u8) -> Vec<u8> {
    [&[0; 8][..], &[number / 10, number]].concat()
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        6 => (0..40u8, any::<u8>()).prop_map(|(key, value)| Op::Put(key, value)),
        3 => (0..40u8).prop_map(Op::Delete),
        1 => Just(Op::Applied),
        3 => (1..2_000usize).prop_map(Op::Ahead),
        2 => Just(Op::Freeze),
        1 => (0..40u8).prop_map(Op::Discard),
        2 => Just(Op::Write),
        2 => Just(Op::Hear),
        3 => (0..40u8).prop_map(Op::Get),
        3 => (0..40u8, 0..45u8, 1..40u8).prop_map(|(from, to, most)| Op::Range(from, to, most)),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 512, ..ProptestConfig::default() })]

    #[test]
    fn an_overlay_is_a_map(ops in prop::collection::vec(op(), 1..200), cache in 0..9_000usize) {
        let store = ModelStore::default();
        let room = Arc::new(OverlayRoom::new(usize::MAX, cache));
        let mut overlay = Overlay::one_of(OverlayId(0), Arc::new(store.clone()), room);
        let mut model = BTreeMap::<Vec<u8>, Vec<u8>>::new();
        let mut at_freeze = model.clone();
        let (mut on_the_way, mut unheard) = (VecDeque::new(), None);
        for op in ops {
            match op {
                Op::Put(key, value) => {
                    let value = vec![value; usize::from(value).pow(3) / 3_000];
                    overlay.put(row(key), value.clone().into());
                    model.insert(row(key), value);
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
                        overlay.forget_removed();
                    }
                }
                Op::Get(key) => {
                    let got = overlay.get(&row(key)).map(|value| value.to_vec());
                    prop_assert_eq!(got.as_ref(), model.get(&row(key)));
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
    overlay.forget_removed();
    assert!(!overlay.has_removed());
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
        overlay.forget_removed();
        assert!(!overlay.has_removed());
    }
    assert_eq!(keys.iter().find_map(|key| overlay.cache.get_mut().find(key)), None);
}
