//! Whether this node is ready: what `/readyz` says.
//!
//! It is about what *this* node can do, because of those who ask. Kubernetes starts the next pod of
//! a set, or stops the next one of a rolling update, when this one is ready. So:
//! - it is not ready while it has something to catch up with: its groups could not do without
//!   another replica;
//! - it is ready if it waits for others, however much is wrong with them: they may be started only
//!   after it.
//!
//! Of a group without a leader nobody can tell which it is. The node waits as long as it would take
//! to hear of a leader if there were one ([`PATIENCE_MILLIS`]), and then no longer.

use crate::actors::board::Board;
use crate::actors::identity::Kinship;
use crate::actors::shared::Shared;
use crate::ids::{GroupId, Incarnation, NodeId};
use crate::lock::locked;
use crate::net::http::Readiness;
use crate::net::message::{DISMISSED, NO_CLUSTER};
use crate::raft::quorum::majority;
use crate::shard::Table;
use crate::text::listed;
use crate::time::MonoMillis;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

/// How long a node waits for somebody to catch up with. Peers may have to learn its new address
/// first, which a cluster's DNS keeps from them for some seconds.
const PATIENCE_MILLIS: u64 = 10_000;

/// How a replica is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    /// It has had everything that its group had when it asked, and votes.
    Fresh,
    /// It is starting, or catches up.
    Behind,
    /// It counts for nothing until its group has let it in anew.
    Silent,
    /// The same, because its disk has forgotten something.
    Damaged,
    /// The same, and its group has no other replica.
    OnlyDamaged,
    /// Its group has gone on without what was committed here.
    Contradicted,
    /// It was given up.
    Failed,
}

/// What the node sees.
struct Seen<'a> {
    /// Since the node's start.
    now: MonoMillis,
    node: NodeId,
    disk: Incarnation,
    /// It was told with whom to found a cluster, not whom to join, and no cluster has dialled it.
    founds: bool,
    table: Option<&'a Table>,
    /// The replicas here.
    replicas: BTreeMap<GroupId, State>,
    /// Those that belong to their groups, whatever the table wishes, or may turn out to.
    members: BTreeSet<GroupId>,
    /// Whether somebody leads the group who can be reached from here.
    is_led: &'a dyn Fn(GroupId) -> bool,
}

/// See the module's first lines.
#[derive(Default)]
struct Doorkeeper {
    /// When a group that this node waits for was last seen with a leader.
    led: BTreeMap<GroupId, MonoMillis>,
}

impl Doorkeeper {
    fn judge(&mut self, seen: &Seen<'_>) -> Readiness {
        let mut readiness = Readiness::default();
        let Some(table) = seen.table else {
            match (seen.founds, seen.now.0 < PATIENCE_MILLIS) {
                (false, _) => readiness.reasons.push("waits until the cluster takes it in".into()),
                (true, true) => readiness.reasons.push("has just started, and looks around".into()),
                (true, false) => readiness.notes.push(format!("not initialised: it {NO_CLUSTER}")),
            }
            return readiness;
        };
        match Kinship::of(table, seen.node, seen.disk) {
            Kinship::Barred => readiness.reasons.push(DISMISSED.into()),
            Kinship::Stranger if self.may_be_helped(GroupId::CONFIG, seen) => readiness
                .reasons
                .push("its disk is new, and the cluster has not taken it back yet".into()),
            Kinship::Stranger => {
                readiness.notes.push("its disk is new, and nobody is there to take it back".into());
            }
            Kinship::Peer | Kinship::Unknown => self.judge_replicas(table, seen, &mut readiness),
        }
        readiness
    }

    fn judge_replicas(&mut self, table: &Table, seen: &Seen<'_>, readiness: &mut Readiness) {
        let mut held: BTreeMap<State, Vec<GroupId>> = BTreeMap::new();
        let mut alone = Vec::new();
        for group in &table.groups_on(seen.node).collect::<BTreeSet<_>>() | &seen.members {
            let state = seen.replicas.get(&group).copied().unwrap_or(State::Behind);
            let is_only = table.groups.get(&group).is_some_and(|it| it.replicas == [seen.node]);
            let is_last = is_only && state == State::Damaged && !(seen.is_led)(group);
            let state = if is_last { State::OnlyDamaged } else { state };
            let is_fresh = state == State::Fresh;
            let is_lost = matches!(state, State::Contradicted | State::Failed | State::OnlyDamaged);
            if is_fresh || (!is_lost && !self.may_be_helped(group, seen)) {
                self.led.remove(&group);
                alone.extend((!is_fresh).then_some(group));
            } else {
                held.entry(state).or_default().push(group);
            }
        }
        for (state, groups) in held {
            let why = match state {
                State::Fresh => continue,
                State::Behind => "the replica here has not caught up yet",
                State::Silent | State::Damaged => {
                    "the replica here counts for nothing until its group lets it in anew"
                }
                State::OnlyDamaged => {
                    "the only replica is damaged: keep this directory; a backup or `eraftd salvage` brings its keys into a new cluster"
                }
                State::Contradicted => {
                    "the group's leader lacks what is committed here: see the log of this node"
                }
                State::Failed => "the replica here has failed: see the log, and restart this node",
            };
            readiness.reasons.push(format!("{}: {why}", listed(&groups)));
        }
        if !alone.is_empty() {
            let why = "nobody is there to catch up with";
            readiness.notes.push(format!("{}: {why}", listed(&alone)));
        }
    }

    /// Whether a replica may still get from its group what it lacks.
    fn may_be_helped(&mut self, group: GroupId, seen: &Seen<'_>) -> bool {
        if (seen.is_led)(group) {
            self.led.insert(group, seen.now);
        }
        let led_at = self.led.get(&group).copied().unwrap_or_default();
        seen.now.since(led_at) < PATIENCE_MILLIS
    }
}

/// Whether a replica belongs to its group, or is still being read and may.
fn may_belong(board: &Board) -> bool {
    let is_unread = board.disk().is_none();
    let is_out = board.left_behind.load(Relaxed) || is_unread && board.failed.load(Relaxed);
    !is_out && (is_unread || board.belongs.load(Relaxed))
}

fn state(board: &Board, now: MonoMillis) -> State {
    let contradicted = board.contradicted.load(Relaxed);
    if board.left_behind.load(Relaxed) {
        State::Silent
    } else if board.forgotten.load(Relaxed) {
        State::Damaged
    } else if board.failed.load(Relaxed) {
        State::Failed
    } else if contradicted != 0 && now.since(MonoMillis(contradicted)) < PATIENCE_MILLIS {
        State::Contradicted
    } else if board.fresh.load(Relaxed) {
        State::Fresh
    } else {
        State::Behind
    }
}

/// For the HTTP port: how this node is whenever it is asked. `founds`: it was not told to join a
/// cluster.
pub(super) fn judge(
    shared: Arc<Shared>,
    disk: Incarnation,
    founds: bool,
) -> impl Fn() -> Readiness + Send + Sync {
    let doorkeeper = Mutex::new(Doorkeeper::default());
    move || {
        let (node, boards, connected) = (shared.node, shared.boards(), shared.peers.connected());
        let routing = shared.routing();
        let table = routing.as_ref().map(|routing| &**routing.table());
        let is_there = |one: &NodeId| *one == node || connected.contains(one);
        let is_led = |group: GroupId| match boards.get(&group) {
            Some(board) => board.leader().is_some_and(|leader| is_there(&leader)),
            // Nobody here knows; others could have one without this node.
            None => table.and_then(|table| table.groups.get(&group)).is_some_and(|info| {
                let others = info.replicas.iter().filter(|one| **one != node && is_there(one));
                others.count() >= majority(info.replicas.len())
            }),
        };
        let now = shared.mono();
        let seen = Seen {
            now,
            node,
            disk,
            founds: founds && shared.life.dialler().is_none(),
            table,
            replicas: boards.iter().map(|(group, board)| (*group, state(board, now))).collect(),
            members: boards.iter().filter(|it| may_belong(it.1)).map(|it| *it.0).collect(),
            is_led: &is_led,
        };
        let mut readiness = locked(&doorkeeper).judge(&seen);
        if shared.is_dismissed() {
            readiness.reasons = vec![DISMISSED.into()];
        } else if locked(&shared.life.doubled).go_on(now) {
            readiness.reasons = vec!["it is refused: another process with its id runs".into()];
            readiness.notes.clear();
        }
        let leaderless = boards.iter().filter(|(_, board)| board.leader().is_none());
        readiness.groups_without_leader = leaderless.map(|(group, _)| *group).collect();
        readiness
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::ClusterId;
    use crate::shard::{Founder, InitPlan, NodeInfo, ReplicatedLimits};

    const LATER: u64 = PATIENCE_MILLIS + 1;

    fn table() -> Table {
        let founder = |id: u32| Founder {
            node: NodeId(id),
            info: NodeInfo {
                incarnation: Incarnation(id.into()),
                quic: format!("h{id}:1"),
                redis: format!("h{id}:2"),
                cluster_port: format!("h{id}:3"),
                http: format!("h{id}:4"),
                zone: None,
            },
        };
        let plan = InitPlan {
            cluster: ClusterId([1; 16]),
            hash_key: [2; 16],
            founders: (1..=3).map(founder).collect(),
            data_groups: 1,
            replication: 3,
            limits: ReplicatedLimits::default(),
        };
        Table::found(&plan).unwrap()
    }

    /// Node 1 and its replicas of groups 0 and 1.
    fn seen<'a>(now: u64, table: Option<&'a Table>, states: [State; 2], led: bool) -> Seen<'a> {
        Seen {
            now: MonoMillis(now),
            node: NodeId(1),
            disk: Incarnation(1),
            founds: true,
            table,
            replicas: (0..).map(GroupId).zip(states).collect(),
            members: BTreeSet::new(),
            is_led: if led { &|_| true } else { &|_| false },
        }
    }

    fn is_ready(doorkeeper: &mut Doorkeeper, seen: &Seen<'_>) -> bool {
        doorkeeper.judge(seen).is_ready()
    }

    #[test]
    fn it_is_ready_once_it_has_caught_up() {
        let (table, mut doorkeeper) = (table(), Doorkeeper::default());
        let table = Some(&table);
        let behind = [State::Fresh, State::Behind];
        let readiness = doorkeeper.judge(&seen(5, table, behind, true));
        assert_eq!(readiness.reasons, ["g1: the replica here has not caught up yet"]);
        assert!(!is_ready(&mut doorkeeper, &seen(99 * LATER, table, behind, true)), "however long");
        let mut lacking = seen(6, table, [State::Fresh; 2], true);
        assert!(is_ready(&mut doorkeeper, &lacking));
        lacking.replicas.clear();
        assert!(!is_ready(&mut doorkeeper, &lacking), "they are not started");
    }

    #[test]
    fn a_voter_on_its_way_out_has_to_catch_up_too() {
        let (mut table, mut doorkeeper) = (table(), Doorkeeper::default());
        table.groups.get_mut(&GroupId(1)).unwrap().replicas = vec![NodeId(2), NodeId(3)];
        let mut seen = seen(5, Some(&table), [State::Fresh, State::Behind], true);
        assert!(is_ready(&mut doorkeeper, &seen));
        seen.members.insert(GroupId(1));
        assert!(!is_ready(&mut doorkeeper, &seen));
    }

    #[test]
    fn groups_that_lack_others_do_not_keep_those_others_from_starting() {
        let (table, mut doorkeeper) = (table(), Doorkeeper::default());
        let table = Some(&table);
        for state in [State::Behind, State::Silent, State::Damaged] {
            let states = [state; 2];
            assert!(!is_ready(&mut doorkeeper, &seen(1, table, states, false)), "{state:?}");
            assert!(is_ready(&mut doorkeeper, &seen(LATER, table, states, false)), "{state:?}");
            // Now that there is somebody, there is something to get.
            assert!(!is_ready(&mut doorkeeper, &seen(2 * LATER, table, states, true)));
            assert!(!is_ready(&mut doorkeeper, &seen(2 * LATER + 9, table, states, false)));
            assert!(is_ready(&mut doorkeeper, &seen(3 * LATER, table, states, false)));
        }
        for state in [State::Failed, State::Contradicted] {
            let states = [State::Fresh, state];
            let seen = seen(9 * LATER, table, states, false);
            assert!(!is_ready(&mut doorkeeper, &seen), "{state:?}: nobody can help it");
        }
    }

    #[test]
    fn the_only_replica_is_not_waited_for_when_it_is_damaged() {
        let (mut table, mut doorkeeper) = (table(), Doorkeeper::default());
        table.groups.get_mut(&GroupId(1)).unwrap().replicas = vec![NodeId(1)];
        let seen = seen(LATER, Some(&table), [State::Fresh, State::Damaged], false);
        assert!(doorkeeper.judge(&seen).reasons[0].starts_with("g1: the only replica is damaged"));
    }

    #[test]
    fn what_waits_for_init_is_ready_and_what_joins_is_not() {
        let mut doorkeeper = Doorkeeper::default();
        let early = seen(1, None, [State::Behind; 2], false);
        assert!(!is_ready(&mut doorkeeper, &early), "its cluster may be there, and its disk new");
        let later = seen(LATER, None, [State::Behind; 2], false);
        let readiness = doorkeeper.judge(&later);
        assert!(readiness.is_ready() && readiness.notes[0].contains("eraftctl init"));
        assert!(!is_ready(&mut doorkeeper, &Seen { founds: false, ..later }));
    }

    #[test]
    fn a_new_disk_waits_for_its_cluster_if_there_is_one() {
        let (table, mut doorkeeper) = (table(), Doorkeeper::default());
        let stranger = |now, led| Seen {
            disk: Incarnation(9),
            ..seen(now, Some(&table), [State::Behind; 2], led)
        };
        assert!(!is_ready(&mut doorkeeper, &stranger(LATER, true)));
        assert!(is_ready(&mut doorkeeper, &stranger(3 * LATER, false)));
        let mut barred = table.clone();
        barred.barred.insert((NodeId(1), Incarnation(1)));
        let barred = seen(LATER, Some(&barred), [State::Fresh; 2], true);
        assert!(doorkeeper.judge(&barred).reasons[0].contains("stop this process"));
    }
}
