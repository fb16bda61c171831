//! What clients ask a Sentinel, so that they find another node when theirs dies.
//!
//! Every plain port speaks for the whole cluster, so nodes need not agree on a master: each names itself. Who answers
//! lives, and a client need not wait until a death is noticed. A node that stops names another one; one that is cut
//! off from the keys closes the connections of such clients, after which they ask the next.
//!
//! redis-rs asks ROLE first, of a Sentinel and of its master alike (`reconnect` in its `sentinel.rs`). So the plain port
//! can listen at a second address, where it says `sentinel`.

use super::caller::Caller;
use super::standing;
use crate::actors::shared::Shared;
use crate::ids::{GroupId, NodeId};
use crate::kv::parse::SentinelCommand;
use crate::kv::{News, Reply, ReplyError};
use crate::raft::quorum::majority;
use crate::shard::{Address, Table, cluster_node_id};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;

/// Among the fields of a node.
const FLAGS_PLACE: usize = 4;

pub(super) fn run(caller: &Caller, command: &SentinelCommand) -> Result<Reply, ReplyError> {
    if caller.is_on_cluster_port() {
        return Err(ReplyError::err("SENTINEL is answered on the plain port"));
    }
    caller.port.is_sentinel.store(true, Relaxed);
    let shared = caller.router.shared();
    let cut_off = || {
        ReplyError::new("NOQUORUM", "this node reaches no majority for the keys: ask another one")
    };
    let Some(routing) = shared.routing() else {
        return (*command == SentinelCommand::Masters)
            .then(|| Reply::Array(Vec::new()))
            .ok_or_else(cut_off);
    };
    let nodes = Nodes { table: routing.table(), fit: fit(&shared) };
    let master = nodes.master(&shared).ok_or_else(cut_off);
    let names = &caller.login.policy.tuning.master_names;
    let known = |asked: &[u8]| {
        let unknown = "No such master with that name; see CONFIG GET sentinel-master-names";
        names.iter().find(|name| name.as_bytes() == asked).ok_or_else(|| ReplyError::err(unknown))
    };
    Ok(match command {
        SentinelCommand::MyId => Reply::text(nodes.id(shared.node)),
        SentinelCommand::GetMasterAddr(name) if known(name).is_err() => Reply::NilArray,
        SentinelCommand::GetMasterAddr(_) => {
            Reply::Array(nodes.address(master?).map(Reply::text).into())
        }
        SentinelCommand::Master(name) => nodes.as_master(known(name)?, master?),
        // redis-py asks the next node after an empty list, and not after an error.
        SentinelCommand::Masters => {
            let described = |name: &String| Some(nodes.as_master(name, *master.as_ref().ok()?));
            Reply::Array(names.iter().filter_map(described).collect())
        }
        SentinelCommand::Replicas(name) => {
            let master = known(name).and(master)?;
            Reply::Array(nodes.but(master).map(|node| nodes.as_replica(node, master)).collect())
        }
        SentinelCommand::Sentinels(name) => {
            known(name)?;
            // The table has only the plain ports of the others, which such a client would refuse.
            if caller.is_on_sentinel_port() {
                return Ok(Reply::Array(Vec::new()));
            }
            let described = |node| nodes.described(node, nodes.id(node), "sentinel", Vec::new());
            Reply::Array(nodes.but(shared.node).map(described).map(Reply::Map).collect())
        }
        SentinelCommand::CkQuorum(name) => {
            known(name).and(master)?;
            let count = nodes.fit.len();
            Reply::Status(format!(
                "OK {count} usable Sentinels. Quorum and failover authorization can be reached"
            ))
        }
    })
}

/// Whether the connection ends in place of an answer. Who asks the way takes an error for final (redis-rb, Predis), or
/// nil (Predis); after a closed connection all ask the next node.
pub(super) fn hangs_up(caller: &Caller, command: &SentinelCommand) -> bool {
    matches!(command, SentinelCommand::GetMasterAddr(_) | SentinelCommand::Replicas(_))
        && !caller.is_on_cluster_port()
        && !serves(&caller.router.shared())
}

/// Whether the connection ends behind this error. Its client may have been sent here by this node, and asks anew only
/// when it has to connect anew.
pub(super) fn sends_away(caller: &Caller, error: &ReplyError) -> bool {
    error.is_unanswered()
        && caller.port.is_sentinel.load(Relaxed)
        && !serves(&caller.router.shared())
}

/// Whether this node is in touch with the keys. Beside the config group some will do: the rest may be lost to all nodes.
pub(super) fn serves(shared: &Shared) -> bool {
    let Some(routing) = shared.routing() else { return false };
    let reaches = |group: &GroupId| standing::reaches(shared, *group);
    let table = routing.table();
    let reaches_keys = || table.owning_groups().iter().any(reaches);
    (table.needed_groups().iter().all(reaches) || reaches(&GroupId::CONFIG) && reaches_keys())
        && standing::knows_users(shared)
}

/// The nodes that live and do not stop, as this one sees them.
fn fit(shared: &Shared) -> BTreeSet<NodeId> {
    let health = shared.health();
    let peers = shared.peers.connected().into_iter().filter(|peer| health.is_well(*peer));
    peers.chain((!shared.closing.stopping.load(Relaxed)).then_some(shared.node)).collect()
}

/// Publishes `+switch-master` to this node's clients for each node that was fit at the last look and is no more. The
/// addresses are kept with them: one that was removed is in no table.
pub(super) fn announce(shared: &Shared, before: &mut BTreeMap<NodeId, String>) {
    let Some(routing) = shared.routing() else { return };
    let nodes = Nodes { table: routing.table(), fit: fit(shared) };
    let known = nodes.fit.iter().filter(|node| nodes.table.nodes.contains_key(node));
    let now = BTreeMap::from_iter(known.map(|node| (*node, nodes.address(*node).join(" "))));
    for (_, old) in before.iter().filter(|(node, _)| !now.contains_key(node)) {
        let Some(new) = nodes.master(shared).and_then(|master| now.get(&master)) else { break };
        for name in &shared.policies.current().tuning.master_names {
            shared.hub.announce(&News::of_sentinels(format!("{name} {old} {new}").into()));
        }
    }
    *before = now;
}

struct Nodes<'a> {
    table: &'a Table,
    fit: BTreeSet<NodeId>,
}

impl Nodes<'_> {
    fn master(&self, shared: &Shared) -> Option<NodeId> {
        self.fit.get(&shared.node).or(self.fit.first()).copied().filter(|_| serves(shared))
    }

    fn but(&self, one: NodeId) -> impl Iterator<Item = NodeId> {
        self.table.nodes.keys().copied().filter(move |node| *node != one)
    }

    fn id(&self, node: NodeId) -> String {
        cluster_node_id(self.table.cluster, node)
    }

    /// Host and number of a node's plain port.
    fn address(&self, node: NodeId) -> [String; 2] {
        let address = self.table.nodes.get(&node).and_then(|info| Address::parse(&info.redis).ok());
        address.map(|it| [it.host.to_owned(), it.port.to_string()]).unwrap_or_default()
    }

    fn as_master(&self, name: &str, node: NodeId) -> Reply {
        let others = self.but(node).count();
        let more = vec![
            ("role-reported", "master".into()),
            ("config-epoch", self.table.version.0.to_string()),
            ("num-slaves", others.to_string()),
            ("num-other-sentinels", others.to_string()),
            ("quorum", majority(others + 1).to_string()),
        ];
        Reply::Map(self.described(node, name.into(), "master", more))
    }

    fn as_replica(&self, node: NodeId, master: NodeId) -> Reply {
        let [host, port] = self.address(master);
        let more = vec![
            ("role-reported", "slave".into()),
            ("master-link-status", if self.fit.contains(&node) { "ok" } else { "err" }.into()),
            ("master-host", host),
            ("master-port", port),
        ];
        let name = self.table.nodes.get(&node).map(|info| info.redis.clone()).unwrap_or_default();
        let mut fields = self.described(node, name, "slave", more);
        // Predis takes this place for the flags, and fails where ROLE says `master`: so it reads from its master.
        // Those who go by names read from any node.
        fields.insert(FLAGS_PLACE, (Reply::text("role-as-replica"), Reply::text("disconnected")));
        Reply::Map(fields)
    }

    /// The first five fields stand in a Sentinel's order: Predis reads them by place.
    fn described(
        &self,
        node: NodeId,
        name: String,
        role: &str,
        more: Vec<(&str, String)>,
    ) -> Vec<(Reply, Reply)> {
        let [host, port] = self.address(node);
        let flags = if self.fit.contains(&node) {
            role.into()
        } else {
            format!("s_down,{role},disconnected")
        };
        let first = [
            ("name", name),
            ("ip", host),
            ("port", port),
            ("runid", self.id(node)),
            ("flags", flags),
        ];
        let fields = first.into_iter().chain(more);
        fields.map(|(name, value)| (Reply::text(name), Reply::text(value))).collect()
    }
}
