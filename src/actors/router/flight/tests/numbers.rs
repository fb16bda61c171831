//! Writes that are forwarded under numbers: refused, sent on, and sent again.

use super::*;
use crate::ids::{Bucket, Epoch};
use crate::kv::Redirect;

fn refused() -> Outcome {
    Outcome::Done(vec![ReplyError::sessions_full().into()])
}

#[test]
fn a_write_refused_by_its_session_is_tried_again_under_a_new_number() {
    actix_rt::System::new().block_on(async {
        let router = router();
        let (_ticket, unit) = submit(&router);
        forward(&router, unit);
        router.answered(vec![Answer { unit, outcome: refused() }]);
        let inner = router.0.borrow();
        let flight = inner.flights.get(&unit).expect("not settled");
        assert_eq!(flight.numbered, None);
        assert!(matches!(&flight.work, Work::Keys(asks) if asks[0].session.is_none()));
        assert!(matches!(flight.place, Place::Waiting(_)));
    });
}

#[test]
fn a_write_that_found_no_room_goes_before_the_others() {
    actix_rt::System::new().block_on(async {
        let router = router();
        led_by(&router, Some(NodeId(2)));
        let [first, second] = [(); 2].map(|()| submit(&router));
        router.0.borrow_mut().outgoing.clear();
        router.answered([first.1, second.1].map(|unit| Answer { unit, outcome: refused() }).into());
        let _third = submit(&router);
        let sent = || {
            let mut inner = router.0.borrow_mut();
            let all = Vec::from_iter(inner.flights.keys().copied());
            all.into_iter().for_each(|id| inner.send(id, MonoMillis(0)));
            Vec::from_iter(inner.flights.values().map(|it| matches!(it.place, Place::Sent(..))))
        };
        assert_eq!(sent(), [true, false, false]);
        router.answered(vec![Answer { unit: first.1, outcome: Outcome::Done(vec![Reply::Ok]) }]);
        assert_eq!(sent(), [true, true]);
    });
}

#[test]
fn an_older_write_does_not_stand_back() {
    actix_rt::System::new().block_on(async {
        let router = router();
        let [older, first, newer] = [(); 3].map(|()| submit(&router).1);
        let mut inner = router.0.borrow_mut();
        inner.let_go_first(first, GroupId(3));
        let stands_back = |unit: UnitId| inner.stands_back(unit, GroupId(3));
        assert_eq!([older, older.yielding(), newer].map(stands_back), [false, false, true]);
    });
}

#[test]
fn a_copy_does_not_leave_under_numbers_that_were_taken_back() {
    actix_rt::System::new().block_on(async {
        let router = router();
        let (_ticket, unit) = submit(&router);
        forward(&router, unit);
        forward(&router, unit);
        led_by(&router, Some(NodeId(3)));
        let sent_on = Outcome::NotDone(Refusal::NotLeader(Some(NodeId(3))));
        router.answered([sent_on, refused()].map(|outcome| Answer { unit, outcome }).into());
        let inner = router.0.borrow();
        assert_eq!(inner.flights[&unit].numbered, None);
        assert_eq!(inner.outgoing[&Destination::Peer(NodeId(3))], []);
    });
}

#[test]
fn what_others_have_crowded_out_of_an_entry_is_sent_again_as_it_was() {
    actix_rt::System::new().block_on(async {
        for copies in 0..3 {
            let router = router();
            let (_ticket, unit) = submit(&router);
            (0..copies).for_each(|_| forward(&router, unit));
            let work = router.0.borrow().flights[&unit].work.clone();
            let outcome = Outcome::Done(vec![ReplyError::crowded_out().into()]);
            router.answered(vec![Answer { unit, outcome }]);
            let flight = &router.0.borrow().flights[&unit];
            assert!(matches!(flight.place, Place::Waiting(_)) && flight.work == work);
        }
    });
}

/// A pipeline of two writes, of which one copy gets these replies.
fn answered_pair(router: &Router, copies: usize, replies: [Reply; 2]) -> (Ticket, UnitId) {
    let work = Work::Keys(vec![append(&Bytes::new()); 2]);
    let ticket = router.submit([(Target::Group(GroupId(3)), work)], Mode::Anywhere);
    let unit = UnitId(router.0.borrow().last_unit);
    (0..copies).for_each(|_| forward(router, unit));
    router.answered(vec![Answer { unit, outcome: Outcome::Done(replies.into()) }]);
    (ticket, unit)
}

const MOVING: Reply = Reply::Redirect(Redirect::NotYet { bucket: Bucket(0) });

#[test]
fn with_a_copy_or_a_bucket_on_its_way_it_waits_for_room_under_its_numbers() {
    actix_rt::System::new().block_on(async {
        let full = || Reply::from(ReplyError::sessions_full());
        for (copies, second) in [(2, full()), (1, MOVING), (2, MOVING)] {
            let router = router();
            let (_ticket, unit) = answered_pair(&router, copies, [full(), second]);
            let flight = &router.0.borrow().flights[&unit];
            let Work::Keys(asks) = &flight.work else { panic!("{flight:?}") };
            assert!(asks.iter().map(|ask| ask.session.unwrap().sequence).eq([1, 2]));
            assert!(matches!(flight.place, Place::Waiting(_)));
        }
    });
}

#[test]
fn what_another_copy_may_still_do_is_not_called_not_done() {
    actix_rt::System::new().block_on(async {
        let no_session = ReplyError::not_done("too many client sessions");
        for (first, refusal) in [(Reply::Ok, ReplyError::sessions_full()), (MOVING, no_session)] {
            let router = router();
            let (ticket, _) = answered_pair(&router, 2, [first, refusal.into()]);
            // The part that was sent on, if any.
            let unit = UnitId(router.0.borrow().last_unit);
            router.answered(vec![Answer { unit, outcome: Outcome::Done(vec![Reply::Ok]) }]);
            let Outcome::Done(replies) = &ticket.await[0].outcome else { panic!("no replies") };
            assert!(matches!(&replies[..], [Reply::Ok, Reply::Error(it)] if it.code == "UNKNOWN"));
        }
    });
}

#[test]
fn what_stands_behind_a_command_on_several_buckets_is_sent_on_with_it() {
    actix_rt::System::new().block_on(async {
        let router = router();
        let command = Command::Words(crate::kv::Words::of_line("SMOVE a k member"));
        let work = Work::Keys(vec![Ask { command, session: None }, append(&Bytes::new())]);
        let _ticket = router.submit([(Target::Group(GroupId(3)), work)], Mode::Anywhere);
        let unit = UnitId(router.0.borrow().last_unit);
        let moved = Redirect::Moved { bucket: Bucket(1), to: GroupId(2), epoch: Epoch(2) };
        let outcome = Outcome::Done(vec![Reply::Redirect(moved), MOVING]);
        router.answered(vec![Answer { unit, outcome }]);
        assert!(router.0.borrow().flights.keys().eq([&unit]));
    });
}

#[test]
fn a_part_is_not_sent_any_more_when_its_client_has_given_up() {
    actix_rt::System::new().block_on(async {
        let router = router();
        let (ticket, _) = answered_pair(&router, 1, [Reply::Ok, MOVING]);
        let settled = ticket.until(std::future::ready(()));
        let settled = tokio::time::timeout(limits::REQUEST_TIMEOUT / 2, settled).await;
        let Outcome::Done(replies) = &settled.expect("it is recalled")[0].outcome else { panic!() };
        assert!(
            matches!(&replies[..], [Reply::Ok, Reply::Error(it)] if it.text.ends_with("(not done)"))
        );
    });
}

#[test]
fn a_refusal_that_every_copy_gets_is_certain() {
    actix_rt::System::new().block_on(async {
        let router = router();
        let (ticket, unit) = submit(&router);
        forward(&router, unit);
        forward(&router, unit);
        let refusal = ReplyError::not_done("scripts just before this one had to be ended");
        let outcome = Outcome::Done(vec![refusal.into()]);
        router.answered(vec![Answer { unit, outcome: outcome.clone() }]);
        assert_eq!(ticket.await[0].outcome, outcome);
    });
}
