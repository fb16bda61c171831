//! CLIENT LIST, KILL and UNBLOCK where clients are at different nodes.

use crate::cluster::Cluster;
use crate::resp::Client;
use crate::talk::{eventually, next, says};
use crate::{gate, process};
use nix::sys::signal::Signal;
use std::time::Duration;

/// A client of this name, and its id.
fn named(cluster: &Cluster, node: u16, name: &str) -> (Client, i64) {
    let mut client = cluster.client(node);
    says(&mut client, &format!("CLIENT SETNAME {name}"), "OK");
    let id = client.line("CLIENT ID").integer();
    (client, id)
}

/// The values of a field in a list, but for empty ones.
fn fields(client: &mut Client, line: &str, field: &str) -> Vec<String> {
    let list = client.line(line).text();
    let values = list.split_whitespace().filter_map(|word| word.strip_prefix(field));
    values.filter(|value| !value.is_empty()).map(str::to_owned).collect()
}

#[test]
fn the_plain_port_lists_those_of_all_nodes_and_the_cluster_port_its_own() {
    let cluster = Cluster::start_plain(gate::half());
    let [(_first, _), (mut second, _), (mut third, id)] =
        [(1, "first"), (2, "second"), (3, "third")].map(|(node, name)| named(&cluster, node, name));
    third.line("SUBSCRIBE news");
    for (line, names) in [
        ("CLIENT LIST", &["second", "first", "third"][..]),
        ("CLIENT LIST TYPE normal", &["second", "first"]),
        ("CLIENT LIST TYPE pubsub", &["third"]),
        (&format!("CLIENT LIST ID {id} 999999"), &["third"]),
    ] {
        assert_eq!(fields(&mut second, line, "name="), names, "{line}");
    }
    let mut of_cluster = cluster.cluster_client(1);
    assert_eq!(fields(&mut of_cluster, "CLIENT LIST", "name="), ["first"]);
    says(&mut of_cluster, &format!("CLIENT KILL ID {id}"), ":0");
}

#[test]
fn nobody_is_missed_whose_node_pauses_or_who_moves_from_a_dead_one() {
    let cluster = Cluster::start_plain(gate::half());
    let (mut asker, _worker) = (cluster.client(1), named(&cluster, 3, "worker"));
    // Longer than it takes to find a node lost, and far shorter than its connections last.
    let mut listed_after = |meanwhile: &mut dyn FnMut()| {
        asker.send(b"CLIENT LIST\r\n").expect("it reads");
        std::thread::sleep(Duration::from_millis(1_200));
        meanwhile();
        asker.read().expect("a list").text()
    };
    process::signal(cluster.process(3), Signal::SIGSTOP);
    let list = listed_after(&mut || process::signal(cluster.process(3), Signal::SIGCONT));
    assert!(list.contains("name=worker"), "{list}");

    cluster.kill(3);
    let mut moved = None;
    let list = listed_after(&mut || moved = Some(named(&cluster, 2, "moved")));
    assert!(list.contains("name=moved") && !list.contains("name=worker"), "{list}");
}

#[test]
fn one_that_is_named_is_reached_at_any_node() {
    let cluster = Cluster::start_plain(gate::half());
    let mut operator = cluster.client(1);
    let [(mut by_id, id), (mut by_address, other), (mut spared, _)] =
        [2, 3, 3].map(|node| named(&cluster, node, "worker"));

    by_id.send(b"BLPOP nothing 0\r\n").expect("it reads");
    let unblock = format!("CLIENT UNBLOCK {id} ERROR");
    eventually("it has waited", || operator.line(&unblock).integer() == 1);
    assert!(next(&mut by_id).contains("UNBLOCKED"));
    says(&mut operator, &unblock, ":0");

    says(&mut operator, &format!("CLIENT KILL ID {id} TYPE pubsub"), ":0");
    says(&mut operator, &format!("CLIENT KILL ID {id}"), ":1");
    let address = fields(&mut operator, &format!("CLIENT LIST ID {other}"), "addr=").concat();
    says(&mut operator, &format!("CLIENT KILL {address}"), "OK");
    assert!(by_id.closed() && by_address.closed());

    operator.line("CLIENT KILL TYPE normal");
    says(&mut spared, "PING", "PONG");

    says(&mut operator, "ACL SETUSER leaked on >secret +@all", "OK");
    let mut intruders = [1, 2, 3].map(|node| cluster.client(node));
    intruders.iter_mut().for_each(|client| says(client, "AUTH leaked secret", "OK"));
    says(&mut operator, "CLIENT KILL USER leaked", ":3");
    assert!(intruders.iter_mut().all(Client::closed));
    says(&mut spared, "PING", "PONG");
}
