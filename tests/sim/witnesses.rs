//! In some seeds a node that follows passes reads on as a router does, with its replica's witness. Else clients are
//! sent to the leader.

use super::cluster::Chance;
use super::plots::Plot;
use super::queues::Queues;
use super::scanners::Scanners;
use super::world::{Happening, Parcel, World};
use eraft::ids::NodeId;
use eraft::net::message::{Unit, Witness};

/// One seed in so many has them.
const SEEDS_ONE_IN: u64 = 3;
/// One read in so many goes to any node: a router's news of the leader may be old.
const GUESSED_ONE_IN: u64 = 3;

impl World {
    /// Sends a client's unit on if it can be witnessed; whether it has.
    pub(crate) fn passes_read_on(&mut self, id: NodeId, unit: &Unit) -> bool {
        let is_of_client = self.tasks.asker(unit.id).is_none()
            && !Scanners::is_theirs(unit.id)
            && !Queues::is_theirs(unit.id);
        let is_plot = self.swarm.plot == Some(Plot::Minority);
        let are_passed_on = is_plot || Chance::new(self.seed, 0x7769_746e).below(SEEDS_ONE_IN) == 0;
        if !are_passed_on || !is_of_client || !unit.work.reads_keys() {
            return false;
        }
        let node = self.node(id);
        let process = node.process.as_ref().filter(|_| node.paused_until <= self.now);
        let Some(driver) = process.and_then(|process| process.driver(unit.group)) else {
            return false;
        };
        let (Some(term), Some(leader)) = (driver.witness(), driver.lead().leader) else {
            return false;
        };
        let (era, disk) = (driver.membership().era, self.identity(id, unit.group));
        let to = match self.chance.below(GUESSED_ONE_IN) {
            0 => self.chance.pick(&self.swarm.shape.nodes),
            _ => leader,
        };
        if to == id {
            return false;
        }
        let (witness, disks) = (Witness { era, disk, term }, [self.disk(id), self.disk(to)]);
        let parcel = Parcel::Witnessed(id, witness, unit.clone(), disks);
        if is_plot {
            // They have a lane of their own, which may be free while that of Raft is not.
            let after = self.network.client_way();
            self.plan(after, Happening::Deliver(to, parcel));
        } else {
            self.send(id, to, parcel);
        }
        true
    }
}
