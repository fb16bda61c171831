//! Asks all nodes how they are. However many viewers there are, they share one look.

use super::local::Local;
use super::look::Look;
use crate::codec;
use crate::ids::{Bucket, GroupId, NodeId, TableVersion};
use crate::limits::BUCKETS;
use crate::lock::locked;
use crate::net::message::{AdminRequest, AdminResponse, Sample, VITALS_LEVEL};
use crate::net::quic::Client;
use crate::report::count::{self, Counts};
use crate::report::said::Endpoint;
use crate::report::status;
use crate::shard::{Author, Table};
use crate::time::UnixMillis;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, MutexGuard, OnceLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// No look follows another sooner.
pub(super) const PAUSE: Duration = Duration::from_millis(200);
/// How long a look is good if nothing is known to have happened: longer with many groups, which cost more.
const LIFE: Duration = Duration::from_secs(1);
const LIFE_PER_GROUP: Duration = Duration::from_millis(4);
const LIFE_MAX: Duration = Duration::from_secs(5);
/// How long a node may take to answer; one that is taken for dead has [`PAUSE`].
const PATIENCE: Duration = Duration::from_secs(3);
/// How long the counts of all buckets are good.
const COUNTS_LIFE: Duration = Duration::from_secs(5);
/// When nobody has looked for so long, connections and memory are given back.
const IDLE: Duration = Duration::from_secs(30);

/// What this node knows without asking; when it changes, a look is out of date.
type Signs = (Option<TableVersion>, Vec<NodeId>, Vec<(GroupId, Option<NodeId>)>);
type Answers = BTreeMap<NodeId, Result<AdminResponse, String>>;

/// See the module's first line.
pub(super) struct Survey {
    pub(super) local: Arc<dyn Local>,
    clients: std::sync::Mutex<BTreeMap<NodeId, Arc<Client>>>,
    last: Mutex<Option<(Instant, Signs, Arc<Look>)>>,
    counts: Mutex<Option<(Instant, Arc<Counts>)>>,
}

impl Survey {
    pub(super) fn new(local: Arc<dyn Local>) -> Self {
        Self {
            local,
            clients: Default::default(),
            last: Mutex::default(),
            counts: Mutex::default(),
        }
    }

    /// The last look if it is still good, else a new one.
    pub(super) async fn look(self: &Arc<Self>) -> Arc<Look> {
        let mut last = self.last.lock().await;
        let table = self.local.table();
        let signs =
            (table.as_ref().map(|table| table.version), self.local.lost(), self.local.leaders());
        if let Some((taken, then, look)) = &*last
            && taken.elapsed() < if *then == signs { life(look) } else { PAUSE }
        {
            return look.clone();
        }
        let last_seen = last.as_ref().map(|(.., look)| look.last_seen.clone());
        let look = Arc::new(self.take(table, last_seen.unwrap_or_default()).await);
        *last = Some((Instant::now(), signs, look.clone()));
        look
    }

    /// A look that begins now.
    pub(super) async fn fresh_look(self: &Arc<Self>) -> Look {
        self.take(self.local.table(), BTreeMap::new()).await
    }

    async fn take(
        self: &Arc<Self>,
        table: Option<Arc<Table>>,
        mut last_seen: BTreeMap<NodeId, UnixMillis>,
    ) -> Look {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let time = UnixMillis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX));
        let (statuses, vitals) = tokio::join!(
            self.ask_all(table.as_deref(), AdminRequest::Status),
            self.ask_all(with_vitals(table.as_deref()), AdminRequest::Vitals),
        );
        let (mut said, mut untold) = (Vec::new(), Vec::new());
        for (node, answer) in statuses {
            let status = answer.and_then(|answer| {
                last_seen.insert(node, time);
                let AdminResponse::Status(status) = answer else {
                    untold.push(node);
                    return Err("it runs an older program; ask `eraftctl status`".to_owned());
                };
                Ok(*status)
            });
            let info = table.as_ref().and_then(|table| table.nodes.get(&node));
            let address = info.map(|info| info.quic.clone()).unwrap_or_default();
            said.push((Endpoint { address, node: Some(node) }, status));
        }
        let vitals = vitals.into_iter().filter_map(|(node, answer)| match answer {
            Ok(AdminResponse::Vitals(vitals)) => Some((node, *vitals)),
            _ => None,
        });
        let (vitals, status) = (vitals.collect(), status::document(&said, table.as_deref()));
        let (by, events) = (self.local.id(), OnceLock::new());
        Look { time, by, table, said, status, vitals, last_seen, untold, events }
    }

    /// The last hour of each node that answers.
    pub(super) async fn samples(self: &Arc<Self>) -> BTreeMap<NodeId, Vec<Sample>> {
        let table = self.local.table();
        let answers = self.ask_all(with_vitals(table.as_deref()), AdminRequest::Samples).await;
        let samples = answers.into_iter().filter_map(|(node, answer)| match answer {
            Ok(AdminResponse::Samples(samples)) => Some((node, samples)),
            _ => None,
        });
        samples.collect()
    }

    /// The keys of all buckets whose groups serve.
    pub(super) async fn counts(&self, look: &Look) -> Arc<Counts> {
        let mut known = self.counts.lock().await;
        if let Some((_, counts)) = known.as_ref().filter(|(at, _)| at.elapsed() < COUNTS_LIFE) {
            return counts.clone();
        }
        let counts = Arc::new(self.count(look, (0..BUCKETS).map(Bucket).collect()).await);
        *known = Some((Instant::now(), counts.clone()));
        counts
    }

    /// The keys of these buckets, as far as their groups tell in time.
    pub(super) async fn count(&self, look: &Look, mut buckets: Vec<Bucket>) -> Counts {
        let (health, mut counts) = (look.health(), Counts::new());
        let Some(table) = &look.table else { return counts };
        let serving: BTreeSet<_> =
            table.groups.keys().filter(|one| health.spare(**one).is_some()).collect();
        buckets.retain(|bucket| table.group_of(*bucket).is_some_and(|one| serving.contains(&one)));
        let deadline = Instant::now() + PATIENCE;
        for buckets in buckets.chunks(count::AT_ONCE) {
            let Ok(answer) = timeout_at(deadline, self.ask(count::request(buckets))).await else {
                break;
            };
            counts.extend(count::counted(buckets, answer));
        }
        counts
    }

    /// Asks this node something that changes nothing.
    pub(super) async fn ask(&self, request: AdminRequest) -> AdminResponse {
        self.local.ask(request, Author::Node(self.local.id())).await
    }

    /// Asks this node and those of the table, all at once.
    async fn ask_all(self: &Arc<Self>, table: Option<&Table>, request: AdminRequest) -> Answers {
        let (own, mut asking) = (self.local.id(), JoinSet::new());
        for (&node, info) in table.iter().flat_map(|table| &table.nodes) {
            let (this, address, frame) = (self.clone(), info.quic.clone(), codec::encode(&request));
            if node != own {
                asking.spawn(async move { (node, this.ask_peer(node, &address, frame).await) });
            }
        }
        let answer =
            timeout(PATIENCE, self.ask(request)).await.map_err(|_| "it is too busy".into());
        asking.join_all().await.into_iter().chain([(own, answer)]).collect()
    }

    async fn ask_peer(
        &self,
        node: NodeId,
        address: &str,
        frame: Vec<u8>,
    ) -> Result<AdminResponse, String> {
        let known = self.clients().get(&node).filter(|one| one.address() == address).cloned();
        let client = known.map_or_else(|| self.local.client(node, address).map(Arc::new), Ok)?;
        self.clients().insert(node, client.clone());
        let given_up = async {
            sleep(PAUSE).await;
            while !self.local.lost().contains(&node) {
                sleep(PAUSE / 4).await;
            }
        };
        let answer = tokio::select! {
            biased;
            answer = client.request(frame, PATIENCE) => answer.map_err(|error| error.to_string()),
            () = given_up => Err(format!("no sign of life from {address}")),
        };
        let answer = answer.inspect_err(|_| drop(self.clients().remove(&node)))?;
        codec::decode(&answer).map_err(|error| format!("an answer that cannot be read: {error}"))
    }

    fn clients(&self) -> MutexGuard<'_, BTreeMap<NodeId, Arc<Client>>> {
        locked(&self.clients)
    }

    /// Lets go of everything whenever nobody looks. Never ends.
    pub(super) async fn tidy(self: Arc<Self>) {
        loop {
            sleep(IDLE).await;
            let mut last = self.last.lock().await;
            if last.as_ref().is_none_or(|(taken, ..)| taken.elapsed() > IDLE) {
                (*last, *self.counts.lock().await) = (None, None);
                self.clients().clear();
            }
        }
    }
}

/// The table, if its nodes may be asked what they have measured.
fn with_vitals(table: Option<&Table>) -> Option<&Table> {
    table.filter(|table| table.feature_level >= VITALS_LEVEL)
}

fn life(look: &Look) -> Duration {
    if look.status.groups.iter().any(|group| group.leader.is_none()) {
        return LIFE / 2;
    }
    let groups = u32::try_from(look.status.groups.len()).unwrap_or(u32::MAX);
    (LIFE + LIFE_PER_GROUP * groups).min(LIFE_MAX)
}
