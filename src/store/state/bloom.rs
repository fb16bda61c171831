//! A Bloom filter of lsm-tree's, asked more quickly. Its own way reads the header and then bit after bit, and the
//! processor waits for memory and guesses wrong at each. Here the first bits are read together, and for most keys
//! that are not there one of them is not set.
//!
//! Layout and bits are those of lsm-tree 3.1.10 (`StandardBloomFilterReader`), and part of its format on disk.

use lsm_tree::Slice;
use lsm_tree::table::Block;
use lsm_tree::table::filter::block::FilterBlock;

/// After the magic bytes and two kinds: the number of bits, that of the probes, and the bits.
const SIZES_AT: usize = 6;
const BITS_AT: usize = SIZES_AT + 2 * size_of::<u64>();
/// About half of all bits are set, so one key in 16 gets past so many probes.
const FIRST_PROBES: u64 = 4;
/// Of `secondary_hash`.
const FACTOR: u64 = 0x517c_c1b7_2722_0a95;

/// See the module's first lines.
pub(super) struct Bloom {
    bytes: Slice,
    bits: u64,
    first_probes: u64,
    whole: FilterBlock,
}

impl Bloom {
    /// `None` if the block is no such filter.
    pub(super) fn of(block: Block) -> Option<Self> {
        let number = |at: usize| Some(u64::from_le_bytes(*block.data.get(at..)?.first_chunk()?));
        let (bits, probes) = (number(SIZES_AT)?, number(SIZES_AT + size_of::<u64>())?);
        let room = 8 * (block.data.len() - BITS_AT) as u64;
        let (bytes, first_probes) = (block.data.clone(), probes.min(FIRST_PROBES));
        let whole = FilterBlock::new(block);
        (1..=room).contains(&bits).then_some(Self { bytes, bits, first_probes, whole })
    }

    /// False if no key with this [hash](super::tables::hash) was put in.
    pub(super) fn may_have(&self, hash: u64) -> lsm_tree::Result<bool> {
        let (bytes, mut all) = (&self.bytes[BITS_AT..], 0x80);
        let (mut place, mut step) = (hash, (hash >> 32).wrapping_mul(FACTOR));
        for probe in 1..=self.first_probes {
            let bit = (place % self.bits) as usize;
            all &= bytes[bit / 8] << (bit % 8);
            (place, step) = (place.wrapping_add(step), step.wrapping_mul(probe));
        }
        Ok(all != 0 && self.whole.maybe_contains_hash(hash)?)
    }
}
