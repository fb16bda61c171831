//! What follows from time: units that have waited are sent again, or given up.

use super::patience::ANSWER_MILLIS;
use super::{
    Destination, Inner, MOVING_MILLIS, Mode, Moving, Observer, Place, Router, Sink, Target,
    extra_millis, not_done,
};
use crate::actors::router::sessions::REMEMBERED_MILLIS;
use crate::actors::router::ticket::ticket;
use crate::ids::GroupId;
use crate::limits::REQUEST_TIMEOUT;
use crate::net::message::{Refusal, UnitId, Work};
use crate::time::MonoMillis;
use std::time::Duration;

/// How often waiting units are looked through.
const SWEEP: Duration = Duration::from_millis(20);
/// After so long a unit counts as held up, milliseconds: few clients have a shorter time-out.
const SLOW_MILLIS: u64 = 50;
/// A group that has carried out nothing for so long after that is silent, milliseconds.
const SILENT_MILLIS: u64 = 1_000;
/// The pause after a panic of the sweep.
const SWEEP_PANICKED: Duration = Duration::from_secs(1);
/// An observer's read without an answer is put to the leader after this long, milliseconds.
const OBSERVER_MILLIS: u64 = 500;
/// A unit follows a new leader so long after it was sent at the earliest, milliseconds: its answer may be on the way.
const DEPOSED_MILLIS: u64 = 100;
/// A sweep that comes so much after the last shows that this process was held up, milliseconds.
const HELD_UP_MILLIS: u64 = 2_000;
/// A write is given so much more time for that at most, milliseconds: its group must still remember it.
const PUT_OFF_MILLIS_MAX: u64 = 40_000;
const _: () =
    assert!(PUT_OFF_MILLIS_MAX + (REQUEST_TIMEOUT.as_millis() as u64) < REMEMBERED_MILLIS);

impl Router {
    /// The target's group, if that has kept a unit waiting a while ago, and carried out none since.
    pub(in crate::actors) fn silent_group(&self, target: Target) -> Option<GroupId> {
        let inner = self.fresh();
        let group = inner.group(target)?;
        (inner.shared.mono().since(*inner.unheard.get(&group)?) >= SILENT_MILLIS).then_some(group)
    }

    /// While a bucket is between two groups, nobody serves it: its units are looked after more often.
    pub(super) fn schedule_moving(&self) {
        let mut inner = self.0.borrow_mut();
        if inner.moving != Moving::Wanted {
            return;
        }
        inner.moving = Moving::LookedAfter;
        drop(inner);
        let router = self.clone();
        tokio::task::spawn_local(async move {
            let ends = |router: &Self| {
                !router.0.borrow().flights.values().any(|flight| flight.awaits_bucket())
            };
            loop {
                tokio::time::sleep(Duration::from_millis(MOVING_MILLIS)).await;
                if !router.guarded("units on the move", Inner::sweep) || ends(&router) {
                    break;
                }
            }
            router.0.borrow_mut().moving = Moving::None;
        });
    }

    pub(super) fn schedule_sweep(&self) {
        let mut inner = self.0.borrow_mut();
        if inner.sweeping || inner.flights.is_empty() {
            return;
        }
        (inner.sweeping, inner.swept_at) = (true, inner.shared.mono());
        inner.held_up = inner.shared.peers.held_up();
        drop(inner);
        let router = self.clone();
        tokio::task::spawn_local(async move {
            let sweeping = Sweeping(router);
            loop {
                tokio::time::sleep(SWEEP).await;
                if !sweeping.0.guarded("waiting units", Inner::sweep) {
                    tokio::time::sleep(SWEEP_PANICKED).await;
                }
                if sweeping.0.0.borrow().flights.is_empty() {
                    return;
                }
            }
        });
    }
}

/// Lets another sweep begin, however this one ends.
pub(super) struct Sweeping(pub(super) Router);

impl Drop for Sweeping {
    fn drop(&mut self) {
        if let Ok(mut inner) = self.0.0.try_borrow_mut() {
            inner.sweeping = false;
        }
    }
}

impl Inner {
    pub(super) fn sweep(&mut self) {
        self.look_through(self.shared.mono());
        self.flush();
    }

    /// Gives up what is late, and puts what is due into the outgoing batches.
    pub(super) fn look_through(&mut self, now: MonoMillis) {
        self.refresh();
        let gap = now.since(std::mem::replace(&mut self.swept_at, now));
        if gap > HELD_UP_MILLIS {
            self.put_off(gap);
        }
        self.wait_for_slow_frames(now);
        let mut late = Vec::new();
        let (mut due, mut slow) = (Vec::new(), Vec::new());
        for (id, flight) in &self.flights {
            if now.0 >= flight.deadline.0 + flight.held_up {
                late.push(*id);
                continue;
            }
            if flight.has_waited(SLOW_MILLIS, now) {
                if !flight.is_read {
                    flight.sink.hold_up();
                }
                if let (Work::Keys(_), Some(group)) = (&flight.work, self.group(flight.target)) {
                    // Else readers with short time-outs would leave all places to connections that are closed.
                    if now.since(*self.unheard.entry(group).or_insert(now)) >= SILENT_MILLIS {
                        flight.sink.hold_up();
                    }
                }
            }
            let extra = extra_millis(&flight.work, flight.bytes) + flight.held_up;
            let is_overdue = |at, patience| now.since(at) > patience + extra;
            let has_moved = |at| now.since(at) > DEPOSED_MILLIS && self.has_other_answerer(flight);
            match flight.place {
                Place::Waiting(at) if now >= at || self.has_new_leader(*id) => due.push(*id),
                Place::Sent(Destination::Peer(node), at) => {
                    let late = is_overdue(at, ANSWER_MILLIS)
                        && (is_overdue(at, self.patience.with(node, now))
                            || self.shared.is_mute(node));
                    if late {
                        self.asked_in_vain(*id, None);
                    }
                    if late || has_moved(at) {
                        due.push(*id);
                    }
                }
                Place::Sent(Destination::Through(node), at) if is_overdue(at, ANSWER_MILLIS) => {
                    if let Some(group) = self.group(flight.target) {
                        self.shared.finding.ways.tried(group, node, false);
                    }
                    due.push(*id);
                }
                Place::Sent(Destination::Through(_), at) if has_moved(at) => due.push(*id),
                Place::Sent(Destination::Here(_), at) if flight.observer == Observer::Asked => {
                    // It may have lost its leader, or lag.
                    if now.since(at) > OBSERVER_MILLIS {
                        slow.push(*id);
                    }
                }
                // Who has given up the lead for its disk or its backlog may not get to that read for long.
                Place::Sent(Destination::Here(_), at) if flight.reads_keys() && has_moved(at) => {
                    due.push(*id);
                }
                Place::Waiting(_)
                | Place::Sent(Destination::Here(_) | Destination::Through(_), _) => {}
            }
        }
        for id in slow {
            if let Some(flight) = self.flights.get_mut(&id) {
                flight.give_up_observer();
                due.push(id);
            }
        }
        for id in late {
            self.note_wait(id, now);
            self.expire(id);
        }
        for id in due {
            self.send(id, now);
            if self.flights.get(&id).is_some_and(|it| matches!(it.place, Place::Sent(..))) {
                self.counters.retried();
            }
        }
        let receipts = self.sessions.receipts(self.clock(now), now);
        // Nobody waits for them: replies also expire.
        let (_, promises) = ticket(receipts.len());
        for ((group, work), promise) in receipts.into_iter().zip(promises) {
            let id = self.name();
            self.admit(id, Target::Group(group), work, Mode::Anywhere, Sink::Asker(promise), now);
        }
    }

    /// The wait for the answer of a peer has ended, one way or the other.
    pub(super) fn note_wait(&mut self, id: UnitId, now: MonoMillis) {
        if let Some(flight) = self.flights.get(&id)
            && let (Place::Sent(Destination::Peer(node), at), Work::Keys(_)) =
                (flight.place, &flight.work)
        {
            // The answer may be that to the first copy.
            let millis = now.since(at) + u64::from(flight.open.saturating_sub(1)) * ANSWER_MILLIS;
            self.patience.took(
                node,
                millis.saturating_sub(extra_millis(&flight.work, flight.bytes)),
                now,
            );
        }
    }

    /// Time in which nothing could be tried does not count: a paused Redis answers late, too.
    pub(super) fn put_off(&mut self, millis: u64) {
        for flight in self.flights.values_mut() {
            let is_remembered = flight.put_off + millis <= PUT_OFF_MILLIS_MAX;
            if flight.is_read || is_remembered {
                flight.put_off += millis;
                flight.deadline.0 += millis;
            }
        }
    }

    /// Time in which a peer's answers stood behind a large one does not count either: a copy of that would be next.
    fn wait_for_slow_frames(&mut self, now: MonoMillis) {
        let before = std::mem::replace(&mut self.held_up, self.shared.peers.held_up());
        if before == self.held_up {
            return;
        }
        for flight in self.flights.values_mut() {
            let Place::Sent(Destination::Peer(node) | Destination::Through(node), at) =
                flight.place
            else {
                continue;
            };
            let [before, after] =
                [&before, &self.held_up].map(|it| it.get(&node).copied().unwrap_or(0));
            let millis = after.saturating_sub(before).min(now.since(at));
            if flight.put_off + millis <= PUT_OFF_MILLIS_MAX {
                flight.put_off += millis;
                flight.held_up += millis;
            }
        }
    }

    /// It is tried no more: say what is known.
    pub(super) fn expire(&mut self, id: UnitId) {
        let Some(flight) = self.flights.get(&id) else { return };
        // A node that is away is tried again as one that is busy, but must not be called so.
        let is_away = |node| node != self.shared.node && !self.shared.peers.is_connected(node);
        let is_true = |it: &Refusal| *it != Refusal::Busy || !flight.asked.is_some_and(is_away);
        let refusal = flight.refusal.filter(is_true).unwrap_or(Refusal::NotLeader(None));
        let outcome = not_done(flight, refusal);
        self.settle(id, outcome);
    }
}
