//! What the poller decides: a plain struct, told the time and what is known, that says what to do next.

use super::kept::{Given, Kept};
use crate::actors::identity::Kinship;
use crate::actors::liveness::Health;
use crate::ids::{Era, GroupId, Incarnation, NodeId};
use crate::shard::{Helper, LeaderPlan, Table, TableStamp};
use crate::time::MonoMillis;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Between two looks at who leads what, milliseconds.
const PLACEMENT_MILLIS: u64 = 2_000;
/// From this feature level on the table can be told who should lead a group.
const LEVEL_PREFERENCES: u32 = 2;
/// Leads handed over at one look: each wakes a group.
const TRANSFERS_MAX: usize = 32;
/// A lead that does not go over, or comes back again and again, is handed over so often at the usual pace, and
/// then less and less often: its clients wait each time.
const TRANSFERS_QUICK: u32 = 3;
const TRANSFER_MILLIS_MAX: u64 = 64_000;
/// Attempts are forgotten after this long without another one, milliseconds.
const TRANSFERS_FORGOTTEN_MILLIS: u64 = 2 * TRANSFER_MILLIS_MAX;
/// A node is taken for well when it has been connected for this long, milliseconds: a lead is not
/// handed to one that comes and goes.
const WELL_MILLIS: u64 = 4_000;
/// A question for a newer table is repeated after this long, milliseconds.
const ASK_MILLIS: u64 = 1_000;

/// A node that the cluster knows by another disk says so again after this, milliseconds.
const ENLIST_MILLIS: u64 = 1_000;
/// A replica that hears no leader for so long says hello again, milliseconds: it may have been removed.
const LEADERLESS_MILLIS: u64 = 3_000;
/// Between two words to a group: the first time, and at most, milliseconds.
const WORD_MILLIS: u64 = 500;
const WORD_MILLIS_MAX: u64 = 8_000;

/// What the node knows of a replica here.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// It is a copy for reading, and never belongs.
    pub observer: bool,
    /// It belongs to its group, as far as it knows.
    pub belongs: bool,
    /// Its disk has forgotten what it promised.
    pub forgotten: bool,
    /// It was given up before it had read whether it belongs, and its era.
    pub is_unread: bool,
    /// The era of its group that it is in.
    pub era: Era,
    /// Its group was recovered without it, and goes on in this era.
    pub left_behind: Option<Era>,
    /// The disk by which it is known, once that is read.
    pub disk: Option<Incarnation>,
}

/// What the node knows at one moment.
pub struct Told<'a> {
    /// The time.
    pub now: MonoMillis,
    /// This node.
    pub node: NodeId,
    /// Its disk.
    pub disk: Incarnation,
    /// Groups that live in the log here.
    pub living: &'a BTreeSet<GroupId>,
    /// Groups of which a replica is here, or was.
    pub began: &'a BTreeSet<GroupId>,
    /// Something is lost in the log here, and nobody knows whose.
    pub unsure: bool,
    /// The peers connected now.
    pub connected: &'a [NodeId],
    /// How the nodes are.
    pub health: &'a Health,
    /// The disk here is nearly full.
    pub disk_low: bool,
    /// Who leads each group with a replica here.
    pub leaders: &'a BTreeMap<GroupId, NodeId>,
    /// Who says that it leads a group.
    pub claimant: &'a dyn Fn(GroupId) -> Option<NodeId>,
    /// The leads that the leader before gave to this node.
    pub given: &'a Given,
    /// The groups with a replica here.
    pub replicas: &'a BTreeMap<GroupId, Seen>,
    /// The groups with a secretary here.
    pub secretaries: &'a BTreeSet<GroupId>,
    /// Raised whenever the former two change.
    pub revision: u64,
}

/// What to do.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// Look by this table from now on.
    Adopt(Arc<Table>),
    /// Start a replica of this group.
    Start(GroupId),
    /// Say to the nodes of the group that its replica here wants to belong to it; `aloud`: to all nodes.
    Join {
        /// The group.
        group: GroupId,
        /// The disk by which the replica is known.
        disk: Incarnation,
        /// The group's nodes alone may not be those who lead it.
        aloud: bool,
    },
    /// Ask them whether the group can do without it.
    Leave {
        /// The group.
        group: GroupId,
        /// The disk by which the replica is known.
        disk: Incarnation,
        /// It has forgotten what it promised.
        forgotten: bool,
        /// The group's nodes alone may not be those who lead it.
        aloud: bool,
    },
    /// Tell the replica here that its group has gone on without it, in this era.
    LeaveBehind(GroupId, Era),
    /// Ask to be known by this disk.
    Enlist,
    /// Every group that should be here is: nothing that was lost is missing any more.
    Mend,
    /// Ask this node for its table.
    Ask(NodeId),
    /// This node leads the group; hand the lead over.
    Transfer(GroupId, NodeId),
    /// Somebody moved the lead of this group here: the table should say so.
    Prefer(GroupId),
    /// Pass this group's entries on.
    Employ(GroupId),
    /// Pass them on no more.
    Dismiss(GroupId),
    /// Tell the replica here of its group's helpers; answered by [`Follow::told_helpers`].
    TellHelpers(GroupId, Helpers),
}

/// A group's helpers, as the table names them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Helpers {
    /// They are fed, for reading.
    pub observers: Vec<NodeId>,
    /// They pass entries on.
    pub secretaries: Vec<NodeId>,
}

/// See the module's first lines.
#[derive(Debug, Default)]
pub struct Follow {
    table: Option<Arc<Table>>,
    adopted: Option<TableStamp>,
    /// Nothing was to be started or said by this table while the replicas were these.
    complete: Option<(TableStamp, u64)>,
    /// The newest one that each peer says it has.
    offered: BTreeMap<NodeId, TableStamp>,
    asked_at: Option<MonoMillis>,
    /// What the replicas here know of their helpers; who is not in it knows of none.
    helpers: BTreeMap<GroupId, Helpers>,
    /// All of it was as it should be when this table and these replicas were looked at.
    helped: Option<(TableStamp, u64)>,
    connected_since: BTreeMap<NodeId, MonoMillis>,
    placed_at: MonoMillis,
    enlisted_at: Option<MonoMillis>,
    leaderless_since: BTreeMap<GroupId, MonoMillis>,
    /// When the next word to a group is due, and how many there were.
    words: BTreeMap<GroupId, (MonoMillis, u32)>,
    /// Leads that somebody wanted to be here.
    kept: Kept,
    /// When leads were handed over last, and how many times.
    handed: BTreeMap<GroupId, (MonoMillis, u32)>,
    /// Everything was led from where it should be, when this was so.
    settled: Option<Placement>,
}

/// What decides who should lead what.
#[derive(Debug, PartialEq, Eq)]
struct Placement {
    table: TableStamp,
    revision: u64,
    well: BTreeSet<NodeId>,
    slow: BTreeSet<NodeId>,
}

impl Follow {
    /// The newest table seen; version 0 for none.
    #[must_use]
    pub fn known(&self) -> TableStamp {
        self.table.as_ref().map(|table| table.stamp()).unwrap_or_default()
    }

    /// A table was read, here or from a peer. Older ones, and those of another cluster, are ignored.
    pub fn learn(&mut self, table: Arc<Table>) {
        let newer = self
            .table
            .as_ref()
            .is_none_or(|known| known.stamp() < table.stamp() && known.cluster == table.cluster);
        let completes = self.table.as_ref().is_some_and(|known| {
            let is_same = (known.stamp(), known.cluster) == (table.stamp(), table.cluster);
            is_same && known.lacks_settings() && !table.lacks_settings()
        });
        if completes {
            self.adopted = None;
        }
        if newer || completes {
            self.table = Some(table);
            self.asked_at = None;
        }
    }

    /// A peer has said which table it has.
    pub fn offered(&mut self, peer: NodeId, table: TableStamp) {
        self.offered.insert(peer, table);
    }

    /// What to do now.
    pub fn step(&mut self, told: &Told<'_>) -> Vec<Step> {
        let mut steps = Vec::new();
        self.connected_since.retain(|node, _| told.connected.contains(node));
        for node in told.connected {
            self.connected_since.entry(*node).or_insert(told.now);
        }
        self.ask(told, &mut steps);
        let Some(table) = self.table.clone() else { return steps };
        if self.adopted != Some(table.stamp()) {
            self.adopted = Some(table.stamp());
            steps.push(Step::Adopt(table.clone()));
        }
        match Kinship::of(&table, told.node, told.disk) {
            Kinship::Peer => self.host(&table, told, &mut steps),
            // It was replaced, for ever.
            Kinship::Barred | Kinship::Unknown => {}
            Kinship::Stranger => {
                if self.enlisted_at.is_none_or(|at| told.now.since(at) >= ENLIST_MILLIS) {
                    self.enlisted_at = Some(told.now);
                    steps.push(Step::Enlist);
                }
            }
        }
        self.help(&table, told, &mut steps);
        self.keep(&table, told);
        if told.now.since(self.placed_at) >= PLACEMENT_MILLIS {
            self.placed_at = told.now;
            if table.feature_level >= LEVEL_PREFERENCES {
                steps.extend(self.kept.sure(told.now).map(Step::Prefer));
            }
            self.place(&table, told, &mut steps);
        }
        steps
    }

    /// A replica here has been told of its group's helpers.
    pub fn told_helpers(&mut self, group: GroupId, helpers: Helpers) {
        self.helpers.insert(group, helpers);
    }

    /// Secretaries here, and what replicas here should know of their helpers. A replica that starts
    /// learns of them from the table.
    fn help(&mut self, table: &Table, told: &Told<'_>, steps: &mut Vec<Step>) {
        let looked_at = Some((table.stamp(), told.revision));
        if self.helped == looked_at {
            return;
        }
        let before = steps.len();
        let wanted: BTreeSet<GroupId> = table.helped_by(told.node, Helper::Secretary).collect();
        steps.extend(wanted.difference(told.secretaries).copied().map(Step::Employ));
        steps.extend(told.secretaries.difference(&wanted).copied().map(Step::Dismiss));
        self.helpers.retain(|group, _| told.replicas.contains_key(group));
        for group in told.replicas.keys() {
            let Some(info) = table.groups.get(group) else { continue };
            let known = self.helpers.get(group);
            let (observers, secretaries) =
                known.map_or((&[][..], &[][..]), |known| (&known.observers, &known.secretaries));
            if (observers, secretaries) != (&info.observers, &info.secretaries) {
                let (observers, secretaries) = (info.observers.clone(), info.secretaries.clone());
                steps.push(Step::TellHelpers(*group, Helpers { observers, secretaries }));
            }
        }
        self.helped = looked_at.filter(|_| steps.len() == before);
    }

    /// Replicas: those that should run, and what they have to say to their groups.
    fn host(&mut self, table: &Table, told: &Told<'_>, steps: &mut Vec<Step>) {
        let looked_at = Some((table.stamp(), told.revision));
        if self.complete == looked_at {
            return;
        }
        let members: BTreeSet<GroupId> = table.groups_on(told.node).collect();
        let observed: BTreeSet<GroupId> = table.helped_by(told.node, Helper::Observer).collect();
        let mut runs: BTreeSet<GroupId> = members.union(&observed).copied().collect();
        // What lives here runs, wanted or not: its group may still need it.
        runs.extend(told.living.iter().filter(|group| table.groups.contains_key(group)));
        // So does a founder that never began: the others may be too few to begin without it, and to let it go.
        let founded = table.founded_by(told.node, told.disk);
        runs.extend(founded.filter(|group| !told.unsure && !told.began.contains(group)));
        let missing: Vec<GroupId> =
            runs.into_iter().filter(|group| !told.replicas.contains_key(group)).collect();
        let all_run = missing.is_empty();
        let all_well = all_run && !told.replicas.values().any(|one| one.forgotten);
        steps.extend(missing.into_iter().map(Step::Start));
        self.leaderless_since.retain(|group, _| told.replicas.contains_key(group));
        self.words.retain(|group, _| told.replicas.contains_key(group));
        let mut all_know = true;
        for (&group, seen) in told.replicas {
            let Some(disk) = seen.disk else { continue };
            if told.leaders.contains_key(&group) {
                self.leaderless_since.remove(&group);
            }
            let since = match told.leaders.contains_key(&group) {
                true => told.now,
                false => *self.leaderless_since.entry(group).or_insert(told.now),
            };
            let is_lost = told.now.since(since) >= LEADERLESS_MILLIS;
            // What is wanted otherwise than it is goes first.
            let is_wanted = if seen.observer { &observed } else { &members }.contains(&group);
            let leaves = seen.forgotten || seen.left_behind.is_some() || !is_wanted;
            let era = table.groups.get(&group).map_or(0, |info| info.era().number);
            // What is unread is of no use to its group, and may have been left behind.
            if seen.is_unread && (is_wanted || era > 0) {
                self.words.remove(&group);
                continue;
            }
            // What was left behind stays where it is, for a person to look at, until a person wishes for
            // another replica in its place: in a table that knows of the recovery.
            let is_kept = match seen.left_behind {
                Some(own) => !is_wanted || era < own.number,
                None => seen.belongs && seen.era.number < era,
            };
            // Peers tell only those that were wished for, and not a voter that was on its way out.
            let recovery = table.groups.get(&group).and_then(|info| info.recovery);
            if let Some(recovery) = recovery.filter(|_| is_kept && seen.left_behind.is_none())
                && recovery.node != told.node
            {
                steps.push(Step::LeaveBehind(group, recovery.era));
                all_know = false;
            }
            if is_kept || (!leaves && (seen.observer || (seen.belongs && !is_lost))) {
                self.words.remove(&group);
                continue;
            }
            let (due, count) = self.words.entry(group).or_insert((told.now, 0));
            if *due > told.now {
                continue;
            }
            let pause = (WORD_MILLIS << (*count).min(8)).min(WORD_MILLIS_MAX);
            *due = MonoMillis(told.now.0 + pause);
            *count += 1;
            let (aloud, forgotten) = (count.is_multiple_of(3), seen.forgotten);
            steps.push(match leaves {
                true => Step::Leave { group, disk, forgotten, aloud },
                false => Step::Join { group, disk, aloud },
            });
        }
        if told.unsure && all_well && told.replicas.values().all(|one| one.disk.is_some()) {
            steps.push(Step::Mend);
        }
        // Else something is to be looked at again though nothing changes.
        let waits = told.unsure || !self.words.is_empty() || !self.leaderless_since.is_empty();
        self.complete = looked_at.filter(|_| all_run && all_know && !waits);
    }

    fn ask(&mut self, told: &Told<'_>, steps: &mut Vec<Step>) {
        if self.asked_at.is_some_and(|at| told.now.since(at) < ASK_MILLIS) {
            return;
        }
        let known = self.known();
        let newer = self.offered.iter().filter(|(node, _)| told.connected.contains(node));
        // Among equals not all nodes ask the same one: a table may have a megabyte.
        let best = newer.max_by_key(|(node, newest)| (**newest, node.0 ^ told.node.0));
        if let Some((node, newest)) = best
            && *newest > known
        {
            self.asked_at = Some(told.now);
            steps.push(Step::Ask(*node));
        }
    }

    /// Looks whether leads were given to this node though another one was there that the table prefers.
    fn keep(&mut self, table: &Table, told: &Told<'_>) {
        let is_fit = |node: &NodeId| {
            let is_slow = told.health.peers.get(node).is_some_and(|peer| peer.disk_slow);
            !is_slow && !told.health.is_lost(*node)
        };
        let fit = told.connected.iter().copied().filter(is_fit).collect();
        self.kept.look(table, told.given, fit, told.revision, told.now);
    }

    fn place(&mut self, table: &Table, told: &Told<'_>, steps: &mut Vec<Step>) {
        let now = self.placement(table, told);
        // There may be thousands of groups, and mostly nothing has changed.
        if self.settled.as_ref() == Some(&now) {
            return;
        }
        let mut alive = now.well.clone();
        // Who leads is alive, whatever the connection says.
        alive.extend(told.leaders.values());
        // A slow disk is no place for leads, unless all are slow.
        if !alive.is_subset(&now.slow) {
            alive.retain(|node| !now.slow.contains(node));
        }
        // A disk that is nearly full keeps the leads it has, since it refuses writes, but gets no more.
        let is_low = |node: &NodeId| match told.health.peers.get(node) {
            Some(peer) => peer.disk_low,
            None => *node == told.node && told.disk_low,
        };
        // Two nodes that knew only their own groups could each take the other for less busy, for ever.
        let leader = |group| told.leaders.get(&group).copied().or_else(|| (told.claimant)(group));
        let all = table.groups.keys().filter_map(|group| Some((*group, leader(*group)?)));
        let transfers = LeaderPlan::new(table, &alive, &all.collect()).transfers(told.leaders);
        let own = transfers.into_iter().filter(|transfer| transfer.from == told.node);
        let own: Vec<_> = own.filter(|transfer| !self.kept.stays(transfer.group)).collect();
        // The lead will go there in a moment. Who got it before would take it for one that a person has moved.
        let is_coming = |node: &NodeId| {
            told.connected.contains(node)
                && !alive.contains(node)
                && !now.slow.contains(node)
                && !told.health.is_lost(*node)
        };
        let waits = |group| !told.health.slow && is_coming(&table.groups[group].preferred_leader);
        let is_settled = own.is_empty();
        let own: Vec<_> = own.iter().filter(|transfer| !waits(&transfer.group)).collect();
        self.settled = is_settled.then_some(now);
        let now = told.now;
        self.handed.retain(|_, (last, _)| now.since(*last) < TRANSFERS_FORGOTTEN_MILLIS);
        let is_due = |group: &GroupId| {
            self.handed.get(group).is_none_or(|(last, count)| now.since(*last) >= pause_of(*count))
        };
        let due = own.iter().filter(|transfer| !is_low(&transfer.to) && is_due(&transfer.group));
        let due: Vec<_> = due.take(TRANSFERS_MAX).collect();
        for transfer in due {
            let handed = self.handed.entry(transfer.group).or_insert((now, 0));
            *handed = (now, handed.1 + 1);
            steps.push(Step::Transfer(transfer.group, transfer.to));
        }
    }

    /// What the places of the leads depend on.
    fn placement(&self, table: &Table, told: &Told<'_>) -> Placement {
        let well = self.connected_since.iter().filter(|(node, at)| {
            told.now.since(**at) >= WELL_MILLIS && !told.health.is_lost(**node)
        });
        let well: BTreeSet<NodeId> = well.map(|(node, _)| *node).chain([told.node]).collect();
        let peers = told.health.peers.iter().filter(|(_, peer)| peer.disk_slow);
        let own = Some(told.node).filter(|_| told.health.slow);
        let slow: BTreeSet<NodeId> = peers.map(|(node, _)| *node).chain(own).collect();
        Placement { table: table.stamp(), revision: told.revision, well, slow }
    }
}

/// Between a hand-over and the next one of the same lead, after so many, milliseconds.
fn pause_of(count: u32) -> u64 {
    let doubled = count.saturating_sub(TRANSFERS_QUICK).min(16);
    // Looks are not quite as far apart as they should be.
    ((PLACEMENT_MILLIS / 2) << doubled).min(TRANSFER_MILLIS_MAX)
}

#[cfg(test)]
mod tests;
