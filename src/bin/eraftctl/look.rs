//! A look at the whole cluster: what every node says, beside the config table.
//!
//! The table comes from the config group, which may be what is broken: what the nodes say is there
//! without it, and nobody waits long for a table that will not come.

use crate::answer::Trouble;
use crate::reach::{Endpoint, Reach, Said, newest};
use eraft::ids::{GroupId, NodeId};
use eraft::net::message::NodeStatus;
use eraft::net::tls::Role;
pub(crate) use eraft::report::said::id;
use eraft::shard::Table;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// How long the table is waited for once the nodes have said that nobody leads the config group.
const HOPELESS: Duration = Duration::from_millis(300);

/// What was seen.
pub(crate) struct Seen {
    pub(crate) said: Vec<Said>,
    /// The newest config table, or why there is none.
    pub(crate) table: Result<Table, String>,
}

/// Asks everybody, within `limit`.
///
/// # Errors
/// When no node answers.
pub(crate) async fn look(reach: &Reach, limit: Duration) -> Result<Seen, Trouble> {
    let begun = Instant::now();
    let within = |share: f64| begun + Duration::mul_f64(limit, share);
    let asking = tokio::spawn(table(Reach { timeout: limit, ..reach.clone() }));
    let mut said = reach.statuses(reach.endpoints.clone(), within(0.6)).await;
    let until = if is_config_led(&said) { within(0.8) } else { Instant::now() + HOPELESS };
    let table = match timeout_at(until.min(within(0.8)), asking).await {
        Ok(Ok(table)) => table,
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err("the config group has not answered in time".into()),
    };
    if let Ok(table) = &table {
        // Only some of the nodes may have been named; the table knows the others.
        let known: BTreeMap<NodeId, &str> =
            table.nodes.iter().map(|(node, info)| (*node, &*info.quic)).collect();
        for (endpoint, _) in &mut said {
            let named = || known.iter().find(|(_, quic)| **quic == endpoint.address);
            endpoint.node = endpoint.node.or_else(|| named().map(|(node, _)| *node));
        }
        // The folder of `eraftd dev` names its first nodes for ever.
        let is_removed = |node: NodeId| table.past_nodes.contains(node.0);
        said.retain(|(endpoint, status)| status.is_ok() || !endpoint.node.is_some_and(is_removed));
        let named: BTreeSet<NodeId> = said.iter().filter_map(id).collect();
        let others = known.into_iter().filter(|(node, _)| !named.contains(node));
        let others = others
            .map(|(node, address)| Endpoint { address: address.to_owned(), node: Some(node) })
            .collect();
        said.extend(reach.statuses(others, within(1.0)).await);
    }
    if said.iter().all(|(_, status)| status.is_err()) {
        let reasons: Vec<String> =
            said.into_iter().filter_map(|(_, status)| status.err()).collect();
        return Err(Trouble::new(format!(
            "no node answered: {}; are they running? Their logs say more",
            reasons.join("; ")
        )));
    }
    Ok(Seen { said, table })
}

async fn table(reach: Reach) -> Result<Table, String> {
    if reach.identity.role() == Role::Client {
        return Err("a client's certificate may not read it; use an admin's".into());
    }
    let asked = async { newest(&reach.client().await?).await };
    asked.await.map_err(|trouble: Trouble| trouble.to_string())
}

/// Whether somebody may lead the config group, as far as the nodes know that answered.
fn is_config_led(said: &[Said]) -> bool {
    let may = |status: &NodeStatus| {
        let own = status.groups.iter().find(|one| one.group == GroupId::CONFIG);
        status.cluster.is_some() && own.is_none_or(|one| one.leader.is_some())
    };
    said.iter().filter_map(|(_, status)| status.as_ref().ok()).any(may)
}
