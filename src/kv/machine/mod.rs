//! The replicated state of one data group: keys with their values and deadlines, the buckets it owns,
//! the sessions of its clients, and the time that its leaders have stamped.
//!
//! | file | is |
//! |---|---|
//! | `state` | [`Machine`]: born, opened, meta rows written |
//! | `applying`, `reads` | one entry applied, one read answered |
//! | `layout` | how rows look |
//! | `fault` | what can go wrong |
//! | `meta` | the row that says how far all others are |
//! | `budget` | what one entry may cost |
//! | `postponing` | the rest of a pipeline that is too much for one entry |
//! | `queue` | commands that must not overtake one that misses a bucket |
//! | `buckets` | how the group stands to each bucket, in which epoch, and how much each holds |
//! | `draft`, `desk`, `hand`, `trees` | collections: read, in the hand while an entry is applied, and the removal of their nodes |
//! | `texts` | long strings, in parts |
//! | `transactions` | EXEC |
//! | `watches` | keys that clients watch until their EXEC |
//! | `bells`, `rehearsal` | keys at which clients wait for something to take, and whether it would find some |
//! | `notes` | key events, changed keys and counts, for those who listen |
//! | `scripts`, `keepers` | scripts that are known by their names, and how one runs and sees keys |
//! | `runaways` | how long one entry may hold up its group |
//! | `attempts`, `outset` | a script or transaction that has failed at a limit is taken back |
//! | `libraries` | libraries of functions |
//! | `databases` | keys of databases 1 to 15, counted |
//! | `slot` | one key: found, written, removed, counted, with its place in the index of deadlines |
//! | `foresight`, `leaves`, `scouting` | the keys and the nodes of the next commands, fetched together |
//! | `sweep` | removes what is due |
//! | `moves`, `leaving`, `coming` | the steps of moves: told apart, at the source, at the destination |
//! | `marks` | what changes in a bucket that is on the move |
//! | `digest` | the state in a few numbers, by which replicas are compared |
//! | `saving` | all keys as a dump file of Redis has them |
//! | `scanning` | a page of SCAN |
//! | `page` | the next part of a copy, read at the source |
//! | `dispatch` | from a command to the function that carries it out |
//! | `strings`, `counters`, `keyspace`, `expiry`, `whole` | the commands, by family |
//!
//! Must always hold: what a replica answers and writes depends only on its rows and on the entries, so
//! that all replicas hold equal rows; and all state is in rows after [`Machine::flush_meta`].

mod applying;
mod attempts;
mod bells;
mod buckets;
mod budget;
mod coming;
mod counters;
mod databases;
mod desk;
mod digest;
mod dispatch;
mod draft;
mod due;
mod expiry;
mod fault;
mod foresight;
mod hand;
mod keepers;
mod keyspace;
mod layout;
mod leaves;
mod leaving;
mod ledger;
mod libraries;
mod lots;
mod marks;
mod meta;
mod moves;
mod notes;
mod outset;
mod page;
mod postponing;
mod queue;
mod reads;
mod rehearsal;
mod runaways;
mod saving;
mod scanning;
mod scouting;
mod scripts;
mod shares;
mod slot;
mod state;
mod strings;
mod swap;
mod sweep;
#[cfg(test)]
pub(super) mod tests;
mod texts;
mod transactions;
mod trees;
mod watches;
mod whole;

pub use digest::StateDigest;
pub use dispatch::FLUSHED_MAX;
pub use fault::{ApplyError, DamagedRow, OpenError, PageError};
pub use foresight::FORESEEN_COMMANDS;
pub use postponing::POSTPONING_LEVEL;
pub use rehearsal::{Finding, Rehearsal};
pub use saving::{Cut, Saved};
pub use state::{Genesis, Machine, MachineStats, Moment, Programs};
