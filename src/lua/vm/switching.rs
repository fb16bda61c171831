//! From one coroutine to another. Each has registers and frames of its own, so that takes the same time at any depth.
//!
//! A coroutine runs within the call that resumes it, and a yield comes back there as an error would. So, as in Lua 5.1,
//! none goes through a function of ours: that would have to wait on Rust's stack.

use super::Vm;
use crate::effort::Cost;
use crate::lua::code::{ALL, Op};
use crate::lua::value::{Calls, Status, Text, Thread, Trouble, Value};
use std::rc::Rc;

/// The coroutine that runs.
pub(super) struct Running {
    pub(super) thread: Rc<Thread>,
    /// At which it may yield.
    depth: usize,
    /// What it is yielding.
    yielded: Option<Vec<Value>>,
}

impl Vm<'_> {
    pub(super) fn switch_to(
        &mut self,
        thread: &Rc<Thread>,
        values: Vec<Value>,
    ) -> Result<Vec<Value>, Trouble> {
        if thread.status.get() != Status::Suspended {
            return Err(format!("cannot resume {} coroutine", thread.status.get().name()).into());
        }
        self.check_depth()?;
        self.meter.spend(Cost::Elements(1));
        let outer = Calls::take(&self.meter, &mut self.stack, &mut self.frames)?;
        let instruction = self.at;
        self.depth += 1;
        let running = Running { thread: thread.clone(), depth: self.depth, yielded: None };
        self.set_status(Status::Normal);
        let resumer = self.running.replace(running);
        self.set_status(Status::Running);

        let done = self.go_on(thread, values);

        self.running = resumer;
        self.set_status(Status::Running);
        self.depth -= 1;
        self.at = instruction;
        (self.stack, self.frames) = outer.into_parts();
        done
    }

    fn set_status(&self, status: Status) {
        self.running.iter().for_each(|running| running.thread.status.set(status));
    }

    /// Runs it until it yields, returns or fails.
    fn go_on(&mut self, thread: &Thread, values: Vec<Value>) -> Result<Vec<Value>, Trouble> {
        let calls = thread.calls.take().expect("it was suspended");
        (self.stack, self.frames) = calls.into_parts();
        let done = self.hand_in(values).and_then(|()| self.finish(0));
        thread.status.set(Status::Dead);
        match (done, self.running.as_mut().and_then(|running| running.yielded.take())) {
            (Ok(()), _) => Ok(self.stack.drain(..self.open).collect()),
            (Err(Trouble::Error(..)), Some(yielded)) => {
                thread.calls.set(Some(Calls::take(
                    &self.meter,
                    &mut self.stack,
                    &mut self.frames,
                )?));
                thread.status.set(Status::Suspended);
                Ok(yielded)
            }
            // Redis tells the line of an error only where that ends the script.
            (Err(Trouble::Error(value, _)), None) => Err(Trouble::Error(value, None)),
            (Err(other), _) => Err(other),
        }
    }

    /// These are the arguments of its function, or the results of the call that has yielded.
    fn hand_in(&mut self, values: Vec<Value>) -> Result<(), Trouble> {
        let Some(frame) = self.frames.last() else {
            self.stack.extend(values);
            return self.enter(0, self.stack.len(), ALL);
        };
        let (function, wanted) = match frame.code.function.ops[frame.at - 1] {
            Op::Call(function, _, wanted) => (function, wanted),
            Op::TailCall(function, _) => (function, ALL),
            _ => unreachable!("all other instructions call at a greater depth"),
        };
        self.place_results(frame.base + usize::from(function), values, wanted)
    }

    /// What takes these to who has resumed.
    pub(super) fn leave_with(&mut self, values: Vec<Value>) -> Trouble {
        if let Some(running) = self.running.as_mut().filter(|running| running.depth == self.depth) {
            running.yielded = Some(values);
            return Trouble::Error(Value::Nil, None);
        }
        match Text::new(&self.meter, "attempt to yield across metamethod/C-call boundary") {
            Ok(text) => Trouble::Error(Value::Text(text), None),
            Err(excess) => excess.into(),
        }
    }
}
