//! A port for cluster clients who find the nodes at other addresses than these each other.

use crate::cluster::Cluster;
use crate::port;
use crate::resp::Client;

#[test]
fn clients_of_a_published_port_are_sent_to_published_addresses() {
    let mut cluster = Cluster::start_steady();
    let address = format!("127.0.0.1:{}", port::one());
    let published = "1=outside.test:7001,2=outside.test:7002,3=[2001:db8::3]:7003";
    cluster.kill(1);
    let given = [("ERAFT_REDIS_PUBLISHED", &*address), ("ERAFT_PUBLISHED", published)];
    cluster.revive_with(1, &given);
    cluster.wait_until_whole(std::time::Duration::from_secs(30));
    cluster.wait_until_settled();

    let key = cluster.key_led_by(2).expect("node 2 leads something");
    let moved = |address: &str| {
        let mut client = Client::connect(address).expect("it listens");
        client.command(&["GET", &key]).text().to_owned()
    };
    assert!(moved(&address).ends_with(" outside.test:7002"), "{}", moved(&address));
    assert!(moved(&cluster.cluster(1)).ends_with(&cluster.cluster(2)));

    let mut client = Client::connect(&address).expect("it listens");
    let slots = client.line("CLUSTER SLOTS").to_string();
    assert!(slots.contains("outside.test") && slots.contains("2001:db8::3"), "{slots}");
    assert!(!slots.contains("127.0.0.1"), "{slots}");
}
