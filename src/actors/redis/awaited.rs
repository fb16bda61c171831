//! The keys at which clients of this node wait for something to take, as INFO counts them.

use bytes::Bytes;
use std::collections::BTreeMap;

/// How many wait at each key: all, and those whose waiting ends when the key goes.
#[derive(Debug, Default)]
pub(super) struct Awaited([BTreeMap<Bytes, usize>; 2]);

impl Awaited {
    pub(super) fn join(&mut self, keys: &[Bytes], gives_up: bool) {
        for counts in &mut self.0[..=usize::from(gives_up)] {
            keys.iter().for_each(|key| *counts.entry(key.clone()).or_default() += 1);
        }
    }

    pub(super) fn leave(&mut self, keys: &[Bytes], gives_up: bool) {
        for counts in &mut self.0[..=usize::from(gives_up)] {
            for key in keys {
                match counts.get_mut(key) {
                    Some(count @ 2..) => *count -= 1,
                    _ => _ = counts.remove(key),
                }
            }
        }
    }

    /// Of the keys of both kinds.
    pub(super) fn counts(&self) -> (usize, usize) {
        (self.0[0].len(), self.0[1].len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_counts_once_until_the_last_has_left() {
        let (mut awaited, keys) = (Awaited::default(), ["a", "a", "b"].map(Bytes::from));
        awaited.join(&keys, false);
        awaited.join(&keys[..2], true);
        assert_eq!(awaited.counts(), (2, 1));
        awaited.leave(&keys, false);
        assert_eq!(awaited.counts(), (1, 1));
        awaited.leave(&keys[..2], true);
        assert_eq!(awaited.counts(), (0, 0));
    }
}
