//! The replicas here and who leads them, as of the last time that any of it changed.

use super::follow::Seen;
use super::kept::Given;
use crate::actors::board::Board;
use crate::actors::shared::Shared;
use crate::ids::{GroupId, NodeId, Term};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Replicas {
    seen: (u64, u64),
    /// Raised with each change.
    pub(super) revision: u64,
    pub(super) running: BTreeMap<GroupId, Seen>,
    pub(super) leaders: BTreeMap<GroupId, NodeId>,
    pub(super) given: Given,
}

impl Replicas {
    /// Looks at them if anything has changed: there may be thousands.
    pub(super) fn look(&mut self, shared: &Shared) {
        // Read before the replicas are: what changes meanwhile is seen the next time.
        let now = (shared.revision(), shared.life.lead_changes.load(Relaxed));
        if self.revision > 0 && self.seen == now {
            return;
        }
        let boards = shared.boards();
        self.seen = now;
        self.revision += 1;
        self.leaders =
            boards.iter().filter_map(|(group, board)| Some((*group, board.leader()?))).collect();
        let given = |board: &Board| Some((Term(board.term()), board.given_by()?));
        self.given =
            boards.iter().filter_map(|(group, board)| Some((*group, given(board)?))).collect();
        let seen = |board: &Board| Seen {
            observer: board.observer.load(Relaxed),
            belongs: board.belongs.load(Relaxed),
            forgotten: board.forgotten.load(Relaxed),
            is_unread: board.is_unread.load(Relaxed),
            era: board.era(),
            left_behind: board.left_behind.load(Relaxed).then(|| board.era()),
            disk: board.disk(),
        };
        self.running = boards.iter().map(|(group, board)| (*group, seen(board))).collect();
    }
}
