//! The native client, with more than one request can carry.

use std::time::Duration;

use bytes::Bytes;
use eraft::client::{Client, ClientOptions};
use eraft::kv::{Command, Reply};
use eraft::net::tls::{Identity, Role};
use tokio::task::JoinSet;

use crate::cluster::Cluster;
use crate::nodes::Nodes;

async fn connect(nodes: &Nodes, timeout: Duration) -> Client {
    let identity = Identity::load(&nodes.folder.join("certs"), Role::Client).expect("a client's");
    let options = ClientOptions { timeout, ..ClientOptions::default() };
    Client::connect([nodes.plain(1)], &identity, options).await.expect("it connects")
}

#[tokio::test]
async fn any_number_of_commands_go_together() {
    let cluster = Cluster::shared();
    let client = connect(&cluster, Duration::from_secs(60)).await;
    let keys = Vec::from_iter((0..2_500).map(|number| Bytes::from(format!("native:{number}"))));
    let adds = keys.iter().zip(0..).map(|(key, by)| Command::IncrBy { key: key.clone(), by });
    let added = client.execute_all(adds.collect()).await;
    assert_eq!(added, Vec::from_iter((0..2_500).map(|sum| Ok(Reply::Integer(sum)))));
    let gets = keys.iter().map(|key| Command::Get { key: key.clone() });
    let got = client.execute_all(gets.collect()).await;
    assert_eq!(got, Vec::from_iter((0..2_500).map(|sum| Ok(Reply::text(sum.to_string())))));
    assert_eq!(client.del(&keys).await, Ok(2_500));
}

#[tokio::test]
async fn large_values_are_written_side_by_side_and_read_together() {
    let cluster = Cluster::start();
    let client = connect(&cluster, Duration::from_secs(60)).await;
    let keys = Vec::from_iter((0..20).map(|number| Bytes::from(format!("large:{number}"))));
    let value = Bytes::from(vec![7; 7 << 20]);
    let mut writing = JoinSet::new();
    for key in &keys {
        let (client, key, value) = (client.clone(), key.clone(), value.clone());
        writing.spawn(async move { client.put(key, value).await });
    }
    assert_eq!(writing.join_all().await, vec![Ok(()); keys.len()]);
    let gets = keys.iter().map(|key| Command::Get { key: key.clone() });
    for got in client.execute_all(gets.collect()).await {
        assert!(got.expect("it is read") == Reply::Bulk(value.clone()));
    }
}
