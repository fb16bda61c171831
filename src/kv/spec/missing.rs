//! The commands of Redis 7.2 that are not served, and why.

use super::facts::Spec;
use bytes::Bytes;

/// Their full names and reasons. The rules of a user may name them, so that those written for Redis are taken.
#[rustfmt::skip]
pub const MISSING: &[(&str, &str)] = &[
    ("acl|load", "There is no file of users: the cluster keeps them."),
    ("bgrewriteaof", "The log is compacted by itself."),
    ("bgsave", "It would leave no file to copy: use `eraftctl backup`."),
    ("cluster|addslots", "Every slot has an owner; `eraftctl move` changes it."),
    ("cluster|addslotsrange", "Every slot has an owner; `eraftctl move` changes it."),
    ("cluster|bumpepoch", "Epochs follow the config table."),
    ("cluster|count-failure-reports", "Nodes do not gossip: see `eraftctl status`."),
    ("cluster|delslots", "Every slot has an owner; `eraftctl move` changes it."),
    ("cluster|delslotsrange", "Every slot has an owner; `eraftctl move` changes it."),
    ("cluster|failover", "Groups elect their leaders; `eraftctl leader` moves one."),
    ("cluster|flushslots", "Every slot has an owner; `eraftctl move` changes it."),
    ("cluster|forget", "Use `eraftctl node remove`."),
    ("cluster|meet", "A node joins by `eraftd run --join`."),
    ("cluster|myshardid", "A node holds replicas of many groups: see `CLUSTER SHARDS`."),
    ("cluster|replicate", "Use `eraftctl replica`."),
    ("cluster|reset", "A node leaves by `eraftctl node drain` and `node remove`."),
    ("cluster|saveconfig", "The config table is always on disk."),
    ("cluster|set-config-epoch", "Epochs follow the config table."),
    ("cluster|setslot", "Every slot has an owner; `eraftctl move` changes it."),
    ("debug", "It reaches into Redis' own structures."),
    ("failover", "Groups elect their leaders; `eraftctl leader` moves one."),
    ("migrate", "Nodes connect to no other servers: use DUMP and RESTORE."),
    ("module|load", "Modules are native code for Redis itself."),
    ("module|loadex", "Modules are native code for Redis itself."),
    ("module|unload", "Modules are native code for Redis itself."),
    ("pfdebug", "It is for the tests of Redis itself."),
    ("pfselftest", "It is for the tests of Redis itself."),
    ("psync", "Replication is Raft, which no Redis can follow."),
    ("replicaof", "Replicas are placed by `eraftctl`, which also follows a Redis."),
    ("restore-asking", "It is part of MIGRATE; buckets move by `eraftctl move`."),
    ("save", "Every write is on disk already; for a copy use `eraftctl backup`."),
    ("slaveof", "Replicas are placed by `eraftctl`, which also follows a Redis."),
];

/// Whether this subcommand is one of them.
pub(in crate::kv) fn lacks_subcommand(command: &Spec, word: &[u8]) -> bool {
    let mut own =
        MISSING.iter().filter_map(|it| it.0.strip_prefix(command.name)?.strip_prefix('|'));
    !command.subcommands.is_empty() && own.any(|name| word.eq_ignore_ascii_case(name.as_bytes()))
}

/// The reason, if these words begin with one of them.
pub(crate) fn why_missing(words: &[Bytes]) -> Option<&'static str> {
    let is_named = |name: &str| {
        let is_at = |at: usize, part: &str| {
            words.get(at).is_some_and(|word| word.eq_ignore_ascii_case(part.as_bytes()))
        };
        name.split('|').enumerate().all(|(at, part)| is_at(at, part))
    };
    MISSING.iter().find(|(name, _)| is_named(name)).map(|(_, why)| *why)
}
