//! Calls that are under way, and coroutines, which keep theirs while they do not run: how these count, and go.

use super::{Calls, Frame, Rest, Status, Thread, Value};
use crate::lua::meter::{Account, Excess, Meter, Part};
use std::cell::Cell;
use std::fmt;
use std::rc::Rc;

// These decide what a script may do, so they are fixed.
const THREAD_BYTES: usize = 512;
const FRAME_BYTES: usize = 80;
const VALUE_BYTES: usize = 16;
/// Calls that wait have room for so many more registers and frames than twice theirs, at most.
const SPARE: usize = 4;

impl Rest {
    pub(in crate::lua) fn new(values: Vec<Value>, meter: &Rc<Meter>) -> Result<Self, Excess> {
        meter.hold(values.len() * VALUE_BYTES)?;
        Ok(Self { values, meter: Some(meter.clone()) })
    }
}

impl Drop for Rest {
    fn drop(&mut self) {
        if let Some(meter) = &self.meter {
            meter.release(self.values.len() * VALUE_BYTES);
        }
    }
}

impl Calls {
    /// Takes both, if there is room for them.
    pub(in crate::lua) fn take(
        meter: &Rc<Meter>,
        stack: &mut Vec<Value>,
        frames: &mut Vec<Frame>,
    ) -> Result<Self, Excess> {
        let held = Account::new(meter);
        held.hold(2 * (stack.len() * VALUE_BYTES + frames.len() * FRAME_BYTES))?;
        Ok(Self { stack: take_fitted(stack), frames: take_fitted(frames), _held: held })
    }

    /// They are to run.
    pub(in crate::lua) fn into_parts(self) -> (Vec<Value>, Vec<Frame>) {
        (self.stack, self.frames)
    }
}

/// Without the room that deeper calls have left.
fn take_fitted<T>(all: &mut Vec<T>) -> Vec<T> {
    if all.capacity() > 2 * all.len() + SPARE {
        all.shrink_to(all.len() + all.len() / 2 + SPARE);
    }
    std::mem::take(all)
}

impl Part for Calls {
    // Only the meter has them as a part, to drop them.
    fn empty(&self) {}
}

impl Status {
    pub(in crate::lua) fn name(self) -> &'static str {
        match self {
            Self::Suspended => "suspended",
            Self::Running => "running",
            Self::Normal => "normal",
            Self::Dead => "dead",
        }
    }
}

impl Thread {
    pub(in crate::lua) fn made(meter: &Rc<Meter>, function: Value) -> Result<Value, Excess> {
        let account = Account::new(meter);
        account.hold(THREAD_BYTES)?;
        let calls = Cell::new(Some(Calls::take(meter, &mut vec![function], &mut Vec::new())?));
        let status = Cell::new(Status::Suspended);
        let thread = Rc::new(Self { name: meter.name(), status, calls, account });
        meter.know(Rc::downgrade(&(thread.clone() as Rc<dyn Part>)));
        Ok(Value::Thread(thread))
    }
}

impl Part for Thread {
    fn empty(&self) {
        let calls = self.calls.take().map(|calls| Rc::new(calls) as Rc<dyn Part>);
        self.account.meter.drop_later(calls.into_iter());
    }
}

impl Drop for Thread {
    fn drop(&mut self) {
        self.empty();
    }
}

impl fmt::Debug for Thread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "thread {}", self.name)
    }
}
