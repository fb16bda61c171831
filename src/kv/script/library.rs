//! The text of a library of functions: its first line, and what it registers when it runs.

use super::offers::{BARE_REDIS, REDIS_OF_FUNCTIONS, is_variable};
use super::registry::{Registry, check_name};
use super::{FUNCTION_SOURCE, LIMITS, at_level, told};
use crate::effort::{Cost, Effort};
use crate::kv::eval::{SCRIPT_BYTES_MAX, grammar_of};
use crate::kv::functions::Library;
use crate::kv::reply::ReplyError;
use crate::lua::{Grammar, Host, Limits, Meter, Run, Script, Trouble, Value};
use crate::shard::LEVEL_NEWEST;
use bytes::Bytes;
use std::rc::Rc;

/// What a library may take to register its functions, which it does again before each call. Part of
/// the replicated state machine.
const LOAD_LIMITS: Limits =
    Limits { steps: LIMITS.steps / 20, effort: LIMITS.effort / 20, ..LIMITS };
/// The same for all libraries of one dump.
pub(in crate::kv) const RESTORE_STEPS_MAX: u64 = LIMITS.steps;
/// Steps of a [`check`], besides one for each byte: a port must not spend long on a short request.
const CHECK_STEPS: u64 = 10_000;

/// The name of a library, and its instructions.
pub(in crate::kv) fn compile(text: &[u8], grammar: Grammar) -> Result<(Bytes, Script), ReplyError> {
    if text.len() > SCRIPT_BYTES_MAX {
        return Err(ReplyError::err(format!("library is larger than {SCRIPT_BYTES_MAX} bytes")));
    }
    let text =
        text.strip_prefix(b"#!").ok_or_else(|| ReplyError::err("Missing library metadata"))?;
    let end = text.iter().position(|byte| *byte == b'\n');
    // The line end stays, and with it the numbers of lines.
    let (line, body) =
        text.split_at(end.ok_or_else(|| ReplyError::err("Invalid library metadata"))?);
    let name = name_of(&String::from_utf8_lossy(line)).map_err(ReplyError::err)?;
    let wrong =
        |wrong| ReplyError::err(format!("Error compiling function: {FUNCTION_SOURCE}:{wrong}"));
    Ok((name, Script::by(grammar, body).map_err(wrong)?))
}

/// Of `lua name=…`.
fn name_of(line: &str) -> Result<Bytes, String> {
    let (engine, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    let mut name = None;
    for word in rest.split_whitespace() {
        let given = word.split_once('=').filter(|(key, _)| key.eq_ignore_ascii_case("name"));
        let (_, value) = given.ok_or_else(|| format!("Invalid metadata value given: {word}"))?;
        if name.replace(value.trim_matches(['"', '\''])).is_some() {
            return Err("Invalid metadata value, name argument was given multiple times".into());
        }
    }
    let name = name.ok_or("Library name was not given")?.as_bytes();
    check_name(name)?;
    if !engine.eq_ignore_ascii_case("lua") {
        return Err(format!("Engine '{engine}' not found"));
    }
    Ok(Bytes::copy_from_slice(name))
}

/// Refuses a library that asks for more than [`BARE_REDIS`] while it loads; all other faults are left
/// to [`load`]. That one shows it all of Lua, and must go on so: logs and rows hold such libraries.
pub(in crate::kv) fn check(text: &[u8]) -> Result<(), ReplyError> {
    let Ok((_, script)) = compile(text, Grammar::Full) else { return Ok(()) };
    let mut loading = Loading { is_bare: true, level: LEVEL_NEWEST, ..Loading::default() };
    let limits = Limits { steps: CHECK_STEPS + text.len() as u64, ..LOAD_LIMITS };
    let run = Run { name: FUNCTION_SOURCE, lists: &[], seed: 0, limits };
    match script.run(&mut loading, &run, |result| result.err().map(|trouble| told(trouble, limits)))
    {
        Some((why, _)) if why.contains("nonexistent global variable") => Err(not_registered(&why)),
        _ => Ok(()),
    }
}

/// Runs a library to learn its functions, and the steps that this takes or its effort is worth.
pub(in crate::kv) fn load(
    text: &Bytes,
    script: &Script,
    level: u32,
    effort: &Effort,
) -> Result<(Library, u64), ReplyError> {
    let mut loading = Loading { level, ..Loading::default() };
    let limits = at_level(LOAD_LIMITS, level);
    let run = Run { name: FUNCTION_SOURCE, lists: &[], seed: 0, limits };
    let trouble = script.run(&mut loading, &run, |result| match result.err()? {
        Trouble::Excess(excess) => Some(format!("ERR FUNCTION LOAD timeout: {excess}")),
        trouble => Some(told(trouble, limits).0),
    });
    effort.spend(Cost::Units(loading.effort));
    effort.spend(Cost::Elements(text.len()));
    if let Some(trouble) = trouble {
        return Err(not_registered(&trouble));
    }
    let Loading { registry, meter, .. } = loading;
    if registry.functions.is_empty() {
        return Err(ReplyError::err("No functions registered"));
    }
    let functions = registry.functions.into_iter().map(|(name, (function, _))| (name, function));
    let steps = meter.map_or(0, |meter| {
        let effort = if limits.counts_toil { meter.effort_spent() } else { 0 };
        meter.steps_taken().max(effort / (LIMITS.effort / LIMITS.steps))
    });
    Ok((Library { text: text.clone(), functions: functions.collect() }, steps))
}

fn not_registered(why: &str) -> ReplyError {
    ReplyError::err(format!("Error registering functions: {why}"))
}

/// All that a library finds while it is loaded.
#[derive(Default)]
struct Loading {
    registry: Registry,
    /// Known once it has registered a function.
    meter: Option<Rc<Meter>>,
    /// For a [`check`].
    is_bare: bool,
    level: u32,
    /// Units that it has taken, once it is over.
    effort: u64,
}

impl Host for Loading {
    fn global(&mut self, name: &[u8]) -> Option<Value> {
        let redis = if self.is_bare { &BARE_REDIS } else { &REDIS_OF_FUNCTIONS };
        is_variable(name, self.level).then_some(Value::Library(redis))
    }

    fn grammar(&self) -> Grammar {
        grammar_of(self.level)
    }

    fn ended(&mut self, effort: u64) {
        self.effort = effort;
    }

    fn is_bare(&self) -> bool {
        self.is_bare
    }

    fn call(
        &mut self,
        meter: &Rc<Meter>,
        name: &str,
        arguments: Vec<Value>,
    ) -> Result<Vec<Value>, Trouble> {
        self.meter = Some(meter.clone());
        self.registry.answer(meter, name, &arguments)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_port_refuses_still_loads_from_a_log() {
        let text = Bytes::from("#!lua name=l\nredis.register_function('f', math.floor)");
        assert!(check(&text).is_err());
        assert!(
            load(
                &text,
                &compile(&text, Grammar::Full).unwrap().1,
                LEVEL_NEWEST,
                &Effort::default()
            )
            .is_ok()
        );
    }
}
