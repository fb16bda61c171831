//! How a replica stands, for people and for metrics.

use super::GroupActor;
use crate::actors::metrics::PeerFigures;
use crate::ids::NodeId;
use crate::limits::PROMOTION_LAG_MAX;
use crate::net::message::{GroupStatus, ReplicaProgress, SecretaryState};
use crate::raft::quorum::{VoteResult, joint_vote};
use crate::raft::{ProgressState, Role, Status};
use std::collections::BTreeMap;

impl GroupActor {
    pub(super) fn status(&self) -> Option<GroupStatus> {
        let core = self.core.as_ref()?;
        let status = core.driver.status();
        let stats = self.seed.board.stats();
        let own = self.seed.shared.node;
        let role = match status.role {
            Role::Follower if status.membership.is_learner(own) => "learner".to_owned(),
            Role::Follower if !status.membership.contains(own) => "joining".to_owned(),
            role => role.to_string(),
        };
        let joint = status.membership.outgoing.iter();
        let mut voters = status.membership.voters.clone();
        voters.extend(joint.filter(|node| !status.membership.voters.contains(node)));
        Some(GroupStatus {
            group: self.seed.group,
            role: if core.driver.is_observer() { "observer".into() } else { role },
            term: status.term,
            leader: status.leader,
            voters,
            learners: status.membership.learners.clone(),
            commit: status.commit,
            applied: status.applied,
            last: status.last,
            first: status.base.next(),
            keys: stats.keys,
            bytes: stats.bytes,
            buckets: stats.buckets,
            restarts: self.restarts.total(),
            secretaries: status
                .secretaries
                .iter()
                .map(|one| SecretaryState { node: one.id, present: one.present })
                .collect(),
            progress: status
                .peers
                .iter()
                .map(|peer| ReplicaProgress {
                    node: peer.id,
                    matched: peer.matched,
                    state: match peer.state {
                        ProgressState::Probe => "probe",
                        ProgressState::Replicate => "replicate",
                        ProgressState::Snapshot(_) => "snapshot",
                    }
                    .into(),
                    active: peer.active,
                    observer: peer.observer,
                    relayed_by: peer.relayed_by,
                    snapshot_percent: self.seed.shared.transfers.percent(self.seed.group, peer.id),
                })
                .collect(),
        })
    }

    pub(super) fn publish_metrics(&mut self) {
        let Some(core) = &self.core else { return };
        let status = core.driver.status();
        let gauge = crate::actors::metrics::as_f64;
        self.metrics.term.set(gauge(status.term.0));
        self.metrics.leads.set(f64::from(u8::from(status.role == Role::Leader)));
        self.metrics.commit.set(gauge(status.commit.0));
        self.metrics.applied.set(gauge(status.applied.0));
        self.metrics.last.set(gauge(status.last.0));
        let stats = self.seed.board.stats();
        self.metrics.keys.set(gauge(stats.keys));
        self.metrics.bytes.set(gauge(stats.bytes));
        self.metrics.sessions.set(gauge(stats.sessions));
        let count = |count: usize| gauge(count as u64);
        let peers = || status.peers.iter();
        self.metrics.observers.set(count(peers().filter(|peer| peer.observer).count()));
        self.metrics.relayed_peers.set(count(peers().filter(|p| p.relayed_by.is_some()).count()));
        let present = status.secretaries.iter().filter(|secretary| secretary.present);
        self.metrics.secretaries.set(count(present.count()));
        let health = self.seed.shared.health();
        self.metrics.set_peers(&peer_figures(&status, |peer| health.is_lost(peer)));
    }
}

/// What a leader says of the others, and whether it could do without each voter; of a replica that
/// does not lead, nothing.
fn peer_figures(
    status: &Status,
    is_lost: impl Fn(NodeId) -> bool,
) -> BTreeMap<NodeId, PeerFigures> {
    if status.role != Role::Leader {
        return BTreeMap::new();
    }
    let lag = |matched: u64| status.last.0.saturating_sub(matched);
    // Whoever is silent for an election time-out is probed again, unless the group sleeps.
    let sound = status
        .peers
        .iter()
        .filter(|peer| peer.state == ProgressState::Replicate && !is_lost(peer.id))
        .filter(|peer| lag(peer.matched.0) <= PROMOTION_LAG_MAX);
    let sound: Vec<NodeId> = sound.map(|peer| peer.id).chain([status.id]).collect();
    let is_needed = |node: NodeId| {
        let vote = |one: NodeId| Some(one != node && sound.contains(&one));
        joint_vote(&status.membership, vote) != VoteResult::Won
    };
    let peers = status.peers.iter().map(|peer| (peer.id, Some(lag(peer.matched.0))));
    peers
        .chain([(status.id, None)])
        .map(|(node, lag)| {
            let needed = status.membership.is_voter(node).then(|| is_needed(node));
            (node, PeerFigures { lag, needed })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Index, Term};
    use crate::raft::{Membership, PeerStatus};

    fn leader(voters: &[u32], peers: &[(u32, ProgressState, u64)]) -> Status {
        let peer = |&(id, state, matched): &(u32, ProgressState, u64)| PeerStatus {
            id: NodeId(id),
            learner: false,
            state,
            matched: Index(matched),
            next: Index(matched + 1),
            paused: false,
            inflight: 0,
            window_full: false,
            active: true,
            fetching: false,
            observer: false,
            relayed_by: None,
        };
        Status {
            id: NodeId(1),
            role: Role::Leader,
            term: Term(1),
            vote: None,
            leader: Some(NodeId(1)),
            base: Index(0),
            last: Index(9_000),
            last_term: Term(1),
            persisted: Index(9_000),
            commit: Index(9_000),
            applying: Index(9_000),
            applied: Index(9_000),
            needs_snapshot: false,
            membership: Membership::of_voters(voters.iter().copied().map(NodeId)),
            tail_bytes: 0,
            uncommitted_bytes: 0,
            transfer: None,
            change_index: None,
            quiet: false,
            forgotten: false,
            peers: peers.iter().map(peer).collect(),
            secretaries: Vec::new(),
        }
    }

    fn needed(status: &Status) -> Vec<u32> {
        let figures = peer_figures(status, |_| false).into_iter();
        figures.filter(|(_, one)| one.needed == Some(true)).map(|(node, _)| node.0).collect()
    }

    #[test]
    fn a_replica_is_needed_if_the_others_are_no_majority() {
        use ProgressState::{Probe, Replicate, Snapshot};
        let well = leader(&[1, 2, 3], &[(2, Replicate, 9_000), (3, Replicate, 8_000)]);
        assert_eq!(needed(&well), [0_u32; 0]);
        assert_eq!(
            peer_figures(&well, |_| false)[&NodeId(3)],
            PeerFigures { lag: Some(1_000), needed: Some(false) }
        );
        assert_eq!(peer_figures(&well, |peer| peer.0 == 3)[&NodeId(2)].needed, Some(true));
        for third in [(3, Probe, 9_000), (3, Replicate, 10), (3, Snapshot(Index(5)), 0)] {
            assert_eq!(needed(&leader(&[1, 2, 3], &[(2, Replicate, 9_000), third])), [1, 2]);
        }
        assert_eq!(
            needed(&leader(&[1], &[(2, Replicate, 9_000)])),
            [1],
            "an observer does not count"
        );
        let follower = Status { role: Role::Follower, ..well };
        assert!(peer_figures(&follower, |_| false).is_empty());
    }
}
