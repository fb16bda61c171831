//! Where a unit goes, and how it leaves: with all others of this turn for the same place.

use super::{
    Destination, Flight, Inner, Mode, Observer, Place, RETRY_MILLIS, Target, not_done,
    timeout_millis,
};
use crate::actors::group::event::{Event, ReplyTo};
use crate::actors::mailbox::Undelivered;
use crate::actors::peers::frames_of;
use crate::ids::{GroupId, NodeId};
use crate::net::message::{Outcome, PeerMessage, Refusal, Unit, UnitId, WITNESS_PROTOCOL, Work};
use crate::net::quic::SendError;
use crate::time::MonoMillis;
use std::collections::BTreeMap;

/// How long the cluster port waits for a group to have a leader, milliseconds: somewhat longer than an
/// election takes, and shorter than the time-outs that clients usually have.
pub(super) const LEADERLESS_MILLIS: u64 = 1_500;

impl Inner {
    /// Where a unit goes. What was refused again and again goes by guess: the replica here may be one that
    /// the group has done without for long.
    fn leader_for(&self, group: GroupId, flight: &Flight) -> Option<NodeId> {
        if let Target::Replica(_, node) = flight.target {
            return Some(node);
        }
        let known = self.leader(group);
        let news = known.is_some() && known != flight.asked;
        // The cluster port sends nothing to a leader, but looks for a detour if it knows none.
        let may_guess = flight.mode == Mode::Anywhere && flight.pause_millis >= RETRY_MILLIS.1;
        if !may_guess || news || known == Some(self.shared.node) {
            return known;
        }
        let info = self.routing.as_ref()?.table().groups.get(&group);
        info.map(|info| self.shared.finding.guesses.leader(group, info)).or(known)
    }

    /// Puts a unit into the outgoing batch of the leader's node, or lets it wait.
    pub(super) fn send(&mut self, id: UnitId, now: MonoMillis) {
        let Some(flight) = self.flights.get(&id) else { return };
        // A copy may have been carried out. Sent elsewhere, its client would do it again under no number.
        let has_copies = flight.open > 0 && flight.numbered.is_some();
        let is_led_elsewhere =
            || self.answerer(flight.target).is_some_and(|leader| leader != self.shared.node);
        if has_copies || flight.mode == Mode::Onward && is_led_elsewhere() {
            self.flights.get_mut(&id).expect("just seen").mode = Mode::Anywhere;
        }
        let flight = &self.flights[&id];
        if flight.sink.is_recalled() {
            return self.expire(id);
        }
        let group = self.group(flight.target);
        let mode = flight.mode;
        // Whoever waits does so where the group is led, and long replies begin there.
        let stays = matches!(flight.work, Work::Await(_) | Work::Forget(_) | Work::Piece(_));
        let may_observe = flight.is_read && flight.observer != Observer::GaveUp && !stays;
        if let (true, Some(group)) = (may_observe, group) {
            self.shared.requests.count_read(group);
        }
        let mut observer = flight.observer;
        let leader = group.and_then(|group| self.leader_for(group, flight));
        let way = group
            .filter(|_| {
                mode == Mode::Anywhere
                    || leader.is_none() && !flight.has_waited(LEADERLESS_MILLIS, now)
            })
            .and_then(|group| self.way_round(group, leader, flight, now));
        let destination = group.and_then(|group| match (mode, leader) {
            (_, Some(leader)) if leader == self.shared.node => Some(Destination::Here(group)),
            _ if may_observe && self.observes(group) => {
                observer = Observer::Asked;
                Some(Destination::Here(group))
            }
            _ if way.is_some() => way.map(Destination::Through),
            (Mode::Here | Mode::Onward, _) => None,
            (Mode::Anywhere, Some(leader)) => Some(Destination::Peer(leader)),
            (Mode::Anywhere, None) => None,
        });
        let (Some(group), Some(destination)) = (group, destination) else {
            let leader = group.and_then(|group| self.leader(group));
            let is_over = leader.is_some() && mode == Mode::Here
                || leader.is_none()
                    && mode != Mode::Anywhere
                    && flight.has_waited(LEADERLESS_MILLIS, now);
            if is_over {
                self.settle(id, not_done(flight, Refusal::NotLeader(leader)));
            } else {
                self.pause(id, Refusal::NotLeader(None), now);
            }
            return;
        };
        let asked = match destination {
            Destination::Here(_) => Some(self.shared.node),
            Destination::Peer(peer) => Some(peer),
            Destination::Through(_) => leader,
        };
        // Two replicas would read one reply from two views, and an answer does not name its node.
        if flight.open > 0 && flight.asked != asked && matches!(flight.work, Work::Piece(_)) {
            return self.settle(id, Outcome::Unknown);
        }
        let is_new = !flight.is_read && flight.numbered.is_none();
        let forwarded = !matches!(destination, Destination::Here(_));
        if forwarded && self.stands_back(id, group) && flight.needs_numbers() {
            let flight = self.flights.get_mut(&id).expect("just seen");
            (flight.place, flight.refusal) = (Place::Waiting(now), Some(Refusal::Busy));
            return;
        }
        let time = (forwarded && is_new).then(|| self.sessions.time(group, self.clock(now), now));
        let flight = self.flights.get_mut(&id).expect("just seen");
        if let Some(time) = time {
            let limits = self.routing.as_ref().map(|routing| routing.table().limits);
            let replies_max = limits.unwrap_or_default().session_replies_max;
            self.sessions.number(group, &mut flight.work, time, replies_max);
            flight.numbered = Some(group);
        } else if let Some(numbered) = flight.numbered {
            self.sessions.acknowledge(numbered, &mut flight.work);
        }
        (flight.place, flight.observer) = (Place::Sent(destination, now), observer);
        flight.deadline.0 += std::mem::take(&mut flight.held_up);
        flight.asked = asked;
        let mut unit = Unit { id, group, work: flight.work.clone() };
        if let Work::Await(wait) = &mut unit.work {
            // A new leader counts from the beginning, and would keep a place that is given up here.
            wait.millis =
                wait.millis.min(flight.deadline.since(now).saturating_sub(timeout_millis()));
            if let Destination::Through(_) = destination {
                // The node in between remembers who asked for as long as a request may take.
                wait.millis = wait.millis.min(timeout_millis() / 2);
            }
        }
        self.outgoing.entry(destination).or_default().push(unit);
    }

    pub(super) fn flush(&mut self) {
        self.flush_scheduled = false;
        let now = self.shared.mono();
        for (destination, mut units) in std::mem::take(&mut self.outgoing) {
            self.drop_settled(&mut units);
            if units.is_empty() {
                continue;
            }
            match destination {
                Destination::Here(group) => {
                    let ids = self.open(&units);
                    let event = Event::Units(ReplyTo::Worker(self.worker), units);
                    let sent =
                        self.shared.try_send(group, event).map_err(|trouble| match trouble {
                            Undelivered::NoReplica => Refusal::NoReplica,
                            Undelivered::Full => Refusal::Busy,
                        });
                    if let (Err(Refusal::NoReplica), Some(id)) = (&sent, ids.first()) {
                        self.asked_in_vain(*id, None);
                    }
                    self.rest(&ids);
                    self.sent(ids, sent, now);
                }
                Destination::Peer(node) | Destination::Through(node) => {
                    self.counters.forwarded(units.len());
                    for units in frames_of(units, |unit| unit.work.bytes()) {
                        let ids = self.open(&units);
                        let message = match destination {
                            Destination::Through(_) => PeerMessage::Detour(units),
                            _ => self.forward(node, units),
                        };
                        let sent = self.shared.peers.control(node, &message);
                        if let (Err(SendError::NotConnected), Some(id)) = (&sent, ids.first()) {
                            self.asked_in_vain(*id, None);
                        }
                        let sent = sent.map_err(|error| match error {
                            SendError::TooLong => Refusal::TooLarge,
                            SendError::Full | SendError::NotConnected => Refusal::Busy,
                        });
                        self.rest(&ids);
                        self.sent(ids, sent, now);
                    }
                }
            }
        }
    }

    /// What has settled since it was put into a batch, perhaps as "not done", must not leave any more.
    pub(super) fn drop_settled(&self, units: &mut Vec<Unit>) {
        units.retain(|unit| self.flights.contains_key(&unit.id));
    }

    /// Units as they go to a peer. The replicas here are witnesses of its reads, and are asked anew for each frame.
    fn forward(&self, peer: NodeId, units: Vec<Unit>) -> PeerMessage {
        let mut witnesses = BTreeMap::new();
        for Unit { group, work, .. } in &units {
            if !witnesses.contains_key(group) && work.reads_keys() {
                let witness = self.boards.get(group).and_then(|board| board.witness());
                witnesses.extend(witness.map(|witness| (*group, witness)));
            }
        }
        if witnesses.is_empty() || !self.shared.peers.speaks(peer, WITNESS_PROTOCOL) {
            return PeerMessage::Forward(units);
        }
        PeerMessage::Witnessed(units, witnesses)
    }

    /// Counts a sending of each unit before it leaves: should anything panic now, it may have left.
    pub(super) fn open(&mut self, units: &[Unit]) -> Vec<UnitId> {
        let ids: Vec<UnitId> = units.iter().map(|unit| unit.id).collect();
        for id in &ids {
            if let Some(flight) = self.flights.get_mut(id) {
                flight.open += 1;
            }
        }
        ids
    }

    fn sent(&mut self, ids: Vec<UnitId>, sent: Result<(), Refusal>, now: MonoMillis) {
        let Err(refusal) = sent else { return };
        for id in ids {
            self.rouse_one(id);
            if let Some(flight) = self.flights.get_mut(&id) {
                flight.open = flight.open.saturating_sub(1);
                self.refused(id, refusal, now);
            }
        }
    }
}
