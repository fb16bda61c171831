//! What operators do with values: fields, arithmetic, comparison, joining, and what metatables say of them.

use super::globals::nonexistent;
use super::{METAS_MAX, Vm};
use crate::effort::Cost;
use crate::lua::code::{Arithmetic, Comparison, Register};
use crate::lua::meter::{BYTES_PER_STEP, Excess, Meter};
use crate::lua::number;
use crate::lua::value::{LONG, Machine as _, Text, Trouble, Value};
use std::cmp::Ordering;
use std::mem::ManuallyDrop;

impl Vm<'_> {
    pub(super) fn field(
        &mut self,
        base: usize,
        from: Register,
        key: &Value,
    ) -> Result<Value, Trouble> {
        self.weigh(key)?;
        let object = &self.stack[base + usize::from(from)];
        if let Value::Table(table) = object {
            let found = table.get(key);
            if !matches!(found, Value::Nil) || table.meta().is_none() {
                return Ok(found);
            }
        }
        if let Value::Library(library) = object {
            return match (library.get(&self.meter, key)?, key) {
                (Value::Nil, Value::Text(name)) if self.host.is_bare() => {
                    Err(nonexistent(name.bytes()))
                }
                (found, _) => Ok(found),
            };
        }
        if !matches!(object, Value::Table(_) | Value::Text(_)) {
            let what = self.described(base + usize::from(from), object);
            return Err(format!("attempt to index {what}").into());
        }
        let object = object.clone();
        self.index(object, key)
    }

    /// In earlier releases a long text counts here, and again where it is hashed or compared.
    fn weigh(&self, key: &Value) -> Result<(), Trouble> {
        match key {
            Value::Text(text) if text.bytes().len() > LONG => {
                Ok(self.meter.pass_by(text.bytes().len())?)
            }
            _ => Ok(()),
        }
    }

    pub(super) fn index(&mut self, mut object: Value, key: &Value) -> Result<Value, Trouble> {
        for _ in 0..METAS_MAX {
            match &object {
                Value::Library(library) => return Ok(library.get(&self.meter, key)?),
                Value::Table(table) => {
                    let found = table.get(key);
                    if !matches!(found, Value::Nil) {
                        return Ok(found);
                    }
                }
                _ => {}
            }
            match self.handler(&object, "__index")? {
                None if matches!(object, Value::Table(_)) => return Ok(Value::Nil),
                None => return Err(format!("attempt to index a {} value", object.kind()).into()),
                Some(handler @ (Value::Function(_) | Value::Native(_))) => {
                    return self.one(&handler, vec![object, key.clone()]);
                }
                Some(next) => object = next,
            }
            self.meter.toil(Cost::Elements(1));
        }
        Err("loop in gettable".into())
    }

    pub(super) fn set_field(
        &mut self,
        base: usize,
        to: Register,
        key: Value,
        value: Value,
    ) -> Result<(), Trouble> {
        self.weigh(&key)?;
        let mut object = self.stack[base + usize::from(to)].clone();
        for _ in 0..METAS_MAX {
            let Value::Table(table) = &object else {
                if let Value::Library(_) = object {
                    return Err("Attempt to modify a readonly table".into());
                }
                let what = self.described(base + usize::from(to), &object);
                return Err(format!("attempt to index {what}").into());
            };
            if table.meta().is_none() || !matches!(table.get(&key), Value::Nil) {
                return table.set(key, value);
            }
            match self.handler(&object, "__newindex")? {
                None => return table.set(key, value),
                Some(handler @ (Value::Function(_) | Value::Native(_))) => {
                    return self.run(&handler, vec![object, key, value]).map(drop);
                }
                Some(next) => object = next,
            }
            self.meter.toil(Cost::Elements(1));
        }
        Err("loop in settable".into())
    }

    /// What a metatable says of this event.
    pub(super) fn handler(
        &mut self,
        value: &Value,
        event: &'static str,
    ) -> Result<Option<Value>, Trouble> {
        let meta = match value {
            Value::Table(table) => table.meta(),
            Value::Text(_) => Some(self.text_meta()?),
            _ => None,
        };
        let Some(meta) = meta else { return Ok(None) };
        Ok(Some(meta.field(event)?).filter(|handler| !matches!(handler, Value::Nil)))
    }

    /// The first result of a call.
    fn one(&mut self, function: &Value, arguments: Vec<Value>) -> Result<Value, Trouble> {
        Ok(self.run(function, arguments)?.into_iter().next().unwrap_or_default())
    }

    pub(super) fn calculate(
        &mut self,
        kind: Arithmetic,
        base: usize,
        one: Register,
        other: Register,
    ) -> Result<Value, Trouble> {
        let places = [base + usize::from(one), base + usize::from(other)];
        let (left, right) = (self.stack[places[0]].clone(), self.stack[places[1]].clone());
        if let (Some(left), Some(right)) = (left.as_number(), right.as_number()) {
            return Ok(Value::Number(calculated(&self.meter, kind, left, right)));
        }
        let event = match kind {
            Arithmetic::Add => "__add",
            Arithmetic::Sub => "__sub",
            Arithmetic::Mul => "__mul",
            Arithmetic::Div => "__div",
            Arithmetic::Mod => "__mod",
            Arithmetic::Pow => "__pow",
        };
        if let Some(handler) = self.either(&left, &right, event)? {
            return self.one(&handler, vec![left, right]);
        }
        let wrong = usize::from(left.as_number().is_some());
        let what = self.described(places[wrong], if wrong == 0 { &left } else { &right });
        Err(format!("attempt to perform arithmetic on {what}").into())
    }

    fn either(
        &mut self,
        one: &Value,
        other: &Value,
        event: &'static str,
    ) -> Result<Option<Value>, Trouble> {
        match self.handler(one, event)? {
            Some(handler) => Ok(Some(handler)),
            None => self.handler(other, event),
        }
    }

    pub(super) fn negate(&mut self, base: usize, from: Register) -> Result<Value, Trouble> {
        let place = base + usize::from(from);
        let value = self.stack[place].clone();
        if let Some(number) = value.as_number() {
            return Ok(Value::Number(-number));
        }
        match self.handler(&value, "__unm")? {
            Some(handler) => self.one(&handler, vec![value.clone(), value]),
            None => {
                let what = self.described(place, &value);
                Err(format!("attempt to perform arithmetic on {what}").into())
            }
        }
    }

    pub(super) fn compare(
        &mut self,
        kind: Comparison,
        one: &Value,
        other: &Value,
    ) -> Result<bool, Trouble> {
        match kind {
            Comparison::Equal => self.are_equal(one, other),
            Comparison::Unequal => Ok(!self.are_equal(one, other)?),
            Comparison::Less => self.is_less(one, other, false),
            Comparison::LessOrEqual => self.is_less(one, other, true),
            Comparison::Greater => self.is_less(other, one, false),
            Comparison::GreaterOrEqual => self.is_less(other, one, true),
        }
    }

    fn are_equal(&mut self, one: &Value, other: &Value) -> Result<bool, Trouble> {
        self.weigh(one)?;
        if one.is_same(other) {
            return Ok(true);
        }
        let (Value::Table(left), Value::Table(right)) = (one, other) else { return Ok(false) };
        if left.meta().is_none() || right.meta().is_none() {
            return Ok(false);
        }
        match (self.handler(one, "__eq")?, self.handler(other, "__eq")?) {
            (Some(handler), Some(same)) if handler.is_same(&same) => {
                Ok(self.one(&handler, vec![one.clone(), other.clone()])?.is_true())
            }
            _ => Ok(false),
        }
    }

    pub(super) fn is_less(
        &mut self,
        one: &Value,
        other: &Value,
        or_equal: bool,
    ) -> Result<bool, Trouble> {
        let order = match (one, other) {
            (Value::Number(one), Value::Number(other)) => one.partial_cmp(other),
            (Value::Text(one), Value::Text(other)) => {
                Some(order_of(&self.meter, one.bytes(), other.bytes())?)
            }
            _ => return self.is_less_by_meta(one, other, or_equal),
        };
        Ok(order
            .is_some_and(|order| order == Ordering::Less || or_equal && order == Ordering::Equal))
    }

    fn is_less_by_meta(
        &mut self,
        one: &Value,
        other: &Value,
        or_equal: bool,
    ) -> Result<bool, Trouble> {
        let pair = || vec![one.clone(), other.clone()];
        if one.kind() == other.kind() {
            let event = if or_equal { "__le" } else { "__lt" };
            if let (Some(handler), Some(same)) =
                (self.handler(one, event)?, self.handler(other, event)?)
                && handler.is_same(&same)
            {
                return Ok(self.one(&handler, pair())?.is_true());
            }
            if or_equal && let Some(handler) = self.handler(other, "__lt")? {
                return Ok(!self.one(&handler, vec![other.clone(), one.clone()])?.is_true());
            }
            return Err(format!("attempt to compare two {} values", one.kind()).into());
        }
        Err(format!("attempt to compare {} with {}", one.kind(), other.kind()).into())
    }

    pub(super) fn join(
        &mut self,
        base: usize,
        first: Register,
        count: u8,
    ) -> Result<Value, Trouble> {
        let first = base + usize::from(first);
        let parts = first..first + usize::from(count);
        let lengths = self.stack[parts.clone()].iter().map(|part| match part {
            Value::Text(text) => Some(text.bytes().len()),
            // Longer than any.
            Value::Number(_) => Some(32),
            _ => None,
        });
        if let Some(length) = lengths.sum::<Option<usize>>() {
            self.meter.has_room(length)?;
            self.meter.walk(length)?;
            let mut joined = Vec::with_capacity(length);
            for part in &self.stack[parts] {
                match part {
                    Value::Text(text) => joined.extend_from_slice(text.bytes()),
                    Value::Number(number) => {
                        joined.extend_from_slice(number::show_for(&self.meter, *number).as_bytes())
                    }
                    _ => {}
                }
            }
            // A text keeps all its room, and counts by its length.
            joined.shrink_to(joined.len() + 32);
            return Ok(Value::Text(Text::new(&self.meter, joined)?));
        }
        // From the right, as a metatable may have a say.
        let mut joined = self.stack[parts.end - 1].clone();
        for place in parts.rev().skip(1) {
            let left = self.stack[place].clone();
            joined = if let (Some(one), Some(other)) =
                (as_text(&self.meter, &left), as_text(&self.meter, &joined))
            {
                self.meter.has_room(one.len() + other.len())?;
                self.meter.walk(one.len() + other.len())?;
                Value::Text(Text::new(&self.meter, [one, other].concat())?)
            } else if let Some(handler) = self.either(&left, &joined, "__concat")? {
                self.one(&handler, vec![left, joined])?
            } else {
                let wrong = if as_text(&self.meter, &left).is_none() {
                    (place, &left)
                } else {
                    (place + 1, &joined)
                };
                let what = self.described(wrong.0, wrong.1);
                return Err(format!("attempt to concatenate {what}").into());
            };
        }
        Ok(joined)
    }
}

/// Two texts are gone through as far as they are alike.
fn order_of(meter: &Meter, one: &[u8], other: &[u8]) -> Result<Ordering, Excess> {
    let (ones, others) = (one.as_chunks::<BYTES_PER_STEP>().0, other.as_chunks().0);
    let pieces = ones.iter().zip(others).take_while(|(one, other)| one == other).count();
    let alike = pieces * BYTES_PER_STEP;
    meter.walk(if meter.counts_whole_texts() { one.len().min(other.len()) } else { alike })?;
    Ok(one[alike..].cmp(&other[alike..]))
}

/// What [`Vm::field`] finds, where that is an object's own and nothing has to be counted.
#[inline(always)]
pub(super) fn plain_field(object: &Value, key: &Value) -> Option<ManuallyDrop<Value>> {
    match (object, key) {
        (_, Value::Text(text)) if text.bytes().len() > LONG => None,
        (Value::Table(table), _) => Some(ManuallyDrop::new(table.find(key)?.clone())),
        (Value::Library(library), Value::Text(name)) => {
            Some(ManuallyDrop::new(Value::Native(library.function(name.bytes())?)))
        }
        _ => None,
    }
}

#[inline]
pub(super) fn compared(kind: Comparison, one: f64, other: f64) -> bool {
    match kind {
        Comparison::Equal => one == other,
        Comparison::Unequal => one != other,
        Comparison::Less => one < other,
        Comparison::LessOrEqual => one <= other,
        Comparison::Greater => one > other,
        Comparison::GreaterOrEqual => one >= other,
    }
}

#[inline]
pub(super) fn calculated(meter: &Meter, kind: Arithmetic, one: f64, other: f64) -> f64 {
    let result = match kind {
        Arithmetic::Add => one + other,
        Arithmetic::Sub => one - other,
        Arithmetic::Mul => one * other,
        Arithmetic::Div => one / other,
        // As Lua 5.1 has it, not `%` of C.
        Arithmetic::Mod => one - (one / other).floor() * other,
        Arithmetic::Pow => number::power(meter, one, other),
    };
    number::alike(meter, result, [one, other])
}

/// A text, or a number as one.
fn as_text(meter: &Meter, value: &Value) -> Option<bytes::Bytes> {
    match value {
        Value::Text(text) => Some(text.bytes().clone()),
        Value::Number(number) => Some(number::show_for(meter, *number).into()),
        _ => None,
    }
}
