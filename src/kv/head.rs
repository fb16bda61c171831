//! The beginning of a list, or of a string, whose elements follow one by one.

use serde::{Deserialize, Serialize};

/// How it looks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Shape {
    /// A list.
    Array,
    /// Without duplicates.
    Set,
    /// Keys and values, in turns.
    Map,
    /// Pairs in a list, in turns.
    Pairs,
    /// The same as `Reply::Lists`. From feature level 11 on.
    Lists,
    /// One string, in parts. From feature level 11 on.
    Text,
}

/// What is told before the first element.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// How it looks.
    pub shape: Shape,
    /// How many elements come; a pair is two. Of a string, bytes.
    pub elements: u64,
}
