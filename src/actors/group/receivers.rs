//! The peers that get a snapshot from this replica, until they have caught up behind it. Their log is
//! kept also through a short silence, or an election: without it hours of sending would be in vain.

use crate::ids::{Index, NodeId};
use crate::limits;
use crate::raft::{ProgressState, Status};
use crate::time::MonoMillis;
use std::collections::BTreeMap;

/// As long as a transfer waits for its peer.
const SILENCE_MILLIS: u64 = limits::SNAPSHOT_VIEW_KEPT.as_secs() * 1_000;

/// What each is known to have, and when it was heard last.
#[derive(Debug, Default)]
pub(super) struct Receivers(BTreeMap<NodeId, (Index, MonoMillis)>);

impl Receivers {
    pub(super) fn add(&mut self, peer: NodeId, now: MonoMillis) {
        self.0.insert(peer, (Index(0), now));
    }

    /// Behind which index they need the log, if any needs what goes `through` there.
    pub(super) fn need(
        &mut self,
        status: &Status,
        through: Index,
        now: MonoMillis,
    ) -> Option<Index> {
        self.0.retain(|id, (matched, heard)| {
            let Some(peer) = status.peers.iter().find(|peer| peer.id == *id) else {
                // Also a learner that was removed for its silence: it may be let in again.
                return now.since(*heard) < SILENCE_MILLIS;
            };
            *matched = peer.matched.max(*matched);
            if peer.active {
                *heard = now;
            }
            let is_behind = matches!(peer.state, ProgressState::Snapshot(_)) || *matched < through;
            is_behind && now.since(*heard) < SILENCE_MILLIS
        });
        self.0.values().map(|(matched, _)| *matched).min()
    }
}
