//! Sets: members without an order. But [few integers](super::integers) have one.

use super::algebra::{Combine, Combined};
use super::arguments::{
    HASH_BYTES, Scan, are_weighed, count, counted, hashed, is, look, natural, positive, syntax,
};
use super::integers;
use super::samples::{Sample, drawn};
use super::walk::{CORNERS_LEVEL, check_walk, element_bytes};
use crate::chance::Chance;
use crate::kv::answer::{Answer, Fault};
use crate::kv::events::Class;
use crate::kv::flow::Shape;
use crate::kv::keys::{Collection, FITTING_LEVEL, Gathered, Ground, Heap, Keys, Kind, Run, Value};
use crate::kv::reply::{Reply, ReplyError};
use crate::kv::spec::facts::{KeySpec, Spec, category, flag};
use crate::kv::tree::{Element, FORESEEN_ELEMENTS};
use bytes::Bytes;
use flag::{DENYOOM, FAST, MOVABLE_KEYS, READONLY, WRITE};

const READ: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RO", "access"])];
const LENGTH: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RO"])];
const INSERT: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RW", "insert"])];
const DELETE: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RW", "delete"])];
const TAKE: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RW", "access", "delete"])];
const ALL: &[KeySpec] = &[KeySpec::new(1, -1, 1, &["RO", "access"])];
const STORE: &[KeySpec] =
    &[KeySpec::new(1, 0, 1, &["OW", "update"]), KeySpec::new(2, -1, 1, &["RO", "access"])];
const MOVE: &[KeySpec] =
    &[KeySpec::new(1, 0, 1, &["RW", "access", "delete"]), KeySpec::new(2, 0, 1, &["RW", "insert"])];
const CHANGING: &[&str] = &["nondeterministic_output"];
const ANY_ORDER: &[&str] = &["nondeterministic_output_order"];

const fn set(name: &'static str, arity: i8, flags: u32, run: Run) -> Spec {
    Spec::typed(name, arity, flags, run).of("set", category::SET)
}

#[rustfmt::skip]
pub(in crate::kv) const COMMANDS: &[Spec] = &[
    set("sadd", -3, WRITE | DENYOOM | FAST, sadd).keys(INSERT).since("1.0.0", "Adds members.")
        .costs("O(N) for N members"),
    set("scard", 2, READONLY | FAST, scard).keys(LENGTH).since("1.0.0", "Counts the members."),
    set("sdiff", -2, READONLY, sdiff).keys(ALL).flows().since("1.0.0", "What the first set has and no other.")
        .costs("O(N) for N members of all sets").tips(ANY_ORDER),
    set("sdiffstore", -3, WRITE | DENYOOM, sdiffstore).keys(STORE)
        .since("1.0.0", "Stores what the first set has and no other.").costs("O(N) for N members of all sets"),
    set("sinter", -2, READONLY, sinter).keys(ALL).flows().since("1.0.0", "What all sets have.")
        .costs("O(N*M) for N members of the smallest of M sets").tips(ANY_ORDER),
    set("sintercard", -3, READONLY | MOVABLE_KEYS, sintercard).flows()
        .keys(&[KeySpec::counted(1, &["RO", "access"])]).since("7.0.0", "Counts what all sets have.")
        .costs("O(N*M) for N members of the smallest of M sets"),
    set("sinterstore", -3, WRITE | DENYOOM, sinterstore).keys(STORE)
        .since("1.0.0", "Stores what all sets have.").costs("O(N*M) for N members of the smallest of M sets"),
    set("sismember", 3, READONLY | FAST, sismember).keys(LENGTH).since("1.0.0", "Whether it is a member."),
    set("smembers", 2, READONLY, smembers).keys(READ).flows().since("1.0.0", "Lists the members.")
        .costs("O(N) for N members").tips(ANY_ORDER),
    set("smismember", -3, READONLY | FAST, smismember).keys(READ)
        .since("6.2.0", "Whether each is a member.").costs("O(N) for N members"),
    set("smove", 4, WRITE | FAST, smove).keys(MOVE).since("1.0.0", "Moves a member to another set."),
    set("spop", -2, WRITE | FAST, spop).keys(TAKE).since("1.0.0", "Takes out members by chance.")
        .costs("O(N) for N members taken").tips(CHANGING),
    set("srandmember", -2, READONLY, srandmember).keys(READ).flows_lately()
        .since("1.0.0", "Some members by chance.").costs("O(N) for N members asked for").tips(CHANGING),
    set("srem", -3, WRITE | FAST, srem).keys(DELETE).since("1.0.0", "Removes members.")
        .costs("O(N) for N members"),
    set("sscan", -3, READONLY, sscan).keys(READ).since("2.8.0", "Goes through the members in steps.")
        .costs("O(N) for N members of a step").tips(CHANGING),
    set("sunion", -2, READONLY, sunion).keys(ALL).flows().since("1.0.0", "What any of the sets has.")
        .costs("O(N) for N members of all sets").tips(ANY_ORDER),
    set("sunionstore", -3, WRITE | DENYOOM, sunionstore).keys(STORE)
        .since("1.0.0", "Stores what any of the sets has.").costs("O(N) for N members of all sets"),
];

fn member_of(element: &Element<'_>) -> Reply {
    Reply::Bulk(element.key_from(HASH_BYTES))
}

fn has(set: &Collection, ground: &dyn Ground, member: &Bytes) -> Result<bool, Fault> {
    Ok(set.reader(ground).rank(&hashed(ground, member))?.1)
}

/// As many of these as there is room for.
fn gathered(ground: &dyn Ground, members: impl IntoIterator<Item = Bytes>) -> Gathered<'_> {
    let mut found = Gathered::new(ground);
    members.into_iter().all(|member| found.push(Reply::Bulk(member)));
    found
}

fn sadd(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (entry, ground) = keys.open(&words[1])?;
    let (mut set, mut added) = (entry.make(Kind::Set)?.writer(ground), 0);
    for member in &words[2..] {
        added += u64::from(!set.set(&hashed(ground, member), &[])?);
    }
    ground.notify_of(added, Class::Set, "sadd");
    Ok(count(added))
}

fn srem(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (entry, ground) = keys.open(&words[1])?;
    let Some(set) = entry.find(Kind::Set)? else { return Ok(Reply::Integer(0)) };
    let (mut set, mut removed) = (set.writer(ground), 0);
    for member in &words[2..] {
        removed += u64::from(set.remove(&hashed(ground, member))?);
    }
    ground.notify_of(removed, Class::Set, "srem");
    Ok(count(removed))
}

fn scard(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    look(keys, &words[1], Kind::Set, Reply::Integer(0), |set, _| Ok(count(set.len())))
}

fn sismember(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    look(keys, &words[1], Kind::Set, Reply::Integer(0), |set, ground| {
        Ok(Reply::flag(has(set, ground, &words[2])?))
    })
}

fn smismember(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let none = Reply::Array(vec![Reply::Integer(0); words.len() - 2]);
    look(keys, &words[1], Kind::Set, none, |set, ground| {
        let each = words[2..].iter().map(|member| has(set, ground, member).map(Reply::flag));
        Ok(Reply::Array(each.collect::<Result<_, _>>()?))
    })
}

fn smembers(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    look(keys, &words[1], Kind::Set, Reply::Set(Vec::new()), |set, ground| {
        if let Some(members) = integers::of_set(set, ground)? {
            return gathered(ground, members).reply(Shape::Set);
        }
        let mut found = Gathered::new(ground);
        if found.only_counts() {
            return found.of_length(set.len(), Shape::Set);
        }
        set.reader(ground).walk(0, false, &mut |element| found.push(member_of(&element)))?;
        found.reply(Shape::Set)
    })
}

fn sscan(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let mut scan = Scan::parse(&words[2..])?;
    let (entry, ground) = keys.open(&words[1])?;
    let set = entry.find(Kind::Set)?;
    if let Some(set) = &set
        && let Some(mut members) = integers::of_set(set, ground)?
    {
        members.retain(|member| scan.fits(ground, member));
        return Scan::reply(0, gathered(ground, members));
    }
    if ground.level() >= CORNERS_LEVEL && set.as_deref().is_some_and(Scan::is_one_step) {
        scan.count = Scan::SMALL_MAX;
    }
    let elements = set.as_ref().map(|set| set.reader(ground));
    scan.step(ground, elements, &|element| vec![member_of(element)])
}

fn srandmember(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    if words.len() > 3 {
        return syntax();
    }
    let (sample, random) = (Sample::parse(words.get(2))?, keys.random());
    let is_list = words.len() > 2;
    let none = if is_list { Reply::Array(Vec::new()) } else { Reply::Nil };
    look(keys, &words[1], Kind::Set, none, |set, ground| {
        if sample.flows(ground) {
            let show = |element: &Element<'_>| (member_of(element), Reply::Nil);
            return sample.flow(ground, set.reader(ground), (random, false), &show);
        }
        let mut found = sample.draw(ground, set.reader(ground), random, &member_of)?;
        Ok(if is_list { Reply::Array(found) } else { found.pop().unwrap_or(Reply::Nil) })
    })
}

fn spop(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let wanted = match &words[2..] {
        [] => None,
        [number] => Some(positive(number)?),
        _ => return syntax(),
    };
    let mut chance = Chance::seeded(keys.random());
    let (entry, ground) = keys.open(&words[1])?;
    let Some(set) = entry.find(Kind::Set)? else {
        return Ok(if wanted.is_some() { Reply::Set(Vec::new()) } else { Reply::Nil });
    };
    let length = set.len();
    let popped = wanted.unwrap_or(1).min(length);
    let is_weighed = are_weighed(ground, popped);
    // About as large as others are.
    let bytes = (set.bytes() / length.max(1) + element_bytes(ground) as u64) * popped;
    let bytes = if ground.level() >= 4 { bytes } else { set.bytes() };
    if is_weighed && bytes > ground.room() as u64 {
        return Err(ReplyError::reply_too_large().into());
    }
    let places = drawn(&mut chance, popped, length);
    if is_weighed && ground.level() >= FITTING_LEVEL && set.bytes() > ground.room() as u64 / 2 {
        // Those that were drawn may be the large ones.
        let mut bytes = 0;
        for place in set.reader(ground).foreseeing(places.iter().copied()) {
            set.reader(ground).walk(place, false, &mut |member| {
                bytes += member.key.len() + element_bytes(ground);
                false
            })?;
            if bytes > ground.room() {
                return Err(ReplyError::reply_too_large().into());
            }
        }
    }
    let mut taken = Vec::with_capacity(places.len());
    let mut keep = |key: Bytes, _| taken.push(Reply::Bulk(key.slice(HASH_BYTES..)));
    // From the end, so that those before keep their places.
    for some in places.rchunks(FORESEEN_ELEMENTS) {
        set.reader(ground).foresee_places(some);
        some.iter().rev().try_for_each(|place| set.writer(ground).take(*place, 1, &mut keep))?;
    }
    ground.notify_of(taken.len() as u64, Class::Set, "spop");
    Ok(if wanted.is_some() { Reply::Set(taken) } else { taken.pop().unwrap_or(Reply::Nil) })
}

fn smove(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let [_, from, to, member] = words else { return syntax() };
    let (entry, ground) = keys.open(from)?;
    let is_there = match entry.find(Kind::Set)? {
        Some(set) => has(set, ground, member)?,
        None => return Ok(Reply::Integer(0)),
    };
    // Only now is the other one looked at, and nothing has changed if it is no set.
    let (entry, ground) = keys.open(to)?;
    entry.find(Kind::Set)?;
    if !is_there || from == to {
        return Ok(Reply::flag(is_there));
    }
    let was_there = entry.make(Kind::Set)?.writer(ground).set(&hashed(ground, member), &[])?;
    let (entry, ground) = keys.open(from)?;
    if let Some(set) = entry.find(Kind::Set)? {
        set.writer(ground).remove(&hashed(ground, member))?;
    }
    ground.notify(Class::Set, "srem");
    if !was_there {
        keys.open(to)?.1.notify(Class::Set, "sadd");
    }
    Ok(Reply::Integer(1))
}

fn show(keys: &mut dyn Keys, words: &[Bytes], how: Combine) -> Answer {
    let mut members = Combined::new(keys, &words[1..], how)?;
    let (mut some, mut shown) = (integers::first_of(&mut members, keys)?, Heap::default());
    loop {
        let is_last = some.is_empty();
        let mut gathered = Gathered::go_on(keys.open(&words[1])?.1, shown);
        let mut replies = some.into_iter().map(|member| Reply::Bulk(member.slice(HASH_BYTES..)));
        if !replies.all(|reply| gathered.push(reply)) || is_last {
            return gathered.reply(Shape::Set);
        }
        shown = gathered.pause();
        some = members.some(keys)?;
    }
}

fn sunion(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    show(keys, words, Combine::Union)
}

fn sinter(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    show(keys, words, Combine::Inter)
}

fn sdiff(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    show(keys, words, Combine::Diff)
}

fn store(keys: &mut dyn Keys, words: &[Bytes], how: Combine, event: &'static str) -> Answer {
    let mut members = Combined::new(keys, &words[2..], how)?;
    let mut set = Collection::new(Kind::Set);
    loop {
        let some = members.some(keys)?;
        let (entry, ground) = keys.open(&words[1])?;
        if some.is_empty() {
            let length = set.len();
            let value = (length > 0).then(|| Value::Collection(Box::new(set)));
            entry.store(value, ground, (Class::Set, event));
            return Ok(count(length));
        }
        let mut writer = set.writer(ground);
        for member in &some {
            writer.set(member, &[])?;
        }
        check_walk(ground, set.bytes())?;
    }
}

fn sunionstore(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    store(keys, words, Combine::Union, "sunionstore")
}

fn sinterstore(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    store(keys, words, Combine::Inter, "sinterstore")
}

fn sdiffstore(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    store(keys, words, Combine::Diff, "sdiffstore")
}

fn sintercard(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let too_many = "Number of keys can't be greater than number of args";
    let (names, options) = counted(&words[1..], || ReplyError::err(too_many))?;
    let most = match options {
        [] => 0,
        [option, limit] if is(option, "LIMIT") => natural(limit, "LIMIT can't be negative")?,
        _ => return syntax(),
    };
    let most = if most == 0 { u64::MAX } else { most };
    let (mut members, mut found) = (Combined::new(keys, names, Combine::Inter)?, 0);
    while found < most && members.next(keys)?.is_some() {
        found += 1;
    }
    Ok(count(found))
}
