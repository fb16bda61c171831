//! Keys of all types on their ways in and out, with a real Redis as their source and their judge.

pub mod backup;
pub mod import;
mod redis;
pub mod restore;

use std::time::Duration;

use crate::load::{Load, Rate};
use crate::requests::Op;

/// What an application writes meanwhile.
fn writers(op: Op, rate: Rate) -> Load {
    Load { time: Duration::from_secs(2), rate, ..Load::highest(op, 32, 10_000) }
}
