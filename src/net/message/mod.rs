//! What nodes, the admin CLI and native clients say to each other: the payloads of frames, in postcard.
//!
//! Variants are only ever appended: a variant's position is its name on the wire.

mod account;
mod admin;
mod peer;
mod ports;
mod pubsub;
mod unit;
mod vitals;

pub use account::{Account, Channels, Count};
pub use admin::{
    AdminRequest, AdminResponse, Comparison, DISMISSED, GroupStatus, MemberSeen, MoveProgress,
    NO_CLUSTER, NodeStatus, RecoveryReport, ReplicaProgress, SavedPiece, SavedPlan, SecretaryState,
    TableAnswer, UNREADABLE,
};
pub use peer::{
    AGES_PROTOCOL, BRIDGE_PROTOCOL, BURDEN_PROTOCOL, Bridged, Claim, DETOURS_PROTOCOL,
    GroupMessages, Identity, LEADS_PROTOCOL, PeerMessage, Pulse, RaftFrame, SCANT_PROTOCOL,
    SnapshotFrame, WITNESS_PROTOCOL, Witness,
};
pub use ports::{Bulletin, Date, Dated, OfClients, PortMessage};
pub use pubsub::{PUBSUB_PROTOCOL, Tally};
pub use unit::{Answer, Ask, Await, Hold, Outcome, Piece, Refusal, Unit, UnitId, Wanted, Work};
pub use vitals::{Activity, Latencies, Sample, VITALS_LEVEL, Vitals};
