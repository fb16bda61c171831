//! Three nodes, to which one thing happens at a time.

use super::*;
use crate::ids::{Index, Term};
use crate::net::message::ReplicaProgress;
use crate::report::plan::tests::cluster;
use crate::report::said::Endpoint;
use crate::report::status::tests::node_with;

const ALL: [u32; 3] = [1, 2, 3];

fn replica(group: u32, role: &str) -> GroupStatus {
    GroupStatus {
        group: GroupId(group),
        role: role.into(),
        term: Term(2),
        leader: Some(NodeId(1)),
        voters: ALL.map(NodeId).to_vec(),
        commit: Index(9_000),
        applied: Index(9_000),
        last: Index(9_000),
        ..GroupStatus::default()
    }
}

fn progress(node: u32, matched: u64) -> ReplicaProgress {
    ReplicaProgress {
        node: NodeId(node),
        matched: Index(matched),
        state: "replicate".into(),
        active: true,
        observer: false,
        relayed_by: None,
        snapshot_percent: None,
    }
}

/// Three nodes with replicas of all three groups; node 1 leads them.
fn whole() -> Vec<Said> {
    let said = |node: u32| {
        let of = |group| match node {
            1 => {
                let progress = vec![progress(2, 9_000), progress(3, 8_999)];
                GroupStatus { progress, ..replica(group, "leader") }
            }
            _ => replica(group, "follower"),
        };
        let mut status = node_with(node, of(0));
        status.groups.extend([of(1), of(2)]);
        status.connected = ALL.into_iter().filter(|one| *one != node).map(NodeId).collect();
        (Endpoint { address: format!("h{node}:1"), node: Some(NodeId(node)) }, Ok(status))
    };
    ALL.map(said).into()
}

fn silence(said: &mut [Said], node: usize) {
    said[node - 1].1 = Err("no answer".into());
}

fn status(said: &mut [Said], node: usize) -> &mut NodeStatus {
    said[node - 1].1.as_mut().unwrap()
}

fn problems(said: &[Said]) -> Vec<String> {
    lines(&Health::new(Some(&cluster()), said).problems())
}

fn can_stop(said: &[Said]) -> [bool; 3] {
    let table = cluster();
    ALL.map(|node| Health::new(Some(&table), said).obstacles(NodeId(node)).is_empty())
}

#[test]
fn nothing_is_wrong_with_a_whole_cluster_and_any_node_may_stop() {
    assert_eq!(problems(&whole()), Vec::<String>::new());
    assert_eq!(can_stop(&whole()), [true; 3]);
    assert_eq!(Health::new(None, &whole()).obstacles(NodeId(1)).len(), 1, "who knows");
}

#[test]
fn a_leader_without_a_majority_does_not_count_as_serving() {
    let spare = |said: &[Said]| Health::new(Some(&cluster()), said).spare(GroupId(1));
    let mut said = whole();
    assert_eq!(spare(&said), Some(1));
    silence(&mut said, 3);
    assert_eq!(spare(&said), Some(0));
    silence(&mut said, 2);
    assert_eq!(spare(&said), None);
}

#[test]
fn a_dead_node_is_named_once_and_the_others_must_stay() {
    let mut said = whole();
    silence(&mut said, 3);
    assert_eq!(problems(&said), ["node 3: does not answer: no answer"]);
    assert_eq!(can_stop(&said), [false, false, true], "what is dead may be");
}

#[test]
fn a_node_is_held_by_the_groups_that_have_it_and_by_those_that_cannot_tell() {
    let table = cluster();
    let held = |said: &[Said], node| {
        let health = Health::new(Some(&table), said);
        health.why_held(NodeId(node), &health.holding(NodeId(node)))
    };
    let mut said = whole();
    assert_eq!(held(&said, 3).unwrap(), "node 3 is still a member of g0, g1, g2");
    assert_eq!(held(&said, 4), None);
    (1..=3).for_each(|node| drop(status(&mut said, node).groups.pop()));
    let unknown = held(&said, 4).unwrap();
    assert!(
        unknown.starts_with("no leader tells whether node 4 is a member: group 2: has no living")
    );
    assert!(unknown.contains("eraftctl recover"), "{unknown}");
    assert!(
        held(&said, 3).unwrap().starts_with("node 3 is still a member of g0, g1, and no leader")
    );
    silence(&mut said, 2);
    assert!(
        held(&said, 4).unwrap().contains("member: node 2: does not answer: no answer; group 2")
    );
}

#[test]
fn a_replica_that_is_behind_or_cut_off_does_not_stand_in_for_another() {
    let mut behind = whole();
    status(&mut behind, 1).groups[2].progress[0].matched = Index(10);
    assert_eq!(problems(&behind), ["group 2, node 2: its replica lacks 8990 entries"]);
    assert_eq!(can_stop(&behind), [false, true, false]);
    let mut unapplied = whole();
    status(&mut unapplied, 2).groups[1].applied = Index(0);
    assert_eq!(can_stop(&unapplied), [false, true, false]);
    let mut cut_off = whole();
    status(&mut cut_off, 1).connected.retain(|node| *node != NodeId(2));
    let everywhere = "groups 0, 1, 2, node 2: its replica is cut off from the leader, node 1";
    assert_eq!(problems(&cut_off), [everywhere]);
    assert_eq!(can_stop(&cut_off), [false, true, false]);
    let mut failed = whole();
    status(&mut failed, 2).groups[1] =
        GroupStatus { group: GroupId(1), role: "failed".into(), ..GroupStatus::default() };
    assert!(problems(&failed)[0].starts_with("group 1, node 2: its replica has failed"));
    assert_eq!(can_stop(&failed), [false, true, false]);
}

#[test]
fn a_slow_disk_does_not_stand_in_for_a_quick_one() {
    let mut said = whole();
    status(&mut said, 3).disk_slow = true;
    assert_eq!(can_stop(&said), [false, false, true]);
    (1..=2).for_each(|node| status(&mut said, node).disk_slow = true);
    assert_eq!(can_stop(&said), [true; 3]);
}

#[test]
fn what_a_leader_remembers_does_not_make_a_replica_sound() {
    let wiped = GroupStatus { voters: Vec::new(), ..replica(1, "joining") };
    let restarted = GroupStatus { leader: None, ..replica(1, "follower") };
    let outdated = GroupStatus { term: Term(1), ..replica(1, "follower") };
    let estranged = "does not follow the leader, node 1, yet";
    for (own, why) in [
        (wiped, "waits for its group to let it in"),
        (replica(1, "learner"), "learns, and has no vote yet"),
        (replica(1, "observer"), estranged),
        (restarted, estranged),
        (outdated, estranged),
    ] {
        let mut said = whole();
        status(&mut said, 2).groups[1] = own;
        assert_eq!(problems(&said), [format!("group 1, node 2: its replica {why}")]);
        assert_eq!(can_stop(&said), [false, true, false]);
    }
}

#[test]
fn a_group_without_any_living_replica_is_named_first() {
    let mut table = cluster();
    table.groups.get_mut(&GroupId(2)).unwrap().replicas = vec![NodeId(3)];
    let mut said = whole();
    silence(&mut said, 3);
    for node in [1, 2] {
        status(&mut said, node).groups.pop();
    }
    let health = Health::new(Some(&table), &said);
    let shown = lines(&health.problems());
    assert!(shown[0].starts_with("group 2: has no living replica: bring node 3 back"), "{shown:?}");
    assert_eq!(health.groups().last(), Some((GroupId(2), vec![NodeId(3)])));
    // It is no reason to keep node 1 from stopping, but the other groups are.
    assert!(health.obstacles(NodeId(1)).iter().all(|one| one.group != Some(2)));
}

#[test]
fn a_node_that_waits_to_be_let_in_is_not_to_be_brought_back() {
    let mut said = whole();
    for node in 1..=3 {
        let role = "joining".into();
        status(&mut said, node).groups[2] =
            GroupStatus { group: GroupId(2), role, ..GroupStatus::default() };
    }
    assert!(problems(&said)[0].contains("bring back the nodes or disks"), "{:?}", problems(&said));
    silence(&mut said, 3);
    assert!(problems(&said)[0].contains("bring node 3 back"), "{:?}", problems(&said));
}

#[test]
fn a_lost_majority_is_told_from_an_election() {
    let mut said = whole();
    for group in &mut status(&mut said, 1).groups {
        group.role = "candidate".into();
    }
    assert!(problems(&said)[0].starts_with("groups 0, 1, 2: has no leader; an election"));
    assert_eq!(can_stop(&said), [false; 3]);
    silence(&mut said, 2);
    silence(&mut said, 3);
    let shown = problems(&said);
    assert!(shown[0].contains("lost its majority (1 of 3 replicas live): bring nodes 2, 3 back"));
    assert!(shown[0].contains("eraftctl recover") && shown.len() == 3, "{shown:?}");
}

#[test]
fn full_disks_are_told_and_do_not_take_over() {
    let mut said = whole();
    (1..=3).for_each(|node| status(&mut said, node).disk_free_bytes = DISK_RELIEVED_BYTES);
    status(&mut said, 2).disk_low = true;
    assert!(problems(&said)[0].starts_with("node 2: its disk is nearly full"));
    assert_eq!(can_stop(&said), [true; 3]);
    status(&mut said, 3).disk_low = true;
    assert_eq!(can_stop(&said), [false, true, true]);
    status(&mut said, 3).disk_free_bytes -= 1;
    assert_eq!(can_stop(&said), [false, false, true], "that one takes no entries");
}

#[test]
fn followers_that_do_not_reach_each_other_need_their_leader() {
    let mut said = whole();
    (2..=3).for_each(|node| status(&mut said, node).connected = vec![NodeId(1)]);
    assert_eq!(can_stop(&said), [false, true, true]);
}

#[test]
fn a_node_without_replicas_that_reaches_nobody_is_named() {
    let is_named = |said: &[Said]| problems(said).concat().contains("node 3: it answers, but");
    let mut said = whole();
    status(&mut said, 3).groups.clear();
    assert!(!is_named(&said));
    status(&mut said, 3).connected.clear();
    assert!(is_named(&said));
}

#[test]
fn a_removed_node_that_alone_answers_advises_no_recovery() {
    let mut said = whole();
    (1..=2).for_each(|node| silence(&mut said, node));
    status(&mut said, 3).troubles.push(DISMISSED.into());
    assert_eq!(problems(&said), [format!("node 3: {DISMISSED}")]);
}

#[test]
fn a_failed_replica_is_told_also_without_a_table() {
    let mut said = whole();
    status(&mut said, 3).groups[1].role = "failed".into();
    let shown = lines(&Health::new(None, &said).problems());
    assert!(
        shown.len() == 1 && shown[0].starts_with("group 1, node 3: its replica has failed"),
        "{shown:?}"
    );
}

#[test]
fn a_node_of_another_cluster_is_named_and_speaks_for_no_group() {
    let mut said = whole();
    status(&mut said, 3).cluster = Some(crate::ids::ClusterId([9; 16]));
    status(&mut said, 3).groups[1] = GroupStatus { term: Term(9), ..replica(1, "leader") };
    let shown = problems(&said);
    assert!(shown.len() == 1 && shown[0].starts_with("node 3: belongs to another"), "{shown:?}");
    assert_eq!(can_stop(&said), [false, false, true]);
}

#[test]
fn a_leader_that_was_not_asked_is_not_taken_for_lost() {
    let mut said = whole().split_off(2);
    assert_eq!(Health::new(None, &said).problems(), []);
    status(&mut said, 1).connected.clear();
    assert_eq!(Health::new(None, &said).problems().len(), 3);
}

#[test]
fn nodes_that_only_the_asker_does_not_reach_are_no_lost_majority() {
    let mut said = whole();
    [1, 2].into_iter().for_each(|node| silence(&mut said, node));
    assert!(
        problems(&said)[0].contains("is led by node 1, which others reach"),
        "{:?}",
        problems(&said)
    );
    status(&mut said, 3).connected.clear();
    assert!(problems(&said)[0].contains("has lost its majority"), "{:?}", problems(&said));
}

#[test]
fn the_config_group_needs_as_many_replicas_as_the_data() {
    let mut table = cluster();
    table.groups.get_mut(&GroupId::CONFIG).unwrap().replicas.pop();
    let shown = lines(&Health::new(Some(&table), &whole()).problems());
    assert!(shown.len() == 1 && shown[0].starts_with("group 0: has fewer replicas"), "{shown:?}");
    table.groups.values_mut().for_each(|info| info.replicas.truncate(2));
    assert_eq!(Health::new(Some(&table), &whole()).problems(), []);
}

#[test]
fn who_runs_is_not_to_be_brought_back() {
    let mut said = whole();
    (1..=3).for_each(|node| status(&mut said, node).groups[1].role = "failed".into());
    let wanted =
        "group 1: has no living replica: it has failed on nodes 1, 2, 3, see the log there";
    assert_eq!(problems(&said), [wanted]);
    status(&mut said, 3).groups[1].role = "candidate".into();
    let shown = problems(&said).remove(0);
    assert!(shown.contains("live): it has failed on nodes 1, 2, see the log there"), "{shown}");
    assert!(shown.contains("eraftctl recover"), "{shown}");
}

#[test]
fn replicas_that_know_no_voters_do_not_say_who_is_missing() {
    let mut said = whole();
    let unborn = |voters: &[u32]| GroupStatus {
        group: GroupId(1),
        role: "follower".into(),
        voters: voters.iter().copied().map(NodeId).collect(),
        ..GroupStatus::default()
    };
    for (node, voters) in [(1, &[1, 4, 5][..]), (2, &[]), (3, &[])] {
        status(&mut said, node).groups[1] = unborn(voters);
    }
    assert!(problems(&said)[0].contains("bring nodes 4, 5 back"), "{:?}", problems(&said));
    status(&mut said, 1).groups[1] = unborn(&[]);
    let shown = lines(&Health::new(None, &said).problems());
    assert_eq!(shown[0], "group 1: has no living replica: see the nodes' logs");
}
