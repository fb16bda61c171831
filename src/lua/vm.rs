//! The machine that runs a script.
//!
//! Functions of the script call each other without a call in Rust, so their depth costs memory alone. Ours may
//! call back (`pcall`, `table.sort`, metatables, coroutines): that goes into Rust's stack and is bounded.

mod calls;
mod globals;
mod loops;
mod operations;
mod services;
mod switching;

use super::code::{self, ALL, Op, Outer, ROW, Register};
use super::meter::Meter;
use super::parser::Grammar;
use super::value::{Body, Code, Frame, Function, Library, Shared, Table, Text, Trouble, Value};
use crate::chance::Chance;
use crate::effort::Cost;
use operations::{calculated, compared, plain_field};
use std::collections::BTreeMap;
use std::mem::ManuallyDrop;
use std::rc::Rc;
use switching::Running;

/// Metatables that lead to each other.
const METAS_MAX: usize = 100;
/// So much of a text is shown in errors about it.
const SHOWN_CHARS: usize = 42;
/// Enough for a short script.
const REGISTERS_USUAL: usize = 32;
/// Fields for which `_G` has room at first. Its order and its bytes depend on that, so it stays.
const GLOBALS_FIRST: usize = 8;
/// Steps that are counted at a time.
const STEPS: u64 = 1_000;

/// What the program around gives a script.
pub trait Host {
    /// A variable that is neither the script's nor Lua's.
    fn global(&mut self, name: &[u8]) -> Option<Value>;

    /// The names of those.
    fn names(&self) -> &'static [&'static str] {
        &[]
    }

    /// By which `load` and `loadstring` read.
    fn grammar(&self) -> Grammar {
        Grammar::Full
    }

    /// Whether the script finds none of Lua's variables, and fails on a field that a library lacks.
    fn is_bare(&self) -> bool {
        false
    }

    /// Whether a function is to be called when the script has run, with the lists as its arguments.
    fn runs_library(&self) -> bool {
        false
    }

    /// That function.
    fn callee(&mut self) -> Option<Value> {
        None
    }

    /// What that function finds in place of the variables of these names.
    fn library_of_callee(&self) -> Option<(&'static [&'static str], &'static Library)> {
        None
    }

    /// The script is over, and has taken so many units of [effort](crate::effort), its steps among them.
    fn ended(&mut self, _effort: u64) {}

    /// Carries out a function, by the name under which [`Host::global`] gave it.
    ///
    /// # Errors
    /// When it fails.
    fn call(
        &mut self,
        meter: &Rc<Meter>,
        name: &str,
        arguments: Vec<Value>,
    ) -> Result<Vec<Value>, Trouble>;
}

pub(super) struct Vm<'h> {
    host: &'h mut dyn Host,
    meter: Rc<Meter>,
    /// What errors call the script.
    name: &'static str,
    globals: Table,
    stack: Vec<Value>,
    frames: Vec<Frame>,
    /// Room for the arguments of the next function of ours: the results of the last have left it.
    spare: Vec<Value>,
    /// Behind the last of "as many as there are".
    open: usize,
    /// Behind the present instruction.
    at: usize,
    depth: usize,
    running: Option<Running>,
    text_meta: Option<Table>,
    chance: Chance,
    settings: BTreeMap<&'static str, i64>,
}

impl<'h> Vm<'h> {
    pub(super) fn new(
        host: &'h mut dyn Host,
        meter: Rc<Meter>,
        name: &'static str,
        seed: u64,
    ) -> Result<Self, Trouble> {
        Ok(Self {
            host,
            globals: Table::for_constructor(&meter, 0, GLOBALS_FIRST)?,
            meter,
            name,
            stack: Vec::with_capacity(REGISTERS_USUAL),
            frames: Vec::new(),
            spare: Vec::new(),
            open: 0,
            at: 0,
            depth: 0,
            running: None,
            text_meta: None,
            chance: Chance::seeded(seed),
            settings: BTreeMap::new(),
        })
    }

    pub(super) fn callee(&mut self) -> Result<Value, Trouble> {
        if let Some((names, library)) = self.host.library_of_callee() {
            self.globals.loosen();
            for name in names {
                self.globals.set_name(name, Value::Library(library))?;
            }
            self.globals.fix();
        }
        Ok(self.host.callee().ok_or("the library has not registered the function this time")?)
    }

    pub(super) fn globals(&self) -> &Table {
        &self.globals
    }

    /// Runs until so many frames are left.
    fn finish(&mut self, frames: usize) -> Result<(), Trouble> {
        let mut steps = 0;
        let done = self.steps(frames, &mut steps).map_err(|trouble| self.located(trouble));
        self.meter.step(steps)?;
        done
    }

    /// Adds the line to an error that has none yet.
    fn located(&self, trouble: Trouble) -> Trouble {
        let line = self.line_at(self.frames.len(), self.at);
        match trouble {
            Trouble::Text(text) => {
                self.meter.toil(Cost::Scan(text.len()));
                let text = match line {
                    Some(line) => format!("{}:{line}: {text}", self.name),
                    None => text,
                };
                match Text::new(&self.meter, text) {
                    Ok(text) => Trouble::Error(Value::Text(text), line),
                    Err(excess) => excess.into(),
                }
            }
            Trouble::Error(value, None) => Trouble::Error(value, line),
            other => other,
        }
    }

    fn line_at(&self, frames: usize, at: usize) -> Option<u32> {
        let frame = self.frames.get(frames.checked_sub(1)?)?;
        frame.code.function.lines.get(at.saturating_sub(1)).copied()
    }

    /// Runs instructions until so many frames are left.
    #[expect(clippy::too_many_lines, reason = "a line or two for each instruction")]
    fn steps(&mut self, frames: usize, steps: &mut u64) -> Result<(), Trouble> {
        'frame: while self.frames.len() > frames {
            let frame = self.frames.last().expect("there are more");
            let (code, base) = (frame.code.clone(), frame.base);
            self.at = frame.at;
            macro_rules! register {
                ($number:expr) => {
                    self.stack[base + usize::from($number)]
                };
            }
            macro_rules! put {
                ($number:expr, $value:expr) => {{
                    let value = ManuallyDrop::new($value);
                    register!($number).put(value);
                }};
            }
            let ops = code.function.ops.as_slice();
            loop {
                let op = &ops[self.at];
                self.at += 1;
                *steps += 1;
                if *steps == STEPS {
                    *steps = 0;
                    self.meter.step(STEPS)?;
                }
                match *op {
                    Op::Move(to, from) => put!(to, register!(from).clone()),
                    Op::Constant(to, number) => put!(to, code.constant(number as usize).clone()),
                    Op::Nil(first, count) => {
                        let first = base + usize::from(first);
                        self.stack[first..first + usize::from(count)].fill_with(Value::default);
                    }
                    Op::Bool(to, yes) => put!(to, Value::Bool(yes)),
                    Op::Share(at) => {
                        let value = std::mem::take(&mut register!(at));
                        register!(at) = Value::Shared(Shared::new(&self.meter, value)?);
                    }
                    Op::GetShared(to, from) => {
                        if let Value::Shared(shared) = &register!(from) {
                            put!(to, shared.get());
                        }
                    }
                    Op::SetShared(to, from) => {
                        if let Value::Shared(shared) = &register!(to) {
                            shared.set(register!(from).clone());
                        }
                    }
                    Op::GetOuter(to, number) => put!(to, self.outer(number).get()),
                    Op::SetOuter(number, from) => {
                        let value = register!(from).clone();
                        self.outer(number).set(value);
                    }
                    Op::GetGlobal(to, name) => {
                        let name = code.constant(name as usize);
                        if let Some(found) = self.globals.find(name) {
                            put!(to, found.clone());
                        } else {
                            register!(to) = self.global(name)?;
                        }
                    }
                    Op::SetGlobal(name, from) => {
                        let value = register!(from).clone();
                        self.globals.set(code.constant(name as usize).clone(), value)?;
                    }
                    Op::Field(to, from, key) => {
                        let key = code.constant(usize::from(key));
                        match plain_field(&register!(from), key) {
                            Some(found) => register!(to).put(found),
                            None => register!(to) = self.field(base, from, key)?,
                        }
                    }
                    Op::Index(to, from, key) => {
                        match plain_field(&register!(from), &register!(key)) {
                            Some(found) => register!(to).put(found),
                            None => {
                                let key = register!(key).clone();
                                register!(to) = self.field(base, from, &key)?;
                            }
                        }
                    }
                    Op::SetField(to, key, from) => {
                        let key = code.constant(usize::from(key)).clone();
                        self.set_field(base, to, key, register!(from).clone())?;
                    }
                    Op::SetIndex(to, key, from) => {
                        self.set_field(base, to, register!(key).clone(), register!(from).clone())?;
                    }
                    Op::Method(to, from, name) => {
                        let name = code.constant(usize::from(name));
                        let (object, method) =
                            (register!(from).clone(), self.field(base, from, name)?);
                        (register!(to), register!(to + 1)) = (method, object);
                    }
                    Op::Table(to, fields, elements) => {
                        let table =
                            Table::for_constructor(&self.meter, elements as usize, fields.into());
                        register!(to) = Value::Table(table?);
                    }
                    Op::Append(table, count, row) => {
                        let first = base + usize::from(table) + 1;
                        let end = if count == ALL { self.open } else { first + usize::from(count) };
                        if let Value::Table(table) = register!(table).clone() {
                            let values = self.stack[first..end].iter_mut().map(std::mem::take);
                            table.place(usize::from(row) * ROW, values)?;
                        }
                    }
                    Op::Arithmetic(kind, to, one, other) => {
                        match (&register!(one), &register!(other)) {
                            (Value::Number(one), Value::Number(other)) => {
                                put!(
                                    to,
                                    Value::Number(calculated(&self.meter, kind, *one, *other))
                                );
                            }
                            _ => register!(to) = self.calculate(kind, base, one, other)?,
                        }
                    }
                    Op::Compare(kind, to, one, other) => {
                        let holds = match (&register!(one), &register!(other)) {
                            (Value::Number(one), Value::Number(other)) => {
                                compared(kind, *one, *other)
                            }
                            (one, other) => self.compare(kind, &one.clone(), &other.clone())?,
                        };
                        put!(to, Value::Bool(holds));
                    }
                    Op::Negate(to, from) => {
                        register!(to) = match &register!(from) {
                            Value::Number(number) => Value::Number(-number),
                            _ => self.negate(base, from)?,
                        };
                    }
                    Op::Not(to, from) => put!(to, Value::Bool(!register!(from).is_true())),
                    Op::Length(to, from) => {
                        let length = match &register!(from) {
                            Value::Text(text) => text.bytes().len(),
                            Value::Table(table) => table.len(),
                            Value::Library(_) => 0,
                            other => {
                                let what = self.described(base + usize::from(from), other);
                                return Err(format!("attempt to get length of {what}").into());
                            }
                        };
                        if self.meter.follows_lua() {
                            // It may have gone through all elements.
                            self.meter.step(0)?;
                        }
                        put!(to, Value::Number(length as f64));
                    }
                    Op::Join(to, first, count) => register!(to) = self.join(base, first, count)?,
                    Op::Jump(to) => self.at = to as usize,
                    Op::JumpIf(condition, to) => {
                        if register!(condition).is_true() {
                            self.at = to as usize;
                        }
                    }
                    Op::JumpUnless(condition, to) => {
                        if !register!(condition).is_true() {
                            self.at = to as usize;
                        }
                    }
                    Op::Call(function, count, wanted) => {
                        let at = base + usize::from(function);
                        let end =
                            if count == ALL { self.open } else { at + 1 + usize::from(count) };
                        self.frames.last_mut().expect("it runs").at = self.at;
                        let before = self.frames.len();
                        self.enter(at, end, wanted)?;
                        if self.frames.len() > before {
                            continue 'frame;
                        }
                    }
                    Op::TailCall(function, count) => {
                        let at = base + usize::from(function);
                        let end =
                            if count == ALL { self.open } else { at + 1 + usize::from(count) };
                        let is_script = match &self.stack[at] {
                            Value::Function(function) => matches!(function.body, Body::Lua(..)),
                            _ => false,
                        };
                        if !is_script {
                            // An ordinary call: what follows returns its results.
                            self.frames.last_mut().expect("it runs").at = self.at;
                            let before = self.frames.len();
                            self.enter(at, end, ALL)?;
                            if self.frames.len() > before {
                                continue 'frame;
                            }
                            continue;
                        }
                        let frame = self.frames.pop().expect("it runs");
                        let to = frame.base - 1;
                        for place in 0..end - at {
                            self.stack[to + place] = std::mem::take(&mut self.stack[at + place]);
                        }
                        self.enter(to, to + end - at, frame.wanted)?;
                        continue 'frame;
                    }
                    Op::Return(first, count) => {
                        let first = base + usize::from(first);
                        let count = if count == ALL { self.open - first } else { count.into() };
                        self.leave(first, count)?;
                        continue 'frame;
                    }
                    Op::RestLength(to) => register!(to) = self.rest_length(),
                    Op::Rest(to, wanted) => self.rest(base + usize::from(to), wanted)?,
                    Op::Function(to, number) => {
                        register!(to) = self.closure(&code, base, usize::from(number))?;
                    }
                    Op::PrepareFor(first, to) => {
                        self.prepare(base + usize::from(first))?;
                        self.at = to as usize;
                    }
                    Op::For(first, to) => {
                        if self.next_round(base + usize::from(first)) {
                            self.at = to as usize;
                        }
                    }
                    Op::Each(first, count) => self.each(base + usize::from(first), count.into())?,
                    Op::EndEach(first, to) => {
                        if !matches!(register!(first + 3), Value::Nil) {
                            put!(first + 2, register!(first + 3).clone());
                            self.at = to as usize;
                        }
                    }
                }
            }
        }
        Ok(())
    }

    fn outer(&self, number: u8) -> &Rc<Shared> {
        let function = &self.frames.last().expect("it runs").function;
        match &function.body {
            Body::Lua(_, outer) => &outer[usize::from(number)],
            Body::Native(..) => unreachable!("functions of ours have no frames"),
        }
    }

    fn closure(&self, code: &Rc<Code>, base: usize, number: usize) -> Result<Value, Trouble> {
        let inside = code.inside(number)?;
        let outer = inside.function.outer.iter().map(|outer| match outer {
            Outer::Outer(number) => self.outer(*number).clone(),
            Outer::Register(register) => match &self.stack[base + usize::from(*register)] {
                Value::Shared(shared) => shared.clone(),
                other => unreachable!("{other:?} is not shared"),
            },
        });
        let outer = outer.collect();
        Ok(Function::made(&self.meter, Body::Lua(inside, outer))?)
    }

    /// What a register holds, for an error: `local 'x' (a nil value)`.
    fn described(&self, place: usize, value: &Value) -> String {
        let known = self.frames.last().and_then(|frame| {
            let register = Register::try_from(place.checked_sub(frame.base)?).ok()?;
            let at = u32::try_from(self.at.checked_sub(1)?).ok()?;
            let names = &frame.code.function.names;
            let from = names.partition_point(|named| named.at < at);
            let mut here = names[from..].iter().take_while(|named| named.at == at);
            here.find(|named| named.register == register)
        });
        match known {
            Some(code::Named { kind, name, .. }) => {
                format!("{kind} '{}' (a {} value)", String::from_utf8_lossy(name), value.kind())
            }
            None => format!("a {} value", value.kind()),
        }
    }
}

impl Drop for Vm<'_> {
    fn drop(&mut self) {
        self.frames.clear();
        self.stack.clear();
        self.meter.clear();
        self.host.ended(self.meter.effort_spent().saturating_add(self.meter.steps_taken()));
    }
}
