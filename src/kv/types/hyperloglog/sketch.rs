//! The registers as a string, byte for byte as Redis has them (`hyperloglog.c`). Clients can write
//! such strings themselves: nothing in them is trusted.
//!
//! ```text
//! "HYLL" │ 0 dense, 1 sparse │ 3 unused │ cached count u64 LE, highest bit: stale │ registers
//! dense:  6 bits each, the lowest first
//! sparse: runs; lengths and values count from 1
//!         00llllll zeros │ 01llllll llllllll zeros │ 1vvvvvll others
//! ```

use super::estimate::{Histogram, REGISTERS, histogram};
use crate::kv::reply::ReplyError;

const HEADER_BYTES: usize = 16;
const ENCODING_AT: usize = 4;
const DENSE: u8 = 0;
const SPARSE: u8 = 1;
const DENSE_BYTES: usize = HEADER_BYTES + REGISTERS * 6 / 8;
/// Beyond, it becomes dense: the default of `hll-sparse-max-bytes`.
const SPARSE_BYTES_MAX: usize = 3_000;
/// What a run that is not of zeros can say.
const RUN_VALUE_MAX: u8 = 32;
const RUN_LENGTH_MAX: usize = 4;
/// After a change Redis looks so often for runs to join. More or less would give other bytes.
const JOIN_LOOKS: usize = 5;

/// See the module's first lines.
pub(super) struct Sketch(Vec<u8>);

/// Registers in a row that hold the same.
#[derive(Clone, Copy)]
struct Run {
    value: u8,
    length: usize,
}

impl Run {
    fn bytes(self) -> impl Iterator<Item = u8> {
        let [high, low] = (self.length.saturating_sub(1) as u16).to_be_bytes();
        let (bytes, count) = match (self.value, self.length) {
            (_, 0) => ([0, 0], 0),
            (0, ..=64) => ([low, 0], 1),
            (0, _) => ([0x40 | high, low], 2),
            (value, _) => ([0x80 | (value - 1) << 2 | low, 0], 1),
        };
        bytes.into_iter().take(count)
    }
}

fn corrupted() -> ReplyError {
    ReplyError::new("INVALIDOBJ", "Corrupted HLL object detected")
}

impl Default for Sketch {
    fn default() -> Self {
        let mut bytes = b"HYLL".to_vec();
        bytes.push(SPARSE);
        bytes.resize(HEADER_BYTES, 0);
        bytes.extend(Run { value: 0, length: REGISTERS }.bytes());
        Self(bytes)
    }
}

impl Sketch {
    pub(super) fn read(text: &[u8]) -> Result<Self, ReplyError> {
        match (text.strip_prefix(b"HYLL"), text.len()) {
            (Some([SPARSE, ..]), length) if length > HEADER_BYTES + 2 * REGISTERS => {
                Err(corrupted())
            }
            (Some([DENSE, ..]), DENSE_BYTES) | (Some([SPARSE, ..]), HEADER_BYTES..) => {
                Ok(Self(text.to_vec()))
            }
            _ => Err(ReplyError::new("WRONGTYPE", "Key is not a valid HyperLogLog string value.")),
        }
    }

    /// Its string, which says that the cached count is stale.
    pub(super) fn into_changed(mut self) -> Vec<u8> {
        self.0[HEADER_BYTES - 1] |= 0x80;
        self.0
    }

    pub(super) fn is_dense(&self) -> bool {
        self.0[ENCODING_AT] == DENSE
    }

    /// Raises each of these registers to what its own holds.
    pub(super) fn merge_into(&self, registers: &mut [u8]) -> Result<(), ReplyError> {
        if self.is_dense() {
            let threes = self.0[HEADER_BYTES..].as_chunks().0;
            for (four, [a, b, c]) in registers.as_chunks_mut::<4>().0.iter_mut().zip(threes) {
                let own = [*a, a >> 6 | b << 2, b >> 4 | c << 4, c >> 2];
                four.iter_mut().zip(own).for_each(|(value, own)| *value = (own & 0x3f).max(*value));
            }
            return Ok(());
        }
        self.each_run(|first, run| {
            let own = &mut registers[first..first + run.length];
            own.iter_mut().for_each(|value| *value = run.value.max(*value));
        })
    }

    /// That of a sparse one costs its runs alone.
    pub(super) fn histogram(&self) -> Result<Histogram, ReplyError> {
        if self.is_dense() {
            let mut registers = vec![0; REGISTERS];
            return self.merge_into(&mut registers).map(|()| histogram(&registers));
        }
        let mut counts = [0; _];
        self.each_run(|_, run| counts[usize::from(run.value)] += run.length as u32)?;
        Ok(counts)
    }

    /// Goes through the runs of a sparse one, each with its first register.
    fn each_run(&self, mut take: impl FnMut(usize, Run)) -> Result<(), ReplyError> {
        let (mut at, mut first) = (HEADER_BYTES, 0);
        while let Some((run, next)) = self.run_at(at) {
            if first + run.length > REGISTERS {
                return Err(corrupted());
            }
            take(first, run);
            (at, first) = (next, first + run.length);
        }
        if first == REGISTERS && at == self.0.len() { Ok(()) } else { Err(corrupted()) }
    }

    pub(super) fn make_dense(&mut self) -> Result<(), ReplyError> {
        let mut registers = vec![0; REGISTERS];
        self.merge_into(&mut registers)?;
        self.0.resize(DENSE_BYTES, 0);
        self.0[ENCODING_AT] = DENSE;
        registers.into_iter().enumerate().for_each(|(at, value)| self.set_dense(at, value));
        Ok(())
    }

    /// Lets a register hold at least this; whether it held less.
    pub(super) fn raise(&mut self, register: usize, value: u8) -> Result<bool, ReplyError> {
        if !self.is_dense() {
            match self.raise_sparse(register, value)? {
                Some(is_raised) => return Ok(is_raised),
                None => self.make_dense()?,
            }
        }
        let before = self.dense(register);
        self.set_dense(register, value.max(before));
        Ok(before < value)
    }

    /// Four dense registers share three bytes: where these begin, and what they hold.
    fn four(&self, register: usize) -> (usize, u32) {
        let at = HEADER_BYTES + register / 4 * 3;
        (at, u32::from_le_bytes([self.0[at], self.0[at + 1], self.0[at + 2], 0]))
    }

    fn dense(&self, register: usize) -> u8 {
        (self.four(register).1 >> (register % 4 * 6)) as u8 & 0x3f
    }

    fn set_dense(&mut self, register: usize, value: u8) {
        let ((at, four), shift) = (self.four(register), register % 4 * 6);
        let four = four & !(0x3f << shift) | u32::from(value) << shift;
        self.0[at..at + 3].copy_from_slice(&four.to_le_bytes()[..3]);
    }

    /// The run that begins at this byte, and where the next one does.
    fn run_at(&self, at: usize) -> Option<(Run, usize)> {
        let (value, length, bytes) = match *self.0.get(at..)? {
            [byte @ 0..=0x3f, ..] => (0, u16::from(byte), 1),
            [byte @ 0x80..=0xff, ..] => ((byte >> 2 & 0x1f) + 1, u16::from(byte & 3), 1),
            [high, low, ..] => (0, u16::from_be_bytes([high & 0x3f, low]), 2),
            _ => return None,
        };
        Some((Run { value, length: usize::from(length) + 1 }, at + bytes))
    }

    /// `None` if it has to become dense for that.
    fn raise_sparse(&mut self, register: usize, value: u8) -> Result<Option<bool>, ReplyError> {
        if value > RUN_VALUE_MAX {
            return Ok(None);
        }
        let (mut previous, mut at, mut before) = (HEADER_BYTES, HEADER_BYTES, register);
        let (run, next) = loop {
            let (run, next) = self.run_at(at).ok_or_else(corrupted)?;
            if before < run.length {
                break (run, next);
            }
            (previous, at, before) = (at, next, before - run.length);
        };
        if run.value >= value {
            return Ok(Some(false));
        }
        let behind = run.length - before - 1;
        let split = [
            Run { length: before, ..run },
            Run { value, length: 1 },
            Run { length: behind, ..run },
        ];
        let split: Vec<u8> = split.into_iter().flat_map(Run::bytes).collect();
        let length = self.0.len() + split.len() - (next - at);
        if length > self.0.len().max(SPARSE_BYTES_MAX) {
            return Ok(None);
        }
        self.0.splice(at..next, split);
        self.join_runs(previous);
        Ok(Some(true))
    }

    fn join_runs(&mut self, mut at: usize) {
        for _ in 0..JOIN_LOOKS {
            let Some((one, next)) = self.run_at(at) else { return };
            let Some((other, end)) = self.run_at(next) else { return };
            let length = one.length + other.length;
            if one.value > 0 && one.value == other.value && length <= RUN_LENGTH_MAX {
                self.0.splice(at..end, Run { length, ..one }.bytes());
            } else {
                at = next;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chance::Chance;

    #[test]
    fn registers_hold_the_greatest_that_they_were_given() {
        // Close together, dense by its size, and dense by a value.
        for (spread, highest, ends_dense) in [(900, 2, false), (16_384, 9, true), (200, 51, true)] {
            let mut chance = Chance::seeded(spread);
            let (mut sketch, mut model) = (Sketch::default(), vec![0; REGISTERS]);
            for _ in 0..2_500 {
                let (at, value) = (chance.below(spread) as usize, chance.below(highest) as u8 + 1);
                assert_eq!(sketch.raise(at, value), Ok(model[at] < value));
                model[at] = value.max(model[at]);
            }
            assert_eq!(sketch.is_dense(), ends_dense);
            assert_eq!(sketch.histogram(), Ok(histogram(&model)));
            let mut found = vec![0; REGISTERS];
            Sketch::read(&sketch.into_changed()).unwrap().merge_into(&mut found).unwrap();
            assert_eq!(found, model);
        }
    }
}
