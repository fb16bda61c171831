//! Redis Cluster's questions, answered from the node's view of the cluster.

use super::caller::Caller;
use crate::actors::rounds::await_meeting;
use crate::actors::router::{Mode, Router, Target, trouble_reply};
use crate::actors::shared::Shared;
use crate::ids::{Bucket, GroupId, NodeId};
use crate::kv::{Command, Redirect, Reply, ReplyError};
use crate::net::message::{Ask, Outcome, Work};
use crate::net::resp::RespVersion;
use crate::shard::{Address, ClusterView, Endpoint, SlotRange, Traffic};
use std::time::{Duration, Instant};

/// Every offset of replication. Lettuce reads from no replica that says 0.
pub(super) const OFFSET: i64 = 1;
/// How long a client waits for a bucket that is on its way from one group to another. That takes some
/// milliseconds, unless something is wrong.
const ON_ITS_WAY: Duration = Duration::from_millis(1_500);
/// Between two looks whether it has arrived.
const LOOK: Duration = Duration::from_millis(5);

/// How some commands that came together have waited for their buckets. Their waits must not add up: those before them
/// are not sent meanwhile, or not answered, and their client would repeat them.
#[derive(Default)]
pub(super) struct Waits {
    has_paused: bool,
    was_in_vain: bool,
}

impl Waits {
    /// Waits for as long as a bucket is on its way.
    async fn until_arrival(&mut self, is_on_its_way: impl Fn() -> bool) -> Result<(), ReplyError> {
        let begun = Instant::now();
        while is_on_its_way() {
            self.was_in_vain |= begun.elapsed() >= ON_ITS_WAY;
            if self.was_in_vain {
                return Err(ReplyError::not_done("the bucket is on its way to another group"));
            }
            tokio::time::sleep(LOOK).await;
        }
        Ok(())
    }
}

/// On the cluster port: where to ask for this bucket, if not here. While its group has no leader it is
/// asked for here, and waits.
async fn redirect(router: &Router, bucket: Bucket, waits: &mut Waits) -> Option<ReplyError> {
    if router.leads(bucket) {
        return None;
    }
    let arrived = waits.until_arrival(|| is_leaving(router, bucket)).await;
    arrived.err().or_else(|| led_elsewhere(router, bucket))
}

/// Where to ask for a bucket that is not on its way, if not here.
fn led_elsewhere(router: &Router, bucket: Bucket) -> Option<ReplyError> {
    if router.leads(bucket) {
        return None;
    }
    if router.routing().is_none() {
        return Some(down("the cluster has no table yet"));
    }
    match router.group_of(bucket) {
        Some(group) => {
            let leader = router.leader(group)?;
            Some(led_by(router, bucket, who_knows(router, group, leader)))
        }
        None => Some(down("Hash slot not served")),
    }
}

/// Where to ask for this bucket, if not at the port to which the caller has come.
pub(super) async fn elsewhere(
    caller: &Caller,
    bucket: Bucket,
    waits: &mut Waits,
) -> Option<ReplyError> {
    if caller.is_on_cluster_port() { redirect(&caller.router, bucket, waits).await } else { None }
}

/// Whether CLUSTER SLOTS may name this node as a replica of the bucket: it has one of any group of its leader.
pub(super) fn follows(router: &Router, bucket: Bucket) -> bool {
    let Some(group) = router.group_of(bucket).filter(|_| !router.leads(bucket)) else {
        return false;
    };
    router.shared().replica(group).is_some()
        || router.leader(group).is_some_and(|leader| router.follows(leader))
}

/// Until the new owner has told the old one that it serves the bucket, it would send the client back.
fn is_leaving(router: &Router, bucket: Bucket) -> bool {
    let Some(routing) = router.routing().filter(|_| !router.finds_here(bucket)) else {
        return false;
    };
    let owner = router.group_of(bucket);
    let before = routing.group_of(bucket).filter(|before| Some(*before) != owner);
    before
        .and_then(|before| router.shared().replica(before))
        .is_some_and(|replica| replica.board.holdings().moves.number_of(bucket).is_some())
}

/// It was handed to a group that is led here, and that does not serve it yet.
fn is_coming(router: &Router, bucket: Bucket) -> bool {
    let replica = router.group_of(bucket).and_then(|group| router.shared().replica(group));
    replica.is_some_and(|it| it.board.leads() && it.board.holdings().epoch_of(bucket).is_none())
}

/// Without a replica here the leader is a guess. A node that stops, or has, would be a bad one: its port is
/// closed, or soon will be. Any other replica knows better.
fn who_knows(router: &Router, group: GroupId, leader: NodeId) -> NodeId {
    let shared = router.shared();
    let health = shared.health();
    let is_there = |node: &NodeId| {
        shared.peers.is_connected(*node)
            && health.peers.get(node).is_none_or(|peer| !peer.disk_slow)
    };
    if shared.replica(group).is_some() || is_there(&leader) {
        return leader;
    }
    let routing = router.routing();
    let info = routing.as_ref().and_then(|routing| routing.table().groups.get(&group));
    let other = info.and_then(|info| info.replicas.iter().copied().find(is_there));
    other.unwrap_or(leader)
}

/// On the cluster port: this node leads the group of the bucket.
pub(super) fn led_by(router: &Router, bucket: Bucket, leader: NodeId) -> ReplyError {
    let routing = router.routing();
    match routing.as_ref().and_then(|routing| routing.table().nodes.get(&leader)) {
        Some(info) => {
            moved_to(bucket, router.addresses().get(&leader).unwrap_or(&info.cluster_port))
        }
        None => down("Hash slot not served"),
    }
}

fn moved_to(bucket: Bucket, cluster_port: &str) -> ReplyError {
    match Address::parse(cluster_port) {
        Ok(address) => ReplyError::new("MOVED", format!("{} {address}", bucket.0)),
        Err(error) => down(&format!("the address {cluster_port:?} of the slot's node is {error}")),
    }
}

/// On the cluster port: what a client is told whose command came when its bucket had just moved. If that
/// is here again, it asks here again, once it will be served: clients follow few redirections.
pub(super) async fn moved(router: &Router, moved: Redirect, waits: &mut Waits) -> ReplyError {
    if !matches!(moved, Redirect::Moved { .. }) && !std::mem::replace(&mut waits.has_paused, true) {
        tokio::time::sleep(LOOK).await;
    }
    let bucket = moved.bucket();
    let is_on_its_way = || is_leaving(router, bucket) || is_coming(router, bucket);
    let arrived = waits.until_arrival(is_on_its_way).await;
    let elsewhere = arrived.err().or_else(|| led_elsewhere(router, bucket));
    elsewhere.unwrap_or_else(|| led_by(router, bucket, router.shared().node))
}

fn down(text: &str) -> ReplyError {
    ReplyError::new("CLUSTERDOWN", text)
}

pub(super) fn uninitialised() -> ReplyError {
    down(
        "the cluster is not initialised, or this node is not yet part of it; see 'eraftctl status'",
    )
}

/// The view, or the error that there is none.
pub(super) fn view(router: &Router) -> Result<ClusterView, ReplyError> {
    Ok(router.shared().view().ok_or_else(uninitialised)?.published_at(router.addresses()))
}

/// A node that has just started would name others for leaders that it has not met yet. Clients that go through all
/// masters would miss keys then, and no redirection corrects that.
pub(super) async fn await_leaders(shared: &Shared) {
    let lacks = |view: ClusterView| {
        let is_here = |group| {
            view.table().groups.get(&group).is_some_and(|it| it.replicas.contains(&shared.node))
        };
        // Of other groups the view may have a guess.
        let is_told = |group| is_here(group) || shared.finding.guesses.claimant(group).is_some();
        let is_known = |group| view.leader(group).is_some() && is_told(group);
        !view.table().needed_groups().into_iter().all(is_known)
    };
    await_meeting(shared, || shared.view().is_some_and(lacks)).await;
}

/// CLUSTER SLOTS.
pub(super) fn slots(view: &ClusterView, version: RespVersion) -> Reply {
    let node = |endpoint: &Endpoint| {
        let metadata = match version {
            RespVersion::Resp2 => Reply::Array(Vec::new()),
            RespVersion::Resp3 => Reply::Map(Vec::new()),
        };
        Reply::Array(vec![
            Reply::text(endpoint.host.clone()),
            Reply::Integer(endpoint.port.into()),
            Reply::text(endpoint.id.clone()),
            metadata,
        ])
    };
    let range = |slot: &SlotRange| {
        let mut items = vec![
            Reply::Integer(slot.from.0.into()),
            Reply::Integer(slot.to.0.into()),
            node(&slot.master),
        ];
        items.extend(slot.replicas.iter().map(node));
        Reply::Array(items)
    };
    Reply::Array(view.slots().iter().map(range).collect())
}

/// CLUSTER SHARDS.
pub(super) fn shards(view: &ClusterView) -> Reply {
    let shards = view.shards().into_iter().map(|shard| {
        let slots = shard.ranges.iter().flat_map(|range| {
            [Reply::Integer(range.first.0.into()), Reply::Integer(range.last.0.into())]
        });
        let nodes = shard.nodes.iter().map(|node| {
            let text = |text: &str| Reply::text(text);
            Reply::Map(vec![
                (text("id"), text(&node.endpoint.id)),
                (text("port"), Reply::Integer(node.endpoint.port.into())),
                (text("ip"), text(&node.endpoint.host)),
                (text("endpoint"), text(&node.endpoint.host)),
                (text("role"), text(node.role)),
                (text("replication-offset"), Reply::Integer(OFFSET)),
                (text("health"), text(node.health)),
            ])
        });
        Reply::Map(vec![
            (Reply::text("slots"), Reply::Array(slots.collect())),
            (Reply::text("nodes"), Reply::Array(nodes.collect())),
        ])
    });
    Reply::Array(shards.collect())
}

/// CLUSTER INFO.
pub(super) fn info(shared: &Shared, view: &ClusterView) -> Reply {
    let (sent, received) = shared.traffic();
    Reply::Verbatim(view.info_text(Traffic { sent, received }))
}

/// CLUSTER REPLICAS.
pub(super) fn replicas(view: &ClusterView, id: &[u8]) -> Reply {
    let id = String::from_utf8_lossy(id);
    match view.node_of_id(&id) {
        None => ReplyError::err(format!("Unknown node {id}")).into(),
        Some(node) => {
            let lines = view.replica_lines(node).into_iter().map(Reply::text);
            Reply::Array(lines.collect())
        }
    }
}

/// CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT.
pub(super) async fn ask_about(caller: &Caller, bucket: Bucket, command: Command) -> Reply {
    if let Some(error) = elsewhere(caller, bucket, &mut Waits::default()).await {
        return error.into();
    }
    let work = Work::Keys(vec![Ask { command, session: None }]);
    let ticket = caller.router.submit([(Target::Bucket(bucket), work)], Mode::Anywhere);
    match ticket.await.pop() {
        Some(settled) => match settled.outcome {
            Outcome::Done(mut replies) => replies.pop().unwrap_or(Reply::Nil),
            trouble => trouble_reply(&trouble, settled.hint.as_deref()),
        },
        None => Reply::Nil,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::actors::apply::Holdings;
    use crate::actors::board::{Board, Replica};
    use crate::actors::group::event::Lead;
    use crate::actors::group::message::GroupMessage;
    use crate::ids::{Epoch, Term};
    use crate::raft::Role;
    use crate::shard::{Actual, BucketRange, Routing, Table, local_plan};
    use actix::{Actor, Context, Handler};
    use std::sync::Arc;

    struct Deaf;

    impl Actor for Deaf {
        type Context = Context<Self>;
    }

    impl Handler<GroupMessage> for Deaf {
        type Result = ();

        fn handle(&mut self, _: GroupMessage, _: &mut Context<Self>) {}
    }

    const BUCKET: Bucket = Bucket(7);

    /// A router whose table has the bucket at this group, and the board of group 2, which alone is led here.
    fn router(owner: GroupId) -> (Router, Arc<Board>) {
        let shared = Arc::new(Shared::new(NodeId(1)));
        let mut table = Table::found(&local_plan(3, 2)).unwrap();
        let actual = Some(Actual { group: owner, epoch: Epoch(1) });
        table.owners.change(|owners| owners[usize::from(BUCKET.0)].actual = actual);
        shared.set_routing(Arc::new(Routing::new(Arc::new(table))));
        let replicas = [(GroupId(1), 2, Role::Follower), (GroupId(2), 1, Role::Leader)];
        let [_, led] = replicas.map(|(group, leader, role)| {
            let board = Arc::new(Board::default());
            board.publish(Lead { group, role, leader: Some(NodeId(leader)), term: Term(1) });
            let replica = Replica { addr: Deaf.start().recipient(), board: board.clone() };
            shared.add_replica(group, || replica);
            board
        });
        (Router::new(shared, 0, 7), led)
    }

    fn serve(board: &Board) {
        let owned = vec![(BucketRange { first: BUCKET, last: BUCKET }, Epoch(2))];
        board.set_holdings(Holdings { owned, ..Holdings::default() });
    }

    #[test]
    fn a_leader_that_has_not_seen_a_bucket_come_does_not_send_its_clients_back() {
        actix_rt::System::new().block_on(async {
            let (router, led) = router(GroupId(1));
            let told = redirect(&router, BUCKET, &mut Waits::default()).await;
            assert!(told.is_some_and(|told| told.code == "MOVED"));
            serve(&led);
            assert_eq!(redirect(&router, BUCKET, &mut Waits::default()).await, None);
            assert_eq!(router.group_of(BUCKET), Some(GroupId(2)));
        });
    }

    #[test]
    fn a_client_is_not_told_to_ask_here_again_before_its_bucket_is_served() {
        actix_rt::System::new().block_on(async {
            let (router, led) = router(GroupId(2));
            let mut waits = Waits { has_paused: true, was_in_vain: true };
            let not_yet = Redirect::NotYet { bucket: BUCKET };
            assert_eq!(moved(&router, not_yet, &mut waits).await.code, "TRYAGAIN");
            serve(&led);
            assert_eq!(moved(&router, not_yet, &mut waits).await.code, "MOVED");
        });
    }

    #[test]
    fn commands_that_came_together_pause_once_for_a_bucket_that_is_not_there_yet() {
        actix_rt::System::new().block_on(async {
            let router = Router::new(Arc::new(Shared::new(NodeId(1))), 0, 7);
            let mut waits = Waits::default();
            let pauses = [(); 2].map(|()| {
                let told = moved(&router, Redirect::NotYet { bucket: Bucket(1) }, &mut waits);
                let context = &mut std::task::Context::from_waker(std::task::Waker::noop());
                std::pin::pin!(told).poll(context).is_pending()
            });
            assert_eq!(pauses, [true, false]);
        });
    }

    #[test]
    fn clients_are_sent_on_in_the_words_of_redis() {
        for (port, text) in [
            ("127.0.0.1:7000", "MOVED 15495 127.0.0.1:7000"),
            ("[::1]:7001", "MOVED 15495 ::1:7001"),
            ("node-2.example:7002", "MOVED 15495 node-2.example:7002"),
        ] {
            assert_eq!(moved_to(Bucket(15_495), port).to_string(), text);
        }
    }
}
