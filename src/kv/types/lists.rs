//! Lists: elements in the order in which they were put.

use super::arguments::{
    arity, check_taken, count, counted, integer, is, look, natural, patience, places, positive,
    syntax,
};
use super::remnant::keep_only;
use crate::kv::answer::{Answer, Fault};
use crate::kv::events::Class;
use crate::kv::flow::Shape;
use crate::kv::keys::{Collection, Gathered, Ground, Keys, Kind, Run};
use crate::kv::reply::{Reply, ReplyError};
use crate::kv::spec::facts::{KeySpec, Spec, category, flag};
use bytes::Bytes;
use flag::{BLOCKING, DENYOOM, FAST, MOVABLE_KEYS, READONLY, WRITE};

const READ: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RO", "access"])];
const LENGTH: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RO"])];
const INSERT: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RW", "insert"])];
const UPDATE: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RW", "update"])];
const DELETE: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RW", "delete"])];
const TAKE: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RW", "access", "delete"])];
const TAKE_ANY: &[KeySpec] = &[KeySpec::new(1, -2, 1, &["RW", "access", "delete"])];
const MOVE: &[KeySpec] =
    &[KeySpec::new(1, 0, 1, &["RW", "access", "delete"]), KeySpec::new(2, 0, 1, &["RW", "insert"])];

const fn list(name: &'static str, arity: i8, flags: u32, run: Run) -> Spec {
    Spec::typed(name, arity, flags, run).of("list", category::LIST)
}

#[rustfmt::skip]
pub(in crate::kv) const COMMANDS: &[Spec] = &[
    list("blmove", 6, WRITE | DENYOOM | BLOCKING, blmove).keys(MOVE).of_level(4)
        .since("6.2.0", "Moves an element from an end of a list to one of another, once there is one."),
    list("blmpop", -5, WRITE | BLOCKING | MOVABLE_KEYS, blmpop).of_level(4)
        .keys(&[KeySpec::counted(2, &["RW", "access", "delete"])])
        .since("7.0.0", "Takes elements from the first list that has some, once one has.")
        .costs("O(N) for N elements taken"),
    list("blpop", -3, WRITE | BLOCKING, blpop).keys(TAKE_ANY).of_level(4)
        .since("2.0.0", "Takes the first element of the first list that has some, once one has.")
        .costs("O(N) for N keys"),
    list("brpop", -3, WRITE | BLOCKING, brpop).keys(TAKE_ANY).of_level(4)
        .since("2.0.0", "Takes the last element of the first list that has some, once one has.")
        .costs("O(N) for N keys"),
    list("brpoplpush", 4, WRITE | DENYOOM | BLOCKING, brpoplpush).keys(MOVE).of_level(4)
        .since("2.2.0", "Moves the last element in front of another list, once there is one.")
        .replaced("6.2.0", "`BLMOVE` with the `RIGHT` and `LEFT` arguments"),
    list("lindex", 3, READONLY, lindex).keys(READ).since("1.0.0", "Reads the element at a place.")
        .costs("O(log N) for N elements"),
    list("linsert", 5, WRITE | DENYOOM, linsert).keys(INSERT)
        .since("2.2.0", "Puts an element before or after another.").costs("O(N) for N elements up to it"),
    list("llen", 2, READONLY | FAST, llen).keys(LENGTH).since("1.0.0", "Counts the elements."),
    list("lmove", 5, WRITE | DENYOOM, lmove).keys(MOVE)
        .since("6.2.0", "Moves an element from an end of a list to one of another."),
    list("lmpop", -4, WRITE | MOVABLE_KEYS, lmpop).keys(&[KeySpec::counted(1, &["RW", "access", "delete"])])
        .since("7.0.0", "Takes elements from the first list that has some.").costs("O(N) for N elements taken"),
    list("lpop", -2, WRITE | FAST, lpop).keys(TAKE).since("1.0.0", "Takes the first elements.")
        .costs("O(N) for N elements taken"),
    list("lpos", -3, READONLY, lpos).keys(READ).since("6.0.6", "Finds the places of an element.")
        .costs("O(N) for N elements looked at"),
    list("lpush", -3, WRITE | DENYOOM | FAST, lpush).keys(INSERT).since("1.0.0", "Puts elements in front.")
        .costs("O(N) for N elements put"),
    list("lpushx", -3, WRITE | DENYOOM | FAST, lpushx).keys(INSERT)
        .since("2.2.0", "Puts elements in front if the list is there.").costs("O(N) for N elements put"),
    list("lrange", 4, READONLY, lrange).keys(READ).flows().since("1.0.0", "Lists the elements of a range.")
        .costs("O(N) for N elements of the range"),
    list("lrem", 4, WRITE, lrem).keys(DELETE).since("1.0.0", "Removes elements that are equal to one.")
        .costs("O(N) for N elements"),
    list("lset", 4, WRITE | DENYOOM, lset).keys(UPDATE).since("1.0.0", "Replaces the element at a place.")
        .costs("O(log N) for N elements"),
    list("ltrim", 4, WRITE, ltrim).keys(DELETE).since("1.0.0", "Keeps the elements of a range alone.")
        .costs("O(N) for N elements removed"),
    list("rpop", -2, WRITE | FAST, rpop).keys(TAKE).since("1.0.0", "Takes the last elements.")
        .costs("O(N) for N elements taken"),
    list("rpoplpush", 3, WRITE | DENYOOM, rpoplpush).keys(MOVE)
        .since("1.2.0", "Moves the last element in front of another list.")
        .replaced("6.2.0", "`LMOVE` with the `RIGHT` and `LEFT` arguments"),
    list("rpush", -3, WRITE | DENYOOM | FAST, rpush).keys(INSERT).since("1.0.0", "Puts elements behind.")
        .costs("O(N) for N elements put"),
    list("rpushx", -3, WRITE | DENYOOM | FAST, rpushx).keys(INSERT)
        .since("2.2.0", "Puts elements behind if the list is there.").costs("O(N) for N elements put"),
];

/// An end of a list.
#[derive(Clone, Copy, PartialEq)]
enum End {
    Left,
    Right,
}

impl End {
    fn push_event(self) -> &'static str {
        if self == Self::Left { "lpush" } else { "rpush" }
    }

    fn pop_event(self) -> &'static str {
        if self == Self::Left { "lpop" } else { "rpop" }
    }

    fn parse(word: &Bytes) -> Result<Self, Fault> {
        match word {
            word if is(word, "LEFT") => Ok(Self::Left),
            word if is(word, "RIGHT") => Ok(Self::Right),
            _ => syntax(),
        }
    }
}

fn llen(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    look(keys, &words[1], Kind::List, Reply::Integer(0), |list, _| Ok(count(list.len())))
}

fn lindex(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    look(keys, &words[1], Kind::List, Reply::Nil, |list, ground| {
        let at = integer(&words[2])?;
        let mut found = Reply::Nil;
        if let Some(place) = place_of(at, list.len()) {
            list.reader(ground).walk(place, false, &mut |element| {
                found = Reply::Bulk(element.value());
                false
            })?;
        }
        Ok(found)
    })
}

/// A place as clients give it: negative ones count from the end.
fn place_of(at: i64, length: u64) -> Option<u64> {
    let place = match u64::try_from(at) {
        Ok(place) => place,
        Err(_) => length.checked_sub(at.unsigned_abs())?,
    };
    (place < length).then_some(place)
}

fn lrange(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (start, end) = (integer(&words[2])?, integer(&words[3])?);
    look(keys, &words[1], Kind::List, Reply::Array(Vec::new()), |list, ground| {
        let (from, mut left) = places(start, end, list.len());
        let mut found = Gathered::new(ground);
        if found.only_counts() {
            return found.of_length(left, Shape::Array);
        }
        if left > 0 {
            list.reader(ground).walk(from, false, &mut |element| {
                left -= 1;
                found.push(Reply::Bulk(element.value())) && left > 0
            })?;
        }
        found.reply(Shape::Array)
    })
}

fn push(keys: &mut dyn Keys, words: &[Bytes], end: End, only_if_there: bool) -> Answer {
    let (entry, ground) = keys.open(&words[1])?;
    if only_if_there && entry.find(Kind::List)?.is_none() {
        return Ok(Reply::Integer(0));
    }
    let list = entry.make(Kind::List)?;
    for element in &words[2..] {
        let place = if end == End::Left { 0 } else { list.len() };
        list.writer(ground).insert(place, element)?;
    }
    ground.notify(Class::List, end.push_event());
    Ok(count(list.len()))
}

fn lpush(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    push(keys, words, End::Left, false)
}

fn rpush(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    push(keys, words, End::Right, false)
}

fn lpushx(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    push(keys, words, End::Left, true)
}

fn rpushx(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    push(keys, words, End::Right, true)
}

/// Takes elements from an end, the outermost first.
fn take(
    list: &mut Collection,
    ground: &dyn Ground,
    end: End,
    wanted: u64,
) -> Result<Vec<Reply>, Fault> {
    let wanted = wanted.min(list.len());
    let from = if end == End::Left { 0 } else { list.len() - wanted };
    check_taken(list, ground, from, wanted)?;
    let mut taken = Vec::new();
    list.writer(ground).take(from, wanted, &mut |_, value| taken.push(Reply::Bulk(value)))?;
    if end == End::Right {
        taken.reverse();
    }
    Ok(taken)
}

fn pop(keys: &mut dyn Keys, words: &[Bytes], end: End) -> Answer {
    let wanted = match &words[2..] {
        [] => None,
        [number] => Some(positive(number)?),
        _ => return arity(words),
    };
    let (entry, ground) = keys.open(&words[1])?;
    let Some(list) = entry.find(Kind::List)? else {
        return Ok(if wanted.is_some() { Reply::NilArray } else { Reply::Nil });
    };
    let mut taken = take(list, ground, end, wanted.unwrap_or(1))?;
    ground.notify_of(taken.len() as u64, Class::List, end.pop_event());
    Ok(if wanted.is_some() { Reply::Array(taken) } else { taken.pop().unwrap_or(Reply::Nil) })
}

fn lpop(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    pop(keys, words, End::Left)
}

fn rpop(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    pop(keys, words, End::Right)
}

/// What the commands that wait do once: waiting is up to the connection.
fn pop_any(keys: &mut dyn Keys, words: &[Bytes], end: End) -> Answer {
    let Some((last, names)) = words[1..].split_last() else { return arity(words) };
    patience(last)?;
    for name in names {
        let (entry, ground) = keys.open(name)?;
        if let Some(list) = entry.find(Kind::List)? {
            let taken = take(list, ground, end, 1)?;
            ground.notify(Class::List, end.pop_event());
            return Ok(Reply::Array(
                [Reply::Bulk(name.clone())].into_iter().chain(taken).collect(),
            ));
        }
    }
    Ok(Reply::NilArray)
}

fn blpop(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    pop_any(keys, words, End::Left)
}

fn brpop(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    pop_any(keys, words, End::Right)
}

fn blmpop(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    patience(&words[1])?;
    pop_first(keys, &words[2..])
}

fn lmpop(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    pop_first(keys, &words[1..])
}

fn pop_first(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (names, options) = counted(words, ReplyError::syntax)?;
    let (end, wanted) = match options {
        [end] => (End::parse(end)?, 1),
        [end, option, number] if is(option, "COUNT") => {
            let end = End::parse(end)?;
            let refusal = "count should be greater than 0";
            match natural(number, refusal)? {
                0 => return Err(ReplyError::err(refusal).into()),
                number => (end, number),
            }
        }
        _ => return syntax(),
    };
    for name in names {
        let (entry, ground) = keys.open(name)?;
        if let Some(list) = entry.find(Kind::List)? {
            let taken = take(list, ground, end, wanted)?;
            ground.notify(Class::List, end.pop_event());
            return Ok(Reply::Array(vec![Reply::Bulk(name.clone()), Reply::Array(taken)]));
        }
    }
    Ok(Reply::NilArray)
}

fn shift(keys: &mut dyn Keys, from: &Bytes, to: &Bytes, ends: (End, End)) -> Answer {
    let is_there = keys.open(from)?.0.find(Kind::List)?.is_some();
    if !is_there {
        return Ok(Reply::Nil);
    }
    // Nothing has changed yet if the other one is no list.
    keys.open(to)?.0.find(Kind::List)?;
    let (entry, ground) = keys.open(from)?;
    let Some(list) = entry.find(Kind::List)? else { return Ok(Reply::Nil) };
    let Some(Reply::Bulk(moved)) = take(list, ground, ends.0, 1)?.pop() else {
        return Ok(Reply::Nil);
    };
    if from == to {
        // It stays what it was, also if it had one element: an expiry holds on.
        let place = if ends.1 == End::Left { 0 } else { list.len() };
        list.writer(ground).insert(place, &moved)?;
        ground.notify(Class::List, ends.1.push_event());
        ground.notify(Class::List, ends.0.pop_event());
        return Ok(Reply::Bulk(moved));
    }
    let (entry, ground) = keys.open(to)?;
    let list = entry.make(Kind::List)?;
    let place = if ends.1 == End::Left { 0 } else { list.len() };
    list.writer(ground).insert(place, &moved)?;
    ground.notify(Class::List, ends.1.push_event());
    keys.open(from)?.1.notify(Class::List, ends.0.pop_event());
    Ok(Reply::Bulk(moved))
}

fn lmove(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let ends = (End::parse(&words[3])?, End::parse(&words[4])?);
    shift(keys, &words[1], &words[2], ends)
}

fn blmove(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    patience(&words[5])?;
    lmove(keys, words)
}

fn brpoplpush(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    patience(&words[3])?;
    rpoplpush(keys, words)
}

fn rpoplpush(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    shift(keys, &words[1], &words[2], (End::Right, End::Left))
}

fn lset(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (entry, ground) = keys.open(&words[1])?;
    let Some(list) = entry.find(Kind::List)? else {
        return Err(ReplyError::err("no such key").into());
    };
    let place = place_of(integer(&words[2])?, list.len());
    let place = place.ok_or_else(|| ReplyError::err("index out of range"))?;
    list.writer(ground).replace(place, &words[3])?;
    ground.notify(Class::List, "lset");
    Ok(Reply::Ok)
}

/// Hands over the places of elements that are equal to this one, among so many, until `each` answers `false`.
fn each_equal(
    list: &Collection,
    ground: &dyn Ground,
    element: &Bytes,
    (back, looks): (bool, u64),
    mut each: impl FnMut(u64) -> bool,
) -> Result<(), Fault> {
    let (last, mut looked) = (list.len() - 1, 0);
    list.reader(ground).walk(if back { last } else { 0 }, back, &mut |other| {
        let place = if back { last - looked } else { looked };
        looked += 1;
        (other.value != element.as_ref() || each(place)) && looked < looks
    })
}

/// The places of elements that are equal to this one, up to so many.
fn find(
    list: &Collection,
    ground: &dyn Ground,
    element: &Bytes,
    back: bool,
    most: u64,
) -> Result<Vec<u64>, Fault> {
    let mut found = Vec::new();
    each_equal(list, ground, element, (back, u64::MAX), |place| {
        found.push(place);
        (found.len() as u64) < most
    })?;
    Ok(found)
}

fn linsert(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let behind = match &words[2] {
        word if is(word, "BEFORE") => 0,
        word if is(word, "AFTER") => 1,
        _ => return syntax(),
    };
    let (entry, ground) = keys.open(&words[1])?;
    let Some(list) = entry.find(Kind::List)? else { return Ok(Reply::Integer(0)) };
    match find(list, ground, &words[3], false, 1)?.first() {
        None => Ok(Reply::Integer(-1)),
        Some(place) => {
            list.writer(ground).insert(place + behind, &words[4])?;
            ground.notify(Class::List, "linsert");
            Ok(count(list.len()))
        }
    }
}

fn lrem(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let number = integer(&words[2])?;
    let (entry, ground) = keys.open(&words[1])?;
    let Some(list) = entry.find(Kind::List)? else { return Ok(Reply::Integer(0)) };
    let most = if number == 0 { u64::MAX } else { number.unsigned_abs() };
    let mut found = find(list, ground, &words[3], number < 0, most)?;
    // From the end, so that those before keep their places.
    found.sort_unstable_by(|one, other| other.cmp(one));
    for place in &found {
        list.writer(ground).erase(*place, 1)?;
    }
    ground.notify_of(found.len() as u64, Class::List, "lrem");
    Ok(count(found.len() as u64))
}

fn ltrim(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (start, end) = (integer(&words[2])?, integer(&words[3])?);
    let (entry, ground) = keys.open(&words[1])?;
    let Some(list) = entry.find(Kind::List)? else { return Ok(Reply::Ok) };
    let (from, left) = places(start, end, list.len());
    ground.notify(Class::List, "ltrim");
    if left == 0 {
        entry.replace(None);
        return Ok(Reply::Ok);
    }
    if !keep_only(entry, ground, Kind::List, &[(from, left)])? {
        let mut list = entry.make(Kind::List)?.writer(ground);
        list.erase(from + left, u64::MAX)?;
        list.erase(0, from)?;
    }
    Ok(Reply::Ok)
}

fn lpos(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (mut rank, mut wanted, mut looks) = (1_i64, None, u64::MAX);
    let (pairs, odd) = words[3..].as_chunks::<2>();
    if !odd.is_empty() {
        return syntax();
    }
    for [option, value] in pairs {
        if is(option, "RANK") {
            rank = integer(value)?;
            if rank == i64::MIN {
                let text =
                    format!("value is out of range, value must between -{0} and {0}", i64::MAX);
                return Err(ReplyError::err(text).into());
            }
            if rank == 0 {
                let text = "RANK can't be zero: use 1 to start from the first match, 2 from the second \
                            ... or use negative to start from the end of the list";
                return Err(ReplyError::err(text).into());
            }
        } else if is(option, "COUNT") {
            wanted = Some(natural(value, "COUNT can't be negative")?);
        } else if is(option, "MAXLEN") {
            looks = natural(value, "MAXLEN can't be negative")?;
            looks = if looks == 0 { u64::MAX } else { looks };
        } else {
            return syntax();
        }
    }
    let none = if wanted.is_some() { Reply::Array(Vec::new()) } else { Reply::Nil };
    look(keys, &words[1], Kind::List, none, |list, ground| {
        let (mut skipped, mut first) = (rank.unsigned_abs() - 1, Reply::Nil);
        let mut found = Gathered::once_unbounded(ground);
        each_equal(list, ground, &words[2], (rank < 0, looks), |place| match wanted {
            _ if skipped > 0 => {
                skipped -= 1;
                true
            }
            Some(most) => found.push(count(place)) && found.len() != most,
            None => {
                first = count(place);
                false
            }
        })?;
        if wanted.is_some() { found.reply(Shape::Array) } else { Ok(first) }
    })
}
