//! The Redis ports: connections, what they ask of the keys, and what they ask of the node.
//!
//! The *plain* port speaks for the whole cluster: commands go to wherever their bucket is led, and are
//! retried through changes of leader. The *cluster* port serves the buckets led here and redirects
//! otherwise, as Redis Cluster's clients expect, unless they would lose by it what they have begun
//! (`stays_here` in `connection/keys.rs`), or name no key.

mod about;
mod acl;
mod ahead;
mod audit;
mod awaited;
mod caller;
mod census;
mod chores;
pub(super) mod clients;
mod cluster;
mod connection;
mod context;
mod denials;
mod entry;
mod fixed;
mod following;
mod functions;
mod held;
mod info;
mod keyspace;
mod kind;
mod latency;
mod lateness;
mod listeners;
mod login;
mod memory;
mod output;
mod pause;
mod port;
mod redacted;
mod registry;
mod roll;
mod rota;
mod scans;
mod sentinel;
mod server;
mod settings;
mod shardgroup;
mod silence;
mod sizes;
mod slowlog;
pub(super) mod standing;
mod survey;
mod texts;
mod together;
mod transaction;
mod turn;
mod values;

pub(crate) use context::PortSettings;
pub(crate) use kind::PortKind;
pub(crate) use port::Port;
pub(crate) use registry::Registry;
