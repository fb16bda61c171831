//! The commands on scripts and functions.

use super::facts::{ALL_NODES, KeySpec, Name, Spec, category, flag};
use category::SCRIPTING;
use flag::{
    ALLOW_BUSY, DENYOOM, LOADING, MOVABLE_KEYS, NO_MANDATORY_KEYS, NOSCRIPT, READONLY,
    SKIP_MONITOR, STALE, WRITE,
};

const RUN: u32 = NOSCRIPT | STALE | SKIP_MONITOR | NO_MANDATORY_KEYS | MOVABLE_KEYS;
const ALL_SHARDS: &[&str] = &["request_policy:all_shards", "response_policy:all_succeeded"];

const USED: KeySpec = KeySpec::counted(2, &["RW", "access", "update"]);
const READ: KeySpec = KeySpec::counted(2, &["RO", "access"]);

const fn run(id: Name, name: &'static str, flags: u32) -> Spec {
    Spec::new(id, name, -3, RUN | flags).of("scripting", SCRIPTING).costs("depends on the script")
}
const fn script(name: &'static str, arity: i8, flags: u32) -> Spec {
    Spec::new(Name::Script, name, arity, flags).of("scripting", SCRIPTING)
}

#[rustfmt::skip]
const SCRIPT: &[Spec] = &[
    script("debug", 3, NOSCRIPT).since("3.2.0", "Refused, but for NO: there is no debugger."),
    script("exists", -3, NOSCRIPT).since("2.6.0", "Tells which scripts are known.").costs("O(N) for N scripts")
        .tips(&["request_policy:all_shards", "response_policy:agg_logical_and"]),
    script("flush", -2, NOSCRIPT).since("2.6.0", "Forgets all scripts.").costs("O(N) for N scripts")
        .tips(ALL_NODES),
    script("help", 2, LOADING | STALE).since("5.0.0", "Lists the subcommands."),
    script("kill", 2, NOSCRIPT | ALLOW_BUSY).since("2.6.0", "Finds nobody: scripts end by themselves.")
        .tips(&["request_policy:all_shards", "response_policy:one_succeeded"]),
    script("load", 3, NOSCRIPT | STALE).since("2.6.0", "Remembers a script, for EVALSHA.")
        .costs("O(N) for N bytes of the script").tips(ALL_NODES),
];

const fn function(name: &'static str, arity: i8, flags: u32, summary: &'static str) -> Spec {
    Spec::new(Name::Function, name, arity, flags).of("scripting", SCRIPTING).since("7.0.0", summary)
}
const fn change(name: &'static str, arity: i8, flags: u32, summary: &'static str) -> Spec {
    function(name, arity, NOSCRIPT | WRITE | flags, summary)
        .tips(ALL_SHARDS)
        .costs("O(N*G) for N bytes of all libraries and G groups")
}

#[rustfmt::skip]
const FUNCTION: &[Spec] = &[
    change("delete", 3, 0, "Removes a library."),
    function("dump", 2, NOSCRIPT, "All libraries as Redis writes them.").costs("O(N) for N bytes of all libraries"),
    change("flush", -2, 0, "Removes all libraries."),
    function("help", 2, LOADING | STALE, "Lists the subcommands."),
    function("kill", 2, NOSCRIPT | ALLOW_BUSY, "Finds nobody: functions end by themselves.")
        .tips(&["request_policy:all_shards", "response_policy:one_succeeded"]),
    function("list", -2, NOSCRIPT, "Describes libraries and their functions.").costs("O(N) for N functions")
        .tips(&["nondeterministic_output_order"]),
    change("load", -3, DENYOOM, "Adds a library, in all groups."),
    change("restore", -3, DENYOOM, "Adds the libraries that FUNCTION DUMP answered, here or on Redis."),
    function("stats", 2, NOSCRIPT | ALLOW_BUSY, "Counts libraries and functions.")
        .tips(&["nondeterministic_output", "request_policy:all_shards", "response_policy:special"]),
];

#[rustfmt::skip]
pub(super) const COMMANDS: &[Spec] = &[
    run(Name::Eval, "eval", 0).since("2.6.0", "Runs a script in Lua; nothing comes between.")
        .keys(&[USED.because("We cannot tell how the keys will be used so we assume the worst, RW and UPDATE")]),
    run(Name::EvalSha, "evalsha", 0).keys(&[USED]).since("2.6.0", "Runs a script that is known, by its SHA-1."),
    run(Name::EvalRo, "eval_ro", READONLY).since("7.0.0", "Runs a script that only reads.")
        .keys(&[READ.because("We cannot tell how the keys will be used so we assume the worst, RO and ACCESS")]),
    run(Name::EvalShaRo, "evalsha_ro", READONLY).keys(&[READ])
        .since("7.0.0", "Runs a script that is known and only reads."),
    run(Name::FCall, "fcall", 0).of_level(7).keys(&[USED]).since("7.0.0", "Calls a function; nothing comes between."),
    run(Name::FCallRo, "fcall_ro", READONLY).of_level(7).keys(&[READ]).since("7.0.0", "Calls a function that only reads."),
    function("function", -2, 0, "Libraries of functions.").of_level(7).of("scripting", 0).subcommands(FUNCTION)
        .costs("depends on the subcommand"),
    script("script", -2, 0).of("scripting", 0).subcommands(SCRIPT).since("2.6.0", "The scripts that are known.")
        .costs("depends on the subcommand"),
];
