//! INFO, as a script hears it: only what every replica knows alike. Scripts ask to make sure that they run on a master
//! which evicts nothing, and has not lost its data since they ran last.

use crate::kv::{Digest, Reply};

/// The first feature level at which a script may ask. The text below is part of what that level does.
pub(super) const INFO_LEVEL: u32 = 32;

/// These sections, or all; `run_id` stands for the data.
pub(super) fn reply(wanted: &[String], run_id: Digest) -> Reply {
    let server = format!("redis_version:7.2.4\r\nrun_id:{run_id}\r\n");
    let sections = [
        ("Server", server.as_str()),
        ("Memory", "maxmemory:0\r\nmaxmemory_policy:noeviction\r\n"),
        ("Persistence", "loading:0\r\n"),
        ("Replication", "role:master\r\n"),
    ];
    let is_named = |name: &str| wanted.iter().any(|word| word.eq_ignore_ascii_case(name));
    let is_all = wanted.is_empty() || ["default", "all", "everything"].into_iter().any(is_named);
    let told = sections.into_iter().filter(|(title, _)| is_all || is_named(title));
    let told = Vec::from_iter(told.map(|(title, lines)| format!("# {title}\r\n{lines}")));
    Reply::Verbatim(told.join("\r\n"))
}
