//! What a script may set of `cjson`.

use crate::lua::library::arguments::{Answer, text};
use crate::lua::value::{Arguments, Machine, Trouble, Value};

/// What a setting is at first. Redis keeps what a script sets for all others; here it ends with the script.
fn first(name: &str) -> i64 {
    match name {
        "decode_max_depth" | "encode_max_depth" => 1000,
        "encode_number_precision" => 14,
        "decode_invalid_numbers" | "encode_keep_buffer" => 1,
        "sparse_ratio" => 2,
        "sparse_safe" => 10,
        _ => 0,
    }
}

/// Whatever a script says: who reads or writes such data goes as deep.
const DEPTH_MAX: i64 = 1_000;

pub(super) fn get(machine: &mut dyn Machine, name: &'static str) -> i64 {
    let value = machine.settings().get(name).copied().unwrap_or_else(|| first(name));
    if name.ends_with("_depth") { value.min(DEPTH_MAX) } else { value }
}

pub(super) fn setting(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    if arguments.has(0) {
        let most =
            if arguments.name == "encode_number_precision" { 14 } else { i64::from(i32::MAX) };
        let value = arguments.integer(0)?;
        if !(1..=most).contains(&value) {
            return Err(arguments.bad(0, &format!("expected integer between 1 and {most}")));
        }
        machine.settings().insert(arguments.name, value);
    }
    Ok(vec![Value::Number(get(machine, arguments.name) as f64)])
}

fn switched(arguments: &Arguments, at: usize) -> Result<i64, Trouble> {
    match arguments.get(at) {
        Value::Bool(yes) => Ok(i64::from(yes)),
        Value::Text(text) => match text.bytes().as_ref() {
            b"off" => Ok(0),
            b"on" => Ok(1),
            b"null" => Ok(2),
            _ => Err(arguments.bad(at, "invalid option")),
        },
        _ => Err(arguments.bad(at, "boolean expected")),
    }
}

pub(super) fn switch(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    if arguments.has(0) {
        let value = switched(&arguments, 0)?;
        machine.settings().insert(arguments.name, value);
    }
    Ok(vec![match get(machine, arguments.name) {
        2 => text(machine, "null")?,
        value => Value::Bool(value == 1),
    }])
}

pub(super) fn sparse(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    if arguments.has(0) {
        let value = switched(&arguments, 0)?;
        machine.settings().insert("sparse_convert", value);
    }
    for (at, name) in [(1, "sparse_ratio"), (2, "sparse_safe")] {
        if arguments.has(at) {
            let value = arguments.integer(at)?;
            machine.settings().insert(name, value.max(0));
        }
    }
    let convert = get(machine, "sparse_convert") == 1;
    let (ratio, safe) = (get(machine, "sparse_ratio"), get(machine, "sparse_safe"));
    Ok(vec![Value::Bool(convert), Value::Number(ratio as f64), Value::Number(safe as f64)])
}
