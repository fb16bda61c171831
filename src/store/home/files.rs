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
