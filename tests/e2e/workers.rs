//! Nodes with several worker threads, as they have on larger machines.

use crate::by_hand::{ByHand, Given};
use crate::gate;
use crate::nodes::NODES;
use crate::talk::{next, says};
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

const WORKERS: usize = 4;
const CLIENTS: usize = 40;

/// For how many others each descriptor of a node waits (`tfd` in proc_pid_fdinfo(5)): each worker has an epoll.
fn polled(cluster: &ByHand, node: u16) -> BTreeMap<PathBuf, usize> {
    let pid = fs::read_to_string(cluster.folder.join(format!("node-{node}/pid"))).expect("its id");
    let all = fs::read_dir(format!("/proc/{}/fdinfo", pid.trim())).expect("it runs").flatten();
    let count = |path| fs::read_to_string(path).map_or(0, |text| text.matches("tfd:").count());
    all.map(|file| (file.path(), count(file.path()))).filter(|(_, count)| *count > 0).collect()
}

#[test]
fn a_pool_of_connections_is_spread_over_all_workers_and_served_alike() {
    let environment = vec![("ERAFT_WORKERS".to_owned(), WORKERS.to_string())];
    let given = Given { environment, ..Given::default() };
    let cluster = ByHand::start(gate::half(), (1..=NODES).map(|it| (it, given.clone())).collect());
    for node in 1..=NODES {
        let before = polled(&cluster, node);
        let mut pool = Vec::from_iter((1..=CLIENTS).map(|number| {
            let mut client = cluster.client(node);
            says(&mut client, &format!("INCR count{node}"), &format!(":{number}"));
            client
        }));
        let after = polled(&cluster, node);
        let most = before.iter().map(|(epoll, count)| after[epoll].saturating_sub(*count)).max();
        assert_eq!(most, Some(CLIENTS / WORKERS), "{before:?} {after:?}");
        for client in &mut pool {
            client.send(b"BRPOPLPUSH jobs taken 0\r\n").expect("it is taken");
        }
        let jobs = format!("LPUSH jobs{}", " 7".repeat(CLIENTS));
        says(&mut cluster.client(node % NODES + 1), &jobs, &format!(":{CLIENTS}"));
        pool.iter_mut().for_each(|client| assert_eq!(next(client), "\"7\""));
    }
}
