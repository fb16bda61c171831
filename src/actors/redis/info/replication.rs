//! ROLE and INFO's section `replication`. A cluster port is what CLUSTER NODES says. A plain port is a master without
//! replicas: clients follow those that INFO names (nchan does), and would find more masters. There is no stream of
//! bytes, so offsets stand still. On a Sentinel port ROLE says `sentinel` (`sentinel.rs`).

use super::sections::Lines;
use crate::actors::redis::caller::Caller;
use crate::actors::redis::cluster::{self, OFFSET};
use crate::actors::shared::Shared;
use crate::ids::NodeId;
use crate::kv::Reply;
use crate::shard::Endpoint;
use std::sync::atomic::Ordering::Relaxed;

enum Role {
    /// With the replicas that are connected.
    Master(Vec<Endpoint>),
    /// With its master, if it hears one.
    Slave(Option<Endpoint>),
}

impl Role {
    fn of(caller: &Caller) -> Self {
        let shared = caller.router.shared();
        if !caller.is_on_cluster_port() {
            return Self::Master(Vec::new());
        }
        let shards = cluster::view(&caller.router).map(|view| view.shards()).unwrap_or_default();
        let mut led = shards.iter().filter(|shard| !shard.ranges.is_empty());
        let own = led.find(|shard| shard.nodes.iter().any(|it| it.endpoint.node == shared.node));
        let mut nodes =
            own.into_iter().flat_map(|shard| &shard.nodes).map(|it| it.endpoint.clone());
        match nodes.next() {
            Some(master) if master.node == shared.node => {
                Self::Master(nodes.filter(|it| shared.peers.is_connected(it.node)).collect())
            }
            master => Self::Slave(master.filter(|it| shared.health().is_well(it.node))),
        }
    }
}

/// ROLE.
pub(in crate::actors::redis) fn role(caller: &Caller) -> Reply {
    if caller.is_on_sentinel_port() {
        let names = caller.login.policy.tuning.master_names.iter().cloned().map(Reply::text);
        return Reply::Array(vec![Reply::text("sentinel"), Reply::Array(names.collect())]);
    }
    let offset = Reply::Integer(offset(caller));
    Reply::Array(match Role::of(caller) {
        Role::Master(_) => vec![Reply::text("master"), offset, Reply::Array(Vec::new())],
        Role::Slave(master) => {
            let (host, port) = address(master.as_ref());
            let state = if master.is_some() { "connected" } else { "connect" };
            let [role, host, state] = ["slave", host, state].map(Reply::text);
            vec![role, host, Reply::Integer(port.into()), state, offset]
        }
    })
}

fn offset(caller: &Caller) -> i64 {
    if caller.is_on_cluster_port() { OFFSET } else { 0 }
}

pub(super) fn section(caller: &Caller, out: &mut Lines) {
    let shared = caller.router.shared();
    match Role::of(caller) {
        Role::Master(replicas) => as_master(&shared, &replicas, out),
        Role::Slave(master) => as_slave(&shared, master.as_ref(), out),
    }
    out.add("master_failover_state", "no-failover");
    let cluster = shared.routing().map(|routing| routing.table().cluster.to_string());
    out.add("master_replid", format!("{:0>40}", cluster.unwrap_or_default()));
    out.add("master_replid2", "0".repeat(40));
    out.add("second_repl_offset", -1);
    out.add("master_repl_offset", offset(caller));
    out.each(
        "repl_backlog_active repl_backlog_size repl_backlog_first_byte_offset repl_backlog_histlen",
        0,
    );
    out.add("lease_reads", if shared.requests.on_leases.load(Relaxed) { "on" } else { "off" });
    out.add("lease_reads_served", shared.requests.served_on_leases.load(Relaxed));
}

fn as_master(shared: &Shared, replicas: &[Endpoint], out: &mut Lines) {
    out.add("role", "master");
    out.add("connected_slaves", replicas.len());
    for (place, Endpoint { node, host, port, .. }) in replicas.iter().enumerate() {
        let lag = silent_seconds(shared, *node);
        out.add(
            &format!("slave{place}"),
            format!("ip={host},port={port},state=online,offset={OFFSET},lag={lag}"),
        );
    }
}

fn as_slave(shared: &Shared, master: Option<&Endpoint>, out: &mut Lines) {
    let (host, port) = address(master);
    out.add("role", "slave");
    out.add("master_host", host);
    out.add("master_port", port);
    out.add("master_link_status", if master.is_some() { "up" } else { "down" });
    out.add("master_last_io_seconds_ago", master.map_or(-1, |it| silent_seconds(shared, it.node)));
    out.add("master_sync_in_progress", 0);
    out.add("slave_read_repl_offset", OFFSET);
    out.add("slave_repl_offset", OFFSET);
    out.add("connected_slaves", 0);
    out.add("slave_priority", 100);
    out.each("slave_read_only replica_announced", 1);
}

fn address(master: Option<&Endpoint>) -> (&str, u16) {
    master.map_or(("?", 0), |it| (&it.host, it.port))
}

/// -1 if it was never heard.
fn silent_seconds(shared: &Shared, node: NodeId) -> i64 {
    let millis = shared.watch().silent_millis(node, shared.mono());
    millis.map_or(-1, |millis| (millis / 1_000).cast_signed())
}
