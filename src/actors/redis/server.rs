//! Commands about the node: each goes to the file that answers it, the small ones stand here.

use super::caller::Caller;
use super::held::Held;
use super::memory::Memory;
use super::{acl, cluster, info, keyspace, listeners, sentinel, settings, shardgroup};
use crate::actors::tallies;
use crate::kv::parse::ServerCommand;
use crate::kv::{Command, Reply, ReplyError};
use crate::shard::{ClusterView, ConfigQuery, ConfigReply, Table};

pub(super) async fn run(caller: &Caller, command: ServerCommand, room: &mut Held) -> Reply {
    let shared = caller.router.shared();
    let view = || cluster::view(&caller.router);
    let of_view = |answer: &dyn Fn(&ClusterView) -> Reply| match view() {
        Ok(view) => answer(&view),
        Err(error) => error.into(),
    };
    if let ServerCommand::ClusterSlots
    | ServerCommand::ClusterShards
    | ServerCommand::ClusterNodes = command
    {
        cluster::await_leaders(&shared).await;
    }
    match command {
        ServerCommand::Info(sections) => Reply::Verbatim(info::text(caller, &sections).await),
        ServerCommand::ConfigGet(asked) => settings::get(caller, &asked),
        ServerCommand::ConfigSet(pairs) => {
            settings::set(caller, &pairs).await.unwrap_or_else(Reply::from)
        }
        ServerCommand::ConfigResetStat => {
            tallies::reset();
            Reply::Ok
        }
        ServerCommand::Acl(command) => acl::run(caller, command).await.unwrap_or_else(Reply::from),
        ServerCommand::SlowLog(command) => caller.port.registry.slowlog.run(&command),
        ServerCommand::Latency(command) => caller.port.registry.spikes.run(&command),
        ServerCommand::Sentinel(command) => {
            sentinel::run(caller, &command).unwrap_or_else(Reply::from)
        }
        ServerCommand::MemoryStats => Memory::of(caller).stats(),
        ServerCommand::MemoryDoctor => Reply::Verbatim(Memory::of(caller).report()),
        ServerCommand::Role => info::replication::role(caller),
        ServerCommand::LastSave => Reply::Integer((shared.wall().0 / 1_000).cast_signed()),
        ServerCommand::Time => Reply::time(shared.wall_micros()),
        ServerCommand::PubSub(question) => listeners::ask(caller, question).await,
        // Every write that was answered is on a majority: there is nothing to wait for.
        ServerCommand::Wait { .. } => followers(caller).unwrap_or_else(Reply::from),
        ServerCommand::WaitAof => followers(caller)
            .map_or_else(Reply::from, |count| Reply::Array(vec![Reply::Integer(1), count])),
        // Any other SHUTDOWN ends the connection, which sees to it.
        ServerCommand::Shutdown { .. } => ReplyError::err("No shutdown in progress.").into(),
        ServerCommand::ClusterSlots => {
            let version = caller.version;
            of_view(&|view| cluster::slots(view, version))
        }
        ServerCommand::ClusterShards => of_view(&cluster::shards),
        ServerCommand::ClusterNodes => of_view(&|view| Reply::Verbatim(view.nodes_text())),
        ServerCommand::ClusterInfo => of_view(&|view| cluster::info(&shared, view)),
        ServerCommand::ClusterMyId => of_view(&|view| Reply::text(view.my_id())),
        ServerCommand::ClusterReplicas(id) => of_view(&|view| cluster::replicas(view, &id)),
        ServerCommand::ClusterLinks => Reply::Array(Vec::new()),
        ServerCommand::CountKeysInSlot(bucket) => {
            cluster::ask_about(caller, bucket, Command::CountKeys { bucket }).await
        }
        ServerCommand::GetKeysInSlot { bucket, count } => {
            keyspace::in_bucket(caller, bucket, count, room).await.unwrap_or_else(|error| error)
        }
        ServerCommand::ShardGroupQuery { version: None } => {
            of_view(&|view| words(view.shardgroup_words()))
        }
        ServerCommand::ShardGroupQuery { version: Some(version) } => {
            old_version(caller, version).await
        }
        change @ (ServerCommand::ShardGroupJoin { .. }
        | ServerCommand::ShardGroupLeave { .. }
        | ServerCommand::ShardGroupMove { .. }) => shardgroup::change(caller, change).await,
    }
}

/// How many replicas besides the leader have every acknowledged write.
fn followers(caller: &Caller) -> Result<Reply, ReplyError> {
    let routing = caller.router.routing().ok_or_else(cluster::uninitialised)?;
    let replicas = routing.table().data_groups().map(|(_, group)| group.replicas.len()).min();
    Ok(Reply::Integer(i64::try_from(replicas.unwrap_or(1) / 2).unwrap_or(0)))
}

fn words(words: Vec<String>) -> Reply {
    Reply::Array(words.into_iter().map(Reply::text).collect())
}

/// SHARDGROUP QUERY of one version of the table.
async fn old_version(caller: &Caller, version: u64) -> Reply {
    let query = ConfigQuery::Version(crate::ids::TableVersion(version));
    let reply = crate::actors::config::query(&caller.router, &query).await;
    match reply {
        Ok(ConfigReply::Table { table, .. }) => match Table::decode(&table) {
            Ok(table) => {
                let shared = caller.router.shared();
                let alive = shared.peers.connected().into_iter().collect();
                let groups = std::collections::BTreeMap::new();
                let view = ClusterView::new(table.into(), shared.node, alive, groups);
                words(view.shardgroup_words())
            }
            Err(error) => ReplyError::err(error.to_string()).into(),
        },
        Ok(ConfigReply::NoSuchVersion { oldest, newest }) => {
            ReplyError::err(format!("no version {version}; kept are {oldest} to {newest}")).into()
        }
        Ok(_) => ReplyError::err("an unexpected answer").into(),
        Err(trouble) => ReplyError::err(trouble).into(),
    }
}
