//! The apply threads: each runs the state machines of its groups over an overlay of its own, answers, and
//! feeds the state thread.
//!
//! They may block on a read of the store, so they are no actors; what one decides is in [`Applier`], a plain
//! struct that the simulator drives as well. A machine that fails or panics takes down its own replica
//! only: what it wrote since the last freeze is thrown away, so that its rows and its applied index
//! agree, and the replica is rebuilt from there.

mod applier;
mod command;
mod inboxes;
mod live;
mod machine;
mod publication;
#[cfg(test)]
mod tests;
mod thread;
mod told;
mod waiting;

pub use applier::Applier;
pub use command::{
    ApplyCommand, ApplySink, Birth, Failure, Holdings, OnView, Opened, Source, Stats,
};
pub use inboxes::ApplyInboxes;
pub use live::{Forgotten, Live};
pub(super) use machine::stored_life;
pub use publication::{Publication, Withheld};
pub use thread::{ApplyInbox, ApplyThread};
