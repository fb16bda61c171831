//! Questions that go round all nodes: about their listeners, clients and settings. Messages are such, too.

use crate::actors::naps::MEETING_MILLIS;
use crate::actors::porch::Parcel;
use crate::actors::porter;
use crate::actors::shared::Shared;
use crate::actors::{accounting, notices, tardy};
use crate::ids::NodeId;
use crate::kv::{News, Question};
use crate::net::message::{Bulletin, OfClients, PUBSUB_PROTOCOL, PeerMessage, PortMessage, Tally};
use crate::shard::SETTINGS_LEVEL;
use crate::time::MonoMillis;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// How long other nodes are waited for when they are told a message.
const PATIENCE: Duration = Duration::from_millis(tardy::PATIENCE_MILLIS);
/// The same for other questions, and for room on the way: longer than it takes to find that a node is lost.
const LONG_PATIENCE: Duration = Duration::from_secs(2);
/// The same for questions about clients: longer than a silent peer stays connected (`Options::idle_timeout`).
const CLIENTS_PATIENCE: Duration = Duration::from_secs(5);
/// The same for this node's own porch: far less than after which a command whose answer waits for it is sent again.
const OWN_PATIENCE: Duration = Duration::from_millis(500);
/// For a drained node, which may be a helper that is gone for good.
const HELPER_MILLIS: u64 = 1_000;
/// A connection that has ended during a freeze is found out within so long: its peer answers a pulse with a reset.
const DOUBT_MILLIS: u64 = 1_000;
/// Between two looks then: thousands of clients may wait.
const MEETING_LOOK: Duration = Duration::from_millis(20);
/// Between two looks for room.
const LOOK: Duration = Duration::from_millis(1);

/// Publishers that are faster than a link wait, and leave half of it to others. So do those that are faster than a peer,
/// or than the listeners here.
pub(super) async fn await_room(shared: &Shared, patience: Duration) {
    let is_crowded = || shared.peers.crowded().iter().any(|it| !shared.health().is_lost(*it));
    // Each waits for what was before it, or a pipeline would take every place that comes free.
    let number = shared.hub.next_number();
    let is_ahead = || shared.hub.brake().holds(number, shared.mono());
    let began = tokio::time::Instant::now();
    let is_full = || !shared.porch.excess().is_empty();
    while (is_crowded() || is_ahead() || is_full()) && began.elapsed() < patience {
        tokio::time::sleep(LOOK).await;
    }
}

/// Waits while a node that has just started lacks something.
pub(super) async fn await_meeting(shared: &Shared, lacks: impl Fn() -> bool) {
    while shared.mono().0 < MEETING_MILLIS && lacks() {
        tokio::time::sleep(MEETING_LOOK).await;
    }
}

/// Waits until messages go between all others and a node that has just started, or woken from being frozen.
pub(super) async fn await_peers(shared: &Shared) {
    let woke = shared.life.naps.woke(shared.mono());
    let is_drained = |node| shared.routing().is_some_and(|it| it.table().draining.contains(&node));
    let is_given_up = |node| shared.mono().since(woke) >= HELPER_MILLIS && is_drained(node);
    let is_sure = |opened| opened >= woke || shared.mono().since(woke) >= DOUBT_MILLIS;
    let is_met = |node| shared.peers.links.opened_at(node).is_some_and(is_sure);
    let is_awaited = |node| !is_met(node) && !is_given_up(node);
    while shared.mono().since(woke) < MEETING_MILLIS
        && shared.peers.all().into_iter().any(is_awaited)
    {
        tokio::time::sleep(MEETING_LOOK).await;
    }
    shared.hub.has_met(|| shared.mono().min(MonoMillis(MEETING_MILLIS)));
}

/// What goes round, which says how long nodes are waited for.
#[derive(Clone, Copy)]
enum Kind {
    /// Its publisher waits for no node that is [`tardy`].
    Message,
    /// Its answer is wrong without a node that is there, however slow.
    Question,
    /// The same, and a node that only pauses is there too: its clients would be taken for gone.
    Clients,
}

/// A question on its way through the nodes.
pub(crate) struct Round {
    shared: Arc<Shared>,
    number: u64,
    /// This node's answer to a question about listeners.
    own: Option<oneshot::Receiver<Tally>>,
    missing: BTreeSet<NodeId>,
    began: tokio::time::Instant,
    kind: Kind,
    answers: mpsc::UnboundedReceiver<(NodeId, Tally)>,
}

impl Round {
    /// Asks all nodes; messages are on their way when this returns.
    pub(crate) fn begin(shared: &Arc<Shared>, question: Question) -> Self {
        let own = porter::bring_own(shared, Parcel::Question(question.clone()));
        let is_message = matches!(question, Question::Publish(_));
        let kind = if is_message { Kind::Message } else { Kind::Question };
        Self::of(shared, Some(own), kind, |number| PeerMessage::Ask(number, question))
    }

    /// Tells all nodes what a group has published.
    pub(super) fn of_bulletin(shared: &Arc<Shared>, bulletin: Bulletin) -> Self {
        let message = |number| PeerMessage::Ports(number, PortMessage::Bulletin(bulletin.clone()));
        let mut round = Self::of(shared, None, Kind::Message, message);
        round.own = Some(porter::bring_own(shared, Parcel::Bulletin(bulletin)));
        round
    }

    /// Sends a client's message.
    pub(crate) async fn publish(shared: &Arc<Shared>, news: News) -> Self {
        // A pipeline of them is much work where many listen, and awaits nothing.
        tokio::task::coop::consume_budget().await;
        await_peers(shared).await;
        await_room(shared, LONG_PATIENCE).await;
        Self::begin(shared, Question::Publish(news))
    }

    /// Asks the other nodes something that is worth waiting longer for.
    pub(crate) fn among_ports(shared: &Arc<Shared>, message: PortMessage) -> Self {
        Self::of(shared, None, Kind::Question, |number| PeerMessage::Ports(number, message))
    }

    /// Asks the other nodes about their connections.
    pub(crate) fn of_clients(shared: &Arc<Shared>, question: OfClients) -> Self {
        let message = PortMessage::Clients(question);
        Self::of(shared, None, Kind::Clients, |number| PeerMessage::Ports(number, message))
    }

    fn of(
        shared: &Arc<Shared>,
        own: Option<oneshot::Receiver<Tally>>,
        kind: Kind,
        message: impl FnOnce(u64) -> PeerMessage,
    ) -> Self {
        let (sender, answers) = mpsc::unbounded_channel();
        let number = shared.hub.expect(sender, own.is_none() && !matches!(kind, Kind::Message));
        shared.hub.tardy().asked(number, shared.mono());
        let message = message(number);
        let missing =
            if let PeerMessage::Ask(..)
            | PeerMessage::Ports(_, PortMessage::Bulletin(_) | PortMessage::Clients(_)) = message
            {
                accounting::send(shared, &message).into_iter().collect()
            } else {
                let mut peers = shared.peers.connected();
                peers.retain(|peer| shared.peers.speaks(*peer, PUBSUB_PROTOCOL));
                let untold = shared.peers.control_each(peers.clone(), &message);
                peers.into_iter().filter(|peer| !untold.contains(peer)).collect()
            };
        let began = tokio::time::Instant::now();
        Self { shared: shared.clone(), number, own, missing, began, kind, answers }
    }

    /// Sends on what scripts have published below feature level 24; who hears it, nobody asks.
    pub(crate) fn send(shared: &Arc<Shared>, news: Vec<News>) {
        if shared.routing().is_some_and(|it| it.table().feature_level >= SETTINGS_LEVEL) {
            // Together: a script may have more than a lane has places.
            return notices::publish(shared, news);
        }
        news.into_iter().for_each(|one| drop(Self::begin(shared, Question::Publish(one))));
    }

    /// What they say, as far as they do so in time.
    pub(crate) async fn finish(mut self) -> Vec<Tally> {
        let mut all = Vec::new();
        let end = match self.kind {
            Kind::Message => self.began + PATIENCE,
            Kind::Question => self.began + LONG_PATIENCE,
            Kind::Clients => self.began + CLIENTS_PATIENCE,
        };
        while self.is_any_awaited() {
            // A node may be lost meanwhile.
            let look = end.min(tokio::time::Instant::now() + PATIENCE);
            match tokio::time::timeout_at(look, self.answers.recv()).await {
                Ok(Some((from, tally))) => {
                    self.missing.remove(&from);
                    all.push(tally);
                }
                Err(_) if look < end => {}
                _ => {
                    let mut tardy = self.shared.hub.tardy();
                    self.missing.iter().for_each(|peer| tardy.missed(*peer));
                    break;
                }
            }
        }
        if let Some(own) = self.own.take()
            && let Ok(Ok(tally)) = tokio::time::timeout_at(self.began + OWN_PATIENCE, own).await
        {
            all.push(tally);
        }
        all
    }

    fn is_any_awaited(&mut self) -> bool {
        let first_hop = |peer| self.shared.hub.bridges().over(peer).unwrap_or(peer);
        match self.kind {
            _ if self.missing.is_empty() => {}
            Kind::Message => {
                let tardy = self.shared.hub.tardy();
                self.missing.retain(|peer| !tardy.is_silent(*peer));
            }
            Kind::Question => {
                let is_new = |peer| self.shared.hub.tardy().is_new(peer, self.shared.mono());
                self.missing.retain(|peer| !self.shared.is_mute(first_hop(*peer)) || is_new(*peer));
            }
            Kind::Clients => {
                self.missing.retain(|peer| self.shared.peers.is_connected(first_hop(*peer)))
            }
        }
        !self.missing.is_empty()
    }

    /// How many have heard it.
    pub(crate) async fn count(self) -> i64 {
        i64::try_from(self.finish().await.iter().map(Tally::sum).sum::<u64>()).unwrap_or(i64::MAX)
    }
}

impl Drop for Round {
    fn drop(&mut self) {
        self.shared.hub.forget(self.number);
    }
}
