//! Ways to leaders that this node cannot reach itself: through another node that can.
//!
//! ```text
//!   asker ══ Detour ══► node in between ── Forward ──► leader
//!         ◄─ Answers ──                 ◄── Answers ──
//! ```
//!
//! Which node can is found out by trying: one unit at a time, now and then, until one is answered.
//! The others wait meanwhile, and then go the same way. So a leader that is dead costs next to
//! nothing.

use crate::ids::{GroupId, NodeId};
use crate::lock::locked;
use crate::time::MonoMillis;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

/// Between two units that try to find a way to a group's leader, milliseconds.
const TRY_MILLIS: u64 = 100;

/// See the module's first lines. Written by the routers; as many ways as the table has groups.
#[derive(Debug, Default)]
pub(crate) struct Ways(Mutex<BTreeMap<GroupId, Way>>);

#[derive(Clone, Copy, Debug)]
struct Way {
    through: NodeId,
    /// It has led to the leader.
    is_known: bool,
    tried_at: MonoMillis,
}

impl Ways {
    /// The node to which a unit for this group's leader may be given now, one of `others`, if any
    /// may.
    pub(crate) fn find(
        &self,
        group: GroupId,
        others: &[NodeId],
        now: MonoMillis,
    ) -> Option<NodeId> {
        let mut ways = self.ways();
        let last = ways.get(&group).copied();
        if let Some(way) = last.filter(|way| way.is_known && others.contains(&way.through)) {
            return Some(way.through);
        }
        if last.is_some_and(|way| !way.is_known && now.since(way.tried_at) < TRY_MILLIS) {
            return None;
        }
        // One after the other.
        let next = last.and_then(|last| {
            let position = others.iter().position(|node| *node == last.through)?;
            others.get(position + 1)
        });
        let through = *next.or(others.first())?;
        ways.insert(group, Way { through, is_known: false, tried_at: now });
        Some(through)
    }

    /// Whether there is one that has led to the leader.
    pub(crate) fn is_known(&self, group: GroupId) -> bool {
        self.ways().get(&group).is_some_and(|way| way.is_known)
    }

    /// A unit for this group was answered on this way, or not.
    pub(crate) fn tried(&self, group: GroupId, through: NodeId, works: bool) {
        let mut ways = self.ways();
        // A late success counts, though another way is being tried by now.
        let counts = |way: &&mut Way| way.through == through || works && !way.is_known;
        if let Some(way) = ways.get_mut(&group).filter(counts) {
            (way.through, way.is_known) = (through, works);
        }
    }

    fn ways(&self) -> MutexGuard<'_, BTreeMap<GroupId, Way>> {
        locked(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId(1);
    const OTHERS: [NodeId; 2] = [NodeId(3), NodeId(5)];

    #[test]
    fn one_unit_at_a_time_looks_for_a_way_and_all_go_on_it() {
        let ways = Ways::default();
        let find = |millis| ways.find(GROUP, &OTHERS, MonoMillis(millis));
        assert_eq!((find(0), find(1), find(99)), (Some(NodeId(3)), None, None));
        assert_eq!(find(100), Some(NodeId(5)), "the other is tried");
        ways.tried(GROUP, NodeId(3), true);
        assert_eq!(find(101), Some(NodeId(3)), "a late answer counts");
        ways.tried(GROUP, NodeId(5), true);
        ways.tried(GROUP, NodeId(5), false);
        assert_eq!((find(102), find(103)), (Some(NodeId(3)), Some(NodeId(3))));
        assert_eq!(ways.find(GroupId(2), &OTHERS, MonoMillis(104)), Some(NodeId(3)));
    }

    #[test]
    fn a_way_that_leads_nowhere_any_more_is_left() {
        let ways = Ways::default();
        let find = |others: &[NodeId], millis| ways.find(GROUP, others, MonoMillis(millis));
        find(&OTHERS, 0);
        ways.tried(GROUP, NodeId(3), true);
        assert_eq!(find(&OTHERS[1..], 1), Some(NodeId(5)), "the first is not there");
        ways.tried(GROUP, NodeId(5), true);
        ways.tried(GROUP, NodeId(5), false);
        assert_eq!((find(&OTHERS, 2), find(&OTHERS, 101)), (None, Some(NodeId(3))));
        assert_eq!(find(&[], 500), None);
    }
}
