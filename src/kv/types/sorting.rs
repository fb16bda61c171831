//! SORT: the elements of a list, a set or a sorted set in an order, or what other keys say of them.

use super::arguments::{HASH_BYTES, count, hashed, integer, is, syntax};
use super::scores::SCORE_BYTES;
use super::walk::THRIFTY_LEVEL;
use crate::database::{split, stored};
use crate::kv::answer::{Answer, Fault};
use crate::kv::events::Class;
use crate::kv::keys::{Collection, Gathered, Keys, Kind, Text, Value};
use crate::kv::number;
use crate::kv::reply::{Reply, ReplyError};
use crate::kv::spec::facts::{KeySpec, Spec, category, flag};
use bytes::Bytes;
use flag::{DENYOOM, MOVABLE_KEYS, READONLY, WRITE};
use std::cmp::Ordering;

const SOURCE: KeySpec = KeySpec::new(1, 0, 1, &["RO", "access"]);
const TARGET: KeySpec = KeySpec::next_to("STORE", 2, &["OW", "update"]);
/// From this feature level on a second STORE is refused, and DESC turns an unsorted list round.
const STRICT_LEVEL: u32 = 7;
const CATEGORIES: u32 = category::SET | category::SORTED_SET | category::LIST | category::DANGEROUS;

#[rustfmt::skip]
pub(in crate::kv) const COMMANDS: &[Spec] = &[
    Spec::typed("sort", -2, WRITE | DENYOOM | MOVABLE_KEYS, sort).of("generic", CATEGORIES).of_level(4)
        .keys(&[SOURCE, TARGET])
        .since("1.0.0", "Sorts the elements of a list, a set or a sorted set, and stores them if asked to.")
        .costs("O(N+M*log(M)) for N elements, of which M are returned"),
    Spec::typed("sort_ro", -2, READONLY | MOVABLE_KEYS, sort).of("generic", CATEGORIES).of_level(4)
        .keys(&[SOURCE]).since("7.0.0", "Sorts the elements of a list, a set or a sorted set.")
        .costs("O(N+M*log(M)) for N elements, of which M are returned"),
];

/// What the client asks for.
#[derive(Default)]
struct Request<'a> {
    down: bool,
    by_text: bool,
    /// Elements are left out in front, and so many are taken; -1: all.
    limit: Option<(i64, i64)>,
    by: Option<&'a Bytes>,
    get: Vec<&'a Bytes>,
    store: Option<&'a Bytes>,
}

impl<'a> Request<'a> {
    fn parse(words: &'a [Bytes]) -> Result<Self, Fault> {
        let (mut request, mut rest) = (Self::default(), &words[2..]);
        while let [option, more @ ..] = rest {
            rest = match more {
                more if is(option, "ASC") || is(option, "DESC") => {
                    request.down = is(option, "DESC");
                    more
                }
                more if is(option, "ALPHA") => {
                    request.by_text = true;
                    more
                }
                [from, most, more @ ..] if is(option, "LIMIT") => {
                    request.limit = Some((integer(from)?, integer(most)?));
                    more
                }
                [key, more @ ..] if is(option, "STORE") && is(&words[0], "SORT") => {
                    request.store = Some(key);
                    more
                }
                [pattern, more @ ..] if is(option, "BY") => {
                    request.by = Some(pattern);
                    more
                }
                [pattern, more @ ..] if is(option, "GET") => {
                    request.get.push(pattern);
                    more
                }
                _ => return syntax(),
            };
        }
        Ok(request)
    }

    /// A pattern without a star is the same for all: they stay as they are.
    fn keeps_order(&self) -> bool {
        self.by.is_some_and(|pattern| !pattern.contains(&b'*'))
    }

    /// How many are left out in front, and how many are taken.
    fn window(&self) -> (usize, usize) {
        let (from, most) = self.limit.unwrap_or((0, -1));
        (usize::try_from(from).unwrap_or(0), usize::try_from(most).unwrap_or(usize::MAX))
    }
}

/// An element with what it is sorted by.
struct Sorted {
    element: Bytes,
    score: f64,
    text: Option<Bytes>,
}

fn sort(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let request = Request::parse(words)?;
    let home = split(&words[1]).0;
    let Elements { kind, mut elements, is_window } = elements(keys, &words[1], &request)?;
    let is_strict = keys.open(&words[1])?.1.level() >= STRICT_LEVEL;
    // Only the key behind the first STORE was routed, checked for rights and put into its database.
    let announced = TARGET.positions(words).next().map(|at| &words[at]);
    if is_strict && request.store.is_some() && request.store != announced {
        return Err(ReplyError::err("SORT takes the word STORE only once").into());
    }
    let (mut by, mut by_text) = (request.by, request.by_text);
    let mut as_they_are = request.keeps_order();
    if as_they_are && kind == Some(Kind::Set) {
        // A set has no order of its own, and what is stored or seen by a script is the same everywhere.
        (as_they_are, by_text, by) = (false, true, None);
    }
    let most_bytes = keys.open(&words[1])?.1.room();
    if as_they_are {
        if request.down && !is_window && (is_strict || kind == Some(Kind::SortedSet)) {
            elements.reverse();
        }
    } else {
        let room = if is_strict { most_bytes } else { usize::MAX };
        elements = sorted(keys, elements, (by, by_text, request.down), home, room)?;
    }
    let (from, most) = if is_window { (0, usize::MAX) } else { request.window() };
    let chosen = elements.into_iter().skip(from).take(most);
    let (mut found, mut bytes) = (Vec::new(), 0);
    for element in chosen {
        if request.get.is_empty() {
            found.push(Some(element));
        } else {
            for pattern in &request.get {
                let value = looked_up(keys, pattern, &element, home)?;
                bytes += value.as_ref().map_or(0, Bytes::len);
                found.push(value);
                if is_strict && bytes > most_bytes {
                    break;
                }
            }
        }
        if bytes > most_bytes {
            return Err(ReplyError::reply_too_large().into());
        }
    }
    if let Some(target) = request.store {
        return store(keys, target, &found);
    }
    let (_, ground) = keys.open(&words[1])?;
    let mut replies = Gathered::new(ground);
    for value in found {
        if !replies.push(value.map_or(Reply::Nil, Reply::Bulk)) {
            break;
        }
    }
    Ok(Reply::Array(replies.finish()?))
}

/// The elements of a key, in their own order.
#[derive(Default)]
struct Elements {
    kind: Option<Kind>,
    elements: Vec<Bytes>,
    /// They are just those that are asked for, in the order that is asked for.
    is_window: bool,
}

fn elements(keys: &mut dyn Keys, key: &Bytes, request: &Request<'_>) -> Result<Elements, Fault> {
    let (entry, ground) = keys.open(key)?;
    let held = match entry.value() {
        None => return Ok(Elements::default()),
        Some(Value::Collection(held)) => held,
        Some(Value::Text(_)) => return Err(ReplyError::wrong_type().into()),
    };
    let skipped = match held.kind() {
        Kind::List => None,
        Kind::Set => Some(HASH_BYTES),
        Kind::SortedSet => Some(SCORE_BYTES),
        Kind::Hash | Kind::Stream | Kind::Text => return Err(ReplyError::wrong_type().into()),
    };
    let is_window =
        request.keeps_order() && held.kind() != Kind::Set && ground.level() >= THRIFTY_LEVEL;
    if !is_window && held.bytes() > ground.room() as u64 {
        return Err(ReplyError::reply_too_large().into());
    }
    let (from, most) = if is_window { request.window() } else { (0, usize::MAX) };
    let back = is_window && request.down;
    let first = if back { held.len().checked_sub(from as u64 + 1) } else { Some(from as u64) };
    let (mut elements, mut bytes) = (Vec::new(), 0);
    if let Some(first) = first.filter(|_| most > 0) {
        held.reader(ground).walk(first, back, &mut |element| {
            // As in a node, each takes two lengths at least.
            bytes += element.key.len() + element.value.len() + 2;
            elements.push(skipped.map_or_else(|| element.value(), |from| element.key_from(from)));
            elements.len() < most && bytes <= ground.room()
        })?;
    }
    if bytes > ground.room() {
        return Err(ReplyError::reply_too_large().into());
    }
    Ok(Elements { kind: Some(held.kind()), elements, is_window })
}

fn sorted(
    keys: &mut dyn Keys,
    elements: Vec<Bytes>,
    (by, by_text, down): (Option<&Bytes>, bool, bool),
    home: u8,
    mut room: usize,
) -> Result<Vec<Bytes>, Fault> {
    let mut all = Vec::with_capacity(elements.len());
    for element in elements {
        let text = match by {
            Some(pattern) => looked_up(keys, pattern, &element, home)?,
            None => Some(element.clone()),
        };
        let bytes = text.as_ref().map_or(0, Bytes::len);
        room = room.checked_sub(bytes).ok_or_else(ReplyError::reply_too_large)?;
        let refusal = || ReplyError::err("One or more scores can't be converted into double");
        let score = match &text {
            Some(text) if !by_text && !text.is_empty() => {
                number::float(text).ok_or_else(refusal)?
            }
            _ => 0.0,
        };
        all.push(Sorted { element, score, text });
    }
    all.sort_by(|one, other| {
        let order = if by_text {
            one.text.cmp(&other.text)
        } else {
            let scores = one.score.partial_cmp(&other.score).unwrap_or(Ordering::Equal);
            scores.then_with(|| one.element.cmp(&other.element))
        };
        if down { order.reverse() } else { order }
    });
    Ok(all.into_iter().map(|one| one.element).collect())
}

/// What a pattern says of an element: `#` is the element itself, `weight_*` the string at a key with its name,
/// `about_*->weight` the field of a hash.
fn looked_up(
    keys: &mut dyn Keys,
    pattern: &[u8],
    element: &Bytes,
    home: u8,
) -> Result<Option<Bytes>, Fault> {
    if pattern == b"#" {
        return Ok(Some(element.clone()));
    }
    let Some(star) = pattern.iter().position(|byte| *byte == b'*') else { return Ok(None) };
    let (before, behind) = (&pattern[..star], &pattern[star + 1..]);
    let arrow = behind.windows(2).position(|two| two == b"->");
    let arrow = arrow.filter(|at| at + 2 < behind.len());
    let (behind, field) = match arrow {
        Some(at) => (&behind[..at], Some(&behind[at + 2..])),
        None => (behind, None),
    };
    let name = Bytes::from([before, element, behind].concat());
    let (entry, ground) = match keys.open(&stored(home, &name)) {
        // Nobody can tell beforehand which keys a pattern names.
        Err(Fault::Elsewhere(_)) => {
            let text = "a key that a pattern of SORT names belongs to another group: give it the same {tag}";
            return Err(ReplyError::new("CROSSSLOT", text).into());
        }
        opened => opened?,
    };
    match (entry.value(), field) {
        (Some(value), None) => value.text(ground).map(Text::whole).transpose(),
        (Some(Value::Collection(held)), Some(field)) if held.kind() == Kind::Hash => {
            entry.fields(ground)?.map_or(Ok(None), |hash| hash.get(&hashed(ground, field)))
        }
        _ => Ok(None),
    }
}

fn store(keys: &mut dyn Keys, target: &Bytes, found: &[Option<Bytes>]) -> Answer {
    let (entry, ground) = keys.open(target)?;
    let mut list = Collection::new(Kind::List);
    let mut writer = list.writer(ground);
    for (at, value) in (0..).zip(found) {
        writer.insert(at, value.as_deref().unwrap_or_default())?;
    }
    let value = (!found.is_empty()).then(|| Value::Collection(Box::new(list)));
    entry.store(value, ground, (Class::List, "sortstore"));
    Ok(count(found.len() as u64))
}
