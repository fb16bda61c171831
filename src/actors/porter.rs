//! Gives listeners what comes for them: at once, or by way of the [porch](super::porch) while they are behind.
//!
//! Must hold: messages are given out in the order in which they came, the node's own among them, and so are the key
//! events of peers.

use super::porch::Parcel;
use super::shared::Shared;
use super::supervision::guarded;
use crate::kv::Question;
use crate::net::message::Tally;
use crate::net::turnstile;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// Listeners take what they have got after so long, or [so many](turnstile::MESSAGES_MAX) parcels.
const SLICE: Duration = Duration::from_millis(10);

/// Gives out what a peer has brought in its turn, which is mostly at once.
pub(super) fn bring(
    shared: &Arc<Shared>,
    parcel: Parcel,
    tell: impl FnOnce(&Shared, Tally) + Send + 'static,
) {
    let of_events = parcel.is_of_events();
    let mut queue = shared.porch.queue(of_events);
    if !queue.is_served && shared.hub.untaken_bytes() <= turnstile::BEHIND_BYTES {
        drop(queue);
        return tell(shared, give(shared, parcel));
    }
    let bytes_max = if of_events { shared.porch.bytes_max } else { u64::MAX };
    let lost = queue.push(parcel, Box::new(tell), bytes_max);
    if !std::mem::replace(&mut queue.is_served, true) {
        tokio::spawn(serve(shared.clone(), of_events));
    }
    drop(queue);
    lose(shared, lost);
}

/// Gives out what comes from this node: messages behind those that wait.
pub(super) fn bring_own(shared: &Shared, parcel: Parcel) -> oneshot::Receiver<Tally> {
    let (tell, told) = oneshot::channel();
    let is_message = matches!(parcel, Parcel::Question(Question::Publish(_)) | Parcel::Bulletin(_));
    let mut queue = shared.porch.queue(false);
    if is_message && queue.is_served {
        let tell = Box::new(|_: &Shared, tally| _ = tell.send(tally));
        let lost = queue.push(parcel, tell, 2 * shared.porch.bytes_max);
        drop(queue);
        lose(shared, lost);
    } else {
        drop(queue);
        _ = tell.send(give(shared, parcel));
    }
    told
}

async fn serve(shared: Arc<Shared>, of_events: bool) {
    let next = || shared.porch.queue(of_events).next();
    let (mut began, mut count) = (Instant::now(), 0);
    while let Some((parcel, tell)) = next() {
        let before = shared.hub.untaken_bytes();
        // After a panic nobody would start this task again.
        _ = guarded(|| tell(&shared, give(&shared, parcel)));
        // What nobody here listens to does not wait for listeners, one of whom may never catch up.
        count += usize::from(shared.hub.untaken_bytes() > before.max(turnstile::BEHIND_BYTES));
        if count == turnstile::MESSAGES_MAX || began.elapsed() >= SLICE {
            turnstile::pass().await;
            (began, count) = (Instant::now(), 0);
        }
    }
}

fn lose(shared: &Shared, parcel: Option<Parcel>) {
    let lose = |news| shared.hub.lose(news);
    match &parcel {
        Some(Parcel::Question(Question::Publish(news))) => lose(news),
        Some(Parcel::Bulletin(bulletin)) => {
            bulletin.messages.iter().for_each(|one| lose(&one.news))
        }
        Some(Parcel::Unasked(news)) => news.iter().for_each(lose),
        Some(Parcel::Question(_)) | None => {}
    }
}

fn give(shared: &Shared, parcel: Parcel) -> Tally {
    match parcel {
        Parcel::Question(question) => shared.hub.answer(&question),
        Parcel::Bulletin(bulletin) => {
            let routing = shared.routing();
            let info = routing.as_ref().and_then(|it| it.table().groups.get(&bulletin.group));
            let era = info.map_or(0, |info| info.era().number);
            Tally::Numbers(shared.hub.give(bulletin, era, shared.mono()))
        }
        Parcel::Unasked(news) => {
            shared.hub.publish(news);
            Tally::Numbers(Vec::new())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::actors::ear::{Ear, Heard};
    use crate::actors::porch::Porch;
    use crate::ids::NodeId;
    use crate::kv::{News, Topic};

    const EVENTS: &str = "__keyevent@0__:del";

    fn news(channel: &'static str, payload: Vec<u8>) -> News {
        News { channel: channel.into(), payload: payload.into(), is_sharded: false }
    }

    fn message(number: u8) -> Parcel {
        Parcel::Question(Question::Publish(news("c", vec![number])))
    }

    /// A node whose listener is behind, with room for one of these parcels in each queue.
    fn behind() -> (Arc<Shared>, Arc<Ear>) {
        let (mut shared, ear) = (Shared::new(NodeId(1)), Ear::new(1));
        shared.porch = Porch::new(4 * message(0).bytes());
        for name in ["c", EVENTS] {
            shared.hub.listen(&ear, Topic::Channel, &name.into());
        }
        shared.hub.publish(vec![news("c", vec![0; turnstile::BEHIND_BYTES])]);
        (Arc::new(shared), ear)
    }

    async fn heard(ear: &Ear) -> Vec<u8> {
        tokio::task::yield_now().await;
        let number = |heard| match heard {
            Heard::News { kept, .. } => kept.news.payload[0],
            other => panic!("{other:?}"),
        };
        std::iter::from_fn(|| ear.next()).map(number).collect()
    }

    #[tokio::test]
    async fn messages_wait_for_listeners_in_their_order_and_their_lane_only_without_room() {
        let (shared, ear) = behind();
        bring(&shared, message(1), |_, _| ());
        assert!(ear.waiting() == Some(1) && shared.porch.excess().is_empty());
        bring(&shared, message(2), |_, _| ());
        let own = bring_own(&shared, message(3));
        assert!(ear.waiting() == Some(1) && !shared.porch.excess().is_empty());
        assert_eq!(own.await, Ok(Tally::Numbers(vec![1])));
        assert!(heard(&ear).await == [0, 1, 2, 3] && shared.porch.excess().is_empty());
        bring(&shared, message(4), |_, _| ());
        assert_eq!(ear.waiting(), Some(1), "it has caught up");
    }

    #[tokio::test]
    async fn key_events_hold_up_nobody_and_without_room_their_listeners_are_let_go() {
        let ((shared, ear), unlucky) = (behind(), Ear::new(2));
        shared.hub.listen(&unlucky, Topic::Pattern, &"*:set".into());
        for (number, channel) in [(1, EVENTS), (2, EVENTS), (3, "__keyevent@0__:set")] {
            bring(&shared, Parcel::Unasked(vec![news(channel, vec![number])]), |_, _| ());
        }
        assert_eq!(unlucky.waiting(), None);
        assert!(
            bring_own(&shared, message(4)).try_recv().is_ok() && shared.porch.excess().is_empty()
        );
        assert_eq!(heard(&ear).await, [0, 4, 1, 2]);
    }
}
