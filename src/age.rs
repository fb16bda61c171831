//! How far disks had come when their nodes spoke of it: what tells a disk that was put back from an
//! old copy from one that goes on where it was.
//!
//! ```text
//!  what it said:    segment 7, batch 90 ──► segment 9, batch 120     (synced before it was said)
//!  the next start finds its log's end at    segment 9, batch 121     it goes on
//!                                           segment 7, batch 95      it is older than what it once said
//! ```
//! A crash cuts off what was not synced, and nobody was told of that. So an honest disk is never
//! taken for an old one.
//!
//! - Nodes tell each other in their hellos what they remember: so a node hears of its own past
//!   before it votes for, follows or leads anybody who knows it. Each judges itself.
//! - On an old disk every replica is as after damage: it counts for nothing until its group has let
//!   it in anew. The log goes on behind all that was ever said of it, so the same copy is found out
//!   again.
//! - A node may start from the copy many times before it meets anybody. So a disk keeps where each of
//!   its processes began: what came after the copy makes it no younger.
//! - Whoever remembers may have been put back as well: then he remembers less, and folders that
//!   were copied together are as old as they remember.

use crate::controls::{Control, active};
use crate::ids::{BootId, Incarnation, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Each takes 80 bytes at most.
const HELLO_DISKS_MAX: usize = 16;

/// A place in a node's log. Whatever comes later in the life of the disk has a greater one.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Reach {
    /// The life of the segment. Each start of the log begins another one.
    pub segment: u64,
    /// The number of the batch. After a start it may be lower than before, in a later segment.
    pub batch: u64,
}

/// What a process has said of its disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Age {
    /// The process.
    pub boot: BootId,
    /// All that earlier processes said up to here is on its disk, as far as it has heard of them.
    pub after: Reach,
    /// All up to here was synced.
    pub reach: Reach,
}

impl Age {
    /// Whether it is a later word than another of the same disk. Where two processes went separate
    /// ways, one of them on an old copy, neither is: what is known is the proof.
    fn is_later_than(&self, other: &Self) -> bool {
        self.reach > other.reach && (self.boot == other.boot || self.after >= other.reach)
    }
}

/// The processes that a disk has had, the newest last, and where each found its log's end.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Boots(Vec<(BootId, Reach)>);

impl Boots {
    /// Older ones are forgotten: 24 KB.
    const KEPT: usize = 1_000;

    /// A process begins where the log ends.
    pub fn begins(&mut self, boot: BootId, found: Reach) {
        self.0.drain(..(self.0.len() + 1).saturating_sub(Self::KEPT));
        self.0.push((boot, found));
    }

    /// Whether all was there that a process had said when the next one began.
    fn follow(&self, said: &Age) -> bool {
        let next = self.0.iter().position(|(boot, _)| *boot == said.boot).map_or(0, |at| at + 1);
        self.0.get(next).is_none_or(|(_, found)| *found >= said.reach)
    }
}

/// What is remembered of each disk: the last word of its newest process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Memory(BTreeMap<(NodeId, Incarnation), Age>);

impl Memory {
    /// The last word of a disk.
    #[must_use]
    pub fn of(&self, node: NodeId, disk: Incarnation) -> Option<&Age> {
        self.0.get(&(node, disk))
    }

    /// Whether nothing is remembered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// What a node knows of how far disks have come, its own among them.
#[derive(Debug, Default)]
pub struct Ages {
    own: (NodeId, Incarnation),
    age: Age,
    past: Boots,
    others: Memory,
    /// See [`Ages::boots`].
    boots: u64,
    is_doubted: bool,
}

impl Ages {
    /// For the newest process of this disk, whose log is synced up to `reach`, and which remembers
    /// this of others.
    #[must_use]
    pub fn new(own: (NodeId, Incarnation), past: Boots, reach: Reach, others: Memory) -> Self {
        let boot = past.0.last().map(|(boot, _)| *boot).unwrap_or_default();
        let age = Age { boot, after: Reach::default(), reach };
        Self { own, age, past, others, boots: 0, is_doubted: false }
    }

    /// This node's log is synced up to here.
    pub fn synced(&mut self, reach: Reach) {
        self.age.reach = self.age.reach.max(reach);
    }

    /// How far this node's log has come.
    #[must_use]
    pub fn reach(&self) -> Reach {
        self.age.reach
    }

    /// What it remembers of the others.
    #[must_use]
    pub fn others(&self) -> &Memory {
        &self.others
    }

    /// The processes that its disk has had.
    #[must_use]
    pub fn past(&self) -> &Boots {
        &self.past
    }

    /// Grows with each process that is heard of, and with what becomes known of this disk's own.
    #[must_use]
    pub fn boots(&self) -> u64 {
        self.boots
    }

    /// All that it has to say.
    #[must_use]
    pub fn told(&self) -> Memory {
        self.told_of(|_| true)
    }

    /// What it has to say of itself and of these nodes.
    #[must_use]
    pub fn told_of(&self, concerns: impl Fn(NodeId) -> bool) -> Memory {
        let others = self.others.0.iter().filter(|((node, _), _)| concerns(*node));
        let others = others.map(|(disk, age)| (*disk, *age));
        Memory(others.chain([(self.own, self.age)]).collect())
    }

    /// The same of one peer, as far as a hello has room: of the disk that `counts`, and of those that have come
    /// furthest. A node that keeps starting on an empty disk leaves a new one each time.
    #[must_use]
    pub fn told_in_hello(&self, peer: NodeId, counts: Option<Incarnation>) -> Memory {
        let mut disks = Vec::from_iter(self.told_of(|node| node == peer).0);
        disks.sort_by_key(|(disk, age)| (*disk == self.own || Some(disk.1) == counts, age.reach));
        Memory(disks.into_iter().rev().take(HELLO_DISKS_MAX).collect())
    }

    /// Takes over what another node says, where that is later than what is known here. `Some`: this
    /// node's disk is old, and had come so far.
    pub fn hear(&mut self, said: &Memory) -> Option<Reach> {
        for (disk, age) in said.0.iter().filter(|(disk, _)| **disk != self.own) {
            let known = self.others.0.get(disk);
            if known.is_none_or(|known| age.is_later_than(known)) {
                self.boots += u64::from(known.is_none_or(|known| known.boot != age.boot));
                self.others.0.insert(*disk, *age);
            }
        }
        if active(Control::TrustOldDisk) {
            return None;
        }
        let before = said.0.get(&self.own).filter(|before| before.boot != self.age.boot)?;
        if !self.past.follow(before) {
            return Some(before.reach);
        }
        if before.reach > self.age.after {
            // From now on its word counts where that one is remembered.
            self.age.after = before.reach;
            self.boots += 1;
        }
        None
    }

    /// This node's disk is old. `false` if that is known, and being seen to.
    pub fn doubt(&mut self) -> bool {
        !std::mem::replace(&mut self.is_doubted, true)
    }

    /// Whether the disk is old, and nothing has been done about it yet.
    #[must_use]
    pub fn is_doubted(&self) -> bool {
        self.is_doubted
    }

    /// Nothing that was on the disk counts any more, and its log goes on from here.
    pub fn begin_anew(&mut self, reach: Reach) {
        self.past = Boots(vec![(self.age.boot, reach)]);
        (self.age.reach, self.is_doubted) = (reach, false);
        self.boots += 1;
    }

    /// Forgets disks that never come back.
    pub fn forget(&mut self, is_gone: impl Fn(NodeId, Incarnation) -> bool) {
        self.others.0.retain(|(node, disk), _| !is_gone(*node, *disk));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DISK: Incarnation = Incarnation(7);

    fn reach(segment: u64, batch: u64) -> Reach {
        Reach { segment, batch }
    }

    /// The next process on a disk that has had these.
    fn next(node: u32, past: &Boots, boot: u64, found: Reach) -> Ages {
        let mut past = past.clone();
        past.begins(BootId(boot), found);
        let now = reach(found.segment + 1, found.batch + 1);
        Ages::new((NodeId(node), DISK), past, now, Memory::default())
    }

    /// The first process of a disk, which found its log's end there and has begun the next segment.
    fn process(node: u32, boot: u64, found: Reach) -> Ages {
        next(node, &Boots::default(), boot, found)
    }

    /// A node that has heard this process.
    fn witness(of: &Ages) -> Ages {
        let mut witness = process(9, 90, reach(1, 1));
        assert_eq!(witness.hear(&of.told()), None);
        witness
    }

    #[test]
    fn who_goes_on_where_it_was_is_not_old() {
        let mut first = process(3, 1, reach(2, 40));
        first.synced(reach(3, 50));
        let witness = witness(&first);
        // What was not known to be synced was copied in one batch: numbers may be lower in a later
        // segment.
        for found in [reach(3, 50), reach(3, 70), reach(4, 12)] {
            let mut second = next(3, first.past(), 2, found);
            assert_eq!(second.hear(&witness.told()), None, "{found:?}");
        }
        assert_eq!(first.hear(&witness.told()), None, "it is the same process");
        let own = (NodeId(3), Incarnation(8));
        let other_disk = Ages::new(own, Boots::default(), Reach::default(), Memory::default());
        assert_eq!({ other_disk }.hear(&witness.told()), None, "an empty disk");
    }

    #[test]
    fn an_old_copy_is_found_out_however_far_it_has_come_since_and_each_time() {
        let mut first = process(3, 1, reach(2, 40));
        first.synced(reach(3, 50));
        let mut witness = witness(&first);
        let mut old = next(3, first.past(), 2, reach(3, 49));
        old.synced(reach(9, 900));
        assert_eq!(witness.hear(&old.told()), None);
        assert_eq!(witness.others().of(NodeId(3), DISK), Some(&first.age), "the proof stays");
        let past = old.hear(&witness.told());
        assert_eq!(past, Some(reach(3, 50)));
        assert!(old.doubt() && !old.doubt() && old.is_doubted());

        old.begin_anew(reach(10, 901));
        assert!(!old.is_doubted());
        assert_eq!((witness.hear(&old.told()), old.hear(&witness.told())), (None, None));
        assert_eq!(next(3, old.past(), 3, reach(10, 901)).hear(&witness.told()), None);
        assert!(next(3, first.past(), 4, reach(3, 49)).hear(&witness.told()).is_some(), "again");
    }

    #[test]
    fn an_old_copy_is_found_out_however_often_it_started_before_it_met_anybody() {
        let mut first = process(3, 1, reach(2, 40));
        first.synced(reach(3, 50));
        let (mut witness, mut old) = (witness(&first), next(3, first.past(), 2, reach(3, 49)));
        for boot in 3..10 {
            old = next(3, old.past(), boot, reach(boot + 1, 100 * boot));
        }
        // Nor does its word take the proof's place.
        assert_eq!(witness.hear(&old.told()), None);
        assert_eq!(old.hear(&witness.told()), Some(reach(3, 50)));
    }

    #[test]
    fn the_word_of_a_later_process_counts_once_it_has_heard_of_the_earlier_one() {
        let first = process(3, 1, reach(2, 40));
        let (mut witness, mut second) = (witness(&first), next(3, first.past(), 2, first.reach()));
        let boots = second.boots();
        witness.hear(&second.told());
        assert_eq!(witness.others().of(NodeId(3), DISK), Some(&first.age));
        assert!(second.hear(&witness.told()).is_none() && second.boots() > boots);
        witness.hear(&second.told());
        assert_eq!(witness.others().of(NodeId(3), DISK), Some(&second.age));
    }

    #[test]
    fn folders_that_were_copied_together_are_as_old_as_they_remember() {
        let [mut one, mut two] = [1, 2].map(|node| process(node, 1, reach(4, 90)));
        one.hear(&two.told());
        two.hear(&one.told());
        let copies = [&one, &two].map(|ages| ages.others().clone());
        // They went on a little, and a lot after that.
        let mut restored = [1, 2].map(|node| process(node, 2, reach(5, 103)));
        for (ages, others) in restored.iter_mut().zip(copies) {
            ages.others = others;
        }
        let [mut one, mut two] = restored;
        assert_eq!((one.hear(&two.told()), two.hear(&one.told())), (None, None));
    }

    #[test]
    fn a_hello_tells_of_few_disks_and_always_of_the_one_that_counts() {
        let first = process(3, 1, reach(2, 40));
        let mut witness = witness(&first);
        for disk in 100..400 {
            let own = (NodeId(3), Incarnation(disk));
            witness.hear(&Ages::new(own, Boots::default(), reach(9, 9), Memory::default()).told());
        }
        let hello = witness.told_in_hello(NodeId(3), Some(DISK));
        assert_eq!(hello.0.len(), HELLO_DISKS_MAX);
        assert_eq!(hello.of(NodeId(9), DISK), Some(&witness.age));
        assert!(next(3, first.past(), 2, reach(2, 40)).hear(&hello).is_some(), "an old copy");
    }

    #[test]
    fn who_was_away_learns_from_others_how_far_a_disk_had_come() {
        let first = process(3, 1, reach(2, 20));
        let mut second = next(3, first.past(), 2, first.reach());
        second.hear(&witness(&first).told());
        let (mut one, mut two) = (witness(&first), witness(&second));
        assert_eq!(one.boots(), 1);
        two.hear(&one.told());
        assert_eq!(two.others().of(NodeId(3), DISK), Some(&second.age), "it knew better");
        one.hear(&two.told_of(|node| node == NodeId(3)));
        assert_eq!((one.boots(), one.others()), (2, two.others()));
        one.forget(|node, _| node == NodeId(3));
        assert!(one.others().is_empty());
    }
}
