//! The small files of a data directory, which are replaced whole.

use super::error::HomeError;
use crate::store::private;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

pub(super) fn read<T: for<'a> Deserialize<'a>>(path: &Path) -> Result<Option<T>, HomeError> {
    let text = match fs::read(path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(HomeError::Io { path: path.to_owned(), error }),
    };
    serde_json::from_slice(&text)
        .map(Some)
        .map_err(|error| HomeError::Damaged { path: path.to_owned(), error: error.to_string() })
}

pub(super) fn write<T: Serialize>(dir: &Path, name: &str, value: &T) -> Result<(), HomeError> {
    write_bytes(dir, name, &serde_json::to_vec_pretty(value).expect("our own types are JSON"))
}

pub(super) fn write_bytes(dir: &Path, name: &str, text: &[u8]) -> Result<(), HomeError> {
    let path = dir.join(name);
    let fresh = dir.join(format!("{name}.new"));
    let written = (|| {
        let mut file = private::options().create(true).truncate(true).open(&fresh)?;
        file.write_all(text)?;
        file.sync_all()?;
        fs::rename(&fresh, &path)?;
        File::open(dir)?.sync_all()
    })();
    written.map_err(|error| HomeError::Io { path, error })
}

/// Ends a file that has a checksum, behind that.
const SEAL: &[u8] = b"crc32c";

/// The bytes with their checksum.
pub(super) fn sealed(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    bytes.extend(SEAL);
    bytes
}

/// What a file has besides its checksum, unless that is wrong. One whose end is damaged has bytes left over when it is
/// decoded.
pub(super) fn unsealed(file: &[u8]) -> Option<&[u8]> {
    match file.strip_suffix(SEAL).and_then(<[u8]>::split_last_chunk) {
        Some((bytes, sum)) => (crc32c::crc32c(bytes).to_le_bytes() == *sum).then_some(bytes),
        None => Some(file),
    }
}
