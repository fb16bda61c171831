//! Values of Lua: text, tables, functions, and the variables that functions share.

use super::code;
use super::meter::{Excess, Meter, Part};
use super::number;
use crate::effort::Cost;
use bytes::Bytes;
use foldhash::fast::FixedState;
use indexmap::IndexMap;
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::rc::{Rc, Weak};
use std::sync::Arc;

/// A value.
#[derive(Clone, Debug, Default)]
pub enum Value {
    /// Nothing.
    #[default]
    Nil,
    /// True or false.
    Bool(bool),
    /// A number.
    Number(f64),
    /// A string of bytes.
    Text(Text),
    /// A table.
    Table(Table),
    /// A function of the script.
    Function(Rc<Function>),
    /// A function of ours.
    Native(&'static Native),
    /// A table of ours, which takes no changes. It is made of nothing when a script asks for it.
    Library(&'static Library),
    /// What stands for `null` of JSON in a table.
    Null,
    /// A variable that several functions share. No script sees it.
    Shared(Rc<Shared>),
}

/// Why a script ends.
#[derive(Clone, Debug)]
pub enum Trouble {
    /// An error, and the line in which it happened once that is known.
    Error(Value, Option<u32>),
    /// The text of an error, to which the line is to be added.
    Text(String),
    /// It went too far.
    Excess(Excess),
}

impl From<Excess> for Trouble {
    fn from(excess: Excess) -> Self {
        Self::Excess(excess)
    }
}

impl From<String> for Trouble {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

impl From<&str> for Trouble {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

/// Bytes besides the text itself, of a string.
const TEXT_BYTES: usize = 64;
const TABLE_BYTES: usize = 160;
const ELEMENT_BYTES: usize = 16;
const FIELD_BYTES: usize = 56;
const SHARED_BYTES: usize = 64;
/// Texts longer than this cost by their length when they are compared, or looked for in a table.
pub(super) const LONG: usize = 1024;

/// A string.
#[derive(Clone)]
pub struct Text(Rc<TextBody>);

struct TextBody {
    bytes: Bytes,
    meter: Rc<Meter>,
}

impl Text {
    /// A string of these bytes.
    ///
    /// # Errors
    /// When the script holds too much already.
    pub fn new(meter: &Rc<Meter>, bytes: impl Into<Bytes>) -> Result<Self, Excess> {
        let bytes = bytes.into();
        meter.hold(bytes.len() + TEXT_BYTES)?;
        meter.spend(Cost::Bytes(bytes.len()));
        Ok(Self::counted(meter, bytes))
    }

    /// One whose bytes the meter holds already.
    fn counted(meter: &Rc<Meter>, bytes: Bytes) -> Self {
        Self(Rc::new(TextBody { bytes, meter: meter.clone() }))
    }

    /// Its bytes.
    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        &self.0.bytes
    }

    /// Counts that it is hashed and compared. Not where that is done: how often a table does it
    /// differs between processors.
    fn weigh(&self) {
        if self.0.bytes.len() > LONG {
            self.0.meter.toil(Cost::Bytes(2 * self.0.bytes.len()));
        }
    }
}

impl Drop for TextBody {
    fn drop(&mut self) {
        self.meter.release(self.bytes.len() + TEXT_BYTES);
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.bytes.fmt(f)
    }
}

impl PartialEq for Text {
    fn eq(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0) || self.0.bytes == other.0.bytes
    }
}

/// What a function of ours gets.
#[derive(Debug)]
pub struct Arguments {
    /// Which function.
    pub name: &'static str,
    /// What it was called with.
    pub list: Vec<Value>,
    /// What it was made with.
    pub own: Value,
}

/// What functions of ours see of the machine that runs the script.
#[expect(clippy::missing_errors_doc, reason = "all fail as the script does")]
pub trait Machine {
    /// What the script uses.
    fn meter(&self) -> &Rc<Meter>;
    /// Calls a function.
    fn call(&mut self, function: &Value, arguments: Vec<Value>) -> Result<Vec<Value>, Trouble>;
    /// Calls a function of the host, by its name.
    fn ask_host(&mut self, name: &str, arguments: Vec<Value>) -> Result<Vec<Value>, Trouble>;
    /// A global variable that the script has not asked for yet.
    fn ask_global(&mut self, name: &Value) -> Result<Value, Trouble>;
    /// Whether one value comes before another.
    fn is_less(&mut self, one: &Value, other: &Value) -> Result<bool, Trouble>;
    /// The field of an object, as the script would find it.
    fn index(&mut self, object: &Value, key: &Value) -> Result<Value, Trouble>;
    /// The metatable of all strings.
    fn text_meta(&mut self) -> Result<Table, Trouble>;
    /// The next random number.
    fn random(&mut self) -> u64;
    /// Begins another row of random numbers.
    fn seed(&mut self, seed: u64);
    /// Where the script is, so many calls further out, as errors begin.
    fn position(&self, level: usize) -> Option<String>;
    /// Settings of libraries, by name: they last as long as the script.
    fn settings(&mut self) -> &mut BTreeMap<&'static str, i64>;
    /// Makes a function of a text.
    fn load(&mut self, text: &[u8]) -> Result<Value, Trouble>;
}

/// Carries a function of ours out.
pub type Run = fn(&mut dyn Machine, Arguments) -> Result<Vec<Value>, Trouble>;

/// A function of ours.
#[derive(Debug)]
pub struct Native {
    /// Its name.
    pub name: &'static str,
    /// What it does.
    pub run: Run,
}

/// A table that is always the same.
#[derive(Debug)]
pub struct Library {
    /// Its name.
    pub name: &'static str,
    /// Its functions.
    pub functions: &'static [Native],
    /// What else it has.
    pub constants: &'static [(&'static str, Constant)],
}

/// A value that is always the same.
#[derive(Clone, Copy, Debug)]
pub enum Constant {
    /// A number.
    Number(f64),
    /// A string.
    Text(&'static str),
    /// [`Value::Null`].
    Null,
}

impl Constant {
    fn value(self, meter: &Rc<Meter>) -> Result<Value, Excess> {
        Ok(match self {
            Self::Number(number) => Value::Number(number),
            Self::Text(text) => Value::Text(Text::new(meter, text)?),
            Self::Null => Value::Null,
        })
    }
}

impl Library {
    pub(super) fn get(&self, meter: &Rc<Meter>, key: &Value) -> Result<Value, Excess> {
        let Value::Text(name) = key else { return Ok(Value::Nil) };
        let name = name.bytes().as_ref();
        if let Some(native) = self.functions.iter().find(|native| native.name.as_bytes() == name) {
            return Ok(Value::Native(native));
        }
        let constant = self.constants.iter().find(|(known, _)| known.as_bytes() == name);
        constant.map_or(Ok(Value::Nil), |(_, constant)| constant.value(meter))
    }

    /// The same as an ordinary table, for whoever goes through it.
    pub(super) fn table(&self, meter: &Rc<Meter>) -> Result<Table, Trouble> {
        meter.toil(Cost::Elements(self.functions.len()));
        let table = Table::new(meter)?;
        for native in self.functions {
            table.set_name(native.name, Value::Native(native))?;
        }
        for (name, constant) in self.constants {
            table.set_name(name, constant.value(meter)?)?;
        }
        table.fix();
        Ok(table)
    }
}

/// A function that a script has made.
pub struct Function {
    pub(super) body: Body,
    pub(super) name: u64,
    meter: Rc<Meter>,
}

pub(super) enum Body {
    Lua(Rc<Code>, Vec<Rc<Shared>>),
    /// One of ours, with something to go on from.
    Native(&'static Native, Value),
}

/// Instructions with their constants as values. Each run of a large script defines many functions and calls
/// few, so a value is made when it is first asked for. It counts from the start all the same: what a script
/// holds is alike on replicas of all releases.
pub(super) struct Code {
    pub(super) function: Arc<code::Function>,
    constants: Box<[OnceCell<Value>]>,
    /// Bytes that are counted for texts which are not made yet.
    unmade: Cell<usize>,
    functions: RefCell<Vec<Option<Rc<Code>>>>,
    meter: Rc<Meter>,
}

impl Code {
    pub(super) fn load(
        meter: &Rc<Meter>,
        function: &Arc<code::Function>,
    ) -> Result<Rc<Self>, Excess> {
        let bytes = function.text_bytes + function.texts * TEXT_BYTES;
        meter.hold(bytes)?;
        Ok(Rc::new(Self {
            function: function.clone(),
            constants: function.constants.iter().map(|_| OnceCell::new()).collect(),
            unmade: Cell::new(bytes),
            functions: RefCell::new(vec![None; function.functions.len()]),
            meter: meter.clone(),
        }))
    }

    #[inline]
    pub(super) fn constant(&self, number: usize) -> &Value {
        self.constants[number].get_or_init(|| match &self.function.constants[number] {
            code::Constant::Number(number) => Value::Number(*number),
            code::Constant::Text(bytes) => {
                self.unmade.set(self.unmade.get() - bytes.len() - TEXT_BYTES);
                Value::Text(Text::counted(&self.meter, bytes.clone()))
            }
        })
    }

    /// The function of this number inside.
    pub(super) fn inside(&self, number: usize) -> Result<Rc<Self>, Excess> {
        if let Some(code) = &self.functions.borrow()[number] {
            return Ok(code.clone());
        }
        let code = Self::load(&self.meter, &self.function.functions[number])?;
        self.functions.borrow_mut()[number] = Some(code.clone());
        Ok(code)
    }
}

impl Drop for Code {
    fn drop(&mut self) {
        self.meter.release(self.unmade.get());
    }
}

impl Function {
    pub(super) fn made(meter: &Rc<Meter>, body: Body) -> Result<Value, Excess> {
        meter.hold(TABLE_BYTES)?;
        Ok(Value::Function(Rc::new(Self { body, name: meter.name(), meter: meter.clone() })))
    }

    /// One of ours, with something to go on from.
    ///
    /// # Errors
    /// When the script holds too much already.
    pub fn native(meter: &Rc<Meter>, native: &'static Native, own: Value) -> Result<Value, Excess> {
        Self::made(meter, Body::Native(native, own))
    }
}

impl Drop for Function {
    fn drop(&mut self) {
        self.meter.release(TABLE_BYTES);
        match &mut self.body {
            Body::Lua(_, outer) => {
                let outer = outer.drain(..).map(|shared| shared as Rc<dyn Part>);
                self.meter.drop_later(outer);
            }
            Body::Native(_, own) => {
                self.meter.drop_later(std::mem::take(own).into_part().into_iter())
            }
        }
    }
}

impl Part for Function {
    // What it holds are shared variables, which are emptied themselves.
    fn empty(&self) {}
}

impl fmt::Debug for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "function {}", self.name)
    }
}

/// A variable that several functions share.
#[derive(Debug)]
pub struct Shared {
    value: RefCell<Value>,
    meter: Rc<Meter>,
}

impl Shared {
    pub(super) fn new(meter: &Rc<Meter>, value: Value) -> Result<Rc<Self>, Excess> {
        meter.hold(SHARED_BYTES)?;
        let shared = Rc::new(Self { value: RefCell::new(value), meter: meter.clone() });
        let weak: Weak<dyn Part> = Rc::downgrade(&(shared.clone() as Rc<dyn Part>));
        meter.know(weak);
        Ok(shared)
    }

    pub(super) fn get(&self) -> Value {
        self.value.borrow().clone()
    }

    pub(super) fn set(&self, value: Value) {
        let before = self.value.replace(value);
        drop(before);
    }
}

impl Part for Shared {
    fn empty(&self) {
        self.set(Value::Nil);
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.meter.release(SHARED_BYTES);
        self.meter.drop_later(self.value.take().into_part().into_iter());
    }
}

/// Elements that are nil, and passed over in a step.
const HOLES_PER_STEP: u64 = 8;

/// A table: elements from 1 on in a list, the other fields in the order in which they came.
#[derive(Clone)]
pub struct Table(Rc<TableBody>);

struct TableBody {
    name: u64,
    meter: Rc<Meter>,
    is_fixed: Cell<bool>,
    bytes: Cell<usize>,
    meta: RefCell<Option<Table>>,
    list: RefCell<Vec<Value>>,
    fields: RefCell<IndexMap<Key, Value, FixedState>>,
    /// Fields that are nil.
    gone: Cell<usize>,
}

#[derive(Clone, Debug)]
struct Key(Value);

impl Key {
    fn of(value: Value) -> Self {
        if let Value::Text(text) = &value {
            text.weigh();
        }
        Self(value)
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            // Weighed already.
            (Value::Text(one), Value::Text(other)) => one == other,
            (one, other) => one.is_same(other),
        }
    }
}

impl Eq for Key {}

impl Hash for Key {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match &self.0 {
            Value::Text(text) => state.write(text.bytes()),
            Value::Number(number) => state.write_u64((number + 0.0).to_bits()),
            Value::Bool(yes) => state.write_u8(u8::from(*yes)),
            Value::Table(table) => state.write_u64(table.0.name),
            Value::Function(function) => state.write_u64(function.name),
            Value::Native(native) => state.write(native.name.as_bytes()),
            Value::Library(library) => state.write(library.name.as_bytes()),
            Value::Nil | Value::Null | Value::Shared(_) => {}
        }
    }
}

/// The place in the list that a key names, from 0 on.
fn place(key: &Value) -> Option<usize> {
    match key {
        // Larger numbers than a list may have elements become the largest, which it has not.
        Value::Number(number) if *number >= 1.0 && number.fract() == 0.0 => {
            Some(*number as usize - 1)
        }
        _ => None,
    }
}

impl Table {
    /// An empty table.
    ///
    /// # Errors
    /// When the script holds too much already.
    pub fn new(meter: &Rc<Meter>) -> Result<Self, Excess> {
        meter.hold(TABLE_BYTES)?;
        let table = Self(Rc::new(TableBody {
            name: meter.name(),
            meter: meter.clone(),
            is_fixed: Cell::new(false),
            bytes: Cell::new(TABLE_BYTES),
            meta: RefCell::default(),
            list: RefCell::default(),
            fields: RefCell::new(IndexMap::with_hasher(FixedState::with_seed(meter.seed()))),
            gone: Cell::new(0),
        }));
        let weak: Weak<dyn Part> = Rc::downgrade(&(table.0.clone() as Rc<dyn Part>));
        meter.know(weak);
        Ok(table)
    }

    /// The element at this place or with this key; nil if there is none.
    #[must_use]
    pub fn get(&self, key: &Value) -> Value {
        if let Some(place) = place(key)
            && let Some(value) = self.0.list.borrow().get(place)
        {
            return value.clone();
        }
        let fields = self.0.fields.borrow();
        if fields.is_empty() {
            return Value::Nil;
        }
        fields.get(&Key::of(key.clone())).cloned().unwrap_or_default()
    }

    /// The field of this name.
    ///
    /// # Errors
    /// When the script holds too much already.
    pub fn field(&self, name: &'static str) -> Result<Value, Excess> {
        Ok(self.get(&Value::Text(Text::new(&self.0.meter, name)?)))
    }

    /// Gives a field a value; nil takes it away.
    ///
    /// # Errors
    /// When the key is none, or the table takes no changes, or the script holds too much.
    pub fn set(&self, key: Value, value: Value) -> Result<(), Trouble> {
        if self.0.is_fixed.get() {
            return Err("Attempt to modify a readonly table".into());
        }
        match key {
            Value::Nil => return Err("table index is nil".into()),
            Value::Number(number) if number.is_nan() => return Err("table index is NaN".into()),
            _ => {}
        }
        if let Some(place) = place(&key) {
            let length = self.0.list.borrow().len();
            if place < length {
                let before = std::mem::replace(&mut self.0.list.borrow_mut()[place], value);
                drop(before);
                self.trim();
                return Ok(());
            }
            if place == length {
                if matches!(value, Value::Nil) {
                    return self.set_field(key, value);
                }
                self.push(value)?;
                return self.draw_in();
            }
        }
        self.set_field(key, value)
    }

    /// Gives a field of this name a value.
    ///
    /// # Errors
    /// As [`Table::set`].
    pub fn set_name(&self, name: &'static str, value: Value) -> Result<(), Trouble> {
        self.set(Value::Text(Text::new(&self.0.meter, name)?), value)
    }

    /// Appends an element to the list. One that is nil counts if others follow it.
    ///
    /// # Errors
    /// When the script holds too much.
    pub fn push(&self, value: Value) -> Result<(), Excess> {
        self.hold(ELEMENT_BYTES)?;
        self.0.list.borrow_mut().push(value);
        Ok(())
    }

    /// Puts values at places, after so many others.
    pub(super) fn place(
        &self,
        before: usize,
        values: impl Iterator<Item = Value>,
    ) -> Result<(), Trouble> {
        if !self.0.fields.borrow().is_empty() || self.len() > before {
            for (at, value) in (before + 1..).zip(values) {
                self.set(Value::Number(at as f64), value)?;
            }
            return Ok(());
        }
        self.0.meter.toil(Cost::Elements(before - self.len()));
        while self.len() < before {
            self.push(Value::Nil)?;
        }
        for value in values {
            self.push(value)?;
        }
        self.trim();
        Ok(())
    }

    /// Ends a row of [`Table::push`].
    pub(super) fn trim(&self) {
        let mut list = self.0.list.borrow_mut();
        while matches!(list.last(), Some(Value::Nil)) {
            list.pop();
        }
    }

    /// The fields that follow the list become part of it.
    fn draw_in(&self) -> Result<(), Trouble> {
        while !self.0.fields.borrow().is_empty() {
            let next = Key(Value::Number((self.0.list.borrow().len() + 1) as f64));
            let found = self.0.fields.borrow_mut().get_mut(&next).map(std::mem::take);
            match found {
                None | Some(Value::Nil) => break,
                Some(value) => {
                    self.0.gone.set(self.0.gone.get() + 1);
                    self.push(value)?;
                }
            }
        }
        Ok(())
    }

    fn set_field(&self, key: Value, value: Value) -> Result<(), Trouble> {
        let key = Key::of(key);
        let is_nil = matches!(value, Value::Nil);
        let mut fields = self.0.fields.borrow_mut();
        if let Some(held) = fields.get_mut(&key) {
            let before = std::mem::replace(held, value);
            let gone = self.0.gone.get();
            match (matches!(before, Value::Nil), is_nil) {
                (true, false) => self.0.gone.set(gone.saturating_sub(1)),
                (false, true) => self.0.gone.set(gone + 1),
                _ => {}
            }
            drop(fields);
            drop(before);
            return Ok(());
        }
        if is_nil {
            return Ok(());
        }
        // Only now, since whoever walks through a table may take fields away, but add none.
        if self.0.gone.get() > 8 && self.0.gone.get() * 2 > fields.len() {
            let bytes = FIELD_BYTES * self.0.gone.take();
            fields.retain(|_, value| !matches!(value, Value::Nil));
            // Else each further time would clear all the room that it once had.
            fields.shrink_to_fit();
            self.0.bytes.set(self.0.bytes.get().saturating_sub(bytes));
            self.0.meter.release(bytes);
        }
        self.hold(FIELD_BYTES)?;
        fields.insert(key, value);
        Ok(())
    }

    fn hold(&self, bytes: usize) -> Result<(), Excess> {
        self.0.meter.hold(bytes)?;
        self.0.bytes.set(self.0.bytes.get() + bytes);
        Ok(())
    }

    /// Elements of the list.
    #[must_use]
    #[expect(clippy::len_without_is_empty, reason = "a table without a list may have fields")]
    pub fn len(&self) -> usize {
        self.0.list.borrow().len()
    }

    /// The key and value that follow this key; `None` behind the last one.
    ///
    /// # Errors
    /// When there is no such key.
    pub fn next(&self, key: &Value) -> Result<Option<(Value, Value)>, Trouble> {
        let list = self.0.list.borrow();
        let fields = self.0.fields.borrow();
        let mut at = match key {
            Value::Nil => 0,
            key => match (place(key), fields.get_index_of(&Key::of(key.clone()))) {
                (Some(place), _) if place < list.len() => place + 1,
                (_, Some(place)) => list.len() + place + 1,
                // The end of the list was taken away on the way through it.
                (Some(_), None) => list.len(),
                (None, None) => return Err("invalid key to 'next'".into()),
            },
        };
        let from = at;
        while let Some(value) = list.get(at) {
            at += 1;
            if !matches!(value, Value::Nil) {
                self.0.meter.step((at - from) as u64 / HOLES_PER_STEP)?;
                return Ok(Some((Value::Number(at as f64), value.clone())));
            }
        }
        self.0.meter.step((at - from) as u64 / HOLES_PER_STEP)?;
        let mut at = at - list.len();
        let from = at;
        while let Some((key, value)) = fields.get_index(at) {
            at += 1;
            if !matches!(value, Value::Nil) {
                self.0.meter.step((at - from) as u64 / HOLES_PER_STEP)?;
                return Ok(Some((key.0.clone(), value.clone())));
            }
        }
        self.0.meter.toil(Cost::Values(at - from));
        // Whoever makes a reply of tables takes no step that would notice.
        self.0.meter.step(0)?;
        Ok(None)
    }

    /// Does something with the whole list, which must not come back to the table.
    pub(super) fn with_list<T>(
        &self,
        work: impl FnOnce(&mut Vec<Value>) -> T,
    ) -> Result<T, Trouble> {
        if self.0.is_fixed.get() {
            return Err("Attempt to modify a readonly table".into());
        }
        Ok(work(&mut self.0.list.borrow_mut()))
    }

    /// What says how it behaves.
    #[must_use]
    pub fn meta(&self) -> Option<Self> {
        self.0.meta.borrow().clone()
    }

    /// Says how it behaves.
    ///
    /// # Errors
    /// When it takes no changes.
    pub fn set_meta(&self, meta: Option<Self>) -> Result<(), Trouble> {
        if self.0.is_fixed.get() {
            return Err("Attempt to modify a readonly table".into());
        }
        let before = self.0.meta.replace(meta);
        drop(before);
        Ok(())
    }

    /// From now on it takes no changes.
    pub fn fix(&self) {
        self.0.is_fixed.set(true);
    }

    /// Takes changes again.
    pub(super) fn loosen(&self) {
        self.0.is_fixed.set(false);
    }

    /// Whether both are one table.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }

    pub(super) fn name(&self) -> u64 {
        self.0.name
    }
}

impl fmt::Debug for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "table {}", self.0.name)
    }
}

impl TableBody {
    fn parts(&self) -> Vec<Rc<dyn Part>> {
        let mut parts: Vec<_> = self.list.take().into_iter().filter_map(Value::into_part).collect();
        for (key, value) in std::mem::take(&mut *self.fields.borrow_mut()) {
            parts.extend(key.0.into_part());
            parts.extend(value.into_part());
        }
        parts.extend(self.meta.take().map(|meta| meta.0 as Rc<dyn Part>));
        parts
    }
}

impl Part for TableBody {
    fn empty(&self) {
        self.meter.drop_later(self.parts().into_iter());
    }
}

impl Drop for TableBody {
    fn drop(&mut self) {
        self.meter.release(self.bytes.get());
        let parts = self.parts();
        if !parts.is_empty() {
            self.meter.drop_later(parts.into_iter());
        }
    }
}

impl Value {
    /// What it is, as `type` says.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Nil => "nil",
            Self::Bool(_) => "boolean",
            Self::Number(_) => "number",
            Self::Text(_) => "string",
            Self::Table(_) | Self::Library(_) => "table",
            Self::Function(_) | Self::Native(_) => "function",
            Self::Null | Self::Shared(_) => "userdata",
        }
    }

    /// Whether it counts as true.
    #[must_use]
    pub fn is_true(&self) -> bool {
        !matches!(self, Self::Nil | Self::Bool(false))
    }

    /// A number, or a text that is one.
    pub(super) fn as_number(&self) -> Option<f64> {
        match self {
            Self::Number(number) => Some(*number),
            Self::Text(text) => number::parse_for(&text.0.meter, text.bytes()),
            _ => None,
        }
    }

    /// Whether both are the same without asking a metatable.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Nil, Self::Nil) | (Self::Null, Self::Null) => true,
            (Self::Bool(one), Self::Bool(other)) => one == other,
            #[expect(clippy::float_cmp, reason = "that is what equal means")]
            (Self::Number(one), Self::Number(other)) => one == other,
            (Self::Text(one), Self::Text(other)) => {
                one.weigh();
                one == other
            }
            (Self::Table(one), Self::Table(other)) => one.is_same(other),
            (Self::Function(one), Self::Function(other)) => Rc::ptr_eq(one, other),
            (Self::Native(one), Self::Native(other)) => std::ptr::eq(*one, *other),
            (Self::Library(one), Self::Library(other)) => std::ptr::eq(*one, *other),
            _ => false,
        }
    }

    fn into_part(self) -> Option<Rc<dyn Part>> {
        match self {
            Self::Table(table) => Some(table.0),
            Self::Function(function) => Some(function),
            Self::Shared(shared) => Some(shared),
            _ => None,
        }
    }
}
