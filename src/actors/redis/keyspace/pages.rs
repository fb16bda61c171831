//! Goes through the keys of all groups, page by page: SCAN, KEYS and CLUSTER GETKEYSINSLOT.

use super::groups::{no_table, scope, send};
use crate::actors::redis::caller::Caller;
use crate::actors::redis::cluster;
use crate::actors::redis::held::Held;
use crate::ids::{Bucket, GroupId};
use crate::kv::scan::{Form, cursor, pattern_in, split};
use crate::kv::{Command, Reply, ReplyError, ScanPage};
use crate::shard::{Bounds, BucketRange, LEVEL_NEWEST, Table};
use bytes::Bytes;
use std::collections::{BTreeSet, VecDeque};
use tokio::sync::MutexGuard;

/// Keys looked at by one page of KEYS.
const KEYS_PAGE: u32 = 1_000;
/// A step of SCAN goes through so many ranges of buckets at most, each of which may be asked of another node.
const RANGES_PER_STEP: usize = 16;
/// Who wants all keys asks for so many ranges at once: moves scatter the buckets into thousands.
const RANGES_AT_ONCE: usize = 32;
/// Of lists up to so many bytes any number are made at a time.
const SHORT_BYTES_MAX: usize = 1024 * 1024;
/// The most that KEYS answers, bytes; use SCAN beyond.
const KEYS_BYTES_MAX: usize = 256 * 1024 * 1024;

/// A step of SCAN: where to go on, 0 at the end, and the keys. Ranges with few keys are gone through at once,
/// so that a small database takes one step, as in Redis.
pub(super) async fn step(
    caller: &Caller,
    scope: &[BucketRange],
    mut wanted: ScanPage,
) -> Result<(u64, Vec<Reply>), Reply> {
    let (begun, count) = (wanted.cursor, wanted.count);
    let (mut found, mut ranges) = (Vec::new(), 0);
    loop {
        let page = scan(caller, scope, wanted.clone()).await?;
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
pub(super) fn known_form() -> Form {
    Form::of_keys(LEVEL_NEWEST)
}

/// Some keys of one range of buckets.
pub(super) struct Page {
    pub(super) keys: Vec<Reply>,
    /// Where to go on, 0 at the end.
    pub(super) next: u64,
    /// It is the last of its range.
    is_last: bool,
}

/// The first page of each range of one group within the scope, from the cursor on.
fn beginnings<'a>(
    table: &'a Table,
    scope: &'a [BucketRange],
    wanted: &'a ScanPage,
) -> impl Iterator<Item = (GroupId, ScanPage)> {
    let from = split(wanted.cursor).0;
    scope.iter().skip_while(move |within| within.last < from).flat_map(move |within| {
        let ranges = table.owners.ranges_from(from.max(within.first), Bounds::Actual);
        ranges.take_while(|(range, _)| range.first <= within.last).filter_map(|(range, group)| {
            let cursor = wanted.cursor.max(cursor(range.first.max(within.first), 0));
            let until = range.last.min(within.last).0 + 1;
            Some((group?, ScanPage { cursor, until, ..wanted.clone() }))
        })
    })
}

/// Where to go on in its range, 0 at the end of that, and the keys that the caller may see.
fn opened(caller: &Caller, reply: Option<Reply>) -> Result<(u64, Vec<Reply>), Reply> {
    let malformed = || ReplyError::err("a malformed page").into();
    let mut parts = match reply {
        Some(Reply::Array(parts)) if parts.len() == 2 => parts,
        Some(error @ Reply::Error(_)) => return Err(error),
        _ => return Err(malformed()),
    };
    let (Some(Reply::Array(mut keys)), Some(Reply::Integer(next))) = (parts.pop(), parts.pop())
    else {
        return Err(malformed());
    };
    if let Some(rights) = caller.login.limits() {
        rights.screen_keys(&mut keys);
    }
    Ok((next.cast_unsigned(), keys))
}

/// A page of keys from the range of buckets in which the cursor lies, or the first of the scope behind it.
pub(super) async fn scan(
    caller: &Caller,
    scope: &[BucketRange],
    wanted: ScanPage,
) -> Result<Page, Reply> {
    let routing = caller.router.routing().ok_or_else(no_table)?;
    let mut rest = beginnings(routing.table(), scope, &wanted);
    let Some((group, page)) = rest.next() else {
        return Ok(Page { keys: Vec::new(), next: 0, is_last: true });
    };
    let behind = rest.next().map_or(0, |(_, page)| page.cursor);
    let reply = send(caller, [(group, Command::Scan(page))].into_iter()).await.pop();
    let (next, keys) = opened(caller, reply)?;
    Ok(Page { keys, next: if next == 0 { behind } else { next }, is_last: next == 0 })
}

/// The pages that are left of a way through all keys, in any order. Buckets that move meanwhile are followed.
struct Walk(VecDeque<(GroupId, ScanPage)>);

impl Walk {
    fn begin(
        caller: &Caller,
        scope: &[BucketRange],
        pattern: Option<Bytes>,
    ) -> Result<Self, Reply> {
        let routing = caller.router.routing().ok_or_else(no_table)?;
        Ok(Self(beginnings(routing.table(), scope, &from_start(KEYS_PAGE, pattern)).collect()))
    }

    /// The keys of the next pages; `None` at the end.
    async fn more(&mut self, caller: &Caller) -> Result<Option<Vec<Reply>>, Reply> {
        let pages = Vec::from_iter(self.0.drain(..self.0.len().min(RANGES_AT_ONCE)));
        if pages.is_empty() {
            return Ok(None);
        }
        // A group gets the work of one page, however many of its ranges are among them.
        let commands = pages.iter().map(|(group, page)| {
            let shares = pages.iter().map(|(other, _)| u32::from(other == group)).sum();
            (*group, Command::Scan(ScanPage { count: page.count.div_ceil(shares), ..page.clone() }))
        });
        let (mut replies, mut found) = (send(caller, commands).await.into_iter(), Vec::new());
        for (group, page) in pages {
            let (next, keys) = opened(caller, replies.next())?;
            found.extend(keys);
            if next != 0 {
                self.0.push_back((group, ScanPage { cursor: next, ..page }));
            }
        }
        Ok(Some(found))
    }
}

/// A reply of keys while it grows. Its size is known only at its end. Room that it took on the way would keep large
/// values waiting for seconds, so long lists are made one at a time, and take their room then.
struct List<'a> {
    caller: &'a Caller,
    room: &'a mut Held,
    keys: Vec<Reply>,
    bytes: usize,
    alone: Option<MutexGuard<'a, ()>>,
}

impl<'a> List<'a> {
    fn new(caller: &'a Caller, room: &'a mut Held) -> Self {
        Self { caller, room, keys: Vec::new(), bytes: 0, alone: None }
    }

    async fn add(&mut self, keys: Vec<Reply>) -> Result<(), Reply> {
        self.bytes += keys.iter().map(Reply::bytes).sum::<usize>();
        self.keys.extend(keys);
        if self.bytes > KEYS_BYTES_MAX {
            return Err(ReplyError::err("too many keys for one reply; use SCAN").into());
        }
        if self.bytes > SHORT_BYTES_MAX && self.alone.is_none() {
            // An earlier list of the same transaction may have the room for which the lock's holder waits.
            self.room.answered();
            self.alone = Some(self.caller.port.registry.listing.lock().await);
        }
        Ok(())
    }

    async fn finish(self) -> Reply {
        if self.alone.is_some() {
            self.room.hold(self.bytes + size_of_val(self.keys.as_slice())).await;
        }
        Reply::Array(self.keys)
    }
}

pub(super) async fn keys(caller: &Caller, pattern: Bytes, room: &mut Held) -> Result<Reply, Reply> {
    let mut list = List::new(caller, room);
    let mut walk =
        Walk::begin(caller, &scope(caller)?, pattern_in(caller.database, Some(pattern)))?;
    while let Some(keys) = walk.more(caller).await? {
        list.add(keys).await?;
    }
    Ok(list.finish().await)
}

/// So many keys that a bucket has of database 0, or all if there are fewer.
pub(in crate::actors::redis) async fn in_bucket(
    caller: &Caller,
    bucket: Bucket,
    count: u32,
    room: &mut Held,
) -> Result<Reply, Reply> {
    let mut list = List::new(caller, room);
    let first = from_start(count.clamp(1, KEYS_PAGE), None);
    let mut page = ScanPage { cursor: cursor(bucket, 0), until: bucket.0 + 1, ..first };
    loop {
        let reply = cluster::ask_about(caller, bucket, Command::Scan(page.clone())).await;
        let (next, mut keys) = opened(caller, Some(reply))?;
        keys.truncate(count as usize - list.keys.len());
        list.add(keys).await?;
        if next == 0 || list.keys.len() == count as usize {
            return Ok(list.finish().await);
        }
        // Many of those that it looks at may be of other databases.
        (page.cursor, page.count) = (next, KEYS_PAGE);
    }
}

pub(super) fn from_start(count: u32, pattern: Option<Bytes>) -> ScanPage {
    ScanPage { cursor: 0, until: 0, count, pattern, kind: None }
}

/// So many keys that these groups have of a database, or all if there are fewer.
pub(in crate::actors::redis) async fn first(
    caller: &Caller,
    groups: &BTreeSet<GroupId>,
    database: u8,
    count: u32,
) -> Result<Vec<Bytes>, Reply> {
    let (mut found, mut walk) =
        (Vec::new(), Walk::begin(caller, &[BucketRange::ALL], pattern_in(database, None))?);
    walk.0.retain(|(group, _)| groups.contains(group));
    while found.len() < count as usize
        && let Some(keys) = walk.more(caller).await?
    {
        found.extend(keys.into_iter().filter_map(|key| match key {
            Reply::Bulk(key) => Some(key),
            _ => None,
        }));
    }
    found.truncate(count as usize);
    Ok(found)
}
