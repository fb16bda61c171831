//! What a leader does for its group: it passes the lead on, changes the membership, and lets replicas go.
//! Confirmed reads are told apart here, since one of those is what lets a replica go. The backlog is looked at
//! here too, also that of a follower: it decides who leads.

use super::{Driver, LOG_FLOOR_BYTES};
use crate::actors::group::caretaker::Care;
use crate::actors::group::event::{Effects, Leaver, Now};
use crate::actors::group::freshness::FRESHNESS;
use crate::actors::group::passing::{Next, Passing, could_lead};
use crate::ids::{Incarnation, NodeId};
use crate::limits;
use crate::raft::{PeerStatus, ProgressState, ReadContext, ReadState, Role};
use crate::time::MonoMillis;

/// Between two looks of the caretaker, milliseconds, unless something happens that concerns it.
const CARE_MILLIS: u64 = 100;
/// Reads that ask for somebody who wants to go; clients' reads are numbered from 1.
const LEAVING: u64 = 1 << 63;

/// So many election time-outs an heir has to remove the leader before it, who may be fitter and would get the lead back.
const PARTING_TIME_OUTS: u32 = 4;

/// Between two offers of the lead by a replica that is behind.
const OFFER_TICKS: u32 = 10;
/// So long after it has said so, its lead has arrived, milliseconds.
const RELIEF_MILLIS: u64 = 2_000;
/// Between two hand-overs for a bad block: all voters may have one, and a client may ask again at once.
const UNREADABLE_MILLIS: u64 = 10_000;

impl Driver {
    /// Begins to hand the lead over, unless the heir is silent or behind: units would wait for nothing. Who
    /// wants it asks again.
    pub(super) fn transfer(&mut self, to: NodeId, now: MonoMillis) {
        if self.lead.role != Role::Leader || self.passing.holds() {
            return;
        }
        let was_held = self.raft.hurry(to);
        if could_lead(&self.raft.status(), to, was_held) {
            self.passing = Passing::Finishing { to, since: now };
        }
    }

    /// Its state has a bad block. The lead goes round the voters, so that it comes to a whole one if there is one.
    pub(super) fn let_another_read(&mut self, now: MonoMillis) {
        if self.unreadable_at.is_some_and(|at| now.since(at) < UNREADABLE_MILLIS) {
            return;
        }
        let mut peers = self.raft.status().peers;
        peers.retain(|peer| peer.active && self.neighbours.is_fit(peer.id));
        peers.sort_by_key(|peer| peer.id < self.node);
        for peer in peers {
            self.transfer(peer.id, now);
            if self.passing.holds() {
                self.unreadable_at = Some(now);
                return;
            }
        }
    }

    /// A replica says that it wants to belong to the group, or knows no leader.
    pub(super) fn arrived(&mut self, node: NodeId, disk: Incarnation, now: MonoMillis) {
        // It may have failed on a node that lives: in sleep nobody finds out.
        let is_trusted =
            |peer: &PeerStatus| peer.id == node && peer.state == ProgressState::Replicate;
        if self.raft.is_quiet() && self.raft.status().peers.iter().any(is_trusted) {
            self.raft.wake();
        }
        self.caretaker.arrived(node, disk, now);
        self.care_at = now;
    }

    /// A tick: a replica whose state is far behind its log stands for election last. If it leads all the same, because
    /// its log was the longest, it offers the lead to one voter after the other; who is behind too declines.
    pub(super) fn look_at_backlog(&mut self, now: MonoMillis, out: &mut Effects) {
        let (leads, applied) = (self.raft.is_leader(), self.raft.applied_index());
        let due = if leads { self.raft.last_index() } else { self.raft.commit_index() };
        self.backlog.tick(due, applied);
        let is_behind = self.backlog.is_behind();
        self.neighbours.set_behind(&mut self.raft, is_behind && !leads);
        if !(leads && is_behind && applied < self.inherited) {
            self.burdened_ticks = 0;
            return;
        }
        self.burdened_ticks += 1;
        if self.burdened_ticks.is_multiple_of(OFFER_TICKS) {
            let membership = self.raft.membership();
            let mut others = membership.everyone();
            others.retain(|node| *node != self.node && membership.is_voter(*node));
            others.retain(|node| self.neighbours.is_fit(*node));
            let turn = (self.burdened_ticks / OFFER_TICKS) as usize;
            if let Some(at) = turn.checked_rem(others.len()) {
                out.relief = Some(others[at]);
                self.transfer(others[at], now);
            }
        }
    }

    /// This replica begins to lead. If it only relieves its leader, the lead is no gift that is to stay here.
    pub(super) fn look_at_gift(&mut self, now: MonoMillis) {
        if self.lead_given_by().is_some_and(|giver| self.caretaker.dismisses(giver)) {
            self.raft.keep_lead(PARTING_TIME_OUTS);
        }
        let burdened = self.burdened_peer.take().filter(|(_, at)| now.since(*at) < RELIEF_MILLIS);
        self.given.take_if(|(_, giver)| burdened.is_some_and(|(peer, _)| peer == *giver));
    }

    /// The next step of a lead on its way.
    pub(super) fn pass_on(&mut self, now: MonoMillis) {
        if !self.passing.holds() {
            // The core gives up the lead by itself when the disk here is slow.
            if self.raft.transfer_target().is_some() {
                self.passing = Passing::Offered { since: now };
            }
            return;
        }
        match self.passing.next(&self.raft.status(), self.reads.are_asked(), now) {
            Next::Wait => {}
            Next::Offer(to) => {
                // Refused when it makes no sense (no voter any more): then nothing changes.
                let offered = self.raft.transfer_leader(to).is_ok();
                self.passing = if offered { Passing::Offered { since: now } } else { Passing::No };
            }
            Next::LeadOn => {
                self.raft.abort_transfer();
                self.passing = Passing::No;
            }
        }
    }

    /// As the leader: one step towards what the config table wishes.
    pub(super) fn care(&mut self, now: Now) {
        if self.lead.role != Role::Leader || self.stopping || self.passing.holds() {
            self.caring = false;
            return;
        }
        if now.mono < self.care_at {
            return;
        }
        self.care_at = MonoMillis(now.mono.0.saturating_add(CARE_MILLIS));
        let mut status = self.raft.status();
        // A core that has slept takes all for alive that were so when it fell asleep.
        for peer in &mut status.peers {
            peer.active &= !self.neighbours.is_lost(peer.id) && !self.raft.presumes(peer.id);
        }
        let kept = self.log.index_before(LOG_FLOOR_BYTES / 2).unwrap_or_default();
        self.caretaker.needs(kept.min(status.commit));
        let care = self.caretaker.step(&status, now.mono);
        self.caring = care != Care::Rest;
        if self.caring {
            self.raft.wake();
        }
        match care {
            Care::Rest | Care::Wait => {}
            // A replica may have failed on a node that lives: the next look tells.
            Care::Change(_) if status.quiet => {}
            // Refused while another is under way: it is decided anew at the next look.
            Care::Change(change) => drop(self.raft.propose_change(&change)),
            Care::HandOver(to) => self.transfer(to, now.mono),
        }
    }

    /// A replica asks to be let go. Whether the membership here is the newest that is committed, a majority
    /// has to say.
    pub(super) fn let_go(&mut self, leaver: Leaver) {
        if self.lead.role != Role::Leader
            || self.raft.membership().holds(leaver.node, leaver.disk)
            || self.leaving.len() >= limits::MEMBERS_MAX
        {
            return;
        }
        self.last_leaving += 1;
        let context = ReadContext(LEAVING | self.last_leaving);
        self.raft.wake();
        if self.raft.read_index(context).is_ok() {
            self.leaving.insert(context, leaver);
        }
    }

    pub(super) fn confirmed(&mut self, state: ReadState, out: &mut Effects) {
        if state.context == FRESHNESS {
            self.freshness.answered(state.index);
            return;
        }
        match self.leaving.remove(&state.context) {
            // What is not handed over yet may have let it in again. It asks once more.
            Some(leaver) => {
                let is_out = !self.raft.membership().holds(leaver.node, leaver.disk);
                if is_out && state.index <= self.handed_over {
                    out.farewells.push(leaver);
                }
            }
            None => self.reads.confirm(state),
        }
    }
}
