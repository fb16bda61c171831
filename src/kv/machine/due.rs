//! Finds the due rows whose time has come, and the next deadline.
//!
//! Must always hold: what is remembered from one entry to the next only saves looking. A due row that
//! was deleted is in the way for as long as the store keeps it, and every key that gets a later deadline leaves one.

use super::fault::DamagedRow;
use super::layout::{Layout, due_deadline, earlier};
use crate::rows::Rows;
use crate::time::UnixMillis;
use std::collections::BTreeSet;
use std::ops::Range;

/// So far ahead the next deadline is looked for at first, milliseconds, and then each time so many times as far.
/// A store passes over all that was deleted up to its own first row, also if one that it lacks yet comes earlier.
const AHEAD_MILLIS: u64 = 64;
const AHEAD_TIMES: u64 = 16;
/// Gaps that are remembered: the longest ones.
const GAPS_MAX: usize = 8;
/// One of so many due rows that are deleted before their time is a stop. A prime, so that periodic writes do not
/// always pick the same key.
const DELETED_PER_STOP: u64 = 8_191;
/// Of more stops every other one is forgotten: the store drops old rows too.
const STOPS_MAX: usize = 4_096;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Due {
    /// The deadline of the first due row, or earlier; `None` only if there is no due row.
    pub(super) next: Option<UnixMillis>,
    /// So many more rows the present entry may remove when it ends.
    pub(super) earned: usize,
    /// No due row is before this one.
    swept: Vec<u8>,
    /// Deadlines that no due row has, in order.
    gaps: Vec<Range<u64>>,
    /// Deadlines beyond which nobody looks until they have come. Keys that are prolonged all the time leave nothing
    /// but deleted rows for a whole time to live, which would else be passed at once.
    stops: BTreeSet<u64>,
    deleted: u64,
}

impl Due {
    pub(super) fn open(layout: Layout, rows: &impl Rows) -> Result<Self, DamagedRow> {
        let mut due = Self::default();
        due.take(layout, rows, UnixMillis(0), 0)?;
        Ok(due)
    }

    /// What is known of the rows as they are, for [`Due::revert`].
    pub(super) fn known(&self) -> Self {
        Self { swept: self.swept.clone(), gaps: self.gaps.clone(), stops: BTreeSet::new(), ..*self }
    }

    /// They are so again.
    pub(super) fn revert(&mut self, known: &Self) {
        *self = Self { stops: std::mem::take(&mut self.stops), ..known.known() };
    }

    /// This due row is written.
    pub(super) fn put(&mut self, deadline: UnixMillis, row: &[u8]) {
        self.next = earlier(self.next, Some(deadline));
        if row < self.swept.as_slice() {
            self.swept = row.to_vec();
        }
        if let Some(at) = self.gaps.iter().position(|gap| gap.contains(&deadline.0)) {
            let end = std::mem::replace(&mut self.gaps[at].end, deadline.0);
            self.remember(at + 1, deadline.0 + 1..end);
        }
    }

    /// One of this deadline is deleted, since its key has another now, or none.
    pub(super) fn delete(&mut self, deadline: UnixMillis) {
        self.deleted += 1;
        if self.deleted.is_multiple_of(DELETED_PER_STOP) {
            self.stops.insert(deadline.0);
            if self.stops.len() > STOPS_MAX {
                self.stops = self.stops.iter().step_by(2).copied().collect();
            }
        }
    }

    /// The first due rows up to this time, so many at most. Who asks removes them.
    pub(super) fn take(
        &mut self,
        layout: Layout,
        rows: &impl Rows,
        time: UnixMillis,
        most: usize,
    ) -> Result<Vec<Vec<u8>>, DamagedRow> {
        let later = time.0.saturating_add(1);
        let (mut due, mut next) = (Vec::new(), None);
        let mut from = layout.all_due().max(std::mem::take(&mut self.swept));
        let (mut at, mut ahead) = (later, AHEAD_MILLIS);
        while self.stops.first().is_some_and(|stop| *stop <= later) {
            self.stops.pop_first();
        }
        let stop = self.stops.first().copied().unwrap_or(u64::MAX);
        while next.is_none() && at < stop {
            let far = at.saturating_add(ahead).min(stop);
            let gap = self.gaps.iter().find(|gap| gap.end > at).filter(|gap| gap.start <= far);
            let to = layout.due_from(gap.map_or(far, |gap| gap.start.max(at)));
            rows.range(&from, &to, &mut |row, _| {
                if due.len() < most && due_deadline(row).is_ok_and(|deadline| deadline <= time) {
                    due.push(row.to_vec());
                } else {
                    next = Some(row.to_vec());
                }
                next.is_none()
            });
            (at, ahead) =
                gap.map_or((far, ahead.saturating_mul(AHEAD_TIMES)), |gap| (gap.end, ahead));
            from = layout.due_from(at);
        }
        let unseen = (at < u64::MAX).then_some(UnixMillis(at));
        self.next = next.as_deref().map(due_deadline).transpose()?.or(unseen);
        self.swept = next.unwrap_or(from).min(layout.due_from(later));
        let end = self.next.map_or(u64::MAX, |next| next.0);
        if end > later {
            self.gaps.retain(|gap| gap.start >= end);
            self.remember(0, later..end);
        }
        Ok(due)
    }

    fn remember(&mut self, at: usize, gap: Range<u64>) {
        self.gaps.insert(at, gap);
        if self.gaps.len() > GAPS_MAX {
            let length = |at: &usize| self.gaps[*at].end - self.gaps[*at].start;
            self.gaps.remove((0..self.gaps.len()).min_by_key(length).unwrap_or(0));
        }
    }
}
