//! From a script's tree to instructions.
//!
//! Variables and intermediate values have registers, which are given out like a stack. An expression is
//! brought either into a fresh register, which nothing it consists of can read, or to where it stands already
//! (`operand`).

mod expressions;
mod statements;

use super::code::{Constant, Function, Named, Op, Outer, Register};
use super::lexer::Answer;
use super::parser::Grammar;
use super::tree::{Expression, FunctionBody, Local, Place};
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
}
