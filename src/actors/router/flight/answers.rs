//! What follows from an answer: its unit is settled, or sent again.

use super::room::lacks_room;
use super::{Inner, Mode, Place, RETRY_MILLIS, Target, not_done};
use crate::actors::router::gather::{Gather, Sink};
use crate::codec;
use crate::kv::{Command, Reply, ReplyError};
use crate::net::message::{Answer, Outcome, Refusal, UnitId, Work};
use crate::time::MonoMillis;

impl Inner {
    pub(super) fn answered(&mut self, answer: Answer, now: MonoMillis) {
        self.rouse_one(answer.unit);
        self.tried_way(&answer);
        self.note_wait(answer.unit, now);
        let Some(flight) = self.flights.get_mut(&answer.unit) else {
            return; // A second answer, or one that came after the deadline.
        };
        match answer.outcome {
            Outcome::NotDone(refusal) => {
                flight.open = flight.open.saturating_sub(1);
                if let Some(named) = refusal.elsewhere() {
                    self.asked_in_vain(answer.unit, named);
                }
                if refusal == Refusal::DiskLow
                    && let Some(rest) = self.thin_out(answer.unit)
                {
                    return self.send(rest, now);
                }
                self.refused(answer.unit, refusal, now);
            }
            Outcome::Unknown => {
                // A write of the cluster port has a number if it was on a detour.
                let may_travel = flight.mode == Mode::Anywhere
                    || flight.numbered.is_some()
                    || flight.reads_keys();
                if may_travel && sessions_cover(&flight.work) {
                    flight.place = Place::Waiting(now);
                } else {
                    self.settle(answer.unit, Outcome::Unknown);
                }
            }
            Outcome::Done(mut replies) => {
                flight.open = flight.open.saturating_sub(1);
                if is_crowded_out(&replies) && (flight.open == 0 || sessions_cover(&flight.work)) {
                    return self.pause(answer.unit, Refusal::Busy, now);
                }
                if flight.waits_under_its_numbers(&replies, &self.sessions) {
                    return self.pause(answer.unit, Refusal::Busy, now);
                }
                give_back(&flight.work, &mut replies);
                if flight.open > 0 && flight.numbered.is_some() {
                    doubt(&mut replies);
                }
                let Some(replies) = self.redirected(answer.unit, replies, now) else { return };
                if !self.renewed(answer.unit, &replies, now) {
                    self.settle(answer.unit, Outcome::Done(replies));
                }
            }
        }
    }

    /// Numbers anew what the group did not carry out because of our session there (it holds too
    /// many replies), of its time, or of where the bucket is. Only if no write of it was done and
    /// no copy is on its way.
    fn renewed(&mut self, id: UnitId, replies: &[Reply], now: MonoMillis) -> bool {
        let Some(flight) = self.flights.get_mut(&id) else { return false };
        let Some(group) = flight.numbered else { return false };
        let whole = self.sessions.refused(group, &flight.work, replies, now) && flight.open == 0;
        if whole {
            self.sessions.withdraw(group, &mut flight.work);
            flight.numbered = None;
            // One that has not left yet is not counted, and would be carried out under the old numbers.
            self.outgoing.values_mut().for_each(|units| units.retain(|unit| unit.id != id));
            self.pause(id, Refusal::Busy, now);
            if replies.iter().any(lacks_room) {
                self.let_go_first(id, group);
            }
        }
        whole
    }

    /// Answers the commands of a pipeline for which a full disk was the reason; the others become a new unit.
    /// Native clients repeat what was refused, in its order, so theirs stay together.
    fn thin_out(&mut self, id: UnitId) -> Option<UnitId> {
        let flight = self.flights.get(&id).filter(|flight| flight.open == 0)?;
        let Work::Keys(asks) = &flight.work else { return None };
        let reasons = [Command::grows_without_scripts, Command::grows];
        let grows = reasons.into_iter().find(|grows| asks.iter().any(|ask| grows(&ask.command)))?;
        let places = Vec::from_iter((0..asks.len()).filter(|place| !grows(&asks[*place].command)));
        if places.is_empty() || !self.sessions.has_numbered(flight.numbered, asks) {
            return None;
        }
        let replies = vec![Reply::from(ReplyError::no_room()); asks.len()];
        let (refused, left) = asks.iter().cloned().partition(|ask| grows(&ask.command));
        let mut flight = self.flights.remove(&id)?;
        if let Some(group) = flight.numbered {
            self.sessions.settle(group, &Work::Keys(refused));
        }
        flight.work = Work::Keys(left);
        flight.is_read = flight.work.is_read();
        flight.sink = Sink::Part(Gather::new(replies, places.len(), flight.sink), places);
        // Its client cannot be sent elsewhere with a part.
        flight.mode = Mode::Anywhere;
        Some(self.insert(*flight))
    }

    /// A refusal is definite for the attempt it answers; an earlier attempt may still be on its way.
    pub(super) fn refused(&mut self, id: UnitId, refusal: Refusal, now: MonoMillis) {
        let Some(flight) = self.flights.get_mut(&id) else { return };
        flight.give_up_observer();
        let own = self.shared.node;
        let is_final = match refusal {
            Refusal::DiskLow | Refusal::TooLarge => true,
            // Nobody else has what it asks for.
            Refusal::NotLeader(Some(_)) | Refusal::NoReplica
                if matches!(flight.target, Target::Replica(..)) =>
            {
                true
            }
            // Its client goes there by itself.
            Refusal::NotLeader(Some(leader)) => flight.mode == Mode::Here && leader != own,
            _ => false,
        };
        if is_final {
            let outcome = not_done(flight, refusal);
            self.settle(id, outcome);
            return;
        }
        self.pause(id, refusal, now);
        if self.has_new_leader(id) {
            self.send(id, now);
        }
    }

    /// Whether a unit that waits could go to another node than the one that refused it.
    pub(super) fn has_new_leader(&self, id: UnitId) -> bool {
        let Some(flight) = self.flights.get(&id) else { return false };
        matches!(flight.refusal, Some(Refusal::NotLeader(_) | Refusal::Stopping))
            && !flight.awaits_bucket()
            && self.has_other_answerer(flight)
    }

    pub(super) fn pause(&mut self, id: UnitId, refusal: Refusal, now: MonoMillis) {
        let Some(flight) = self.flights.get_mut(&id) else { return };
        flight.refusal = Some(refusal);
        flight.place = Place::Waiting(MonoMillis(now.0 + flight.pause_millis));
        flight.pause_millis = (flight.pause_millis * 2).min(RETRY_MILLIS.1);
    }
}

/// Whether its entry had no room for a unit. Then all its replies say so, and no session keeps them.
fn is_crowded_out(replies: &[Reply]) -> bool {
    matches!(replies.first(), Some(Reply::Error(error)) if *error == ReplyError::crowded_out())
}

/// Commands that are postponed go back to their connection, which may have to read something before them.
fn give_back(work: &Work, replies: &mut [Reply]) {
    let Work::Keys(asks) = work else { return };
    for (ask, reply) in asks.iter().zip(replies) {
        if let Reply::Postponed { command } = reply {
            *command = Some(codec::encode(&ask.command).into());
        }
    }
}

/// Replies to a unit of which a copy is still on its way: what its session has refused, that one may do.
fn doubt(replies: &mut [Reply]) {
    for reply in replies {
        if let Reply::Error(error) = reply
            && error.is_of_one_copy()
        {
            *reply = error.doubted().into();
        }
    }
}

/// Whether sending it again can do no harm: reads, and writes under a session.
fn sessions_cover(work: &Work) -> bool {
    match work {
        Work::Keys(asks) => asks.iter().all(|ask| !ask.command.is_write() || ask.session.is_some()),
        // Changes name the version they were planned on, or are idempotent, as all steps of moves are.
        Work::Change(_)
        | Work::Query(_)
        | Work::Steps(_)
        | Work::Look(_)
        | Work::Await(_)
        | Work::Forget(_)
        | Work::Piece(_)
        | Work::Hold(_) => true,
    }
}
