//! Levels that are laid out by hand, on a disk whose room is told.

use super::*;
use crate::chance::Chance;
use crate::store::state::files::Files;
use crate::store::state::filter::Brake;
use crate::store::state::guided::GuidedRuns;
use crate::store::state::opening::open_behind;
use crate::store::state::shredder::Shredder;

#[test]
fn samples_lie_between_the_ends() {
    let (min, max) = (b"ab\x10".as_slice(), b"ab\x90\x01".as_slice());
    let keys: Vec<_> = (0..SAMPLES).map(|part| between(min, max, part)).collect();
    assert!(keys.is_sorted() && keys[0] == min && keys[SAMPLES as usize - 1].as_slice() < max);
    assert_eq!(keys[8][..3], *b"ab\x50");
    assert_eq!(between(b"a", b"a", 7)[..1], *b"a", "a table with one row");
}

#[test]
fn no_row_has_the_key_of_a_marker() {
    let key = no_key_after(b"abc");
    assert!(key.len() > limits::KEY_BYTES_MAX + 21 && key.len() < 65_535);
    assert!(key > b"abc".to_vec() && key < b"abc\x01".to_vec());
}

const KIB: u64 = 1024;

struct Tree {
    tables: Tables,
    _database: ::fjall::Database,
    _dir: tempfile::TempDir,
}

impl Tree {
    /// Each level has one table of about so many KiB, whose rows hide the first ones of those below.
    fn of(sizes: [u64; 7]) -> Self {
        let (dir, options) = (tempfile::tempdir().unwrap(), FjallOptions::default());
        let (database, rows) = open_behind(dir.path(), &options, &Brake::default()).unwrap();
        let mut chance = Chance::seeded(1);
        for level in (0..=LAST).rev().filter(|level| sizes[usize::from(*level)] > 0) {
            for key in 0..sizes[usize::from(level)] {
                let noise = (0..KIB / 8).flat_map(|_| chance.next().to_be_bytes());
                let value = Vec::from_iter([level].into_iter().chain(noise));
                rows.insert(key.to_be_bytes(), value).unwrap();
            }
            rows.rotate_memtable_and_wait().unwrap();
            if level > 0 {
                rows.tree.compact(Arc::new(MoveDown(0, level)), 0).unwrap();
            }
        }
        let visible = database.supervisor.snapshot_tracker.get_ref();
        let shredder = Arc::new(Shredder::start(1, 0).unwrap());
        let guided = GuidedRuns::new(Files::of(&rows.tree), options.guide_bytes());
        let editions = Arc::new(Editions::new(rows.clone(), visible, shredder, &guided));
        Self { tables: Tables::new(rows, editions, &options), _database: database, _dir: dir }
    }

    fn rewrite(&self, room_kib: u64) -> bool {
        self.tables.rewrite(&self.tables.last_level(), room_kib * KIB).unwrap()
    }

    /// For each level, the level from which its first row came.
    fn origins(&self) -> [Option<u8>; 7] {
        let version = self.tables.rows.tree.current_version();
        std::array::from_fn(|level| {
            let table = version.level(level)?.iter().next()?.iter().next()?;
            Some(table.iter().next()?.unwrap().value[0])
        })
    }
}

#[test]
fn level_0_gets_a_level_of_its_own_if_it_does_not_fit_beside_level_1() {
    let tree = Tree::of([20, 100, 200, 300, 400, 0, 500]);
    tree.tables.relieve_level0(50 * KIB).unwrap();
    assert_eq!(tree.origins(), [None, Some(0), Some(1), Some(2), Some(3), Some(4), Some(6)]);
}

#[test]
fn two_levels_become_one_if_none_is_empty_for_a_rewrite() {
    let tree = Tree::of([0, 40, 60, 200, 300, 400, 500]);
    assert!(!tree.rewrite(45) && tree.rewrite(80), "what is hidden needs no room");
    assert_eq!(tree.origins()[..6], [None, Some(1), Some(3), Some(4), Some(5), None]);
    assert!(tree.tables.levels()[6] < 120 * KIB, "{:?}", tree.tables.levels());
}

#[test]
fn what_is_dead_in_other_levels_is_no_room_to_merge_the_next_one() {
    let tree = Tree::of([20, 0, 0, 200, 300, 0, 500]);
    assert!(tree.rewrite(50));
    assert_eq!(tree.origins()[..5], [None, None, Some(0), Some(3), Some(4)]);
    assert!(!Tree::of([20, 200, 0, 0, 300, 0, 500]).rewrite(50));
}
