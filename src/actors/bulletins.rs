//! Messages of scripts and transactions, on their way from a group's leader to the clients of all nodes.
//!
//! Each node hears those of a group once, and in the order of its log, also if two leaders tell them.

use crate::actors::apply::Publication;
use crate::actors::notices;
use crate::actors::rounds::{self, Round};
use crate::actors::shared::Shared;
use crate::ids::GroupId;
use crate::kv::{News, Question};
use crate::limits::REQUEST_TIMEOUT;
use crate::net::message::{Bulletin, Date, Dated, Tally};
use crate::shard::GroupInfo;
use crate::time::UnixMillis;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// What an earlier leader has left is told for so long, milliseconds. A replica that starts applies old entries again.
const INHERITED_MILLIS: u64 = 2 * REQUEST_TIMEOUT.as_millis() as u64;
/// So long answers wait while a link is crowded: far less than after which their commands are sent again.
const ROOM_PATIENCE: Duration = Duration::from_millis(500);

/// The newest message of each group that this node has had. It is held while messages are given out: at a change of
/// the lead two threads do that.
#[derive(Debug, Default)]
pub(super) struct Dates(Mutex<BTreeMap<GroupId, Arc<Mutex<Option<Date>>>>>);

impl Dates {
    /// Gives out what is news to a node that has run for so many milliseconds: how many have heard each message.
    fn give(&self, bulletin: Bulletin, uptime: u64, give: impl Fn(News) -> u64) -> Vec<u64> {
        let Bulletin { group, now, messages } = bulletin;
        let newest = held(&self.0).entry(group).or_default().clone();
        let mut newest = held(&newest);
        let give_new = |one: Dated| {
            // What is older than this process, the one before it may have had.
            let is_known = Some(one.date) <= *newest || is_older(&one, now, uptime);
            *newest = newest.max(Some(one.date));
            if is_known { 0 } else { give(one.news) }
        };
        messages.into_iter().map(give_new).collect()
    }
}

fn held<T>(lock: &Mutex<T>) -> MutexGuard<'_, T> {
    lock.lock().unwrap_or_else(PoisonError::into_inner)
}

fn is_older(message: &Dated, now: UnixMillis, millis: u64) -> bool {
    message.is_inherited && now.0.saturating_sub(message.date.time.0) > millis
}

/// What most of a group's nodes take for the time: this node's own clock may be the one that is wrong.
fn clock(shared: &Shared, group: GroupId) -> UnixMillis {
    let (wall, routing) = (shared.wall(), shared.routing());
    let info = routing.as_ref().and_then(|routing| routing.table().groups.get(&group));
    let median = |info: &GroupInfo| {
        shared.peers.clocks.median(shared.node, &info.replicas, wall, shared.mono())
    };
    info.and_then(median).unwrap_or(wall)
}

/// Sends messages on their way at once. What is returned waits until they are heard, and answers their clients.
pub(super) fn tell(
    shared: &Arc<Shared>,
    group: GroupId,
    ahead: i64,
    Publication { mut messages, withheld }: Publication,
) -> impl Future<Output = ()> + use<> {
    let now = UnixMillis(clock(shared, group).0.saturating_add_signed(ahead));
    messages.retain(|one| !is_older(one, now, INHERITED_MILLIS));
    let begin = |messages: Vec<Dated>| {
        let dates = Vec::from_iter(messages.iter().map(|one| one.date));
        (dates, Round::of_bulletin(shared, Bulletin { group, now, messages }))
    };
    let frames = notices::frames(messages, |one| &one.news);
    let (rounds, shared) = (Vec::from_iter(frames.into_iter().map(begin)), shared.clone());
    async move {
        if withheld.is_empty() {
            return;
        }
        let mut heard = BTreeMap::new();
        for (dates, round) in rounds {
            for tally in round.finish().await {
                let Tally::Numbers(counts) = tally else { continue };
                for (date, count) in dates.iter().zip(counts) {
                    *heard.entry(*date).or_default() += count;
                }
            }
        }
        rounds::await_room(&shared, ROOM_PATIENCE).await;
        shared.deliver_all(withheld.into_iter().map(|one| one.release(&heard)).collect());
    }
}

/// Brings what is new of it to this node's listeners: to how many, for each message.
pub(super) fn hear(shared: &Shared, bulletin: Bulletin) -> Vec<u64> {
    let give = |news| shared.hub.answer(&Question::Publish(news)).sum();
    shared.hub.dates.give(bulletin, shared.mono().0, give)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Index;

    /// At the time 100, of messages with these times and indexes.
    fn bulletin(group: u32, is_inherited: bool, dates: &[(u64, u64)]) -> Bulletin {
        let dated = |&(time, index): &(u64, u64)| Dated {
            date: Date { time: UnixMillis(time), index: Index(index), number: 0 },
            is_inherited,
            news: News { channel: "c".into(), payload: "x".into(), is_sharded: false },
        };
        let messages = dates.iter().map(dated).collect();
        Bulletin { group: GroupId(group), now: UnixMillis(100), messages }
    }

    fn passed_over(dates: &Dates, bulletin: Bulletin, uptime: u64) -> usize {
        let counts = dates.give(bulletin, uptime, |_| 1);
        assert!(counts.is_sorted(), "{counts:?}");
        counts.partition_point(|count| *count == 0)
    }

    #[test]
    fn what_two_leaders_tell_is_heard_once() {
        let dates = Dates::default();
        let known = |bulletin| passed_over(&dates, bulletin, 1_000);
        assert_eq!(known(bulletin(1, false, &[(50, 1), (50, 2)])), 0);
        assert_eq!(known(bulletin(1, true, &[(50, 1), (50, 2), (51, 3), (52, 4)])), 2);
        assert_eq!(known(bulletin(1, false, &[(51, 3)])), 1, "the first leader is late");
        assert_eq!(known(bulletin(1, false, &[(52, 4), (53, 5)])), 1);
        assert_eq!(known(bulletin(2, false, &[(50, 1)])), 0, "of another group");
        assert_eq!(known(bulletin(1, false, &[(90, 2)])), 0, "after a recovery");
    }

    #[test]
    fn a_node_hears_nothing_again_that_is_older_than_its_process() {
        let known = |is_inherited| {
            passed_over(&Dates::default(), bulletin(1, is_inherited, &[(50, 1), (95, 2)]), 10)
        };
        assert_eq!([true, false].map(known), [1, 0]);
    }
}
