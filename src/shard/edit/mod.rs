//! What each command makes of a table: the one place where a change is judged. The config group runs it
//! when it applies, `--dry-run` runs it on a copy.
//!
//! Must always hold: the same table and command give the same answer on every node; what comes out is
//! whole ([`Table::check`]); a command that is refused changes nothing.

mod buckets;
mod groups;
mod helpers;
mod moves;
mod nodes;
mod settings;

use super::change::ConfigCommand;
use super::owners::Bounds;
use super::refusal::ConfigRefusal;
use super::table::Table;
use crate::ids::{GroupId, TableVersion};
use std::collections::BTreeSet;

impl Table {
    /// The table after `command`. If that changes nothing it is equal to this one, version and all.
    ///
    /// # Errors
    /// When the command cannot be done, or was planned on a version that is out of date.
    pub fn after(&self, command: &ConfigCommand) -> Result<Self, ConfigRefusal> {
        let mut after = self.clone();
        match command {
            ConfigCommand::Init(_) => return Err(ConfigRefusal::AlreadyInitialised(self.cluster)),
            ConfigCommand::NodeAddress { node, info } => nodes::address(&mut after, *node, info)?,
            ConfigCommand::SetLimits(limits) => {
                limits.check().map_err(|error| ConfigRefusal::Invalid(error.to_string()))?;
                after.limits = *limits;
            }
            ConfigCommand::Recover { group, from, recovery } => {
                groups::recover(&mut after, *group, *from, *recovery)?;
            }
            ConfigCommand::RecoverFrom { table, from, recovery } => {
                after = self.successor(table).unwrap_or(after);
                groups::recover(&mut after, GroupId::CONFIG, *from, *recovery)?;
            }
            ConfigCommand::AdoptDisk { node, info } => nodes::adopt_disk(&mut after, *node, info)?,
            ConfigCommand::Replica { group, node, wanted } => {
                groups::wish_replica(&mut after, *group, *node, *wanted)?;
            }
            ConfigCommand::SetHelper { group, node, helper, wanted } => {
                helpers::set(&mut after, *group, *node, *helper, *wanted)?;
            }
            ConfigCommand::AddNode { node, info } => nodes::add(&mut after, *node, info)?,
            ConfigCommand::RemoveNode { node, planned_on } => {
                self.still_fits(*planned_on)?;
                nodes::remove(&mut after, *node)?;
            }
            ConfigCommand::DrainNode { node, undo, planned_on } => {
                self.still_fits(*planned_on)?;
                nodes::drain(&mut after, *node, *undo, &BTreeSet::new())?;
            }
            ConfigCommand::DrainAround { node, away, planned_on } => {
                self.still_fits(*planned_on)?;
                nodes::drain(&mut after, *node, false, away)?;
            }
            ConfigCommand::CreateGroup { group, replicas, planned_on } => {
                self.still_fits(*planned_on)?;
                groups::create(&mut after, *group, replicas)?;
            }
            ConfigCommand::Join { groups, replicas, planned_on } => {
                self.still_fits(*planned_on)?;
                groups::join(&mut after, groups, replicas)?;
            }
            ConfigCommand::Leave { groups, planned_on } => {
                self.still_fits(*planned_on)?;
                groups::leave(&mut after, groups)?;
            }
            ConfigCommand::Move { ranges, to, planned_on } => {
                self.still_fits(*planned_on)?;
                buckets::assign(&mut after, ranges, *to)?;
            }
            ConfigCommand::Rebalance { planned_on } => {
                self.still_fits(*planned_on)?;
                buckets::rebalance(&mut after)?;
            }
            ConfigCommand::PauseMoves(pair) => moves::pause(&mut after, *pair)?,
            ConfigCommand::ResumeMoves(pair) => moves::resume(&mut after, *pair)?,
            ConfigCommand::CancelMoves(pair) => moves::cancel(&mut after, *pair)?,
            ConfigCommand::SetMoveRate(rate) => moves::rate(&mut after, *rate)?,
            ConfigCommand::OwnerReport(claims) => buckets::report(&mut after, claims)?,
            ConfigCommand::Raise(level) => settings::raise(&mut after, *level),
            ConfigCommand::Configure(change) => settings::change(&mut after, change)?,
            ConfigCommand::Help { node, jobs } => {
                nodes::drain(&mut after, *node, false, &BTreeSet::new())?;
                helpers::employ(&mut after, *node, jobs)?;
            }
            ConfigCommand::PreferLeader { group, node } => {
                groups::prefer_leader(&mut after, *group, *node)?;
            }
        }
        if after != *self {
            after.version = TableVersion(after.version.0 + 1);
            // A helper may choose anew while an operator reads a plan.
            let is_own_choice =
                matches!(command, ConfigCommand::Help { node, .. } if self.draining.contains(node));
            if !is_own_choice && !self.has_shape_of(&after) {
                after.shaped = after.version;
            }
        }
        Ok(after)
    }

    /// The table of these bytes, if it is a later version of this one.
    fn successor(&self, bytes: &[u8]) -> Option<Self> {
        let line = |table: &Self| (table.cluster, table.stamp().recoveries);
        let mut later = Self::decode(bytes).ok()?;
        if later.lacks_settings() {
            later.settings.clone_from(&self.settings);
        }
        let is_whole = !later.lacks_settings();
        (is_whole && line(&later) == line(self) && later.version > self.version).then_some(later)
    }

    /// A plan that was made on this version is still what was meant.
    pub(crate) fn still_fits(&self, planned_on: TableVersion) -> Result<(), ConfigRefusal> {
        if planned_on >= self.shaped && planned_on <= self.version {
            return Ok(());
        }
        Err(ConfigRefusal::Stale { planned_on, newest: self.version })
    }

    /// Whether plans come out the same, addresses, actual owners and how moves go aside.
    fn has_shape_of(&self, other: &Self) -> bool {
        let places = |table: &Self| {
            table.nodes.iter().map(|(node, info)| (*node, info.zone.clone())).collect::<Vec<_>>()
        };
        self.groups == other.groups
            && self.draining == other.draining
            && self.owners.ranges(Bounds::Desired) == other.owners.ranges(Bounds::Desired)
            && places(self) == places(other)
    }
}

#[cfg(test)]
mod tests;
