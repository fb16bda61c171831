//! Calls: how they begin and end, and where their arguments and results stand.

use super::Vm;
use crate::effort::Cost;
use crate::lua::code::ALL;
use crate::lua::meter::Excess;
use crate::lua::value::{Arguments, Body, Code, Frame, Function, Native, Rest, Trouble, Value};
use std::ops::RangeInclusive;
use std::rc::Rc;

/// Calls inside each other, as in Lua.
const FRAMES_MAX: usize = 20_000;
/// Registers of all of them.
const STACK_MAX: usize = 1_000_000;
/// Calls from functions of ours inside each other.
const DEPTH_MAX: usize = 100;
/// A call moves so many values in a step.
const VALUES_PER_STEP: usize = 4;
/// The step of a call pays for so many registers. Each further one takes so many units: in deep calls it is fresh memory.
const REGISTERS_PAID: usize = 32;
const REGISTER_UNITS: u64 = 2;
/// Room for so many values is kept between calls: less would have to grow.
const SPARE: RangeInclusive<usize> = 4..=64;

impl Vm<'_> {
    /// Runs a function: its results.
    pub(super) fn run(
        &mut self,
        function: &Value,
        arguments: Vec<Value>,
    ) -> Result<Vec<Value>, Trouble> {
        self.check_depth()?;
        let (at, frames, instruction) = (self.stack.len(), self.frames.len(), self.at);
        self.stack.push(function.clone());
        self.stack.extend(arguments);
        self.depth += 1;
        let done = self.enter(at, self.stack.len(), ALL).and_then(|()| self.finish(frames));
        self.depth -= 1;
        self.at = instruction;
        if let Err(trouble) = done {
            self.frames.truncate(frames);
            self.stack.truncate(at);
            return Err(trouble);
        }
        let results = self.stack[at..self.open].iter_mut().map(std::mem::take).collect();
        self.stack.truncate(at);
        Ok(results)
    }

    /// Whether Rust's stack has room for one more call.
    pub(super) fn check_depth(&self) -> Result<(), Trouble> {
        if self.depth < DEPTH_MAX { Ok(()) } else { Err("C stack overflow".into()) }
    }

    /// Whether [`Vm::run`] has room for a function of ours with so many results.
    pub(super) fn may_run(&self, results: usize) -> bool {
        self.depth < DEPTH_MAX && self.stack.len() + results <= STACK_MAX
    }

    /// The registers of the present frame end here.
    fn top(&self) -> usize {
        self.frames.last().map_or(0, |frame| frame.base + frame.code.function.registers)
    }

    /// Begins a call whose function and arguments stand here. One of ours is done at once.
    pub(super) fn enter(&mut self, at: usize, end: usize, wanted: u8) -> Result<(), Trouble> {
        self.moves(end - at)?;
        match &self.stack[at] {
            Value::Native(native) => {
                let native: &'static Native = native;
                self.enter_native(native, Value::Nil, (at, end), wanted)
            }
            Value::Function(function) => {
                let function = function.clone();
                match &function.body {
                    Body::Native(native, own) => {
                        self.enter_native(native, own.clone(), (at, end), wanted)
                    }
                    Body::Lua(code, _) => {
                        let code = code.clone();
                        self.enter_lua(function, code, (at, end), wanted)
                    }
                }
            }
            other => {
                let other = other.clone();
                let Some(handler) = self.handler(&other, "__call")? else {
                    let text = format!("attempt to call {}", self.described(at, &other));
                    return Err(text.into());
                };
                if !matches!(handler, Value::Function(_) | Value::Native(_)) {
                    let text = format!("attempt to call {}", self.described(at, &other));
                    return Err(text.into());
                }
                self.stack.truncate(end);
                self.stack.insert(at, handler);
                self.enter(at, end + 1, wanted)
            }
        }
    }

    /// So many values go from one place to another.
    fn moves(&self, values: usize) -> Result<(), Excess> {
        self.meter.step((values / VALUES_PER_STEP) as u64)
    }

    #[inline(always)]
    fn enter_native(
        &mut self,
        native: &'static Native,
        own: Value,
        (at, end): (usize, usize),
        wanted: u8,
    ) -> Result<(), Trouble> {
        let mut list = std::mem::take(&mut self.spare);
        list.extend(self.stack[at + 1..end].iter_mut().map(std::mem::take));
        let results = (native.run)(self, Arguments { name: native.name, list, own })?;
        self.place_results(at, results, wanted)
    }

    /// A function of ours that stood here has returned.
    #[inline(always)]
    pub(super) fn place_results(
        &mut self,
        at: usize,
        mut results: Vec<Value>,
        wanted: u8,
    ) -> Result<(), Trouble> {
        let count = if wanted == ALL { results.len() } else { usize::from(wanted) };
        let top = self.top().max(at + count);
        self.resize(top)?;
        results.resize_with(count, Value::default);
        self.stack[at..at + count].swap_with_slice(&mut results);
        if SPARE.contains(&results.capacity()) {
            results.clear();
            self.spare = results;
        }
        self.open = at + count;
        Ok(())
    }

    #[inline(always)]
    fn enter_lua(
        &mut self,
        function: Rc<Function>,
        code: Rc<Code>,
        (at, end): (usize, usize),
        wanted: u8,
    ) -> Result<(), Trouble> {
        if self.frames.len() >= FRAMES_MAX {
            return Err("stack overflow".into());
        }
        if code.function.registers > REGISTERS_PAID && self.meter.counts_registers() {
            let further = (code.function.registers - REGISTERS_PAID) as u64;
            self.meter.spend(Cost::Units(further * REGISTER_UNITS));
        }
        let (base, parameters) = (at + 1, usize::from(code.function.parameters));
        let behind = base + parameters;
        let rest = if code.function.takes_more && end > behind {
            let values = self.stack[behind..end].iter_mut().map(std::mem::take).collect();
            Rest::new(values, &self.meter)?
        } else {
            Rest::default()
        };
        self.resize(base + code.function.registers)?;
        for place in self.stack.iter_mut().take(behind).skip(end) {
            *place = Value::Nil;
        }
        self.frames.push(Frame { function, code, at: 0, base, rest, wanted });
        Ok(())
    }

    #[inline]
    fn resize(&mut self, length: usize) -> Result<(), Trouble> {
        if length > STACK_MAX {
            return Err("stack overflow".into());
        }
        if length != self.stack.len() {
            self.stack.resize_with(length, Value::default);
        }
        Ok(())
    }

    /// Ends the present call with the values that stand here.
    pub(super) fn leave(&mut self, from: usize, count: usize) -> Result<(), Trouble> {
        let Some(frame) = self.frames.pop() else { return Ok(()) };
        self.moves(count)?;
        let to = frame.base - 1;
        let wanted = if frame.wanted == ALL { count } else { usize::from(frame.wanted) };
        for place in 0..wanted {
            let value = if place < count {
                std::mem::take(&mut self.stack[from + place])
            } else {
                Value::Nil
            };
            if to + place < self.stack.len() {
                self.stack[to + place] = value;
            } else {
                self.stack.push(value);
            }
        }
        self.open = to + wanted;
        self.resize(self.top().max(self.open))
    }

    pub(super) fn rest_length(&self) -> Value {
        Value::Number(self.frames.last().expect("it runs").rest.values.len() as f64)
    }

    pub(super) fn rest(&mut self, at: usize, wanted: u8) -> Result<(), Trouble> {
        let rest = self.frames.last().expect("it runs").rest.values.clone();
        self.moves(rest.len())?;
        let count = if wanted == ALL { rest.len() } else { usize::from(wanted) };
        if self.stack.len() < at + count {
            self.resize(at + count)?;
        }
        let mut rest = rest.into_iter();
        for place in &mut self.stack[at..at + count] {
            *place = rest.next().unwrap_or_default();
        }
        self.open = at + count;
        Ok(())
    }
}
