//! Commands on the keys of all groups: DBSIZE, SCAN, KEYS, FLUSHALL, RANDOMKEY.
//!
//! The plain port speaks for all groups. The cluster port speaks for those led here, because cluster
//! clients ask every master and add up.

use super::caller::Caller;
use super::standing;
use crate::actors::router::{Mode, Target, trouble_reply};
use crate::ids::GroupId;
use crate::kv::parse::Split;
use crate::kv::scan::{Form, pattern_in};
use crate::kv::{ClusterWide, Command, Reply, ReplyError, ScanPage, ScriptCommand};
use crate::limits;
use crate::net::message::{Ask, Outcome, Work};
use crate::shard::{Bounds, BucketRange, LEVEL_NEWEST, Table};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Keys looked at by one page of KEYS.
const KEYS_PAGE: u32 = 1_000;
/// A step of SCAN goes through so many ranges of buckets at most, each of which may be asked of another node.
const RANGES_PER_STEP: usize = 16;
/// FLUSHALL and DBSIZE wait so long for buckets that are between two groups, and look again so often.
const MOVE_PATIENCE: Duration = Duration::from_secs(5);
const MOVE_PAUSE: Duration = Duration::from_millis(10);
/// RANDOMKEY asks so many groups that turn out to have no key.
const DRAWS_MAX: usize = 4;
/// The most that KEYS answers, bytes; use SCAN beyond.
const KEYS_BYTES_MAX: usize = 256 * 1024 * 1024;

pub(super) async fn run(caller: &Caller, command: ClusterWide) -> Reply {
    let done = match command {
        ClusterWide::DbSize => {
            let total = |counts: Vec<(GroupId, u64)>| counts.iter().map(|(_, count)| count).sum();
            counts(caller).await.map(|counts| Reply::Integer(u64::cast_signed(total(counts))))
        }
        ClusterWide::FlushAll => flush(caller, Command::Flush).await,
        ClusterWide::FlushDatabase => {
            let command = Command::FlushDatabase { database: caller.database };
            // Without it there is one database.
            let is_known = command.is_known(caller.router.level());
            flush(caller, if is_known { command } else { Command::Flush }).await
        }
        ClusterWide::Swap(..) => unreachable!("it is a command of one group"),
        ClusterWide::RandomKey => random_key(caller).await,
        ClusterWide::Keys { pattern } => keys(caller, pattern).await,
        ClusterWide::Scan { cursor, count, pattern, kind } => {
            let pattern = pattern_in(caller.database, pattern);
            let wanted =
                ScanPage { cursor: known_form().meant(cursor), until: 0, count, pattern, kind };
            step(caller, wanted).await.map(|(next, keys)| {
                let next = Form::of_keys(caller.router.level()).told(next);
                Reply::Array(vec![Reply::text(next.to_string()), Reply::Array(keys)])
            })
        }
    };
    done.unwrap_or_else(|reply| reply)
}

/// SCRIPT, by all groups on both ports: whoever runs a script does not know which groups know it.
pub(super) async fn script(caller: &Caller, command: ScriptCommand) -> Reply {
    if let ScriptCommand::Function(command) = command {
        return super::functions::run(caller, *command).await;
    }
    let Some(routing) = caller.router.routing() else { return no_table().into() };
    let groups = if let ScriptCommand::Exists(_) = command {
        // Those without buckets run no scripts, and so know only what was loaded.
        let owners = routing.table().owners.ranges(Bounds::Actual);
        let owners: BTreeSet<_> = owners.into_iter().filter_map(|(_, group)| group).collect();
        owners.into_iter().collect()
    } else {
        all_groups(caller, routing.table())
    };
    let replies = match ask(caller, groups, Command::Script(command)).await {
        Ok(replies) => replies,
        Err(trouble) => return trouble,
    };
    let known = |one: Reply, other: Reply| match (one, other) {
        (Reply::Array(one), Reply::Array(other)) => {
            let both = one.into_iter().zip(other).map(|(one, other)| {
                let is_known = one == Reply::Integer(1) && other == Reply::Integer(1);
                Reply::flag(is_known)
            });
            Reply::Array(both.collect())
        }
        (one, _) => one,
    };
    replies.into_iter().reduce(known).unwrap_or_else(|| no_table().into())
}

fn no_table() -> ReplyError {
    ReplyError::new("CLUSTERDOWN", "the cluster has no table yet")
}

/// The data groups, except those without buckets that are out of reach: one that has left stays in the table.
fn all_groups(caller: &Caller, table: &Table) -> Vec<GroupId> {
    let (needed, shared) = (table.needed_groups(), caller.router.shared());
    let all = table.data_groups().map(|(group, _)| group);
    all.filter(|group| needed.contains(group) || standing::reaches(&shared, *group)).collect()
}

/// The groups this port speaks for.
fn groups(caller: &Caller) -> Result<Vec<GroupId>, Reply> {
    let Some(routing) = caller.router.routing() else {
        return Err(no_table().into());
    };
    let here = caller.router.shared().node;
    let all = routing.table().data_groups().map(|(group, _)| group);
    Ok(match caller.mode() {
        Mode::Cluster => all_groups(caller, routing.table()),
        Mode::Here => all.filter(|group| caller.router.leader(*group) == Some(here)).collect(),
    })
}

/// The reply of each group, errors among them.
async fn ask_each(caller: &Caller, groups: Vec<GroupId>, command: Command) -> Vec<Reply> {
    let units = groups.into_iter().map(|group| {
        let ask = Ask { command: command.clone(), session: None };
        (Target::Group(group), Work::Keys(vec![ask]))
    });
    let settled = caller.router.submit(units, Mode::Cluster).await;
    settled
        .into_iter()
        .map(|one| match one.outcome {
            Outcome::Done(mut replies) => replies.pop().unwrap_or(Reply::Nil),
            trouble => trouble_reply(&trouble, one.hint.as_deref()),
        })
        .collect()
}

/// The reply of each group, or the error of any.
async fn ask(caller: &Caller, groups: Vec<GroupId>, command: Command) -> Result<Vec<Reply>, Reply> {
    let replies = ask_each(caller, groups, command).await;
    match Split::trouble(&replies, false) {
        Some(error) => Err(error.into()),
        None => Ok(replies),
    }
}

/// Each group forgets the keys that it serves. A bucket that is between two groups then is nobody's: all is
/// done again until every bucket was somebody's, so that no key of before stays.
async fn flush(caller: &Caller, command: Command) -> Result<Reply, Reply> {
    let mut moved_on = Instant::now();
    let speaks_for_all = caller.mode() == Mode::Cluster;
    let mut flushed = Flushed::new();
    // Once a round is done, an error of the next does not mean that nothing is.
    let mut earlier = None;
    loop {
        let replies = ask_each(caller, groups(caller)?, command.clone()).await;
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

/// How many keys each group has that this port speaks for, by their database. A bucket that moves meanwhile may be
/// counted by no group, or by two: then all are asked again.
pub(super) async fn sizes(caller: &Caller) -> Result<Vec<(GroupId, Vec<u64>)>, Reply> {
    if caller.mode() == Mode::Here || !Command::ServedSizes.is_known(caller.router.level()) {
        return sizes_at_once(caller).await;
    }
    let began = Instant::now();
    loop {
        let groups = groups(caller)?;
        let (mut served, mut sizes) = (Vec::new(), Vec::new());
        for reply in ask(caller, groups.clone(), Command::ServedSizes).await? {
            let counted = reply.decode::<(Vec<BucketRange>, Vec<u64>)>();
            let (ranges, counts) = counted.map_err(|_| ReplyError::err("a malformed count"))?;
            served.extend(ranges);
            sizes.push(counts);
        }
        if has_each_once(served) {
            return Ok(groups.into_iter().zip(sizes).collect());
        }
        if began.elapsed() > MOVE_PATIENCE {
            return Err(ReplyError::not_done("buckets are between two groups").into());
        }
        tokio::time::sleep(MOVE_PAUSE).await;
    }
}

fn has_each_once(mut ranges: Vec<BucketRange>) -> bool {
    ranges.sort_unstable();
    let behind = |next, range: &BucketRange| {
        (range.first.0 == next).then_some(range.last.0.saturating_add(1))
    };
    ranges.iter().try_fold(0, behind) == Some(limits::BUCKETS)
}

/// The same, whichever buckets the groups serve.
async fn sizes_at_once(caller: &Caller) -> Result<Vec<(GroupId, Vec<u64>)>, Reply> {
    let groups = groups(caller)?;
    let is_known = Command::DbSizes.is_known(caller.router.level());
    let command = if is_known { Command::DbSizes } else { Command::DbSize };
    let count = |reply: &Reply| match reply {
        Reply::Integer(count) => u64::try_from(*count).unwrap_or(0),
        _ => 0,
    };
    let sizes = ask(caller, groups.clone(), command).await?.into_iter().map(|reply| match reply {
        Reply::Array(counts) => counts.iter().map(count).collect(),
        reply => vec![count(&reply)],
    });
    Ok(groups.into_iter().zip(sizes).collect())
}

/// The same for one database.
async fn counts(caller: &Caller) -> Result<Vec<(GroupId, u64)>, Reply> {
    let sizes = sizes(caller).await?.into_iter();
    let count = |sizes: Vec<u64>| sizes.get(usize::from(caller.database)).copied().unwrap_or(0);
    Ok(sizes.map(|(group, sizes)| (group, count(sizes))).collect())
}

/// Each group is drawn as often as its share of the keys.
async fn random_key(caller: &Caller) -> Result<Reply, Reply> {
    for _ in 0..DRAWS_MAX {
        let counts = counts(caller).await?;
        let total: u64 = counts.iter().map(|(_, count)| count).sum();
        let Some(lot) = caller.port.random().checked_rem(total) else { break };
        let mut passed = 0;
        let drawn = counts.into_iter().find(|(_, count)| {
            passed += count;
            lot < passed
        });
        let Some((group, _)) = drawn else { break };
        let command = random_key_of(caller, caller.database);
        match ask(caller, vec![group], command).await?.pop() {
            // Its keys have moved or gone since they were counted.
            None | Some(Reply::Nil) => {}
            Some(key) => return Ok(key),
        }
    }
    Ok(Reply::Nil)
}

/// Asks a group for a key of a database, by lot.
pub(super) fn random_key_of(caller: &Caller, database: u8) -> Command {
    let random = caller.port.random();
    if database == 0 {
        Command::RandomKey { random }
    } else {
        Command::RandomKeyOf { database, random }
    }
}

/// A step of SCAN: where to go on, 0 at the end, and the keys. Ranges with few keys are gone through at once,
/// so that a small database takes one step, as in Redis.
async fn step(caller: &Caller, mut wanted: ScanPage) -> Result<(u64, Vec<Reply>), Reply> {
    let (begun, count) = (wanted.cursor, wanted.count);
    let (mut found, mut ranges) = (Vec::new(), 0);
    loop {
        let page = scan(caller, wanted.clone()).await?;
        found.extend(page.keys);
        ranges += usize::from(page.is_last);
        wanted.count = count.saturating_sub(u32::try_from(found.len()).unwrap_or(u32::MAX));
        let is_done = !page.is_last || wanted.count == 0 || ranges >= RANGES_PER_STEP;
        // The client is told less than the whole cursor, and must get on all the same: earlier releases end a page
        // anywhere.
        if page.next == 0 || (is_done && known_form().tells_apart(Some(begun), page.next)) {
            return Ok((page.next, found));
        }
        wanted.cursor = page.next;
        wanted.count = wanted.count.max(1);
    }
}

/// Another node may have heard of a new feature level before this one.
fn known_form() -> Form {
    Form::of_keys(LEVEL_NEWEST)
}

/// Some keys of one range of buckets.
struct Page {
    keys: Vec<Reply>,
    /// Where to go on, 0 at the end.
    next: u64,
    /// It is the last of its range.
    is_last: bool,
}

/// A page of keys from the range of buckets in which the cursor lies, or the first behind it that this
/// port speaks for.
async fn scan(caller: &Caller, wanted: ScanPage) -> Result<Page, Reply> {
    let nothing = || Page { keys: Vec::new(), next: 0, is_last: true };
    let served = groups(caller)?;
    let Some(routing) = caller.router.routing() else { return Ok(nothing()) };
    let bucket = (wanted.cursor >> crate::kv::HASH_BITS).min(limits::BUCKETS.into());
    let ranges = routing.table().owners.ranges(Bounds::Actual);
    let mut rest = ranges
        .into_iter()
        .filter_map(|(range, group)| Some((range, group.filter(|group| served.contains(group))?)))
        .filter(|(range, _)| u64::from(range.last.0) >= bucket);
    let Some((range, group)) = rest.next() else { return Ok(nothing()) };
    let start = u64::from(range.first.0) << crate::kv::HASH_BITS;
    let page = ScanPage { cursor: wanted.cursor.max(start), until: range.last.0 + 1, ..wanted };
    let reply = ask(caller, vec![group], Command::Scan(page)).await?.pop();
    let (next, mut keys) = match reply {
        Some(Reply::Array(mut parts)) if parts.len() == 2 => match (parts.pop(), parts.pop()) {
            (Some(Reply::Array(keys)), Some(Reply::Integer(next))) => (next.cast_unsigned(), keys),
            _ => return Err(ReplyError::err("a malformed page").into()),
        },
        _ => return Err(ReplyError::err("a malformed page").into()),
    };
    if let Some(rights) = caller.login.limits() {
        rights.screen_keys(&mut keys);
    }
    if next != 0 {
        return Ok(Page { keys, next, is_last: false });
    }
    // This range is at its end: on to the next.
    let next = rest.next().map_or(0, |(range, _)| u64::from(range.first.0) << crate::kv::HASH_BITS);
    Ok(Page { keys, next, is_last: true })
}

async fn keys(caller: &Caller, pattern: Bytes) -> Result<Reply, Reply> {
    let (mut found, mut bytes) = (Vec::new(), 0);
    let mut wanted = from_start(KEYS_PAGE, pattern_in(caller.database, Some(pattern)));
    loop {
        let page = scan(caller, wanted.clone()).await?;
        bytes += page.keys.iter().map(Reply::bytes).sum::<usize>();
        found.extend(page.keys);
        if bytes > KEYS_BYTES_MAX {
            return Err(ReplyError::err("too many keys for one reply; use SCAN").into());
        }
        if page.next == 0 {
            return Ok(Reply::Array(found));
        }
        wanted.cursor = page.next;
    }
}

fn from_start(count: u32, pattern: Option<Bytes>) -> ScanPage {
    ScanPage { cursor: 0, until: 0, count, pattern, kind: None }
}

/// About so many keys of a database, or all if there are fewer.
pub(super) async fn first(caller: &Caller, database: u8, count: u32) -> Result<Vec<Bytes>, Reply> {
    let (mut found, mut wanted) = (Vec::new(), from_start(count, pattern_in(database, None)));
    loop {
        let page = scan(caller, wanted.clone()).await?;
        found.extend(page.keys.into_iter().filter_map(|key| match key {
            Reply::Bulk(key) => Some(key),
            _ => None,
        }));
        if page.next == 0 || found.len() >= count as usize {
            return Ok(found);
        }
        wanted.cursor = page.next;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Bucket;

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

    #[test]
    fn a_count_holds_if_no_bucket_is_missing_or_twice() {
        let holds = |ranges: &[(u16, u16)]| {
            let range = |&(first, last)| BucketRange { first: Bucket(first), last: Bucket(last) };
            has_each_once(ranges.iter().map(range).collect())
        };
        assert!(holds(&[(100, 16_383), (0, 9), (10, 99)]));
        assert!(!holds(&[]) && !holds(&[(0, 16_382)]) && !holds(&[(0, 9), (11, 16_383)]));
        assert!(!holds(&[(0, 10), (10, 16_383)]) && !holds(&[(0, 16_383), (0, 16_383)]));
    }
}
