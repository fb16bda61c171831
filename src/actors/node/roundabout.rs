//! Units of nodes that cannot reach a group's leader, on their way through this node. See
//! `actors::ways`.

use super::inbound::NodeInbound;
use crate::actors::detours::Detour;
use crate::actors::group::event::ReplyTo;
use crate::actors::peers::frames_of;
use crate::ids::NodeId;
use crate::net::message::{Answer, Outcome, PeerMessage, Refusal, Unit};
use std::collections::BTreeMap;

impl NodeInbound {
    /// Gives units to whoever leads their groups, as far as this node knows.
    pub(super) fn pass_on(&self, from: NodeId, units: Vec<Unit>) {
        let shared = &self.shared;
        let (routing, at) = (shared.routing(), shared.mono());
        let (mut here, mut refused) = (Vec::new(), Vec::new());
        let mut elsewhere: BTreeMap<NodeId, Vec<Unit>> = BTreeMap::new();
        let refusal = |unit, refusal| Answer { unit, outcome: Outcome::NotDone(refusal) };
        for unit in units {
            let group = unit.group;
            let board = shared.replica(group).map(|replica| replica.board);
            let leader = shared.leader(group, board.as_ref(), routing.as_deref());
            let Some(to) = leader.filter(|to| *to != from) else {
                refused.push(refusal(unit.id, Refusal::NotLeader(leader)));
                continue;
            };
            if to == shared.node {
                here.push(unit);
            } else if !shared.peers.is_connected(to) || shared.health().is_lost(to) {
                shared.asked_in_vain(group, to, None);
                refused.push(refusal(unit.id, Refusal::NotLeader(None)));
            } else if let Some(id) =
                shared.finding.detours.pass(Detour { from, unit: unit.id, group, to, at })
            {
                elsewhere.entry(to).or_default().push(Unit { id, ..unit });
            } else {
                refused.push(refusal(unit.id, Refusal::Busy));
            }
        }
        if !here.is_empty() {
            self.forwarded(from, here);
        }
        for (to, units) in elsewhere {
            for units in frames_of(units, |unit| unit.work.bytes()) {
                let ids: Vec<_> = units.iter().map(|unit| unit.id).collect();
                if shared.peers.control(to, &PeerMessage::Forward(units)).is_err() {
                    let detours =
                        ids.into_iter().filter_map(|id| shared.finding.detours.answered(id));
                    refused.extend(detours.map(|one| refusal(one.unit, Refusal::Busy)));
                }
            }
        }
        if !refused.is_empty() {
            shared.deliver(ReplyTo::Node(from), refused);
        }
    }

    /// Brings answers to who asked for them by way of this node.
    pub(super) fn bring_back(&self, answers: Vec<Answer>) {
        let shared = &self.shared;
        let mut by_asker = Vec::with_capacity(answers.len());
        for Answer { unit, outcome } in answers {
            // Nobody waits for it any more.
            let Some(detour) = shared.finding.detours.answered(unit) else { continue };
            if let Outcome::NotDone(refusal) = outcome
                && let Some(named) = refusal.elsewhere()
            {
                shared.asked_in_vain(detour.group, detour.to, named);
            }
            by_asker.push((ReplyTo::Node(detour.from), Answer { unit: detour.unit, outcome }));
        }
        shared.deliver_all(by_asker);
    }

    /// The connection to a node is gone, and with it what it was asked for others.
    pub(super) fn give_up_detours(&self, node: NodeId) {
        let told = self.shared.finding.detours.lost(node).into_iter();
        self.shared.deliver_all(told.map(|(from, answer)| (ReplyTo::Node(from), answer)).collect());
    }
}
