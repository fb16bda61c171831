//! Takes the census of a port's keys.
//!
//! No group counts the keys that expire. A few hundred keys are all looked at; of more, as many drawn by lot
//! stand for all. So a census costs about the same however many keys there are, and it is taken at most once
//! in [`FRESH`] for each port, however many clients ask.

use super::caller::Caller;
use super::census::{Census, judge};
use super::keyspace;
use crate::actors::router::{Mode, Target};
use crate::database::stored;
use crate::ids::GroupId;
use crate::kv::{Command, Describe, Reply, TtlUnit};
use crate::limits;
use crate::net::message::{Ask, Outcome, Work};
use crate::shard::bucket_of;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::time::{timeout, timeout_at};

/// Keys that are looked at.
const LOOKS_MAX: u32 = 500;
/// Fewer, where more than so many keys of other databases would be passed on the way to them.
const PASSED_MAX: u64 = 50_000;
const LOOKS_MIN: u32 = 20;
/// So long an answer serves all that ask.
const FRESH: Duration = Duration::from_secs(1);
/// INFO is asked when something is wrong, and does not wait long for a group without a leader.
const PATIENCE: Duration = Duration::from_millis(250);
/// Groups that have answered once may be busy or far away, and get so long for all of it.
const LIMIT: Duration = Duration::from_secs(2);

/// A census of each database that is not old, unless the groups cannot be asked: then the one before, or what the
/// replicas here know without asking anybody.
pub(super) async fn newest(caller: &Caller) -> Vec<Census> {
    let mut newest = caller.port.registry.census(caller.port.kind).lock().await;
    let before = newest.clone();
    if let Some((_, censuses)) = before.as_ref().filter(|(taken, _)| taken.elapsed() < FRESH) {
        return censuses.clone();
    }
    let before = before.map(|(_, censuses)| censuses);
    let taken = take(caller, before.as_deref().unwrap_or_default()).await;
    let censuses = taken.or(before).unwrap_or_else(|| of_replicas(caller));
    *newest = Some((Instant::now(), censuses.clone()));
    censuses
}

fn of_replicas(caller: &Caller) -> Vec<Census> {
    let boards = caller.router.shared().boards();
    let keys = boards.values().map(|board| board.stats().keys).sum();
    vec![Census { keys, ..Census::default() }]
}

/// `None` when a group does not say how many keys it has. Where the time is not enough to look at some, as many expire
/// as `before`.
async fn take(caller: &Caller, before: &[Census]) -> Option<Vec<Census>> {
    let end = tokio::time::Instant::now() + LIMIT;
    let sizes = timeout(PATIENCE, keyspace::sizes(caller)).await.ok()?.ok()?;
    let databases = sizes.iter().map(|(_, sizes)| sizes.len()).max().unwrap_or(0);
    let (mut censuses, all) = (Vec::new(), sizes.iter().flat_map(|(_, sizes)| sizes).sum());
    for database in 0..u8::try_from(databases).ok()? {
        let count = |sizes: &Vec<u64>| sizes.get(usize::from(database)).copied().unwrap_or(0);
        let counts: Vec<_> = sizes.iter().map(|(group, sizes)| (*group, count(sizes))).collect();
        let looked = timeout_at(end, count_expiring(caller, database, &counts, all)).await;
        censuses.push(looked.ok().flatten().unwrap_or_else(|| {
            let keys = counts.iter().map(|(_, count)| count).sum();
            let before = before.get(usize::from(database)).copied().unwrap_or_default();
            Census { keys, expires: before.expires.min(keys), ..before }
        }));
    }
    Some(censuses)
}

async fn count_expiring(
    caller: &Caller,
    database: u8,
    counts: &[(GroupId, u64)],
    all: u64,
) -> Option<Census> {
    let total: u64 = counts.iter().map(|(_, count)| count).sum();
    let passed_by_each = all / total.max(limits::BUCKETS.into());
    let looks = u32::try_from(PASSED_MAX / passed_by_each.max(1)).ok()?.clamp(LOOKS_MIN, LOOKS_MAX);
    let keys = match total {
        0 => return Some(Census::default()),
        few if few <= looks.into() => {
            let filled = counts.iter().filter(|(_, count)| *count > 0).map(|(group, _)| *group);
            keyspace::first(caller, &filled.collect(), database, LOOKS_MAX).await.ok()?
        }
        _ => draw(caller, database, counts, looks).await?,
    };
    let mut questions: BTreeMap<GroupId, Vec<Command>> = BTreeMap::new();
    for key in keys {
        let group = caller.router.group_of(bucket_of(&key))?;
        let key = stored(database, &key);
        questions.entry(group).or_default().push(time_left(key, caller.router.level()));
    }
    Some(judge(total, &ask(caller, questions).await?))
}

/// Asks so that it counts as no hit, where the cluster can.
fn time_left(key: Bytes, level: u32) -> Command {
    let quiet = Command::Describe { key: key.clone(), what: Describe::MillisLeft };
    if quiet.is_known(level) { quiet } else { Command::Ttl { key, unit: TtlUnit::MillisLeft } }
}

/// Keys drawn by lot, from each group as many as its share.
async fn draw(
    caller: &Caller,
    database: u8,
    counts: &[(GroupId, u64)],
    looks: u32,
) -> Option<Vec<Bytes>> {
    let total = counts.iter().map(|(_, count)| count).sum();
    let draws = counts.iter().map(|(group, count)| {
        let share = (count * u64::from(looks)).div_ceil(total);
        let draw = |_| keyspace::random_key_of(caller, database);
        (*group, (0..share).map(draw).collect())
    });
    let drawn = ask(caller, draws.collect()).await?.into_iter();
    let key = |reply| match reply {
        Reply::Bulk(key) => Some(key),
        _ => None,
    };
    Some(drawn.filter_map(key).collect())
}

async fn ask(caller: &Caller, questions: BTreeMap<GroupId, Vec<Command>>) -> Option<Vec<Reply>> {
    let units = questions.into_iter().filter(|(_, commands)| !commands.is_empty());
    let units = units.map(|(group, commands)| {
        let asks = commands.into_iter().map(|command| Ask { command, session: None });
        (Target::Group(group), Work::Keys(asks.collect()))
    });
    let settled = caller.router.submit(Vec::from_iter(units), Mode::Anywhere).await;
    let replies = settled.into_iter().map(|one| match one.outcome {
        Outcome::Done(replies) => Some(replies),
        _ => None,
    });
    Some(replies.collect::<Option<Vec<_>>>()?.into_iter().flatten().collect())
}
