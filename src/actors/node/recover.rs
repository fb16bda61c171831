//! A person says that a group has lost its majority for good: shows what may be lost, and lets the replica
//! here go on alone once that was confirmed.
//!
//! ```text
//! data groups   table: who goes on, in which era ─► the replica's log, synced ─► it leads
//! config group  the replica's log, synced, with an entry for the table ─► it leads
//! ```
//! The table is asked first where it can be, because it lets one replica of a group go on and no second. Asked again
//! after a crash half way, the recovery that the table knows is carried on. A replica that has nothing yet begins its
//! group anew, if no key is lost by that (`anew.rs`); of two such the later one leaves the other behind.

use super::anew;
use crate::actors::config;
use crate::actors::group::message::{GroupMessage, Survivor};
use crate::actors::mailbox::Undelivered;
use crate::actors::router::Router;
use crate::actors::shared::Shared;
use crate::ids::{Era, GroupId, Incarnation, NodeId};
use crate::net::message::{AdminResponse, MemberSeen, RecoveryReport};
use crate::raft::Membership;
use crate::raft::quorum::{VoteResult, joint_vote};
use crate::shard::{Author, ConfigCommand, ConfigReply, ConfigRequest, Recovery};
use std::time::Duration;
use tokio::sync::oneshot;

/// How long the recovered config group may take to lead and to write itself down.
const TABLE_PATIENCE: Duration = Duration::from_secs(8);
/// Between two looks at that.
const LOOK: Duration = Duration::from_millis(100);

/// `recover`: without a token only looks.
pub(super) async fn recover(
    shared: &Shared,
    router: &Router,
    group: GroupId,
    token: Option<String>,
) -> AdminResponse {
    let answered = async {
        let survivor = stand(shared, group).await?;
        let obstacle = obstacle(shared, router, group, &survivor).await;
        let report = report(shared, group, &survivor, obstacle);
        let Some(token) = token else {
            return Ok(AdminResponse::Recovery(Box::new(report)));
        };
        if token != report.token {
            return Err(format!(
                "the token {token} is not that of {group} on {} as it stands now: ask again without \
                 --confirm, and look at what it says",
                shared.node
            ));
        }
        if let Some(obstacle) = report.obstacle {
            return Err(format!("{group} is not recovered: {obstacle}"));
        }
        go_on(shared, router, group, &survivor, token).await
    };
    answered.await.unwrap_or_else(AdminResponse::Failed)
}

async fn stand(shared: &Shared, group: GroupId) -> Result<Survivor, String> {
    let (reply, survivor) = oneshot::channel();
    let asked = shared.try_send(group, GroupMessage::Stand(reply));
    asked.map_err(|trouble| match trouble {
        Undelivered::NoReplica => format!(
            "{} has no replica of {group}: `eraftctl status` shows where they are, and `eraftctl recover --help` \
             what to do if none is left",
            shared.node
        ),
        Undelivered::Full => format!("{group} here: {trouble}"),
    })?;
    let survivor = survivor.await.ok().flatten();
    survivor.ok_or_else(|| match shared.replica(group).map(|replica| replica.board) {
        Some(board) if board.left_behind.load(std::sync::atomic::Ordering::Relaxed) => format!(
            "{group} was recovered without the replica of {}, in {}: it cannot be recovered here",
            shared.node,
            board.era()
        ),
        _ => format!(
            "the replica of {group} on {} is not up: see `eraftctl status` and this node's log",
            shared.node
        ),
    })
}

async fn obstacle(
    shared: &Shared,
    router: &Router,
    group: GroupId,
    survivor: &Survivor,
) -> Option<String> {
    let Survivor { status, is_empty, forgetful, obstacle, .. } = survivor;
    if *is_empty {
        let harm = anew::check(shared, router, group).await.err();
        return harm.or_else(|| obstacle.clone()).or_else(|| without_config(shared, group));
    }
    let obstacle = obstacle.clone().or_else(|| reachable(shared, &status.membership, forgetful));
    let obstacle = obstacle.or_else(|| without_config(shared, group));
    obstacle.or_else(|| foreseen(shared, group, &status.membership))
}

fn report(
    shared: &Shared,
    group: GroupId,
    survivor: &Survivor,
    obstacle: Option<String>,
) -> RecoveryReport {
    let Survivor { status, stats, token, .. } = survivor;
    let membership = &status.membership;
    let now = shared.mono();
    let others = membership.everyone().into_iter().filter(|node| *node != shared.node);
    let seen = |node| MemberSeen {
        node,
        disk: membership.disk(node),
        voter: membership.is_voter(node),
        connected: shared.peers.is_connected(node),
        silent_millis: shared.watch().silent_millis(node, now),
    };
    RecoveryReport {
        group,
        node: shared.node,
        disk: membership.disk(shared.node),
        era: membership.era.number,
        role: status.role.to_string(),
        term: status.last_term,
        first: status.base.next(),
        commit: status.commit,
        applied: status.applied,
        last: status.last,
        keys: stats.keys,
        bytes: stats.bytes,
        others: others.map(seen).collect(),
        uptime_seconds: now.0 / 1_000,
        obstacle,
        token: token.clone(),
    }
}

/// A majority that can be reached elects a leader by itself.
fn reachable(shared: &Shared, membership: &Membership, forgetful: &[NodeId]) -> Option<String> {
    let routing = shared.routing();
    // A node that runs with an empty disk is a stranger until the config group has barred its old one.
    let is_lost = |node| {
        let known = routing.as_ref().zip(membership.disk(node));
        forgetful.contains(&node)
            || !shared.kinship_of(node).counts()
            || known.is_some_and(|(routing, disk)| routing.table().barred.contains(&(node, disk)))
    };
    let here =
        |node| Some(node == shared.node || shared.peers.is_connected(node) && !is_lost(node));
    (joint_vote(membership, here) == VoteResult::Won).then(|| {
        "a majority of its nodes is connected to this one, and should elect a leader by itself. If their \
         replicas are lost although the nodes run, stop those nodes first"
            .into()
    })
}

fn without_config(shared: &Shared, group: GroupId) -> Option<String> {
    let config = shared.replica(GroupId::CONFIG)?;
    (group != GroupId::CONFIG && config.board.leader().is_none()).then(|| {
        "the config group has no leader, and must say who goes on: recover group 0 first".into()
    })
}

/// What the table has against it.
fn foreseen(shared: &Shared, group: GroupId, membership: &Membership) -> Option<String> {
    let known = known(shared, group)?;
    let own = (shared.node, membership.disk(shared.node));
    let (later, foreign) =
        (known.era.number > membership.era.number, (known.node, Some(known.disk)) != own);
    (later && foreign)
        .then(|| format!("it was recovered on {} already, in {}", known.node, known.era))
}

/// The recovery that the table knows.
fn known(shared: &Shared, group: GroupId) -> Option<Recovery> {
    shared.routing()?.table().groups.get(&group)?.recovery
}

async fn go_on(
    shared: &Shared,
    router: &Router,
    group: GroupId,
    survivor: &Survivor,
    token: String,
) -> Result<AdminResponse, String> {
    let membership = &survivor.status.membership;
    let (mut from, mut disk) = (membership.era, membership.disk(shared.node));
    if survivor.is_empty {
        // It knows no era. It ends the table's, unless that is the one which it was about to begin.
        let is_own = |it: &Recovery| (it.node, it.disk) == (shared.node, survivor.disk);
        from = known(shared, group).filter(|it| !is_own(it)).map_or(from, |it| it.era);
        disk = Some(survivor.disk);
    }
    let begun = known(shared, group).filter(|known| known.era.number > from.number);
    let era = match begun {
        Some(begun) => begun.era,
        None => Era { number: from.number + 1, mark: random()? },
    };
    if group != GroupId::CONFIG {
        let recovery = Recovery { era, node: shared.node, disk: disk.unwrap_or(Incarnation(0)) };
        let command = ConfigCommand::Recover { group, from, recovery };
        let request = ConfigRequest { by: Author::Node(shared.node), command };
        match config::change(router, &request).await? {
            ConfigReply::Changed(_) | ConfigReply::Unchanged(_) => {}
            ConfigReply::Refused(refusal) => return Err(format!("not recovered: {refusal}")),
            _ => return Err("the config group gave an unexpected answer".into()),
        }
    }
    let (reply, done) = oneshot::channel();
    let asked = shared.try_send(group, GroupMessage::Recover(token, era, reply));
    asked.map_err(|trouble| format!("{group} here: {trouble}; ask again"))?;
    done.await.map_err(|_| "the replica was rebuilt meanwhile; ask again".to_owned())??;
    let told = || known(shared, group).is_some_and(|known| known.era == era);
    let telling = async {
        while !told() {
            tokio::time::sleep(LOOK).await;
        }
    };
    let _ = tokio::time::timeout(TABLE_PATIENCE, telling).await;
    Ok(AdminResponse::Recovered { group, era: era.number, table: told() })
}

/// Never 0, which marks the first era.
fn random() -> Result<u64, String> {
    getrandom::u64().map(|random| random.max(1)).map_err(|error| error.to_string())
}
