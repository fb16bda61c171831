//! Lua's patterns: `find`, `match`, `gmatch` and `gsub`.
//!
//! A pattern may try for longer than anybody waits, and may lead deep into itself: each try is a step of the
//! script, and the depth is bounded.

use super::arguments::{Answer, place, text as text_value};
use crate::effort::Cost;
use crate::lua::meter::{Excess, Meter};
use crate::lua::number;
use crate::lua::value::{Arguments, Function, Machine, Native, Table, Text, Trouble, Value};
use bytes::Bytes;
use std::rc::Rc;

/// As in Lua.
const CAPTURES_MAX: usize = 32;
const DEPTH_MAX: usize = 200;

#[derive(Clone, Copy)]
enum Length {
    Open,
    Position,
    Bytes(usize),
}

struct Matcher<'a> {
    meter: &'a Rc<Meter>,
    text: &'a [u8],
    pattern: &'a [u8],
    captures: Vec<(usize, Length)>,
    depth: usize,
}

impl<'a> Matcher<'a> {
    fn new(meter: &'a Rc<Meter>, text: &'a [u8], pattern: &'a [u8]) -> Self {
        Self { meter, text, pattern, captures: Vec::new(), depth: 0 }
    }

    /// The first place from this one on that fits, if only from here on then this one alone.
    fn search(&mut self, from: usize, is_bound: bool) -> Result<Option<(usize, usize)>, Trouble> {
        let from_pattern = usize::from(is_bound);
        for start in from..=self.text.len() {
            self.captures.clear();
            if let Some(end) = self.run(start, from_pattern)? {
                return Ok(Some((start, end)));
            }
            if is_bound {
                break;
            }
        }
        Ok(None)
    }

    /// Where what fits the pattern from `at` on ends, if it begins here.
    fn run(&mut self, from: usize, at: usize) -> Result<Option<usize>, Trouble> {
        if self.depth >= DEPTH_MAX {
            return Err("pattern too complex".into());
        }
        self.depth += 1;
        let end = self.follow(from, at);
        self.depth -= 1;
        end
    }

    fn follow(&mut self, mut from: usize, mut at: usize) -> Result<Option<usize>, Trouble> {
        loop {
            self.meter.step(1)?;
            let rest = &self.pattern[at..];
            match rest {
                [] => return Ok(Some(from)),
                [b'$'] => return Ok((from == self.text.len()).then_some(from)),
                [b'(', b')', ..] => return self.open(from, at + 2, Length::Position),
                [b'(', ..] => return self.open(from, at + 1, Length::Open),
                [b')', ..] => return self.close(from, at + 1),
                [b'%', b'b', behind @ ..] => {
                    let [open, close, ..] = behind else {
                        return Err("unbalanced pattern".into());
                    };
                    let Some(end) = self.balanced(from, *open, *close)? else { return Ok(None) };
                    (from, at) = (end, at + 4);
                    continue;
                }
                [b'%', b'f', ..] => {
                    if rest.get(2) != Some(&b'[') {
                        return Err("missing '[' after '%f' in pattern".into());
                    }
                    let end = self.class_end(at + 2)?;
                    let before = from.checked_sub(1).map_or(0, |before| self.text[before]);
                    let here = self.text.get(from).copied().unwrap_or(0);
                    if self.fits(before, at + 2, end)? || !self.fits(here, at + 2, end)? {
                        return Ok(None);
                    }
                    at = end;
                    continue;
                }
                [b'%', digit @ b'0'..=b'9', ..] => {
                    let Some(end) = self.again(from, *digit)? else { return Ok(None) };
                    (from, at) = (end, at + 2);
                    continue;
                }
                _ => {}
            }
            let end = self.class_end(at)?;
            let fits = self.fits_at(from, at, end)?;
            match self.pattern.get(end) {
                Some(b'?') => {
                    if fits && let Some(found) = self.run(from + 1, end + 1)? {
                        return Ok(Some(found));
                    }
                    at = end + 1;
                }
                Some(b'*') => return self.longest(from, at, end),
                Some(b'+') => return if fits { self.longest(from + 1, at, end) } else { Ok(None) },
                Some(b'-') => return self.shortest(from, at, end),
                _ if !fits => return Ok(None),
                _ => (from, at) = (from + 1, end),
            }
        }
    }

    fn longest(&mut self, from: usize, at: usize, end: usize) -> Result<Option<usize>, Trouble> {
        let mut count = 0;
        while self.fits_at(from + count, at, end)? {
            count += 1;
        }
        self.meter.step(count as u64)?;
        for count in (0..=count).rev() {
            if let Some(found) = self.run(from + count, end + 1)? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    fn shortest(
        &mut self,
        mut from: usize,
        at: usize,
        end: usize,
    ) -> Result<Option<usize>, Trouble> {
        loop {
            if let Some(found) = self.run(from, end + 1)? {
                return Ok(Some(found));
            }
            if !self.fits_at(from, at, end)? {
                return Ok(None);
            }
            from += 1;
        }
    }

    fn open(&mut self, from: usize, at: usize, length: Length) -> Result<Option<usize>, Trouble> {
        if self.captures.len() >= CAPTURES_MAX {
            return Err("too many captures".into());
        }
        let count = self.captures.len();
        self.captures.push((from, length));
        let found = self.run(from, at)?;
        if found.is_none() {
            self.captures.truncate(count);
        }
        Ok(found)
    }

    fn close(&mut self, from: usize, at: usize) -> Result<Option<usize>, Trouble> {
        let open = self.captures.iter().rposition(|(_, length)| matches!(length, Length::Open));
        let Some(open) = open else { return Err("invalid pattern capture".into()) };
        self.captures[open].1 = Length::Bytes(from - self.captures[open].0);
        let found = self.run(from, at)?;
        if found.is_none() {
            self.captures[open].1 = Length::Open;
        }
        Ok(found)
    }

    fn balanced(&self, from: usize, open: u8, close: u8) -> Result<Option<usize>, Trouble> {
        if self.text.get(from) != Some(&open) {
            return Ok(None);
        }
        let mut depth = 1;
        for (at, byte) in self.text.iter().enumerate().skip(from + 1) {
            if *byte == close {
                depth -= 1;
                if depth == 0 {
                    self.meter.step((at - from) as u64)?;
                    return Ok(Some(at + 1));
                }
            } else if *byte == open {
                depth += 1;
            }
        }
        self.meter.step((self.text.len() - from) as u64)?;
        Ok(None)
    }

    /// What was captured before, once more.
    fn again(&self, from: usize, digit: u8) -> Result<Option<usize>, Trouble> {
        let number = usize::from(digit).checked_sub(usize::from(b'1'));
        let Some((start, Length::Bytes(length))) = number.and_then(|at| self.captures.get(at))
        else {
            return Err("invalid capture index".into());
        };
        self.meter.walk(*length)?;
        let captured = &self.text[*start..start + length];
        Ok(self.text[from..].starts_with(captured).then_some(from + length))
    }

    /// Behind the class of characters that begins here.
    fn class_end(&self, at: usize) -> Result<usize, Trouble> {
        match &self.pattern[at..] {
            [b'%'] => Err("malformed pattern (ends with '%')".into()),
            [b'%', ..] => Ok(at + 2),
            [b'[', ..] => {
                let mut end = at + 1;
                if self.pattern.get(end) == Some(&b'^') {
                    end += 1;
                }
                // A bracket at the start stands for itself.
                loop {
                    match self.pattern.get(end) {
                        None => {
                            self.meter.toil(Cost::Pairs(end - at));
                            return Err("malformed pattern (missing ']')".into());
                        }
                        Some(b'%') => end += 2,
                        Some(_) => end += 1,
                    }
                    if self.pattern.get(end) == Some(&b']') {
                        self.meter.toil(Cost::Pairs(end - at));
                        return Ok(end + 1);
                    }
                }
            }
            _ => Ok(at + 1),
        }
    }

    /// Whether the text has a byte here, and that is of the class which stands there in the pattern.
    fn fits_at(&self, here: usize, at: usize, end: usize) -> Result<bool, Excess> {
        self.text.get(here).map_or(Ok(false), |byte| self.fits(*byte, at, end))
    }

    fn fits(&self, byte: u8, at: usize, end: usize) -> Result<bool, Excess> {
        let is_in = |set: &[u8]| {
            self.meter.toil(Cost::Pairs(set.len()));
            // One step may try a set for every byte of the text: it must end on the way.
            self.meter.step(0).map(|()| is_in(byte, set))
        };
        Ok(match &self.pattern[at..end] {
            [b'.'] => true,
            [b'%', class] => is_of(byte, *class),
            [b'[', b'^', set @ .., b']'] => !is_in(set)?,
            [b'[', set @ .., b']'] => is_in(set)?,
            [single] => *single == byte,
            _ => false,
        })
    }

    /// The captures; all that fits if there are none.
    fn found(&self, machine: &dyn Machine, whole: (usize, usize)) -> Result<Vec<Value>, Trouble> {
        if self.captures.is_empty() {
            return Ok(vec![text_value(machine, self.text[whole.0..whole.1].to_vec())?]);
        }
        (0..self.captures.len()).map(|number| self.capture(machine, number, whole)).collect()
    }

    fn capture(
        &self,
        machine: &dyn Machine,
        number: usize,
        whole: (usize, usize),
    ) -> Result<Value, Trouble> {
        match self.captures.get(number) {
            None if number == 0 => text_value(machine, self.text[whole.0..whole.1].to_vec()),
            None => Err("invalid capture index".into()),
            Some((_, Length::Open)) => Err("unfinished capture".into()),
            Some((start, Length::Position)) => Ok(Value::Number((start + 1) as f64)),
            Some((start, Length::Bytes(length))) => {
                text_value(machine, self.text[*start..start + length].to_vec())
            }
        }
    }
}

fn is_of(byte: u8, class: u8) -> bool {
    let fits = match class.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => byte.is_ascii_whitespace() || byte == 0x0b,
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return class == byte,
    };
    fits != class.is_ascii_uppercase()
}

fn is_in(byte: u8, mut set: &[u8]) -> bool {
    loop {
        set = match set {
            [] => return false,
            [b'%', class, rest @ ..] => {
                if is_of(byte, *class) {
                    return true;
                }
                rest
            }
            [from, b'-', to, rest @ ..] => {
                if (*from..=*to).contains(&byte) {
                    return true;
                }
                rest
            }
            [single, rest @ ..] => {
                if *single == byte {
                    return true;
                }
                rest
            }
        };
    }
}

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
    if !matcher.captures.is_empty() {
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
        let part = arguments.text(at)?;
        state.push(Value::Text(Text::new(machine.meter(), part)?))?;
    }
    state.push(Value::Number(0.0))?;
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
        matcher.captures.clear();
        let end = matcher.run(at, usize::from(is_bound))?;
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
