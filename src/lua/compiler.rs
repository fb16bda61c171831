//! From a script's tree to instructions.
//!
//! Variables and intermediate values have registers, which are given out like a stack. An expression is
//! brought either into a fresh register, which nothing it consists of can read, or to where it stands already
//! (`operand`).

use super::code::{ALL, Constant, Function, Named, Op, Outer, ROW, Register};
use super::lexer::Answer;
use super::parser::Grammar;
use super::tree::{Block, Call, Expression, FunctionBody, Item, Local, Place, Statement};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

/// As in Lua.
const REGISTERS_MAX: usize = 250;

struct Compiler<'a> {
    body: &'a FunctionBody,
    grammar: Grammar,
    function: Function,
    /// Where each variable is.
    registers: Vec<Register>,
    /// For each register, how often it stands there.
    variables: Vec<usize>,
    free: usize,
    /// Jumps out of each loop around.
    breaks: Vec<Vec<usize>>,
    texts: BTreeMap<Bytes, u32>,
    numbers: BTreeMap<u64, u32>,
    line: u32,
}

pub(super) fn compile(
    body: &FunctionBody,
    grammar: Grammar,
) -> Result<Arc<Function>, (u32, String)> {
    let mut variables = vec![0; 1 << Register::BITS];
    variables[0] = body.locals.len();
    let mut compiler = Compiler {
        body,
        grammar,
        function: Function { takes_more: body.takes_more, ..Function::default() },
        registers: vec![0; body.locals.len()],
        variables,
        free: 0,
        breaks: Vec::new(),
        texts: BTreeMap::new(),
        numbers: BTreeMap::new(),
        line: body.line,
    };
    compiler.function().map_err(|trouble| (compiler.line, trouble))?;
    Ok(Arc::new(compiler.function))
}

impl Compiler<'_> {
    fn function(&mut self) -> Answer<()> {
        for outer in &self.body.outer {
            self.function.outer.push(match outer.place {
                // Set by the function around it, which knows its registers.
                Place::Local(_) => Outer::Register(0),
                Place::Outer(number) => Outer::Outer(number),
            });
        }
        self.function.parameters = u8::try_from(self.body.parameters.len()).unwrap_or(u8::MAX);
        for local in &self.body.parameters {
            let register = self.fresh()?;
            self.settle(*local, register);
        }
        self.block(&self.body.block)?;
        self.emit(Op::Return(0, 0));
        Ok(())
    }

    fn emit(&mut self, op: Op) -> usize {
        self.function.ops.push(op);
        self.function.lines.push(self.line);
        self.function.ops.len() - 1
    }

    fn here(&self) -> u32 {
        u32::try_from(self.function.ops.len()).expect("a script is not that long")
    }

    /// Lets jumps go to where the next instruction will be.
    fn land(&mut self, jumps: impl IntoIterator<Item = usize>) {
        let here = self.here();
        for jump in jumps {
            match &mut self.function.ops[jump] {
                Op::Jump(to)
                | Op::JumpIf(_, to)
                | Op::JumpUnless(_, to)
                | Op::PrepareFor(_, to) => *to = here,
                other => unreachable!("{other:?} is no jump"),
            }
        }
    }

    fn fresh(&mut self) -> Answer<Register> {
        if self.free >= REGISTERS_MAX {
            return Err("function or expression too complex".to_owned());
        }
        self.free += 1;
        self.function.registers = self.function.registers.max(self.free + 1);
        Ok(u8::try_from(self.free - 1).expect("below the limit"))
    }

    fn text(&mut self, text: &Bytes) -> u32 {
        let Function { constants, texts, text_bytes, .. } = &mut self.function;
        *self.texts.entry(text.clone()).or_insert_with(|| {
            (*texts, *text_bytes) = (*texts + 1, *text_bytes + text.len());
            constants.push(Constant::Text(text.clone()));
            u32::try_from(constants.len() - 1).expect("a script is not that long")
        })
    }

    fn number(&mut self, number: f64) -> u32 {
        let constants = &mut self.function.constants;
        *self.numbers.entry(number.to_bits()).or_insert_with(|| {
            constants.push(Constant::Number(number));
            u32::try_from(constants.len() - 1).expect("a script is not that long")
        })
    }

    /// The number of a key that is a text, if it is small enough for an instruction with three parts.
    fn field(&mut self, key: &Expression) -> Option<u16> {
        let Expression::Text(text) = key else { return None };
        u16::try_from(self.text(text)).ok()
    }

    /// Remembers for errors what a register of the last instruction holds.
    fn named(&mut self, register: Register, value: &Expression) {
        let (kind, name) = match value {
            Expression::Local(local) => ("local", self.body.locals[*local].name.clone()),
            Expression::Outer(number) => {
                ("upvalue", self.body.outer[usize::from(*number)].name.clone())
            }
            Expression::Global(name, _) => ("global", name.clone()),
            Expression::Index(_, key, _) => match &**key {
                Expression::Text(name) => ("field", name.clone()),
                _ => return,
            },
            _ => return,
        };
        let at = self.here() - 1;
        self.function.names.push(Named { at, register, kind, name });
    }

    /// A register becomes a variable.
    fn settle(&mut self, local: Local, register: Register) {
        self.variables[usize::from(self.registers[local])] -= 1;
        self.variables[usize::from(register)] += 1;
        self.registers[local] = register;
        if self.body.locals[local].is_shared {
            self.emit(Op::Share(register));
        }
    }

    fn block(&mut self, block: &Block) -> Answer<()> {
        let free = self.free;
        self.open_block(block)?;
        self.free = free;
        Ok(())
    }

    fn open_block(&mut self, block: &Block) -> Answer<()> {
        block.iter().try_for_each(|statement| self.statement(statement))
    }

    fn statement(&mut self, statement: &Statement) -> Answer<()> {
        let free = self.free;
        match statement {
            Statement::Local(locals, values) => {
                let first = self.free;
                self.exactly(values, locals.len())?;
                for (at, local) in locals.iter().enumerate() {
                    self.settle(*local, u8::try_from(first + at).expect("registers are few"));
                }
                // They stay.
                return Ok(());
            }
            Statement::LocalFunction(local, body) => {
                let register = self.fresh()?;
                self.emit(Op::Nil(register, 1));
                self.settle(*local, register);
                let made = self.fresh()?;
                self.closure(body, made)?;
                self.store(&Expression::Local(*local), made)?;
                self.free -= 1;
                return Ok(());
            }
            Statement::Assign(targets, values, line) => {
                self.line = *line;
                self.assign(targets, values)?;
            }
            Statement::Call(call) => self.call(call, 0)?,
            Statement::Do(block) => self.block(block)?,
            Statement::While(condition, block) => {
                let start = self.here();
                let out = self.unless(condition)?;
                self.free = free;
                self.rounds(|compiler| {
                    compiler.block(block)?;
                    compiler.emit(Op::Jump(start));
                    compiler.land(out);
                    Ok(())
                })?;
            }
            Statement::Repeat(block, condition) => {
                let start = self.here();
                self.rounds(|compiler| {
                    compiler.open_block(block)?;
                    for jump in compiler.unless(condition)? {
                        match &mut compiler.function.ops[jump] {
                            Op::Jump(to) | Op::JumpUnless(_, to) => *to = start,
                            other => unreachable!("{other:?} is no jump"),
                        }
                    }
                    Ok(())
                })?;
            }
            Statement::If(branches, other) => self.branches(branches, other.as_ref())?,
            Statement::For(local, bounds, block, line) => {
                self.line = *line;
                self.counted(*local, bounds, block)?;
            }
            Statement::Each(locals, values, block, line) => {
                self.line = *line;
                self.each(locals, values, block)?;
            }
            Statement::Return(values, line) => {
                self.line = *line;
                self.give_back(values)?;
            }
            Statement::Break => {
                let jump = self.emit(Op::Jump(0));
                self.breaks.last_mut().expect("the parser saw a loop").push(jump);
            }
        }
        self.free = free;
        Ok(())
    }

    /// A loop, behind which `break` leads.
    fn rounds(&mut self, work: impl FnOnce(&mut Self) -> Answer<()>) -> Answer<()> {
        self.breaks.push(Vec::new());
        work(self)?;
        let breaks = self.breaks.pop().expect("just pushed");
        self.land(breaks);
        Ok(())
    }

    fn branches(&mut self, branches: &[(Expression, Block)], other: Option<&Block>) -> Answer<()> {
        let mut ends = Vec::new();
        for (at, (condition, block)) in branches.iter().enumerate() {
            let free = self.free;
            let out = self.unless(condition)?;
            self.free = free;
            self.block(block)?;
            if other.is_some() || at + 1 < branches.len() {
                ends.push(self.emit(Op::Jump(0)));
            }
            self.land(out);
        }
        if let Some(block) = other {
            self.block(block)?;
        }
        self.land(ends);
        Ok(())
    }

    fn counted(&mut self, local: Local, bounds: &[Expression; 3], block: &Block) -> Answer<()> {
        let first = self.push(&bounds[0])?;
        self.push(&bounds[1])?;
        self.push(&bounds[2])?;
        let variable = self.fresh()?;
        self.rounds(|compiler| {
            let start = compiler.emit(Op::PrepareFor(first, 0));
            compiler.settle(local, variable);
            compiler.block(block)?;
            compiler.land([start]);
            compiler
                .emit(Op::For(first, u32::try_from(start + 1).expect("a script is not that long")));
            Ok(())
        })
    }

    fn each(&mut self, locals: &[Local], values: &[Expression], block: &Block) -> Answer<()> {
        let first = u8::try_from(self.free).expect("registers are few");
        self.exactly(values, 3)?;
        let variables = locals.iter().map(|_| self.fresh()).collect::<Answer<Vec<_>>>()?;
        self.rounds(|compiler| {
            let start = compiler.emit(Op::Jump(0));
            let inside = compiler.here();
            for (local, register) in locals.iter().zip(&variables) {
                compiler.settle(*local, *register);
            }
            compiler.block(block)?;
            compiler.land([start]);
            compiler.emit(Op::Each(first, u8::try_from(locals.len()).unwrap_or(u8::MAX)));
            compiler.emit(Op::EndEach(first, inside));
            Ok(())
        })
    }

    fn give_back(&mut self, values: &[Expression]) -> Answer<()> {
        if let [Expression::Call(call)] = values {
            let at = self.fresh()?;
            let count = self.called(call, at)?;
            self.emit(Op::TailCall(at, count));
            self.name_call(call, at);
            self.emit(Op::Return(at, ALL));
            return Ok(());
        }
        let first = u8::try_from(self.free).expect("registers are few");
        let count = self.several(values)?;
        self.emit(Op::Return(first, count));
        Ok(())
    }

    fn assign(&mut self, targets: &[Expression], values: &[Expression]) -> Answer<()> {
        if let ([target], [value]) = (targets, values) {
            return self.assign_one(target, value);
        }
        let mut places = Vec::with_capacity(targets.len());
        for target in targets {
            places.push(match target {
                Expression::Index(table, key, line) => {
                    let place = (self.push(table)?, self.push(key)?, *line);
                    Some(place)
                }
                _ => None,
            });
        }
        let first = self.free;
        self.exactly(values, targets.len())?;
        for (at, (target, place)) in targets.iter().zip(&places).enumerate() {
            let (Expression::Index(table, key, _), Some((object, index, _))) = (target, place)
            else {
                continue;
            };
            for (part, register) in [(table, object), (key, index)] {
                // Lua copies at once what a later target assigns (`check_conflict`).
                let Expression::Local(local) = **part else { continue };
                let is_part = |later: &_| matches!(later, Expression::Local(it) if *it == local);
                if !targets[at..].iter().any(is_part) {
                    self.renew(part, *register, values.iter().chain(targets));
                }
            }
        }
        for (at, (target, place)) in targets.iter().zip(places).enumerate().rev() {
            let value = u8::try_from(first + at).expect("registers are few");
            match place {
                Some((table, key, line)) => {
                    self.line = line;
                    self.emit(Op::SetIndex(table, key, value));
                }
                None => self.store(target, value)?,
            }
        }
        Ok(())
    }

    fn assign_one(&mut self, target: &Expression, value: &Expression) -> Answer<()> {
        match target {
            Expression::Index(table, key, line) => {
                let object = self.operand(table)?;
                if let Some(field) = self.field(key) {
                    let new = self.operand(value)?;
                    self.renew(table, object, [value]);
                    self.line = *line;
                    self.emit(Op::SetField(object, field, new));
                } else {
                    let (index, new) = (self.operand(key)?, self.operand(value)?);
                    self.renew(table, object, [key, value]);
                    self.renew(key, index, [value]);
                    self.line = *line;
                    self.emit(Op::SetIndex(object, index, new));
                }
                self.named(object, table);
                Ok(())
            }
            // What is written last may go there at once.
            Expression::Local(local)
                if !self.body.locals[*local].is_shared
                    && matches!(value, Expression::Arithmetic(..) | Expression::Number(_)) =>
            {
                self.into(value, self.registers[*local])
            }
            _ => {
                let value = self.operand(value)?;
                self.store(target, value)
            }
        }
    }

    /// Gives a variable the value of a register.
    fn store(&mut self, target: &Expression, value: Register) -> Answer<()> {
        match target {
            Expression::Local(local) => {
                let register = self.registers[*local];
                let is_shared = self.body.locals[*local].is_shared;
                let set = if is_shared { Op::SetShared } else { Op::Move };
                self.emit(set(register, value));
            }
            Expression::Outer(number) => {
                self.emit(Op::SetOuter(*number, value));
            }
            Expression::Global(name, _) => {
                let name = self.text(name);
                self.emit(Op::SetGlobal(name, value));
            }
            _ => return Err("cannot assign to this".to_owned()),
        }
        Ok(())
    }

    /// So many values in fresh registers, whatever the number of expressions.
    fn exactly(&mut self, values: &[Expression], wanted: usize) -> Answer<()> {
        let first = self.free;
        for (at, value) in values.iter().enumerate() {
            let missing = wanted.saturating_sub(at);
            let is_last = at + 1 == values.len();
            match value {
                Expression::Call(call) if is_last && missing > 1 => {
                    self.call(call, u8::try_from(missing).unwrap_or(u8::MAX - 1))?;
                    while self.free < first + wanted {
                        self.fresh()?;
                    }
                }
                Expression::Rest if is_last && missing > 1 => {
                    let register = self.fresh()?;
                    while self.free < first + wanted {
                        self.fresh()?;
                    }
                    self.emit(Op::Rest(register, u8::try_from(missing).unwrap_or(u8::MAX - 1)));
                }
                value => {
                    self.push(value)?;
                }
            }
        }
        if self.free < first + wanted {
            let missing = u8::try_from(first + wanted - self.free).unwrap_or(u8::MAX);
            let register = self.fresh()?;
            while self.free < first + wanted {
                self.fresh()?;
            }
            self.emit(Op::Nil(register, missing));
        }
        self.free = first + wanted;
        Ok(())
    }

    /// All values in fresh registers: how many, or [`ALL`].
    fn several(&mut self, values: &[Expression]) -> Answer<u8> {
        for (at, value) in values.iter().enumerate() {
            match value {
                Expression::Call(call) if at + 1 == values.len() => {
                    self.call(call, ALL)?;
                    return Ok(ALL);
                }
                Expression::Rest if at + 1 == values.len() => {
                    let register = self.fresh()?;
                    self.emit(Op::Rest(register, ALL));
                    return Ok(ALL);
                }
                value => {
                    self.push(value)?;
                }
            }
        }
        Ok(u8::try_from(values.len()).expect("registers are few"))
    }

    /// A value in a fresh register.
    fn push(&mut self, value: &Expression) -> Answer<Register> {
        let register = self.fresh()?;
        self.into(value, register)?;
        Ok(register)
    }

    /// A value where it stands, or else in a fresh register.
    fn operand(&mut self, value: &Expression) -> Answer<Register> {
        match value {
            Expression::Local(local) if !self.body.locals[*local].is_shared => {
                Ok(self.registers[*local])
            }
            _ => self.push(value),
        }
    }

    /// Lua reads a variable when the instruction runs. So one that functions share is read again,
    /// if what came behind it may have called any.
    fn renew<'e>(
        &mut self,
        value: &Expression,
        register: Register,
        behind: impl IntoIterator<Item = &'e Expression>,
    ) {
        use Expression::{Bool, Local, Nil, Number, Outer, Text};
        let is_plain =
            |value: &_| matches!(value, Nil | Bool(_) | Number(_) | Text(_) | Local(_) | Outer(_));
        if let Local(local) = value
            && self.body.locals[*local].is_shared
            && self.grammar == Grammar::Exact
            && !behind.into_iter().all(is_plain)
        {
            self.emit(Op::GetShared(register, self.registers[*local]));
        }
    }

    /// The left side of an operator whose result goes to this register: a long chain of them takes no other.
    fn left(&mut self, value: &Expression, to: Register) -> Answer<Register> {
        // That of a variable may still be read by the right side.
        let is_variable = self.variables[usize::from(to)] > 0;
        if let Expression::Arithmetic(..) | Expression::Compare(..) = value
            && !is_variable
        {
            self.into(value, to)?;
            return Ok(to);
        }
        self.operand(value)
    }

    /// Jumps that are taken if the condition does not hold.
    fn unless(&mut self, condition: &Expression) -> Answer<Vec<usize>> {
        match condition {
            Expression::Bool(true) => Ok(Vec::new()),
            Expression::And(one, other) => {
                let mut jumps = self.unless(one)?;
                jumps.extend(self.unless(other)?);
                Ok(jumps)
            }
            _ => {
                let register = self.operand(condition)?;
                Ok(vec![self.emit(Op::JumpUnless(register, 0))])
            }
        }
    }

    /// Brings a value into a register that it does not read itself. What lies above is free.
    fn into(&mut self, value: &Expression, to: Register) -> Answer<()> {
        let free = self.free;
        match value {
            Expression::Nil => {
                self.emit(Op::Nil(to, 1));
            }
            Expression::Bool(yes) => {
                self.emit(Op::Bool(to, *yes));
            }
            Expression::Number(number) => {
                let number = self.number(*number);
                self.emit(Op::Constant(to, number));
            }
            Expression::Text(text) => {
                let text = self.text(text);
                self.emit(Op::Constant(to, text));
            }
            Expression::Rest => {
                self.emit(Op::Rest(to, 1));
            }
            Expression::Function(body) => self.closure(body, to)?,
            Expression::Local(local) => {
                let is_shared = self.body.locals[*local].is_shared;
                let get = if is_shared { Op::GetShared } else { Op::Move };
                self.emit(get(to, self.registers[*local]));
            }
            Expression::Outer(number) => {
                self.emit(Op::GetOuter(to, *number));
            }
            Expression::Global(name, line) => {
                self.line = *line;
                let name = self.text(name);
                self.emit(Op::GetGlobal(to, name));
            }
            Expression::Index(table, key, line) => {
                let object = self.operand(table)?;
                if let Some(field) = self.field(key) {
                    self.line = *line;
                    self.emit(Op::Field(to, object, field));
                } else {
                    let index = self.operand(key)?;
                    self.renew(table, object, [&**key]);
                    self.line = *line;
                    self.emit(Op::Index(to, object, index));
                }
                self.named(object, table);
            }
            Expression::Call(call) => {
                if usize::from(to) + 1 == free {
                    self.call_at(call, to, 1)?;
                } else {
                    let at = self.fresh()?;
                    self.call_at(call, at, 1)?;
                    self.emit(Op::Move(to, at));
                }
            }
            Expression::One(value) => self.into(value, to)?,
            Expression::Table(items, line) => self.table(items, *line, to)?,
            Expression::And(one, other) => {
                self.into(one, to)?;
                let jump = self.emit(Op::JumpUnless(to, 0));
                self.into(other, to)?;
                self.land([jump]);
            }
            Expression::Or(one, other) => {
                self.into(one, to)?;
                let jump = self.emit(Op::JumpIf(to, 0));
                self.into(other, to)?;
                self.land([jump]);
            }
            Expression::Not(value) => {
                let value = self.operand(value)?;
                self.emit(Op::Not(to, value));
            }
            Expression::Negate(value, line) => self.one(Op::Negate, value, *line, to)?,
            Expression::Length(value, line) => self.one(Op::Length, value, *line, to)?,
            Expression::Arithmetic(kind, one, other, line) => {
                let (left, right) = (self.left(one, to)?, self.operand(other)?);
                self.renew(one, left, [&**other]);
                self.line = *line;
                self.emit(Op::Arithmetic(*kind, to, left, right));
                self.named(left, one);
                self.named(right, other);
            }
            Expression::Compare(kind, one, other, line) => {
                let (left, right) = (self.left(one, to)?, self.operand(other)?);
                self.renew(one, left, [&**other]);
                self.line = *line;
                self.emit(Op::Compare(*kind, to, left, right));
            }
            Expression::Join(parts, line) => {
                let first = u8::try_from(self.free).expect("registers are few");
                for part in parts {
                    self.push(part)?;
                }
                self.line = *line;
                self.emit(Op::Join(
                    to,
                    first,
                    u8::try_from(parts.len()).expect("registers are few"),
                ));
                for (register, part) in (first..).zip(parts) {
                    self.named(register, part);
                }
            }
        }
        self.free = free;
        Ok(())
    }

    fn one(
        &mut self,
        op: fn(Register, Register) -> Op,
        value: &Expression,
        line: u32,
        to: Register,
    ) -> Answer<()> {
        let register = self.operand(value)?;
        self.line = line;
        self.emit(op(to, register));
        self.named(register, value);
        Ok(())
    }

    fn closure(&mut self, body: &FunctionBody, to: Register) -> Answer<()> {
        let function = compile(body, self.grammar).map_err(|(line, trouble)| {
            self.line = line;
            trouble
        })?;
        let mut function = Arc::into_inner(function).expect("nobody else has it yet");
        for (outer, known) in body.outer.iter().zip(&mut function.outer) {
            if let Place::Local(local) = outer.place {
                *known = Outer::Register(self.registers[local]);
            }
        }
        let number = u16::try_from(self.function.functions.len());
        let number = number.map_err(|_| "too many functions".to_owned())?;
        self.function.functions.push(Arc::new(function));
        self.emit(Op::Function(to, number));
        Ok(())
    }

    fn table(&mut self, items: &[Item], line: u32, to: Register) -> Answer<()> {
        // Elements wait right behind their table.
        let table = self.fresh()?;
        self.line = line;
        self.emit(Op::Table(table));
        let free = self.free;
        let (mut gathered, mut row) = (0, 0_u16);
        for (at, item) in items.iter().enumerate() {
            match item {
                Item::Field(key, value) => {
                    let before = self.free;
                    let (index, new) = (self.operand(key)?, self.operand(value)?);
                    self.renew(key, index, [value]);
                    self.emit(Op::SetIndex(table, index, new));
                    self.free = before;
                }
                Item::Element(value) => {
                    if at + 1 == items.len()
                        && matches!(value, Expression::Call(_) | Expression::Rest)
                    {
                        self.several(std::slice::from_ref(value))?;
                        self.emit(Op::Append(table, ALL, row));
                        gathered = 0;
                        continue;
                    }
                    self.push(value)?;
                    gathered += 1;
                    if gathered == ROW {
                        self.emit(Op::Append(table, ROW as u8, row));
                        row = row.checked_add(1).ok_or("a table has too many elements")?;
                        (gathered, self.free) = (0, free);
                    }
                }
            }
        }
        if gathered > 0 {
            self.emit(Op::Append(table, gathered as u8, row));
        }
        self.emit(Op::Move(to, table));
        Ok(())
    }

    /// The function in this register, the last that is taken, and its arguments behind it: how many.
    fn called(&mut self, call: &Call, at: Register) -> Answer<u8> {
        if let Some(method) = &call.method {
            let object = self.operand(&call.function)?;
            let name = u16::try_from(self.text(method)).map_err(|_| "too many names".to_owned())?;
            self.line = call.line;
            self.emit(Op::Method(at, object, name));
            self.named(object, &call.function);
            // The object is the first argument.
            self.free = usize::from(at) + 1;
            self.fresh()?;
        } else {
            self.into(&call.function, at)?;
        }
        let count = self.several(&call.arguments)?;
        self.line = call.line;
        Ok(if count == ALL { ALL } else { count + u8::from(call.method.is_some()) })
    }

    /// A call: its results stand from this register on, the last that is taken.
    fn call_at(&mut self, call: &Call, at: Register, results: u8) -> Answer<()> {
        let count = self.called(call, at)?;
        self.emit(Op::Call(at, count, results));
        self.name_call(call, at);
        self.free = usize::from(at) + 1;
        Ok(())
    }

    fn name_call(&mut self, call: &Call, register: Register) {
        let Some(name) = call.method.clone() else { return self.named(register, &call.function) };
        let at = self.here() - 1;
        self.function.names.push(Named { at, register, kind: "method", name });
    }

    /// A call with its results in fresh registers, of which only the first is taken.
    fn call(&mut self, call: &Call, results: u8) -> Answer<()> {
        let at = self.fresh()?;
        self.call_at(call, at, results)
    }
}
