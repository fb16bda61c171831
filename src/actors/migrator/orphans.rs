//! Takes the steps that end [orphans](Orphan), at the leader of their source.

use super::ask::{steps, submit};
use crate::actors::board::Board;
use crate::actors::router::{Mode, Router};
use crate::ids::GroupId;
use crate::kv::Command;
use crate::kv::migration::{MoveReply, Orphan};
use crate::net::message::{Ask, Work};
use crate::net::seldom::Seldom;
use crate::shard::{BucketRange, Table};
use std::collections::BTreeMap;

/// Those of a group.
pub(super) fn of(source: GroupId, board: &Board, table: &Table) -> Vec<Orphan> {
    let is_recovered = |group| match table.groups.get(&group) {
        // The table of a config group that was recovered may not know.
        _ if group == source => board.era().number > 0,
        info => info.is_some_and(|info| info.era().number > 0),
    };
    Orphan::all(source, &board.holdings().moves, is_recovered, |bucket| table.owners.get(bucket))
}

/// One try. A group gets its steps in one entry: it takes no `Pull` once a later move of that source has ended.
pub(super) async fn end(router: &Router, orphans: Vec<Orphan>) {
    let mut by_asked = BTreeMap::<_, Vec<_>>::new();
    orphans.into_iter().for_each(|it| by_asked.entry(it.whom_to_ask()).or_default().push(it));
    for (asked, orphans) in by_asked {
        let said = match asked {
            Some(destination) => served(router, destination).await,
            None => Some(Vec::new()),
        };
        let Some(served) = said else { continue };
        let (mut entries, mut is_stuck) = (BTreeMap::<_, Vec<_>>::new(), false);
        for orphan in orphans {
            match orphan.step(&served) {
                Some((group, step)) => entries.entry(group).or_default().push(step),
                None => is_stuck = true,
            }
        }
        for (group, records) in entries {
            let replies = steps(router, group, records, Mode::Anywhere).await.unwrap_or_default();
            is_stuck |= replies.iter().any(|reply| matches!(reply, MoveReply::Refused(_)));
        }
        static STUCK: Seldom = Seldom::new();
        if let Some(group) = asked.filter(|_| is_stuck && STUCK.again().is_some()) {
            tracing::warn!(
                %group,
                "it does not serve buckets that were handed to it, and cannot copy them again; their source keeps \
                 them, see docs/recovery.md"
            );
        }
    }
}

/// The buckets that a group serves; `None` if it did not answer, or the cluster cannot ask that yet.
async fn served(router: &Router, group: GroupId) -> Option<Vec<BucketRange>> {
    let command = Some(Command::ServedSizes).filter(|it| it.is_known(router.level()))?;
    let work = Work::Keys(vec![Ask { command, session: None }]);
    let replies = submit(router, group, work, Mode::Anywhere).await?;
    let (served, _sizes): (_, Vec<u64>) = replies.first()?.decode().ok()?;
    Some(served)
}
