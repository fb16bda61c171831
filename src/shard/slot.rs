//! From a key to its bucket: CRC16 of the key, or of its hash tag, modulo 16,384, as Redis Cluster does it.
//!
//! Stands apart because everybody needs it (parsing, routing, apply) and because clients compute the
//! same number on their own: this function may never change.

use crate::database;
use crate::ids::Bucket;
use crate::limits::BUCKETS;
use crc::{CRC_16_XMODEM, Crc, Table};
use memchr::memchr;

/// Takes 16 bytes at a time: a key's bucket is computed at several steps of its way.
static CRC16: Crc<u16, Table<16>> = Crc::<u16, Table<16>>::new(&CRC_16_XMODEM);

/// Most keys are no longer.
const PADDED_BYTES: usize = 64;

/// The bucket of `key`.
///
/// If the key contains a `{` and, after it, a `}` with at least one byte between the first `{` and
/// the first `}` that follows, only those bytes count, so that a user can put keys into one bucket.
///
/// A key is in the same bucket in each database.
#[must_use]
pub fn bucket_of(key: &[u8]) -> Bucket {
    Bucket(checksum(hashed_part(database::split(key).1)) % BUCKETS)
}

/// What is left over of 16 bytes would be taken one by one. This CRC begins at 0, so zeros in front change nothing.
fn checksum(bytes: &[u8]) -> u16 {
    let mut padded = [0; PADDED_BYTES];
    let Some(start) = PADDED_BYTES.checked_sub(bytes.len()).filter(|_| bytes.len() % 16 > 3) else {
        return CRC16.checksum(bytes);
    };
    padded[start..].copy_from_slice(bytes);
    CRC16.checksum(&padded[start - start % 16..])
}

/// The bytes of `key` that decide its bucket.
fn hashed_part(key: &[u8]) -> &[u8] {
    let Some(open) = memchr(b'{', key) else {
        return key;
    };
    let after = &key[open + 1..];
    match memchr(b'}', after) {
        None | Some(0) => key,
        Some(close) => &after[..close],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zeros_in_front_change_no_checksum() {
        let bytes = Vec::from_iter(1..=100);
        for key in (0..bytes.len()).map(|length| &bytes[..length]) {
            assert_eq!(checksum(key), CRC16.checksum(key));
        }
    }

    #[test]
    fn known_keys_have_their_known_bucket() {
        assert_eq!(bucket_of(b"123456789"), Bucket(12_739));
        assert_eq!(bucket_of(b"foo"), Bucket(12_182));
        assert_eq!(bucket_of(b"bar"), Bucket(5_061));
        assert_eq!(bucket_of(b""), Bucket(0));
    }

    #[test]
    fn a_key_has_the_same_bucket_in_each_database() {
        for key in ["a", "{tag}b", ""].map(|key| bytes::Bytes::from_static(key.as_bytes())) {
            assert_eq!(bucket_of(&database::stored(9, &key)), bucket_of(&key));
        }
    }

    #[test]
    fn only_the_first_tag_that_is_not_empty_counts() {
        assert_eq!(bucket_of(b"{user1000}.following"), bucket_of(b"user1000"));
        assert_eq!(bucket_of(b"{user1000}.following"), bucket_of(b"{user1000}.followers"));
        assert_eq!(hashed_part(b"foo{}{bar}"), b"foo{}{bar}");
        assert_eq!(hashed_part(b"foo{{bar}}zap"), b"{bar");
        assert_eq!(hashed_part(b"foo{bar}{zap}"), b"bar");
        assert_eq!(hashed_part(b"foo}{bar"), b"foo}{bar");
        assert_eq!(hashed_part(b"}{a}"), b"a");
    }

    #[test]
    fn every_bucket_is_reached_and_none_beyond() {
        let mut seen = vec![false; usize::from(BUCKETS)];
        for number in 0..400_000u32 {
            seen[usize::from(bucket_of(number.to_string().as_bytes()).0)] = true;
        }
        assert!(seen.iter().all(|&reached| reached));
    }
}
