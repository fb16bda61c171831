//! Sessions: how a retry is recognised, so that it never applies twice (thesis §6.3).
//!
//! A session is a client id; its requests are numbered. The reply to a request is kept until the client
//! says that it needs it no more (each request carries the client's lowest unanswered number), or until
//! the request's own expiry in replicated time. A retry after that is refused as "outcome unknown". The
//! table is bounded: when it is full, new requests are refused as "not done" rather than old ones
//! forgotten (`room` says which). Sessions are replicated state; they are judged by replicated time alone.

mod kept;
mod moved;
mod replies;
mod room;
mod stored;

use super::reply::{Reply, ReplyError};
use crate::ids::Bucket;
use crate::limits;
use crate::time::UnixMillis;
use kept::Kept;
pub use kept::kept_bytes;
use replies::Replies;
use serde::{Deserialize, Serialize};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Names a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionRef {
    /// The client: random, made at its start.
    pub client: u64,
    /// The request's number, from 1, never used for another request.
    pub sequence: u64,
    /// All requests of this client below this one are answered.
    pub lowest_unanswered: u64,
    /// When the request may be forgotten, in replicated time; the same in every retry.
    pub expires: UnixMillis,
}

impl SessionRef {
    /// Its 32 bytes in an entry.
    #[must_use]
    pub fn to_bytes(self) -> [u8; 32] {
        let mut bytes = [0; 32];
        let fields = [self.client, self.sequence, self.lowest_unanswered, self.expires.0];
        for (part, field) in bytes.chunks_exact_mut(8).zip(fields) {
            part.copy_from_slice(&field.to_le_bytes());
        }
        bytes
    }

    /// Reads them back.
    #[must_use]
    pub fn from_bytes(bytes: &[u8; 32]) -> Self {
        let field = |at: usize| {
            u64::from_le_bytes(bytes[at..at + 8].try_into().expect("a slice of eight bytes"))
        };
        Self {
            client: field(0),
            sequence: field(8),
            lowest_unanswered: field(16),
            expires: UnixMillis(field(24)),
        }
    }
}

/// What comes before the group's time where a request is refused because of it.
pub const BY_TIME: &str = " by the group's time, ";

/// The group's time, if this refuses a request because of it: the request expires too early or too
/// late, and this copy of it was not carried out.
#[must_use]
pub fn refused_by_time(error: &ReplyError) -> Option<UnixMillis> {
    let (_, time) = error.text.split_once(BY_TIME)?;
    let digits = time.split(|letter: char| !letter.is_ascii_digit()).next()?;
    digits.parse().ok().filter(|_| error.is_verdict()).map(UnixMillis)
}

/// How much the table may hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionLimits {
    /// Sessions.
    pub sessions: u64,
    /// Replies of one session.
    pub replies: u64,
    /// Bytes of all replies.
    pub bytes: u64,
}

/// One client's replies.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Session {
    /// Requests below this are answered.
    low: u64,
    /// The latest expiry of all its requests: after it none of them may be applied.
    expires: UnixMillis,
    replies: Replies,
}

/// What is to be done with a request.
#[derive(Debug, PartialEq)]
pub(super) enum Verdict {
    /// It is new.
    Apply,
    /// It was answered with this.
    Again(Reply),
    /// It may not be applied.
    Refuse(ReplyError),
}

/// See the module's first lines.
#[derive(Default)]
pub(super) struct Sessions {
    sessions: BTreeMap<u64, Session>,
    by_expiry: BTreeSet<(UnixMillis, u64)>,
    bytes: u64,
    dirty: BTreeSet<u64>,
    /// Clients and numbers of the replies whose own rows have to be written or removed.
    dirty_replies: BTreeSet<(u64, u64)>,
    /// What [`Replies::without_those_below`] said last, of which client and number, unless a session has changed since.
    /// Thousands of commands that are refused in a row ask the same.
    counted: Cell<Option<(Asked, (u64, u64))>>,
    /// Whether the present unit has been let in, once that is decided.
    is_unit_in: Option<bool>,
    /// Clients and numbers of the replies that have come since they became [revertible](Sessions::set_revertible).
    added: Option<Vec<(u64, u64)>>,
}

/// The rest is no part of the state.
impl fmt::Debug for Sessions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            sessions,
            by_expiry,
            bytes,
            dirty,
            dirty_replies,
            counted: _,
            is_unit_in: _,
            added: _,
        } = self;
        (sessions, by_expiry, bytes, dirty, dirty_replies).fmt(f)
    }
}

/// A client and its lowest unanswered number.
type Asked = (u64, u64);

/// Expired sessions that one entry may remove.
const EXPIRED_PER_ENTRY: usize = 16;

impl Sessions {
    pub(super) fn len(&self) -> usize {
        self.sessions.len()
    }

    /// Judges a request at this replicated time.
    pub(super) fn judge(
        &mut self,
        request: SessionRef,
        time: UnixMillis,
        bounds: &SessionLimits,
        level: u32,
    ) -> Verdict {
        if request.expires <= time {
            let why = format!("the request is too old{BY_TIME}{time}");
            return Verdict::Refuse(ReplyError::outcome_unknown(why));
        }
        if request.expires.0 - time.0 > limits::SESSION_LIFE_MAX_MILLIS {
            // It would have to be remembered for as long.
            let why = format!("the request expires too late{BY_TIME}{time}");
            return Verdict::Refuse(ReplyError::not_done(why));
        }
        let session = self.sessions.get(&request.client);
        if let Some(kept) = session.and_then(|session| session.replies.get(request.sequence)) {
            return Verdict::Again(kept.reply.clone());
        }
        let low = session.map_or(0, |session| session.low).max(request.lowest_unanswered);
        if request.sequence < low {
            let why = "the request was answered, and its reply acknowledged, before";
            return Verdict::Refuse(ReplyError::outcome_unknown(why));
        }
        if session.is_none() && self.sessions.len() as u64 >= bounds.sessions {
            return Verdict::Refuse(ReplyError::not_done("too many client sessions"));
        }
        if !self.admit(request, bounds, level) {
            return Verdict::Refuse(ReplyError::sessions_full());
        }
        Verdict::Apply
    }

    /// Remembers the reply to a request that was applied.
    pub(super) fn record(
        &mut self,
        request: SessionRef,
        bucket: Option<Bucket>,
        reply: &Reply,
        level: u32,
    ) {
        let SessionRef { client, sequence, lowest_unanswered, expires } = request;
        let kept = Kept::new(bucket, reply, level);
        self.keep(client, lowest_unanswered, expires, [(sequence, kept)]);
    }

    /// The same for a read. Writes are refused when the table is full, so reads get a quarter of it;
    /// beyond, a retry is told that the reply is gone.
    pub(super) fn record_read(
        &mut self,
        request: SessionRef,
        bucket: Option<Bucket>,
        reply: &Reply,
        bounds: &SessionLimits,
        level: u32,
    ) {
        if self.bytes + reply.bytes() as u64 <= bounds.bytes / 4 {
            return self.record(request, bucket, reply, level);
        }
        let why = "the reply to this read was lost, and writes behind it are done";
        self.record(request, bucket, &ReplyError::new("UNKNOWN", why).into(), level);
    }

    /// Takes in what is known of a client: replies of which none is below `low`.
    fn keep(
        &mut self,
        client: u64,
        low: u64,
        expires: UnixMillis,
        replies: impl IntoIterator<Item = (u64, Kept)>,
    ) {
        self.counted.take();
        let session = self.sessions.entry(client).or_default();
        if expires > session.expires {
            self.by_expiry.remove(&(session.expires, client));
            session.expires = expires;
            self.by_expiry.insert((session.expires, client));
        }
        self.bytes -= session.replies.bytes();
        if low > session.low {
            session.low = low;
            session.replies.forget_below(low, |sequence, kept| {
                if kept.has_row {
                    self.dirty_replies.insert((client, sequence));
                }
            });
        }
        for (sequence, kept) in replies {
            let mut has_row = kept.has_row;
            if let Some(before) = session.replies.insert(sequence, kept) {
                has_row |= before.has_row;
            } else if let Some(added) = &mut self.added {
                added.push((client, sequence));
            }
            if has_row {
                self.dirty_replies.insert((client, sequence));
            }
        }
        self.bytes += session.replies.bytes();
        self.dirty.insert(client);
    }

    /// Whether the replies that come from now on may have to be [reverted](Sessions::revert).
    pub(super) fn set_revertible(&mut self, yes: bool) {
        self.added = yes.then(Vec::new);
    }

    /// Their requests were not carried out after all. What these have acknowledged stays so.
    pub(super) fn revert(&mut self) {
        self.counted.take();
        for (client, sequence) in self.added.iter_mut().flat_map(std::mem::take) {
            let kept = self.sessions.get_mut(&client).and_then(|it| it.replies.remove(sequence));
            self.bytes -= kept.as_ref().map_or(0, Kept::bytes);
        }
    }

    /// Forgets some of the sessions whose requests are all too old.
    pub(super) fn expire(&mut self, time: UnixMillis) {
        for _ in 0..EXPIRED_PER_ENTRY {
            let Some(&(expires, client)) = self.by_expiry.first() else { return };
            if expires > time {
                return;
            }
            self.by_expiry.pop_first();
            self.counted.take();
            if let Some(session) = self.sessions.remove(&client) {
                self.bytes -= session.replies.bytes();
                let with_rows = session.replies.iter().filter(|(_, kept)| kept.has_row);
                self.dirty_replies.extend(with_rows.map(|(sequence, _)| (client, *sequence)));
            }
            self.dirty.insert(client);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shard::LEVEL_NEWEST;

    const LIMITS: SessionLimits = SessionLimits { sessions: 2, replies: 3, bytes: 10_000 };

    fn request(client: u64, sequence: u64, low: u64, expires: u64) -> SessionRef {
        let expires = UnixMillis(expires);
        SessionRef { client, sequence, lowest_unanswered: low, expires }
    }

    fn apply(sessions: &mut Sessions, request: SessionRef, time: u64) -> Verdict {
        sessions.begin_unit();
        let verdict = sessions.judge(request, UnixMillis(time), &LIMITS, LEVEL_NEWEST);
        if verdict == Verdict::Apply {
            let reply = Reply::Integer(request.sequence.cast_signed());
            sessions.record(request, None, &reply, LEVEL_NEWEST);
        }
        verdict
    }

    fn refused(verdict: &Verdict, code: &str) -> bool {
        matches!(verdict, Verdict::Refuse(error) if error.code == code)
    }

    #[test]
    fn a_retry_gets_the_first_reply() {
        let mut sessions = Sessions::default();
        assert_eq!(apply(&mut sessions, request(1, 1, 1, 100), 5), Verdict::Apply);
        let again = Verdict::Again(Reply::Integer(1));
        assert_eq!(apply(&mut sessions, request(1, 1, 1, 100), 6), again);
        // The next request acknowledges it: now a late retry cannot be told from a new request.
        assert_eq!(apply(&mut sessions, request(1, 2, 2, 100), 7), Verdict::Apply);
        assert!(refused(&apply(&mut sessions, request(1, 1, 1, 100), 8), "UNKNOWN"));
    }

    #[test]
    fn a_full_table_refuses_rather_than_forgets() {
        let mut sessions = Sessions::default();
        for sequence in 1..=3 {
            assert_eq!(apply(&mut sessions, request(1, sequence, 1, 100), 5), Verdict::Apply);
        }
        assert!(refused(&apply(&mut sessions, request(1, 4, 1, 100), 5), "TRYAGAIN"));
        assert_eq!(apply(&mut sessions, request(2, 1, 1, 100), 5), Verdict::Apply);
        assert!(refused(&apply(&mut sessions, request(3, 1, 1, 100), 5), "TRYAGAIN"));
        // An acknowledgement makes room.
        assert_eq!(apply(&mut sessions, request(1, 4, 2, 100), 5), Verdict::Apply);
        let again = Verdict::Again(Reply::Integer(2));
        assert_eq!(apply(&mut sessions, request(1, 2, 1, 100), 5), again);
    }

    #[test]
    fn nobody_is_remembered_for_ever() {
        let mut sessions = Sessions::default();
        assert!(refused(&apply(&mut sessions, request(1, 1, 1, u64::MAX), 5), "TRYAGAIN"));
        assert!(refused(&apply(&mut sessions, request(1, 1, 2, 100), 5), "UNKNOWN"));
    }

    #[test]
    fn who_is_refused_by_the_groups_time_is_told_it() {
        let mut sessions = Sessions::default();
        let mut told = |expires| match apply(&mut sessions, request(1, 1, 1, expires), 7_200_005) {
            Verdict::Refuse(error) => refused_by_time(&error),
            _ => None,
        };
        assert_eq!(told(100), Some(UnixMillis(7_200_005)));
        assert_eq!(told(u64::MAX), Some(UnixMillis(7_200_005)));
        assert_eq!(told(7_200_100), None);
        assert_eq!(refused_by_time(&ReplyError::outcome_unknown("the request is too old")), None);
    }

    #[test]
    fn what_has_expired_is_forgotten_and_never_applied() {
        let mut sessions = Sessions::default();
        apply(&mut sessions, request(1, 1, 1, 100), 5);
        sessions.expire(UnixMillis(99));
        assert_eq!(sessions.len(), 1);
        sessions.expire(UnixMillis(100));
        assert_eq!((sessions.len(), sessions.bytes), (0, 0));
        assert!(refused(&apply(&mut sessions, request(1, 1, 1, 100), 100), "UNKNOWN"));
        let mut gone = Vec::new();
        sessions.flush(|name, row| gone.push((name.to_vec(), row)));
        assert_eq!(gone, [(1_u64.to_be_bytes().to_vec(), None)]);
    }
}
