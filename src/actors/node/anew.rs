//! Whether a data group of which no replica is left may begin anew, empty: only if no key is lost by that.

use super::save::ask;
use crate::actors::router::Router;
use crate::actors::shared::Shared;
use crate::ids::GroupId;
use crate::kv::Command;
use crate::net::message::{Ask, Work};
use crate::shard::{BucketRange, RECOVERED_LEVEL};
use std::time::Duration;
use tokio::time::timeout;

/// How long the other groups may take to say what they serve: an election, and less than `eraftctl` waits.
const PATIENCE: Duration = Duration::from_secs(3);

/// Says why not.
pub(super) async fn check(shared: &Shared, router: &Router, group: GroupId) -> Result<(), String> {
    let routing = shared.routing().ok_or("this node has no config table yet")?;
    let (table, number) = (routing.table(), group.0);
    let leader = shared.finding.guesses.claimant(group);
    if let Some(leader) = leader.filter(|node| shared.peers.is_connected(*node)) {
        return Err(format!("{leader} leads the group"));
    }
    let owners = table.owning_groups();
    if owners.contains(&group) {
        return Err(
            "it owns buckets, and this replica has none of their keys. Recover one that has them; if none is \
             left, restore a backup into a new cluster"
                .into(),
        );
    }
    if table.needed_groups().contains(&group) {
        return Err(format!(
            "buckets are to move to it: take that back first (`eraftctl cancel --to {number}`)"
        ));
    }
    if table.feature_level < RECOVERED_LEVEL {
        return Err(format!(
            "a group begins anew from feature level {RECOVERED_LEVEL} on: drain the lost nodes, then `eraftctl \
             upgrade`"
        ));
    }
    // The table lags: the group may have been handed buckets just before it was lost.
    let work = Work::Keys(vec![Ask { command: Command::ServedSizes, session: None }]);
    let asked = ask(router, owners.into_iter().map(|owner| (owner, work.clone())));
    let silent = "not all groups with buckets answer: see `eraftctl status`, and mend those first";
    let mut served = Vec::new();
    for reply in timeout(PATIENCE, asked).await.map_err(|_| silent)?? {
        let said = reply.decode::<(Vec<BucketRange>, Vec<u64>)>();
        served.extend(said.map_err(|_| silent)?.0);
    }
    BucketRange::have_each_once(served).then_some(()).ok_or_else(|| {
        "other groups do not serve all buckets. Ask again when no others move (`eraftctl moves`); if it stays \
         so, this group may have been handed some: see docs/recovery.md for what cannot be mended"
            .into()
    })
}
