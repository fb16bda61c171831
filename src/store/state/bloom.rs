//! A Bloom filter of lsm-tree's, asked more quickly. Its own way reads the header and then bit after bit, and the
//! processor waits for memory and guesses wrong at each. Here several bits are read together, or those of many keys.
//!
//! Layout and bits are those of lsm-tree 3.1.14 (`StandardBloomFilterReader`), and part of its format on disk.

use lsm_tree::Slice;
use lsm_tree::table::filter::standard_bloom::StandardBloomFilterReader;

/// After the magic bytes and two kinds: the number of bits, that of the probes, and the bits.
const SIZES_AT: usize = 6;
const BITS_AT: usize = SIZES_AT + 2 * size_of::<u64>();
/// About half of all bits are set, so of keys that are not there one in 16 gets past so many probes …
const PROBES_ALONE: u64 = 4;
/// … and one in 4 past these.
const PROBES_TOGETHER: u64 = 2;
/// Of `secondary_hash`.
const FACTOR: u64 = 0x517c_c1b7_2722_0a95;

/// See the module's first lines.
pub(super) struct Bloom {
    bytes: Slice,
    bits: u64,
    probes: u64,
}

/// A question to a filter, as far as it is answered.
#[derive(Clone, Copy)]
pub(super) struct Probing<'a> {
    filter: &'a Bloom,
    place: u64,
    step: u64,
    probed: u64,
    are_set: bool,
}

impl Bloom {
    /// `None` if these bytes are no such filter.
    pub(super) fn of(bytes: Slice) -> Option<Self> {
        StandardBloomFilterReader::new(&bytes).ok()?;
        let number = |at: usize| Some(u64::from_le_bytes(*bytes.get(at..)?.first_chunk()?));
        let (bits, probes) = (number(SIZES_AT)?, number(SIZES_AT + size_of::<u64>())?);
        let room = 8 * (bytes.len() - BITS_AT) as u64;
        (1..=room).contains(&bits).then_some(Self { bytes, bits, probes })
    }

    /// Begins to ask for a key with this [hash](super::key::hash).
    pub(super) fn ask(&self, hash: u64) -> Probing<'_> {
        let step = (hash >> 32).wrapping_mul(FACTOR);
        Probing { filter: self, place: hash, step, probed: 0, are_set: true }
    }

    /// False if no such key was put in.
    pub(super) fn may_have(&self, hash: u64) -> bool {
        let mut probing = self.ask(hash);
        while probing.are_set && !probing.is_through() {
            probing.go_on(PROBES_ALONE);
        }
        probing.are_set
    }
}

impl Probing<'_> {
    fn is_through(&self) -> bool {
        self.probed == self.filter.probes
    }

    /// Nothing in here depends on what is read.
    #[inline]
    fn go_on(&mut self, probes: u64) {
        let Bloom { bytes, bits, probes: all } = self.filter;
        let bytes = &bytes[BITS_AT..];
        for _ in 0..probes.min(all - self.probed) {
            let bit = (self.place % bits) as usize;
            self.are_set &= bytes[bit / 8] << (bit % 8) >= 0x80;
            self.probed += 1;
            self.place = self.place.wrapping_add(self.step);
            self.step = self.step.wrapping_mul(self.probed);
        }
    }
}

/// Leaves those whose keys may be in their filters.
pub(super) fn sift<T>(asked: &mut Vec<(Probing<'_>, T)>) {
    while asked.iter().any(|(probing, _)| !probing.is_through()) {
        asked.iter_mut().for_each(|(probing, _)| probing.go_on(PROBES_TOGETHER));
        asked.retain(|(probing, _)| probing.are_set);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chance::Chance;
    use lsm_tree::table::filter::standard_bloom::Builder;

    #[test]
    fn alone_and_together_keys_get_the_answers_of_lsm_tree() {
        let mut chance = Chance::seeded(1);
        let hashes = Vec::from_iter((0..5_000).map(|_| chance.next()));
        let filters = [2.0, 5.0, 10.0, 19.0].map(|bits_per_key| {
            let mut builder = Builder::with_bpk(500, bits_per_key);
            hashes[..500].iter().for_each(|hash| builder.set_with_hash(*hash));
            Bloom::of(builder.build().into()).unwrap()
        });
        let (mut asked, mut expected) = (Vec::new(), Vec::new());
        for (hash, filter) in hashes.into_iter().zip(filters.iter().cycle()) {
            let may_have =
                StandardBloomFilterReader::new(&filter.bytes).unwrap().contains_hash(hash);
            assert_eq!(filter.may_have(hash), may_have);
            asked.push((filter.ask(hash), hash));
            expected.extend(may_have.then_some(hash));
        }
        sift(&mut asked);
        assert_eq!(Vec::from_iter(asked.into_iter().map(|(_, hash)| hash)), expected);
        assert!((501..2_000).contains(&expected.len()), "{}", expected.len());
    }
}
