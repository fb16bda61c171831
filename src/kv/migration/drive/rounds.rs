//! The catching up of a move whose rest does not become small: when it leaves the rate, and when its writers are
//! made to wait all the same.

use super::bounds::{
    HURRIED_MILLIS_MAX, INHERITED_MILLIS, ROUND_BYTES, ROUNDS_MAX, ROUNDS_THROTTLED,
};
use crate::time::MonoMillis;

/// What a page tells of the catching up.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Round {
    /// Bytes of changes.
    pub(super) bytes: u64,
    /// Nothing was left then.
    pub(super) ends: bool,
    /// And it was little.
    pub(super) small: bool,
}

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    done: u32,
    /// Bytes of the present one.
    bytes: u64,
    /// Bytes of each at most.
    size: Option<u64>,
    /// When the first page of the move was applied.
    begun: Option<MonoMillis>,
    /// Since when the rate is not kept.
    hurried: Option<MonoMillis>,
    are_over: bool,
    /// Another leader has begun the move: for how long its backlog has built up is unknown.
    is_inherited: bool,
    /// Bytes of its buckets, and those that were copied, when it last began to run.
    start: Option<(u64, u64)>,
    are_outgrown: bool,
}

impl Rounds {
    pub(super) fn new(is_inherited: bool) -> Self {
        Self { is_inherited, ..Self::default() }
    }

    /// The buckets have `total` bytes by now, and so many have been copied.
    pub(super) fn compare(&mut self, total: u64, copied: u64) {
        let start = *self.start.get_or_insert((total, copied));
        let (grown, copied) = (total.saturating_sub(start.0), copied.saturating_sub(start.1));
        self.are_outgrown = grown > copied.max(ROUND_BYTES);
    }

    /// Whether the buckets have grown by more than was copied. New keys fall ahead of the copy, so
    /// it would hardly ever get to the changes.
    pub(super) fn are_outgrown(&self) -> bool {
        self.are_outgrown
    }

    /// A page is applied, of a move that has `total` bytes by now.
    pub(super) fn count(&mut self, now: MonoMillis, round: Round, total: u64) {
        let begun = *self.begun.get_or_insert(now);
        self.bytes += round.bytes;
        if round.bytes > 0 {
            // A large bucket is copied for long, and much may have changed meanwhile. The size is fixed once: it may
            // grow faster than it is copied.
            self.size.get_or_insert(ROUND_BYTES.max(total / u64::from(ROUNDS_MAX)));
        }
        if round.ends || self.size.is_some_and(|size| self.bytes >= size) {
            (self.done, self.bytes) = (self.done + 1, 0);
        }
        if self.done >= ROUNDS_THROTTLED {
            let hurried = *self.hurried.get_or_insert(now);
            // How much is left is unknown. A copy twice as fast as the writers clears a backlog in the time that it
            // took to build up.
            let built_up =
                hurried.since(begun).max(if self.is_inherited { INHERITED_MILLIS } else { 0 });
            let is_hopeless = now.since(hurried) >= built_up.min(HURRIED_MILLIS_MAX);
            self.are_over |= self.done >= ROUNDS_MAX && (round.ends || is_hopeless);
        }
    }

    /// The move has stood still, and a new backlog has built up.
    pub(super) fn pause(&mut self) {
        (self.hurried, self.are_over) = (None, false);
        (self.start, self.are_outgrown) = (None, false);
    }

    /// Whether the rate is not kept any more.
    pub(super) fn are_hurried(&self) -> bool {
        self.done >= ROUNDS_THROTTLED
    }

    /// Whether this page reaches the end in the last round, or later.
    pub(super) fn end_with(&self, round: Round) -> bool {
        round.ends && self.done + 1 >= ROUNDS_MAX
    }

    /// Whether the ownership is handed off, however much is left.
    pub(super) fn are_over(&self) -> bool {
        self.are_over
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: Round = Round { bytes: ROUND_BYTES / 8, ends: false, small: false };

    /// After how many seconds of pages from this second on they are over.
    fn over_after(rounds: &mut Rounds, second: u64) -> u64 {
        let is_over = |millis: &u64| {
            rounds.count(MonoMillis(second * 1_000 + millis), PAGE, 1);
            rounds.are_over()
        };
        (0..2 * HURRIED_MILLIS_MAX).find(is_over).expect("they end") / 1_000
    }

    #[test]
    fn a_backlog_is_copied_for_as_long_as_it_took_to_build_up_within_a_limit() {
        let mut rounds = Rounds::default();
        rounds.count(MonoMillis(0), Round::default(), 1);
        assert_eq!(over_after(&mut rounds, 60), 60);
        rounds.pause();
        assert_eq!(over_after(&mut rounds, 30_000), HURRIED_MILLIS_MAX / 1_000);
        assert_eq!(over_after(&mut Rounds::new(true), 0), INHERITED_MILLIS / 1_000);
    }

    #[test]
    fn a_copy_of_rows_leaves_the_rate_while_they_come_faster_than_it_goes() {
        let mut rounds = Rounds::default();
        let is_outgrown = |(total, copied): (u64, u64)| {
            rounds.compare(total * ROUND_BYTES, copied * ROUND_BYTES);
            rounds.are_outgrown()
        };
        assert_eq!(
            [(9, 5), (10, 5), (12, 6), (13, 9)].map(is_outgrown),
            [false, false, true, false]
        );
    }

    #[test]
    fn a_bucket_that_grows_far_faster_than_it_is_copied_leaves_the_rate() {
        let mut rounds = Rounds::default();
        (0..32).for_each(|page| rounds.count(MonoMillis(page), PAGE, 100 * page * PAGE.bytes));
        assert!(rounds.are_hurried());
    }
}
