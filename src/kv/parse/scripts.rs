//! EVAL, FCALL and their kin, SCRIPT and FUNCTION.

use super::arguments::{Answer, declared, integer, is, shown};
use super::parsed::{Parsed, Resolved};
use super::parts::fitting;
use crate::kv::eval::check_size;
use crate::kv::functions::{FunctionCommand, Policy};
use crate::kv::script::library;
use crate::kv::spec::{Name, help};
use crate::kv::{Command, Digest, Eval, Reply, ReplyError, ScriptCommand};
use bytes::Bytes;

/// What no script is called, so that nobody knows it.
const NOBODY: Digest = Digest([0; 20]);

pub(super) fn parse(found: Resolved, arguments: &[Bytes]) -> Answer<Parsed> {
    let is_call = matches!(found.command.id, Name::FCall | Name::FCallRo);
    let is_by_name = is_call || matches!(found.command.id, Name::EvalSha | Name::EvalShaRo);
    let is_read_only = matches!(found.command.id, Name::EvalRo | Name::EvalShaRo | Name::FCallRo);
    let (script, count, words) = match (found.command.id, arguments) {
        (Name::Script, _) => return script(found, arguments),
        (Name::Function, [_, _, rest @ ..]) => return function(found, rest),
        (_, [_, script, count, words @ ..]) => (script, count, words),
        _ => return Err(ReplyError::arity(&found.full_name())),
    };
    let count = match integer(count) {
        Err(_) if is_call => return Err(ReplyError::err("Bad number of keys provided")),
        count => count?,
    };
    let count =
        usize::try_from(count).map_err(|_| ReplyError::err("Number of keys can't be negative"))?;
    let Some((names, words)) = words.split_at_checked(count) else {
        return Err(ReplyError::err("Number of keys can't be greater than number of args"));
    };
    let eval = Eval {
        name: if is_by_name { Digest::parse(script).unwrap_or(NOBODY) } else { Digest::of(script) },
        text: (!is_by_name).then(|| script.clone()),
        keys: names.iter().map(declared).collect::<Answer<_>>()?,
        arguments: words.to_vec(),
        is_read_only,
        random: 0,
        database: 0,
    };
    let eval = Box::new(eval);
    let command = if is_call {
        Command::Call { function: script.clone(), eval }
    } else {
        Command::Eval(eval)
    };
    fitting(command).map(Parsed::Data)
}

fn script(found: Resolved, arguments: &[Bytes]) -> Answer<Parsed> {
    let name = found.subcommand.map_or("", |subcommand| subcommand.name);
    let command = match (name, &arguments[arguments.len().min(2)..]) {
        // Only a group that does not know the text reads it: some clients load it with every request.
        ("load", [text]) => check_size(text).map(|()| ScriptCommand::Load(text.clone()))?,
        ("exists", names) => {
            let names = names.iter().map(|name| Digest::parse(name).unwrap_or(NOBODY));
            ScriptCommand::Exists(names.collect())
        }
        ("flush", []) => ScriptCommand::Flush,
        ("flush", [when]) if is(when, "ASYNC") || is(when, "SYNC") => ScriptCommand::Flush,
        ("flush", _) => {
            return Err(ReplyError::err("SCRIPT FLUSH only support SYNC|ASYNC option"));
        }
        ("kill", _) => return Err(not_busy()),
        ("debug", [mode]) if is(mode, "NO") => return Ok(Parsed::Answer(Reply::Ok)),
        ("debug", _) => return Err(ReplyError::err("there is no debugger for scripts")),
        _ => return Ok(Parsed::Answer(help(found.command))),
    };
    Ok(Parsed::Script(command))
}

/// None runs for so long that anybody could ask for its end.
fn not_busy() -> ReplyError {
    ReplyError::new("NOTBUSY", "No scripts in execution right now.")
}

fn function(found: Resolved, words: &[Bytes]) -> Answer<Parsed> {
    let command = match (found.spec().name, words) {
        ("load", [options @ .., text]) => {
            if let Some(other) = options.iter().find(|option| !is(option, "REPLACE")) {
                return Err(ReplyError::err(format!("Unknown option given: {}", shown(other))));
            }
            library::check(text)?;
            let policy = if options.is_empty() { Policy::Append } else { Policy::Replace };
            FunctionCommand::Load(text.clone(), policy)
        }
        ("restore", [payload]) => FunctionCommand::Restore(payload.clone(), Policy::Append),
        ("restore", [payload, how]) => FunctionCommand::Restore(payload.clone(), policy(how)?),
        ("delete", [name]) => FunctionCommand::Delete(name.clone()),
        ("flush", [when]) if !is(when, "ASYNC") && !is(when, "SYNC") => {
            return Err(ReplyError::err("FUNCTION FLUSH only supports SYNC|ASYNC option"));
        }
        ("flush", [] | [_]) => FunctionCommand::Flush,
        ("list", options) => list(options)?,
        ("dump", _) => FunctionCommand::Dump,
        ("stats", _) => FunctionCommand::Stats,
        ("kill", _) => return Err(not_busy()),
        ("help", _) => return Ok(Parsed::Answer(help(found.command))),
        (name, _) => {
            return Err(ReplyError::err(format!(
                "unknown subcommand or wrong number of arguments for '{name}'. Try FUNCTION HELP."
            )));
        }
    };
    Ok(Parsed::Script(ScriptCommand::Function(Box::new(command))))
}

fn policy(word: &Bytes) -> Answer<Policy> {
    match word {
        word if is(word, "APPEND") => Ok(Policy::Append),
        word if is(word, "REPLACE") => Ok(Policy::Replace),
        word if is(word, "FLUSH") => Ok(Policy::Flush),
        _ => Err(ReplyError::err(
            "Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.",
        )),
    }
}

fn list(options: &[Bytes]) -> Answer<FunctionCommand> {
    let (mut pattern, mut with_code, mut options) = (None, false, options.iter());
    while let Some(option) = options.next() {
        if is(option, "WITHCODE") && !with_code {
            with_code = true;
        } else if is(option, "LIBRARYNAME") && pattern.is_none() {
            let missing = || ReplyError::err("library name argument was not given");
            pattern = Some(options.next().ok_or_else(missing)?.clone());
        } else {
            return Err(ReplyError::err(format!("Unknown argument {}", shown(option))));
        }
    }
    Ok(FunctionCommand::List { pattern, with_code })
}
