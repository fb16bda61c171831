//! Who gets room for replies. Their size is not known beforehand, so the last that is let in goes beyond the bound.
//!
//! Part of the replicated state machine. Must always hold: no unit is let in behind [`OVERDRAFT`] times the bound.

use super::{Asked, Session, SessionLimits, SessionRef, Sessions};

/// From this feature level on a request for which later ones wait is let in where there is no room.
pub(super) const OVERDRAFT_LEVEL: u32 = 25;
/// Such requests may bring all replies to so many times their bound.
const OVERDRAFT: u64 = 3;
/// From this one on the bound of bytes lets a unit in whole or not at all, since a router sends again only what has done
/// nothing; what a request acknowledges goes though it is refused; what a page of a move acknowledges is room for it; and
/// modest sessions are let in.
pub(super) const FAIR_LEVEL: u32 = 37;
/// A session is modest below this part of the bound. Those with large replies would pass the room on to themselves for
/// ever, each request taking what it acknowledges.
const MODEST_PART: u64 = 16;
/// Modest ones may bring all replies to so many times their bound.
const MODEST_OVERDRAFT: u64 = 2;

impl Sessions {
    /// The requests that follow were sent together.
    pub(in crate::kv) fn begin_unit(&mut self) {
        self.is_unit_in = None;
    }

    /// Whether a new request is let in.
    pub(super) fn admit(
        &mut self,
        request: SessionRef,
        bounds: &SessionLimits,
        level: u32,
    ) -> bool {
        let is_in = self.is_unit_in != Some(false) && self.has_room(request, bounds, level);
        if level >= FAIR_LEVEL {
            self.is_unit_in = Some(is_in);
            let SessionRef { client, lowest_unanswered: low, .. } = request;
            if !is_in && let Some(session) = self.sessions.get(&client).filter(|it| it.low < low) {
                self.keep(client, low, session.expires, []);
            }
        }
        is_in
    }

    fn has_room(&self, request: SessionRef, bounds: &SessionLimits, level: u32) -> bool {
        let new = Session::default();
        let session = self.sessions.get(&request.client).unwrap_or(&new);
        if (session.replies.len() as u64) < bounds.replies && self.bytes < bounds.bytes {
            return true;
        }
        let low = session.low.max(request.lowest_unanswered);
        // The replies to later requests cannot be acknowledged before it is answered: room might never come.
        let is_overtaken = request.sequence == low && session.replies.from(low).next().is_some();
        if level >= OVERDRAFT_LEVEL && is_overtaken && self.bytes / OVERDRAFT < bounds.bytes {
            return true;
        }
        let is_modest = level >= FAIR_LEVEL
            && session.replies.bytes() < bounds.bytes / MODEST_PART
            && self.bytes / MODEST_OVERDRAFT < bounds.bytes;
        // What the request acknowledges makes room for its own reply.
        let (left, freed) = self.count(session, (request.client, low));
        left < bounds.replies
            && (self.is_unit_in == Some(true) || is_modest || self.bytes - freed < bounds.bytes)
    }

    /// Replies left, and bytes given back, once everything below the number is forgotten.
    fn count(&self, session: &Session, asked: Asked) -> (u64, u64) {
        let known = self.counted.get().filter(|(before, _)| *before == asked);
        let counted = known.map_or_else(|| session.replies.without_those_below(asked.1), |it| it.1);
        self.counted.set(Some((asked, counted)));
        counted
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::Reply;
    use crate::kv::session::Verdict;
    use crate::time::UnixMillis;
    use std::ops::RangeInclusive;

    const LIMITS: SessionLimits = SessionLimits { sessions: 10, replies: 10, bytes: 10_000 };

    /// Sessions of a feature level.
    struct Table(Sessions, u32);

    impl Table {
        fn of(level: u32) -> Self {
            Self(Sessions::default(), level)
        }

        /// How many requests of a unit are let in, whose replies have so many bytes each.
        fn unit(&mut self, client: u64, all: RangeInclusive<u64>, low: u64, bytes: usize) -> usize {
            let Self(sessions, level) = self;
            sessions.begin_unit();
            let is_let_in = |sequence: &u64| {
                let (sequence, expires) = (*sequence, UnixMillis(100));
                let request = SessionRef { client, sequence, lowest_unanswered: low, expires };
                let is_in =
                    sessions.judge(request, UnixMillis(5), &LIMITS, *level) == Verdict::Apply;
                if is_in {
                    sessions.record(request, None, &Reply::text("r".repeat(bytes)), *level);
                }
                is_in
            };
            all.filter(is_let_in).count()
        }
    }

    #[test]
    fn a_request_that_was_overtaken_gets_into_a_table_that_the_later_ones_have_filled() {
        for (later, bytes, is_let_in) in [(10, 1, 1), (1, 10_000, 1), (1, 30_000, 0)] {
            let mut table = Table::of(OVERDRAFT_LEVEL - 1);
            table.unit(1, 3..=2 + later, 1, bytes);
            assert_eq!(table.unit(1, 1..=1, 1, 1), 0);
            table.1 = FAIR_LEVEL;
            assert_eq!(table.unit(1, 2..=2, 1, 1), 0);
            assert_eq!(table.unit(1, 1..=1, 1, 1), is_let_in);
            assert_eq!(table.unit(1, 2..=2, 2, 1), is_let_in);
            assert_eq!(table.unit(1, 19..=19, 3, 1), 0);
        }
    }

    #[test]
    fn a_unit_is_let_in_whole_or_not_at_all() {
        for (level, count) in [(FAIR_LEVEL - 1, 2), (FAIR_LEVEL, 4)] {
            let mut table = Table::of(level);
            assert_eq!(table.unit(1, 1..=4, 1, 6_000), count);
            assert_eq!(table.unit(1, 5..=8, 1, 1), 0);
        }
    }

    #[test]
    fn two_with_large_replies_do_not_keep_a_modest_one_out() {
        for (level, count) in [(FAIR_LEVEL - 1, 0), (FAIR_LEVEL, 1)] {
            let mut table = Table::of(level);
            for round in 1..=5 {
                let mut next = |client, bytes| table.unit(client, round..=round, round, bytes);
                assert_eq!([next(1, 7_000), next(2, 7_000), next(3, 1)], [1, 1, count]);
            }
        }
    }

    #[test]
    fn modest_ones_have_a_bound_too() {
        let mut table = Table::of(FAIR_LEVEL);
        assert_eq!([1, 2, 3, 4].map(|client| table.unit(client, 1..=1, 1, 7_000)), [1, 1, 1, 0]);
    }

    #[test]
    fn two_that_each_fill_the_table_do_not_wait_for_each_other() {
        for (level, count) in [(FAIR_LEVEL - 1, 0), (FAIR_LEVEL, 1)] {
            let mut table = Table::of(level);
            for (sequence, bytes) in [(2, 1), (1, 11_000)] {
                assert_eq!([1, 2].map(|it| table.unit(it, sequence..=sequence, 1, bytes)), [1, 1]);
            }
            // Its second request must not get what its first has given back.
            assert_eq!(table.unit(1, 3..=4, 3, 1), 0);
            assert_eq!([2, 1].map(|client| table.unit(client, 3..=3, 3, 1)), [count; 2]);
        }
    }
}
