//! FLUSHALL and FLUSHDB.

use super::groups::{MOVE_PATIENCE, MOVE_PAUSE, ask_each, groups, no_table, sizes_at_once};
use super::pages::{from_start, scan};
use crate::actors::config;
use crate::actors::redis::caller::Caller;
use crate::actors::redis::scans::Scope;
use crate::actors::router::{Mode, Target, trouble_reply};
use crate::database::stored;
use crate::ids::GroupId;
use crate::kv::parse::Split;
use crate::kv::scan::{PAGE_KEYS_MAX, pattern_in};
use crate::kv::{Command, FLUSHED_MAX, Reply, ReplyError};
use crate::limits;
use crate::net::message::{Ask, Outcome, Work};
use crate::shard::{Bounds, BucketRange, bucket_of};
use std::collections::BTreeMap;
use std::time::Instant;

/// A group passes so many keys of other databases in one entry at most, while it serves nobody.
const PASSED_MAX: u64 = 1_000_000;

/// What a flush covers. On the cluster port that is fixed when it begins: leads may move meanwhile.
struct Covered {
    /// `None`: those that there are at each step.
    groups: Option<Vec<GroupId>>,
    scope: Scope,
}

impl Covered {
    fn of(caller: &Caller) -> Result<Self, Reply> {
        if !caller.is_on_cluster_port() {
            return Ok(Self { groups: None, scope: vec![BucketRange::ALL] });
        }
        let (groups, routing) = (groups(caller)?, caller.router.routing().ok_or_else(no_table)?);
        let mut ranges = routing.table().owners.ranges(Bounds::Actual);
        ranges.retain(|(_, owner)| owner.is_some_and(|owner| groups.contains(&owner)));
        if ranges.is_empty() {
            let text = "You can't write against a read only replica.";
            return Err(ReplyError::new("READONLY", text).into());
        }
        Ok(Self {
            groups: Some(groups),
            scope: ranges.into_iter().map(|(range, _)| range).collect(),
        })
    }

    fn groups(&self, caller: &Caller) -> Result<Vec<GroupId>, Reply> {
        self.groups.clone().map_or_else(|| groups(caller), Ok)
    }
}

pub(super) async fn all(caller: &Caller) -> Result<Reply, Reply> {
    flush(caller, &Covered::of(caller)?, Command::Flush).await
}

pub(super) async fn database(caller: &Caller) -> Result<Reply, Reply> {
    let covered = &Covered::of(caller)?;
    let command = Command::FlushDatabase { database: caller.database };
    // Without it there is one database.
    if !caller.router.has(&command).await {
        // This node may have missed an upgrade, after which there are others.
        let unsure =
            |_| ReplyError::not_done("the config group does not say which databases there are");
        if command.is_known(config::level(&caller.router).await.map_err(unsure)?) {
            return Err(ReplyError::not_done("this node has not heard of the upgrade yet").into());
        }
        return flush(caller, covered, Command::Flush).await;
    }
    let passing = most_passed(caller, covered).await?;
    if passing <= PASSED_MAX {
        return flush(caller, covered, command).await;
    }
    // Some keys may be gone.
    let partly =
        |error: Reply| Split::trouble(&[Reply::Ok, error.clone()], true).map_or(error, Reply::from);
    in_steps(caller, covered, command, passing).await.map_err(partly)
}

/// Removes keys until so few are left that the groups can forget them at one moment.
async fn in_steps(
    caller: &Caller,
    covered: &Covered,
    command: Command,
    mut passing: u64,
) -> Result<Reply, Reply> {
    loop {
        key_by_key(caller, &covered.scope).await?;
        let before = std::mem::replace(&mut passing, most_passed(caller, covered).await?);
        if passing <= PASSED_MAX {
            return flush(caller, covered, command).await;
        }
        // They are written about as fast as they go.
        if passing > before / 2 {
            return Ok(Reply::Ok);
        }
    }
}

/// The most that is [`passed`] in any group that has many keys.
async fn most_passed(caller: &Caller, covered: &Covered) -> Result<u64, Reply> {
    let sizes = sizes_at_once(caller, covered.groups(caller)?).await?;
    let routing = caller.router.routing();
    let each = sizes.iter().map(|(group, sizes)| {
        let own = sizes.get(usize::from(caller.database)).copied().unwrap_or(0);
        match (sizes.iter().sum::<u64>() - own, &routing) {
            // To count its buckets takes a pass over the table.
            (others, Some(routing)) if others > PASSED_MAX => {
                passed(own, others, routing.table().bucket_count(*group))
            }
            _ => 0,
        }
    });
    Ok(each.max().unwrap_or(0))
}

/// About how many keys of other databases the longest entry of a flush passes: those in the buckets of the keys that
/// it forgets.
fn passed(own: u64, others: u64, buckets: u32) -> u64 {
    let if_sparse = others.saturating_mul(own) / u64::from(buckets.max(1));
    let if_many = others.saturating_mul(FLUSHED_MAX) / own.max(FLUSHED_MAX);
    if_sparse.min(if_many)
}

/// Removes what a scan finds, so that other clients get their turns.
async fn key_by_key(caller: &Caller, scope: &[BucketRange]) -> Result<(), Reply> {
    let count = u32::try_from(PAGE_KEYS_MAX).expect("a page is short");
    let mut wanted = from_start(count, pattern_in(caller.database, None));
    loop {
        let page = scan(caller, scope, wanted.clone()).await?;
        let mut buckets = BTreeMap::<_, Vec<_>>::new();
        for key in page.keys {
            let Reply::Bulk(key) = key else { continue };
            buckets.entry(bucket_of(&key)).or_default().push(stored(caller.database, &key));
        }
        let units = buckets.into_iter().map(|(bucket, keys)| {
            let ask = Ask { command: Command::Del { keys }, session: None };
            (Target::Bucket(bucket), Work::Keys(vec![ask]))
        });
        for one in caller.router.submit(units, Mode::Anywhere).await {
            match one.outcome {
                Outcome::Done(mut replies) => {
                    replies.pop().filter(|it| matches!(it, Reply::Error(_))).map_or(Ok(()), Err)?;
                }
                trouble => return Err(trouble_reply(&trouble, one.hint.as_deref())),
            }
        }
        if page.next == 0 {
            return Ok(());
        }
        wanted.cursor = page.next;
    }
}

/// Each group forgets the keys that it serves. A bucket that is between two groups then is nobody's: all is
/// done again until every bucket was somebody's, so that no key of before stays.
async fn flush(caller: &Caller, covered: &Covered, command: Command) -> Result<Reply, Reply> {
    let mut moved_on = Instant::now();
    let speaks_for_all = !caller.is_on_cluster_port();
    let mut flushed = Flushed::new();
    // Once a round is done, an error of the next does not mean that nothing is.
    let mut earlier = None;
    loop {
        let replies = ask_each(caller, covered.groups(caller)?, command.clone()).await;
        let all = Vec::from_iter(replies.iter().cloned().chain(earlier.replace(Reply::Ok)));
        if let Some(error) = Split::trouble(&all, true) {
            return Err(error.into());
        }
        if replies.iter().any(|reply| matches!(reply, Reply::Integer(_))) {
            moved_on = Instant::now();
            continue;
        }
        for reply in &replies {
            let ranges = reply.decode::<Vec<BucketRange>>();
            flushed.add(&ranges.map_err(|error| Reply::from(ReplyError::outcome_unknown(error)))?);
        }
        let left = flushed.left();
        if left == 0 || !speaks_for_all {
            return Ok(Reply::Ok);
        }
        if moved_on.elapsed() > MOVE_PATIENCE {
            let why = format!("{left} buckets are between two groups: send it again");
            return Err(ReplyError::outcome_unknown(why).into());
        }
        tokio::time::sleep(MOVE_PAUSE).await;
    }
}

/// Of which buckets the keys were forgotten, by whichever group served them then.
struct Flushed(Vec<bool>);

impl Flushed {
    fn new() -> Self {
        Self(vec![false; usize::from(limits::BUCKETS)])
    }

    fn add(&mut self, ranges: &[BucketRange]) {
        for bucket in ranges.iter().flat_map(|range| range.buckets()) {
            if let Some(flushed) = self.0.get_mut(usize::from(bucket.0)) {
                *flushed = true;
            }
        }
    }

    /// How many buckets nobody has served yet.
    fn left(&self) -> usize {
        self.0.iter().filter(|flushed| !**flushed).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Bucket;

    #[test]
    fn other_keys_are_passed_where_a_small_database_is_spread_among_them() {
        let passed = |own| passed(own, 20_000_000, limits::BUCKETS.into());
        assert_eq!([0, 100, 50_000, 10_000_000].map(passed), [0, 122_070, 20_000_000, 200_000]);
    }

    #[test]
    fn buckets_between_two_groups_are_left_until_somebody_has_served_them() {
        let range = |first, last| BucketRange { first: Bucket(first), last: Bucket(last) };
        let mut flushed = Flushed::new();
        flushed.add(&[range(0, 99), range(200, limits::BUCKETS - 1)]);
        flushed.add(&[range(0, 149), range(200, 299)]);
        assert_eq!(flushed.left(), 50);
        // No such buckets, whoever says so.
        flushed.add(&[range(limits::BUCKETS, u16::MAX), range(9, 3)]);
        assert_eq!(flushed.left(), 50);
        flushed.add(&[range(150, 199)]);
        assert_eq!(flushed.left(), 0);
    }
}
