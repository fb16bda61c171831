//! The cursor of SCAN: a place in the order of all keys, bucket first and then the key's hash.
//!
//! It holds no state of any node, so it stays valid on another node, after a change of leader and after
//! a bucket has moved. 0 is the start and, as an answer, the end.
//!
//! *A scan over several groups.* The buckets are cut into ranges of one owner each. For a cursor, the
//! router finds the range that holds the cursor's bucket and asks its owner with `until` set to the
//! first bucket behind the range. If the answer's cursor is not 0, it is the client's next cursor. If
//! it is 0, this range is done: the next cursor is [`cursor`]`(until, 0)`, and after the last range 0.
//! A router may know less than the groups: a page ends before the first bucket that its group does not
//! serve, and is sent on if that is the cursor's own. So 0 says that every bucket up to `until` was served.
//!
//! Must always hold: the cursor of an answer is larger than the one that was asked with, so every scan
//! ends; and a key that is there during the whole scan is behind exactly one of its cursors.
//!
//! *Redis clients* get cursors that are shorter: some keep them as floating-point numbers, which are whole
//! only below 2^53. Such a cursor names a place a little before the true one, so some keys may come twice,
//! as they may in Redis.
//!
//! ```text
//! bucket, 14 bits │ hash, its first 30 bits │ MARK, 9 bits
//! ```

use super::hash::HASH_BITS;
use crate::database::{self, stored};
use crate::ids::Bucket;
use bytes::Bytes;

/// The most keys that one page looks at, whatever count it was asked with.
pub const PAGE_KEYS_MAX: usize = 10_000;
/// Bytes of keys after which a page ends early.
pub const PAGE_BYTES_MAX: usize = 1024 * 1024;

/// Larger whole numbers are not all floating-point numbers.
const TOLD_MAX: u64 = 1 << 53;
/// The last bits of a cursor that a Redis client is not told.
const UNTOLD_BITS: u32 = 18;
/// Tells such a cursor from one of an earlier release, which ends so by chance once in 512 times.
const MARK: u64 = 0b1_0110_1011;
const MARK_BITS: u32 = 9;

/// The cursor at this hash of this bucket. Of bucket 0 and hash 0 it is the start.
#[must_use]
pub fn cursor(bucket: Bucket, hash: u64) -> u64 {
    (u64::from(bucket.0) << HASH_BITS) | (hash & hash_mask())
}

/// The bucket and the hash at which to go on. Of a number that a client made up, the bucket may not
/// exist; then nothing is left to scan.
#[must_use]
pub fn split(cursor: u64) -> (Bucket, u64) {
    let bucket = u16::try_from(cursor >> HASH_BITS).expect("16 bits are left");
    (Bucket(bucket), cursor & hash_mask())
}

/// What a Redis client is told of this cursor: below 2^53, and larger for a larger cursor, or the same.
#[must_use]
pub fn told(cursor: u64) -> u64 {
    if cursor == 0 { 0 } else { ((cursor >> UNTOLD_BITS) << MARK_BITS) | MARK }
}

/// The cursor that a Redis client was told. One without a mark was told by a node of an earlier release,
/// which told all of it.
#[must_use]
pub fn meant(told: u64) -> u64 {
    let is_marked = told < TOLD_MAX && told % (1 << MARK_BITS) == MARK;
    if is_marked { (told >> MARK_BITS) << UNTOLD_BITS } else { told }
}

fn hash_mask() -> u64 {
    (1 << HASH_BITS) - 1
}

/// A pattern for keys of a database: it names that as they do.
#[must_use]
pub fn pattern_in(database: u8, pattern: Option<Bytes>) -> Option<Bytes> {
    match (database, pattern) {
        // Escaped, its first byte means the same, and begins no mark.
        (0, Some(pattern)) if database::split(&pattern).0 > 0 => {
            Some([b"\\", &pattern[..]].concat().into())
        }
        (0, pattern) => pattern,
        (_, pattern) => Some(stored(database, &pattern.unwrap_or(Bytes::from_static(b"*")))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::BUCKETS;
    use proptest::prelude::*;

    #[test]
    fn a_cursor_is_bucket_and_hash() {
        for (bucket, hash) in [(0, 0), (0, 1), (7, hash_mask()), (BUCKETS - 1, hash_mask())] {
            let packed = cursor(Bucket(bucket), hash);
            assert_eq!(split(packed), (Bucket(bucket), hash));
            assert!(i64::try_from(packed).is_ok(), "some clients keep it signed");
        }
        assert!(cursor(Bucket(1), 0) > cursor(Bucket(0), hash_mask()));
        assert_eq!((told(0), meant(0)), (0, 0));
        assert_eq!(split(u64::MAX).0, Bucket(u16::MAX));
    }

    proptest! {
        #[test]
        fn clients_are_told_whole_numbers_that_leave_no_key_out(
            bucket in 0..BUCKETS, hash in 0..=hash_mask(), more in 0..1_u64 << 40,
        ) {
            let place = cursor(Bucket(bucket), hash);
            let number = told(place);
            prop_assert!(number < TOLD_MAX && (number as f64) as u64 == number);
            prop_assert!(place == 0 || number > 0, "0 is the end");
            let back = meant(number);
            prop_assert!(back <= place && place - back < 1 << UNTOLD_BITS);
            prop_assert!(told(place + more) >= number);
            // Of a scan that was begun before an upgrade.
            prop_assert!(place % 512 == MARK || meant(place) == place);
        }
    }
}
