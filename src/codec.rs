//! Bytes in, values out: postcard with what it leaves to its caller. Nothing may follow the value, a
//! type that holds itself is [`nested`] only so deep, and the input's length was capped before (see `limits`).

use serde::{Deserialize, Deserializer, Serialize, de};
use std::cell::Cell;

/// How deep a value may hold others of its kind. Ours go four deep; a thread's stack ends at some 1,500.
pub const NESTED_MAX: u32 = 64;

thread_local!(static DEPTH_LEFT: Cell<u32> = const { Cell::new(NESTED_MAX) });

/// Why bytes could not be read as a value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// Not a valid encoding: truncated, unknown variant, impossible length.
    #[error("malformed: {0}")]
    Malformed(postcard::Error),
    /// A value, and then bytes that belong to nothing.
    #[error("{0} bytes follow the value")]
    Trailing(usize),
}

/// Appends the encoding of `value` to `out`.
///
/// # Panics
/// When `T` cannot be serialised, which is a property of the type (a bug), not of the value.
pub fn encode_into<T: Serialize + ?Sized>(value: &T, out: &mut Vec<u8>) {
    /// What commonly follows a long field: a vector that is full doubles, for a few bytes more.
    const AFTER: usize = 64;
    struct Extend<'a>(&'a mut Vec<u8>);
    impl postcard::ser_flavors::Flavor for Extend<'_> {
        type Output = ();
        fn try_push(&mut self, data: u8) -> postcard::Result<()> {
            self.0.push(data);
            Ok(())
        }
        fn try_extend(&mut self, data: &[u8]) -> postcard::Result<()> {
            if self.0.capacity() - self.0.len() < data.len() {
                self.0.reserve(data.len() + AFTER);
            }
            self.0.extend_from_slice(data);
            Ok(())
        }
        fn finalize(self) -> postcard::Result<()> {
            Ok(())
        }
    }
    postcard::serialize_with_flavor(value, Extend(out)).expect("a type that serialises");
}

/// The encoding of `value` on its own.
pub fn encode<T: Serialize + ?Sized>(value: &T) -> Vec<u8> {
    let mut out = Vec::new();
    encode_into(value, &mut out);
    out
}

/// Reads one value that fills `bytes` to the end.
///
/// # Errors
/// When the bytes are no encoding of `T`, or something follows it.
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, DecodeError> {
    let (value, rest) = postcard::take_from_bytes(bytes).map_err(DecodeError::Malformed)?;
    if rest.is_empty() { Ok(value) } else { Err(DecodeError::Trailing(rest.len())) }
}

/// Reads a field by which a type holds itself (`deserialize_with`): postcard has no bound for that.
///
/// # Errors
/// When it lies deeper than [`NESTED_MAX`], or cannot be read.
pub fn nested<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<T, D::Error> {
    let left =
        DEPTH_LEFT.get().checked_sub(1).ok_or_else(|| de::Error::custom("nested too deeply"))?;
    with_depth(left, || T::deserialize(from))
}

/// Reads without that bound: an earlier program may have logged what lies deeper.
pub(crate) fn decode_logged<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, DecodeError> {
    with_depth(u32::MAX, || decode(bytes))
}

fn with_depth<T>(left: u32, read: impl FnOnce() -> T) -> T {
    let before = DEPTH_LEFT.replace(left);
    let value = read();
    DEPTH_LEFT.set(before);
    value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_follows_a_value_is_an_error() {
        let mut bytes = encode(&(7u32, "seven"));
        assert_eq!(decode::<(u32, &str)>(&bytes), Ok((7, "seven")));
        bytes.push(0);
        assert_eq!(decode::<(u32, &str)>(&bytes), Err(DecodeError::Trailing(1)));
        bytes.truncate(3);
        assert!(matches!(decode::<(u32, &str)>(&bytes), Err(DecodeError::Malformed(_))));
    }

    #[test]
    fn a_long_field_takes_no_more_memory_than_it_needs() {
        let bytes = encode(&("v".repeat(1_000_000), 7u32));
        assert!(bytes.capacity() < 1_001_000, "{} bytes", bytes.capacity());
    }
}
