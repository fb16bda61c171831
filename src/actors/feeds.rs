//! Other nodes that are told which keys the replicas here change, because clients of theirs keep copies.
//!
//! A feed has a number. One that may have lost something ends, and the next has another number: so its node knows.

use crate::ids::{GroupId, NodeId};
use crate::lock::locked;
use crate::time::MonoMillis;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

/// A feed ends that has not been asked for again for so long, milliseconds.
const LIFE_MILLIS: u64 = 10_000;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(crate) struct Feeds {
    is_any: AtomicBool,
    all: Mutex<BTreeMap<NodeId, Feed>>,
}

#[derive(Debug)]
struct Feed {
    number: u64,
    groups: Vec<GroupId>,
    asked: MonoMillis,
}

impl Feeds {
    fn change<T>(&self, change: impl FnOnce(&mut BTreeMap<NodeId, Feed>) -> T) -> T {
        let mut all = locked(&self.all);
        let outcome = change(&mut all);
        self.is_any.store(!all.is_empty(), SeqCst);
        outcome
    }

    pub(crate) fn is_any(&self) -> bool {
        self.is_any.load(SeqCst)
    }

    /// A node wants to hear of these groups: the number of its feed, which is `fresh` if it is a new one.
    pub(crate) fn renew(
        &self,
        node: NodeId,
        groups: Vec<GroupId>,
        now: MonoMillis,
        fresh: u64,
    ) -> u64 {
        self.change(|all| {
            let same = all.get(&node).filter(|feed| feed.groups == groups);
            let number = same.map_or(fresh, |feed| feed.number);
            all.insert(node, Feed { number, groups, asked: now });
            number
        })
    }

    /// Something on its way to this node may be lost.
    pub(crate) fn end(&self, node: NodeId) {
        self.change(|all| all.remove(&node));
    }

    /// Who wants to hear of this group.
    pub(crate) fn of(&self, group: GroupId, now: MonoMillis) -> Vec<NodeId> {
        self.change(|all| {
            all.retain(|_, feed| now.since(feed.asked) < LIFE_MILLIS);
            all.iter()
                .filter(|(_, feed)| feed.groups.contains(&group))
                .map(|(node, _)| *node)
                .collect()
        })
    }
}
