//! What DUMP answers: a value's type and the value, then the version of the format and a checksum.

use super::source::{array, byte, text};
use super::{LIBRARY, RdbError, VERSION_NEWEST, VERSION_OF_FUNCTIONS};
use bytes::Bytes;
use crc::{CRC_64_REDIS, Crc, Digest, Table};

/// Sixteen tables: one step for sixteen bytes.
pub(super) static CHECKSUM: Crc<u64, Table<16>> = Crc::<u64, Table<16>>::new(&CRC_64_REDIS);

const FOOTER_BYTES: usize = 10;
const REFUSED: RdbError = RdbError::Damaged("DUMP payload version or checksum are wrong");

/// Seals a value that begins with its type, and comes in parts.
pub struct Seal(Digest<'static, u64, Table<16>>);

impl Default for Seal {
    fn default() -> Self {
        Self(CHECKSUM.digest())
    }
}

impl Seal {
    /// The next part.
    pub fn covers(&mut self, part: &[u8]) {
        self.0.update(part);
    }

    /// The last part, with what ends the whole.
    #[must_use]
    pub fn end(mut self, mut part: Vec<u8>, version: u16) -> Vec<u8> {
        part.extend_from_slice(&version.to_le_bytes());
        self.covers(&part);
        part.extend_from_slice(&self.0.finalize().to_le_bytes());
        part
    }
}

/// Seals a value that begins with its type.
#[must_use]
pub fn sealed(value: Vec<u8>, version: u16) -> Vec<u8> {
    Seal::default().end(value, version)
}

/// The type and the value that were sealed.
///
/// # Errors
/// When they are damaged, or of a version that is not known.
pub fn opened(payload: &Bytes) -> Result<(u8, Bytes), RdbError> {
    let mut value = content(payload)?;
    Ok((byte(&mut value).map_err(|_| REFUSED)?, value))
}

/// The texts of the libraries in what FUNCTION DUMP answered.
///
/// # Errors
/// When it is damaged, something else, or has more than `bytes_max` bytes.
pub fn libraries(payload: &Bytes, bytes_max: usize) -> Result<Vec<Bytes>, RdbError> {
    let (mut rest, mut texts, mut bytes) = (content(payload)?, Vec::new(), 0);
    while !rest.is_empty() {
        if byte(&mut rest)? != LIBRARY {
            return Err(RdbError::Damaged("given type is not a function"));
        }
        let text = text(&mut rest)?;
        bytes += size_of::<Bytes>() + text.len();
        if bytes > bytes_max {
            return Err(RdbError::Unsupported("the libraries are too large"));
        }
        texts.push(text);
    }
    Ok(texts)
}

/// What FUNCTION DUMP answered, as a dump file.
///
/// # Errors
/// When it is damaged.
pub fn as_file(payload: &Bytes) -> Result<Vec<u8>, RdbError> {
    let head = format!("REDIS{VERSION_OF_FUNCTIONS:04}");
    let mut file = [head.as_bytes(), &content(payload)?, &[0xff]].concat();
    file.extend(CHECKSUM.checksum(&file).to_le_bytes());
    Ok(file)
}

fn content(payload: &Bytes) -> Result<Bytes, RdbError> {
    let (value, version) = unsealed(payload)?;
    if version > VERSION_NEWEST { Err(REFUSED) } else { Ok(value) }
}

/// What was sealed, and its version, whichever that is.
pub(super) fn unsealed(payload: &Bytes) -> Result<(Bytes, u16), RdbError> {
    let at = payload.len().checked_sub(FOOTER_BYTES).ok_or(REFUSED)?;
    let (value, mut footer) = (payload.slice(..at), payload.slice(at..));
    let version = u16::from_le_bytes(array(&mut footer)?);
    let checksum = u64::from_le_bytes(array(&mut footer)?);
    if checksum != CHECKSUM.checksum(&payload[..at + 2]) {
        return Err(REFUSED);
    }
    Ok((value, version))
}
