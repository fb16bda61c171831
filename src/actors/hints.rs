//! Where buckets have moved that the config table does not know of yet: told by the groups that gave them
//! away, or seen at those that are led here. Of what is heard about a bucket the highest epoch is right; but a group
//! that is recovered may have lost a hand-off of which it has told.

use crate::ids::{Bucket, Epoch, GroupId};
use crate::lock::locked;
use crate::shard::{Actual, Table};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

/// See the module's first lines. Written by the routers; empty nearly always.
#[derive(Debug, Default)]
pub(crate) struct Hints {
    count: AtomicUsize,
    changes: AtomicUsize,
    buckets: RwLock<BTreeMap<Bucket, (Epoch, GroupId)>>,
    /// The most that a table has had: recoveries of the config group, and those of all groups.
    recoveries: Mutex<(u32, u64)>,
}

impl Hints {
    /// The group that a bucket has moved to, if the table does not know it.
    pub(crate) fn group_of(&self, bucket: Bucket) -> Option<GroupId> {
        if self.count.load(Ordering::Acquire) == 0 {
            return None;
        }
        let buckets = self.buckets.read().unwrap_or_else(PoisonError::into_inner);
        buckets.get(&bucket).map(|(_, group)| *group)
    }

    /// Has grown before [`Hints::group_of`] says something new.
    pub(crate) fn changes(&self) -> usize {
        self.changes.load(Ordering::Acquire)
    }

    /// A bucket was handed to this group, in this epoch or a later one.
    pub(crate) fn learn(&self, bucket: Bucket, to: GroupId, epoch: Epoch, table: &Table) {
        if is_known(table, bucket, epoch) {
            return;
        }
        let mut buckets = self.buckets.write().unwrap_or_else(PoisonError::into_inner);
        // Who has seen the change waits for the lock.
        self.count.fetch_max(1, Ordering::Release);
        self.changes.fetch_add(1, Ordering::Release);
        let known = buckets.entry(bucket).or_insert((epoch, to));
        if known.0 < epoch {
            *known = (epoch, to);
        }
        self.count.store(buckets.len(), Ordering::Release);
    }

    /// The table as it will be. Clients that are told of a move look at once where the bucket is now.
    pub(crate) fn laid_over(&self, mut table: Arc<Table>) -> Arc<Table> {
        let buckets = self.buckets.read().unwrap_or_else(PoisonError::into_inner);
        let is_news = |(bucket, (epoch, group)): &(&Bucket, &(Epoch, GroupId))| {
            let is_there = *group != GroupId::CONFIG && table.groups.contains_key(group);
            is_there && !is_known(&table, **bucket, *epoch)
        };
        let news: Vec<_> = buckets.iter().filter(is_news).collect();
        if !news.is_empty() {
            Arc::make_mut(&mut table).owners.change(|owners| {
                for (bucket, &(epoch, group)) in news {
                    owners[usize::from(bucket.0)].actual = Some(Actual { group, epoch });
                }
            });
        }
        table
    }

    /// Forgets what this table knows; and all, if it is the first to know of a recovery. What is true is heard again.
    pub(crate) fn forget(&self, table: &Table) {
        let eras = table.groups.values().map(|info| u64::from(info.era().number));
        let recoveries = (table.stamp().recoveries, eras.sum());
        let mut most = locked(&self.recoveries);
        let is_recovered = recoveries > *most;
        *most = recoveries.max(*most);
        if self.count.load(Ordering::Acquire) == 0 {
            return;
        }
        let mut buckets = self.buckets.write().unwrap_or_else(PoisonError::into_inner);
        self.changes.fetch_add(1, Ordering::Release);
        buckets.retain(|bucket, (epoch, _)| !is_recovered && !is_known(table, *bucket, *epoch));
        self.count.store(buckets.len(), Ordering::Release);
    }
}

fn is_known(table: &Table, bucket: Bucket, epoch: Epoch) -> bool {
    table.owners.get(bucket).actual.is_some_and(|actual| actual.epoch >= epoch)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Era, Incarnation, NodeId};
    use crate::shard::{BucketRange, Owner, Recovery, local_plan};

    fn table() -> Table {
        Table::found(&local_plan(1, 2)).unwrap()
    }

    #[test]
    fn the_highest_epoch_is_right_and_the_table_ends_a_hint() {
        let mut table = table();
        let (hints, bucket) = (Hints::default(), Bucket(9));
        let known = table.owners.get(bucket).actual.unwrap();
        hints.learn(bucket, GroupId(7), known.epoch, &table);
        assert_eq!(hints.group_of(bucket), None, "the table is as new");
        let later = |by| Epoch(known.epoch.0 + by);
        hints.learn(bucket, GroupId(2), later(2), &table);
        hints.learn(bucket, GroupId(1), later(1), &table);
        assert_eq!(hints.group_of(bucket), Some(GroupId(2)));
        assert_eq!(hints.group_of(Bucket(8)), None);
        hints.learn(Bucket(10), GroupId(2), later(2), &table);
        hints.learn(Bucket(11), GroupId(7), later(2), &table);
        let seen = hints.laid_over(Arc::new(table.clone()));
        let owners = [8, 9, 10, 11].map(|bucket| seen.group_of(Bucket(bucket)).unwrap().0);
        assert_eq!(owners, [1, 2, 2, 1], "of group 7 no node is known yet");
        let range = BucketRange { first: bucket, last: bucket };
        let mut told = |epoch| {
            let actual = Some(Actual { group: GroupId(2), epoch });
            table.owners.set(range, Owner { desired: Some(GroupId(2)), actual });
            hints.forget(&table);
        };
        told(later(1));
        assert_eq!(hints.group_of(bucket), Some(GroupId(2)));
        told(later(2));
        assert_eq!(hints.group_of(bucket), None);
    }

    #[test]
    fn a_recovery_ends_all_hints_once() {
        let (before, hints, bucket) = (table(), Hints::default(), Bucket(9));
        let mut after = before.clone();
        let (era, disk) = (Era { number: 1, mark: 7 }, Incarnation(1));
        let info = after.groups.get_mut(&GroupId(1)).unwrap();
        info.recovery = Some(Recovery { era, node: NodeId(1), disk });
        // Not all workers look by the same table.
        for (table, is_kept) in [(&before, true), (&after, false), (&before, true), (&after, true)]
        {
            hints.learn(bucket, GroupId(2), Epoch(9), table);
            hints.forget(table);
            assert_eq!(hints.group_of(bucket).is_some(), is_kept);
        }
    }
}
