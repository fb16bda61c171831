//! Sorted sets: members in the order of their scores.

use super::arguments::{
    HASH_BYTES, Scan, check_taken, count, counted, is, natural, patience, positive, syntax,
};
use super::combined::{zdiff, zdiffstore, zinter, zintercard, zinterstore, zunion, zunionstore};
use super::ranges::{
    zcount, zlexcount, zrange, zrangebylex, zrangebyscore, zrangestore, zremrangebylex,
    zremrangebyrank, zremrangebyscore, zrevrange, zrevrangebylex, zrevrangebyscore,
};
use super::samples::Sample;
use super::scores::{Scored, Scores, score_of, scored, shown};
use super::walk::CORNERS_LEVEL;
use crate::kv::answer::{Answer, Fault};
use crate::kv::events::Class;
use crate::kv::keys::{Gathered, Keys, Run};
use crate::kv::number;
use crate::kv::reply::{Reply, ReplyError};
use crate::kv::spec::facts::{KeySpec, Spec, category, flag};
use crate::kv::tree::Element;
use bytes::Bytes;
use flag::{BLOCKING, DENYOOM, FAST, MOVABLE_KEYS, READONLY, WRITE};

const READ: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RO", "access"])];
const LENGTH: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RO"])];
const UPDATE: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RW", "update"])];
const COUNT_UP: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RW", "access", "update"])];
const DELETE: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RW", "delete"])];
const TAKE: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RW", "access", "delete"])];
const SOURCES: &[KeySpec] = &[KeySpec::counted(1, &["RO", "access"])];
const STORE: &[KeySpec] =
    &[KeySpec::new(1, 0, 1, &["OW", "update"]), KeySpec::counted(2, &["RO", "access"])];
const COPY: &[KeySpec] =
    &[KeySpec::new(1, 0, 1, &["OW", "update"]), KeySpec::new(2, 0, 1, &["RO", "access"])];
const CHANGING: &[&str] = &["nondeterministic_output"];
const RANGE: &str = "O(log N+M) for N members and M of the range";
const OF_ALL: &str = "O(N*log N) for N members of all sets";

const TAKE_ANY: &[KeySpec] = &[KeySpec::new(1, -2, 1, &["RW", "access", "delete"])];

const fn sorted(name: &'static str, arity: i8, flags: u32, run: Run) -> Spec {
    Spec::typed(name, arity, flags, run)
        .of("sorted-set", category::SORTED_SET)
        .costs("O(log N) for N members")
}

#[rustfmt::skip]
pub(in crate::kv) const COMMANDS: &[Spec] = &[
    sorted("bzmpop", -5, WRITE | BLOCKING | MOVABLE_KEYS, bzmpop).of_level(4)
        .keys(&[KeySpec::counted(2, &["RW", "access", "delete"])])
        .since("7.0.0", "Takes members from the first sorted set that has some, once one has.")
        .costs("O(K + M log N) for K keys and M members taken of N"),
    sorted("bzpopmax", -3, WRITE | BLOCKING | FAST, bzpopmax).keys(TAKE_ANY).of_level(4)
        .since("5.0.0", "Takes the member with the highest score, once there is one.").costs("O(log N) for N members"),
    sorted("bzpopmin", -3, WRITE | BLOCKING | FAST, bzpopmin).keys(TAKE_ANY).of_level(4)
        .since("5.0.0", "Takes the member with the lowest score, once there is one.").costs("O(log N) for N members"),
    sorted("zadd", -4, WRITE | DENYOOM | FAST, zadd).keys(UPDATE)
        .since("1.2.0", "Adds members, or gives them other scores."),
    sorted("zcard", 2, READONLY | FAST, zcard).keys(LENGTH).since("1.2.0", "Counts the members.").costs("O(1)"),
    sorted("zcount", 4, READONLY | FAST, zcount).keys(READ).since("2.0.0", "Counts members by score."),
    sorted("zdiff", -3, READONLY | MOVABLE_KEYS, zdiff).keys(SOURCES).flows().costs(OF_ALL)
        .since("6.2.0", "What the first set has and no other."),
    sorted("zdiffstore", -4, WRITE | DENYOOM | MOVABLE_KEYS, zdiffstore).keys(STORE).costs(OF_ALL)
        .since("6.2.0", "Stores what the first set has and no other."),
    sorted("zincrby", 4, WRITE | DENYOOM | FAST, zincrby).keys(COUNT_UP).since("1.2.0", "Adds to a score."),
    sorted("zinter", -3, READONLY | MOVABLE_KEYS, zinter).keys(SOURCES).flows().costs(OF_ALL)
        .since("6.2.0", "What all sets have."),
    sorted("zintercard", -3, READONLY | MOVABLE_KEYS, zintercard).keys(SOURCES).flows().costs(OF_ALL)
        .since("7.0.0", "Counts what all sets have."),
    sorted("zinterstore", -4, WRITE | DENYOOM | MOVABLE_KEYS, zinterstore).keys(STORE).costs(OF_ALL)
        .since("2.0.0", "Stores what all sets have."),
    sorted("zlexcount", 4, READONLY | FAST, zlexcount).keys(READ)
        .since("2.8.9", "Counts members by name, where all have one score."),
    sorted("zmpop", -4, WRITE | MOVABLE_KEYS, zmpop).keys(&[KeySpec::counted(1, &["RW", "access", "delete"])])
        .since("7.0.0", "Takes members from the first set that has some."),
    sorted("zmscore", -3, READONLY | FAST, zmscore).keys(READ).since("6.2.0", "Reads several scores."),
    sorted("zpopmax", -2, WRITE | FAST, zpopmax).keys(TAKE)
        .since("5.0.0", "Takes the members with the highest scores."),
    sorted("zpopmin", -2, WRITE | FAST, zpopmin).keys(TAKE)
        .since("5.0.0", "Takes the members with the lowest scores."),
    sorted("zrandmember", -2, READONLY, zrandmember).keys(READ).flows_lately().since("6.2.0", "Some members by chance.")
        .tips(CHANGING),
    sorted("zrange", -4, READONLY, zrange).keys(READ).flows().costs(RANGE)
        .since("1.2.0", "Lists members by place, score or name."),
    sorted("zrangebylex", -4, READONLY, zrangebylex).keys(READ).flows().costs(RANGE)
        .since("2.8.9", "Lists members by name.").replaced("6.2.0", "`ZRANGE` with the `BYLEX` argument"),
    sorted("zrangebyscore", -4, READONLY, zrangebyscore).keys(READ).flows().costs(RANGE)
        .since("1.0.5", "Lists members by score.").replaced("6.2.0", "`ZRANGE` with the `BYSCORE` argument"),
    sorted("zrangestore", -5, WRITE | DENYOOM, zrangestore).keys(COPY).costs(RANGE)
        .since("6.2.0", "Stores a range of members."),
    sorted("zrank", -3, READONLY | FAST, zrank).keys(READ).since("2.0.0", "How many members stand before one."),
    sorted("zrem", -3, WRITE | FAST, zrem).keys(DELETE).since("1.2.0", "Removes members."),
    sorted("zremrangebylex", 4, WRITE, zremrangebylex).keys(DELETE).costs(RANGE)
        .since("2.8.9", "Removes members by name."),
    sorted("zremrangebyrank", 4, WRITE, zremrangebyrank).keys(DELETE).costs(RANGE)
        .since("2.0.0", "Removes members by place."),
    sorted("zremrangebyscore", 4, WRITE, zremrangebyscore).keys(DELETE).costs(RANGE)
        .since("1.2.0", "Removes members by score."),
    sorted("zrevrange", -4, READONLY, zrevrange).keys(READ).flows().costs(RANGE)
        .since("1.2.0", "Lists members by place, from the end.").replaced("6.2.0", "`ZRANGE` with the `REV` argument"),
    sorted("zrevrangebylex", -4, READONLY, zrevrangebylex).keys(READ).flows().costs(RANGE)
        .since("2.8.9", "Lists members by name, from the end.")
        .replaced("6.2.0", "`ZRANGE` with the `REV` and `BYLEX` arguments"),
    sorted("zrevrangebyscore", -4, READONLY, zrevrangebyscore).keys(READ).flows().costs(RANGE)
        .since("2.2.0", "Lists members by score, from the highest.")
        .replaced("6.2.0", "`ZRANGE` with the `REV` and `BYSCORE` arguments"),
    sorted("zrevrank", -3, READONLY | FAST, zrevrank).keys(READ)
        .since("2.0.0", "How many members stand behind one."),
    sorted("zscan", -3, READONLY, zscan).keys(READ).since("2.8.0", "Goes through the members in steps.")
        .costs("O(N) for N members of a step").tips(CHANGING),
    sorted("zscore", 3, READONLY | FAST, zscore).keys(READ).since("1.2.0", "Reads a score."),
    sorted("zunion", -3, READONLY | MOVABLE_KEYS, zunion).keys(SOURCES).flows().costs(OF_ALL)
        .since("6.2.0", "What any of the sets has."),
    sorted("zunionstore", -4, WRITE | DENYOOM | MOVABLE_KEYS, zunionstore).keys(STORE).costs(OF_ALL)
        .since("2.0.0", "Stores what any of the sets has."),
];

/// What is told of a sorted set that is there, or this of none.
pub(super) fn look(
    keys: &mut dyn Keys,
    key: &Bytes,
    none: Reply,
    tell: impl FnOnce(Scores<'_>) -> Answer,
) -> Answer {
    let (entry, ground) = keys.open(key)?;
    match Scores::find(entry, ground)? {
        Some(scores) => tell(scores),
        None => Ok(none),
    }
}

/// When ZADD writes.
#[derive(Default, PartialEq)]
struct Condition {
    absent: bool,
    present: bool,
    greater: bool,
    less: bool,
}

impl Condition {
    /// Whether a member may get this score.
    fn is_met(&self, before: Option<f64>, score: f64) -> bool {
        match before {
            None => !self.present,
            Some(_) if self.absent => false,
            Some(before) => !(self.greater && score <= before || self.less && score >= before),
        }
    }

    fn check(&self) -> Result<(), Fault> {
        let text = if self.absent && self.present {
            "XX and NX options at the same time are not compatible"
        } else if self.absent && (self.greater || self.less) || self.greater && self.less {
            "GT, LT, and/or NX options at the same time are not compatible"
        } else {
            return Ok(());
        };
        Err(ReplyError::err(text).into())
    }
}

fn float(word: &[u8]) -> Result<f64, Fault> {
    Ok(number::float(word).ok_or_else(ReplyError::not_a_float)?)
}

pub(super) fn zadd(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (mut condition, mut tells_changed, mut adds) = (Condition::default(), false, false);
    let is_option = |word: &&Bytes| {
        ["NX", "XX", "GT", "LT", "CH", "INCR"].iter().any(|option| is(word, option))
    };
    let options = words[2..].iter().take_while(is_option).count();
    for word in &words[2..2 + options] {
        let option = match word {
            word if is(word, "NX") => &mut condition.absent,
            word if is(word, "XX") => &mut condition.present,
            word if is(word, "GT") => &mut condition.greater,
            word if is(word, "LT") => &mut condition.less,
            word if is(word, "CH") => &mut tells_changed,
            _ => &mut adds,
        };
        *option = true;
    }
    let (pairs, odd) = words[2 + options..].as_chunks::<2>();
    if !odd.is_empty() || pairs.is_empty() {
        return syntax();
    }
    condition.check()?;
    if adds && pairs.len() > 1 {
        let text = "INCR option supports a single increment-element pair";
        return Err(ReplyError::err(text).into());
    }
    let given = pairs.iter().map(|[score, _]| float(score)).collect::<Result<Vec<_>, _>>()?;
    let (entry, ground) = keys.open(&words[1])?;
    let mut scores = Scores::make(entry, ground)?;
    let (mut added, mut changed, mut last) = (0, 0, Reply::Nil);
    let is_plain = !adds && condition == Condition::default();
    for ([_, member], given) in pairs.iter().zip(given) {
        if is_plain && !given.is_nan() {
            let before = scores.put(member, given)?;
            added += u64::from(before.is_none());
            changed += u64::from(before != Some(given));
            continue;
        }
        let before = scores.get(member)?;
        let score = if adds { before.unwrap_or(0.0) + given } else { given };
        let is_left_alone = condition.absent && ground.level() >= CORNERS_LEVEL;
        if score.is_nan() && !is_left_alone {
            return Err(ReplyError::err("resulting score is not a number (NaN)").into());
        }
        if !condition.is_met(before, score) {
            continue;
        }
        last = Reply::Double(score);
        if before != Some(score) {
            scores.set(member, before, score)?;
            added += u64::from(before.is_none());
            changed += 1;
        }
    }
    ground.notify_of(changed, Class::SortedSet, if adds { "zincr" } else { "zadd" });
    Ok(if adds { last } else { count(if tells_changed { changed } else { added }) })
}

fn zincrby(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let [name, key, by, member] = words else { return syntax() };
    let incr = Bytes::from_static(b"INCR");
    zadd(keys, &[name.clone(), key.clone(), incr, by.clone(), member.clone()])
}

fn zcard(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    look(keys, &words[1], Reply::Integer(0), |scores| Ok(count(scores.held.len())))
}

fn zscore(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    look(keys, &words[1], Reply::Nil, |scores| {
        Ok(scores.get(&words[2])?.map_or(Reply::Nil, Reply::Double))
    })
}

fn zmscore(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let none = Reply::Array(vec![Reply::Nil; words.len() - 2]);
    look(keys, &words[1], none, |scores| {
        let score = |member: &Bytes| Ok(scores.get(member)?.map_or(Reply::Nil, Reply::Double));
        Ok(Reply::Array(words[2..].iter().map(score).collect::<Result<_, Fault>>()?))
    })
}

fn place(keys: &mut dyn Keys, words: &[Bytes], back: bool) -> Answer {
    let with_score = match &words[3..] {
        [] => false,
        [option] if is(option, "WITHSCORE") => true,
        _ => return syntax(),
    };
    let none = if with_score { Reply::NilArray } else { Reply::Nil };
    look(keys, &words[1], none.clone(), |scores| {
        let Some(score) = scores.get(&words[2])? else { return Ok(none) };
        let before = scores.rank(&words[2], score)?;
        let rank = count(if back { scores.held.len() - 1 - before } else { before });
        Ok(if with_score { Reply::Array(vec![rank, Reply::Double(score)]) } else { rank })
    })
}

fn zrank(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    place(keys, words, false)
}

fn zrevrank(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    place(keys, words, true)
}

fn zrem(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    look(keys, &words[1], Reply::Integer(0), |mut scores| {
        let mut removed = 0;
        for member in &words[2..] {
            if let Some(score) = scores.get(member)? {
                scores.remove(member, score)?;
                removed += 1;
            }
        }
        scores.ground.notify_of(removed, Class::SortedSet, "zrem");
        Ok(count(removed))
    })
}

/// Takes members from an end, the outermost first.
fn take(mut scores: Scores<'_>, highest: bool, wanted: u64) -> Result<Vec<Scored>, Fault> {
    let wanted = wanted.min(scores.held.len());
    let from = if highest { scores.held.len() - wanted } else { 0 };
    check_taken(scores.held, scores.ground, from, wanted)?;
    let mut taken = scores.take(from, wanted)?;
    scores.ground.notify_of(wanted, Class::SortedSet, if highest { "zpopmax" } else { "zpopmin" });
    if highest {
        taken.reverse();
    }
    Ok(taken)
}

fn pop(keys: &mut dyn Keys, words: &[Bytes], highest: bool) -> Answer {
    let wanted = match &words[2..] {
        [] => None,
        [number] => Some(positive(number)?),
        _ => return syntax(),
    };
    look(keys, &words[1], Reply::Array(Vec::new()), |scores| {
        let taken = take(scores, highest, wanted.unwrap_or(1))?;
        let taken = taken.into_iter().map(shown);
        Ok(match wanted {
            Some(_) => Reply::Pairs(taken.collect()),
            None => Reply::Array(taken.flat_map(|(member, score)| [member, score]).collect()),
        })
    })
}

fn zpopmin(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    pop(keys, words, false)
}

fn zpopmax(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    pop(keys, words, true)
}

/// What the commands that wait do once: waiting is up to the connection.
fn pop_any(keys: &mut dyn Keys, words: &[Bytes], highest: bool) -> Answer {
    let Some((last, names)) = words[1..].split_last() else { return syntax() };
    patience(last)?;
    for name in names {
        let (entry, ground) = keys.open(name)?;
        if let Some(scores) = Scores::find(entry, ground)? {
            let taken = take(scores, highest, 1)?.into_iter().map(shown);
            let taken = taken.flat_map(|(member, score)| [member, score]);
            return Ok(Reply::Array(
                [Reply::Bulk(name.clone())].into_iter().chain(taken).collect(),
            ));
        }
    }
    Ok(Reply::NilArray)
}

fn bzpopmin(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    pop_any(keys, words, false)
}

fn bzpopmax(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    pop_any(keys, words, true)
}

fn bzmpop(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    patience(&words[1])?;
    pop_first(keys, &words[2..])
}

fn zmpop(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    pop_first(keys, &words[1..])
}

fn pop_first(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (names, options) = counted(words, ReplyError::syntax)?;
    let [end, options @ ..] = options else { return syntax() };
    let highest = match end {
        end if is(end, "MIN") => false,
        end if is(end, "MAX") => true,
        _ => return syntax(),
    };
    let refusal = "count should be greater than 0";
    let wanted = match options {
        [] => 1,
        [option, number] if is(option, "COUNT") => natural(number, refusal)?,
        _ => return syntax(),
    };
    if wanted == 0 {
        return Err(ReplyError::err(refusal).into());
    }
    for name in names {
        let (entry, ground) = keys.open(name)?;
        if let Some(scores) = Scores::find(entry, ground)? {
            let taken = take(scores, highest, wanted)?.into_iter().map(shown);
            let taken = taken.map(|(member, score)| Reply::Array(vec![member, score])).collect();
            return Ok(Reply::Array(vec![Reply::Bulk(name.clone()), Reply::Array(taken)]));
        }
    }
    Ok(Reply::NilArray)
}

fn zrandmember(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let sample = Sample::parse(words.get(2))?;
    let with_scores = match &words[words.len().min(3)..] {
        [] => false,
        [option] if is(option, "WITHSCORES") => true,
        _ => return syntax(),
    };
    let (random, is_list) = (keys.random(), words.len() > 2);
    let none = if is_list { Reply::Array(Vec::new()) } else { Reply::Nil };
    look(keys, &words[1], none, |scores| {
        let members = scores.held.reader(scores.ground);
        if sample.flows(scores.ground) {
            let show = |element: &Element<'_>| shown(scored(element));
            return sample.flow(scores.ground, members, (random, with_scores), &show);
        }
        let both = |element: &Element<'_>| Reply::Pairs(vec![shown(scored(element))]);
        let found = sample.draw(scores.ground, members, random, &both)?;
        let mut pairs = found.into_iter().flat_map(|pair| match pair {
            Reply::Pairs(pair) => pair,
            _ => Vec::new(),
        });
        Ok(match (with_scores, is_list) {
            (true, _) => Reply::Pairs(pairs.collect()),
            (false, true) => Reply::Array(pairs.map(|(member, _)| member).collect()),
            (false, false) => pairs.next().map_or(Reply::Nil, |(member, _)| member),
        })
    })
}

/// From this feature level on a small sorted set comes at once and in its order, also if it has several nodes.
const ONE_STEP_LEVEL: u32 = 23;

fn zscan(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let scan = Scan::parse(&words[2..])?;
    let (entry, ground) = keys.open(&words[1])?;
    let Some(scores) = Scores::find(entry, ground)? else {
        return scan.step(ground, None, &|_| Vec::new());
    };
    let written = |score| Reply::text(number::score_at(ground.level(), score));
    let shown = |member, score| vec![Reply::Bulk(member), written(score)];
    let is_small = ground.level() >= ONE_STEP_LEVEL && Scan::is_one_step(scores.held);
    let Some(index) = scores.held.index_reader(ground).filter(|_| !is_small) else {
        let mut found = Gathered::kept(ground);
        scores.held.reader(ground).walk(0, false, &mut |element| {
            let (member, score) = scored(&element);
            !scan.fits(ground, &member)
                || shown(member, score).into_iter().all(|part| found.push(part))
        })?;
        return Scan::reply(0, found);
    };
    scan.step(ground, Some(index), &|element| {
        let score = score_of(element.value);
        shown(element.key_from(HASH_BYTES), score)
    })
}
