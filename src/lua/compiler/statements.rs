//! Instructions for blocks, loops and assignments.

use super::Compiler;
use crate::lua::code::{ALL, Op, Register};
use crate::lua::lexer::Answer;
use crate::lua::tree::{Block, Expression, Local, Statement};

impl Compiler<'_> {
    pub(super) fn block(&mut self, block: &Block) -> Answer<()> {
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
}
