//! Leads that stay here though the table prefers another node: somebody moved them. A plain struct.
//!
//! That is so if the leader before gave the lead away without a need of its own (it is well, does not
//! stop, and still belongs to the group), although the preferred node could have had it. Such a lead
//! goes back once the preferred node has been away. Tables that can say so are told to prefer this
//! node; then it is here that the lead comes back to.

use crate::ids::{GroupId, NodeId, Term};
use crate::shard::{GroupInfo, Table, TableStamp};
use crate::time::MonoMillis;
use std::collections::{BTreeMap, BTreeSet};

/// So long after it gave a lead away a node may still turn out to have had a need, milliseconds: it
/// is heard a little later that a disk is slow.
const SURE_MILLIS: u64 = 1_000;

/// The leads that were given to this node: in which term, and by whom.
pub(super) type Given = BTreeMap<GroupId, (Term, NodeId)>;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Kept {
    leads: BTreeMap<GroupId, Lead>,
    /// How all was when it was last looked at: there may be thousands, and mostly nothing has changed.
    looked_at: Option<(TableStamp, u64, BTreeSet<NodeId>)>,
}

#[derive(Debug)]
struct Lead {
    given: (Term, NodeId),
    since: MonoMillis,
    /// The preferred node, which could have led instead ever since.
    instead_of: Option<NodeId>,
}

impl Kept {
    /// Looks at the leads that were given to this node, and at the peers that could lead now. `revision`
    /// grows whenever any lead changes.
    pub(super) fn look(
        &mut self,
        table: &Table,
        given: &Given,
        fit: BTreeSet<NodeId>,
        revision: u64,
        now: MonoMillis,
    ) {
        if self.looked_at.as_ref().is_some_and(|at| *at == (table.stamp(), revision, fit.clone())) {
            return;
        }
        self.leads.retain(|group, lead| given.get(group) == Some(&lead.given));
        for (&group, &given) in given {
            let Some(info) = table.groups.get(&group) else { continue };
            let free = Some(info.preferred_leader).filter(|node| fit.contains(node));
            let lead =
                self.leads.entry(group).or_insert(Lead { given, since: now, instead_of: free });
            let is_new = now.since(lead.since) < SURE_MILLIS;
            let had_need = is_new && !could_have_kept(info, given.1, &fit);
            lead.instead_of = lead.instead_of.filter(|node| Some(*node) == free && !had_need);
        }
        self.looked_at = Some((table.stamp(), revision, fit));
    }

    /// Whether a lead stays.
    pub(super) fn stays(&self, group: GroupId) -> bool {
        self.leads.get(&group).is_some_and(|lead| lead.instead_of.is_some())
    }

    /// The leads of which it is sure that they are to stay.
    pub(super) fn sure(&self, now: MonoMillis) -> impl Iterator<Item = GroupId> {
        let sure =
            move |lead: &Lead| lead.instead_of.is_some() && now.since(lead.since) >= SURE_MILLIS;
        self.leads.iter().filter(move |(_, lead)| sure(lead)).map(|(group, _)| *group)
    }
}

fn could_have_kept(info: &GroupInfo, giver: NodeId, fit: &BTreeSet<NodeId>) -> bool {
    info.replicas.contains(&giver) && fit.contains(&giver)
}
