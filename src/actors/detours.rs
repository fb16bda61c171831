//! Units that this node passes on for others, which cannot reach the leader themselves (see
//! `ways`).
//!
//! No unit is kept: only who asked, and by which name, until the answer comes. What is lost on the
//! way is sent again by who asked, under the same session, so that it applies once. Must always
//! hold: what came on a detour is given to a leader and to nobody else, so that no unit goes round
//! in circles.

use crate::ids::{GroupId, NodeId};
use crate::limits;
use crate::lock::locked;
use crate::net::message::{Answer, Outcome, UnitId};
use crate::time::MonoMillis;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

/// Units on a detour at a time; beyond it they are refused as "busy".
const DETOURS_MAX: usize = 16 * 1024;
/// The place of a router in the names of units that are passed on; see `worker_of`.
pub(crate) const WORKER: u16 = u16::MAX;

/// See the module's first lines. Written by the endpoint's thread.
#[derive(Debug, Default)]
pub(crate) struct Detours(Mutex<Inner>);

#[derive(Debug)]
struct Inner {
    last: u64,
    /// By the name under which the leader knows the unit: the oldest first.
    passed: BTreeMap<UnitId, Detour>,
}

impl Default for Inner {
    fn default() -> Self {
        let last = UnitId::before_first(WORKER, getrandom::u64().unwrap_or_default());
        Self { last, passed: BTreeMap::new() }
    }
}

/// A unit that was passed on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Detour {
    /// Who asked.
    pub(crate) from: NodeId,
    /// By which name.
    pub(crate) unit: UnitId,
    /// For which group.
    pub(crate) group: GroupId,
    /// Who was asked.
    pub(crate) to: NodeId,
    /// When.
    pub(crate) at: MonoMillis,
}

impl Detours {
    /// The name under which a unit is passed on; `None` if there are too many.
    pub(crate) fn pass(&self, detour: Detour) -> Option<UnitId> {
        let mut inner = self.inner();
        // Nobody waits for their answers any more.
        let patience = u64::try_from(limits::REQUEST_TIMEOUT.as_millis()).unwrap_or(u64::MAX);
        while let Some(oldest) = inner.passed.first_entry()
            && detour.at.since(oldest.get().at) > patience
        {
            oldest.remove();
        }
        if inner.passed.len() >= DETOURS_MAX {
            return None;
        }
        inner.last += 1;
        let name = UnitId(inner.last);
        inner.passed.insert(name, detour);
        Some(name)
    }

    /// The unit that is answered by this name, if somebody still waits for it.
    pub(crate) fn answered(&self, unit: UnitId) -> Option<Detour> {
        self.inner().passed.remove(&unit)
    }

    /// The connection to a node is gone: what those are told who have asked it.
    pub(crate) fn lost(&self, node: NodeId) -> Vec<(NodeId, Answer)> {
        let mut inner = self.inner();
        let lost = inner.passed.extract_if(.., |_, one| one.to == node || one.from == node);
        let answer = |one: Detour| (one.from, Answer { unit: one.unit, outcome: Outcome::Unknown });
        lost.map(|(_, one)| one).filter(|one| one.from != node).map(answer).collect()
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        locked(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::actors::router::worker_of;

    fn detour(from: u32, unit: u64, at: u64) -> Detour {
        let (from, to) = (NodeId(from), NodeId(2));
        Detour { from, unit: UnitId(unit), group: GroupId(1), to, at: MonoMillis(at) }
    }

    #[test]
    fn an_answer_finds_back_once_to_who_asked() {
        let detours = Detours::default();
        let (one, other) = (detour(1, 7, 0), detour(4, 7, 0));
        let names = [one, other].map(|detour| detours.pass(detour).unwrap());
        assert_eq!(names.map(worker_of), [WORKER; 2]);
        assert_eq!(names.map(|name| detours.answered(name)), [Some(one), Some(other)]);
        assert_eq!(detours.answered(names[0]), None);
    }

    #[test]
    fn who_asked_a_node_that_is_gone_is_told_that_the_outcome_is_not_known() {
        let detours = Detours::default();
        detours.pass(detour(1, 7, 0));
        detours.pass(detour(4, 8, 0));
        assert_eq!(detours.lost(NodeId(4)), []);
        let unknown = Answer { unit: UnitId(7), outcome: Outcome::Unknown };
        assert_eq!(detours.lost(NodeId(2)), [(NodeId(1), unknown)]);
        assert_eq!(detours.lost(NodeId(2)), []);
    }

    #[test]
    fn they_are_bounded_and_not_kept_for_ever() {
        let detours = Detours::default();
        for unit in 0..DETOURS_MAX as u64 {
            assert!(detours.pass(detour(1, unit, 5)).is_some());
        }
        assert_eq!(detours.pass(detour(1, 0, 6)), None);
        assert!(detours.pass(detour(1, 0, 60_000)).is_some());
        assert_eq!(detours.inner().passed.len(), 1);
    }
}
