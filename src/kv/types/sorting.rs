//! SORT: the elements of a list, a set or a sorted set in an order, or what other keys say of them.

use super::arguments::{HASH_BYTES, count, hashed, integer, is, syntax};
use super::passes::Passes;
use super::scores::SCORE_BYTES;
use super::walk::{THRIFTY_LEVEL, element_bytes};
use crate::database::{split, stored};
use crate::effort::Cost;
use crate::kv::answer::{Answer, Fault};
use crate::kv::events::Class;
use crate::kv::flow::Shape;
use crate::kv::keys::{Collection, Entry, Gathered, Ground, Heap, Keys, Kind, Text, Value};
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
/// From this one on a pattern of database 0 names no key of another.
const APART_LEVEL: u32 = 14;
/// A long reply takes elements of about so many bytes at a time into the hand.
const SOME_BYTES: usize = 64 * 1024;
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

    /// How the elements of such a key are sorted; `None`: they stay as they are.
    fn order(&self, kind: Option<Kind>) -> Option<Order<'a>> {
        let Self { by, by_text, down, .. } = *self;
        if !self.keeps_order() {
            return Some(Order { by, by_text, down });
        }
        // A set has no order of its own, and what is stored or seen by a script is the same everywhere.
        (kind == Some(Kind::Set)).then_some(Order { by: None, by_text: true, down })
    }

    /// How many are left out in front, and how many are taken.
    fn window(&self) -> (usize, usize) {
        let (from, most) = self.limit.unwrap_or((0, -1));
        (usize::try_from(from).unwrap_or(0), usize::try_from(most).unwrap_or(usize::MAX))
    }
}

/// How elements are sorted.
#[derive(Clone, Copy)]
struct Order<'a> {
    by: Option<&'a Bytes>,
    by_text: bool,
    down: bool,
}

/// An element with what it is sorted by.
#[derive(Clone)]
struct Sorted<T = Bytes> {
    element: T,
    score: f64,
    text: Option<T>,
    /// Where it stood: equal ones keep their order.
    place: u64,
    by_text: bool,
    down: bool,
}

impl Order<'_> {
    /// What an element is sorted by.
    fn text_of(
        self,
        keys: &mut dyn Keys,
        element: &Bytes,
        home: u8,
    ) -> Result<Option<Bytes>, Fault> {
        self.by.map_or(Ok(Some(element.clone())), |by| looked_up(keys, by, element, home))
    }

    fn score(self, text: Option<&Bytes>) -> Result<f64, ReplyError> {
        let refusal = || ReplyError::err("One or more scores can't be converted into double");
        let number = text.filter(|text| !self.by_text && !text.is_empty());
        number.map_or(Ok(0.0), |text| number::float(text).ok_or_else(refusal))
    }

    fn sorted(self, element: Bytes, text: Option<Bytes>, place: u64) -> Result<Sorted, Fault> {
        let (Self { by_text, down, .. }, score) = (self, self.score(text.as_ref())?);
        Ok(Sorted { element, score, text, place, by_text, down })
    }
}

impl<T: Ord> Ord for Sorted<T> {
    fn cmp(&self, other: &Self) -> Ordering {
        let order = if self.by_text {
            self.text.cmp(&other.text)
        } else {
            let scores = self.score.partial_cmp(&other.score).unwrap_or(Ordering::Equal);
            scores.then_with(|| self.element.cmp(&other.element))
        };
        if self.down { order.reverse() } else { order }.then(self.place.cmp(&other.place))
    }
}

impl<T: Ord> PartialOrd for Sorted<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T: Ord> PartialEq for Sorted<T> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl<T: Ord> Eq for Sorted<T> {}

fn sort(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let request = Request::parse(words)?;
    let home = split(&words[1]).0;
    if let Some(outlet) = keys.open(&words[1])?.1.outlet() {
        let (room, only_counts) = (outlet.hearer().room(), outlet.only_counts());
        return flow(keys, &words[1], &request, room, only_counts);
    }
    let Elements { kind, mut elements, is_window } = elements(keys, &words[1], &request)?;
    let ground = keys.open(&words[1])?.1;
    let (is_strict, each) = (ground.level() >= STRICT_LEVEL, element_bytes(ground));
    // Only the key behind the first STORE was routed, checked for rights and put into its database.
    let announced = TARGET.positions(words).next().map(|at| &words[at]);
    if is_strict && request.store.is_some() && request.store != announced {
        return Err(ReplyError::err("SORT takes the word STORE only once").into());
    }
    let most_bytes = keys.open(&words[1])?.1.room();
    if let Some(order) = request.order(kind) {
        let room = if is_strict { most_bytes } else { usize::MAX };
        arrange(keys, &mut elements, order, home, room)?;
    } else if request.down && !is_window && (is_strict || kind == Some(Kind::SortedSet)) {
        elements.reverse();
    }
    let (from, most) = if is_window { (0, usize::MAX) } else { request.window() };
    let mut chosen = elements.into_iter().skip(from).take(most);
    let (mut values, mut bytes) = (Vec::new(), 0);
    while !request.get.is_empty()
        && let Some(element) = chosen.next()
    {
        for pattern in &request.get {
            let value = looked_up(keys, pattern, &element, home)?;
            bytes += each + value.as_ref().map_or(0, Bytes::len);
            values.push(value);
            if is_strict && bytes > most_bytes {
                break;
            }
        }
        if bytes > most_bytes {
            return Err(ReplyError::reply_too_large().into());
        }
    }
    // One of the two is empty.
    let found = chosen.map(Some).chain(values);
    if let Some(target) = request.store {
        return store(keys, target, found);
    }
    let (_, ground) = keys.open(&words[1])?;
    let mut replies = Gathered::new(ground);
    for value in found {
        if !replies.push(value.map_or(Reply::Nil, Reply::Bulk)) {
            break;
        }
    }
    replies.reply(Shape::Array)
}

/// A reply of any size, with so many bytes in memory.
fn flow(
    keys: &mut dyn Keys,
    key: &Bytes,
    request: &Request<'_>,
    room: usize,
    only_counts: bool,
) -> Answer {
    let Some(held) = source(keys.open(key)?.0)? else { return Ok(Reply::Array(Vec::new())) };
    let (order, home, mut heap) = (request.order(Some(held.kind())), split(key).0, Heap::default());
    let mut tell = |keys: &mut dyn Keys, element: Bytes| {
        let itself = request.get.is_empty().then_some(&b"#"[..]);
        let mut is_wanted = true;
        for pattern in request.get.iter().map(|pattern| &pattern[..]).chain(itself) {
            let value = looked_up(keys, pattern, &element, home)?;
            let mut told = Gathered::go_on(keys.open(key)?.1, std::mem::take(&mut heap));
            is_wanted &= told.push(value.map_or(Reply::Nil, Reply::Bulk));
            heap = told.pause();
        }
        Ok(is_wanted)
    };
    let ((from, most), all) = (request.window(), (0, usize::MAX));
    match order {
        None => each_element(keys, key, (from, most), request.down, &mut tell)?,
        // One walk finds all errors, unless it takes the order to tell which keys GET opens.
        Some(order) if only_counts && (request.get.is_empty() || (from, most) == all) => {
            let mut place = 0;
            each_element(keys, key, all, false, &mut |keys, element| {
                order.sorted(element.clone(), order.text_of(keys, &element, home)?, 0)?;
                place += 1;
                Ok(place <= from || place - from > most || tell(keys, element)?)
            })?;
        }
        Some(order) => {
            let (mut passes, mut goes_on) = (Passes::new(room, (from, most)), true);
            while goes_on {
                let mut place = 0;
                each_element(keys, key, all, false, &mut |keys, element| {
                    let text = order.text_of(keys, &element, home)?;
                    let bytes = element.len() + order.by.and(text.as_ref()).map_or(0, Bytes::len);
                    passes.offer(order.sorted(element, text, place)?, bytes);
                    place += 1;
                    Ok(true)
                })?;
                for one in passes.take() {
                    goes_on = goes_on && tell(keys, one.element)?;
                }
                goes_on &= passes.goes_on();
            }
        }
    }
    Gathered::go_on(keys.open(key)?.1, heap).reply(Shape::Array)
}

/// Hands over the elements of a window while other keys may be opened, until `each` answers `false`.
fn each_element(
    keys: &mut dyn Keys,
    key: &Bytes,
    (mut from, mut left): (usize, usize),
    back: bool,
    each: &mut dyn FnMut(&mut dyn Keys, Bytes) -> Result<bool, Fault>,
) -> Result<(), Fault> {
    loop {
        let (entry, ground) = keys.open(key)?;
        let Some(held) = source(entry)? else { return Ok(()) };
        let (some, _) = read(held, ground, (from, left), back, SOME_BYTES)?;
        if some.is_empty() {
            return Ok(());
        }
        (from, left) = (from + some.len(), left - some.len());
        for element in some {
            if !each(keys, element)? {
                return Ok(());
            }
        }
    }
}

/// The elements of a key, in their own order.
#[derive(Default)]
struct Elements {
    kind: Option<Kind>,
    elements: Vec<Bytes>,
    /// They are just those that are asked for, in the order that is asked for.
    is_window: bool,
}

/// A key's list, set or sorted set.
fn source(entry: &Entry) -> Result<Option<&Collection>, Fault> {
    match entry.value() {
        None => Ok(None),
        Some(Value::Collection(held))
            if matches!(held.kind(), Kind::List | Kind::Set | Kind::SortedSet) =>
        {
            Ok(Some(held))
        }
        Some(_) => Err(ReplyError::wrong_type().into()),
    }
}

fn elements(keys: &mut dyn Keys, key: &Bytes, request: &Request<'_>) -> Result<Elements, Fault> {
    let (entry, ground) = keys.open(key)?;
    let Some(held) = source(entry)? else { return Ok(Elements::default()) };
    let is_window =
        request.keeps_order() && held.kind() != Kind::Set && ground.level() >= THRIFTY_LEVEL;
    if !is_window && held.bytes() > ground.room() as u64 {
        return Err(ReplyError::reply_too_large().into());
    }
    let window = if is_window { request.window() } else { (0, usize::MAX) };
    let (elements, bytes) = read(held, ground, window, is_window && request.down, ground.room())?;
    if bytes > ground.room() {
        return Err(ReplyError::reply_too_large().into());
    }
    ground.effort().spend(Cost::Elements(elements.len()));
    Ok(Elements { kind: Some(held.kind()), elements, is_window })
}

/// The elements of a window, up to the first beyond so many bytes, and their bytes.
fn read(
    held: &Collection,
    ground: &dyn Ground,
    (from, most): (usize, usize),
    back: bool,
    room: usize,
) -> Result<(Vec<Bytes>, usize), Fault> {
    let first = if back { held.len().checked_sub(from as u64 + 1) } else { Some(from as u64) };
    let (mut elements, mut bytes) = (Vec::new(), 0);
    // As in a node, each takes two lengths at least.
    let each = element_bytes(ground).max(2);
    if let Some(first) = first.filter(|_| most > 0) {
        held.reader(ground).walk(first, back, &mut |element| {
            bytes += element.key.len() + element.value.len() + each;
            elements.push(match held.kind() {
                Kind::Set => element.key_from(HASH_BYTES),
                Kind::SortedSet => element.key_from(SCORE_BYTES),
                _ => element.value(),
            });
            elements.len() < most && bytes <= room
        })?;
    }
    Ok((elements, bytes))
}

/// Sorts them where they are: there may be four million, on every replica, and again at its next start.
fn arrange(
    keys: &mut dyn Keys,
    elements: &mut [Bytes],
    order: Order<'_>,
    home: u8,
    mut room: usize,
) -> Result<(), Fault> {
    let Order { by, by_text, down } = order;
    let (mut ranks, mut texts) = (Vec::with_capacity(elements.len()), Vec::new());
    for (place, element) in elements.iter().enumerate() {
        let text = order.text_of(keys, element, home)?;
        let bytes = text.as_ref().map_or(0, Bytes::len);
        room = room.checked_sub(bytes).ok_or_else(ReplyError::reply_too_large)?;
        ranks.push((order.score(text.as_ref())?, place));
        if by.is_some() && by_text {
            texts.push(text);
        }
    }
    let sorted = |&(score, place): &(f64, usize)| {
        let element = &elements[place];
        let text = texts.get(place).map_or(Some(element), Option::as_ref);
        Sorted { element, score, text, place: place as u64, by_text, down }
    };
    ranks.sort_unstable_by_key(sorted);
    // Along each cycle of the permutation; what is in its place names that.
    for first in 0..ranks.len() {
        let mut at = first;
        loop {
            let from = std::mem::replace(&mut ranks[at].1, at);
            if from == first {
                break;
            }
            elements.swap(at, from);
            at = from;
        }
    }
    Ok(())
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
    let name = stored(home, &name);
    let (entry, ground) = match keys.open(&name) {
        // Nobody can tell beforehand which keys a pattern names.
        Err(Fault::Elsewhere(_)) => {
            let text = "a key that a pattern of SORT names belongs to another group: give it the same {tag}";
            return Err(ReplyError::new("CROSSSLOT", text).into());
        }
        opened => opened?,
    };
    if split(&name).0 != home && ground.level() >= APART_LEVEL {
        return Ok(None);
    }
    match (entry.value(), field) {
        (Some(value), None) => value.text(ground).map(Text::whole).transpose(),
        (Some(Value::Collection(held)), Some(field)) if held.kind() == Kind::Hash => {
            entry.fields(ground)?.map_or(Ok(None), |hash| hash.get(&hashed(ground, field)))
        }
        _ => Ok(None),
    }
}

fn store(
    keys: &mut dyn Keys,
    target: &Bytes,
    found: impl Iterator<Item = Option<Bytes>>,
) -> Answer {
    let (entry, ground) = keys.open(target)?;
    let mut list = Collection::new(Kind::List);
    let mut writer = list.writer(ground);
    for (at, value) in (0..).zip(found) {
        writer.insert(at, value.as_deref().unwrap_or_default())?;
    }
    let length = list.len();
    let value = (length > 0).then(|| Value::Collection(Box::new(list)));
    entry.store(value, ground, (Class::List, "sortstore"));
    Ok(count(length))
}
