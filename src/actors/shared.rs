//! What all threads of a node share: who owns what, who leads what, and how to reach both. Read on every
//! request, written seldom; each field has one writer, named beside it.

use crate::actors::board::{Board, Replica};
use crate::actors::comparisons::Comparisons;
use crate::actors::feeds::Feeds;
use crate::actors::group::event::{Event, ReplyTo};
use crate::actors::group::message::GroupMessage;
use crate::actors::hub::Hub;
use crate::actors::identity::Kinship;
use crate::actors::liveness::{Health, Watch};
use crate::actors::mailbox::{self, Undelivered};
use crate::actors::monitors::Monitors;
use crate::actors::parts::{Closing, DiskNews, Finding, Life, Moving, Requests};
use crate::actors::peers::{Peers, frames_of};
use crate::actors::policy::Policies;
use crate::actors::porch::Porch;
use crate::actors::savings::Savings;
use crate::actors::secretaries::Secretaries;
use crate::actors::snapshots::Transfers;
use crate::actors::trackers::Trackers;
use crate::actors::uses::Uses;
use crate::age::Ages;
use crate::budgets::Budgets;
use crate::ids::{GroupId, Incarnation, NodeId, Term};
use crate::kv::{Reply, ReplyError};
use crate::limits;
use crate::lock::locked;
use crate::net::message::{Answer, Outcome, PeerMessage};
use crate::net::quic::SendError;
use crate::raft::quorum::majority;
use crate::shard::{ClusterView, GroupState, PACKED_LEVEL, Routing};
use crate::time::{MonoMillis, UnixMillis};
use nix::time::{ClockId, clock_gettime};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, MutexGuard, RwLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::sync::mpsc::UnboundedSender;

/// See the module's first lines.
#[derive(Debug)]
pub struct Shared {
    /// This node.
    pub node: NodeId,
    /// What its parts may take of its memory. Written once, at start.
    pub budgets: Budgets,
    /// The newest table, expanded for look-ups. Written by the poller.
    routing: RwLock<Option<Arc<Routing>>>,
    /// Raised with each change of `routing` or `groups`, so that routers can keep copies.
    revision: AtomicU64,
    /// The replicas here. Written by the poller.
    groups: RwLock<BTreeMap<GroupId, Replica>>,
    /// The other nodes.
    pub peers: Peers,
    /// Who lives, leads and sleeps.
    pub life: Life,
    /// This node's disk.
    pub disk: DiskNews,
    /// What clients ask.
    pub requests: Requests,
    /// Where leaders and buckets are that are not here.
    pub(crate) finding: Finding,
    /// Moves of buckets.
    pub(crate) moving: Moving,
    /// Snapshots on their way out.
    pub transfers: Transfers,
    /// Who listens to channels.
    pub(crate) hub: Hub,
    /// What waits for them.
    pub(crate) porch: Porch<Self>,
    /// Users and settings of the Redis ports.
    pub(crate) policies: Policies,
    /// Clients that keep copies of values.
    pub(crate) trackers: Trackers,
    /// Nodes that are told which keys change here.
    pub(crate) feeds: Feeds,
    /// Clients that are shown all commands.
    pub(super) monitors: Monitors,
    /// When and how often clients use keys. Written by their connections.
    pub(super) uses: Uses,
    /// How far replicas are that are compared.
    pub(crate) comparisons: Comparisons,
    /// Replicas that are being backed up.
    pub(crate) savings: Savings,
    /// The secretaries here.
    pub(crate) secretaries: Secretaries,
    /// Grows with every entry applied. Written by the apply thread.
    pub work: AtomicU64,
    /// The end of the node.
    pub closing: Closing,
    start: Duration,
}

impl Shared {
    /// An empty directory for this node.
    #[must_use]
    pub fn new(node: NodeId) -> Self {
        Self {
            node,
            budgets: Budgets::default(),
            routing: RwLock::new(None),
            revision: AtomicU64::new(1),
            groups: RwLock::new(BTreeMap::new()),
            peers: Peers::default(),
            life: Life::default(),
            disk: DiskNews::default(),
            requests: Requests::default(),
            finding: Finding::default(),
            moving: Moving::default(),
            transfers: Transfers::default(),
            hub: Hub::new(Budgets::default().seldom),
            porch: Porch::new(Budgets::default().seldom),
            policies: Policies::default(),
            trackers: Trackers::default(),
            feeds: Feeds::default(),
            monitors: Monitors::default(),
            uses: Uses::default(),
            comparisons: Comparisons::default(),
            savings: Savings::default(),
            secretaries: Secretaries::default(),
            work: AtomicU64::new(0),
            closing: Closing::default(),
            start: since_boot(),
        }
    }

    /// How far disks have come.
    pub fn ages(&self) -> MutexGuard<'_, Ages> {
        locked(&self.disk.ages)
    }

    /// Which nodes live.
    pub fn watch(&self) -> MutexGuard<'_, Watch> {
        locked(&self.life.watch)
    }

    /// How the nodes are.
    pub fn health(&self) -> Arc<Health> {
        self.life.health.read().expect("no panic while held").clone()
    }

    /// Whether nothing but signs of life, if any, comes from a peer.
    pub fn is_mute(&self, peer: NodeId) -> bool {
        self.health().is_lost(peer) || self.peers.is_late(peer)
    }

    /// The nodes' health has changed; answers what it was before.
    pub fn set_health(&self, health: Arc<Health>) -> Arc<Health> {
        std::mem::replace(&mut *self.life.health.write().expect("no panic while held"), health)
    }

    /// Time since the node's start, with that in which the machine was suspended.
    pub fn mono(&self) -> MonoMillis {
        let passed = since_boot().saturating_sub(self.start);
        MonoMillis(u64::try_from(passed.as_millis()).unwrap_or(u64::MAX))
    }

    /// This machine's wall clock.
    pub fn wall(&self) -> UnixMillis {
        UnixMillis(self.wall_micros() / 1_000)
    }

    /// What most of these nodes take for the time, if that is known: this machine's clock may be the wrong one.
    pub fn agreed_wall(&self, nodes: &[NodeId], now: MonoMillis) -> UnixMillis {
        let wall = self.wall();
        self.peers.clocks.median(self.node, nodes, wall, now, UnixMillis(0)).unwrap_or(wall)
    }

    /// How far this machine's clock is ahead of what most nodes take for the time, milliseconds.
    pub(crate) fn clock_ahead(&self) -> i64 {
        let routing = self.routing();
        let nodes = Vec::from_iter(routing.iter().flat_map(|it| it.table().nodes.keys().copied()));
        let agreed = self.agreed_wall(&nodes, self.mono());
        self.wall().0.cast_signed().saturating_sub(agreed.0.cast_signed())
    }

    /// This machine's wall clock in Unix microseconds.
    pub fn wall_micros(&self) -> u64 {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let micros = u64::try_from(since.as_micros()).unwrap_or(u64::MAX);
        micros.saturating_add_signed(
            self.life.shift.load(Ordering::Relaxed).saturating_mul(1_000_000),
        )
    }

    /// The newest table, expanded.
    pub fn routing(&self) -> Option<Arc<Routing>> {
        self.routing.read().expect("no panic while held").clone()
    }

    /// Whether this node was removed, by the word of a peer: nobody sends it the table that says so.
    pub fn is_dismissed(&self) -> bool {
        // Whoever else is there: after a recovery those that were given up may be a majority of the old table.
        self.life.barred_by.load(Ordering::Relaxed) != 0
            || self.life.dismissed.load(Ordering::Relaxed)
                && self.routing().is_some_and(|routing| {
                    let config = routing.table().groups.get(&GroupId::CONFIG).into_iter();
                    !config
                        .flat_map(|info| &info.replicas)
                        .any(|node| self.peers.is_connected(*node))
                })
    }

    /// A newer table is known.
    pub fn set_routing(&self, routing: Arc<Routing>) {
        self.policies.adopt(routing.table());
        let level = routing.table().feature_level;
        self.disk.packs.store(level >= PACKED_LEVEL, Ordering::Relaxed);
        // First: a replica that is being built drops the event, and then looks here.
        let before = self.routing.write().expect("no panic while held").replace(routing);
        if before.is_none_or(|before| before.table().feature_level != level) {
            for replica in self.replicas().values() {
                replica.addr.do_send(Event::Level(level).into());
            }
        }
        self.revision.fetch_add(1, Ordering::Release);
    }

    /// A number that is raised whenever the table or the set of replicas changes.
    pub fn revision(&self) -> u64 {
        self.revision.load(Ordering::Acquire)
    }

    /// The replicas here.
    pub fn replicas(&self) -> BTreeMap<GroupId, Replica> {
        self.groups.read().expect("no panic while held").clone()
    }

    /// The replica of one group.
    pub fn replica(&self, group: GroupId) -> Option<Replica> {
        self.groups.read().expect("no panic while held").get(&group).cloned()
    }

    /// What the replicas here publish.
    pub fn boards(&self) -> BTreeMap<GroupId, Arc<Board>> {
        let groups = self.groups.read().expect("no panic while held");
        groups.iter().map(|(group, replica)| (*group, replica.board.clone())).collect()
    }

    /// Sends the replica of a group something, if its mailbox has room.
    ///
    /// # Errors
    /// When it was not sent.
    pub fn try_send(
        &self,
        group: GroupId,
        message: impl Into<GroupMessage>,
    ) -> Result<(), Undelivered> {
        let groups = self.groups.read().expect("no panic while held");
        mailbox::send(groups.get(&group).map(|replica| &replica.addr), message.into())
    }

    /// Takes bytes of the node's budget for requests; `false` if there are not as many left. They must
    /// be given back.
    pub fn take_request_bytes(&self, bytes: usize) -> bool {
        let taken = self.requests.bytes.fetch_add(bytes, Ordering::Relaxed);
        let fits = taken.saturating_add(bytes) <= limits::REQUEST_BYTES_IN_FLIGHT_MAX;
        if !fits {
            self.give_request_bytes(bytes);
        }
        fits
    }

    /// Takes bytes of the node's budget for a part of what was admitted before.
    pub fn keep_request_bytes(&self, bytes: usize) {
        self.requests.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Gives back what was taken.
    pub fn give_request_bytes(&self, bytes: usize) {
        self.requests.bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Who leads a group, as far as is known here: by its replica here, or, without a member here that
    /// has seen an election, by guess.
    pub fn leader(
        &self,
        group: GroupId,
        board: Option<&Arc<Board>>,
        routing: Option<&Routing>,
    ) -> Option<NodeId> {
        let info = routing.and_then(|routing| routing.table().groups.get(&group));
        let is_member = info.is_none_or(|info| info.replicas.contains(&self.node));
        match (board, info) {
            (Some(board), _) if board.leads() => Some(self.node),
            (Some(board), _) if is_member && board.term() > 0 => board.leader(),
            (board, None) => board?.leader(),
            (_, Some(info)) => Some(self.finding.guesses.leader(group, info)),
        }
    }

    /// Who was asked does not lead the group, or cannot be asked; perhaps it has named another. That
    /// this node leads is known only by its replica.
    pub(crate) fn asked_in_vain(&self, group: GroupId, asked: NodeId, named: Option<NodeId>) {
        let Some(routing) = self.routing() else { return };
        if let Some(info) = routing.table().groups.get(&group) {
            let named = named.filter(|named| *named != self.node);
            self.finding.guesses.wrong(group, info, asked, named);
        }
    }

    /// Starts a replica, which runs on another thread. Nobody lists the replicas meanwhile: who tells them all that the
    /// disk is old must not miss one that has looked into the log.
    pub fn add_replica(&self, group: GroupId, start: impl FnOnce() -> Replica) {
        let mut groups = self.groups.write().expect("no panic while held");
        groups.insert(group, start());
        drop(groups);
        self.revision.fetch_add(1, Ordering::Release);
    }

    /// A replica is no more.
    pub fn remove_replica(&self, group: GroupId) {
        self.groups.write().expect("no panic while held").remove(&group);
        self.comparisons.forget(group);
        self.revision.fetch_add(1, Ordering::Release);
    }

    /// What the peer that said hello with this disk is to this node.
    pub fn kinship(&self, node: NodeId, disk: Incarnation) -> Kinship {
        self.routing().map_or(Kinship::Unknown, |routing| Kinship::of(routing.table(), node, disk))
    }

    /// What the connected peer is to this node.
    pub fn kinship_of(&self, node: NodeId) -> Kinship {
        self.peers.links.disk(node).map_or(Kinship::Unknown, |disk| self.kinship(node, disk))
    }

    /// Messages between nodes: sent, received.
    pub fn traffic(&self) -> (u64, u64) {
        (self.peers.sent.load(Ordering::Relaxed), self.peers.received.load(Ordering::Relaxed))
    }

    /// The cluster as this node sees it now, for `CLUSTER ...` and INFO.
    pub fn view(&self) -> Option<ClusterView> {
        let table = self.finding.hints.laid_over(self.routing()?.table().clone());
        let state = |replica: &Replica| GroupState {
            term: Term(replica.board.term()),
            leader: replica.board.leader(),
        };
        let mut groups: BTreeMap<GroupId, GroupState> =
            self.replicas().iter().map(|(group, replica)| (*group, state(replica))).collect();
        let alive: BTreeSet<_> = self.peers.connected().into_iter().collect();
        let guesses = &self.finding.guesses;
        for (group, info) in &table.groups {
            let state = groups.entry(*group).or_default();
            if info.replicas.contains(&self.node) {
                // A new member has heard of nobody yet.
                if state.term == Term(0) {
                    state.leader = guesses.claimant(*group);
                }
            } else if state.leader != Some(self.node) {
                // Nodes of earlier releases claim nothing.
                let there = info.replicas.iter().filter(|node| alive.contains(node)).count();
                let may_lead = there >= majority(info.replicas.len());
                let guess = || may_lead.then(|| guesses.leader(*group, info));
                state.leader = guesses.claimant(*group).or_else(guess);
            }
        }
        Some(ClusterView::new(table, self.node, alive, groups))
    }

    /// Registers the routers' inboxes.
    pub fn set_workers(&self, workers: Vec<UnboundedSender<Vec<Answer>>>) {
        *self.requests.workers.write().expect("no panic while held") = workers;
    }

    /// Sends answers where they belong. What cannot be delivered any more is dropped: its asker is gone,
    /// or asks again.
    pub fn deliver(&self, to: ReplyTo, answers: Vec<Answer>) {
        match to {
            ReplyTo::Worker(worker) => {
                let workers = self.requests.workers.read().expect("no panic while held");
                if let Some(inbox) = workers.get(usize::from(worker)) {
                    let _ = inbox.send(answers);
                }
            }
            ReplyTo::Node(node) => {
                for answers in frames_of(answers, Answer::bytes) {
                    self.deliver_frame(node, answers);
                }
            }
        }
    }

    fn deliver_frame(&self, node: NodeId, answers: Vec<Answer>) {
        let count = answers.len();
        let message = PeerMessage::Answers(answers);
        let Err(error) = self.peers.control(node, &message) else { return };
        let PeerMessage::Answers(mut answers) = message else { return };
        let saved = match error {
            // Only a single answer can be too long, and it would be the same the next time.
            SendError::TooLong => {
                answers.iter_mut().for_each(shorten);
                self.peers.control(node, &PeerMessage::Answers(answers)).map(|()| count)
            }
            // Who waits for something to take would sleep on for a minute.
            SendError::Full if answers.iter().any(|it| it.unit.sequel().is_some()) => {
                answers.retain(|it| it.unit.sequel().is_some());
                let count = answers.len();
                self.peers.control_spare(node, &PeerMessage::Answers(answers)).map(|()| count)
            }
            _ => Err(error),
        };
        let lost = count - saved.unwrap_or(0);
        self.requests.answers_lost.fetch_add(lost as u64, Ordering::Relaxed);
    }

    /// Sends answers to many askers, one batch per asker.
    pub fn deliver_all(&self, answers: Vec<(ReplyTo, Answer)>) {
        let mut by_asker: BTreeMap<ReplyTo, Vec<Answer>> = BTreeMap::new();
        for (to, answer) in answers {
            by_asker.entry(to).or_default().push(answer);
        }
        for (to, answers) in by_asker {
            self.deliver(to, answers);
        }
    }
}

/// Time since the machine's boot. It never runs backwards, and goes on while the machine is suspended, so
/// that nothing that was promised for a while seems to hold afterwards.
fn since_boot() -> Duration {
    let time =
        clock_gettime(ClockId::CLOCK_BOOTTIME).expect("every Linux since 2.6.39 has this clock");
    Duration::from(time)
}

/// Puts an error in the place of each reply that finds no room: the answer is too long for any frame. Small ones
/// stay, since they may say that their command was not done.
fn shorten(answer: &mut Answer) {
    let Outcome::Done(replies) = &mut answer.outcome else { return };
    let most = limits::FRAME_BYTES_MAX;
    let error = Reply::from(ReplyError::err(format!(
        "the replies of one batch are larger than {most} bytes: this command is done, but its reply \
         cannot be told; ask for less at once"
    )));
    let mut room = most.saturating_sub((replies.len() + 1) * error.bytes());
    for reply in replies {
        match room.checked_sub(reply.bytes().saturating_sub(error.bytes())) {
            Some(left) => room = left,
            None => *reply = error.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::message::UnitId;

    #[test]
    fn bytes_of_requests_are_bounded_and_come_back() {
        let shared = Shared::new(NodeId(1));
        assert!(shared.take_request_bytes(limits::REQUEST_BYTES_IN_FLIGHT_MAX - 1));
        assert!(!shared.take_request_bytes(2));
        assert!(shared.take_request_bytes(1));
        shared.give_request_bytes(limits::REQUEST_BYTES_IN_FLIGHT_MAX);
        assert_eq!(shared.requests.bytes.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn an_answer_that_is_too_long_keeps_the_replies_that_fit() {
        let large = Reply::Bulk(vec![0; limits::FRAME_BYTES_MAX / 2].into());
        let refused = Reply::from(ReplyError::not_done("no room"));
        let outcome = Outcome::Done(vec![large.clone(), large.clone(), refused.clone()]);
        let mut answer = Answer { unit: UnitId(1), outcome };
        shorten(&mut answer);
        assert!(answer.bytes() <= limits::FRAME_BYTES_MAX);
        let Outcome::Done(replies) = answer.outcome else { panic!() };
        assert!(
            replies[0] == large && matches!(replies[1], Reply::Error(_)) && replies[2] == refused
        );
    }

    #[test]
    fn nobody_is_sent_what_nobody_runs() {
        let shared = Shared::new(NodeId(1));
        let sent = shared.try_send(GroupId(1), GroupMessage::Panic);
        assert_eq!(sent, Err(Undelivered::NoReplica));
    }
}
