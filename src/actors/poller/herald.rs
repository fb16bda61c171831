//! Tells all peers which groups this node leads. Those without a replica of a group would else learn of a new leader
//! only by asking the wrong one, which their cluster ports never do.

use crate::actors::shared::Shared;
use crate::ids::{NodeId, Term};
use crate::net::message::{Claim, LEADS_PROTOCOL, PeerMessage};
use std::collections::BTreeSet;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Herald {
    claims: Vec<Claim>,
    /// Who has been sent these.
    told: BTreeSet<NodeId>,
    /// The revision of the replicas, and how many connections had been opened, at the last step.
    revision: u64,
    openings: u64,
}

impl Herald {
    /// `revision` grows whenever a lead may have changed.
    pub(super) fn step(&mut self, shared: &Shared, revision: u64, connected: &[NodeId]) {
        if std::mem::replace(&mut self.revision, revision) != revision {
            let led = shared.boards().into_iter().filter(|(_, board)| board.leads());
            let claims = Vec::from_iter(led.map(|(group, board)| Claim {
                group,
                era: board.era(),
                term: Term(board.term()),
            }));
            if claims != self.claims {
                (self.claims, self.told) = (claims, BTreeSet::new());
            }
        }
        // What was sent may have gone with a connection, or with the peer's process.
        let openings = shared.peers.links.openings();
        if std::mem::replace(&mut self.openings, openings) != openings {
            self.told.clear();
        }
        for &peer in connected {
            if !self.told.contains(&peer)
                && shared.peers.speaks(peer, LEADS_PROTOCOL)
                && shared.peers.control(peer, &PeerMessage::Leads(self.claims.clone())).is_ok()
            {
                self.told.insert(peer);
            }
        }
    }
}
