//! What scripts do with patterns: `find`, `match`, `gmatch` and `gsub`.

use super::arguments::{Answer, place, text as text_value};
use super::matcher::Matcher;
use crate::effort::Cost;
use crate::lua::meter::Meter;
use crate::lua::number;
use crate::lua::value::{Arguments, Function, Machine, Native, Table, Text, Trouble, Value};
use bytes::Bytes;

/// `find`
pub(super) fn searched(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let (text, pattern) = (arguments.text(0)?, arguments.text(1)?);
    let Some(from) = start(machine.meter(), &arguments, text.len())? else {
        return Ok(vec![Value::Nil]);
    };
    machine.meter().walk(pattern.len())?;
    machine.meter().toil(Cost::Pairs(pattern.len()));
    let is_plain =
        arguments.get(3).is_true() || !pattern.iter().any(|byte| b"^$*+?.([%-".contains(byte));
    if is_plain {
        let found = plain(machine.meter(), &text, &pattern, from)?;
        return Ok(found.map_or_else(|| vec![Value::Nil], |at| ends(at, at + pattern.len())));
    }
    let mut matcher = Matcher::new(machine.meter(), &text, &pattern);
    let Some(whole) = matcher.search(from, pattern.first() == Some(&b'^'))? else {
        return Ok(vec![Value::Nil]);
    };
    let mut results = ends(whole.0, whole.1);
    if matcher.has_captures() {
        results.extend(matcher.found(machine, whole)?);
    }
    Ok(results)
}

fn ends(from: usize, to: usize) -> Vec<Value> {
    vec![Value::Number((from + 1) as f64), Value::Number(to as f64)]
}

/// Where to begin: at the end, if that is behind the text. With quirks nowhere then.
fn start(meter: &Meter, arguments: &Arguments, length: usize) -> Result<Option<usize>, Trouble> {
    let from = arguments.integer_or(2, 1)?;
    let behind = i64::try_from(length + 1).unwrap_or(i64::MAX);
    Ok((from <= behind || !meter.has_quirks()).then(|| place(from, length).max(1) - 1))
}

fn plain(meter: &Meter, text: &[u8], wanted: &[u8], from: usize) -> Result<Option<usize>, Trouble> {
    let Some(first) = wanted.first() else { return Ok(Some(from)) };
    let Some(last) = text.len().checked_sub(wanted.len()) else { return Ok(None) };
    let mut at = from;
    while at <= last {
        let Some(found) = text[at..=last].iter().position(|byte| byte == first) else { break };
        meter.walk(found)?;
        at += found;
        meter.step(1)?;
        meter.walk(wanted.len())?;
        if text[at..].starts_with(wanted) {
            return Ok(Some(at));
        }
        at += 1;
    }
    meter.walk(text.len() - from)?;
    Ok(None)
}

/// `match`
pub(super) fn matched(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let (text, pattern) = (arguments.text(0)?, arguments.text(1)?);
    let Some(from) = start(machine.meter(), &arguments, text.len())? else {
        return Ok(vec![Value::Nil]);
    };
    let mut matcher = Matcher::new(machine.meter(), &text, &pattern);
    match matcher.search(from, pattern.first() == Some(&b'^'))? {
        Some(whole) => matcher.found(machine, whole),
        None => Ok(vec![Value::Nil]),
    }
}

static NEXT_MATCH: Native = Native { name: "gmatch_next", run: next_match };

/// `gmatch`
pub(super) fn gmatch(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let state = Table::new(machine.meter())?;
    for at in 0..2 {
        let part = match arguments.get(at) {
            Value::Text(text) if !machine.meter().counts_whole_texts() => text,
            _ => Text::new(machine.meter(), arguments.text(at)?)?,
        };
        state.push(at, Value::Text(part))?;
    }
    state.push(2, Value::Number(0.0))?;
    Ok(vec![Function::native(machine.meter(), &NEXT_MATCH, Value::Table(state))?])
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it was a place")]
fn next_match(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let Value::Table(state) = &arguments.own else { return Ok(vec![Value::Nil]) };
    let part = |at: f64| state.get(&Value::Number(at));
    let (Value::Text(text), Value::Text(pattern), Value::Number(from)) =
        (part(1.0), part(2.0), part(3.0))
    else {
        return Ok(vec![Value::Nil]);
    };
    let from = from as usize;
    if from > text.bytes().len() {
        return Ok(vec![Value::Nil]);
    }
    let mut matcher = Matcher::new(machine.meter(), text.bytes(), pattern.bytes());
    let Some(whole) = matcher.search(from, false)? else { return Ok(vec![Value::Nil]) };
    // What is empty must not be found for ever.
    let next = if whole.0 == whole.1 { whole.1 + 1 } else { whole.1 };
    state.set(Value::Number(3.0), Value::Number(next as f64))?;
    matcher.found(machine, whole)
}

/// `gsub`
pub(super) fn gsub(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let (text, pattern, by) = (arguments.text(0)?, arguments.text(1)?, arguments.get(2));
    if !matches!(
        by,
        Value::Text(_) | Value::Number(_) | Value::Table(_) | Value::Function(_) | Value::Native(_)
    ) {
        return Err(arguments.bad(2, "string/function/table expected"));
    }
    let most = if arguments.has(3) { arguments.integer(3)? } else { i64::MAX };
    let is_bound = pattern.first() == Some(&b'^');
    let meter = machine.meter().clone();
    let mut matcher = Matcher::new(&meter, &text, &pattern);
    let (mut result, mut at, mut count) = (Vec::new(), 0, 0);
    while count < most {
        let end = matcher.at(at, is_bound)?;
        if let Some(end) = end {
            count += 1;
            replace(machine, &matcher, (at, end), &by, &mut result)?;
            meter.has_room(result.len())?;
        }
        match end {
            Some(end) if end > at => at = end,
            _ if at < text.len() => {
                result.push(text[at]);
                at += 1;
            }
            _ => break,
        }
        if is_bound {
            break;
        }
    }
    result.extend_from_slice(text.get(at..).unwrap_or_default());
    meter.walk(result.len())?;
    Ok(vec![text_value(machine, result)?, Value::Number(count as f64)])
}

fn replace(
    machine: &mut dyn Machine,
    matcher: &Matcher<'_>,
    whole: (usize, usize),
    by: &Value,
    result: &mut Vec<u8>,
) -> Result<(), Trouble> {
    let value = match by {
        Value::Table(_) => {
            let key = matcher.capture(machine, 0, whole)?;
            let _kept = machine.meter().keep(result.len())?;
            machine.index(by, &key)?
        }
        Value::Function(_) | Value::Native(_) => {
            let captures = matcher.found(machine, whole)?;
            let _kept = machine.meter().keep(result.len())?;
            machine.call(by, captures)?.into_iter().next().unwrap_or_default()
        }
        Value::Text(text) => return written(machine, matcher, whole, text.bytes(), result),
        other => other.clone(),
    };
    match value {
        Value::Text(text) => append(matcher.meter, result, text.bytes())?,
        Value::Number(number) => {
            result.extend_from_slice(number::show_for(matcher.meter, number).as_bytes())
        }
        Value::Nil | Value::Bool(false) => {
            append(matcher.meter, result, &matcher.text[whole.0..whole.1])?;
        }
        other => return Err(format!("invalid replacement value (a {})", other.kind()).into()),
    }
    Ok(())
}

/// A replacement in which `%1` stands for a capture.
fn written(
    machine: &mut dyn Machine,
    matcher: &Matcher<'_>,
    whole: (usize, usize),
    by: &Bytes,
    result: &mut Vec<u8>,
) -> Result<(), Trouble> {
    matcher.meter.walk(by.len())?;
    let mut bytes = by.iter();
    while let Some(byte) = bytes.next() {
        if *byte != b'%' {
            result.push(*byte);
            continue;
        }
        matcher.meter.toil(Cost::Elements(1));
        match bytes.next() {
            Some(b'0') => append(matcher.meter, result, &matcher.text[whole.0..whole.1])?,
            Some(digit @ b'1'..=b'9') => {
                match matcher.capture(machine, usize::from(digit - b'1'), whole)? {
                    Value::Text(text) => append(matcher.meter, result, text.bytes())?,
                    Value::Number(number) => {
                        result.extend_from_slice(number::show(number).as_bytes());
                    }
                    _ => {}
                }
            }
            Some(byte) => result.push(*byte),
            // Lua 5.1 takes the zero that ends a string in C (`add_s` in lstrlib.c).
            None if matcher.meter.follows_lua() => result.push(0),
            None => return Err("invalid use of '%' in replacement string".into()),
        }
    }
    Ok(())
}

/// Appends to a text in the making, if there is room for it.
fn append(meter: &Meter, result: &mut Vec<u8>, text: &[u8]) -> Result<(), Trouble> {
    meter.has_room(result.len() + text.len())?;
    meter.walk(text.len())?;
    result.extend_from_slice(text);
    Ok(())
}
