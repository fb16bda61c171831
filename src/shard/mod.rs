//! Sharding: which group owns which bucket, which nodes hold which group, where nodes live.
//!
//! The [`Table`] is the one description of the cluster. The config group keeps it as a chain of versions
//! ([`ConfigMachine`]), every other part holds a copy of the newest version it has seen:
//!
//! ```text
//! InitPlan ──found──► Table v1 ──commands of the config group──► Table v2 ──► ...
//!                       │
//!                       ├─ Routing       bucket → group, for every command
//!                       ├─ LeaderPlan    which node should lead which group
//!                       └─ ClusterView   what CLUSTER ... and SHARDGROUP QUERY answer
//! ```
//!
//! What a command makes of a table stands in `edit`, what it is built from beside it: `balance` (which
//! buckets move), `spread` (where replicas are placed), `moves` (what stands still, how fast moves go).
//!
//! Nothing here reads a clock, a disk or the network; every function gives the same answer on every node.

mod address;
mod balance;
mod bounds;
mod change;
mod edit;
mod founding;
mod level;
mod machine;
mod moves;
mod owners;
mod past;
mod pending;
mod placement;
mod plan;
mod refusal;
mod routing;
mod settings;
pub mod slot;
mod spread;
mod table;
mod view;

pub use address::{Address, AddressError};
pub use bounds::{GROUPS_MAX, NODES_MAX, PAUSES_MAX, ZONE_BYTES_MAX};
pub use change::{
    Author, ConfigCommand, ConfigPayload, ConfigQuery, ConfigReply, ConfigRequest, OwnerClaim,
    Placement, VersionSummary,
};
pub use founding::stillborn;
pub use level::{LEVEL_NEWEST, PACKED_LEVEL, RECOVERED_LEVEL, SETTINGS_LEVEL, protocol_of};
pub use machine::{ApplyError, ConfigMachine, HISTORY_ROWS_MAX, OpenError, VERSIONS_KEPT};
pub use moves::{MoveRules, Pair};
pub use owners::{Actual, Bounds, BucketRange, FIRST_EPOCH, Owner, Owners, OwnersError, Run};
pub use past::{Disorder, Past};
pub use pending::Pending;
pub use placement::{LeaderPlan, Transfer};
#[cfg(test)]
pub(crate) use plan::tests::plan as local_plan;
pub use plan::{Founder, InitPlan, PlanError, TOGETHER};
pub use refusal::{ConfigRefusal, NothingOf};
pub use routing::Routing;
pub use settings::{Settings, SettingsChange, USER_PREFIX};
pub use slot::bucket_of;
pub use table::{
    GroupInfo, Helper, NodeInfo, Recovery, ReplicatedLimits, Table, TableError, TableStamp,
};
pub use view::{
    BucketRoute, ClusterView, Endpoint, GroupState, Shard, ShardNode, SlotRange, Traffic,
    cluster_node_id,
};
