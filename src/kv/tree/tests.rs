//! Trees against plain vectors and maps.

use super::change::Writer;
use super::*;
use crate::effort::Effort;
use proptest::prelude::*;
use std::collections::BTreeMap;

/// Stored nodes, and a feature level if it is not the newest.
#[derive(Default)]
struct Store(BTreeMap<u64, Bytes>, Effort, Option<u32>);

impl Nodes for Store {
    fn node(&self, _: u64, number: u64) -> Option<Page> {
        let mut page = Page::from(self.0.get(&number)?.clone());
        if number.is_multiple_of(2) {
            page.signposts();
        }
        Some(page)
    }

    fn effort(&self) -> &Effort {
        &self.1
    }

    fn level(&self) -> u32 {
        self.2.unwrap_or(crate::shard::LEVEL_NEWEST)
    }
}

/// A tree with its nodes, written down now and then.
#[derive(Default)]
struct Grown {
    tree: Tree,
    trunk: Trunk,
    store: Store,
}

impl Grown {
    fn writer(&mut self) -> Writer<'_> {
        Writer { tree: &mut self.tree, trunk: &mut self.trunk, nodes: &self.store }
    }

    fn reader(&self) -> Reader<'_> {
        Reader { tree: &self.tree, trunk: &self.trunk, nodes: &self.store }
    }

    fn store(&mut self) {
        for (number, page) in self.trunk.take_changed() {
            match page {
                Some(page) => self.store.0.insert(number, page.into_bytes()),
                None => self.store.0.remove(&number),
            };
        }
        let mut row = Vec::new();
        self.tree.write(&mut row);
        self.tree = Tree::read(&Bytes::from(row), &mut 0).expect("just written");
        let held: usize = self.store.0.values().map(Bytes::len).sum();
        assert_eq!(self.trunk.bytes, held as u64, "no node is left over, and all are counted");
    }

    /// All elements from there on.
    fn elements(&self, from: u64, back: bool) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut found = Vec::new();
        let each = &mut |element: Element<'_>| {
            assert_eq!(element.value(), element.value);
            found.push((element.key.to_vec(), element.value.to_vec()));
            true
        };
        self.reader().walk(from, back, each).unwrap();
        found
    }

    /// Nodes on the way to the first leaf, with the root.
    fn depth(&self) -> usize {
        let below = |page: &&[u8]| {
            let child = cell(page, BEGIN).filter(|_| page[0] != LEAF)?;
            Some(&self.store.0[&child.number][..])
        };
        std::iter::successors(Some(&self.tree.root[..]), below).count()
    }

    /// Nodes are neither too large nor, but for a few, nearly empty.
    fn check_nodes(&self) {
        for node in self.store.0.values() {
            assert!(node.len() <= NODE_BYTES_MAX || !cells::has_several(node), "{}", node.len());
        }
        let (nodes, held) = (self.store.0.len(), self.trunk.bytes as usize);
        assert!(nodes < 8 || held / nodes > NODE_BYTES_MIN / 2, "{nodes} nodes hold {held} bytes");
    }
}

#[derive(Clone, Debug)]
enum Step {
    Set(u16, u16),
    Remove(u16),
    Take(u16, u8),
    Store,
}

fn length() -> impl Strategy<Value = u16> {
    prop_oneof![12 => 0..60u16, 1 => 0..3000u16]
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        8 => (0..900u16, length()).prop_map(|(key, length)| Step::Set(key, length)),
        3 => (0..900u16).prop_map(Step::Remove),
        1 => (any::<u16>(), 0..60u8).prop_map(|(place, count)| Step::Take(place, count)),
        1 => Just(Step::Store),
    ];
    prop::collection::vec(step, 1..1200)
}

/// Keys of several lengths, many of which begin alike.
fn key(number: u16) -> Vec<u8> {
    [b"key:", &b"0000000000"[..usize::from(number % 7)], number.to_string().as_bytes()].concat()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]
    #[test]
    fn a_tree_is_a_map_with_places(steps in steps()) {
        let (mut tree, mut model) = (Grown::default(), BTreeMap::<Vec<u8>, Vec<u8>>::new());
        for step in steps {
            match step {
                Step::Set(number, length) => {
                    let (key, value) = (key(number), vec![number as u8; length.into()]);
                    let met = tree.writer().set(&key, &value).unwrap();
                    prop_assert_eq!(met, model.insert(key, value).is_some());
                }
                Step::Remove(number) => {
                    let met = tree.writer().remove(&key(number)).unwrap();
                    prop_assert_eq!(met, model.remove(&key(number)).is_some());
                }
                Step::Take(place, count) => {
                    let from = u64::from(place) % (model.len() as u64 + 1);
                    let gone: Vec<_> =
                        model.keys().skip(from as usize).take(count.into()).cloned().collect();
                    let mut taken = Vec::new();
                    let each = &mut |key: Bytes, _| taken.push(key.to_vec());
                    tree.writer().take(from, count.into(), each).unwrap();
                    gone.iter().for_each(|key| drop(model.remove(key)));
                    prop_assert_eq!(taken, gone);
                }
                Step::Store => tree.store(),
            }
            prop_assert_eq!(tree.reader().len(), model.len() as u64);
        }
        tree.store();
        tree.check_nodes();
        let all: Vec<_> = model.clone().into_iter().collect();
        prop_assert_eq!(&tree.elements(0, false), &all);
        let (reader, half) = (tree.reader(), all.len() / 2);
        prop_assert_eq!(&tree.elements(half as u64, false), &all[half..]);
        if let Some(last) = all.len().checked_sub(1) {
            let back: Vec<_> = all[..=half.min(last)].iter().rev().cloned().collect();
            prop_assert_eq!(tree.elements(half.min(last) as u64, true), back);
        }
        for number in (0..900).step_by(7) {
            let key = key(number);
            let before = model.range(..key.clone()).count() as u64;
            prop_assert_eq!(reader.rank(&key).unwrap(), (before, model.contains_key(&key)));
            prop_assert_eq!(reader.get(&key).unwrap().map(|v| v.to_vec()), model.get(&key).cloned());
        }
    }

    #[test]
    fn a_tree_is_a_list(steps in prop::collection::vec((any::<u16>(), 0..5u8, length()), 1..900)) {
        let (mut tree, mut model) = (Grown::default(), Vec::<Vec<u8>>::new());
        for (at, (place, what, length)) in steps.into_iter().enumerate() {
            let value = [at.to_string().into_bytes(), vec![b'x'; length.into()]].concat();
            let place = usize::from(place) % (model.len() + 1);
            match what {
                0 if place < model.len() => {
                    tree.writer().erase(place as u64, 1).unwrap();
                    model.remove(place);
                }
                1 if place < model.len() => {
                    tree.writer().replace(place as u64, &value).unwrap();
                    model[place] = value;
                }
                2 => {
                    tree.writer().insert(0, &value).unwrap();
                    model.insert(0, value);
                }
                3 => {
                    tree.writer().insert(model.len() as u64, &value).unwrap();
                    model.push(value);
                }
                _ => {
                    tree.writer().insert(place as u64, &value).unwrap();
                    model.insert(place, value);
                }
            }
            if at % 50 == 0 {
                tree.store();
            }
        }
        let found: Vec<_> = tree.elements(0, false).into_iter().map(|(_, value)| value).collect();
        prop_assert_eq!(found, model);
    }

    #[test]
    fn damaged_leaves_do_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..300), key: u8) {
        let mut row = vec![99];
        cells::put_text(&[&[LEAF][..], &bytes].concat(), &mut row);
        let tree = Tree::read(&Bytes::from(row), &mut 0).unwrap();
        let mut tree = Grown { tree, ..Grown::default() };
        let _ = (tree.reader().get(&[key]), tree.reader().rank(&[key]));
        let _ = tree.reader().walk(key.into(), true, &mut |_| true);
        let _ = (tree.writer().set(&[key], b"value"), tree.writer().remove(&[key]));
    }
}

#[test]
fn queues_have_full_nodes_and_leave_nothing() {
    let mut tree = Grown::default();
    for round in 0..20 {
        for at in 0..3_000_u64 {
            let place = if round % 2 == 0 { 0 } else { tree.tree.len() };
            tree.writer().insert(place, format!("job {at}").as_bytes()).unwrap();
        }
        tree.store();
        assert!(tree.trunk.bytes / tree.store.0.len() as u64 > 800, "{}", tree.trunk.bytes);
        let from = if round % 3 == 0 { 0 } else { tree.tree.len() - 3_000 };
        tree.writer().erase(from, 3_000).unwrap();
        tree.store();
    }
    assert_eq!((tree.tree.len(), tree.store.0.len(), tree.trunk.bytes), (0, 0, 0));
    assert!(tree.tree.is_lone());
}

#[test]
fn a_large_element_is_not_written_again_for_its_neighbours() {
    let mut tree = Grown::default();
    tree.writer().set(b"m", &[0; 100_000]).unwrap();
    for key in [b"a", b"z", b"n", b"l"] {
        tree.store();
        assert!(!tree.writer().set(key, b"small").unwrap());
        let written = tree.trunk.clone().take_changed();
        assert!(written.values().flatten().all(|node| node.len() < 100));
    }
    assert_eq!(Vec::from_iter(tree.elements(0, false).iter().map(|(key, _)| key[0])), b"almnz");
}

#[test]
fn keys_that_begin_alike_for_long_make_a_tree_like_others() {
    let orders: [fn(u64) -> u64; 3] = [|at| at, |at| 1_000 - at, |at| at * 389 % 1_009];
    for (level, count) in [(13, 512), (12, 40)] {
        for (common, order) in [200, 340, 500, 510, 600, 1_020, 5_000]
            .iter()
            .flat_map(|common| orders.map(|order| (*common, order)))
        {
            let key = |at| [&vec![b'x'; common][..], &order(at).to_be_bytes()].concat();
            let mut tree = Grown::default();
            tree.store.2 = Some(level);
            (0..count).for_each(|at| assert!(!tree.writer().set(&key(at), b"").unwrap()));
            tree.store();
            assert!(level < 13 || tree.depth() <= 11, "{} levels of {common}", tree.depth());
            let found = tree.elements(0, false);
            assert!(found.is_sorted() && found.len() as u64 == count);
            // What was made at one level is changed at another.
            tree.store.2 = Some(25 - level);
            (0..count).for_each(|at| assert!(tree.writer().remove(&key(at)).unwrap()));
            tree.store();
            assert!(tree.store.0.is_empty());
        }
    }
}
