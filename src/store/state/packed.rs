//! Large rows are packed before fjall gets them.
//!
//! ```text
//! data row    as it was given, or    0xff │ its length u32 LE │ packed (LZ4)
//! ```
//!
//! fjall packs blocks by itself, and that costs memory: lsm-tree 3.1.14 keeps the last key of each block until a
//! partition of the index is written, and a key is a part of its block as it was read and unpacked. So a compaction
//! may have all of a table of large rows in memory, and values that pack to a hundredth made gigabytes of it. What is
//! packed already takes no more there than on disk.

use super::store::StateError;
use crate::rows;
use bytes::Bytes;
use lz4_flex::block::{compress_into, decompress_into, get_maximum_output_size};
use std::borrow::Cow;

/// No data row of a group begins so. Any other that does is always packed.
const PACKED: u8 = 0xff;
/// Smaller rows share a block of fjall's (4 KiB).
const BYTES_MIN: usize = 4 * 1024;
/// So much of a row is packed first, to see whether it is worth it. A part of a long string, 16 KiB and a header, is
/// its own sample.
const SAMPLE_BYTES: usize = 17 * 1024;
/// The mark and the length.
const HEADER: usize = 1 + size_of::<u32>();

/// The row's value as it is to be stored.
pub(super) fn pack<'a>(key: &[u8], value: &'a [u8]) -> Cow<'a, [u8]> {
    let looks_packed = value.first() == Some(&PACKED);
    if !(looks_packed || value.len() >= BYTES_MIN) || !is_data(key) {
        return Cow::Borrowed(value);
    }
    let sample = &value[..value.len().min(SAMPLE_BYTES)];
    let tried = packed(sample);
    let packs_well = tried.as_ref().is_some_and(|tried| tried.len() <= sample.len() / 3 * 2);
    let packed = match packs_well || looks_packed {
        false => None,
        true if sample.len() == value.len() => tried,
        true => packed(value),
    };
    match packed {
        Some(packed) if looks_packed || packed.len() < value.len() => Cow::Owned(packed),
        _ => Cow::Borrowed(value),
    }
}

fn is_data(key: &[u8]) -> bool {
    rows::home(key).is_some_and(|home| home.bucket.is_some())
}

fn packed(value: &[u8]) -> Option<Vec<u8>> {
    let length = u32::try_from(value.len()).ok()?;
    let mut packed = vec![0; HEADER + get_maximum_output_size(value.len())];
    packed[0] = PACKED;
    packed[1..HEADER].copy_from_slice(&length.to_le_bytes());
    let bytes = compress_into(value, &mut packed[HEADER..]).ok()?;
    packed.truncate(HEADER + bytes);
    Some(packed)
}

pub(super) fn is_packed(key: &[u8], stored: &[u8]) -> bool {
    stored.first() == Some(&PACKED) && is_data(key)
}

/// The row's value as it was given; `None` if it stands there as it is.
///
/// # Errors
/// When it cannot be what was packed.
pub(super) fn unpack(key: &[u8], stored: &[u8]) -> Result<Option<Bytes>, StateError> {
    if !is_packed(key, stored) {
        return Ok(None);
    }
    let damaged = || StateError::Unreadable("a packed row is damaged".to_owned());
    let (header, rest) = stored.split_at_checked(HEADER).ok_or_else(damaged)?;
    let length = u32::from_le_bytes(header[1..].try_into().map_err(|_| damaged())?) as usize;
    // LZ4 packs to a 255th at best.
    if length / 256 > rest.len() {
        return Err(damaged());
    }
    let mut value = vec![0; length];
    let bytes = decompress_into(rest, &mut value).map_err(|_| damaged())?;
    if bytes == length { Ok(Some(value.into())) } else { Err(damaged()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Bucket, Epoch, GroupId};
    use crate::rows::{RowGeneration, bucket_prefix, meta_key};
    use proptest::prelude::*;

    fn data() -> Vec<u8> {
        bucket_prefix(GroupId(1), RowGeneration(1), Bucket(7), Epoch(1))
    }

    fn round(key: &[u8], value: &[u8]) -> usize {
        let stored = pack(key, value);
        let back = unpack(key, &stored).unwrap();
        assert_eq!(back.as_deref().unwrap_or(&stored), value);
        stored.len()
    }

    #[test]
    fn what_packs_well_is_packed_and_nothing_else() {
        let text = "all happy families are alike; ".repeat(1_000);
        let value = [&[1][..], text.as_bytes()].concat();
        assert!(round(&data(), &value) < value.len() / 10);
        assert_eq!(round(&data(), &value[..1_000]), 1_000);
        // A row of the machine's own may begin with any byte.
        let meta = meta_key(GroupId(1), RowGeneration(1), b"x");
        let value = vec![0xff; 10_000];
        assert_eq!(round(&meta, &value), value.len());
        let mut noise = vec![0; 100_000];
        getrandom::fill(&mut noise).unwrap();
        let value = [&[0][..], &noise].concat();
        assert_eq!(round(&data(), &value), value.len());
        assert!(round(&data(), &[PACKED]) > 1);
    }

    proptest! {
        #[test]
        fn any_value_comes_back(first in any::<u8>(), unit in prop::collection::vec(any::<u8>(), 1..64), times in 1_usize..2_000) {
            round(&data(), &[&[first][..], &unit.repeat(times)].concat());
        }

        #[test]
        fn damage_is_no_panic(at in 0_usize..300, with in any::<u8>()) {
            let value = [&[0][..], &b"0123456789".repeat(5_000)].concat();
            let mut stored = pack(&data(), &value).into_owned();
            let at = at % stored.len();
            stored[at] = with;
            let _ = unpack(&data(), &stored);
        }
    }
}
