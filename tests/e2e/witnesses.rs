//! Reads that a follower passes on: the two of them are a majority, and nobody else is asked.

use std::time::Duration;

use crate::cluster::Cluster;
use crate::metrics::samples;
use crate::nodes::NODES;

#[test]
fn reads_through_a_follower_need_no_round_and_see_what_was_written_elsewhere() {
    const READS: u32 = 200;
    let cluster = Cluster::start_steady();
    let status = cluster.wait_until_whole(Duration::from_secs(60));
    let leader = status.group(1).leader.expect("a leader");
    let key = cluster.key_led_by(leader).expect("it answers for something");
    let mut clients = Vec::from_iter((1..=NODES).map(|node| cluster.client(node)));
    let (writers, reader) = (clients.len(), usize::from(leader % NODES));
    for number in 0..READS {
        let value = number.to_string();
        assert!(clients[number as usize % writers].command(&["SET", &key, &value]).is_ok());
        assert_eq!(clients[reader].command(&["GET", &key]).text(), value);
    }
    let samples = (1..=NODES).flat_map(|node| samples(&cluster, node));
    let counts = samples.filter(|(name, _)| name.starts_with("eraft_raft_witnessed_reads_total"));
    let count: f64 = counts.map(|(_, count)| count).sum();
    // The lead may have moved meanwhile.
    assert!(count >= f64::from(READS / 2), "{count} of {READS} reads");
}
