//! The time that a script takes, estimated alike on every replica. Its steps tell too little: it takes as many for
//! a command that is quick as for one that goes through thousands of elements, so an endless loop could hold up its
//! group for hours.
//!
//! A unit is about ten nanoseconds. The prices are rough, and come from loops of one call each. They
//! are part of the replicated state machine: to change one, a new feature level is needed.

use std::cell::Cell;

/// Something that takes time.
#[derive(Clone, Copy, Debug)]
pub enum Cost {
    /// So many bytes are copied.
    Bytes(usize),
    /// A row of so many bytes is read or written.
    Row(usize),
    /// A key is taken into the hand, or a tree is changed.
    Touch,
    /// So many bytes are searched.
    Search(usize),
    /// So many bytes are decoded or escaped, one by one.
    Scan(usize),
    /// So many values of a script are copied, or passed over.
    Values(usize),
    /// An element of so many bytes is looked at: compared, hashed or copied.
    Look(usize),
    /// So many elements are made, sorted or merged.
    Elements(usize),
    /// The counts of so many buckets are looked at.
    Buckets(usize),
    /// So many pairs of bytes are compared.
    Pairs(usize),
    /// A number is written with so many digits.
    Digits(usize),
    /// What was counted elsewhere.
    Units(u64),
}

/// What has been spent.
#[derive(Debug, Default)]
pub struct Effort(Cell<u64>);

impl Effort {
    /// Counts something.
    #[inline]
    pub fn spend(&self, cost: Cost) {
        let units = match cost {
            Cost::Bytes(bytes) => bytes as u64 / 64,
            Cost::Row(bytes) => 80 + bytes as u64 / 32,
            Cost::Touch => 25,
            Cost::Search(bytes) => bytes as u64 / 8,
            Cost::Scan(count) | Cost::Values(count) => count as u64 / 2,
            Cost::Look(bytes) => 3 + bytes as u64 / 16,
            Cost::Elements(count) => count as u64 * 12,
            Cost::Buckets(count) => count as u64 * 2,
            Cost::Pairs(count) => count as u64 / 4,
            Cost::Digits(count) => count as u64 * 6,
            Cost::Units(units) => units,
        };
        self.0.set(self.0.get().saturating_add(units));
    }

    /// Units so far.
    #[must_use]
    pub fn spent(&self) -> u64 {
        self.0.get()
    }

    /// The same, and it begins anew.
    pub fn take(&self) -> u64 {
        self.0.take()
    }
}
