//! The fields of an [`Ordered`](super::Ordered) table. Most have a few, which are gone through; more are found by their hashes.
//!
//! Must hold: they are in the order in which they came, however they are kept.

use super::{Fields, Key, LONG, Value};
use indexmap::Equivalent;
use std::hash::{Hash, Hasher};

/// So many are quicker gone through than an index is made.
const FEW_MAX: usize = 8;

impl Default for Fields {
    fn default() -> Self {
        Self::Few(Vec::new())
    }
}

impl Fields {
    pub(super) fn len(&self) -> usize {
        match self {
            Self::Few(few) => few.len(),
            Self::Many(many) => many.len(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Where a key is. A long one counts as work.
    #[inline]
    pub(super) fn place_of(&self, key: &Value) -> Option<usize> {
        if let Value::Text(text) = key {
            text.weigh();
        }
        match self {
            Self::Few(few) => few.iter().position(|(other, _)| is_same(other, key)),
            Self::Many(many) => many.get_index_of(&Sought(key)),
        }
    }

    /// Key and value at a place.
    #[inline]
    pub(super) fn at(&self, place: usize) -> Option<(&Value, &Value)> {
        match self {
            Self::Few(few) => few.get(place).map(|(key, value)| (key, value)),
            Self::Many(many) => many.get_index(place).map(|(key, value)| (&key.0, value)),
        }
    }

    #[inline]
    pub(super) fn get(&self, key: &Value) -> Option<&Value> {
        self.at(self.place_of(key)?).map(|(_, value)| value)
    }

    #[inline]
    pub(super) fn get_mut(&mut self, key: &Value) -> Option<&mut Value> {
        let place = self.place_of(key)?;
        Some(match self {
            Self::Few(few) => &mut few[place].1,
            Self::Many(many) => &mut many[place],
        })
    }

    /// Adds a key that is not there.
    #[inline]
    pub(super) fn push(&mut self, key: Value, value: Value) {
        let is_long = matches!(&key, Value::Text(text) if text.bytes().len() > LONG);
        match self {
            Self::Few(few) if few.len() < FEW_MAX && !is_long => few.push((key, value)),
            Self::Few(few) => {
                let all = std::mem::take(few).into_iter().chain([(key, value)]);
                *self = Self::Many(Box::new(all.map(|(key, value)| (Key(key), value)).collect()));
            }
            Self::Many(many) => _ = many.insert(Key(key), value),
        }
    }

    /// Takes out those that are nil.
    pub(super) fn tidy(&mut self) {
        match self {
            Self::Few(few) => few.retain(|(_, value)| !matches!(value, Value::Nil)),
            Self::Many(many) => {
                many.retain(|_, value| !matches!(value, Value::Nil));
                // Else each further time would clear all the room that it once had.
                many.shrink_to_fit();
            }
        }
    }

    /// Hands over all keys and values.
    pub(super) fn give_up(self, mut each: impl FnMut(Value)) {
        let mut both = |key, value| {
            each(key);
            each(value);
        };
        match self {
            Self::Few(few) => few.into_iter().for_each(|(key, value)| both(key, value)),
            Self::Many(many) => many.into_iter().for_each(|(key, value)| both(key.0, value)),
        }
    }
}

#[inline]
fn is_same(one: &Value, other: &Value) -> bool {
    match (one, other) {
        // Weighed already.
        (Value::Text(one), Value::Text(other)) => one == other,
        (one, other) => one.is_same(other),
    }
}

/// A value that is looked for among keys.
struct Sought<'a>(&'a Value);

impl Equivalent<Key> for Sought<'_> {
    fn equivalent(&self, key: &Key) -> bool {
        is_same(self.0, &key.0)
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        is_same(&self.0, &other.0)
    }
}

impl Eq for Key {}

impl Hash for Key {
    fn hash<H: Hasher>(&self, state: &mut H) {
        Sought(&self.0).hash(state);
    }
}

impl Hash for Sought<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self.0 {
            Value::Text(text) => state.write(text.bytes()),
            Value::Number(number) => state.write_u64((number + 0.0).to_bits()),
            Value::Bool(yes) => state.write_u8(u8::from(*yes)),
            Value::Table(table) => state.write_u64(table.0.name),
            Value::Function(function) => state.write_u64(function.name),
            Value::Thread(thread) => state.write_u64(thread.name),
            Value::Native(native) => state.write(native.name.as_bytes()),
            Value::Library(library) => state.write(library.name.as_bytes()),
            Value::Nil | Value::Null | Value::Shared(_) => {}
        }
    }
}
