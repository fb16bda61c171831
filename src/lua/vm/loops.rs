//! The rounds of `for`: by numbers, and by an iterator. Three registers hold its state, and its variables follow.

use super::Vm;
use crate::lua::library::{NEXT, NEXT_ELEMENT};
use crate::lua::value::{Trouble, Value};
use std::mem::ManuallyDrop;

impl Vm<'_> {
    pub(super) fn prepare(&mut self, first: usize) -> Result<(), Trouble> {
        for (at, what) in ["initial value", "limit", "step"].into_iter().enumerate() {
            let Some(number) = self.stack[first + at].as_number() else {
                return Err(format!("'for' {what} must be a number").into());
            };
            self.stack[first + at] = Value::Number(number);
        }
        if let (Value::Number(start), Value::Number(step)) =
            (&self.stack[first], &self.stack[first + 2])
        {
            self.stack[first] = Value::Number(start - step);
        }
        Ok(())
    }

    #[inline]
    pub(super) fn next_round(&mut self, first: usize) -> bool {
        let [Value::Number(at), Value::Number(end), Value::Number(step), variable] =
            &mut self.stack[first..first + 4]
        else {
            return false;
        };
        *at += *step;
        let goes_on = if *step > 0.0 { *at <= *end } else { *at >= *end };
        if goes_on {
            variable.put(ManuallyDrop::new(Value::Number(*at)));
        }
        goes_on
    }

    /// Asks the iterator for so many variables. Those of `pairs` and `ipairs` need no call.
    pub(super) fn each(&mut self, first: usize, count: usize) -> Result<(), Trouble> {
        self.frames.last_mut().expect("it runs").at = self.at;
        let may_call = self.may_run(2);
        let (state, variables) = self.stack[first..first + 3 + count].split_at_mut(3);
        match &*state {
            [Value::Native(native), Value::Table(table), key] if native.name == NEXT => {
                let (key, value) = table.next(key)?.unwrap_or_default();
                assign(variables, &key, &value);
            }
            [Value::Native(native), Value::Table(table), Value::Number(at)]
                if std::ptr::eq(*native, &NEXT_ELEMENT) && may_call =>
            {
                // It ends a script where its call would.
                self.meter.step(0)?;
                let key = Value::Number(at + 1.0);
                match table.find(&key) {
                    Some(value) => assign(variables, &key, &value),
                    None => variables.fill(Value::Nil),
                }
            }
            [function @ (Value::Native(_) | Value::Function(_)), arguments @ ..] => {
                let (function, arguments) = (function.clone(), arguments.to_vec());
                let mut results = self.run(&function, arguments)?.into_iter();
                self.stack[first + 3..][..count].fill_with(|| results.next().unwrap_or_default());
            }
            _ => return Err(format!("attempt to call a {} value", state[0].kind()).into()),
        }
        Ok(())
    }
}

#[inline]
fn assign(variables: &mut [Value], key: &Value, value: &Value) {
    let values = [key, value].into_iter().chain(std::iter::repeat(&Value::Nil));
    for (variable, value) in variables.iter_mut().zip(values) {
        variable.put(ManuallyDrop::new(value.clone()));
    }
}
