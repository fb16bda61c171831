//! The others: etcd as three nodes, Redis with a sync for every write. Both as their makers ship them, except for
//! what the comparison demands: loopback, their own folders, and for Redis the append-only file synced each time.

use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::port;
use crate::process::Server;
use crate::session::Protocol;
use crate::system::{Kind, System, find_program};

const ETCD_NODES: u16 = 3;

/// Starts three nodes of etcd under `work`.
pub fn etcd(work: &Path) -> Result<System> {
    let program = find_program("etcd", "etcd-server")?;
    let base = port::row(ETCD_NODES * 2)?;
    let client = |i: u16| format!("http://127.0.0.1:{}", base + i);
    let peer = |i: u16| format!("http://127.0.0.1:{}", base + ETCD_NODES + i);
    let cluster: Vec<String> = (0..ETCD_NODES).map(|i| format!("e{i}={}", peer(i))).collect();
    let cluster = cluster.join(",");
    let mut servers = Vec::new();
    for i in 0..ETCD_NODES {
        let log = work.join(format!("etcd-{i}.log"));
        let args = [
            format!("--name=e{i}"),
            format!("--data-dir={}", work.join(format!("etcd-{i}")).display()),
            format!("--listen-client-urls={}", client(i)),
            format!("--advertise-client-urls={}", client(i)),
            format!("--listen-peer-urls={}", peer(i)),
            format!("--initial-advertise-peer-urls={}", peer(i)),
            format!("--initial-cluster={cluster}"),
            "--initial-cluster-state=new".into(),
            "--initial-cluster-token=eraft-bench".into(),
            "--logger=zap".into(),
            "--log-level=warn".into(),
            // Its default of 2 GiB would end a long run with "database space exceeded".
            "--quota-backend-bytes=8589934592".into(),
        ];
        servers.push((Server::start(&program, args, &log)?, log));
    }
    Ok(System {
        kind: Kind::Etcd,
        protocol: Protocol::Etcd,
        addresses: (0..ETCD_NODES).map(|i| format!("127.0.0.1:{}", base + i)).collect(),
        processes: servers.iter().map(|(server, _)| server.pid()).collect(),
        servers,
    })
}

/// Starts a Redis under `work`, and for [`Kind::RedisWait`] a replica of it.
pub fn redis(work: &Path, kind: Kind) -> Result<System> {
    let port = port::row(2)?;
    let (mut servers, mut protocol) = (vec![one_redis(work, port, &[])?], Protocol::Resp);
    if kind == Kind::RedisWait {
        servers.push(one_redis(work, port + 1, &["--replicaof", "127.0.0.1", &port.to_string()])?);
        protocol = Protocol::RespWait;
    }
    Ok(System {
        kind,
        protocol,
        addresses: vec![format!("127.0.0.1:{port}")],
        processes: servers.iter().map(|(server, _)| server.pid()).collect(),
        servers,
    })
}

fn one_redis(work: &Path, port: u16, more: &[&str]) -> Result<(Server, PathBuf)> {
    let program = find_program("redis-server", "redis-server")?;
    let folder = work.join(format!("redis-{port}"));
    std::fs::create_dir(&folder)?;
    let log = folder.with_extension("log");
    let (port, folder) = (port.to_string(), folder.display().to_string());
    let place = ["--port", &port, "--bind", "127.0.0.1", "--dir", &folder];
    // No snapshots beside the append-only file.
    let files = ["--appendonly", "yes", "--appendfsync", "always", "--save", ""];
    Ok((Server::start(&program, [&place, &files, more].concat(), &log)?, log))
}
