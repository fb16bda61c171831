//! Units from when they come until they are in an entry, or their reads are asked for.

use super::Driver;
use crate::actors::group::clock::APART_MILLIS;
use crate::actors::group::deadlines;
use crate::actors::group::event::{
    ApplyItem, ConfirmedRead, Effects, Fullness, Now, ReplyTo, Route,
};
use crate::actors::group::payload::{LOW_DISK_BYTES_MAX, Payload, speaks};
use crate::ids::{Index, NodeId, Term};
use crate::kv::{NO_ROOM_LEVEL, VALUE_LIMIT_LEVEL};
use crate::limits;
use crate::net::message::{Answer, Hold, Outcome, Refusal, Unit, Witness, Work};
use crate::raft::{ProposeError, Role};
use crate::time::{MonoMillis, UnixMillis};
use std::collections::VecDeque;

/// What an entry takes besides its commands, bytes: more than its header.
const ENTRY_SLACK_BYTES: usize = 1024;

impl Driver {
    pub(in crate::actors::group) fn units_under_way(&self) -> usize {
        self.line.units() + self.queued.len() + self.proposals.units() + self.reads.units()
    }

    /// Whether the group's data must not grow. Followers that are full would stop it, and its deletes too.
    #[must_use]
    pub fn lacks_room(&self) -> bool {
        self.fullness().is_low()
    }

    fn fullness(&self) -> Fullness {
        self.disk.max(self.neighbours.fullness(&self.raft))
    }

    pub(super) fn take(&mut self, from: ReplyTo, units: Vec<Unit>, now: Now, out: &mut Effects) {
        let room = limits::GROUP_REQUESTS_MAX.saturating_sub(self.units_under_way());
        let fullness = self.fullness();
        let tells_scripts = self.level >= NO_ROOM_LEVEL && fullness < Fullness::Scant;
        let overdue_at = self.overdue_at(now).filter(|_| self.lead.role == Role::Leader);
        for (position, mut unit) in units.into_iter().enumerate() {
            // Its view was confirmed with the first piece: no lead and no quorum are needed.
            if unit.work.goes_on() && speaks(self.kind, &unit.work) {
                let reads = vec![ConfirmedRead::new(from, unit.id, unit.work)];
                let clock = UnixMillis::default();
                out.apply.push(ApplyItem::Reads { reads, clock, until: None });
                continue;
            }
            let is_hold = matches!(unit.work, Work::Hold(_));
            // A write is not an observer's business, and neither is what it cannot answer soon.
            let is_here = self.lead.role == Role::Leader
                || self.passing.is_between()
                || (unit.work.is_read() && !is_hold && self.can_observe());
            let refusal = if !is_here {
                Some(Refusal::NotLeader(self.lead.leader.filter(|leader| *leader != self.node)))
            } else if self.stopping {
                Some(Refusal::Stopping)
            } else if position >= room {
                Some(Refusal::Busy)
            } else if !speaks(self.kind, &unit.work) {
                Some(Refusal::NoReplica)
            } else if unit.work.bytes() + ENTRY_SLACK_BYTES > limits::ENTRY_BYTES_MAX {
                Some(Refusal::TooLarge)
            } else {
                None
            };
            if let Some(refusal) = refusal {
                refuse(from, &unit, refusal, out);
            } else if unit.work.is_read() {
                if let Work::Hold(hold) = &mut unit.work {
                    self.hold(hold, now.mono);
                }
                let unless_due = overdue_at.filter(|_| unit.work.reads_named_keys());
                self.reads.gather(ConfirmedRead {
                    to: from,
                    unit: unit.id,
                    work: unit.work,
                    unless_due,
                });
            } else if !unit.work.is_known(self.level) {
                // Its node has heard of an upgrade before this one. A replica would stop at it, or do half of it.
                refuse(from, &unit, Refusal::Busy, out);
            } else if fullness.is_low() && self.kind.grows(&unit.work, tells_scripts) {
                refuse(from, &unit, Refusal::DiskLow, out);
            } else if self.backlog.is_swamped() && piles_up(&unit.work) {
                refuse(from, &unit, Refusal::Busy, out);
            } else {
                if self.line.expects(from, unit.id) {
                    out.apply.push(ApplyItem::Arrived(from, unit.id));
                }
                self.line.come(from, unit, &mut self.queued);
            }
        }
    }

    /// The replica is given up: tells every unit that waits here what is known of it. The driver must
    /// not be used any more.
    pub fn abandon(&mut self, answers: &mut Vec<(ReplyTo, Answer)>) {
        // A unit that was not proposed is in no log, and a read changes nothing.
        let not_done =
            |unit: &Unit| Answer { unit: unit.id, outcome: Outcome::NotDone(Refusal::NoReplica) };
        self.line.dissolve(&mut self.queued);
        answers.extend(self.queued.drain(..).map(|(to, unit)| (to, not_done(&unit))));
        self.reads.abandon(Refusal::NoReplica, answers);
        self.proposals.abandon(answers);
    }

    /// Writes wait from now on, or go on. That this replica still leads, and so nobody else has written meanwhile, is
    /// known once the read is confirmed that tells it.
    fn hold(&mut self, hold: &mut Hold, now: MonoMillis) {
        if hold.millis > 0 {
            self.held = Some((hold.name, MonoMillis(now.0 + u64::from(hold.millis))));
            hold.was_held = true;
        } else {
            let held = self.held.take();
            hold.was_held = held.is_some_and(|(name, until)| name == hold.name && now < until);
        }
    }

    pub(super) fn propose_queued(&mut self, now: Now, out: &mut Effects) {
        let is_held = self.held.is_some_and(|(_, until)| now.mono < until);
        if !is_held {
            return self.propose_all_queued(now, out);
        }
        // The others wait until the moment has been named, and longer.
        let (moments, others) = std::mem::take(&mut self.queued)
            .into_iter()
            .partition::<VecDeque<_>, _>(|(_, unit)| unit.work.is_moment());
        self.queued = moments;
        self.propose_all_queued(now, out);
        self.queued.extend(others);
    }

    fn propose_all_queued(&mut self, now: Now, out: &mut Effects) {
        if self.queued.is_empty() || self.passing.holds() {
            return;
        }
        if self.lead.role != Role::Leader {
            self.refuse_queued(Refusal::NotLeader(self.lead.leader), out);
            return;
        }
        let is_urgent = |(_, unit): &(ReplyTo, Unit)| unit.work.is_urgent();
        if self.window.gathers(self.queued.len(), self.proposals.entries(), now.mono)
            && !self.queued.iter().any(is_urgent)
        {
            return;
        }
        let Some(time) = self.clock.stamp(now.median, now.mono) else {
            self.refuse_queued(Refusal::ClockUnsure, out);
            return;
        };
        let (ahead, is_low) = (self.look_ahead(now, out), self.lacks_room());
        let target = if is_low { LOW_DISK_BYTES_MAX } else { limits::ENTRY_BYTES_TARGET };
        while let Some((_, first)) = self.queued.front() {
            // What is larger than an entry usually is goes alone. Without room it waits for commits.
            let bytes = first.work.bytes().max(limits::ENTRY_BYTES_TARGET) + ENTRY_SLACK_BYTES;
            if !self.raft.has_room_for(bytes) || is_low && self.proposals.entries() > 0 {
                return;
            }
            let mut payload = Payload::new(self.kind, time, self.level);
            if is_low && self.level >= NO_ROOM_LEVEL {
                payload = payload.without_room();
            }
            if let Some(bytes) = self.value_limit.filter(|_| self.level >= VALUE_LIMIT_LEVEL) {
                payload = payload.with_value_limit(bytes);
            }
            let mut routes = Vec::new();
            while let Some((_, unit)) = self.queued.front() {
                if !payload.is_empty() && !payload.fits(&unit.work, target) {
                    break;
                }
                let (to, mut unit) = self.queued.pop_front().expect("just seen");
                deadlines::moved_by(&mut unit.work, ahead);
                payload.push(&unit.work);
                routes.push(Route { to, unit: unit.id, replies: unit.work.replies() });
            }
            let payload = payload.finish();
            // Units are admitted by an estimate. The log stops its node at such an entry, and the next leader's too.
            if payload.len() > limits::ENTRY_BYTES_MAX {
                // Whose fault it is shows only when a unit is alone.
                let refusal = if routes.len() == 1 { Refusal::TooLarge } else { Refusal::Busy };
                refuse_all(&routes, refusal, out);
                return self.refuse_queued(Refusal::Busy, out);
            }
            match self.raft.propose(payload) {
                Ok((index, term)) => {
                    self.proposals.push(index, term, routes);
                    self.window.proposed(index, now.mono);
                    self.stamped_at = Some(now.mono);
                    self.tidying.went_along(now.mono);
                }
                Err(error) => {
                    let refusal = match error {
                        ProposeError::NotLeader { leader } => Refusal::NotLeader(leader),
                        _ => Refusal::Busy,
                    };
                    refuse_all(&routes, refusal, out);
                    // The rest would not fare better, and must not overtake.
                    self.refuse_queued(refusal, out);
                }
            }
        }
    }

    /// The group's time, by which keys expire; unknown while the voters' clocks are, unless this lead has stamped it.
    pub(super) fn time(&self, now: Now) -> Option<UnixMillis> {
        self.clock.read(now.median, now.mono)
    }

    /// The newest time in the group's entries, as far as they are known here.
    #[must_use]
    pub fn stamped(&self) -> UnixMillis {
        self.clock.newest()
    }

    /// How far the group's time is ahead of the voters' clocks. Those who answer are told when it changes.
    fn look_ahead(&mut self, now: Now, out: &mut Effects) -> i64 {
        let ahead = now.median.map_or(self.ahead, |median| self.clock.ahead(median, now.mono));
        if ahead.abs_diff(self.ahead) > APART_MILLIS {
            self.ahead = ahead;
            out.apply.push(ApplyItem::Ahead(ahead));
        }
        self.ahead
    }

    /// See [`Raft::witness`](crate::raft::Raft::witness). Who has forgotten entries may have forgotten a vote.
    #[must_use]
    pub fn witness(&self) -> Option<Term> {
        self.raft.witness().filter(|_| self.missed <= self.raft.last_index())
    }

    /// From which index on the reads may be answered that are about to be taken with this witness, if it is enough.
    pub(super) fn witnessed(&mut self, from: NodeId, witness: Witness) -> Option<Index> {
        // Those that wait here already may have begun after it has spoken.
        if self.reads.has_gathered() || !self.raft.membership().means(from, Some(witness.disk)) {
            return None;
        }
        self.raft.witnessed_read(from, witness.term)
    }

    pub(super) fn ask_reads(&mut self, now: Now, witnessed: Option<Index>, out: &mut Effects) {
        if !self.reads.has_gathered() || self.passing.holds() {
            return;
        }
        if self.lead.role != Role::Leader && !self.raft.is_observer() {
            self.reads.refuse_all(Refusal::NotLeader(self.lead.leader), &mut out.answers);
            return;
        }
        self.look_ahead(now, out);
        let least = if self.reads.need_expiry() { self.least_for_reads(now) } else { Index(0) };
        if self.read_by_lease(now, least, out) {
            return;
        }
        if let Some(index) = witnessed {
            out.witnessed += self.reads.confirm_keys(index, least) as u64;
            if !self.reads.has_gathered() {
                return;
            }
        }
        let context = self.reads.ask(least);
        if self.raft.read_index(context).is_err() {
            self.reads.lost(context, Refusal::NotLeader(self.lead.leader), &mut out.answers);
        }
    }

    /// Hands what was gathered over at once, if a quorum's word is still good and nothing has to be waited
    /// for; whether that was all. The answers are prepared elsewhere, so whether it still is good is asked again there.
    ///
    /// Not while the disk is slow: who may lose the lead at any moment had better ask. Nor for a while after a lease
    /// was too short for its reads.
    fn read_by_lease(&mut self, now: Now, least: Index, out: &mut Effects) -> bool {
        if self.neighbours.own_disk_is_slow() || now.mono < self.leases_from {
            return false;
        }
        let Ok(read) = self.raft.lease_read(now.mono.0) else { return false };
        if self.handed_over < read.index.max(least) {
            return false;
        }
        let reads = self.reads.take_gathered();
        out.leased += reads.len() as u64;
        let clock = self.time(now).unwrap_or_default();
        let until = Some(MonoMillis(read.until()));
        out.apply.extend((!reads.is_empty()).then_some(ApplyItem::Reads { reads, clock, until }));
        !self.reads.has_gathered()
    }

    pub(super) fn refuse_queued(&mut self, refusal: Refusal, out: &mut Effects) {
        self.line.dissolve(&mut self.queued);
        for (to, unit) in std::mem::take(&mut self.queued) {
            refuse(to, &unit, refusal, out);
        }
    }
}

/// Whether clients may bring ever more of it. Workers that wait have one command each, keep their places, and may take
/// an error for the end.
fn piles_up(work: &Work) -> bool {
    matches!(work, Work::Keys(asks) if !asks.iter().any(|ask| ask.command.waits()))
}

fn refuse(to: ReplyTo, unit: &Unit, refusal: Refusal, out: &mut Effects) {
    out.answers.push((to, Answer { unit: unit.id, outcome: Outcome::NotDone(refusal) }));
}

fn refuse_all(routes: &[Route], refusal: Refusal, out: &mut Effects) {
    let answer = |unit| Answer { unit, outcome: Outcome::NotDone(refusal) };
    out.answers.extend(routes.iter().map(|route| (route.to, answer(route.unit))));
}
