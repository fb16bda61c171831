//! Two nodes, of which one publishes, and what the ways between them may do to its frames.

use super::*;
use proptest::prelude::*;
use std::collections::BTreeSet;

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);
const BRIDGE: Way = Way::Bridge(7);

/// Node 1 publishes, node 2 listens.
struct Pair(Accounts, Accounts);

impl Pair {
    fn new() -> Self {
        let mut pair = Self(Accounts::new(1), Accounts::new(2));
        pair.publish("long ago", false);
        let first = pair.0.render(TWO, Way::Link).expect("it knows nothing");
        assert!(Accounts::new(2).settle(ONE, &first, false), "it has had listeners meanwhile");
        assert!(!pair.1.settle(ONE, &first, true));
        assert_eq!(pair.look(Way::Link), None);
        pair
    }

    fn publish(&mut self, channel: &str, arrives: bool) {
        self.0.add([channel.as_bytes()].into_iter());
        if arrives {
            self.1.heard(ONE);
        }
    }

    fn drop_account(&mut self) {
        self.1.dropped_account(ONE, self.0.render(TWO, BRIDGE).expect("always, by a bridge"));
    }

    fn drop_frame(&mut self, channel: &str) {
        self.publish(channel, false);
        self.1.dropped(ONE, Channels::from_iter(Channels::places(channel.as_bytes())));
    }

    fn bridge_frame(&mut self) -> Option<Channels> {
        self.publish("other", false);
        self.1.bridged(ONE)
    }

    /// Accounts go both ways. If node 2 has missed something: whether that may be of "early", and of "late".
    fn look(&mut self, way: Way) -> Option<[bool; 2]> {
        let missed = self.0.render(TWO, way).filter(|account| self.1.settle(ONE, account, false));
        if let Some(account) = self.1.render(ONE, way) {
            assert!(!self.0.settle(TWO, &account, false));
        }
        let channels = missed?.channels.expect("they are told");
        Some(["early", "late"].map(|channel| channels.may_have(channel.as_bytes())))
    }
}

#[test]
fn a_break_is_told_once_and_only_if_something_was_lost() {
    let mut pair = Pair::new();
    pair.publish("early", true);
    pair.0.broken(TWO);
    assert!(!pair.0.is_unbroken(TWO, Way::Link));
    assert_eq!(pair.look(Way::Link), None);
    assert!(pair.0.is_unbroken(TWO, Way::Link) && !pair.0.is_unbroken(TWO, BRIDGE));

    pair.publish("late", false);
    pair.0.broken(TWO);
    assert!(pair.0.render(TWO, Way::Link).is_some(), "and is lost, too");
    pair.0.broken(TWO);
    assert_eq!([(); 2].map(|()| pair.look(Way::Link)), [Some([false, true]), None]);
    assert_eq!((pair.0.render(TWO, Way::Link), pair.1.render(ONE, Way::Link)), (None, None));
}

#[test]
fn what_a_bridge_drops_is_noticed() {
    let mut pair = Pair::new();
    for (channel, arrives, missed) in [("late", true, None), ("early", false, Some([true, false]))]
    {
        pair.publish(channel, arrives);
        assert_eq!(pair.look(BRIDGE), missed);
    }
}

#[test]
fn what_was_dropped_is_told_once_by_the_next_frame_or_account() {
    let mut pair = Pair::new();
    pair.publish("early", false);
    pair.drop_account();
    pair.drop_frame("late");
    let missed = pair.bridge_frame().expect("both");
    assert!(missed.may_have(b"early") && missed.may_have(b"late"));
    assert_eq!((pair.bridge_frame(), pair.look(BRIDGE)), (None, None));

    pair.drop_account();
    pair.drop_frame("late");
    assert_eq!((pair.look(BRIDGE), pair.bridge_frame()), (Some([false, true]), None));
}

#[test]
fn nobody_goes_for_a_dropped_account_alone_or_for_a_frame_that_the_link_has_told_of() {
    let mut pair = Pair::new();
    pair.drop_account();
    assert_eq!((pair.bridge_frame(), pair.look(BRIDGE)), (None, None));

    pair.publish("late", false);
    assert_eq!(pair.look(Way::Link), Some([false, true]));
    pair.1.dropped(ONE, Channels::from_iter(Channels::places(b"late")));
    assert_eq!((pair.bridge_frame(), pair.look(BRIDGE)), (None, None));
}

#[test]
fn a_peer_that_has_started_again_counts_from_nothing() {
    for (lost, missed) in [(0, None), (1, Some([false, true]))] {
        let mut pair = Pair::new();
        pair.publish("early", true);
        pair.0 = Accounts::new(3);
        (0..lost).for_each(|_| pair.publish("late", false));
        assert_eq!(pair.look(Way::Link), missed);
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fate {
    Heard,
    Lost,
    /// It comes by a bridge that does not count.
    Dropped,
}

/// A pair on changing ways, driven as `accounting` and `bridging` do it.
struct Journey {
    pair: Pair,
    way: Way,
    /// A link that has lost something brings nothing more.
    is_dead: bool,
    /// The channels of which something was missed, and not told since.
    untold: BTreeSet<String>,
    losses: usize,
    alarms: usize,
}

impl Journey {
    fn take(&mut self, way: Way) {
        self.pair.0.broken(TWO);
        (self.way, self.is_dead) = (way, false);
    }

    fn fate(&mut self, drawn: Fate) -> Fate {
        self.is_dead |= self.way == Way::Link && drawn != Fate::Heard;
        if self.is_dead { Fate::Lost } else { drawn }
    }

    fn alarm(&mut self, channels: Option<&Channels>) {
        self.untold.retain(|name| channels.is_some_and(|it| !it.may_have(name.as_bytes())));
        self.alarms += 1;
    }

    fn account(&mut self, drawn: Fate) {
        let Some(account) = self.pair.0.render(TWO, self.way) else { return };
        match self.fate(drawn) {
            Fate::Heard => {
                if self.pair.1.settle(ONE, &account, false) {
                    self.alarm(account.channels.as_ref());
                }
                assert!(self.untold.is_empty(), "an account tells all: {:?}", self.untold);
            }
            Fate::Dropped => self.pair.1.dropped_account(ONE, account),
            Fate::Lost => {}
        }
    }

    fn frame(&mut self, channel: String, [before, drawn]: [Fate; 2]) {
        if !self.pair.0.is_unbroken(TWO, self.way) {
            self.account(before);
        }
        self.pair.publish(&channel, false);
        match self.fate(drawn) {
            Fate::Heard if self.way == Way::Link => {
                assert!(self.untold.is_empty(), "it is heard before {:?} is told", self.untold);
                self.pair.1.heard(ONE);
            }
            Fate::Heard => self.pair.1.bridged(ONE).iter().for_each(|it| self.alarm(Some(it))),
            fate => {
                if fate == Fate::Dropped {
                    let places = Channels::places(channel.as_bytes());
                    self.pair.1.dropped(ONE, Channels::from_iter(places));
                }
                self.untold.insert(channel);
                self.losses += 1;
            }
        }
    }
}

fn fates() -> impl Strategy<Value = [Fate; 2]> {
    let fate = prop_oneof![4 => Just(Fate::Heard), 1 => Just(Fate::Lost), 2 => Just(Fate::Dropped)];
    proptest::array::uniform2(fate)
}

proptest! {
    #[test]
    fn every_loss_is_told_and_no_more_often_than_there_were_losses(
        steps in proptest::collection::vec((0..8u8, fates()), 0..40)
    ) {
        let (pair, untold) = (Pair::new(), BTreeSet::new());
        let mut it = Journey { pair, way: Way::Link, is_dead: false, untold, losses: 0, alarms: 0 };
        for (number, (step, fates)) in (0..).zip(steps) {
            match step {
                0 => it.take(Way::Link),
                1 => it.take(Way::Bridge(number)),
                2 => it.account(fates[0]),
                3 => {
                    let back = it.pair.1.render(ONE, BRIDGE).expect("always, by a bridge");
                    prop_assert!(!it.pair.0.settle(TWO, &back, false));
                }
                _ => it.frame(format!("{number} channel"), fates),
            }
            prop_assert!(it.alarms <= it.losses);
        }
        it.take(Way::Link);
        it.account(Fate::Heard);
        prop_assert!(it.untold.is_empty() && it.alarms <= it.losses);
    }
}
