//! The poller's shell: gathers what is known, and carries out what [`Follow`] says.
//!
//! Mailbox: actix's default of 16 messages. Full: a peer's word is dropped, it comes again in a second.

use super::follow::{Follow, Helpers, Seen, Step, Told};
use super::herald::Herald;
use super::kept::Given;
use crate::actors::beat;
use crate::actors::board::Board;
use crate::actors::config;
use crate::actors::group::caretaker::Wish;
use crate::actors::group::event::Event;
use crate::actors::identity::Kinship;
use crate::actors::levels;
use crate::actors::mailbox::Undelivered;
use crate::actors::metrics;
use crate::actors::migrator::Stewards;
use crate::actors::node::Host;
use crate::actors::router::Router;
use crate::actors::shared::Shared;
use crate::actors::supervision::{Restarts, guarded};
use crate::ids::{GroupId, NodeId, TableVersion, Term};
use crate::net::message::PeerMessage;
use crate::shard::{
    Author, ConfigCommand, ConfigQuery, ConfigReply, ConfigRequest, GroupInfo, InitPlan,
    LEVEL_NEWEST, NodeInfo, Recovery, Routing, Table, TableStamp, protocol_of,
};
use actix::prelude::*;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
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

/// The replicas here and who leads them, as of the last time that any of it changed.
#[derive(Debug, Default)]
struct Replicas {
    seen: (u64, u64),
    /// Raised with each change.
    revision: u64,
    running: BTreeMap<GroupId, Seen>,
    leaders: BTreeMap<GroupId, NodeId>,
    given: Given,
}

impl Replicas {
    /// Looks at them if anything has changed: there may be thousands.
    fn look(&mut self, shared: &Shared) {
        // Read before the replicas are: what changes meanwhile is seen the next time.
        let now = (shared.revision(), shared.life.lead_changes.load(Relaxed));
        if self.revision > 0 && self.seen == now {
            return;
        }
        let boards = shared.boards();
        self.seen = now;
        self.revision += 1;
        self.leaders =
            boards.iter().filter_map(|(group, board)| Some((*group, board.leader()?))).collect();
        let given = |board: &Board| Some((Term(board.term()), board.given_by()?));
        self.given =
            boards.iter().filter_map(|(group, board)| Some((*group, given(board)?))).collect();
        let seen = |board: &Board| Seen {
            observer: board.observer.load(Relaxed),
            belongs: board.belongs.load(Relaxed),
            forgotten: board.forgotten.load(Relaxed),
            era: board.era(),
            left_behind: board.left_behind.load(Relaxed).then(|| board.era()),
            disk: board.disk(),
        };
        self.running = boards.iter().map(|(group, board)| (*group, seen(board))).collect();
    }
}

/// See the module's first lines.
pub(crate) struct Poller {
    seed: PollerSeed,
    router: Router,
    follow: Follow,
    replicas: Replicas,
    herald: Herald,
    stewards: Stewards,
    steps: u32,
    telling: bool,
    told: bool,
    /// Replicas that were not told yet what the newest table wishes.
    wishes: BTreeSet<GroupId>,
    /// A node's new disk is being told to the config group.
    adopting: bool,
    /// The config group is being told that a lead is to stay here.
    preferring: Rc<Cell<bool>>,
    /// And that a new cluster may use all that its nodes know.
    raising: Rc<Cell<bool>>,
    /// The log is being mended.
    mending: Rc<Cell<bool>>,
    restarts: Restarts,
}

impl Poller {
    /// Starts the poller, supervised, on this thread.
    #[must_use]
    pub(crate) fn start_here(seed: PollerSeed, router: Router) -> Addr<Self> {
        Supervisor::start(move |_| {
            let follow = Follow::default();
            let restarts = Restarts::default();
            let stewards = Stewards::new(seed.shared.clone(), router.clone());
            Self {
                seed,
                router,
                follow,
                replicas: Replicas::default(),
                herald: Herald::default(),
                stewards,
                steps: 0,
                telling: false,
                told: false,
                wishes: BTreeSet::new(),
                adopting: false,
                preferring: Rc::default(),
                raising: Rc::default(),
                mending: Rc::default(),
                restarts,
            }
        })
    }

    /// Seeds the follower with what this node has on disk.
    fn begin(&mut self) {
        self.follow = Follow::default();
        (self.telling, self.adopting) = (false, false);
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

    fn step(&mut self, own: Addr<Self>) {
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
            self.tell_config(own);
            self.ask_for_settings(&connected);
        }
        self.raise_newborn();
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
            Step::Enlist => {
                tracing::warn!(
                    "this data directory is new, but the cluster knows this node by another disk: it counts \
                     for nothing until the cluster has taken this one for it"
                );
                let enlist = PeerMessage::Enlist(self.seed.info.clone());
                for peer in connected {
                    // Lost: it is said again.
                    let _ = shared.peers.control(*peer, &enlist);
                }
            }
            Step::Mend => self.mend(),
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
            Step::Prefer(group) => self.prefer(group),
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

    /// As a node that leads the config group: a node has another disk now.
    fn adopt(&mut self, node: NodeId, info: NodeInfo, poller: Addr<Self>) {
        let shared = &self.seed.shared;
        let leads = shared.replica(GroupId::CONFIG).is_some_and(|replica| replica.board.leads());
        let is_stranger = shared.kinship(node, info.incarnation) == Kinship::Stranger;
        if !leads || !is_stranger || std::mem::replace(&mut self.adopting, true) {
            return;
        }
        tracing::warn!(%node, disk = %info.incarnation, "the node has lost its disk: it is taken back with a new one");
        let command = ConfigCommand::AdoptDisk { node, info };
        let request = ConfigRequest { by: Author::Node(node), command };
        let router = self.router.clone();
        actix_rt::spawn(async move {
            match config::change(&router, &request).await {
                Ok(ConfigReply::Refused(refusal)) => {
                    tracing::error!(%node, "the node's new disk is refused: {refusal}");
                }
                Ok(_) => {}
                // It asks again.
                Err(trouble) => tracing::info!(%node, "not taken back yet: {trouble}"),
            }
            poller.do_send(Adopted);
        });
    }

    /// The config group went on with the replica here alone, and its table does not know.
    fn recovered(&self) -> Option<ConfigCommand> {
        let shared = &self.seed.shared;
        let era = shared.replica(GroupId::CONFIG)?.board.era();
        let table = self.seed.tables.borrow().clone()?;
        let from = table.groups.get(&GroupId::CONFIG)?.era();
        if era.number <= from.number {
            return None;
        }
        let recovery = Recovery { era, node: shared.node, disk: self.seed.info.incarnation };
        let newer = shared.routing().filter(|known| known.table().version > table.version);
        let from_newer = newer.and_then(|routing| {
            let table = routing.table().encode_with_settings().into();
            let command = ConfigCommand::RecoverFrom { table, from, recovery };
            (command.level() <= routing.table().feature_level).then_some(command)
        });
        from_newer.or(Some(ConfigCommand::Recover { group: GroupId::CONFIG, from, recovery }))
    }

    /// By the config group's own word on which groups there are: the table here may be as old as the disk.
    fn mend(&self) {
        if self.mending.replace(true) {
            return;
        }
        let (router, host) = (self.router.clone(), self.seed.host.clone());
        let mending = self.mending.clone();
        actix_rt::spawn(async move {
            let newest = ConfigQuery::Newest { known: TableVersion(0) };
            let mend = async { host.mend(&config::table(&router, &newest).await?).await };
            // It is asked for again as long as that is so.
            if let Err(trouble) = mend.await {
                tracing::warn!("the log is not whole yet: {trouble}");
            }
            mending.set(false);
        });
    }

    /// Lets the table say that a lead is to stay here.
    fn prefer(&self, group: GroupId) {
        if self.preferring.replace(true) {
            return;
        }
        let node = self.seed.shared.node;
        let command = ConfigCommand::PreferLeader { group, node };
        let request = ConfigRequest { by: Author::Node(node), command };
        let (router, preferring) = (self.router.clone(), self.preferring.clone());
        actix_rt::spawn(async move {
            // Refused, or not heard: it is asked for again as long as that is so.
            if let Err(trouble) = config::change(&router, &request).await {
                tracing::info!(%group, "the table does not prefer this node yet: {trouble}");
            }
            preferring.set(false);
        });
    }

    /// As the leader of a config group without a table: the plan; of one whose table does not know that it
    /// was recovered: that. Once per start: our addresses.
    fn tell_config(&mut self, poller: Addr<Self>) {
        let shared = &self.seed.shared;
        let leads = shared.replica(GroupId::CONFIG).is_some_and(|replica| replica.board.leads());
        let unborn = self.seed.tables.borrow().is_none();
        let first = TableStamp::of(1);
        let is_there = !unborn || self.follow.known() > first;
        let is_known = shared.kinship(shared.node, self.seed.info.incarnation) == Kinship::Peer;
        let recovered = self.recovered().filter(|_| leads && !unborn);
        let command = match (&self.seed.plan, recovered) {
            (Some(plan), _) if leads && unborn => ConfigCommand::Init(plan.clone()),
            (_, Some(command)) => command,
            (_, None) if is_there && is_known && !self.told => {
                ConfigCommand::NodeAddress { node: shared.node, info: self.seed.info.clone() }
            }
            _ => return,
        };
        if std::mem::replace(&mut self.telling, true) {
            return;
        }
        let is_address = matches!(command, ConfigCommand::NodeAddress { .. });
        let request = ConfigRequest { by: Author::Node(shared.node), command };
        let router = self.router.clone();
        actix_rt::spawn(async move {
            let reply = config::change(&router, &request).await;
            match &reply {
                Ok(reply) => tracing::debug!(?reply, "config group told: {}", request.command),
                Err(trouble) => tracing::info!("config group not told yet: {trouble}"),
            }
            if let Ok(ConfigReply::Changed(newest) | ConfigReply::Unchanged(newest)) = reply {
                router.shared().policies.confirm(newest);
            }
            poller.do_send(ToldConfig { address: is_address, heard: reply.is_ok() });
        });
    }
}

impl Poller {
    /// A new cluster may use all that its nodes know, as soon as they are all there. Of an older one a
    /// person says when.
    fn raise_newborn(&mut self) {
        let shared = self.seed.shared.clone();
        if !shared.life.newborn.load(Relaxed) {
            return;
        }
        let level = shared.routing().map(|routing| routing.table().feature_level);
        if level.is_some_and(|level| level >= LEVEL_NEWEST) {
            shared.life.newborn.store(false, Relaxed);
            return;
        }
        let leads = shared.replica(GroupId::CONFIG).is_some_and(|replica| replica.board.leads());
        if !leads || self.raising.get() || self.seed.tables.borrow().is_none() {
            return;
        }
        let (router, raising) = (self.router.clone(), self.raising.clone());
        raising.set(true);
        actix_rt::spawn(async move {
            let by = Author::Node(shared.node);
            if let Err(why) = levels::raise(&shared, &router, by, false).await {
                tracing::debug!("the feature level stays for now: {why}");
            }
            raising.set(false);
        });
    }
}

impl Actor for Poller {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        self.begin();
        context.run_interval_at(beat::next(), STEP, |poller, context| {
            let own = context.address();
            poller.guarded(context, |poller| poller.step(own));
        });
    }
}

impl Supervised for Poller {}

impl Handler<PollerMessage> for Poller {
    type Result = ();

    fn handle(&mut self, message: PollerMessage, context: &mut Self::Context) {
        let own = context.address();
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
            PollerMessage::Enlisted(node, info) => poller.adopt(node, info, own),
            PollerMessage::Founded(plan) => {
                poller.found(&plan);
                poller.seed.plan = Some(plan);
                poller.seed.shared.policies.confirm(TableVersion(1));
                poller.seed.shared.life.newborn.store(true, Relaxed);
                poller.step(own);
            }
        });
    }
}

/// What became of telling the config group.
#[derive(Debug)]
pub(crate) struct ToldConfig {
    /// It was our addresses.
    pub address: bool,
    /// It has heard.
    pub heard: bool,
}

impl Message for ToldConfig {
    type Result = ();
}

/// A node's new disk was told to the config group, or could not be.
#[derive(Debug)]
pub(crate) struct Adopted;

impl Message for Adopted {
    type Result = ();
}

impl Handler<Adopted> for Poller {
    type Result = ();

    fn handle(&mut self, _: Adopted, _: &mut Self::Context) {
        self.adopting = false;
    }
}

impl Handler<ToldConfig> for Poller {
    type Result = ();

    fn handle(&mut self, told: ToldConfig, _: &mut Self::Context) {
        self.telling = false;
        self.told |= told.address && told.heard;
    }
}
