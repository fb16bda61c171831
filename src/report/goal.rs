//! How far the cluster is with what a change of the table has touched.

use crate::ids::{GroupId, NodeId};
use crate::shard::{BucketRange, ConfigCommand, Pending, Table};
use std::collections::BTreeSet;

/// What is to be so in the end.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Goal {
    /// These buckets are where they should be.
    buckets: Vec<BucketRange>,
    /// These groups have a leader.
    pub led: BTreeSet<GroupId>,
    /// These nodes hold nothing.
    pub empty: BTreeSet<NodeId>,
}

impl Goal {
    /// What the command touches: what it has changed, and what was to move in its name already.
    pub fn new(command: &ConfigCommand, before: &Table, after: &Table) -> Self {
        let changed = |range: BucketRange| {
            (range.first.0..=range.last.0)
                .any(|b| before.owners.get(b.into()).desired != after.owners.get(b.into()).desired)
        };
        let concerns = |pending: &Pending| match command {
            ConfigCommand::Join { groups, .. } => groups.contains(&pending.to),
            ConfigCommand::Leave { groups, .. } => groups.contains(&pending.from),
            ConfigCommand::Rebalance { .. } => true,
            ConfigCommand::Move { ranges, .. } => {
                let meets = |range: &BucketRange| {
                    range.first <= pending.range.last && pending.range.first <= range.last
                };
                ranges.iter().any(meets)
            }
            _ => false,
        };
        let pending = after.pending();
        let touched = pending.iter().filter(|pending| concerns(pending) || changed(pending.range));
        let named = |groups: &[GroupId]| groups.iter().copied().collect();
        Self {
            buckets: touched.map(|pending| pending.range).collect(),
            led: match command {
                ConfigCommand::CreateGroup { group, .. } => BTreeSet::from([*group]),
                ConfigCommand::Join { groups, .. } => named(groups),
                _ => BTreeSet::new(),
            },
            empty: match command {
                ConfigCommand::DrainNode { node, undo: false, .. }
                | ConfigCommand::DrainAround { node, .. } => BTreeSet::from([*node]),
                _ => BTreeSet::new(),
            },
        }
    }

    /// How many buckets there are to move, and how many of them are not there yet.
    pub fn buckets_left(&self, table: &Table) -> (u32, u32) {
        let all = self.buckets.iter().map(|range| range.count()).sum();
        let buckets = self.buckets.iter().flat_map(|range| range.first.0..=range.last.0);
        let left = buckets.filter(|bucket| {
            let owner = table.owners.get((*bucket).into());
            owner.actual.map(|actual| actual.group) != owner.desired
        });
        (all, u32::try_from(left.count()).unwrap_or(u32::MAX))
    }

    /// Whether something that it waits for stands still.
    pub fn is_paused(&self, table: &Table) -> bool {
        self.moves(table).any(|pending| table.moves.is_paused(pending.from, pending.to))
    }

    /// The groups that have yet to give or take its buckets.
    pub fn movers(&self, table: &Table) -> BTreeSet<GroupId> {
        self.moves(table).flat_map(|pending| [pending.from, pending.to]).collect()
    }

    fn moves(&self, table: &Table) -> impl Iterator<Item = Pending> {
        table.pending().into_iter().filter(|pending| {
            let meets = |range: &BucketRange| {
                range.first <= pending.range.last && pending.range.first <= range.last
            };
            self.buckets.iter().any(meets)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Epoch, TableVersion};
    use crate::report::plan::tests::{cluster, join};
    use crate::shard::{OwnerClaim, Pair};

    fn arrived(table: &Table, moved: &Pending) -> Table {
        let claim = OwnerClaim { range: moved.range, group: moved.to, epoch: Epoch(9) };
        table.after(&ConfigCommand::OwnerReport(vec![claim])).unwrap()
    }

    #[test]
    fn a_join_is_done_when_its_buckets_have_come() {
        let before = cluster();
        let after = before.after(&join(3)).unwrap();
        let goal = Goal::new(&join(3), &before, &after);
        assert_eq!(goal.led, BTreeSet::from([GroupId(3)]));
        assert_eq!(goal.buckets_left(&after), (5461, 5461));
        let pending = after.pending();
        let half = arrived(&after, &pending[0]);
        assert_eq!(goal.buckets_left(&half), (5461, 2731));
        assert_eq!(goal.buckets_left(&arrived(&half, &pending[1])), (5461, 0));
        // Asked once more, half way, it waits for what is left.
        let again = Goal::new(&join(3), &half, &half);
        assert_eq!(again.buckets_left(&half), (2731, 2731));
    }

    #[test]
    fn what_others_move_is_not_waited_for() {
        let before = cluster().after(&join(3)).unwrap();
        // Group 1 keeps this one when the third group joins.
        let range = BucketRange { first: 8000.into(), last: 8000.into() };
        let planned_on = before.version;
        let shift = ConfigCommand::Move { ranges: vec![range], to: GroupId(2), planned_on };
        let after = before.after(&shift).unwrap();
        assert_eq!(Goal::new(&shift, &before, &after).buckets_left(&after), (1, 1));
        let paused = after.after(&ConfigCommand::PauseMoves(Pair::default())).unwrap();
        assert!(Goal::new(&shift, &before, &after).is_paused(&paused));
        let rebalance = ConfigCommand::Rebalance { planned_on: TableVersion(3) };
        assert_eq!(Goal::new(&rebalance, &after, &after).buckets_left(&after), (5462, 5462));
    }
}
