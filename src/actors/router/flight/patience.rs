//! How long the answer of a leader is waited for before a unit is sent to it again.
//!
//! A copy costs that leader as much as the unit. If it is merely behind, copies put it further behind, which brings
//! more copies. So who has been slow of late is waited for longer, as in TCP (RFC 6298).

use crate::ids::NodeId;
use crate::limits::REQUEST_TIMEOUT;
use crate::time::MonoMillis;
use std::collections::BTreeMap;

/// A forwarded unit without an answer is sent again after this long at the earliest, milliseconds.
pub(super) const ANSWER_MILLIS: u64 = 2_000;
/// And at the latest: an answer that found its lane full is lost, and there must be time for another.
const ANSWER_MILLIS_MAX: u64 = REQUEST_TIMEOUT.as_millis() as u64 - ANSWER_MILLIS;
/// For so long a slow answer counts, milliseconds.
const REMEMBERED_MILLIS: u64 = REQUEST_TIMEOUT.as_millis() as u64;

/// Of each peer that has been slow, how long it has taken at most, and when.
#[derive(Debug, Default)]
pub(super) struct Patience(BTreeMap<NodeId, (u64, MonoMillis)>);

impl Patience {
    /// A peer has answered after so many milliseconds, or has not.
    pub(super) fn took(&mut self, peer: NodeId, millis: u64, now: MonoMillis) {
        let millis = millis.min(ANSWER_MILLIS_MAX / 2);
        if 2 * millis > ANSWER_MILLIS && 2 * millis >= self.with(peer, now) {
            self.0.insert(peer, (millis, now));
        }
    }

    /// Milliseconds.
    pub(super) fn with(&self, peer: NodeId, now: MonoMillis) -> u64 {
        let slow = self.0.get(&peer).filter(|(_, at)| now.since(*at) < REMEMBERED_MILLIS);
        slow.map_or(ANSWER_MILLIS, |(millis, _)| 2 * millis)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_was_slow_is_waited_for_twice_as_long_for_a_while() {
        let (mut patience, peer) = (Patience::default(), NodeId(2));
        let mut after = |millis, at| {
            patience.took(peer, millis, MonoMillis(at));
            [peer, NodeId(3)].map(|node| patience.with(node, MonoMillis(at)))
        };
        assert_eq!(after(900, 0), [ANSWER_MILLIS; 2]);
        assert_eq!(after(3_000, 1), [6_000, ANSWER_MILLIS]);
        assert_eq!(after(1_500, REMEMBERED_MILLIS), [6_000, ANSWER_MILLIS]);
        assert_eq!(after(5, REMEMBERED_MILLIS + 1), [ANSWER_MILLIS; 2]);
        assert_eq!(after(60_000, 20_000), [ANSWER_MILLIS_MAX, ANSWER_MILLIS]);
    }
}
