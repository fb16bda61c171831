//! Which nodes are not waited for when a message goes round: those that have not answered in time. A plain struct.
//!
//! After a hiccup any answer will do. A node that is late again and again, because it is far away or has much to give
//! out, has to answer a question in time: else its late answers would make everybody wait, over and over. One
//! that has just connected is waited for, whatever was known of it.

use crate::ids::NodeId;
use crate::time::MonoMillis;
use std::collections::BTreeMap;

/// How long other nodes are waited for, milliseconds.
pub(super) const PATIENCE_MILLIS: u64 = 100;
/// So many times in a row are no hiccup.
const MISSES_MAX: u32 = 3;
/// A node that has just connected counts as lost until its first pulse is taken in: for less than this, milliseconds.
const NEW_MILLIS: u64 = 500;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Tardy {
    records: BTreeMap<NodeId, Record>,
    connected: BTreeMap<NodeId, MonoMillis>,
}

#[derive(Debug, Default)]
struct Record {
    is_silent: bool,
    misses: u32,
    /// The question by which it can show that it is quick, and when that was asked.
    trial: Option<(u64, MonoMillis)>,
}

impl Tardy {
    /// Whether it is not waited for.
    pub(super) fn is_silent(&self, node: NodeId) -> bool {
        self.records.get(&node).is_some_and(|record| record.is_silent)
    }

    /// There is a new connection to it: what happened to the last one says nothing.
    pub(super) fn connected(&mut self, node: NodeId, now: MonoMillis) {
        self.records.remove(&node);
        self.connected.insert(node, now);
    }

    /// See [`NEW_MILLIS`].
    pub(super) fn is_new(&self, node: NodeId, now: MonoMillis) -> bool {
        self.connected.get(&node).is_some_and(|at| now.since(*at) < NEW_MILLIS)
    }

    /// It was waited for in vain.
    pub(super) fn missed(&mut self, node: NodeId) {
        let record = self.records.entry(node).or_default();
        record.misses += u32::from(!std::mem::replace(&mut record.is_silent, true));
    }

    /// All are asked a question.
    pub(super) fn asked(&mut self, number: u64, now: MonoMillis) {
        for record in self.records.values_mut() {
            if record.trial.is_none_or(|(_, at)| now.since(at) > PATIENCE_MILLIS) {
                record.trial = Some((number, now));
            }
        }
    }

    /// It has answered one.
    pub(super) fn heard(&mut self, node: NodeId, number: u64, now: MonoMillis) {
        let Some(record) = self.records.get_mut(&node) else { return };
        record.is_silent &= record.misses >= MISSES_MAX;
        if record.trial.is_some_and(|(it, at)| it == number && now.since(at) < PATIENCE_MILLIS) {
            self.records.remove(&node);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(2);

    /// A question is answered after so many milliseconds; whether the next is waited for.
    fn round(tardy: &mut Tardy, number: u64, millis: u64) -> bool {
        let at = number * 1_000;
        tardy.asked(number, MonoMillis(at));
        if millis >= PATIENCE_MILLIS && !tardy.is_silent(NODE) {
            tardy.missed(NODE);
            assert!(tardy.is_silent(NODE));
        }
        tardy.heard(NODE, number, MonoMillis(at + millis));
        !tardy.is_silent(NODE)
    }

    #[test]
    fn who_has_connected_anew_is_waited_for() {
        let mut tardy = Tardy::default();
        tardy.missed(NODE);
        tardy.connected(NODE, MonoMillis(1));
        assert!(!tardy.is_silent(NODE));
        assert_eq!([1, 1 + NEW_MILLIS].map(|at| tardy.is_new(NODE, MonoMillis(at))), [true, false]);
    }

    #[test]
    fn who_is_late_again_and_again_is_waited_for_when_it_has_been_quick() {
        let (mut tardy, mut number) = (Tardy::default(), 0);
        let waited = [200, 200, 1, 200, 200, 200, 200, 200, 1, 200].map(|millis| {
            number += 1;
            round(&mut tardy, number, millis)
        });
        assert_eq!(waited, [true, true, true, true, true, false, false, false, true, true]);
    }
}
