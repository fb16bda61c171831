//! From elements to registers, and from registers to a count. Hash, seed and precision are those of
//! Redis, so that sketches made here and there can be merged.

/// Bits of a hash that choose the register, and the others.
const INDEX_BITS: usize = 14;
const REST_BITS: usize = 64 - INDEX_BITS;
pub(super) const REGISTERS: usize = 1 << INDEX_BITS;

/// The register of an element, and the least that it holds from now on.
pub(super) fn observed(element: &[u8]) -> (usize, u8) {
    let hash = murmur(element);
    let zeros = (hash >> INDEX_BITS | 1 << REST_BITS).trailing_zeros();
    (hash as usize % REGISTERS, zeros as u8 + 1)
}

/// Austin Appleby's MurmurHash64A.
fn murmur(bytes: &[u8]) -> u64 {
    const SEED: u64 = 0xadc8_3b19;
    let times = |number: u64| number.wrapping_mul(0xc6a4_a793_5bd1_e995);
    let folded = |number: u64| number ^ (number >> 47);
    let (words, rest) = bytes.as_chunks();
    let mut hash = SEED ^ times(bytes.len() as u64);
    for word in words {
        hash = times(hash ^ times(folded(times(u64::from_le_bytes(*word)))));
    }
    if !rest.is_empty() {
        hash = times(hash ^ rest.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte)));
    }
    folded(times(folded(hash)))
}

/// How many registers hold each value of six bits.
pub(super) type Histogram = [u32; 64];

pub(super) fn histogram(registers: &[u8]) -> Histogram {
    // Neighbours are often equal, and each increment of one counter waits for the one before.
    let mut lanes = [[0_u32; 256]; 4];
    for four in registers.as_chunks::<4>().0 {
        lanes.iter_mut().zip(four).for_each(|(lane, value)| lane[usize::from(*value)] += 1);
    }
    std::array::from_fn(|at| lanes.iter().map(|lane| lane[at]).sum())
}

/// Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017), algorithm 6.
pub(super) fn estimate(histogram: &Histogram) -> u64 {
    let all = REGISTERS as f64;
    let share = |value: usize| f64::from(histogram[value]) / all;
    let full = all * tau(1.0 - share(REST_BITS + 1));
    let between = histogram[1..=REST_BITS].iter();
    let sum = between.rfold(full, |sum, count| (sum + f64::from(*count)) / 2.0);
    let alpha = std::f64::consts::LOG2_E / 2.0;
    (alpha * all * all / (sum + all * sigma(share(0)))).round() as u64
}

/// The correction for the share of registers that are empty.
fn sigma(mut power: f64) -> f64 {
    let (mut sum, mut weight, mut before) = (power, 1.0, f64::NAN);
    // If all are, it ends at infinity.
    while sum != before {
        power *= power;
        (before, sum) = (sum, sum + power * weight);
        weight *= 2.0;
    }
    sum
}

/// The correction for the share of registers that are not full.
fn tau(mut root: f64) -> f64 {
    let (mut sum, mut weight, mut before) = (1.0 - root, 1.0, f64::NAN);
    while sum != before {
        root = root.sqrt();
        weight /= 2.0;
        (before, sum) = (sum, sum - (1.0 - root) * (1.0 - root) * weight);
    }
    sum / 3.0
}
