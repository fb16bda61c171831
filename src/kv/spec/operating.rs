//! The commands of those who run the cluster and watch it: users, logs, and what a Sentinel is asked.

use super::facts::{ALL_NODES, Name, Spec, category, flag};
use flag::{ADMIN, ALLOW_BUSY, FAST, LOADING, NO_MULTI, NOSCRIPT, READONLY, STALE};

const OPEN: u32 = LOADING | STALE;
/// Each node has figures of its own: cluster clients ask all, and put the answers together so.
const EACH: &[&str] = &["request_policy:all_nodes", "response_policy:special"];
const SUM: &[&str] = &["request_policy:all_nodes", "response_policy:agg_sum"];
const GUARDED: u32 = category::ADMIN | category::DANGEROUS;

const fn server(id: Name, name: &'static str, arity: i8, flags: u32) -> Spec {
    Spec::new(id, name, arity, flags).of("server", 0).of_level(7)
}
const fn container(id: Name, name: &'static str, subcommands: &'static [Spec]) -> Spec {
    server(id, name, -2, 0).subcommands(subcommands).costs("depends on the subcommand")
}
const fn help(id: Name, since: &'static str) -> Spec {
    server(id, "help", 2, OPEN).since(since, "Lists the subcommands.")
}
const fn acl(name: &'static str, arity: i8, flags: u32) -> Spec {
    server(Name::Acl, name, arity, flags | NOSCRIPT | OPEN)
}
const fn latency(name: &'static str, arity: i8) -> Spec {
    server(Name::Latency, name, arity, ADMIN | NOSCRIPT | OPEN).tips(EACH)
}
const fn slowlog(name: &'static str, arity: i8) -> Spec {
    server(Name::SlowLog, name, arity, ADMIN | OPEN)
}
/// A Sentinel keeps them for administrators. Here the applications' users ask, and learn only addresses.
const fn sentinel(name: &'static str, arity: i8) -> Spec {
    server(Name::Sentinel, name, arity, NOSCRIPT | OPEN).of("server", category::CONNECTION)
}

#[rustfmt::skip]
const ACL: &[Spec] = &[
    acl("cat", -2, 0).since("6.0.0", "Lists the categories, or the commands of one."),
    acl("deluser", -3, ADMIN).since("6.0.0", "Removes users and closes their connections, at all nodes."),
    acl("dryrun", -4, ADMIN).since("7.0.0", "Tells whether a user may run a command."),
    acl("genpass", -2, 0).since("6.0.0", "Makes up a password."),
    acl("getuser", 3, ADMIN).since("6.0.0", "Describes a user."),
    help(Name::Acl, "6.0.0"),
    acl("list", 2, ADMIN).since("6.0.0", "Lists the users with their rules.").costs("O(N) for N users"),
    acl("log", -2, ADMIN).since("6.0.0", "Lists what this node has denied lately."),
    acl("save", 2, ADMIN).since("6.0.0", "Accepted; each change of a user is on disk already."),
    acl("setuser", -3, ADMIN).since("6.0.0", "Makes or changes a user, at all nodes."),
    acl("users", 2, ADMIN).since("6.0.0", "Lists the names of the users.").costs("O(N) for N users"),
    acl("whoami", 2, 0).since("6.0.0", "The user of this connection."),
];

#[rustfmt::skip]
const LATENCY: &[Spec] = &[
    latency("doctor", 2).since("2.8.13", "Describes the latency spikes to people."),
    latency("graph", 3).since("2.8.13", "Draws the spikes of an event."),
    help(Name::Latency, "2.8.13"),
    latency("histogram", -2).since("7.0.0", "Tells how long commands took."),
    latency("history", 3).since("2.8.13", "Lists the spikes of an event."),
    latency("latest", 2).since("2.8.13", "Lists the last spike of each event."),
    latency("reset", -2).since("2.8.13", "Forgets spikes.").tips(SUM),
];

#[rustfmt::skip]
const MODULE: &[Spec] = &[
    help(Name::Module, "5.0.0"),
    server(Name::Module, "list", 2, ADMIN | NOSCRIPT).since("4.0.0", "An empty list: there are no modules."),
];

#[rustfmt::skip]
const SENTINEL: &[Spec] = &[
    sentinel("ckquorum", 3).since("2.8.4", "Tells whether this node reaches a majority."),
    sentinel("get-master-addr-by-name", 3).since("2.8.4", "The address of a node that serves."),
    help(Name::Sentinel, "6.2.0"),
    sentinel("master", 3).since("2.8.4", "Describes that node."),
    sentinel("masters", 2).since("2.8.4", "Describes that node under each name of the cluster."),
    sentinel("myid", 2).since("6.2.0", "The id of this node."),
    sentinel("replicas", 3).since("5.0.0", "Describes the other nodes, as replicas."),
    sentinel("sentinels", 3).since("2.8.4", "Describes the other nodes, as Sentinels."),
    sentinel("slaves", 3).since("2.8.0", "Describes the other nodes, as replicas.")
        .replaced("5.0.0", "`SENTINEL REPLICAS`"),
];

#[rustfmt::skip]
const SLOWLOG: &[Spec] = &[
    slowlog("get", -2).since("2.2.12", "Lists the slow commands, the newest first.")
        .tips(&["request_policy:all_nodes"]),
    help(Name::SlowLog, "6.2.0"),
    slowlog("len", 2).since("2.2.12", "Counts the slow commands.").tips(SUM),
    slowlog("reset", 2).since("2.2.12", "Forgets the slow commands.").tips(ALL_NODES),
];

#[rustfmt::skip]
pub(super) const COMMANDS: &[Spec] = &[
    container(Name::Acl, "acl", ACL).since("6.0.0", "Users and their rights."),
    server(Name::LastSave, "lastsave", 1, OPEN | FAST).of("server", GUARDED).tips(&["nondeterministic_output"])
        .since("1.0.0", "The present time: all acknowledged writes are on disk."),
    container(Name::Latency, "latency", LATENCY).since("2.8.13", "How long commands take at this node."),
    server(Name::Lolwut, "lolwut", -1, READONLY | FAST).since("5.0.0", "The version."),
    container(Name::Module, "module", MODULE).since("4.0.0", "Modules."),
    server(Name::Monitor, "monitor", 1, ADMIN | NOSCRIPT | OPEN)
        .since("1.0.0", "Shows the commands that clients send to this node."),
    server(Name::ReplConf, "replconf", -1, ADMIN | NOSCRIPT | OPEN | ALLOW_BUSY).of_level(8)
        .since("3.0.0", "Says what SYNC is to bring."),
    server(Name::Role, "role", 1, NOSCRIPT | OPEN | FAST).of("server", GUARDED)
        .since("2.8.12", "Tells whether this port takes writes."),
    container(Name::Sentinel, "sentinel", SENTINEL).since("2.8.4", "Finds a living node, for clients in Sentinel mode."),
    container(Name::SlowLog, "slowlog", SLOWLOG).since("2.2.12", "The slow commands of this node's clients."),
    server(Name::Sync, "sync", 1, ADMIN | NOSCRIPT | NO_MULTI).of_level(8)
        .since("1.0.0", "Brings the functions as a dump file; refused for keys."),
    server(Name::WaitAof, "waitaof", 4, NOSCRIPT).of("generic", category::CONNECTION)
        .since("7.2.0", "Counts the disks that have all acknowledged writes.")
        .tips(&["request_policy:all_shards", "response_policy:agg_min"]),
];
