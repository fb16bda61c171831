//! Messages of scripts and transactions, on their way from a group's leader to the clients of all nodes.
//!
//! They come from `apply::applier::publishing`, and go round the nodes to each one's `hub`, where `dates` leaves out
//! those that it has had. A group's bulletins must leave in the order of its log: nodes pass over what comes late.

use crate::actors::apply::Publication;
use crate::actors::dates::is_older;
use crate::actors::notices;
use crate::actors::rounds::{self, Round};
use crate::actors::shared::Shared;
use crate::ids::GroupId;
use crate::limits::REQUEST_TIMEOUT;
use crate::net::message::{Bulletin, Dated, Tally};
use crate::time::UnixMillis;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// What an earlier leader has left is told for so long, milliseconds. A replica that starts applies old entries again.
const INHERITED_MILLIS: u64 = 2 * REQUEST_TIMEOUT.as_millis() as u64;
/// So long answers wait while a link is crowded: far less than after which their commands are sent again.
const ROOM_PATIENCE: Duration = Duration::from_millis(500);

/// Sends messages on their way at once. What is returned waits until they are heard, and answers their clients.
pub(super) fn tell(
    shared: &Arc<Shared>,
    group: GroupId,
    ahead: i64,
    Publication { mut messages, withheld }: Publication,
) -> impl Future<Output = ()> + use<> {
    let routing = shared.routing();
    let info = routing.as_ref().and_then(|routing| routing.table().groups.get(&group));
    let wall = shared.agreed_wall(info.map_or(&[], |info| &info.replicas), shared.mono());
    let now = UnixMillis(wall.0.saturating_add_signed(ahead));
    messages.retain(|one| !is_older(one, now, INHERITED_MILLIS));
    let begin = |messages: Vec<Dated>| {
        let dates = Vec::from_iter(messages.iter().map(|one| one.date));
        (dates, Round::of_bulletin(shared, Bulletin { group, now, messages }))
    };
    let frames = notices::frames(messages, |one| &one.news);
    let (rounds, shared) = (Vec::from_iter(frames.into_iter().map(begin)), shared.clone());
    async move {
        if withheld.is_empty() {
            return;
        }
        let mut heard = BTreeMap::new();
        for (dates, round) in rounds {
            for tally in round.finish().await {
                let Tally::Numbers(counts) = tally else { continue };
                for (date, count) in dates.iter().zip(counts) {
                    *heard.entry(*date).or_default() += count;
                }
            }
        }
        rounds::await_room(&shared, ROOM_PATIENCE).await;
        shared.deliver_all(withheld.into_iter().map(|one| one.release(&heard)).collect());
    }
}
