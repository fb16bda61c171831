//! Questions about listeners that go round all nodes, and messages, which are such.

use crate::actors::notices;
use crate::actors::shared::Shared;
use crate::ids::NodeId;
use crate::kv::{News, Question};
use crate::net::message::{PUBSUB_PROTOCOL, PeerMessage, PortMessage, Tally};
use crate::shard::SETTINGS_LEVEL;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// How long other nodes are waited for. One that is silent is not waited for again until it is heard.
const PATIENCE: Duration = Duration::from_millis(100);
/// The same for a [`PortMessage`], and for room on the way: longer than it takes to find that a node is lost.
const PORTS_PATIENCE: Duration = Duration::from_secs(2);
/// Between two looks for room.
const LOOK: Duration = Duration::from_millis(1);

/// A question on its way through the nodes.
pub(crate) struct Round {
    shared: Arc<Shared>,
    number: u64,
    /// This node's answer to a question about listeners.
    own: Option<Tally>,
    missing: BTreeSet<NodeId>,
    end: tokio::time::Instant,
    answers: mpsc::UnboundedReceiver<(NodeId, Tally)>,
}

impl Round {
    /// Asks all nodes; messages are on their way when this returns.
    pub(crate) fn begin(shared: &Arc<Shared>, question: Question) -> Self {
        let own = shared.hub.answer(&question);
        Self::of(shared, Some(own), PATIENCE, |number| PeerMessage::Ask(number, question))
    }

    /// Sends a client's message. Publishers that are faster than a link wait, and leave half of it to others.
    pub(crate) async fn publish(shared: &Arc<Shared>, news: News) -> Self {
        // A pipeline of them is much work where many listen, and awaits nothing.
        tokio::task::coop::consume_budget().await;
        let is_crowded = || shared.peers.crowded().iter().any(|it| !shared.health().is_lost(*it));
        let began = tokio::time::Instant::now();
        while is_crowded() && began.elapsed() < PORTS_PATIENCE {
            tokio::time::sleep(LOOK).await;
        }
        Self::begin(shared, Question::Publish(news))
    }

    /// Asks the other nodes something that is worth waiting longer for.
    pub(crate) fn among_ports(shared: &Arc<Shared>, message: PortMessage) -> Self {
        Self::of(shared, None, PORTS_PATIENCE, |number| PeerMessage::Ports(number, message))
    }

    fn of(
        shared: &Arc<Shared>,
        own: Option<Tally>,
        patience: Duration,
        message: impl FnOnce(u64) -> PeerMessage,
    ) -> Self {
        let (sender, answers) = mpsc::unbounded_channel();
        let number = shared.hub.expect(sender);
        let message = message(number);
        let peers = shared.peers.connected().into_iter();
        let speaks = peers.filter(|peer| shared.peers.speaks(*peer, PUBSUB_PROTOCOL));
        let told = speaks.filter(|peer| shared.peers.control(*peer, &message).is_ok());
        let missing = told.collect();
        let end = tokio::time::Instant::now() + patience;
        Self { shared: shared.clone(), number, own, missing, end, answers }
    }

    /// Sends messages on their way; who hears them, nobody asks.
    pub(crate) fn send(shared: &Arc<Shared>, news: Vec<News>) {
        if shared.routing().is_some_and(|it| it.table().feature_level >= SETTINGS_LEVEL) {
            // Together: a script may have more than a lane has places.
            return notices::publish(shared, news);
        }
        news.into_iter().for_each(|one| drop(Self::begin(shared, Question::Publish(one))));
    }

    /// What they say, as far as they do so in time.
    pub(crate) async fn finish(mut self) -> Vec<Tally> {
        let is_among_ports = self.own.is_none();
        let mut all: Vec<_> = self.own.take().into_iter().collect();
        if is_among_ports {
            // A node that was slow once is still waited for.
            self.missing.retain(|peer| !self.shared.is_mute(*peer));
        } else {
            let silent = self.shared.hub.silent();
            self.missing.retain(|peer| !silent.contains(peer));
        }
        while !self.missing.is_empty() {
            match tokio::time::timeout_at(self.end, self.answers.recv()).await {
                Ok(Some((from, tally))) => {
                    self.missing.remove(&from);
                    all.push(tally);
                }
                _ => {
                    self.shared.hub.silent().extend(&self.missing);
                    break;
                }
            }
        }
        all
    }

    /// How many have heard it.
    pub(crate) async fn count(self) -> i64 {
        let counts = self.finish().await.into_iter().map(|tally| match tally {
            Tally::Numbers(numbers) => numbers.iter().sum(),
            Tally::Names(_) => 0_u64,
        });
        i64::try_from(counts.sum::<u64>()).unwrap_or(i64::MAX)
    }
}

impl Drop for Round {
    fn drop(&mut self) {
        self.shared.hub.forget(self.number);
    }
}
