//! Values of Redis from 8.6 on and of Valkey from 9.0 on, whose versions of the format nodes do not know.
//!
//! Both keep the types that there were, and give each new layout a number of its own. So any version is read, up to
//! the first thing that is not known. What is new here was checked against Redis 8.8 (version 14) and Valkey 9.1 (80).

use super::reader::{FIELD_DEADLINE_MAX, skip_pieces};
use super::source::{array, number, text};
use super::streams::{self, Version};
use super::{Kind, Part, RdbError, Source, read_value};

/// Valkey counts from here on, and leaves what is below to Redis.
pub(super) const VERSION_OF_VALKEY: u16 = 80;
pub(super) const UNKNOWN: RdbError =
    RdbError::Unsupported("it has something that Redis 8.8 and Valkey 9.1 do not write");

/// How a value is written.
#[derive(Clone, Copy)]
enum Layout {
    /// As up to Redis 7.4.
    Known,
    Stream(Version),
    /// Valkey's hash with fields that expire.
    Fields,
    Array,
}

fn layout(version: u16, kind: u8) -> Option<Layout> {
    match (version, kind) {
        (_, ..=21) | (..VERSION_OF_VALKEY, ..=25) => Some(Layout::Known),
        (VERSION_OF_VALKEY.., 22) => Some(Layout::Fields),
        (13..VERSION_OF_VALKEY, 26) => Some(Layout::Stream(Version::Fourth)),
        (14..VERSION_OF_VALKEY, 27) => Some(Layout::Stream(Version::Fifth)),
        (14..VERSION_OF_VALKEY, 28) => Some(Layout::Array),
        _ => None,
    }
}

/// Whether a value of this type can be gone through.
pub(super) fn is_type(version: u16, kind: u8) -> bool {
    layout(version, kind).is_some()
}

/// Whether it is written as up to Redis 7.4.
pub(super) fn is_as_before(version: u16, kind: u8) -> bool {
    matches!(layout(version, kind), Some(Layout::Known))
}

/// As [`read_value`], of any version.
pub(super) fn read<E: From<RdbError>>(
    version: u16,
    kind: u8,
    source: &mut dyn Source,
    take: &mut dyn FnMut(Part) -> Result<(), E>,
) -> Result<Kind, E> {
    match layout(version, kind).ok_or(UNKNOWN)? {
        Layout::Known => read_value(kind, source, take),
        Layout::Stream(version) => streams::read(version, source, take).map(|()| Kind::Stream),
        Layout::Fields => {
            for _ in 0..number(source)? {
                let (field, value) = (text(source)?, text(source)?);
                // Never is -1.
                take(match u64::try_from(i64::from_le_bytes(array(source)?)) {
                    Ok(at) => Part::ExpiringField(field, value, at.min(FIELD_DEADLINE_MAX)),
                    Err(_) => Part::Field(field, value),
                })?;
            }
            Ok(Kind::ExpiringHash)
        }
        Layout::Array => {
            skip_array(source)?;
            Err(RdbError::Unsupported("it is an array of Redis 8.8, which eraft has not").into())
        }
    }
}

fn skip_array(source: &mut dyn Source) -> Result<(), RdbError> {
    let (count, has_cursor) = (number(source)?, number(source)? == 1);
    if has_cursor {
        number(source)?;
    }
    for _ in 0..count {
        let _index = number(source)?;
        match number(source)? {
            0 | 3 => drop(text(source)?),
            1 | 2 => drop(source.take(8)?),
            _ => return Err(RdbError::Damaged("an array has an element of no known kind")),
        }
    }
    Ok(())
}

/// Goes through what modules of Redis have attached to the next key.
pub(super) fn skip_attached(source: &mut dyn Source) -> Result<(), RdbError> {
    for _ in 0..number(source)? {
        let _class = source.take(4)?;
        skip_pieces(source)?;
    }
    Ok(())
}
