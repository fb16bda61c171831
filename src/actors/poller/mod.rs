//! The config poller: follows the config table, starts the replicas that it assigns to this node, tells
//! peers how this node is, and hands leads to where they should be.

mod actor;
mod errands;
pub mod follow;
mod hearings;
mod herald;
mod kept;
mod replicas;

pub(crate) use actor::{Poller, PollerMessage, PollerSeed};
