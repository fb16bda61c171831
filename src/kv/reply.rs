//! What a command answers, before it is put into RESP2 or RESP3.
//!
//! System errors come in two classes that are never mixed up: *not done* (sending it again is safe) and
//! *outcome unknown* (it may or may not have been carried out).

use super::exceeded;
use super::head::{Head, Shape};
use super::pubsub::News;
use crate::codec::{self, DecodeError};
use crate::database::shown;
use crate::ids::{Bucket, Epoch, GroupId};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fmt;

/// See the module's first lines.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Reply {
    /// `+OK`.
    Ok,
    /// A simple string.
    Status(String),
    /// An integer.
    Integer(i64),
    /// A string of bytes.
    Bulk(Bytes),
    /// No such value.
    Nil,
    /// A list.
    Array(Vec<Reply>),
    /// Pairs; in RESP2 a flat list.
    Map(Vec<(Reply, Reply)>),
    /// Without duplicates; in RESP2 a list.
    Set(Vec<Reply>),
    /// A floating-point number; in RESP2 a bulk string.
    Double(f64),
    /// Yes or no; in RESP2 1 or 0.
    Bool(bool),
    /// Text for people; in RESP2 a bulk string.
    Verbatim(String),
    /// No such list.
    NilArray,
    /// An error.
    Error(ReplyError),
    /// The bucket is not served by the asked group, and nothing was done. For routers; a client never
    /// sees it.
    Redirect(Redirect),
    /// Pairs in a list: a list of two each, in RESP2 a flat one.
    Pairs(Vec<(Reply, Reply)>),
    /// What a script published, and its reply. Below feature level 24 it is sent on its way by whoever asked. A
    /// client never sees it.
    Published(Vec<News>, Box<Reply>),
    /// Pairs; in RESP2 a list of lists of two.
    Lists(Vec<(Reply, Reply)>),
    /// The digits of a number of any size; in RESP2 a bulk string. From feature level 8 on.
    BigNumber(String),
    /// Within a reply of any size: a list, or a string, whose elements follow one by one. From feature level 11 on.
    Begins(Head),
    /// The commands before it in its pipeline were enough for one entry. It was not begun, and is to be sent as a new
    /// request. From feature level 30 on; a client never sees it.
    Postponed {
        /// Encoded, and put in by the router that has sent it.
        #[serde(skip)]
        command: Option<Bytes>,
    },
}

/// Where a bucket is that the asked group does not serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Redirect {
    /// It was here and has moved on.
    Moved {
        /// The bucket.
        bucket: Bucket,
        /// The group that it was handed to.
        to: GroupId,
        /// That group's epoch of it, or an earlier one; of all that is heard about a bucket the highest
        /// epoch is right.
        epoch: Epoch,
    },
    /// It is on its way here: ask again in a moment, and its owner of before meanwhile. Also said of one that is here,
    /// to a command that must not overtake another.
    NotYet {
        /// The bucket.
        bucket: Bucket,
    },
    /// It was never here, or there is no such bucket.
    NotHere {
        /// The bucket.
        bucket: Bucket,
    },
}

impl Redirect {
    /// The bucket.
    #[must_use]
    pub fn bucket(self) -> Bucket {
        let (Self::Moved { bucket, .. } | Self::NotYet { bucket } | Self::NotHere { bucket }) =
            self;
        bucket
    }

    /// What a client is told if the command cannot be carried out elsewhere.
    #[must_use]
    pub fn to_error(self) -> ReplyError {
        match self {
            Self::Moved { bucket, to, .. } => {
                ReplyError::not_done(format_args!("bucket {bucket} has moved to {to}"))
            }
            Self::NotYet { bucket } => {
                ReplyError::not_done(format_args!("bucket {bucket} is on its way"))
            }
            Self::NotHere { bucket } => {
                ReplyError::not_done(format_args!("bucket {bucket} is not here"))
            }
        }
    }
}

/// An error, by its first word and the rest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplyError {
    /// `ERR`, `WRONGTYPE`, `MOVED`, …
    pub code: String,
    /// What follows it.
    pub text: String,
}

const DOUBT: &str = "an earlier copy of the request is still on its way";

impl ReplyError {
    /// An error of this code.
    #[must_use]
    pub fn new(code: impl Into<String>, text: impl Into<String>) -> Self {
        Self { code: code.into(), text: text.into() }
    }

    /// A plain `ERR`.
    #[must_use]
    pub fn err(text: impl Into<String>) -> Self {
        Self::new("ERR", text)
    }

    /// The command was certainly not carried out.
    #[must_use]
    pub fn not_done(reason: impl fmt::Display) -> Self {
        Self::new("TRYAGAIN", format!("{reason} (not done)"))
    }

    /// The commands of other clients have left no room in its entry. In another it has a chance.
    #[must_use]
    pub fn crowded_out() -> Self {
        Self::not_done("the commands of other clients are too much work at the moment")
    }

    /// The group's sessions have no room for its reply. A later copy has a chance.
    #[must_use]
    pub fn sessions_full() -> Self {
        Self::not_done("too many unacknowledged replies are kept for clients")
    }

    /// The command may or may not have been carried out.
    #[must_use]
    pub fn outcome_unknown(reason: impl fmt::Display) -> Self {
        Self::new(
            "UNKNOWN",
            format!("{reason} (outcome unknown: it may or may not have been done)"),
        )
    }

    /// What EXEC answers if it has done nothing because of this. The words are those of Redis, and part of the
    /// replicated state machine.
    #[must_use]
    pub fn discarding(&self) -> Self {
        let why = if self.code == "ERR" { self.text.clone() } else { self.to_string() };
        Self::new("EXECABORT", format!("Transaction discarded because of: {why}"))
    }

    /// Whether it says that nothing of a transaction was done.
    #[must_use]
    pub fn discards(&self) -> bool {
        self.code == "EXECABORT"
    }

    /// Whether it is a "not done" of one copy of a request only. What a group has kept for a session, all copies get.
    #[must_use]
    pub fn is_of_one_copy(&self) -> bool {
        self.code == "TRYAGAIN" && !exceeded::is_of_batch(&self.text)
    }

    /// This "not done" of one copy of a request, while another may yet be carried out.
    #[must_use]
    pub fn doubted(&self) -> Self {
        Self::outcome_unknown(format!("{}; {DOUBT}", self.text.trim_end_matches(" (not done)")))
    }

    /// Whether it is [`ReplyError::doubted`]: who asks again under the same number can learn more.
    #[must_use]
    pub fn is_doubted(&self) -> bool {
        self.code == "UNKNOWN" && self.text.contains(DOUBT)
    }

    /// Whether it has the first word of "not done" or "outcome unknown", by which routers and clients act.
    #[must_use]
    pub fn is_verdict(&self) -> bool {
        matches!(self.code.as_str(), "TRYAGAIN" | "UNKNOWN")
    }

    /// Whether the cluster did not answer in time, so that another connection may fare better.
    #[must_use]
    pub fn is_unanswered(&self) -> bool {
        matches!(self.code.as_str(), "UNKNOWN" | "CLUSTERDOWN")
    }

    /// The key holds a value of another type.
    #[must_use]
    pub fn wrong_type() -> Self {
        Self::new("WRONGTYPE", "Operation against a key holding the wrong kind of value")
    }

    /// More than one reply may carry.
    #[must_use]
    pub fn reply_too_large() -> Self {
        Self::err(exceeded::REPLY)
    }

    /// The same of a read that cannot be told at length: it would see the writes behind it.
    #[must_use]
    pub fn too_large_before_writes() -> Self {
        Self::err(
            "reply too large while writes follow in its pipeline: ask for less, or wait for it",
        )
    }

    /// `ERR syntax error`.
    #[must_use]
    pub fn syntax() -> Self {
        Self::err("syntax error")
    }

    /// A number was expected.
    #[must_use]
    pub fn not_an_integer() -> Self {
        Self::err("value is not an integer or out of range")
    }

    /// A floating-point number was expected.
    #[must_use]
    pub fn not_a_float() -> Self {
        Self::err("value is not a valid float")
    }

    /// `ERR wrong number of arguments for '…' command`.
    #[must_use]
    pub fn arity(command: &str) -> Self {
        Self::err(format!("wrong number of arguments for '{command}' command"))
    }

    /// Keys of different buckets where one is needed.
    #[must_use]
    pub fn cross_slot() -> Self {
        Self::new("CROSSSLOT", "Keys in request don't hash to the same slot")
    }

    /// Keys of different groups where one is needed.
    #[must_use]
    pub fn torn() -> Self {
        let text = "Keys of one command belong to several groups: send one command for each, or let one group own \
                    them all (`eraftctl move`, or a common {tag})";
        Self::new("CROSSSLOT", text)
    }

    /// The disk is nearly full. Scripts see it, so its words stay.
    #[must_use]
    pub fn no_room() -> Self {
        Self::new(
            "OOM",
            "the disk is nearly full: only deletes are taken until there is room (not done)",
        )
    }

    /// A value over the replicated limit. What apply answers is part of the state, so its words stay; see
    /// [`ReplyError::in_redis_words`].
    #[must_use]
    pub fn value_too_large(limit: u64) -> Self {
        Self::err(format!("{}{limit} bytes", exceeded::VALUE))
    }

    /// The error as Redis would tell its clients.
    #[must_use]
    pub fn in_redis_words(self) -> Self {
        // A script's own error may begin alike.
        let limit = self.text.strip_prefix(exceeded::VALUE).and_then(|it| it.split_once(" bytes"));
        if self.code == "ERR" && limit.is_some_and(|(limit, _)| limit.parse::<u64>().is_ok()) {
            return Self::err("string exceeds maximum allowed size (proto-max-bulk-len)");
        }
        self
    }
}

impl fmt::Display for ReplyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.code, self.text)
    }
}

impl From<ReplyError> for Reply {
    fn from(error: ReplyError) -> Self {
        Self::Error(error)
    }
}

impl Reply {
    /// A value of another part of the program, encoded: such replies never reach a client.
    #[must_use]
    pub fn encoded(value: &impl Serialize) -> Self {
        Self::Bulk(Bytes::from(codec::encode(value)))
    }

    /// Reads such a value back.
    ///
    /// # Errors
    /// When it is the reply of something else.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, DecodeError> {
        match self {
            Self::Bulk(bytes) => codec::decode(bytes),
            _ => codec::decode(&[]),
        }
    }

    /// A bulk string of some text.
    #[must_use]
    pub fn text(text: impl Into<String>) -> Self {
        Self::Bulk(Bytes::from(text.into()))
    }

    /// With the names of keys as clients know them, for replies that have some.
    #[must_use]
    pub fn with_shown_keys(self) -> Self {
        match self {
            Self::Bulk(bytes) => Self::Bulk(shown(&bytes)),
            Self::Array(items) => {
                Self::Array(items.into_iter().map(Self::with_shown_keys).collect())
            }
            Self::Map(pairs) => {
                let pairs = pairs.into_iter().map(|(key, value)| (key.with_shown_keys(), value));
                Self::Map(pairs.collect())
            }
            // Only these are named by keys.
            Self::Lists(pairs) => {
                let pairs = pairs.into_iter().map(|(key, value)| (key.with_shown_keys(), value));
                Self::Lists(pairs.collect())
            }
            reply => reply,
        }
    }

    /// The same in a form that nobody takes for a [verdict](ReplyError::is_verdict). A script may
    /// answer with any error after it has written, and routers send again what was not done. Routers
    /// of all builds unwrap [`Reply::Published`].
    pub(in crate::kv) fn into_no_verdict(self) -> Self {
        match &self {
            Self::Error(error) if error.is_verdict() => Self::Published(Vec::new(), Box::new(self)),
            _ => self,
        }
    }

    /// Takes out what scripts published, in order.
    #[must_use]
    pub fn without_news(self, news: &mut Vec<News>) -> Self {
        match self {
            Self::Published(published, reply) => {
                news.extend(published);
                *reply
            }
            // Of a transaction.
            Self::Array(items) if items.iter().any(|item| matches!(item, Self::Published(..))) => {
                Self::Array(items.into_iter().map(|item| item.without_news(news)).collect())
            }
            reply => reply,
        }
    }

    /// Whether it is [`ReplyError::reply_too_large`].
    #[must_use]
    pub fn is_too_large(&self) -> bool {
        matches!(self, Self::Error(error) if error.code == "ERR" && error.text == exceeded::REPLY)
    }

    pub(crate) fn is_postponed(&self) -> bool {
        matches!(self, Self::Postponed { .. })
    }

    /// Whether it is an error that Redis would not have given: a command, or one of a script, has met a limit.
    pub(super) fn is_of_limit(&self, level: u32) -> bool {
        match self {
            Self::Published(_, reply) => reply.is_of_limit(level),
            Self::Error(ReplyError { code, text }) => exceeded::is_one(code, text, level),
            _ => false,
        }
    }

    /// For how many of the [elements](Head::elements) of such a shape it stands.
    #[must_use]
    pub fn share_of(&self, shape: Shape) -> u64 {
        match (shape, self) {
            (Shape::Text, Self::Bulk(part)) => part.len() as u64,
            _ => 1,
        }
    }

    /// What TIME answers so many microseconds after 1970.
    #[must_use]
    pub fn time(micros: u64) -> Self {
        let parts = [micros / 1_000_000, micros % 1_000_000];
        Self::Array(parts.map(|part| Self::text(part.to_string())).to_vec())
    }

    /// 1 or 0.
    #[must_use]
    pub fn flag(yes: bool) -> Self {
        Self::Integer(i64::from(yes))
    }

    /// How many elements all its lists have.
    pub(in crate::kv) fn elements(&self) -> usize {
        match self {
            Self::Array(items) | Self::Set(items) => items.iter().map(|it| 1 + it.elements()).sum(),
            Self::Map(pairs) | Self::Pairs(pairs) | Self::Lists(pairs) => {
                pairs.iter().map(|(_, value)| 2 + value.elements()).sum()
            }
            _ => 0,
        }
    }

    /// Bytes it holds, about: what it is charged with wherever bytes are limited.
    #[must_use]
    pub fn bytes(&self) -> usize {
        const FIXED: usize = 16;
        match self {
            Self::Status(text) | Self::Verbatim(text) | Self::BigNumber(text) => FIXED + text.len(),
            Self::Bulk(bytes) => FIXED + bytes.len(),
            Self::Array(items) | Self::Set(items) => {
                FIXED + items.iter().map(Self::bytes).sum::<usize>()
            }
            Self::Map(pairs) | Self::Pairs(pairs) | Self::Lists(pairs) => {
                FIXED + pairs.iter().map(|(key, value)| key.bytes() + value.bytes()).sum::<usize>()
            }
            Self::Error(error) => FIXED + error.code.len() + error.text.len(),
            Self::Published(news, reply) => {
                let news = news.iter().map(|one| one.bytes() + 8);
                FIXED + news.sum::<usize>() + reply.bytes()
            }
            Self::Ok
            | Self::Integer(_)
            | Self::Nil
            | Self::Double(_)
            | Self::Bool(_)
            | Self::NilArray
            | Self::Begins(_)
            | Self::Postponed { .. }
            | Self::Redirect(_) => FIXED,
        }
    }
}
