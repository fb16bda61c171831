//! The fields and values of an entry of a stream. They stay packed until they are gone through: a small
//! dump may unpack to millions of them, and each would take many times its size.

use super::RdbError;
use super::packed::Packed;
use bytes::Bytes;

/// Elements that follow each other in a node, and are known to be whole.
#[derive(Clone, Debug)]
pub(super) struct Run {
    from: Packed,
    count: usize,
    bytes: usize,
}

impl Run {
    /// Passes over the next elements of a node; over none if `count` is negative.
    pub(super) fn take(node: &mut Packed, count: i64) -> Result<Self, RdbError> {
        let mut run = Self { from: node.clone(), count: 0, bytes: 0 };
        for _ in 0..count {
            run.bytes += node.expect()?.len();
            run.count += 1;
        }
        Ok(run)
    }

    fn next(&mut self) -> Option<Bytes> {
        self.count = self.count.checked_sub(1)?;
        let element = self.from.expect().ok()?;
        self.bytes -= element.len();
        Some(element)
    }
}

/// Fields and values in turns.
#[derive(Clone, Debug)]
pub struct Pairs {
    /// The fields, if they are those of the node.
    shared: Option<Run>,
    own: Run,
}

impl Pairs {
    /// Of an entry that names its fields itself.
    pub(super) fn of(own: Run) -> Self {
        Self { shared: None, own }
    }

    /// Of one that has only values, one for each of these fields.
    pub(super) fn with(fields: &Run, node: &mut Packed) -> Result<Self, RdbError> {
        Ok(Self { shared: Some(fields.clone()), own: Run::take(node, fields.count as i64)? })
    }

    /// Bytes of their texts.
    pub(super) fn bytes(&self) -> usize {
        self.own.bytes + self.shared.as_ref().map_or(0, |fields| fields.bytes)
    }
}

impl Iterator for Pairs {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        match &mut self.shared {
            Some(fields) if fields.count == self.own.count => fields.next(),
            _ => self.own.next(),
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let count = self.own.count + self.shared.as_ref().map_or(0, |fields| fields.count);
        (count, Some(count))
    }
}

impl ExactSizeIterator for Pairs {}

impl PartialEq for Pairs {
    fn eq(&self, other: &Self) -> bool {
        Iterator::eq(self.clone(), other.clone())
    }
}
