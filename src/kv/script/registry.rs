//! `redis.register_function`: what a library offers, gathered while its text runs.

use super::values::Maker;
use crate::kv::eval::FLAGS;
use crate::kv::functions::Function;
use crate::kv::reply::ReplyError;
use crate::lua::{Meter, Table, Trouble, Value};
use crate::shard::LEVEL_NEWEST;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::rc::Rc;

/// Steps for which a function is registered, besides one for each byte of its name.
const REGISTER_STEPS: u64 = 50;

/// See the module's first lines.
#[derive(Default)]
pub(super) struct Registry {
    /// With their callbacks, by their names in lower case.
    pub(super) functions: BTreeMap<Vec<u8>, (Function, Value)>,
}

impl Registry {
    /// Carries out a function of `redis`. No key is in reach meanwhile.
    pub(super) fn answer(
        &mut self,
        meter: &Rc<Meter>,
        name: &str,
        arguments: &[Value],
    ) -> Result<Vec<Value>, Trouble> {
        if name == "log" {
            return Ok(Vec::new());
        }
        if name != "register_function" {
            let text = format!("Script attempted to access nonexistent global variable '{name}'");
            return Err(text.into());
        }
        let offered = offered(arguments);
        let name_bytes = offered.as_ref().map_or(0, |(function, _)| function.name.len());
        meter.step(REGISTER_STEPS + name_bytes as u64)?;
        let Err(refusal) = offered.and_then(|(function, callback)| self.add(function, callback))
        else {
            return Ok(Vec::new());
        };
        Err(Trouble::Error(
            Maker { meter, is_resp3: false, level: LEVEL_NEWEST }
                .error(&ReplyError::err(refusal))?,
            None,
        ))
    }

    fn add(&mut self, function: Function, callback: Value) -> Result<(), &'static str> {
        check_name(&function.name)?;
        let name = function.name.to_ascii_lowercase();
        if self.functions.contains_key(&name) {
            return Err("Function already exists in the library");
        }
        self.functions.insert(name, (function, callback));
        Ok(())
    }
}

/// Of a library or a function; Redis has one text for both.
pub(super) fn check_name(name: &[u8]) -> Result<(), &'static str> {
    if name.is_empty() || !name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_') {
        return Err(
            "Library names can only contain letters, numbers, or underscores(_) and must be at \
                    least one character long",
        );
    }
    Ok(())
}

fn text(value: &Value) -> Option<Bytes> {
    if let Value::Text(text) = value { Some(text.bytes().clone()) } else { None }
}

fn callable(value: &Value) -> Option<Value> {
    matches!(value, Value::Function(_) | Value::Native(_)).then(|| value.clone())
}

fn offered(arguments: &[Value]) -> Result<(Function, Value), &'static str> {
    match arguments {
        [Value::Table(table)] => named(table),
        [_] => {
            Err("calling redis.register_function with a single argument is only applicable to Lua \
                    table (representing named arguments).")
        }
        [name, callback] => {
            let name =
                text(name).ok_or("first argument to redis.register_function must be a string")?;
            let callback = callable(callback)
                .ok_or("second argument to redis.register_function must be a function")?;
            Ok((Function { name, description: None, flags: Vec::new() }, callback))
        }
        _ => Err("wrong number of arguments to redis.register_function"),
    }
}

fn named(table: &Table) -> Result<(Function, Value), &'static str> {
    let (mut name, mut callback, mut description, mut flags) = (None, None, None, Vec::new());
    let mut key = Value::Nil;
    while let Ok(Some((next, value))) = table.next(&key) {
        let argument = text(&next)
            .ok_or("named argument key given to redis.register_function is not a string")?;
        match &argument[..] {
            b"function_name" => {
                name = Some(text(&value).ok_or(
                    "function_name argument given to redis.register_function must be a string",
                )?)
            }
            b"description" => {
                description = Some(text(&value).ok_or(
                    "description argument given to redis.register_function must be a string",
                )?)
            }
            b"callback" => {
                callback = Some(callable(&value).ok_or(
                    "callback argument given to redis.register_function must be a function",
                )?)
            }
            b"flags" => flags = flags_of(&value)?,
            _ => return Err("unknown argument given to redis.register_function"),
        }
        key = next;
    }
    let name = name.ok_or("redis.register_function must get a function name argument")?;
    let callback = callback.ok_or("redis.register_function must get a callback argument")?;
    Ok((Function { name, description, flags }, callback))
}

/// In the order in which Redis lists them.
fn flags_of(value: &Value) -> Result<Vec<String>, &'static str> {
    const GIVEN_MAX: u8 = 32;
    let Value::Table(table) = value else {
        return Err(
            "flags argument to redis.register_function must be a table representing function flags",
        );
    };
    let mut given = Vec::new();
    for at in 1..=GIVEN_MAX {
        let word = match table.get(&Value::Number(at.into())) {
            Value::Nil => {
                return Ok(FLAGS
                    .into_iter()
                    .filter(|flag| given.contains(flag))
                    .map(String::from)
                    .collect());
            }
            word => text(&word).unwrap_or_default(),
        };
        let known = FLAGS.into_iter().find(|flag| word.eq_ignore_ascii_case(flag.as_bytes()));
        given.push(known.ok_or("unknown flag given")?);
    }
    Err("too many flags given")
}
