//! The pace at which a leader proposes the entries that remove nodes of deleted collections.

use crate::time::MonoMillis;

/// Between two of them, milliseconds: commands wait behind each.
const STEP_MILLIS: u64 = 40;
/// So many entries of clients stand for one of them. Together they remove half as much, and hold nobody up as long.
const ENTRIES_PER_STEP: u32 = 8;
/// What is not gone by then goes without pauses: more may be deleted than goes at that pace.
const PACED_MILLIS: u64 = 120_000;

/// See the module's first lines.
#[derive(Debug)]
pub(super) struct Tidying {
    has_litter: bool,
    /// When that was first looked at.
    since: Option<MonoMillis>,
    proposed_at: MonoMillis,
    /// Of clients, since then.
    entries: u32,
}

impl Tidying {
    pub(super) fn new(has_litter: bool) -> Self {
        Self { has_litter, since: None, proposed_at: MonoMillis(0), entries: 0 }
    }

    pub(super) fn has_litter(&self) -> bool {
        self.has_litter
    }

    /// What the state machine says.
    pub(super) fn applied(&mut self, has_litter: bool) {
        self.has_litter = has_litter;
        self.since = self.since.filter(|_| has_litter);
    }

    /// Whether one entry is to follow the other. A disk that is low does not wait.
    pub(super) fn is_pressing(&self, now: MonoMillis, disk_low: bool) -> bool {
        self.since.is_some_and(|since| disk_low || now.since(since) >= PACED_MILLIS)
    }

    /// Whether it is time for an entry.
    pub(super) fn is_due(&mut self, now: MonoMillis, disk_low: bool) -> bool {
        if !self.has_litter {
            return false;
        }
        self.since.get_or_insert(now);
        self.is_pressing(now, disk_low) || now.since(self.proposed_at) >= STEP_MILLIS
    }

    /// An entry that moves time on was proposed, for whatever reason.
    pub(super) fn proposed(&mut self, now: MonoMillis) {
        (self.proposed_at, self.entries) = (now, 0);
    }

    /// An entry of clients was proposed.
    pub(super) fn went_along(&mut self, now: MonoMillis) {
        self.entries += 1;
        if self.entries == ENTRIES_PER_STEP {
            self.proposed(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_group_needs_no_entries_for_it_and_a_quiet_one_does() {
        let steps = |entry_every: usize| {
            let mut tidying = Tidying::new(true);
            let times = (0..=1_000).step_by(entry_every).map(MonoMillis);
            let steps = times.filter(|now| {
                tidying.went_along(*now);
                tidying.is_due(*now, false).then(|| tidying.proposed(*now)).is_some()
            });
            steps.count()
        };
        assert_eq!([2, 4, 10, 40].map(steps), [0, 0, 25, 25]);
    }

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
