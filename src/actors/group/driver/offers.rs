//! Snapshots: what one of this replica stands for, who is owed one, and whether one that is offered is of use.

use super::Driver;
use crate::actors::group::event::{Effects, Offer, SnapshotUse};
use crate::actors::group::freshness::Freshness;
use crate::ids::{Index, NodeId, Term};
use crate::raft::{Membership, ProgressState, SnapshotMeta};

impl Driver {
    /// What a view of the state at `applied`, where `membership` is in force, stands for, if the log still
    /// knows.
    #[must_use]
    pub fn snapshot_meta(&self, applied: Index, membership: Membership) -> Option<SnapshotMeta> {
        let term = self.raft.term_at(applied)?;
        Some(SnapshotMeta { index: applied, term, membership })
    }

    /// Whether a snapshot of this leader is of use here.
    #[must_use]
    pub fn use_of_snapshot(&self, from: NodeId, term: Term, meta: &SnapshotMeta) -> SnapshotUse {
        let leader = self.raft.leader();
        let is_current = term == self.raft.term() && leader == Some(from);
        // A leader of the past that does not lead now either will not come back with it.
        let is_past = term < self.raft.term() && leader.is_some_and(|leader| leader != from);
        match self.raft.check_snapshot(meta) {
            Ok(()) if is_current => SnapshotUse::Wanted,
            Ok(()) if !is_past => SnapshotUse::NotNow,
            _ => SnapshotUse::Never,
        }
    }

    /// Whether a snapshot is to be sent to this peer, as far as the core knows.
    #[must_use]
    pub fn owes_snapshot(&self, peer: NodeId) -> bool {
        let owes = |state| matches!(state, ProgressState::Snapshot(_));
        self.raft.status().peers.iter().any(|one| one.id == peer && owes(one.state))
    }

    pub(super) fn snapshot_offered(&mut self, offer: Offer, out: &mut Effects) {
        // Its sender may lead again, and go on with the same view: a refusal would end that.
        if offer.term < self.raft.term()
            && self.use_of_snapshot(offer.from, offer.term, &offer.meta) == SnapshotUse::NotNow
        {
            return;
        }
        match self.raft.snapshot_offered(offer.from, offer.term, &offer.meta) {
            Ok(wanted) => {
                if wanted {
                    self.freshness = Freshness::Awaiting(offer.meta.index);
                }
                out.offers.push((offer, wanted));
            }
            Err(_) => out.rejected += 1,
        }
    }
}
