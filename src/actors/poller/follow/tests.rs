//! What the poller decides, for tables and times that are made up.

use super::*;
use crate::actors::liveness::PeerHealth;
use crate::ids::{ClusterId, TableVersion, Term};
use crate::shard::{Founder, GroupInfo, InitPlan, NodeInfo, Recovery, ReplicatedLimits};
use std::sync::LazyLock;

fn table() -> Arc<Table> {
    let founder = |id: u16| Founder {
        node: NodeId(id.into()),
        info: NodeInfo {
            incarnation: Incarnation(id.into()),
            quic: format!("127.0.0.1:{}", 1000 + id),
            redis: format!("127.0.0.1:{}", 1000 + id),
            cluster_port: format!("127.0.0.1:{}", 2000 + id),
            http: format!("127.0.0.1:{}", 3000 + id),
            zone: None,
        },
    };
    let plan = InitPlan {
        cluster: ClusterId([1; 16]),
        hash_key: [2; 16],
        founders: (1..=3).map(founder).collect(),
        data_groups: 2,
        replication: 3,
        limits: ReplicatedLimits::default(),
    };
    Arc::new(Table::found(&plan).unwrap())
}

fn told<'a>(
    now: u64,
    connected: &'a [NodeId],
    leaders: &'a BTreeMap<GroupId, NodeId>,
    replicas: &'a BTreeMap<GroupId, Seen>,
) -> Told<'a> {
    static HEALTH: LazyLock<Health> = LazyLock::new(Health::default);
    static NONE: BTreeSet<GroupId> = BTreeSet::new();
    static WON: Given = Given::new();
    static ALL: LazyLock<BTreeSet<GroupId>> = LazyLock::new(|| (0..100).map(GroupId).collect());
    Told {
        now: MonoMillis(now),
        node: NodeId(1),
        disk: Incarnation(1),
        living: &NONE,
        began: &ALL,
        unsure: false,
        connected,
        health: &HEALTH,
        disk_low: false,
        leaders,
        claimant: &|_| None,
        given: &WON,
        replicas,
        secretaries: &NONE,
        revision: replicas.len() as u64,
    }
}

/// A replica with which all is well.
const WELL: Seen = Seen {
    observer: false,
    belongs: true,
    forgotten: false,
    is_unread: false,
    era: Era { number: 0, mark: 0 },
    left_behind: None,
    disk: Some(Incarnation(1)),
};

fn all(groups: std::ops::Range<u32>, seen: Seen) -> BTreeMap<GroupId, Seen> {
    groups.map(|group| (GroupId(group), seen)).collect()
}

/// The table in its second version, changed.
fn changed(change: impl FnOnce(&mut Table)) -> Arc<Table> {
    let mut table = Table { version: TableVersion(2), ..Table::clone(&table()) };
    change(&mut table);
    Arc::new(table)
}

#[test]
fn a_replica_that_does_not_belong_says_hello_and_one_that_is_not_wanted_farewell() {
    let leaders = BTreeMap::from([0, 1, 2].map(|group| (GroupId(group), NodeId(2))));
    let mut follow = Follow::default();
    follow.learn(changed(|table| {
        table.groups.get_mut(&GroupId(2)).unwrap().replicas = vec![NodeId(2), NodeId(3)];
    }));
    let mut replicas = all(0..3, WELL);
    let disk = Incarnation(7);
    let newborn = Seen { belongs: false, disk: Some(disk), ..WELL };
    replicas.insert(GroupId(1), newborn);
    let said = |follow: &mut Follow, now, replicas: &_| {
        let steps = follow.step(&told(now, &[], &leaders, replicas)).into_iter();
        steps
            .filter(|step| matches!(step, Step::Join { .. } | Step::Leave { .. }))
            .collect::<Vec<_>>()
    };
    let join = |aloud| Step::Join { group: GroupId(1), disk, aloud };
    let leave = |forgotten, aloud| {
        let disk = Incarnation(1);
        Step::Leave { group: GroupId(2), disk, forgotten, aloud }
    };
    assert_eq!(said(&mut follow, 0, &replicas), [join(false), leave(false, false)]);
    assert!(said(&mut follow, 400, &replicas).is_empty());
    assert_eq!(said(&mut follow, 500, &replicas), [join(false), leave(false, false)]);
    assert_eq!(said(&mut follow, 1_500, &replicas), [join(true), leave(false, true)]);
    replicas.insert(GroupId(1), WELL);
    replicas.insert(GroupId(2), Seen { forgotten: true, ..WELL });
    assert_eq!(said(&mut follow, 3_500, &replicas), [leave(true, false)]);
}

#[test]
fn what_was_left_behind_is_kept_until_another_is_wished_for_in_its_place() {
    let leaders = BTreeMap::from([0, 1, 2].map(|group| (GroupId(group), NodeId(2))));
    let era = Era { number: 1, mark: 5 };
    let mut replicas = all(0..3, WELL);
    replicas.insert(GroupId(1), Seen { left_behind: Some(era), ..WELL });
    let recovered = |version, replicas: &[u32]| {
        let mut table = Table { version: TableVersion(version), ..Table::clone(&table()) };
        let info = table.groups.get_mut(&GroupId(1)).unwrap();
        let (node, disk) = (NodeId(2), Incarnation(2));
        info.recovery = Some(Recovery { era, node, disk });
        info.replicas = replicas.iter().copied().map(NodeId).collect();
        info.preferred_leader = node;
        Arc::new(table)
    };
    let mut follow = Follow::default();
    let mut leaves = |now, table: Arc<Table>| {
        follow.learn(table);
        let steps = follow.step(&told(now, &[], &leaders, &replicas));
        steps.iter().filter(|step| matches!(step, Step::Leave { .. })).count()
    };
    assert_eq!(leaves(0, table()), 0, "this table does not know of it");
    assert_eq!(leaves(1, recovered(2, &[2])), 0, "nobody wishes for it");
    assert_eq!(leaves(2, recovered(3, &[1, 2])), 1);
    // One that has not heard of it yet.
    let mut follow = Follow::default();
    follow.learn(recovered(2, &[2]));
    let steps = follow.step(&told(0, &[], &leaders, &all(0..3, WELL)));
    assert!(matches!(steps[0], Step::Adopt(_)), "{steps:?}");
    assert_eq!(steps[1..], [Step::LeaveBehind(GroupId(1), era)]);
    // Not the one that is to go on, and has not begun to.
    let replicas = all(1..2, WELL);
    let steps = follow.step(&Told {
        node: NodeId(2),
        disk: Incarnation(2),
        ..told(1, &[], &leaders, &replicas)
    });
    assert!(!steps.iter().any(|step| matches!(step, Step::LeaveBehind(..))), "{steps:?}");
}

#[test]
fn a_replica_that_cannot_be_read_says_only_farewell_and_only_if_its_group_was_never_recovered() {
    let leaders = BTreeMap::from([0, 1, 2].map(|group| (GroupId(group), NodeId(2))));
    let mut replicas = all(0..3, WELL);
    replicas.insert(GroupId(1), Seen { belongs: false, is_unread: true, ..WELL });
    let said = |is_wanted: bool, recovery| {
        let mut follow = Follow::default();
        follow.learn(changed(|table| {
            let info = table.groups.get_mut(&GroupId(1)).unwrap();
            info.replicas.retain(|node| is_wanted || *node != NodeId(1));
            info.recovery = recovery;
        }));
        follow.step(&told(0, &[], &leaders, &replicas)).split_off(1)
    };
    let era = Era { number: 1, mark: 5 };
    let recovered = Some(Recovery { era, node: NodeId(2), disk: Incarnation(2) });
    assert!(matches!(said(false, None)[..], [Step::Leave { .. }]));
    assert!(said(true, None).is_empty() && said(false, recovered).is_empty());
}

#[test]
fn a_replica_without_a_leader_asks_whether_it_still_belongs() {
    let (leaders, replicas) = (BTreeMap::new(), all(0..3, WELL));
    let mut follow = Follow::default();
    follow.learn(table());
    follow.step(&told(0, &[], &leaders, &replicas));
    let joins =
        |steps: Vec<Step>| steps.iter().filter(|step| matches!(step, Step::Join { .. })).count();
    assert_eq!(joins(follow.step(&told(2_900, &[], &leaders, &replicas))), 0);
    assert_eq!(joins(follow.step(&told(3_000, &[], &leaders, &replicas))), 3);
}

#[test]
fn a_disk_that_the_table_does_not_know_asks_to_be_known_and_starts_nothing() {
    let (leaders, replicas) = (BTreeMap::new(), BTreeMap::new());
    let mut follow = Follow::default();
    follow.learn(changed(|table| {
        table.nodes.get_mut(&NodeId(1)).unwrap().incarnation = Incarnation(9);
    }));
    let steps = follow.step(&told(0, &[], &leaders, &replicas));
    assert!(matches!(&steps[..], [Step::Adopt(_), Step::Enlist]), "{steps:?}");
    assert!(follow.step(&told(500, &[], &leaders, &replicas)).is_empty());
    assert_eq!(follow.step(&told(1_000, &[], &leaders, &replicas)), [Step::Enlist]);
    let mut barred = Table::clone(&changed(|_| ()));
    barred.version = TableVersion(3);
    barred.nodes.get_mut(&NodeId(1)).unwrap().incarnation = Incarnation(9);
    barred.barred.insert((NodeId(1), Incarnation(1)));
    follow.learn(Arc::new(barred));
    let steps = follow.step(&told(2_000, &[], &leaders, &replicas));
    assert!(matches!(&steps[..], [Step::Adopt(_)]), "{steps:?}");
}

#[test]
fn what_lives_here_runs_though_it_is_not_wanted_any_more() {
    let (leaders, replicas) = (BTreeMap::new(), all(0..2, WELL));
    let living = BTreeSet::from([GroupId(1), GroupId(2), GroupId(77)]);
    let mut follow = Follow::default();
    follow.learn(changed(|table| {
        table.groups.get_mut(&GroupId(2)).unwrap().replicas = vec![NodeId(2), NodeId(3)];
    }));
    let steps = follow.step(&Told { living: &living, ..told(0, &[], &leaders, &replicas) });
    assert!(matches!(&steps[..], [Step::Adopt(_), Step::Start(GroupId(2))]), "{steps:?}");
}

#[test]
fn a_founder_that_never_began_does_so_though_it_is_not_wanted_any_more() {
    let (leaders, replicas) = (BTreeMap::new(), all(0..2, WELL));
    let starts = |began: &[u32], unsure, change: &dyn Fn(&mut GroupInfo)| {
        let began: BTreeSet<GroupId> = began.iter().copied().map(GroupId).collect();
        let mut follow = Follow::default();
        follow.learn(changed(|table| {
            let info = table.groups.get_mut(&GroupId(2)).unwrap();
            info.replicas = vec![NodeId(2), NodeId(3)];
            change(info);
        }));
        let told = told(0, &[], &leaders, &replicas);
        let steps = follow.step(&Told { began: &began, unsure, ..told });
        steps.contains(&Step::Start(GroupId(2)))
    };
    assert!(starts(&[0, 1], false, &|_| ()));
    let behind: &dyn Fn(&mut GroupInfo) = &|info| info.left_behind = info.founders.clone();
    assert!(!starts(&[0, 1], false, behind), "its group was recovered without it");
    assert!(!starts(&[0, 1, 2], false, &|_| ()), "it was here, and has been let go");
    assert!(!starts(&[0, 1], true, &|_| ()), "it may have been here");
}

#[test]
fn the_log_is_mended_when_all_replicas_are_born_anew() {
    let leaders = BTreeMap::from([0, 1, 2].map(|group| (GroupId(group), NodeId(2))));
    let mut follow = Follow::default();
    follow.learn(table());
    let mut step = |now, replicas: &_| {
        let told = Told { unsure: true, ..told(now, &[], &leaders, replicas) };
        follow.step(&told).contains(&Step::Mend)
    };
    let mut replicas = all(0..3, WELL);
    replicas.insert(GroupId(2), Seen { forgotten: true, ..WELL });
    assert!(!step(0, &replicas));
    replicas.remove(&GroupId(2));
    assert!(!step(1, &replicas));
    replicas.insert(GroupId(2), Seen { belongs: false, disk: None, ..WELL });
    assert!(!step(2, &replicas), "it is not born yet");
    replicas.insert(GroupId(2), Seen { belongs: false, ..WELL });
    assert!(step(3, &replicas));
}

#[test]
fn a_new_table_is_adopted_once_and_its_replicas_started() {
    let (leaders, mut replicas) = (BTreeMap::new(), all(0..1, WELL));
    let mut follow = Follow::default();
    assert!(follow.step(&told(0, &[], &leaders, &replicas)).is_empty());
    follow.learn(table());
    let steps = follow.step(&told(1, &[], &leaders, &replicas));
    assert_eq!(steps, [Step::Adopt(table()), Step::Start(GroupId(1)), Step::Start(GroupId(2))]);
    replicas.extend(all(1..3, WELL));
    assert!(follow.step(&told(2, &[], &leaders, &replicas)).is_empty());
}

#[test]
fn the_peer_with_the_newest_table_is_asked_now_and_then() {
    let (leaders, replicas) = (BTreeMap::new(), BTreeMap::new());
    let peers = [NodeId(2), NodeId(3)];
    let mut follow = Follow::default();
    follow.offered(NodeId(2), TableStamp::of(4));
    follow.offered(NodeId(3), TableStamp::of(5));
    assert_eq!(follow.step(&told(0, &peers, &leaders, &replicas)), [Step::Ask(NodeId(3))]);
    assert!(follow.step(&told(500, &peers, &leaders, &replicas)).is_empty());
    assert_eq!(follow.step(&told(1_500, &peers[..1], &leaders, &replicas)), [Step::Ask(NodeId(2))]);
    follow.offered(NodeId(2), TableStamp::of(5));
    let asked = [(3_000, 4), (5_000, 5)].map(|(now, node)| {
        follow.step(&Told { node: NodeId(node), ..told(now, &peers, &leaders, &replicas) })
    });
    assert_ne!(asked[0], asked[1], "among equals, nodes ask different ones");
}

#[test]
fn an_observer_asks_for_nothing_until_it_is_not_wanted_any_more() {
    let leaders = BTreeMap::from([0, 1, 2].map(|group| (GroupId(group), NodeId(2))));
    let group = GroupId(2);
    let mut follow = Follow::default();
    let mut table = Table::clone(&changed(|table| {
        let info = table.groups.get_mut(&group).unwrap();
        (info.replicas, info.observers) = (vec![NodeId(2), NodeId(3)], vec![NodeId(1)]);
    }));
    follow.learn(Arc::new(table.clone()));
    let said = |follow: &mut Follow, now, replicas: &_| {
        let steps = follow.step(&told(now, &[], &leaders, replicas)).into_iter();
        let wanted = |step: &Step| !matches!(step, Step::Adopt(_) | Step::TellHelpers(..));
        steps.filter(wanted).collect::<Vec<_>>()
    };
    let mut replicas = all(0..2, WELL);
    assert_eq!(said(&mut follow, 0, &replicas), [Step::Start(group)]);
    let leave = |now, follow: &mut Follow, replicas: &_| {
        let steps = said(follow, now, replicas);
        matches!(steps[..], [Step::Leave { group: left, .. }] if left == group)
    };
    replicas.insert(group, WELL);
    assert!(leave(1, &mut follow, &replicas), "what it was before goes first");
    replicas.insert(group, Seen { observer: true, belongs: false, ..WELL });
    assert_eq!(said(&mut follow, 2, &replicas), []);
    table.version = TableVersion(3);
    table.groups.get_mut(&group).unwrap().observers.clear();
    follow.learn(Arc::new(table));
    assert!(leave(3, &mut follow, &replicas));
}

#[test]
fn helpers_are_told_until_it_is_known_and_secretaries_come_and_go() {
    let (leaders, replicas) = (BTreeMap::new(), all(0..3, WELL));
    let mut follow = Follow::default();
    let change = |follow: &mut Follow, edit: &dyn Fn(&mut Table)| {
        let mut table = Table::clone(follow.table.as_deref().unwrap_or(&table()));
        table.version.0 += 1;
        edit(&mut table);
        follow.learn(Arc::new(table));
    };
    let group = GroupId(1);
    let look = |follow: &mut Follow, secretaries: &[GroupId]| {
        let secretaries = secretaries.iter().copied().collect();
        let told = Told { secretaries: &secretaries, ..told(0, &[], &leaders, &replicas) };
        let steps = follow.step(&told);
        steps.into_iter().filter(|step| !matches!(step, Step::Adopt(_))).collect::<Vec<_>>()
    };
    change(&mut follow, &|table| {
        table.groups.get_mut(&group).unwrap().secretaries = vec![NodeId(1)];
    });
    let helpers = Helpers { observers: vec![], secretaries: vec![NodeId(1)] };
    let tell = Step::TellHelpers(group, helpers.clone());
    assert_eq!(look(&mut follow, &[]), [Step::Employ(group), tell]);
    assert_eq!(look(&mut follow, &[group]).len(), 1, "its mailbox was full");
    follow.told_helpers(group, helpers);
    assert_eq!(look(&mut follow, &[group]), []);
    change(&mut follow, &|table| {
        table.groups.get_mut(&group).unwrap().secretaries.clear();
    });
    let tell = Step::TellHelpers(group, Helpers::default());
    assert_eq!(look(&mut follow, &[group]), [Step::Dismiss(group), tell]);
}

#[test]
fn leads_go_where_they_belong_once_that_node_is_well() {
    let replicas = all(0..3, WELL);
    let mut follow = Follow::default();
    follow.learn(table());
    let preferred = table().groups[&GroupId(2)].preferred_leader;
    assert_ne!(preferred, NodeId(1), "the story needs another node");
    let leaders = BTreeMap::from([(GroupId(2), NodeId(1))]);
    let peers = [NodeId(2), NodeId(3)];
    let transfers = |steps: Vec<Step>| {
        steps.into_iter().filter(|step| matches!(step, Step::Transfer(..))).collect::<Vec<_>>()
    };
    let early = follow.step(&told(2_000, &peers, &leaders, &replicas));
    let wanted = Step::Transfer(GroupId(2), preferred);
    assert!(!transfers(early).contains(&wanted));
    let later = follow.step(&told(8_000, &peers, &leaders, &replicas));
    assert!(transfers(later).contains(&wanted));
}

#[test]
fn a_lead_goes_to_no_third_node_while_its_own_is_about_to_be_well() {
    let (table, group, replicas) = (table(), GroupId(2), all(0..3, WELL));
    let (preferred, peers) = (table.groups[&group].preferred_leader, [NodeId(2), NodeId(3)]);
    let third = peers.into_iter().find(|node| *node != preferred).unwrap();
    // This node leads all the data, and the third is known to live.
    let leaders =
        BTreeMap::from([(GroupId::CONFIG, third), (GroupId(1), NodeId(1)), (group, NodeId(1))]);
    let goes = |peers: &[NodeId]| {
        let mut follow = Follow::default();
        follow.learn(table.clone());
        follow
            .step(&told(2_000, peers, &leaders, &replicas))
            .contains(&Step::Transfer(group, third))
    };
    assert_eq!([goes(&[third]), goes(&peers)], [true, false]);
}

#[test]
fn a_lead_that_does_not_go_over_is_left_in_peace() {
    let replicas = all(0..3, WELL);
    let mut follow = Follow::default();
    follow.learn(table());
    let leaders = BTreeMap::from([(GroupId(2), NodeId(1))]);
    let mut attempts = |from: u64, to: u64| {
        let mut step = |now| follow.step(&told(now, &[NodeId(2), NodeId(3)], &leaders, &replicas));
        let is_transfer = |step: &Step| matches!(step, Step::Transfer(GroupId(2), _));
        (from..to).step_by(500).filter(|now| step(*now).iter().any(is_transfer)).count()
    };
    assert!(attempts(0, 15_000) >= 3, "it may have been a matter of a moment");
    let later = attempts(15_000, 600_000);
    assert!((5..20).contains(&later), "{later} times in ten minutes");
}

#[test]
fn a_lead_that_was_given_while_its_place_was_free_stays_until_that_node_was_away() {
    let replicas = all(0..3, WELL);
    let mut follow = Follow::default();
    follow.learn(table());
    let (group, preferred) = (GroupId(2), table().groups[&GroupId(2)].preferred_leader);
    assert_ne!(preferred, NodeId(1), "the story needs another node");
    let leaders = BTreeMap::from([(group, NodeId(1))]);
    let peers = [NodeId(2), NodeId(3)];
    let others: Vec<NodeId> = peers.into_iter().filter(|node| *node != preferred).collect();
    let given = BTreeMap::from([(group, (Term(5), others[0]))]);
    let mut returns = |now, peers: &[NodeId]| {
        let told = Told { given: &given, ..told(now, peers, &leaders, &replicas) };
        follow.step(&told).contains(&Step::Transfer(group, preferred))
    };
    for now in (0..60_000).step_by(500) {
        assert!(!returns(now, &peers), "after {now} ms");
    }
    assert!(!returns(60_000, &others));
    assert!((60_500..80_000).step_by(500).any(|now| returns(now, &peers)), "it is back");
}

#[test]
fn no_lead_goes_to_a_disk_that_is_slow_and_those_there_leave() {
    let replicas = all(0..3, WELL);
    let mut follow = Follow::default();
    follow.learn(table());
    let preferred = table().groups[&GroupId(2)].preferred_leader;
    let peers = [NodeId(2), NodeId(3)];
    let leaders = BTreeMap::from([(GroupId(2), NodeId(1))]);
    let slow = PeerHealth { disk_slow: true, ..PeerHealth::default() };
    let health = Health { peers: [(preferred, slow)].into(), ..Health::default() };
    let gives = |follow: &mut Follow, now, health: &Health| {
        let told = Told { health, ..told(now, &peers, &leaders, &replicas) };
        let steps = follow.step(&told);
        steps.contains(&Step::Transfer(GroupId(2), preferred))
    };
    gives(&mut follow, 0, &health);
    assert!(!gives(&mut follow, 8_000, &health));
    assert!(gives(&mut follow, 16_000, &Health::default()), "it is preferred again");
    // The same the other way round: what is slow is this node.
    let leaders = BTreeMap::from([(table_group_of(NodeId(1)), NodeId(1))]);
    let health = Health { slow: true, ..Health::default() };
    let told = Told { health: &health, ..told(24_000, &peers, &leaders, &replicas) };
    assert!(follow.step(&told).iter().any(|step| matches!(step, Step::Transfer(..))));
}

/// A group that `node` should lead.
fn table_group_of(node: NodeId) -> GroupId {
    let table = table();
    let mut groups = table.groups.iter();
    *groups.find(|(_, info)| info.preferred_leader == node).expect("it leads something").0
}

#[test]
fn the_leads_of_a_dead_node_are_dealt_by_what_all_know() {
    let table = changed(|table| {
        for (group, replicas) in [(1, [2, 3, 9]), (2, [1, 4, 9]), (3, [1, 3, 9])] {
            let (replicas, preferred_leader) = (replicas.map(NodeId).into(), NodeId(9));
            let info =
                GroupInfo { replicas, preferred_leader, ..table.groups[&GroupId(0)].clone() };
            table.groups.insert(GroupId(group), info);
        }
        table.groups.get_mut(&GroupId::CONFIG).unwrap().preferred_leader = NodeId(5);
        table.groups.get_mut(&GroupId::CONFIG).unwrap().replicas = vec![NodeId(5)];
    });
    let leaders = BTreeMap::from([2, 3].map(|group| (GroupId(group), NodeId(1))));
    let (peers, replicas) = ([2, 3, 4, 5].map(NodeId), all(2..4, WELL));
    let transfers = |other| {
        let mut follow = Follow::default();
        follow.learn(table.clone());
        let claimant = |group| (group == GroupId(1)).then_some(NodeId(other));
        let told = |now| Told { claimant: &claimant, ..told(now, &peers, &leaders, &replicas) };
        follow.step(&told(0));
        let steps = follow.step(&told(WELL_MILLIS + PLACEMENT_MILLIS)).into_iter();
        Vec::from_iter(steps.filter(|step| matches!(step, Step::Transfer(..))))
    };
    assert_eq!(transfers(2), [Step::Transfer(GroupId(3), NodeId(3))]);
    assert_eq!(transfers(3), []);
}
