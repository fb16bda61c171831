//! `node remove`: an empty node lets its clients go, and is then struck from the table.

use crate::answer::{Answer, Trouble, say};
use crate::change;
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
    if let Some(info) = table.nodes.get(&node).filter(|_| goes) {
        // Said at once: the removal may hang, or be interrupted.
        say(&match close(reach, node, &info.quic).await {
            Ok(()) => format!("node {} has closed its Redis ports until its next start", node.0),
            Err(why) => format!("if node {} runs, its clients may lose replies: {why}", node.0),
        });
    }
    change::run(reach, command, How { plan, wait: false }).await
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

/// Asks the node to let its clients go. Its peers hang up when it is removed, and replies that are on their way would
/// be lost.
async fn close(reach: &Reach, node: NodeId, address: &str) -> Result<(), String> {
    let left = || reach.deadline.saturating_duration_since(Instant::now());
    let endpoint = Endpoint { address: address.to_owned(), node: Some(node) };
    // One that is dead is not waited for as long as one that has clients.
    let said = reach.statuses(vec![endpoint], Instant::now() + wait::STATUS.min(left() / 4)).await;
    if !said.iter().any(|(_, status)| status.is_ok()) {
        return Err("it does not answer".into());
    }
    // The other half is for the removal.
    match timeout(left() / 2, reach.ask(address, &AdminRequest::Close { node })).await {
        Ok(Ok(AdminResponse::Closed)) => Ok(()),
        Ok(Ok(AdminResponse::Failed(why))) => Err(format!("it keeps its ports open ({why})")),
        Ok(Ok(_)) => Err("its answer does not fit the question".into()),
        Ok(Err(trouble)) => Err(trouble.to_string()),
        Err(_) => Err("it is still closing its Redis ports".into()),
    }
}
