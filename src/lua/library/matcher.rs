//! Fits one of Lua's patterns to a text.
//!
//! A pattern may try for longer than anybody waits, and may lead deep into itself: each try is a step of the
//! script, and the depth is bounded.

use super::arguments::text as text_value;
use crate::effort::Cost;
use crate::lua::meter::{Excess, Meter};
use crate::lua::value::{Machine, Trouble, Value};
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

pub(super) struct Matcher<'a> {
    pub(super) meter: &'a Rc<Meter>,
    pub(super) text: &'a [u8],
    pattern: &'a [u8],
    captures: Vec<(usize, Length)>,
    depth: usize,
}

impl<'a> Matcher<'a> {
    pub(super) fn new(meter: &'a Rc<Meter>, text: &'a [u8], pattern: &'a [u8]) -> Self {
        Self { meter, text, pattern, captures: Vec::new(), depth: 0 }
    }

    /// Where what fits ends, if it begins here.
    pub(super) fn at(&mut self, start: usize, is_bound: bool) -> Result<Option<usize>, Trouble> {
        self.captures.clear();
        self.run(start, usize::from(is_bound))
    }

    pub(super) fn has_captures(&self) -> bool {
        !self.captures.is_empty()
    }

    /// The first place from this one on that fits, if only from here on then this one alone.
    pub(super) fn search(
        &mut self,
        from: usize,
        is_bound: bool,
    ) -> Result<Option<(usize, usize)>, Trouble> {
        for start in from..=self.text.len() {
            if let Some(end) = self.at(start, is_bound)? {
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
    pub(super) fn found(
        &self,
        machine: &dyn Machine,
        whole: (usize, usize),
    ) -> Result<Vec<Value>, Trouble> {
        if self.captures.is_empty() {
            return Ok(vec![text_value(machine, self.text[whole.0..whole.1].to_vec())?]);
        }
        (0..self.captures.len()).map(|number| self.capture(machine, number, whole)).collect()
    }

    pub(super) fn capture(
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
