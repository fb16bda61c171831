//! XINFO: what is known of a stream, its groups and their consumers.

use super::super::arguments::{count, integer, is, syntax};
use super::groups::{Consumer, Group};
use super::held::{BLOCK, Span, Stream};
use super::id::{Id, shown};
use super::members::group_of;
use super::owners::Names;
use super::progress::Course;
use crate::kv::answer::{Answer, Fault};
use crate::kv::flow::{ALL_READS_LEVEL, Shape};
use crate::kv::keys::{Entry, Gathered, Ground, Keys};
use crate::kv::reply::{Reply, ReplyError};
use bytes::Bytes;

/// XINFO STREAM FULL shows so many of everything if the client does not say.
const SHOWN: u64 = 10;

fn stream_of<'a>(entry: &'a mut Entry, ground: &'a dyn Ground) -> Result<Stream<'a>, Fault> {
    Ok(Stream::find(entry, ground)?.ok_or_else(|| ReplyError::err("no such key"))?)
}

fn map<const N: usize>(fields: [(&str, Reply); N]) -> Reply {
    Reply::Map(fields.map(|(name, value)| (Reply::text(name), value)).into())
}

fn signed(time: Option<u64>) -> Reply {
    time.map_or(Reply::Integer(-1), count)
}

pub(super) fn consumers(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (entry, ground) = keys.open(&words[2])?;
    let stream = stream_of(entry, ground)?;
    let group = group_of(&stream, &words[2], &words[3])?;
    let now = ground.time().0;
    let owned = stream.keeps_names().then(|| stream.count_owned(group)).transpose()?;
    let show = |(name, consumer): (Bytes, Consumer)| {
        let pending = match &owned {
            Some(owned) => owned.get(&consumer.number).copied().unwrap_or(0),
            None => stream.count_pending(group, Some(consumer.number))?,
        };
        Ok(map([
            ("name", Reply::Bulk(name)),
            ("pending", count(pending)),
            ("idle", count(now.saturating_sub(consumer.seen))),
            ("inactive", signed(consumer.active.map(|active| now.saturating_sub(active)))),
        ]))
    };
    let consumers = stream.consumers(group)?.into_iter().map(show);
    Ok(Reply::Array(consumers.collect::<Result<_, Fault>>()?))
}

pub(super) fn groups(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (entry, ground) = keys.open(&words[2])?;
    let stream = stream_of(entry, ground)?;
    let course = Course::of(&stream)?;
    let show = |(name, group): (Bytes, Group)| {
        Ok(map([
            ("name", Reply::Bulk(name)),
            ("consumers", count(stream.count_consumers(group)?)),
            ("pending", count(stream.count_pending(group, None)?)),
            ("last-delivered-id", shown(group.last)),
            ("entries-read", group.read.map_or(Reply::Nil, count)),
            ("lag", course.lag(group).map_or(Reply::Nil, Reply::Integer)),
        ]))
    };
    let groups = stream.groups()?.into_iter().map(show);
    Ok(Reply::Array(groups.collect::<Result<_, Fault>>()?))
}

pub(super) fn stream(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let full = match &words[3..] {
        [] => None,
        [full] if is(full, "FULL") => Some(SHOWN),
        [full, option, most] if is(full, "FULL") && is(option, "COUNT") => {
            Some(u64::try_from(integer(most)?).unwrap_or(SHOWN))
        }
        _ => return syntax(),
    };
    let (entry, ground) = keys.open(&words[2])?;
    let stream = stream_of(entry, ground)?;
    let (history, length) = (stream.held.history(), stream.held.len());
    // As many as Redis would have for small entries.
    let blocks = length.div_ceil(BLOCK);
    let mut fields = vec![
        ("length", count(length)),
        ("radix-tree-keys", count(blocks)),
        ("radix-tree-nodes", count(blocks + 1)),
        ("last-generated-id", shown(history.last)),
        ("max-deleted-entry-id", shown(history.deleted)),
        ("entries-added", count(history.added)),
        ("recorded-first-entry-id", shown(stream.edge(false)?.unwrap_or(0))),
    ];
    if let Some(most) = full {
        let most = if most == 0 { u64::MAX } else { most };
        let span = Span { from: 0, to: Id::MAX, back: false, most };
        fields.push(("entries", stream.list(span)?));
        let groups = stream.groups()?.into_iter();
        let groups = groups.map(|(name, group)| full_group(&stream, name, group, most));
        fields.push(("groups", listed(ground, groups)?));
    } else {
        let edge = |back| {
            let span = Span { from: 0, to: Id::MAX, back, most: 1 };
            let mut found = Gathered::kept(ground);
            stream.read(span, &mut found, |_| {})?;
            Ok::<_, Fault>(found.finish()?.pop().unwrap_or(Reply::Nil))
        };
        fields.push(("groups", count(stream.count_groups()?)));
        fields.push(("first-entry", edge(false)?));
        fields.push(("last-entry", edge(true)?));
    }
    let fields = fields.into_iter().map(|(name, value)| (Reply::text(name), value));
    Ok(Reply::Map(fields.collect()))
}

/// A list of what has long lists itself: no more than fits, unless those go to an outlet.
fn listed(ground: &dyn Ground, items: impl Iterator<Item = Answer>) -> Answer {
    let is_bounded = ground.outlet().is_none() && ground.level() >= ALL_READS_LEVEL;
    let (mut all, mut bytes) = (Vec::new(), 0);
    for item in items {
        let item = item?;
        bytes += item.bytes();
        if is_bounded && bytes > ground.room() {
            return Err(ReplyError::reply_too_large().into());
        }
        all.push(item);
    }
    Ok(Reply::Array(all))
}

fn full_group(stream: &Stream<'_>, name: Bytes, group: Group, most: u64) -> Answer {
    let mut names = Names::all(stream, group)?;
    let mut pending = Gathered::once_unbounded(stream.ground);
    stream.each_pending(group, None, 0, &mut |id, one| {
        let name = names.of(stream, group, one.consumer)?;
        let parts = vec![shown(id), Reply::Bulk(name), count(one.time), count(one.deliveries)];
        Ok(pending.push(Reply::Array(parts)) && pending.len() < most)
    })?;
    let pending = pending.reply(Shape::Array)?;
    let consumers = stream.consumers(group)?.into_iter().map(|(name, consumer)| {
        let mut own = Gathered::once_unbounded(stream.ground);
        stream.each_pending(group, Some(consumer.number), 0, &mut |id, one| {
            let parts = vec![shown(id), count(one.time), count(one.deliveries)];
            Ok(own.push(Reply::Array(parts)) && own.len() < most)
        })?;
        Ok(map([
            ("name", Reply::Bulk(name)),
            ("seen-time", count(consumer.seen)),
            ("active-time", signed(consumer.active)),
            ("pel-count", count(stream.count_pending(group, Some(consumer.number))?)),
            ("pending", own.reply(Shape::Array)?),
        ]))
    });
    let consumers = listed(stream.ground, consumers)?;
    Ok(map([
        ("name", Reply::Bulk(name)),
        ("last-delivered-id", shown(group.last)),
        ("entries-read", group.read.map_or(Reply::Nil, count)),
        ("lag", Course::of(stream)?.lag(group).map_or(Reply::Nil, Reply::Integer)),
        ("pel-count", count(stream.count_pending(group, None)?)),
        ("pending", pending),
        ("consumers", consumers),
    ]))
}
