//! Keeps this node's publishers from running far ahead of a peer that has many listeners. A plain struct.
//!
//! A peer gives messages out in their order, and the answers to its own clients' commands come to it behind them. So it
//! is sent no more unanswered ones than it has lately answered. One that is only far away answers ever more; one that
//! has not answered for a period holds up nobody.

use crate::ids::NodeId;
use crate::time::MonoMillis;
use std::collections::BTreeMap;

/// Answers are counted in periods of so many milliseconds: longer than a round trip between continents.
const PERIOD_MILLIS: u64 = 250;
/// So many may always be unanswered.
const UNANSWERED_MIN: u64 = 256;

/// See the module's first lines. Questions are numbered as they are asked.
#[derive(Debug, Default)]
pub(super) struct Brake(BTreeMap<NodeId, Pace>);

#[derive(Debug, Default)]
struct Pace {
    /// The highest number that it has answered, and when it last answered any.
    newest: u64,
    heard_at: MonoMillis,
    /// In that period, and in the one before.
    answers: [u64; 2],
}

impl Brake {
    /// A peer has answered a question.
    pub(super) fn heard(&mut self, node: NodeId, number: u64, now: MonoMillis) {
        let pace = self.0.entry(node).or_default();
        let [present, before] = pace.answers;
        pace.answers = match (now.0 / PERIOD_MILLIS).saturating_sub(pace.heard_at.0 / PERIOD_MILLIS)
        {
            0 => [present + 1, before],
            1 => [1, present],
            _ => [1, 0],
        };
        (pace.newest, pace.heard_at) = (pace.newest.max(number), now.max(pace.heard_at));
    }

    /// Whether the question of this number should wait.
    pub(super) fn holds(&self, number: u64, now: MonoMillis) -> bool {
        self.0.values().any(|pace| {
            let allowed = UNANSWERED_MIN.max(pace.answers.iter().sum());
            now.since(pace.heard_at) < PERIOD_MILLIS && number.saturating_sub(pace.newest) > allowed
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::VecDeque;

    const PUBLISHED_PER_MILLI: u64 = 50;
    const MILLIS: u64 = 10_000;

    /// Of a peer that is so far away and gives out so many in a millisecond: how many messages were sent, and how long
    /// one waited at most.
    fn burst(round_trip: u64, per_milli: usize) -> (u64, u64) {
        let (mut brake, mut sent, mut longest) = (Brake::default(), 0, 0);
        let mut on_the_way = VecDeque::new();
        for now in 0..MILLIS {
            for _ in 0..PUBLISHED_PER_MILLI {
                if !brake.holds(sent, MonoMillis(now)) {
                    on_the_way.push_back((sent, now));
                    sent += 1;
                }
            }
            let due = on_the_way.iter().take(per_milli).filter(|(_, at)| at + round_trip <= now);
            for (number, at) in on_the_way.drain(..due.count()) {
                brake.heard(NodeId(2), number, MonoMillis(now));
                longest = longest.max(now - at);
            }
        }
        (sent, longest)
    }

    #[test]
    fn a_peer_with_much_to_do_is_kept_busy_and_never_far_behind() {
        let (sent, longest) = burst(1, 2);
        assert!(sent >= 2 * MILLIS && longest <= 2 * PERIOD_MILLIS + 10, "{sent}, {longest} ms");
    }

    #[test]
    fn one_that_is_far_away_or_silent_holds_up_little() {
        let all = PUBLISHED_PER_MILLI * MILLIS;
        assert!(burst(240, 1_000).0 > all / 10 * 9);
        assert_eq!([burst(1, 1_000).0, burst(1, 0).0], [all; 2]);
        let mut brake = Brake::default();
        brake.heard(NodeId(2), 0, MonoMillis(0));
        let holds = |now| brake.holds(UNANSWERED_MIN + 1, MonoMillis(now));
        assert_eq!([PERIOD_MILLIS - 1, PERIOD_MILLIS].map(holds), [true, false]);
    }
}
