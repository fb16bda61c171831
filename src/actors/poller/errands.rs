//! What a node brings to the config group by itself. One errand of each kind is on its way at most; one that
//! fails is not repeated here, but asked for again as long as there is a reason for it.

use super::hearings::Hearings;
use crate::actors::config;
use crate::actors::identity::Kinship;
use crate::actors::levels;
use crate::actors::node::Host;
use crate::actors::router::Router;
use crate::actors::shared::Shared;
use crate::ids::{GroupId, NodeId, TableVersion};
use crate::shard::{
    Author, ConfigCommand, ConfigQuery, ConfigReply, ConfigRequest, InitPlan, LEVEL_NEWEST,
    NodeInfo, Recovery, Table, TableStamp,
};
use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use tokio::sync::watch;

/// A kind of errand. The one that is on its way holds the second count.
#[derive(Default)]
struct Kind(Rc<()>);

impl Kind {
    /// Sends it off, unless another one is on its way.
    fn send(&self, errand: impl Future<Output = ()> + 'static) {
        if Rc::strong_count(&self.0) == 1 {
            let on_its_way = self.0.clone();
            actix_rt::spawn(async move {
                errand.await;
                drop(on_its_way);
            });
        }
    }
}

/// See the module's first lines.
pub(super) struct Errands {
    shared: Arc<Shared>,
    router: Router,
    /// Tables applied by the replica of the config group here.
    tables: watch::Receiver<Option<Arc<Table>>>,
    /// How this node can be reached.
    info: NodeInfo,
    /// The config group has heard that.
    is_info_told: Rc<Cell<bool>>,
    hearings: Hearings,
    telling: Kind,
    adopting: Kind,
    preferring: Kind,
    raising: Kind,
    mending: Kind,
}

impl Errands {
    pub(super) fn new(
        router: Router,
        tables: watch::Receiver<Option<Arc<Table>>>,
        info: NodeInfo,
    ) -> Self {
        Self {
            shared: router.shared(),
            router,
            tables,
            info,
            is_info_told: Rc::default(),
            hearings: Hearings::default(),
            telling: Kind::default(),
            adopting: Kind::default(),
            preferring: Kind::default(),
            raising: Kind::default(),
            mending: Kind::default(),
        }
    }

    fn leads_config(&self) -> bool {
        self.shared.replica(GroupId::CONFIG).is_some_and(|replica| replica.board.leads())
    }

    /// As the leader of a config group without a table: the plan; of one whose table does not know that it
    /// was recovered: that. Once per start: our addresses.
    pub(super) fn tell(&self, plan: Option<&InitPlan>, known: TableStamp) {
        let (node, leads) = (self.shared.node, self.leads_config());
        let unborn = self.tables.borrow().is_none();
        let is_there = !unborn || known > TableStamp::of(1);
        let is_known = self.shared.kinship(node, self.info.incarnation) == Kinship::Peer;
        let command = match (plan, self.recovered().filter(|_| leads)) {
            (Some(plan), _) if leads && unborn => ConfigCommand::Init(plan.clone()),
            (_, Some(command)) => command,
            (_, None) if is_there && is_known && !self.is_info_told.get() => {
                ConfigCommand::NodeAddress { node, info: self.info.clone() }
            }
            _ => return,
        };
        let request = ConfigRequest { by: Author::Node(node), command };
        let (router, is_info_told) = (self.router.clone(), self.is_info_told.clone());
        self.telling.send(async move {
            let reply = match config::change(&router, &request).await {
                Ok(reply) => reply,
                Err(trouble) => return tracing::info!("config group not told yet: {trouble}"),
            };
            tracing::debug!(?reply, "config group told: {}", request.command);
            if let ConfigReply::Changed(newest) | ConfigReply::Unchanged(newest) = reply {
                router.shared().policies.confirm(newest);
            }
            if matches!(request.command, ConfigCommand::NodeAddress { .. }) {
                is_info_told.set(true);
                if let ConfigReply::Refused(refusal) = reply {
                    tracing::error!("the cluster does not take this node's addresses: {refusal}");
                }
            }
        });
    }

    /// The config group went on with the replica here alone, and its table does not know: the decree could not say so.
    fn recovered(&self) -> Option<ConfigCommand> {
        let era = self.shared.replica(GroupId::CONFIG)?.board.era();
        let table = self.tables.borrow().clone()?;
        let from = table.groups.get(&GroupId::CONFIG)?.era();
        if era.number <= from.number {
            return None;
        }
        let recovery = Recovery { era, node: self.shared.node, disk: self.info.incarnation };
        Some(ConfigCommand::Recover { group: GroupId::CONFIG, from, recovery })
    }

    /// As a node that leads the config group: a node has another disk now.
    pub(super) fn adopt(&self, node: NodeId, info: NodeInfo) {
        let disk = info.incarnation;
        if !self.leads_config()
            || self.shared.kinship(node, disk) != Kinship::Stranger
            || !self.hearings.allow(&self.router, node, disk)
        {
            return;
        }
        let command = ConfigCommand::AdoptDisk { node, info };
        let request = ConfigRequest { by: Author::Node(node), command };
        let router = self.router.clone();
        self.adopting.send(async move {
            tracing::warn!(%node, %disk, "the node has lost its disk: it is taken back with a new one");
            match config::change(&router, &request).await {
                Ok(ConfigReply::Refused(refusal)) => {
                    tracing::error!(%node, "the node's new disk is refused: {refusal}");
                }
                Ok(_) => {}
                Err(trouble) => tracing::info!(%node, "not taken back yet: {trouble}"),
            }
        });
    }

    /// Lets the table say that a lead is to stay here.
    pub(super) fn prefer(&self, group: GroupId) {
        let (node, router) = (self.shared.node, self.router.clone());
        let command = ConfigCommand::PreferLeader { group, node };
        let request = ConfigRequest { by: Author::Node(node), command };
        self.preferring.send(async move {
            if let Err(trouble) = config::change(&router, &request).await {
                tracing::info!(%group, "the table does not prefer this node yet: {trouble}");
            }
        });
    }

    /// A new cluster may use all that its nodes know, as soon as they are all there. Of an older one a
    /// person says when.
    pub(super) fn raise_newborn(&self) {
        if !self.shared.life.newborn.load(Relaxed) {
            return;
        }
        let level = self.shared.routing().map(|routing| routing.table().feature_level);
        if level.is_some_and(|level| level >= LEVEL_NEWEST) {
            return self.shared.life.newborn.store(false, Relaxed);
        }
        if !self.leads_config() || self.tables.borrow().is_none() {
            return;
        }
        let (shared, router) = (self.shared.clone(), self.router.clone());
        self.raising.send(async move {
            if let Err(why) =
                levels::raise(&shared, &router, Author::Node(shared.node), false).await
            {
                tracing::debug!("the feature level stays for now: {why}");
            }
        });
    }

    /// Mends the log by the config group's own word on which groups there are: the table here may be as old as
    /// the disk.
    pub(super) fn mend(&self, host: Arc<Host>) {
        let router = self.router.clone();
        self.mending.send(async move {
            let newest = ConfigQuery::Newest { known: TableVersion(0) };
            let mend = async { host.mend(&config::table(&router, &newest).await?).await };
            if let Err(trouble) = mend.await {
                tracing::warn!("the log is not whole yet: {trouble}");
            }
        });
    }
}
