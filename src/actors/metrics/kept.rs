//! Figures that the dashboard needs too: the exporter gives back nothing but text.

use crate::lock::locked;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

/// Scripts may make up kinds of errors: so many are told apart, of this length at most.
const KINDS_MAX: usize = 64;
const KIND_BYTES_MAX: usize = 32;
/// Kinds that tell of trouble with the cluster. They are counted from 0, so that `rate` sees the first ones.
pub(super) const OUR_KINDS: [&str; 5] = ["ERR", "UNKNOWN", "CLUSTERDOWN", "TRYAGAIN", "OOM"];

pub(super) struct Kept {
    /// Errors by command, and by kind.
    pub(super) failures: BTreeMap<&'static str, u64>,
    pub(super) errors: BTreeMap<String, u64>,
    /// Days left, by file and place in it.
    pub(super) certificates: BTreeMap<(String, usize), f64>,
}

impl Kept {
    const fn new() -> Self {
        Self { failures: BTreeMap::new(), errors: BTreeMap::new(), certificates: BTreeMap::new() }
    }

    /// Those of the process.
    pub(super) fn get() -> MutexGuard<'static, Self> {
        static KEPT: Mutex<Kept> = Mutex::new(Kept::new());
        locked(&KEPT)
    }

    pub(super) fn count_error(&mut self, kind: &str) {
        if let Some(count) = self.errors.get_mut(kind) {
            *count += 1;
            return;
        }
        let fits = self.errors.len() < KINDS_MAX && (1..=KIND_BYTES_MAX).contains(&kind.len());
        // What is no word in capitals may be the beginning of somebody's data.
        let is_code = kind.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_');
        *self.errors.entry(if fits && is_code { kind } else { "other" }.into()).or_default() += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_that_scripts_make_up_are_bounded() {
        let mut kept = Kept::new();
        for length in 0..100 {
            ["A", "B", "C", "<"].iter().for_each(|sign| kept.count_error(&sign.repeat(length)));
        }
        assert_eq!((kept.errors.len(), kept.errors.values().sum()), (KINDS_MAX, 400u64));
        assert!(!kept.errors.contains_key("<"));
    }
}
