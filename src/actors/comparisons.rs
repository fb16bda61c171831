//! How far the replicas here are that are compared with others: by group, what was asked for last, and before.

use super::metrics;
use crate::ids::{GroupId, Index};
use crate::kv::StateDigest;
use crate::lock::locked;
use crate::net::message::Comparison;
use crate::shard::Table;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use xxhash_rust::xxh3::xxh3_64;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(crate) struct Comparisons {
    asked: Mutex<BTreeMap<GroupId, Vec<(u64, Comparison)>>>,
    /// The newest table of the config group's replica here; never one that another node has told.
    table: Mutex<Option<Arc<Table>>>,
}

impl Comparisons {
    pub(crate) fn set_table(&self, table: &Arc<Table>) {
        *locked(&self.table) = Some(table.clone());
    }

    /// A replica is gone: what it had is compared no more.
    pub(crate) fn forget(&self, group: GroupId) {
        if group == GroupId::CONFIG {
            *locked(&self.table) = None;
        }
    }

    /// The config group's replica as it is now. Its version stands for the entry.
    pub(crate) fn of_table(&self) -> Comparison {
        let table = locked(&self.table).clone();
        let Some(table) = table else { return Comparison::Reading };
        let others = xxh3_64(&table.encode_with_settings());
        let (index, digest) =
            (Index(table.version.0), StateDigest { others, ..StateDigest::default() });
        metrics::compared(GroupId::CONFIG, index, &digest);
        Comparison::Read { index, digest }
    }

    /// How far the one of this name is.
    pub(crate) fn get(&self, group: GroupId, name: u64) -> Comparison {
        let known = locked(&self.asked);
        let known = known.get(&group).into_iter().flatten().find(|(known, _)| *known == name);
        known.map_or(Comparison::Ahead, |(_, comparison)| comparison.clone())
    }

    pub(crate) fn has_begun(&self, group: GroupId, name: u64) -> bool {
        self.get(group, name) != Comparison::Ahead
    }

    /// A new one ends that which is still being read.
    pub(crate) fn set(&self, group: GroupId, name: u64, comparison: Comparison) {
        let mut known = locked(&self.asked);
        let known = known.entry(group).or_default();
        if let Some((_, own)) = known.iter_mut().find(|(known, _)| *known == name) {
            *own = comparison;
            return;
        }
        known.truncate(1);
        if let Some((_, before @ Comparison::Reading)) = known.first_mut() {
            *before = Comparison::Failed("another `verify` has taken its place".into());
        }
        known.insert(0, (name, comparison));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::actors::shared::Shared;
    use crate::ids::NodeId;
    use crate::shard::local_plan;

    #[test]
    fn the_table_goes_with_its_replica() {
        let shared = Shared::new(NodeId(1));
        let table = Table::found(&local_plan(3, 1)).unwrap();
        shared.comparisons.set_table(&Arc::new(table));
        shared.remove_replica(GroupId(1));
        assert!(matches!(shared.comparisons.of_table(), Comparison::Read { .. }));
        shared.remove_replica(GroupId::CONFIG);
        assert_eq!(shared.comparisons.of_table(), Comparison::Reading);
    }

    #[test]
    fn who_was_displaced_is_told() {
        let (all, group) = (Comparisons::default(), GroupId(1));
        (1..=3).for_each(|name| all.set(group, name, Comparison::Reading));
        let told = [1, 2, 3].map(|name| all.get(group, name));
        assert!(matches!(told, [Comparison::Ahead, Comparison::Failed(_), Comparison::Reading]));
    }
}
