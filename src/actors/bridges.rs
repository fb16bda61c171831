//! Over which node each peer is reached that is not connected. A plain struct, which `bridging` drives.

use crate::ids::NodeId;
use std::collections::BTreeMap;

/// A bridge is left that has brought no answer for so many looks.
const SILENT_LOOKS: u32 = 4;

/// See the module's first line.
#[derive(Debug)]
pub(super) struct Bridges {
    to: BTreeMap<NodeId, Bridge>,
    /// The last [way](crate::net::message::Bridged::way) of this node, and the latest that has come from each of those peers.
    last_way: u64,
    ways_from: BTreeMap<NodeId, u64>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Bridge {
    pub(super) to: NodeId,
    pub(super) over: NodeId,
    /// For so many more looks it counts as one that works.
    trust: u32,
    pub(super) way: u64,
}

impl Bridge {
    pub(super) fn untried(to: NodeId, over: NodeId) -> Self {
        Self { to, over, trust: 0, way: 0 }
    }
}

impl Bridges {
    pub(super) fn new(random: u64) -> Self {
        Self { to: BTreeMap::new(), last_way: random, ways_from: BTreeMap::new() }
    }

    /// Over which of `others`, which are in order, each of those that are away is asked now.
    pub(super) fn look(&mut self, away: &[NodeId], others: &[NodeId]) -> Vec<Bridge> {
        let next = |peer: &NodeId| match self.to.get(peer) {
            Some(known) if known.trust > 0 && others.contains(&known.over) => {
                Some(Bridge { trust: known.trust - 1, ..*known })
            }
            last => {
                let behind = last.and_then(|last| others.iter().find(|it| **it > last.over));
                Some(Bridge::untried(*peer, *behind.or(others.first())?))
            }
        };
        let all = Vec::from_iter(away.iter().filter_map(next));
        self.to = all.iter().map(|bridge| (bridge.to, *bridge)).collect();
        self.ways_from.retain(|peer, _| away.contains(peer));
        all
    }

    /// A peer has answered over this node. A late answer counts, unless another bridge works by now.
    pub(super) fn heard(&mut self, peer: NodeId, over: NodeId) {
        let Some(bridge) = self.to.get_mut(&peer) else { return };
        if bridge.trust == 0 {
            self.last_way = self.last_way.wrapping_add(1);
            (bridge.over, bridge.way) = (over, self.last_way);
        }
        if bridge.over == over {
            bridge.trust = SILENT_LOOKS;
        }
    }

    /// Whether nothing of this peer has come by a later way. A number that is far off is of its next start.
    pub(super) fn is_latest(&mut self, peer: NodeId, way: u64) -> bool {
        let latest = self.ways_from.entry(peer).or_insert(way);
        if u32::try_from(latest.wrapping_sub(way)).is_err() {
            *latest = way;
        }
        *latest == way
    }

    pub(super) fn working(&self) -> Vec<Bridge> {
        self.to.values().filter(|bridge| bridge.trust > 0).copied().collect()
    }

    /// The node over which this peer answers.
    pub(super) fn over(&self, peer: NodeId) -> Option<NodeId> {
        self.to.get(&peer).filter(|bridge| bridge.trust > 0).map(|bridge| bridge.over)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AWAY: NodeId = NodeId(2);
    const OTHERS: [NodeId; 2] = [NodeId(3), NodeId(5)];

    /// Over which nodes the next looks ask.
    fn looks<const N: usize>(bridges: &mut Bridges) -> [u32; N] {
        [(); N].map(|()| bridges.look(&[AWAY], &OTHERS)[0].over.0)
    }

    #[test]
    fn all_are_tried_in_turn_and_one_that_answers_is_kept_until_it_is_silent() {
        let mut bridges = Bridges::new(7);
        assert_eq!(looks(&mut bridges), [3, 5, 3]);
        assert_eq!(bridges.over(AWAY), None);
        bridges.heard(AWAY, NodeId(5));
        bridges.heard(AWAY, NodeId(3));
        assert_eq!(looks(&mut bridges), [5, 5, 5]);
        assert_eq!(bridges.over(AWAY), Some(NodeId(5)));
        assert_eq!(looks(&mut bridges), [5, 3]);
        assert!(bridges.working().is_empty());
    }

    #[test]
    fn what_an_earlier_bridge_brings_late_is_dropped_but_nothing_of_the_next_start() {
        let (mut sender, mut receiver) = (Bridges::new(u64::MAX - 1), Bridges::new(7));
        let [first, second] = OTHERS.map(|over| {
            sender.look(&[AWAY], &[over]);
            sender.heard(AWAY, over);
            sender.working()[0].way
        });
        let ways = [first, second, first, second, second.wrapping_sub(1 << 40)];
        assert_eq!(
            ways.map(|way| receiver.is_latest(NodeId(1), way)),
            [true, true, false, true, true]
        );
    }

    #[test]
    fn none_is_kept_that_has_gone_or_whose_peer_is_back() {
        for (away, others) in [(&[AWAY][..], &OTHERS[1..]), (&[AWAY], &[]), (&[], &OTHERS)] {
            let mut bridges = Bridges::new(7);
            assert_eq!(looks(&mut bridges), [3]);
            bridges.heard(AWAY, NodeId(3));
            bridges.look(away, others);
            assert_eq!(bridges.over(AWAY), None);
        }
    }
}
