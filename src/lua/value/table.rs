//! What a table does: its list and its fields, and how they count.

use super::{TABLE_BYTES, Table, TableBody, Text, Trouble, Value};
use crate::effort::Cost;
use crate::lua::meter::{Excess, Meter, Part};
use std::cell::{Cell, Ref, RefCell};
use std::fmt;
use std::rc::{Rc, Weak};

const ELEMENT_BYTES: usize = 16;
const FIELD_BYTES: usize = 56;
/// Elements that are nil, and passed over in a step.
const HOLES_PER_STEP: u64 = 8;

/// The place in the list that a key names, from 0 on.
#[inline]
fn place(key: &Value) -> Option<usize> {
    let &Value::Number(number @ 1.0..) = key else { return None };
    // Built for any x86-64, `fract` is a call: small numbers do without it.
    if f64::from(number as i32) == number {
        return Some(number as i32 as usize - 1);
    }
    // Larger numbers than a list may have elements become the largest, which it has not.
    (number.fract() == 0.0).then(|| number as usize - 1)
}

impl Table {
    /// An empty table.
    ///
    /// # Errors
    /// When the script holds too much already.
    pub fn new(meter: &Rc<Meter>) -> Result<Self, Excess> {
        meter.hold(TABLE_BYTES)?;
        let table = Self(Rc::new(TableBody {
            name: meter.name(),
            meter: meter.clone(),
            is_fixed: Cell::new(false),
            bytes: Cell::new(TABLE_BYTES),
            meta: RefCell::default(),
            list: RefCell::default(),
            fields: RefCell::default(),
            gone: Cell::new(0),
            reach: Cell::new(0),
        }));
        let weak: Weak<dyn Part> = Rc::downgrade(&(table.0.clone() as Rc<dyn Part>));
        meter.know(weak);
        Ok(table)
    }

    /// The element at this place or with this key; nil if there is none.
    #[inline]
    #[must_use]
    pub fn get(&self, key: &Value) -> Value {
        self.find(key).map_or(Value::Nil, |found| found.clone())
    }

    /// The same where it lies, unless it is nil. The table takes no change meanwhile.
    pub(in crate::lua) fn find(&self, key: &Value) -> Option<Ref<'_, Value>> {
        let listed = place(key)
            .and_then(|at| Ref::filter_map(self.0.list.borrow(), |list| list.get(at)).ok());
        let found = listed.or_else(|| {
            let fields = Some(self.0.fields.borrow()).filter(|fields| !fields.is_empty())?;
            Ref::filter_map(fields, |fields| fields.get(key)).ok()
        });
        found.filter(|found| !matches!(**found, Value::Nil))
    }

    /// The field of this name.
    ///
    /// # Errors
    /// When the script holds too much already.
    pub fn field(&self, name: &'static str) -> Result<Value, Excess> {
        Ok(self.get(&Value::Text(Text::new(&self.0.meter, name)?)))
    }

    /// Gives a field a value; nil takes it away.
    ///
    /// # Errors
    /// When the key is none, or the table takes no changes, or the script holds too much.
    pub fn set(&self, key: Value, value: Value) -> Result<(), Trouble> {
        if self.0.is_fixed.get() {
            return Err("Attempt to modify a readonly table".into());
        }
        match key {
            Value::Nil => return Err("table index is nil".into()),
            Value::Number(number) if number.is_nan() => return Err("table index is NaN".into()),
            _ => {}
        }
        if let Some(place) = place(&key) {
            let length = self.0.list.borrow().len();
            if place < length {
                let before = std::mem::replace(&mut self.0.list.borrow_mut()[place], value);
                drop(before);
                self.trim();
                return Ok(());
            }
            if place == length {
                if matches!(value, Value::Nil) {
                    return self.set_field(key, value);
                }
                self.push(value)?;
                return self.draw_in();
            }
        }
        self.set_field(key, value)
    }

    /// Gives a field of this name a value.
    ///
    /// # Errors
    /// As [`Table::set`].
    pub fn set_name(&self, name: &'static str, value: Value) -> Result<(), Trouble> {
        self.set(Value::Text(Text::new(&self.0.meter, name)?), value)
    }

    /// Appends an element to the list. One that is nil counts if others follow it.
    ///
    /// # Errors
    /// When the script holds too much.
    #[inline]
    pub fn push(&self, value: Value) -> Result<(), Excess> {
        self.hold(ELEMENT_BYTES)?;
        self.0.list.borrow_mut().push(value);
        Ok(())
    }

    /// Puts values at places, after so many others.
    pub(in crate::lua) fn place(
        &self,
        before: usize,
        values: impl Iterator<Item = Value>,
    ) -> Result<(), Trouble> {
        if !self.0.fields.borrow().is_empty() || self.len() > before {
            for (at, value) in (before + 1..).zip(values) {
                self.set(Value::Number(at as f64), value)?;
            }
            return Ok(());
        }
        self.0.meter.toil(Cost::Elements(before - self.len()));
        while self.len() < before {
            self.push(Value::Nil)?;
        }
        for value in values {
            self.push(value)?;
        }
        self.trim();
        Ok(())
    }

    /// Ends a row of [`Table::push`].
    pub(in crate::lua) fn trim(&self) {
        let mut list = self.0.list.borrow_mut();
        self.0.reach.update(|reach| reach.max(list.len()));
        while matches!(list.last(), Some(Value::Nil)) {
            list.pop();
        }
    }

    /// The fields that follow the list become part of it.
    fn draw_in(&self) -> Result<(), Trouble> {
        while !self.0.fields.borrow().is_empty() {
            let next = Value::Number((self.0.list.borrow().len() + 1) as f64);
            let found = self.0.fields.borrow_mut().get_mut(&next).map(std::mem::take);
            match found {
                None | Some(Value::Nil) => break,
                Some(value) => {
                    self.0.gone.set(self.0.gone.get() + 1);
                    self.push(value)?;
                }
            }
        }
        Ok(())
    }

    fn set_field(&self, key: Value, value: Value) -> Result<(), Trouble> {
        let is_nil = matches!(value, Value::Nil);
        if let Some(place) = place(&key).filter(|_| !is_nil) {
            self.0.reach.update(|reach| reach.min(place));
        }
        let mut fields = self.0.fields.borrow_mut();
        if let Some(held) = fields.get_mut(&key) {
            let before = std::mem::replace(held, value);
            let gone = self.0.gone.get();
            match (matches!(before, Value::Nil), is_nil) {
                (true, false) => self.0.gone.set(gone.saturating_sub(1)),
                (false, true) => self.0.gone.set(gone + 1),
                _ => {}
            }
            drop(fields);
            drop(before);
            return Ok(());
        }
        if is_nil {
            return Ok(());
        }
        // Only now, since whoever walks through a table may take fields away, but add none.
        if self.0.gone.get() > 8 && self.0.gone.get() * 2 > fields.len() {
            let bytes = FIELD_BYTES * self.0.gone.take();
            fields.tidy();
            self.0.bytes.set(self.0.bytes.get().saturating_sub(bytes));
            self.0.meter.release(bytes);
        }
        self.hold(FIELD_BYTES)?;
        fields.push(key, value);
        Ok(())
    }

    fn hold(&self, bytes: usize) -> Result<(), Excess> {
        self.0.meter.hold(bytes)?;
        self.0.bytes.set(self.0.bytes.get() + bytes);
        Ok(())
    }

    /// Elements of the list.
    #[must_use]
    #[expect(clippy::len_without_is_empty, reason = "a table without a list may have fields")]
    pub fn len(&self) -> usize {
        self.0.list.borrow().len()
    }

    /// The key and value that follow this key; `None` behind the last one.
    ///
    /// # Errors
    /// When there is no such key.
    pub fn next(&self, key: &Value) -> Result<Option<(Value, Value)>, Trouble> {
        let list = self.0.list.borrow();
        let fields = self.0.fields.borrow();
        let mut at = match key {
            Value::Nil => 0,
            key => match (place(key), fields.place_of(key)) {
                (Some(place), _) if place < list.len() => place + 1,
                // It stood in the list, though it had been a field before that.
                (Some(place), _) if place < self.0.reach.get() && !self.0.meter.has_quirks() => {
                    list.len()
                }
                (_, Some(place)) => list.len() + place + 1,
                // The end of the list was taken away on the way through it.
                (Some(_), None) => list.len(),
                (None, None) => return Err("invalid key to 'next'".into()),
            },
        };
        let from = at;
        while let Some(value) = list.get(at) {
            at += 1;
            if !matches!(value, Value::Nil) {
                self.0.meter.step((at - from) as u64 / HOLES_PER_STEP)?;
                return Ok(Some((Value::Number(at as f64), value.clone())));
            }
        }
        self.0.meter.step((at - from) as u64 / HOLES_PER_STEP)?;
        let mut at = at - list.len();
        let from = at;
        while let Some((key, value)) = fields.at(at) {
            at += 1;
            if !matches!(value, Value::Nil) {
                self.0.meter.step((at - from) as u64 / HOLES_PER_STEP)?;
                return Ok(Some((key.clone(), value.clone())));
            }
        }
        self.0.meter.toil(Cost::Values(at - from));
        // Whoever makes a reply of tables takes no step that would notice.
        self.0.meter.step(0)?;
        Ok(None)
    }

    /// Does something with the whole list, which must not come back to the table.
    pub(in crate::lua) fn with_list<T>(
        &self,
        work: impl FnOnce(&mut Vec<Value>) -> T,
    ) -> Result<T, Trouble> {
        if self.0.is_fixed.get() {
            return Err("Attempt to modify a readonly table".into());
        }
        Ok(work(&mut self.0.list.borrow_mut()))
    }

    /// What says how it behaves.
    #[must_use]
    pub fn meta(&self) -> Option<Self> {
        self.0.meta.borrow().clone()
    }

    /// Says how it behaves.
    ///
    /// # Errors
    /// When it takes no changes.
    pub fn set_meta(&self, meta: Option<Self>) -> Result<(), Trouble> {
        if self.0.is_fixed.get() {
            return Err("Attempt to modify a readonly table".into());
        }
        let before = self.0.meta.replace(meta);
        drop(before);
        Ok(())
    }

    /// From now on it takes no changes.
    pub fn fix(&self) {
        self.0.is_fixed.set(true);
    }

    /// Takes changes again.
    pub(in crate::lua) fn loosen(&self) {
        self.0.is_fixed.set(false);
    }

    /// Whether both are one table.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }

    pub(in crate::lua) fn name(&self) -> u64 {
        self.0.name
    }

    pub(super) fn into_part(self) -> Rc<dyn Part> {
        self.0
    }
}

impl fmt::Debug for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "table {}", self.0.name)
    }
}

impl Part for TableBody {
    fn empty(&self) {
        let mut parts = Vec::from_iter(self.meta.take().map(Table::into_part));
        let mut let_go = |value: Value| {
            if let Some(part) = value.into_part() {
                parts.push(part);
            }
        };
        self.list.take().into_iter().for_each(&mut let_go);
        self.fields.take().give_up(let_go);
        if !parts.is_empty() {
            self.meter.drop_later(parts.into_iter());
        }
    }
}

impl Drop for TableBody {
    fn drop(&mut self) {
        self.meter.release(self.bytes.get());
        // At a script's end all have been emptied.
        let is_empty = self.list.get_mut().is_empty() && self.fields.get_mut().is_empty();
        if !is_empty || self.meta.get_mut().is_some() {
            self.empty();
        }
    }
}
