//! Nodes are stopped and started again, one after the other, and leads change hands, while clients work on both ports:
//! none of them may see more of it than a connection that ends.

use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use crate::cluster::Cluster;
use crate::nodes::{NODES, Nodes};
use crate::outside;
use crate::process;
use crate::scale;
use crate::stop::Stop;
use crate::talk::LIMIT;
use crate::visitor::{check, visit};

/// The grace period that others give a node, and more than enough for a few groups.
const GRACE: Duration = Duration::from_secs(15);

/// So many clients work on both ports until `meanwhile` has ended; the longest that any of them waited.
fn under_load(nodes: &Nodes, clients: u16, meanwhile: impl FnOnce()) -> Duration {
    let stop = Stop::new();
    let mut visits = Vec::new();
    thread::scope(|scope| {
        let client = |number| {
            let stop = &stop;
            scope.spawn(move || visit(nodes, number, stop))
        };
        let clients: Vec<_> = (0..clients).map(client).collect();
        let ended = stop.at_end();
        meanwhile();
        drop(ended);
        visits.extend(clients.into_iter().map(|one| one.join().expect("no client fails")));
    });
    check(nodes, &visits)
}

#[test]
fn a_rolling_restart_costs_clients_a_connection_and_nothing_else() {
    let mut cluster = Cluster::start();
    cluster.wait_until_whole(Duration::from_secs(30));
    let nodes = (*cluster).clone();
    let slowest = under_load(&nodes, scale::pick(200, 30), || {
        for node in (0..scale::pick(10, 1)).flat_map(|_| 1..=NODES) {
            // A node whose disk is slow inherits no lead.
            cluster.wait_for_status("no disk is slow", LIMIT, |status| !status.has_slow_disk());
            let process = cluster.process(node);
            let begun = Instant::now();
            process::signal(process, Signal::SIGTERM);
            process::wait_until_gone(process, GRACE);
            println!("node {node} has ended after {:?}", begun.elapsed());
            cluster.revive(node);
            cluster.wait_until_whole(Duration::from_secs(30));
            // Leads come back to it, too.
            thread::sleep(Duration::from_secs(scale::pick(7, 0)));
        }
    });
    let most = scale::pick(Duration::from_millis(300), Duration::from_secs(3));
    assert!(slowest <= most, "a command took {slowest:?}");
}

#[test]
fn a_lead_that_is_moved_by_hand_stays_and_costs_clients_nothing() {
    let cluster = Cluster::start_steady();
    let mut moved = cluster.wait_until_whole(Duration::from_secs(30));
    under_load(&cluster, 12, || {
        for _ in 0..scale::pick(30, 4) {
            for group in moved.data_groups() {
                let to = group.leader.expect("it is whole") % NODES + 1;
                let words = [group.id.to_string(), to.to_string()];
                let output = cluster.ctl(&["leader", "transfer", &words[0], &words[1]]);
                assert!(output.status.success(), "{}", outside::text(&output));
            }
            moved = cluster.status();
        }
        // Each node looks every two seconds who should lead what.
        thread::sleep(Duration::from_secs(5));
    });
    let after = cluster.status();
    assert!(cluster.had_slow_disk() || after.data_leaders() == moved.data_leaders(), "{after:?}");
}
