//! Whether a leader's units wait to share an entry with those that are yet to come. That wait is what makes batches
//! (RFC 896, Nagle, with entries for segments); a commit or a further unit ends it, no timer.

use crate::ids::Index;
use crate::time::MonoMillis;

/// So many entries may always be on their way.
const ENTRIES_IN_FLIGHT: usize = 2;
/// Where commits take long, as between regions, there may be one for so many milliseconds of that time: with two, a
/// unit would wait for up to another round trip.
const SPACING_MILLIS: u64 = 5;
/// So many units are worth an entry however many are on their way.
const FULL_ENTRY_UNITS: usize = 64;

/// See the module's first lines. What counts is how long commits *took*: a leader that has lost its majority soon
/// proposes no more, and of what stays out of its log it can say "not done".
#[derive(Debug, Default)]
pub(super) struct Window {
    /// When the newest entry was proposed.
    proposed_at: MonoMillis,
    /// One entry at a time is timed.
    timed: Option<(Index, MonoMillis)>,
    /// Near the quickest of the last commits: a single slow one says little.
    commit_millis: u64,
}

impl Window {
    /// Whether so many units wait on, behind so many entries that are not committed.
    pub(super) fn gathers(&self, units: usize, entries: usize, now: MonoMillis) -> bool {
        let is_due = (entries as u64) < self.commit_millis / SPACING_MILLIS
            && now.since(self.proposed_at) >= SPACING_MILLIS;
        entries >= ENTRIES_IN_FLIGHT && units < FULL_ENTRY_UNITS && !is_due
    }

    pub(super) fn proposed(&mut self, index: Index, now: MonoMillis) {
        self.proposed_at = now;
        self.timed.get_or_insert((index, now));
    }

    /// All entries up to this one are committed.
    pub(super) fn committed(&mut self, index: Index, now: MonoMillis) {
        if let Some((_, since)) = self.timed.take_if(|(timed, _)| *timed <= index) {
            self.commit_millis = now.since(since).min(2 * self.commit_millis + 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::VecDeque;

    /// A unit comes each millisecond, and an entry takes so long. The longest wait of a unit, and how many entries
    /// were on their way at most.
    fn run(window: &mut Window, millis: std::ops::Range<u64>, takes: u64) -> (usize, usize) {
        let (mut on_the_way, mut units, mut most) = (VecDeque::new(), 0, (0, 0));
        for now in millis {
            if let Some(&at) = on_the_way.front().filter(|at| **at + takes <= now) {
                on_the_way.pop_front();
                window.committed(Index(at), MonoMillis(now));
            }
            units += 1;
            if !window.gathers(units, on_the_way.len(), MonoMillis(now)) {
                window.proposed(Index(now), MonoMillis(now));
                on_the_way.push_back(now);
                most = (most.0.max(std::mem::take(&mut units)), most.1.max(on_the_way.len()));
            }
        }
        most
    }

    #[test]
    fn far_apart_a_unit_waits_for_no_round_trip() {
        let mut window = Window::default();
        assert_eq!(run(&mut window, 0..100, 40), (39, 2), "until that is known");
        run(&mut window, 100..1_000, 40);
        let (wait, entries) = run(&mut window, 1_000..2_000, 40);
        assert!(wait < 10 && entries == 8, "{wait} ms, {entries} entries");
    }

    #[test]
    fn near_by_two_entries_are_on_their_way_also_when_the_majority_is_lost() {
        let mut window = Window::default();
        assert_eq!(run(&mut window, 0..1_000, 4).1, 2);
        window.committed(Index(1_000), MonoMillis(1_500));
        assert_eq!(run(&mut window, 1_500..1_560, 10_000).1, 2, "also after one slow commit");
    }
}
