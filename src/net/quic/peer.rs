//! One other node: the connection to it, made and made again, and the queues of its lanes.
//!
//! ```text
//! lower id:   dialing ──greeted──► connected ──lost──► pause (50 ms .. 0.5 s, jittered) ──► dialing
//! higher id:  waiting ──accepted─► connected ──lost──► waiting;  accepted while connected: the newer wins
//! ```
//!
//! Only dials of the lower id are kept: one connection per pair. Two can meet only when the dialer has
//! lost one that the other side still believes in; then the dial with the higher number of the newer
//! process wins.
//!
//! Names may lag behind addresses, or not be resolved at all. So the lower id also dials where it last saw
//! the other, and the higher one, when it has waited for a while, *knocks*: it dials only to be seen, and
//! to hear if it was removed. The addresses are in `whereabouts`. A knock of another process than the one that is
//! connected ends that connection. Neither a knock nor a dial gets so far if the node does not admit it.

use super::bypass::{Bypass, Wait};
use super::common::Common;
use super::handshake::{GreetError, Greeted, close, closed_by_peer, describe, same_cluster};
use super::lane::{LaneEnd, LanesOpen, receive_lane, send_cluster, send_lane};
use super::options::{KNOCK, REDIAL_MAX, REDIAL_MIN};
use super::outbox::{Outbox, OutboxLimits, SendError};
use super::stats::{Counter, Stats};
use super::whereabouts::Whereabouts;
use crate::ids::NodeId;
use crate::limits::{FRAME_BYTES_MAX, LANE_BYTES_MAX, RAFT_LANE_FRAMES_MAX};
use crate::net::tls::Role;
use crate::net::wire::{CloseCode, CloseReason, Lane};
use bytes::Bytes;
use quinn::Connection;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Frames waiting to be sent to one peer on the control or bulk lane.
pub const LANE_FRAMES_MAX: usize = 16 * 1024;
/// Accepted connections of one peer that wait to be taken up.
pub(super) const ACCEPTED_MAX: usize = 4;
/// A connection that stood this long was a good one: the next dial does not have to wait.
const STOOD_WELL: Duration = Duration::from_secs(2);

/// The part of a peer that senders see.
#[derive(Debug)]
struct Queues {
    id: NodeId,
    lanes: [Arc<Outbox>; Lane::ALL.len()],
    bypass: Arc<Bypass>,
    connected: AtomicBool,
    /// The protocol of the connection; 0 while there is none.
    protocol: AtomicU16,
    whereabouts: Whereabouts,
    /// Microseconds; see [`PeerHandle::held_up_millis`].
    held_up: Arc<Counter>,
}

/// Sends frames to one other node. Cheap to clone, usable from any thread.
#[derive(Clone, Debug)]
pub struct PeerHandle {
    queues: Arc<Queues>,
    stats: Arc<Stats>,
}

impl PeerHandle {
    pub(super) fn new(id: NodeId, address: String, stats: Arc<Stats>) -> Self {
        let lanes = Lane::ALL.map(|lane| {
            Arc::new(Outbox::new(OutboxLimits {
                frames: match lane {
                    Lane::Raft => RAFT_LANE_FRAMES_MAX,
                    Lane::Control | Lane::Bulk => LANE_FRAMES_MAX,
                },
                bytes: LANE_BYTES_MAX,
                frame_bytes: FRAME_BYTES_MAX,
            }))
        });
        let whereabouts = Whereabouts::new(address);
        let (connected, protocol) = (AtomicBool::new(false), AtomicU16::new(0));
        let (bypass, held_up) = Default::default();
        let queues = Queues { id, lanes, bypass, connected, protocol, whereabouts, held_up };
        Self { queues: Arc::new(queues), stats }
    }

    /// The node.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.queues.id
    }

    /// Whether a connection stands at the moment.
    #[must_use]
    pub fn is_connected(&self) -> bool {
        self.queues.connected.load(Ordering::Relaxed)
    }

    /// The protocol that both sides of the connection speak, while one stands.
    #[must_use]
    pub fn protocol(&self) -> Option<u16> {
        Some(self.queues.protocol.load(Ordering::Relaxed)).filter(|protocol| *protocol != 0)
    }

    /// Bytes that wait on a lane, or are being written.
    #[must_use]
    pub fn queued_bytes(&self, lane: Lane) -> usize {
        self.queues.lanes[lane.index()].bytes()
    }

    /// For how long, in all, what it sends on the control lane has waited behind frames that took long to come.
    #[must_use]
    pub fn held_up_millis(&self) -> u64 {
        self.queues.held_up.get() / 1_000
    }

    /// Whether more than half of a lane's room is taken.
    #[must_use]
    pub fn is_crowded(&self, lane: Lane) -> bool {
        self.queues.lanes[lane.index()].is_crowded()
    }

    /// Queues a frame and returns at once. A frame that was queued may still be lost with the
    /// connection; frames that arrive on one lane arrive in order.
    ///
    /// # Errors
    /// When the frame will certainly not be sent: the lane is full, there is no connection, or the
    /// frame is too large. Counted, so that the raft lane's callers may ignore it.
    pub fn send(&self, lane: Lane, frame: impl Into<Bytes>) -> Result<(), SendError> {
        let outcome = self.queues.lanes[lane.index()].push(frame.into());
        self.count(lane, outcome);
        outcome
    }

    /// The same for a small frame that must not be lost at a full lane: there is some room to spare for those.
    ///
    /// # Errors
    /// See [`PeerHandle::send`].
    pub fn send_spare(&self, lane: Lane, frame: impl Into<Bytes>) -> Result<(), SendError> {
        let outcome = self.queues.lanes[lane.index()].push_spare(frame.into());
        self.count(lane, outcome);
        outcome
    }

    /// Queues a frame as soon as the lane has room for it: for the bulk lane.
    ///
    /// # Errors
    /// When there is no connection (any more), or the frame is too large.
    pub async fn send_wait(&self, lane: Lane, frame: impl Into<Bytes>) -> Result<(), SendError> {
        let outcome = self.queues.lanes[lane.index()].push_wait(frame.into()).await;
        self.count(lane, outcome);
        outcome
    }

    /// Whether a frame from the peer has been coming for so long that nothing else is to be expected of it.
    #[must_use]
    pub fn is_late(&self) -> bool {
        self.queues.bypass.is_late()
    }

    /// Whether the peer waits for the end of a long frame on the Raft lane.
    #[must_use]
    pub fn is_held_up(&self) -> bool {
        self.queues.bypass.is_open()
    }

    /// Then sends a frame of up to a kilobyte past it, which is delivered as one of that lane, or lost.
    pub fn send_past(&self, frame: impl Into<Bytes>) {
        self.queues.bypass.send(frame.into());
    }

    fn count(&self, lane: Lane, outcome: Result<(), SendError>) {
        let stats = self.stats.lane(lane);
        match outcome {
            Ok(()) => {}
            Err(SendError::NotConnected) => stats.dropped_disconnected.one(),
            Err(SendError::Full | SendError::TooLong) => stats.dropped_full.one(),
        }
    }

    pub(super) fn whereabouts(&self) -> &Whereabouts {
        &self.queues.whereabouts
    }
}

/// The task of one peer.
pub(super) struct PeerTask {
    pub(super) common: Arc<Common>,
    pub(super) handle: PeerHandle,
    /// Connections that the peer has opened, and its knocks.
    pub(super) accepted: mpsc::Receiver<Greeted>,
    /// Becomes `Some` when the peer is removed or the endpoint stops.
    pub(super) stop: watch::Receiver<Option<CloseReason>>,
}

/// How a connection ended.
enum End {
    /// By itself.
    Lost(String),
    /// A newer one took over.
    Replaced(Box<Greeted>),
    /// The peer is no longer wanted.
    Stopped,
}

impl PeerTask {
    pub(super) async fn run(mut self) {
        let mut redial = Redial::new(self.handle.id());
        let mut next = None;
        loop {
            let greeted = match next.take() {
                Some(greeted) => greeted,
                None => match self.obtain(&mut redial).await {
                    Some(greeted) => greeted,
                    None => return,
                },
            };
            let since = Instant::now();
            match self.serve(greeted).await {
                End::Lost(reason) => {
                    tracing::info!(peer = %self.handle.id(), reason, "connection to peer ended");
                    redial.connection_ended(since.elapsed());
                }
                End::Replaced(greeted) => next = Some(*greeted),
                End::Stopped => return,
            }
        }
    }

    fn dials(&self) -> bool {
        match self.common.me.role {
            Role::Node(me) => me < self.handle.id(),
            Role::Admin | Role::Client => true,
        }
    }

    /// Dials until there is a connection, or knocks while it waits for one; `None`: stop.
    async fn obtain(&mut self, redial: &mut Redial) -> Option<Greeted> {
        let (mut stop, dials) = (self.stop.clone(), self.dials());
        let dialed = async {
            loop {
                match dials {
                    true => redial.pause().await,
                    false => tokio::time::sleep(KNOCK).await,
                }
                let outcome = self.handle.whereabouts().reach(&self.common, self.handle.id()).await;
                let mut is_doubled = false;
                if let Err(GreetError::RefusedByPeer(refusal)) = &outcome {
                    is_doubled = refusal.code == CloseCode::Doubled;
                    if dials || is_doubled || is_dismissal(refusal) {
                        refused_by_peer(&self.common, self.handle.id(), refusal);
                    }
                }
                match outcome {
                    _ if !dials && !is_doubled => {}
                    Ok(greeted) => return greeted,
                    Err(error) => {
                        self.common.stats.dials_failed.one();
                        redial.failed(&error.to_string());
                    }
                }
            }
        };
        tokio::select! {
            greeted = dialed => Some(greeted),
            greeted = self.accepted.recv(), if !dials => greeted,
            _ = stopped(&mut stop) => None,
        }
    }

    /// Runs one connection to its end.
    async fn serve(&mut self, greeted: Greeted) -> End {
        // Knocks from before say nothing of this connection.
        while self.dials() && self.accepted.try_recv().is_ok() {}
        let id = self.handle.id();
        let (common, queues) = (self.common.clone(), self.handle.queues.clone());
        let connection = greeted.connection.clone();
        queues.whereabouts.see(&greeted);
        for outbox in &queues.lanes {
            outbox.open();
        }
        queues.protocol.store(greeted.version, Ordering::Relaxed);
        queues.connected.store(true, Ordering::Relaxed);
        common.stats.connected.one();
        tracing::info!(peer = %id, address = %connection.remote_address(), "connected to peer");
        common.inbound.connected(id, &greeted.hello, connection.remote_address());

        let mut lanes = JoinSet::new();
        for lane in Lane::ALL {
            let outbox = queues.lanes[lane.index()].clone();
            lanes.spawn(send_lane(connection.clone(), lane, outbox, common.stats.clone()));
        }
        let datagrams = queues.bypass.clone().serve(connection, id, common.inbound.clone());
        lanes.spawn(async move {
            datagrams.await;
            LaneEnd::Gone
        });
        let end = self.watch(&greeted, &mut lanes).await;

        queues.connected.store(false, Ordering::Relaxed);
        queues.protocol.store(0, Ordering::Relaxed);
        for lane in Lane::ALL {
            let forgotten = queues.lanes[lane.index()].close();
            common.stats.lane(lane).dropped_disconnected.add(forgotten as u64);
        }
        // Every task is gone before the sink hears of the end: no frame comes after it.
        lanes.shutdown().await;
        queues.bypass.end();
        common.stats.disconnected.one();
        let reason = match &end {
            End::Lost(reason) => reason,
            End::Replaced(_) => "a newer connection took over",
            End::Stopped => "closed by this side",
        };
        common.inbound.disconnected(id, reason);
        end
    }

    /// Waits for the first thing that ends the connection, and closes it with the reason.
    async fn watch(&mut self, greeted: &Greeted, lanes: &mut JoinSet<LaneEnd>) -> End {
        let id = self.handle.id();
        let connection = &greeted.connection;
        let open = LanesOpen::default();
        // Both may be born while they are connected: then each tells the other, and compares.
        let mut born = self.common.me.watch_cluster();
        let mut oldest = self.common.me.watch_oldest();
        let (mut told, mut theirs) = (greeted.told, greeted.hello.cluster);
        loop {
            let ours = *born.borrow_and_update();
            if let Some(cluster) = ours.filter(|_| ours != told) {
                told = ours;
                lanes.spawn(send_cluster(connection.clone(), cluster));
            }
            if let Err(refusal) = same_cluster(theirs, ours) {
                return self.refuse(connection, refusal);
            }
            let required = *oldest.borrow_and_update();
            if greeted.version < required {
                let text = format!(
                    "the cluster now needs protocol {required}, and this connection speaks {}: start the node with \
                     the newer program",
                    greeted.version
                );
                return self.refuse(connection, CloseReason::new(CloseCode::Version, text));
            }
            let refusal = tokio::select! {
                error = connection.closed() => {
                    if let Some(refusal) = closed_by_peer(&error).filter(|it| it.code != CloseCode::Closing) {
                        refused_by_peer(&self.common, id, &refusal);
                    }
                    return End::Lost(describe(&error));
                }
                refusal = stopped(&mut self.stop) => {
                    close(connection, &refusal);
                    return End::Stopped;
                }
                Some(other) = self.accepted.recv() => {
                    let same_process = other.hello.boot == greeted.hello.boot;
                    let refusal = CloseReason::new(CloseCode::Replaced, "a newer connection took over");
                    if self.dials() {
                        if same_process {
                            continue;
                        }
                        close(connection, &refusal);
                        return End::Lost("another process of the peer has knocked".into());
                    }
                    if same_process && other.dial < greeted.dial {
                        close(&other.connection, &refusal);
                        continue;
                    }
                    close(connection, &refusal);
                    return End::Replaced(Box::new(other));
                }
                Ok(()) = born.changed() => continue,
                Ok(()) = oldest.changed() => continue,
                Ok(stream) = connection.accept_uni() => {
                    let (inbound, stats) = (self.common.inbound.clone(), self.common.stats.clone());
                    let wait = Wait::new(self.handle.queues.bypass.clone(), connection.clone());
                    let held_up = self.handle.queues.held_up.clone();
                    lanes.spawn(receive_lane(stream, wait, id, open.clone(), inbound, stats, held_up));
                    continue;
                }
                Some(ended) = lanes.join_next() => match ended {
                    Ok(LaneEnd::Fault(refusal)) => refusal,
                    // If the connection is gone, its own branch says why.
                    Ok(LaneEnd::Gone) => continue,
                    Ok(LaneEnd::Cluster(cluster)) => {
                        theirs = Some(cluster);
                        continue;
                    }
                    Err(_) => CloseReason::new(CloseCode::Internal, "a lane's task failed"),
                },
            };
            return self.refuse(connection, refusal);
        }
    }

    fn refuse(&self, connection: &Connection, refusal: CloseReason) -> End {
        tracing::warn!(peer = %self.handle.id(), %refusal, "closing the connection to a peer");
        self.common.stats.refused(refusal.code).one();
        close(connection, &refusal);
        End::Lost(refusal.to_string())
    }
}

fn is_dismissal(refusal: &CloseReason) -> bool {
    matches!(refusal.code, CloseCode::Removed | CloseCode::Barred)
}

fn refused_by_peer(common: &Common, peer: NodeId, refusal: &CloseReason) {
    common.stats.refused_by_peer.one();
    if is_dismissal(refusal) {
        common.inbound.dismissed(peer, refusal.code == CloseCode::Barred);
    } else if refusal.code == CloseCode::Doubled {
        common.inbound.doubled(&refusal.text);
    }
}

/// Waits until the peer is no longer wanted, and says why.
async fn stopped(stop: &mut watch::Receiver<Option<CloseReason>>) -> CloseReason {
    let reason = stop.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone());
    reason.unwrap_or_else(|| CloseReason::new(CloseCode::Closing, "the node stops"))
}

/// When to dial again, and what to say about failures: once per reason, not once per dial.
struct Redial {
    peer: NodeId,
    pause: Duration,
    said: String,
}

impl Redial {
    fn new(peer: NodeId) -> Self {
        Self { peer, pause: Duration::ZERO, said: String::new() }
    }

    async fn pause(&self) {
        if !self.pause.is_zero() {
            tokio::time::sleep(jittered(self.pause)).await;
        }
    }

    fn failed(&mut self, reason: &str) {
        self.lengthen();
        if self.said == reason {
            tracing::debug!(peer = %self.peer, reason, "dialing the peer failed again");
        } else {
            tracing::warn!(peer = %self.peer, reason, "cannot reach the peer; dialing goes on");
            reason.clone_into(&mut self.said);
        }
    }

    /// One that broke at once may do so again: the pauses go on growing.
    fn connection_ended(&mut self, stood: Duration) {
        self.said.clear();
        if stood >= STOOD_WELL {
            self.pause = Duration::ZERO;
        }
        self.lengthen();
    }

    fn lengthen(&mut self) {
        self.pause = (self.pause * 2).clamp(REDIAL_MIN, REDIAL_MAX);
    }
}

/// Between a half and all of `pause`, so that many nodes do not dial in step.
fn jittered(pause: Duration) -> Duration {
    let mut random = [0; 2];
    // Without randomness there is no jitter, which is no reason to fail.
    let _ = getrandom::fill(&mut random);
    pause / 2 + pause / 2 * u32::from(u16::from_le_bytes(random)) / u32::from(u16::MAX)
}
