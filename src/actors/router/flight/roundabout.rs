//! Units whose leader cannot be reached from here: through which node they go. See `actors::ways`.

use super::{Destination, Flight, Inner, Place, RETRY_MILLIS};
use crate::ids::{GroupId, NodeId};
use crate::net::message::{Answer, DETOURS_PROTOCOL, Outcome};
use crate::time::MonoMillis;

impl Inner {
    /// The node that a unit is given to instead of its group's leader, if that cannot be reached
    /// and there is such a one.
    pub(super) fn way_round(
        &self,
        group: GroupId,
        leader: Option<NodeId>,
        flight: &Flight,
        now: MonoMillis,
    ) -> Option<NodeId> {
        let shared = &self.shared;
        let is_needed = match leader {
            Some(leader) if leader == shared.node => false,
            Some(leader) => !shared.peers.is_connected(leader) || shared.is_mute(leader),
            // Else there will be one in a moment.
            None => flight.pause_millis >= RETRY_MILLIS.1 || shared.finding.ways.is_known(group),
        };
        if !is_needed {
            return None;
        }
        let members = self.routing.as_ref()?.table().groups.get(&group)?.replicas.as_slice();
        let mut others = shared.peers.connected();
        let speaks = |node: &NodeId| shared.peers.speaks(*node, DETOURS_PROTOCOL);
        others.retain(|node| Some(*node) != leader && speaks(node) && !shared.is_mute(*node));
        // Those who hear the leader know who it is.
        others.sort_by_key(|node| !members.contains(node));
        shared.finding.ways.find(group, &others, now)
    }

    /// Whether the way on which a unit was sent has led to a leader.
    pub(super) fn tried_way(&self, answer: &Answer) {
        let Some(flight) = self.flights.get(&answer.unit) else { return };
        let Place::Sent(Destination::Through(node), _) = flight.place else { return };
        let leads_nowhere =
            matches!(answer.outcome, Outcome::NotDone(why) if why.elsewhere().is_some());
        if let Some(group) = self.group(flight.target) {
            self.shared.finding.ways.tried(group, node, !leads_nowhere);
        }
    }
}
