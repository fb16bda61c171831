//! What several sorted sets have together. Sets count as such whose members all have the score 1.

use super::arguments::{HASH_BYTES, count, hashed, integer, is, natural, syntax};
use super::merged::Merged;
use super::passes::Passes;
use super::ranges::store;
use super::scores::{SCORE_BYTES, Scored, Scores, order, scored, shown};
use super::walk::{
    Asked, CORNERS_LEVEL, MERGING_LEVEL, RESULT_LEVEL, THRIFTY_LEVEL, WALKED_MAX, WALKED_TIMES,
    Walk, check_combined, is_walked, kept_max,
};
use crate::kv::answer::{Answer, Fault, check_time};
use crate::kv::flow::Shape;
use crate::kv::keys::{Collection, Entry, Gathered, Ground, Heap, Keys, Kind, Value};
use crate::kv::number;
use crate::kv::reply::ReplyError;
use crate::kv::tree::Element;
use bytes::Bytes;
use std::collections::BTreeMap;

/// From this feature level on scores are added from the smallest set on, as by Redis' `zunionInterDiffGenericCommand`.
const SUMS_LEVEL: u32 = 17;

#[derive(Clone, Copy, PartialEq)]
enum Combine {
    Union,
    Inter,
    Diff,
}

/// How the scores of one member become one.
#[derive(Clone, Copy)]
enum Aggregate {
    Sum,
    Min,
    Max,
}

impl Aggregate {
    fn of(self, one: f64, other: f64) -> f64 {
        match self {
            // Infinities that cancel out make 0.
            Self::Sum => Some(one + other).filter(|sum| !sum.is_nan()).unwrap_or(0.0),
            Self::Min => one.min(other),
            Self::Max => one.max(other),
        }
    }
}

struct Wanted<'a> {
    names: &'a [Bytes],
    weights: Vec<f64>,
    aggregate: Aggregate,
    with_scores: bool,
    limit: u64,
}

impl<'a> Wanted<'a> {
    /// Of the words from the number of keys on.
    fn parse(
        keys: &mut dyn Keys,
        words: &'a [Bytes],
        command: &Bytes,
        how: Combine,
    ) -> Result<Self, Fault> {
        let number = integer(&words[0])?;
        let Some(number) = usize::try_from(number).ok().filter(|number| *number > 0) else {
            let command = String::from_utf8_lossy(command).to_ascii_lowercase();
            let text = format!("at least 1 input key is needed for '{command}' command");
            return Err(ReplyError::err(text).into());
        };
        let Some((names, options)) = words[1..].split_at_checked(number) else { return syntax() };
        // As in Redis, types are judged before options.
        for name in names {
            members_of(keys.open(name)?.0)?;
        }
        let mut wanted = Self {
            names,
            weights: vec![1.0; names.len()],
            aggregate: Aggregate::Sum,
            with_scores: false,
            limit: 0,
        };
        let (mut options, is_card) = (options.iter(), command.eq_ignore_ascii_case(b"zintercard"));
        while let Some(option) = options.next() {
            if !is_card && how != Combine::Diff && is(option, "WEIGHTS") {
                for weight in &mut wanted.weights {
                    let Some(word) = options.next() else { return syntax() };
                    let refusal = || ReplyError::err("weight value is not a float");
                    *weight = number::float(word).ok_or_else(refusal)?;
                }
            } else if !is_card && how != Combine::Diff && is(option, "AGGREGATE") {
                wanted.aggregate = match options.next() {
                    Some(word) if is(word, "SUM") => Aggregate::Sum,
                    Some(word) if is(word, "MIN") => Aggregate::Min,
                    Some(word) if is(word, "MAX") => Aggregate::Max,
                    _ => return syntax(),
                };
            } else if !is_card && is(option, "WITHSCORES") {
                wanted.with_scores = true;
            } else if is_card && is(option, "LIMIT") {
                let Some(limit) = options.next() else { return syntax() };
                wanted.limit = natural(limit, "LIMIT can't be negative")?;
            } else {
                return syntax();
            }
        }
        Ok(wanted)
    }

    /// The score of a member, now that another set has this one of it.
    fn sum(&self, before: Option<f64>, score: f64) -> f64 {
        let score = if score.is_nan() { 0.0 } else { score };
        before.map_or(score, |before| self.aggregate.of(before, score))
    }
}

/// A key's sorted set, or set.
fn members_of(entry: &Entry) -> Result<Option<&Collection>, Fault> {
    match entry.value() {
        None => Ok(None),
        Some(Value::Collection(held)) if matches!(held.kind(), Kind::SortedSet | Kind::Set) => {
            Ok(Some(held))
        }
        Some(_) => Err(ReplyError::wrong_type().into()),
    }
}

/// The score that a member has in a key's set.
fn score_in(keys: &mut dyn Keys, key: &Bytes, member: &Bytes) -> Result<Option<f64>, Fault> {
    let (entry, ground) = keys.open(key)?;
    score_there(entry, ground, member)
}

fn score_there(
    entry: &mut Entry,
    ground: &dyn Ground,
    member: &Bytes,
) -> Result<Option<f64>, Fault> {
    check_time(ground.effort())?;
    let is_set = members_of(entry)?.is_some_and(|held| held.kind() == Kind::Set);
    if !is_set {
        return Scores::find(entry, ground)?.map_or(Ok(None), |scores| scores.get(member));
    }
    let Some(set) = entry.find(Kind::Set)? else { return Ok(None) };
    let (_, has) = set.reader(ground).rank(&hashed(ground, member))?;
    Ok(has.then_some(1.0))
}

/// The members of a key's set that are kept, with the scores that they are given: so many, or all if that is 0.
fn chosen(
    keys: &mut dyn Keys,
    key: &Bytes,
    limit: u64,
    mut judge: impl FnMut(&mut dyn Keys, &Bytes, f64) -> Result<Option<f64>, Fault>,
) -> Result<Vec<Scored>, Fault> {
    let (entry, ground) = keys.open(key)?;
    let Some(held) = members_of(entry)? else { return Ok(Vec::new()) };
    check_combined(ground, held.bytes())?;
    let (has_scores, most) = (held.kind() == Kind::SortedSet, kept_max(ground));
    let (mut walk, mut found, mut bytes) = (Walk::new(key), Vec::new(), 0);
    let show = |element: &Element<'_>| match has_scores {
        true => scored(element),
        false => (element.key_from(HASH_BYTES), 1.0),
    };
    let is_limited = limit > 0 && ground.level() >= THRIFTY_LEVEL;
    while !(is_limited && found.len() as u64 == limit)
        && let Some((member, score)) = walk.next(keys, show)?
    {
        if let Some(score) = judge(keys, &member, score)? {
            bytes += SCORE_BYTES + member.len();
            found.push((member, score));
        }
        if bytes > most {
            return Err(ReplyError::reply_too_large().into());
        }
    }
    Ok(found)
}

/// What any of them has. It is all in memory: how the scores add up, only the last set tells.
fn united(keys: &mut dyn Keys, wanted: &Wanted<'_>) -> Result<Vec<Scored>, Fault> {
    let mut left = kept_max(keys.open(&wanted.names[0])?.1) as u64;
    for name in wanted.names {
        let bytes = members_of(keys.open(name)?.0)?.map_or(0, Collection::bytes);
        left = left.checked_sub(bytes).ok_or_else(ReplyError::reply_too_large)?;
    }
    let mut all: BTreeMap<Bytes, f64> = BTreeMap::new();
    for (name, weight) in wanted.names.iter().zip(&wanted.weights) {
        for (member, score) in chosen(keys, name, 0, |_, _, score| Ok(Some(score)))? {
            let before = all.get(&member).copied();
            all.insert(member, wanted.sum(before, score * weight));
        }
    }
    Ok(all.into_iter().collect())
}

/// What the first has, and none of the others.
fn difference(keys: &mut dyn Keys, first: &Bytes, others: &[Bytes]) -> Result<Vec<Scored>, Fault> {
    let (entry, ground) = keys.open(first)?;
    let from = members_of(entry)?.map_or(0, Collection::bytes);
    // Else only what is left of it may fit into memory.
    let fits = from <= kept_max(ground) as u64;
    let (mut walked, mut asked) = (Vec::new(), Vec::new());
    for name in others {
        let (entry, ground) = keys.open(name)?;
        let bytes = members_of(entry)?.map_or(0, Collection::bytes);
        if fits && is_walked(ground, bytes, from) {
            walked.push(name);
        } else {
            asked.push(name);
        }
    }
    let found = chosen(keys, first, 0, |keys, member, score| {
        for name in &asked {
            if score_in(keys, name, member)?.is_some() {
                return Ok(None);
            }
        }
        Ok(Some(score))
    })?;
    let mut found = BTreeMap::from_iter(found);
    for name in walked {
        chosen(keys, name, 0, |_, member, _| {
            found.remove(member);
            Ok(None)
        })?;
    }
    Ok(found.into_iter().collect())
}

/// The members that are asked for, in the order of their scores.
fn combine(keys: &mut dyn Keys, wanted: &Wanted<'_>, how: Combine) -> Result<Vec<Scored>, Fault> {
    let mut found = match how {
        Combine::Union | Combine::Inter
            if keys.open(&wanted.names[0])?.1.level() >= MERGING_LEVEL =>
        {
            let most = match keys.level() >= RESULT_LEVEL {
                true => kept_max(keys.open(&wanted.names[0])?.1),
                // They are no more than the sets hold, of which too much is refused.
                false => usize::MAX,
            };
            let (mut found, mut bytes) = (Vec::new(), 0);
            each_combined(keys, wanted, how, |(member, score)| {
                bytes += SCORE_BYTES + member.len();
                // It would keep its whole node in memory.
                found.push((Bytes::copy_from_slice(&member), score));
                bytes <= most
            })?;
            if bytes > most {
                return Err(ReplyError::reply_too_large().into());
            }
            found
        }
        Combine::Union => united(keys, wanted)?,
        Combine::Inter => {
            let mut lengths = Vec::with_capacity(wanted.names.len());
            for name in wanted.names {
                lengths.push(members_of(keys.open(name)?.0)?.map_or(0, Collection::len));
            }
            let smallest = (0..lengths.len()).min_by_key(|at| lengths[*at]).unwrap_or(0);
            chosen(keys, &wanted.names[smallest], wanted.limit, |keys, member, _| {
                let mut sum = None;
                for (name, weight) in wanted.names.iter().zip(&wanted.weights) {
                    let Some(score) = score_in(keys, name, member)? else { return Ok(None) };
                    sum = Some(wanted.sum(sum, score * weight));
                }
                Ok(sum)
            })?
        }
        Combine::Diff => difference(keys, &wanted.names[0], &wanted.names[1..])?,
    };
    found.sort_unstable_by(|(one, score), (other, its)| {
        order(*score).cmp(&order(*its)).then_with(|| one.cmp(other))
    });
    Ok(found)
}

/// Hands over the members that are asked for in any order, until `each` answers `false`.
fn each_combined(
    keys: &mut dyn Keys,
    wanted: &Wanted<'_>,
    how: Combine,
    mut each: impl FnMut(Scored) -> bool,
) -> Result<(), Fault> {
    let (mut sizes, mut lengths, mut keeps_nan) = (Vec::new(), Vec::new(), false);
    for name in wanted.names {
        let (entry, ground) = keys.open(name)?;
        // A weight of 0 makes 0 of an infinite score, but in an intersection only of the first.
        keeps_nan = how == Combine::Inter && ground.level() >= CORNERS_LEVEL;
        let members = members_of(entry)?;
        sizes.push(members.map_or(0, Collection::bytes));
        lengths.push(members.filter(|_| ground.level() >= SUMS_LEVEL).map_or(0, Collection::len));
    }
    // Of the sets from which members may come.
    let bytes = match how {
        Combine::Union => sizes.iter().sum(),
        Combine::Inter => sizes.iter().copied().min().unwrap_or(0),
        Combine::Diff => sizes[0],
    };
    check_combined(keys.open(&wanted.names[0])?.1, bytes)?;
    let mut left = if how == Combine::Inter { WALKED_MAX } else { usize::MAX };
    let (walked, asked): (Vec<_>, Vec<_>) = wanted.names.iter().enumerate().partition(|(at, _)| {
        let is_walked = left > 0 && sizes[*at] <= bytes.saturating_mul(WALKED_TIMES);
        left -= usize::from(is_walked);
        is_walked
    });
    let mut asked = Vec::from_iter(asked.into_iter().map(|(at, name)| (at, Asked::new(name))));
    let (mut merged, mut scores) = (Merged::new(keys, walked.iter().copied())?, Vec::new());
    while let Some(member) = merged.next(keys, &mut scores)? {
        let is_wanted = |scores: &[(usize, f64)], sets| match how {
            Combine::Union => true,
            Combine::Inter => scores.len() == sets,
            Combine::Diff => matches!(scores, [(0, _)]),
        };
        let mut sets = walked.len();
        for (at, other) in &mut asked {
            if !is_wanted(&scores, sets) {
                break;
            }
            let (entry, ground) = keys.open(other.name)?;
            if let Some(held) = members_of(entry)? {
                other.foresee(held, ground, merged.coming());
            }
            scores.extend(score_there(entry, ground, &member)?.map(|score| (*at, score)));
            sets += 1;
        }
        if !is_wanted(&scores, sets) {
            continue;
        }
        // Sums depend on their order.
        scores.sort_unstable_by_key(|(at, _)| (lengths[*at], *at));
        let add = |sum, (at, score): &(usize, f64)| match (sum, score * wanted.weights[*at]) {
            (Some(sum), score) if keeps_nan => Some(wanted.aggregate.of(sum, score)),
            (sum, score) => Some(wanted.sum(sum, score)),
        };
        if !each((member, scores.iter().fold(None, add).unwrap_or_default())) {
            break;
        }
    }
    Ok(())
}

/// How many members are asked for, up to the limit.
fn count_combined(keys: &mut dyn Keys, wanted: &Wanted<'_>, how: Combine) -> Result<u64, Fault> {
    let mut found = 0;
    each_combined(keys, wanted, how, |_| {
        found += 1;
        found != wanted.limit
    })?;
    Ok(found)
}

fn show(keys: &mut dyn Keys, words: &[Bytes], how: Combine) -> Answer {
    let wanted = Wanted::parse(keys, &words[1..], &words[0], how)?;
    let (shape, width) = if wanted.with_scores { (Shape::Pairs, 2) } else { (Shape::Array, 1) };
    let push = |gathered: &mut Gathered<'_>, one| {
        let (member, score) = shown(one);
        gathered.push(member) && (!wanted.with_scores || gathered.push(score))
    };
    let first = &wanted.names[0];
    let outlet = keys.open(first)?.1.outlet();
    let mut heap = Heap::default();
    match outlet.map(|outlet| (outlet.only_counts(), outlet.hearer().room())) {
        None => {
            let found = combine(keys, &wanted, how)?;
            let mut gathered = Gathered::new(keys.open(first)?.1);
            found.into_iter().all(|one| push(&mut gathered, one));
            return gathered.reply(shape);
        }
        Some((true, _)) => {
            let elements = count_combined(keys, &wanted, how)? * width;
            return Gathered::new(keys.open(first)?.1).of_length(elements, shape);
        }
        Some((false, room)) => {
            let (mut passes, mut is_wanted) = (Passes::new(room, (0, usize::MAX)), true);
            while is_wanted && passes.goes_on() {
                each_combined(keys, &wanted, how, |(member, score)| {
                    let bytes = member.len();
                    passes.offer((order(score), member, score.to_bits()), bytes);
                    true
                })?;
                let mut gathered = Gathered::go_on(keys.open(first)?.1, heap);
                let mut next =
                    passes.take().map(|(_, member, bits)| (member, f64::from_bits(bits)));
                is_wanted = next.all(|one| push(&mut gathered, one));
                heap = gathered.pause();
            }
        }
    }
    Gathered::go_on(keys.open(first)?.1, heap).reply(shape)
}

fn keep(keys: &mut dyn Keys, words: &[Bytes], how: Combine, event: &'static str) -> Answer {
    let wanted = Wanted::parse(keys, &words[2..], &words[0], how)?;
    if wanted.with_scores {
        return syntax();
    }
    let found = combine(keys, &wanted, how)?;
    store(keys, &words[1], found, event)
}

pub(super) fn zunion(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    show(keys, words, Combine::Union)
}

pub(super) fn zinter(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    show(keys, words, Combine::Inter)
}

pub(super) fn zdiff(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    show(keys, words, Combine::Diff)
}

pub(super) fn zintercard(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let wanted = Wanted::parse(keys, &words[1..], &words[0], Combine::Inter)?;
    if keys.open(&wanted.names[0])?.1.level() >= MERGING_LEVEL {
        return count_combined(keys, &wanted, Combine::Inter).map(count);
    }
    let found = combine(keys, &wanted, Combine::Inter)?.len() as u64;
    Ok(count(if wanted.limit == 0 { found } else { found.min(wanted.limit) }))
}

pub(super) fn zunionstore(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    keep(keys, words, Combine::Union, "zunionstore")
}

pub(super) fn zinterstore(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    keep(keys, words, Combine::Inter, "zinterstore")
}

pub(super) fn zdiffstore(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    keep(keys, words, Combine::Diff, "zdiffstore")
}
