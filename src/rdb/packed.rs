//! Small collections that stand in one text: how Redis keeps them in memory.

use super::source::{array, byte, text};
use super::{RdbError, Source};
use bytes::Bytes;

/// In which way.
#[derive(Clone, Copy, Debug)]
pub(super) enum Form {
    /// Since Redis 7.
    ListPack,
    /// Until then.
    ZipList,
    /// Hashes before Redis 2.6.
    ZipMap,
    /// Sets of numbers.
    IntSet,
}

/// Its elements, one after the other.
#[derive(Clone, Debug)]
pub(super) struct Packed {
    form: Form,
    rest: Bytes,
    /// Of each number of an [`Form::IntSet`], bytes.
    width: u32,
    /// The next one is a value of a [`Form::ZipMap`], which has padding.
    is_value: bool,
    /// See [`Source::has_only_old_packs`].
    is_old: bool,
}

/// The byte after the last element.
const END: u8 = 0xff;

impl Packed {
    /// The one in the next text.
    pub(super) fn read(form: Form, source: &mut dyn Source) -> Result<Self, RdbError> {
        let mut rest = text(source)?;
        let whole = rest.len();
        let length = |bytes: [u8; 4]| usize::try_from(u32::from_le_bytes(bytes));
        let mut width = 0;
        let is_whole = match form {
            Form::ListPack => {
                let length = length(array(&mut rest)?);
                rest.take(2)?;
                length == Ok(whole)
            }
            Form::ZipList => {
                let length = length(array(&mut rest)?);
                rest.take(6)?;
                length == Ok(whole)
            }
            Form::ZipMap => {
                rest.take(1)?;
                true
            }
            Form::IntSet => {
                width = u32::from_le_bytes(array(&mut rest)?);
                let count = u32::from_le_bytes(array(&mut rest)?);
                matches!(width, 2 | 4 | 8)
                    && u64::from(count) * u64::from(width) == rest.len() as u64
            }
        };
        if !is_whole {
            return Err(RdbError::Damaged("the length of a packed collection is wrong"));
        }
        Ok(Self { form, rest, width, is_value: false, is_old: source.has_only_old_packs() })
    }

    /// The next element; `None` after the last one.
    pub(super) fn next(&mut self) -> Result<Option<Bytes>, RdbError> {
        if matches!(self.form, Form::IntSet) {
            let is_over = self.rest.is_empty();
            return if is_over { Ok(None) } else { integer(&mut self.rest, self.width).map(Some) };
        }
        if self.rest.first() == Some(&END) {
            let is_last = self.rest.len() == 1;
            let damaged = RdbError::Damaged("something follows the end of a packed collection");
            return if is_last { Ok(None) } else { Err(damaged) };
        }
        match self.form {
            Form::ListPack => of_list_pack(&mut self.rest, self.is_old),
            Form::ZipList => of_zip_list(&mut self.rest),
            Form::ZipMap | Form::IntSet => {
                let length = zip_map_length(&mut self.rest)?;
                let padding = if self.is_value { byte(&mut self.rest)? } else { 0 };
                self.is_value = !self.is_value;
                let text = self.rest.take(length)?;
                self.rest.take(padding.into())?;
                Ok(text)
            }
        }
        .map(Some)
    }

    /// The next one, which has to be there.
    pub(super) fn expect(&mut self) -> Result<Bytes, RdbError> {
        self.next()?.ok_or(RdbError::Damaged("a packed collection ends too early"))
    }

    /// The next one as a number.
    pub(super) fn expect_number(&mut self) -> Result<i64, RdbError> {
        let text = self.expect()?;
        let number = std::str::from_utf8(&text).ok().and_then(|text| text.parse().ok());
        number.ok_or(RdbError::Damaged("a packed collection has a text in place of a number"))
    }
}

/// A signed number of so many bytes, the lowest first.
fn integer(rest: &mut Bytes, width: u32) -> Result<Bytes, RdbError> {
    let bytes = rest.take(width.into())?;
    let number = bytes.iter().rev().fold(0_i64, |number, byte| number << 8 | i64::from(*byte));
    Ok(signed(number, width * 8).to_string().into())
}

/// A number of which the highest of so many bits is the sign.
fn signed(number: i64, bits: u32) -> i64 {
    let unused = 64 - bits;
    number << unused >> unused
}

fn of_list_pack(rest: &mut Bytes, is_old: bool) -> Result<Bytes, RdbError> {
    let before = rest.len();
    let first = byte(rest)?;
    let low = u64::from(first);
    let element = match first {
        0..=0x7f => first.to_string().into(),
        0x80..=0xbf => rest.take(low & 0x3f)?,
        0xc0..=0xdf => {
            let number = i64::from(first & 0x1f) << 8 | i64::from(byte(rest)?);
            signed(number, 13).to_string().into()
        }
        0xe0..=0xef => {
            let length = (low & 0x0f) << 8 | u64::from(byte(rest)?);
            rest.take(length)?
        }
        0xf0 => {
            let length = u32::from_le_bytes(array(rest)?);
            rest.take(length.into())?
        }
        0xf1 => integer(rest, 2)?,
        0xf2 => integer(rest, 3)?,
        0xf3 => integer(rest, 4)?,
        0xf4 => integer(rest, 8)?,
        _ => return Err(RdbError::Damaged("an element of a list pack is of no known kind")),
    };
    // Behind it stands its length, for those who come from the other end. Of the three that just fill their bytes it
    // has a 0 in front, which Redis leaves out from 8.8 on and Valkey from 9.1 on (`lpEncodeBacklen`).
    let length = before - rest.len();
    let is_short =
        !is_old && matches!(length, 16_383 | 2_097_151 | 268_435_455) && rest.first() != Some(&0);
    rest.take(back_length(length) - u64::from(is_short))?;
    Ok(element)
}

/// Bytes of the number that says how long an element of a list pack is.
pub(super) fn back_length(element: usize) -> u64 {
    match element {
        0..=127 => 1,
        128..=16_382 => 2,
        16_383..=2_097_150 => 3,
        2_097_151..=268_435_454 => 4,
        _ => 5,
    }
}

fn of_zip_list(rest: &mut Bytes) -> Result<Bytes, RdbError> {
    // How long the one before it is.
    if byte(rest)? == 254 {
        rest.take(4)?;
    }
    let first = byte(rest)?;
    let low = u64::from(first & 0x3f);
    match first {
        0..=0x3f => rest.take(low),
        0x40..=0x7f => {
            let length = low << 8 | u64::from(byte(rest)?);
            rest.take(length)
        }
        0x80..=0xbf => {
            let length = u32::from_be_bytes(array(rest)?);
            rest.take(length.into())
        }
        0xc0 => integer(rest, 2),
        0xd0 => integer(rest, 4),
        0xe0 => integer(rest, 8),
        0xf0 => integer(rest, 3),
        0xfe => integer(rest, 1),
        0xf1..=0xfd => Ok((first - 0xf1).to_string().into()),
        _ => Err(RdbError::Damaged("an element of a zip list is of no known kind")),
    }
}

fn zip_map_length(rest: &mut Bytes) -> Result<u64, RdbError> {
    Ok(match byte(rest)? {
        254 => u32::from_le_bytes(array(rest)?).into(),
        length => length.into(),
    })
}

/// A text that is exactly how this number is written.
fn number_of(text: &[u8]) -> Option<i64> {
    let number: i64 = std::str::from_utf8(text).ok()?.parse().ok()?;
    (number.to_string().as_bytes() == text).then_some(number)
}

/// Appends an element as list packs have it.
pub(super) fn put_element(packed: &mut Vec<u8>, element: &[u8]) {
    let before = packed.len();
    match (number_of(element), element.len()) {
        (Some(number @ 0..=127), _) => packed.push(number as u8),
        (Some(number), _) => {
            let widths = [(0xf1, 2), (0xf2, 3), (0xf3, 4)];
            let fits = |(_, width): &(u8, u32)| signed(number, width * 8) == number;
            let (kind, width) = widths.into_iter().find(fits).unwrap_or((0xf4, 8));
            packed.push(kind);
            packed.extend_from_slice(&number.to_le_bytes()[..width as usize]);
        }
        (None, length) => {
            match length {
                0..=63 => packed.push(0x80 | length as u8),
                64..=4095 => packed.extend_from_slice(&(0xe000 | length as u16).to_be_bytes()),
                _ => {
                    packed.push(0xf0);
                    packed.extend_from_slice(&(length as u32).to_le_bytes());
                }
            }
            packed.extend_from_slice(element);
        }
    }
    // Read from its end: seven bits a byte, the lowest last, and a mark on all that go on.
    let mut length = packed.len() - before;
    let at = packed.len();
    packed.resize(at + back_length(length) as usize, 0);
    for byte in packed[at..].iter_mut().rev() {
        *byte = (length & 0x7f) as u8 | 0x80;
        length >>= 7;
    }
    packed[at] &= 0x7f;
}
