//! The pace at which a leader proposes the entries that remove nodes of deleted collections.

use crate::time::MonoMillis;

/// Between two of them, milliseconds: commands wait behind each.
const STEP_MILLIS: u64 = 40;
/// What is not gone by then goes without pauses: more may be deleted than goes at that pace.
const PACED_MILLIS: u64 = 120_000;

/// See the module's first lines.
#[derive(Debug)]
pub(super) struct Tidying {
    has_litter: bool,
    /// When that was first looked at.
    since: Option<MonoMillis>,
    proposed_at: MonoMillis,
}

impl Tidying {
    pub(super) fn new(has_litter: bool) -> Self {
        Self { has_litter, since: None, proposed_at: MonoMillis(0) }
    }

    pub(super) fn has_litter(&self) -> bool {
        self.has_litter
    }

    /// What the state machine says.
    pub(super) fn applied(&mut self, has_litter: bool) {
        self.has_litter = has_litter;
        self.since = self.since.filter(|_| has_litter);
    }

    /// Whether it is time for an entry. A disk that is low does not wait.
    pub(super) fn is_due(&mut self, now: MonoMillis, disk_low: bool) -> bool {
        self.has_litter
            && (now.since(*self.since.get_or_insert(now)) >= PACED_MILLIS
                || disk_low
                || now.since(self.proposed_at) >= STEP_MILLIS)
    }

    /// An entry that moves time on was proposed, for whatever reason.
    pub(super) fn proposed(&mut self, now: MonoMillis) {
        self.proposed_at = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn litter_that_a_replica_begins_with_goes_at_a_pace_however_old_its_node_is() {
        let (mut tidying, begun) = (Tidying::new(true), 10 * PACED_MILLIS);
        let mut is_due_again = |millis| {
            tidying.proposed(MonoMillis(begun + millis));
            tidying.is_due(MonoMillis(begun + millis), false)
        };
        assert_eq!(
            [0, PACED_MILLIS - 1, PACED_MILLIS].map(&mut is_due_again),
            [false, false, true]
        );
    }
}
