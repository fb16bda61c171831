//! Why a data directory cannot be used.

use crate::ids::NodeId;
use crate::shard::LEVEL_NEWEST;
use std::io;
use std::path::PathBuf;

/// See the module's first line.
#[derive(Debug, thiserror::Error)]
pub enum HomeError {
    /// The directory cannot be made, read or written.
    #[error("cannot use the data directory {path}: {error} (is it there, writable, and not full?)")]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// What the system says.
        error: io::Error,
    },
    /// Something else lives where the node would.
    #[error(
        "{0} is not empty in a new data directory; empty it if it is left from this node's lost \
         disk, else give the node a directory of its own"
    )]
    Taken(PathBuf),
    /// It was to be read, and has nothing.
    #[error(
        "{0} has no state; name a node's data directory, which has the folders `log` and `state`"
    )]
    NoState(PathBuf),
    /// Another process holds it.
    #[error("the data directory {0} is in use by another process; stop that one first")]
    InUse(PathBuf),
    /// It was made by another node.
    #[error(
        "the data directory {path} belongs to node {found}, but this process was started as node \
         {wanted}; check --node-id and --data-dir"
    )]
    OtherNode {
        /// The directory.
        path: PathBuf,
        /// Whose it is.
        found: NodeId,
        /// Who we are.
        wanted: NodeId,
    },
    /// Its cluster was upgraded by a later program.
    #[error(
        "the data directory {path} is of feature level {level}, and this program knows levels up \
         to {LEVEL_NEWEST}; start the newer program"
    )]
    Newer {
        /// The directory.
        path: PathBuf,
        /// The level.
        level: u32,
    },
    /// A file in it makes no sense.
    #[error(
        "{path} is damaged ({error}); restore it. Only if other nodes have a majority of each of this node's groups, \
         an empty data directory will do too"
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        error: String,
    },
}
