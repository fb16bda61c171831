//! What `status --json` prints.

use super::health::Problem;
use serde::Serialize;

/// The whole answer; `--json` prints it as it is.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Document {
    /// The cluster, once it is born.
    pub cluster: Option<String>,
    /// What all its nodes can read and may use; absent if the config group does not answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) feature_level: Option<u32>,
    /// All nodes that are known, by id.
    pub(crate) nodes: Vec<Node>,
    /// What is not as it should be, the worst first.
    pub problems: Vec<Problem>,
    /// All groups, by id; 0 is the config group.
    pub(crate) groups: Vec<Group>,
}

/// One node. What it did not say is absent.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Node {
    /// Absent only of an endpoint that did not answer and that no table names.
    pub(crate) id: Option<u32>,
    /// It answered.
    pub(crate) alive: bool,
    /// Why it did not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
    pub(crate) quic: String,
    #[serde(flatten)]
    pub(crate) told: Option<Told>,
}

/// What a living node says of itself.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Told {
    pub(crate) pid: u32,
    pub(crate) program: String,
    pub(crate) redis: String,
    pub(crate) cluster_port: String,
    pub(crate) http: String,
    pub(crate) memory_bytes: u64,
    pub(crate) disk_bytes: u64,
    pub(crate) disk_free_bytes: u64,
    pub(crate) disk_low: bool,
    pub(crate) disk_slow: bool,
    pub(crate) lease_reads: bool,
    pub(crate) lease_reads_served: u64,
    pub(crate) groups_awake: u64,
    pub(crate) uptime_seconds: u64,
    /// The version of the config table that it goes by; 0 is none.
    pub(crate) table: u64,
    /// The nodes that it is connected to.
    pub(crate) connected: Vec<u32>,
    /// The groups whose entries it passes on.
    pub(crate) secretary_of: Vec<u32>,
    /// The life of its disk.
    pub(crate) disk: String,
    /// What is wrong with who it is, or who others say they are.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) troubles: Vec<String>,
}

/// One group, as the nodes that answered see it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Group {
    pub(crate) id: u32,
    /// The node that says that it leads; of two, the one with the higher term.
    pub(crate) leader: Option<u32>,
    /// The highest that any replica knows, as are the next two.
    pub(crate) term: u64,
    pub(crate) commit: u64,
    pub(crate) applied: u64,
    /// As the leader counts; without one, the replica that has applied most.
    pub(crate) keys: u64,
    pub(crate) bytes: u64,
    pub(crate) buckets: u32,
    /// The nodes whose replicas vote, and those that learn before they may, by the same word.
    pub(crate) voters: Vec<u32>,
    pub(crate) learners: Vec<u32>,
    /// By node.
    pub(crate) replicas: Vec<Replica>,
    /// The nodes that should tell of a replica, and do not.
    pub(crate) missing: Vec<u32>,
    /// As the leader sees them.
    pub(crate) secretaries: Vec<Secretary>,
}

/// A node that passes a group's entries on.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Secretary {
    pub(crate) node: u32,
    /// It answers the leader.
    pub(crate) present: bool,
    /// The nodes to which it passes entries on.
    pub(crate) serves: Vec<u32>,
}

/// One group's replica on one node.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Replica {
    pub(crate) node: u32,
    pub(crate) role: String,
    pub(crate) term: u64,
    pub(crate) commit: u64,
    pub(crate) applied: u64,
    pub(crate) last: u64,
    /// The oldest entry in its log; who lacks older ones gets a snapshot.
    pub(crate) first: u64,
    /// Entries that the group has committed, as far as anybody knows, and this replica has not applied.
    pub(crate) lag: u64,
    /// Times its actor was restarted.
    pub(crate) restarts: u32,
    /// How much of a snapshot the leader has sent it, if one is on its way.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) snapshot_percent: Option<u8>,
    /// The secretary by which entries come to it, if not from the leader itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) relayed_by: Option<u32>,
}
