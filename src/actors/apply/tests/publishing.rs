//! Who tells what entries publish.

use super::{Bench, ONE, entry, set};
use crate::actors::apply::ApplyCommand;
use crate::actors::group::event::{ApplyItem, ReplyTo, Route};
use crate::ids::Term;
use crate::kv::{Command, EntryBuilder, News, Reply, SAID_LEVEL};
use crate::net::message::{Outcome, UnitId};
use crate::raft::Entry;
use crate::rows::RowGeneration;
use crate::time::UnixMillis;
use std::collections::BTreeMap;

/// An entry of term 1 and two units, of which the second publishes so many bytes.
fn publishes(index: u64, bytes: usize) -> ApplyItem {
    let news = News { channel: "c".into(), payload: vec![0; bytes].into(), is_sharded: false };
    let commands = vec![Command::DbSize, Command::Publish(news)];
    let mut builder = EntryBuilder::new(UnixMillis(1)).of_level(SAID_LEVEL);
    builder.push(&Command::DbSize, None);
    builder.push(&Command::Together { watched: Vec::new(), commands }, None);
    let route = |unit| Route { to: ReplyTo::Worker(0), unit: UnitId(unit), replies: 1 };
    let entry = Entry { data: builder.finish(), ..entry(index, &[]).0 };
    ApplyItem::Entries(vec![(entry, vec![route(1), route(2)])])
}

/// The index of each message that was told, and whether it was inherited.
fn told(bench: &Bench) -> Vec<(u64, bool)> {
    let publications = std::mem::take(&mut bench.ear.0.lock().unwrap().publications);
    let messages = publications.into_iter().flat_map(|it| it.messages);
    messages.map(|one| (one.date.index.0, one.is_inherited)).collect()
}

fn bench() -> Bench {
    let mut bench = Bench::on(std::sync::Arc::default());
    bench.open(ONE).unwrap();
    bench
}

#[test]
fn only_who_has_published_waits_and_is_told_how_many_have_heard() {
    let mut bench = bench();
    bench.work(ONE, vec![ApplyItem::LeadBegan(Term(1)), publishes(1, 1)]);
    assert_eq!(bench.outcomes(), [(1, Outcome::Done(vec![Reply::Integer(0)]))]);
    let mut publication = bench.ear.0.lock().unwrap().publications.remove(0);
    let heard = BTreeMap::from([(publication.messages[0].date, 5)]);
    let (_, answer) = publication.withheld.remove(0).release(&heard);
    let replies = Reply::Array([0, 5].map(Reply::Integer).into());
    assert_eq!((answer.unit, answer.outcome), (UnitId(2), Outcome::Done(vec![replies])));
}

#[test]
fn a_new_leader_tells_the_newest_that_it_has_applied_before() {
    let mut bench = bench();
    bench.work(ONE, Vec::from_iter((1..=6).map(|index| publishes(index, 1 << 20))));
    assert_eq!((told(&bench), bench.outcomes().len()), (vec![], 12));
    bench.work(ONE, vec![ApplyItem::LeadBegan(Term(2)), publishes(7, 1)]);
    assert_eq!(told(&bench), [(4, true), (5, true), (6, true), (7, true)]);
    let silent = ApplyItem::Entries(vec![set(9, "v")]);
    bench.work(ONE, vec![ApplyItem::LeadEnded, publishes(8, 1), silent]);
    assert_eq!(told(&bench), []);
    bench.work(ONE, vec![ApplyItem::LeadBegan(Term(4))]);
    assert_eq!(told(&bench), [(8, true)]);
}

#[test]
fn what_a_replica_has_kept_is_not_told_by_the_next_one() {
    let mut bench = bench();
    bench.work(ONE, vec![publishes(1, 1)]);
    let (newest_rows, reply) = (RowGeneration(0), Box::new(drop));
    bench.turn(vec![ApplyCommand::Reset { group: ONE, newest_rows, reply }]);
    bench.open(ONE).unwrap();
    bench.work(ONE, vec![ApplyItem::LeadBegan(Term(1)), publishes(1, 1)]);
    assert_eq!(told(&bench), [(1, false)]);
}
