//! Keys and values: the commands of a data group, and the state machine that carries them out.
//!
//! ```text
//! words ──parse──► Command ──EntryBuilder──► Raft log ──Machine::apply──► Reply
//!                     └───────────────── Machine::read ─────────────────► Reply
//! ```
//!
//! Nothing here has a clock, a disk, the network, randomness or hash order: storage is a trait
//! ([`crate::rows::Rows`]), time is what the leader stamped into the entry.

pub mod acl;
mod answer;
mod audience;
mod calls;
mod command;
pub mod decimal;
mod entry;
mod eval;
mod events;
pub(crate) mod exceeded;
pub mod flow;
pub mod functions;
pub mod glob;
mod hash;
mod head;
mod keys;
mod machine;
pub mod migration;
pub mod number;
pub mod parse;
mod pubsub;
mod reply;
pub mod scan;
mod script;
mod session;
pub mod spec;
mod trace;
mod tree;
pub mod tuning;
mod types;
mod whole;
mod words;

pub use audience::{AUDIENCE_LEVEL, Audience};
pub use calls::{Calls, End, Logged};
pub use command::{
    Command, Condition, Deadline, Describe, ExpireCondition, Expiry, GetExpiry, ScanPage, TtlUnit,
};
pub use entry::{
    EntryBuilder, EntryReader, NO_ROOM_LEVEL, PayloadError, Record, VALUE_LIMIT_LEVEL,
};
pub use eval::{Digest, Eval, Prepared, SCRIPT_BYTES_MAX, ScriptCommand};
pub use events::{EventClasses, Interest, KeyEvent, Notices};
pub use hash::{HASH_BITS, key_hash};
#[cfg(test)]
pub(crate) use machine::tests::moves::shifting::Shifting;
pub use machine::{
    ApplyError, Cut, DamagedRow, FLUSHED_MAX, FORESEEN_COMMANDS, Finding, Genesis, Machine,
    MachineStats, Moment, OpenError, POSTPONING_LEVEL, PageError, Programs, Rehearsal, Saved,
    StateDigest,
};
pub use pubsub::{News, Question, SAID_LEVEL, Said, Topic};
pub use reply::{Redirect, Reply, ReplyError};
pub use session::{BY_TIME, SessionLimits, SessionRef, kept_bytes, refused_by_time};
pub use trace::{Trace, surely_changes};
pub use whole::ClusterWide;
pub use words::Words;

/// The Redis whose commands these are, as clients are told.
pub const REDIS_VERSION: &str = "7.2.4";
