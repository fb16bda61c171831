//! Commands on the keys of all groups: DBSIZE, SCAN, KEYS, FLUSHALL, RANDOMKEY.
//!
//! The plain port speaks for all groups. The cluster port speaks for those of which CLUSTER NODES calls it the
//! master, because cluster clients ask every master and add up.
//!
//! Nothing redirects these commands, so a client with an old map would not hear of keys that it misses. Hence a cluster
//! port that leads nothing lists the keys of its master and refuses to flush, as a replica of Redis does; and a scan
//! keeps the buckets with which it has begun (`scans.rs`).

mod flush;
mod groups;
mod pages;

use super::caller::Caller;
use super::cluster;
use super::held::Held;
use crate::ids::GroupId;
use crate::kv::scan::{Form, pattern_in};
use crate::kv::{ClusterWide, Command, Reply, ScanPage, ScriptCommand};
pub(super) use groups::sizes;
use groups::{all_groups, ask, followed, no_table, scope, sizes_at_once};
pub(super) use pages::{first, in_bucket};
use pages::{keys, known_form, step};
use std::collections::BTreeSet;

/// RANDOMKEY asks so many groups that turn out to have no key.
const DRAWS_MAX: usize = 4;

pub(super) async fn run(caller: &Caller, command: ClusterWide, room: &mut Held) -> Reply {
    if caller.is_on_cluster_port() {
        cluster::await_leaders(&caller.router.shared()).await;
    }
    let done = match command {
        ClusterWide::DbSize => {
            let total = |sizes| counts(caller, sizes).iter().map(|(_, count)| count).sum::<u64>();
            sizes(caller).await.map(|sizes| Reply::Integer(total(sizes).cast_signed()))
        }
        ClusterWide::FlushAll => flush::all(caller).await,
        ClusterWide::FlushDatabase => flush::database(caller).await,
        ClusterWide::Swap(..) => unreachable!("it is a command of one group"),
        ClusterWide::RandomKey => random_key(caller).await,
        ClusterWide::Keys { pattern } => keys(caller, pattern, room).await,
        ClusterWide::Scan { cursor, count, pattern, kind } => {
            let pattern = pattern_in(caller.database, pattern);
            scan(caller, ScanPage { cursor, until: 0, count, pattern, kind }).await
        }
    };
    done.unwrap_or_else(|reply| reply)
}

/// A step of SCAN, from a cursor as clients have it.
async fn scan(caller: &Caller, wanted: ScanPage) -> Result<Reply, Reply> {
    let scans = caller.is_on_cluster_port().then_some(&caller.port.registry.scans);
    let told = wanted.cursor;
    let scope = match scans.and_then(|scans| scans.scope(told)) {
        Some(scope) => scope,
        None => scope(caller)?,
    };
    let wanted = ScanPage { cursor: known_form().meant(told), ..wanted };
    let (next, keys) = step(caller, &scope, wanted).await?;
    let next = Form::of_keys(caller.router.level()).told(next);
    if let Some(scans) = scans {
        scans.advance(told, next, scope);
    }
    Ok(Reply::Array(vec![Reply::text(next.to_string()), Reply::Array(keys)]))
}

/// SCRIPT, by all groups on both ports: whoever runs a script does not know which groups know it.
pub(super) async fn script(caller: &Caller, command: ScriptCommand) -> Reply {
    if let ScriptCommand::Function(command) = command {
        return super::functions::run(caller, *command).await;
    }
    if command == ScriptCommand::Flush {
        caller.port.registry.texts.forget();
    }
    let Some(routing) = caller.router.routing() else { return no_table().into() };
    let mut groups = all_groups(caller, routing.table());
    if let ScriptCommand::Exists(_) = command {
        // Those that have no buckets and get none run no scripts, and so know only what was loaded.
        let needed = routing.table().needed_groups();
        groups.retain(|group| needed.contains(group));
    }
    let replies = match ask(caller, groups, Command::Script(command)).await {
        Ok(replies) => replies,
        Err(trouble) => return trouble,
    };
    let known = |one: Reply, other: Reply| match (one, other) {
        (Reply::Array(one), Reply::Array(other)) => {
            let both = one.into_iter().zip(other).map(|(one, other)| {
                let is_known = one == Reply::Integer(1) && other == Reply::Integer(1);
                Reply::flag(is_known)
            });
            Reply::Array(both.collect())
        }
        (one, _) => one,
    };
    replies.into_iter().reduce(known).unwrap_or_else(|| no_table().into())
}

/// Of these [`sizes`], those of the caller's database.
fn counts(caller: &Caller, sizes: Vec<(GroupId, Vec<u64>)>) -> Vec<(GroupId, u64)> {
    let count = |sizes: Vec<u64>| sizes.get(usize::from(caller.database)).copied().unwrap_or(0);
    sizes.into_iter().map(|(group, sizes)| (group, count(sizes))).collect()
}

/// Each group is drawn as often as its share of the keys.
async fn random_key(caller: &Caller) -> Result<Reply, Reply> {
    let mut drawn_in_vain = BTreeSet::new();
    for _ in 0..DRAWS_MAX {
        let sizes = match followed(caller)? {
            Some(groups) => sizes_at_once(caller, groups).await?,
            None => sizes(caller).await?,
        };
        let counts = counts(caller, sizes);
        let total: u64 = counts.iter().map(|(_, count)| count).sum();
        let Some(lot) = caller.port.random().checked_rem(total) else { break };
        let mut passed = 0;
        let drawn = counts.into_iter().find(|(_, count)| {
            passed += count;
            lot < passed
        });
        let Some((group, _)) = drawn else { break };
        let command = random_key_of(caller, caller.database);
        match ask(caller, vec![group], command).await?.pop() {
            // Its keys have moved or gone since they were counted.
            None | Some(Reply::Nil) => drawn_in_vain.insert(group),
            Some(key) => return Ok(key),
        };
    }
    if drawn_in_vain.is_empty() {
        return Ok(Reply::Nil);
    }
    // A draw gives up among very many keys of other databases. A scan goes on.
    let mut found = first(caller, &drawn_in_vain, caller.database, 1).await?;
    Ok(found.pop().map_or(Reply::Nil, Reply::Bulk))
}

/// Asks a group for a key of a database, by lot.
pub(super) fn random_key_of(caller: &Caller, database: u8) -> Command {
    let random = caller.port.random();
    if database == 0 {
        Command::RandomKey { random }
    } else {
        Command::RandomKeyOf { database, random }
    }
}
