//! What peers say of their clocks: for each the distance from our monotonic one, which nobody sets, as of its
//! last words. From these the median of a group's voters is taken (see `group::clock`).
//!
//! A word that was held up makes its clock seem behind, and locks that are stamped by it end early. So the quickest
//! of the last words counts, as in NTP (RFC 5905, section 10).

use crate::ids::NodeId;
use crate::time::{MonoMillis, UnixMillis};
use std::collections::BTreeMap;
use std::sync::RwLock;

/// A peer's word on its clock is believed for this long, milliseconds.
const FRESH_MILLIS: u64 = 10_000;
/// Words are counted in runs of about so many; the present run and the one before are the last words.
const WORDS: u32 = 20;
/// Words that follow each other more closely were held up together, and count as one, milliseconds.
const BURST_MILLIS: u64 = 10;
/// A clock that was set by more is believed at once, milliseconds.
const SET_MILLIS: u64 = 1_000;

/// See the module's first lines.
#[derive(Debug, Default)]
pub struct PeerClocks(RwLock<BTreeMap<NodeId, Heard>>);

#[derive(Clone, Copy, Debug)]
struct Heard {
    at: MonoMillis,
    /// Its last word, unless that came over an earlier connection.
    said: Option<UnixMillis>,
    /// The peer's clock minus our monotonic one, milliseconds: the most in the present run of words, and in the one before.
    most: [i64; 2],
    words: u32,
}

impl Heard {
    fn ahead(&self) -> i64 {
        self.most[0].max(self.most[1])
    }
}

impl PeerClocks {
    /// There is a new connection to a peer, whose clock may have been set meanwhile.
    pub fn connected(&self, peer: NodeId) {
        if let Some(heard) = self.0.write().expect("no panic while held").get_mut(&peer) {
            heard.said = None;
        }
    }

    /// A peer told its clock.
    pub fn heard(&self, peer: NodeId, clock: UnixMillis, now: MonoMillis) {
        let ahead = distance(clock, now);
        let first = Heard { at: now, said: Some(clock), most: [ahead; 2], words: 0 };
        let mut all = self.0.write().expect("no panic while held");
        let heard = all.entry(peer).or_insert(first);
        // A word that was held up, as when this node was frozen, says no less than the one before.
        let may_be_held_up = heard.said.is_some_and(|said| said <= clock);
        *heard = if !may_be_held_up && heard.ahead().abs_diff(ahead) > SET_MILLIS {
            first
        } else if heard.words == WORDS {
            Heard { most: [ahead, heard.most[0]], ..first }
        } else {
            let words = heard.words + u32::from(now.since(heard.at) >= BURST_MILLIS);
            Heard { most: [heard.most[0].max(ahead), heard.most[1]], words, ..first }
        };
    }

    /// The median of these voters' clocks, ours among them, if a majority of them is known.
    ///
    /// With an even number known, what the absent ones said last decides between the two in the middle: else time
    /// would follow one wrong clock, and jump when they are back. Without that the one counts that is nearer to
    /// `past`, the group's last time. That is the smaller one unless it is behind: expiring late does less harm
    /// than expiring early.
    pub fn median(
        &self,
        me: NodeId,
        voters: &[NodeId],
        wall: UnixMillis,
        now: MonoMillis,
        past: UnixMillis,
    ) -> Option<UnixMillis> {
        let heard = self.0.read().expect("no panic while held");
        let said = |voter: &NodeId| match heard.get(voter) {
            _ if *voter == me => Some((distance(wall, now), true)),
            heard => heard.map(|heard| (heard.ahead(), now.since(heard.at) <= FRESH_MILLIS)),
        };
        let mut all = Vec::from_iter(voters.iter().filter_map(said));
        all.sort_unstable();
        let fresh = || all.iter().filter_map(|(ahead, is_fresh)| is_fresh.then_some(*ahead));
        let known = fresh().count();
        if known * 2 <= voters.len() {
            return None;
        }
        let (low, high) = (fresh().nth((known - 1) / 2)?, fresh().nth(known / 2)?);
        let middles = [(all.len() - 1) / 2, all.len() / 2].map(|at| all[at].0.clamp(low, high));
        let middle = middles.into_iter().min_by_key(|it| it.abs_diff(distance(past, now)))?;
        Some(UnixMillis(now.0.saturating_add_signed(middle)))
    }
}

fn distance(clock: UnixMillis, now: MonoMillis) -> i64 {
    i64::try_from(i128::from(clock.0) - i128::from(now.0)).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: MonoMillis = MonoMillis(1_000);
    const WALL: UnixMillis = UnixMillis(50_000);
    const PAST: UnixMillis = UnixMillis(0);

    #[test]
    fn one_wild_clock_of_three_does_not_matter() {
        let voters = [NodeId(1), NodeId(2), NodeId(3)];
        let clocks = PeerClocks::default();
        assert_eq!(clocks.median(NodeId(1), &voters, WALL, NOW, PAST), None);
        clocks.heard(NodeId(2), UnixMillis(4_000_000_000_000), NOW);
        // Of two clocks the slower one is believed.
        assert_eq!(clocks.median(NodeId(1), &voters, WALL, NOW, PAST), Some(WALL));
        clocks.heard(NodeId(3), UnixMillis(50_040), NOW);
        assert_eq!(clocks.median(NodeId(1), &voters, WALL, NOW, PAST), Some(UnixMillis(50_040)));
    }

    #[test]
    fn our_own_clock_takes_no_other_along_when_it_is_set() {
        let (voters, clocks) = ([1, 2, 3].map(NodeId), PeerClocks::default());
        voters[1..].iter().for_each(|peer| clocks.heard(*peer, WALL, NOW));
        for wall in [0, 4_000_000_000_000] {
            assert_eq!(clocks.median(NodeId(1), &voters, UnixMillis(wall), NOW, PAST), Some(WALL));
        }
    }

    #[test]
    fn a_voter_that_is_away_decides_between_the_others() {
        let voters = [1, 2, 3].map(NodeId);
        let (later, wall) = (MonoMillis(NOW.0 + 60_000), UnixMillis(WALL.0 + 60_000));
        for wrong in [0, 4_000_000_000_000] {
            let clocks = PeerClocks::default();
            clocks.heard(NodeId(3), WALL, NOW);
            clocks.heard(NodeId(2), UnixMillis(wrong), later);
            assert_eq!(clocks.median(NodeId(1), &voters, wall, later, PAST), Some(wall));
            // They agree now, and it does not count.
            clocks.heard(NodeId(2), UnixMillis(7), later);
            assert_eq!(
                clocks.median(NodeId(1), &voters, UnixMillis(7), later, PAST),
                Some(UnixMillis(7))
            );
        }
    }

    #[test]
    fn without_that_voter_the_groups_time_decides() {
        let (voters, clocks) = ([1, 2, 3].map(NodeId), PeerClocks::default());
        clocks.heard(NodeId(2), WALL, NOW);
        for wrong in [0, 60_000, 4_000_000_000_000] {
            let median =
                clocks.median(NodeId(1), &voters, UnixMillis(wrong), NOW, UnixMillis(40_000));
            assert_eq!(median, Some(WALL));
        }
    }

    /// A peer says its time at the first of these moments, which arrives at the second: how far it then seems behind.
    fn behind(clocks: &PeerClocks, said: u64, came: u64) -> u64 {
        let (now, wall) = (MonoMillis(NOW.0 + came), UnixMillis(WALL.0 + came));
        clocks.heard(NodeId(2), UnixMillis(WALL.0 + said), now);
        wall.0 - clocks.median(NodeId(1), &[NodeId(1), NodeId(2)], wall, now, PAST).unwrap().0
    }

    #[test]
    fn words_that_were_held_up_set_no_clock_back() {
        for (words, frozen) in (1..=45).flat_map(|it| [(it, 5), (it, 12), (it, 120)]) {
            let (clocks, thawed) = (PeerClocks::default(), words + frozen);
            for word in 0..thawed + 5 {
                let came = if word < words { word } else { word.max(thawed) };
                assert_eq!(behind(&clocks, word * 100, came * 100 + 1), 1, "{words}, {frozen}");
            }
        }
    }

    #[test]
    fn a_clock_that_falls_behind_is_followed_and_one_that_is_set_back_at_once() {
        let clocks = PeerClocks::default();
        behind(&clocks, 0, 0);
        let seen =
            Vec::from_iter((1..=60).map(|word| behind(&clocks, word * 100, word * 100 + 500)));
        assert_eq!((seen[0], seen[59]), (0, 500));
        assert_eq!(behind(&clocks, 100, 6_600), 6_500);
        clocks.connected(NodeId(2));
        assert_eq!(behind(&clocks, 40_000, 60_000), 20_000, "it was set while it was away");
    }

    #[test]
    fn old_words_are_not_believed() {
        let voters = [NodeId(1), NodeId(2), NodeId(3)];
        let clocks = PeerClocks::default();
        clocks.heard(NodeId(2), WALL, NOW);
        let later = MonoMillis(NOW.0 + FRESH_MILLIS + 1);
        assert_eq!(clocks.median(NodeId(1), &voters, WALL, later, PAST), None);
        assert_eq!(clocks.median(NodeId(1), &[NodeId(1)], WALL, later, PAST), Some(WALL));
    }
}
