//! Ranges of sorted sets: by place, by score, by name.

use super::arguments::{count, integer, is, places, syntax};
use super::remnant::keep_only;
use super::scores::{SCORE_BYTES, Scored, Scores, order, scored, shown};
use super::walk::COUNTED_LEVEL;
use crate::kv::answer::{Answer, Fault};
use crate::kv::events::Class;
use crate::kv::flow::Shape;
use crate::kv::keys::{Collection, Gathered, Keys, Kind, Value};
use crate::kv::number;
use crate::kv::reply::{Reply, ReplyError};
use bytes::Bytes;

/// From this feature level on names are also found among members of different scores.
const ANY_SCORES_LEVEL: u32 = 8;
/// From this one on a score is read as Redis' `zslParseRange` does, with `strtod`: blanks before it are passed
/// over, and none at all is 0. Clients send that for a variable without a value.
const LENIENT_LEVEL: u32 = 23;
/// About so many bytes of members are removed at a time.
const REMOVED_BYTES: u64 = 256 * 1024;

/// What a range goes by.
#[derive(Clone, Copy, Debug, PartialEq)]
enum By {
    Place,
    Score,
    Name,
}

/// An end of a range of scores or names.
#[derive(Clone, Debug)]
enum Bound {
    /// Where members of this score, and higher ones, begin; or behind those of it.
    Score {
        at: f64,
        behind: bool,
    },
    /// The same for a name.
    Name {
        at: Bytes,
        behind: bool,
    },
    Start,
    End,
}

impl Bound {
    /// `is_end`: what it names is left out by `(`, and else included, so the range ends behind it.
    fn parse(level: u32, word: &Bytes, by: By, is_end: bool) -> Result<Self, Fault> {
        if by == By::Name {
            return match word.split_first() {
                Some((b'[', _)) => Ok(Self::Name { at: word.slice(1..), behind: is_end }),
                Some((b'(', _)) => Ok(Self::Name { at: word.slice(1..), behind: !is_end }),
                Some((b'-', [])) => Ok(Self::Start),
                Some((b'+', [])) => Ok(Self::End),
                _ => Err(ReplyError::err("min or max not valid string range item").into()),
            };
        }
        let (text, left_out) = match word.split_first() {
            Some((b'(', rest)) => (rest, true),
            _ => (word.as_ref(), false),
        };
        let at = match text {
            _ if level < LENIENT_LEVEL => number::float(text),
            [] => Some(0.0),
            _ => number::float(text.trim_ascii_start()),
        };
        let at = at.ok_or_else(|| ReplyError::err("min or max is not a float"))?;
        Ok(Self::Score { at, behind: left_out != is_end })
    }

    /// How many members are before it.
    fn rank(&self, scores: &Scores<'_>) -> Result<u64, Fault> {
        let members = scores.held.reader(scores.ground);
        let key = match self {
            Self::Start => return Ok(0),
            Self::End => return Ok(members.len()),
            Self::Score { at, behind } => (order(*at) + u64::from(*behind)).to_be_bytes().to_vec(),
            Self::Name { at, behind } => {
                let mut key = key_at(scores, 0)?;
                key.truncate(SCORE_BYTES);
                if scores.ground.level() >= ANY_SCORES_LEVEL
                    && !key_at(scores, members.len().saturating_sub(1))?.starts_with(&key)
                {
                    return bisect(scores, |name| name < &at[..] || *behind && name == &at[..]);
                }
                key.extend_from_slice(at);
                key.extend(behind.then_some(0));
                key
            }
        };
        Ok(members.rank(&key)?.0)
    }
}

/// Score and name of the member at a place.
fn key_at(scores: &Scores<'_>, place: u64) -> Result<Vec<u8>, Fault> {
    let mut key = Vec::new();
    scores.held.reader(scores.ground).walk(place, false, &mut |member| {
        key.extend_from_slice(member.key);
        false
    })?;
    Ok(key)
}

/// How many names come before. Where they are not in the order of their scores, Redis promises nothing either.
fn bisect(scores: &Scores<'_>, is_before: impl Fn(&[u8]) -> bool) -> Result<u64, Fault> {
    let (mut low, mut high) = (0, scores.held.len());
    while low < high {
        let middle = u64::midpoint(low, high);
        if is_before(key_at(scores, middle)?.get(SCORE_BYTES..).unwrap_or_default()) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    Ok(low)
}

/// What a range command asks for.
struct Range {
    ends: Ends,
    back: bool,
    skip: i64,
    /// Negative: all.
    most: i64,
    with_scores: bool,
}

enum Ends {
    Places(i64, i64),
    Bounds(Bound, Bound),
}

impl Range {
    /// Of the two words for its ends, and its options. `by` and `back`: as the command's name says.
    fn parse(
        level: u32,
        ends: [&Bytes; 2],
        options: &[Bytes],
        by: Option<By>,
        back: bool,
    ) -> Result<Self, Fault> {
        let is_general = by.is_none();
        let (mut by, mut back) = (by.unwrap_or(By::Place), back);
        let (mut limit, mut with_scores) = (None, false);
        let mut words = options.iter();
        while let Some(word) = words.next() {
            if is(word, "WITHSCORES") {
                with_scores = true;
            } else if is(word, "LIMIT") {
                let (Some(skip), Some(most)) = (words.next(), words.next()) else {
                    return syntax();
                };
                limit = Some((integer(skip)?, integer(most)?));
            } else if is_general && is(word, "REV") {
                back = true;
            } else if is_general && is(word, "BYSCORE") {
                by = By::Score;
            } else if is_general && is(word, "BYLEX") {
                by = By::Name;
            } else {
                return syntax();
            }
        }
        let refusal = if limit.is_some() && by == By::Place {
            "syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX"
        } else if with_scores && by == By::Name {
            "syntax error, WITHSCORES not supported in combination with BYLEX"
        } else {
            ""
        };
        if !refusal.is_empty() {
            return Err(ReplyError::err(refusal).into());
        }
        let [first, last] = ends;
        let ends = match by {
            By::Place => Ends::Places(integer(first)?, integer(last)?),
            _ => {
                let (least, most) = if back { (last, first) } else { (first, last) };
                let bound = |word, is_end| Bound::parse(level, word, by, is_end);
                Ends::Bounds(bound(least, false)?, bound(most, true)?)
            }
        };
        let (skip, most) = limit.unwrap_or((0, -1));
        Ok(Self { ends, back, skip, most, with_scores })
    }

    /// The place to begin with, going the way of the range, and how many members follow.
    fn places(&self, scores: &Scores<'_>) -> Result<(u64, u64), Fault> {
        let length = scores.held.len();
        let (from, number) = match &self.ends {
            Ends::Places(start, end) => {
                let (from, number) = places(*start, *end, length);
                return Ok(match self.back {
                    true if number > 0 => (length - 1 - from, number),
                    _ => (from, number),
                });
            }
            Ends::Bounds(least, most) => {
                let (from, end) = (least.rank(scores)?, most.rank(scores)?);
                (from, end.saturating_sub(from))
            }
        };
        let Ok(skip) = u64::try_from(self.skip) else { return Ok((0, 0)) };
        let left = number.saturating_sub(skip);
        let left = u64::try_from(self.most).map_or(left, |most| left.min(most));
        if left == 0 {
            return Ok((0, 0));
        }
        Ok((if self.back { from + number - 1 - skip } else { from + skip }, left))
    }

    fn read(&self, scores: &Scores<'_>, each: &mut dyn FnMut(Scored) -> bool) -> Result<(), Fault> {
        let (from, mut left) = self.places(scores)?;
        if left > 0 {
            scores.held.reader(scores.ground).walk(from, self.back, &mut |element| {
                left -= 1;
                each(scored(&element)) && left > 0
            })?;
        }
        Ok(())
    }
}

fn show(keys: &mut dyn Keys, words: &[Bytes], by: Option<By>, back: bool) -> Answer {
    let range = Range::parse(keys.level(), [&words[2], &words[3]], &words[4..], by, back)?;
    let (entry, ground) = keys.open(&words[1])?;
    let mut found = Gathered::new(ground);
    let (shape, width) = if range.with_scores { (Shape::Pairs, 2) } else { (Shape::Array, 1) };
    if let Some(scores) = Scores::find(entry, ground)? {
        if found.only_counts() {
            return found.of_length(range.places(&scores)?.1 * width, shape);
        }
        range.read(&scores, &mut |one| {
            let (member, score) = shown(one);
            found.push(member) && (!range.with_scores || found.push(score))
        })?;
    }
    found.reply(shape)
}

pub(super) fn zrange(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    show(keys, words, None, false)
}

pub(super) fn zrevrange(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    show(keys, words, Some(By::Place), true)
}

pub(super) fn zrangebyscore(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    show(keys, words, Some(By::Score), false)
}

pub(super) fn zrevrangebyscore(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    show(keys, words, Some(By::Score), true)
}

pub(super) fn zrangebylex(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    show(keys, words, Some(By::Name), false)
}

pub(super) fn zrevrangebylex(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    show(keys, words, Some(By::Name), true)
}

pub(super) fn zrangestore(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let range = Range::parse(keys.level(), [&words[3], &words[4]], &words[5..], None, false)?;
    if range.with_scores {
        return syntax();
    }
    let (entry, ground) = keys.open(&words[2])?;
    let most = if ground.level() >= COUNTED_LEVEL { ground.room() } else { usize::MAX };
    let (mut found, mut bytes) = (Vec::new(), 0);
    if let Some(scores) = Scores::find(entry, ground)? {
        range.read(&scores, &mut |one| {
            bytes += SCORE_BYTES + one.0.len();
            found.push(one);
            bytes <= most
        })?;
    }
    if bytes > most {
        return Err(ReplyError::reply_too_large().into());
    }
    store(keys, &words[1], found, "zrangestore")
}

/// Makes a sorted set of these members, each of which comes once.
pub(super) fn store(
    keys: &mut dyn Keys,
    key: &Bytes,
    members: Vec<Scored>,
    event: &'static str,
) -> Answer {
    let (entry, ground) = keys.open(key)?;
    let mut held = Collection::new(Kind::SortedSet);
    let mut scores = Scores { held: &mut held, ground };
    for (member, score) in &members {
        scores.set(member, None, *score)?;
    }
    let value = (!members.is_empty()).then(|| Value::Collection(Box::new(held)));
    entry.store(value, ground, (Class::SortedSet, event));
    Ok(count(members.len() as u64))
}

/// The range between the third and the fourth word.
fn between(level: u32, words: &[Bytes], by: By) -> Result<Range, Fault> {
    Range::parse(level, [&words[2], &words[3]], &[], Some(by), false)
}

fn number_of(keys: &mut dyn Keys, words: &[Bytes], by: By) -> Answer {
    let range = between(keys.level(), words, by)?;
    let (entry, ground) = keys.open(&words[1])?;
    let Some(scores) = Scores::find(entry, ground)? else { return Ok(Reply::Integer(0)) };
    Ok(count(range.places(&scores)?.1))
}

pub(super) fn zcount(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    number_of(keys, words, By::Score)
}

pub(super) fn zlexcount(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    number_of(keys, words, By::Name)
}

fn remove(keys: &mut dyn Keys, words: &[Bytes], by: By, event: &'static str) -> Answer {
    let range = between(keys.level(), words, by)?;
    let (entry, ground) = keys.open(&words[1])?;
    let Some(mut scores) = Scores::find(entry, ground)? else { return Ok(Reply::Integer(0)) };
    let (from, all) = range.places(&scores)?;
    let kept = [(0, from), (from + all, scores.held.len().saturating_sub(from + all))];
    if ground.level() < COUNTED_LEVEL && all > 0 {
        scores.take(from, all)?;
    } else if all == scores.held.len() {
        entry.replace(None);
    } else if all > 0 && !keep_only(entry, ground, Kind::SortedSet, &kept)? {
        let mut scores = Scores::make(entry, ground)?;
        let most = (REMOVED_BYTES * scores.held.len() / scores.held.bytes().max(1)).max(1);
        for done in (0..all).step_by(most as usize) {
            scores.take(from, most.min(all - done))?;
        }
    }
    ground.notify_of(all, Class::SortedSet, event);
    Ok(count(all))
}

pub(super) fn zremrangebyrank(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    remove(keys, words, By::Place, "zremrangebyrank")
}

pub(super) fn zremrangebyscore(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    remove(keys, words, By::Score, "zremrangebyscore")
}

pub(super) fn zremrangebylex(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    remove(keys, words, By::Name, "zremrangebylex")
}
