//! What happens to keys, on its way from the apply threads to the clients of all nodes; and what else the Redis
//! ports of other nodes tell this one.

use crate::actors::accounting;
use crate::actors::board::Board;
use crate::actors::peers::frames_of;
use crate::actors::porch::{Parcel, Tell};
use crate::actors::porter;
use crate::actors::shared::Shared;
use crate::actors::tallies::{self, Counter};
use crate::ids::{GroupId, Index, NodeId};
use crate::kv::{Calls, EventClasses, Interest, Logged, News, Notices};
use crate::limits::SCRIPT_LINES_MAX;
use crate::net::message::{OfClients, PeerMessage, PortMessage, Tally};
use crate::net::seldom::Seldom;
use crate::net::turnstile;
use crate::shard::Table;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// Short messages that come together are cut into so many frames at most.
const FRAMES_MAX: usize = 256;

/// What the state machines are to note.
pub(super) fn interest(shared: &Shared) -> Interest {
    Interest {
        events: EventClasses::from_bits(shared.policies.events.load(Relaxed)),
        changes: shared.trackers.is_any() || shared.feeds.is_any(),
        calls: shared.monitors.is_any(),
    }
}

/// Passes on what a state machine has noted.
pub(super) fn spread(shared: &Shared, group: GroupId, index: Index, notices: Notices) {
    Counter::Hits.add_some(notices.hits);
    Counter::Misses.add_some(notices.misses);
    Counter::ExpiredKeys.add_some(notices.expired);
    Counter::ExpiredFields.add_some(notices.expired_fields);
    Counter::SweepsCut.add_some(notices.sweeps_cut);
    tell_calls(shared, group, index, notices.calls);
    if !notices.events.is_empty() {
        let classes = interest(shared).events;
        publish(shared, notices.events.iter().flat_map(|event| classes.news(event)).collect());
    }
    let are_named = !notices.all_changed && !notices.flushed;
    if !are_named || !notices.changed.is_empty() {
        let keys = are_named.then_some(notices.changed);
        if notices.flushed && !notices.all_changed {
            shared.trackers.flushed();
        } else {
            invalidate(shared, group, index, keys.as_deref());
        }
        let message = PeerMessage::Ports(0, PortMessage::Changed { group, index, keys });
        for node in shared.peers.control_each(shared.feeds.of(group, shared.mono()), &message) {
            shared.feeds.end(node);
        }
    }
}

fn tell_calls(shared: &Shared, group: GroupId, index: Index, calls: Calls) {
    for ((found, end), times) in calls.counts {
        tallies::count_in_script(found, end, times);
    }
    for (code, times) in calls.errors {
        tallies::count_errors(&code, times);
    }
    for found in calls.flushes {
        let name = found.command.name.to_ascii_uppercase();
        tracing::info!(target: "audit", %group, entry = %index, "{name} by a script");
    }
    for (database, words) in calls.shown {
        shared.monitors.show(database, "lua", words.iter().map(|word| &word[..]));
    }
    log(group, calls.logged, calls.unlogged);
}

fn log(group: GroupId, lines: Vec<Logged>, unlogged: u64) {
    static SAID: Seldom = Seldom::some(SCRIPT_LINES_MAX);
    for Logged { script, is_warning, text } in lines {
        match SAID.again() {
            Some(more) if is_warning => {
                tracing::warn!(target: "script", %group, script, more, text)
            }
            Some(more) => tracing::info!(target: "script", %group, script, more, text),
            None => {}
        }
    }
    if unlogged > 0 {
        SAID.unsaid(unlogged);
    }
}

/// Cuts messages into frames. A peer gives out a frame in one go, perhaps to thousands. But a lane has only so many
/// places.
pub(super) fn frames<T: Clone>(messages: Vec<T>, news: impl Fn(&T) -> &News) -> Vec<Vec<T>> {
    let most = messages.len().div_ceil(FRAMES_MAX).max(turnstile::MESSAGES_MAX);
    let bytes_of = |one: &T| news(one).bytes() + size_of::<T>();
    messages.chunks(most).flat_map(|some| frames_of(some.to_vec(), bytes_of)).collect()
}

/// Brings messages to the listeners of all nodes.
pub(super) fn publish(shared: &Shared, news: Vec<News>) {
    for news in frames(news, |one| one) {
        accounting::send(shared, &PeerMessage::Ports(0, PortMessage::Events(news.clone())));
        shared.hub.publish(news);
    }
}

fn invalidate(shared: &Shared, group: GroupId, index: Index, keys: Option<&[Bytes]>) {
    match keys {
        Some(keys) => shared.trackers.changed(group, index, keys),
        None => shared.trackers.all_changed(),
    }
}

/// The groups whose replicas here apply what is committed.
pub(super) fn keeping_up(shared: &Shared) -> BTreeSet<GroupId> {
    let (boards, health) = (shared.boards(), shared.health());
    // A peer sends one snapshot at a time. Other replicas may wait for their turn, and hear nothing but heartbeats.
    let awaiting = boards.values().filter(|board| board.awaits_snapshot.load(Relaxed));
    let senders = BTreeSet::from_iter(awaiting.filter_map(|board| board.leader()));
    let keeps_up = |board: &Board| {
        let is_fed = |node| !shared.is_mute(node) && !senders.contains(&node);
        // It applies nothing that its own disk has not synced.
        let is_stopped = board.failed.load(Relaxed) || health.stuck;
        // A follower without room drops entries, and stays fresh under the same leader.
        let is_behind =
            !board.fresh.load(Relaxed) || board.lags.load(Relaxed) || health.append_max.is_some();
        (board.leads() || !is_behind && board.leader().is_some_and(is_fed)) && !is_stopped
    };
    boards.iter().filter(|(_, board)| keeps_up(board)).map(|(group, _)| *group).collect()
}

/// A peer's ports have said something.
pub(super) fn hear(
    shared: &Arc<Shared>,
    from: NodeId,
    number: u64,
    message: PortMessage,
    of_clients: impl FnOnce(OfClients, Tell<Shared>),
) {
    let numbers = match message {
        PortMessage::Events(news) => {
            return porter::bring(shared, Parcel::Unasked(news), |_, _| ());
        }
        PortMessage::Changed { group, index, keys } => {
            return invalidate(shared, group, index, keys.as_deref());
        }
        PortMessage::Settings(table) => {
            match Table::decode(&table) {
                Ok(table) => shared.policies.adopt(&table),
                Err(error) => tracing::warn!(%from, "settings cannot be read: {error}"),
            }
            Vec::new()
        }
        PortMessage::Bulletin(bulletin) => {
            return porter::bring(shared, Parcel::Bulletin(bulletin), tell(from, number));
        }
        PortMessage::Clients(question) => {
            return of_clients(question, Box::new(tell(from, number)));
        }
        PortMessage::Use(key) => shared.uses.of(&key).into(),
        PortMessage::Follow(mut groups) => {
            let here = keeping_up(shared);
            groups.retain(|group| here.contains(group));
            let served: Vec<_> = groups.iter().map(|group| u64::from(group.0)).collect();
            // The asker never uses the number of a question again.
            [vec![shared.feeds.renew(from, groups, shared.mono(), number)], served].concat()
        }
    };
    tell(from, number)(shared, Tally::Numbers(numbers));
}

/// Answers a peer's question of this number. Without room the asker goes on without that.
pub(super) fn tell(asker: NodeId, number: u64) -> impl FnOnce(&Shared, Tally) {
    move |shared, tally| _ = shared.peers.control(asker, &PeerMessage::Tell(number, tally))
}
