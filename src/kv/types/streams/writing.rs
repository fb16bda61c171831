//! What is done with the entries themselves: XADD, XDEL, XLEN, XRANGE, XSETID, XTRIM.

use super::super::arguments::{arity, count, integer, is, look, natural, syntax};
use super::super::remnant::keep_only;
use super::held::{Span, Stream, Trim, Until};
use super::id::{Wanted, end, parse, parse_all, shown, start};
use crate::kv::answer::{Answer, Fault};
use crate::kv::events::Class;
use crate::kv::keys::{Entry, Ground, Keys, Kind};
use crate::kv::reply::{Reply, ReplyError};
use bytes::Bytes;

/// A trim that may leave some entries takes out so many at most, if the client does not say.
const TRIM_MAX: u64 = 10_000;

fn refused<T>(text: &str) -> Result<T, Fault> {
    Err(ReplyError::err(text).into())
}

/// The options of XADD and XTRIM.
#[derive(Default)]
struct Options {
    trim: Option<Trim>,
    only_if_there: bool,
}

impl Options {
    /// Reads them up to a word that is none; what follows.
    fn parse(words: &[Bytes], adds: bool) -> Result<(Self, &[Bytes]), Fault> {
        let (mut until, mut about, mut limit) = (None, false, None);
        let (mut options, mut rest) = (Self::default(), words);
        while let [word, more @ ..] = rest {
            let is_length = is(word, "MAXLEN");
            if !more.is_empty() && (is_length || is(word, "MINID")) {
                if until.is_some() {
                    return refused(
                        "syntax error, MAXLEN and MINID options at the same time are not compatible",
                    );
                }
                let (sign, more) = match more {
                    [sign, more @ ..] if !more.is_empty() && matches!(&sign[..], b"~" | b"=") => {
                        (&sign[..], more)
                    }
                    more => (&b"="[..], more),
                };
                about = sign == b"~";
                until = Some(if is_length {
                    let most = integer(&more[0])?;
                    let refusal = || ReplyError::err("The MAXLEN argument must be >= 0.");
                    Until::Length(u64::try_from(most).map_err(|_| refusal())?)
                } else {
                    Until::Id(parse(&more[0], 0)?)
                });
                rest = &more[1..];
            } else if !more.is_empty() && is(word, "LIMIT") {
                let most = integer(&more[0])?;
                let refusal = || ReplyError::err("The LIMIT argument must be >= 0.");
                limit = Some(u64::try_from(most).map_err(|_| refusal())?);
                rest = &more[1..];
            } else if adds && is(word, "NOMKSTREAM") {
                options.only_if_there = true;
                rest = more;
            } else if adds {
                break;
            } else {
                return syntax();
            }
        }
        let Some(until) = until else {
            if limit.is_some_and(|limit| limit > 0) {
                return refused(
                    "syntax error, LIMIT cannot be used without specifying a trimming strategy",
                );
            }
            if !adds {
                return refused("syntax error, XTRIM must be called with a trimming strategy");
            }
            return Ok((options, rest));
        };
        if limit.is_some() && !about {
            return refused("syntax error, LIMIT cannot be used without the special ~ option");
        }
        let most = match limit {
            Some(0) => u64::MAX,
            limit => limit.unwrap_or(TRIM_MAX),
        };
        options.trim = Some(Trim { until, about: about.then_some(most) });
        Ok((options, rest))
    }
}

pub(super) fn xadd(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (options, rest) = Options::parse(&words[2..], true)?;
    let [id, fields @ ..] = rest else { return arity(words) };
    let wanted = Wanted::parse(id)?;
    if fields.is_empty() || fields.len() % 2 == 1 {
        return arity(words);
    }
    if wanted == Wanted::Given(0) {
        return refused("The ID specified in XADD must be greater than 0-0");
    }
    let (entry, ground) = keys.open(&words[1])?;
    let found = entry.find(Kind::Stream)?;
    if found.is_none() && options.only_if_there {
        return Ok(Reply::Nil);
    }
    let last = found.map_or(0, |held| held.history().last);
    let id = wanted.after(last, ground.time().0)?;
    Stream::make(entry, ground)?.add(id, fields.iter())?;
    ground.notify(Class::Stream, "xadd");
    if let Some(trim) = options.trim {
        take_oldest(entry, ground, trim)?;
    }
    Ok(shown(id))
}

/// How many entries it has taken out.
fn take_oldest(entry: &mut Entry, ground: &dyn Ground, trim: Trim) -> Result<u64, Fault> {
    let Some(stream) = Stream::find(entry, ground)? else { return Ok(0) };
    let gone = stream.surplus(trim)?;
    let kept = [(gone, stream.held.len() - gone)];
    if gone > 0 && !keep_only(entry, ground, Kind::Stream, &kept)? {
        entry.make(Kind::Stream)?.writer(ground).erase(0, gone)?;
    }
    ground.notify_of(gone, Class::Stream, "xtrim");
    Ok(gone)
}

pub(super) fn xtrim(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (Options { trim: Some(trim), .. }, _) = Options::parse(&words[2..], false)? else {
        return syntax();
    };
    let (entry, ground) = keys.open(&words[1])?;
    take_oldest(entry, ground, trim).map(count)
}

pub(super) fn xdel(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let ids = parse_all(&words[2..]);
    let (entry, ground) = keys.open(&words[1])?;
    let Some(mut stream) = Stream::find(entry, ground)? else { return Ok(Reply::Integer(0)) };
    let mut deleted = 0;
    for id in ids? {
        deleted += u64::from(stream.delete(id)?);
    }
    ground.notify_of(deleted, Class::Stream, "xdel");
    Ok(count(deleted))
}

pub(super) fn xlen(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    look(keys, &words[1], Kind::Stream, Reply::Integer(0), |held, _| Ok(count(held.len())))
}

fn range(keys: &mut dyn Keys, words: &[Bytes], back: bool) -> Answer {
    let (from, to) = if back { (&words[3], &words[2]) } else { (&words[2], &words[3]) };
    let (from, to) = (start(from)?, end(to)?);
    let (options, odd) = words[4..].as_chunks::<2>();
    let mut most = u64::MAX;
    for [option, number] in options {
        if !is(option, "COUNT") {
            return syntax();
        }
        most = u64::try_from(integer(number)?).unwrap_or(0);
    }
    if !odd.is_empty() {
        return syntax();
    }
    let (entry, ground) = keys.open(&words[1])?;
    match Stream::find(entry, ground)? {
        None => Ok(Reply::Array(Vec::new())),
        Some(_) if most == 0 => Ok(Reply::NilArray),
        Some(stream) => stream.list(Span { from, to, back, most }),
    }
}

pub(super) fn xrange(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    range(keys, words, false)
}

pub(super) fn xrevrange(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    range(keys, words, true)
}

pub(super) fn xsetid(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let last = parse(&words[2], 0)?;
    let (mut added, mut deleted) = (None, 0);
    let (options, odd) = words[3..].as_chunks::<2>();
    for [option, value] in options {
        if is(option, "ENTRIESADDED") {
            let _ = integer(value)?;
            added = Some(natural(value, "entries_added must be positive")?);
        } else if is(option, "MAXDELETEDID") {
            deleted = parse(value, 0)?;
            if last < deleted {
                return refused(
                    "The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
                );
            }
        } else {
            return syntax();
        }
    }
    if !odd.is_empty() {
        return syntax();
    }
    let (entry, ground) = keys.open(&words[1])?;
    let Some(stream) = Stream::find(entry, ground)? else { return refused("no such key") };
    let mut history = stream.held.history();
    if last < history.deleted {
        return refused("The ID specified in XSETID is smaller than current max_deleted_entry_id");
    }
    if let Some(top) = stream.edge(true)? {
        if last < top {
            return refused(
                "The ID specified in XSETID is smaller than the target stream top item",
            );
        }
        if added.is_some_and(|added| added < stream.held.len()) {
            return refused(
                "The entries_added specified in XSETID is smaller than the target stream length",
            );
        }
    }
    history.last = last;
    history.added = added.unwrap_or(history.added);
    history.deleted = if deleted > 0 { deleted } else { history.deleted };
    stream.held.set_history(history);
    ground.notify(Class::Stream, "xsetid");
    Ok(Reply::Ok)
}
