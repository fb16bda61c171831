//! Snapshots that cannot be sent, and offers that come late.

use super::{Bench, FRIEND, ME};
use crate::actors::group::event::{Effects, Event, Now, Offer};
use crate::ids::{Index, NodeId, Term};
use crate::raft::{Membership, Message, MessageBody, Role, SnapshotMeta};
use crate::time::MonoMillis;

#[test]
fn who_cannot_read_its_state_hands_over_the_lead_unless_it_is_alone() {
    let mut bench = Bench::new();
    bench.handle(Event::StateUnreadable);
    assert_eq!(bench.driver.status().transfer, Some(FRIEND));
    let began = bench.now;
    while bench.driver.status().transfer.is_some() {
        bench.handle(Event::Tick);
    }
    while bench.driver.status().transfer.is_none() {
        assert!(bench.now - began < 20_000, "it is never offered again");
        bench.handle(Event::Tick);
        bench.handle(Event::StateUnreadable);
    }
    assert!(bench.now - began >= 10_000, "not again at once");
    let mut alone = Bench::among(Membership::of_voters([ME]));
    alone.handle(Event::StateUnreadable);
    assert_eq!((alone.driver.status().role, alone.driver.status().transfer), (Role::Leader, None));
}

#[test]
fn a_late_offer_is_not_refused_if_its_sender_leads_again() {
    let mut bench = Bench::new();
    let body = MessageBody::Heartbeat { commit: Index(0), round: 0 };
    bench.handle(Event::Peer(
        bench.disk,
        vec![Message { from: FRIEND, to: ME, term: Term(3), body }],
    ));
    for (from, term, answer) in
        [(FRIEND, 2, None), (NodeId(3), 2, Some(false)), (FRIEND, 3, Some(true))]
    {
        let membership = Membership::of_voters([ME, FRIEND, NodeId(3)]);
        let meta = SnapshotMeta { index: Index(9), term: Term(2), membership };
        let offer = Offer { from, term: Term(term), view: 7, meta };
        let (now, mut effects) =
            (Now { mono: MonoMillis(bench.now), median: None }, Effects::default());
        bench.driver.handle(Event::SnapshotOffered(offer), now, &mut effects);
        assert_eq!(effects.offers.pop().map(|(_, wanted)| wanted), answer, "{from}, {term}");
    }
}
