//! The commands of Redis 7.2 that are not served. `docs/commands.md` says why.

use super::facts::Spec;

/// Their full names. The rules of a user may name them, so that those written for Redis are taken.
#[rustfmt::skip]
pub const MISSING: &[&str] = &[
    "acl|load", "bgrewriteaof", "bgsave", "cluster|addslots", "cluster|addslotsrange", "cluster|bumpepoch",
    "cluster|count-failure-reports", "cluster|delslots", "cluster|delslotsrange", "cluster|failover",
    "cluster|flushslots", "cluster|forget", "cluster|meet", "cluster|myshardid", "cluster|replicate",
    "cluster|reset", "cluster|saveconfig", "cluster|set-config-epoch", "cluster|setslot", "debug", "failover",
    "migrate", "module|load", "module|loadex", "module|unload", "pfdebug", "pfselftest", "psync",
    "replicaof", "restore-asking", "save", "slaveof",
];

/// Whether this subcommand is one of them.
pub(in crate::kv) fn lacks_subcommand(command: &Spec, word: &[u8]) -> bool {
    let mut own = MISSING.iter().filter_map(|it| it.strip_prefix(command.name)?.strip_prefix('|'));
    !command.subcommands.is_empty() && own.any(|name| word.eq_ignore_ascii_case(name.as_bytes()))
}
