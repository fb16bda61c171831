//! The groups that a port speaks for: how they are asked, and how many keys they have.

use crate::actors::redis::caller::Caller;
use crate::actors::redis::scans::Scope;
use crate::actors::redis::{cluster, standing};
use crate::actors::router::{Mode, Target, trouble_reply};
use crate::ids::GroupId;
use crate::kv::parse::Split;
use crate::kv::{Command, Reply, ReplyError};
use crate::net::message::{Ask, Outcome, Work};
use crate::shard::{BucketRange, Table};
use std::time::{Duration, Instant};

/// FLUSHALL and DBSIZE wait so long for buckets that are between two groups, and look again so often.
pub(super) const MOVE_PATIENCE: Duration = Duration::from_secs(5);
pub(super) const MOVE_PAUSE: Duration = Duration::from_millis(10);

pub(super) fn no_table() -> ReplyError {
    ReplyError::new("CLUSTERDOWN", "the cluster has no table yet")
}

/// The data groups, except those without buckets that seem lost: one that has left stays in the table, and one that is
/// to get some need not answer for them yet.
pub(super) fn all_groups(caller: &Caller, table: &Table) -> Vec<GroupId> {
    let (owners, shared) = (table.owning_groups(), caller.router.shared());
    let (boards, health) = (shared.boards(), shared.health());
    let is_led = |group: GroupId| {
        let leader = boards.get(&group).and_then(|board| board.leader());
        let leader = leader.or_else(|| shared.finding.guesses.claimant(group));
        leader.is_some_and(|node| node == shared.node || health.is_well(node))
    };
    // Its election is waited for: it has got its scripts with the first page of a move.
    let is_electing = |it| table.needed_groups().contains(&it) && standing::reaches(&shared, it);
    let all = table.data_groups().map(|(group, _)| group);
    all.filter(|group| owners.contains(group) || is_led(*group) || is_electing(*group)).collect()
}

/// The groups this port speaks for.
pub(super) fn groups(caller: &Caller) -> Result<Vec<GroupId>, Reply> {
    let Some(routing) = caller.router.routing() else {
        return Err(no_table().into());
    };
    if !caller.is_on_cluster_port() {
        return Ok(all_groups(caller, routing.table()));
    }
    let (view, node) = (cluster::view(&caller.router)?, Some(caller.router.shared().node));
    let all = routing.table().data_groups().map(|(group, _)| group);
    Ok(all.filter(|it| caller.router.leader(*it) == node || view.master_of(*it) == node).collect())
}

/// The buckets that SCAN and KEYS cover, if they begin now.
pub(super) fn scope(caller: &Caller) -> Result<Scope, Reply> {
    if !caller.is_on_cluster_port() {
        return Ok(vec![BucketRange::ALL]);
    }
    Ok(cluster::view(&caller.router)?.own_ranges())
}

/// The groups of the master whose replica this port is, if it is one.
pub(super) fn followed(caller: &Caller) -> Result<Option<Vec<GroupId>>, Reply> {
    if !caller.is_on_cluster_port() {
        return Ok(None);
    }
    let view = cluster::view(&caller.router)?;
    let master = view.own_master().filter(|master| *master != caller.router.shared().node);
    let all = view.table().data_groups().map(|(group, _)| group);
    Ok(master.map(|master| all.filter(|it| view.master_of(*it) == Some(master)).collect()))
}

/// The reply of each group, errors among them.
pub(super) async fn ask_each(
    caller: &Caller,
    groups: Vec<GroupId>,
    command: Command,
) -> Vec<Reply> {
    send(caller, groups.into_iter().map(|group| (group, command.clone()))).await
}

/// The same with a command for each.
pub(super) async fn send(
    caller: &Caller,
    commands: impl ExactSizeIterator<Item = (GroupId, Command)>,
) -> Vec<Reply> {
    let units = commands.map(|(group, command)| {
        (Target::Group(group), Work::Keys(vec![Ask { command, session: None }]))
    });
    let settled = caller.router.submit(units, Mode::Anywhere).await;
    settled
        .into_iter()
        .map(|one| match one.outcome {
            Outcome::Done(mut replies) => replies.pop().unwrap_or(Reply::Nil),
            trouble => trouble_reply(&trouble, one.hint.as_deref()),
        })
        .collect()
}

/// The reply of each group, or the error of any.
pub(super) async fn ask(
    caller: &Caller,
    groups: Vec<GroupId>,
    command: Command,
) -> Result<Vec<Reply>, Reply> {
    let is_write = command.is_write();
    let replies = ask_each(caller, groups, command).await;
    match Split::trouble(&replies, is_write) {
        Some(error) => Err(error.into()),
        None => Ok(replies),
    }
}

/// How many keys each group has that this port speaks for, by their database. A bucket that moves meanwhile may be
/// counted by no group, or by two: then all are asked again.
pub(in crate::actors::redis) async fn sizes(
    caller: &Caller,
) -> Result<Vec<(GroupId, Vec<u64>)>, Reply> {
    if caller.is_on_cluster_port() || !Command::ServedSizes.is_known(caller.router.level()) {
        return sizes_at_once(caller, groups(caller)?).await;
    }
    let began = Instant::now();
    loop {
        let groups = groups(caller)?;
        let (mut served, mut sizes) = (Vec::new(), Vec::new());
        for reply in ask(caller, groups.clone(), Command::ServedSizes).await? {
            let counted = reply.decode::<(Vec<BucketRange>, Vec<u64>)>();
            let (ranges, counts) = counted.map_err(|_| ReplyError::err("a malformed count"))?;
            served.extend(ranges);
            sizes.push(counts);
        }
        if BucketRange::have_each_once(served) {
            return Ok(groups.into_iter().zip(sizes).collect());
        }
        if began.elapsed() > MOVE_PATIENCE {
            return Err(ReplyError::not_done("buckets are between two groups").into());
        }
        tokio::time::sleep(MOVE_PAUSE).await;
    }
}

/// The same of these groups, whichever buckets they serve.
pub(super) async fn sizes_at_once(
    caller: &Caller,
    groups: Vec<GroupId>,
) -> Result<Vec<(GroupId, Vec<u64>)>, Reply> {
    let is_known = Command::DbSizes.is_known(caller.router.level());
    let command = if is_known { Command::DbSizes } else { Command::DbSize };
    let count = |reply: &Reply| match reply {
        Reply::Integer(count) => u64::try_from(*count).unwrap_or(0),
        _ => 0,
    };
    let sizes = ask(caller, groups.clone(), command).await?.into_iter().map(|reply| match reply {
        Reply::Array(counts) => counts.iter().map(count).collect(),
        reply => vec![count(&reply)],
    });
    Ok(groups.into_iter().zip(sizes).collect())
}
