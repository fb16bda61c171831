//! What was delivered and not acknowledged: XACK, XPENDING, XCLAIM, XAUTOCLAIM.

use super::super::arguments::{count, integer, is, natural, syntax};
use super::groups::{Consumer, Group, Pending};
use super::held::Stream;
use super::id::{Id, end, parse, parse_all, shown, start};
use super::owners::{Names, owners};
use crate::kv::answer::{Answer, Fault};
use crate::kv::flow::Shape;
use crate::kv::keys::{Entry, FITTING_LEVEL, Gathered, Ground, Keys};
use crate::kv::number;
use crate::kv::reply::{Reply, ReplyError};
use bytes::Bytes;

/// XAUTOCLAIM takes so many if the client does not say, and looks at so many for each.
const CLAIMED: u64 = 100;
const LOOKS_EACH: u64 = 10;
/// From this feature level on XPENDING looks for names only if it has found an entry, and was not told whose.
const FEW_NAMES_LEVEL: u32 = 16;
/// From this one on XAUTOCLAIM does not read the entries that it leaves to others, unless they may have been deleted.
/// And XCLAIM takes as many as fit its reply.
const FEW_ENTRIES_LEVEL: u32 = 23;

fn no_group(key: &[u8], group: &[u8]) -> Fault {
    let [key, group] = [crate::database::split(key).1, group].map(String::from_utf8_lossy);
    let text = format!("No such key '{key}' or consumer group '{group}'");
    ReplyError::new("NOGROUP", text).into()
}

/// The stream and the group that a command names first.
fn member<'a>(
    entry: &'a mut Entry,
    ground: &'a dyn Ground,
    words: &[Bytes],
) -> Result<(Stream<'a>, Group), Fault> {
    let none = || no_group(&words[1], &words[2]);
    let stream = Stream::find(entry, ground)?.ok_or_else(none)?;
    let group = stream.group(&words[2])?.ok_or_else(none)?;
    Ok((stream, group))
}

pub(super) fn xack(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let ids = parse_all(&words[3..]);
    let (entry, ground) = keys.open(&words[1])?;
    let Some(mut stream) = Stream::find(entry, ground)? else { return Ok(Reply::Integer(0)) };
    let Some(group) = stream.group(&words[2])? else { return Ok(Reply::Integer(0)) };
    let mut settled = 0;
    for id in ids? {
        settled += u64::from(stream.settle(group, id)?);
    }
    Ok(count(settled))
}

pub(super) fn xpending(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (idle, span) = match &words[3..] {
        [] => (0, None),
        [word, idle, from, to, most, rest @ ..] if is(word, "IDLE") && rest.len() < 2 => {
            (integer(idle)?, Some((from, to, most, rest.first())))
        }
        [from, to, most, rest @ ..] if rest.len() < 2 && !is(from, "IDLE") => {
            (0, Some((from, to, most, rest.first())))
        }
        _ => return syntax(),
    };
    let Some((from, to, most, name)) = span else {
        let (entry, ground) = keys.open(&words[1])?;
        let (stream, group) = member(entry, ground, words)?;
        return summary(&stream, group);
    };
    let most = u64::try_from(integer(most)?).unwrap_or(0);
    let (from, to) = (start(from)?, end(to)?);
    let (entry, ground) = keys.open(&words[1])?;
    let (stream, group) = member(entry, ground, words)?;
    let of = match name {
        Some(name) => match stream.consumer(group, name)? {
            Some(consumer) => Some(consumer.number),
            None => return Ok(Reply::Array(Vec::new())),
        },
        None => None,
    };
    let mut names = match of.zip(name) {
        _ if ground.level() < FEW_NAMES_LEVEL => Names::all(&stream, group)?,
        named => Names(named.map(|(number, name)| (number, name.clone())).into_iter().collect()),
    };
    let (now, mut found) = (ground.time().0, Gathered::new(ground));
    if most > 0 {
        stream.each_pending(group, of, from, &mut |id, pending| {
            if id > to {
                return Ok(false);
            }
            let waits = now.saturating_sub(pending.time);
            if waits.cast_signed() < idle {
                return Ok(true);
            }
            let name = names.of(&stream, group, pending.consumer)?;
            let one = vec![shown(id), Reply::Bulk(name), count(waits), count(pending.deliveries)];
            Ok(found.push(Reply::Array(one)) && found.len() < most)
        })?;
    }
    found.reply(Shape::Array)
}

fn summary(stream: &Stream<'_>, group: Group) -> Answer {
    let mut first = None;
    stream.each_pending(group, None, 0, &mut |id, _| {
        first = Some(id);
        Ok(false)
    })?;
    let Some((first, last)) = first.zip(stream.last_pending(group)?) else {
        return Ok(Reply::Array(vec![Reply::Integer(0), Reply::Nil, Reply::Nil, Reply::NilArray]));
    };
    let show = |(name, has): (Bytes, u64)| {
        Reply::Array(vec![Reply::Bulk(name), Reply::text(has.to_string())])
    };
    let consumers = owners(stream, group)?.into_iter().map(show).collect();
    let all = count(stream.count_pending(group, None)?);
    Ok(Reply::Array(vec![all, shown(first), shown(last), Reply::Array(consumers)]))
}

/// How entries change hands.
struct Claim {
    group: Group,
    name: Bytes,
    consumer: Consumer,
    /// The time of their delivery is said to be this one.
    time: u64,
    /// They count as delivered so often; `None`: once more.
    deliveries: Option<u64>,
    only_ids: bool,
}

impl Claim {
    fn take(&self, stream: &mut Stream<'_>, id: Id, before: Option<Pending>) -> Result<(), Fault> {
        let counted = before.map_or(1, |before| before.deliveries);
        let once_more = counted + u64::from(!self.only_ids);
        let deliveries = self.deliveries.unwrap_or(once_more);
        let pending = Pending { consumer: self.consumer.number, time: self.time, deliveries };
        stream.set_pending(self.group, id, before, pending)
    }

    fn show(&self, stream: &Stream<'_>, id: Id) -> Result<Reply, Fault> {
        if self.only_ids {
            return Ok(shown(id));
        }
        Ok(stream.entry(id)?.unwrap_or(Reply::Nil))
    }

    /// The consumer has got something, or nothing.
    fn end(&self, stream: &mut Stream<'_>, has_some: bool) -> Result<(), Fault> {
        if !has_some {
            return Ok(());
        }
        let active = Some(stream.ground.time().0);
        stream.set_consumer(self.group, &self.name, Consumer { active, ..self.consumer })
    }
}

fn number_of(word: &[u8], what: &str, command: &str) -> Result<i64, Fault> {
    let refusal = || ReplyError::err(format!("Invalid {what} argument for {command}"));
    Ok(number::integer(word).ok_or_else(refusal)?)
}

/// How many of these ids can be gone through, until the reply has no room for another entry that is claimed.
fn fitting(
    stream: &Stream<'_>,
    ids: &[Id],
    is_claimed: impl Fn(Id) -> Result<bool, Fault>,
) -> Result<usize, Fault> {
    let takes_fewer = stream.ground.level() >= FEW_ENTRIES_LEVEL;
    let (mut found, mut places) = (Gathered::kept(stream.ground), Vec::new());
    for (place, id) in ids.iter().enumerate() {
        if (!takes_fewer || is_claimed(*id)?)
            && let Some(entry) = stream.entry(*id)?
        {
            places.push(place);
            if !found.push(entry) {
                break;
            }
        }
    }
    if takes_fewer {
        found.keep_what_fits();
    }
    Ok(places.get(found.finish()?.len()).copied().unwrap_or(ids.len()))
}

pub(super) fn xclaim(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    const NAME: &str = "XCLAIM";
    let (entry, ground) = keys.open(&words[1])?;
    let (mut stream, mut group) = member(entry, ground, words)?;
    let now = ground.time().0;
    let idle = number_of(&words[4], "min-idle-time", NAME)?.max(0);
    let mut ids: Vec<Id> = words[5..].iter().map_while(|word| parse(word, 0).ok()).collect();
    let mut rest = &words[5 + ids.len()..];
    let (mut time, mut deliveries, mut force, mut only_ids, mut last) =
        (None, None, false, false, 0);
    while let [option, more @ ..] = rest {
        rest = match more {
            more if is(option, "FORCE") => {
                force = true;
                more
            }
            more if is(option, "JUSTID") => {
                only_ids = true;
                more
            }
            [idle, more @ ..] if is(option, "IDLE") => {
                let idle = number_of(idle, "IDLE option", NAME)?;
                time = Some(now.cast_signed().saturating_sub(idle));
                more
            }
            [at, more @ ..] if is(option, "TIME") => {
                time = Some(number_of(at, "TIME option", NAME)?);
                more
            }
            [times, more @ ..] if is(option, "RETRYCOUNT") => {
                deliveries = u64::try_from(number_of(times, "RETRYCOUNT option", NAME)?).ok();
                more
            }
            [id, more @ ..] if is(option, "LASTID") => {
                last = parse(id, 0)?;
                more
            }
            _ => {
                let option = String::from_utf8_lossy(option);
                let text = format!("Unrecognized XCLAIM option '{option}'");
                return Err(ReplyError::err(text).into());
            }
        };
    }
    // Clocks differ: what lies in the future was just now.
    let time = time.and_then(|time| u64::try_from(time).ok()).filter(|time| *time <= now);
    let is_left = |before: Pending| now.saturating_sub(before.time).cast_signed() >= idle;
    let is_claimed = |before: Option<Pending>| before.map_or(force, is_left);
    if !only_ids {
        ids.truncate(fitting(&stream, &ids, |id| Ok(is_claimed(stream.pending(group, id)?)))?);
    }
    if last > group.last {
        group.last = last;
        stream.set_group(&words[2], group)?;
    }
    let consumer = stream.see_consumer(group, &words[3])?;
    let (name, time) = (words[3].clone(), time.unwrap_or(now));
    let claim = Claim { group, name, consumer, time, deliveries, only_ids };
    let mut claimed = Vec::new();
    for id in ids {
        let before = stream.pending(group, id)?;
        if !stream.has(id)? {
            stream.settle(group, id)?;
            continue;
        }
        if is_claimed(before) {
            claim.take(&mut stream, id, before)?;
            claimed.push(claim.show(&stream, id)?);
        }
    }
    claim.end(&mut stream, !claimed.is_empty())?;
    Ok(Reply::Array(claimed))
}

pub(super) fn xautoclaim(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let idle = number_of(&words[4], "min-idle-time", "XAUTOCLAIM")?.max(0);
    let from = start(&words[5])?;
    let (mut most, mut only_ids) = (CLAIMED, false);
    let mut rest = &words[6..];
    while let [option, more @ ..] = rest {
        rest = match more {
            [number, more @ ..] if is(option, "COUNT") => {
                let refusal = "COUNT must be > 0";
                let wanted = natural(number, refusal)?;
                let is_possible = (1..=i64::MAX as u64 / 16).contains(&wanted);
                most = is_possible.then_some(wanted).ok_or_else(|| ReplyError::err(refusal))?;
                more
            }
            more if is(option, "JUSTID") => {
                only_ids = true;
                more
            }
            _ => return syntax(),
        };
    }
    let (entry, ground) = keys.open(&words[1])?;
    let (mut stream, group) = member(entry, ground, words)?;
    let now = ground.time().0;
    // What is looked at is chosen before anything changes.
    let (mut chosen, mut next, mut looks) = (Vec::new(), 0, most.saturating_mul(LOOKS_EACH));
    let mut found = Gathered::kept(ground);
    let (history, mut first) = (stream.held.history(), None);
    stream.each_pending(group, None, from, &mut |id, pending| {
        if looks == 0 || chosen.len() as u64 >= most {
            next = id;
            return Ok(false);
        }
        looks -= 1;
        let is_left = now.saturating_sub(pending.time).cast_signed() >= idle;
        // XSETID may hide a deleted one: that is then found once it is left.
        if !is_left && id > history.deleted && ground.level() >= FEW_ENTRIES_LEVEL {
            if first.is_none() {
                first = stream.edge(false)?;
            }
            if first.is_some_and(|first| id >= first) {
                return Ok(true);
            }
        }
        let entry = if only_ids { stream.has(id)?.then(|| shown(id)) } else { stream.entry(id)? };
        match entry {
            Some(entry) if is_left => {
                chosen.push((id, Some(pending)));
                return Ok(found.push(entry));
            }
            Some(_) => {}
            None => chosen.push((id, None)),
        }
        Ok(true)
    })?;
    if ground.level() >= FITTING_LEVEL {
        found.keep_what_fits();
    }
    let claimed = found.finish()?;
    let mut to_claim = (0..chosen.len()).filter(|at| chosen[*at].1.is_some());
    if let Some(left_out) = to_claim.nth(claimed.len()) {
        next = chosen[left_out].0;
        chosen.truncate(left_out);
    }
    let consumer = stream.see_consumer(group, &words[3])?;
    let claim =
        Claim { group, name: words[3].clone(), consumer, time: now, deliveries: None, only_ids };
    let mut deleted = Vec::new();
    for (id, pending) in chosen {
        if pending.is_some() {
            claim.take(&mut stream, id, pending)?;
        } else {
            stream.settle(group, id)?;
            deleted.push(shown(id));
        }
    }
    claim.end(&mut stream, !claimed.is_empty())?;
    Ok(Reply::Array(vec![shown(next), Reply::Array(claimed), Reply::Array(deleted)]))
}
