//! Three nodes that are started as an operator starts them, each with `eraftd run` and settings of
//! its own.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::ops::Deref;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use eraft::shard::LEVEL_NEWEST;
use serde_json::json;

use crate::cluster::PROGRAM;
use crate::ctl;
use crate::gate::Permit;
use crate::keeper::Keeper;
use crate::nodes::{NODES, Nodes};
use crate::outside;
use crate::port::{self, Ports};

/// For whatever has to wait for an election, on a busy machine.
const LIMIT: Duration = Duration::from_secs(30);

/// What a node is given besides its ports.
#[derive(Clone, Debug, Default)]
pub(crate) struct Given {
    /// The host that others are told.
    pub(crate) advertise: Option<String>,
    /// Its QUIC port, if that is not the usual one.
    pub(crate) quic: Option<u16>,
    /// Besides what every process has.
    pub(crate) environment: Vec<(String, String)>,
}

/// See the module's first line. Ended with their folder by `Drop`, or by the `keeper`.
pub(crate) struct ByHand {
    nodes: Nodes,
    /// By node.
    given: BTreeMap<u16, Given>,
    running: BTreeMap<u16, (Child, Keeper)>,
    _folder: tempfile::TempDir,
    _permit: Permit,
}

impl ByHand {
    /// A new cluster of two data groups, which serves.
    pub(crate) fn start(permit: Permit, given: BTreeMap<u16, Given>) -> ByHand {
        Self::start_at(permit, port::dev(), given)
    }

    /// The same on these ports.
    pub(crate) fn start_at(permit: Permit, ports: Ports, given: BTreeMap<u16, Given>) -> ByHand {
        let folder = tempfile::Builder::new()
            .prefix("e2e-")
            .tempdir_in(permit.place)
            .expect("a temporary folder");
        let data = folder.path().join("data");
        let certs = data.join("certs");
        fs::create_dir_all(&certs).expect("a folder");
        let certs = certs.to_str().expect("a plain name");
        let made = |words: &[&str]| {
            let output = ctl::run(&[&["cert"][..], words].concat());
            assert!(output.status.success(), "{}", outside::text(&output));
        };
        made(&["init", certs]);
        made(&["issue", certs, "--admin"]);
        for node in 1..=NODES {
            made(&["issue", certs, "--node", &node.to_string()]);
        }
        let nodes = Nodes { folder: data, ports, count: NODES };
        let running = BTreeMap::new();
        let mut cluster = ByHand { nodes, given, running, _folder: folder, _permit: permit };
        for node in 1..=NODES {
            cluster.run(node);
        }
        let deadline = Instant::now() + LIMIT;
        loop {
            let output = cluster.ctl(&["--timeout", "5", "init"]);
            if output.status.success() {
                let is_told = outside::text(&output).contains("eraftctl upgrade");
                let is_raised = cluster.status().feature_level == LEVEL_NEWEST;
                assert!(is_raised || is_told, "init has waited for the feature level");
                break;
            }
            assert!(Instant::now() < deadline, "{}", outside::text(&output));
        }
        cluster.wait_until_whole(LIMIT);
        cluster
    }

    /// Where others find a node.
    fn quic(&self, node: u16) -> String {
        let given = self.given.get(&node).cloned().unwrap_or_default();
        let host = given.advertise.unwrap_or_else(|| "127.0.0.1".into());
        format!("{host}:{}", given.quic.unwrap_or(self.ports.redis + node - 1))
    }

    /// Starts a node as it is given now.
    pub(crate) fn run(&mut self, node: u16) {
        let given = self.given.get(&node).cloned().unwrap_or_default();
        let folder = self.folder.join(format!("node-{node}"));
        fs::create_dir_all(&folder).expect("a folder");
        let log = File::options().create(true).append(true).open(folder.join("log"));
        let log = log.expect("a log file");
        let quic = given.quic.unwrap_or(self.ports.redis + node - 1);
        let listed = |node| format!("{node}={}", self.quic(node));
        let mut command = Command::new(PROGRAM);
        command
            .args(["run", "--node-id", &node.to_string()])
            .args(["--quic", &format!("127.0.0.1:{quic}"), "--redis", &self.plain(node)])
            .args(["--http", &self.http(node)])
            .args(["--cluster", &(1..=NODES).map(listed).collect::<Vec<_>>().join(",")])
            .arg("--certs")
            .arg(self.folder.join("certs"))
            .arg("--data-dir")
            .arg(folder.join("data"))
            .arg("--pid-file")
            .arg(folder.join("pid"));
        if let Some(host) = &given.advertise {
            command.args(["--advertise", host]);
        }
        let child = command
            .envs(given.environment)
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a second handle"))
            .stderr(log)
            .spawn()
            .expect("a node starts");
        let keeper = Keeper::start(child.id(), self.folder.parent());
        self.running.insert(node, (child, keeper));
        // For `eraftctl --dir`.
        let nodes = (1..=NODES).map(|node| json!({ "id": node, "quic": self.quic(node) }));
        let nodes = json!({ "nodes": nodes.collect::<Vec<_>>() });
        fs::write(self.folder.join("dev.json"), nodes.to_string()).expect("written");
    }

    /// From its next start on a node has this QUIC port.
    pub(crate) fn move_to(&mut self, node: u16, quic: u16) {
        self.given.entry(node).or_default().quic = Some(quic);
    }

    /// Kills a node the hard way.
    pub(crate) fn kill(&mut self, node: u16) {
        if let Some((mut child, keeper)) = self.running.remove(&node) {
            let _ = child.kill();
            let _ = child.wait();
            keeper.dismiss();
        }
    }
}

impl Drop for ByHand {
    fn drop(&mut self) {
        if std::thread::panicking() {
            outside::say(&self.node_logs());
        }
        for node in 1..=NODES {
            self.kill(node);
        }
    }
}

impl Deref for ByHand {
    type Target = Nodes;

    fn deref(&self) -> &Nodes {
        &self.nodes
    }
}
