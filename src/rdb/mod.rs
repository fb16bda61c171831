//! Values as Redis writes them: what DUMP answers, and what stands in its dump files.
//!
//! A value is a type and what follows it. Old versions pack small collections in several ways, all of which are read;
//! we write the plain types, which every version reads. The formats are those of Redis' `rdb.c`, `listpack.c`,
//! `ziplist.c`, `zipmap.c`, `intset.c` and `t_stream.c`, up to dump files of version 12 (Redis 7.4).
//! Nodes know no later one; an import [translates](translated) those.

mod file;
mod later;
mod lzf;
mod output;
mod packed;
mod pairs;
mod payload;
mod reader;
mod source;
mod streams;
#[cfg(test)]
mod tests;
mod translation;
mod writer;

pub use file::{DumpFile, Record, checksum};
pub use output::DumpOutput;
pub use pairs::Pairs;
pub use payload::{Seal, as_file, libraries, opened, sealed};
pub use reader::{has_expiring_fields, read_value};
pub use source::{OldPacks, Source};
pub use streams::NodeSizes;
pub use translation::translated;
pub use writer::{Writer, byte_of, version_of};

use bytes::Bytes;
use thiserror::Error;

/// The newest version of the format that RESTORE takes.
const VERSION_NEWEST: u16 = 12;
/// The first one with libraries of functions, and the byte in front of each.
pub const VERSION_OF_FUNCTIONS: u16 = 10;
const LIBRARY: u8 = 245;

/// Why a value cannot be read.
#[derive(Debug, Error)]
pub enum RdbError {
    /// It is not what Redis writes.
    #[error("{0}")]
    Damaged(&'static str),
    /// It is something that we do not have.
    #[error("{0}")]
    Unsupported(&'static str),
    /// It cannot be read at all.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

/// What a value is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A string.
    Text,
    /// A list.
    List,
    /// A set.
    Set,
    /// A sorted set.
    SortedSet,
    /// A hash.
    Hash,
    /// A stream.
    Stream,
    /// A hash with fields that expire.
    ExpiringHash,
}

/// A piece of a value, in the order in which they stand there.
#[derive(Clone, Debug, PartialEq)]
pub enum Part {
    /// All of a string.
    Text(Bytes),
    /// The next element of a list.
    Element(Bytes),
    /// A member of a set.
    Member(Bytes),
    /// A field of a hash and its value.
    Field(Bytes, Bytes),
    /// The same, and when it expires: milliseconds since the epoch.
    ExpiringField(Bytes, Bytes, u64),
    /// A member of a sorted set.
    Scored(Bytes, f64),
    /// An entry of a stream: its id, and fields and values in turns.
    Entry(u128, Pairs),
    /// What a stream remembers, after its entries.
    History(History),
    /// A consumer group of the stream: its name.
    Group(Bytes, Group),
    /// A consumer of the last group.
    Consumer(Bytes, Consumer),
    /// An entry that the last consumer has not acknowledged.
    Pending(u128, Delivery),
}

impl Part {
    /// Bytes of its texts.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Self::Text(text) | Self::Element(text) | Self::Member(text) | Self::Scored(text, _) => {
                text.len()
            }
            Self::Field(field, value) | Self::ExpiringField(field, value, _) => {
                field.len() + value.len()
            }
            Self::Entry(_, pairs) => pairs.bytes(),
            Self::Group(name, _) | Self::Consumer(name, _) => name.len(),
            Self::History(_) | Self::Pending(..) => 0,
        }
    }
}

/// What a stream remembers of its entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The id that no new one may be below.
    pub last: u128,
    /// The highest id that was deleted; 0: none.
    pub deleted: u128,
    /// Entries that there ever were; unknown before Redis 7.
    pub added: Option<u64>,
}

/// A consumer group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Group {
    /// The id up to which entries were delivered.
    pub last: u128,
    /// How many there ever were up to there, if that is known.
    pub read: Option<u64>,
}

/// A consumer; times are in milliseconds since the epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Consumer {
    /// When it asked last.
    pub seen: u64,
    /// When it got something last.
    pub active: Option<u64>,
}

/// When an entry was delivered last, and how often.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// Milliseconds since the epoch.
    pub time: u64,
    /// Deliveries.
    pub count: u64,
}
