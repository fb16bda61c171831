//! Keys of all types on their ways in and out, with a real Redis as their source and their judge.

pub mod backup;
pub mod import;
mod redis;
pub mod restore;

use std::time::Duration;

use crate::load::{Load, Rate};
use crate::requests::Op;

/// Of strings; a collection has as much in four elements.
const VALUE_BYTES: usize = 128;

/// What an application writes meanwhile.
fn writers(op: Op, rate: Rate) -> Load {
    Load {
        op,
        connections: 32,
        pipeline: 1,
        keys: 10_000,
        value_bytes: VALUE_BYTES,
        warm_up: Duration::ZERO,
        time: Duration::from_secs(2),
        threads: 1,
        rate,
    }
}
