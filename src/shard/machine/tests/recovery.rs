//! Groups that go on without their majority, and nodes with new disks.

use super::{FIRST, GROUP, Story};
use crate::ids::{Era, Incarnation, NodeId};
use crate::shard::machine::*;
use crate::shard::plan::tests::info;
use crate::shard::table::{NodeInfo, Recovery, TableStamp};

/// A recovery of `group` on `node` that begins the era after `from`.
fn recovered(group: u32, from: Era, node: u32, mark: u64) -> ConfigCommand {
    let (era, node) = (Era { number: from.number + 1, mark }, NodeId(node));
    let recovery = Recovery { era, node, disk: info(node.0).incarnation };
    ConfigCommand::Recover { group: GroupId(group), from, recovery }
}

#[test]
fn a_group_is_recovered_once_and_the_others_are_left_behind() {
    let mut story = Story::with_three_nodes();
    let first = recovered(1, Era::default(), 2, 7);
    assert_eq!(story.apply_one(first.clone()), ConfigReply::Changed(TableVersion(2)));
    assert_eq!(story.apply_one(first), ConfigReply::Unchanged(TableVersion(2)));
    let group = story.machine.newest().expect("a table").groups[&GroupId(1)].clone();
    assert_eq!((group.replicas.as_slice(), group.preferred_leader), (&[NodeId(2)][..], NodeId(2)));
    let disk = |node: u32| (NodeId(node), info(node).incarnation);
    assert_eq!(group.left_behind, [disk(1), disk(3)]);

    // Another replica that does not know of it, and another try of the same one.
    let era = Era { number: 1, mark: 7 };
    let refused =
        ConfigReply::Refused(ConfigRefusal::Recovered { group: GroupId(1), era, node: NodeId(2) });
    for late in [recovered(1, Era::default(), 3, 8), recovered(1, Era::default(), 2, 8)] {
        assert_eq!(story.apply_one(late), refused);
    }
    assert_eq!(story.apply_one(recovered(1, era, 2, 9)), ConfigReply::Changed(TableVersion(3)));
    let unknown = ConfigReply::Refused(ConfigRefusal::UnknownGroup(GroupId(9)));
    assert_eq!(story.apply_one(recovered(9, Era::default(), 2, 1)), unknown);
}

#[test]
fn a_config_group_goes_on_from_the_tables_that_its_replica_has_missed() {
    let recover = |story: &mut Story, table: &Table| {
        let ConfigCommand::Recover { from, recovery, .. } = recovered(0, Era::default(), 3, 7)
        else {
            unreachable!("it makes no other")
        };
        let table = table.encode_with_settings().into();
        story.apply_one(ConfigCommand::RecoverFrom { table, from, recovery })
    };
    let mut lost = Story::with_three_nodes();
    lost.apply_one(ConfigCommand::Raise(LEVEL_NEWEST));
    lost.apply_one(ConfigCommand::AddNode { node: NodeId(4), info: info(4) });
    let known = Table::clone(lost.machine.newest().expect("a table"));
    for version in [3, 5_000] {
        let (mut story, known) =
            (Story::with_three_nodes(), Table { version: TableVersion(version), ..known.clone() });
        let next = TableVersion(version + 1);
        assert_eq!(recover(&mut story, &known), ConfigReply::Changed(next));
        assert_eq!(recover(&mut story, &known), ConfigReply::Unchanged(next));
        story.machine.flush_meta(&mut story.rows);
        let machine = ConfigMachine::open(GROUP, FIRST, &story.rows).unwrap().expect("it is there");
        let table = machine.newest().expect("a table");
        assert_eq!((&table.nodes, &table.settings), (&known.nodes, &known.settings));
        assert_eq!(table.groups[&GROUP].replicas, [NodeId(3)]);
        let first = machine.read(&story.rows, &ConfigQuery::Version(TableVersion(1))).unwrap();
        assert_eq!(matches!(first, ConfigReply::Table { .. }), version < VERSIONS_KEPT);
    }
    // Its undecided entries have taken it further.
    lost.apply_one(ConfigCommand::AddNode { node: NodeId(5), info: info(5) });
    assert_eq!(recover(&mut lost, &known), ConfigReply::Changed(TableVersion(5)));
    assert_eq!(lost.machine.newest().expect("a table").nodes.len(), 5);
}

#[test]
fn a_later_era_of_the_config_group_makes_a_newer_table() {
    let mut story = Story::with_three_nodes();
    let before = story.machine.newest().expect("a table").stamp();
    // It was told only of the second recovery.
    let era = Era { number: 1, mark: 7 };
    assert_eq!(story.apply_one(recovered(0, era, 1, 8)), ConfigReply::Changed(TableVersion(2)));
    let table = story.machine.newest().expect("a table");
    assert_eq!(table.groups[&GroupId::CONFIG].era().number, 2);
    assert!(table.stamp() > before);
    assert!(table.stamp() > TableStamp { version: TableVersion(99), ..before }, "of other lines");
    let early = ConfigReply::Refused(ConfigRefusal::Recovered {
        group: GroupId::CONFIG,
        era: Era { number: 2, mark: 8 },
        node: NodeId(1),
    });
    assert_eq!(story.apply_one(recovered(0, era, 2, 9)), early);
}

#[test]
fn a_new_disk_takes_the_place_of_the_old_one_for_ever() {
    let mut story = Story::with_three_nodes();
    let adopt = |disk| {
        let info = NodeInfo { incarnation: Incarnation(disk), ..info(2) };
        ConfigCommand::AdoptDisk { node: NodeId(2), info }
    };
    let old = info(2).incarnation;
    assert_eq!(story.apply_one(adopt(old.0)), ConfigReply::Unchanged(TableVersion(1)));
    assert_eq!(story.apply_one(adopt(77)), ConfigReply::Changed(TableVersion(2)));
    assert_eq!(story.apply_one(adopt(77)), ConfigReply::Unchanged(TableVersion(2)));
    let table = story.machine.newest().expect("a table");
    assert_eq!(table.nodes[&NodeId(2)].incarnation, Incarnation(77));
    assert_eq!(table.barred.iter().copied().collect::<Vec<_>>(), [(NodeId(2), old)]);
    assert!(table.may_found(GroupId(1), NodeId(2), old), "a fact of its birth never changes");
    let refused = ConfigReply::Refused(ConfigRefusal::Barred(NodeId(2)));
    assert_eq!(story.apply_one(adopt(old.0)), refused);
    let stranger = ConfigCommand::AdoptDisk { node: NodeId(9), info: info(9) };
    let refused = ConfigReply::Refused(ConfigRefusal::UnknownNode(NodeId(9)));
    assert_eq!(story.apply_one(stranger), refused);
}
