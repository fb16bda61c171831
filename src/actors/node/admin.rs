//! What `eraftctl` and native clients ask, answered.

mod roles;

use super::birth::Birthplace;
use super::execute::execute;
use super::meter::Meter;
use super::recover::recover;
use super::save::save;
use super::settings::LogFilter;
use super::stop::stop;
use crate::actors::config;
use crate::actors::group::event::Event;
use crate::actors::group::message::GroupMessage;
use crate::actors::identity::Kinship;
use crate::actors::levels;
use crate::actors::process;
use crate::actors::router::{Mode, Router, Settled, Target};
use crate::actors::shared::Shared;
use crate::codec;
use crate::ids::{GroupId, Incarnation, NodeId, TableVersion};
use crate::kv::{Command, Reply};
use crate::net::message::{
    AdminRequest, AdminResponse, Ask, Comparison, DISMISSED, GroupStatus, NodeStatus, Outcome,
    TableAnswer, UNREADABLE, Work,
};
use crate::net::quic::{Requester, Responder};
use crate::shard::{Author, ConfigQuery, ConfigReply, ConfigRequest, Table};
use crate::store::home::free_bytes;
use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use tokio::sync::{mpsc, oneshot};

/// A clock that is so far from the others is told of. What is heard of those is a few seconds late at worst.
const CLOCK_WRONG_SECONDS: i64 = 10;

/// A node that has closed its ports for its removal hears of that within so many milliseconds.
const REMOVAL_MILLIS: u64 = 3_000;

/// A clock can be shifted by a year.
const SHIFT_SECONDS_MAX: i64 = 366 * 86_400;

/// Questions that need a router, which lives on one thread, and who asks.
type Routed = (Box<AdminRequest>, Author, oneshot::Sender<AdminResponse>);

/// See the module's first lines.
pub(super) struct Admin {
    pub(super) shared: Arc<Shared>,
    pub(super) birthplace: Arc<Birthplace>,
    pub(super) dir: PathBuf,
    pub(super) addresses: [String; 4],
    pub(super) debug_commands: bool,
    /// Towards the thread with the router.
    pub(super) routed: OnceLock<mpsc::Sender<Routed>>,
    pub(super) meter: Arc<Meter>,
    pub(super) log_filter: Box<dyn LogFilter>,
}

impl Admin {
    pub(super) async fn answer(&self, from: Requester, frame: &[u8], respond: Responder) {
        let response = match codec::decode::<AdminRequest>(frame) {
            Err(error) => AdminResponse::Failed(format!(
                "the question cannot be read ({error}); is eraftctl of another version?"
            )),
            Ok(request) => match roles::author(&from, &request) {
                Ok(author) if matches!(request, AdminRequest::Execute(_)) => tokio::select! {
                    response = self.respond(request, author) => response,
                    () = respond.unwanted() => return,
                },
                Ok(author) => self.respond(request, author).await,
                Err(why) => AdminResponse::Failed(why.into()),
            },
        };
        // The asker may have gone.
        let _ = respond.finish(codec::encode(&response));
    }

    pub(super) async fn respond(&self, request: AdminRequest, author: Author) -> AdminResponse {
        match request {
            AdminRequest::Status => AdminResponse::Status(Box::new(self.status().await)),
            AdminRequest::Vitals => AdminResponse::Vitals(Box::new(self.meter.vitals())),
            AdminRequest::Samples => AdminResponse::Samples(self.meter.samples()),
            AdminRequest::Log(filter) => self.log(filter, &author),
            // What it has may be the past of the cluster, or another present.
            _ if self.shared.is_dismissed() => AdminResponse::Failed(DISMISSED.into()),
            AdminRequest::Init { data_groups, replication } => {
                match self.birthplace.init(data_groups, replication).await {
                    Ok((cluster, existed)) => AdminResponse::Initialised { cluster, existed },
                    Err(trouble) => AdminResponse::Failed(trouble),
                }
            }
            AdminRequest::Transfer { group, to } => self.transfer(group, to),
            AdminRequest::Close { node } => self.close(node, &author).await,
            AdminRequest::Panic { group } => self.panic(group),
            AdminRequest::Shift { seconds } => self.shift(seconds),
            AdminRequest::Compared { group, .. }
                if self.shared.replica(group).is_some_and(|it| it.board.failed.load(Relaxed)) =>
            {
                AdminResponse::Compared(Comparison::Failed("its replica has failed".into()))
            }
            AdminRequest::Compared { group: GroupId::CONFIG, .. } => {
                AdminResponse::Compared(self.shared.comparisons.of_table())
            }
            AdminRequest::Compared { group, name } => {
                AdminResponse::Compared(self.shared.comparisons.get(group, name))
            }
            AdminRequest::Saved { group, name, number, plan } => {
                AdminResponse::Saved(self.shared.savings.ask(group, name, number, plan).await)
            }
            routed @ (AdminRequest::Table(_)
            | AdminRequest::Execute(_)
            | AdminRequest::Recover { .. }
            | AdminRequest::Scan { .. }
            | AdminRequest::Change(_)
            | AdminRequest::History { .. }
            | AdminRequest::Compare { .. }
            | AdminRequest::Save { .. }
            | AdminRequest::Upgrade { .. }) => {
                let (send, receive) = oneshot::channel();
                let full =
                    || AdminResponse::Failed("the node has too many questions waiting".into());
                let asked = |router: &mpsc::Sender<Routed>| {
                    router.try_send((Box::new(routed), author, send)).is_ok()
                };
                if self.routed.get().is_some_and(asked) {
                    receive.await.unwrap_or_else(|_| full())
                } else {
                    full()
                }
            }
        }
    }

    /// The peers that this node takes for dead.
    pub(super) fn lost(&self) -> Vec<NodeId> {
        let health = self.shared.health();
        health.peers.keys().copied().filter(|peer| health.is_lost(*peer)).collect()
    }

    fn log(&self, filter: Option<String>, by: &Author) -> AdminResponse {
        if let Some(filter) = filter {
            if let Err(why) = self.log_filter.set(&filter) {
                return AdminResponse::Failed(why);
            }
            tracing::info!(filter, %by, "the log filter was changed");
        }
        AdminResponse::Log(self.log_filter.get())
    }

    async fn close(&self, node: NodeId, by: &Author) -> AdminResponse {
        if node != self.shared.node {
            return AdminResponse::Failed(format!("this is {}, not {node}", self.shared.node));
        }
        tracing::info!(%by, "this node is about to be removed, and closes its Redis ports");
        stop(&self.shared).await;
        self.shared.closing.for_removal.get_or_init(|| self.shared.mono());
        AdminResponse::Closed
    }

    fn transfer(&self, group: GroupId, to: NodeId) -> AdminResponse {
        match self.shared.replica(group) {
            Some(replica) if replica.board.leads() => {
                match self.shared.try_send(group, Event::Transfer(to)) {
                    Ok(()) => AdminResponse::Started,
                    Err(trouble) => AdminResponse::Failed(format!("{group} here: {trouble}")),
                }
            }
            Some(replica) => AdminResponse::Failed(match replica.board.leader() {
                Some(leader) => format!("{group} is led by {leader}; ask that node"),
                None => format!("{group} has no leader at the moment"),
            }),
            None => AdminResponse::Failed(format!("there is no {group} on this node")),
        }
    }

    /// Refuses what breaks things on purpose, unless the node was started for that.
    fn check_debug(&self) -> Result<(), AdminResponse> {
        let why = "start the node with --debug-commands for that";
        if self.debug_commands { Ok(()) } else { Err(AdminResponse::Failed(why.into())) }
    }

    fn shift(&self, seconds: i64) -> AdminResponse {
        if let Err(refusal) = self.check_debug() {
            return refusal;
        }
        if seconds.abs() > SHIFT_SECONDS_MAX {
            return AdminResponse::Failed(format!("at most {SHIFT_SECONDS_MAX} s"));
        }
        self.shared.life.shift.store(seconds, Relaxed);
        AdminResponse::Started
    }

    fn panic(&self, group: GroupId) -> AdminResponse {
        if let Err(refusal) = self.check_debug() {
            return refusal;
        }
        match self.shared.try_send(group, GroupMessage::Panic) {
            Ok(()) => AdminResponse::Started,
            Err(trouble) => AdminResponse::Failed(format!("{group} here: {trouble}")),
        }
    }

    async fn status(&self) -> NodeStatus {
        let shared = &self.shared;
        let mut groups = Vec::new();
        let ask = |(group, board)| {
            let (send, receive) = oneshot::channel();
            (group, board, shared.try_send(group, GroupMessage::Status(send)).is_ok(), receive)
        };
        // All are asked before any is waited for: there may be thousands, on other threads.
        let questions: Vec<_> = shared.boards().into_iter().map(ask).collect();
        for (group, board, asked, receive) in questions {
            let known = if asked { receive.await.ok().flatten() } else { None };
            groups.push(known.unwrap_or_else(|| {
                GroupStatus {
                    group,
                    role: match (board.left_behind.load(Relaxed), board.failed.load(Relaxed)) {
                        (true, _) => "left-behind",
                        (false, true) => "failed",
                        (false, false) => "starting",
                    }
                    .into(),
                    restarts: u32::try_from(board.restarts.load(Relaxed)).unwrap_or(u32::MAX),
                    ..GroupStatus::default()
                }
            }));
        }
        let identity = self.birthplace.identity();
        NodeStatus {
            node: shared.node,
            incarnation: identity.info.incarnation,
            cluster: identity.cluster,
            program: env!("CARGO_PKG_VERSION").into(),
            pid: std::process::id(),
            uptime_seconds: shared.mono().0 / 1_000,
            clock: shared.wall(),
            addresses: self.addresses.clone(),
            zone: identity.info.zone,
            table: shared.routing().map_or(TableVersion(0), |routing| routing.table().version),
            memory_bytes: process::resident_bytes(),
            disk_bytes: self.meter.disk_bytes(),
            disk_free_bytes: free_bytes(&self.dir),
            disk_low: shared.disk.low.load(Relaxed),
            disk_slow: shared.health().slow,
            lease_reads: shared.requests.on_leases.load(Relaxed),
            lease_reads_served: shared.requests.served_on_leases.load(Relaxed),
            groups_awake: shared.life.awake.load(Relaxed),
            connected: shared.peers.connected(),
            troubles: self.troubles(identity.info.incarnation),
            groups,
            secretary_of: shared.secretaries.groups(),
            moves: shared.moving.reports.told(),
        }
    }

    /// What is wrong with who this node is, who others say they are, or with its data or its clock.
    fn troubles(&self, disk: Incarnation) -> Vec<String> {
        let shared = &self.shared;
        let mut troubles = Vec::new();
        match shared.kinship(shared.node, disk) {
            Kinship::Stranger => troubles.push(
                "its disk is not the one that belongs to the cluster: it counts for nothing until the \
                 cluster has taken it back, for which each of its groups needs a majority without it. If the old \
                 disk is still there, start it with that"
                    .into(),
            ),
            Kinship::Unknown | Kinship::Peer if !shared.is_dismissed() => {}
            _ => troubles.push(DISMISSED.into()),
        }
        let is_overdue = |since: &_| shared.mono().since(*since) >= REMOVAL_MILLIS;
        if shared.closing.for_removal.get().is_some_and(is_overdue) && !shared.is_dismissed() {
            let step = "repeat `eraftctl node remove`, or restart it";
            troubles.push(format!("it has closed its Redis ports to be removed: {step}"));
        }
        if shared.disk.unreadable.load(Relaxed) {
            troubles.push(UNREADABLE.into());
        }
        let ahead = shared.clock_ahead() / 1_000;
        if ahead.abs() >= CLOCK_WRONG_SECONDS {
            let (seconds, side) = (ahead.abs(), if ahead > 0 { "ahead of" } else { "behind" });
            troubles.push(format!(
                "its clock is {seconds} s {side} the median of the nodes' clocks: run NTP on all of them"
            ));
        }
        for (peer, disk) in shared.peers.links.all() {
            if !shared.kinship(peer, disk).counts() {
                troubles.push(format!("{peer} is connected with a disk that does not belong here"));
            }
        }
        for (group, board) in shared.boards() {
            if board.forgotten.load(Relaxed) {
                troubles.push(format!(
                    "the log is damaged or old: the replica of {group} counts for nothing until its group has \
                     let it in anew"
                ));
            }
            if board.era().number > 0
                && board.leads()
                && board.fresh.load(Relaxed)
                && let Some(routing) = shared.routing()
                && let missed @ 1.. = board.holdings().missed(group, routing.table())
            {
                troubles.push(format!(
                    "{group} was recovered from a replica that had missed a move of {missed} buckets, \
                     which cannot be made up for: take the data into a new cluster"
                ));
            }
        }
        troubles
    }
}

/// Answers, on the thread of `router`, what needs one.
pub(super) async fn serve_routed(
    mut questions: mpsc::Receiver<Routed>,
    router: Router,
    shared: Arc<Shared>,
) {
    while let Some((request, author, mut reply)) = questions.recv().await {
        let (router, shared) = (router.clone(), shared.clone());
        tokio::task::spawn_local(async move {
            let response = match *request {
                AdminRequest::Table(version) => table(&router, version).await,
                AdminRequest::Recover { group, token } => {
                    recover(&shared, &router, group, token).await
                }
                AdminRequest::Execute(asks) => execute(&router, asks, reply.closed()).await,
                AdminRequest::Change(command) => {
                    let request = ConfigRequest { by: author, command };
                    said(config::change(&router, &request).await)
                }
                AdminRequest::Upgrade { dry_run } => {
                    match levels::raise(&shared, &router, author, dry_run).await {
                        Ok((from, to)) => AdminResponse::Upgraded { from, to },
                        Err(why) => AdminResponse::Refused(why),
                    }
                }
                AdminRequest::History { until, count } => {
                    let query = ConfigQuery::History { until, count };
                    said(config::query(&router, &query).await)
                }
                AdminRequest::Compare { group, name } => compare(&router, group, name).await,
                AdminRequest::Save { name, nodes } => save(&router, name, &nodes).await,
                AdminRequest::Scan { group, page } => {
                    let ask = Ask { command: Command::Scan(page), session: None };
                    submit(&router, vec![(Target::Group(group), Work::Keys(vec![ask]))]).await
                }
                _ => AdminResponse::Failed("not a question for the router".into()),
            };
            // The asker may have gone.
            let _ = reply.send(response);
        });
    }
}

fn said(reply: Result<ConfigReply, String>) -> AdminResponse {
    reply.map_or_else(AdminResponse::Failed, AdminResponse::Config)
}

async fn table(router: &Router, version: Option<TableVersion>) -> AdminResponse {
    let query = match version {
        None => ConfigQuery::Newest { known: TableVersion(0) },
        Some(version) => ConfigQuery::Version(version),
    };
    match config::query(router, &query).await {
        Ok(ConfigReply::Table { table, .. }) => match Table::decode(&table) {
            Ok(table) => AdminResponse::Table(TableAnswer::Found(Box::new(table))),
            Err(error) => AdminResponse::Failed(error.to_string()),
        },
        Ok(ConfigReply::NoSuchVersion { oldest, newest }) => {
            AdminResponse::Table(TableAnswer::NoSuchVersion { oldest, newest })
        }
        Ok(_) => AdminResponse::Failed("the config group gave an unexpected answer".into()),
        Err(trouble) => AdminResponse::Failed(trouble),
    }
}

async fn compare(router: &Router, group: GroupId, name: u64) -> AdminResponse {
    let command = Command::Compare { name };
    if !router.has(&command).await {
        let level = router.level();
        return AdminResponse::Refused(format!(
            "the cluster is at feature level {level}, at which replicas cannot be compared: `eraftctl upgrade` raises it"
        ));
    }
    let work = Work::Keys(vec![Ask { command, session: None }]);
    match &router.submit([(Target::Group(group), work)], Mode::Anywhere).await[..] {
        [Settled { outcome: Outcome::Done(replies), .. }] => match replies.first() {
            Some(Reply::Error(error)) => AdminResponse::Failed(format!("{group}: {}", error.text)),
            _ => AdminResponse::Started,
        },
        _ => AdminResponse::Failed(format!("{group} does not answer: see `eraftctl status`")),
    }
}

async fn submit(router: &Router, units: Vec<(Target, Work)>) -> AdminResponse {
    let settled = router.submit(units, Mode::Anywhere).await;
    AdminResponse::Executed(settled.into_iter().map(|one| one.outcome).collect())
}
