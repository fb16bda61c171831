//! What typed commands say besides keys and values. Variants and fields are only ever appended: they stand in
//! the log.

use crate::time::UnixMillis;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// When SET and its kin write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// In any case.
    #[default]
    Always,
    /// Only if the key is not there (NX).
    IfAbsent,
    /// Only if the key is there (XX).
    IfPresent,
}

/// A point in time, as a client gives it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deadline {
    /// Milliseconds from the replicated time at which the command is applied; may be negative.
    After(i64),
    /// Milliseconds since the epoch; may lie in the past or be negative.
    At(i64),
}

impl Deadline {
    /// The instant, given the replicated time; `None` if it cannot be told in 63 bits.
    #[must_use]
    pub fn instant(self, now: UnixMillis) -> Option<i64> {
        match self {
            Self::After(millis) => i64::try_from(now.0).ok()?.checked_add(millis),
            Self::At(millis) => Some(millis),
        }
    }
}

/// What SET does with the key's expiry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expiry {
    /// The key does not expire any more.
    #[default]
    Clear,
    /// It stays as it was (KEEPTTL).
    Keep,
    /// The key expires then.
    Set(Deadline),
}

/// What GETEX does with the key's expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GetExpiry {
    /// Nothing.
    Keep,
    /// The key does not expire any more (PERSIST).
    Persist,
    /// The key expires then.
    Set(Deadline),
}

/// When EXPIRE and its kin write. Several may be given (XX with GT or LT).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpireCondition {
    /// NX: only if the key does not expire.
    pub if_none: bool,
    /// XX: only if it does.
    pub if_some: bool,
    /// GT: only if the new deadline is later. A key that does not expire counts as expiring never.
    pub if_later: bool,
    /// LT: only if the new deadline is earlier.
    pub if_earlier: bool,
}

/// In which unit a deadline is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TtlUnit {
    /// TTL: seconds left.
    SecondsLeft,
    /// PTTL: milliseconds left.
    MillisLeft,
    /// EXPIRETIME: seconds since the epoch.
    Seconds,
    /// PEXPIRETIME: milliseconds since the epoch.
    Millis,
}

/// A page of a group's keys, as SCAN and KEYS need it. See [`crate::kv::scan`] for the cursor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanPage {
    /// Where to go on: bucket and hash; 0 is the start.
    pub cursor: u64,
    /// No bucket at or above this one is looked at.
    pub until: u16,
    /// About how many keys to look at.
    pub count: u32,
    /// Only keys that match this glob.
    pub pattern: Option<Bytes>,
    /// Only keys of this type, as TYPE names it.
    pub kind: Option<Bytes>,
}

/// What may be asked of a key besides its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Describe {
    /// OBJECT ENCODING: `int`, `embstr` or `raw`.
    Encoding,
    /// MEMORY USAGE: bytes of key, value and row.
    Memory,
    /// OBJECT REFCOUNT.
    References,
    /// OBJECT IDLETIME.
    IdleTime,
    /// OBJECT FREQ.
    Frequency,
    /// As PTTL, for INFO: it counts as no hit.
    MillisLeft,
}
