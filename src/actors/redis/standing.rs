//! How well this node is in touch with the others, and knows the users: it may have been away while they changed.

use crate::actors::shared::Shared;
use crate::ids::{GroupId, NodeId};
use crate::raft::quorum::majority;

/// So long after it has first heard a peer, a node waits for the word of the config group, milliseconds: a peer that
/// has just started may not know the newest users either. Then its word will do: data groups are served also while the
/// config group has no majority.
const PATIENCE_MILLIS: u64 = 3_000;

/// Whether it knows enough to let anybody at the keys.
pub(super) fn knows_users(shared: &Shared) -> bool {
    let now = shared.mono();
    let has_company = || has_peer(shared) || leads(shared);
    let has_waited = || now.since(shared.policies.met_at()) >= PATIENCE_MILLIS && has_company();
    !shared.is_dismissed()
        && !shared.policies.is_behind(now)
        && (shared.policies.is_confirmed() || has_waited())
}

/// Whether it leads a group although no other node lives.
pub(super) fn leads_alone(shared: &Shared) -> bool {
    !has_peer(shared) && leads(shared)
}

fn has_peer(shared: &Shared) -> bool {
    let health = shared.health();
    health.peers.keys().any(|peer| health.is_well(*peer))
}

fn leads(shared: &Shared) -> bool {
    shared.boards().values().any(|board| board.leads())
}

/// Whether no change can have passed it by.
pub(super) fn is_up_to_date(shared: &Shared) -> bool {
    let decides_alone = || {
        let routing = shared.routing();
        let config = routing.as_ref().and_then(|it| it.table().groups.get(&GroupId::CONFIG));
        config.is_some_and(|info| info.replicas == [shared.node])
    };
    knows_users(shared)
        && shared.policies.is_confirmed()
        && reaches(shared, GroupId::CONFIG)
        && (!shared.policies.may_have_slept(shared.mono()) || decides_alone())
}

/// Whether it hears a majority of a group's replicas.
pub(super) fn reaches(shared: &Shared, group: GroupId) -> bool {
    let health = shared.health();
    has_majority(shared, group, |node| health.is_well(node))
}

/// The same, also by way of a third node.
pub(in crate::actors) fn reaches_somehow(shared: &Shared, group: GroupId) -> bool {
    let health = shared.health();
    has_majority(shared, group, |node| health.is_well(node) || shared.hub.is_bridged(node))
}

fn has_majority(shared: &Shared, group: GroupId, is_heard: impl Fn(NodeId) -> bool) -> bool {
    let routing = shared.routing();
    routing.as_ref().and_then(|routing| routing.table().groups.get(&group)).is_some_and(|info| {
        let heard = info.replicas.iter().filter(|node| **node == shared.node || is_heard(**node));
        heard.count() >= majority(info.replicas.len())
    })
}
