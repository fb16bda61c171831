//! Tests of the router, with nobody at the other end.

mod chaos;
mod numbers;

use super::sending::LEADERLESS_MILLIS;
use super::sweeps::Sweeping;
use super::*;
use crate::actors::group::event::Lead;
use crate::ids::Term;
use crate::kv::{Command, Redirect, Reply, ReplyError};
use crate::net::message::{Ask, Wanted};
use crate::raft::Role;
use crate::shard::{Table, local_plan};
use crate::time::UnixMillis;
use bytes::Bytes;

fn router() -> Router {
    Router::new(Arc::new(Shared::new(NodeId(1))), 0, 7)
}

/// What the replica of group 3 here tells this router.
fn board(router: &Router) -> Arc<Board> {
    assert!(router.routing().is_none(), "it has looked at what is shared");
    router.0.borrow_mut().boards.entry(GroupId(3)).or_default().clone()
}

fn led_by(router: &Router, leader: Option<NodeId>) {
    let role = if leader == Some(NodeId(1)) { Role::Leader } else { Role::Follower };
    board(router).publish(Lead { group: GroupId(3), role, leader, term: Term(1) });
}

fn append(value: &Bytes) -> Ask {
    let command = Command::Append { key: Bytes::from_static(b"k"), value: value.clone() };
    Ask { command, session: None }
}

fn submit(router: &Router) -> (Ticket, UnitId) {
    let work = Work::Keys(vec![append(&Bytes::from_static(b"v"))]);
    let ticket = router.submit([(Target::Group(GroupId(3)), work)], Mode::Anywhere);
    (ticket, UnitId(router.0.borrow().last_unit))
}

/// As if it had been forwarded once.
fn forward(router: &Router, id: UnitId) {
    let mut inner = router.0.borrow_mut();
    let Inner { sessions, flights, .. } = &mut *inner;
    let flight = flights.get_mut(&id).unwrap();
    sessions.number(GroupId(3), &mut flight.work, UnixMillis(0), u64::MAX);
    flight.numbered = Some(GroupId(3));
    flight.open += 1;
}

#[test]
fn what_fits_no_entry_is_refused_at_once_and_costs_nothing() {
    actix_rt::System::new().block_on(async {
        let router = router();
        let value = Bytes::from(vec![0; 1024 * 1024]);
        let asks = std::iter::repeat_with(|| append(&value)).take(65).collect();
        let work = vec![(Target::Group(GroupId(3)), Work::Keys(asks))];
        let settled = router.submit(work, Mode::Anywhere).await;
        assert_eq!(settled[0].outcome, Outcome::NotDone(Refusal::TooLarge));
        assert_eq!(router.shared().requests.bytes.load(std::sync::atomic::Ordering::Relaxed), 0);
    });
}

#[test]
fn what_has_settled_does_not_leave_any_more() {
    actix_rt::System::new().block_on(async {
        let router = router();
        let (ticket, unit) = submit(&router);
        {
            let mut inner = router.0.borrow_mut();
            let work = inner.flights[&unit].work.clone();
            let units = vec![Unit { id: unit, group: GroupId(3), work }];
            inner.outgoing.insert(Destination::Here(GroupId(3)), units.clone());
            inner.settle(unit, Outcome::NotDone(Refusal::Busy));
            inner.flush();
            assert!(inner.flights.is_empty() && inner.outgoing.is_empty());
        }
        assert_eq!(ticket.await[0].outcome, Outcome::NotDone(Refusal::Busy));
    });
}

#[test]
fn a_piece_is_asked_of_one_replica_at_a_time_and_says_where_the_others_are() {
    actix_rt::System::new().block_on(async {
        let (router, group) = (router(), GroupId(3));
        let leads = |node| led_by(&router, Some(NodeId(node)));
        // As if it had left.
        let ask = |target, number| {
            let words = ["LRANGE", "list", "0", "-1"].map(|word| Bytes::from(word.as_bytes()));
            let words = crate::kv::Words::new(words.into_iter().collect()).expect("a command");
            let work = Work::Piece(Wanted { reply: 5, words, number: Some(number) });
            let ticket = router.submit([(target, work)], Mode::Anywhere);
            let mut inner = router.0.borrow_mut();
            let (to, units) = inner.outgoing.pop_first().expect("it is to leave");
            (ticket, inner.open(&units)[0], to)
        };
        leads(2);
        let (ticket, unit, _) = ask(Target::Group(group), 0);
        leads(3);
        router.0.borrow_mut().send(unit, MonoMillis(0));
        assert_eq!(ticket.await[0].outcome, Outcome::Unknown, "node 2 may still answer");

        let (ticket, unit, _) = ask(Target::Group(group), 0);
        router.answered(vec![Answer { unit, outcome: Outcome::Done(vec![Reply::Ok]) }]);
        let keeper = ticket.await[0].keeper.expect("it is known who answered");
        leads(2);
        assert_eq!(ask(keeper, 1).2, Destination::Peer(NodeId(3)));
    });
}

#[test]
fn an_answer_for_the_process_before_settles_nothing() {
    actix_rt::System::new().block_on(async {
        let (_ticket, earlier) = submit(&router());
        let router = Router::new(Arc::new(Shared::new(NodeId(1))), 0, 8);
        let (_ticket, unit) = submit(&router);
        router.answered(vec![Answer { unit: earlier, outcome: Outcome::Done(vec![Reply::Ok]) }]);
        assert!(router.0.borrow().flights.contains_key(&unit));
    });
}

#[test]
fn a_sweep_that_ends_lets_the_next_begin() {
    actix_rt::System::new().block_on(async {
        let router = router();
        router.0.borrow_mut().sweeping = true;
        drop(Sweeping(router.clone()));
        assert!(!router.0.borrow().sweeping);
        assert!(!router.guarded("a test", |_| panic!("on purpose")));
        assert!(router.guarded("a test", |_| {}), "the borrow has ended");
    });
}

#[test]
fn a_read_that_an_observer_here_cannot_answer_is_put_to_the_leader() {
    actix_rt::System::new().block_on(async {
        let (router, group, leader) = (router(), GroupId(3), NodeId(2));
        led_by(&router, Some(leader));
        board(&router).set_observes(true);
        let submit = |command| {
            let work = Work::Keys(vec![Ask { command, session: None }]);
            let ticket = router.submit([(Target::Group(group), work)], Mode::Here);
            (ticket, UnitId(router.0.borrow().last_unit))
        };
        let place = |unit| router.0.borrow().flights[&unit].place;
        let key = Bytes::from_static(b"k");
        let (write, _) = submit(Command::Append { key: key.clone(), value: key.clone() });
        let refused = Outcome::NotDone(Refusal::NotLeader(Some(leader)));
        assert_eq!(write.await[0].outcome, refused, "an observer takes no writes");
        let (_ticket, read) = submit(Command::Get { key });
        assert!(matches!(place(read), Place::Sent(Destination::Here(_), _)));
        router.answered(vec![Answer { unit: read, outcome: refused }]);
        assert!(matches!(place(read), Place::Sent(Destination::Peer(to), _) if to == leader));
    });
}

#[test]
fn a_read_does_not_stay_with_a_replica_here_that_has_lost_the_lead() {
    actix_rt::System::new().block_on(async {
        let (router, group) = (router(), GroupId(3));
        led_by(&router, Some(NodeId(1)));
        let key = Bytes::from_static(b"k");
        let work = Work::Keys(vec![Ask { command: Command::Get { key }, session: None }]);
        let read = router.submit([(Target::Group(group), work)], Mode::Here);
        let (_ticket, write) = submit(&router);
        // As if both were with the replica.
        router.0.borrow_mut().outgoing.clear();
        led_by(&router, Some(NodeId(2)));
        std::thread::sleep(std::time::Duration::from_millis(150));
        router.0.borrow_mut().sweep();
        let left = Vec::from_iter(router.0.borrow().flights.iter().map(|(id, it)| (*id, it.asked)));
        assert_eq!(left, [(write, Some(NodeId(1)))], "without a number it must not be sent again");
        assert_eq!(read.await[0].outcome, Outcome::NotDone(Refusal::NotLeader(Some(NodeId(2)))));
    });
}

#[test]
fn on_the_cluster_port_a_unit_waits_for_a_leader_and_is_told_where_it_is() {
    actix_rt::System::new().block_on(async {
        let (router, group, own) = (router(), GroupId(3), NodeId(1));
        let led_by = |leader| led_by(&router, leader);
        let submit = || {
            let work = Work::Keys(vec![append(&Bytes::from_static(b"v"))]);
            let ticket = router.submit([(Target::Group(group), work)], Mode::Here);
            (ticket, UnitId(router.0.borrow().last_unit))
        };
        let place = |unit| router.0.borrow().flights[&unit].place;
        let not_done = |leader| Outcome::NotDone(Refusal::NotLeader(leader));

        led_by(None);
        let (ticket, unit) = submit();
        assert!(matches!(place(unit), Place::Waiting(_)));
        led_by(Some(NodeId(2)));
        router.0.borrow_mut().send(unit, MonoMillis(9));
        assert_eq!(ticket.await[0].outcome, not_done(Some(NodeId(2))));

        led_by(Some(own));
        let (ticket, unit) = submit();
        assert!(matches!(place(unit), Place::Sent(Destination::Here(_), _)));
        router.answered(vec![Answer { unit, outcome: Outcome::NotDone(Refusal::Busy) }]);
        assert!(matches!(place(unit), Place::Waiting(_)), "it is tried again");
        router.answered(vec![Answer { unit, outcome: not_done(Some(NodeId(3))) }]);
        assert_eq!(ticket.await[0].outcome, not_done(Some(NodeId(3))));

        let onward = || {
            let work = Work::Keys(vec![append(&Bytes::from_static(b"v"))]);
            let ticket = router.submit([(Target::Group(group), work)], Mode::Onward);
            (ticket, UnitId(router.0.borrow().last_unit))
        };
        let (_ticket, unit) = onward();
        led_by(Some(NodeId(3)));
        router.answered(vec![Answer { unit, outcome: not_done(Some(NodeId(3))) }]);
        assert!(matches!(place(unit), Place::Sent(Destination::Peer(NodeId(3)), _)));
        led_by(None);
        let (ticket, unit) = onward();
        let now = router.shared().mono();
        router.0.borrow_mut().send(unit, MonoMillis(now.0 + LEADERLESS_MILLIS));
        assert_eq!(ticket.await[0].outcome, not_done(None), "this node may be cut off");

        let (_ticket, unit) = submit();
        forward(&router, unit);
        led_by(Some(NodeId(2)));
        router.0.borrow_mut().send(unit, MonoMillis(9));
        let to_leader = Place::Sent(Destination::Peer(NodeId(2)), MonoMillis(9));
        assert_eq!(place(unit), to_leader, "a copy that went through another node may be done");

        led_by(None);
        let (_ticket, unit) = submit();
        forward(&router, unit);
        router.answered(vec![Answer { unit, outcome: Outcome::Unknown }]);
        assert!(matches!(place(unit), Place::Waiting(_)), "its number lets it be sent again");

        let (ticket, unit) = submit();
        let now = router.shared().mono();
        router.0.borrow_mut().send(unit, MonoMillis(now.0 + LEADERLESS_MILLIS));
        assert_eq!(ticket.await[0].outcome, not_done(None), "it may take for ever");
    });
}

#[test]
fn on_the_cluster_port_a_unit_follows_its_bucket_if_its_client_is_to_stay() {
    actix_rt::System::new().block_on(async {
        let (router, key) = (router(), Bytes::from_static(b"k"));
        led_by(&router, Some(NodeId(1)));
        let bucket = crate::shard::bucket_of(&key);
        let away = Outcome::Done(vec![Reply::Redirect(Redirect::NotHere { bucket })]);
        for (mode, goes_on_to) in [(Mode::Here, None), (Mode::Onward, Some(Target::Bucket(bucket)))]
        {
            let ask = Ask { command: Command::Get { key: key.clone() }, session: None };
            let _ticket = router.submit([(Target::Group(GroupId(3)), Work::Keys(vec![ask]))], mode);
            let unit = UnitId(router.0.borrow().last_unit);
            router.answered(vec![Answer { unit, outcome: away.clone() }]);
            assert_eq!(router.0.borrow().flights.get(&unit).map(|it| it.target), goes_on_to);
        }
    });
}

#[test]
fn a_node_without_a_replica_does_not_take_itself_for_the_leader_for_ever() {
    actix_rt::System::new().block_on(async {
        let (router, own, table) = (router(), NodeId(1), Table::found(&local_plan(3, 2)).unwrap());
        let preferring = table.groups.iter().find(|(_, info)| info.preferred_leader == own);
        let group = *preferring.expect("leads are spread").0;
        router.shared().set_routing(Arc::new(Routing::new(Arc::new(table))));
        assert_eq!(router.leader(group), Some(own), "a guess");
        let work = Work::Keys(vec![append(&Bytes::from_static(b"v"))]);
        let _ticket = router.submit([(Target::Group(group), work)], Mode::Anywhere);
        router.0.borrow_mut().flush();
        assert_eq!(router.leader(group), Some(NodeId(2)));
    });
}

#[test]
fn a_node_that_is_away_is_not_called_busy() {
    actix_rt::System::new().block_on(async {
        let router = router();
        for (asked, told) in [(1, Refusal::Busy), (2, Refusal::NotLeader(None))] {
            let (ticket, unit) = submit(&router);
            {
                let mut inner = router.0.borrow_mut();
                let flight = inner.flights.get_mut(&unit).unwrap();
                (flight.asked, flight.refusal) = (Some(NodeId(asked)), Some(Refusal::Busy));
                inner.expire(unit);
            }
            assert_eq!(ticket.await[0].outcome, Outcome::NotDone(told));
        }
    });
}

#[test]
fn time_in_which_the_node_stood_still_does_not_count_while_a_write_is_remembered() {
    actix_rt::System::new().block_on(async {
        let router = router();
        let (_ticket, unit) = submit(&router);
        let mut inner = router.0.borrow_mut();
        let first = inner.flights[&unit].deadline;
        for (stood, later) in [(15_000, 15_000), (20_000, 35_000), (20_000, 35_000)] {
            inner.put_off(stood);
            assert_eq!(inner.flights[&unit].deadline.since(first), later);
        }
    });
}

#[test]
fn on_a_full_disk_a_pipeline_goes_on_without_what_grows() {
    actix_rt::System::new().block_on(async {
        let router = router();
        let key = Bytes::from_static(b"k");
        let del = Ask { command: Command::Del { keys: vec![key.clone()] }, session: None };
        let work = Work::Keys(vec![append(&key), del.clone(), append(&key)]);
        let ticket = router.submit([(Target::Group(GroupId(3)), work)], Mode::Anywhere);
        let unit = UnitId(router.0.borrow().last_unit);
        router.answered(vec![Answer { unit, outcome: Outcome::NotDone(Refusal::DiskLow) }]);
        let unit = UnitId(router.0.borrow().last_unit);
        assert_eq!(router.0.borrow().flights[&unit].work, Work::Keys(vec![del]));
        router.answered(vec![Answer { unit, outcome: Outcome::Done(vec![Reply::Integer(1)]) }]);
        let full = || Reply::from(ReplyError::no_room());
        assert_eq!(ticket.await[0].outcome, Outcome::Done(vec![full(), Reply::Integer(1), full()]));
    });
}

#[test]
fn who_waits_is_looked_after_between_two_leaders_and_sent_again_when_its_way_is_gone() {
    actix_rt::System::new().block_on(async {
        let router = router();
        let command = Command::Words(crate::kv::Words::of_line("BLPOP k 0"));
        let rest = router.wait_for(command, UnixMillis(0), u64::MAX, Mode::Anywhere);
        tokio::time::sleep(std::time::Duration::from_millis(1_200)).await;
        assert!(router.0.borrow().resting.is_empty() && router.0.borrow().is_looking);

        let unit = rest.sequel().prelude();
        let sent = router.0.borrow().shared.mono();
        let send = |destination| {
            let mut inner = router.0.borrow_mut();
            let flight = inner.flights.get_mut(&unit).unwrap();
            (flight.place, flight.asked) = (Place::Sent(destination, sent), Some(NodeId(2)));
            inner.rest(&[unit]);
        };
        let rests_after = |millis| {
            router.0.borrow_mut().look_at_resting(MonoMillis(sent.0 + millis));
            router.0.borrow().resting.contains_key(&unit)
        };
        send(Destination::Through(NodeId(3)));
        assert!(rests_after(timeout_millis()) && !rests_after(timeout_millis() + 1));

        send(Destination::Through(NodeId(3)));
        router.disconnected(NodeId(3));
        assert!(matches!(router.0.borrow().flights[&unit].place, Place::Waiting(_)));

        send(Destination::Peer(NodeId(2)));
        assert!(rests_after(timeout_millis() + 1), "the leader itself keeps it");
    });
}

#[test]
fn a_new_leader_keeps_who_waits_for_the_rest_of_the_time() {
    actix_rt::System::new().block_on(async {
        let router = router();
        let command = Command::Words(crate::kv::Words::of_line("BLPOP k 0"));
        let rest = router.wait_for(command, UnixMillis(0), u64::MAX, Mode::Anywhere);
        led_by(&router, Some(NodeId(2)));
        let (unit, mut inner) = (rest.sequel().prelude(), router.0.borrow_mut());
        let flight = inner.flights.get_mut(&unit).unwrap();
        flight.target = Target::Group(GroupId(3));
        let begun = flight.deadline.0 - timeout_millis() - 60_000;
        for (after, left) in [(0, 60_000), (40_000, 20_000), (65_000, 0)] {
            inner.send(unit, MonoMillis(begun + after));
            let sent = inner.outgoing.pop_first().expect("it is to leave").1.remove(0).work;
            assert!(matches!(&sent, Work::Await(wait) if wait.millis == left), "{sent:?}");
        }
    });
}
