//! Lua 5.1, for scripts that run as part of the replicated state.
//!
//! Every replica runs every script, so a script that hangs, crashes or ends otherwise on one of them would
//! harm all. That is why this is not Lua's own program: its version 5.1 is no longer cared for and has known
//! holes in memory safety (CVE-2025-49844, -46817), copies of long texts cost it nothing, and its `pow` is that
//! of the system. Here all that a script does is counted, and the same everywhere.
//!
//! | file | is |
//! |---|---|
//! | `lexer`, `parser`, `tree` | from a text to its grammar |
//! | `compiler`, `code` | to instructions |
//! | `vm` | which run here |
//! | `value`, `number`, `meter` | values, numbers as text, what a script uses |
//! | `library` | what scripts find: `string`, `table`, `cjson`, … |
//!
//! What differs from Lua 5.1: there is no `getfenv`.

mod code;
mod compiler;
mod lexer;
mod library;
mod meter;
mod number;
mod parser;
#[cfg(test)]
mod tests;
mod tree;
mod value;
mod vm;

pub use meter::{Excess, Limits, Meter};
pub use number::show as show_number;
pub use parser::Grammar;
pub use value::{
    Arguments, Constant, Function, Library, Machine, Native, Run as Call, Table, Text, Thread,
    Trouble, Value,
};
pub use vm::Host;

use bytes::Bytes;
use std::rc::Rc;
use std::sync::Arc;
use value::{Body, Code};

/// A script that was understood. Cloning gives another handle.
#[derive(Clone, Debug)]
pub struct Script(Arc<code::Function>);

/// What is wrong with a text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{line}: {text}")]
pub struct Wrong {
    /// In which line.
    pub line: u32,
    /// What.
    pub text: String,
}

impl Script {
    /// Reads a script.
    ///
    /// # Errors
    /// When it is none.
    pub fn new(text: &[u8]) -> Result<Self, Wrong> {
        Self::by(Grammar::Full, text)
    }

    /// The same by this grammar.
    ///
    /// # Errors
    /// When it is none.
    pub fn by(grammar: Grammar, text: &[u8]) -> Result<Self, Wrong> {
        compile(text, grammar).map(Self)
    }

    /// Runs it in a new machine, and shows `finish` what it returned or what ended it: that falls apart with the
    /// machine.
    pub fn run<T>(
        &self,
        host: &mut dyn Host,
        run: &Run<'_>,
        finish: impl FnOnce(Result<&Value, Trouble>) -> T,
    ) -> T {
        let work = if host.runs_library() { Self::as_library } else { Self::as_script };
        let meter = Meter::new(run.limits);
        let mut vm = match vm::Vm::new(host, meter, run.name, run.seed) {
            Ok(vm) => vm,
            Err(trouble) => return finish(Err(trouble)),
        };
        match work(self, &mut vm, run) {
            Ok(results) => finish(Ok(results.first().unwrap_or(&Value::Nil))),
            Err(trouble) => finish(Err(trouble)),
        }
    }

    fn as_script(&self, vm: &mut vm::Vm<'_>, run: &Run<'_>) -> Result<Vec<Value>, Trouble> {
        for (name, words) in run.lists {
            vm.globals().set_name(name, list(vm.meter(), words)?)?;
        }
        self.results(vm)
    }

    fn as_library(&self, vm: &mut vm::Vm<'_>, run: &Run<'_>) -> Result<Vec<Value>, Trouble> {
        self.results(vm)?;
        let callee = vm.callee()?;
        let lists = run.lists.iter().map(|(_, words)| list(vm.meter(), words));
        let lists = lists.collect::<Result<_, _>>()?;
        vm.call(&callee, lists)
    }

    fn results(&self, vm: &mut vm::Vm<'_>) -> Result<Vec<Value>, Trouble> {
        let meter = vm.meter().clone();
        vm.globals().fix();
        let code = Code::load(&meter, &self.0, None)?;
        let function = Function::made(&meter, Body::Lua(code, Vec::new()))?;
        vm.call(&function, Vec::new())
    }
}

fn list(meter: &Rc<Meter>, words: &[Bytes]) -> Result<Value, Trouble> {
    let list = Table::new(meter)?;
    for (before, word) in words.iter().enumerate() {
        list.push(before, Value::Text(Text::new(meter, word.clone())?))?;
    }
    Ok(Value::Table(list))
}

/// How a script runs.
#[derive(Clone, Copy, Debug)]
pub struct Run<'a> {
    /// What errors call it.
    pub name: &'static str,
    /// Lists of texts that it finds as global variables.
    pub lists: &'a [(&'static str, &'a [Bytes])],
    /// From where random numbers come.
    pub seed: u64,
    /// How far it may go.
    pub limits: Limits,
}

fn compile(text: &[u8], grammar: Grammar) -> Result<Arc<code::Function>, Wrong> {
    let wrong = |(line, text)| Wrong { line, text };
    compiler::compile(&parser::parse(text, grammar).map_err(wrong)?, grammar).map_err(wrong)
}
