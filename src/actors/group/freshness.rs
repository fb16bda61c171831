//! Whether a replica has everything that its group had when it asked: as long as it has not, the
//! group had better not lose another one.
//!
//! ```text
//!              asks the leader          answered                applied that far
//!   Unknown ───────────────────► Asked ─────────► Behind(index) ────────────────► Fresh
//!      ▲                           │ no answer                                      │
//!      ├───────────────────────────┴──────────── another leader ◄───────────────────┘
//!      └─── installed ─── Awaiting(index) ◄─── takes the offer of a snapshot, in any state
//! ```
//!
//! The question is that of a linearizable read (ReadIndex), which every leader answers to every
//! member. Who asks again, under another leader, was away for a moment or for a day: it is not
//! taken for behind before it is known. Who needs a snapshot is known to be, and asks again once
//! it is installed: the group has gone on meanwhile.

use crate::ids::Index;
use crate::limits::PROMOTION_LAG_MAX;
use crate::raft::{Raft, ReadContext};

/// Names the question; clients' reads are numbered from 1.
pub(super) const FRESHNESS: ReadContext = ReadContext(1 << 62);

/// See the module's first lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Freshness {
    /// It has not asked this leader.
    #[default]
    Unknown,
    /// It waits for an answer.
    Asked,
    /// The group had so much.
    Behind(Index),
    /// It has that.
    Fresh,
    /// It waits for a snapshot that reaches so far.
    Awaiting(Index),
}

impl Freshness {
    /// Asks, if there is something to ask and somebody who may know.
    pub(super) fn ask(&mut self, raft: &mut Raft) {
        if *self == Self::Unknown && raft.leader().is_some() && raft.read_index(FRESHNESS).is_ok() {
            *self = Self::Asked;
        }
    }

    /// The leader has answered.
    pub(super) fn answered(&mut self, index: Index) {
        if *self == Self::Asked {
            *self = Self::Behind(index);
        }
    }

    /// Nobody will answer, or another leader may know better.
    pub(super) fn lost(&mut self) {
        if !matches!(self, Self::Awaiting(_)) {
            *self = Self::Unknown;
        }
    }

    /// Whether the replica has everything, now that it has applied so much; `None`: that is as it
    /// was.
    pub(super) fn judge(&mut self, applied: Index) -> Option<bool> {
        match *self {
            Self::Behind(index) if applied >= index => *self = Self::Fresh,
            // Some entries are always on their way to a replica that follows well.
            Self::Behind(index) if index.0 - applied.0 > PROMOTION_LAG_MAX => return Some(false),
            Self::Awaiting(index) if applied < index => return Some(false),
            Self::Awaiting(_) => *self = Self::Unknown,
            _ => {}
        }
        (*self == Self::Fresh).then_some(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_fresh_when_it_has_what_there_was_when_it_asked() {
        let mut freshness = Freshness::Asked;
        assert_eq!(freshness.judge(Index(5)), None);
        freshness.answered(Index(10));
        assert_eq!(freshness.judge(Index(9)), None);
        assert_eq!(freshness.judge(Index(10)), Some(true));
        freshness.answered(Index(99));
        assert_eq!(freshness.judge(Index(11)), Some(true), "nobody has asked that");
    }

    #[test]
    fn only_who_is_known_to_be_far_behind_is_fresh_no_more() {
        let mut freshness = Freshness::Fresh;
        freshness.lost();
        assert_eq!(freshness.judge(Index(5)), None);
        freshness = Freshness::Behind(Index(5 + PROMOTION_LAG_MAX));
        assert_eq!(freshness.judge(Index(5)), None);
        assert_eq!(freshness.judge(Index(4)), Some(false));
    }

    #[test]
    fn who_has_got_a_snapshot_has_to_ask_again() {
        let mut freshness = Freshness::Awaiting(Index(6));
        freshness.lost();
        assert_eq!(freshness.judge(Index(5)), Some(false));
        assert_eq!((freshness.judge(Index(6)), freshness), (None, Freshness::Unknown));
    }
}
