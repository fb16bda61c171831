//! Birth: how nodes with empty disks become a cluster, once, and never by accident.
//!
//! Nobody founds a cluster by itself, or two nodes restarted with wiped disks and their old flags would
//! elect an empty config group. `init` asks one node; that one asks the others who they are, makes the
//! plan, and every founder keeps the plan on its disk before group 0 may start there. Asked again after a
//! failure half way, whoever has a plan already decides.

use super::host::Host;
use crate::actors::poller::{Poller, PollerMessage};
use crate::actors::shared::Shared;
use crate::actors::threads::LogHandle;
use crate::ids::{BootId, ClusterId, NodeId, TableVersion};
use crate::limits;
use crate::lock::locked;
use crate::net::message::{Identity, PeerMessage};
use crate::shard::{Founder, InitPlan, NodeInfo, ReplicatedLimits, Table};
use crate::store::home::Home;
use actix::Addr;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// How long a founder may take to answer.
const PATIENCE: Duration = Duration::from_secs(5);
/// Between two questions to the same founder.
const AGAIN: Duration = Duration::from_millis(200);

/// See the module's first lines.
pub(super) struct Birthplace {
    pub(super) shared: Arc<Shared>,
    pub(super) home: Arc<Home>,
    pub(super) info: NodeInfo,
    pub(super) boot: BootId,
    /// Ends the node, with a reason.
    pub(super) fatal: mpsc::UnboundedSender<String>,
    /// The nodes that are to found the cluster, this one among them.
    pub(super) founders: Vec<NodeId>,
    pub(super) log: LogHandle,
    pub(super) host: OnceLock<Arc<Host>>,
    pub(super) poller: OnceLock<Addr<Poller>>,
    /// What founders have told of themselves.
    pub(super) heard: watch::Sender<BTreeMap<NodeId, Identity>>,
    /// Of two plans at once, the log and the data directory must get the same.
    pub(super) founding: tokio::sync::Mutex<()>,
}

impl Birthplace {
    pub(super) fn plan(&self) -> Option<InitPlan> {
        self.home.plan().cloned()
    }

    /// A node says that another process of this one is connected to it.
    pub(super) fn refused_as_double(&self, why: &str) {
        let is_alone = self.shared.peers.connected().is_empty();
        if is_alone && locked(&self.shared.life.doubled).hear(self.shared.mono()) {
            // Nobody listening: the node is stopping already.
            let _ = self.fatal.send(format!("the cluster does not take this process: {why}"));
        }
    }

    /// Who this node is.
    pub(super) fn identity(&self) -> Identity {
        let plan = self.plan();
        Identity {
            node: self.shared.node,
            info: self.info.clone(),
            cluster: self.home.cluster(),
            plan,
        }
    }

    /// A node has told who it is.
    pub(super) fn told(&self, from: NodeId, identity: Identity) {
        if identity.node == from {
            self.heard.send_modify(|heard| drop(heard.insert(from, identity)));
        }
    }

    /// This node is a founder of that cluster: keeps the plan, synced, and begins.
    pub(super) async fn found(&self, plan: InitPlan) -> Result<(), String> {
        let _alone = self.founding.lock().await;
        if let Some(known) = self.plan() {
            return if known == plan {
                Ok(())
            } else {
                Err(format!("this node belongs to cluster {} already", known.cluster))
            };
        }
        if let Some(cluster) = self.identity().cluster {
            return Err(format!("this node belongs to cluster {cluster} already"));
        }
        Table::found(&plan).map_err(|error| error.to_string())?;
        let me = plan.founders.iter().find(|founder| founder.node == self.shared.node);
        if me.is_none_or(|me| me.info.incarnation != self.info.incarnation) {
            return Err("this node is not among its founders".into());
        }
        // The log first: if the plan is lost, the log says nothing that matters.
        self.log.set_cluster(plan.cluster).await?;
        let (home, kept) = (self.home.clone(), plan.clone());
        tokio::task::spawn_blocking(move || home.found(kept))
            .await
            .map_err(|error| error.to_string())?
            .map_err(|error| error.to_string())?;
        tracing::info!(cluster = %plan.cluster, founders = plan.founders.len(), "founded");
        if let Some(host) = self.host.get() {
            host.set_cluster(plan.cluster);
        }
        if let Some(poller) = self.poller.get() {
            poller.do_send(PollerMessage::Founded(plan));
        }
        Ok(())
    }

    /// `init`: the cluster's id, and whether it existed before.
    pub(super) async fn init(
        &self,
        data_groups: u32,
        replication: Option<u32>,
    ) -> Result<(ClusterId, bool), String> {
        // Its config group has decided something, so it is there, whatever has become of the founders.
        let running = self.shared.routing().filter(|it| it.table().version > TableVersion(1));
        let running = running.map(|routing| (routing.table().cluster, true));
        if self.founders.is_empty() {
            return running.ok_or(
                "this node was started to join a cluster (--join), not to found one".into(),
            );
        }
        if let Some(dialler) = self.shared.life.dialler().filter(|_| self.home.cluster().is_none())
        {
            return Err(format!(
                "the node at {dialler} knows this one as part of its cluster, which takes it back by itself; \
                 for a new cluster stop the nodes of the old one, and restart this one"
            ));
        }
        let others: Vec<NodeId> =
            self.founders.iter().copied().filter(|node| *node != self.shared.node).collect();
        let mut identities = match self.ask(&others, &PeerMessage::Identify, |_| true).await {
            Ok(identities) => identities,
            Err(silence) => return running.ok_or(silence),
        };
        identities.insert(self.shared.node, self.identity());
        let mut plans: Vec<InitPlan> = identities.values().filter_map(|i| i.plan.clone()).collect();
        plans.dedup();
        if plans.is_empty()
            && let Some(cluster) = identities.values().find_map(|one| one.cluster)
        {
            return Ok((cluster, true));
        }
        let plan = match plans.as_slice() {
            [] => self.new_plan(&identities, data_groups, replication)?,
            [plan] => plan.clone(),
            _ => return Err("the nodes belong to different clusters; check --cluster".into()),
        };
        // Who came back with a new disk founds nothing any more.
        let lacks = |one: &Identity| {
            let is_one = |founder: &Founder| {
                (founder.node, founder.info.incarnation) == (one.node, one.info.incarnation)
            };
            one.plan.is_none() && plan.founders.iter().any(is_one)
        };
        let mut waiting: Vec<NodeId> =
            identities.values().filter(|one| lacks(one)).map(|one| one.node).collect();
        let existed = waiting.is_empty();
        let is_own = waiting.contains(&self.shared.node);
        waiting.retain(|node| *node != self.shared.node);
        let found = PeerMessage::Found(plan.clone());
        let kept = |identity: &Identity| identity.plan.as_ref() == Some(&plan);
        self.ask(&waiting, &found, kept).await?;
        if is_own {
            self.found(plan.clone()).await?;
        }
        Ok((plan.cluster, existed))
    }

    fn new_plan(
        &self,
        identities: &BTreeMap<NodeId, Identity>,
        data_groups: u32,
        replication: Option<u32>,
    ) -> Result<InitPlan, String> {
        let nodes = identities.len();
        if let Some(more) = replication.filter(|replication| *replication as usize > nodes) {
            return Err(format!(
                "{more} replicas of each group need as many nodes, and there are {nodes}: give a smaller \
                 --replication, or name more nodes in --cluster"
            ));
        }
        if replication.map_or(nodes, |it| it as usize) > limits::MEMBERS_MAX {
            let most = limits::MEMBERS_MAX;
            return Err(format!("a group has {most} replicas at most: give --replication 3, or 5"));
        }
        let mut hash_key = [0; 16];
        getrandom::fill(&mut hash_key).map_err(|error| error.to_string())?;
        let founders = identities
            .values()
            .map(|identity| Founder { node: identity.node, info: identity.info.clone() })
            .collect();
        let plan = InitPlan {
            cluster: ClusterId::random().map_err(|error| error.to_string())?,
            hash_key,
            founders,
            data_groups,
            replication: replication.unwrap_or(u32::MAX),
            limits: ReplicatedLimits::default(),
        };
        Table::found(&plan).map_err(|error| error.to_string())?;
        Ok(plan)
    }

    /// Asks all of them until each has given an answer that will do.
    async fn ask(
        &self,
        nodes: &[NodeId],
        question: &PeerMessage,
        will_do: impl Fn(&Identity) -> bool,
    ) -> Result<BTreeMap<NodeId, Identity>, String> {
        self.heard.send_modify(|heard| heard.retain(|node, _| !nodes.contains(node)));
        let missing = |heard: &BTreeMap<NodeId, Identity>| {
            Vec::from_iter(nodes.iter().filter(|node| !heard.get(node).is_some_and(&will_do)))
        };
        let asking = async {
            let mut heard = self.heard.subscribe();
            loop {
                for node in missing(&heard.borrow()) {
                    let _ = self.shared.peers.control(*node, question);
                }
                let answered = heard.wait_for(|heard| missing(heard).is_empty());
                if let Ok(Ok(all)) = tokio::time::timeout(AGAIN, answered).await {
                    return nodes.iter().map(|node| (*node, all[node].clone())).collect();
                }
            }
        };
        tokio::time::timeout(PATIENCE, asking).await.map_err(|_| {
            let silent = missing(&self.heard.borrow());
            let silent = Vec::from_iter(silent.iter().map(ToString::to_string));
            format!(
                "no answer from {}; all founders must run and reach each other: see their logs",
                silent.join(", ")
            )
        })
    }
}
