//! The poller's shell: gathers what is known, and carries out what [`Follow`] says.
//!
//! Mailbox: actix's default of 16 messages. Full: a peer's word is dropped, it comes again in a second.

use super::errands::Errands;
use super::follow::{Follow, Helpers, Step, Told};
use super::herald::Herald;
use super::replicas::Replicas;
use crate::actors::beat;
use crate::actors::group::caretaker::Wish;
use crate::actors::group::event::Event;
use crate::actors::group::message::GroupMessage;
use crate::actors::identity::Kinship;
use crate::actors::mailbox::Undelivered;
use crate::actors::metrics;
use crate::actors::migrator::Stewards;
use crate::actors::node::Host;
use crate::actors::router::Router;
use crate::actors::shared::Shared;
use crate::actors::supervision::{Restarts, guarded};
use crate::ids::{GroupId, NodeId, TableVersion};
use crate::limits;
use crate::net::message::PeerMessage;
use crate::shard::{GroupInfo, InitPlan, NodeInfo, Routing, Table, TableStamp, protocol_of};
use actix::prelude::*;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::watch;

/// Between two looks at everything.
const STEP: Duration = Duration::from_millis(100);
/// Steps between two attempts to tell the config group this node's addresses, or the plan.
const TELL_STEPS: u32 = 10;

/// What the poller is sent.
#[derive(Debug)]
pub(crate) enum PollerMessage {
    /// A peer said which table it has.
    Offered(NodeId, TableStamp),
    /// A peer asks for our table, if it is newer than this.
    Asked(NodeId, TableStamp),
    /// A table, from a peer.
    Learned(Arc<Table>),
    /// This node was founded.
    Founded(InitPlan),
    /// A node came back with another disk, and asks to be known by it.
    Enlisted(NodeId, NodeInfo),
}

impl Message for PollerMessage {
    type Result = ();
}

/// What the poller is built from.
#[derive(Clone)]
pub(crate) struct PollerSeed {
    /// The node.
    pub shared: Arc<Shared>,
    /// Starts replicas.
    pub host: Arc<Host>,
    /// Tables applied by the replica of the config group here.
    pub tables: watch::Receiver<Option<Arc<Table>>>,
    /// The plan this node was founded by.
    pub plan: Option<InitPlan>,
    /// The newest table that it saw in its earlier lives.
    pub table: Option<Arc<Table>>,
    /// How this node can be reached.
    pub info: NodeInfo,
}

/// See the module's first lines.
pub(crate) struct Poller {
    seed: PollerSeed,
    errands: Errands,
    follow: Follow,
    replicas: Replicas,
    herald: Herald,
    stewards: Stewards,
    steps: u32,
    /// Replicas that were not told yet what the newest table wishes.
    wishes: BTreeSet<GroupId>,
    restarts: Restarts,
    /// The log has said that this disk is new.
    has_enlisted: bool,
}

impl Poller {
    /// Starts the poller, supervised, on this thread.
    #[must_use]
    pub(crate) fn start_here(seed: PollerSeed, router: Router) -> Addr<Self> {
        Supervisor::start(move |_| {
            let stewards = Stewards::new(seed.shared.clone(), router.clone());
            let errands = Errands::new(router, seed.tables.clone(), seed.info.clone());
            Self {
                seed,
                errands,
                follow: Follow::default(),
                replicas: Replicas::default(),
                herald: Herald::default(),
                stewards,
                steps: 0,
                wishes: BTreeSet::new(),
                restarts: Restarts::default(),
                has_enlisted: false,
            }
        })
    }

    /// Seeds the follower with what this node has on disk.
    fn begin(&mut self) {
        self.follow = Follow::default();
        let known = self.seed.shared.routing().map(|routing| routing.table().clone());
        if let Some(table) = known.or(self.seed.table.clone()) {
            self.follow.learn(table);
        } else if let Some(plan) = self.seed.plan.clone() {
            self.found(&plan);
        }
    }

    fn found(&mut self, plan: &InitPlan) {
        match Table::found(plan) {
            Ok(table) => self.follow.learn(Arc::new(table)),
            Err(error) => tracing::error!("the plan of this cluster makes no table: {error}"),
        }
    }

    /// A table of a cluster that this node does not belong to is none of its business.
    fn learn(&mut self, table: Arc<Table>) {
        let (own, disk) = (self.seed.shared.node, self.seed.info.incarnation);
        let founds = |info: &GroupInfo| info.founders.contains(&(own, disk));
        let begins = self.seed.plan.is_none() && self.follow.known() == TableStamp::default();
        if begins && table.groups.values().any(founds) {
            // A founder begins with the plan, or it would wait for its groups to let it in, as all others
            // might. `init` brings it. Who joined later learns from tables which groups begin with it.
            return;
        }
        if table.nodes.contains_key(&own) {
            self.follow.learn(table);
        } else if self.follow.known() == TableStamp::default() {
            tracing::warn!(cluster = %table.cluster, "the cluster does not know {own}");
        }
    }

    fn guarded(&mut self, context: &mut Context<Self>, work: impl FnOnce(&mut Self)) {
        if let Err(panicked) = guarded(|| work(self)) {
            tracing::error!("the config poller panicked and starts again: {}", panicked.0);
            if self.restarts.died(self.seed.shared.mono()).is_some() {
                context.stop();
            }
        }
    }

    fn step(&mut self) {
        if let Some(table) = self.seed.tables.borrow().clone() {
            self.follow.learn(table);
        }
        let shared = self.seed.shared.clone();
        self.replicas.look(&shared);
        let secretaries: BTreeSet<GroupId> = shared.secretaries.groups().into_iter().collect();
        let living = self.seed.host.living(&self.replicas.running);
        let began = self.seed.host.began();
        let connected = shared.peers.connected();
        let health = shared.health();
        let told = Told {
            now: shared.mono(),
            node: shared.node,
            disk: self.seed.info.incarnation,
            living: &living,
            began: &began,
            unsure: shared.disk.unsure.load(Relaxed),
            connected: &connected,
            health: &health,
            disk_low: shared.disk.low.load(Relaxed),
            leaders: &self.replicas.leaders,
            claimant: &|group| shared.finding.guesses.claimant(group),
            given: &self.replicas.given,
            replicas: &self.replicas.running,
            revision: self.replicas.revision,
            secretaries: &secretaries,
        };
        for step in self.follow.step(&told) {
            self.carry_out(step, &connected);
        }
        self.tell_wishes();
        self.herald.step(&shared, self.replicas.revision, &connected);
        self.stewards.step();
        if self.steps.is_multiple_of(TELL_STEPS) {
            self.errands.tell(self.seed.plan.as_ref(), self.follow.known());
            self.ask_for_settings(&connected);
        }
        self.errands.raise_newborn();
        self.steps = self.steps.wrapping_add(1);
    }

    fn carry_out(&mut self, step: Step, connected: &[NodeId]) {
        let shared = &self.seed.shared;
        match step {
            Step::Adopt(table) => {
                tracing::info!(version = %table.version, groups = table.groups.len(), "config table");
                for (node, info) in table.nodes.iter().filter(|(node, _)| **node != shared.node) {
                    self.seed.host.reach(*node, &info.quic);
                }
                for node in shared.peers.all() {
                    if table.past_nodes.contains(node.0) {
                        self.seed.host.part_from(node);
                    }
                }
                if Kinship::of(&table, shared.node, self.seed.info.incarnation) == Kinship::Barred {
                    tracing::error!(
                        "this node was removed, or its disk was replaced by another one under the same node \
                         id, and counts for nothing any more: stop this process"
                    );
                }
                self.seed.host.require_protocol(protocol_of(table.feature_level));
                self.seed.host.remember(table.clone());
                self.wishes.extend(shared.boards().into_keys());
                shared.set_routing(Arc::new(Routing::new(table)));
                for (peer, disk) in shared.peers.links.all() {
                    metrics::peer_stranger(peer, !shared.kinship(peer, disk).counts());
                }
            }
            Step::Start(group) => {
                if let Some(routing) = shared.routing()
                    && let Err(trouble) = self.seed.host.start(group, routing.table())
                {
                    tracing::error!(%group, "cannot start the replica: {trouble}");
                }
            }
            Step::Join { group, disk, aloud } => {
                self.say(group, aloud, connected, &PeerMessage::Join { group, disk });
            }
            Step::Leave { group, disk, forgotten, aloud } => {
                let Some(replica) = shared.replica(group) else { return };
                let request = replica.board.request();
                let leave = PeerMessage::Leave { group, disk, forgotten, request };
                self.say(group, aloud, connected, &leave);
            }
            Step::LeaveBehind(group, era) => {
                // Full: it is told again.
                let _ = shared.try_send(group, GroupMessage::LeftBehind(era, None));
            }
            Step::Enlist => {
                if !std::mem::replace(&mut self.has_enlisted, true) {
                    tracing::warn!(
                        "this data directory is new, but the cluster knows this node by another disk: it counts \
                         for nothing until the cluster has taken this one for it"
                    );
                }
                let enlist = PeerMessage::Enlist(self.seed.info.clone());
                for peer in connected {
                    // Lost: it is said again.
                    let _ = shared.peers.control(*peer, &enlist);
                }
            }
            Step::Mend => self.errands.mend(self.seed.host.clone()),
            Step::Ask(peer) => {
                let known = self.follow.known();
                // Lost questions are asked again.
                let _ = shared.peers.control(peer, &PeerMessage::TableRequest { known });
            }
            Step::Employ(group) => {
                tracing::info!(%group, "secretary from now on");
                self.seed.host.employ(group);
            }
            Step::Dismiss(group) => {
                tracing::info!(%group, "secretary no more");
                shared.secretaries.remove(group);
            }
            Step::TellHelpers(group, helpers) => {
                let Helpers { observers, secretaries } = helpers.clone();
                // Full: the next step wants it again.
                let event = Event::Helpers { observers, secretaries };
                if shared.try_send(group, event).is_ok() {
                    self.follow.told_helpers(group, helpers);
                }
            }
            Step::Prefer(group) => self.errands.prefer(group),
            // The next leader would begin it anew. A later look wants it again.
            Step::Transfer(group, _) if shared.transfers.sends(group) => {}
            Step::Transfer(group, to) => {
                tracing::info!(%group, %to, "handing the lead to where it belongs");
                // Full: the next look at everything wants it again.
                let _ = shared.try_send(group, Event::Transfer(to));
            }
        }
    }

    /// A node that joins gets its first table as anybody does, without the settings.
    fn ask_for_settings(&self, connected: &[NodeId]) {
        let shared = &self.seed.shared;
        if shared.routing().is_some_and(|routing| routing.table().lacks_settings()) {
            let question = PeerMessage::TableRequest { known: TableStamp::default() };
            for peer in connected {
                // Lost: it is asked again.
                let _ = shared.peers.control(*peer, &question);
            }
        }
    }

    /// To the nodes that may lead the group.
    fn say(&self, group: GroupId, aloud: bool, connected: &[NodeId], word: &PeerMessage) {
        let shared = &self.seed.shared;
        let leader = shared.replica(group).and_then(|replica| replica.board.leader());
        let info = shared.routing().and_then(|r| r.table().groups.get(&group).cloned());
        let named = |node: &NodeId| {
            info.as_ref().is_some_and(|info| {
                info.replicas.contains(node) || info.founders.iter().any(|one| one.0 == *node)
            })
        };
        for peer in connected {
            if aloud || leader == Some(*peer) || named(peer) {
                // Lost: it is said again.
                let _ = shared.peers.control(*peer, word);
            }
        }
    }

    /// Tells the replicas here what the newest table wishes for their groups.
    fn tell_wishes(&mut self) {
        let shared = &self.seed.shared;
        let Some(routing) = shared.routing() else { return };
        self.wishes.retain(|group| {
            let Some(wish) = Wish::of(routing.table(), *group) else { return false };
            // Full: at the next step.
            shared.try_send(*group, Event::Wish(wish)) == Err(Undelivered::Full)
        });
    }
}

impl Actor for Poller {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        // All nodes may ask for a new table at the same moment.
        context.set_mailbox_capacity(limits::GROUP_MAILBOX);
        self.begin();
        context.run_interval_at(beat::next(), STEP, |poller, context| {
            poller.guarded(context, Self::step);
        });
    }
}

impl Supervised for Poller {}

impl Handler<PollerMessage> for Poller {
    type Result = ();

    fn handle(&mut self, message: PollerMessage, context: &mut Self::Context) {
        self.guarded(context, |poller| match message {
            PollerMessage::Offered(peer, version) => poller.follow.offered(peer, version),
            PollerMessage::Asked(peer, known) => {
                let shared = &poller.seed.shared;
                let newest = shared.routing().map(|routing| routing.table().clone());
                if let Some(table) = newest.filter(|table| table.stamp() > known) {
                    let table = PeerMessage::Table(table.encode_with_settings().into());
                    let _ = shared.peers.control(peer, &table);
                }
            }
            PollerMessage::Learned(table) => poller.learn(table),
            PollerMessage::Enlisted(node, info) => poller.errands.adopt(node, info),
            PollerMessage::Founded(plan) => {
                poller.found(&plan);
                poller.seed.plan = Some(plan);
                poller.seed.shared.policies.confirm(TableVersion(1));
                poller.seed.shared.life.newborn.store(true, Relaxed);
                poller.step();
            }
        });
    }
}
