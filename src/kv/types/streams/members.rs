//! XGROUP: groups and their consumers.

use super::super::arguments::{arity, count, integer, is, natural, syntax};
use super::groups::Group;
use super::held::Stream;
use super::id::{parse, parse_any};
use crate::kv::answer::{Answer, Fault};
use crate::kv::events::Class;
use crate::kv::keys::{Entry, Ground, Keys, Kind};
use crate::kv::reply::{Reply, ReplyError};
use bytes::Bytes;

fn stream_of<'a>(entry: &'a mut Entry, ground: &'a dyn Ground) -> Result<Stream<'a>, Fault> {
    let text = "The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use \
                the MKSTREAM option to create an empty stream automatically.";
    Ok(Stream::find(entry, ground)?.ok_or_else(|| ReplyError::err(text))?)
}

/// The group that a command names, which must be there.
pub(super) fn group_of(stream: &Stream<'_>, key: &[u8], name: &[u8]) -> Result<Group, Fault> {
    let none = || {
        let [key, name] = [crate::database::split(key).1, name].map(String::from_utf8_lossy);
        let text = format!("No such consumer group '{name}' for key name '{key}'");
        ReplyError::new("NOGROUP", text)
    };
    Ok(stream.group(name)?.ok_or_else(none)?)
}

/// What stands behind a group's id: whether the stream is made, and how many entries were read.
fn options(words: &[Bytes], creates: bool) -> Result<(bool, Option<u64>), Fault> {
    let (mut makes, mut read) = (false, None);
    let mut rest = words;
    while let [option, more @ ..] = rest {
        rest = match more {
            more if creates && is(option, "MKSTREAM") => {
                makes = true;
                more
            }
            [number, more @ ..] if is(option, "ENTRIESREAD") => {
                let refusal = "value for ENTRIESREAD must be positive or -1";
                read = match integer(number)? {
                    -1 => None,
                    _ => Some(natural(number, refusal)?),
                };
                more
            }
            _ => return syntax(),
        };
    }
    Ok((makes, read))
}

pub(super) fn create(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let [_, _, key, name, id, rest @ ..] = words else { return arity(words) };
    let (makes, read) = options(rest, true)?;
    // As in Redis, a wrong id is told last.
    let wanted = (id != "$").then(|| parse(id, 0));
    let (entry, ground) = keys.open(key)?;
    let is_there = entry.find(Kind::Stream)?.is_some();
    if !is_there && !makes {
        stream_of(entry, ground)?;
    }
    let wanted = wanted.transpose()?;
    let mut stream = Stream::make(entry, ground)?;
    if stream.group(name)?.is_some() {
        return Err(ReplyError::new("BUSYGROUP", "Consumer Group name already exists").into());
    }
    let last = wanted.unwrap_or_else(|| stream.held.history().last);
    stream.add_group(name, last, read)?;
    ground.notify(Class::Stream, "xgroup-create");
    Ok(Reply::Ok)
}

pub(super) fn set_id(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let [_, _, key, name, id, rest @ ..] = words else { return arity(words) };
    let (_, read) = options(rest, false)?;
    let wanted = (id != "$").then(|| parse_any(id, 0));
    let (entry, ground) = keys.open(key)?;
    let mut stream = stream_of(entry, ground)?;
    let group = group_of(&stream, key, name)?;
    let wanted = wanted.transpose()?;
    let last = wanted.unwrap_or_else(|| stream.held.history().last);
    stream.set_group(name, Group { last, read, ..group })?;
    ground.notify(Class::Stream, "xgroup-setid");
    Ok(Reply::Ok)
}

pub(super) fn destroy(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (entry, ground) = keys.open(&words[2])?;
    let mut stream = stream_of(entry, ground)?;
    let found = stream.group(&words[3])?;
    if let Some(group) = found {
        stream.drop_group(&words[3], group)?;
        ground.notify(Class::Stream, "xgroup-destroy");
    }
    Ok(Reply::flag(found.is_some()))
}

pub(super) fn create_consumer(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (entry, ground) = keys.open(&words[2])?;
    let mut stream = stream_of(entry, ground)?;
    let group = group_of(&stream, &words[2], &words[3])?;
    let is_new = stream.consumer(group, &words[4])?.is_none();
    if is_new {
        stream.see_consumer(group, &words[4])?;
    }
    Ok(Reply::flag(is_new))
}

pub(super) fn delete_consumer(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (entry, ground) = keys.open(&words[2])?;
    let mut stream = stream_of(entry, ground)?;
    let group = group_of(&stream, &words[2], &words[3])?;
    Ok(count(stream.drop_consumer(group, &words[4])?))
}
