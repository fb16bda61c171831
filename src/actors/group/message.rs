//! What a group's actor is sent, by whoever has something for its replica.

use super::event::{Applied, Event};
use crate::actors::apply::{Failure, Stats};
use crate::actors::snapshots::View;
use crate::codec;
use crate::ids::{Era, Generation, GroupId, Incarnation, NodeId};
use crate::net::message::{GroupStatus, SnapshotFrame};
use crate::raft::{self, SnapshotMeta, SnapshotNeeded, Status};
use crate::rows::RowGeneration;
use crate::store::wal::ReadError;
use actix::Message;
use siphasher::sip::SipHasher13;
use std::hash::Hasher;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

/// What a group actor is sent.
#[derive(Debug)]
pub enum GroupMessage {
    /// For the driver.
    Event(Event),
    /// Messages of a peer.
    Peer {
        /// Its node.
        from: NodeId,
        /// The era of the group that it speaks from.
        era: Era,
        /// The disk by which its replica is known.
        disk: Incarnation,
        /// What it says.
        messages: Vec<raft::Message>,
    },
    /// A peer or the table says that the group was recovered without this replica, and who leads it.
    LeftBehind(Era, Option<NodeId>),
    /// How does it stand, should it have to go on alone?
    Stand(oneshot::Sender<Option<Survivor>>),
    /// Go on alone, standing as this token says, in this era.
    Recover(String, Era, oneshot::Sender<Result<(), String>>),
    /// A frame of a snapshot transfer, from a peer.
    Snapshot(NodeId, SnapshotFrame),
    /// A snapshot received here is installed in the state store; now the log must say so.
    Installed(Generation, Arrival, Result<(SnapshotMeta, Applied), String>),
    /// A view of the state is ready to be sent to a peer, whose turn it is.
    View(SnapshotNeeded, Generation, Result<View, String>, OwnedSemaphorePermit),
    /// The state machine failed; it is opened again with the replica.
    StateFailed(Generation, Failure),
    /// The log cannot give back the entries that the replica on this node needs: ours, or a peer's.
    Unreadable(Generation, NodeId, ReadError),
    /// How is it going?
    Status(oneshot::Sender<Option<GroupStatus>>),
    /// The replica with this disk does not belong to its group any more: a majority has said so, after this
    /// request.
    Farewell(Incarnation, u64),
    /// The disk is older than it once was: the log says so by now.
    OldDisk,
    /// Panic, so that the restart can be seen to work; only with debug commands on.
    Panic,
    /// A chunk of a snapshot, written to this life of the rows, is in the store.
    Stored(Generation, RowGeneration, u64),
}

/// Which snapshot has come in.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    pub(super) from: NodeId,
    pub(super) view: u64,
    pub(super) taken: u64,
    pub(super) rows: RowGeneration,
}

impl Message for GroupMessage {
    type Result = ();
}

impl From<Event> for GroupMessage {
    fn from(event: Event) -> Self {
        Self::Event(event)
    }
}

/// A replica that may have to go on alone, as it stands.
#[derive(Clone, Debug)]
pub struct Survivor {
    /// The core.
    pub status: Status,
    /// Its state.
    pub stats: Stats,
    /// The disk by which it is known, or would be.
    pub disk: Incarnation,
    /// It has nothing of its data group, and would begin that anew.
    pub is_empty: bool,
    /// The members that run, and never vote again: their logs are damaged or old.
    pub forgetful: Vec<NodeId>,
    /// Why it cannot go on alone, as far as the replica itself knows.
    pub obstacle: Option<String>,
    /// Names how it stands: whoever confirms a recovery has seen it.
    pub token: String,
}

/// Names how a replica stands: where it is, what it has, and what it knows to be committed.
#[must_use]
pub fn token(group: GroupId, status: &Status) -> String {
    let Status { id, term, vote, last, last_term, commit, membership, .. } = status;
    let mut hasher = SipHasher13::new();
    hasher.write(&codec::encode(&(group, id, term, vote, last, last_term, commit, membership)));
    format!("{:016x}", hasher.finish())
}
