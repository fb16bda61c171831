//! The containers, their network and their disks.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::disk::Disk;
use crate::nodes::{ERAFTCTL, NODES, Nodes};
use crate::shell::{must, run};

const IMAGE: &str = "eraft:chaos";
/// The number of a run's process follows.
const PREFIX: &str = "eraft-chaos-";

/// All of it; gone when dropped.
pub(crate) struct Cluster {
    pub(crate) nodes: Nodes,
    disks: Vec<Disk>,
    folder: PathBuf,
    /// A bug that its nodes have.
    control: Option<String>,
}

impl Cluster {
    /// A new cluster with two groups that share the buckets, each on three nodes. They run the `released` program
    /// if there is one.
    pub(crate) fn start(control: Option<&str>, released: Option<&Path>) -> Self {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        assert!(root.join("target/static/eraftd").exists(), "run scripts/build-static first");
        must("docker", &["build", "-q", "-t", IMAGE, root.to_str().expect("a plain name")]);
        remove_leftovers(root);
        let name = format!("{PREFIX}{}", std::process::id());
        let folder = root.join("target/chaos").join(&name);
        std::fs::create_dir_all(&folder).expect("a folder can be made");
        let subnet = network(&name);
        let nodes = Nodes { name, subnet, certs: folder.join("certs") };
        let disks = (1..=NODES).map(|node| Disk::new(&folder, node)).collect();
        let cluster = Self { nodes, disks, folder, control: control.map(Into::into) };
        cluster.make_certificates();
        (1..=NODES).for_each(|node| cluster.run(node, released));
        cluster.nodes.insist(&["init", "--groups", "2", "--replication", "3"]);
        cluster.nodes.wait_until_well();
        cluster
    }

    fn make_certificates(&self) {
        let folder =
            |name: &str| self.nodes.certs.join(name).to_str().expect("a plain name").to_owned();
        let authority = folder("authority");
        must(ERAFTCTL, &["cert", "init", &authority]);
        for node in 1..=NODES {
            let (node, out) = (node.to_string(), folder(&node.to_string()));
            must(ERAFTCTL, &["cert", "issue", &authority, "--node", &node, "--out", &out]);
        }
        must(ERAFTCTL, &["cert", "issue", &authority, "--admin", "--out", &folder("admin")]);
        must(ERAFTCTL, &["cert", "issue", &authority, "--client", "--out", &folder("client")]);
    }

    fn run(&self, node: u16, released: Option<&Path>) {
        let nodes = &self.nodes;
        let all = (1..=NODES).map(|node| format!("{node}={}", nodes.plain(node)));
        let all = all.collect::<Vec<_>>().join(",");
        let certs = nodes.certs.join(node.to_string());
        let settings = [
            ("ERAFT_NODE_ID", &*node.to_string()),
            ("ERAFT_DATA_DIR", "/disk/data"),
            ("ERAFT_CERTS", "/certs"),
            ("ERAFT_QUIC", &nodes.plain(node)),
            ("ERAFT_REDIS", &nodes.plain(node)),
            ("ERAFT_HTTP", &format!("{}:8080", nodes.ip(node))),
            ("ERAFT_CLUSTER", &all),
            ("ERAFT_INSECURE_PUBLIC", "true"),
            ("ERAFT_DEBUG_COMMANDS", "true"),
        ]
        .map(|(name, value)| format!("{name}={value}"));
        let disk = format!("{}:/disk", self.disk(node).folder());
        let certs = format!("{}:/certs:ro", certs.to_str().expect("a plain name"));
        let (name, ip) = (nodes.container(node), nodes.ip(node));
        let mut words = vec!["run", "-d", "--name", &name, "--network", &nodes.name, "--ip", &ip];
        words.extend(["--memory", "1g", "-v", &disk, "-v", &certs]);
        settings.iter().for_each(|setting| words.extend(["-e", setting]));
        let control = self.control.as_ref().map(|name| format!("ERAFT_CONTROL={name}"));
        control.iter().for_each(|control| words.extend(["-e", control]));
        let program = released.map(|program| format!("{}:/eraftd:ro", program.display()));
        program.iter().for_each(|program| words.extend(["-v", program]));
        words.push(IMAGE);
        must("docker", &words);
    }

    /// Stops a node, and starts it with the image's own program.
    pub(crate) fn renew(&self, node: u16) {
        self.tell("stop", node);
        self.tell("rm", node);
        self.run(node, None);
    }

    /// Does this to a node's container: `kill`, `start` …
    pub(crate) fn tell(&self, what: &str, node: u16) {
        must("docker", &[what, &self.nodes.container(node)]);
    }

    /// Lets a node stand still, and waits for the writes that it had begun. Not by `docker pause`, which gives up on a
    /// busy machine ("unable to freeze").
    pub(crate) fn halt(&self, node: u16) {
        let (process, begun) = (self.nodes.process(node), Instant::now());
        must("kill", &["-STOP", &process]);
        while !must("ps", &["-L", "-o", "state=", "-p", &process]).lines().all(|state| state == "T")
        {
            assert!(begun.elapsed() < Duration::from_secs(60), "node {node} does not stand still");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Lets it go on.
    pub(crate) fn resume(&self, node: u16) {
        must("kill", &["-CONT", &self.nodes.process(node)]);
    }

    /// A node's disk.
    pub(crate) fn disk(&self, node: u16) -> &Disk {
        &self.disks[usize::from(node) - 1]
    }
}

/// A network of its own, where no other is; its addresses.
fn network(name: &str) -> String {
    let mut trouble = String::new();
    for third in 0..250 {
        let subnet = format!("10.213.{third}");
        let range = format!("{subnet}.0/24");
        match run("docker", &["network", "create", "--subnet", &range, name]) {
            Ok(_) => return subnet,
            Err(why) => trouble = why,
        }
    }
    panic!("{trouble}")
}

impl Drop for Cluster {
    fn drop(&mut self) {
        remove(&self.nodes.name, &self.folder);
    }
}

/// What runs have left that were killed.
fn remove_leftovers(root: &Path) {
    let folders = std::fs::read_dir(root.join("target/chaos")).into_iter().flatten().flatten();
    for folder in folders {
        let name = folder.file_name().to_string_lossy().into_owned();
        let process = name.strip_prefix(PREFIX).unwrap_or_default();
        if !process.is_empty() && !Path::new("/proc").join(process).exists() {
            remove(&name, &folder.path());
        }
    }
}

/// Removes all of a run.
fn remove(name: &str, folder: &Path) {
    for node in 1..=NODES {
        let _ = run("docker", &["rm", "-f", &format!("{name}-{node}")]);
        let disk = folder.join(format!("node-{node}"));
        let _ = run("umount", &["-l", disk.to_str().expect("a plain name")]);
    }
    let _ = run("docker", &["network", "rm", name]);
    let _ = std::fs::remove_dir_all(folder);
}
