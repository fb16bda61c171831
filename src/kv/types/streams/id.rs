//! The ids of a stream's entries: a time in milliseconds and a number within it. Here they are one number each,
//! in their order.

use super::super::arguments::is;
use crate::kv::answer::Fault;
use crate::kv::reply::{Reply, ReplyError};
use bytes::Bytes;

/// See the module's first lines.
pub(super) type Id = u128;

pub(super) fn id(millis: u64, number: u64) -> Id {
    Id::from(millis) << 64 | Id::from(number)
}

pub(super) fn millis(id: Id) -> u64 {
    (id >> 64) as u64
}

pub(super) fn shown(id: Id) -> Reply {
    let [mut first, mut second] = [itoa::Buffer::new(); 2];
    Reply::text([first.format(millis(id)), "-", second.format(id as u64)].concat())
}

/// An id as it orders elements.
pub(super) fn id_of(key: &[u8]) -> Id {
    key.first_chunk().map_or(0, |bytes| Id::from_be_bytes(*bytes))
}

/// An id as clients write it; without a number it gets this one.
pub(super) fn parse(word: &[u8], number: u64) -> Result<Id, Fault> {
    let text = std::str::from_utf8(word).ok();
    let (first, second) = text.map_or(("", None), |text| match text.split_once('-') {
        Some((first, second)) => (first, Some(second)),
        None => (text, None),
    });
    // As Redis reads them: leading zeros and a plus do not count.
    let whole = |text: &str| text.parse::<u64>().ok();
    let number = second.map_or(Some(number), whole);
    let both = whole(first).zip(number).map(|(millis, number)| id(millis, number));
    let refusal = "Invalid stream ID specified as stream command argument";
    Ok(both.ok_or_else(|| ReplyError::err(refusal))?)
}

/// The same, or `-` or `+` for the first and the last that there can be.
pub(super) fn parse_any(word: &[u8], number: u64) -> Result<Id, Fault> {
    match word {
        b"-" => Ok(Id::MIN),
        b"+" => Ok(Id::MAX),
        _ => parse(word, number),
    }
}

/// Where an interval begins.
pub(super) fn start(word: &[u8]) -> Result<Id, Fault> {
    let Some(open) = word.strip_prefix(b"(").filter(|open| !open.is_empty()) else {
        return parse_any(word, 0);
    };
    let refusal = || ReplyError::err("invalid start ID for the interval");
    Ok(parse(open, 0)?.checked_add(1).ok_or_else(refusal)?)
}

/// Where an interval ends: the last id that belongs to it.
pub(super) fn end(word: &[u8]) -> Result<Id, Fault> {
    let Some(open) = word.strip_prefix(b"(").filter(|open| !open.is_empty()) else {
        return parse_any(word, u64::MAX);
    };
    let refusal = || ReplyError::err("invalid end ID for the interval");
    Ok(parse(open, u64::MAX)?.checked_sub(1).ok_or_else(refusal)?)
}

pub(super) fn parse_all(words: &[Bytes]) -> Result<Vec<Id>, Fault> {
    words.iter().map(|word| parse(word, 0)).collect()
}

/// The id of a new entry, as far as the client gives it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wanted {
    /// `*`.
    Next,
    /// `5-*`: the next one of this time.
    NextOf(u64),
    /// This one.
    Given(Id),
}

impl Wanted {
    pub(super) fn parse(word: &[u8]) -> Result<Self, Fault> {
        if is(word, "*") {
            return Ok(Self::Next);
        }
        Ok(match word.strip_suffix(b"-*") {
            Some(time) => Self::NextOf(millis(parse(time, 0)?)),
            None => Self::Given(parse(word, 0)?),
        })
    }

    /// The id after this last one, at this time.
    pub(super) fn after(self, last: Id, now: u64) -> Result<Id, ReplyError> {
        if last == Id::MAX {
            let text = "The stream has exhausted the last possible ID, unable to add more items";
            return Err(ReplyError::err(text));
        }
        let chosen = match self {
            // A clock that went back does not matter.
            Self::Next if now > millis(last) => id(now, 0),
            Self::Next => last + 1,
            // Beyond its last number lies another time.
            Self::NextOf(time) if time == millis(last) => match last + 1 {
                next if millis(next) == time => next,
                _ => 0,
            },
            Self::NextOf(time) => id(time, 0),
            Self::Given(id) => id,
        };
        if chosen > last {
            return Ok(chosen);
        }
        let text = "The ID specified in XADD is equal or smaller than the target stream top item";
        Err(ReplyError::err(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_read_as_redis_reads_them() {
        for (text, wanted) in [
            ("5", Some(id(5, 7))),
            ("5-3", Some(id(5, 3))),
            ("18446744073709551615-18446744073709551615", Some(Id::MAX)),
            ("18446744073709551616", None),
            ("-", None),
            ("5-", None),
            ("-5", None),
            ("5-3-1", None),
            ("a", None),
            ("", None),
        ] {
            assert_eq!(parse(text.as_bytes(), 7).ok(), wanted, "{text}");
        }
        assert_eq!(start(b"(5").ok(), Some(id(5, 1)));
        assert_eq!(end(b"(5").ok(), Some(id(5, u64::MAX - 1)));
        assert_eq!(end(b"(5-0").ok(), Some(id(4, u64::MAX)));
        assert!(end(b"(0-0").is_err() && start(b"(+").is_err());
    }

    #[test]
    fn a_new_id_is_above_the_last() {
        let last = id(10, 3);
        let after =
            |wanted: &str, now| Wanted::parse(wanted.as_bytes()).unwrap().after(last, now).ok();
        assert_eq!(after("*", 11), Some(id(11, 0)));
        assert_eq!(after("*", 9), Some(id(10, 4)));
        assert_eq!(after("10-*", 99), Some(id(10, 4)));
        assert_eq!(after("12-*", 99), Some(id(12, 0)));
        assert_eq!(after("9-*", 99), None);
        assert_eq!(after("10-3", 99), None);
        assert_eq!(Wanted::NextOf(10).after(id(10, u64::MAX), 0).ok(), None);
        assert_eq!(Wanted::Next.after(id(10, u64::MAX), 0).ok(), Some(id(11, 0)));
    }
}
