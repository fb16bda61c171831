//! Runs a script: what it finds as `redis`, and how replies and values of Lua become each other.

mod host;
mod info;
pub(in crate::kv) mod library;
mod logging;
mod offers;
mod registry;
mod values;

use super::acl::Rights;
use super::answer::{Answer, DamagedRow, Fault};
use super::audience::Audience;
use super::calls::{Call, Logged};
use super::command::Command;
use super::eval::{Digest, Eval, Prepared};
use super::exceeded;
use super::reply::{Reply, ReplyError};
use crate::database;
use crate::effort::Cost;
use crate::lua::{Limits, Run, Trouble, Value, show_number};
use bytes::Bytes;
use host::Redis;
use values::Shown;

/// What a script may take. These numbers are part of the replicated state machine. So many steps take a fifth of a
/// second if they are plain ones, and so much effort about three seconds; a client waits ten for its answer. The
/// groups of an apply thread wait meanwhile. One that removes many keys gets more: see `host`.
const LIMITS: Limits = Limits {
    steps: 20_000_000,
    effort: 300_000_000,
    counts_toil: true,
    has_quirks: false,
    bounds_results: true,
    follows_lua: true,
    counts_whole_texts: false,
    has_coroutines: true,
    counts_registers: true,
    bytes: 64 * 1024 * 1024,
};
/// The first feature level at which effort has a limit.
const EFFORT_LEVEL: u32 = 11;
/// The first at which [toil](crate::lua::Meter::toil) counts.
const TOIL_LEVEL: u32 = 12;
/// The first without [quirks](Limits::has_quirks), and with a limit for the text of an error.
const MENDED_LEVEL: u32 = 14;
const ERROR_BYTES_MAX: usize = 64 * 1024;
/// The first that [bounds results](Limits::bounds_results), and counts what it takes to make a reply.
const RESULTS_LEVEL: u32 = 20;
/// The first that [follows Lua](Limits::follows_lua).
const FOLLOWING_LEVEL: u32 = 33;
/// The first that no longer [counts whole texts](Limits::counts_whole_texts).
const PARTS_LEVEL: u32 = 40;
/// The first that [has coroutines](Limits::has_coroutines), and [counts registers](Limits::counts_registers).
const COROUTINES_LEVEL: u32 = 42;

/// The first feature level with [`Reply::BigNumber`].
const BIG_NUMBERS_LEVEL: u32 = 8;

/// What errors call the text of a script, and that of a library.
const SCRIPT_SOURCE: &str = "user_script";
const FUNCTION_SOURCE: &str = "user_function";

/// Carries out what a script asks for.
pub(in crate::kv) trait Keeper {
    /// One command, within the group.
    fn carry(&mut self, command: &Command) -> Answer;
    /// Hears what became of a command as the script wrote it.
    fn note(&self, call: &Call<'_>);
    /// Hears of a line for the log, which is made only if there is room for it.
    fn log(&self, line: &dyn Fn() -> Logged);
    /// Steps that commands have cost since this was asked last, besides words and replies.
    fn work(&mut self) -> u64;
    /// The same in units of [`crate::effort`].
    fn effort(&mut self) -> u64;
    /// Hears what all of the script has taken, and whether it was ended for going beyond its limits.
    fn ended(&self, effort: Cost, ran_away: bool);
    /// The script has failed at a limit that Redis does not have: whether nothing of it stays.
    fn take_back(&mut self, has_written: bool) -> bool;
    /// How many keys the group has.
    fn keys(&self) -> u64;
    /// Stands for the data of this cluster, in every group.
    fn run_id(&self) -> Digest;
    /// The time for this script, in Unix microseconds. It is asked for once.
    fn micros(&mut self) -> Result<u64, DamagedRow>;
    /// Bytes that the script's reply may have.
    fn room(&self) -> usize;

    /// The feature level by which this is carried out.
    fn level(&self) -> u32;
    /// Whether there is room for more data.
    fn may_grow(&self) -> bool;
}

/// Runs a script to its end.
pub(in crate::kv) fn run(
    prepared: &Prepared,
    eval: &Eval,
    rights: Option<&Rights>,
    audience: Option<&Audience>,
    keeper: &mut dyn Keeper,
) -> Answer {
    let room = keeper.room();
    // Only an entry tells what the node that asked can read.
    let has_big_numbers = !eval.is_read_only && keeper.level() >= BIG_NUMBERS_LEVEL;
    let limits = at_level(LIMITS, keeper.level());
    let mut redis = Redis::new(keeper, prepared, eval, rights, audience);
    let is_function = prepared.function.is_some();
    let keys: Vec<_> = eval.keys.iter().map(database::shown).collect();
    let run = Run {
        name: if is_function { FUNCTION_SOURCE } else { SCRIPT_SOURCE },
        lists: &[("KEYS", &keys), ("ARGV", &eval.arguments)],
        seed: eval.random,
        limits,
    };
    let speaks_resp3 = redis.speaks_resp3.clone();
    let (mut ran_away, mut is_unshown, mut shown_parts) = (false, false, 0);
    let answer = prepared.script.run(&mut redis, &run, |result| match result {
        Ok(value) => {
            let (is_resp3, tells_excess) = (speaks_resp3.get(), limits.counts_toil);
            let counts_mended = !limits.has_quirks;
            let counts_depth = limits.bounds_results;
            let mut shown = Shown {
                is_resp3,
                has_big_numbers,
                tells_excess,
                counts_mended,
                room,
                counts_depth,
                parts: 0,
            };
            let reply = shown.of(value);
            is_unshown = reply.is_err();
            shown_parts = if limits.bounds_results { shown.parts } else { 0 };
            reply
        }
        Err(trouble) => {
            ran_away = matches!(trouble, Trouble::Excess(_));
            Err(ended(&name_of(prepared.function.as_ref(), eval), &run, trouble))
        }
    });
    let Redis { damage, mut news, effort, has_written, limit, .. } = redis;
    if let Some(row) = damage {
        return Err(Fault::Damaged(row));
    }
    keeper.ended(Cost::Units(effort), ran_away);
    keeper.ended(Cost::Elements(shown_parts), false);
    let mut reply = answer.unwrap_or_else(Reply::from);
    // A script may catch such an error, and raise it again within words of its own.
    if let Reply::Error(error) = &mut reply
        && (ran_away || is_unshown || limit.is_some_and(|limit| error.text.contains(&limit)))
        && keeper.take_back(has_written)
    {
        error.text = error.text.replace(exceeded::STAYS, "It has changed nothing");
        news.clear();
    }
    Ok(if news.is_empty() { reply } else { Reply::Published(news, Box::new(reply)) })
}

/// What errors and the log call it.
fn name_of(function: Option<&Bytes>, eval: &Eval) -> String {
    function.map_or_else(|| eval.name.to_string(), |name| name.escape_ascii().to_string())
}

/// These limits as the entries of a feature level have them.
fn at_level(limits: Limits, level: u32) -> Limits {
    let effort = if level >= EFFORT_LEVEL { limits.effort } else { u64::MAX };
    Limits {
        effort,
        counts_toil: level >= TOIL_LEVEL,
        has_quirks: level < MENDED_LEVEL,
        bounds_results: level >= RESULTS_LEVEL,
        follows_lua: level >= FOLLOWING_LEVEL,
        counts_whole_texts: level < PARTS_LEVEL,
        has_coroutines: level >= COROUTINES_LEVEL,
        counts_registers: level >= COROUTINES_LEVEL,
        ..limits
    }
}

/// The text of an error, and its line.
fn told(trouble: Trouble, limits: Limits) -> (String, Option<u32>) {
    let most = if limits.has_quirks { usize::MAX } else { ERROR_BYTES_MAX };
    let cut = |text: &[u8]| String::from_utf8_lossy(&text[..text.len().min(most)]).into_owned();
    match trouble {
        Trouble::Error(Value::Table(table), line) => {
            let error = match table.field("err") {
                Ok(Value::Text(text)) => cut(text.bytes()),
                _ => "ERR unknown error".to_owned(),
            };
            (error, line)
        }
        Trouble::Error(Value::Text(text), line) => (format!("ERR {}", cut(text.bytes())), line),
        Trouble::Error(Value::Number(number), line) if limits.follows_lua => {
            (format!("ERR {}", show_number(number)), line)
        }
        Trouble::Error(Value::Bool(yes), line) if limits.follows_lua => {
            (format!("ERR {yes}"), line)
        }
        Trouble::Error(value, line) => (format!("ERR {}", value.kind()), line),
        Trouble::Text(text) => (format!("ERR {}", cut(text.as_bytes())), None),
        Trouble::Excess(excess) => {
            let text = format!(
                "ERR {}: {excess}. {}. Let it do less at a time",
                exceeded::SCRIPT,
                exceeded::STAYS
            );
            (text, None)
        }
    }
}

/// What the client is told of a script that failed.
fn ended(name: &str, run: &Run<'_>, trouble: Trouble) -> ReplyError {
    let (text, line) = told(trouble, run.limits);
    let at = line.map_or_else(String::new, |line| format!(", on @{}:{line}", run.name));
    let whole = format!("{text} script: {name}{at}.");
    match whole.split_once(' ') {
        Some((code, text)) => ReplyError::new(code, text),
        None => ReplyError::err(whole),
    }
}

impl From<DamagedRow> for Trouble {
    /// Nothing that a script does about it counts.
    fn from(_: DamagedRow) -> Self {
        Self::Excess(crate::lua::Excess::Host)
    }
}
