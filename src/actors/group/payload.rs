//! Units into the payload of an entry. Which language the payload speaks depends on the group: the
//! config group's is `shard`'s, a data group's is `kv`'s.

use crate::kv::EntryBuilder;
use crate::kv::migration::MoveRecord;
use crate::limits;
use crate::net::message::Work;
use crate::shard::{ConfigPayload, ConfigRequest};
use crate::time::UnixMillis;
use bytes::Bytes;

/// What the leader of a group without room has on its way, bytes, unless one unit is larger. It stays below the
/// largest append of any kind that replicas with fuller disks take (`LITTLE_BYTES` of the GC worker).
pub(super) const LOW_DISK_BYTES_MAX: usize = 60 * 1024;

/// Which state machine a group has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PayloadKind {
    /// The config table.
    Config,
    /// Keys and values.
    Keys,
}

impl PayloadKind {
    /// Whether the work may grow the data on disk. Scripts that are told of a full disk see to that themselves.
    #[must_use]
    pub fn grows(self, work: &Work, tells_scripts: bool) -> bool {
        match work {
            Work::Keys(asks) if tells_scripts && work.bytes() <= LOW_DISK_BYTES_MAX => {
                asks.iter().any(|ask| ask.command.grows_without_scripts())
            }
            Work::Keys(asks) => asks.iter().any(|ask| ask.command.grows()),
            Work::Steps(steps) => steps.iter().any(MoveRecord::grows),
            Work::Change(_)
            | Work::Query(_)
            | Work::Look(_)
            | Work::Await(_)
            | Work::Forget(_)
            | Work::Piece(_)
            | Work::Hold(_) => false,
        }
    }

    /// Whether a payload was made [for full disks](Payload::without_room).
    #[must_use]
    pub fn is_without_room(self, payload: &[u8]) -> bool {
        self == Self::Keys && EntryBuilder::has_no_room(payload)
    }

    /// An entry that only moves replicated time on.
    #[must_use]
    pub fn tick(self, time: UnixMillis, level: u32) -> Bytes {
        match self {
            Self::Keys => {
                let mut builder = EntryBuilder::new(time).of_level(level);
                builder.push_tick();
                builder.finish()
            }
            Self::Config => ConfigPayload { time, requests: Vec::new() }.encode().into(),
        }
    }
}

/// An entry's payload in the making.
#[derive(Debug)]
pub enum Payload {
    /// See [`ConfigPayload`].
    Config(ConfigPayload),
    /// See [`EntryBuilder`].
    Keys(EntryBuilder),
}

impl Payload {
    /// An empty payload stamped with this time, for a cluster of this feature level.
    #[must_use]
    pub fn new(kind: PayloadKind, time: UnixMillis, level: u32) -> Self {
        match kind {
            PayloadKind::Config => Self::Config(ConfigPayload { time, requests: Vec::new() }),
            PayloadKind::Keys => Self::Keys(EntryBuilder::new(time).of_level(level)),
        }
    }

    /// The same, whose scripts are told that the disk is nearly full.
    #[must_use]
    pub fn without_room(self) -> Self {
        match self {
            Self::Keys(builder) => Self::Keys(builder.without_room()),
            config @ Self::Config(_) => config,
        }
    }

    /// The same, whose values may have so many bytes.
    #[must_use]
    pub fn with_value_limit(self, bytes: u32) -> Self {
        match self {
            Self::Keys(builder) => Self::Keys(builder.with_value_limit(bytes)),
            config @ Self::Config(_) => config,
        }
    }

    /// Whether nothing was pushed yet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        match self {
            Self::Config(payload) => payload.requests.is_empty(),
            Self::Keys(builder) => builder.is_empty(),
        }
    }

    /// Whether the work should still go into an entry of about so many bytes. An empty payload takes any.
    #[must_use]
    pub fn fits(&self, work: &Work, bytes: usize) -> bool {
        match self {
            Self::Config(payload) => payload.requests.len() < limits::ENTRY_COMMANDS_MAX,
            Self::Keys(builder) => {
                builder.len() + work.replies() <= limits::ENTRY_COMMANDS_MAX
                    && builder.bytes() + work.bytes() <= bytes
            }
        }
    }

    /// Puts the work in. It always gets as many replies as [`Work::replies`] says; work in the other
    /// language gets errors at apply.
    pub fn push(&mut self, work: &Work) {
        match (self, work) {
            (Self::Keys(builder), Work::Keys(asks)) => {
                builder.begin_unit();
                for ask in asks {
                    builder.push(&ask.command, ask.session);
                }
            }
            (Self::Keys(builder), Work::Steps(steps)) => {
                for step in steps {
                    builder.push_move(step);
                }
            }
            (Self::Config(payload), Work::Change(bytes)) => {
                if let Ok(request) = crate::codec::decode::<ConfigRequest>(bytes) {
                    payload.requests.push(request);
                }
            }
            // A unit sent to the wrong kind of group is a peer's mistake; it is filtered in `speaks`.
            _ => {}
        }
    }

    /// The finished bytes.
    #[must_use]
    pub fn finish(self) -> Bytes {
        match self {
            Self::Config(payload) => payload.encode().into(),
            Self::Keys(builder) => builder.finish(),
        }
    }
}

/// Whether this work can be understood by a group of this kind at all.
#[must_use]
pub fn speaks(kind: PayloadKind, work: &Work) -> bool {
    match (kind, work) {
        (PayloadKind::Keys, Work::Keys(asks)) => !asks.is_empty(),
        (PayloadKind::Config, Work::Change(bytes)) => {
            crate::codec::decode::<ConfigRequest>(bytes).is_ok()
        }
        (PayloadKind::Keys, Work::Steps(steps)) => !steps.is_empty(),
        (PayloadKind::Config, Work::Query(_))
        | (
            PayloadKind::Keys,
            Work::Look(_) | Work::Await(_) | Work::Forget(_) | Work::Piece(_) | Work::Hold(_),
        ) => true,
        _ => false,
    }
}
