//! Sees to it that this node hears of every change of a key, while clients of it keep copies.
//!
//! A replica here that keeps up tells what it applies. For the other groups, the nodes that have such replicas are
//! asked. Whenever the sources are others than before, something may have been missed, and all copies are out of
//! date; so they are for as long as a group with buckets has no source.

use crate::actors::notices::keeping_up;
use crate::actors::rounds::Round;
use crate::actors::shared::Shared;
use crate::ids::GroupId;
use crate::net::message::{PortMessage, Tally};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::Mutex;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Following(Mutex<Sources>);

#[derive(Debug, Default, PartialEq, Eq)]
struct Sources {
    /// The groups of which no replica here tells.
    elsewhere: Vec<GroupId>,
    /// The number of each feed, and then its groups.
    feeds: Vec<Vec<u64>>,
}

impl Following {
    /// Asks anew; before a client begins to track, and again and again afterwards.
    pub(super) async fn renew(&self, shared: &Arc<Shared>) {
        let mut before = self.0.lock().await;
        let now = Sources::find(shared).await;
        let needed = shared.routing().map(|it| it.table().needed_groups()).unwrap_or_default();
        if now != *before || !now.cover(&needed) {
            shared.trackers.all_changed();
        }
        *before = now;
    }
}

impl Sources {
    async fn find(shared: &Arc<Shared>) -> Self {
        let (routing, here) = (shared.routing(), keeping_up(shared));
        let groups = routing
            .iter()
            .flat_map(|routing| routing.table().data_groups())
            .map(|(group, _)| group);
        let elsewhere: Vec<_> = groups.filter(|group| !here.contains(group)).collect();
        if elsewhere.is_empty() {
            return Self::default();
        }
        let answers =
            Round::among_ports(shared, PortMessage::Follow(elsewhere.clone())).finish().await;
        let feeds = answers.into_iter().filter_map(|answer| match answer {
            Tally::Numbers(feed) if feed.len() > 1 => Some(feed),
            _ => None,
        });
        let mut feeds: Vec<_> = feeds.collect();
        feeds.sort();
        Self { elsewhere, feeds }
    }

    fn cover(&self, needed: &BTreeSet<GroupId>) -> bool {
        self.elsewhere
            .iter()
            .filter(|group| needed.contains(group))
            .all(|group| self.feeds.iter().any(|feed| feed[1..].contains(&group.0.into())))
    }
}
