//! Nodes on machines that may be taken back: a helper finds its own work, and a node that is given notice empties
//! itself.

use super::admin::Admin;
use super::jobs::{Load, drain, held};
use crate::actors::config;
use crate::actors::router::Router;
use crate::actors::shared::Shared;
use crate::dashboard::Dashboard;
use crate::ids::GroupId;
use crate::lock::locked;
use crate::shard::{Author, ConfigCommand, ConfigRefusal, ConfigReply};
use crate::store::home::free_bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Between two choices of a helper.
const TURN: Duration = Duration::from_secs(3);
/// Between two looks at this node itself.
const LOOK: Duration = Duration::from_millis(100);
/// What is kept of a notice for the orderly stop.
const STOPPING: Duration = Duration::from_secs(10);

/// Helps where it is worth it. Never ends.
pub(super) async fn help(admin: Arc<Admin>, router: Router, dashboard: Dashboard) {
    let (shared, node) = (&admin.shared, admin.shared.node);
    // From here on the routers count.
    shared.requests.reads.get_or_init(Default::default);
    let (mut watch, mut told) = (None, None);
    loop {
        let Some(routing) = shared.routing() else {
            sleep(LOOK).await;
            continue;
        };
        let table = routing.table();
        let watch = watch.get_or_insert_with(|| Watch {
            load: Load::resume(&held(table, node)),
            commits: BTreeMap::new(),
            since: Instant::now(),
        });
        if let Some(wish) = watch.load.wish(table, node) {
            let trouble = change(shared, &router, wish).await.err();
            if let Some(why) = trouble.as_ref().filter(|_| trouble != told) {
                tracing::warn!("this helper cannot take up its work: {why}");
            }
            told = trouble;
        }
        sleep(TURN).await;
        watch.look(&admin, &dashboard).await;
    }
}

/// The load, and what it was last measured against.
struct Watch {
    load: Load,
    commits: BTreeMap<GroupId, u64>,
    since: Instant,
}

impl Watch {
    async fn look(&mut self, admin: &Admin, dashboard: &Dashboard) {
        let groups = dashboard.commits_and_bytes().await;
        let seconds = std::mem::replace(&mut self.since, Instant::now()).elapsed().as_secs_f64();
        let mut entries = Vec::new();
        for (group, commit, bytes) in groups {
            let before = self.commits.insert(group, commit).unwrap_or(commit);
            entries.push((group, commit.saturating_sub(before)));
            self.load.sizes.insert(group, bytes);
        }
        self.load.entries.note(entries, seconds);
        let reads = admin.shared.requests.reads.get_or_init(Default::default);
        let reads = std::mem::take(&mut *locked(reads));
        self.load.reads.note(reads, seconds);
        // The other half is for the log and for merging.
        self.load.room = (free_bytes(&admin.dir) + admin.meter.disk_bytes()) / 2;
        self.load.lost = admin.lost();
    }
}

/// Has this node drained, and returns when it holds nothing, or in time to stop within `notice`.
pub(super) async fn leave(shared: &Shared, router: &Router, notice: Duration) {
    let emptied = async {
        let node = shared.node;
        // Machines that are taken back often go together.
        let command = || match shared.routing() {
            Some(routing) => {
                drain(node).around(routing.table(), |it| !shared.peers.is_connected(it))
            }
            None => drain(node),
        };
        insist(|| config::change_newest(router, Author::Node(node), command())).await?;
        while !shared.boards().is_empty() {
            sleep(LOOK).await;
        }
        Ok::<(), String>(())
    };
    match timeout(notice.saturating_sub(STOPPING), emptied).await {
        Ok(Ok(())) => tracing::info!("this node is empty"),
        Ok(Err(why)) => tracing::warn!("this node cannot be drained, and only stops: {why}"),
        Err(_) => {
            tracing::warn!("the notice is over before this node is empty; see `eraftctl status`")
        }
    }
}

/// Asks until the config group has decided: it may be electing, and others change the table too.
async fn insist<F>(mut ask: impl FnMut() -> F) -> Result<(), String>
where
    F: Future<Output = Result<ConfigReply, String>>,
{
    loop {
        match ask().await {
            Err(_) | Ok(ConfigReply::Refused(ConfigRefusal::Stale { .. })) => sleep(LOOK).await,
            Ok(ConfigReply::Refused(refusal)) => return Err(refusal.to_string()),
            Ok(_) => return Ok(()),
        }
    }
}

async fn change(shared: &Shared, router: &Router, command: ConfigCommand) -> Result<(), String> {
    match config::change_newest(router, Author::Node(shared.node), command).await? {
        ConfigReply::Refused(refusal) => Err(refusal.to_string()),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{NodeId, TableVersion};

    #[tokio::test]
    async fn a_notice_outlasts_an_election_and_other_changes_but_not_a_refusal() {
        let [planned_on, newest] = [1, 2].map(TableVersion);
        let replies = [
            Err("no leader".to_owned()),
            Ok(ConfigReply::Refused(ConfigRefusal::Stale { planned_on, newest })),
            Ok(ConfigReply::Changed(newest)),
            Ok(ConfigReply::Refused(ConfigRefusal::UnknownNode(NodeId(9)))),
        ];
        let mut replies = replies.into_iter().map(std::future::ready);
        assert_eq!(insist(|| replies.next().unwrap()).await, Ok(()));
        assert!(insist(|| replies.next().unwrap()).await.unwrap_err().contains("n9"));
    }
}
