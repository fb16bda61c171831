//! `node remove`: an empty node lets its clients go, and is then struck from the table.

use crate::answer::{Answer, Trouble, say};
use crate::change;
use crate::reach::{Endpoint, Reach, newest, refused};
use crate::wait;
use crate::words::{How, Plan};
use eraft::ids::NodeId;
use eraft::net::message::{AdminRequest, AdminResponse};
use eraft::report::health::Health;
use eraft::shard::{ConfigCommand, Table};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// A group that has its majority has a leader within this time.
const ELECTED: Duration = Duration::from_secs(3);

pub(crate) async fn run(reach: &Reach, node: NodeId, plan: Plan) -> Result<Answer, Trouble> {
    let table = newest(&reach.client().await?).await?;
    if table.nodes.contains_key(&node)
        && let Some(why) = held(reach, &table, node).await
    {
        let step = format!("`eraftctl node drain {} --wait` tells when it is empty", node.0);
        return refused(reach, &format!("{why}. {step}"));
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

/// Why groups would, or may, lose a member with this node. The table only says what should be.
async fn held(reach: &Reach, table: &Table, node: NodeId) -> Option<String> {
    let mut said = wait::statuses(reach, table).await;
    let mut held = Health::new(Some(table), &said).holding(node);
    // Just after a drain leads change hands, and a group counts until it has a leader again.
    let patience = Instant::now() + ELECTED.min(reach.timeout / 2);
    let is_wanted = table.groups.values().any(|group| group.replicas.contains(&node));
    while !held.is_empty() && !is_wanted && Instant::now() < patience {
        sleep(wait::LOOK).await;
        said = wait::statuses(reach, table).await;
        held = &held & &Health::new(Some(table), &said).holding(node);
    }
    Health::new(Some(table), &said).why_held(node, &held)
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
