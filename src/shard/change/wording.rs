//! Commands in the words that the history keeps.

use super::{ConfigCommand, OwnerClaim, Placement};
use crate::ids::GroupId;
use crate::shard::table::Recovery;
use std::fmt;

/// Ids and ranges that the history names; of more it tells the number.
const NAMED_MAX: usize = 8;

/// `g1, g2 and 3 more`.
fn named(f: &mut fmt::Formatter<'_>, names: &[impl fmt::Display]) -> fmt::Result {
    for (place, name) in names.iter().take(NAMED_MAX).enumerate() {
        let comma = if place > 0 { ", " } else { "" };
        write!(f, "{comma}{name}")?;
    }
    match names.len().checked_sub(NAMED_MAX) {
        Some(more @ 1..) => write!(f, " and {more} more"),
        _ => Ok(()),
    }
}

impl fmt::Display for Placement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Usual => Ok(()),
            Self::Count(count) => write!(f, ", {count} replicas"),
            Self::Nodes(nodes) => {
                f.write_str(", replicas on ")?;
                named(f, nodes)
            }
        }
    }
}

impl fmt::Display for OwnerClaim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} owns {} ({})", self.group, self.range, self.epoch)
    }
}

impl fmt::Display for ConfigCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Init(plan) => {
                let (nodes, groups) = (plan.founders.len(), plan.first_groups());
                write!(f, "init: {nodes} nodes, {groups} data groups")
            }
            Self::NodeAddress { node, info } => {
                write!(f, "{node} is at {} (Redis {})", info.quic, info.redis)
            }
            Self::SetLimits(limits) => {
                write!(f, "limits: values up to {} bytes", limits.value_bytes_max)
            }
            Self::Recover { group, recovery: Recovery { era, node, .. }, .. } => {
                write!(f, "{group} has lost its majority and goes on with {node} alone, in {era}")
            }
            &Self::RecoverFrom { from, recovery, .. } => {
                let recover = Self::Recover { group: GroupId::CONFIG, from, recovery };
                write!(f, "{recover}, from the newest table that was known there")
            }
            Self::AdoptDisk { node, info } => {
                write!(f, "{node} has a new disk, {:016x}", info.incarnation.0)
            }
            Self::Replica { group, node, wanted } => {
                let what = if *wanted { "a" } else { "no" };
                write!(f, "{group} should have {what} replica on {node}")
            }
            Self::SetHelper { group, node, helper, wanted } => {
                let more = if *wanted { "" } else { " no more" };
                write!(f, "{node} is {helper} of {group}{more}")
            }
            Self::AddNode { node, info } => {
                write!(f, "node add {node} at {} (Redis {})", info.quic, info.redis)
            }
            Self::RemoveNode { node, .. } => write!(f, "node remove {node}"),
            Self::DrainNode { node, undo: false, .. } => write!(f, "node drain {node}"),
            Self::DrainNode { node, undo: true, .. } => write!(f, "node drain {node}: taken back"),
            Self::DrainAround { node, away, .. } => {
                write!(f, "node drain {node}, while these are away: ")?;
                named(f, &Vec::from_iter(away))
            }
            Self::CreateGroup { group, replicas, .. } => {
                write!(f, "group create {group}{replicas}")
            }
            Self::Join { groups, replicas, .. } => {
                f.write_str("join ")?;
                named(f, groups)?;
                write!(f, "{replicas}")
            }
            Self::Leave { groups, .. } => {
                f.write_str("leave ")?;
                named(f, groups)
            }
            Self::Move { ranges, to, .. } => {
                f.write_str("move ")?;
                named(f, ranges)?;
                write!(f, " to {to}")
            }
            Self::Rebalance { .. } => f.write_str("rebalance"),
            Self::PauseMoves(pair) => write!(f, "pause: {pair}"),
            Self::ResumeMoves(pair) => write!(f, "resume: {pair}"),
            Self::CancelMoves(pair) => write!(f, "cancel: {pair}"),
            Self::SetMoveRate(None) => f.write_str("rate: unlimited"),
            Self::SetMoveRate(Some(rate)) => write!(f, "rate: {rate} bytes per second"),
            Self::OwnerReport(claims) => named(f, claims),
            Self::Raise(level) => write!(f, "upgrade: feature level {level}"),
            Self::PreferLeader { group, node } => write!(f, "{node} should lead {group}"),
            Self::Configure(change) => f.write_str(&change.summary),
            Self::Help { node, jobs } => {
                write!(f, "{node} is a helper")?;
                jobs.iter().try_for_each(|(group, job)| write!(f, ", {job} of {group}"))
            }
        }
    }
}
