//! A node on each host: five voters of one data group, and two helpers.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::hosts::{Hosts, ip};
use super::wires::{HOSTS, region};
use crate::eraft::Programs;
use crate::process::{self, Server};
use crate::system::START_LIMIT;

/// Who leads the data group.
pub const LEADER: usize = 1;
/// One in the leader's region, one in the next.
pub const HELPERS: [usize; 2] = [6, 7];
const VOTERS: [usize; 5] = [1, 2, 3, 4, 5];

/// The running nodes.
pub struct Cluster {
    nodes: BTreeMap<usize, Server>,
    /// Where they run.
    pub hosts: Hosts,
    programs: Programs,
    work: PathBuf,
    leases: bool,
}

/// A node's plain port, and that of QUIC.
pub fn address(node: usize) -> String {
    format!("{}:6379", ip(node))
}

impl Cluster {
    /// Starts the voters, and waits until [`LEADER`] leads.
    pub async fn form(programs: Programs, hosts: Hosts, work: &Path, leases: bool) -> Result<Self> {
        let work = work.to_owned();
        let mut cluster = Cluster { nodes: BTreeMap::new(), hosts, programs, work, leases };
        let certs = cluster.path("certs");
        cluster.ctl(&["cert", "init", &certs]).await?;
        cluster.ctl(&["cert", "issue", &certs, "--admin"]).await?;
        for node in 1..=HOSTS {
            cluster.ctl(&["cert", "issue", &certs, "--node", &node.to_string()]).await?;
        }
        VOTERS.into_iter().try_for_each(|node| cluster.start(node))?;
        cluster.ctl(&["init", "--groups=1", "--replication=5", "--wait"]).await?;
        cluster.ctl(&["leader", "transfer", "1", &LEADER.to_string()]).await?;
        cluster.wait_until_level().await?;
        Ok(cluster)
    }

    /// Starts a node, and leaves this thread on its host.
    pub fn start(&mut self, node: usize) -> Result<()> {
        let mut args = vec![
            "run".to_owned(),
            format!("--node-id={node}"),
            format!("--zone=region-{}", region(node)),
            format!("--data-dir={}", self.path(&format!("node-{node}"))),
            format!("--certs={}", self.path("certs")),
            format!("--quic={}", address(node)),
            format!("--redis={}", address(node)),
            format!("--http={}:8080", ip(node)),
            "--insecure-public".to_owned(),
        ];
        args.extend(self.leases.then(|| "--lease-reads".to_owned()));
        if HELPERS.contains(&node) {
            args.extend(["--helper".to_owned(), format!("--join={}", address(LEADER))]);
        } else {
            let founders = VOTERS.map(|one| format!("{one}={}", address(one)));
            args.push(format!("--cluster={}", founders.join(",")));
        }
        self.hosts.enter(node)?;
        self.nodes.insert(node, Server::start(&self.programs.eraftd, args, &self.log(node))?);
        Ok(())
    }

    /// `kill -9`, of a node that must not have ended by itself.
    pub fn kill(&mut self, node: usize, loses_disk: bool) -> Result<()> {
        if let Some(mut server) = self.nodes.remove(&node) {
            server.check(&self.log(node))?;
            process::kill_hard(server.pid());
        }
        let data = self.work.join(format!("node-{node}"));
        if loses_disk && data.exists() {
            std::fs::remove_dir_all(data)?;
        }
        Ok(())
    }

    /// A node's metric of the data group; 0 if it does not tell it. Leaves this thread on its host.
    pub async fn metric(&self, node: usize, name: &str) -> f64 {
        let read = async {
            self.hosts.enter(node).ok()?;
            let mut stream = TcpStream::connect((ip(node), 8080)).await.ok()?;
            stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await.ok()?;
            let (mut text, name) = (String::new(), format!("eraft_{name}{{group=\"1\"}} "));
            stream.read_to_string(&mut text).await.ok()?;
            text.lines().find_map(|line| line.strip_prefix(&name)?.parse().ok())
        };
        read.await.unwrap_or(0.0)
    }

    /// Waits until [`LEADER`] leads and no replica lags: the data group then, as `eraftctl status` has it.
    pub async fn wait_until_level(&self) -> Result<Value> {
        let deadline = Instant::now() + START_LIMIT;
        loop {
            let group = self.ctl(&["status"]).await?["groups"][1].take();
            let replicas = group["replicas"].as_array().map_or(&[][..], Vec::as_slice);
            let is_level = replicas.iter().all(|one| one["lag"] == 0);
            if group["leader"] == LEADER && replicas.len() >= VOTERS.len() && is_level {
                return Ok(group);
            }
            ensure!(Instant::now() < deadline, "the data group does not come to rest: {group}");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    async fn ctl(&self, words: &[&str]) -> Result<Value> {
        let place = ["--endpoint", &address(LEADER), "--certs", &self.path("certs")];
        self.programs.ctl(&[&place[..], &["--timeout=30"], words].concat()).await
    }

    fn path(&self, name: &str) -> String {
        self.work.join(name).display().to_string()
    }

    fn log(&self, node: usize) -> PathBuf {
        self.work.join(format!("node-{node}.log"))
    }
}

impl Drop for Cluster {
    /// Stopped in order, each would try to hand its leads to the next.
    fn drop(&mut self) {
        self.nodes.values().for_each(|server| process::kill_hard(server.pid()));
    }
}
