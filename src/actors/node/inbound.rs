//! What comes in over QUIC, brought to whom it concerns. Runs on the endpoint's thread and never blocks.

use super::admin::Admin;
use super::birth::Birthplace;
use crate::actors::accounting;
use crate::actors::bridging;
use crate::actors::detours;
use crate::actors::doubles::{Process, Refusals};
use crate::actors::group::event::{Event, ReplyTo};
use crate::actors::group::message::GroupMessage;
use crate::actors::identity::Kinship;
use crate::actors::mailbox::Undelivered;
use crate::actors::metrics;
use crate::actors::notices;
use crate::actors::old_disk;
use crate::actors::poller::{Poller, PollerMessage};
use crate::actors::porch::{Parcel, Tell};
use crate::actors::porter;
use crate::actors::redis::{Registry, clients};
use crate::actors::router::{Router, worker_of};
use crate::actors::shared::Shared;
use crate::actors::snapshots;
use crate::actors::tallies::Counter;
use crate::age::Memory;
use crate::codec;
use crate::ids::{Era, GroupId, Incarnation, NodeId};
use crate::lock::locked;
use crate::net::message::{
    Answer, DISMISSED, GroupMessages, OfClients, Outcome, PeerMessage, Pulse, RaftFrame, Refusal,
    SnapshotFrame, Unit, Witness,
};
use crate::net::quic::{Inbound, Requester, Responder};
use crate::net::tls::Role;
use crate::net::wire::{CloseCode, CloseReason, Hello, Lane};
use crate::raft::Message;
use crate::shard::{Table, TableStamp};
use actix::Addr;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

/// See the module's first lines.
pub(super) struct NodeInbound {
    pub(super) shared: Arc<Shared>,
    pub(super) birthplace: Arc<Birthplace>,
    pub(super) admin: Arc<Admin>,
    pub(super) registry: Arc<Registry>,
    pub(super) poller: OnceLock<Addr<Poller>>,
    /// The routers' threads, told when a peer is gone.
    pub(super) gone: tokio::sync::broadcast::Sender<NodeId>,
    pub(super) served: ::metrics::Counter,
}

impl NodeInbound {
    fn tell_poller(&self, message: PollerMessage) {
        if let Some(poller) = self.poller.get() {
            // Full: it is told again in a second.
            let _ = poller.try_send(message);
        }
    }

    fn of_clients(&self, question: OfClients, tell: Tell<Shared>) {
        let (shared, registry) = (self.shared.clone(), self.registry.clone());
        tokio::task::spawn_blocking(move || tell(&shared, clients::answer(&registry, question)));
    }

    fn raft(&self, from: NodeId, frames: &[Bytes]) {
        let Some(disk) = self.shared.peers.links.disk(from) else { return };
        let counts = self.shared.kinship(from, disk).counts();
        let mut by_group: BTreeMap<(GroupId, Era, Incarnation), Vec<Message>> = BTreeMap::new();
        for frame in frames {
            match codec::decode::<RaftFrame>(frame) {
                Ok(frame) => {
                    if let Some(pulse) = frame.pulse {
                        self.offered(from, &pulse);
                        if counts {
                            self.pulse(from, &pulse);
                        }
                    }
                    if !counts {
                        continue;
                    }
                    for GroupMessages { group, era, disk: own, mut messages } in frame.groups {
                        // Nobody speaks for another.
                        messages.retain(|message| message.from == from);
                        if messages.iter().any(Message::is_for_secretary) {
                            messages = self.relays(group, era, messages);
                        }
                        let disk = own.unwrap_or(disk);
                        by_group.entry((group, era, disk)).or_default().append(&mut messages);
                    }
                }
                Err(error) => tracing::warn!(%from, "a raft frame cannot be read: {error}"),
            }
        }
        for ((group, era, disk), messages) in by_group {
            if messages.is_empty() {
                continue;
            }
            let count = messages.len();
            let messages = GroupMessage::Peer { from, era, disk, messages };
            if self.shared.try_send(group, messages) == Err(Undelivered::Full) {
                metrics::messages_dropped(group, count);
            }
        }
    }

    /// Brings the secretary here its messages; answers those that are for the replica.
    fn relays(&self, group: GroupId, era: Era, messages: Vec<Message>) -> Vec<Message> {
        let (relays, others): (Vec<_>, Vec<_>) =
            messages.into_iter().partition(Message::is_for_secretary);
        let count = relays.len();
        if self.shared.secretaries.deliver(group, era, relays) == Err(Undelivered::Full) {
            metrics::messages_dropped(group, count);
        }
        others
    }

    fn pulse(&self, from: NodeId, pulse: &Pulse) {
        let now = self.shared.mono();
        self.shared.policies.offered(from, pulse.table, now);
        if self.shared.watch().heard(from, pulse, now) {
            self.shared.peers.clocks.heard(from, pulse.clock, now);
        }
    }

    /// Also from strangers: while this node was away, all others may have got new disks.
    fn offered(&self, from: NodeId, pulse: &Pulse) {
        let known = self.shared.routing().map_or(TableStamp::default(), |r| r.table().stamp());
        if pulse.table > known {
            self.tell_poller(PollerMessage::Offered(from, pulse.table));
        }
    }

    fn control(&self, from: NodeId, message: PeerMessage) {
        // A stranger may ask, and be told; of what it says only tables and leads count, which carry their
        // own age.
        let counts = self.shared.kinship_of(from).counts();
        if counts && message.has_news() {
            self.shared.hub.accounts().heard(from);
        }
        match message {
            PeerMessage::Found(_)
            | PeerMessage::Snapshot(_)
            | PeerMessage::Join { .. }
            | PeerMessage::Leave { .. }
            | PeerMessage::Farewell { .. }
            | PeerMessage::Detour(_)
            | PeerMessage::Ask(..)
            | PeerMessage::Tell(..)
            | PeerMessage::Ports(..)
            | PeerMessage::Burdened(_)
            | PeerMessage::Scant(_)
            | PeerMessage::Bridged(_)
            | PeerMessage::Account(_)
                if !counts => {}
            PeerMessage::Account(account) => {
                self.shared.hub.settle(from, &account, self.shared.mono())
            }
            PeerMessage::Bridged(bridged) => {
                bridging::hear(&self.shared, from, bridged, |it, tell| self.of_clients(it, tell));
            }
            PeerMessage::Scant(is_scant) => self.shared.watch().heard_scant(from, is_scant),
            PeerMessage::Enlist(info) => {
                if self.shared.peers.links.disk(from) == Some(info.incarnation) {
                    self.tell_poller(PollerMessage::Enlisted(from, info));
                }
            }
            PeerMessage::Join { group, disk } => {
                // Full, or nobody here leads the group: it is said again, and to others.
                let _ = self.shared.try_send(group, Event::Arrived { node: from, disk });
            }
            PeerMessage::Leave { group, disk, forgotten, request } => {
                let event = Event::Leaving { node: from, disk, forgotten, request };
                let _ = self.shared.try_send(group, event);
            }
            PeerMessage::Farewell { group, disk, request } => {
                let _ = self.shared.try_send(group, GroupMessage::Farewell(disk, request));
            }
            PeerMessage::Witnessed(units, witnesses) if counts => {
                self.witnessed(from, units, &witnesses);
            }
            PeerMessage::Forward(units) | PeerMessage::Witnessed(units, _) => {
                self.forwarded(from, units);
            }
            PeerMessage::Detour(units) => self.pass_on(from, units),
            PeerMessage::Answers(answers) => {
                let mut by_worker: BTreeMap<u16, Vec<Answer>> = BTreeMap::new();
                for answer in answers {
                    by_worker.entry(worker_of(answer.unit)).or_default().push(answer);
                }
                if let Some(answers) = by_worker.remove(&detours::WORKER) {
                    self.bring_back(answers);
                }
                for (worker, answers) in by_worker {
                    self.shared.deliver(ReplyTo::Worker(worker), answers);
                }
            }
            PeerMessage::TableRequest { known } => {
                self.tell_poller(PollerMessage::Asked(from, known));
            }
            PeerMessage::Table(bytes) => match Table::decode(&bytes) {
                Ok(table) => self.tell_poller(PollerMessage::Learned(Arc::new(table))),
                Err(error) => tracing::warn!(%from, "a config table cannot be read: {error}"),
            },
            PeerMessage::Identify => {
                let identity = self.birthplace.identity();
                let _ = self.shared.peers.control(from, &PeerMessage::Identity(identity));
            }
            PeerMessage::Identity(identity) => self.birthplace.told(from, identity),
            PeerMessage::Found(plan) => {
                let (birthplace, shared) = (self.birthplace.clone(), self.shared.clone());
                tokio::spawn(async move {
                    if let Err(trouble) = birthplace.found(plan).await {
                        tracing::error!(%from, "refused to be founded: {trouble}");
                    }
                    let identity = PeerMessage::Identity(birthplace.identity());
                    let _ = shared.peers.control(from, &identity);
                });
            }
            PeerMessage::Snapshot(frame) => self.shared.transfers.answered(from, frame),
            PeerMessage::Ages(ages) => self.hear_of_disks(&ages),
            PeerMessage::Ask(number, question) => {
                porter::bring(
                    &self.shared,
                    Parcel::Question(question),
                    notices::tell(from, number),
                );
            }
            PeerMessage::Ports(number, message) => {
                notices::hear(&self.shared, from, number, message, |it, tell| {
                    self.of_clients(it, tell)
                })
            }
            PeerMessage::Burdened(group) => {
                // Full: a lead that it gives stays here.
                let _ = self.shared.try_send(group, Event::Burdened(from));
            }
            PeerMessage::Leads(claims) => self.shared.finding.guesses.hear(from, &claims),
            PeerMessage::Tell(number, tally) => {
                self.shared.hub.heard(from, number, tally, self.shared.mono())
            }
            PeerMessage::LeftBehind { group, era, leader } => {
                // Full: it is told again when it next speaks.
                let _ = self.shared.try_send(group, GroupMessage::LeftBehind(era, leader));
            }
        }
    }

    /// Also from strangers: it is about disks, and this node's own may be the one that is none of
    /// the cluster's.
    fn hear_of_disks(&self, ages: &Memory) {
        let past = {
            let mut known = self.shared.ages();
            let boots = known.boots();
            let past = known.hear(ages);
            if known.boots() != boots {
                self.shared.disk.boots.notify_one();
            }
            past
        };
        if let Some(past) = past {
            old_disk::begin_anew(&self.shared, &self.birthplace.log, past);
        }
    }

    pub(super) fn forwarded(&self, from: NodeId, units: Vec<Unit>) {
        self.witnessed(from, units, &BTreeMap::new());
    }

    fn witnessed(&self, from: NodeId, units: Vec<Unit>, witnesses: &BTreeMap<GroupId, Witness>) {
        self.served.increment(units.len() as u64);
        let mut by_group: BTreeMap<GroupId, Vec<Unit>> = BTreeMap::new();
        for unit in units {
            by_group.entry(unit.group).or_default().push(unit);
        }
        for (group, units) in by_group {
            let ids: Vec<_> = units.iter().map(|unit| unit.id).collect();
            let event = match witnesses.get(&group) {
                Some(witness) => Event::Witnessed(from, *witness, units),
                None => Event::Units(ReplyTo::Node(from), units),
            };
            let refusal = match self.shared.try_send(group, event) {
                Ok(()) => continue,
                Err(Undelivered::NoReplica) => Refusal::NoReplica,
                Err(Undelivered::Full) => Refusal::Busy,
            };
            let outcome = Outcome::NotDone(refusal);
            let answers =
                ids.into_iter().map(|unit| Answer { unit, outcome: outcome.clone() }).collect();
            self.shared.deliver(ReplyTo::Node(from), answers);
        }
    }

    fn bulk(&self, from: NodeId, frame: SnapshotFrame) {
        if frame.is_for_receiver() && self.shared.kinship_of(from).counts() {
            let refusal = match frame {
                SnapshotFrame::Offer { group, view, .. } => {
                    Some(SnapshotFrame::Refused { group, view })
                }
                _ => None,
            };
            // Full: the chunk is missed when the next one comes, or the sender asks.
            let sent = self.shared.try_send(frame.group(), GroupMessage::Snapshot(from, frame));
            // It was removed meanwhile. The snapshots of other groups wait for the end of this one.
            if let (Err(Undelivered::NoReplica), Some(refusal)) = (sent, refusal) {
                snapshots::answer(&self.shared, from, refusal);
            }
        }
    }
}

impl NodeInbound {
    /// Refuses a second process of a node that runs with its own disk. An empty one would have that disk barred; one
    /// on a copy would take the node's address, and tell the others that their disks are old.
    fn refuse_double(&self, node: NodeId, other: Process) -> Result<(), CloseReason> {
        let (disk, boot) = (self.birthplace.info.incarnation, self.birthplace.boot);
        let own = (node == self.shared.node).then_some(Process { disk, boot, address: None });
        let first = own.or_else(|| self.shared.peers.links.process(node));
        let first = first.filter(|first| self.shared.kinship(node, first.disk).counts());
        let Some(first) = first.filter(|first| first.is_doubled_by(other)) else { return Ok(()) };
        let place = first.address.map_or_else(|| "here".into(), |address| format!("at {address}"));
        let text = format!(
            "{node} runs already, {place}, unless it has just ended. Give a further node an id of its own, and keep \
             copies of data directories away from this cluster"
        );
        Err(CloseReason::new(CloseCode::Doubled, text))
    }

    /// Tells a peer of the groups that were recovered without it, before it can do anything there.
    fn tell_left_behind(&self, peer: NodeId, hello: &Hello) {
        let Some(routing) = self.shared.routing() else { return };
        let disk = (peer, hello.incarnation);
        // A replica that was born again goes on under another name than that of its node's disk, which is listed.
        let is_current = Kinship::of(routing.table(), peer, disk.1) == Kinship::Peer;
        let behind = routing.table().groups.iter().filter(|(_, info)| {
            info.left_behind.contains(&disk) && !(is_current && info.was_recovered_on(peer))
        });
        for (&group, info) in behind {
            let leader = self.shared.replica(group).and_then(|replica| replica.board.leader());
            let told = PeerMessage::LeftBehind { group, era: info.era(), leader };
            // Lost: it is told again when it speaks.
            let _ = self.shared.peers.control(peer, &told);
        }
    }
}

fn process(hello: &Hello, from: SocketAddr) -> Process {
    Process { disk: hello.incarnation, boot: hello.boot, address: Some(from) }
}

impl Inbound for NodeInbound {
    fn admit(&self, hello: &Hello, from: SocketAddr) -> Result<(), CloseReason> {
        let Role::Node(node) = hello.from else { return Ok(()) };
        if self.shared.kinship(node, hello.incarnation) != Kinship::Barred {
            self.refuse_double(node, process(hello, from))?;
        }
        self.hear_of_disks(&hello.ages);
        if self.shared.ages().is_doubted() {
            let text = "this node's disk was put back from an old copy, and it begins anew";
            return Err(CloseReason::new(CloseCode::Incarnation, text));
        }
        match self.shared.kinship(node, hello.incarnation) {
            Kinship::Barred => Err(CloseReason::new(
                CloseCode::Barred,
                format!(
                    "{node} was removed from the cluster, or this disk of it was replaced by another one, and \
                     is barred for ever; start it with an empty data directory, a removed node under a new id"
                ),
            )),
            Kinship::Unknown | Kinship::Peer | Kinship::Stranger => Ok(()),
        }
    }

    fn ages(&self, peer: NodeId) -> Memory {
        let routing = self.shared.routing();
        let counts = routing.and_then(|it| Some(it.table().nodes.get(&peer)?.incarnation));
        self.shared.ages().told_in_hello(peer, counts)
    }

    fn connected(&self, peer: NodeId, hello: &Hello, from: SocketAddr) {
        self.shared.peers.links.opened(peer, process(hello, from), self.shared.mono());
        *locked(&self.shared.life.doubled) = Refusals::default();
        self.shared.hub.tardy().connected(peer, self.shared.mono());
        self.shared.peers.clocks.connected(peer);
        self.shared.life.dismissed.store(false, Relaxed);
        let _ = self.shared.life.barred_by.compare_exchange(peer.0, 0, Relaxed, Relaxed);
        let is_stranger = !self.shared.kinship(peer, hello.incarnation).counts();
        metrics::peer_stranger(peer, is_stranger);
        if is_stranger {
            tracing::warn!(
                %peer, disk = %hello.incarnation,
                "connected, with another disk than the one that belongs to the cluster: it counts for nothing"
            );
        } else {
            tracing::info!(%peer, "connected");
        }
        metrics::peer_connected(peer, true);
        self.shared.transfers.link(peer, true);
        // Before clients subscribe there who have missed nothing.
        accounting::look(&self.shared);
        self.tell_left_behind(peer, hello);
        old_disk::tell(&self.shared, peer, self.shared.ages().told());
    }

    fn frames(&self, from: NodeId, lane: Lane, frames: Vec<Bytes>) {
        self.shared.peers.received.fetch_add(frames.len() as u64, Relaxed);
        if lane != Lane::Control {
            Counter::ReplicatedIn.add(frames.iter().map(Bytes::len).sum());
        }
        match lane {
            Lane::Raft => self.raft(from, &frames),
            Lane::Control => {
                for frame in &frames {
                    match codec::decode(frame) {
                        Ok(message) => self.control(from, message),
                        Err(error) => {
                            tracing::warn!(%from, "a control frame cannot be read: {error}")
                        }
                    }
                }
            }
            Lane::Bulk => {
                for frame in &frames {
                    match codec::decode(frame) {
                        Ok(frame) => self.bulk(from, frame),
                        Err(error) => tracing::warn!(%from, "a bulk frame cannot be read: {error}"),
                    }
                }
            }
        }
    }

    fn excess(&self) -> std::ops::Range<u64> {
        self.shared.porch.excess()
    }

    fn dismissed(&self, peer: NodeId, is_barred: bool) {
        if is_barred {
            self.shared.life.barred_by.store(peer.0, Relaxed);
        }
        if !self.shared.life.dismissed.swap(true, Relaxed) {
            tracing::error!(%peer, "a peer says that {DISMISSED}");
        }
    }

    fn doubled(&self, why: &str) {
        self.birthplace.refused_as_double(why);
    }

    fn dialled(&self, hello: &Hello, mut address: SocketAddr) {
        if hello.cluster.is_some() && hello.to == Some(self.shared.node) {
            address.set_ip(address.ip().to_canonical());
            self.shared.life.set_dialler(address);
        }
    }

    fn disconnected(&self, peer: NodeId, reason: &str) {
        tracing::warn!(%peer, reason, "disconnected");
        metrics::peer_connected(peer, false);
        metrics::peer_stranger(peer, false);
        self.shared.peers.links.closed(peer);
        self.shared.transfers.link(peer, false);
        self.shared.feeds.end(peer);
        self.shared.hub.accounts().broken(peer);
        self.shared.finding.guesses.hear(peer, &[]);
        self.give_up_detours(peer);
        // Nobody listening is fine.
        let _ = self.gone.send(peer);
        for group in self.shared.boards().into_keys() {
            // Full: Raft finds out by itself, a little later.
            let _ = self.shared.try_send(group, Event::Unreachable(peer));
        }
    }

    fn request(&self, from: Requester, frame: Bytes, respond: Responder) {
        let admin = self.admin.clone();
        tokio::spawn(async move { admin.answer(from, &frame, respond).await });
    }
}

/// What the routers of a thread do when a peer is gone.
pub(super) async fn watch_gone(mut gone: tokio::sync::broadcast::Receiver<NodeId>, router: Router) {
    use tokio::sync::broadcast::error::RecvError;
    loop {
        match gone.recv().await {
            Ok(peer) => router.disconnected(peer),
            // Missed some: what was lost with them is sent again when its answer is overdue.
            Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => return,
        }
    }
}
