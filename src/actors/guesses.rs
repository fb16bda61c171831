//! Who leads the groups that have no member here: a guess, mended by who says that it leads, and by whoever was
//! asked in vain.

use crate::ids::{GroupId, NodeId};
use crate::net::message::Claim;
use crate::shard::GroupInfo;
use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

/// How many names are followed in a row before the next of the table's replicas is asked: replicas that were
/// removed may name each other for ever.
const NAMES_MAX: u8 = 2;

/// See the module's first lines. Written by the routers and the endpoint's thread; as many guesses as there are
/// groups.
#[derive(Debug, Default)]
pub(crate) struct Guesses {
    guesses: RwLock<BTreeMap<GroupId, Guess>>,
    /// The newest of each group that was not taken back, and whose it is.
    claims: RwLock<BTreeMap<GroupId, (Claim, NodeId)>>,
}

#[derive(Clone, Copy, Debug)]
struct Guess {
    node: NodeId,
    /// Whom the table gave last, and how many names have been followed since.
    listed: NodeId,
    names: u8,
}

impl Guesses {
    /// Whom to ask: who was named last, or else whom the table prefers.
    pub(crate) fn leader(&self, group: GroupId, info: &GroupInfo) -> NodeId {
        self.get(group, info).node
    }

    /// Who says that it leads. One slow answer does not change that.
    pub(crate) fn claimant(&self, group: GroupId) -> Option<NodeId> {
        let claims = self.claims.read().unwrap_or_else(PoisonError::into_inner);
        claims.get(&group).map(|(_, node)| *node)
    }

    /// A node leads these groups, and no others.
    pub(crate) fn hear(&self, node: NodeId, told: &[Claim]) {
        let mut claims = self.claims.write().unwrap_or_else(PoisonError::into_inner);
        let mut guesses = self.guesses.write().unwrap_or_else(PoisonError::into_inner);
        claims.retain(|_, (_, of)| *of != node);
        for &claim in told {
            let is_newer = |(it, _): &(Claim, _)| (it.era, it.term) > (claim.era, claim.term);
            if !claims.get(&claim.group).is_some_and(is_newer) {
                claims.insert(claim.group, (claim, node));
                guesses.insert(claim.group, Guess { node, listed: node, names: 0 });
            }
        }
    }

    /// Who was asked does not lead the group, or is not there; perhaps it has named another. Without a
    /// name the next of the table's replicas is asked. A newer guess stays.
    pub(crate) fn wrong(
        &self,
        group: GroupId,
        info: &GroupInfo,
        asked: NodeId,
        named: Option<NodeId>,
    ) {
        let Guess { node, listed, names } = self.get(group, info);
        if node != asked {
            return;
        }
        let named = named.filter(|node| *node != asked && names < NAMES_MAX);
        let next = info.replicas.iter().find(|node| **node > listed).or(info.replicas.first());
        let guess = match (named, next) {
            (Some(node), _) => Guess { node, listed, names: names + 1 },
            (None, Some(&node)) => Guess { node, listed: node, names: 0 },
            (None, None) => return,
        };
        self.guesses.write().unwrap_or_else(PoisonError::into_inner).insert(group, guess);
    }

    fn get(&self, group: GroupId, info: &GroupInfo) -> Guess {
        let guesses = self.guesses.read().unwrap_or_else(PoisonError::into_inner);
        let first = Guess { node: info.preferred_leader, listed: info.preferred_leader, names: 0 };
        // Whom the table gave and lists no more is no guess: it may be this node, without a replica.
        let holds =
            |guess: &&Guess| guess.node != guess.listed || info.replicas.contains(&guess.node);
        guesses.get(&group).filter(holds).copied().unwrap_or(first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Era, Incarnation, Term};
    use crate::shard::ReplicatedLimits;

    fn info(replicas: Vec<NodeId>, preferred_leader: NodeId) -> GroupInfo {
        let founders = replicas.iter().map(|node| (*node, Incarnation(1))).collect();
        let (observers, secretaries) = (Vec::new(), Vec::new());
        let (recovery, left_behind) = (None, Vec::new());
        GroupInfo {
            founders,
            first_buckets: Vec::new(),
            first_limits: ReplicatedLimits::default(),
            joined: true,
            replicas,
            preferred_leader,
            observers,
            secretaries,
            recovery,
            left_behind,
        }
    }

    #[test]
    fn a_wrong_guess_is_mended_by_a_name_or_by_the_next_replica() {
        let info = info(vec![NodeId(2), NodeId(4), NodeId(5)], NodeId(4));
        let (group, guesses) = (GroupId(1), Guesses::default());
        assert_eq!(guesses.leader(group, &info), NodeId(4));
        guesses.wrong(group, &info, NodeId(4), None);
        assert_eq!(guesses.leader(group, &info), NodeId(5));
        guesses.wrong(group, &info, NodeId(4), Some(NodeId(7)));
        assert_eq!(guesses.leader(group, &info), NodeId(5), "that answer is of an older guess");
        guesses.wrong(group, &info, NodeId(5), None);
        assert_eq!(guesses.leader(group, &info), NodeId(2), "and round again");
        guesses.wrong(group, &info, NodeId(2), Some(NodeId(7)));
        assert_eq!(guesses.leader(group, &info), NodeId(7), "a member that the table lacks");
        guesses.wrong(group, &info, NodeId(7), Some(NodeId(7)));
        assert_eq!(guesses.leader(group, &info), NodeId(4), "its own name is none");
    }

    #[test]
    fn a_guess_from_the_table_ends_when_its_replica_has_left_the_table() {
        let (group, guesses) = (GroupId(1), Guesses::default());
        let before = info(vec![NodeId(2), NodeId(3), NodeId(5)], NodeId(2));
        guesses.wrong(group, &before, NodeId(2), None);
        assert_eq!(guesses.leader(group, &before), NodeId(3));
        let drained = info(vec![NodeId(2), NodeId(4), NodeId(5)], NodeId(5));
        assert_eq!(guesses.leader(group, &drained), NodeId(5));
    }

    #[test]
    fn who_leads_in_the_newest_term_is_named_until_it_leads_no_more() {
        let (group, guesses) = (GroupId(1), Guesses::default());
        let info = info(vec![NodeId(1), NodeId(2), NodeId(3)], NodeId(1));
        let claim =
            |era, term| [Claim { group, era: Era { number: era, mark: 0 }, term: Term(term) }];
        let both = || (guesses.claimant(group).map(|it| it.0), guesses.leader(group, &info).0);
        guesses.hear(NodeId(2), &claim(0, 5));
        guesses.hear(NodeId(1), &claim(0, 4));
        assert_eq!(both(), (Some(2), 2), "one that is cut off does not know better yet");
        guesses.wrong(group, &info, NodeId(2), None);
        assert_eq!(both(), (Some(2), 3));
        guesses.hear(NodeId(2), &[]);
        assert_eq!(both(), (None, 3));
        guesses.hear(NodeId(3), &claim(0, 6));
        guesses.hear(NodeId(1), &claim(1, 2));
        assert_eq!(both(), (Some(1), 1), "the group was recovered");
    }

    #[test]
    fn two_who_name_each_other_are_not_asked_for_ever() {
        let (group, guesses) = (GroupId(1), Guesses::default());
        let info = info(vec![NodeId(1), NodeId(2), NodeId(3)], NodeId(1));
        let mut asked = Vec::new();
        for _ in 0..8 {
            let node = guesses.leader(group, &info);
            let other = NodeId(3 - node.0.min(2));
            guesses.wrong(group, &info, node, Some(other).filter(|_| node != NodeId(3)));
            asked.push(node);
        }
        assert!(asked.contains(&NodeId(3)), "{asked:?}");
    }
}
