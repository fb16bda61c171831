//! The state store: the rows of all replicas of a node, and the way from an applied entry to disk.
//!
//! ```text
//! apply threads                         state thread                    the store
//! Overlay (rows applied, not written) ─► StateHandle ─► two lanes ─────► StateStore
//!   row cache ► frozen batches             ordinary, bulk                 FjallStore, or ModelStore
//!        ▲                                   │                            in the simulator
//!        └──── StateEvents::written ◄────────┘
//! ```
//!
//! It promises less than the log: a batch is atomic, batches reach the disk in order, and everything
//! written is on disk after a `persist`. What a crash takes away is always the newest part, rows and
//! applied index together, so the log can replay it.
//!
//! Only this folder says `fjall`. Its writes block (a commit may stall for a good part of a second),
//! therefore one thread makes all of them, and nobody waits for that thread with a lock in hand.

mod batch;
mod bloom;
mod cache;
mod changed;
mod chunk;
mod compact;
#[cfg(test)]
mod conformance;
mod edition;
mod files;
mod filter;
mod fjall;
#[cfg(test)]
mod flaky;
mod freezing;
mod guide;
mod guided;
mod index;
mod journal;
mod key;
mod layers;
mod manifests;
mod model;
mod opening;
mod options;
mod overlay;
mod pace;
mod packed;
mod partitions;
mod places;
mod queue;
mod reclaim;
mod room;
mod shadow;
mod shelf;
mod shredder;
mod slowness;
mod space;
mod store;
mod tables;
mod thread;
mod trickle;
mod unfinished;
mod unflushed;
mod viewed;
mod warm;

#[cfg(test)]
mod tests;

pub use batch::{Batch, BatchNumber, FrozenBatch, OverlayId, ROW_OVERHEAD_BYTES};
pub use chunk::{Chunk, next_chunk};
pub use fjall::FjallStore;
#[cfg(test)]
pub(crate) use flaky::Flaky;
pub use journal::{JournalCut, JournalError};
pub use model::ModelStore;
pub use options::FjallOptions;
pub use overlay::{FROZEN_BATCHES_MAX, Overlay};
pub use queue::{BULK_BATCHES_MAX, Command, QUEUE_COMMANDS_MAX, SubmitError};
pub use room::OverlayRoom;
pub use store::{
    FILLING_MAX, Forgotten, Known, OpenError, StateError, StateStats, StateStore, StateView,
};
pub use thread::{StateEvents, StateHandle, StateThread};
pub(crate) use viewed::Viewed;
