//! What may be asked of the config group: commands, which are entries of its log, and queries.
//!
//! Variants are only ever appended: their number is their name in logs and on the wire. A command that
//! comes later may be proposed only once every node reports the feature level that knows it.
//! Commands that stand for a plan name the version it was made on, and are refused if nodes, groups or
//! desired owners have changed since ([`super::Table::shaped`]).

mod wording;

use super::level::SETTINGS_LEVEL;
use super::moves::Pair;
use super::owners::BucketRange;
use super::plan::InitPlan;
use super::refusal::ConfigRefusal;
use super::settings::SettingsChange;
use super::table::{Helper, NodeInfo, Recovery, ReplicatedLimits, Table};
use crate::codec::{self, DecodeError};
use crate::ids::{Epoch, Era, GroupId, NodeId, TableVersion};
use crate::time::UnixMillis;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Who asked for a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Author {
    /// A node, of its own accord.
    Node(NodeId),
    /// A person: the role of the certificate, or `redis` and the user, and from where.
    Admin(String),
}

/// The longest name of an author that is kept, characters.
const AUTHOR_CHARS_MAX: usize = 64;

impl Author {
    /// A person who speaks in this role, from this address.
    #[must_use]
    pub fn person(role: impl fmt::Display, from: impl fmt::Display) -> Self {
        Self::Admin(format!("{role}@{from}"))
    }
}

impl fmt::Display for Author {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => write!(f, "{node}"),
            Self::Admin(name) => name.chars().take(AUTHOR_CHARS_MAX).collect::<String>().fmt(f),
        }
    }
}

/// A change of the table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigCommand {
    /// The birth of the cluster. Done again with an equal plan it changes nothing.
    Init(InitPlan),
    /// A node says where it can be reached now. Its incarnation must be the known one.
    NodeAddress {
        /// The node.
        node: NodeId,
        /// Its disk and its addresses.
        info: NodeInfo,
    },
    /// New replicated limits.
    SetLimits(ReplicatedLimits),
    /// A group has lost its majority for good, and one replica goes on alone. Done again it changes
    /// nothing; another recovery of the same era is refused.
    Recover {
        /// The group.
        group: GroupId,
        /// The era that ends, as the replica knows it.
        from: Era,
        /// Who goes on, and in which era.
        recovery: Recovery,
    },
    /// A node has lost its disk, and came back with this one: it is the node's from now on, and the one
    /// before is barred for ever. What it held is nobody's: each group has to let the node in again.
    AdoptDisk {
        /// The node.
        node: NodeId,
        /// Its new disk, and its addresses.
        info: NodeInfo,
    },
    /// A group should (not) have a replica on a node.
    Replica {
        /// The group.
        group: GroupId,
        /// The node.
        node: NodeId,
        /// It should.
        wanted: bool,
    },
    /// A node helps a group, or does so no more.
    SetHelper {
        /// The group.
        group: GroupId,
        /// The node.
        node: NodeId,
        /// How.
        helper: Helper,
        /// It should; else it should not.
        wanted: bool,
    },
    /// A node becomes part of the cluster. It holds nothing yet.
    AddNode {
        /// The node.
        node: NodeId,
        /// Its disk and its addresses.
        info: NodeInfo,
    },
    /// A node goes for good; it must hold nothing.
    RemoveNode {
        /// The node.
        node: NodeId,
        /// The version of the plan.
        planned_on: TableVersion,
    },
    /// A node is to be emptied: other nodes are to hold its replicas, and it gets no more.
    DrainNode {
        /// The node.
        node: NodeId,
        /// It may hold replicas again. What has been moved away stays there.
        undo: bool,
        /// The version of the plan.
        planned_on: TableVersion,
    },
    /// A data group is born. It owns nothing. One that is there already is left as it is.
    CreateGroup {
        /// The group.
        group: GroupId,
        /// Where.
        replicas: Placement,
        /// The version of the plan.
        planned_on: TableVersion,
    },
    /// Groups take their share of the buckets; those that are not there are born.
    Join {
        /// The groups.
        groups: Vec<GroupId>,
        /// Where those are born that are not there.
        replicas: Placement,
        /// The version of the plan.
        planned_on: TableVersion,
    },
    /// Groups give all their buckets to those that stay. They are kept, and may join again.
    Leave {
        /// The groups.
        groups: Vec<GroupId>,
        /// The version of the plan.
        planned_on: TableVersion,
    },
    /// A group should own these buckets; nothing else changes. It has joined from then on.
    Move {
        /// The buckets, in any order, each once.
        ranges: Vec<BucketRange>,
        /// Who should own them.
        to: GroupId,
        /// The version of the plan.
        planned_on: TableVersion,
    },
    /// The groups that have joined share the buckets equally.
    Rebalance {
        /// The version of the plan.
        planned_on: TableVersion,
    },
    /// These moves stand still, those that begin later too.
    PauseMoves(Pair),
    /// These moves go on.
    ResumeMoves(Pair),
    /// Buckets of these moves should stay with who owns them.
    CancelMoves(Pair),
    /// What the moves of one group may take together, bytes per second; `None`: as fast as they can.
    SetMoveRate(Option<u64>),
    /// Data groups say what they own. Of each bucket the highest epoch is true; what is older is ignored.
    OwnerReport(Vec<OwnerClaim>),
    /// Every node understands this feature level, and from now on all may use it. Proposed by who leads
    /// the config group, and only while every node says so.
    Raise(u32),
    /// This replica should lead the group from now on.
    PreferLeader {
        /// The group.
        group: GroupId,
        /// Who should lead it.
        node: NodeId,
    },
    /// Users or settings of the Redis ports change.
    Configure(SettingsChange),
    /// A helper node says what it does from now on. It counts as drained, so it is never given a vote.
    Help {
        /// The node.
        node: NodeId,
        /// All groups that it helps, and how.
        jobs: BTreeMap<GroupId, Helper>,
    },
    /// [`Self::Recover`] of the config group, on the newest table that its node has heard of. The replica may have
    /// missed that one, and groups that it does not know would go on beside it.
    RecoverFrom {
        /// That table, with its settings.
        table: Bytes,
        /// The era that the replica's own table names.
        from: Era,
        /// Who goes on.
        recovery: Recovery,
    },
    /// [`Self::DrainNode`] by somebody who knows who runs, as the table does not.
    DrainAround {
        /// The node.
        node: NodeId,
        /// These get its replicas only where no other can.
        away: BTreeSet<NodeId>,
        /// The version of the plan.
        planned_on: TableVersion,
    },
}

/// Where the replicas of a new group are to be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Placement {
    /// As many as data groups have already, on nodes that the table chooses.
    Usual,
    /// So many, on nodes that the table chooses.
    Count(u32),
    /// On these nodes.
    Nodes(Vec<NodeId>),
}

/// A group owns these buckets since this epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnerClaim {
    /// The buckets.
    pub range: BucketRange,
    /// Who owns them.
    pub group: GroupId,
    /// The owner's epoch of each of them.
    pub epoch: Epoch,
}

impl ConfigCommand {
    /// Makes it a plan on this version, if it is one at all.
    pub fn plan_on(&mut self, version: TableVersion) {
        match self {
            Self::RemoveNode { planned_on, .. }
            | Self::DrainNode { planned_on, .. }
            | Self::DrainAround { planned_on, .. }
            | Self::CreateGroup { planned_on, .. }
            | Self::Join { planned_on, .. }
            | Self::Leave { planned_on, .. }
            | Self::Move { planned_on, .. }
            | Self::Rebalance { planned_on } => *planned_on = version,
            Self::Init(_)
            | Self::NodeAddress { .. }
            | Self::SetLimits(_)
            | Self::Recover { .. }
            | Self::RecoverFrom { .. }
            | Self::AdoptDisk { .. }
            | Self::Replica { .. }
            | Self::SetHelper { .. }
            | Self::AddNode { .. }
            | Self::PauseMoves(_)
            | Self::ResumeMoves(_)
            | Self::CancelMoves(_)
            | Self::SetMoveRate(_)
            | Self::OwnerReport(_)
            | Self::Raise(_)
            | Self::Configure(_)
            | Self::Help { .. }
            | Self::PreferLeader { .. } => {}
        }
    }

    /// The same, but a drain passes over nodes that are away, if the table's level allows for that.
    #[must_use]
    pub fn around(&self, table: &Table, is_away: impl Fn(NodeId) -> bool) -> Self {
        if let Self::DrainNode { node, undo: false, planned_on } = *self {
            let others =
                table.nodes.keys().filter(|it| **it != node && !table.draining.contains(it));
            let away = BTreeSet::from_iter(others.copied().filter(|it| is_away(*it)));
            let is_needed = !away.is_empty();
            let around = Self::DrainAround { node, away, planned_on };
            if is_needed && around.level() <= table.feature_level {
                return around;
            }
        }
        self.clone()
    }

    /// The level that brought it: below that, nodes may not be able to read it.
    #[must_use]
    pub fn level(&self) -> u32 {
        match self {
            Self::PreferLeader { .. } => 2,
            Self::Configure(_) => SETTINGS_LEVEL,
            Self::Help { .. } => 7,
            Self::RecoverFrom { .. } => 14,
            Self::DrainAround { .. } => 35,
            // `Raise` itself is only proposed where every node can read it.
            _ => 1,
        }
    }
}

/// A command and who asked for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigRequest {
    /// Who asked.
    pub by: Author,
    /// For what.
    pub command: ConfigCommand,
}

/// The payload of one entry of the config group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigPayload {
    /// The leader's stamp.
    pub time: UnixMillis,
    /// Applied in this order, each on its own: a refused one does not touch the others.
    pub requests: Vec<ConfigRequest>,
}

/// The format of an encoded payload: its first byte.
const FORMAT: u8 = 1;

impl ConfigPayload {
    /// The bytes of the payload, with their format.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![FORMAT];
        codec::encode_into(self, &mut bytes);
        bytes
    }

    /// Reads the bytes of a payload. `Ok(None)` is the empty payload of a term's first entry.
    ///
    /// # Errors
    /// When they are none, or of a format that this program does not know.
    pub fn decode(bytes: &[u8]) -> Result<Option<Self>, PayloadError> {
        match bytes.split_first() {
            None => Ok(None),
            Some((&FORMAT, rest)) => Ok(Some(codec::decode(rest)?)),
            Some((&format, _)) => Err(PayloadError::Format(format)),
        }
    }
}

/// Why bytes are no payload.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PayloadError {
    /// Malformed.
    #[error(transparent)]
    Bytes(#[from] DecodeError),
    /// Another format.
    #[error("format {0}, this program knows {FORMAT}")]
    Format(u8),
}

/// A question to the config group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigQuery {
    /// The newest table, if it is newer than the one the asker has (0: has none).
    Newest {
        /// What the asker has.
        known: TableVersion,
    },
    /// One version of the table.
    Version(TableVersion),
    /// What changed, by whom and when: the last versions up to `until`, oldest first.
    History {
        /// The last one wanted; `None` is the newest.
        until: Option<TableVersion>,
        /// How many; at most [`super::HISTORY_ROWS_MAX`] are given.
        count: u32,
    },
    /// The newest table with its settings: for nodes alone, from feature level 7 on.
    WithSettings,
}

/// One link of the chain of versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionSummary {
    /// Which.
    pub version: TableVersion,
    /// When, in the config group's replicated time.
    pub time: UnixMillis,
    /// Who asked for it.
    pub by: String,
    /// What changed, in words.
    pub what: String,
}

/// An answer of the config group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigReply {
    /// The command made this version.
    Changed(TableVersion),
    /// All was so already; this is the newest version (0: none).
    Unchanged(TableVersion),
    /// The command was not done.
    Refused(ConfigRefusal),
    /// A table, encoded: to be read with [`super::Table::decode`], which checks it.
    Table {
        /// Its link.
        summary: VersionSummary,
        /// Its bytes.
        #[serde(with = "serde_bytes")]
        table: Vec<u8>,
    },
    /// Links of the chain, oldest first.
    History(Vec<VersionSummary>),
    /// There is no such version, or not any more.
    NoSuchVersion {
        /// The oldest that is kept (0: none).
        oldest: TableVersion,
        /// The newest (0: none).
        newest: TableVersion,
    },
}

#[cfg(test)]
mod tests;
