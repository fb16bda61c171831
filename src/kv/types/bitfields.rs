//! BITFIELD: integers of any width at any bit of a string.

use super::arguments::{integer, is, syntax};
use crate::kv::answer::{Answer, Fault};
use crate::kv::events::Class;
use crate::kv::keys::Keys;
use crate::kv::number;
use crate::kv::reply::{Reply, ReplyError};
use bytes::Bytes;

/// The place of a bit, given in units of so many. As in Redis none lies behind half a gibibyte.
pub(super) fn offset(word: &[u8], unit: u32) -> Result<usize, Fault> {
    let place =
        number::integer(word).and_then(|place| u32::try_from(place).ok()?.checked_mul(unit));
    let refusal = || ReplyError::err("bit offset is not an integer or out of range");
    Ok(place.ok_or_else(refusal)? as usize)
}

/// What becomes of a number that does not fit.
#[derive(Clone, Copy)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

impl Overflow {
    fn parse(word: &[u8]) -> Result<Self, Fault> {
        match word {
            word if is(word, "WRAP") => Ok(Self::Wrap),
            word if is(word, "SAT") => Ok(Self::Saturate),
            word if is(word, "FAIL") => Ok(Self::Fail),
            _ => Err(ReplyError::err("Invalid OVERFLOW type specified").into()),
        }
    }
}

/// An integer within a string. Its window is the 16 bytes from the one in which it begins.
#[derive(Clone, Copy)]
struct Field {
    is_signed: bool,
    width: u32,
    place: usize,
}

impl Field {
    fn parse(kind: &[u8], place: &[u8]) -> Result<Self, Fault> {
        let (is_signed, width) = match (kind.first(), kind.get(1..).and_then(number::integer)) {
            (Some(b'i'), Some(width @ 1..=64)) => (true, width as u32),
            (Some(b'u'), Some(width @ 1..=63)) => (false, width as u32),
            _ => {
                let text = "Invalid bitfield type. Use something like i16 u8. Note that u64 is not \
                            supported but i64 is.";
                return Err(ReplyError::err(text).into());
            }
        };
        let place =
            place.strip_prefix(b"#").map_or_else(|| offset(place, 1), |nth| offset(nth, width))?;
        Ok(Self { is_signed, width, place })
    }

    /// The bytes of a string that ends with it.
    fn end(self) -> usize {
        (self.place + self.width as usize).div_ceil(8)
    }

    /// The bits behind it in its window.
    fn shift(self) -> u32 {
        i128::BITS - (self.place % 8) as u32 - self.width
    }

    fn mask(self) -> i128 {
        (1 << self.width) - 1
    }

    fn least(self) -> i128 {
        if self.is_signed { -(1 << (self.width - 1)) } else { 0 }
    }

    /// The number that it can hold and that has the same lowest bits.
    fn wrapped(self, number: i128) -> i128 {
        ((number - self.least()) & self.mask()) + self.least()
    }

    fn fitted(self, number: i128, overflow: Overflow) -> Option<i128> {
        match overflow {
            Overflow::Wrap => Some(self.wrapped(number)),
            Overflow::Saturate => Some(number.clamp(self.least(), self.least() + self.mask())),
            Overflow::Fail => (self.wrapped(number) == number).then_some(number),
        }
    }
}

#[derive(Clone, Copy)]
enum Operation {
    Get,
    Set(i64, Overflow),
    Add(i64, Overflow),
}

impl Operation {
    /// What the field holds afterwards, and what the client is told; `None` if it overflows.
    fn outcome(self, field: Field, before: i128) -> Option<(i128, i128)> {
        match self {
            Self::Get => Some((before, before)),
            Self::Set(number, overflow) => {
                // To Redis a negative number is a very large one, if the field has no sign.
                let number =
                    if field.is_signed { number.into() } else { number.cast_unsigned().into() };
                field.fitted(number, overflow).map(|after| (after, before))
            }
            Self::Add(number, overflow) => {
                field.fitted(before + i128::from(number), overflow).map(|after| (after, after))
            }
        }
    }
}

fn operations(mut rest: &[Bytes]) -> Result<Vec<(Field, Operation)>, Fault> {
    let (mut all, mut overflow) = (Vec::new(), Overflow::Wrap);
    while let [verb, more @ ..] = rest {
        rest = match more {
            [how, more @ ..] if is(verb, "OVERFLOW") => {
                overflow = Overflow::parse(how)?;
                more
            }
            [kind, place, more @ ..] if is(verb, "GET") => {
                all.push((Field::parse(kind, place)?, Operation::Get));
                more
            }
            [kind, place, number, more @ ..] if is(verb, "SET") || is(verb, "INCRBY") => {
                let operation = if is(verb, "SET") { Operation::Set } else { Operation::Add };
                all.push((Field::parse(kind, place)?, operation(integer(number)?, overflow)));
                more
            }
            _ => return syntax(),
        };
    }
    Ok(all)
}

pub(super) fn bitfield(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let operations = operations(&words[2..])?;
    let writes = operations.iter().filter(|(_, operation)| !matches!(operation, Operation::Get));
    let end = writes.map(|(field, _)| field.end()).max().unwrap_or(0);
    if end > 0 && is(&words[0], "BITFIELD_RO") {
        return Err(ReplyError::err("BITFIELD_RO only supports the GET subcommand").into());
    }
    let (entry, ground) = keys.open(&words[1])?;
    // It grows first: if that is refused, nothing has changed.
    let mut is_changed = end > entry.text(ground)?.len();
    if is_changed {
        entry.overwrite(ground, end - 1, &[0])?;
    }
    let mut replies = Vec::with_capacity(operations.len());
    for (field, operation) in operations {
        let at = field.place / 8;
        let window = i128::from_be_bytes(entry.text(ground)?.padded(at)?);
        let before = field.wrapped(window >> field.shift());
        let outcome = operation.outcome(field, before);
        if let Some((after, _)) = outcome.filter(|(after, _)| *after != before) {
            let window = window ^ (((before ^ after) & field.mask()) << field.shift());
            entry.overwrite(ground, at, &window.to_be_bytes()[..field.end() - at])?;
            is_changed = true;
        }
        replies.push(outcome.map_or(Reply::Nil, |(_, told)| Reply::Integer(told as i64)));
    }
    if is_changed {
        ground.notify(Class::String, "setbit");
    }
    Ok(Reply::Array(replies))
}
