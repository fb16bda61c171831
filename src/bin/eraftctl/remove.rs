//! `node remove`: an empty node lets its clients go, and is then struck from the table.

use crate::answer::{Answer, Trouble, say};
use crate::change::{self, SURVEY};
use crate::reach::{Endpoint, Reach, newest, refused};
use crate::wait;
use crate::words::{How, Plan};
use eraft::ids::{GroupId, NodeId};
use eraft::net::message::{AdminRequest, AdminResponse};
use eraft::shard::{ConfigCommand, Table};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// A group that has its majority has a leader within this time.
const ELECTED: Duration = Duration::from_secs(3);

pub(crate) async fn run(reach: &Reach, node: NodeId, plan: Plan) -> Result<Answer, Trouble> {
    let table = newest(&reach.client().await?).await?;
    let held = held(reach, &table, node).await?;
    if table.nodes.contains_key(&node) && !held.is_empty() {
        let groups: Vec<String> = held.iter().map(ToString::to_string).collect();
        let why = format!(
            "node {} is still a member of {}; wait until it is empty (`eraftctl node drain {} --wait`). \
             A group without a leader counts too: see `eraftctl status`",
            node.0,
            groups.join(", "),
            node.0
        );
        return refused(reach, &why);
    }
    let planned_on = plan.planned_on.unwrap_or(table.version);
    let command = ConfigCommand::RemoveNode { node, planned_on };
    // A node whose ports have closed opens them only at its next start.
    let goes = !plan.dry_run && table.after(&command).is_ok();
    let is_closed = goes && close(reach, &table, node).await;
    let answer = change::run(reach, command, How { plan, wait: false }).await;
    if is_closed && !matches!(answer, Ok(Answer::Yes)) {
        let id = node.0;
        say(&format!("node {id} serves no Redis client any more: repeat this, or restart it"));
    }
    answer
}

/// The groups that would lose a member with this node. The table only says what should be.
async fn held(reach: &Reach, table: &Table, node: NodeId) -> Result<Vec<GroupId>, Trouble> {
    let mut held = wait::held(reach, table, node).await?;
    // Just after a drain leads change hands, and a group counts until it has a leader again.
    let patience = Instant::now() + ELECTED.min(reach.timeout / 2);
    let is_wanted = table.groups.values().any(|group| group.replicas.contains(&node));
    while !held.is_empty() && !is_wanted && Instant::now() < patience {
        sleep(wait::LOOK).await;
        let still = wait::held(reach, table, node).await?;
        held.retain(|group| still.contains(group));
    }
    Ok(held)
}

/// Has the node's Redis ports closed, if it runs: its peers hang up when it is removed, and the replies that are on
/// their way would be lost. Whether they may have closed.
async fn close(reach: &Reach, table: &Table, node: NodeId) -> bool {
    let Some(info) = table.nodes.get(&node) else { return false };
    let endpoint = Endpoint { address: info.quic.clone(), node: Some(node) };
    let said = reach.statuses(vec![endpoint], Instant::now() + SURVEY.min(reach.timeout / 4)).await;
    if !said.iter().any(|(_, status)| status.is_ok()) {
        return false;
    }
    // The other half is for the removal.
    let patience = reach.deadline.saturating_duration_since(Instant::now()) / 2;
    let answer = timeout(patience, reach.ask(&info.quic, &AdminRequest::Close { node })).await;
    if !matches!(answer, Ok(Ok(AdminResponse::Closed))) {
        say(&format!("node {} has not let all its clients go: they may lose replies", node.0));
    }
    !matches!(answer, Ok(Ok(AdminResponse::Failed(_))))
}
