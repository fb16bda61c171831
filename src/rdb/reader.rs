//! A value, read piece by piece.

use super::packed::{Form, Packed};
use super::source::{array, byte, number, text};
use super::streams::{self, Version};
use super::{Kind, Part, RdbError, Source};
use bytes::Bytes;

/// Redis keeps them in 48 bits.
pub(super) const FIELD_DEADLINE_MAX: u64 = (1 << 48) - 1;

/// How the rest of a value is written, by its type.
#[derive(Clone, Copy)]
enum Layout {
    Text,
    /// Elements one after the other.
    Plain,
    /// The same with scores as text.
    OldScores,
    /// All elements in one text.
    Packed(Form),
    /// Several such texts.
    ZipLists,
    /// The same, where a large element may stand alone.
    Nodes,
    Stream(Version),
    /// Fields that may expire. The first of them to do so stands in front, since Redis 7.4.0.
    Expiring {
        packed: bool,
        first: bool,
    },
    Module,
}

fn layout(kind: u8) -> Result<(Kind, Layout), RdbError> {
    Ok(match kind {
        0 => (Kind::Text, Layout::Text),
        1 => (Kind::List, Layout::Plain),
        2 => (Kind::Set, Layout::Plain),
        3 => (Kind::SortedSet, Layout::OldScores),
        4 => (Kind::Hash, Layout::Plain),
        5 => (Kind::SortedSet, Layout::Plain),
        9 => (Kind::Hash, Layout::Packed(Form::ZipMap)),
        10 => (Kind::List, Layout::Packed(Form::ZipList)),
        11 => (Kind::Set, Layout::Packed(Form::IntSet)),
        12 => (Kind::SortedSet, Layout::Packed(Form::ZipList)),
        13 => (Kind::Hash, Layout::Packed(Form::ZipList)),
        14 => (Kind::List, Layout::ZipLists),
        15 => (Kind::Stream, Layout::Stream(Version::First)),
        16 => (Kind::Hash, Layout::Packed(Form::ListPack)),
        17 => (Kind::SortedSet, Layout::Packed(Form::ListPack)),
        18 => (Kind::List, Layout::Nodes),
        19 => (Kind::Stream, Layout::Stream(Version::Second)),
        20 => (Kind::Set, Layout::Packed(Form::ListPack)),
        21 => (Kind::Stream, Layout::Stream(Version::Third)),
        7 => (Kind::Hash, Layout::Module),
        22..=25 => {
            (Kind::ExpiringHash, Layout::Expiring { packed: kind % 2 == 1, first: kind >= 24 })
        }
        _ => return Err(RdbError::Damaged("the value is of no known type")),
    })
}

/// Reads a value of this type, and hands over its parts. None comes if it is an empty collection.
///
/// # Errors
/// When it is damaged or cannot be read, or `take` does not want it. What is [`RdbError::Unsupported`] has been gone
/// through, so that others can be read behind it.
pub fn read_value<E: From<RdbError>>(
    kind: u8,
    source: &mut dyn Source,
    take: &mut dyn FnMut(Part) -> Result<(), E>,
) -> Result<Kind, E> {
    let (kind, layout) = layout(kind)?;
    match layout {
        Layout::Text => take(Part::Text(text(source)?))?,
        Layout::Plain | Layout::OldScores => {
            for _ in 0..number(source)? {
                let first = text(source)?;
                take(match kind {
                    Kind::Hash => Part::Field(first, text(source)?),
                    Kind::SortedSet => {
                        let is_old = matches!(layout, Layout::OldScores);
                        Part::Scored(
                            first,
                            if is_old { old_score(source)? } else { score(source)? },
                        )
                    }
                    Kind::Set => Part::Member(first),
                    _ => Part::Element(first),
                })?;
            }
        }
        Layout::Packed(form) => unpack(kind, Packed::read(form, source)?, take)?,
        Layout::ZipLists => {
            for _ in 0..number(source)? {
                unpack(kind, Packed::read(Form::ZipList, source)?, take)?;
            }
        }
        Layout::Nodes => {
            for _ in 0..number(source)? {
                match number(source)? {
                    1 => take(Part::Element(text(source)?))?,
                    2 => unpack(kind, Packed::read(Form::ListPack, source)?, take)?,
                    _ => return Err(RdbError::Damaged("a list has a node of no known kind").into()),
                }
            }
        }
        Layout::Stream(version) => streams::read(version, source, take)?,
        Layout::Expiring { packed, first } => {
            let first = if first { u64::from_le_bytes(array(source)?) } else { 1 };
            read_expiring(source, packed, first, take)?;
        }
        Layout::Module => {
            skip_module(source)?;
            return Err(RdbError::Unsupported("it is a value of a Redis module").into());
        }
    }
    Ok(kind)
}

/// Whether this is a type of hashes whose fields expire.
#[must_use]
pub fn has_expiring_fields(kind: u8) -> bool {
    matches!(layout(kind), Ok((Kind::ExpiringHash, _)))
}

/// A deadline of 0 is none. Unless fields are packed, 1 stands for `first`, and so on.
fn read_expiring<E: From<RdbError>>(
    source: &mut dyn Source,
    is_packed: bool,
    first: u64,
    take: &mut dyn FnMut(Part) -> Result<(), E>,
) -> Result<(), E> {
    let part = |field, value, deadline| match deadline {
        None => Ok(Part::Field(field, value)),
        Some(deadline @ ..=FIELD_DEADLINE_MAX) => Ok(Part::ExpiringField(field, value, deadline)),
        Some(_) => Err(RdbError::Damaged("a field expires at no likely time")),
    };
    if is_packed {
        let mut packed = Packed::read(Form::ListPack, source)?;
        while let Some(field) = packed.next()? {
            let (value, deadline) = (packed.expect()?, packed.expect_number()?.cast_unsigned());
            take(part(field, value, (deadline > 0).then_some(deadline))?)?;
        }
        return Ok(());
    }
    for _ in 0..number(source)? {
        let deadline = number(source)?.checked_sub(1).map(|later| first.saturating_add(later));
        take(part(text(source)?, text(source)?, deadline)?)?;
    }
    Ok(())
}

fn unpack<E: From<RdbError>>(
    kind: Kind,
    mut packed: Packed,
    take: &mut dyn FnMut(Part) -> Result<(), E>,
) -> Result<(), E> {
    while let Some(first) = packed.next()? {
        take(match kind {
            Kind::Hash => Part::Field(first, packed.expect()?),
            Kind::SortedSet => Part::Scored(first, score_of(&packed.expect()?)?),
            Kind::Set => Part::Member(first),
            _ => Part::Element(first),
        })?;
    }
    Ok(())
}

/// Goes through what a module has written: pieces, each with its kind in front.
pub(super) fn skip_module(source: &mut dyn Source) -> Result<(), RdbError> {
    let _module = number(source)?;
    skip_pieces(source)
}

pub(super) fn skip_pieces(source: &mut dyn Source) -> Result<(), RdbError> {
    loop {
        match number(source)? {
            0 => return Ok(()),
            1 | 2 => drop(number(source)?),
            3 => drop(source.take(4)?),
            4 => drop(source.take(8)?),
            5 => drop(text(source)?),
            _ => return Err(RdbError::Damaged("a module's value has a piece of no known kind")),
        }
    }
}

fn score(source: &mut dyn Source) -> Result<f64, RdbError> {
    checked(f64::from_le_bytes(array(source)?))
}

fn old_score(source: &mut dyn Source) -> Result<f64, RdbError> {
    match byte(source)? {
        253 => checked(f64::NAN),
        254 => Ok(f64::INFINITY),
        255 => Ok(f64::NEG_INFINITY),
        length => score_of(&source.take(length.into())?),
    }
}

fn score_of(text: &Bytes) -> Result<f64, RdbError> {
    let score = std::str::from_utf8(text).ok().and_then(|text| text.parse().ok());
    checked(score.unwrap_or(f64::NAN))
}

fn checked(score: f64) -> Result<f64, RdbError> {
    if score.is_nan() { Err(RdbError::Damaged("a score is no number")) } else { Ok(score) }
}
