//! Words as numbers, options and keys, and what is said when they are none.

use crate::database;
use crate::kv::{ReplyError, exceeded, number};
use crate::limits::KEY_BYTES_MAX;
use bytes::Bytes;

/// The result of parsing something.
pub(super) type Answer<T> = Result<T, ReplyError>;

/// A signed number, written as Redis would write it.
pub(super) fn integer(word: &[u8]) -> Answer<i64> {
    number::integer(word).ok_or_else(ReplyError::not_an_integer)
}

/// The number of a database.
pub(super) fn database(word: &[u8]) -> Answer<i32> {
    i32::try_from(integer(word)?).map_err(|_| {
        let (least, most) = (i32::MIN, i32::MAX);
        ReplyError::err(format!("value is out of range, value must between {least} and {most}"))
    })
}

/// Whether a word is this option, in whatever case.
pub(super) fn is(word: &[u8], option: &str) -> bool {
    word.eq_ignore_ascii_case(option.as_bytes())
}

/// A word for an error's text.
pub(super) fn shown(word: &[u8]) -> String {
    String::from_utf8_lossy(word).into_owned()
}

/// A key, unless it is too long.
pub(super) fn key(word: &Bytes) -> Answer<Bytes> {
    if word.len() > KEY_BYTES_MAX {
        return Err(ReplyError::err(format!("{}{KEY_BYTES_MAX} bytes", exceeded::KEY)));
    }
    declared(word)
}

/// One of a script's KEYS. It may be too long for a key, until a command uses it as one: rspamd passes its data there.
pub(super) fn declared(word: &Bytes) -> Answer<Bytes> {
    if database::split(word).0 > 0 {
        let text = format!("{}: use SELECT for other databases", exceeded::RESERVED);
        return Err(ReplyError::err(text));
    }
    Ok(word.clone())
}

/// All of these as keys.
pub(super) fn keys(words: &[Bytes]) -> Answer<Vec<Bytes>> {
    words.iter().map(key).collect()
}

/// Milliseconds to wait.
pub(super) fn timeout(word: &[u8]) -> Answer<u64> {
    let millis = number::integer(word)
        .ok_or_else(|| ReplyError::err("timeout is not an integer or out of range"))?;
    u64::try_from(millis).map_err(|_| ReplyError::err("timeout is negative"))
}
