//! A script as its grammar sees it, with each variable found.

use super::code::{Arithmetic, Comparison};
use bytes::Bytes;

/// A local variable of a function, by its number there.
pub(super) type Local = usize;

#[derive(Debug)]
pub(super) enum Expression {
    Nil,
    Bool(bool),
    Number(f64),
    Text(Bytes),
    /// `...`
    Rest,
    /// How many values that stands for.
    RestLength,
    Function(Box<FunctionBody>),
    Local(Local),
    /// A variable of a function around this one.
    Outer(u8),
    Global(Bytes, u32),
    Index(Box<Expression>, Box<Expression>, u32),
    Call(Box<Call>),
    Arithmetic(Arithmetic, Box<Expression>, Box<Expression>, u32),
    Compare(Comparison, Box<Expression>, Box<Expression>, u32),
    Join(Vec<Expression>, u32),
    And(Box<Expression>, Box<Expression>),
    Or(Box<Expression>, Box<Expression>),
    Not(Box<Expression>),
    Negate(Box<Expression>, u32),
    Length(Box<Expression>, u32),
    /// List items, and fields with their keys, in the order written.
    Table(Vec<Item>, u32),
    /// In parentheses: one value, whatever is inside.
    One(Box<Expression>),
}

#[derive(Debug)]
pub(super) enum Item {
    Element(Expression),
    Field(Expression, Expression),
}

#[derive(Debug)]
pub(super) struct Call {
    pub(super) function: Expression,
    /// `object:method(…)`.
    pub(super) method: Option<Bytes>,
    pub(super) arguments: Vec<Expression>,
    pub(super) line: u32,
}

#[derive(Debug)]
pub(super) enum Statement {
    Local(Vec<Local>, Vec<Expression>),
    /// `local function`, which may call itself.
    LocalFunction(Local, Box<FunctionBody>),
    Assign(Vec<Expression>, Vec<Expression>, u32),
    Call(Box<Call>),
    Do(Block),
    While(Expression, Block),
    Repeat(Block, Expression),
    /// Conditions with their blocks, and `else`.
    If(Vec<(Expression, Block)>, Option<Block>),
    /// Start, end and step.
    For(Local, Box<[Expression; 3]>, Block, u32),
    Each(Vec<Local>, Vec<Expression>, Block, u32),
    Return(Vec<Expression>, u32),
    Break,
}

pub(super) type Block = Vec<Statement>;

#[derive(Debug, Default)]
pub(super) struct FunctionBody {
    pub(super) parameters: Vec<Local>,
    pub(super) takes_more: bool,
    pub(super) block: Block,
    pub(super) locals: Vec<Variable>,
    pub(super) outer: Vec<Outer>,
    pub(super) line: u32,
}

#[derive(Debug)]
pub(super) struct Variable {
    pub(super) name: Bytes,
    /// A function inside uses it.
    pub(super) is_shared: bool,
    /// Anything does.
    pub(super) is_used: bool,
}

/// Where a function finds a variable of those around it.
#[derive(Debug)]
pub(super) struct Outer {
    pub(super) name: Bytes,
    pub(super) place: Place,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// It is one of the function around it.
    Local(Local),
    /// That one finds it further out.
    Outer(u8),
}
