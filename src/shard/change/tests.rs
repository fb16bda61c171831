//! Tests of what may be asked of the config group.

use super::*;
use crate::ids::Incarnation;
use crate::shard::plan::tests::{info, plan};

fn recovery() -> Recovery {
    let era = Era { number: 1, mark: 2 };
    Recovery { era, node: NodeId(1), disk: Incarnation(3) }
}

#[test]
fn a_payload_survives_its_bytes() {
    let by = Author::Admin("alice".into());
    let node = NodeId(2);
    let commands = [
        ConfigCommand::Init(plan(3, 2)),
        ConfigCommand::NodeAddress { node, info: info(2) },
        ConfigCommand::SetLimits(ReplicatedLimits::default()),
        ConfigCommand::Recover { group: GroupId(1), from: Era::default(), recovery: recovery() },
        ConfigCommand::AdoptDisk { node, info: info(2) },
        ConfigCommand::Replica { group: GroupId(1), node, wanted: true },
        ConfigCommand::SetHelper {
            group: GroupId(1),
            node,
            helper: Helper::Secretary,
            wanted: true,
        },
        ConfigCommand::Join {
            groups: vec![GroupId(3)],
            replicas: Placement::Nodes(vec![node]),
            planned_on: TableVersion(4),
        },
        ConfigCommand::CancelMoves(Pair { from: Some(GroupId(1)), to: None }),
    ];
    let request = |command| ConfigRequest { by: by.clone(), command };
    let requests = commands.into_iter().map(request).collect();
    let payload = ConfigPayload { time: UnixMillis(5), requests };
    assert_eq!(ConfigPayload::decode(&payload.encode()), Ok(Some(payload)));
    assert_eq!(ConfigPayload::decode(&[]), Ok(None));
    assert_eq!(ConfigPayload::decode(&[9, 1]), Err(PayloadError::Format(9)));
    assert!(matches!(ConfigPayload::decode(&[FORMAT, 1]), Err(PayloadError::Bytes(_))));
}

#[test]
fn the_history_names_what_was_asked_and_stays_short() {
    let planned_on = TableVersion(1);
    let range = |first: u16| BucketRange { first: first.into(), last: (first + 1).into() };
    let mut ranges: Vec<BucketRange> = vec![range(0), range(5)];
    let words = |ranges: &[BucketRange]| {
        let (ranges, to) = (ranges.to_vec(), GroupId(2));
        ConfigCommand::Move { ranges, to, planned_on }.to_string()
    };
    assert_eq!(words(&ranges), "move 0-1, 5-6 to g2");
    ranges.resize(5000, range(9));
    assert!(words(&ranges).ends_with("9-10 and 4992 more to g2"));
    let replicas = Placement::Nodes(vec![NodeId(1), NodeId(2)]);
    let join = ConfigCommand::Join { groups: vec![GroupId(3)], replicas, planned_on };
    assert_eq!(join.to_string(), "join g3, replicas on n1, n2");
}

/// The number of a variant is its name on disk and on the wire: these bytes may never change.
#[test]
fn variants_keep_their_numbers() {
    let first = |bytes: Vec<u8>| bytes[0];
    let node = NodeId(1);
    assert_eq!(first(codec::encode(&ConfigCommand::Init(plan(1, 1)))), 0);
    assert_eq!(first(codec::encode(&ConfigCommand::NodeAddress { node, info: info(1) })), 1);
    assert_eq!(first(codec::encode(&ConfigCommand::SetLimits(Default::default()))), 2);
    let (group, from, recovery) = (GroupId(1), Era::default(), recovery());
    assert_eq!(first(codec::encode(&ConfigCommand::Recover { group, from, recovery })), 3);
    assert_eq!(first(codec::encode(&ConfigCommand::AdoptDisk { node, info: info(1) })), 4);
    let replica = ConfigCommand::Replica { group: GroupId(1), node, wanted: true };
    assert_eq!(first(codec::encode(&replica)), 5);
    let helper = Helper::Secretary;
    let command = ConfigCommand::SetHelper { group, node, helper, wanted: true };
    assert_eq!(codec::encode(&command), [6, 1, 1, 1, 1]);
    let planned_on = TableVersion(7);
    let (groups, replicas, group) = (vec![], Placement::Usual, GroupId(2));
    let commands = [
        ConfigCommand::AddNode { node, info: info(1) },
        ConfigCommand::RemoveNode { node, planned_on },
        ConfigCommand::DrainNode { node, undo: false, planned_on },
        ConfigCommand::CreateGroup { group, replicas: replicas.clone(), planned_on },
        ConfigCommand::Join { groups: groups.clone(), replicas, planned_on },
        ConfigCommand::Leave { groups, planned_on },
        ConfigCommand::Move { ranges: vec![], to: group, planned_on },
        ConfigCommand::Rebalance { planned_on },
        ConfigCommand::PauseMoves(Pair::default()),
        ConfigCommand::ResumeMoves(Pair::default()),
        ConfigCommand::CancelMoves(Pair::default()),
        ConfigCommand::SetMoveRate(None),
        ConfigCommand::OwnerReport(vec![]),
        ConfigCommand::Raise(2),
        ConfigCommand::PreferLeader { group, node },
    ];
    for (number, command) in (7..).zip(commands) {
        assert_eq!(first(codec::encode(&command)), number, "{command}");
    }
    let around = ConfigCommand::DrainAround { node, away: [NodeId(4)].into(), planned_on };
    assert_eq!(codec::encode(&around), [25, 1, 1, 4, 7]);
    assert_eq!(codec::encode(&ConfigQuery::Newest { known: TableVersion(7) }), [0, 7]);
    assert_eq!(codec::encode(&ConfigQuery::Version(TableVersion(7))), [1, 7]);
    assert_eq!(codec::encode(&ConfigQuery::History { until: None, count: 7 }), [2, 0, 7]);
    assert_eq!(codec::encode(&ConfigReply::Changed(TableVersion(7))), [0, 7]);
    assert_eq!(codec::encode(&ConfigReply::Unchanged(TableVersion(7))), [1, 7]);
    assert_eq!(codec::encode(&ConfigReply::Refused(ConfigRefusal::NotInitialised)), [2, 0]);
    assert_eq!(codec::encode(&ConfigReply::History(vec![])), [4, 0]);
    let (oldest, newest) = (TableVersion(1), TableVersion(2));
    assert_eq!(codec::encode(&ConfigReply::NoSuchVersion { oldest, newest }), [5, 1, 2]);
}
