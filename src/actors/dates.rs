//! Which messages of bulletins a node has had: it hears those of a group once, and in the order of its log, also if
//! two leaders tell them.

use crate::ids::GroupId;
use crate::kv::News;
use crate::lock::locked;
use crate::net::message::{Bulletin, Date, Dated};
use crate::time::UnixMillis;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// The newest message of each group that this node has had. It is held while messages are given out: at a change of
/// the lead two threads do that.
#[derive(Debug, Default)]
pub(super) struct Dates(Mutex<BTreeMap<GroupId, Arc<Mutex<Option<Mark>>>>>);

/// A date behind the number of its era: the time of a lost majority may have been ahead of the survivor's.
type Mark = (u32, Date);

impl Dates {
    /// Gives out what is news to a node that has taken listeners for so many milliseconds: how many have heard each message.
    pub(super) fn give(
        &self,
        bulletin: Bulletin,
        era: u32,
        uptime: u64,
        give: impl Fn(News) -> u64,
    ) -> Vec<u64> {
        let Bulletin { group, now, messages } = bulletin;
        let newest = locked(&self.0).entry(group).or_default().clone();
        let mut newest = locked(&newest);
        let give_new = |one: Dated| {
            let era = match *newest {
                // What a survivor has inherited may have been heard before the recovery.
                Some((known, _)) if one.is_inherited => known,
                // The table of a config group that was recovered may have lost an era.
                Some((known, _)) => era.max(known),
                None => era,
            };
            let mark = Some((era, one.date));
            // What is older, its listeners may have heard elsewhere, or at the process before it.
            let is_known = mark <= *newest || is_older(&one, now, uptime);
            *newest = newest.max(mark);
            if is_known { 0 } else { give(one.news) }
        };
        messages.into_iter().map(give_new).collect()
    }
}

/// Whether an earlier leader has left it, more than so long ago.
pub(super) fn is_older(message: &Dated, now: UnixMillis, millis: u64) -> bool {
    message.is_inherited && now.0.saturating_sub(message.date.time.0) > millis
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

    fn passed_over(dates: &Dates, bulletin: Bulletin, era: u32, uptime: u64) -> usize {
        let counts = dates.give(bulletin, era, uptime, |_| 1);
        assert!(counts.is_sorted(), "{counts:?}");
        counts.partition_point(|count| *count == 0)
    }

    #[test]
    fn what_two_leaders_tell_is_heard_once() {
        let dates = Dates::default();
        let known = |bulletin| passed_over(&dates, bulletin, 0, 1_000);
        assert_eq!(known(bulletin(1, false, &[(50, 1), (50, 2)])), 0);
        assert_eq!(known(bulletin(1, true, &[(50, 1), (50, 2), (51, 3), (52, 4)])), 2);
        assert_eq!(known(bulletin(1, false, &[(51, 3)])), 1, "the first leader is late");
        assert_eq!(known(bulletin(1, false, &[(52, 4), (53, 5)])), 1);
        assert_eq!(known(bulletin(2, false, &[(50, 1)])), 0, "of another group");
        assert_eq!(
            known(bulletin(1, false, &[(90, 2)])),
            0,
            "after a recovery that is not known yet"
        );
    }

    #[test]
    fn a_new_era_is_heard_though_its_time_is_earlier() {
        let dates = Dates::default();
        let known = |era, bulletin| passed_over(&dates, bulletin, era, 1_000);
        assert_eq!(known(0, bulletin(1, false, &[(50, 1), (90, 2)])), 0);
        assert_eq!(known(1, bulletin(1, true, &[(50, 1)])), 1, "the survivor has kept it");
        assert_eq!(known(1, bulletin(1, false, &[(60, 2)])), 0);
        assert_eq!(known(1, bulletin(1, true, &[(60, 2), (61, 3)])), 1, "its successor");
        assert_eq!(known(0, bulletin(1, false, &[(62, 4)])), 0, "the table has lost the era");
    }

    #[test]
    fn a_node_hears_nothing_again_that_is_older_than_its_process() {
        let known = |is_inherited| {
            passed_over(&Dates::default(), bulletin(1, is_inherited, &[(50, 1), (95, 2)]), 0, 10)
        };
        assert_eq!([true, false].map(known), [1, 0]);
    }
}
