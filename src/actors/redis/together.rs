//! Slots that clients use together: they have to stay with one group, so whoever lets another one join wants to know
//! them.

use crate::actors::metrics;
use crate::ids::Bucket;
use crate::lock::locked;
use ::metrics::Counter;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

/// So many pairs are named; all others are counted as one, so that a client cannot make endlessly many.
const NAMED_MAX: usize = 64;

/// The lower one first.
type Pair = (Bucket, Bucket);

static NAMED: Mutex<BTreeSet<Pair>> = Mutex::new(BTreeSet::new());

thread_local! {
    static KNOWN: RefCell<Known> = RefCell::default();
}

/// The counters that a thread has asked for. Most transactions and scripts come by here, so threads seldom meet.
#[derive(Default)]
struct Known {
    named: BTreeMap<Pair, Counter>,
    /// There once all names are given; this thread knows all of them then.
    others: Option<Counter>,
}

/// A command, transaction or script has keys in these slots.
pub(super) fn used(slots: &[Bucket]) {
    let Some(first) = slots.first() else { return };
    let Some(other) = slots.iter().find(|slot| *slot != first) else { return };
    KNOWN.with_borrow_mut(|known| known.count((*first.min(other), *first.max(other))));
}

impl Known {
    fn count(&mut self, pair: Pair) {
        if self.others.is_none() && !self.named.contains_key(&pair) {
            self.learn(pair);
        }
        if let Some(counter) = self.named.get(&pair).or(self.others.as_ref()) {
            counter.increment(1);
        }
    }

    fn learn(&mut self, pair: Pair) {
        let mut named = locked(&NAMED);
        if named.len() < NAMED_MAX {
            named.insert(pair);
        }
        for pair in named.iter() {
            self.named.entry(*pair).or_insert_with(|| metrics::slots_together(Some(*pair)));
        }
        if !named.contains(&pair) {
            self.others = Some(metrics::slots_together(None));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use metrics_exporter_prometheus::PrometheusBuilder;

    #[test]
    fn all_threads_name_the_same_pairs() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let count = |slots: &mut dyn Iterator<Item = u16>| {
            let mut known = Known::default();
            let all = || slots.for_each(|slot| known.count((Bucket(0), Bucket(slot))));
            ::metrics::with_local_recorder(&recorder, all);
        };
        count(&mut (1..=100));
        count(&mut (1..=100).rev());
        let page = recorder.handle().render();
        let counts = page.lines().filter(|line| line.starts_with("eraft_"));
        assert_eq!(counts.filter(|line| line.ends_with("} 2")).count(), NAMED_MAX, "{page}");
        assert!(page.contains("{slots=\"others\"} 72"), "{page}");
    }
}
