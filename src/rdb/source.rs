//! Where a value is read from, and what it is made of: numbers and texts.

use super::{RdbError, lzf};
use crate::limits::VALUE_BYTES_MAX;
use bytes::Bytes;

/// Bytes in order.
pub trait Source {
    /// The next ones, exactly so many. The number may be wrong: no more memory is taken than there are bytes.
    ///
    /// # Errors
    /// When there are not so many, or they cannot be read.
    fn take(&mut self, count: u64) -> Result<Bytes, RdbError>;

    /// Bytes that a packed text may come to.
    fn text_bytes_max(&self) -> u64 {
        VALUE_BYTES_MAX as u64
    }

    /// Whether all its list packs are taken for those of Redis before 8.8.
    fn has_only_old_packs(&self) -> bool {
        false
    }
}

/// A value whose list packs are read as those of Redis before 8.8, as RESTORE does below feature level 36.
pub struct OldPacks<'a>(pub &'a mut Bytes);

impl Source for OldPacks<'_> {
    fn take(&mut self, count: u64) -> Result<Bytes, RdbError> {
        Source::take(self.0, count)
    }

    fn has_only_old_packs(&self) -> bool {
        true
    }
}

impl Source for Bytes {
    fn take(&mut self, count: u64) -> Result<Bytes, RdbError> {
        let count = usize::try_from(count).ok().filter(|count| *count <= self.len());
        Ok(self.split_to(count.ok_or(RdbError::Damaged("the value ends too early"))?))
    }
}

pub(super) fn array<const N: usize>(source: &mut dyn Source) -> Result<[u8; N], RdbError> {
    let bytes = source.take(N as u64)?;
    Ok(*bytes.first_chunk().expect("exactly so many"))
}

pub(super) fn byte(source: &mut dyn Source) -> Result<u8, RdbError> {
    array(source).map(|[byte]| byte)
}

/// A length, or how else a text is written.
enum Length {
    Number(u64),
    Other(u8),
}

fn length_or_other(source: &mut dyn Source) -> Result<Length, RdbError> {
    let first = byte(source)?;
    Ok(Length::Number(match first >> 6 {
        0 => first.into(),
        1 => u64::from(first & 0x3f) << 8 | u64::from(byte(source)?),
        3 => return Ok(Length::Other(first & 0x3f)),
        _ => match first {
            0x80 => u32::from_be_bytes(array(source)?).into(),
            0x81 => u64::from_be_bytes(array(source)?),
            _ => return Err(RdbError::Damaged("a length is of no known kind")),
        },
    }))
}

/// A number of things that follow, or any other number.
pub(super) fn number(source: &mut dyn Source) -> Result<u64, RdbError> {
    match length_or_other(source)? {
        Length::Number(number) => Ok(number),
        Length::Other(_) => Err(RdbError::Damaged("a text stands where a number should")),
    }
}

pub(super) fn text(source: &mut dyn Source) -> Result<Bytes, RdbError> {
    let number = match length_or_other(source)? {
        Length::Number(length) => return source.take(length),
        Length::Other(0) => i8::from_le_bytes(array(source)?).into(),
        Length::Other(1) => i16::from_le_bytes(array(source)?).into(),
        Length::Other(2) => i32::from_le_bytes(array(source)?),
        Length::Other(3) => {
            let (packed, length) = (number(source)?, number(source)?);
            let most = source.text_bytes_max();
            return lzf::unpacked(&source.take(packed)?, length, most);
        }
        Length::Other(_) => return Err(RdbError::Damaged("a text is of no known kind")),
    };
    Ok(number.to_string().into())
}
