//! The node runtime: every Raft group, the config poller and the GC worker as supervised actors, the
//! connections and threads around them, and the node that puts it all together.
//!
//! What decides stands in plain structs without actix (`group::driver`, `apply::Applier`,
//! `poller::Follow`, `gc::Gc`, `group::intake`), each told what happened and saying what to do; the actors
//! and threads around them only carry.

mod accounting;
mod accounts;
pub mod apply;
mod batching;
mod beat;
pub mod board;
mod brake;
mod bridges;
mod bridging;
mod bulletins;
mod busy_poll;
pub mod clocks;
mod comparing;
mod comparisons;
pub mod config;
mod cycles;
mod dates;
mod detours;
mod doors;
pub mod doubles;
mod ear;
mod feeds;
mod gc;
pub mod group;
mod guesses;
mod hints;
mod histograms;
mod hub;
pub mod identity;
mod levels;
pub mod liveness;
mod mailbox;
pub mod metrics;
mod migrator;
mod monitors;
mod naps;
pub mod node;
mod notices;
mod old_disk;
mod outbox;
mod pace;
pub mod parts;
mod peers;
mod policy;
pub mod poller;
mod porch;
mod porter;
mod process;
mod readings;
mod redis;
mod rounds;
pub mod router;
pub mod salvage;
mod saving;
mod savings;
mod secretaries;
mod secretary;
pub mod shared;
pub mod snapshots;
mod supervision;
mod tallies;
mod tardy;
mod threads;
mod trackers;
mod uses;
mod ways;
