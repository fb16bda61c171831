//! The commands of a data group, typed: what a client's words become after parsing, what travels to the
//! leader, what stands in the log.
//!
//! All keys of one command belong to one group. Variants and fields are only ever appended: a variant's
//! position is its name in the log and on the wire.

mod keys;
mod levels;
mod nature;
mod options;

use super::acl::Rights;
use super::audience::{Audience, Counter};
use super::eval::{Eval, ScriptCommand};
use super::functions::FunctionCommand;
use super::pubsub::News;
use super::whole::ClusterWide;
use super::words::Words;
use crate::codec;
use crate::ids::{Bucket, NodeId};
use bytes::Bytes;
pub use options::{
    Condition, Deadline, Describe, ExpireCondition, Expiry, GetExpiry, ScanPage, TtlUnit,
};
use serde::{Deserialize, Serialize};

/// See the module's first lines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each is the Redis command of its name")]
pub enum Command {
    Get {
        key: Bytes,
    },
    /// SET with all its options; SETEX, PSETEX and GETSET become this too.
    Set {
        key: Bytes,
        value: Bytes,
        condition: Condition,
        expiry: Expiry,
        get: bool,
    },
    /// SETNX, which answers 1 or 0.
    SetNx {
        key: Bytes,
        value: Bytes,
    },
    GetDel {
        key: Bytes,
    },
    GetEx {
        key: Bytes,
        expiry: GetExpiry,
    },
    Append {
        key: Bytes,
        value: Bytes,
    },
    Strlen {
        key: Bytes,
    },
    GetRange {
        key: Bytes,
        start: i64,
        end: i64,
    },
    SetRange {
        key: Bytes,
        offset: u64,
        value: Bytes,
    },
    /// INCR, DECR, INCRBY, DECRBY.
    IncrBy {
        key: Bytes,
        by: i64,
    },
    /// INCRBYFLOAT below feature level 2; `by` is a finite number.
    IncrByFloat {
        key: Bytes,
        by: Bytes,
    },
    MGet {
        keys: Vec<Bytes>,
    },
    MSet {
        pairs: Vec<(Bytes, Bytes)>,
    },
    /// MSETNX: all or none, answers 1 or 0.
    MSetNx {
        pairs: Vec<(Bytes, Bytes)>,
    },
    /// DEL and UNLINK.
    Del {
        keys: Vec<Bytes>,
    },
    Exists {
        keys: Vec<Bytes>,
    },
    Touch {
        keys: Vec<Bytes>,
    },
    Type {
        key: Bytes,
    },
    /// EXPIRE, PEXPIRE, EXPIREAT, PEXPIREAT.
    Expire {
        key: Bytes,
        deadline: Deadline,
        condition: ExpireCondition,
    },
    /// TTL, PTTL, EXPIRETIME, PEXPIRETIME.
    Ttl {
        key: Bytes,
        unit: TtlUnit,
    },
    Persist {
        key: Bytes,
    },
    /// RENAME (answers OK) and, `if_absent`, RENAMENX (answers 1 or 0).
    Rename {
        from: Bytes,
        to: Bytes,
        if_absent: bool,
    },
    Copy {
        from: Bytes,
        to: Bytes,
        replace: bool,
    },
    /// A page of keys; answers an array of the next cursor (integer, 0 at the end) and the keys.
    Scan(ScanPage),
    /// A key chosen by this number; nil if there is none.
    RandomKey {
        random: u64,
    },
    /// How many keys the group has.
    DbSize,
    /// FLUSHALL, FLUSHDB: forgets all keys of the group's buckets, and answers, encoded, which these are: a
    /// list of [`crate::shard::BucketRange`].
    Flush,
    /// CLUSTER COUNTKEYSINSLOT.
    CountKeys {
        bucket: Bucket,
    },
    /// The first keys of a bucket, a page at most. Earlier releases send it for CLUSTER GETKEYSINSLOT.
    KeysInBucket {
        bucket: Bucket,
        count: u32,
    },
    /// OBJECT ENCODING, MEMORY USAGE and the like: what is known of the key.
    Describe {
        key: Bytes,
        what: Describe,
    },
    /// INCRBYFLOAT from feature level 2 on, which rounds nothing: see [`super::decimal`].
    IncrByDecimal {
        key: Bytes,
        by: Bytes,
    },
    /// A command on collections.
    Words(Words),
    /// EXEC: nothing comes between these. Answers all replies; or no list, and nothing is done, if one of the keys
    /// has changed since the moment beside it; or an error that [discards](super::ReplyError::discards) it.
    Together {
        watched: Vec<(Bytes, u64)>,
        #[serde(deserialize_with = "codec::nested")]
        commands: Vec<Command>,
    },
    /// WATCH: answers that moment.
    Watch {
        keys: Vec<Bytes>,
    },
    /// EVAL and its kin.
    Eval(Box<Eval>),
    /// SCRIPT, of one group.
    Script(ScriptCommand),
    /// What concerns all keys of a database, of a group that has them all.
    Whole {
        what: ClusterWide,
        database: u8,
        random: u64,
    },
    /// MOVE: the same key of two databases.
    Move {
        from: Bytes,
        to: Bytes,
    },
    /// How many keys the group has in each database.
    DbSizes,
    /// A key of this database, chosen by this number; nil if there is none.
    RandomKeyOf {
        database: u8,
        random: u64,
    },
    /// FLUSHDB: forgets keys of a database, so many at a time. Answers, encoded, whose keys it has forgotten as
    /// [`Command::Flush`] does, or a number as long as there are some left.
    FlushDatabase {
        database: u8,
    },
    /// A read whose reply is told only if it is no larger than this; else the error of a reply that is too large.
    /// From feature level 5 on.
    Within {
        /// The read.
        words: Words,
        /// Bytes.
        bytes: u32,
    },
    /// The replicas are to be compared as this entry leaves them, under this name. From feature level 5 on.
    Compare {
        /// Drawn by who asks.
        name: u64,
    },
    /// A node is to back up its replica as this entry leaves it, under this name. Answers, encoded, the buckets that the
    /// group serves, a list of [`crate::shard::BucketRange`], and how far its time is ahead of the nodes' clocks. From
    /// feature level 6 on.
    Save {
        /// Drawn by who asks.
        name: u64,
        /// The node.
        node: NodeId,
    },
    /// FCALL and `FCALL_RO`: the function takes the place of the script. From feature level 7 on.
    Call {
        function: Bytes,
        eval: Box<Eval>,
    },
    /// A command of a user, of which only the group can tell what it touches. From feature level 7 on.
    Limited {
        rights: Box<Rights>,
        #[serde(deserialize_with = "codec::nested")]
        command: Box<Command>,
    },
    /// A script, answered with its [`super::Trace`]. From feature level 8 on.
    Traced(#[serde(deserialize_with = "codec::nested")] Box<Command>),
    /// Answered with the buckets that the group serves, a list of [`crate::shard::BucketRange`], and how many keys
    /// each database has in them. From feature level 17 on.
    ServedSizes,
    /// PUBLISH within a transaction that writes: see [`super::Said`]. From feature level 24 on.
    Publish(News),
    /// A script or a function that names channels to which somebody listens. From feature level 31 on.
    Heard {
        audience: Audience,
        #[serde(deserialize_with = "codec::nested")]
        command: Box<Command>,
    },
    /// Does nothing. A transaction that begins with it belongs to this bucket, as if it had a key there. From feature
    /// level 31 on.
    At(Bucket),
}

impl Command {
    /// The same that asks for all of its reply at once.
    #[must_use]
    pub fn at_length(self) -> Self {
        match self {
            Self::Within { words, .. } => Self::Words(words),
            command => command,
        }
    }

    /// The same within a user's rights, where its words do not tell what it touches. It has to be in
    /// its database already.
    #[must_use]
    pub fn limited(self, rights: &Rights) -> Self {
        match self {
            Self::Eval(_) | Self::Call { .. } | Self::Heard { .. } | Self::Whole { .. } => {
                Self::Limited { rights: Box::new(rights.clone()), command: Box::new(self) }
            }
            Self::Traced(command) => Self::Traced(Box::new(command.limited(rights))),
            Self::Together { watched, commands } => {
                let commands =
                    commands.into_iter().map(|command| command.limited(rights)).collect();
                Self::Together { watched, commands }
            }
            command => command,
        }
    }

    /// The same with the [`Audience`] of each script. It must not be [limited](Self::limited) yet.
    pub(crate) fn heard(self, counter: Counter<'_>) -> Self {
        match self {
            Self::Eval(ref eval) | Self::Call { ref eval, .. } if !eval.is_read_only => {
                let Some(audience) = Audience::of(eval, counter) else { return self };
                Self::Heard { audience, command: Box::new(self) }
            }
            Self::Traced(command) => Self::Traced(Box::new(command.heard(counter))),
            Self::Together { watched, commands } => {
                let commands = commands.into_iter().map(|command| command.heard(counter)).collect();
                Self::Together { watched, commands }
            }
            command => command,
        }
    }

    /// Gives it numbers if it leaves something to chance.
    pub fn draw(&mut self, random: &mut dyn FnMut() -> u64) {
        match self {
            Self::Words(words) if words.is_random() => words.draw(random()),
            Self::Together { commands, .. } => {
                commands.iter_mut().for_each(|command| command.draw(random));
            }
            Self::Eval(eval) | Self::Call { eval, .. } => eval.random = random(),
            Self::Limited { command, .. } | Self::Heard { command, .. } | Self::Traced(command) => {
                command.draw(random)
            }
            Self::Whole { random: drawn, .. } | Self::RandomKeyOf { random: drawn, .. } => {
                *drawn = random();
            }
            _ => {}
        }
    }
}

impl From<FunctionCommand> for Command {
    fn from(command: FunctionCommand) -> Self {
        Self::Script(ScriptCommand::Function(Box::new(command)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{NESTED_MAX, decode, encode};

    #[test]
    fn the_bytes_of_a_command_never_change() {
        let get = Command::Get { key: Bytes::from_static(b"k") };
        assert_eq!(encode(&get), [0, 1, b'k']);
        let set = Command::Set {
            key: Bytes::from_static(b"k"),
            value: Bytes::from_static(b"v"),
            condition: Condition::IfAbsent,
            expiry: Expiry::Set(Deadline::After(1)),
            get: true,
        };
        assert_eq!(encode(&set), [1, 1, b'k', 1, b'v', 1, 2, 0, 2, 1]);
        let count = Command::CountKeys { bucket: Bucket(7) };
        assert_eq!(encode(&count), [27, 7]);
        let mut float = Command::IncrByFloat { key: Bytes::from_static(b"k"), by: Bytes::new() };
        float.renew(1);
        assert_eq!(encode(&float), [10, 1, b'k', 0]);
        float.renew(2);
        assert_eq!(encode(&float), [30, 1, b'k', 0]);
        assert_eq!(decode::<Command>(&encode(&set)), Ok(set));
    }

    #[test]
    fn one_that_is_nested_too_deeply_cannot_be_read() {
        let inner = encode(&Command::DbSize);
        for outer in [
            Command::Traced(Box::new(Command::DbSize)),
            Command::Together { watched: Vec::new(), commands: vec![Command::DbSize] },
            Command::Heard { audience: decode(&[0]).unwrap(), command: Box::new(Command::DbSize) },
            Command::Limited {
                rights: decode(&[0; 6]).unwrap(),
                command: Box::new(Command::DbSize),
            },
        ] {
            let outer = encode(&outer);
            let read = |depth: u32| {
                let heads = outer.strip_suffix(&inner[..]).unwrap().repeat(depth as usize);
                decode::<Command>(&[heads, inner.clone()].concat()).is_ok()
            };
            assert_eq!([200_000, NESTED_MAX + 1, NESTED_MAX].map(read), [false, false, true]);
        }
    }

    #[test]
    fn reads_do_not_write_and_deletes_do_not_grow() {
        let key = Bytes::from_static(b"k");
        let keep = Command::GetEx { key: key.clone(), expiry: GetExpiry::Keep };
        let persist = Command::GetEx { key: key.clone(), expiry: GetExpiry::Persist };
        assert!(!keep.is_write() && persist.is_write() && !persist.grows());
        let del = Command::Del { keys: vec![key.clone()] };
        assert!(del.is_write() && !del.grows());
        assert!(Command::Append { key: key.clone(), value: key }.grows());
    }
}
