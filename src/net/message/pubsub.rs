//! What nodes answer each other about those who listen to channels: see [`crate::kv::Question`].

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The protocol that brought questions and answers.
pub const PUBSUB_PROTOCOL: u16 = 7;

/// What one node answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Tally {
    /// Numbers, in the order of the question.
    Numbers(Vec<u64>),
    /// Names, in no order that means anything.
    Names(Vec<Bytes>),
}

impl Tally {
    /// Of its numbers.
    #[must_use]
    pub fn sum(&self) -> u64 {
        match self {
            Self::Numbers(numbers) => numbers.iter().sum(),
            Self::Names(_) => 0,
        }
    }
}
