//! A leader wakes when another has long taken its place, and hears only a client. One that is merely cut off steps
//! down in time, so nothing else shows whether it asks a quorum before it reads.

use std::time::{Duration, Instant};

use crate::docker::Cluster;
use crate::network::{Fate, disturb, everybody, heal};
use crate::nodes::NODES;
use crate::reply::Reply;
use crate::resp::Client;

const KEY: &[u8] = b"overslept";
/// For a reply.
const PATIENCE: Duration = Duration::from_secs(1);
/// For a leader.
const LIMIT: Duration = Duration::from_secs(60);

pub(crate) fn oversleep(cluster: &Cluster) {
    let nodes = &cluster.nodes;
    // On the cluster ports only the leader does it.
    let raise = |but: Option<u16>| {
        let begun = Instant::now();
        let mut others = (1..=NODES).cycle().filter(|node| Some(*node) != but);
        let raised = others.find_map(|node| {
            assert!(begun.elapsed() < LIMIT, "nobody leads\n{}", nodes.node_logs());
            std::thread::sleep(Duration::from_millis(20));
            let mut client = Client::connect_with(&nodes.cluster(node), PATIENCE).ok()?;
            let Ok(Reply::Integer(number)) = client.try_command(&[b"INCR", KEY]) else {
                return None;
            };
            Some((node, client, number))
        });
        raised.expect("a cycle does not end")
    };
    nodes.wait_until_well();
    let (leader, mut client, _) = raise(None);
    cluster.halt(leader);
    disturb(nodes, leader, &everybody(), Fate::Cut);
    let (.., told) = raise(Some(leader));
    let asked = client.send(&[b"GET ", KEY, b"\r\n"].concat());
    cluster.resume(leader);
    if let Ok(read @ Reply::Bulk(_)) = asked.and_then(|()| client.read()) {
        let read: i64 = read.text().parse().expect("a number");
        assert!(read >= told, "violation: node {leader} read {read} after {told} had been told");
    }
    heal(nodes, leader);
}
