//! PUBSUB. The plain port tells of the listeners at all nodes.
//!
//! Clients of Redis Cluster ask each node and add up (redis-py, socket.io's adapter), so the cluster port tells of a
//! listener at one node only: at its own, or, for a sharded channel, at the leader of that slot, where clients look.

use super::caller::Caller;
use crate::actors::rounds::{Round, await_peers};
use crate::kv::{Question, Reply};
use crate::net::message::Tally;
use crate::shard::bucket_of;
use bytes::Bytes;
use std::collections::BTreeSet;

pub(super) async fn ask(caller: &Caller, question: Question) -> Reply {
    let (shared, is_of_all) = (caller.router.shared(), !caller.is_on_cluster_port());
    let is_sharded = matches!(
        question,
        Question::Channels { is_sharded: true, .. } | Question::Listeners { is_sharded: true, .. }
    );
    let tallies = if is_of_all || is_sharded {
        await_peers(&shared).await;
        Round::begin(&shared, question.clone()).finish().await
    } else {
        vec![shared.hub.answer(&question)]
    };
    let (mut names, numbers) = added(tallies);
    let is_told = |name: &Bytes| is_of_all || !is_sharded || caller.router.leads(bucket_of(name));
    let count = |number: u64| Reply::Integer(i64::try_from(number).unwrap_or(i64::MAX));
    match question {
        Question::Listeners { channels, .. } => {
            let pair = |(name, number)| {
                let number = if is_told(&name) { number } else { 0 };
                [Reply::Bulk(name), count(number)]
            };
            Reply::Array(channels.into_iter().zip(numbers).flat_map(pair).collect())
        }
        Question::Patterns => count(names.len() as u64),
        Question::Channels { .. } | Question::Publish(_) => {
            let limits = caller.login.limits();
            names.retain(|name| is_told(name) && limits.is_none_or(|it| it.sees_channel(name)));
            Reply::Array(names.into_iter().map(Reply::Bulk).collect())
        }
    }
}

/// What the nodes say together.
fn added(tallies: Vec<Tally>) -> (BTreeSet<Bytes>, Vec<u64>) {
    let (mut names, mut numbers) = (BTreeSet::new(), Vec::new());
    for tally in tallies {
        match tally {
            Tally::Names(more) => names.extend(more),
            Tally::Numbers(more) => {
                numbers.resize(numbers.len().max(more.len()), 0);
                numbers.iter_mut().zip(more).for_each(|(number, more)| *number += more);
            }
        }
    }
    (names, numbers)
}
