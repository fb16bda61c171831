//! CLIENT LIST, KILL and UNBLOCK. The plain port lists the connections of all nodes: programs look there for their
//! workers, and Karton deletes the queues of those that it does not find.
//!
//! What is listed can be ended by its id, address or user: the last is how a leaked password is revoked. A kill by type
//! or local address stays at its node: that is how one is emptied.

use super::caller::Caller;
use super::registry::Registry;
use super::roll::Listed;
use crate::actors::rounds::{Round, await_peers};
use crate::kv::parse::{ClientFilter, ClientType, KillFilter};
use crate::net::message::{OfClients, Tally};
use std::sync::Arc;

/// From this level on nodes know `PortMessage::Clients`.
const CLIENTS_LEVEL: u32 = 33;

/// The lines of this node's connections, and then those of the others.
pub(super) async fn list(caller: &Caller, filter: &ClientFilter) -> String {
    let registry = &caller.port.registry;
    let is_wanted = |id, kind| match filter {
        ClientFilter::All => true,
        ClientFilter::Type(wanted) => kind == *wanted,
        ClientFilter::Ids(ids) => ids.contains(&id),
    };
    let are_here = match filter {
        ClientFilter::Ids(ids) => ids.iter().all(|id| registry.entry(*id).is_some()),
        _ => false,
    };
    // First, so that thousands who wait hold no text.
    let others = match speaks_for_all(caller) && !are_here {
        true => registry.roll.call(of_others(caller)).await,
        false => Arc::default(),
    };
    let mut text = registry.list(|entry| is_wanted(entry.id, entry.kind()));
    text.extend(others.iter().filter(|it| is_wanted(it.id, it.kind)).map(|it| it.line.as_str()));
    text
}

/// How many it has closed. An address may be in use at two nodes, so the others are asked only if none fits here.
pub(super) async fn kill(caller: &Caller, filter: KillFilter) -> u64 {
    let killed = caller.port.registry.kill(caller.entry.id, &filter) as u64;
    let names_one = filter.id.is_some() || filter.address.is_some();
    let names_user = filter.user.is_some() && filter.local_address.is_none();
    let goes_on = if names_one { killed == 0 } else { names_user };
    if !goes_on || !speaks_for_all(caller) {
        return killed;
    }
    killed + ask(caller, OfClients::Kill(filter)).await.iter().map(Tally::sum).sum::<u64>()
}

/// Whether it waited.
pub(super) async fn unblock(caller: &Caller, id: u64, with_error: bool) -> bool {
    let registry = &caller.port.registry;
    if registry.entry(id).is_some() || !speaks_for_all(caller) {
        return registry.unblock(id, with_error);
    }
    ask(caller, OfClients::Unblock { id, with_error }).await.iter().any(|it| it.sum() > 0)
}

/// What a peer is told. It goes through all connections, so it is not for a thread that others wait for.
pub(crate) fn answer(registry: &Registry, question: OfClients) -> Tally {
    Tally::Numbers(vec![match question {
        OfClients::List => {
            return Tally::Names(registry.entries().iter().map(|it| it.line().into()).collect());
        }
        // No connection has the id 0.
        OfClients::Kill(filter) => registry.kill(0, &filter) as u64,
        OfClients::Unblock { id, with_error } => registry.unblock(id, with_error).into(),
    }])
}

fn speaks_for_all(caller: &Caller) -> bool {
    !caller.is_on_cluster_port() && caller.router.level() >= CLIENTS_LEVEL
}

async fn ask(caller: &Caller, question: OfClients) -> Vec<Tally> {
    let shared = caller.router.shared();
    await_peers(&shared).await;
    Round::of_clients(&shared, question).finish().await
}

async fn of_others(caller: &Caller) -> Vec<Listed> {
    let shared = caller.router.shared();
    let asked = shared.peers.connected();
    let mut tallies = ask(caller, OfClients::List).await;
    // While it was waited for, its clients may have gone to nodes that had answered.
    if asked.into_iter().any(|node| !shared.peers.is_connected(node)) {
        tallies = ask(caller, OfClients::List).await;
    }
    let lines = tallies.into_iter().flat_map(|tally| match tally {
        Tally::Names(lines) => lines,
        Tally::Numbers(_) => Vec::new(),
    });
    let mut all = Vec::from_iter(lines.filter_map(|line| listed(&line)));
    all.sort_by_key(|it| it.id);
    all
}

/// The path of a socket may hold anything, but nothing behind the flags holds a blank.
fn listed(line: &[u8]) -> Option<Listed> {
    let line = String::from_utf8_lossy(line).into_owned();
    let id = line.strip_prefix("id=")?.split(' ').next()?.parse().ok()?;
    let flags = line.rsplit_once(" flags=")?.1.split(' ').next()?;
    let kind = if flags.contains('P') { ClientType::PubSub } else { ClientType::Normal };
    Some(Listed { id, kind, line })
}
