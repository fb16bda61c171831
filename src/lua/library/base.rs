//! What Lua has outside of its libraries.

use super::arguments::{Answer, at, length, text};
use crate::effort::Cost;
use crate::lua::number;
use crate::lua::value::{Arguments, Machine, Native, Text, Trouble, Value};

/// Values that `unpack` gives at a time.
const UNPACKED_MAX: i64 = 200_000;

/// The function that walks through a table.
pub(in crate::lua) const NEXT: &str = "next";

/// What `_G` does with a name that it does not have.
pub(in crate::lua) static GLOBAL: Native = Native {
    name: "global",
    run: |machine, arguments| Ok(vec![machine.ask_global(&arguments.get(1))?]),
};

pub(in crate::lua) static NEXT_ELEMENT: Native = Native { name: "ipairs_next", run: next_element };
static NEXT_FIELD: Native = Native { name: NEXT, run: next };

pub(super) static FUNCTIONS: &[Native] = &[
    Native { name: "assert", run: assert },
    Native {
        name: "collectgarbage",
        run: |machine, arguments| {
            let is_count = arguments.has(0) && arguments.text(0)? == "count";
            Ok(vec![Value::Number(if is_count {
                machine.meter().held() as f64 / 1024.0
            } else {
                0.0
            })])
        },
    },
    Native { name: "error", run: error },
    Native {
        name: "gcinfo",
        run: |machine, _| Ok(vec![Value::Number((machine.meter().held() as f64 / 1024.0).floor())]),
    },
    Native { name: "getmetatable", run: getmetatable },
    Native {
        name: "ipairs",
        run: |machine, arguments| {
            let table = Value::Table(arguments.table(machine, 0)?);
            Ok(vec![Value::Native(&NEXT_ELEMENT), table, Value::Number(0.0)])
        },
    },
    Native { name: "load", run: load },
    Native {
        name: "loadstring",
        run: |machine, arguments| {
            let text = arguments.text(0)?;
            made(machine, &text)
        },
    },
    Native { name: NEXT, run: next },
    Native {
        name: "pairs",
        run: |machine, arguments| {
            Ok(vec![
                Value::Native(&NEXT_FIELD),
                Value::Table(arguments.table(machine, 0)?),
                Value::Nil,
            ])
        },
    },
    Native { name: "pcall", run: pcall },
    Native {
        name: "rawequal",
        run: |_, arguments| Ok(vec![Value::Bool(arguments.any(0)?.is_same(&arguments.any(1)?))]),
    },
    Native {
        name: "rawget",
        run: |machine, arguments| Ok(vec![arguments.table(machine, 0)?.get(&arguments.any(1)?)]),
    },
    Native {
        name: "rawset",
        run: |machine, arguments| {
            arguments.table(machine, 0)?.set(arguments.any(1)?, arguments.any(2)?)?;
            Ok(vec![arguments.get(0)])
        },
    },
    Native { name: "select", run: select },
    Native { name: "setmetatable", run: setmetatable },
    Native { name: "tonumber", run: tonumber },
    Native {
        name: "tostring",
        run: |machine, arguments| {
            let value = arguments.any(0)?;
            Ok(vec![shown(machine, &value)?])
        },
    },
    Native {
        name: "type",
        run: |machine, arguments| Ok(vec![text(machine, arguments.any(0)?.kind())?]),
    },
    Native { name: "unpack", run: unpack },
    Native { name: "xpcall", run: xpcall },
];

/// Time is the same on all replicas: it passes as the script takes steps.
pub(super) static OS: &[Native] = &[Native {
    name: "clock",
    run: |machine, _| Ok(vec![Value::Number(machine.meter().steps_taken() as f64 / 1e8)]),
}];

fn assert(_: &mut dyn Machine, arguments: Arguments) -> Answer {
    if arguments.any(0)?.is_true() {
        return Ok(arguments.list);
    }
    if !arguments.has(1) {
        return Err("assertion failed!".into());
    }
    Err(String::from_utf8_lossy(&arguments.text(1)?).into_owned().into())
}

fn error(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let level = arguments.integer_or(1, 1)?;
    let message = match arguments.get(0) {
        value @ (Value::Text(_) | Value::Number(_)) if level > 0 => {
            let position = machine.position(usize::try_from(level - 1).unwrap_or(usize::MAX));
            let mut message = position.unwrap_or_default().into_bytes();
            match value {
                Value::Text(text) => message.extend_from_slice(text.bytes()),
                Value::Number(number) => message.extend_from_slice(number::show(number).as_bytes()),
                _ => {}
            }
            text(machine, message)?
        }
        other => other,
    };
    Err(Trouble::Error(message, None))
}

fn getmetatable(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let meta = match arguments.any(0)? {
        Value::Table(table) => table.meta(),
        Value::Text(_) => Some(machine.text_meta()?),
        _ => None,
    };
    let Some(meta) = meta else { return Ok(vec![Value::Nil]) };
    let shown = meta.field("__metatable")?;
    Ok(vec![if matches!(shown, Value::Nil) { Value::Table(meta) } else { shown }])
}

fn setmetatable(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let table = arguments.table(machine, 0)?;
    let meta = match arguments.list.get(1) {
        Some(Value::Nil) => None,
        Some(Value::Table(meta)) => Some(meta.clone()),
        _ => return Err(arguments.bad(1, "nil or table expected")),
    };
    if let Some(meta) = table.meta()
        && !matches!(meta.field("__metatable")?, Value::Nil)
    {
        return Err("cannot change a protected metatable".into());
    }
    table.set_meta(meta)?;
    Ok(vec![Value::Table(table)])
}

fn next_element(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let next = Value::Number(arguments.number(1)? + 1.0);
    let value = arguments.table(machine, 0)?.get(&next);
    Ok(if matches!(value, Value::Nil) { vec![Value::Nil] } else { vec![next, value] })
}

fn next(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let found = arguments.table(machine, 0)?.next(&arguments.get(1))?;
    Ok(found.map_or_else(|| vec![Value::Nil], |(key, value)| vec![key, value]))
}

fn load(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let source = arguments.any(0)?;
    let mut whole = Vec::new();
    loop {
        let kept = machine.meter().keep(whole.len())?;
        let mut results = machine.call(&source, Vec::new())?.into_iter();
        drop(kept);
        match results.next() {
            Some(Value::Text(part)) if !part.bytes().is_empty() => {
                machine.meter().has_room(whole.len() + part.bytes().len())?;
                machine.meter().toil(Cost::Search(part.bytes().len()));
                whole.extend_from_slice(part.bytes());
            }
            None | Some(Value::Nil | Value::Text(_)) => return made(machine, &whole),
            Some(_) => return Err("reader function must return a string".into()),
        }
    }
}

/// A function of this text, or nothing and why.
fn made(machine: &mut dyn Machine, source: &[u8]) -> Answer {
    match machine.load(source) {
        Ok(function) => Ok(vec![function]),
        Err(Trouble::Text(why)) => Ok(vec![Value::Nil, text(machine, why)?]),
        Err(other) => Err(other),
    }
}

/// What a script gets of an error that it catches. As in Redis, of an error of a command its text.
fn caught(machine: &dyn Machine, trouble: Trouble) -> Result<Value, Trouble> {
    match trouble {
        Trouble::Error(Value::Table(table), _) => Ok(match table.field("err")? {
            message @ Value::Text(_) => message,
            _ => Value::Table(table),
        }),
        Trouble::Error(value, _) => Ok(value),
        Trouble::Text(message) => {
            machine.meter().toil(Cost::Scan(message.len()));
            text(machine, message)
        }
        excess @ Trouble::Excess(_) => Err(excess),
    }
}

fn pcall(machine: &mut dyn Machine, mut arguments: Arguments) -> Answer {
    let function = arguments.any(0)?;
    arguments.list.remove(0);
    match machine.call(&function, arguments.list) {
        Ok(mut results) => {
            results.insert(0, Value::Bool(true));
            Ok(results)
        }
        Err(trouble) => Ok(vec![Value::Bool(false), caught(machine, trouble)?]),
    }
}

fn xpcall(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let (function, handler) = (arguments.any(0)?, arguments.any(1)?);
    match machine.call(&function, Vec::new()) {
        Ok(mut results) => {
            results.insert(0, Value::Bool(true));
            Ok(results)
        }
        Err(trouble) => {
            let value = match trouble {
                // Redis unwraps the error of a command in `pcall` alone.
                Trouble::Error(value, _) if !machine.meter().has_quirks() => value,
                trouble => caught(machine, trouble)?,
            };
            let mut results = match machine.call(&handler, vec![value]) {
                results if !machine.meter().follows_lua() => results?,
                Ok(results) => vec![results.into_iter().next().unwrap_or_default()],
                Err(excess @ Trouble::Excess(_)) => return Err(excess),
                Err(_) => vec![text(machine, "error in error handling")?],
            };
            results.insert(0, Value::Bool(false));
            Ok(results)
        }
    }
}

fn select(_: &mut dyn Machine, mut arguments: Arguments) -> Answer {
    let count = i64::try_from(arguments.list.len() - usize::from(!arguments.list.is_empty()));
    let count = count.unwrap_or(i64::MAX);
    if let Some(Value::Text(text)) = arguments.list.first()
        && text.bytes() == "#"
    {
        return Ok(vec![Value::Number(count as f64)]);
    }
    let from = match arguments.integer(0)? {
        at @ 1.. => at,
        at if at < 0 && count + at >= 0 => count + at + 1,
        _ => return Err(arguments.bad(0, "index out of range")),
    };
    let from = usize::try_from(from).unwrap_or(usize::MAX).min(arguments.list.len());
    Ok(arguments.list.split_off(from))
}

fn tonumber(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    if let Value::Text(text) = arguments.get(0) {
        machine.meter().pass_by(text.bytes().len())?;
    }
    let base = arguments.integer_or(1, 10)?;
    if base == 10 {
        return Ok(vec![arguments.any(0)?.as_number().map_or(Value::Nil, Value::Number)]);
    }
    let Some(base) = u32::try_from(base).ok().filter(|base| (2..=36).contains(base)) else {
        return Err(arguments.bad(1, "base out of range"));
    };
    let text = arguments.text(0)?;
    machine.meter().toil(Cost::Scan(text.len()));
    let text = String::from_utf8_lossy(&text).trim().to_ascii_lowercase();
    // As `strtoul`: too much is the most, and what is negative wraps.
    let is_as_c = !machine.meter().has_quirks();
    let negative = text.strip_prefix('-').filter(|_| is_as_c);
    let digits = negative.unwrap_or(&text);
    let digits = digits.strip_prefix("0x").filter(|_| base == 16).unwrap_or(digits);
    let is_number = || !digits.is_empty() && digits.chars().all(|digit| digit.is_digit(base));
    let number = match u64::from_str_radix(digits, base) {
        Ok(number) => Some(if negative.is_some() { number.wrapping_neg() } else { number }),
        Err(_) => (is_as_c && is_number()).then_some(u64::MAX),
    };
    Ok(vec![number.map_or(Value::Nil, |number| Value::Number(number as f64))])
}

/// A value as `tostring` shows it.
pub(super) fn shown(machine: &mut dyn Machine, value: &Value) -> Result<Value, Trouble> {
    if let Value::Table(table) = value
        && let Some(meta) = table.meta()
    {
        let handler = meta.field("__tostring")?;
        if !matches!(handler, Value::Nil) {
            let shown = machine.call(&handler, vec![value.clone()])?;
            return Ok(shown.into_iter().next().unwrap_or_default());
        }
    }
    let shown = match value {
        Value::Text(_) => return Ok(value.clone()),
        Value::Nil => "nil".to_owned(),
        Value::Bool(yes) => yes.to_string(),
        Value::Number(number) => number::show_for(machine.meter(), *number),
        Value::Table(table) => format!("table: 0x{:014x}", table.name()),
        Value::Library(library) => format!("table: builtin: {}", library.name),
        Value::Function(function) => format!("function: 0x{:014x}", function.name),
        Value::Thread(thread) => format!("thread: 0x{:014x}", thread.name),
        Value::Native(native) => format!("function: builtin: {}", native.name),
        Value::Null | Value::Shared(_) => "userdata: (nil)".to_owned(),
    };
    Ok(Value::Text(Text::new(machine.meter(), shown)?))
}

fn unpack(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let table = arguments.table(machine, 0)?;
    let from = arguments.integer_or(1, 1)?;
    let to = arguments.integer_or(2, length(&table))?;
    if from > to {
        return Ok(Vec::new());
    }
    if to.checked_sub(from).is_none_or(|count| count >= UNPACKED_MAX) {
        return Err("too many results to unpack".into());
    }
    machine.meter().step((to - from).unsigned_abs())?;
    Ok((from..=to).map(|place| table.get(&at(place))).collect())
}
