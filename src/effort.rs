//! The time that a script or a command takes, estimated alike on every replica. A script's steps tell too little: it
//! takes as many for a command that is quick as for one that goes through thousands of elements, so an endless loop
//! could hold up its group for hours.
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

impl Cost {
    #[inline]
    fn units(self) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes as u64 / 64,
            Self::Row(bytes) => 80 + bytes as u64 / 32,
            Self::Touch => 25,
            Self::Search(bytes) => bytes as u64 / 8,
            Self::Scan(count) | Self::Values(count) => count as u64 / 2,
            Self::Look(bytes) => 3 + bytes as u64 / 16,
            Self::Elements(count) => count as u64 * 12,
            Self::Buckets(count) => count as u64 * 2,
            Self::Pairs(count) => count as u64 / 4,
            Self::Digits(count) => count as u64 * 6,
            Self::Units(units) => units,
        }
    }
}

/// What has been spent, and how much may be.
#[derive(Debug, Default)]
pub struct Effort {
    spent: Cell<u64>,
    most: Cell<Option<u64>>,
}

impl Effort {
    /// Counts something.
    #[inline]
    pub fn spend(&self, cost: Cost) {
        self.spent.set(self.spent.get().saturating_add(cost.units()));
    }

    /// Units so far.
    #[must_use]
    pub fn spent(&self) -> u64 {
        self.spent.get()
    }

    /// The same, and it begins anew.
    pub fn take(&self) -> u64 {
        self.spent.take()
    }

    /// Does something that does not count: other replicas may not do it.
    pub fn without<T>(&self, work: impl FnOnce() -> T) -> T {
        let (spent, done) = (self.spent(), work());
        self.spent.set(spent);
        done
    }

    /// From now on so many units may be spent, or any number.
    pub fn limit(&self, most: Option<u64>) {
        self.most.set(most);
    }

    /// Whether this would still be within the limit.
    #[inline]
    #[must_use]
    pub fn affords(&self, cost: Cost) -> bool {
        self.most.get().is_none_or(|most| self.spent().saturating_add(cost.units()) <= most)
    }

    /// Whether it is beyond the limit.
    #[must_use]
    pub fn is_over(&self) -> bool {
        !self.affords(Cost::Units(0))
    }
}
