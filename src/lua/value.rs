//! Values of Lua: text, tables, functions, coroutines, and the variables that functions share.

mod calls;
mod fields;
mod function;
mod ordered;
mod slots;
mod table;

use super::code;
use super::meter::{Account, Excess, Meter, Part};
use super::number;
use crate::effort::Cost;
use bytes::Bytes;
use foldhash::fast::RandomState;
use indexmap::IndexMap;
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::mem::ManuallyDrop;
use std::rc::Rc;
use std::sync::Arc;

/// A value. It is two whole words, which the compiler can keep in registers.
#[derive(Debug, Default)]
#[repr(u64)]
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
    /// A coroutine.
    Thread(Rc<Thread>),
    /// A function of ours.
    Native(&'static Native),
    /// A table of ours, which takes no changes. It is made of nothing when a script asks for it.
    Library(&'static Library),
    /// What stands for `null` of JSON in a table.
    Null,
    /// A variable that several functions share. No script sees it.
    Shared(Rc<Shared>),
}

/// The derived one copies both words at once: see `Value::put`.
impl Clone for Value {
    #[inline(always)]
    fn clone(&self) -> Self {
        match self {
            Self::Nil => Self::Nil,
            Self::Bool(yes) => Self::Bool(*yes),
            Self::Number(number) => Self::Number(*number),
            Self::Text(text) => Self::Text(text.clone()),
            Self::Table(table) => Self::Table(table.clone()),
            Self::Function(function) => Self::Function(function.clone()),
            Self::Thread(thread) => Self::Thread(thread.clone()),
            Self::Native(native) => Self::Native(native),
            Self::Library(library) => Self::Library(library),
            Self::Null => Self::Null,
            Self::Shared(shared) => Self::Shared(shared.clone()),
        }
    }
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
/// Elements that are nil, and passed over in a step.
const HOLES_PER_STEP: u64 = 8;
/// Texts longer than this cost by their length when they are compared, or looked for in a table.
pub(super) const LONG: usize = 1024;

/// A string.
#[derive(Clone)]
pub struct Text(Rc<TextBody>);

struct TextBody {
    bytes: Bytes,
    meter: Rc<Meter>,
    /// Once it has been a key.
    hash: OnceCell<u32>,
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
        Self(Rc::new(TextBody { bytes, meter: meter.clone(), hash: OnceCell::new() }))
    }

    /// Its bytes.
    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        &self.0.bytes
    }

    /// Counts that it is hashed and compared. Not where that is done: how often a table does it
    /// differs between processors.
    #[inline]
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
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0) || are_same(self.bytes(), other.bytes())
    }
}

/// Most names that differ are told without a call.
#[inline]
fn are_same(one: &[u8], other: &[u8]) -> bool {
    one.len() == other.len() && one.last() == other.last() && one == other
}

/// A table.
#[derive(Clone)]
pub struct Table(Rc<TableBody>);

struct TableBody {
    name: u64,
    account: Account,
    is_fixed: Cell<bool>,
    meta: RefCell<Option<Table>>,
    content: RefCell<Content>,
}

/// The first if the script [follows Lua](super::Limits::follows_lua).
enum Content {
    Slots(Slots),
    Ordered(Ordered),
}

/// An array, and a hash table whose chains run through its own nodes.
#[derive(Default)]
struct Slots {
    /// The first of the array's elements; the others are nil.
    array: Vec<Value>,
    /// So many of those are nil too.
    holes: usize,
    /// Keys from 1 up to this belong to the array, with a value or without.
    size: usize,
    /// None, or a power of two.
    nodes: Box<[Node]>,
    /// No node from here on is free.
    free: usize,
}

/// Free while its key is nil. A field that is taken away keeps its key, so a walk can go on from it.
struct Node {
    key: Value,
    value: Value,
    hash: u32,
    next: u32,
}

/// A list, and the other fields in the order in which they came.
#[derive(Default)]
struct Ordered {
    list: Vec<Value>,
    fields: Fields,
    /// Fields that are nil.
    gone: usize,
    /// The list has been so long, and no field within that has got a value since.
    reach: usize,
}

enum Fields {
    /// None has a long name, of which only one comparison is counted.
    Few(Vec<(Value, Value)>),
    /// Their order does not depend on the hash. With `FixedState` some texts collide at any seed.
    Many(Box<IndexMap<Key, Value, RandomState>>),
}

struct Key(Value);

/// The place in the list that a key names, from 0 on.
#[inline]
fn list_place(key: &Value) -> Option<usize> {
    let &Value::Number(number @ 1.0..) = key else { return None };
    // Built for any x86-64, `fract` is a call: small numbers do without it.
    if f64::from(number as i32) == number {
        return Some(number as i32 as usize - 1);
    }
    // Larger numbers than a list may have elements become the largest, which it has not.
    (number.fract() == 0.0).then(|| number as usize - 1)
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
    /// Lets a coroutine go on with these: what it yields or returns.
    fn resume(&mut self, thread: &Rc<Thread>, values: Vec<Value>) -> Result<Vec<Value>, Trouble>;
    /// The coroutine that runs yields these. Who asks must fail with the answer.
    fn suspend(&mut self, values: Vec<Value>) -> Trouble;
    /// That coroutine.
    fn running(&self) -> Option<Rc<Thread>>;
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
    pub(super) fn function(&self, name: &[u8]) -> Option<&'static Native> {
        self.functions.iter().find(|native| are_same(native.name.as_bytes(), name))
    }

    pub(super) fn get(&self, meter: &Rc<Meter>, key: &Value) -> Result<Value, Excess> {
        let Value::Text(name) = key else { return Ok(Value::Nil) };
        let name = name.bytes().as_ref();
        if let Some(native) = self.function(name) {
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
    /// What the instructions take, if the script has made them itself.
    kept: Option<Rc<Account>>,
    meter: Rc<Meter>,
}

/// A variable that several functions share.
#[derive(Debug)]
pub struct Shared {
    value: RefCell<Value>,
    meter: Rc<Meter>,
}

/// A call of a function of the script.
pub(super) struct Frame {
    pub(super) function: Rc<Function>,
    pub(super) code: Rc<Code>,
    /// The next instruction.
    pub(super) at: usize,
    pub(super) base: usize,
    /// Arguments beyond the parameters.
    pub(super) rest: Rest,
    pub(super) wanted: u8,
}

/// Values that a call has for as long as it lasts.
#[derive(Default)]
pub(super) struct Rest {
    pub(super) values: Vec<Value>,
    meter: Option<Rc<Meter>>,
}

/// Calls that wait, and their registers. Those that run have limits of their own, but any number may wait: these count
/// as held, with the room that they may have.
pub(super) struct Calls {
    stack: Vec<Value>,
    frames: Vec<Frame>,
    _held: Account,
}

/// What a coroutine does.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    Suspended,
    Running,
    /// It has resumed another.
    Normal,
    Dead,
}

/// A coroutine.
pub struct Thread {
    pub(super) name: u64,
    pub(super) status: Cell<Status>,
    /// While it is suspended. At first its function is in the only register.
    pub(super) calls: Cell<Option<Calls>>,
    account: Account,
}

impl Value {
    /// As `=`. That keeps the new value in memory, to be dropped at a panic, and copies it from there in one piece; a
    /// processor that has just written its two words stalls at that for longer than most instructions of Lua take.
    #[inline(always)]
    pub(super) fn put(&mut self, value: ManuallyDrop<Self>) {
        if matches!(
            self,
            Self::Text(_) | Self::Table(_) | Self::Function(_) | Self::Thread(_) | Self::Shared(_)
        ) {
            *self = Self::Nil;
        }
        std::mem::forget(std::mem::replace(self, ManuallyDrop::into_inner(value)));
    }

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
            Self::Thread(_) => "thread",
            Self::Null | Self::Shared(_) => "userdata",
        }
    }

    #[inline]
    pub(super) fn is_nil(&self) -> bool {
        matches!(self, Self::Nil)
    }

    /// Whether it counts as true.
    #[must_use]
    pub fn is_true(&self) -> bool {
        !matches!(self, Self::Nil | Self::Bool(false))
    }

    /// A number, or a text that is one.
    #[inline]
    #[must_use]
    pub fn as_number(&self) -> Option<f64> {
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
                let is_read =
                    one.bytes().len() == other.bytes().len() && !Rc::ptr_eq(&one.0, &other.0);
                if is_read || one.0.meter.counts_whole_texts() {
                    one.weigh();
                }
                one == other
            }
            (Self::Table(one), Self::Table(other)) => one.is_same(other),
            (Self::Function(one), Self::Function(other)) => Rc::ptr_eq(one, other),
            (Self::Thread(one), Self::Thread(other)) => Rc::ptr_eq(one, other),
            (Self::Native(one), Self::Native(other)) => std::ptr::eq(*one, *other),
            (Self::Library(one), Self::Library(other)) => std::ptr::eq(*one, *other),
            _ => false,
        }
    }

    #[inline]
    fn into_part(self) -> Option<Rc<dyn Part>> {
        match self {
            Self::Table(table) => Some(table.into_part()),
            Self::Function(function) => Some(function),
            Self::Thread(thread) => Some(thread),
            Self::Shared(shared) => Some(shared),
            _ => None,
        }
    }
}
