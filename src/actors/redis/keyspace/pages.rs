//! Goes through the keys of all groups, page by page: SCAN and KEYS.

use super::groups::{ask, groups};
use crate::actors::redis::caller::Caller;
use crate::kv::scan::{Form, pattern_in};
use crate::kv::{Command, Reply, ReplyError, ScanPage};
use crate::limits;
use crate::shard::{Bounds, LEVEL_NEWEST};
use bytes::Bytes;

/// Keys looked at by one page of KEYS.
const KEYS_PAGE: u32 = 1_000;
/// A step of SCAN goes through so many ranges of buckets at most, each of which may be asked of another node.
const RANGES_PER_STEP: usize = 16;
/// The most that KEYS answers, bytes; use SCAN beyond.
const KEYS_BYTES_MAX: usize = 256 * 1024 * 1024;

/// A step of SCAN: where to go on, 0 at the end, and the keys. Ranges with few keys are gone through at once,
/// so that a small database takes one step, as in Redis.
pub(super) async fn step(
    caller: &Caller,
    mut wanted: ScanPage,
) -> Result<(u64, Vec<Reply>), Reply> {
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

/// A page of keys from the range of buckets in which the cursor lies, or the first behind it that this
/// port speaks for.
pub(super) async fn scan(caller: &Caller, wanted: ScanPage) -> Result<Page, Reply> {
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

pub(super) async fn keys(caller: &Caller, pattern: Bytes) -> Result<Reply, Reply> {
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

pub(super) fn from_start(count: u32, pattern: Option<Bytes>) -> ScanPage {
    ScanPage { cursor: 0, until: 0, count, pattern, kind: None }
}

/// About so many keys of a database, or all if there are fewer.
pub(in crate::actors::redis) async fn first(
    caller: &Caller,
    database: u8,
    count: u32,
) -> Result<Vec<Bytes>, Reply> {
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
