//! The commands on the connection and on the node.

use super::facts::{ALL_NODES, KeySpec, Name, Spec, category, flag};
use category::{CONNECTION, DANGEROUS, TRANSACTION};
use flag::{ADMIN, ALLOW_BUSY, FAST, LOADING, NO_AUTH, NO_MULTI, NOSCRIPT, READONLY, STALE};

const OPEN: u32 = LOADING | STALE;
const GREETING: u32 = NOSCRIPT | OPEN | FAST | NO_AUTH | ALLOW_BUSY;
const EACH_MASTER: &[&str] =
    &["nondeterministic_output", "request_policy:all_shards", "response_policy:special"];
const CHANGING: &[&str] = &["nondeterministic_output"];
const ANY_ORDER: &[&str] = &["nondeterministic_output_order"];

const fn connection(id: Name, name: &'static str, arity: i8, flags: u32) -> Spec {
    Spec::new(id, name, arity, flags).of("connection", CONNECTION)
}
const fn server(id: Name, name: &'static str, arity: i8, flags: u32) -> Spec {
    Spec::new(id, name, arity, flags).of("server", 0)
}
const fn client(name: &'static str, arity: i8, flags: u32) -> Spec {
    connection(Name::Client, name, arity, flags | OPEN)
}
const fn command(name: &'static str, arity: i8) -> Spec {
    connection(Name::Command, name, arity, OPEN).of("server", CONNECTION)
}
const fn config(name: &'static str, arity: i8, flags: u32) -> Spec {
    server(Name::Config, name, arity, flags | OPEN)
}

#[rustfmt::skip]
const CLIENT: &[Spec] = &[
    client("caching", 3, NOSCRIPT).of_level(7).since("6.0.0", "Says whether the keys of the next command are tracked."),
    client("getname", 2, NOSCRIPT).since("2.6.9", "The name of this connection."),
    client("getredir", 2, NOSCRIPT).of_level(7).since("6.0.0", "The connection that gets this one's invalidations."),
    client("help", 2, 0).since("5.0.0", "Lists the subcommands."),
    client("id", 2, NOSCRIPT).since("5.0.0", "The number of this connection."),
    client("info", 2, NOSCRIPT).since("6.2.0", "Describes this connection.").tips(CHANGING),
    client("kill", -3, ADMIN | NOSCRIPT).since("2.4.0", "Closes connections of this node.")
        .costs("O(N) for N connections"),
    client("list", -2, ADMIN | NOSCRIPT).since("2.4.0", "Describes the connections of this node.")
        .costs("O(N) for N connections").tips(CHANGING),
    client("no-evict", 3, ADMIN | NOSCRIPT).since("7.0.0", "Accepted; connections are not evicted."),
    client("no-touch", 3, NOSCRIPT).since("7.2.0", "Accepted; reading a key changes nothing."),
    client("pause", -3, ADMIN | NOSCRIPT).of_level(7).since("3.0.0", "Lets the commands of this node's clients wait, or their writes."),
    client("reply", 3, NOSCRIPT).since("3.2.0", "Turns replies off and on."),
    client("setinfo", 4, NOSCRIPT).since("7.2.0", "Says which library the client is."),
    client("setname", 3, NOSCRIPT).since("2.6.9", "Names this connection."),
    client("tracking", -3, NOSCRIPT).of_level(7).since("6.0.0", "Tells a client when keys change of which it keeps copies."),
    client("trackinginfo", 2, NOSCRIPT).of_level(7).since("6.2.0", "Describes how this connection tracks keys."),
    client("unblock", -3, ADMIN | NOSCRIPT)
        .since("5.0.0", "Lets a connection of this node that waits wait no more."),
    client("unpause", 2, ADMIN | NOSCRIPT).of_level(7).since("6.2.0", "Ends a pause."),
];

#[rustfmt::skip]
const COMMAND: &[Spec] = &[
    command("count", 2).since("2.8.13", "Counts the commands."),
    command("docs", -2).since("7.0.0", "Describes commands to people.")
        .costs("O(N) for N commands").tips(ANY_ORDER),
    command("getkeys", -4).since("2.8.13", "Picks the keys out of a command.")
        .costs("O(N) for N arguments"),
    command("getkeysandflags", -4).since("7.0.0", "Picks the keys out of a command, with their use.")
        .costs("O(N) for N arguments"),
    command("help", 2).since("5.0.0", "Lists the subcommands."),
    command("info", -2).since("2.8.13", "Describes commands to clients.")
        .costs("O(N) for N commands").tips(ANY_ORDER),
    command("list", -2).since("7.0.0", "Lists the names of commands.")
        .costs("O(N) for N commands of all").tips(ANY_ORDER),
];

#[rustfmt::skip]
const CONFIG: &[Spec] = &[
    config("get", -3, ADMIN | NOSCRIPT).since("2.0.0", "Reads settings.")
        .costs("O(N) for N patterns"),
    config("help", 2, 0).since("5.0.0", "Lists the subcommands."),
    config("resetstat", 2, ADMIN | NOSCRIPT).since("2.0.0", "Sets the statistics back to zero."),
    config("rewrite", 2, ADMIN | NOSCRIPT).since("2.8.0", "Refused: what CONFIG SET changes is kept without it."),
    config("set", -4, ADMIN | NOSCRIPT).since("2.0.0", "Changes settings, at all nodes.")
        .costs("O(N) for N settings").tips(ALL_NODES),
];

const MEASURED: &[KeySpec] = &[KeySpec::new(2, 0, 1, &["RO"])];

#[rustfmt::skip]
const MEMORY: &[Spec] = &[
    server(Name::Memory, "doctor", 2, 0).of_level(7).since("4.0.0", "Describes this node's memory to people.").tips(EACH_MASTER),
    server(Name::Memory, "help", 2, OPEN).since("4.0.0", "Lists the subcommands."),
    server(Name::Memory, "malloc-stats", 2, 0).of_level(7).since("4.0.0", "Says that the allocator keeps no statistics."),
    server(Name::Memory, "purge", 2, 0).of_level(7).since("4.0.0", "Accepted; the allocator gives memory back by itself."),
    server(Name::Memory, "stats", 2, 0).of_level(7).since("4.0.0", "Describes this node's memory to clients.").tips(EACH_MASTER),
    server(Name::Memory, "usage", -3, READONLY).keys(MEASURED)
        .since("4.0.0", "The bytes that a key and its value take."),
];

const fn transaction(id: Name, name: &'static str, arity: i8, flags: u32) -> Spec {
    Spec::new(id, name, arity, flags | NOSCRIPT | OPEN | ALLOW_BUSY).of("transactions", TRANSACTION)
}

#[rustfmt::skip]
pub(super) const COMMANDS: &[Spec] = &[
    transaction(Name::Discard, "discard", 1, FAST).since("2.0.0", "Forgets what was queued since MULTI."),
    transaction(Name::Exec, "exec", 1, 0).costs("depends on the commands queued")
        .since("1.2.0", "Carries out what was queued since MULTI; nothing comes between."),
    transaction(Name::Multi, "multi", 1, FAST).since("1.2.0", "Queues the commands up to EXEC."),
    transaction(Name::Unwatch, "unwatch", 1, FAST).since("2.2.0", "Watches no key any more."),
    transaction(Name::Watch, "watch", -2, FAST | NO_MULTI).keys(&[KeySpec::new(1, -1, 1, &["RO"])])
        .since("2.2.0", "Lets EXEC do nothing if a key has changed until then.").costs("O(N) for N keys"),
    connection(Name::Auth, "auth", -2, GREETING).since("1.0.0", "Logs in, as the default user or another."),
    connection(Name::Client, "client", -2, 0).of("connection", 0).subcommands(CLIENT)
        .since("2.4.0", "Connections and their settings.").costs("depends on the subcommand"),
    connection(Name::Echo, "echo", 2, OPEN | FAST).since("1.0.0", "Answers what it is given."),
    connection(Name::Hello, "hello", -1, GREETING)
        .since("6.0.0", "Agrees on the protocol, authenticates and names the connection."),
    connection(Name::Ping, "ping", -1, FAST).since("1.0.0", "Answers PONG, or what it is given.")
        .tips(&["request_policy:all_shards", "response_policy:all_succeeded"]),
    connection(Name::Quit, "quit", -1, GREETING).since("1.0.0", "Closes the connection."),
    connection(Name::Reset, "reset", 1, GREETING).since("6.2.0", "Makes the connection as new."),
    connection(Name::Select, "select", 2, OPEN | FAST)
        .since("1.0.0", "Chooses a database, 0 to 15; on the cluster port there is 0 alone."),
    connection(Name::Command, "command", -1, OPEN).of("server", CONNECTION)
        .subcommands(COMMAND).tips(ANY_ORDER)
        .since("2.8.13", "Describes all commands to clients.").costs("O(N) for N commands of all"),
    server(Name::Config, "config", -2, 0).subcommands(CONFIG)
        .since("2.0.0", "Settings.").costs("depends on the subcommand"),
    server(Name::Info, "info", -1, OPEN).of("server", DANGEROUS)
        .since("1.0.0", "Facts and statistics of this node.")
        .tips(EACH_MASTER),
    server(Name::Memory, "memory", -2, 0).subcommands(MEMORY)
        .since("4.0.0", "What things cost.").costs("depends on the subcommand"),
    server(Name::Shutdown, "shutdown", -1, ADMIN | NOSCRIPT | OPEN | NO_MULTI | ALLOW_BUSY)
        .since("1.0.0", "Stops this node."),
    server(Name::Time, "time", 1, OPEN | FAST).since("2.6.0", "The time of this node's clock.")
        .tips(CHANGING),
    server(Name::Wait, "wait", 3, NOSCRIPT).of("generic", CONNECTION)
        .since("3.0.0", "Counts the replicas that have all acknowledged writes.")
        .tips(&["request_policy:all_shards", "response_policy:agg_min"]),
];
