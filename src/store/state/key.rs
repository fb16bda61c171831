//! A row's key where keys are sorted: its first bytes stand beside it.
//!
//! The keys of a group begin alike and lie all over the memory, so that each comparison would cost a miss
//! of the processor's cache. The first 32 bytes of a key reach past group, bucket, epoch and hash or
//! node, and nearly always decide. Must hold: the order is that of the bytes.

use lsm_tree::table::filter::standard_bloom::Builder;

const WORDS: usize = 4;
const WORD_BYTES: usize = size_of::<u64>();

/// The first bytes of a key, filled up with zeros. Where two heads differ, so do the bytes, in the same way: a zero of
/// the filling against a byte that is there is the shorter key against the longer one.
pub(super) type Head = [u64; WORDS];

/// See the module. The order of the fields matters: the head is compared first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RowKey {
    head: Head,
    bytes: Vec<u8>,
}

impl RowKey {
    /// The whole key.
    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}

pub(super) fn head_of(bytes: &[u8]) -> Head {
    let mut padded = [0; WORDS * WORD_BYTES];
    let length = bytes.len().min(padded.len());
    padded[..length].copy_from_slice(&bytes[..length]);
    std::array::from_fn(|word| {
        let word = &padded[word * WORD_BYTES..][..WORD_BYTES];
        u64::from_be_bytes(word.try_into().expect("eight bytes"))
    })
}

/// As `<`, without a branch.
#[inline]
pub(super) fn is_before(one: &Head, other: &Head) -> bool {
    let half = |head: &Head, at: usize| u128::from(head[at]) << 64 | u128::from(head[at + 1]);
    let (first, other_first) = (half(one, 0), half(other, 0));
    (first < other_first) | (first == other_first) & (half(one, 2) < half(other, 2))
}

/// By which the filters of tables know a key.
pub(super) fn hash(key: &[u8]) -> u64 {
    Builder::get_hash(key)
}

impl From<&[u8]> for RowKey {
    fn from(bytes: &[u8]) -> Self {
        bytes.to_vec().into()
    }
}

impl From<Vec<u8>> for RowKey {
    fn from(bytes: Vec<u8>) -> Self {
        Self { head: head_of(&bytes), bytes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn keys_are_ordered_as_their_bytes(
            start in proptest::collection::vec(0..2u8, 0..30),
            ends in proptest::array::uniform2(proptest::collection::vec(0..2u8, 0..30)),
        ) {
            let [one, other] = ends.map(|end| [start.clone(), end].concat());
            let (key, other_key) = (RowKey::from(&one[..]), RowKey::from(other.clone()));
            prop_assert_eq!(key.cmp(&other_key), one.cmp(&other));
            prop_assert_eq!(is_before(&key.head, &other_key.head), key.head < other_key.head);
            prop_assert_eq!(key == other_key, one == other);
        }
    }
}
