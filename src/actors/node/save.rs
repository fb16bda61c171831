//! One moment of all data groups, for a backup: nothing that a client did after it had heard of something else is there
//! without that.
//!
//! ```text
//! every group's writes wait ─► each has an entry that names the moment ─► they go on
//! ```
//! Whoever heard of a write that came after its group's moment heard of it when all groups had theirs. A leader that was
//! replaced meanwhile has not held its group; then who asked tries again, under another name. A single group needs
//! none of this.

use crate::actors::router::{Mode, Router, Target};
use crate::ids::{GroupId, NodeId};
use crate::kv::{Command, Reply};
use crate::net::message::{AdminResponse, Ask, Hold, Outcome, Work};
use crate::shard::BucketRange;

/// How long writes wait if nobody lets them go on: enough for three round trips between continents.
const HOLD_MILLIS: u32 = 1_500;

/// Names the moment, for these nodes to keep.
pub(super) async fn save(router: &Router, name: u64, nodes: &[(GroupId, NodeId)]) -> AdminResponse {
    if !router.has(&Command::Save { name, node: NodeId(0) }).await {
        let level = router.level();
        return AdminResponse::Refused(format!(
            "the cluster is at feature level {level}, at which there are no backups: `eraftctl upgrade` raises it"
        ));
    }
    moment(router, name, nodes).await.map_or_else(AdminResponse::Failed, AdminResponse::Saving)
}

async fn moment(
    router: &Router,
    name: u64,
    nodes: &[(GroupId, NodeId)],
) -> Result<Vec<(GroupId, i64)>, String> {
    let are_several = nodes.len() > 1;
    let hold = |millis| {
        let work = Work::Hold(Hold { name, millis, was_held: false });
        ask(router, nodes.iter().map(move |(group, _)| (*group, work.clone())))
    };
    if are_several {
        // Nobody waits while groups are woken and their leaders found.
        hold(0).await?;
        if let Err(why) = hold(HOLD_MILLIS).await {
            return hold(0).await.and(Err(why));
        }
    }
    let named = nodes.iter().map(|(group, node)| {
        let ask = Ask { command: Command::Save { name, node: *node }, session: None };
        (*group, Work::Keys(vec![ask]))
    });
    let named = ask(router, named).await;
    let were_held = if are_several { hold(0).await? } else { Vec::new() };
    let (mut ahead, mut buckets) = (Vec::new(), Vec::new());
    for ((group, _), reply) in nodes.iter().zip(named?) {
        let said = reply.decode::<(Vec<BucketRange>, i64)>();
        let (owned, millis) = said.map_err(|error| format!("{group}: {error}"))?;
        buckets.extend(owned);
        ahead.push((*group, millis));
    }
    if were_held.iter().any(|reply| *reply != Reply::Integer(1)) {
        return Err(
            "the groups could not be seen at one moment: their leaders change, or answer slowly"
                .into(),
        );
    }
    if !BucketRange::have_each_once(buckets) {
        return Err(
            "buckets are on their way between groups: try again when `eraftctl moves` shows none; if it stays so, \
             see `eraftctl status`"
                .into(),
        );
    }
    Ok(ahead)
}

/// One reply of each group.
pub(super) async fn ask(
    router: &Router,
    asked: impl Iterator<Item = (GroupId, Work)>,
) -> Result<Vec<Reply>, String> {
    let (groups, works): (Vec<_>, Vec<_>) = asked.unzip();
    let units = groups.iter().map(|group| Target::Group(*group)).zip(works);
    let settled = router.submit(units, Mode::Anywhere).await;
    let replies = groups.iter().zip(settled).map(|(group, settled)| match settled.outcome {
        Outcome::Done(mut replies) if replies.len() == 1 => Ok(replies.remove(0)),
        _ => Err(format!("{group} does not answer: see `eraftctl status`")),
    });
    replies.collect()
}
