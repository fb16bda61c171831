//! The scans that are under way at a node's cluster ports, with the buckets that each covers. They are known by their
//! next cursors: a client may send each step over another connection.

use crate::lock::locked;
use crate::shard::BucketRange;
use std::collections::VecDeque;
use std::sync::Mutex;

/// Of so many scans the buckets are kept. Many are never finished: the one that has rested longest is forgotten.
const SCANS_MAX: usize = 256;

/// Ranges in order, none of which overlap.
pub(super) type Scope = Vec<BucketRange>;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Scans(Mutex<VecDeque<(u64, Scope)>>);

impl Scans {
    /// Scans at the same cursor cannot be told apart, so each goes on with the buckets of all.
    pub(super) fn scope(&self, cursor: u64) -> Option<Scope> {
        let scans = locked(&self.0);
        let there = scans.iter().filter(|(next, _)| *next == cursor);
        Some(joined(there.flat_map(|(_, scope)| scope).copied().collect()))
            .filter(|it| !it.is_empty())
    }

    /// A scan has made a step.
    pub(super) fn advance(&self, cursor: u64, next: u64, scope: Scope) {
        let mut scans = locked(&self.0);
        let place = scans.iter().position(|(at, _)| *at == cursor);
        if let Some(place) = place.or((next != 0 && scans.len() == SCANS_MAX).then_some(0)) {
            scans.remove(place);
        }
        // It may have been another one's that was taken out.
        scans
            .iter_mut()
            .filter(|(at, _)| *at == cursor)
            .for_each(|(_, left)| left.clone_from(&scope));
        scans.extend((next != 0).then_some((next, scope)));
    }
}

fn joined(mut ranges: Vec<BucketRange>) -> Scope {
    ranges.sort_unstable();
    ranges.dedup_by(|next, before| {
        let touches = next.first.0 <= before.last.0 + 1;
        if touches {
            before.last = before.last.max(next.last);
        }
        touches
    });
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Bucket;

    fn scope(ranges: &[(u16, u16)]) -> Scope {
        let range = |&(first, last)| BucketRange { first: Bucket(first), last: Bucket(last) };
        ranges.iter().map(range).collect()
    }

    #[test]
    fn scans_that_meet_miss_nothing() {
        let scans = Scans::default();
        scans.advance(0, 5, scope(&[(0, 9), (40, 49)]));
        scans.advance(0, 5, scope(&[(3, 4), (10, 19)]));
        let both = scope(&[(0, 19), (40, 49)]);
        assert_eq!(scans.scope(5), Some(both.clone()));
        scans.advance(5, 0, both.clone());
        assert_eq!(scans.scope(5), Some(both.clone()), "whichever of them is left");
        scans.advance(5, 0, both);
        assert_eq!([scans.scope(5), scans.scope(0)], [None, None]);
    }

    #[test]
    fn those_that_are_given_up_push_out_none_that_goes_on() {
        let scans = Scans::default();
        for step in 0..2 * SCANS_MAX as u64 {
            scans.advance(step, step + 1, scope(&[(0, 9)]));
            scans.advance(0, u64::MAX - step, scope(&[(0, 9)]));
            assert!(scans.scope(step + 1).is_some() && locked(&scans.0).len() <= SCANS_MAX);
        }
    }
}
