//! What nodes say to each other, by lane.

use super::account::Account;
use super::ports::PortMessage;
use super::pubsub::Tally;
use super::unit::{Answer, Unit};
use crate::age::Memory;
use crate::ids::{BootId, ClusterId, Era, GroupId, Incarnation, NodeId, Term};
use crate::kv::{News, Question};
use crate::raft::{Message, SnapshotMeta};
use crate::shard::{InitPlan, NodeInfo, TableStamp};
use crate::time::UnixMillis;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Raft lane: all groups' messages of one turn to one peer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RaftFrame {
    /// Per group, in the order in which they were sent.
    pub groups: Vec<GroupMessages>,
    /// The sender's sign of life, now and then.
    pub pulse: Option<Pulse>,
}

/// One group's messages of a turn.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GroupMessages {
    /// The group.
    pub group: GroupId,
    /// The era that the sender is in: a receiver in another one does not listen.
    pub era: Era,
    /// The disk by which the sender's replica is known, if that is not its node's.
    pub disk: Option<Incarnation>,
    /// In the order in which they were sent.
    pub messages: Vec<Message>,
}

/// A node's sign of life, to each of its peers: it stands for the heartbeats of all groups that sleep.
/// Nothing in it confirms a lead, a read or a commit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Pulse {
    /// The sender's process.
    pub boot: BootId,
    /// Grows only while the sender's log can sync: one that cannot does not vouch for itself.
    pub beat: u64,
    /// The sender is no place for leads: its disk is slow, or it is about to stop.
    pub disk_slow: bool,
    /// The sender's disk is nearly full.
    pub disk_low: bool,
    /// The sender's wall clock.
    pub clock: UnixMillis,
    /// The newest table the sender has applied or seen.
    pub table: TableStamp,
    /// Groups that the sender led until this term and leads no more, for some seconds after that.
    pub ended: Vec<(GroupId, Term)>,
}

/// The protocol that brought [`PeerMessage::Detour`].
pub const DETOURS_PROTOCOL: u16 = 5;
/// The protocol that brought [`PeerMessage::Ages`].
pub const AGES_PROTOCOL: u16 = 5;
/// The protocol that brought [`PeerMessage::Leads`].
pub const LEADS_PROTOCOL: u16 = 20;
/// The first protocol with [`PeerMessage::Burdened`].
pub const BURDEN_PROTOCOL: u16 = 27;
/// The first protocol with [`PeerMessage::Witnessed`].
pub const WITNESS_PROTOCOL: u16 = 30;
/// The first protocol with [`PeerMessage::Scant`].
pub const SCANT_PROTOCOL: u16 = 32;
/// The first protocol with [`PeerMessage::Bridged`].
pub const BRIDGE_PROTOCOL: u16 = 33;

/// Control lane: requests and their answers. Any of them may be lost.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum PeerMessage {
    /// Units for groups that the receiver is believed to lead; answered by `Answers`.
    Forward(Vec<Unit>),
    /// What became of forwarded units.
    Answers(Vec<Answer>),
    /// Asks for the newest table, if it is newer than `known`; answered by `Table`.
    TableRequest {
        /// What the asker has.
        known: TableStamp,
    },
    /// An encoded config table.
    Table(Bytes),
    /// Asks who you are, before a cluster exists; answered by `Identity`.
    Identify,
    /// The answer to `Identify`.
    Identity(Identity),
    /// Birth: these nodes found this cluster. Kept on disk by each founder before it answers with
    /// its `Identity`.
    Found(InitPlan),
    /// About a snapshot transfer, back to its sender.
    Snapshot(SnapshotFrame),
    /// The sender has come back with another disk than the one that belongs to the cluster, and asks to be
    /// known by this one from now on; said again until the table knows it.
    Enlist(NodeInfo),
    /// The sender's replica of a group is there, and wants to belong to it under this disk; said again, to
    /// all nodes of the group, until its group has it.
    Join {
        /// The group.
        group: GroupId,
        /// The disk by which the replica is known.
        disk: Incarnation,
    },
    /// The sender has a replica that the table does not want, or that has forgotten what it promised, and
    /// asks whether the group can do without it; answered by `Farewell` when a majority says so.
    Leave {
        /// The group.
        group: GroupId,
        /// The disk by which the replica is known, as far as it knows.
        disk: Incarnation,
        /// It has forgotten what it promised.
        forgotten: bool,
        /// Names the request: with the next thing that the replica writes to its log it is void.
        request: u64,
    },
    /// The receiver's replica with this disk does not belong to the group: it may be destroyed, if it has
    /// written nothing to its log since it made this request: its group may have let it in again.
    Farewell {
        /// The group.
        group: GroupId,
        /// The disk.
        disk: Incarnation,
        /// The request that is granted.
        request: u64,
    },
    /// The group was recovered without the receiver's replica of it, which must take no part any more.
    LeftBehind {
        /// The group.
        group: GroupId,
        /// The era in which it goes on.
        era: Era,
        /// Who leads it, as far as the sender knows.
        leader: Option<NodeId>,
    },
    /// Units for groups whose leader the sender cannot reach: the receiver passes them on to who
    /// leads them, as far as it knows; answered by `Answers`. Only to those who speak
    /// [`DETOURS_PROTOCOL`].
    Detour(Vec<Unit>),
    /// How far disks have come, as the sender knows it. Only to those who speak [`AGES_PROTOCOL`].
    Ages(Memory),
    /// About those who listen to channels; answered by `Tell` with the same number. Only to those who speak
    /// [`super::PUBSUB_PROTOCOL`].
    Ask(u64, Question),
    /// The answer to `Ask`.
    Tell(u64, Tally),
    /// From Redis ports to Redis ports; answered, if at all, by `Tell` with the same number.
    Ports(u64, PortMessage),
    /// All groups that the sender leads now. Only to those who speak [`LEADS_PROTOCOL`].
    Leads(Vec<Claim>),
    /// The sender is about to offer the lead of this group because it is far behind with applying: nobody wants it
    /// to stay with the receiver. Only to those who speak [`BURDEN_PROTOCOL`].
    Burdened(GroupId),
    /// `Forward`, with what the sender's replicas have said after all these units had come. Only to those who speak
    /// [`WITNESS_PROTOCOL`].
    Witnessed(Vec<Unit>, BTreeMap<GroupId, Witness>),
    /// With each pulse of a node whose disk is nearly full: whether it has room for deletes alone. Only to those who
    /// speak [`SCANT_PROTOCOL`].
    Scant(bool),
    /// Only to those who speak [`BRIDGE_PROTOCOL`].
    Bridged(Bridged),
    /// From feature level 34 on.
    Account(Account),
}

impl PeerMessage {
    /// What it has for listeners.
    pub fn news(&self) -> impl Iterator<Item = &News> {
        let (plain, dated) = match self {
            Self::Ask(_, Question::Publish(news)) => (std::slice::from_ref(news), &[][..]),
            Self::Ports(_, PortMessage::Events(news)) => (&news[..], &[][..]),
            Self::Ports(_, PortMessage::Bulletin(bulletin)) => (&[][..], &bulletin.messages[..]),
            _ => (&[][..], &[][..]),
        };
        plain.iter().chain(dated.iter().map(|one| &one.news))
    }

    /// Whether it has any: such frames are [counted](Account).
    #[must_use]
    pub fn has_news(&self) -> bool {
        self.news().next().is_some()
    }
}

/// For the listeners of a node that another does not reach, by way of a third.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bridged {
    /// Whose it is.
    pub from: NodeId,
    /// For whom.
    pub to: NodeId,
    /// Begins at random with its sender's process, and rises whenever that has found a way.
    pub way: u64,
    /// An encoded `Ask`, `Tell`, `Account`, or `Ports` with events, a bulletin or a question about clients.
    pub message: Bytes,
}

/// A replica has voted in no later term: see [`crate::raft::Raft::witness`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Witness {
    /// The era that it is in.
    pub era: Era,
    /// The disk by which it is known.
    pub disk: Incarnation,
    /// The term in which it follows.
    pub term: Term,
}

/// A node says that it leads a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The group.
    pub group: GroupId,
    /// The era in which it does.
    pub era: Era,
    /// And the term.
    pub term: Term,
}

/// Who a node is, told during birth.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Identity {
    /// Its id.
    pub node: NodeId,
    /// Its disk's life and its addresses.
    pub info: NodeInfo,
    /// The cluster it already belongs to.
    pub cluster: Option<ClusterId>,
    /// The plan it was founded by, if it is a founder.
    pub plan: Option<InitPlan>,
}

/// Bulk lane: a snapshot on its way, in chunks of one read view.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum SnapshotFrame {
    /// A part of the rows.
    Chunk {
        /// The group.
        group: GroupId,
        /// The leader's term.
        term: Term,
        /// Names the read view: chunks of two views never mix.
        view: u64,
        /// What the snapshot stands for.
        meta: SnapshotMeta,
        /// The position of this chunk, from 0.
        sequence: u64,
        /// Rows, keys without the group's and generation's prefix.
        rows: Vec<(Bytes, Bytes)>,
        /// No chunk follows.
        last: bool,
    },
    /// The receiver has the chunks before `taken` in its store, and takes the next; the sender waits for it
    /// (one window of chunks), which bounds memory.
    Received {
        /// The group.
        group: GroupId,
        /// The view.
        view: u64,
        /// How many chunks.
        taken: u64,
        /// The snapshot is installed durably.
        installed: bool,
    },
    /// The receiver wants no more of this view (it has newer state, or a write failed).
    Refused {
        /// The group.
        group: GroupId,
        /// The view.
        view: u64,
    },
    /// The sender has this snapshot for the receiver; asked again whenever it may have missed something.
    Offer {
        /// The group.
        group: GroupId,
        /// The leader's term.
        term: Term,
        /// The view.
        view: u64,
        /// What the snapshot stands for.
        meta: SnapshotMeta,
    },
    /// The answer to an offer that is of use, and to a chunk behind one that is missing: go on from
    /// `next`.
    Wanted {
        /// The group.
        group: GroupId,
        /// The view.
        view: u64,
        /// The chunk to go on with; those before it have come in.
        next: u64,
        /// Chunks that are in the receiver's store.
        taken: u64,
    },
}

impl SnapshotFrame {
    /// The group it is about.
    #[must_use]
    pub fn group(&self) -> GroupId {
        match self {
            Self::Chunk { group, .. }
            | Self::Received { group, .. }
            | Self::Refused { group, .. }
            | Self::Offer { group, .. }
            | Self::Wanted { group, .. } => *group,
        }
    }

    /// Whether it is on its way to the receiver of a snapshot; the others are its answers.
    #[must_use]
    pub fn is_for_receiver(&self) -> bool {
        matches!(self, Self::Chunk { .. } | Self::Offer { .. })
    }
}
