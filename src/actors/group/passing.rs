//! Handing the lead over so that nobody is refused: where it stands, and how long each step may take.
//!
//! ```text
//!   No ──wanted──► Finishing ──all is committed, the heir has it──► Offered ──deposed──► Between ──a leader──► No
//!                                                       told to take over, by its leader ───▲
//! ```
//! A leader first finishes what it has begun, and begins nothing: so no outcome hangs on its successor.
//! Units that come from then on wait in the driver. They are begun if this replica leads in the end, and
//! else refused with the new leader's name, so that routers find it at once. A step that takes too long
//! is given up, and the leader leads on.

use crate::ids::{Index, NodeId};
use crate::limits;
use crate::raft::{ProgressState, Status};
use crate::time::MonoMillis;

/// How long a leader may take to finish, milliseconds: some commits.
const FINISH_MILLIS: u64 = 150;
/// An heir that stands for election is heard of within a message's way there and back, milliseconds.
const OFFER_MILLIS: u64 = 200;
/// How long units wait for a leader, milliseconds: then there is an ordinary election, which takes longer.
const BETWEEN_MILLIS: u64 = limits::TICK.as_millis() as u64 * limits::ELECTION_TICKS as u64;
/// An heir may lack so many entries: they are on their way to it.
const LAG_MAX: u64 = 64;

/// See the module's first lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Passing {
    /// The lead stays where it is.
    #[default]
    No,
    /// This leader finishes what it has begun.
    Finishing {
        /// Who is to lead.
        to: NodeId,
        /// Since when.
        since: MonoMillis,
    },
    /// This leader has told another to take over.
    Offered {
        /// Since when.
        since: MonoMillis,
    },
    /// Nobody is known to lead: this replica did, or is about to.
    Between {
        /// Since when.
        since: MonoMillis,
    },
}

/// What a leader does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// It waits.
    Wait,
    /// It tells this one to take over.
    Offer(NodeId),
    /// It leads on: this takes too long.
    LeadOn,
}

impl Passing {
    /// Whether units wait, and are neither begun nor refused.
    pub(super) fn holds(self) -> bool {
        self != Self::No
    }

    /// Whether units that come are kept although nobody leads here.
    pub(super) fn is_between(self) -> bool {
        matches!(self, Self::Between { .. })
    }

    /// What to do now; `reads`: some are not confirmed yet.
    pub(super) fn next(self, status: &Status, reads: bool, now: MonoMillis) -> Next {
        match self {
            Self::No => Next::Wait,
            Self::Finishing { to, .. }
                if !reads && status.commit == status.last && has_all(status, to) =>
            {
                Next::Offer(to)
            }
            Self::Finishing { since, .. } if now.since(since) >= FINISH_MILLIS => Next::LeadOn,
            Self::Offered { since } if now.since(since) >= OFFER_MILLIS => Next::LeadOn,
            Self::Between { since } if now.since(since) >= BETWEEN_MILLIS => Next::LeadOn,
            _ => Next::Wait,
        }
    }
}

/// Whether a peer could take over at once, or nearly. Entries that were only kept back from it do not count.
pub(super) fn could_lead(status: &Status, peer: NodeId, was_held: bool) -> bool {
    status.peers.iter().any(|one| {
        one.id == peer
            && one.state == ProgressState::Replicate
            && (was_held || one.next > status.last)
            && one.matched.0 + LAG_MAX >= one.next.prev().0
            && status.membership.is_voter(peer)
    })
}

fn has_all(status: &Status, peer: NodeId) -> bool {
    let matched = status.peers.iter().find(|one| one.id == peer).map(|one| one.matched);
    matched.unwrap_or(Index(0)) == status.last
}
