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
//! *Redis clients* get cursors that are shorter, also from HSCAN and its kin: some keep them as floating-point
//! numbers, which Lua 5.1 and PHP write with 14 digits. So the last bits are left out, and a page ends where the
//! others change. A mark tells such a cursor from those of earlier feature levels, which are still understood.
//!
//! ```text
//! SCAN    bucket, 14 bits │ hash, its first 30 bits │ mark, 2 bits
//! HSCAN                     hash, its first 32 bits │ mark, 14 bits
//! ```

use super::hash::HASH_BITS;
use crate::database::{self, stored};
use crate::ids::Bucket;
use bytes::Bytes;

/// The most keys that one page looks at, whatever count it was asked with.
pub const PAGE_KEYS_MAX: usize = 10_000;
/// Bytes of keys after which a page ends early.
pub const PAGE_BYTES_MAX: usize = 1024 * 1024;

/// From this feature level on cursors are below 10^14.
const SHORT_LEVEL: u32 = 19;

/// How cursors are told to Redis clients.
#[derive(Clone, Copy, Debug)]
pub struct Form {
    /// The last bits of a cursor that are left out.
    untold_bits: u32,
    /// What stands there instead, and its bits.
    mark: (u64, u32),
    /// What is told has no more bits.
    bits: u32,
    /// What a number means that has not this form.
    earlier: Option<&'static Form>,
}

impl Form {
    /// All of it.
    const WHOLE: Self = Self { untold_bits: 0, mark: (0, 0), bits: 63, earlier: None };
    /// Of SCAN at earlier levels: floating-point numbers are whole below 2^53. A whole cursor, as the first
    /// release told it, has this mark once in 512 times.
    const FLOAT: Self = Self { untold_bits: 18, mark: (0b1_0110_1011, 9), bits: 53, earlier: None };
    const KEYS: Self =
        Self { untold_bits: 18, mark: (0b10, 2), bits: 46, earlier: Some(&Self::FLOAT) };
    /// A whole cursor looks like one of these once in 65,536 times.
    const ELEMENTS: Self = Self { untold_bits: 16, mark: (0x2b6d, 14), bits: 46, earlier: None };

    /// That of SCAN at a feature level.
    #[must_use]
    pub fn of_keys(level: u32) -> Self {
        if level >= SHORT_LEVEL { Self::KEYS } else { Self::FLOAT }
    }

    /// That of HSCAN and its kin, whose cursor is a hash.
    #[must_use]
    pub fn of_elements(level: u32) -> Self {
        if level >= SHORT_LEVEL { Self::ELEMENTS } else { Self::WHOLE }
    }

    /// That by which the pages of SCAN end: at earlier levels between any two hashes, so keys may come twice.
    #[must_use]
    pub fn of_pages(level: u32) -> Self {
        if level >= SHORT_LEVEL { Self::KEYS } else { Self::WHOLE }
    }

    /// What a client is told of this cursor: larger for a larger one, or the same.
    #[must_use]
    pub fn told(self, cursor: u64) -> u64 {
        let (mark, mark_bits) = self.mark;
        if cursor == 0 { 0 } else { ((cursor >> self.untold_bits) << mark_bits) | mark }
    }

    /// The cursor that a client was told, or one a little before it.
    #[must_use]
    pub fn meant(self, told: u64) -> u64 {
        let (mark, mark_bits) = self.mark;
        if told >> self.bits == 0 && told % (1 << mark_bits) == mark {
            return (told >> mark_bits) << self.untold_bits;
        }
        self.earlier.map_or(told, |earlier| earlier.meant(told))
    }

    /// Whether a page may end between these hashes; there is none before its first.
    #[must_use]
    pub fn tells_apart(self, before: Option<u64>, hash: u64) -> bool {
        before.is_none_or(|before| (before ^ hash) >> self.untold_bits != 0)
    }
}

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
        assert_eq!(split(u64::MAX).0, Bucket(u16::MAX));
    }

    proptest! {
        #[test]
        fn clients_are_told_short_numbers_that_leave_no_key_out(
            bucket in 0..BUCKETS, hash in 0..=hash_mask(), more in 0..1_u64 << 40,
        ) {
            let place = cursor(Bucket(bucket), hash);
            for (form, place, limit, step) in [
                (Form::KEYS, place, 10_u64.pow(14), 1 << 18),
                (Form::ELEMENTS, hash, 10_u64.pow(14), 1 << 16),
                (Form::FLOAT, place, 1 << 53, 1 << 18),
            ] {
                let number = form.told(place);
                prop_assert!(number < limit && (number as f64) as u64 == number);
                prop_assert_eq!((place == 0, form.meant(0)), (number == 0, 0), "0 is the end");
                let back = form.meant(number);
                prop_assert!(back <= place && place - back < step);
                prop_assert!(!form.tells_apart(Some(back), place));
                prop_assert!(form.told(place + more) >= number);
            }
            // Of a scan that was begun before an upgrade.
            let earlier = Form::FLOAT.told(place);
            prop_assert_eq!(Form::KEYS.meant(earlier), place >> 18 << 18);
            let looks_marked = place % 512 == 0b1_0110_1011;
            prop_assert!(looks_marked || Form::FLOAT.meant(place) == place);
            let looks_short = place < 1 << 46 && place % 4 == 0b10;
            prop_assert!(looks_marked || looks_short || Form::KEYS.meant(place) == place);
        }
    }
}
