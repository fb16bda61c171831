//! The entry that moves the group's time on when a key is due, and who waits for it.
//!
//! A read that comes after a key's deadline is answered behind such an entry, here and at observers. It shares one
//! that is not committed yet, so it may go by a time that is as old as a commit takes.
//!
//! In a cache some key is due all the time. So at the leader a read that names its keys goes ahead, and comes back
//! from the apply thread if one of them is due.

use super::Driver;
use crate::actors::group::event::{Effects, Now};
use crate::actors::group::payload::PayloadKind;
use crate::controls::{Control, active};
use crate::ids::Index;
use crate::raft::{Message, MessageBody, Role};
use crate::time::{MonoMillis, UnixMillis};

/// A group that sleeps looks at least this often whether a key is due, if it has any that expire.
const ALARM_MILLIS_MAX: u64 = 60_000;
/// For so long the time in that entry is good enough for reads, milliseconds.
const STAMP_FRESH_MILLIS: u64 = 2;
/// If nobody waits for it, it follows another entry after so many milliseconds: it is a sync on every replica.
const PAUSE_MILLIS: u64 = 40;
/// So many questions of peers wait for it at most.
const QUESTIONS_MAX: usize = 1024;

impl Driver {
    /// A key whose time has come is expired by an entry, so that it never comes back. What is left of removed
    /// collections goes likewise.
    pub(super) fn expire_due(&mut self, now: Now) {
        let is_read = self.reads.need_expiry() || self.questions.iter().any(|it| it.1.is_none());
        if is_read && self.is_overdue(now) && self.is_due_entry_stale(now.mono) {
            self.due_entry = None;
        }
        let has_paused = self.stamped_at.is_none_or(|at| now.mono.since(at) >= PAUSE_MILLIS);
        let due = self.next_due.filter(|_| is_read || self.is_sweep_cut || has_paused);
        let tidies = self.tidying.is_due(now.mono, self.disk.is_low());
        let is_needed = tidies || is_read && self.is_unsure();
        let wants_entry = |time| is_needed || due.is_some_and(|due| time >= due);
        if self.due_entry.is_some()
            || self.lead.role != Role::Leader
            || self.passing.holds()
            || !self.time(now).is_some_and(wants_entry)
        {
            return;
        }
        let stamped = self.clock.stamp(now.median, now.mono);
        let Some(time) = stamped.filter(|time| wants_entry(*time)) else { return };
        if let Ok((index, _)) = self.raft.propose(self.kind.tick(time, self.level)) {
            self.due_entry = Some((index, now.mono));
            self.stamped_at = Some(now.mono);
            self.tidying.proposed(now.mono);
        }
    }

    /// Whether that entry is to be applied at once, since the next one is to follow it. Else they come at the pace of
    /// the clock's ticks: keys may expire every millisecond.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        self.due_entry.is_some_and(|(_, at)| {
            self.is_sweep_cut || self.tidying.is_pressing(at, self.disk.is_low())
        })
    }

    /// When a leader that sleeps has to expire a key, by the clock of `now`.
    #[must_use]
    pub fn wants_waking(&self, now: Now) -> Option<MonoMillis> {
        let leads = self.lead.role == Role::Leader;
        if leads && self.tidying.has_litter() {
            return Some(MonoMillis(now.mono.0.saturating_add(1)));
        }
        let due = self.next_due.filter(|_| leads)?;
        let wait = self.time(now).map_or(0, |time| due.0.saturating_sub(time.0));
        // Clocks are set now and then.
        Some(MonoMillis(now.mono.0.saturating_add(wait.clamp(1, ALARM_MILLIS_MAX))))
    }

    /// The group's time, if a key is known to be due by then.
    pub(super) fn overdue_at(&self, now: Now) -> Option<UnixMillis> {
        let due = self.next_due?;
        self.time(now).filter(|time| *time >= due)
    }

    fn is_overdue(&self, now: Now) -> bool {
        self.is_unsure() || self.overdue_at(now).is_some()
    }

    /// Whether a key may be due of which nothing is known here: its entry is of an earlier leader, perhaps from
    /// before a stop of hours, and not applied yet.
    #[must_use]
    pub fn is_unsure(&self) -> bool {
        self.raft.applied_index() < self.inherited
            && self.kind == PayloadKind::Keys
            // The tick would hide that planted bug.
            && !active(Control::ReadBeforeFirstCommit)
    }

    /// Whether it waits to be applied in no hurry, while more keys may have come due.
    fn is_due_entry_stale(&self, now: MonoMillis) -> bool {
        let is_old = |(index, at)| index <= self.handed_over && now.since(at) > STAMP_FRESH_MILLIS;
        self.due_entry.is_some_and(is_old) && !self.is_behind()
    }

    /// The entry before which a read that comes now is not answered.
    pub(super) fn least_for_reads(&self, now: Now) -> Index {
        self.due_entry.filter(|_| self.is_overdue(now)).map_or(Index(0), |(index, _)| index)
    }

    /// Whether this is a peer's question how far it has to be for a read, and has to wait for that entry.
    pub(super) fn is_early(&self, message: &Message, now: Now) -> bool {
        matches!(message.body, MessageBody::ReadIndex { .. })
            && self.lead.role == Role::Leader
            && self.questions.len() < QUESTIONS_MAX
            && self.is_overdue(now)
    }

    /// Gives the core those questions whose entry is committed.
    pub(super) fn pass_questions(&mut self, now: Now, out: &mut Effects) {
        if self.questions.is_empty() {
            return;
        }
        let (least, leads) = (self.least_for_reads(now), self.lead.role == Role::Leader);
        let is_ready = |(_, index): &mut (Message, Option<Index>)| {
            *index.get_or_insert(least) <= self.handed_over || !leads
        };
        for (question, _) in self.questions.extract_if(.., is_ready) {
            out.rejected += u64::from(self.raft.step(question).is_err());
        }
    }
}
