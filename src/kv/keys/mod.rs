//! What a command of the types sees: keys, taken into the hand one after the other and changed there.
//! Nothing is stored before the entry is over, so a command that fails has to fail before it changes
//! anything.

mod collection;
mod fields;
mod gathered;
mod ground;
mod order;
mod text;

use crate::kv::answer::{Answer, DamagedRow, Fault};
use crate::kv::events::Class;
use crate::kv::reply::ReplyError;
use crate::kv::tree::Nodes;
use crate::time::UnixMillis;
use bytes::Bytes;
pub(in crate::kv) use collection::{Collection, Head, Kind};
pub(in crate::kv) use fields::Fields;
pub(in crate::kv) use gathered::{FITTING_LEVEL, Gathered, Heap};
pub(in crate::kv) use ground::Ground;
pub(in crate::kv) use order::ORDER_LEVEL;
pub(in crate::kv) use text::{SPARSE_LEVEL, Text, WHOLE_BYTES_MAX, length_of, overwrite};

/// Carries a command out: its words, the name first.
pub(in crate::kv) type Run = fn(&mut dyn Keys, &[Bytes]) -> Answer;

/// Keys and what belongs to them.
pub(in crate::kv) trait Keys {
    /// Takes a key into the hand. What is changed there counts.
    fn open(&mut self, key: &Bytes) -> Result<(&mut Entry, &dyn Ground), Fault>;

    /// A number that nobody can tell beforehand, and that is the same on all replicas.
    fn random(&mut self) -> u64;

    /// The feature level by which words are read.
    fn level(&self) -> u32;
}

/// A key in the hand.
#[derive(Clone, Debug, Default)]
pub(in crate::kv) struct Entry {
    /// What it holds, if it is there. An empty collection is not.
    value: Option<Value>,
    /// When it expires.
    deadline: Option<UnixMillis>,
    /// It got another value than it had.
    replaced: bool,
}

/// What a key holds.
#[derive(Clone, Debug)]
pub(in crate::kv) enum Value {
    Text(Bytes),
    Collection(Box<Collection>),
}

impl Value {
    /// The string that it is, if it is one.
    pub(in crate::kv) fn text<'a>(&'a self, nodes: &'a dyn Nodes) -> Option<Text<'a>> {
        match self {
            Self::Text(text) => Some(Text::Whole(text)),
            Self::Collection(held) => {
                (held.kind() == Kind::Text).then_some(Text::Parts(held, nodes))
            }
        }
    }
}

impl Entry {
    /// A key as it is stored.
    pub(in crate::kv) fn new(value: Value, deadline: Option<UnixMillis>) -> Self {
        Self { value: Some(value), deadline, replaced: false }
    }

    pub(in crate::kv) fn deadline(&self) -> Option<UnixMillis> {
        self.deadline
    }

    pub(in crate::kv) fn value(&self) -> Option<&Value> {
        self.value.as_ref().filter(|value| match value {
            Value::Text(_) => true,
            Value::Collection(held) => held.is_there(),
        })
    }

    /// Bytes that it takes in memory at first, about.
    pub(in crate::kv) fn bytes(&self) -> usize {
        match &self.value {
            Some(Value::Text(text)) => text.len(),
            Some(Value::Collection(held)) => held.row_bytes(),
            None => 0,
        }
    }

    /// Whether it has to be written, and whether all that was stored of it goes.
    pub(in crate::kv) fn changes(&self) -> (bool, bool) {
        let changed = match &self.value {
            Some(Value::Collection(held)) => held.is_changed(),
            _ => false,
        };
        (changed || self.replaced, self.replaced)
    }

    pub(in crate::kv) fn take_value(&mut self) -> Option<Value> {
        self.value.take()
    }

    /// Gives it another value, without an expiry; `None` removes it.
    pub(in crate::kv) fn replace(&mut self, value: Option<Value>) {
        let is_there = self.value().is_some();
        if value.is_some() || is_there {
            *self = Self { value, deadline: None, replaced: true };
        }
    }

    /// Gives it a collection that was made of its value. An expiry stays.
    pub(in crate::kv) fn renew(&mut self, held: Collection) {
        (self.value, self.replaced) = (Some(Value::Collection(Box::new(held))), true);
    }

    /// Gives it what a command has made, or removes it if that is nothing, and tells of it.
    pub(in crate::kv) fn store(
        &mut self,
        value: Option<Value>,
        ground: &dyn Ground,
        (class, event): (Class, &'static str),
    ) {
        if value.is_some() {
            ground.notify(class, event);
        } else if self.value().is_some() {
            ground.notify(Class::Generic, "del");
        }
        self.replace(value);
    }

    /// It expires then, which is later than now. Its value is a new one.
    pub(in crate::kv) fn expire(&mut self, deadline: UnixMillis) {
        self.deadline = Some(deadline);
    }

    /// Its string; an empty one if the key is not there.
    pub(in crate::kv) fn text<'a>(&'a self, nodes: &'a dyn Nodes) -> Result<Text<'a>, Fault> {
        static EMPTY: Bytes = Bytes::new();
        let text = self.value().map_or(Some(Text::Whole(&EMPTY)), |value| value.text(nodes));
        Ok(text.ok_or_else(ReplyError::wrong_type)?)
    }

    /// Gives it another string in place of the one that it has, if any. An expiry stays.
    pub(in crate::kv) fn set_text(
        &mut self,
        ground: &dyn Ground,
        text: Vec<u8>,
    ) -> Result<(), Fault> {
        self.prepare_text(ground, text.len())?;
        (self.value, self.replaced) = (Some(Value::Text(text.into())), true);
        Ok(())
    }

    /// Puts bytes at a place of its string, with zeros between the end and there.
    pub(in crate::kv) fn overwrite(
        &mut self,
        ground: &dyn Ground,
        at: usize,
        bytes: &[u8],
    ) -> Result<(), Fault> {
        let end = at + bytes.len();
        self.prepare_text(ground, end)?;
        let mut whole = match &mut self.value {
            Some(Value::Collection(parts)) => return overwrite(parts, ground, at, bytes),
            Some(Value::Text(text)) => Vec::from(std::mem::take(text)),
            None => Vec::new(),
        };
        if end > WHOLE_BYTES_MAX && ground.level() >= SPARSE_LEVEL {
            let mut parts = Collection::new(Kind::Text);
            overwrite(&mut parts, ground, 0, &whole)?;
            overwrite(&mut parts, ground, at, bytes)?;
            self.renew(parts);
            return Ok(());
        }
        whole.resize(whole.len().max(end), 0);
        whole[at..end].copy_from_slice(bytes);
        // If it is a long one now, it is cut into parts when it is stored.
        (self.value, self.replaced) = (Some(Value::Text(whole.into())), true);
        Ok(())
    }

    /// Its string is about to have so many bytes, or more if it has them already.
    fn prepare_text(&mut self, ground: &dyn Ground, bytes: usize) -> Result<(), Fault> {
        let (before, limit) = (self.text(ground)?.len(), ground.text_bytes_max());
        if bytes as u64 > limit {
            return Err(ReplyError::value_too_large(limit).into());
        }
        ground.grew(bytes.saturating_sub(before));
        if self.value().is_none() {
            // Nothing stays of a collection that was emptied.
            (self.value, self.deadline) = (None, None);
        }
        Ok(())
    }

    /// Its fields, if it has a hash.
    pub(in crate::kv) fn fields<'a>(
        &'a mut self,
        ground: &'a dyn Ground,
    ) -> Result<Option<Fields<'a>>, Fault> {
        Ok(self.find(Kind::Hash)?.map(|held| fields_of(held, ground)))
    }

    /// Its collection, if it has one of this kind.
    pub(in crate::kv) fn find(&mut self, kind: Kind) -> Result<Option<&mut Collection>, Fault> {
        if self.value().is_none() {
            return Ok(None);
        }
        match &mut self.value {
            Some(Value::Collection(held)) if held.kind() == kind => Ok(Some(held)),
            _ => Err(ReplyError::wrong_type().into()),
        }
    }

    /// Its collection, which is made if there is none.
    pub(in crate::kv) fn make(&mut self, kind: Kind) -> Result<&mut Collection, Fault> {
        if self.value().is_none() {
            // One that was emptied goes on: its nodes are still to be removed.
            let again = match self.value.take() {
                Some(Value::Collection(held)) if held.kind() == kind => Some(held),
                _ => None,
            };
            self.deadline = None;
            self.replaced |= again.is_none();
            let held = again.unwrap_or_else(|| Box::new(Collection::new(kind)));
            self.value = Some(Value::Collection(held));
        }
        match &mut self.value {
            Some(Value::Collection(held)) if held.kind() == kind => Ok(held),
            _ => Err(ReplyError::wrong_type().into()),
        }
    }
}

/// The fields of a hash as they are now.
pub(in crate::kv) fn fields_of<'a>(held: &'a mut Collection, ground: &'a dyn Ground) -> Fields<'a> {
    Fields { held, nodes: ground, time: ground.applied_time() }
}

/// No keys: whoever looks at one is told so. For the words of a command alone.
pub(in crate::kv) struct NoKeys {
    pub(in crate::kv) level: u32,
}

impl Keys for NoKeys {
    fn open(&mut self, _: &Bytes) -> Result<(&mut Entry, &dyn Ground), Fault> {
        Err(DamagedRow("no keys").into())
    }

    fn random(&mut self) -> u64 {
        0
    }

    fn level(&self) -> u32 {
        self.level
    }
}
