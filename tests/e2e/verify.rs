//! `eraftctl verify`: replicas are the same while clients write, and one in which a row was changed is named.

use crate::cluster::Cluster;
use crate::gate;
use crate::newcomer::{Newcomer, ran, wait_for_nodes};
use crate::nodes::Nodes;
use crate::outside;
use crate::reply::Reply;
use crate::stop::Stop;
use eraft::shard::bucket_of;
use eraft::store::state::{Batch, FjallOptions, FjallStore, StateStore};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Output;
use std::sync::Arc;
use std::thread;

const KEY: &str = "tampered";
const VALUE: &[u8] = b"as it was written";

fn verify(nodes: &Nodes) -> Output {
    nodes.ctl(&["--json", "--timeout", "60", "verify"])
}

/// What it says of each group, with this exit code.
fn said(output: &Output, code: i32) -> Vec<Value> {
    assert_eq!(output.status.code(), Some(code), "{}", outside::text(output));
    serde_json::from_slice(&output.stdout).expect("a list of groups")
}

/// Changes a byte of a value on a disk.
fn tamper(dir: &Path) {
    let store = FjallStore::open(dir, &FjallOptions::default()).expect("nobody uses it");
    let mut changed = Batch::new();
    let mut find = |key: &[u8], value: &[u8]| {
        let at = value.windows(VALUE.len()).position(|part| part == VALUE);
        if let Some(at) = at {
            let mut value = value.to_vec();
            value[at] ^= 1;
            changed.put(key.to_vec(), value.into());
        }
        at.is_none()
    };
    store.range(&[], &[u8::MAX; 8], &mut find).expect("it reads");
    assert!(!changed.is_empty(), "the row is there");
    store.write(&[Arc::new(changed)]).expect("it writes");
    store.persist().expect("it syncs");
}

#[test]
fn replicas_are_compared_while_clients_write_and_one_that_differs_is_named() {
    let mut cluster = Cluster::start();
    let mut client = cluster.client(1);
    assert!(client.try_command(&[b"SET", KEY.as_bytes(), VALUE]).expect("a reply").is_ok());
    let stop = Stop::new();
    let outputs: Vec<Output> = thread::scope(|scope| {
        for node in 1..=2 {
            let (mut client, stop) = (cluster.client(node), &stop);
            scope.spawn(move || {
                for at in 0.. {
                    let at = format!("{at}");
                    for line in [["SADD", "set", &at], ["RPUSH", "list", &at], ["SET", &at, "v"]] {
                        assert!(!client.command(&line).is_error());
                    }
                    if stop.told() {
                        return;
                    }
                }
            });
        }
        let _ends = stop.at_end();
        (0..5).map(|_| verify(&cluster)).collect()
    });
    for group in outputs.iter().flat_map(|output| said(output, 0)) {
        assert_eq!(group["equal"], json!([1, 2, 3]), "{group}");
    }
    let (_, page) = cluster.http_get(2, "/metrics");
    for group in 0..=1 {
        assert!(page.contains(&format!("eraft_verify_digest{{group=\"{group}\"}}")), "{page}");
    }

    cluster.stop();
    tamper(&cluster.folder.join("node-3").join("data").join("state"));
    cluster.start_again();
    let bucket = json!([bucket_of(KEY.as_bytes()).0.to_string()]);
    let found = said(&verify(&cluster), 1);
    let expected = json!([{ "node": 3, "buckets": bucket, "others": false }]);
    let differ: Vec<_> = found.iter().filter(|group| group["different"] != json!([])).collect();
    assert_eq!(differ.len(), 1, "{found:?}");
    assert_eq!((&differ[0]["different"], &differ[0]["is_clear"]), (&expected, &json!(true)));
    assert!(matches!(cluster.client(1).command(&["GET", KEY]), Reply::Bulk(_)));
}

#[test]
fn a_replica_that_passes_the_entry_by_a_snapshot_is_compared_at_the_next() {
    let cluster = Cluster::start_plain(gate::little());
    let _fourth = Newcomer::start(&cluster, 4);
    wait_for_nodes(&cluster, 4);
    ran(&cluster, &["observer", "add", "1", "4"]);
    assert_eq!(said(&verify(&cluster), 0)[0]["equal"], json!([1, 2, 3, 4]));
    let refusal = outside::text(&cluster.ctl(&["leader", "transfer", "1", "4"]));
    assert!(refusal.contains("only observes"), "{refusal}");
}
