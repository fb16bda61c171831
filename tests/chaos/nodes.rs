//! How the nodes are reached, from this machine.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use crate::shell::{must, run};

/// The one that goes into the image. Any build may replace that of `target/release` during a run.
pub(crate) const ERAFTCTL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/target/static/eraftctl");
/// All nodes.
pub(crate) const NODES: u16 = 5;
/// A cluster that nobody disturbs is well within this time.
const LIMIT: Duration = Duration::from_secs(120);
/// What a replica says again and again that has committed what its leader lacks. It never gets well, so the clients'
/// history would not be judged.
const LOSS: &str = "the group has gone on without writes that it had acknowledged";

/// See the module's first lines.
#[derive(Clone)]
pub(crate) struct Nodes {
    /// Names everything that belongs to this run.
    pub(crate) name: String,
    /// The first three numbers of their addresses.
    pub(crate) subnet: String,
    /// With a folder of certificates for each node, an admin and a client.
    pub(crate) certs: PathBuf,
}

impl Nodes {
    /// The container of a node.
    pub(crate) fn container(&self, node: u16) -> String {
        format!("{}-{node}", self.name)
    }

    /// The number of its process.
    pub(crate) fn process(&self, node: u16) -> String {
        let process = must("docker", &["inspect", "-f", "{{.State.Pid}}", &self.container(node)]);
        assert_ne!(process, "0", "node {node} has ended\n{}", self.node_logs());
        process
    }

    /// A node's address.
    pub(crate) fn ip(&self, node: u16) -> String {
        format!("{}.{}", self.subnet, 10 + node)
    }

    /// Its plain port, and the one of QUIC.
    pub(crate) fn plain(&self, node: u16) -> String {
        format!("{}:6379", self.ip(node))
    }

    /// Its port for Redis Cluster clients.
    pub(crate) fn cluster(&self, node: u16) -> String {
        format!("{}:7379", self.ip(node))
    }

    /// All their QUIC ports.
    pub(crate) fn endpoints(&self) -> Vec<String> {
        (1..=NODES).map(|node| self.plain(node)).collect()
    }

    /// `eraftctl …`; what it printed.
    pub(crate) fn ctl(&self, words: &[&str]) -> Result<String, String> {
        let certs = self.certs.join("admin");
        let (certs, endpoints) =
            (certs.to_str().expect("a plain name"), self.endpoints().join(","));
        let words = [&["--certs", certs, "--endpoint", &endpoints], words].concat();
        run(ERAFTCTL, &words)
    }

    /// The same until it is done, for leaders may be changing.
    pub(crate) fn insist(&self, words: &[&str]) -> String {
        let begun = Instant::now();
        loop {
            match self.ctl(words) {
                Ok(printed) => return printed,
                Err(_) if begun.elapsed() < LIMIT => {}
                Err(trouble) => {
                    let logs = self.node_logs();
                    assert!(!logs.contains(LOSS), "violation: {LOSS}\n{logs}");
                    panic!("{trouble}\n{logs}");
                }
            }
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    /// Waits until nothing is wrong with the cluster.
    pub(crate) fn wait_until_well(&self) {
        self.insist(&["--timeout", "5", "status", "--check"]);
    }

    /// The ends of the nodes' logs, for messages.
    pub(crate) fn node_logs(&self) -> String {
        let log = |node| {
            // A node writes its log where Docker keeps errors.
            let script = format!("docker logs --tail 40 {} 2>&1", self.container(node));
            format!("--- node {node}\n{}\n", run("sh", &["-c", &script]).unwrap_or_else(|why| why))
        };
        (1..=NODES).map(log).collect()
    }
}
