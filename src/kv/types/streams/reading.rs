//! XREAD and XREADGROUP.

use super::super::arguments::{integer, is, syntax};
use super::groups::{Consumer, Pending};
use super::held::{Span, Stream};
use super::id::{Id, parse, shown};
use super::progress::Course;
use crate::kv::answer::{Answer, Fault};
use crate::kv::keys::{FITTING_LEVEL, Gathered, Keys};
use crate::kv::reply::{Reply, ReplyError};
use bytes::Bytes;
use std::collections::BTreeMap;

/// From this feature level on a stream that XREADGROUP names again goes on behind what it has given.
const AGAIN_LEVEL: u32 = 12;

/// What a client asks for.
struct Request<'a> {
    most: u64,
    /// How long it waits, milliseconds; 0: without end.
    patience: Option<u64>,
    /// The group, and who it is there.
    member: Option<(&'a Bytes, &'a Bytes)>,
    /// What it gets is acknowledged at once.
    settled: bool,
    streams: &'a [Bytes],
    ids: &'a [Bytes],
}

fn only_for_groups(option: &str) -> Fault {
    let text =
        format!("The {option} option is only supported by XREADGROUP. You called XREAD instead.");
    ReplyError::err(text).into()
}

impl<'a> Request<'a> {
    fn parse(words: &'a [Bytes]) -> Result<Self, Fault> {
        let is_group = is(&words[0], "XREADGROUP");
        let (mut most, mut patience, mut member, mut settled) = (0, None, None, false);
        let mut rest = &words[1..];
        loop {
            rest = match rest {
                [word, millis, rest @ ..] if is(word, "BLOCK") => {
                    let refusal = || ReplyError::err("timeout is not an integer or out of range");
                    let millis = integer(millis).map_err(|_| refusal())?;
                    let refusal = |_| ReplyError::err("timeout is negative");
                    patience = Some(u64::try_from(millis).map_err(refusal)?);
                    rest
                }
                [word, number, rest @ ..] if is(word, "COUNT") => {
                    most = u64::try_from(integer(number)?).unwrap_or(0);
                    rest
                }
                [word, both @ ..] if is(word, "STREAMS") && !both.is_empty() => {
                    if both.len() % 2 == 1 {
                        let (name, id) =
                            if is_group { ("xreadgroup", '>') } else { ("xread", '$') };
                        let text = format!(
                            "Unbalanced '{name}' list of streams: for each stream key an ID or '{id}' \
                             must be specified."
                        );
                        return Err(ReplyError::err(text).into());
                    }
                    if is_group && member.is_none() {
                        return Err(ReplyError::err("Missing GROUP option for XREADGROUP").into());
                    }
                    let (streams, ids) = both.split_at(both.len() / 2);
                    let most = if most == 0 { u64::MAX } else { most };
                    return Ok(Self { most, patience, member, settled, streams, ids });
                }
                [word, group, consumer, rest @ ..] if is(word, "GROUP") => {
                    if !is_group {
                        return Err(only_for_groups("GROUP"));
                    }
                    member = Some((group, consumer));
                    rest
                }
                [word, rest @ ..] if is(word, "NOACK") => {
                    if !is_group {
                        return Err(only_for_groups("NOACK"));
                    }
                    settled = true;
                    rest
                }
                _ => return syntax(),
            };
        }
    }
}

/// How long such a command waits.
pub(in crate::kv) fn reading_patience(words: &[Bytes]) -> Option<u64> {
    Request::parse(words).ok()?.patience
}

/// What decides whether such a command finds something: its group, or else its streams and ids.
pub(in crate::kv) fn wanted_by_reader(words: &[Bytes]) -> Option<Bytes> {
    let request = Request::parse(words).ok()?;
    let places = || crate::codec::encode(&(request.streams, request.ids)).into();
    Some(request.member.map_or_else(places, |(group, _)| group.clone()))
}

/// The streams of XREAD of which it wants what comes from now on: the places of their names and of their ids.
pub(in crate::kv) fn awaited(words: &[Bytes]) -> Vec<(usize, usize)> {
    let is_xread = words.first().is_some_and(|name| is(name, "XREAD"));
    let Some(Ok(request)) = is_xread.then(|| Request::parse(words)) else { return Vec::new() };
    let (count, first) = (request.ids.len(), words.len() - request.ids.len());
    let places = (first..words.len()).filter(|at| words[*at] == "$");
    places.map(|at| (at - count, at)).collect()
}

fn found(streams: Vec<(Reply, Reply)>) -> Reply {
    if streams.is_empty() { Reply::NilArray } else { Reply::Lists(streams) }
}

pub(super) fn xread(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let request = Request::parse(words)?;
    let mut behind = Vec::new();
    for id in request.ids {
        behind.push(match &id[..] {
            b"$" => Id::MAX,
            b">" => {
                let text = "The > ID can be specified only when calling XREADGROUP using the GROUP <group> \
                            <consumer> option.";
                return Err(ReplyError::err(text).into());
            }
            id => parse(id, 0)?,
        });
    }
    // A wrong type is told even where something could be read.
    for name in request.streams {
        let (entry, ground) = keys.open(name)?;
        Stream::find(entry, ground)?;
    }
    let mut streams = Vec::new();
    let mut bytes = 0;
    for (name, behind) in request.streams.iter().zip(behind) {
        let (entry, ground) = keys.open(name)?;
        let Some(stream) = Stream::find(entry, ground)? else { continue };
        if stream.ends_by(behind) || stream.edge(true)?.is_none_or(|top| top <= behind) {
            continue;
        }
        let entries = stream.list(Span::behind(behind, request.most))?;
        bytes += entries.bytes();
        if bytes > ground.room() {
            return Err(ReplyError::reply_too_large().into());
        }
        streams.push((Reply::Bulk(name.clone()), entries));
    }
    Ok(found(streams))
}

/// From where on a member of a group reads.
#[derive(Clone, Copy)]
enum From {
    /// What nobody in the group has got yet.
    News,
    /// What it has got itself and not acknowledged, behind this id.
    Own(Id),
}

/// What a member of a group gets of one stream.
struct Share {
    from: From,
    ids: Vec<Id>,
    entries: Vec<Reply>,
}

fn no_group(name: &[u8], group: &[u8]) -> Fault {
    let [name, group] = [name, group].map(String::from_utf8_lossy);
    let text =
        format!("No such key '{name}' or consumer group '{group}' in XREADGROUP with GROUP option");
    ReplyError::new("NOGROUP", text).into()
}

pub(super) fn xreadgroup(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let request = Request::parse(words)?;
    let Some((group_name, consumer_name)) = request.member else { return syntax() };
    let mut starts = Vec::new();
    for (name, id) in request.streams.iter().zip(request.ids) {
        let (entry, ground) = keys.open(name)?;
        let stream = Stream::find(entry, ground)?;
        if stream.map_or(Ok(None), |stream| stream.group(group_name))?.is_none() {
            return Err(no_group(crate::database::split(name).1, group_name));
        }
        starts.push(match &id[..] {
            b">" => From::News,
            b"$" => {
                let text = "The $ ID is meaningless in the context of XREADGROUP: you want to read the \
                            history of this consumer by specifying a proper ID, or use the > ID to get new \
                            messages. The $ ID would just return an empty result set.";
                return Err(ReplyError::err(text).into());
            }
            id => From::Own(parse(id, 0)?),
        });
    }
    // All is read before anything changes, so that it fits or nothing is delivered.
    let (mut shares, mut given, mut bytes) = (Vec::new(), BTreeMap::new(), 0);
    for (name, from) in request.streams.iter().zip(starts) {
        let (entry, ground) = keys.open(name)?;
        let Some(stream) = Stream::find(entry, ground)? else { continue };
        let behind = given.get(name).copied().filter(|_| ground.level() >= AGAIN_LEVEL);
        let is_fitting = ground.level() >= FITTING_LEVEL;
        let found = Gathered::kept_behind(ground, if is_fitting { bytes } else { 0 });
        let member = (group_name, consumer_name);
        let share = match share(&stream, from, behind, member, request.most, found) {
            // Left out, for a later call: an empty list would say that nothing is pending.
            Err(Fault::Refused(_)) if is_fitting && bytes > 0 => continue,
            share => share?,
        };
        if let (From::News, Some(last)) = (from, share.ids.last()) {
            given.insert(name, *last);
        }
        bytes += share.entries.iter().map(Reply::bytes).sum::<usize>();
        if bytes > ground.room() {
            return Err(ReplyError::reply_too_large().into());
        }
        shares.push((name, share));
    }
    let mut streams = Vec::new();
    for (name, share) in shares {
        let (entry, ground) = keys.open(name)?;
        let Some(mut stream) = Stream::find(entry, ground)? else { continue };
        deliver(&mut stream, &share, (group_name, consumer_name), request.settled)?;
        if matches!(share.from, From::Own(_)) || !share.ids.is_empty() {
            streams.push((Reply::Bulk(name.clone()), Reply::Array(share.entries)));
        }
    }
    Ok(found(streams))
}

/// `given`: up to there the same command has taken news of this stream already.
fn share(
    stream: &Stream<'_>,
    from: From,
    given: Option<Id>,
    (group, consumer): (&Bytes, &Bytes),
    most: u64,
    mut found: Gathered<'_>,
) -> Result<Share, Fault> {
    let none = Share { from, ids: Vec::new(), entries: Vec::new() };
    let Some(group) = stream.group(group)? else { return Ok(none) };
    let is_fitting = stream.ground.level() >= FITTING_LEVEL;
    let behind = if let From::Own(behind) = from { behind } else { given.unwrap_or(group.last) };
    if behind == Id::MAX && is_fitting {
        return Ok(none);
    }
    // One for each that is found; `None` if it was deleted meanwhile.
    let mut ids = Vec::new();
    match from {
        From::News if stream.ends_by(behind) => return Ok(none),
        From::News => {
            stream.read(Span::behind(behind, most), &mut found, |id| ids.push(Some(id)))?
        }
        From::Own(_) => {
            let Some(consumer) = stream.consumer(group, consumer)? else { return Ok(none) };
            let from = behind.saturating_add(1);
            stream.each_pending(group, Some(consumer.number), from, &mut |id, _| {
                let entry = stream.entry(id)?;
                ids.push(entry.is_some().then_some(id));
                let gone = || Reply::Array(vec![shown(id), Reply::NilArray]);
                let goes_on = found.push(entry.unwrap_or_else(gone));
                Ok(goes_on && found.len() < most)
            })?;
        }
    }
    if is_fitting {
        found.keep_what_fits();
    }
    let entries = found.finish()?;
    Ok(Share { from, ids: ids.into_iter().take(entries.len()).flatten().collect(), entries })
}

/// Writes down that a member of a group has got its share.
fn deliver(
    stream: &mut Stream<'_>,
    share: &Share,
    (group_name, name): (&Bytes, &Bytes),
    settled: bool,
) -> Result<(), Fault> {
    let Some(mut group) = stream.group(group_name)? else { return Ok(()) };
    // Most calls find nothing, and the course begins with an entry that may be large.
    if share.ids.is_empty() && stream.ground.level() >= FITTING_LEVEL {
        return stream.see_consumer(group, name).map(drop);
    }
    let (time, course) = (stream.ground.time().0, Course::for_advance(stream, group)?);
    let consumer = stream.see_consumer(group, name)?;
    for id in &share.ids {
        let before = match (share.from, settled) {
            (From::News, true) => {
                course.advance(&mut group, *id);
                continue;
            }
            _ => stream.pending(group, *id)?,
        };
        let mut pending = Pending { consumer: consumer.number, time, deliveries: 1 };
        match share.from {
            From::News => course.advance(&mut group, *id),
            From::Own(_) => pending.deliveries += before.map_or(0, |before| before.deliveries),
        }
        stream.set_pending(group, *id, before, pending)?;
    }
    if matches!(share.from, From::News) && !share.ids.is_empty() {
        stream.set_group(group_name, group)?;
        if !settled {
            stream.set_consumer(group, name, Consumer { active: Some(time), ..consumer })?;
        }
    }
    Ok(())
}
