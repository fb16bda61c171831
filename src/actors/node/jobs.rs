//! Which groups a helper node serves, and as what: decided from the load that it has seen.
//!
//! It observes the groups that its own clients read most, as far as its disk allows. Of the others it is a secretary
//! of those whose leaders send most, where one is lacking. A job is kept at a lower load than it is taken at.

use crate::ids::{GroupId, NodeId, TableVersion};
use crate::limits::HELPERS_MAX;
use crate::shard::{ConfigCommand, GroupInfo, Helper, Table};
use std::collections::BTreeMap;

/// Batches of reads, or entries, per second from which on help is worth it.
const RATE_MIN: f64 = 5.0;
/// The load of a group that it serves counts so many times.
const LOYALTY: f64 = 4.0;
/// What is left of a peak after each second: half after a minute.
const FADING: f64 = 0.988;
/// Jobs of each kind.
const JOBS_MAX: usize = 16;
/// With fewer followers a secretary saves too little for the stall of writes when it vanishes.
const FOLLOWERS_MIN: usize = 3;

pub(super) type Jobs = BTreeMap<GroupId, Helper>;

/// Recent peaks of a rate, by group.
#[derive(Debug, Default)]
pub(super) struct Peaks(BTreeMap<GroupId, f64>);

impl Peaks {
    /// So much has happened in so many seconds.
    pub(super) fn note(&mut self, counts: impl IntoIterator<Item = (GroupId, u64)>, seconds: f64) {
        self.0.values_mut().for_each(|peak| *peak *= FADING.powf(seconds));
        for (group, count) in counts {
            let peak = self.0.entry(group).or_default();
            *peak = peak.max(count as f64 / seconds);
        }
    }
}

/// What a helper has seen.
#[derive(Debug, Default)]
pub(super) struct Load {
    pub(super) reads: Peaks,
    pub(super) entries: Peaks,
    /// Bytes of each group.
    pub(super) sizes: BTreeMap<GroupId, u64>,
    /// Bytes that its copies may take together.
    pub(super) room: u64,
    /// Nodes that are taken for dead.
    pub(super) lost: Vec<NodeId>,
}

/// What the table says that `node` does.
pub(super) fn held(table: &Table, node: NodeId) -> Jobs {
    table.groups.iter().filter_map(|(group, info)| Some((*group, info.helps_as(node)?))).collect()
}

/// By which a node gives up its votes; whoever sends it names the version.
pub(super) fn drain(node: NodeId) -> ConfigCommand {
    ConfigCommand::DrainNode { node, undo: false, planned_on: TableVersion(0) }
}

impl Load {
    /// After a restart: what it did before is worth going on with for a while.
    pub(super) fn resume(jobs: &Jobs) -> Self {
        let peaks = |job| {
            let groups = jobs.iter().filter(|(_, held)| **held == job);
            Peaks(groups.map(|(group, _)| (*group, RATE_MIN)).collect())
        };
        Self {
            reads: peaks(Helper::Observer),
            entries: peaks(Helper::Secretary),
            ..Self::default()
        }
    }

    /// What `node` has to ask of the config group, if anything.
    pub(super) fn wish(&self, table: &Table, node: NodeId) -> Option<ConfigCommand> {
        let (jobs, is_drained) = (self.choose(table, node), table.draining.contains(&node));
        if is_drained && jobs == held(table, node) {
            return None;
        }
        let help = ConfigCommand::Help { node, jobs };
        // Until the cluster knows of helpers, it must at least not be given a vote.
        Some(if table.feature_level < help.level() && !is_drained { drain(node) } else { help })
    }

    /// What `node` should do.
    fn choose(&self, table: &Table, node: NodeId) -> Jobs {
        let mut room = self.room;
        let fits = |group: &GroupId| {
            let left = room.checked_sub(self.sizes.get(group).copied().unwrap_or(0));
            left.inspect(|left| room = *left).is_some()
        };
        let read = busiest(&self.reads, table, node, Helper::Observer).filter(fits);
        let observed: Jobs = read.take(JOBS_MAX).map(|group| (group, Helper::Observer)).collect();
        let written = busiest(&self.entries, table, node, Helper::Secretary).filter(|group| {
            !observed.contains_key(group) && self.has_seat(&table.groups[group], node)
        });
        written
            .take(JOBS_MAX)
            .map(|group| (group, Helper::Secretary))
            .chain(observed.clone())
            .collect()
    }

    /// A leader deals each secretary two followers or more. Of too many, those with the highest ids go.
    fn has_seat(&self, info: &GroupInfo, node: NodeId) -> bool {
        let counts = |one: &&NodeId| **one != node && !self.lost.contains(one);
        let followers = info.replicas.len() - 1 + info.observers.iter().filter(counts).count();
        let is_new = !info.secretaries.contains(&node);
        let ahead = info.secretaries.iter().filter(counts).filter(|one| is_new || **one < node);
        followers >= FOLLOWERS_MIN && ahead.count() < followers / 2
    }
}

/// The data groups for which this job is worth it, the busiest first.
fn busiest(
    peaks: &Peaks,
    table: &Table,
    node: NodeId,
    job: Helper,
) -> impl Iterator<Item = GroupId> {
    let weigh = |(group, info): (GroupId, &GroupInfo)| {
        let holds = info.helps_as(node) == Some(job);
        let rate = peaks.0.get(&group)? * if holds { LOYALTY } else { 1.0 };
        (rate >= RATE_MIN && (holds || info.helpers(job).len() < HELPERS_MAX))
            .then_some((rate, group))
    };
    let mut groups: Vec<_> = table.data_groups().filter_map(weigh).collect();
    groups.sort_by(|one, other| other.0.total_cmp(&one.0));
    groups.into_iter().map(|(_, group)| group)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{ClusterId, Incarnation};
    use crate::shard::{ConfigRefusal, Founder, InitPlan, LEVEL_NEWEST, NodeInfo};

    const GROUPS: [GroupId; 2] = [GroupId(1), GroupId(2)];

    fn info(node: u32) -> NodeInfo {
        let [quic, redis, cluster_port, http] = [1, 2, 3, 4].map(|port| format!("h{node}:{port}"));
        NodeInfo {
            incarnation: Incarnation(node.into()),
            quic,
            redis,
            cluster_port,
            http,
            zone: None,
        }
    }

    /// Two groups on so many voters, and nodes 6 to 8 beside them.
    fn cluster(voters: u32) -> Table {
        let founders =
            (1..=voters).map(|id| Founder { node: NodeId(id), info: info(id) }).collect();
        let plan = InitPlan {
            cluster: ClusterId([1; 16]),
            hash_key: [0; 16],
            founders,
            data_groups: 2,
            replication: voters,
            limits: Default::default(),
        };
        let table = Table { feature_level: LEVEL_NEWEST, ..Table::found(&plan).unwrap() };
        let add = |table: Table, id| {
            table.after(&ConfigCommand::AddNode { node: NodeId(id), info: info(id) }).unwrap()
        };
        (6..=8).fold(table, add)
    }

    /// The node chooses, and the table takes it.
    fn turn(table: &mut Table, load: &Load, node: u32) -> Vec<Helper> {
        let node = NodeId(node);
        if let Some(wish) = load.wish(table, node) {
            *table = table.after(&wish).unwrap();
        }
        table.check().unwrap();
        held(table, node).into_values().collect()
    }

    #[test]
    fn before_the_upgrade_it_has_itself_drained() {
        let (mut table, node) = (Table { feature_level: 6, ..cluster(5) }, NodeId(6));
        assert_eq!(Load::default().wish(&table, node), Some(drain(node)));
        table.draining.insert(node);
        assert_eq!(Load::default().wish(&table, node), None);
    }

    #[test]
    fn its_coming_makes_a_plan_stale_and_its_choices_do_not() {
        let (mut table, mut load) = (cluster(5), Load::default());
        turn(&mut table, &load, 6);
        let came = table.version;
        load.entries.note([(GROUPS[0], 100)], 1.0);
        assert_eq!(turn(&mut table, &load, 6), [Helper::Secretary]);
        assert_eq!(table.shaped, came);
    }

    #[test]
    fn secretaries_fill_the_seats_and_stand_in_for_the_dead() {
        let (mut table, mut load) = (cluster(5), Load::default());
        load.entries.note(GROUPS.into_iter().zip([100, 1]), 1.0);
        assert_eq!(turn(&mut cluster(3), &load, 6), []);
        assert_eq!([8, 7, 6].map(|node| turn(&mut table, &load, node).len()), [1, 1, 0]);
        load.lost = vec![NodeId(7)];
        assert_eq!(turn(&mut table, &load, 6), [Helper::Secretary]);
        load.lost.clear();
        assert_eq!([6, 7, 8].map(|node| turn(&mut table, &load, node).len()), [1, 1, 0]);
        let votes = ConfigCommand::Replica { group: GROUPS[1], node: NodeId(8), wanted: true };
        assert_eq!(table.after(&votes), Err(ConfigRefusal::Draining(NodeId(8))));
    }

    #[test]
    fn it_observes_what_is_read_most_and_fits_until_that_is_long_over() {
        let sizes = GROUPS.map(|group| (group, 60)).into();
        let (mut table, mut load) = (cluster(5), Load { sizes, room: 100, ..Load::default() });
        load.entries.note(GROUPS.into_iter().zip([6, 6]), 1.0);
        load.reads.note(GROUPS.into_iter().zip([6, 7]), 1.0);
        let both = [Helper::Secretary, Helper::Observer];
        assert_eq!(turn(&mut table, &load, 6), both);
        let restarted = Load::resume(&held(&table, NodeId(6)));
        assert_eq!(turn(&mut table, &restarted, 6), both);
        load.reads.note([], 60.0);
        assert_eq!(turn(&mut table, &load, 6), both);
        load.reads.note([], 600.0);
        assert_eq!(turn(&mut table, &load, 6), [Helper::Secretary; 2]);
    }
}
