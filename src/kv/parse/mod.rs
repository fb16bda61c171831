//! From a client's words to typed commands.
//!
//! [`resolve`] says which command it is, [`parse`] what it asks. Everything that can be judged from the
//! words alone is judged here, with Redis's error texts; what needs the data is judged in `apply`.

mod arguments;
mod connection;
mod databases;
mod expiry;
mod introspection;
mod keyspace;
mod operating;
mod parsed;
mod parts;
mod pubsub;
mod resolve;
mod scripts;
mod server;
mod spelling;
mod split;
mod strings;
#[cfg(test)]
mod tests;
mod tracking;

pub use databases::{across, chosen};
pub(super) use introspection::introspect;
pub use parsed::{
    AclCommand, ClientCommand, ClientFilter, ClientType, ConnectionCommand, Hello, Kill,
    KillFilter, LatencyCommand, Parsed, ReplyMode, Resolved, SentinelCommand, ServerCommand,
    SlowLogCommand, TrackingOptions,
};
pub use parts::COMMAND_BYTES_MAX;
pub use resolve::{parse, resolve};
pub(super) use resolve::{parse_at, resolve_as, unknown_subcommand};
pub use spelling::{parse_at_port, put_in_order};
pub use split::{Join, Part, Split};
